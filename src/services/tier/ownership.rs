//! Decides whether this broker may write to its bucket, and renews that in each interval.
//!
//! A broker becomes a member in `cluster.json` in one of four ways:
//! * the bucket is empty, and no broker of its cluster has ever used one;
//! * its data directory has the token that the bucket has for it;
//! * a member confirms that this very process is registered in its cluster;
//! * the operator claims the bucket, which removes all other members and begins a new generation.

use super::bucket_mark::{BucketMark, Stage};
use super::context::{Access, Context};
use super::custodian::Custodian;
use super::deletions::Deletions;
use super::failure::Failure;
use super::query::{self, Query, Reply};
use super::removals::Removals;
use crate::remote::{self, ClusterRecord, Condition, Folder};
use crate::runtime::logging::{info, warn};
use crate::runtime::{on_blocking_pool, take_current};
use crate::types::{BrokerId, TimestampMs, TopicId};
use futures_util::future::{join_all, select};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const RETRY_PAUSE_MIN: Duration = Duration::from_millis(50);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);
/// A transient failure is a problem after this time.
const PATIENCE: Duration = Duration::from_secs(10);
const VOUCH_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Ownership {
    cx: Arc<Context>,
    mark: Mutex<Option<BucketMark>>,
    deletions: Deletions,
    removals: Removals,
    /// Held during a renewal or a claim.
    custodian: tokio::sync::Mutex<Custodian>,
}

impl Ownership {
    pub(super) fn new(cx: Arc<Context>, mark: Option<BucketMark>) -> Ownership {
        Ownership {
            deletions: Deletions::read(&cx),
            removals: Removals::default(),
            cx,
            mark: Mutex::new(mark),
            custodian: tokio::sync::Mutex::default(),
        }
    }

    pub(super) async fn run(self: Arc<Self>) {
        let cx = &*self.cx;
        if cx.config.is_read_only {
            cx.access.send_replace(Access::Read);
            *cx.problem.lock() = None;
            return std::future::pending().await;
        }
        futures_util::future::join3(self.deletions.save_changes(cx), self.removals.run(cx), self.renew_regularly())
            .await;
    }

    async fn renew_regularly(&self) {
        let cx = &*self.cx;
        let mut flushes = cx.flushes.subscribe();
        let mut cuts = cx.cut.subscribe();
        let mut seen_flushes = 0;
        let mut renewed_at = None;
        let mut failing_since: Option<Instant> = None;
        loop {
            let mut custodian = self.custodian.lock().await;
            let flush_count = take_current(&mut flushes);
            let is_flushed = std::mem::replace(&mut seen_flushes, flush_count) != flush_count;
            let mut pause_max = RETRY_PAUSE_MAX.min(cx.config.interval);
            if renewed_at.is_none_or(|at| self.is_due(at))
                || !self.deletions.pending(cx).is_empty()
                || (cx.is_custodian() && custodian.has_work(cx).await)
                || (is_flushed && !self.is_still_member().await)
            {
                let began = cx.now();
                let renewed = self.renew(&mut custodian).await;
                renewed_at = renewed.is_ok().then_some(began);
                if matches!(renewed, Err(Failure::ReadOnly(_) | Failure::OtherCluster(_) | Failure::LacksTopic(_))) {
                    pause_max = cx.config.interval;
                }
                failing_since = renewed.is_err().then(|| failing_since.unwrap_or_else(Instant::now));
                match renewed {
                    Ok(()) => *cx.problem.lock() = None,
                    Err(failure)
                        if failure.is_transient() && failing_since.is_some_and(|since| since.elapsed() < PATIENCE) => {}
                    Err(failure) => self.report(&failure),
                }
            }
            drop(custodian);
            let pause = failing_since.map_or(cx.tick(), |since| since.elapsed().clamp(RETRY_PAUSE_MIN, pause_max));
            let _ = timeout(pause, select(pin!(flushes.changed()), pin!(cuts.changed()))).await;
        }
    }

    /// Each broker has its own moment in an interval, because some stores allow one write of an object in a second. The first quarter is
    /// for the cut.
    fn is_due(&self, renewed_at: TimestampMs) -> bool {
        let cx = &*self.cx;
        let brokers = &cx.local.membership.image().brokers;
        let rank = brokers.keys().filter(|id| **id < cx.node_id).count() as i64;
        let quarter = cx.config.interval.as_millis() as i64 / 4;
        let shifted = TimestampMs(cx.now().0 - quarter - 3 * quarter / brokers.len().max(1) as i64 * rank);
        cx.interval_at(shifted) > cx.interval_at(renewed_at) || cx.now() < renewed_at
    }

    async fn is_still_member(&self) -> bool {
        self.admit().await.is_ok_and(|(record, _)| Some(record.generation) == self.cx.access().generation())
    }

    fn report(&self, failure: &Failure) {
        // Keys differ between attempts.
        let cause = |problem: &str| problem.split_once("bucket: ").map_or(problem, |(_, cause)| cause).to_owned();
        let error = failure.to_string();
        if self.cx.problem.lock().replace(error.clone()).is_none_or(|before| cause(&before) != cause(&error)) {
            warn!(%error, "cannot write to the bucket");
        }
    }

    async fn renew(&self, custodian: &mut Custodian) -> Result<(), Failure> {
        let cx = &*self.cx;
        let (mut record, condition) = self.admit().await.inspect_err(|failure| {
            if !matches!(failure, Failure::Bucket(remote::Error::Request { .. }) | Failure::Waiting) {
                self.set_access(Access::Read);
            }
        })?;
        let found = record.clone();
        let deleted = self.deletions.pending(cx);
        deleted.iter().for_each(|id| _ = record.deleted.entry(*id).or_insert(cx.now()));
        if cx.access().generation() != Some(record.generation) || !cx.is_custodian() {
            *custodian = Custodian::default();
            *cx.metadata_checked_at.lock() = None;
            return self.write(&mut record, condition).await.map(|()| self.deletions.remove(&deleted));
        }
        custodian.foreign.extend(self.removals.empty.lock().drain());
        let prepared = custodian.prepare(cx, &mut record).await;
        self.write_past_renewals(&found, &mut record, condition).await?;
        self.deletions.remove(&deleted);
        prepared?;
        *cx.metadata_checked_at.lock() =
            record.backup.as_ref().filter(|_| cx.config.backup).and_then(|backup| Some(backup.cut.as_ref()?.at));
        self.removals.request(record, &custodian.with_objects);
        Ok(())
    }

    /// Writes the record even if other members have renewed their tokens since it was `found`. They would overtake each slow backup.
    async fn write_past_renewals(
        &self,
        found: &ClusterRecord,
        record: &mut ClusterRecord,
        condition: Condition,
    ) -> Result<(), Failure> {
        let written = self.write(record, condition).await;
        if !matches!(written, Err(Failure::Bucket(remote::Error::Conflict(_)))) {
            return written;
        }
        let (current, condition) = self.admit().await?;
        record.members.clone_from(&current.members);
        let rest = ClusterRecord { members: found.members.clone(), written_at: found.written_at, ..current };
        if rest == *found { self.write(record, condition).await } else { written }
    }

    /// The record that this broker may write.
    async fn admit(&self) -> Result<(ClusterRecord, Condition), Failure> {
        let cx = &*self.cx;
        self.notice_restored_cluster().await?;
        cx.local.membership.image().check_all_have_buckets().map_err(Failure::MixedCluster)?;
        let mark = self.mark.lock().clone();
        let Some((record, version)) = ClusterRecord::read(&cx.store).await? else {
            let replies = self.ask_others().await?;
            let is_used = |reply: &Option<Reply>| matches!(reply, Some(Reply::Vouch { has_lease: true, .. }));
            if self.has_lease() || replies.iter().any(is_used) || !cx.store.list("topics").await?.folders.is_empty() {
                let has_appeared = ClusterRecord::read(&cx.store).await?.is_some();
                return Err(if has_appeared { Failure::Waiting } else { Failure::NoRecord });
            }
            let may_found = cx.is_custodian() && replies.iter().all(Option::is_some);
            return if may_found { Ok((self.new_record(1), Condition::Absent)) } else { Err(Failure::Waiting) };
        };
        if self.has_token(mark.as_ref().and_then(|mark| mark.tokens), &record) {
            // Before it has registered, it could be a second process for a running broker.
            let is_known = cx.is_serving() || cx.access().generation().is_some();
            return if is_known { Ok((record, Condition::Unchanged(version))) } else { Err(Failure::Waiting) };
        }
        self.set_access(Access::Read);
        let wanted = Some((record.bucket_id, record.generation));
        let replies = self.ask_others().await?;
        if replies.iter().any(|reply| matches!(reply, Some(Reply::Vouch { access, .. }) if *access == wanted)) {
            return Ok((record, Condition::Unchanged(version)));
        }
        if mark.as_ref().is_some_and(|mark| mark.bucket_id == TopicId::NONE) {
            return Err(Failure::Unconfirmed);
        }
        self.check_related(&record)?;
        Err(Failure::ReadOnly(match mark {
            Some(BucketMark { stage: Stage::Restored, .. }) => "it was restored from there; retention is suspended too",
            // Its first write has failed, and the broker that had confirmed it is gone.
            Some(BucketMark { stage: Stage::Founding, .. }) => return Err(Failure::Unconfirmed),
            Some(BucketMark { tokens: Some(_), .. }) => {
                "another cluster has claimed it, or the disk or the bucket is from an earlier time"
            }
            Some(_) => "its data directory is a copy or was moved",
            None if replies.is_empty() => {
                "its data directory has never used it. After the loss of a disk, stop the broker and run `klamm restore`"
            }
            None => return Err(Failure::Unconfirmed),
        }))
    }

    /// Suspends the retention of a new broker that has joined a restored one. The store may be unreachable.
    async fn notice_restored_cluster(&self) -> Result<(), Failure> {
        let is_new = self.mark.lock().is_none();
        let is_restored = |reply: &Option<Reply>| matches!(reply, Some(Reply::Vouch { is_restored: true, .. }));
        if is_new && self.ask_others().await.is_ok_and(|replies| replies.iter().any(is_restored)) {
            self.cx.local.partitions.holds_retention.store(true, Ordering::Relaxed);
            self.save(BucketMark::new(TopicId::NONE, Stage::Restored, None)).await?;
        }
        Ok(())
    }

    /// Whether the bucket has one of these tokens for this broker.
    fn has_token(&self, tokens: Option<[TopicId; 2]>, record: &ClusterRecord) -> bool {
        tokens.zip(record.members.get(&self.cx.node_id)).is_some_and(|(tokens, token)| tokens.contains(token))
    }

    fn has_lease(&self) -> bool {
        self.mark.lock().as_ref().is_some_and(|mark| mark.stage != Stage::Founding)
    }

    /// The replies of the other running brokers.
    async fn ask_others(&self) -> Result<Vec<Option<Reply>>, Failure> {
        let cx = &*self.cx;
        let image = cx.is_serving().then(|| cx.local.membership.image()).ok_or(Failure::Waiting)?;
        let incarnation = TopicId(image.brokers.get(&cx.node_id).ok_or(Failure::Waiting)?.incarnation);
        let query = Query::Vouch { broker: cx.node_id, incarnation };
        let others = image.brokers.values().filter(|broker| !broker.fenced && broker.id != cx.node_id);
        let others: Vec<_> = others.map(|broker| broker.id.0).collect();
        let ask = |broker| async move {
            timeout(VOUCH_TIMEOUT, query::ask(&cx.local.router, broker, query)).await.ok()?.ok()
        };
        Ok(join_all(others.into_iter().map(ask)).await)
    }

    pub(super) fn vouch(&self, broker: BrokerId, incarnation: TopicId) -> Reply {
        let image = self.cx.local.membership.image();
        let is_registered = image.brokers.get(&broker).is_some_and(|known| known.incarnation == incarnation.0);
        let access = match self.cx.access() {
            Access::Write { bucket_id, generation } => is_registered.then_some((bucket_id, generation)),
            Access::Unknown | Access::Read => None,
        };
        Reply::Vouch { access, has_lease: self.has_lease(), is_restored: self.cx.holds_retention() }
    }

    fn check_related(&self, record: &ClusterRecord) -> Result<(), Failure> {
        let has_used_it = self.mark.lock().as_ref().is_some_and(|mark| mark.bucket_id == record.bucket_id);
        let is_related = has_used_it || record.cluster_id == self.cx.local.membership.image().cluster_id;
        if is_related { Ok(()) } else { Err(Failure::OtherCluster(record.cluster_id.clone())) }
    }

    fn new_record(&self, generation: u32) -> ClusterRecord {
        ClusterRecord {
            bucket_id: TopicId::random(),
            cluster_id: self.cx.local.membership.image().cluster_id.clone(),
            generation,
            members: BTreeMap::new(),
            written_at: self.cx.now(),
            interval_ms: 0,
            backs_up: false,
            backup: None,
            before_claims: Vec::new(),
            deleted: BTreeMap::new(),
        }
    }

    /// Writes the record with a new token of this broker.
    async fn write(&self, record: &mut ClusterRecord, condition: Condition) -> Result<(), Failure> {
        let cx = &*self.cx;
        if cx.listed_topics.lock().is_none() {
            cx.store.check_conditions().await?;
            let topics = Folder::topics(&cx.store).await?;
            *cx.listed_topics.lock() = Some(topics.into_iter().collect());
        }
        let before = self.mark.lock().clone();
        let held = record.members.get(&cx.node_id).copied();
        let tokens = match before.as_ref().and_then(|mark| mark.tokens) {
            Some([_, last]) if held == Some(last) => [last, TopicId::random()],
            // The last write may still arrive, with its token.
            Some(tokens) if held == Some(tokens[0]) || condition == Condition::Absent => tokens,
            Some(_) | None => [TopicId::random(); 2],
        };
        let stage = before.map_or(Stage::Founding, |mark| mark.stage);
        let mark = BucketMark::new(record.bucket_id, stage, Some(tokens));
        self.save(mark.clone()).await?;
        record.members.insert(cx.node_id, tokens[1]);
        record.backs_up &= cx.config.backup;
        record.written_at = cx.now();
        record.interval_ms = cx.config.interval.as_millis() as i64;
        record.write(&cx.store, condition).await?;
        *cx.published_cut_at.lock() = record.backup.as_ref().and_then(|backup| Some(backup.cut.as_ref()?.at));
        if stage != Stage::Member {
            self.save(BucketMark { stage: Stage::Member, ..mark }).await?;
        }
        cx.local.partitions.holds_retention.store(false, Ordering::Relaxed);
        if self.set_access(Access::Write { bucket_id: record.bucket_id, generation: record.generation }) {
            info!(location = cx.config.url, generation = record.generation, "writing to the bucket");
        }
        Ok(())
    }

    async fn save(&self, mark: BucketMark) -> Result<(), Failure> {
        let partitions = self.cx.local.partitions.clone();
        let saved =
            on_blocking_pool(move || mark.write(partitions.disk(), &partitions.config().data_dir).map(|()| mark)).await;
        *self.mark.lock() = Some(saved.map_err(Failure::BucketMark)?);
        Ok(())
    }

    /// Returns whether it has changed.
    fn set_access(&self, access: Access) -> bool {
        self.cx.access.send_if_modified(|current| std::mem::replace(current, access) != access)
    }

    /// The record that a claim replaces.
    async fn read_for_claim(&self) -> Result<(Option<ClusterRecord>, Condition), Failure> {
        let cx = &*self.cx;
        if cx.config.is_read_only {
            return Err(Failure::NeverWrites);
        }
        cx.local.membership.image().check_all_have_buckets().map_err(Failure::MixedCluster)?;
        if !cx.is_serving() {
            return Err(Failure::Waiting);
        }
        let Some((record, version)) = ClusterRecord::read(&cx.store).await? else {
            return Ok((None, Condition::Absent));
        };
        self.check_related(&record)?;
        Ok((Some(record), Condition::Unchanged(version)))
    }

    /// The reasons against a claim that do not concern a partition of this cluster.
    pub(super) async fn preview_claim(&self) -> Result<Vec<String>, Failure> {
        let cx = &*self.cx;
        let Some(record) = self.read_for_claim().await?.0 else {
            return Ok(vec!["The bucket has no cluster.json, so the URL may be wrong.".into()]);
        };
        let mut warnings = Vec::new();
        let moved = self.mark.lock().as_ref().and_then(|mark| mark.tokens_before_move);
        let is_last_writer = cx.access().generation() == Some(record.generation) || self.has_token(moved, &record);
        if !is_last_writer && record.is_within_pause(record.written_at, cx.now()) {
            let seconds = super::context::elapsed(record.written_at, cx.now()).as_secs();
            warnings.push(format!(
                "Another broker wrote to the bucket {seconds} s ago. If it still runs, its backups and uploads end."
            ));
        }
        let image = cx.local.membership.image();
        for id in Folder::topics(&cx.store).await? {
            if let Some(topic) = image.topic_by_id(id) {
                let folders = Folder::of_topic(&cx.store, id).await?;
                if folders.iter().any(|folder| topic.partition(folder.partition).is_none()) {
                    warnings.push(format!(
                        "This cluster lacks partitions of {}. Their objects stay, but later restores leave them out.",
                        topic.name
                    ));
                }
            } else if !record.deleted.contains_key(&id) {
                let manifest = Folder::any_manifest(&cx.store, id)
                    .await?
                    .filter(|manifest| manifest.generation == record.generation);
                warnings.extend(manifest.map(|manifest| {
                    format!(
                        "This cluster lacks topic {}. Its objects stay, but later restores leave it out.",
                        manifest.topic
                    )
                }));
            }
        }
        Ok(warnings)
    }

    pub(super) async fn claim(&self) -> Result<(), Failure> {
        let cx = &*self.cx;
        let mut custodian = self.custodian.lock().await;
        let deadline = Instant::now() + PATIENCE;
        loop {
            let (found, condition) = self.read_for_claim().await?;
            // The time keeps generations apart even if `cluster.json` was lost or put back.
            let seconds = u32::try_from(cx.now().0 / 1000).unwrap_or(0);
            let mut record = self.new_record(seconds.max(2));
            if let Some(found) = found {
                record.generation = seconds.max(found.generation.saturating_add(1));
                record = ClusterRecord {
                    bucket_id: found.bucket_id,
                    before_claims: found.before_claims.into_iter().chain(found.backup.clone()).collect(),
                    backup: found.backup,
                    deleted: found.deleted,
                    ..record
                };
            }
            match self.write(&mut record, condition).await {
                Err(failure) if failure.is_transient() && Instant::now() < deadline => {
                    tokio::time::sleep(RETRY_PAUSE_MIN).await
                }
                other => break other?,
            }
        }
        *custodian = Custodian::default();
        *cx.problem.lock() = None;
        Ok(())
    }
}
