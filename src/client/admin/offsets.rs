//! Start offsets, end offsets and offsets by timestamp (ListOffsets), and the positions from which clients read or groups continue.

use super::{Admin, LeaderIds, Partial, ask_each, by_topic, follow_moves};
use crate::{Destination, Error, Isolation, Partition, check};
use futures_util::future::BoxFuture;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest, OffsetForLeaderEpochRequest};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const VERSION_ISOLATION: i16 = 2;

/// An offset to look up in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The offset of the first record.
    Start,
    /// The offset after the last record.
    End,
    /// The offset of the first record with this timestamp (milliseconds since 1970) or a later one, or the end if there is none.
    At(i64),
}

/// A position that resolves to an offset in each partition. One outside of the partition becomes its start or its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// The start, the end or a time.
    Spec(OffsetSpec),
    Offset(i64),
    /// A number of offsets before the end.
    BeforeEnd(i64),
    /// A distance from the committed offset of a group, or from the start if there is none.
    Committed(i64),
}

/// The offset to look up in each partition.
type Specs = BTreeMap<Partition, OffsetSpec>;

impl Admin {
    /// Looks up offsets at the leaders of the partitions. Fails if a partition does not exist or has no leader.
    pub fn offsets(
        &self,
        specs: impl IntoIterator<Item = (Partition, OffsetSpec)>,
        isolation: Isolation,
    ) -> BoxFuture<'_, Result<HashMap<Partition, i64>, Error>> {
        let specs: Specs = specs.into_iter().collect();
        Box::pin(follow_moves(move || Box::pin(self.find_offsets(specs.clone(), isolation))))
    }

    async fn find_offsets(&self, mut specs: Specs, isolation: Isolation) -> Result<HashMap<Partition, i64>, Error> {
        let leaders = self.leaders(specs.keys()).await?;
        for partition @ (topic, index) in specs.keys() {
            match leaders.get(partition) {
                None => return Err(Error::Usage(format!("partition {index} of {topic} does not exist"))),
                Some(..0) => return Err(Error::no_leader(topic, *index)),
                Some(_) => {}
            }
        }
        let mut found = self.list_offsets(&specs, &leaders, isolation).await.complete()?;
        // In the other partitions, all records are older than the timestamp.
        specs.retain(|partition, _| !found.contains_key(partition));
        specs.values_mut().for_each(|spec| *spec = OffsetSpec::End);
        found.extend(self.list_offsets(&specs, &leaders, isolation).await.complete()?);
        Ok(found)
    }

    /// Resolves a position in each of these partitions. Fails like [`offsets`](Admin::offsets).
    pub async fn offsets_at(
        &self,
        partitions: &[Partition],
        position: Position,
        committed: &BTreeMap<Partition, i64>,
        isolation: Isolation,
    ) -> Result<BTreeMap<Partition, i64>, Error> {
        let all = |spec| self.offsets(partitions.iter().map(|partition| (partition.clone(), spec)), isolation);
        if let Position::Spec(spec) = position {
            return Ok(all(spec).await?.into_iter().collect());
        }
        let starts = all(OffsetSpec::Start).await?;
        let ends = all(OffsetSpec::End).await?;
        let offsets = ends.into_iter().map(|(partition, end)| {
            let start = starts.get(&partition).copied().unwrap_or(0);
            let offset = resolve(position, start..end, committed.get(&partition).copied());
            (partition, offset)
        });
        Ok(offsets.collect())
    }

    /// The offsets that consumers can read in a partition; none if it does not exist.
    pub async fn offset_range(&self, partition: &Partition) -> Result<Range<i64>, Error> {
        if self.leader(partition).await?.is_none() {
            return Ok(0..0);
        }
        let starts = self.offsets([(partition.clone(), OffsetSpec::Start)], Isolation::ReadUncommitted).await?;
        let ends = self.offsets([(partition.clone(), OffsetSpec::End)], Isolation::ReadUncommitted).await?;
        Ok(starts.get(partition).copied().unwrap_or(0)..ends.get(partition).copied().unwrap_or(i64::MAX))
    }

    /// The offsets that consumers can read in these partitions.
    pub async fn offset_ranges(&self, leaders: &LeaderIds) -> Partial<HashMap<Partition, Range<i64>>> {
        let all = |spec| -> Specs { leaders.keys().map(|partition| (partition.clone(), spec)).collect() };
        let starts = self.list_offsets(&all(OffsetSpec::Start), leaders, Isolation::ReadUncommitted).await;
        let mut ends = self.list_offsets(&all(OffsetSpec::End), leaders, Isolation::ReadUncommitted).await;
        ends.errors.extend(starts.errors);
        let ranges = starts.found.into_iter().filter_map(|(partition, start)| {
            let end = *ends.found.get(&partition)?;
            Some((partition, start..end.max(start)))
        });
        Partial { found: ranges.collect(), errors: ends.errors }
    }

    /// The first offsets of these partitions. The result lacks those whose leader is unknown or fails.
    pub async fn known_starts(&self, partitions: impl IntoIterator<Item = Partition>) -> HashMap<Partition, i64> {
        let specs = Specs::from_iter(partitions.into_iter().map(|partition| (partition, OffsetSpec::Start)));
        if specs.is_empty() {
            return HashMap::new();
        }
        let leaders = self.router.known_leaders(&super::topics_of(specs.keys())).await.unwrap_or_default();
        self.list_offsets(&specs, &leaders, Isolation::ReadUncommitted).await.found
    }

    /// The end of a leader epoch in each of these partitions. The result lacks those whose leader fails or lacks the epoch.
    pub async fn epoch_ends(&self, epochs: &BTreeMap<Partition, i32>) -> Result<HashMap<Partition, i64>, Error> {
        let leaders = &self.last_leaders(epochs.keys().collect()).await?;
        let ask = |leader| {
            let topics = by_topic(
                epochs.iter().filter(|(partition, _)| leaders.get(*partition) == Some(&leader)),
                |index, epoch| OffsetForLeaderPartition::default().with_partition(index).with_leader_epoch(*epoch),
                |name, partitions| OffsetForLeaderTopic::default().with_topic(name).with_partitions(partitions),
            );
            let request = OffsetForLeaderEpochRequest::default().with_topics(topics);
            async move { Ok(self.ask(Destination::Broker(leader), |_| request).await?.topics) }
        };
        let mut ends = HashMap::new();
        for topic in ask_each(brokers_for(epochs, leaders), ask).await.found {
            let known = topic.partitions.iter().filter(|found| found.error_code == 0 && found.end_offset >= 0);
            ends.extend(known.map(|found| ((topic.topic.to_string(), found.partition), found.end_offset)));
        }
        Ok(ends)
    }

    /// Sends one request to each leader. The result lacks partitions without a leader, and those without a record at the timestamp.
    pub(super) async fn list_offsets(
        &self,
        specs: &Specs,
        leaders: &LeaderIds,
        isolation: Isolation,
    ) -> Partial<HashMap<Partition, i64>> {
        let ask = |leader| async move {
            let make = move |version| request(specs, leaders, leader, isolation, version);
            let response = self.ask(Destination::Broker(leader), make).await;
            response.map(|response| vec![(leader, response)])
        };
        let Partial { found: responses, mut errors } = ask_each(brokers_for(specs, leaders), ask).await;
        let mut found = HashMap::new();
        for (leader, response) in responses {
            for topic in response.topics {
                for partition in topic.partitions {
                    let key = (topic.name.to_string(), partition.partition_index);
                    match check(partition.error_code, None, format!("{}-{}", key.0, key.1)) {
                        Ok(()) => found.extend((partition.offset >= 0).then_some((key, partition.offset))),
                        Err(error) => drop(errors.entry(leader).or_insert(error)),
                    }
                }
            }
        }
        Partial { found, errors }
    }
}

/// The brokers that lead one of these partitions.
pub(super) fn brokers_for<V>(partitions: &BTreeMap<Partition, V>, leaders: &LeaderIds) -> Vec<i32> {
    let brokers: BTreeSet<i32> = partitions.keys().filter_map(|partition| leaders.get(partition).copied()).collect();
    brokers.into_iter().filter(|broker| *broker >= 0).collect()
}

fn request(specs: &Specs, leaders: &LeaderIds, leader: i32, isolation: Isolation, version: i16) -> ListOffsetsRequest {
    let partition = |index, spec: &OffsetSpec| {
        let timestamp = match spec {
            OffsetSpec::Start => EARLIEST,
            OffsetSpec::End => LATEST,
            OffsetSpec::At(time) => *time,
        };
        ListOffsetsPartition::default().with_partition_index(index).with_timestamp(timestamp)
    };
    let topic = |name, partitions| ListOffsetsTopic::default().with_name(name).with_partitions(partitions);
    let led = specs.iter().filter(|(partition, _)| leaders.get(*partition) == Some(&leader));
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(i8::from(version >= VERSION_ISOLATION && isolation == Isolation::ReadCommitted))
        .with_topics(by_topic(led, partition, topic))
}

/// The offset of a position that is no [`OffsetSpec`], in a partition with these offsets.
fn resolve(position: Position, offsets: Range<i64>, committed: Option<i64>) -> i64 {
    let wanted = match position {
        Position::Spec(_) => unreachable!("the leader resolves these"),
        Position::Offset(offset) => offset,
        Position::BeforeEnd(count) => offsets.end.saturating_sub(count),
        Position::Committed(distance) => committed.unwrap_or(offsets.start).saturating_add(distance),
    };
    wanted.max(offsets.start).min(offsets.end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_stays_within_its_partition() {
        for (position, committed, offset) in [
            (Position::Offset(3), None, 10),
            (Position::BeforeEnd(5), None, 15),
            (Position::Committed(2), None, 12),
            (Position::Committed(-2), Some(15), 13),
            (Position::Committed(i64::MAX), Some(15), 20),
        ] {
            assert_eq!(resolve(position, 10..20, committed), offset, "{position:?}");
        }
    }
}
