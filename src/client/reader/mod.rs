//! Reads ranges of partitions from all of their leaders concurrently.
//!
//! Invariants:
//! * records of a partition are returned in order, each once;
//! * a slow consumer limits fetching, so at most a few responses are buffered;
//! * if a leader moved or failed, the reader looks for the new one for at most the router's timeout, and reads the other partitions
//!   meanwhile.

mod fetcher;

use super::{Chunk, Cluster, Destination, Error, Isolation, Partition, Router};
use crate::wire::ErrorCode;
use fetcher::{Fetcher, Message, Ranges};
use kafka_protocol::messages::ApiVersionsRequest;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

/// The number of chunks that are buffered for the consumer.
const CHUNKS_MAX: usize = 4;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// A shorter search for a leader is normal, and is not reported.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// Reads partitions.
#[derive(Debug)]
pub struct Reader {
    router: Router,
    options: ReadOptions,
    /// The offsets that were not returned yet.
    ranges: Ranges,
    messages: mpsc::Receiver<Message>,
    /// Kept for the fetch tasks that are started later.
    sender: mpsc::Sender<Message>,
    fetchers: JoinSet<()>,
    /// Partitions that no task fetches, because their leader is unknown.
    without_leader: BTreeSet<Partition>,
    /// The result of the last lookup, until a leader fails. A lookup for each range would transfer the whole topic each time.
    leaders: HashMap<Partition, i32>,
    /// When to look for their leaders again.
    retry_at: Instant,
    /// Set while that fails.
    search: Option<Search>,
    on_wait: fn(&Error),
}

/// How a reader fetches.
#[derive(Clone, Copy, Debug)]
pub struct ReadOptions {
    pub isolation: Isolation,
    /// With [`Isolation::ReadUncommitted`], whether batches of transactions are fetched a second time, to find their outcome.
    pub finds_outcomes: bool,
    /// The size of a chunk. Its first batch may exceed this.
    pub partition_bytes: i32,
    /// Whether it waits without a time limit for partitions of which the cluster says that they have no leader.
    pub outlasts_outages: bool,
}

/// What a reader has to report.
#[derive(Debug)]
pub enum Event {
    Read(Chunk),
    /// These ranges are no longer read.
    Failed(Vec<(Partition, Range<i64>)>, Error),
    /// The search for a leader takes long, with this error. It is reported once for each search.
    Retrying(Error),
    /// A transaction that began at this offset has held records back for a while. It is reported once.
    OpenTransaction(Partition, i64),
}

/// A search for leaders that has failed so far.
#[derive(Debug)]
struct Search {
    deadline: Instant,
    /// `None` after the report.
    report_at: Option<Instant>,
}

impl ReadOptions {
    pub fn new(isolation: Isolation) -> ReadOptions {
        ReadOptions { isolation, finds_outcomes: false, partition_bytes: 4 << 20, outlasts_outages: false }
    }
}

impl Reader {
    /// Starts to read partitions from these offsets, without an end.
    ///
    /// # Errors
    /// A partition does not exist, or may not be read.
    pub async fn new(cluster: &Cluster, positions: HashMap<Partition, i64>) -> Result<Reader, Error> {
        let mut reader = Reader::with_options(cluster.router(), ReadOptions::new(cluster.settings().isolation));
        positions.into_iter().for_each(|(partition, from)| reader.add(partition, from..i64::MAX));
        match reader.find_leaders().await {
            Some(Event::Failed(_, error)) => Err(error),
            _ => Ok(reader),
        }
    }

    /// A reader that has nothing to read yet.
    pub fn with_options(router: Router, options: ReadOptions) -> Reader {
        let (sender, messages) = mpsc::channel(CHUNKS_MAX);
        Reader {
            router,
            options,
            ranges: Ranges::new(),
            messages,
            sender,
            fetchers: JoinSet::new(),
            without_leader: BTreeSet::new(),
            leaders: HashMap::new(),
            retry_at: Instant::now(),
            search: None,
            on_wait: |_| {},
        }
    }

    /// Sets the callback with which [`next`](Reader::next) reports [`Event::Retrying`].
    #[must_use]
    pub fn on_wait(mut self, on_wait: fn(&Error)) -> Reader {
        self.on_wait = on_wait;
        self
    }

    /// Also reads this range, unless the partition is being read. The last chunk can exceed it. An end of `i64::MAX` waits for new
    /// records; below any other end, a leader that withholds records for the router's timeout has failed.
    pub fn add(&mut self, partition: Partition, offsets: Range<i64>) {
        if !offsets.is_empty() && !self.ranges.contains_key(&partition) {
            self.ranges.insert(partition.clone(), offsets);
            self.without_leader.insert(partition);
        }
    }

    /// Whether all ranges were returned, or have failed.
    pub fn is_idle(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Waits for the next records of any partition. Cancel-safe.
    ///
    /// # Errors
    /// A partition cannot be read.
    pub async fn next(&mut self) -> Result<Chunk, Error> {
        loop {
            match self.next_event().await {
                Event::Read(chunk) => return Ok(chunk),
                Event::Failed(_, error) => return Err(error),
                Event::Retrying(error) => (self.on_wait)(&error),
                Event::OpenTransaction(..) => {}
            }
        }
    }

    /// Waits for the next event of any partition. Cancel-safe, but a cancelled search for leaders starts again.
    pub async fn next_event(&mut self) -> Event {
        loop {
            while self.fetchers.try_join_next().is_some() {}
            if Instant::now() >= self.retry_at
                && let Some(event) = self.find_leaders().await
            {
                return event;
            }
            let message = if self.without_leader.is_empty() {
                self.messages.recv().await
            } else {
                let Ok(message) = timeout_at(self.retry_at, self.messages.recv()).await else { continue };
                message
            };
            match message.expect("the reader itself keeps a sender") {
                Message::Read(chunk) => {
                    self.advance(&chunk);
                    return Event::Read(chunk);
                }
                Message::LeaderLost(partitions) => {
                    self.without_leader.extend(partitions);
                    self.leaders.clear();
                    // The election of a new leader takes a moment.
                    self.retry_at = Instant::now() + RETRY_PAUSE;
                }
                Message::Failed(partitions, error) => return self.give_up(partitions, error),
                Message::OpenTransaction(partition, offset) => return Event::OpenTransaction(partition, offset),
            }
        }
    }

    fn advance(&mut self, chunk: &Chunk) {
        let Some(range) = self.ranges.get_mut(&chunk.partition) else { return };
        range.start = chunk.next_offset;
        if range.is_empty() {
            self.ranges.remove(&chunk.partition);
        }
    }

    fn give_up(&mut self, partitions: impl IntoIterator<Item = Partition>, error: Error) -> Event {
        Event::Failed(partitions.into_iter().filter_map(|failed| self.ranges.remove_entry(&failed)).collect(), error)
    }

    /// Makes one attempt. Gives up only if another one cannot succeed, or if the time is up.
    async fn find_leaders(&mut self) -> Option<Event> {
        let began = Instant::now();
        let started = if self.without_leader.is_empty() { Ok(()) } else { self.start_fetchers().await };
        let Err(error) = started else {
            self.search = None;
            return None;
        };
        self.leaders.clear();
        let now = Instant::now();
        let deadline = began + self.router.timeout();
        let search = self.search.get_or_insert(Search { deadline, report_at: Some(now + QUIET_TIME) });
        if self.options.outlasts_outages && error.is_no_leader() {
            search.deadline = deadline;
        }
        if !error.is_retriable() || now > search.deadline {
            self.search = None;
            let partitions = std::mem::take(&mut self.without_leader);
            return Some(self.give_up(partitions, error));
        }
        self.retry_at = now + RETRY_PAUSE;
        // A deleted topic has no leader to wait for. The caller may drop it, or gets the error at the deadline.
        let is_deleted = error.code() == Some(ErrorCode::UnknownTopicOrPartition.code());
        (!is_deleted && search.report_at.take_if(|at| *at <= now).is_some()).then_some(Event::Retrying(error))
    }

    /// Looks up the leaders of partitions without one, and starts a fetch task for each leader.
    async fn start_fetchers(&mut self) -> Result<(), Error> {
        if !self.without_leader.iter().all(|partition| self.leaders.contains_key(partition)) {
            let mut names: Vec<&str> = self.without_leader.iter().map(|(topic, _)| topic.as_str()).collect();
            names.dedup();
            self.leaders = self.router.leaders(&names).await?;
        }
        let mut by_leader: BTreeMap<i32, Ranges> = BTreeMap::new();
        for partition in &self.without_leader {
            if let Some(&leader) = self.leaders.get(partition) {
                by_leader.entry(leader.max(-1)).or_default().insert(partition.clone(), self.ranges[partition].clone());
            }
        }
        let offline = by_leader.remove(&-1).unwrap_or_default();
        let mut started = offline.keys().min().map_or(Ok(()), |(topic, index)| Err(Error::no_leader(topic, *index)));
        for (leader, ranges) in by_leader {
            // A task for a broker that is down would only report it again, without a deadline.
            let probe = self.router.ask_in_version(Destination::Broker(leader), 0, ApiVersionsRequest::default());
            if let Err(error) = probe.await {
                started = Err(error);
                continue;
            }
            self.without_leader.retain(|partition| !ranges.contains_key(partition));
            let fetcher = Fetcher::new(self.router.clone(), leader, self.options, ranges);
            self.fetchers.spawn(fetcher.run(self.sender.clone()));
        }
        started?;
        if let Some((topic, partition)) = self.without_leader.first() {
            return Err(Error::Usage(format!("topic {topic} has no partition {partition}")));
        }
        Ok(())
    }
}
