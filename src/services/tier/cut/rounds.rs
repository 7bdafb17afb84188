//! The part of the custodian in a cut.

use super::{Led, Progress, Step, Uploaded};
use crate::coordinator::transaction::HOLD_MAX;
use crate::metadata::ClusterImage;
use crate::remote::{Condition, Cut, Ends};
use crate::runtime::Watched;
use crate::tier::context::{Context, Key, Work};
use crate::tier::failure::Failure;
use crate::tier::history::Kind;
use crate::tier::query::{self, Query, Reply};
use crate::types::{Offset, PartitionIndex, TRANSACTIONS_TOPIC, TimestampMs, TopicId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const POLL_PAUSE_MIN: Duration = Duration::from_millis(10);
const DRAIN_PAUSE: Duration = Duration::from_millis(2);
/// Commits are held back for at most a tenth of the time.
const PAUSE_PER_HOLD: u32 = 9;

/// A cut whose uploads are running.
struct Pending {
    at: TimestampMs,
    ends: BTreeMap<Key, Led>,
    /// A cut is taken once more if records were deleted before their upload. Retention can do that all the time.
    is_first: bool,
}

struct Rounds {
    cx: Arc<Context>,
    generation: Option<u32>,
    /// The oldest, so that slow uploads reach one, and the newest.
    pending: Vec<Pending>,
    taken_in: Option<i64>,
    tried_in: Option<i64>,
    has_lost_one: bool,
    next_hold: Instant,
    /// When the first cut since the last published one was due.
    due_since: Option<Instant>,
}

/// Never returns.
pub(in crate::tier) async fn run(cx: Arc<Context>) {
    if !cx.config.backup {
        return std::future::pending().await;
    }
    let mut flushes = cx.flushes.subscribe();
    let mut rounds = Rounds::new(cx.clone(), None);
    loop {
        let generation = cx.access().generation().filter(|_| cx.is_custodian());
        if generation != rounds.generation {
            rounds = Rounds::new(cx.clone(), generation);
        }
        let result = if generation.is_some() { rounds.advance().await } else { Ok(()) };
        let waited = rounds.due_since.map(|since| since.elapsed());
        // Elections explain a short failure.
        if result.is_err() == waited.is_some_and(|waited| waited > cx.late_after()) {
            cx.record_result(Work::Cuts, result);
        }
        let pause = waited.map_or(cx.tick(), |waited| (waited / 2).max(POLL_PAUSE_MIN).min(cx.tick()));
        let _ = timeout(pause, flushes.changed()).await;
    }
}

impl Pending {
    /// Another leader may have other records below an end, and the cleaner, retention or a deletion may have come before an upload.
    fn is_lost(&self, current: &BTreeMap<Key, Led>, image: &ClusterImage) -> bool {
        self.ends.iter().any(|(key, led)| {
            let Some(now) = current.get(key) else { return image.topic_by_id(key.0).is_none() && !led.is_uploaded() };
            let is_passed = |one: Uploaded| {
                one.compacted_to > Some(led.end) || (self.is_first && one.start.min(led.end) > led.start)
            };
            now.epoch != led.epoch || now.uploaded.is_some_and(is_passed)
        })
    }
}

impl Rounds {
    fn new(cx: Arc<Context>, generation: Option<u32>) -> Rounds {
        cx.cut.send_replace(None);
        Rounds {
            cx,
            generation,
            pending: Vec::new(),
            taken_in: None,
            tried_in: None,
            has_lost_one: false,
            next_hold: Instant::now(),
            due_since: None,
        }
    }

    async fn advance(&mut self) -> Result<(), Failure> {
        let published = if self.pending.is_empty() { Ok(()) } else { self.publish_reached().await };
        let round = Some(self.cx.round());
        if self.taken_in == round {
            return published;
        }
        self.due_since.get_or_insert_with(Instant::now);
        if Instant::now() < self.next_hold {
            return published;
        }
        let taken = self.take().await;
        if std::mem::replace(&mut self.tried_in, round) != round && taken.is_err() {
            // The leaders that work upload their records anyway.
            let _ = self.ask(Step::FixInternal).await;
            let _ = self.ask(Step::FixOthers).await;
        }
        let taken = taken?;
        self.pending.truncate(1);
        self.pending.push(taken);
        self.taken_in = round;
        published
    }

    async fn take(&mut self) -> Result<Pending, Failure> {
        let at = self.cx.now();
        // No commit waits for a cut that cannot succeed.
        let before = self.by_partition(self.ask(Step::Inspect).await?.led)?;
        let id = TopicId::random().0.as_u64_pair().1;
        let since = Instant::now();
        let fixed = timeout(HOLD_MAX, self.hold_and_fix(id)).await;
        let released = self.ask(Step::Release(id)).await;
        self.next_hold = Instant::now() + PAUSE_PER_HOLD * since.elapsed().min(HOLD_MAX);
        let fixed = fixed.map_err(|_| Failure::NoCut("a commit does not complete; see `klamm txn list`".into()))??;
        if released?.quiet != fixed.quiet {
            return Err(Failure::NoCut("a coordinator has moved".into()));
        }
        let mut ends = self.by_partition(fixed.led)?;
        ends.iter_mut().for_each(|(key, led)| led.start = before.get(key).map_or(Offset::ZERO, |before| before.start));
        Ok(Pending { at, ends, is_first: !std::mem::take(&mut self.has_lost_one) })
    }

    async fn hold_and_fix(&self, id: u64) -> Result<Progress, Failure> {
        let shards =
            || self.cx.local.membership.image().topic(TRANSACTIONS_TOPIC).map_or(0, |topic| topic.partition_count());
        let mut progress = self.ask(Step::Hold(id)).await?;
        while !progress.quiet.iter().map(|(index, _)| index.0).eq(0..shards()) {
            sleep(DRAIN_PAUSE).await;
            progress = self.ask(Step::Hold(id)).await?;
        }
        for step in [Step::FixInternal, Step::FixOthers] {
            progress.led.extend(self.ask(step).await?.led);
        }
        Ok(progress)
    }

    /// Checks that exactly the partitions in the metadata have replied.
    fn by_partition(&self, led: Vec<(Key, Led)>) -> Result<BTreeMap<Key, Led>, Failure> {
        let led = BTreeMap::from_iter(led);
        let image = self.cx.local.membership.image();
        for topic in image.topics().filter(|topic| self.cx.backs_up(&topic.name)) {
            if let Some(index) =
                (0..topic.partition_count()).find(|index| !led.contains_key(&(topic.id, PartitionIndex(*index))))
            {
                return Err(Failure::NoCut(format!(
                    "{}-{index} has no leader with a backup; see `klamm cluster health`",
                    topic.name
                )));
            }
        }
        if !led.keys().all(|(id, index)| image.topic_by_id(*id).is_some_and(|topic| topic.partition(*index).is_some()))
        {
            return Err(Failure::NoCut("the brokers have different topics".into()));
        }
        Ok(led)
    }

    async fn publish_reached(&mut self) -> Result<(), Failure> {
        let uploaded = BTreeMap::from_iter(self.ask(Step::Inspect).await?.led);
        let image = self.cx.local.membership.image();
        for (key, led) in self.pending.iter_mut().flat_map(|cut| &mut cut.ends) {
            // A deleted topic stays in the cut, which may lack the output that was made from it.
            led.uploaded = uploaded
                .get(key)
                .map_or(led.uploaded.filter(|_| image.topic_by_id(key.0).is_none()), |now| now.uploaded);
        }
        if self.pending.last().is_some_and(|cut| cut.is_lost(&uploaded, &image)) {
            (self.taken_in, self.has_lost_one) = (None, true);
        }
        self.pending.retain(|cut| !cut.is_lost(&uploaded, &image));
        let is_reached = |at: &usize| self.pending[*at].ends.values().all(Led::is_uploaded);
        let Some(at) = (0..self.pending.len()).rfind(is_reached) else {
            return Err(Failure::NoCut("the uploads of a partition are behind".into()));
        };
        self.publish(&self.pending[at]).await?;
        self.pending.drain(..=at);
        self.due_since = (!self.pending.is_empty()).then(Instant::now);
        Ok(())
    }

    async fn publish(&self, cut: &Pending) -> Result<(), Failure> {
        let mut ends = Ends::new();
        cut.ends.iter().for_each(|((id, _), led)| ends.entry(*id).or_default().push((led.start, led.end)));
        let (store, bytes) = (&self.cx.store, Cut::encode(&ends));
        let crc = crc32c::crc32c(&bytes);
        let earlier = self.cx.cut.current().map(|(_, earlier)| earlier.key);
        let key = match earlier.filter(|key| Kind::Cut.parse(key).is_some_and(|found| found.crc32c == crc)) {
            Some(key) if store.get(&key).await?.is_some_and(|(found, _)| found == bytes) => key,
            Some(_) | None => {
                let key = Kind::Cut.key(cut.at, crc);
                store.put(&key, bytes, Condition::Always).await.map(|_| key)?
            }
        };
        self.cx.cut.send_replace(self.generation.zip(Some(Cut { key, at: cut.at, reached_at: self.cx.now() })));
        Ok(())
    }

    /// Takes a step on all brokers.
    async fn ask(&self, step: Step) -> Result<Progress, Failure> {
        let replies = timeout(HOLD_MAX, query::ask_all(&self.cx.local.router, Query::Cut(step))).await;
        let mut sum = Progress::default();
        for (broker, reply) in replies.map_err(|_| Failure::NoCut("a broker does not respond".into()))? {
            if let Reply::Cut(progress) = reply.map_err(|error| Failure::NoCut(format!("broker {broker}: {error}")))? {
                sum.quiet.extend(progress.quiet);
                sum.led.extend(progress.led);
            }
        }
        sum.quiet.sort_unstable();
        Ok(sum)
    }
}
