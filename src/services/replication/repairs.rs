//! Repairs the damaged logs of this broker from other replicas.
//!
//! Invariants:
//! * a leader gives way only to an ISR with a good copy, so that two damaged replicas do not take turns;
//! * a whole log is given up only if a replica in the ISR has good copies of all its damage, and no damage itself. It may
//!   still have unknown damage, so `recovery` first gets time to copy only the damaged records.

use super::{Replication, key};
use crate::client::admin::partition_key;
use crate::client::{Connection, Error, check, topic_name};
use crate::kraft::membership::IsrExit;
use crate::partition::{Partition, Repair};
use crate::record::BatchView;
use crate::recovery::query::{Findings, Query};
use crate::runtime::logging::warn;
use crate::runtime::{RepeatedErrors, on_blocking_pool};
use crate::storage::Damage;
use crate::types::{BrokerId, TopicPartition};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_PAUSE: Duration = Duration::from_secs(1);
const GIVE_UP_DELAY: Duration = Duration::from_secs(6);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
const FETCH_BYTES: i32 = 1 << 20;
/// More damage in one place is repaired by a copy of the whole log.
const COPY_BYTES_MAX: u64 = 64 << 20;

impl Replication {
    /// Never returns.
    pub(super) async fn repair_damage(self: Arc<Self>) {
        let mut repeated_errors = RepeatedErrors::default();
        let mut found = self.partitions.subscribe_damage();
        let mut damaged_since = BTreeMap::new();
        loop {
            let damaged: Vec<_> = self.partitions.damaged().into_iter().filter_map(|(_, online)| online).collect();
            let earlier = std::mem::take(&mut damaged_since);
            if damaged.is_empty() {
                repeated_errors.end();
                let _ = found.changed().await;
                continue;
            }
            for partition in damaged {
                let place =
                    (partition.topic_partition().clone(), partition.damage().first().map(|one| one.offsets().start));
                let since: Instant = earlier.get(&place).copied().unwrap_or_else(Instant::now);
                damaged_since.insert(place, since);
                if self.repair(&partition, &mut repeated_errors).await && since.elapsed() >= GIVE_UP_DELAY {
                    self.give_up(&partition).await;
                }
            }
            sleep(RETRY_PAUSE).await;
            self.report_exits(|exits| exits.for_damage.clear());
        }
    }

    async fn give_up(&self, partition: &Partition) {
        let _unreported = self.assignments.lock().await;
        let is_follower = !partition.role().is_elected();
        partition.give_up_log();
        if !self.member.image().records_unclean_elections() && is_follower {
            // Other controllers keep the leader epoch. The last fetch must end first, or it would bring the new, empty log into the ISR.
            sleep(self.cluster.replicas.fetch_wait + RETRY_PAUSE).await;
        }
    }

    /// Returns whether damage remains that a copy of the whole log would end.
    async fn repair(&self, partition: &Arc<Partition>, repeated_errors: &mut RepeatedErrors) -> bool {
        let leadership = partition.leadership();
        let mut has_good_successor = false;
        for broker in leadership.replicas.iter().filter(|id| **id != self.member.membership().node_id) {
            if partition.damage().is_empty() {
                break;
            }
            match self.repair_from(*broker, partition).await {
                Ok(is_good) => has_good_successor |= is_good && leadership.isr.contains(broker),
                Err(error) if repeated_errors.is_new(&error) => {
                    let TopicPartition { topic, partition } = partition.topic_partition();
                    warn!(%topic, %partition, %broker, %error, "could not get a good copy of damaged records; retrying");
                }
                Err(_) => {}
            }
        }
        if !partition.damage().is_empty() {
            return has_good_successor && !partition.stored_log().is_offline();
        }
        if has_good_successor && partition.role().is_elected() {
            // The disk may have more damage, and a coordinator may have failed to load.
            let (topic, index) = key(partition);
            let exit = IsrExit { topic, index, partition_epoch: leadership.partition_epoch };
            self.report_exits(|exits| exits.for_damage.push(exit));
        }
        false
    }

    /// Returns whether this broker has good copies of all damage. One failure does not end the attempts.
    async fn repair_from(&self, broker: BrokerId, partition: &Arc<Partition>) -> Result<bool, Error> {
        let mut connection = self.member.connect(broker, RESPONSE_TIMEOUT).await?;
        let mut is_good = Ok(true);
        for damage in partition.damage() {
            let (local, start) = (partition.clone(), damage.offsets().start);
            let mut copy = Vec::new();
            let fetched = fetch_copy(&mut connection, partition, &damage, &mut copy).await;
            // Apache Kafka and earlier releases serve their own lost segments as gaps.
            let may_be_empty = partition.stored_log().was_compacted()
                || partition.config().compaction.is_some()
                || damage.offsets().end <= start.max(partition.local_start());
            let fetched = fetched.map(|is_whole| is_whole && (may_be_empty || !copy.is_empty()));
            let is_whole = matches!(fetched, Ok(true));
            let repair = on_blocking_pool(move || local.repair(&damage, &copy, is_whole)).await;
            match fetched {
                Ok(true) if repair == Repair::NoCopy => {
                    Query::Check(partition_key(partition.topic_partition()), start)
                        .ask_on::<()>(&mut connection)
                        .await?;
                    is_good = Ok(false);
                }
                Ok(true) => {}
                Ok(false) => is_good = Ok(false),
                Err(error @ Error::Refused(_)) => is_good = Err(error),
                Err(error) => return Err(error),
            }
        }
        if matches!(is_good, Ok(true)) && !partition.damage().is_empty() {
            // That replica may need this one's batches. `recovery` repairs each from the other.
            let name = partition_key(partition.topic_partition());
            let found = Query::Findings.ask_on::<Findings>(&mut connection).await.ok().flatten().unwrap_or_default();
            return Ok(found.damaged.iter().all(|(damaged, _)| *damaged != name));
        }
        is_good
    }
}

/// Gets the other replica's batches with the damaged offsets, or the first of them if they cannot fit. `false` if it lacks some.
async fn fetch_copy(
    connection: &mut Connection,
    partition: &Partition,
    damage: &Damage,
    copy: &mut Vec<u8>,
) -> Result<bool, Error> {
    let name = partition.topic_partition();
    let (mut next, end) = (damage.offsets().start.max(partition.local_start()), damage.offsets().end);
    while next < end && copy.len() as u64 <= damage.size_bytes().min(COPY_BYTES_MAX) {
        let wanted = FetchPartition::default().with_partition(name.partition.0).with_fetch_offset(next.0);
        let topic =
            FetchTopic::default().with_topic(topic_name(name.topic.as_str())).with_topic_id(partition.topic_id().0);
        let topics = vec![topic.with_partitions(vec![wanted.with_partition_max_bytes(FETCH_BYTES)])];
        let response = connection.ask(|_| FetchRequest::default().with_topics(topics)).await?;
        let Some(found) = response.responses.first().and_then(|topic| topic.partitions.first()) else {
            return Ok(false);
        };
        check(found.error_code, None, name.to_string())?;
        let from = next;
        for batch in BatchView::parse_all(found.records.as_deref().unwrap_or_default()) {
            if next < end && batch.info().base_offset < end {
                copy.extend(batch.bytes());
            }
            next = next.max(batch.info().next_offset());
        }
        if next == from {
            return Ok(false);
        }
    }
    Ok(true)
}
