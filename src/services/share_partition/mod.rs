//! Queues: delivers the records of the partitions that this broker leads to share groups, and tracks each record (KIP-932).
//!
//! A *share partition* is one partition as one share group sees it. `window/` is its state machine, and `partition/` connects it with
//! the log, the share coordinator and waiting fetches. The group coordinator only decides which partitions a member fetches from.
//!
//! Invariants:
//! * an acknowledgement is confirmed only after it is stored and replicated;
//! * only the partition's leader writes the state. Reading it with a newer leader epoch fences the previous leader;
//! * a share partition has a window only while its group has sessions on this broker, or while it has something left to write. So it
//!   reads the state again after the offsets of the empty group were changed.
//!
//! Called by `server::api`, and by `broker`, which runs [`follow`](SharePartitions::follow). Source: `SharePartitionManager`.

mod batch_cache;
mod batches;
mod context;
mod dead_letters;
mod error;
mod fetch;
mod partition;
mod sessions;
mod window;

pub use error::ShareError;
pub use fetch::FetchLimits;
pub use partition::{AcquiredRecords, FetchBudget};
pub use sessions::{CLOSING_EPOCH, OPENING_EPOCH, PartitionId, SessionError, ShareConsumer};
pub use window::{AckError, AckType, Acknowledgement, AcquireMode, AcquiredRange};

use crate::client::Router;
use crate::config::ShareGroupSettings;
use crate::coordinator::share::{ShareKey, StateStore};
use crate::kraft::controller::Membership;
use crate::metadata::{ClusterImage, SHARE_VERSION, SHARE_VERSION_DEAD_LETTERS};
use crate::partition::{Partition, PartitionManager, ReadError};
use crate::runtime::{BlockingPermits, Clock, Task, take_current};
use crate::types::{GroupId, Offset, TopicPartition};
use crate::wire::share_status::{ShareStatus, ShareTotals};
use batch_cache::BatchCache;
use context::ShareContext;
use futures_util::future::join_all;
use parking_lot::Mutex;
use partition::SharePartition;
use sessions::Sessions;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

const COLD_READS_AT_ONCE_MAX: usize = 2;
/// How long a new session waits at least for the end of another one.
const CLOSE_NOTICED_WITHIN: Duration = Duration::from_millis(50);
/// How long the totals of a group are kept after its last session.
const TOTALS_KEPT_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// The share partitions that this broker leads, and the sessions of their consumers.
pub struct SharePartitions {
    cx: Arc<ShareContext>,
    sessions: Mutex<Sessions>,
    session_ended: Notify,
    groups: Mutex<HashMap<GroupId, GroupShares>>,
    stopped: CancellationToken,
}

/// The share partitions of one group. Retired ones stay for their totals, until a successor replaces them.
struct GroupShares {
    settings: Arc<ShareGroupSettings>,
    /// The position of the metadata with these settings.
    settings_at: Offset,
    shares: HashMap<PartitionId, Arc<SharePartition>>,
    /// When the last session ended.
    unused_since: Option<Instant>,
}

/// A share partition that this broker leads.
#[derive(Clone, Debug)]
pub struct LedSharePartition {
    /// The group.
    pub group: GroupId,
    /// The partition.
    pub partition: TopicPartition,
    /// What has happened since this broker began to lead the partition.
    pub totals: ShareTotals,
    /// Its records; `None` while no member fetches from this broker.
    pub status: Option<ShareStatus>,
}

impl SharePartitions {
    /// Creates an instance without share partitions.
    pub fn new(
        clock: Clock,
        partitions: Arc<PartitionManager>,
        membership: Arc<dyn Membership>,
        router: Router,
        states: StateStore,
    ) -> SharePartitions {
        let cold_reads = BlockingPermits::new(COLD_READS_AT_ONCE_MAX);
        let waiting_memory =
            Arc::new(window::WaitingMemory::new(partitions.config().max_memory.delayed_bytes() as usize));
        let cx = Arc::new(ShareContext {
            clock,
            partitions,
            membership,
            router,
            states,
            cold_reads,
            batches: BatchCache::default(),
            waiting_memory,
        });
        SharePartitions {
            cx,
            sessions: Mutex::default(),
            session_ended: Notify::new(),
            groups: Mutex::default(),
            stopped: CancellationToken::new(),
        }
    }

    /// The stored states of all share partitions in the cluster.
    pub fn states(&self) -> &StateStore {
        &self.cx.states
    }

    /// Opens a session on a connection. If there are too many, it waits until `deadline` for one to end, such as that of the connection
    /// which the client has just closed. A refused client tries again at once.
    ///
    /// # Errors
    /// The broker has too many sessions.
    pub async fn open_session(
        &self,
        consumer: &ShareConsumer,
        connection: SocketAddr,
        deadline: Instant,
    ) -> Result<(), SessionError> {
        let deadline = deadline.max(Instant::now() + CLOSE_NOTICED_WITHIN);
        loop {
            let ended = self.session_ended.notified();
            let count_max = self.cx.partitions.config().groups.share.sessions_max as usize;
            let opened = self.sessions.lock().open(consumer, connection, count_max);
            if opened.is_ok() || timeout_at(deadline, ended).await.is_err() {
                return opened;
            }
        }
    }

    /// Checks the epoch of a request, and adds and removes partitions of its session.
    ///
    /// # Errors
    /// The request does not fit the session.
    pub fn update_session(
        &self,
        consumer: &ShareConsumer,
        epoch: i32,
        added: &[PartitionId],
        removed: &[PartitionId],
    ) -> Result<(), SessionError> {
        self.sessions.lock().update(consumer, epoch, added, removed)
    }

    /// The partitions of a session, in the order for its next fetch.
    pub fn rotate_session(&self, consumer: &ShareConsumer, limits: &FetchLimits) -> Vec<PartitionId> {
        self.sessions.lock().rotate(consumer, limits.budget.records)
    }

    /// Ends a session, and releases the records that its member holds. Returns when that is stored, or has failed once.
    pub async fn close_session(&self, consumer: &ShareConsumer) {
        let shares = self.end_session(consumer);
        let versions = shares.iter().filter_map(|share| Some((share, share.change(|window, _| window.version())?)));
        join_all(versions.map(|(share, version)| share.store(version))).await;
    }

    /// Ends the sessions of a connection that was closed.
    pub fn disconnect(&self, connection: SocketAddr) {
        let consumers = self.sessions.lock().opened_by(connection);
        consumers.iter().for_each(|consumer| drop(self.end_session(consumer)));
    }

    /// Whether a share session was opened on this connection.
    pub fn has_session_on(&self, connection: SocketAddr) -> bool {
        !self.sessions.lock().opened_by(connection).is_empty()
    }

    fn end_session(&self, consumer: &ShareConsumer) -> Vec<Arc<SharePartition>> {
        let shares = self.shares_of(&consumer.group);
        shares
            .iter()
            .for_each(|share| share.change_and_store(|window, now| window.release_member(&consumer.member, now.time)));
        let mut sessions = self.sessions.lock();
        sessions.close(consumer);
        self.session_ended.notify_one();
        if !sessions.has_group(&consumer.group)
            && let Some(group) = self.groups.lock().get_mut(&consumer.group)
        {
            group.unused_since = Some(Instant::now());
            group.shares.values().for_each(|share| share.suspend());
        }
        shares
    }

    /// Applies acknowledgements for a partition, and waits until they are stored.
    ///
    /// # Errors
    /// The member does not hold the records. Or they could not be stored in time; then they may still take effect.
    pub async fn acknowledge(
        &self,
        consumer: &ShareConsumer,
        partition: &Partition,
        acks: &[Acknowledgement],
    ) -> Result<(), ShareError> {
        if !partition.role().may_answer() {
            return Err(ReadError::NotLeader.into());
        }
        let share = self.with_group(&consumer.group, |group| {
            group.shares.get(&id_of(partition)).filter(|share| share.refresh(&group.settings)).cloned()
        });
        share.ok_or(ShareError::NotFetched)?.acknowledge(&consumer.member, acks).await
    }

    /// Extends the locks of a member by a time in which the broker does not read its requests.
    pub fn extend_locks(&self, consumer: &ShareConsumer, by: Duration) {
        for share in self.shares_of(&consumer.group) {
            share.change(|window, _| window.extend_locks(&consumer.member, by));
        }
    }

    /// How long a member of the group may hold a record.
    pub fn lock_duration(&self, group: &GroupId) -> Duration {
        self.with_group(group, |group| group.settings.lock_duration)
    }

    /// The number of sessions.
    pub fn session_count(&self) -> usize {
        self.sessions.lock().count()
    }

    /// An estimate of the memory for records that wait for their time, a backoff or their key.
    pub fn waiting_bytes(&self) -> usize {
        self.cx.waiting_memory.used_bytes()
    }

    /// The share partitions of a group, or of all groups, in no particular order.
    pub fn led(&self, group: Option<&GroupId>) -> Vec<LedSharePartition> {
        let all = || self.groups.lock().values().flat_map(|group| group.shares.values().cloned()).collect();
        let describe = |share: &Arc<SharePartition>| LedSharePartition {
            group: share.key.group.clone(),
            partition: share.partition.topic_partition().clone(),
            totals: share.totals(),
            status: share.status(),
        };
        group.map_or_else(all, |group| self.shares_of(group)).iter().map(describe).collect()
    }

    /// The background tasks, including those of the share coordinator on this broker.
    pub fn tasks(self: &Arc<Self>, images: watch::Receiver<Arc<ClusterImage>>) -> Vec<Task> {
        let mut tasks = self.states().local().tasks(images.clone());
        tasks.push(Box::pin(self.clone().follow(images)));
        tasks
    }

    /// Follows the metadata: applies new settings, and removes share partitions that this broker no longer leads. Runs until the sender of
    /// `images` is dropped. When it is cancelled, all background work of share partitions ends.
    async fn follow(self: Arc<Self>, mut images: watch::Receiver<Arc<ClusterImage>>) {
        let _stop = self.stopped.clone().drop_guard();
        loop {
            let end = take_current(&mut images).position.offset;
            self.cx.partitions.wait_applied(end).await;
            let image = self.cx.membership.image();
            self.groups.lock().retain(|id, group| {
                group.update_settings(self.settings(id, &image), &image);
                let is_kept = group.unused_since.is_none_or(|since| since.elapsed() < TOTALS_KEPT_FOR);
                group.shares.retain(|_, share| {
                    share.refresh(&group.settings) || (is_kept && share.partition.role().is_elected())
                });
                !group.shares.is_empty()
            });
            if tokio::time::timeout(TOTALS_KEPT_FOR, images.changed()).await.is_ok_and(|changed| changed.is_err()) {
                return;
            }
        }
    }

    /// The share partitions for a fetch; `None` for partitions that this broker does not lead.
    fn open(&self, id: &GroupId, partitions: &[Arc<Partition>]) -> Vec<Option<Arc<SharePartition>>> {
        self.with_group(id, |group| {
            group.unused_since = None;
            let open = |partition: &Arc<Partition>| {
                if !partition.role().may_answer() {
                    return None;
                }
                let known = group.shares.get(&id_of(partition));
                if let Some(share) = known.filter(|share| share.refresh(&group.settings) && share.resume()) {
                    return Some(share.clone());
                }
                let (topic, index) = id_of(partition);
                let named = (ShareKey { group: id.clone(), topic, partition: index }, partition.clone());
                let from_now = || ShareTotals { since_ms: Some(self.cx.clock.now().0), ..ShareTotals::default() };
                let inherited = (group.settings.clone(), known.map_or_else(from_now, |share| share.totals()));
                let share = SharePartition::start(&self.cx, named, inherited, self.stopped.child_token());
                group.shares.insert((topic, index), share.clone());
                Some(share)
            };
            partitions.iter().map(open).collect()
        })
    }

    /// Calls `work` with the share partitions of a group and its current settings.
    fn with_group<T>(&self, id: &GroupId, work: impl FnOnce(&mut GroupShares) -> T) -> T {
        let mut groups = self.groups.lock();
        let image = self.cx.membership.image();
        let group = groups.entry(id.clone()).or_insert_with(|| GroupShares {
            settings: Arc::new(self.settings(id, &image)),
            settings_at: image.position.offset,
            shares: HashMap::new(),
            unused_since: None,
        });
        if group.settings_at != image.position.offset {
            group.update_settings(self.settings(id, &image), &image);
        }
        let result = work(group);
        if group.shares.is_empty() {
            groups.remove(id);
        }
        result
    }

    fn shares_of(&self, group: &GroupId) -> Vec<Arc<SharePartition>> {
        self.groups.lock().get(group).into_iter().flat_map(|group| group.shares.values().cloned()).collect()
    }

    /// The settings of a group. It has dead letters if no broker that may lead its partitions lacks them.
    fn settings(&self, group: &GroupId, image: &ClusterImage) -> ShareGroupSettings {
        let mut settings = self.cx.partitions.config().share_group(image.group_configs.get(group.as_str()));
        let are_supported =
            || image.brokers.values().all(|broker| broker.supports(SHARE_VERSION, SHARE_VERSION_DEAD_LETTERS));
        settings.dead_letters = settings.dead_letters.filter(|_| are_supported());
        settings
    }
}

impl GroupShares {
    fn update_settings(&mut self, settings: ShareGroupSettings, image: &ClusterImage) {
        self.settings_at = image.position.offset;
        if *self.settings != settings {
            self.settings = Arc::new(settings);
        }
    }
}

fn id_of(partition: &Partition) -> PartitionId {
    (partition.topic_id(), partition.topic_partition().partition)
}
