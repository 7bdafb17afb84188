//! Reads partitions from all of their leaders concurrently.
//!
//! Invariants:
//! * records of a partition are returned in order, each once. Control records are skipped, and with [`Isolation::ReadCommitted`] also
//!   records of aborted transactions;
//! * the checksum of each batch is verified before any of its records is returned;
//! * a slow consumer limits fetching, so at most a few responses are buffered;
//! * if a leader moved or failed, the reader looks for the new one for at most the client's timeout, and reads the other partitions
//!   meanwhile.

use super::Partition;
use super::{Cluster, Connection, DamagedBatch, Error, Isolation, check, topic_name};
use crate::record::{BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX, EndMarker, Malformed, RecordView, TransactionEnd};
use crate::types::Offset;
use crate::wire::ErrorCode;
use bytes::Bytes;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::AbortedTransaction;
use kafka_protocol::messages::{BrokerId, FetchRequest};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::ControlFlow;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

const WAIT_MAX_MS: i32 = 500;
const PARTITION_BYTES_MAX: i32 = 4 << 20;
const RESPONSE_BYTES_MAX: i32 = 32 << 20;
/// The number of chunks that are buffered for the consumer.
const CHUNKS_MAX: usize = 4;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// A shorter search for a leader is normal, and is not reported.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// Reads partitions.
#[derive(Debug)]
pub struct Reader {
    /// The next offset of each partition.
    positions: HashMap<Partition, i64>,
    events: mpsc::Receiver<Event>,
    /// Kept for the fetch tasks that are started later.
    sender: mpsc::Sender<Event>,
    /// One fetch task for each leader.
    fetchers: JoinSet<()>,
    /// Partitions that no task fetches, because their leader is unknown.
    without_leader: BTreeSet<Partition>,
    /// When to look for their leaders again.
    retry_at: Instant,
    /// Set while that fails.
    search: Option<Search>,
    outlasts_outages: bool,
    on_wait: fn(&Error),
    isolation: Isolation,
}

/// A search for leaders that has failed so far.
#[derive(Debug)]
struct Search {
    deadline: Instant,
    /// `None` after the report.
    report_at: Option<Instant>,
}

/// A message from a fetch task.
#[derive(Debug)]
enum Event {
    Read(Chunk),
    /// The broker no longer responds, or no longer leads these partitions.
    LeaderLost(Vec<Partition>),
    Failed(Error),
}

/// The record batches of a partition from one Fetch response.
#[derive(Clone, Debug)]
pub struct Chunk {
    /// The partition that was read.
    pub partition: Partition,
    /// The offset after the last batch.
    pub next_offset: i64,
    /// The offset that was requested. The first batch can start before it.
    from: i64,
    batches: Bytes,
    aborted: Vec<AbortedTransaction>,
    isolation: Isolation,
}

impl Reader {
    /// Starts to read partitions from these offsets.
    ///
    /// # Errors
    /// A partition does not exist, or may not be read.
    pub async fn new(cluster: &mut Cluster, positions: HashMap<Partition, i64>) -> Result<Reader, Error> {
        let (sender, events) = mpsc::channel(CHUNKS_MAX);
        let without_leader = positions.keys().cloned().collect();
        let isolation = cluster.settings().isolation;
        let mut reader = Reader {
            positions,
            events,
            sender,
            fetchers: JoinSet::new(),
            without_leader,
            retry_at: Instant::now(),
            search: None,
            outlasts_outages: false,
            on_wait: |_| {},
            isolation,
        };
        reader.find_leaders(cluster).await?;
        Ok(reader)
    }

    /// Sets a callback for delays. It is called once for each search for a leader that takes long, with the error that causes retries.
    #[must_use]
    pub fn on_wait(mut self, on_wait: fn(&Error)) -> Reader {
        self.on_wait = on_wait;
        self
    }

    /// Waits without a time limit for partitions of which the cluster says that they have no leader.
    pub fn outlast_outages(&mut self) {
        self.outlasts_outages = true;
    }

    /// Also reads these partitions, from the next call of [`next`](Reader::next) on.
    pub fn add(&mut self, positions: impl IntoIterator<Item = (Partition, i64)>) {
        for (partition, from) in positions {
            if self.positions.insert(partition.clone(), from).is_none() {
                self.without_leader.insert(partition);
            }
        }
    }

    /// Stops looking for the leaders of partitions that no longer exist.
    pub fn retain(&mut self, exists: impl Fn(&Partition) -> bool) {
        self.positions.retain(|partition, _| exists(partition));
        self.without_leader.retain(exists);
    }

    /// Waits for the next records of any partition. Cancel-safe.
    ///
    /// # Errors
    /// A partition cannot be read.
    pub async fn next(&mut self, cluster: &mut Cluster) -> Result<Chunk, Error> {
        loop {
            if Instant::now() >= self.retry_at {
                self.find_leaders(cluster).await?;
            }
            let event = if self.without_leader.is_empty() {
                self.events.recv().await
            } else {
                let Ok(event) = timeout_at(self.retry_at, self.events.recv()).await else { continue };
                event
            };
            match event.expect("the reader itself keeps a sender") {
                Event::Read(chunk) => {
                    self.positions.insert(chunk.partition.clone(), chunk.next_offset);
                    return Ok(chunk);
                }
                Event::LeaderLost(partitions) => {
                    self.without_leader.extend(partitions.into_iter().filter(|lost| self.positions.contains_key(lost)));
                    // The election of a new leader takes a moment.
                    self.retry_at = Instant::now() + RETRY_PAUSE;
                }
                Event::Failed(error) => return Err(error),
            }
        }
    }

    /// Makes one attempt. Fails only if another one cannot succeed, or if the time is up.
    async fn find_leaders(&mut self, cluster: &mut Cluster) -> Result<(), Error> {
        let began = Instant::now();
        let started = if self.without_leader.is_empty() { Ok(()) } else { self.start_fetchers(cluster).await };
        let Err(error) = started else {
            self.search = None;
            return Ok(());
        };
        let now = Instant::now();
        let deadline = began + cluster.settings().timeout;
        let search = self.search.get_or_insert(Search { deadline, report_at: Some(now + QUIET_TIME) });
        if self.outlasts_outages && error.is_no_leader() {
            search.deadline = deadline;
        }
        if !error.is_retriable() || now > search.deadline {
            return Err(error);
        }
        // A deleted topic has no leader to wait for. The caller may drop it, or gets the error at the deadline.
        let is_deleted = error.code() == Some(ErrorCode::UnknownTopicOrPartition.code());
        if !is_deleted && search.report_at.take_if(|at| *at <= now).is_some() {
            (self.on_wait)(&error);
        }
        self.retry_at = now + RETRY_PAUSE;
        Ok(())
    }

    /// Looks up the leaders of partitions without one, and starts a fetch task for each leader.
    async fn start_fetchers(&mut self, cluster: &mut Cluster) -> Result<(), Error> {
        let mut names: Vec<&str> = self.without_leader.iter().map(|(topic, _)| topic.as_str()).collect();
        names.dedup();
        let mut by_leader: BTreeMap<i32, HashMap<Partition, i64>> = BTreeMap::new();
        for topic in cluster.metadata(Some(names)).await?.topics {
            let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
            check(topic.error_code, None, format!("topic {name}"))?;
            for found in topic.partitions {
                let partition = (name.clone(), found.partition_index);
                if self.without_leader.contains(&partition) {
                    let from = self.positions[&partition];
                    by_leader.entry(found.leader_id.0.max(-1)).or_default().insert(partition, from);
                }
            }
        }
        let offline = by_leader.remove(&-1).unwrap_or_default();
        let mut started = offline.keys().min().map_or(Ok(()), |(topic, index)| Err(Error::no_leader(topic, *index)));
        for (leader, positions) in by_leader {
            let connection = match cluster.take_connection(leader).await {
                Ok(connection) => connection,
                Err(error) => {
                    started = Err(error);
                    continue;
                }
            };
            self.without_leader.retain(|partition| !positions.contains_key(partition));
            self.fetchers.spawn(fetch(connection, positions, self.isolation, self.sender.clone()));
        }
        started?;
        if let Some((topic, partition)) = self.without_leader.first() {
            return Err(Error::Usage(format!("topic {topic} has no partition {partition}")));
        }
        Ok(())
    }
}

/// Fetches from one broker until the reader is dropped or no partition is left.
async fn fetch(
    mut connection: Connection,
    mut positions: HashMap<Partition, i64>,
    isolation: Isolation,
    events: mpsc::Sender<Event>,
) {
    while !positions.is_empty() {
        let mut topics: BTreeMap<&str, Vec<FetchPartition>> = BTreeMap::new();
        for ((topic, partition), from) in &positions {
            let asked = FetchPartition::default()
                .with_partition(*partition)
                .with_fetch_offset(*from)
                .with_current_leader_epoch(-1)
                .with_partition_max_bytes(PARTITION_BYTES_MAX);
            topics.entry(topic).or_default().push(asked);
        }
        let topics = topics
            .into_iter()
            .map(|(name, parts)| FetchTopic::default().with_topic(topic_name(name)).with_partitions(parts));
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(WAIT_MAX_MS)
            .with_min_bytes(1)
            .with_max_bytes(RESPONSE_BYTES_MAX)
            .with_isolation_level(i8::from(isolation == Isolation::ReadCommitted))
            .with_topics(topics.collect());
        let Ok(response) = connection.ask(|_| request).await else {
            let _ = events.send(Event::LeaderLost(positions.into_keys().collect())).await;
            return;
        };
        for topic in response.responses {
            for found in topic.partitions {
                let partition = (topic.topic.to_string(), found.partition_index);
                let Some(from) = positions.get(&partition).copied() else { continue };
                let event = match found.error_code.err() {
                    None => {
                        let batches = found.records.unwrap_or_default();
                        if batches.is_empty() {
                            continue;
                        }
                        let aborted = found.aborted_transactions.unwrap_or_default();
                        match Chunk::new(partition.clone(), from, batches, aborted, isolation) {
                            Ok(chunk) => {
                                positions.insert(partition, chunk.next_offset);
                                Event::Read(chunk)
                            }
                            Err(damaged) => {
                                positions.remove(&partition);
                                Event::Failed(damaged.into())
                            }
                        }
                    }
                    Some(error) if error.is_retriable() => {
                        positions.remove(&partition);
                        Event::LeaderLost(vec![partition])
                    }
                    Some(_) => {
                        let what = format!("could not read {}-{} at offset {from}", partition.0, partition.1);
                        positions.remove(&partition);
                        Event::Failed(check(found.error_code, None, what).expect_err("the code is not 0"))
                    }
                };
                if events.send(event).await.is_err() {
                    return;
                }
            }
        }
    }
}

/// Iterates over complete batches. Brokers can cut off the last one in a response.
fn whole_batches(mut rest: &[u8]) -> impl Iterator<Item = BatchView<'_>> {
    std::iter::from_fn(move || {
        let info = BatchInfo::parse_header(rest).ok()?;
        let (batch, behind) = rest.split_at_checked(info.size_bytes as usize)?;
        rest = behind;
        BatchView::parse(batch).ok()
    })
}

impl Chunk {
    /// Creates a chunk from the batches that a broker returned for a fetch at offset `from`.
    ///
    /// # Errors
    /// No batch is readable, so another fetch would return the same data again.
    pub(super) fn new(
        partition: Partition,
        from: i64,
        batches: Bytes,
        aborted: Vec<AbortedTransaction>,
        isolation: Isolation,
    ) -> Result<Chunk, DamagedBatch> {
        let next_offset = whole_batches(&batches).last().map(|last| last.info().next_offset().0);
        match next_offset.filter(|next| *next > from) {
            Some(next_offset) => Ok(Chunk { partition, next_offset, from, batches, aborted, isolation }),
            None => {
                let fault = match BatchView::parse(&batches) {
                    Err(malformed) => malformed.to_string(),
                    Ok(_) => "the record batch ends before this offset".into(),
                };
                Err(DamagedBatch { partition, offset: from, next_offset: None, fault })
            }
        }
    }

    /// The leader epoch of its first batch.
    pub fn leader_epoch(&self) -> Option<i32> {
        whole_batches(&self.batches).next().map(|batch| batch.info().leader_epoch.0)
    }

    /// Whether a record with this offset is in the chunk, if it exists.
    pub fn covers(&self, offset: i64) -> bool {
        (self.from..self.next_offset).contains(&offset)
    }

    /// Calls `show` for each record, until it breaks.
    ///
    /// # Errors
    /// A batch is damaged. `show` was called for the records before it.
    pub fn each(
        &self,
        mut show: impl FnMut(Offset, &BatchInfo, &RecordView<'_>) -> ControlFlow<()>,
    ) -> Result<(), Error> {
        self.show_each(&mut show)
    }

    fn show_each(
        &self,
        show: &mut dyn FnMut(Offset, &BatchInfo, &RecordView<'_>) -> ControlFlow<()>,
    ) -> Result<(), Error> {
        let mut aborted = self.aborted.clone();
        aborted.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
        let mut undone = HashSet::new();
        for batch in whole_batches(&self.batches) {
            let info = batch.info();
            while aborted.last().is_some_and(|transaction| transaction.first_offset <= info.last_offset().0) {
                undone.extend(aborted.pop().map(|transaction| transaction.producer_id.0));
            }
            let damaged = |malformed: Malformed| DamagedBatch {
                partition: self.partition.clone(),
                offset: info.base_offset.0.max(self.from),
                next_offset: Some(info.next_offset().0),
                fault: malformed.to_string(),
            };
            if !batch.verify_crc() {
                return Err(damaged(Malformed::Checksum).into());
            }
            if info.attributes.is_control() {
                let marker = EndMarker::read(&batch).ok().flatten();
                if marker.is_some_and(|marker| marker.end == TransactionEnd::Abort) {
                    undone.remove(&info.producer_id.0);
                }
                continue;
            }
            let is_undone = info.attributes.is_transactional() && undone.contains(&info.producer_id.0);
            if self.isolation == Isolation::ReadCommitted && is_undone {
                continue;
            }
            let mut records = batch.records(DECOMPRESSED_BYTES_MAX).map_err(damaged)?;
            while let Some(record) = records.next_record() {
                let record = record.map_err(damaged)?;
                let offset = Offset(info.base_offset.0 + i64::from(record.offset_delta));
                if offset.0 >= self.from && show(offset, info, &record).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::types::TimestampMs;

    /// Batches of two records each, from offset 0 on.
    fn batches(count: i64) -> Vec<u8> {
        let batch = |at: i64| {
            let (mut builder, value) = (BatchBuilder::new(Offset(at * 2)), format!("value {at}"));
            for _ in 0..2 {
                builder.append(TimestampMs(0), None, Some(value.as_bytes()), &[]);
            }
            builder.build()
        };
        (0..count).flat_map(batch).collect()
    }

    fn chunk(from: i64, batches: Vec<u8>) -> Result<Chunk, DamagedBatch> {
        Chunk::new(("orders".into(), 3), from, batches.into(), Vec::new(), Isolation::ReadCommitted)
    }

    fn offsets(chunk: &Chunk) -> (Vec<i64>, Result<(), Error>) {
        let mut offsets = Vec::new();
        let read = chunk.each(|offset, _, _| {
            offsets.push(offset.0);
            ControlFlow::Continue(())
        });
        (offsets, read)
    }

    #[test]
    fn records_of_a_batch_with_a_wrong_checksum_are_not_returned() {
        assert_eq!(offsets(&chunk(1, batches(3)).unwrap()), (vec![1, 2, 3, 4, 5], Ok(())));
        let mut bytes = batches(3);
        let at = memchr::memmem::find(&bytes, b"value 1").unwrap();
        bytes[at] = b'V';
        let chunk = chunk(1, bytes).unwrap();
        assert_eq!(chunk.next_offset, 6);
        let (shown, read) = offsets(&chunk);
        assert_eq!(shown, [1]);
        let error = read.unwrap_err().to_string();
        assert!(error.starts_with("could not read orders-3 at offset 2: the checksum"), "{error}");
        assert!(error.contains("-p 3 -o 4`"), "{error}");
    }

    #[test]
    fn a_response_without_a_readable_batch_is_an_error() {
        let length = 8..12;
        for (field, value) in [(length.clone(), 1_i32), (length, i32::MAX), (16..17, 0x0100_0000)] {
            let mut bytes = batches(1);
            let width = field.len();
            bytes[field].copy_from_slice(&value.to_be_bytes()[..width]);
            assert_eq!(chunk(1, bytes).unwrap_err().offset, 1);
        }
        assert!(chunk(2, batches(1)).unwrap_err().fault.contains("ends before this offset"));
        let mut bytes = batches(2);
        bytes.truncate(bytes.len() - 1);
        assert_eq!(chunk(0, bytes).unwrap().next_offset, 2, "a batch that is cut off is fetched again");
    }
}
