//! Elects the replica with the best log for a partition whose ISR is gone.
//!
//! Brokers report the logs of partitions without a leader. When all replicas are reported, or no further one was for a while:
//!
//! | the reports show | the leader is |
//! |---|---|
//! | an eligible leader replica, which has all committed records | that one, or one whose log continues it and starts no earlier |
//! | all replicas, running, each in its known directory | the best one. It lacks only records that no disk has |
//! | only some, and the topic allows unclean elections | the best of those |
//! | only some | none; the operator starts the others or runs `klamm cluster elect` |
//!
//! Invariants:
//! * a report counts only in its leader epoch, and only while the same process of its broker is registered;
//! * the report of an earlier process still shows which records were committed, so that a restart does not get a short log elected;
//! * a replica is elected only after it has seen the logs that start later than its own, because it may have missed a deletion.
//!
//! Source: KIP-966, "balanced" recovery.
//!
//! Each report includes the replica's *requested start*: the log start offset that DeleteRecords has set, or that the
//! replica has copied from its leader. Before a replica is elected automatically, it deletes its records below the
//! highest one. This deletion stops at the offset up to which leader epochs prove that the two replicas' logs match. It
//! is skipped for internal topics, and for brokers that send no reports, such as Apache Kafka's.
//!
//! A replica's own retention does not move the requested start that it reports. Otherwise a follower with a small
//! `retention.bytes` could report the highest start, and the new leader would delete up to it. To preserve this
//! distinction across restarts, `log-start-offset-checkpoint` holds only requested starts.

use super::changes::Changes;
use super::heartbeat::check_epoch;
use super::partition_change::{Election, PartitionChange};
use super::request_error::RequestError;
use super::{ClusterSettings, copies};
use crate::controller::{Controller, Decision};
use crate::metadata::{Broker, ClusterImage, PartitionRegistration, Topic};
use crate::quorum::{SKIPPED_EPOCHS, skip_epochs};
use crate::runtime::logging::warn;
use crate::types::{BrokerEpoch, BrokerId, PartitionIndex, TimestampMs, TopicId};
use crate::wire::ErrorCode;
use crate::wire::extensions::COMPARED_TAG;
use crate::wire::replica_logs::{LogEnd, ReplicaLog};
use bytes::Bytes;
use kafka_protocol::messages::AlterPartitionRequest;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

/// The reported logs of the partitions without a leader.
#[derive(Debug, Default)]
pub(super) struct ReportedLogs(BTreeMap<(TopicId, PartitionIndex), Reports>);

#[derive(Debug)]
struct Reports {
    logs: Vec<ReplicaLog>,
    /// The last report of each broker that has registered again since.
    earlier: BTreeMap<BrokerId, ReplicaLog>,
    /// For each process of a broker, the later starts that it has seen last.
    compared: BTreeMap<BrokerEpoch, Vec<ReplicaLog>>,
    /// When the last replica was added.
    changed_at: TimestampMs,
    /// Whether the log says why these reports are not enough.
    is_logged: bool,
}

impl Controller {
    /// Stores the logs in the tagged `field` of a request, and elects the leaders that follow from them. Returns the field of the response.
    pub(super) async fn compare_logs(
        &self,
        request: &AlterPartitionRequest,
        field: &[u8],
    ) -> Result<Bytes, RequestError> {
        let malformed = || RequestError::new(ErrorCode::InvalidRequest, "The logs of replicas are malformed.");
        let logs = ReplicaLog::decode(field).ok_or_else(malformed)?;
        let compared = request.unknown_tagged_fields.get(&COMPARED_TAG).map_or(&[][..], |field| field);
        let compared = ReplicaLog::decode(compared).ok_or_else(malformed)?;
        let sender = BrokerId(request.broker_id.0);
        let (settings, now) = (&self.cluster.settings, self.clock.steady());
        let decided = self.answer(|image| {
            check_epoch(image, sender, request.broker_epoch)?;
            let mut reported = self.cluster.reported_logs.lock();
            reported.add(image, &logs, now);
            reported.add_compared(BrokerEpoch(request.broker_epoch), &compared);
            Ok(reported.decide(image, settings, now))
        });
        decided.await?;
        let mut reported = self.cluster.reported_logs.lock();
        reported.warn_of_waiting(&self.image(), settings, now);
        Ok(ReplicaLog::encode(&reported.later_starts(logs.iter().filter(|log| log.broker == sender))))
    }
}

impl ReportedLogs {
    /// Adds reports, and removes those that no longer count.
    pub(super) fn add(&mut self, image: &ClusterImage, logs: &[ReplicaLog], now: TimestampMs) {
        self.remove_outdated(image);
        for log in logs.iter().filter(|log| is_current(image, log)) {
            let new = || Reports {
                logs: Vec::new(),
                earlier: BTreeMap::new(),
                compared: BTreeMap::new(),
                changed_at: now,
                is_logged: false,
            };
            let reports = self.0.entry((log.topic, log.index)).or_insert_with(new);
            match reports.logs.iter_mut().find(|known| known.broker == log.broker) {
                Some(known) => *known = *log,
                None => {
                    reports.logs.push(*log);
                    reports.changed_at = now;
                    reports.is_logged = false;
                }
            }
        }
    }

    /// The logs of other replicas whose deletions these ones [miss](ReplicaLog::misses_deletion), ordered by partition.
    pub(super) fn later_starts<'a>(&self, logs: impl Iterator<Item = &'a ReplicaLog>) -> Vec<ReplicaLog> {
        let reported = logs.filter_map(|log| Some(self.0.get(&(log.topic, log.index))?.later_starts(log)));
        reported.flatten().copied().collect()
    }

    /// Records that a process has seen these [later starts](ReportedLogs::later_starts).
    pub(super) fn add_compared(&mut self, process: BrokerEpoch, logs: &[ReplicaLog]) {
        for seen in logs.chunk_by(|one, next| (one.topic, one.index) == (next.topic, next.index)) {
            if let Some(reports) = self.0.get_mut(&(seen[0].topic, seen[0].index)) {
                reports.compared.insert(process, seen.to_vec());
            }
        }
    }

    /// The reports for a requested election. Leaves out partitions that only inactive brokers have reported: a running replica may be on a
    /// broker that sends no reports.
    pub(super) fn current(&mut self, image: &ClusterImage) -> Vec<ReplicaLog> {
        self.remove_outdated(image);
        let is_active = |log: &ReplicaLog| image.brokers.get(&log.broker).is_some_and(|broker| broker.is_active());
        let usable = self.0.values().filter(|reports| reports.logs.iter().any(is_active));
        usable.flat_map(|reports| reports.logs.iter().copied()).collect()
    }

    fn remove_outdated(&mut self, image: &ClusterImage) {
        self.0.retain(|_, reports| {
            let outdated = reports.logs.extract_if(.., |log| !is_current(image, log));
            reports.earlier.extend(outdated.map(|log| (log.broker, log)));
            reports.compared.retain(|process, _| reports.logs.iter().any(|log| log.broker_epoch == *process));
            reports.earlier.retain(|id, log| image.brokers.contains_key(id) && is_from_current_outage(image, log));
            !reports.logs.is_empty() || !reports.earlier.is_empty()
        });
    }

    /// Decides the elections. Must follow [`add`](ReportedLogs::add) with the same image.
    pub(super) fn decide(&self, image: &ClusterImage, settings: &ClusterSettings, now: TimestampMs) -> Decision<()> {
        let mut changes = Changes::new(image, settings);
        let are_copies_known = LazyCell::new(|| copies::are_all_known(image));
        for ((id, index), reports) in &self.0 {
            let Some((topic, partition)) = find(image, *id, *index) else { continue };
            if partition.awaits_copies() {
                // The same backup was recovered before.
                if let Some(used) =
                    reports.logs.iter().map(|log| log.end.epoch).max().filter(|used| *used > partition.leader_epoch)
                {
                    let mut record = partition.to_record(*id, *index);
                    skip_epochs(&mut record, (used.0 - partition.leader_epoch.0).saturating_add(SKIPPED_EPOCHS));
                    changes.push(record);
                    continue;
                }
                if !*are_copies_known {
                    continue;
                }
            }
            // A broker reports its logs a moment before it is unfenced.
            let is_starting = |id: &BrokerId| !changes.can_lead(partition, *id);
            let has_starting_reporter = reports.logs.iter().map(|log| &log.broker).any(is_starting);
            // Where unclean elections are allowed, `choose` waits for no better log.
            let is_awaited = reports.missing(partition).next().is_some()
                || partition.placement.eligible.iter().any(is_starting)
                || (has_starting_reporter && changes.election(topic) == Election::Unclean);
            if is_awaited && !reports.has_waited(settings, now) {
                continue;
            }
            if let Some(election @ (Election::Complete(leader) | Election::Best(leader))) =
                reports.choose(&changes, topic, partition)
                && reports.has_seen_later_starts(image, leader)
            {
                changes.change(topic, *index, &PartitionChange { election, ..PartitionChange::default() });
            }
        }
        changes.with_reply(())
    }

    /// Logs one line for all partitions that have begun to wait for the operator.
    fn warn_of_waiting(&mut self, image: &ClusterImage, settings: &ClusterSettings, now: TimestampMs) {
        self.remove_outdated(image);
        let changes = Changes::new(image, settings);
        let mut waiting = Vec::new();
        let mut brokers = BTreeSet::new();
        for ((id, index), reports) in &mut self.0 {
            let Some((topic, partition)) = find(image, *id, *index) else { continue };
            if !reports.is_logged
                && reports.has_waited(settings, now)
                && reports.choose(&changes, topic, partition).is_none()
            {
                reports.is_logged = true;
                waiting.push((&topic.name, *index));
                brokers.extend(reports.awaited(image, partition).map(|id| id.0));
            }
        }
        let Some((topic, partition)) = waiting.first() else { return };
        warn!(
            %topic, %partition, partitions = waiting.len(), missing = ?Vec::from_iter(brokers),
            "partitions stay without a leader, because a replica that is not available may have acknowledged records that the others \
             lack. Start or repair its broker, or give up those records with `klamm cluster elect`"
        );
    }
}

impl Reports {
    /// The replicas without a report.
    fn missing<'a>(&'a self, partition: &'a PartitionRegistration) -> impl Iterator<Item = &'a BrokerId> {
        partition.replicas.iter().filter(|id| self.logs.iter().all(|log| log.broker != **id))
    }

    /// The replicas without a report, and those whose brokers are still fenced or have new directories.
    fn awaited<'a>(
        &'a self,
        image: &'a ClusterImage,
        partition: &'a PartitionRegistration,
    ) -> impl Iterator<Item = &'a BrokerId> {
        let is_unusable = |id: &&BrokerId| {
            image.brokers.get(id).is_some_and(|broker| broker.fenced || partition.has_replaced_directory(broker))
        };
        self.missing(partition).chain(partition.replicas.iter().filter(is_unusable))
    }

    /// Whether brokers that were started together have had time to report. One of them may show that another one has lost records
    /// unnoticed, for example by a return to a snapshot of its disk.
    fn has_waited(&self, settings: &ClusterSettings, now: TimestampMs) -> bool {
        u128::try_from(now.0 - self.changed_at.0).is_ok_and(|ms| ms >= settings.session_timeout.as_millis() / 4)
    }

    fn choose(&self, changes: &Changes<'_>, topic: &Topic, partition: &PartitionRegistration) -> Option<Election> {
        let is_eligible = |log: &ReplicaLog| partition.placement.eligible.contains(&log.broker);
        let can_lead = |id| changes.can_lead(partition, id);
        let complete = best_electable(can_lead, partition, self.logs.iter().filter(|log| is_eligible(log)));
        if let Some(complete) = complete.filter(|complete| !self.is_refuted(complete.end)) {
            // A log with a later epoch is not better: its end may be a branch that was never committed.
            let continues = |log: &&ReplicaLog| log.end.epoch == complete.end.epoch || complete.end == LogEnd::EMPTY;
            // Nor is one that still has deleted records: it may have missed an acknowledged deletion.
            let candidates = self.logs.iter().filter(continues).filter(|log| log.start >= complete.deleted_below());
            let longest = best_electable(can_lead, partition, candidates)?;
            return Some(Election::Complete(longest.broker));
        }
        let best = best_electable(can_lead, partition, self.logs.iter())?;
        // A broker also reports its logs while it stops, and from a new directory.
        let is_best_of_all = self.missing(partition).next().is_none()
            && partition.replicas.iter().all(|id| changes.can_lead(partition, *id));
        let may_be_unclean = changes.election(topic) == Election::Unclean && !partition.awaits_copies();
        (is_best_of_all || may_be_unclean).then_some(Election::Best(best.broker))
    }

    fn later_starts<'a>(&'a self, log: &'a ReplicaLog) -> impl Iterator<Item = &'a ReplicaLog> {
        let others = self.logs.iter().chain(self.earlier.values()).filter(|other| other.broker != log.broker);
        others.filter(|other| log.misses_deletion(other))
    }

    /// A broker that sends no reports of its own gets no response either, so it is not awaited.
    fn has_seen_later_starts(&self, image: &ClusterImage, id: BrokerId) -> bool {
        let Some(log) = self.logs.iter().find(|log| log.broker == id) else { return false };
        let is_seen = |later| self.compared.get(&log.broker_epoch).is_some_and(|seen| seen.contains(later));
        !image.brokers.get(&id).is_some_and(Broker::reports_logs) || self.later_starts(log).all(is_seen)
    }

    /// Whether another replica has, or had, committed records after this end.
    fn is_refuted(&self, end: LogEnd) -> bool {
        let mut logs = self.logs.iter().chain(self.earlier.values());
        logs.any(|log| log.end.epoch >= end.epoch && log.high_watermark > end.offset)
    }
}

/// The best of these logs whose replica can lead. Among those with equal ends, eligible leader replicas come first, then those with
/// the best start, then the order of the replicas.
pub(super) fn best_electable<'a>(
    can_lead: impl Fn(BrokerId) -> bool,
    partition: &PartitionRegistration,
    logs: impl Iterator<Item = &'a ReplicaLog>,
) -> Option<&'a ReplicaLog> {
    let logs: Vec<&ReplicaLog> = logs.collect();
    logs.iter().copied().filter(|log| can_lead(log.broker)).max_by_key(|log| {
        let place = partition.replicas.iter().position(|id| *id == log.broker);
        let is_eligible = partition.placement.eligible.contains(&log.broker);
        (
            log.end_among(logs.iter().copied()),
            is_eligible,
            log.start_among(logs.iter().copied()),
            std::cmp::Reverse(place),
        )
    })
}

fn is_current(image: &ClusterImage, log: &ReplicaLog) -> bool {
    let is_same_process = image.brokers.get(&log.broker).is_some_and(|broker| broker.epoch == log.broker_epoch);
    is_same_process && is_from_current_outage(image, log)
}

/// Whether the report is from a replica of a partition that has had no leader since.
fn is_from_current_outage(image: &ClusterImage, log: &ReplicaLog) -> bool {
    find(image, log.topic, log.index).is_some_and(|(_, partition)| {
        partition.leader.is_none()
            && partition.leader_epoch == log.leader_epoch
            && partition.replicas.contains(&log.broker)
    })
}

fn find(image: &ClusterImage, id: TopicId, index: PartitionIndex) -> Option<(&Topic, &PartitionRegistration)> {
    let topic = image.topic_by_id(id)?;
    Some((topic, topic.partition(index)?))
}
