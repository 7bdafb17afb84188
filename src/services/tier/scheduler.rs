//! Runs the work of each replica that uses the bucket.
//!
//! Invariants: a partition has one job at a time, also while its log is replaced. Other partitions cost nothing.

use super::context::{Context, Key, key_of};
use super::replica::Session;
use crate::config::Tiering;
use crate::partition::{Chore, Partition};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use tokio::time::{Instant, sleep_until};

/// Keeps the queue of requests short, so that readers and the renewal get their turn. Followers, and replicas whose readers need a
/// manifest, do not count.
const LEADER_JOBS_MAX: usize = 24;
/// If no job ends for a whole tick, their responses may be lost, and more begin.
const STALLED_JOBS_MAX: usize = 72;

struct Slot {
    partition: Arc<Partition>,
    /// `None` while its job waits or runs.
    session: Option<Session>,
    is_changed: bool,
}

pub(super) async fn run(cx: Arc<Context>) {
    let mut slots: BTreeMap<Key, Slot> = BTreeMap::new();
    let mut waiting: VecDeque<Session> = VecDeque::new();
    let mut uploads = FuturesUnordered::new();
    let mut others = FuturesUnordered::new();
    let mut access = cx.access.subscribe();
    let mut flushes = cx.flushes.subscribe();
    let mut applied = cx.local.partitions.subscribe_applied();
    let mut next_tick = Instant::now();
    let mut progress_at = Instant::now();
    let mut stalled = 0;
    loop {
        let finished: Option<Session> = tokio::select! {
            biased;
            _ = access.changed() => {
                add_changed(&cx, &mut slots, cx.local.partitions.online());
                None
            }
            _ = flushes.changed() => None,
            () = cx.ends_fixed.notified() => None,
            () = sleep_until(next_tick) => None,
            _ = applied.changed() => {
                next_tick = next_tick.min(Instant::now() + cx.tick() / 20);
                continue;
            }
            Some(session) = others.next() => Some(session),
            Some(session) = uploads.next() => {
                progress_at = Instant::now();
                Some(session)
            }
        };
        let due = match finished {
            Some(session) => {
                let slot = slots.get_mut(&key_of(&session.partition)).expect("a slot stays while its job runs");
                let has_more = session.has_more();
                slot.session = Some(session);
                if has_more { slot.take_if_due(&cx).into_iter().collect() } else { Vec::new() }
            }
            None => {
                next_tick = Instant::now() + cx.tick();
                find_due(&cx, &mut slots)
            }
        };
        for session in due {
            if session.may_upload() { waiting.push_back(session) } else { others.push(session.run()) }
        }
        if waiting.is_empty() || progress_at.elapsed() >= cx.tick() {
            stalled = if waiting.is_empty() { 0 } else { uploads.len().min(STALLED_JOBS_MAX) };
            progress_at = Instant::now();
        }
        let room = (LEADER_JOBS_MAX + stalled).saturating_sub(uploads.len()).min(waiting.len());
        uploads.extend(waiting.drain(..room).map(Session::run));
    }
}

fn find_due(cx: &Arc<Context>, slots: &mut BTreeMap<Key, Slot>) -> Vec<Session> {
    cx.cache.evict_idle();
    cx.rates.lock().sample(cx.interval_at(cx.now()), &cx.store);
    add_changed(cx, slots, cx.local.partitions.visits(Chore::Tier).partitions);
    slots.retain(|key, slot| {
        let is_gone = slot.session.is_some() && slot.partition.stored_log().is_offline();
        if is_gone {
            cx.statuses.lock().remove(key);
        }
        !is_gone
    });
    slots.values_mut().filter_map(|slot| slot.take_if_due(cx)).collect()
}

fn add_changed(cx: &Arc<Context>, slots: &mut BTreeMap<Key, Slot>, partitions: Vec<Arc<Partition>>) {
    for partition in partitions {
        if let Some(slot) = slots.get_mut(&key_of(&partition)) {
            slot.partition = partition;
            slot.is_changed = true;
        } else if uses_bucket(cx, &partition) {
            let session = Some(Session::new(cx.clone(), partition.clone()));
            slots.insert(key_of(&partition), Slot { partition, session, is_changed: true });
        }
    }
}

fn uses_bucket(cx: &Context, partition: &Partition) -> bool {
    cx.backs_up(&partition.topic_partition().topic)
        || cx.holds_retention()
        || partition.config().tiering != Tiering::Off
        || partition.stored_log().has_offloaded()
        || partition.needs_seed()
        || cx.listed_topics.lock().as_ref().is_some_and(|topics| topics.contains(&partition.topic_id()))
}

impl Slot {
    fn take_if_due(&mut self, cx: &Arc<Context>) -> Option<Session> {
        let session = self.session.as_mut()?;
        if !Arc::ptr_eq(&session.partition, &self.partition) {
            *session = Session::new(cx.clone(), self.partition.clone());
        }
        if std::mem::take(&mut self.is_changed) {
            session.mark_changed();
        }
        self.session.take_if(|session| session.check_due())
    }
}
