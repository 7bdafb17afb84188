//! Elections among the reported logs of a partition whose ISR is gone.

use super::*;
use crate::controller::{RiskyElection, RiskyElections};
use crate::metadata::LOG_REPORTS;
use crate::types::LeaderEpoch;
use crate::wire::extensions::{ACCEPTED_LOGS_TAG, RETAINED_RECORDS_TAG};
use crate::wire::replica_logs::{LogEnd, RetainedRecords, RetainedTopics};
use kafka_protocol::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};

const NO_LEADER: i32 = -1;

/// Three brokers that report their logs, and a topic `a` on all of them.
struct Outage {
    cluster: Cluster,
    topic: TopicId,
    reported: ReportedLogs,
    now: TimestampMs,
}

impl Outage {
    /// Brokers 1, 2 and 3 fail in this order. With eligible leader replicas, these are 2 and 3.
    fn begin(cluster: Cluster) -> Outage {
        let topic = TopicId(Uuid::nil());
        let mut outage = Outage { cluster, topic, reported: ReportedLogs::default(), now: TimestampMs(0) };
        (1..=3).for_each(|id| outage.restart(id, None));
        outage.topic = outage.cluster.create("a", &[&[1, 2, 3]]);
        (1..=3).for_each(|id| outage.cluster.fence(id));
        outage
    }

    fn new() -> Outage {
        Outage::begin(Cluster::with_elr(3, 2))
    }

    /// The registration of a broker's next process.
    fn registration(&self, id: i32, retained: Option<RetainedTopics>) -> BrokerRegistrationRequest {
        let incarnation = self.cluster.broker(id).incarnation;
        let mut request = registration(id, incarnation.as_u128() + 1).with_previous_broker_epoch(-1);
        request.features.extend(features(&[(LOG_REPORTS.name, 0, 1)]));
        let retained = retained.map(|topics| (RETAINED_RECORDS_TAG, RetainedRecords { incarnation, topics }.encode()));
        request.with_unknown_tagged_fields(retained.into_iter().collect())
    }

    fn start(&mut self, request: &BrokerRegistrationRequest) {
        let decision = decide_broker(&self.cluster.image, &self.cluster.settings, request, |_| false);
        self.cluster.apply(decision.unwrap());
        self.cluster.beat(request.broker_id.0, |request| request);
    }

    fn restart(&mut self, id: i32, retained: Option<RetainedTopics>) {
        self.start(&self.registration(id, retained));
    }

    fn log(&self, id: i32, epoch: i32, end: i64) -> ReplicaLog {
        ReplicaLog {
            topic: self.topic,
            index: PartitionIndex(0),
            leader_epoch: self.cluster.partition("a").leader_epoch,
            broker: BrokerId(id),
            broker_epoch: self.cluster.broker(id).epoch,
            start: Offset(0),
            end: LogEnd { epoch: LeaderEpoch(epoch), offset: Offset(end) },
            high_watermark: Offset(0),
            requested_start: None,
        }
    }

    /// Reports logs. Returns the leader afterwards.
    fn report(&mut self, logs: &[ReplicaLog]) -> i32 {
        self.reported.add(&self.cluster.image, logs, self.now);
        let decision = self.reported.decide(&self.cluster.image, &self.cluster.settings, self.now);
        self.cluster.apply(decision);
        self.cluster.state("a").0
    }

    /// Reports logs, and no others for a long time. Returns the leader afterwards.
    fn report_only(&mut self, logs: &[ReplicaLog]) -> i32 {
        assert_eq!(self.report(logs), NO_LEADER, "the other brokers get time to report");
        self.now.0 += 60_000;
        self.report(&[])
    }

    fn is_unclean(&self) -> bool {
        self.cluster.partition("a").placement.is_recovering
    }

    fn force(&mut self, logs: &[ReplicaLog]) -> i32 {
        let decision = elections::decide(&self.cluster.image, &self.cluster.settings, &leaders::request(1, "a"), logs);
        self.cluster.apply(decision.unwrap());
        self.cluster.state("a").0
    }
}

#[test]
fn after_a_power_failure_all_replicas_are_needed_and_the_highest_epoch_wins() {
    for cluster in [Cluster::with_elr(3, 2), Cluster::new(3)] {
        let mut outage = Outage::begin(cluster);
        (1..=3).for_each(|id| outage.restart(id, None));
        assert_eq!(outage.report_only(&[outage.log(1, 0, 90), outage.log(3, 1, 70)]), NO_LEADER);
        assert_eq!(outage.report(&[outage.log(2, 1, 80)]), 2);
        assert!(outage.is_unclean());
    }
}

#[test]
fn a_log_whose_records_were_all_deleted_beats_one_that_ends_before_it() {
    for retained in [None, Some(RetainedTopics::All)] {
        let mut outage = Outage::new();
        (1..=3).for_each(|id| outage.restart(id, retained.clone()));
        let emptied = |id| ReplicaLog { start: Offset(100), high_watermark: Offset(100), ..outage.log(id, -1, 100) };
        let logs = [outage.log(1, 0, 50), emptied(2), emptied(3)];
        assert_eq!(outage.report(&logs), 2);
        assert_eq!(outage.is_unclean(), retained.is_none());
    }
}

#[test]
fn among_logs_with_the_same_end_the_one_with_the_latest_start_wins() {
    let mut outage = Outage::new();
    (1..=3).for_each(|id| outage.restart(id, None));
    let trimmed = ReplicaLog { start: Offset(30), ..outage.log(3, 0, 50) };
    assert_eq!(outage.report(&[outage.log(1, 0, 50), outage.log(2, 0, 50), trimmed]), 3);
}

#[test]
fn a_longer_log_leads_only_after_its_process_has_seen_the_later_starts_of_the_others() {
    let mut outage = Outage::new();
    (1..=3).for_each(|id| outage.restart(id, None));
    let trimmed =
        [2, 3].map(|id| ReplicaLog { start: Offset(30), requested_start: Some(Offset(30)), ..outage.log(id, 0, 50) });
    assert_eq!(outage.report(&trimmed), NO_LEADER);
    assert_eq!(outage.report_only(&[outage.log(1, 0, 60)]), NO_LEADER);
    assert_eq!(outage.reported.later_starts([outage.log(1, 0, 60)].iter()), trimmed);
    assert_eq!(outage.reported.later_starts(trimmed.iter()), []);

    outage.reported.add_compared(outage.cluster.broker(1).epoch, &trimmed);
    outage.cluster.fence(1);
    outage.restart(1, None);
    assert_eq!(outage.report(&[outage.log(1, 0, 60)]), NO_LEADER, "the new start may not have been saved");
    outage.reported.add_compared(outage.cluster.broker(1).epoch, &trimmed);
    assert_eq!(outage.report(&[]), 1);
}

#[test]
fn the_lower_retention_of_one_replica_is_no_deletion_for_the_others() {
    let mut outage = Outage::new();
    (1..=3).for_each(|id| outage.restart(id, None));
    let small = ReplicaLog { start: Offset(30), requested_start: Some(Offset(0)), ..outage.log(3, 0, 50) };
    let logs = [outage.log(1, 0, 60), outage.log(2, 0, 50), small];
    outage.reported.add(&outage.cluster.image, &logs, outage.now);
    assert_eq!(outage.reported.later_starts(logs.iter()), []);
    assert_eq!(outage.report(&[]), 1);
}

#[test]
fn a_log_that_its_own_retention_has_shortened_does_not_win_even_if_it_is_unfenced_first() {
    let mut outage = Outage::new();
    (1..=3).for_each(|id| outage.restart(id, None));
    outage.cluster.fence(3);
    let trimmed = |id, start| ReplicaLog { start, requested_start: Some(Offset(4)), ..outage.log(id, 0, 50) };
    let logs = [trimmed(1, Offset(30)), trimmed(2, Offset(30)), trimmed(3, Offset(4))];
    assert_eq!(outage.report_only(&logs), NO_LEADER);
    outage.cluster.beat(3, |request| request);
    assert_eq!(outage.report(&[]), 3);
}

#[test]
fn the_best_earlier_replica_leads_after_a_cancellation_with_none_of_them_in_sync() {
    for min_insync_replicas in [1, 2] {
        let cluster = Cluster::with_elr(4, min_insync_replicas);
        let topic = TopicId(Uuid::nil());
        let mut outage = Outage { cluster, topic, reported: ReportedLogs::default(), now: TimestampMs(0) };
        (1..=4).for_each(|id| outage.restart(id, None));
        let cluster = &mut outage.cluster;
        outage.topic = cluster.create("a", &[&[1, 2]]);
        cluster.allow_unclean_elections("a");
        assert_eq!(reassignments::alter(cluster, Some(&[3, 4]), true), 0);
        assert_eq!(cluster.alter_isr("a", &[1, 2, 3]), 0);
        for id in [1, 2] {
            cluster.fence(id);
            cluster.beat(id, |request| request);
        }
        assert_eq!(reassignments::alter(cluster, None, true), 0);
        assert_eq!(cluster.state("a").0, NO_LEADER);
        assert_eq!(outage.report(&[outage.log(1, 0, 10), outage.log(2, 1, 110)]), 2);
        assert_eq!(outage.is_unclean(), min_insync_replicas == 1);
    }
}

#[test]
fn a_replica_that_lost_nothing_leads_without_the_others() {
    let synced = |outage: &Outage| RetainedTopics::Synced([outage.topic].into());
    for retained in [|_: &Outage| RetainedTopics::All, synced] {
        let mut outage = Outage::new();
        outage.restart(2, Some(retained(&outage)));
        assert_eq!(outage.report_only(&[outage.log(2, 1, 80)]), 2);
        assert_eq!(outage.cluster.state("a"), (2, vec![2], vec![3]));
        assert!(!outage.is_unclean());
    }
}

#[test]
fn a_complete_replica_that_is_still_fenced_is_awaited() {
    let mut outage = Outage::new();
    outage.restart(1, None);
    outage.restart(3, None);
    outage.restart(2, Some(RetainedTopics::All));
    outage.cluster.fence(2);
    assert_eq!(outage.report(&[1, 2, 3].map(|id| outage.log(id, 1, 80))), NO_LEADER);
    outage.cluster.beat(2, |request| request);
    assert_eq!(outage.report(&[]), 2);
    assert!(!outage.is_unclean());
}

#[test]
fn an_allowed_unclean_election_gives_a_fenced_replica_that_has_reported_time_to_start() {
    for (does_start, leader) in [(true, 2), (false, 1)] {
        let mut outage = Outage::new();
        (1..=3).for_each(|id| outage.restart(id, None));
        outage.cluster.allow_unclean_elections("a");
        outage.cluster.fence(2);
        assert_eq!(outage.report(&[outage.log(1, 0, 30), outage.log(2, 1, 40), outage.log(3, 0, 20)]), NO_LEADER);
        if does_start {
            outage.cluster.beat(2, |request| request);
        } else {
            outage.now.0 += 60_000;
        }
        assert_eq!(outage.report(&[]), leader);
    }
}

#[test]
fn a_stopped_replica_that_has_reported_is_awaited_if_it_is_complete_or_has_deleted_more() {
    for (retained, start) in [(Some(RetainedTopics::All), Offset(0)), (None, Offset(30))] {
        let mut outage = Outage::new();
        (1..=2).for_each(|id| outage.restart(id, None));
        outage.restart(3, retained.clone());
        outage.cluster.fence(3);
        let stopped = ReplicaLog { start, ..outage.log(3, 1, 80) };
        assert_eq!(outage.report(&[stopped]), NO_LEADER);
        assert_eq!(outage.report(&[outage.log(1, 1, 80), outage.log(2, 1, 80)]), NO_LEADER);
        outage.now.0 += 60_000;
        assert_eq!(outage.report(&[]), NO_LEADER);
        outage.cluster.beat(3, |request| request);
        assert_eq!(outage.report(&[]), 3);
        assert_eq!(outage.is_unclean(), retained.is_none());
    }
}

#[test]
fn evidence_counts_only_for_its_topics_its_process_and_its_directory() {
    let other_topic =
        |outage: &Outage| outage.registration(2, Some(RetainedTopics::Synced([TopicId::random()].into())));
    let other_directory =
        |outage: &Outage| outage.registration(2, Some(RetainedTopics::All)).with_log_dirs(vec![directory(9)]);
    let other_process = |outage: &Outage| {
        let earlier = RetainedRecords { incarnation: Uuid::from_u128(1), topics: RetainedTopics::All };
        outage.registration(2, None).with_unknown_tagged_field(RETAINED_RECORDS_TAG, earlier.encode())
    };
    for request in [other_topic, other_directory, other_process] {
        let mut outage = Outage::new();
        outage.start(&request(&outage));
        assert_eq!(outage.cluster.state("a"), (NO_LEADER, vec![], vec![3]));
        outage.restart(2, Some(RetainedTopics::All));
        assert_eq!(outage.report_only(&[outage.log(2, 1, 80)]), NO_LEADER, "a later kill proves nothing");
    }
}

#[test]
fn a_complete_replica_yields_to_a_longer_log_but_not_to_a_later_branch() {
    for (epoch, leader) in [(1, 1), (2, 2)] {
        let mut outage = Outage::new();
        (1..=2).for_each(|id| outage.restart(id, Some(RetainedTopics::All)));
        assert_eq!(outage.report_only(&[outage.log(1, epoch, 90), outage.log(2, 1, 80)]), leader);
        assert!(!outage.is_unclean());
    }
}

#[test]
fn a_complete_replica_does_not_yield_to_a_longer_log_that_has_missed_a_deletion() {
    for (start, leader) in [(0, 2), (30, 1)] {
        let mut outage = Outage::new();
        (1..=2).for_each(|id| outage.restart(id, Some(RetainedTopics::All)));
        let longer = ReplicaLog { start: Offset(start), ..outage.log(1, 1, 90) };
        let complete = ReplicaLog { start: Offset(30), ..outage.log(2, 1, 80) };
        assert_eq!(outage.report_only(&[longer, complete]), leader);
        assert!(!outage.is_unclean());
    }
}

#[test]
fn a_replica_that_ends_below_the_high_watermark_of_another_is_not_complete() {
    let mut outage = Outage::new();
    (1..=2).for_each(|id| outage.restart(id, Some(RetainedTopics::All)));
    let ahead = ReplicaLog { high_watermark: Offset(85), ..outage.log(1, 2, 90) };
    assert_eq!(outage.report_only(&[ahead, outage.log(2, 1, 80)]), NO_LEADER);
}

#[test]
fn the_restart_of_the_replica_with_more_committed_records_does_not_get_the_short_one_elected() {
    for (end_after_restart, leader) in [(90, 3), (0, 2)] {
        let mut outage = Outage::new();
        outage.restart(1, None);
        (2..=3).for_each(|id| outage.restart(id, Some(RetainedTopics::All)));
        outage.cluster.fence(3);
        let ahead = ReplicaLog { high_watermark: Offset(90), ..outage.log(3, 1, 90) };
        assert_eq!(outage.report_only(&[outage.log(1, 1, 5), outage.log(2, 1, 9), ahead]), NO_LEADER);
        outage.restart(3, Some(RetainedTopics::All));
        assert_eq!(outage.report(&[]), NO_LEADER);
        assert_eq!(outage.report(&[outage.log(3, 1, end_after_restart)]), leader);
        assert_eq!(outage.is_unclean(), leader == 2);
    }
}

#[test]
fn the_report_of_an_earlier_process_does_not_count() {
    let mut outage = Outage::new();
    (1..=3).for_each(|id| outage.restart(id, None));
    let earlier = outage.log(3, 1, 99);
    assert_eq!(outage.report(&[earlier]), NO_LEADER);
    outage.restart(3, None);
    assert_eq!(outage.report_only(&[earlier, outage.log(1, 1, 70), outage.log(2, 1, 80)]), NO_LEADER);
    assert_eq!(outage.report(&[outage.log(3, 1, 10)]), 2);
}

#[test]
fn unclean_elections_take_the_best_running_replica() {
    let mut outage = Outage::new();
    outage.cluster.allow_unclean_elections("a");
    (1..=2).for_each(|id| outage.restart(id, None));
    assert_eq!(outage.report_only(&[outage.log(1, 1, 70), outage.log(2, 1, 80)]), 2);
    assert!(outage.is_unclean());

    let mut outage = Outage::new();
    (1..=2).for_each(|id| outage.restart(id, None));
    let outdated = ReplicaLog { leader_epoch: LeaderEpoch(0), ..outage.log(1, 1, 70) };
    assert_eq!(outage.force(&[outdated]), NO_LEADER);
    assert_eq!(outage.force(&[outage.log(1, 1, 70), outage.log(2, 1, 80)]), 2);
    assert_eq!(outage.cluster.state("a"), (2, vec![2], vec![]));
}

#[test]
fn a_choice_among_the_logs_of_a_deleted_topic_elects_nobody_in_its_successor() {
    let mut outage = Outage::new();
    (1..=2).for_each(|id| outage.restart(id, None));
    let current = outage.log(2, 1, 80);
    let deleted = ReplicaLog { topic: TopicId(Uuid::from_u128(u128::MAX)), ..current };
    for (log, leader) in [(deleted, NO_LEADER), (current, 2)] {
        let request = leaders::request(1, "a").with_unknown_tagged_field(ACCEPTED_LOGS_TAG, ReplicaLog::encode(&[log]));
        let decision = elections::decide(&outage.cluster.image, &outage.cluster.settings, &request, &[log]);
        outage.cluster.apply(decision.unwrap());
        assert_eq!(outage.cluster.state("a").0, leader);
    }
}

#[test]
fn an_unclean_election_is_counted_while_the_partition_recovers_from_another_one() {
    let mut outage = Outage::new();
    outage.restart(2, None);
    assert_eq!(outage.force(&[outage.log(2, 1, 80)]), 2);
    outage.cluster.fence(2);
    outage.restart(1, None);
    assert!(outage.is_unclean());
    let (cluster, logs) = (&outage.cluster, [outage.log(1, 1, 70)]);
    let (records, _) = elections::decide(&cluster.image, &cluster.settings, &leaders::request(1, "a"), &logs).unwrap();
    let counted = RiskyElections::default();
    records.iter().filter_map(RiskyElection::find).for_each(|election| counted.record(&cluster.image, election));
    assert_eq!((counted.unclean.get(), counted.unproven.get()), (1, 0));
}

#[test]
fn the_report_of_a_stopped_broker_does_not_block_the_requested_election_of_one_that_sends_none() {
    let mut outage = Outage::new();
    assert_eq!(outage.report(&[outage.log(3, 1, 80)]), NO_LEADER);
    let without_reports = registration(1, 99).with_previous_broker_epoch(-1);
    outage.start(&without_reports);
    assert_eq!(outage.cluster.state("a").0, NO_LEADER);
    let logs = outage.reported.current(&outage.cluster.image);
    assert_eq!(outage.force(&logs), 1);
    assert!(outage.is_unclean());
}

#[test]
fn a_broker_of_kafka_with_a_new_disk_is_not_elected_as_the_last_known_leader() {
    let mut cluster = Cluster::with_elr(2, 1);
    let topic = cluster.create("a", &[&[1, 2]]);
    cluster.fence(2);
    cluster.fence(1);
    let assign = |cluster: &mut Cluster| {
        let topic = TopicData::default().with_topic_id(topic.0).with_partitions(vec![PartitionData::default()]);
        let request = AssignReplicasToDirsRequest::default()
            .with_broker_id(messages::BrokerId(1))
            .with_broker_epoch(cluster.broker(1).epoch.0)
            .with_directories(vec![DirectoryData::default().with_id(directory(9)).with_topics(vec![topic])]);
        let decision = directories::decide(&cluster.image, &cluster.settings, &request);
        cluster.apply(decision.unwrap())[0].topics[0].partitions[0].error_code
    };
    let request = registration(1, 2).with_log_dirs(vec![directory(9)]);
    let decision = decide_broker(&cluster.image, &cluster.settings, &request, |_| false);
    cluster.apply(decision.unwrap());
    assert_eq!(assign(&mut cluster), ErrorCode::LeaderNotAvailable.code());
    cluster.beat(1, |request| request);
    assert_eq!(cluster.state("a").0, NO_LEADER);
    let removal = registration::decide_removal(&cluster.image, &cluster.settings, BrokerId(2));
    cluster.apply(removal.unwrap());
    assert_eq!(assign(&mut cluster), 0, "no other broker can have the records");
}

#[test]
fn without_eligible_leader_replicas_an_empty_topic_waits_for_its_last_leader() {
    let mut outage = Outage::begin(Cluster::new(3));
    (1..=2).for_each(|id| outage.restart(id, Some(RetainedTopics::All)));
    assert_eq!(outage.report_only(&[outage.log(1, -1, 0), outage.log(2, -1, 0)]), NO_LEADER);
    outage.restart(3, Some(RetainedTopics::All));
    assert_ne!(outage.report(&[1, 2, 3].map(|id| outage.log(id, -1, 0))), NO_LEADER);
    assert!(!outage.is_unclean());
}
