//! Start offsets, end offsets and offsets by timestamp (ListOffsets).

use super::{Cluster, Destination, Error, Isolation, Partition, check, topic_name};
use futures_util::future::BoxFuture;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest};
use std::collections::{BTreeMap, HashMap};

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

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

impl Cluster {
    /// Looks up offsets from the leaders of the partitions.
    ///
    /// # Errors
    /// A partition does not exist or has no leader.
    pub async fn offsets(
        &mut self,
        places: impl IntoIterator<Item = (Partition, OffsetSpec)>,
        isolation: Isolation,
    ) -> Result<HashMap<Partition, i64>, Error> {
        self.list_offsets(places.into_iter().collect(), isolation).await
    }

    fn list_offsets(
        &mut self,
        places: Vec<(Partition, OffsetSpec)>,
        isolation: Isolation,
    ) -> BoxFuture<'_, Result<HashMap<Partition, i64>, Error>> {
        Box::pin(self.ask_leaders_for_offsets(places, isolation))
    }

    async fn ask_leaders_for_offsets(
        &mut self,
        places: Vec<(Partition, OffsetSpec)>,
        isolation: Isolation,
    ) -> Result<HashMap<Partition, i64>, Error> {
        let partitions: Vec<&Partition> = places.iter().map(|(partition, _)| partition).collect();
        let leaders = self.leaders(partitions.into_iter()).await?;
        let mut by_leader: BTreeMap<i32, BTreeMap<&str, Vec<ListOffsetsPartition>>> = BTreeMap::new();
        for ((topic, partition), moment) in &places {
            let leader = leaders.get(&(topic.clone(), *partition)).copied().unwrap_or(-1);
            if leader < 0 && leaders.contains_key(&(topic.clone(), *partition)) {
                return Err(Error::no_leader(topic, *partition));
            }
            if leader < 0 {
                return Err(Error::Usage(format!("partition {partition} of {topic} does not exist")));
            }
            let timestamp = match moment {
                OffsetSpec::Start => EARLIEST,
                OffsetSpec::End => LATEST,
                OffsetSpec::At(time) => *time,
            };
            let asked = ListOffsetsPartition::default().with_partition_index(*partition).with_timestamp(timestamp);
            by_leader.entry(leader).or_default().entry(topic).or_default().push(asked.with_current_leader_epoch(-1));
        }
        let mut found = HashMap::new();
        for (leader, topics) in by_leader {
            let topics: Vec<_> = topics
                .into_iter()
                .map(|(name, parts)| ListOffsetsTopic::default().with_name(topic_name(name)).with_partitions(parts))
                .collect();
            let request = |version| {
                let isolation = i8::from(version >= 2 && isolation == Isolation::ReadCommitted);
                let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics);
                request.with_isolation_level(isolation)
            };
            for topic in self.ask(Destination::Broker(leader), request).await?.topics {
                for partition in topic.partitions {
                    let key = (topic.name.to_string(), partition.partition_index);
                    check(partition.error_code, None, format!("{}-{}", key.0, key.1))?;
                    found.insert(key, partition.offset);
                }
            }
        }
        // Offset -1 means that all records are older than the timestamp.
        let beyond: Vec<Partition> =
            places.into_iter().map(|(key, _)| key).filter(|key| found.get(key) == Some(&-1)).collect();
        if !beyond.is_empty() {
            let ends = beyond.into_iter().map(|key| (key, OffsetSpec::End));
            found.extend(self.list_offsets(ends.collect(), isolation).await?);
        }
        Ok(found)
    }
}
