//! The states that a cluster must reach during a round, and at its end.

use std::collections::BTreeSet;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{BrokerId, ElectLeadersRequest, GroupId, ListOffsetsRequest, OffsetFetchRequest};

use super::deployment::{Deployment, GROUP, MARK_SETTING, SYNCED, TOPICS};
use super::records::{Placed, RECORDS_PER_BATCH, intact_batches};
use super::site::IDS;
use super::writer::Writer;
use crate::failover::ledger::are_metadata_logs_equal;
use crate::failover::network::address;
use crate::support::batch::Stored;
use crate::support::files::directory::{EARLIEST, LATEST};
use crate::support::requests::{Topic, batches, describe_settings, fetch_request, metadata_request, text, topic_name};

/// The reasons why a state is not reached yet.
#[derive(Debug)]
#[expect(dead_code, reason = "the fields are printed when a test fails")]
pub enum Pending {
    NoResponse { node: u8 },
    Partition { node: u8, name: String, leader: i32, isr: Vec<i32> },
    Addresses { node: u8, hosts: BTreeSet<String> },
    NoLeader,
    DifferentLog { node: u8, offsets: Vec<i64> },
}

impl Deployment<'_> {
    /// The checks at the end of a round, when all three nodes run.
    pub fn check(&mut self) {
        self.expect_writes(&TOPICS);
        self.expect_marks();
        self.wait_for("all replicas are in sync", |cluster| {
            cluster.find_unless(|_, one| one.isr_nodes.len() == one.replica_nodes.len())
        });
        self.wait_for("all brokers have their own addresses", Self::check_addresses);
        self.request("three voters have the metadata", &klamm::internal::client::quorum_request(), 2, |found| {
            let Some(quorum) = found.topics.first().map(|topic| &topic.partitions[0]) else { return false };
            let current = quorum.current_voters.iter().filter(|voter| voter.log_end_offset >= quorum.high_watermark);
            quorum.error_code == 0 && quorum.current_voters.len() == 3 && current.count() == 3
        });
        self.wait_for("the metadata logs are equal", |cluster| {
            let directories: Vec<_> = cluster.nodes.iter().map(|node| node.data()).collect();
            if are_metadata_logs_equal(&directories) { Ok(()) } else { Err(directories) }
        });
        for position in 0..self.writers.len() {
            let what = format!("the replicas of {} are equal", self.writers[position].name());
            self.wait_for(&what, |cluster| cluster.check_partition(&cluster.writers[position]));
        }
        for node in &self.nodes {
            assert!(!node.log().contains("panicked at"), "node {} of {:?} has panicked", node.id, self.site);
        }
        // So that each node leads partitions in the next round.
        self.site.ask(1, &ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(1500), 2);
    }

    /// Waits until each partition of these topics has acknowledged records that were sent after this call.
    #[track_caller]
    pub fn expect_writes(&mut self, topics: &[&str]) {
        let before: Vec<_> = self.writers.iter().map(Writer::bursts).collect();
        self.wait_for("the partitions accept records", |cluster| {
            let is_stuck =
                |(writer, before): &(&Writer, &u64)| topics.contains(&writer.topic) && writer.bursts() < **before + 2;
            let Some((stuck, _)) = cluster.writers.iter().zip(&before).find(is_stuck) else { return Ok(()) };
            Err((stuck.name(), stuck.last_error()))
        });
    }

    /// Waits until the group's offset can be read, and has the last mark.
    #[track_caller]
    pub fn expect_committed_mark(&mut self) {
        let marks = self.marks.clone();
        let fetch = OffsetFetchRequest::default().with_group_id(GroupId(text(GROUP))).with_topics(None);
        let found = self.request("the group's offsets can be read", &fetch, 7, |found| found.error_code == 0);
        let offset = found.topics.first().map(|topic| topic.partitions[0].committed_offset);
        assert!(offset.is_some_and(|offset| marks.contains(&offset)), "lost commit: {offset:?} instead of {marks:?}");
    }

    /// The same, also for the topic's setting.
    #[track_caller]
    pub fn expect_marks(&mut self) {
        self.expect_committed_mark();
        let marks = self.marks.clone();
        let describe = describe_settings(&topic_name(SYNCED), &[MARK_SETTING]);
        self.request(&format!("the topic's setting is in {marks:?}"), &describe, 4, |found| {
            let value = found.results[0].configs.first().and_then(|setting| setting.value.as_ref()?.parse().ok());
            value.is_some_and(|value| marks.contains(&value))
        });
    }

    /// Fails with the first partition, in the metadata of any healthy node, for which a condition on topic and partition does not hold.
    pub fn find_unless(&self, holds: impl Fn(&str, &MetadataResponsePartition) -> bool) -> Result<(), Pending> {
        for node in self.healthy() {
            let found = self.site.ask(node, &metadata_request(&[]).with_topics(None), 12);
            let found = found.filter(|found| !found.topics.is_empty()).ok_or(Pending::NoResponse { node })?;
            for topic in found.topics {
                let name = topic.name.unwrap_or_default();
                if let Some(one) = topic.partitions.iter().find(|one| !holds(name.as_str(), one)) {
                    let name = format!("{}-{}", name.as_str(), one.partition_index);
                    let isr = one.isr_nodes.iter().map(|id| id.0).collect();
                    return Err(Pending::Partition { node, name, leader: one.leader_id.0, isr });
                }
            }
        }
        Ok(())
    }

    fn check_addresses(&self) -> Result<(), Pending> {
        for node in IDS {
            let found = self.site.ask(node, &metadata_request(&[]), 12).ok_or(Pending::NoResponse { node })?;
            let hosts: BTreeSet<_> = found.brokers.iter().map(|broker| broker.host.to_string()).collect();
            if hosts != self.site.hosts().map(address).into() {
                return Err(Pending::Addresses { node, hosts });
            }
        }
        Ok(())
    }

    /// Compares the leader's log with the acknowledged records, where a difference fails the test, and with the files of all replicas.
    fn check_partition(&self, writer: &Writer) -> Result<(), Pending> {
        let records = &mut writer.pause().records;
        let (start, log) = IDS.into_iter().find_map(|id| self.read(id, writer)).ok_or(Pending::NoLeader)?;
        if let Err(anomaly) = records.check(start, &log.iter().map(Placed::from).collect::<Vec<_>>()) {
            panic!("{} of {:?}: {anomaly:?}", writer.name(), self.site);
        }
        for node in &self.nodes {
            let mut stored = intact_batches(&node.data().join(writer.name()));
            stored.retain(|offset, _| offset + RECORDS_PER_BATCH > start);
            if !stored.values().map(|batch| &batch.bytes).eq(log.iter().map(|batch| &batch.bytes)) {
                return Err(Pending::DifferentLog { node: node.id, offsets: stored.into_keys().collect() });
            }
        }
        records.trimmed = start;
        records.start_min = start;
        records.settled_start = start;
        Ok(())
    }

    /// The start and the committed batches of a partition. `None` unless this node leads it, and knows the high watermark.
    fn read(&self, id: u8, writer: &Writer) -> Option<(i64, Vec<Stored>)> {
        let topic = Topic { name: topic_name(writer.topic), id: Default::default() };
        let offset = |timestamp| {
            let partition =
                ListOffsetsPartition::default().with_partition_index(writer.index).with_timestamp(timestamp);
            let topics =
                vec![ListOffsetsTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition])];
            let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics);
            let found = self.site.ask(id, &request, 6)?.topics.pop()?.partitions.pop()?;
            (found.error_code == 0).then_some(found.offset)
        };
        let end = offset(LATEST)?;
        let start = offset(EARLIEST)?;
        let mut log: Vec<Stored> = Vec::new();
        let mut next = start;
        while next < end {
            let mut found = self.site.ask(id, &fetch_request(12, &topic, &[(writer.index, next)]), 12)?;
            let fetched = batches(&found.responses.pop()?.partitions.pop()?);
            next = fetched.last()?.base_offset + RECORDS_PER_BATCH;
            log.extend(fetched);
        }
        Some((start, log))
    }
}
