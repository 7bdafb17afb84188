//! Writes records to a topic.
//!
//! Invariants:
//! * records of one partition keep their order. With `acks=all`, each is written exactly once (idempotence); otherwise a retry can write it
//!   twice;
//! * failed batches are retried until [`Settings::delivery_timeout`](super::Settings);
//! * at most a few megabytes are buffered;
//! * by default, a record with a key goes to the same partition as with the Java clients. Records without a key go to one partition with a leader,
//!   which changes with each flush.

use super::{Cluster, Connection, Destination, Error, IfMissing, Router, Settings, check, topic_name};
use crate::record::{BatchBuilder, Compression, HEADER_BYTES, Partitioner};
use crate::types::{Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use crate::wire::ErrorCode;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The batch size that triggers a flush.
const BATCH_BYTES: usize = 512 << 10;
/// The batch size that no further record may exceed. By default, brokers accept batches of about a megabyte (`message.max.bytes`).
const BATCH_BYTES_MAX: usize = 1_000_000;
/// The size of all buffered batches that triggers a flush.
const BUFFERED_BYTES_MAX: usize = 8 << 20;
/// The most that a record takes in a batch besides its content, and a header besides its name and value.
const RECORD_OVERHEAD_BYTES: usize = 36;
const HEADER_OVERHEAD_BYTES: usize = 10;
const ALL_REPLICAS: i16 = -1;
const UNKNOWN_OFFSET: i64 = -1;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// How long a producer inside a broker waits for its ID.
const BROKER_IDENTITY_TIMEOUT: Duration = Duration::from_secs(1);

/// Writes records to a topic.
#[derive(Debug)]
pub struct Producer {
    router: Router,
    settings: Settings,
    /// Creates a missing topic, and has the connections for `acks=0`. `None` inside a broker.
    cluster: Option<Cluster>,
    topic: String,
    leaders: Vec<i32>,
    /// Set if the producer is idempotent.
    identity: Option<(ProducerId, ProducerEpoch)>,
    sequences: Vec<Sequence>,
    /// The buffered batches by partition.
    batches: BTreeMap<i32, Buffered>,
    buffered_bytes: usize,
    /// The size of the records of a batch that no further record may exceed.
    batch_bytes_max: usize,
    /// The room for the next batch.
    expected_bytes: usize,
    /// The size above which a batch is compressed.
    limit_bytes: Option<usize>,
    /// Determines the partition of records without a key.
    keyless: usize,
    partitioner: Partitioner,
    sent: u64,
    /// The number of records that were buffered so far, which is also the number of the next one.
    written: u64,
    /// The number of the record that a broker has refused.
    refused: Option<u64>,
    /// For each record, if the caller wants them.
    places: Option<Vec<(i32, Offset)>>,
    on_wait: fn(&Error),
    /// The connections for `acks=0`, by broker. A broker reports an error only by closing one, which a pool would hide.
    connections: BTreeMap<i32, Connection>,
}

/// The ID of an idempotent producer with its sequence numbers, for the next producer of the same topic.
#[derive(Debug)]
pub struct ProducerIdentity((ProducerId, ProducerEpoch), Vec<Sequence>);

/// A batch that is not acknowledged yet.
#[derive(Debug)]
struct Buffered {
    batch: BatchBuilder,
    /// The number of each record.
    numbers: Vec<u64>,
}

/// A record to write.
#[derive(Clone, Copy, Debug, Default)]
pub struct Message<'a> {
    /// The key, if any.
    pub key: Option<&'a [u8]>,
    /// The value, or `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// Names and values of headers.
    pub headers: &'a [(&'a str, Option<&'a [u8]>)],
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// The partition. If it is `None`, the producer chooses one.
    pub partition: Option<i32>,
}

impl Producer {
    /// Creates a producer for a topic. If the topic does not exist, it is created if the cluster allows that.
    ///
    /// # Errors
    /// The topic does not exist, or no broker responds.
    pub async fn new(cluster: &Cluster, topic: &str) -> Result<Producer, Error> {
        let router = cluster.router();
        let settings = cluster.settings().clone();
        let identity = if settings.acks == ALL_REPLICAS { identity(&router).await? } else { None };
        Producer::start(router, settings, identity, Some(cluster.clone()), topic).await
    }

    /// Creates a producer with `acks=all` inside a broker. It waits and retries for the router's timeout. If it gets no producer ID, as
    /// while the controllers are down, it sends each batch only once.
    ///
    /// # Errors
    /// The topic does not exist.
    pub async fn with_router(router: Router, topic: &str) -> Result<Producer, Error> {
        let delivery_timeout = router.timeout();
        Producer::resume(router, topic, delivery_timeout, None).await
    }

    /// Like [`with_router`](Producer::with_router), but continues an earlier producer, because brokers keep each ID for a day.
    ///
    /// # Errors
    /// The topic does not exist.
    pub async fn resume(
        router: Router,
        topic: &str,
        delivery_timeout: Duration,
        earlier: Option<ProducerIdentity>,
    ) -> Result<Producer, Error> {
        let (identity, mut sequences) = match earlier {
            Some(ProducerIdentity(identity, sequences)) => (Some(identity), sequences),
            None => {
                (Box::pin(identity(&router.with_timeout(BROKER_IDENTITY_TIMEOUT))).await.ok().flatten(), Vec::new())
            }
        };
        let delivery_timeout = if identity.is_some() { delivery_timeout } else { Duration::ZERO };
        let settings = Settings { timeout: router.timeout(), delivery_timeout, ..Settings::default() };
        let producer = Producer::start(router, settings, identity, None, topic).await?;
        sequences.resize(producer.sequences.len().max(sequences.len()), Sequence(0));
        Ok(Producer { sequences, ..producer })
    }

    /// Ends a producer. Returns its identity if all its records are acknowledged, and what [`keep_places`](Producer::keep_places) kept.
    pub fn finish(self) -> (Option<ProducerIdentity>, Vec<(i32, Offset)>) {
        let identity = self.identity.filter(|_| self.sent == self.written);
        (identity.map(|identity| ProducerIdentity(identity, self.sequences)), self.places.unwrap_or_default())
    }

    /// Says that the first batch will have so many bytes, so that it need not grow.
    #[must_use]
    pub fn expect_bytes(self, bytes: usize) -> Producer {
        Producer { expected_bytes: bytes.min(BATCH_BYTES_MAX), ..self }
    }

    /// Keeps the partition and the offset of each record, in the order of writing.
    #[must_use]
    pub fn keep_places(self) -> Producer {
        Producer { places: Some(Vec::new()), ..self }
    }

    async fn start(
        router: Router,
        settings: Settings,
        identity: Option<(ProducerId, ProducerEpoch)>,
        cluster: Option<Cluster>,
        topic: &str,
    ) -> Result<Producer, Error> {
        let mut producer = Producer {
            router,
            settings,
            cluster,
            topic: topic.to_owned(),
            leaders: Vec::new(),
            identity,
            sequences: Vec::new(),
            batches: BTreeMap::new(),
            buffered_bytes: 0,
            batch_bytes_max: BATCH_BYTES_MAX,
            expected_bytes: 0,
            limit_bytes: None,
            keyless: 0,
            partitioner: Partitioner::default(),
            sent: 0,
            written: 0,
            refused: None,
            places: None,
            on_wait: |_| {},
            connections: BTreeMap::new(),
        };
        producer.find_leaders().await?;
        producer.keyless = std::process::id() as usize % producer.leaders.len().max(1);
        Ok(producer)
    }

    /// Sets a callback for delays. It is called at most once per flush, with the error that causes retries.
    #[must_use]
    pub fn on_wait(mut self, on_wait: fn(&Error)) -> Producer {
        self.on_wait = on_wait;
        self
    }

    /// Keeps batches within the topic's `max.message.bytes`. A record that exceeds it alone is compressed.
    #[must_use]
    pub fn limit_bytes(mut self, limit_bytes: Option<usize>) -> Producer {
        self.limit_bytes = limit_bytes;
        self.limit_batch_bytes(limit_bytes)
    }

    /// Keeps batches within the topic's `max.message.bytes`. The broker refuses a record that exceeds it alone.
    #[must_use]
    pub fn limit_batch_bytes(mut self, limit_bytes: Option<usize>) -> Producer {
        self.batch_bytes_max =
            limit_bytes.map_or(BATCH_BYTES_MAX, |limit| limit.saturating_sub(HEADER_BYTES).min(BATCH_BYTES_MAX));
        self
    }

    /// Chooses the hash for keys.
    #[must_use]
    pub fn partitioner(mut self, partitioner: Partitioner) -> Producer {
        self.partitioner = partitioner;
        self
    }

    /// Chooses the codec of the batches that are begun from now on.
    pub fn set_compression(&mut self, compression: Compression) {
        self.settings.compression = compression;
    }

    /// The number of partitions of the topic.
    pub fn partitions(&self) -> usize {
        self.leaders.len()
    }

    /// The number of acknowledged records.
    pub fn sent(&self) -> u64 {
        self.sent
    }

    /// The first record that a broker has named in its refusal of a batch, counted from 0 in the order of writing.
    pub fn refused_record(&self) -> Option<u64> {
        self.refused
    }

    /// Buffers a record, and flushes the buffer if it is large enough.
    ///
    /// # Errors
    /// The partition does not exist, or the flush failed.
    pub async fn write(&mut self, message: &Message<'_>) -> Result<(), Error> {
        self.write_with_raw_headers(message, message.headers).await
    }

    /// Like [`write`](Producer::write), with these headers instead of the message's. Their names need not be UTF-8.
    ///
    /// # Errors
    /// The partition does not exist, or the flush failed.
    pub async fn write_with_raw_headers(
        &mut self,
        message: &Message<'_>,
        headers: &[(impl AsRef<[u8]>, Option<&[u8]>)],
    ) -> Result<(), Error> {
        let partition = match (message.partition, message.key) {
            (Some(partition), _) => partition,
            (None, Some(key)) => self.partitioner.partition_of(key, self.leaders.len()).0,
            (None, None) => self.keyless_partition(),
        };
        if usize::try_from(partition).ok().is_none_or(|at| at >= self.leaders.len()) {
            return Err(Error::Usage(format!(
                "topic {} has no partition {partition}: it has {} partitions",
                self.topic,
                self.leaders.len()
            )));
        }
        let message_bytes = record_bytes_max(message.key, message.value, headers);
        if self
            .batches
            .get(&partition)
            .is_some_and(|Buffered { batch, .. }| batch.records_bytes() + message_bytes > self.batch_bytes_max)
        {
            // Boxed, because the future of a flush is large, and callers would move it for every record.
            Box::pin(self.flush()).await?;
        }
        let compression = self.settings.compression;
        let begin = || Buffered {
            batch: BatchBuilder::new(Offset::ZERO)
                .compression(compression)
                .reserve(std::mem::take(&mut self.expected_bytes)),
            numbers: Vec::new(),
        };
        let Buffered { batch, numbers } = self.batches.entry(partition).or_insert_with(begin);
        numbers.push(self.written);
        self.written += 1;
        let before = batch.records_bytes();
        batch.append_with_raw_headers(TimestampMs(message.timestamp), message.key, message.value, headers);
        if let Some(limit) = self.limit_bytes {
            // If no codec is enough, the broker refuses the batch.
            batch.compress_to_fit(limit);
        }
        let is_full = batch.records_bytes() >= BATCH_BYTES;
        self.buffered_bytes += batch.records_bytes() - before;
        if is_full || self.buffered_bytes >= BUFFERED_BYTES_MAX {
            Box::pin(self.flush()).await?;
        }
        Ok(())
    }

    /// The next partition with a leader, if there is any.
    fn keyless_partition(&self) -> i32 {
        let count = self.leaders.len();
        let led = (0..count).map(|step| (self.keyless + step) % count).find(|at| self.leaders[*at] >= 0);
        led.unwrap_or(0) as i32
    }

    /// Sends all buffered records and waits until they are acknowledged.
    ///
    /// # Errors
    /// A broker refuses records, or does not accept them before the delivery timeout.
    pub async fn flush(&mut self) -> Result<(), Error> {
        let buffered = std::mem::take(&mut self.batches);
        let mut unsent = self.with_sequences(buffered);
        self.buffered_bytes = 0;
        self.keyless += 1;
        let since = Instant::now();
        let mut failures = 0;
        let mut last_error = None;
        while !unsent.is_empty() {
            let Err(error) = self.try_send(&mut unsent, last_error.as_ref()).await else { continue };
            let is_final = !error.is_retriable() && !is_out_of_order(&error);
            if is_final || since.elapsed() > self.settings.delivery_timeout {
                return Err(error);
            }
            failures += 1;
            // A single failure is normal when the leader has moved: the first retry uses the new one.
            if failures == 2 {
                (self.on_wait)(&error);
            }
            last_error = Some(error);
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Assigns producer ID and sequence numbers to batches, if the producer is idempotent.
    fn with_sequences(&mut self, batches: BTreeMap<i32, Buffered>) -> BTreeMap<i32, Buffered> {
        let Some((id, epoch)) = self.identity else { return batches };
        let with_sequence = |(partition, Buffered { batch, numbers }): (i32, Buffered)| {
            let sequence = &mut self.sequences[partition as usize];
            let first = std::mem::replace(sequence, sequence.plus(batch.record_count()));
            (partition, Buffered { batch: batch.producer(id, epoch, first), numbers })
        };
        batches.into_iter().map(with_sequence).collect()
    }

    async fn try_send(
        &mut self,
        unsent: &mut BTreeMap<i32, Buffered>,
        last_error: Option<&Error>,
    ) -> Result<(), Error> {
        if last_error.is_some() || self.has_unlisted_leader(unsent) {
            self.find_leaders().await?;
        }
        if last_error.is_some_and(is_out_of_order) {
            // The broker lost the latest sequence numbers, for example in a power failure. From a new producer ID it accepts any.
            self.identity = identity(&self.router).await?;
            self.sequences.fill(Sequence(0));
            *unsent = self.with_sequences(std::mem::take(unsent));
        }
        self.send(unsent).await
    }

    /// Whether a leader of these batches is no longer among the router's brokers, which its other users update too. A request to it would
    /// fail without a retry.
    fn has_unlisted_leader(&self, batches: &BTreeMap<i32, Buffered>) -> bool {
        let brokers = self.router.brokers();
        let mut leaders = batches.keys().filter_map(|partition| self.leaders.get(*partition as usize));
        leaders.any(|leader| *leader >= 0 && !brokers.contains(leader))
    }

    /// Sends the batches to their leaders, and removes acknowledged ones from `unsent`.
    async fn send(&mut self, unsent: &mut BTreeMap<i32, Buffered>) -> Result<(), Error> {
        let mut by_leader: BTreeMap<i32, Vec<PartitionProduceData>> = BTreeMap::new();
        for (partition, Buffered { batch, .. }) in &*unsent {
            let data = PartitionProduceData::default().with_index(*partition).with_records(Some(batch.build()));
            by_leader.entry(self.leader(*partition)?).or_default().push(data);
        }
        let offline = by_leader.remove(&-1).and_then(|partitions| partitions.first().map(|data| data.index));
        let mut refused = Ok(());
        for (leader, partitions) in by_leader {
            let indexes: Vec<i32> = partitions.iter().map(|data| data.index).collect();
            let data = TopicProduceData::default().with_name(topic_name(&self.topic)).with_partition_data(partitions);
            let acks = self.settings.acks;
            let request = ProduceRequest::default()
                .with_acks(acks)
                .with_timeout_ms(i32::try_from(self.settings.timeout.as_millis()).unwrap_or(i32::MAX))
                .with_topic_data(vec![data]);
            if let Some(cluster) = self.cluster.as_ref().filter(|_| acks == 0) {
                // With acks=0, brokers send no response.
                let mut connection = match self.connections.remove(&leader) {
                    Some(connection) => connection,
                    None => cluster.take_connection(leader).await?,
                };
                let _sent = connection.send(|_| request).await?;
                self.connections.insert(leader, connection);
                indexes.iter().for_each(|index| self.count_sent(unsent, *index, UNKNOWN_OFFSET));
                continue;
            }
            let response = self.router.ask(Destination::Broker(leader), |_| request).await?;
            for partition in response.responses.into_iter().flat_map(|topic| topic.partition_responses) {
                // A duplicate means that an earlier attempt succeeded and only its response was lost.
                let is_written = [0, ErrorCode::DuplicateSequenceNumber.code()].contains(&partition.error_code);
                if is_written {
                    self.count_sent(unsent, partition.index, partition.base_offset);
                    continue;
                }
                let of_record =
                    partition.record_errors.first().and_then(|error| error.batch_index_error_message.as_deref());
                // The summary counts records within the batch, which the caller does not know.
                let message = of_record.or(partition.error_message.as_deref());
                let position =
                    partition.record_errors.first().and_then(|error| usize::try_from(error.batch_index).ok());
                let number = position.and_then(|at| unsent.get(&partition.index)?.numbers.get(at).copied());
                let found = check(partition.error_code, message, format!("{}-{}", self.topic, partition.index));
                // Other errors take precedence: a new producer ID could duplicate batches that may have been written.
                if refused.as_ref().err().is_none_or(is_out_of_order) {
                    (refused, self.refused) = (found, number);
                }
            }
        }
        match offline {
            Some(index) if refused.as_ref().err().is_none_or(is_out_of_order) => {
                Err(Error::no_leader(&self.topic, index))
            }
            Some(_) | None => refused,
        }
    }

    /// The ID of a partition's leader.
    ///
    /// # Errors
    /// The topic was recreated with fewer partitions.
    fn leader(&self, partition: i32) -> Result<i32, Error> {
        let missing = || Error::Usage(format!("topic {} no longer has partition {partition}", self.topic));
        self.leaders.get(partition as usize).copied().ok_or_else(missing)
    }

    fn count_sent(&mut self, unsent: &mut BTreeMap<i32, Buffered>, partition: i32, base_offset: i64) {
        let Some(Buffered { numbers, .. }) = unsent.remove(&partition) else { return };
        self.sent += numbers.len() as u64;
        let Some(places) = &mut self.places else { return };
        places.resize(self.written as usize, (partition, Offset(UNKNOWN_OFFSET)));
        for (position, number) in (0..).zip(numbers) {
            places[number as usize] =
                (partition, Offset(if base_offset < 0 { base_offset } else { base_offset + position }));
        }
    }

    async fn find_leaders(&mut self) -> Result<(), Error> {
        let mut leaders = self.router.leaders(&[&self.topic]).await;
        if let (Err(Error::Refused(_)), Some(cluster)) = (&leaders, &self.cluster) {
            cluster.existing_topic(&self.topic, IfMissing::Create).await?;
            leaders = self.router.leaders(&[&self.topic]).await;
        }
        let by_index: BTreeMap<i32, i32> = leaders?.into_iter().map(|((_, index), leader)| (index, leader)).collect();
        self.leaders = by_index.into_values().collect();
        self.sequences.resize(self.leaders.len().max(self.sequences.len()), Sequence(0));
        Ok(())
    }
}

/// The most that a record takes in a batch without compression.
pub fn record_bytes_max(
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: &[(impl AsRef<[u8]>, Option<&[u8]>)],
) -> usize {
    let bytes = |field: Option<&[u8]>| field.map_or(0, <[u8]>::len);
    let of_headers = headers.iter().map(|(name, value)| name.as_ref().len() + bytes(*value) + HEADER_OVERHEAD_BYTES);
    bytes(key) + bytes(value) + of_headers.sum::<usize>() + RECORD_OVERHEAD_BYTES
}

/// Whether the broker expects a different sequence number.
fn is_out_of_order(error: &Error) -> bool {
    let codes = [ErrorCode::OutOfOrderSequenceNumber, ErrorCode::UnknownProducerId].map(|code| code.code());
    error.code().is_some_and(|code| codes.contains(&code))
}

/// Requests a producer ID. `None` if the cluster does not support idempotence, or does not permit it.
async fn identity(router: &Router) -> Result<Option<(ProducerId, ProducerEpoch)>, Error> {
    let attempt = || async move {
        let request =
            InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(i32::MAX);
        let response = router.ask(Destination::AnyBroker, |_| request).await?;
        check(response.error_code, None, "could not get a producer ID")?;
        Ok((ProducerId(response.producer_id.0), ProducerEpoch(response.producer_epoch)))
    };
    match router.retry(attempt, |error: &Error| error.code().is_some() && error.is_retriable()).await {
        Err(Error::Unsupported { .. }) => Ok(None),
        Err(error) if error.error_code() == Some(ErrorCode::ClusterAuthorizationFailed) => Ok(None),
        identity => identity.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Leaders, RawRequest, RawResponse, Topology, Transport};
    use futures_util::future::BoxFuture;
    use kafka_protocol::messages::ApiKey;
    use std::future::ready;
    use std::sync::Arc;

    /// A cluster in which broker 1 leads `t-0`. Each request fails with the ID of its broker.
    #[derive(Debug)]
    struct OneBroker;

    impl Topology for OneBroker {
        fn brokers(&self) -> Vec<i32> {
            vec![1]
        }

        fn find<'a>(&'a self, destination: Destination<'a>, _: Duration) -> BoxFuture<'a, Result<i32, Error>> {
            let broker = if let Destination::Broker(broker) = destination { broker } else { 1 };
            Box::pin(ready(Ok(broker)))
        }

        fn leaders<'a>(&'a self, _: &'a [&'a str]) -> BoxFuture<'a, Result<Leaders, Error>> {
            Box::pin(ready(Ok(Leaders { partitions: [(("t".to_owned(), 0), 1)].into(), error: None })))
        }

        fn is_remote(&self, _: Destination<'_>) -> bool {
            true
        }
    }

    impl Transport for OneBroker {
        fn send<'a>(
            &'a self,
            broker: i32,
            _: Duration,
            request: RawRequest<'a>,
        ) -> BoxFuture<'a, Result<RawResponse, Error>> {
            let error = if request.api_key == ApiKey::Produce as i16 {
                Error::no_broker(broker)
            } else {
                check(ErrorCode::ClusterAuthorizationFailed.code(), None, "no producer ID").unwrap_err()
            };
            Box::pin(ready(Err(error)))
        }
    }

    #[tokio::test]
    async fn a_leader_that_has_left_the_cluster_is_looked_up_again() {
        let router = Router::new(Arc::new(OneBroker), Arc::new(OneBroker), Duration::from_secs(1));
        let mut producer = Producer::with_router(router, "t").await.unwrap();
        producer.leaders = vec![2];
        producer.write(&Message::default()).await.unwrap();
        assert_eq!(producer.flush().await, Err(Error::no_broker(1)));
    }
}
