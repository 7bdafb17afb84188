//! Applies the response of a leader to the local logs.
//!
//! Invariants:
//! * records that continue a log are appended first, so that they never wait for a truncation of another log;
//! * requests and checkpoint writes for the other partitions are made once for all of them;
//! * each partition makes progress, or is recorded as stalled.

use super::{FIRST_RETRY_PAUSE, Fetcher, RETRY_PAUSE, is_throttled};
use crate::client::admin::partition_key;
use crate::client::{Connection, Error};
use crate::partition::{
    Branch, Continuation, FetchState, FetchedRecords, FollowError, FollowerTruncation, Partition, Truncation,
};
use crate::recovery::query::Query;
use crate::replication::session::Key;
use crate::replication::stalls::Cause;
use crate::replication::{key, leader_offsets};
use crate::runtime::on_blocking_pool;
use crate::types::{LeaderEpoch, Offset, PartitionIndex, TRANSACTIONS_TOPIC, TopicId};
use crate::wire::ErrorCode;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::FetchResponse;
use kafka_protocol::messages::fetch_response::PartitionData;
use std::sync::Arc;
use tokio::time::Instant;

/// The part of a response for one partition.
struct Fetched<'a> {
    partition: Arc<Partition>,
    from: FetchState,
    found: &'a PartitionData,
}

impl Fetched<'_> {
    fn records(&self) -> FetchedRecords<'_> {
        FetchedRecords {
            records: self.found.records.as_deref().unwrap_or_default(),
            high_watermark: Offset(self.found.high_watermark),
            log_start: Offset(self.found.log_start_offset),
        }
    }

    fn changes_transactions(&self) -> bool {
        self.partition.topic_partition().topic.as_str() == TRANSACTIONS_TOPIC && !self.records().records.is_empty()
    }

    fn truncation(&self, truncation: Truncation) -> FollowerTruncation {
        FollowerTruncation { partition: self.partition.clone(), epoch: self.from.epoch, truncation }
    }
}

/// The partitions of a response, by what they need.
#[derive(Default)]
struct Work<'a> {
    appends: Vec<Fetched<'a>>,
    /// Records that are usable only if the leader still leads.
    uncertain: Vec<Fetched<'a>>,
    out_of_range: Vec<Fetched<'a>>,
    truncations: Vec<FollowerTruncation>,
    /// Records for logs that start again first.
    after_truncation: Vec<Fetched<'a>>,
    with_gaps: Vec<Fetched<'a>>,
}

impl Fetcher {
    pub(super) async fn handle_response(
        &mut self,
        connection: &mut Connection,
        response: &FetchResponse,
    ) -> Result<(), Error> {
        let mut work = Work::default();
        for topic in &response.responses {
            for found in &topic.partitions {
                let key = (TopicId(topic.topic_id), PartitionIndex(found.partition_index));
                if let Some(fetched) = self.find_current(key, found) {
                    self.sort(fetched, &mut work);
                }
            }
        }
        self.append(&std::mem::take(&mut work.appends));
        for fetched in self.confirm_leader(connection, std::mem::take(&mut work.uncertain)).await? {
            self.sort_records(fetched, &mut work);
        }
        self.append(&work.appends);
        work.truncations.extend(self.find_range(connection, &work.out_of_range).await?);
        self.truncate(work.truncations).await;
        let restarted = work.after_truncation.into_iter().filter_map(|fetched| self.find_restarted(fetched));
        for fetched in restarted.collect::<Vec<_>>() {
            if fetched.records().has_gaps(fetched.partition.positions().log_end.offset) {
                work.with_gaps.push(fetched);
            } else {
                self.append(&[fetched]);
            }
        }
        if self.allow_gaps(&work.with_gaps).await {
            self.append(&work.with_gaps);
        }
        self.stalls.report(self.id.0);
        while let Some(check) = self.suspects.pop() {
            // The next fetch meets the same failure.
            let _ = Box::pin(check.ask_on::<()>(connection)).await;
        }
        Ok(())
    }

    /// `None` if the response is outdated, because another leader was elected since the request.
    fn find_current<'a>(&mut self, key: Key, found: &'a PartitionData) -> Option<Fetched<'a>> {
        let partition = self.partitions.get(&key)?.clone();
        self.changed.insert(key);
        let requested = self.session.requested_epoch(&key)?;
        let local = self.replication.member.membership().node_id;
        let from = partition.fetch_state(local).filter(|from| from.leader == self.id.0 && from.epoch == requested)?;
        Some(Fetched { partition, from, found })
    }

    fn sort<'a>(&mut self, fetched: Fetched<'a>, work: &mut Work<'a>) {
        let partition = &fetched.partition;
        let found = fetched.found;
        match found.error_code.err() {
            Some(ErrorCode::OffsetOutOfRange) => work.out_of_range.push(fetched),
            Some(ErrorCode::OffsetMovedToTieredStorage) if self.replication.member.membership().has_bucket => {
                partition.request_seed(fetched.from.epoch);
                // `tier` replaces the partition, or reports why it cannot.
                self.delayed.insert(key(partition), Instant::now() + self.replication.cluster.replicas.backoff);
            }
            Some(code) => self.stall(partition, Cause::Refused(code)),
            None if found.diverging_epoch.end_offset >= 0 => {
                let epoch = found.diverging_epoch.epoch;
                let end = found.diverging_epoch.end_offset;
                let end = partition.truncation_offset(LeaderEpoch(epoch), Offset(end));
                let leader_start = Offset(found.log_start_offset.max(0));
                if fetched.from.last_epoch.is_some() && partition.log_start() == fetched.from.end {
                    work.truncations.push(fetched.truncation(Truncation::FullyAndStartAt(leader_start)));
                } else if end < fetched.from.end {
                    let place = (fetched.from.epoch, end);
                    if self.diverged.insert(key(partition), place) == Some(place) {
                        // These are the leader's own batches, so the epoch in one of them is damaged.
                        self.suspects.push(Query::Check(partition_key(partition.topic_partition()), end));
                        self.delayed.insert(key(partition), Instant::now() + self.replication.cluster.replicas.backoff);
                    }
                    work.truncations.push(fetched.truncation(Truncation::To { end, leader_start }));
                } else {
                    self.stall(partition, Cause::NothingToTruncate);
                }
            }
            None if fetched.changes_transactions() && self.replication.partitions.backup_pause.delays_change() => {
                self.delayed.insert(key(partition), Instant::now() + FIRST_RETRY_PAUSE);
            }
            None => match fetched.records().branch(&fetched.from) {
                Branch::Leaders => {
                    partition.follow_stable_end(Offset(found.last_stable_offset));
                    self.sort_records(fetched, work);
                }
                Branch::Uncertain => work.uncertain.push(fetched),
                Branch::Later => self.stall(partition, Cause::LaterBatch),
            },
        }
    }

    fn sort_records<'a>(&self, fetched: Fetched<'a>, work: &mut Work<'a>) {
        let now = self.replication.partitions.now();
        match fetched.partition.continuation(fetched.from.epoch, &fetched.records(), now) {
            Continuation::Direct => work.appends.push(fetched),
            Continuation::WithGaps => work.with_gaps.push(fetched),
            Continuation::NewStart(start) => {
                work.truncations.push(fetched.truncation(Truncation::FullyAndStartAt(start)));
                work.after_truncation.push(fetched);
            }
            Continuation::Refetch(truncation) => work.truncations.push(fetched.truncation(truncation)),
        }
    }

    /// The partitions that the leader still leads in the epoch of the fetch, so that it cannot have truncated them.
    async fn confirm_leader<'a>(
        &mut self,
        connection: &mut Connection,
        all: Vec<Fetched<'a>>,
    ) -> Result<Vec<Fetched<'a>>, Error> {
        let mut confirmed = Vec::new();
        if all.is_empty() {
            return Ok(confirmed);
        }
        let names: Vec<_> = all.iter().map(|one| (one.partition.topic_partition(), one.from.epoch)).collect();
        let starts = leader_offsets::starts(connection, self.replication.member.membership().node_id, &names).await?;
        for (fetched, start) in all.into_iter().zip(starts) {
            match start {
                // A broker whose user has only ClusterAction must still be able to copy.
                Ok(_) | Err(ErrorCode::TopicAuthorizationFailed) => confirmed.push(fetched),
                Err(code) => self.stall(&fetched.partition, Cause::Refused(code)),
            }
        }
        Ok(confirmed)
    }

    fn append(&mut self, all: &[Fetched<'_>]) {
        for fetched in all {
            let partition = &fetched.partition;
            let records = fetched.records();
            let traffic = &self.replication.traffic.copied;
            traffic.count(records.records.len() as u64);
            if is_throttled(partition) {
                traffic.record(records.records.len() as u64, self.replication.partitions.now());
            }
            let end = partition.positions().log_end.offset;
            let append = || partition.append_as_follower(fetched.from.epoch, records, self.requested_at);
            match partition.disk().run_append(append) {
                Err(error) => self.stall(partition, Cause::Append(error)),
                // Without a delay: a later response begins with this partition, and then has the whole batch.
                Ok(()) if !records.records.is_empty() && partition.positions().log_end.offset == end => {
                    self.stalls.record(key(partition), partition.topic_partition(), end, Cause::IncompleteBatch);
                }
                Ok(()) => self.stalls.end(&key(partition)),
            }
            if partition.has_unsaved_log_start() && self.unsaved_starts.insert(key(partition)) {
                self.start_moved_at = Instant::now();
            }
        }
    }

    /// The truncations that bring these logs back into the range of the leader's.
    async fn find_range(
        &mut self,
        connection: &mut Connection,
        all: &[Fetched<'_>],
    ) -> Result<Vec<FollowerTruncation>, Error> {
        let mut truncations = Vec::new();
        if all.is_empty() {
            return Ok(truncations);
        }
        let names: Vec<_> = all.iter().map(|one| (one.partition.topic_partition(), one.from.epoch)).collect();
        let offsets = leader_offsets::ask(connection, self.replication.member.membership().node_id, &names).await?;
        for (fetched, offsets) in all.iter().zip(offsets) {
            let offsets = offsets.map_err(Cause::Refused);
            match offsets.and_then(|offsets| leader_offsets::truncation(&fetched.from, offsets)) {
                Ok(truncation) => truncations.push(fetched.truncation(truncation)),
                Err(cause) => self.stall(&fetched.partition, cause),
            }
        }
        Ok(truncations)
    }

    pub(super) async fn truncate(&mut self, truncations: Vec<FollowerTruncation>) {
        if truncations.is_empty() {
            return;
        }
        let partitions = self.replication.partitions.clone();
        let failed = on_blocking_pool(move || partitions.truncate_followers(&truncations)).await;
        // The other partitions keep their delays.
        let delayed = std::mem::take(&mut self.delayed);
        self.find_partitions();
        self.delayed = delayed;
        for (partition, error) in failed {
            self.stall(&partition, Cause::Storage(error.into()));
        }
    }

    /// The same records for the partition that has replaced the one of `fetched`.
    fn find_restarted<'a>(&self, fetched: Fetched<'a>) -> Option<Fetched<'a>> {
        let partition = self.partitions.get(&key(&fetched.partition))?.clone();
        (!Arc::ptr_eq(&partition, &fetched.partition)).then_some(Fetched { partition, ..fetched })
    }

    /// Returns whether records with gaps can be appended to these logs now.
    async fn allow_gaps(&mut self, all: &[Fetched<'_>]) -> bool {
        if all.is_empty() {
            return true;
        }
        let manager = self.replication.partitions.clone();
        let partitions: Vec<_> = all.iter().map(|fetched| fetched.partition.clone()).collect();
        let Err(error) = on_blocking_pool(move || manager.allow_gaps(&partitions)).await else { return true };
        let error = Arc::new(error);
        all.iter().for_each(|fetched| self.stall(&fetched.partition, Cause::Storage(error.clone().into())));
        false
    }

    /// Skips a partition for a while. New metadata ends the delay.
    pub(super) fn stall(&mut self, partition: &Partition, cause: Cause) {
        if matches!(cause, Cause::LaterBatch | Cause::Append(FollowError::Foreign { .. })) {
            self.suspects
                .push(Query::Check(partition_key(partition.topic_partition()), partition.positions().log_end.offset));
        }
        let pause = if !cause.is_transient() {
            self.replication.cluster.replicas.backoff
        } else if self.found_at.elapsed() < RETRY_PAUSE {
            FIRST_RETRY_PAUSE
        } else {
            RETRY_PAUSE
        };
        self.delayed.insert(key(partition), Instant::now() + pause);
        self.stalls.record(key(partition), partition.topic_partition(), partition.positions().log_end.offset, cause);
    }
}
