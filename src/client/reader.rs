//! Reads partitions from all of their leaders concurrently.
//!
//! Invariants:
//! * records of a partition are returned in order, each once;
//! * a slow consumer limits fetching, so at most a few responses are buffered;
//! * if a leader moved or failed, the reader looks for the new one for at most the client's timeout, and reads the other partitions
//!   meanwhile.

use super::admin::fetch_request;
use super::{Chunk, Cluster, Destination, Error, Isolation, Partition, Router, check};
use crate::wire::ErrorCode;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::ApiVersionsRequest;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

const WAIT_MAX_MS: i32 = 500;
const PARTITION_BYTES_MAX: i32 = 4 << 20;
/// The number of chunks that are buffered for the consumer.
const CHUNKS_MAX: usize = 4;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// A shorter search for a leader is normal, and is not reported.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// Reads partitions.
#[derive(Debug)]
pub struct Reader {
    router: Router,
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

impl Reader {
    /// Starts to read partitions from these offsets.
    ///
    /// # Errors
    /// A partition does not exist, or may not be read.
    pub async fn new(cluster: &Cluster, positions: HashMap<Partition, i64>) -> Result<Reader, Error> {
        let (sender, events) = mpsc::channel(CHUNKS_MAX);
        let without_leader = positions.keys().cloned().collect();
        let isolation = cluster.settings().isolation;
        let mut reader = Reader {
            router: cluster.router(),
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
        reader.find_leaders().await?;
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
    pub async fn next(&mut self) -> Result<Chunk, Error> {
        loop {
            if Instant::now() >= self.retry_at {
                self.find_leaders().await?;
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
    async fn find_leaders(&mut self) -> Result<(), Error> {
        let began = Instant::now();
        let started = if self.without_leader.is_empty() { Ok(()) } else { self.start_fetchers().await };
        let Err(error) = started else {
            self.search = None;
            return Ok(());
        };
        let now = Instant::now();
        let deadline = began + self.router.timeout();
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
    async fn start_fetchers(&mut self) -> Result<(), Error> {
        let mut names: Vec<&str> = self.without_leader.iter().map(|(topic, _)| topic.as_str()).collect();
        names.dedup();
        let mut by_leader: BTreeMap<i32, HashMap<Partition, i64>> = BTreeMap::new();
        for (partition, leader) in self.router.leaders(&names).await? {
            if self.without_leader.contains(&partition) {
                let from = self.positions[&partition];
                by_leader.entry(leader.max(-1)).or_default().insert(partition, from);
            }
        }
        let offline = by_leader.remove(&-1).unwrap_or_default();
        let mut started = offline.keys().min().map_or(Ok(()), |(topic, index)| Err(Error::no_leader(topic, *index)));
        for (leader, positions) in by_leader {
            // A task for a broker that is down would only report it again, without a deadline.
            let probe = self.router.ask_in_version(Destination::Broker(leader), 0, ApiVersionsRequest::default());
            if let Err(error) = probe.await {
                started = Err(error);
                continue;
            }
            self.without_leader.retain(|partition| !positions.contains_key(partition));
            self.fetchers.spawn(fetch(self.router.clone(), leader, positions, self.isolation, self.sender.clone()));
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
    router: Router,
    leader: i32,
    mut positions: HashMap<Partition, i64>,
    isolation: Isolation,
    events: mpsc::Sender<Event>,
) {
    while !positions.is_empty() {
        let offsets = positions.iter().map(|(partition, from)| (partition, *from));
        let request =
            fetch_request(offsets, PARTITION_BYTES_MAX, isolation).with_max_wait_ms(WAIT_MAX_MS).with_min_bytes(1);
        let Ok(response) = router.ask(Destination::Broker(leader), |_| request).await else {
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
                    // Only a producer can repair a corrupt batch by a retry.
                    Some(error) if error.is_retriable() && error != ErrorCode::CorruptMessage => {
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
