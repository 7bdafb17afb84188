//! The limits of the diagnosis. `tests/interop/applications` has each fault with a real client.

use super::*;
use crate::client::admin::{Group, GroupLag, Member, PartitionLag};
use crate::types::{GroupKind, Offset, PartitionIndex, TopicName, TopicPartition};
use klamm_services::applications::query::{FirstCommit, Next, Wait};

/// The diagnosis of a group whose member has partition `t-0`, which ends at offset 5.
fn diagnosis(id: &str, committed: i64, add: impl FnOnce(&mut Facts<'_>)) -> Vec<Remark> {
    let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: PartitionIndex(0) };
    let (client_id, address, partitions) = ("app".into(), String::new(), vec![partition.clone()]);
    let members = vec![Member { id: "m".into(), instance_id: None, client_id, address, partitions }];
    let (kind, state) = (GroupKind::Classic, "Stable".to_owned());
    let partitions =
        vec![PartitionLag { end: Some(Offset(5)), ..PartitionLag::new(partition, Some(Offset(committed))) }];
    let lag =
        GroupLag { id: id.into(), kind, state: state.clone(), members: 1, partitions, may_lack_partitions: false };
    let (assignor, tasks, topics) = (String::new(), Vec::new(), Vec::new());
    let group =
        Group { id: id.into(), coordinator: None, kind, state, assignor, members, tasks, topics, obstacle: None };
    let mut facts = Facts::new(&group, &lag);
    add(&mut facts);
    diagnose(&facts)
}

#[test]
fn a_minute_without_progress_is_a_remark_and_only_the_coordinator_makes_it_an_alarm() {
    let weight = |committed, idle_ms, is_overdue| {
        let wait = Wait {
            partition: ("t".into(), 0),
            committed: Some(2),
            records: 3,
            for_ms: idle_ms,
            next: Next::Record,
            client_id: Some("app".into()),
            has_left: false,
            advancing: None,
            idle_ms,
            is_overdue,
            losses: None,
        };
        diagnosis("g", committed, |facts| facts.report.waits.push(wait))[0].weight
    };
    assert_eq!(weight(2, 59_999, false), Weight::Summary);
    assert_eq!(weight(2, 60_000, false), Weight::Warning);
    assert_eq!(weight(2, 300_000, true), Weight::Alarm("group_stuck"));
    assert_eq!(weight(3, 300_000, true), Weight::Summary, "a commit has come since the report");
}

#[test]
fn without_a_replica_at_the_coordinator_a_first_commit_counts_only_if_it_is_still_the_end() {
    let facts = |offset| {
        let remarks = diagnosis("g", 5, |facts| {
            facts.report.first_commits.push(FirstCommit { partition: ("t".into(), 0), offset, records: None });
            facts.starts = std::sync::Arc::new([(("t".into(), 0), 1)].into());
        });
        Vec::from_iter(remarks.into_iter().map(|remark| remark.fact))
    };
    assert_eq!(facts(5), ["has committed all records", "made its first commit at the end of t, after 4 records"]);
    assert_eq!(facts(4), ["has committed all records"]);
}
