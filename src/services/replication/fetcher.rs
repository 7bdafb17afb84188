//! Copies partitions from one leader: fetches from the ends of the local logs, and appends the records.
//!
//! Invariants:
//! * each fetch names the leader epoch from the local metadata. A leader with newer metadata rejects it, and the partition is retried until
//!   it arrives here;
//! * a partition that has moved to this leader interrupts the fetch that waits for records of the others, once another connection is open;
//! * a partition that waits for its sync is left out meanwhile, so that the others do not wait for the disk;
//! * without partitions to copy, the fetcher closes its connection and waits for new metadata.
//!
//! Source: `AbstractFetcherThread`, `ReplicaFetcherThread`, `RemoteLeaderEndPoint`.

mod empty_logs;
mod response;
mod syncs;

use super::session::{FetchSession, Key};
use super::stalls::Stalls;
use super::{FetcherId, Replication};
use crate::client::{Connection, Error, check};
use crate::partition::{FetchState, HostedTopic, Partition, TopicCursor};
use crate::recovery::query::Query;
use crate::runtime::logging::{debug, warn};
use crate::runtime::{RepeatedErrors, Watched};
use crate::types::{LeaderEpoch, Offset, PartitionIndex, TimestampMs};
use crate::wire::ErrorCode;
use indexmap::{IndexMap, IndexSet};
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::fetch_request::{FetchPartition, ReplicaState};
use kafka_protocol::messages::{self, FetchRequest, FetchResponse};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

/// How long a leader may take for a response, beyond the wait that the fetch allows, before the fetcher reconnects.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause before a partition is retried that its leader could not serve.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The same within [`RETRY_PAUSE`] after new metadata, which a new leader may apply a moment later than its followers.
const FIRST_RETRY_PAUSE: Duration = Duration::from_millis(10);

/// A fetcher for one leader.
pub(super) struct Fetcher {
    replication: Arc<Replication>,
    id: FetcherId,
    session: FetchSession,
    /// The partitions to copy.
    partitions: IndexMap<Key, Arc<Partition>>,
    /// The topics from which they were taken.
    cursor: TopicCursor,
    /// Those of them that are throttled and outside the ISR.
    throttled: HashSet<Key>,
    /// Those of them that were left out of the session until new metadata.
    skipped: HashSet<Key>,
    /// The partitions whose state may differ from the last request. In the order of their topics, they are also neighbours in memory.
    changed: IndexSet<Key>,
    /// The partitions that are not fetched before a point in time.
    delayed: HashMap<Key, Instant>,
    /// The partitions whose next fetch would acknowledge records that must be synced first, and since when. The oldest comes first.
    syncing: IndexMap<Key, Instant>,
    /// Whether the partitions must be looked up again.
    is_stale: bool,
    /// When they were last looked up.
    found_at: Instant,
    /// When the last fetch was sent.
    requested_at: TimestampMs,
    /// Whether the last fetch was interrupted. The next one is not, so that frequent moves cannot prevent all progress.
    was_interrupted: bool,
    /// The partitions whose new log start offset is being saved. The leader may be waiting for it.
    unsaved_starts: HashSet<Key>,
    /// When the last of them was added.
    start_moved_at: Instant,
    /// The places at which the leader has sent batches that may be damaged.
    suspects: Vec<Query>,
    /// Where each log has last diverged, and under which leader.
    diverged: HashMap<Key, (LeaderEpoch, Offset)>,
    stalls: Stalls,
    repeated_errors: RepeatedErrors,
}

impl Fetcher {
    pub(super) fn new(replication: Arc<Replication>, id: FetcherId) -> Fetcher {
        Fetcher {
            replication,
            id,
            session: FetchSession::default(),
            partitions: IndexMap::new(),
            cursor: TopicCursor::default(),
            throttled: HashSet::new(),
            skipped: HashSet::new(),
            changed: IndexSet::new(),
            delayed: HashMap::new(),
            syncing: IndexMap::new(),
            is_stale: true,
            found_at: Instant::now(),
            requested_at: TimestampMs::NONE,
            was_interrupted: false,
            unsaved_starts: HashSet::new(),
            start_moved_at: Instant::now(),
            suspects: Vec::new(),
            diverged: HashMap::new(),
            stalls: Stalls::default(),
            repeated_errors: RepeatedErrors::default(),
        }
    }

    pub(super) async fn run(mut self) {
        let mut applied = self.replication.partitions.subscribe_applied();
        let mut connection = None;
        loop {
            if self.is_stale || applied.has_changed().unwrap_or(true) {
                applied.mark_unchanged();
                self.find_partitions();
            }
            if self.partitions.is_empty() {
                connection = None;
                self.session.reset();
                if applied.changed().await.is_err() {
                    return;
                }
                self.is_stale = true;
                continue;
            }
            match self.fetch(&mut connection, &mut applied).await {
                Ok(()) => {}
                Err(error) => {
                    let leader = self.id.0;
                    if connection.is_some() && matches!(error, Error::Unreachable { .. }) {
                        self.replication.prober.suspect(leader);
                    }
                    if self.repeated_errors.is_new(&error) {
                        warn!(broker = %leader, %error, "could not fetch from a leader; retrying");
                    }
                    connection = None;
                    self.session.reset();
                    // The wait marks new metadata as seen, and the error may have left any partition half handled.
                    (self.is_stale, self.cursor) = (true, TopicCursor::default());
                    tokio::select! {
                        () = sleep(self.replication.cluster.replicas.backoff) => {}
                        changed = applied.changed() => if changed.is_err() { return },
                    }
                }
            }
        }
    }

    /// Looks up the partitions to copy in the topics that have changed, and retries those that were left out.
    fn find_partitions(&mut self) {
        let changed = self.replication.partitions.changed_topics(&mut self.cursor);
        let copied = self.replication.copied_partitions(self.id, &changed.topics);
        let keys_of = |topic: &Arc<HostedTopic>| {
            let id = topic.id;
            (0..).take(topic.partition_count()).map(move |index| (id, PartitionIndex(index)))
        };
        let outdated: Vec<Key> = match changed.are_all {
            true => self.partitions.keys().copied().collect(),
            false => changed.topics.iter().flat_map(keys_of).chain(changed.deleted_partitions()).collect(),
        };
        for key in outdated {
            self.throttled.remove(&key);
            if !copied.contains_key(&key) && self.partitions.swap_remove(&key).is_some() {
                self.session.set(key, None);
            }
        }
        let local = self.replication.member.membership().node_id;
        let must_wait = |partition: &Partition| is_throttled(partition) && !partition.leadership().isr.contains(&local);
        self.throttled.extend(copied.iter().filter(|(_, one)| must_wait(one)).map(|(key, _)| *key));
        self.changed.extend(copied.keys());
        self.changed.extend(std::mem::take(&mut self.delayed).into_keys().chain(std::mem::take(&mut self.skipped)));
        self.partitions.extend(copied);
        self.stalls.retain(|key| self.partitions.contains_key(key));
        self.is_stale = false;
        self.found_at = Instant::now();
    }

    async fn fetch(
        &mut self,
        kept: &mut Option<Connection>,
        applied: &mut watch::Receiver<Offset>,
    ) -> Result<(), Error> {
        self.check_syncs().await;
        self.throttle();
        self.check_log_starts();
        self.end_due_delays();
        let applied_end = applied.current();
        self.delay_empty_logs(applied_end);
        let uncompared = self.uncompared_logs();
        if !uncompared.is_empty() {
            let connection = self.connect(kept).await?;
            self.compare_starts(connection, uncompared).await?;
        }
        self.update_session();
        if self.session.is_empty() {
            let next = self.delayed.values().min().copied().unwrap_or_else(|| Instant::now() + RETRY_PAUSE);
            tokio::select! {
                biased;
                () = self.oldest_sync() => {}
                () = sleep_until(next) => {}
                _ = applied.changed() => self.is_stale = true,
            }
            return Ok(());
        }
        let connection = self.connect(kept).await?;
        self.requested_at = self.replication.partitions.now();
        let request = self.request();
        let request = self.session.build_request(request);
        let follower = messages::BrokerId(self.replication.member.membership().node_id.0);
        let epoch = self.replication.member.epoch().0;
        let response = connection.ask(|version| match version {
            ..15 => request.with_replica_id(follower),
            15.. => {
                request.with_replica_state(ReplicaState::default().with_replica_id(follower).with_replica_epoch(epoch))
            }
        });
        let may_be_interrupted = !std::mem::take(&mut self.was_interrupted);
        let has_moved =
            self.replication.wait_for_moved_partition(self.id, &self.partitions, self.cursor.clone(), applied.clone());
        // Responses arrive in order, so only a new connection can overtake this fetch.
        let replacement = async {
            tokio::select! {
                biased;
                () = has_moved => {}
                () = self.replication.prober.health().next_repair() => {}
            }
            loop {
                match self.open().await {
                    Ok(opened) => return opened,
                    Err(_) => sleep(self.replication.cluster.replicas.backoff).await,
                }
            }
        };
        let response: FetchResponse = tokio::select! {
            biased;
            response = response => response?,
            opened = replacement, if may_be_interrupted => {
                (*kept, self.was_interrupted) = (Some(opened), true);
                self.session.replace();
                return Ok(());
            }
        };
        match response.error_code.err() {
            None => {}
            Some(
                ErrorCode::FetchSessionIdNotFound
                | ErrorCode::InvalidFetchSessionEpoch
                | ErrorCode::FetchSessionTopicIdError,
            ) => {
                self.session.reset();
                return Ok(());
            }
            Some(_) => return check(response.error_code, None, format!("fetch from broker {}", self.id.0)),
        }
        self.session.complete(response.session_id);
        self.handle_response(connection, &response).await?;
        self.repeated_errors.end();
        Ok(())
    }

    async fn connect<'a>(&self, kept: &'a mut Option<Connection>) -> Result<&'a mut Connection, Error> {
        match kept {
            Some(connection) => Ok(connection),
            None => Ok(kept.insert(self.open().await?)),
        }
    }

    async fn open(&self) -> Result<Connection, Error> {
        let timeout = self.replication.cluster.replicas.fetch_wait + RESPONSE_TIMEOUT;
        let mut opened = self.replication.member.connect(self.id.0, timeout).await?;
        opened.reuse_memory();
        debug!(broker = %self.id.0, peer = opened.address(), "connected to a leader");
        self.replication.prober.health().clear(self.id.0);
        Ok(opened)
    }

    /// Delays throttled replicas while they exceed `follower.replication.throttled.rate`. Replicas in the ISR are exempt
    /// (`RemoteLeaderEndPoint.shouldFollowerThrottle`).
    fn throttle(&mut self) {
        let Replication { partitions, traffic, .. } = &*self.replication;
        let rate_max = partitions.config().copied_rate_max();
        if !rate_max.is_some_and(|rate_max| traffic.copied.exceeds(rate_max, partitions.now())) {
            return;
        }
        let until = Instant::now() + RETRY_PAUSE;
        self.delayed.extend(self.throttled.iter().map(|key| (*key, until)));
        self.changed.extend(&self.throttled);
    }

    /// Lets the next fetch report the log start offsets that were saved, and asks for the others to be saved.
    fn check_log_starts(&mut self) {
        self.changed.extend(&self.unsaved_starts);
        self.unsaved_starts.retain(|key| self.partitions.get(key).is_some_and(|one| one.has_unsaved_log_start()));
        if !self.unsaved_starts.is_empty() {
            self.replication.log_start_moved.notify_one();
        }
    }

    fn end_due_delays(&mut self) {
        let now = Instant::now();
        let changed = &mut self.changed;
        self.delayed.retain(|key, until| {
            let is_due = *until <= now;
            if is_due {
                changed.insert(*key);
            }
            !is_due
        });
    }

    /// Updates the session with the current positions of the partitions that have changed.
    fn update_session(&mut self) {
        let local = self.replication.member.membership().node_id;
        for key in std::mem::take(&mut self.changed) {
            let is_waiting = self.delayed.contains_key(&key) || self.syncing.contains_key(&key);
            let partition = self.partitions.get(&key).filter(|_| !is_waiting);
            let from = partition.and_then(|partition| partition.fetch_state(local));
            let from = from.filter(|from| from.leader == self.id.0);
            let is_uncompared = from.is_some_and(|from| from.last_epoch.is_none())
                && partition.is_some_and(|partition| partition.needs_leader_start());
            if is_uncompared {
                // The log has just started again, or the leader epoch has changed.
                self.delayed.insert(key, Instant::now());
            }
            if partition.is_some() && from.is_none() {
                self.skipped.insert(key);
            }
            let requested = from.filter(|_| !is_uncompared).map(|from| self.fetch_partition(key.1, &from));
            self.session.set(key, requested);
        }
    }

    fn fetch_partition(&self, index: PartitionIndex, from: &FetchState) -> FetchPartition {
        FetchPartition::default()
            .with_partition(index.0)
            .with_current_leader_epoch(from.epoch.0)
            .with_fetch_offset(from.end.0)
            .with_last_fetched_epoch(from.last_epoch.unwrap_or(LeaderEpoch::NONE).0)
            .with_log_start_offset(from.log_start.0)
            .with_partition_max_bytes(self.replication.cluster.replicas.partition_bytes_max)
    }

    fn request(&self) -> FetchRequest {
        let config = &self.replication.cluster.replicas;
        // The leader must not hold the fetch beyond the retry of a partition, while a log start is saved or a log is synced, or while it
        // cannot be interrupted.
        let saving = (!self.unsaved_starts.is_empty()).then(|| self.start_moved_at.elapsed().max(FIRST_RETRY_PAUSE));
        let retries = self
            .delayed
            .values()
            .map(|until| until.duration_since(Instant::now()))
            .chain(saving)
            .chain(self.sync_poll());
        let wait = if self.was_interrupted { Duration::ZERO } else { retries.fold(config.fetch_wait, Duration::min) };
        FetchRequest::default()
            .with_max_wait_ms(i32::try_from(wait.as_micros().div_ceil(1000)).unwrap_or(i32::MAX))
            .with_min_bytes(config.fetch_bytes_min)
            .with_max_bytes(config.fetch_bytes_max)
    }
}

fn is_throttled(partition: &Partition) -> bool {
    partition.config().throttled_as_follower.contains(partition.topic_partition().partition)
}
