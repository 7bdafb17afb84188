//! Moves records that were set aside to the leader of their partition, and those that it does not take to another topic.
//!
//! Invariants:
//! * aborted records are dropped. Those of a transaction without a marker never return to their partition, where they would look committed.
//!   Nor does the rest of a transaction that damage has split;
//! * a transaction that hangs in the partition gets its marker back;
//! * a record that several replicas have set aside is appended once in a run.

use super::markers::Markers;
use super::{Found, ask};
use crate::client::{Cluster, Destination, Error, Message, Producer, check, topic_name};
use crate::kraft::rebuild::KEEPS_ALL;
use crate::record::{BatchView, DECOMPRESSED_BYTES_MAX, TransactionEnd};
use crate::runtime::Clock;
use crate::topic::create::{NewTopic, TIMEOUT_MS, create};
use crate::types::text::plural;
use crate::types::{LeaderEpoch, Offset, TopicId, is_internal};
use crate::wire::ErrorCode;
use crate::{Failure, printable};
use kafka_protocol::messages::CreatePartitionsRequest;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use klamm_services::recovery::query::{Batches, PartitionName, Query, Selection};
use std::collections::HashSet;

/// Any stored record fits, with its new headers.
const TAKES_ALL: (&str, &str) = ("max.message.bytes", "104857600");

struct Mover<'a> {
    cluster: Cluster,
    target: Option<&'a str>,
    producer: Option<Producer>,
    /// The batches of the current partition that are in the target.
    appended: HashSet<(Option<TopicId>, LeaderEpoch, Offset, u32)>,
}

#[derive(Default)]
struct Outcome {
    in_partition: i64,
    elsewhere: i64,
    has_damage: bool,
}

/// Returns whether all intact records are back. `found` is ordered by partition.
pub(super) async fn run(cluster: &mut Cluster, found: &[Found], target: Option<&str>) -> Result<bool, Failure> {
    for of_topic in found.chunk_by(|one, next| one.listed.partition.0 == next.listed.partition.0) {
        let (topic, last) = &of_topic[of_topic.len() - 1].listed.partition;
        // Coordinators create their own topics.
        if !is_internal(topic) {
            provide(cluster, topic, last + 1, KEEPS_ALL).await?;
        }
    }
    let mut mover = Mover { cluster: cluster.clone(), target, producer: None, appended: HashSet::new() };
    let mut is_complete = true;
    for of_partition in found.chunk_by(|one, next| one.listed.partition == next.listed.partition) {
        mover.appended.clear();
        for one in of_partition {
            let Outcome { in_partition, elsewhere, has_damage } = mover.move_records(one).await?;
            let name = printable(&one.listed.name);
            let place = target.map_or_else(|| "still aside".into(), |topic| format!("in {topic}"));
            eprintln!("{name}: {} in the partition, {elsewhere} {place}", plural(in_partition, "record"));
            if elsewhere > 0 && target.is_none() {
                eprintln!(
                    "klamm: name a topic for them, as in `klamm cluster set-aside --put-back --to set-aside -- {name}`"
                );
                is_complete = false;
            } else if has_damage {
                ask::<()>(&cluster.router(), one.broker, &Query::KeepAsSpare(one.listed.name.clone())).await?;
                eprintln!(
                    "klamm: the rest is damaged, and stays on the disk; see `klamm cluster set-aside`. With a bucket, \
                     `klamm tier status` shows whether that has a copy"
                );
            } else {
                one.remove(&cluster.router()).await?;
            }
        }
    }
    Ok(is_complete)
}

/// The number of partitions of a topic; 0 if it does not exist.
async fn partition_count(cluster: &Cluster, topic: &str) -> Result<i32, Error> {
    Ok(cluster.metadata(Some(vec![topic])).await?.topics.first().map_or(0, |found| found.partitions.len() as i32))
}

/// Creates a topic, or adds partitions to it, so that it has so many.
async fn provide(cluster: &mut Cluster, name: &str, partitions: i32, configs: &[(&str, &str)]) -> Result<(), Failure> {
    let existing = partition_count(cluster, name).await?;
    if existing == 0 {
        let configs: Vec<_> = configs.iter().map(|(name, value)| format!("{name}={value}")).collect();
        create(cluster, &NewTopic { name, partitions: Some(partitions), replicas: None, configs: &configs }).await?;
    } else if existing < partitions {
        let topic =
            CreatePartitionsTopic::default().with_name(topic_name(name)).with_count(partitions).with_assignments(None);
        let request = CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
        for result in cluster.ask(Destination::Controller, |_| request).await?.results {
            check(result.error_code, result.error_message.as_deref(), format!("topic {name}"))?;
        }
    }
    wait_until_known(cluster, name, partitions).await
}

/// Waits until the metadata has so many partitions of a topic.
pub(crate) async fn wait_until_known(cluster: &Cluster, name: &str, partitions: i32) -> Result<(), Failure> {
    let is_known = async || {
        let is_missing = partition_count(cluster, name).await? < partitions;
        check(if is_missing { ErrorCode::UnknownTopicOrPartition.code() } else { 0 }, None, format!("topic {name}"))
    };
    Ok(cluster.router().retry(is_known, |_| true).await?)
}

/// Puts batches of the topic with this id at their offsets. Returns the base offsets of those that the partition still lacks.
pub(crate) async fn offer(
    cluster: &Cluster,
    partition: &PartitionName,
    topic_id: Option<TopicId>,
    batches: Vec<u8>,
) -> Result<HashSet<Offset>, Error> {
    let query = Query::PutBack { partition: partition.clone(), topic_id, batches: Batches(batches) };
    let (router, (topic, index)) = (cluster.router(), partition);
    let attempt = async || {
        cluster.metadata(Some(vec![topic])).await?;
        ask(&router, router.find(Destination::Leader(topic, *index)).await?, &query).await
    };
    router.retry(attempt, is_retriable).await
}

pub(crate) fn is_retriable(error: &Error) -> bool {
    error.code().is_some_and(|code| ErrorCode::try_from_code(code).is_some_and(|code| code.is_retriable()))
}

impl Mover<'_> {
    async fn move_records(&mut self, found: &Found) -> Result<Outcome, Failure> {
        let router = self.cluster.router();
        let markers = Markers::read(&router, found).await?;
        let has_partition = partition_count(&self.cluster, &found.listed.partition.0).await? > found.listed.partition.1;
        let (mut outcome, mut next) = (Outcome::default(), Some((0, 0)));
        let mut previous = Vec::new();
        while let Some(from) = next {
            let chunk = found.read(&router, from, Selection::Records).await?;
            (next, outcome.has_damage) = (chunk.next, outcome.has_damage || !chunk.damaged.is_empty());
            let is_live = |batch: &BatchView<'_>| {
                batch.info().next_offset() > found.listed.offsets.start && batch.info().record_count > 0
            };
            let batches = BatchView::parse_all(&chunk.batches.0)
                .filter(is_live)
                .map(|batch| (markers.end_of(batch.info()), batch));
            let batches: Vec<_> = batches.filter(|(end, _)| *end != Some(TransactionEnd::Abort)).collect();
            let is_whole = |end: &Option<_>, batch: &BatchView<'_>| {
                let info = batch.info();
                end.is_some()
                    && !(info.attributes.is_transactional()
                        && markers.may_lack_beginning(info.producer_id, info.base_offset))
            };
            let committed: Vec<_> =
                batches.iter().filter(|(end, batch)| is_whole(end, batch)).map(|(_, batch)| batch.bytes()).collect();
            let offered = [&previous[..], &committed.concat()].concat();
            previous = committed.last().map_or(previous, |last| last.to_vec());
            let lacking = if has_partition {
                Some(offer(&self.cluster, &found.listed.partition, found.listed.topic_id, offered).await?)
            } else {
                None
            };
            for (end, batch) in &batches {
                let info = batch.info();
                if is_whole(end, batch) && lacking.as_ref().is_some_and(|lacking| !lacking.contains(&info.base_offset))
                {
                    outcome.in_partition += i64::from(info.record_count);
                } else {
                    outcome.elsewhere += i64::from(info.record_count);
                    self.append(found, batch, *end).await?;
                }
            }
        }
        if let Some(producer) = &mut self.producer {
            producer.flush().await?;
        }
        if has_partition {
            markers.end_hanging(&self.cluster, found).await?;
        }
        Ok(outcome)
    }

    /// The records get the current time, so that the retention of the target does not delete them at once.
    async fn append(
        &mut self,
        Found { listed, .. }: &Found,
        batch: &BatchView<'_>,
        end: Option<TransactionEnd>,
    ) -> Result<(), Failure> {
        let info = batch.info();
        let Some(target) = self.target else { return Ok(()) };
        if !self.appended.insert((listed.topic_id, info.leader_epoch, info.base_offset, info.crc)) {
            return Ok(());
        }
        let producer = match &mut self.producer {
            Some(producer) => producer,
            none => {
                provide(&mut self.cluster, target, 1, &[KEEPS_ALL, &[TAKES_ALL, ("flush.messages", "1")]].concat())
                    .await?;
                none.insert(Producer::new(&self.cluster, target).await?)
            }
        };
        let (topic, index) = &listed.partition;
        let (timestamp, partition) = (Clock::system().now().0, Some(index % producer.partitions() as i32));
        let unreadable = |error| Error::Usage(format!("{} at offset {}: {error}", listed.name, info.base_offset));
        let mut records = batch.records(DECOMPRESSED_BYTES_MAX).map_err(unreadable)?;
        while let Some(record) = records.next_record() {
            let record = record.map_err(unreadable)?;
            let mut origin = vec![
                ("klamm.set-aside.partition", format!("{topic}-{index}")),
                ("klamm.set-aside.offset", info.base_offset.plus(record.offset_delta.into()).to_string()),
                ("klamm.set-aside.timestamp", record.timestamp(info).0.to_string()),
            ];
            origin.extend(end.is_none().then(|| ("klamm.set-aside.transaction", "open".into())));
            let mut headers: Vec<_> = record.headers.collect();
            headers.extend(origin.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))));
            let message = Message { key: record.key, value: record.value, headers: &[], timestamp, partition };
            producer.write_with_raw_headers(&message, &headers).await?;
        }
        Ok(())
    }
}
