//! The runtime of the coordinators, whose state is in an internal topic.
//!
//! The hash of a group id or transactional id selects a partition of the topic, and the leader of this partition is the coordinator. The
//! state of a partition is a [`Shard`]. It is loaded from the log when the broker becomes the leader, and dropped when another one does.
//! Followers load most of it in advance (`standby`).
//!
//! If the topic gets more partitions, they are not used before the next start, as in Kafka: ids would lose their state while they are
//! in use.
//!
//! Invariants:
//! * An operation runs under the lock of its shard, which is never held across an `await`. Records are appended under this lock, so the log
//!   has them in the order in which they were applied.
//! * Stored state changes only by records, which are appended and then [applied](Shard::apply). If the append fails, nothing changes.
//! * A reply waits until the high watermark covers all that it depends on.
//! * Without proof that this broker still leads, requests are refused, and the shard stays as it is.
//!
//! Called by the coordinators. Source: `CoordinatorRuntime`.

#[cfg(test)]
pub(super) mod golden;
pub(super) mod grace;
pub(super) mod record_table;
pub(super) mod result;
pub(super) mod retries;
pub(super) mod shard;
pub(super) mod shard_log;
mod standby;
pub(super) mod timers;

use crate::metadata::ClusterImage;
use crate::partition::{Acks, Bound, Partition, PartitionManager, ProducerError, Unacknowledged};
use crate::record::EndMarker;
use crate::system::release_free_memory;
use crate::types::{BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicPartition};
use arc_swap::{ArcSwap, Guard};
use klamm_base::runtime::logging::{debug, error, info};
use klamm_base::runtime::{Clock, DiskMutex, RepeatedErrors, Task, on_blocking_pool, spawn};
use parking_lot::{Mutex, MutexGuard};
use result::CoordinatorResult;
use shard::{JavaHash, Now, Shard, Unavailable};
use shard_log::Writer;
use standby::Standbys;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use timers::Timers;
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

/// How long a request waits for its shard to be loaded. A client that is sent away pauses for up to a second.
const LOAD_WAIT_MAX: Duration = Duration::from_millis(500);
/// The time between two warnings about the appends of one shard, which clients and timers repeat at once.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A partition of the internal topic that this broker leads, and its state.
#[derive(Debug)]
pub(super) struct Slot<S> {
    pub(super) partition: Arc<Partition>,
    pub(super) epoch: LeaderEpoch,
    content: DiskMutex<Content<S>>,
    /// Whether the content is still `Loading`, for readers that must not wait for its lock.
    is_loading: AtomicBool,
    /// Whether damage has made the load fail.
    was_damaged: AtomicBool,
    failed_appends: Mutex<RepeatedErrors>,
}

#[derive(Debug)]
enum Content<S> {
    Loading,
    Ready(S),
    /// The log could not be read.
    Failed,
}

type Slots<S> = Vec<Option<Arc<Slot<S>>>>;
type Loading<S> = (Arc<Slot<S>>, JoinHandle<()>);

/// The log of the shard on which an operation runs.
pub(super) struct ShardLog<'a> {
    partition: &'a Arc<Partition>,
    epoch: LeaderEpoch,
    failed_appends: &'a Mutex<RepeatedErrors>,
    now: Now,
}

impl ShardLog<'_> {
    /// Appends records, all or none of them, and applies them.
    ///
    /// # Errors
    /// The append failed, and the shard has not changed.
    pub(super) fn append_and_apply<S: Shard>(
        &self,
        shard: &mut S,
        records: Vec<S::Record>,
        writer: Writer,
    ) -> Result<(), Unavailable> {
        if records.is_empty() {
            return Ok(());
        }
        shard_log::append(self, &records, writer)?;
        let producer = writer.producer();
        records.into_iter().for_each(|record| shard.apply(record, producer, self.now));
        Ok(())
    }

    /// Appends the end marker of a transaction, and applies it, unless the partition refuses it.
    ///
    /// # Errors
    /// The append failed, and the shard has not changed.
    pub(super) fn end_transaction<S: Shard>(
        &self,
        shard: &mut S,
        marker: &EndMarker,
    ) -> Result<Result<(), ProducerError>, Unavailable> {
        let appended = shard_log::append_marker(self, marker)?;
        if appended.is_ok() {
            shard.end_transaction(marker, self.now);
        }
        Ok(appended)
    }
}

/// What an operation returned, and the log end offset after it.
pub(super) struct Done<T> {
    pub(super) value: T,
    pub(super) end: Offset,
}

/// The shards of an internal topic that this broker leads.
#[derive(Debug)]
pub(super) struct Runtime<S: Shard> {
    clock: Clock,
    partitions: Arc<PartitionManager>,
    images: Arc<ArcSwap<ClusterImage>>,
    replication_timeout: Duration,
    /// By partition. `None`: another broker leads the partition, or it is offline.
    slots: ArcSwap<Slots<S>>,
    hosting: Mutex<()>,
    /// Notifies when the slots have changed, or one has been loaded.
    slots_changed: Notify,
    /// Limits the shards that are loaded at once to the number of cores. More would only take memory.
    loads: Semaphore,
    standbys: Standbys<S>,
    pub(super) timers: Timers<S::Id>,
}

impl<S: Shard> Runtime<S> {
    /// Creates a runtime. It has no shards before [`host`](Runtime::host).
    pub(super) fn new(
        clock: Clock,
        partitions: Arc<PartitionManager>,
        images: Arc<ArcSwap<ClusterImage>>,
        replication_timeout: Duration,
    ) -> Runtime<S> {
        Runtime {
            clock,
            partitions,
            images,
            replication_timeout,
            slots: ArcSwap::default(),
            hosting: Mutex::default(),
            slots_changed: Notify::new(),
            loads: Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from)),
            standbys: Standbys::default(),
            timers: Timers::default(),
        }
    }

    /// The task that loads the shards which this broker follows.
    pub(super) fn standby_task(self: &Arc<Self>) -> Task {
        let runtime = self.clone();
        Box::pin(async move { runtime.standbys.run(&runtime.partitions).await })
    }

    /// The leader of any partition, according to the newest metadata.
    pub(super) fn leader(&self, topic: &str, index: PartitionIndex) -> Option<BrokerId> {
        self.images.load().topic(topic)?.partition(index)?.leader
    }

    pub(super) fn partitions(&self) -> &Arc<PartitionManager> {
        &self.partitions
    }

    pub(super) fn clock(&self) -> &Clock {
        &self.clock
    }

    pub(super) fn now(&self) -> Now {
        Now { instant: Instant::now(), time: self.clock.now() }
    }

    /// Updates the shards to the partitions that this broker leads now. Returns the ones that must be loaded, with the tasks that do it.
    pub(super) fn host(self: &Arc<Self>) -> Vec<Loading<S>> {
        let _one_at_a_time = self.hosting.lock();
        let hosted = self.partitions.hosted();
        let before = self.slots.load();
        let mut new = Vec::new();
        let mut slot = |index: usize, partition: &Arc<Partition>| {
            let epoch = partition.role().elected_epoch()?;
            let known = before.get(index).and_then(Option::as_ref);
            match known {
                Some(known)
                    if Arc::ptr_eq(&known.partition, partition) && known.epoch == epoch && !known.is_repaired() =>
                {
                    Some(known.clone())
                }
                _ => {
                    let slot = Arc::new(Slot::new(partition.clone(), epoch));
                    new.push(slot.clone());
                    Some(slot)
                }
            }
        };
        let slots = hosted.topic(S::TOPIC).map(|topic| {
            let index = |index| PartitionIndex(i32::try_from(index).expect("a topic has fewer than 2^31 partitions"));
            let is_known = before.iter().flatten().any(|slot| slot.partition.topic_id() == topic.id);
            let count = if is_known { before.len() } else { topic.partition_count() };
            (0..count).map(|i| topic.partition(index(i)).ok().and_then(|found| slot(i, found))).collect()
        });
        self.slots.store(Arc::new(slots.unwrap_or_default()));
        self.slots_changed.notify_waiters();
        // Only now, because a load adds timers that may be due at once, and these look their slots up.
        new.into_iter().filter(|slot| slot.is_loading.load(Ordering::Acquire)).map(|slot| self.load(slot)).collect()
    }

    /// Like [`host`](Runtime::host), but waits until all shards are loaded or have failed, including those of earlier calls.
    pub(super) async fn host_and_load(self: &Arc<Self>) {
        for (_, loading) in self.host() {
            loading.await.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()));
        }
        loop {
            let changed = self.slots_changed.notified();
            if !self.is_loading() {
                return;
            }
            changed.await;
        }
    }

    fn load(self: &Arc<Self>, slot: Arc<Slot<S>>) -> Loading<S> {
        let runtime = self.clone();
        let filled = slot.clone();
        let fill = async move {
            let _permit = runtime.loads.acquire().await;
            let loader = runtime.clone();
            on_blocking_pool(move || {
                loader.fill(&filled);
                filled.is_loading.store(false, Ordering::Release);
                loader.slots_changed.notify_waiters();
                if !loader.is_loading() {
                    release_free_memory();
                }
            })
            .await;
        };
        (slot, spawn(fill))
    }

    fn is_loading(&self) -> bool {
        self.slots().iter().flatten().any(|slot| slot.is_loading.load(Ordering::Acquire))
    }

    fn fill(&self, slot: &Slot<S>) {
        let TopicPartition { topic, partition } = slot.partition.topic_partition();
        let since = Instant::now();
        // The high watermark of a new leader may still be behind. All records of its log will be committed, so all of them are applied.
        // Reads return them at once, because the previous coordinator may have acknowledged any of them.
        let earlier = self.standbys.take(&slot.partition);
        let replayed = match shard_log::load(&slot.partition, Bound::LogEnd, earlier, self.now()) {
            Ok(replayed) => replayed,
            Err(error) => {
                if slot.partition.role().elected_epoch() == Some(slot.epoch) {
                    error!(%topic, %partition, %error, "could not load coordinator state; its groups or transactions are unavailable");
                } else {
                    debug!(%topic, %partition, %error, "the leadership has ended while coordinator state was loaded");
                }
                *slot.content.lock() = Content::Failed;
                slot.was_damaged.store(!slot.partition.damage().is_empty(), Ordering::Relaxed);
                return;
            }
        };
        let offsets = replayed.end.0 - replayed.read_from.0;
        let mut shard = replayed.shard;
        shard.take_over(self.now());
        let ids = shard.ids();
        info!(%topic, %partition, count = ids.len(), offsets, milliseconds = since.elapsed().as_millis(), "loaded coordinator state");
        let timers: Vec<_> = ids.into_iter().filter_map(|id| Some((shard.next_deadline(&id)?, id))).collect();
        *slot.content.lock() = Content::Ready(shard);
        // Deadlines may have passed while the log was loaded.
        let now = Instant::now();
        timers.into_iter().for_each(|(at, id)| self.timers.add(at.max(now), id));
    }

    /// The partition of the topic that stores an id; `None` if the topic does not exist yet.
    pub(super) fn partition_of(&self, id: &S::Id) -> Option<PartitionIndex> {
        let count = match self.slots.load().len() {
            0 => self.partitions.hosted().topic(S::TOPIC)?.partition_count(),
            count => count,
        };
        Some(PartitionIndex(partition_for(id, count)))
    }

    /// The slot that stores an id, if this broker has proof that it is still the coordinator.
    pub(super) fn slot(&self, id: &S::Id) -> Result<Arc<Slot<S>>, Unavailable> {
        let slot = self.hosted_slot(id)?;
        if slot.partition.role().lacks_proof() { Err(Unavailable::NotCoordinator) } else { Ok(slot) }
    }

    /// Waits for a reply that depends on other clients; `None` if this broker stops coordinating `id` meanwhile.
    pub(super) async fn wait_for_reply<T>(&self, id: &S::Id, reply: oneshot::Receiver<T>) -> Option<T> {
        // Without the slot, whose end drops the sender.
        let partition = self.hosted_slot(id).ok()?.partition.clone();
        tokio::select! {
            biased;
            reply = reply => reply.ok(),
            () = partition.wait_until_unproven() => None,
        }
    }

    /// The slot that stores an id, even without proof. No client may get an answer from it.
    pub(super) fn hosted_slot(&self, id: &S::Id) -> Result<Arc<Slot<S>>, Unavailable> {
        let slots = self.slots.load();
        if slots.is_empty() {
            // Other brokers name this one while it still opens the new topic. librdkafka does not always retry after NOT_COORDINATOR.
            let image = self.images.load();
            let partitions = image.topic(S::TOPIC).map(|topic| &topic.partitions).filter(|all| !all.is_empty());
            let leader = partitions.and_then(|all| all[partition_for(id, all.len()) as usize].leader);
            let is_named = leader == Some(self.partitions.config().node_id);
            return Err(if is_named { Unavailable::Loading } else { Unavailable::NotCoordinator });
        }
        slots[partition_for(id, slots.len()) as usize].clone().ok_or(Unavailable::NotCoordinator)
    }

    /// The slot that stores an id. If this broker has just been elected for it, waits a moment for it to be loaded.
    pub(super) async fn loaded_slot(&self, id: &S::Id) -> Result<Arc<Slot<S>>, Unavailable> {
        if let Ok(slot) = self.slot(id)
            && !slot.is_loading.load(Ordering::Acquire)
        {
            return Ok(slot);
        }
        if let Some(index) = self.partition_of(id) {
            Box::pin(self.wait_until_loaded(index)).await;
        }
        self.slot(id)
    }

    async fn wait_until_loaded(&self, index: PartitionIndex) {
        let deadline = Instant::now() + LOAD_WAIT_MAX;
        let is_coming = || match self.slot_at(index) {
            Ok(slot) => slot.is_loading.load(Ordering::Acquire),
            Err(_) => {
                self.leader(S::TOPIC, index) == Some(self.partitions.config().node_id)
                    && self.partitions.find(S::TOPIC, index).is_ok()
            }
        };
        loop {
            let changed = self.slots_changed.notified();
            if !is_coming() || timeout_at(deadline, changed).await.is_err() {
                return;
            }
        }
    }

    /// The slot of a partition.
    pub(super) fn slot_at(&self, index: PartitionIndex) -> Result<Arc<Slot<S>>, Unavailable> {
        let slots = self.slots.load();
        let found = usize::try_from(index.0).ok().and_then(|index| slots.get(index)?.clone());
        found.ok_or(Unavailable::NotCoordinator)
    }

    pub(super) fn slots(&self) -> Guard<Arc<Slots<S>>> {
        self.slots.load()
    }

    /// Collects what `list` returns for each shard. Shards that could not be loaded are skipped.
    ///
    /// # Errors
    /// A shard is being loaded.
    pub(super) fn list<T>(&self, list: impl Fn(&S) -> Vec<T>) -> Result<Vec<T>, Unavailable> {
        let mut listed = Vec::new();
        for slot in self.slots().iter().flatten() {
            match slot.read(|shard, _| list(shard)) {
                Ok(here) => listed.extend(here),
                Err(Unavailable::Loading) => return Err(Unavailable::Loading),
                Err(_) => {}
            }
        }
        Ok(listed)
    }

    /// Runs an operation under the lock of a shard, and then sets a timer for the next deadline of `id`.
    pub(super) fn run<T>(
        &self,
        slot: &Slot<S>,
        id: Option<&S::Id>,
        operation: impl FnOnce(&mut S, &ShardLog<'_>, Now) -> T,
    ) -> Result<Done<T>, Unavailable> {
        let mut content = slot.lock()?;
        let shard = content.ready()?;
        let now = self.now();
        let log = ShardLog { partition: &slot.partition, epoch: slot.epoch, failed_appends: &slot.failed_appends, now };
        let value = operation(shard, &log, now);
        let timer = id.and_then(|id| Some((shard.next_deadline(id)?, id.clone())));
        let positions = slot.partition.positions();
        let end = positions.log_end.offset;
        shard.update_offsets(end, positions.high_watermark.offset);
        drop(content);
        if let Some((at, id)) = timer {
            self.timers.add(at, id);
        }
        Ok(Done { value, end })
    }

    /// Appends and applies the records that `decide` returns.
    ///
    /// # Errors
    /// `decide` refused the request, or the append failed. Nothing has changed.
    pub(super) fn update<T, E: From<Unavailable>>(
        &self,
        slot: &Slot<S>,
        id: Option<&S::Id>,
        decide: impl FnOnce(&mut S, Now) -> Result<CoordinatorResult<S::Record, T>, E>,
    ) -> Result<Done<T>, E> {
        self.update_as(slot, id, Writer::Coordinator, decide)
    }

    /// Like [`update`](Runtime::update), with a choice of writer.
    pub(super) fn update_as<T, E: From<Unavailable>>(
        &self,
        slot: &Slot<S>,
        id: Option<&S::Id>,
        writer: Writer,
        decide: impl FnOnce(&mut S, Now) -> Result<CoordinatorResult<S::Record, T>, E>,
    ) -> Result<Done<T>, E> {
        let Done { value, end } = self.run(slot, id, |shard, log, now| {
            let CoordinatorResult { records, reply, completion: () } = decide(shard, now)?;
            log.append_and_apply(shard, records, writer)?;
            Ok::<T, E>(reply)
        })?;
        Ok(Done { value: value?, end })
    }

    /// Appends and applies the records that `decide` returns, and waits until they are replicated.
    ///
    /// # Errors
    /// `decide` refused the request, or the records could not be appended or replicated.
    pub(super) async fn update_and_replicate<T, E: From<Unavailable>>(
        &self,
        id: &S::Id,
        decide: impl FnOnce(&mut S, Now) -> Result<CoordinatorResult<S::Record, T>, E>,
    ) -> Result<T, E> {
        let slot = self.loaded_slot(id).await?;
        let Done { value, end } = self.update_or_refuse(&slot, id, decide).await?;
        self.wait_until_replicated(&slot, end).await?;
        Ok(value)
    }

    /// Like [`update`](Runtime::update), but returns an error only when earlier records are replicated: they may be the reason for it.
    ///
    /// # Errors
    /// `decide` refused the request, or the append failed. Nothing has changed.
    pub(super) async fn update_or_refuse<T, E: From<Unavailable>>(
        &self,
        slot: &Slot<S>,
        id: &S::Id,
        decide: impl FnOnce(&mut S, Now) -> Result<CoordinatorResult<S::Record, T>, E>,
    ) -> Result<Done<T>, E> {
        let updated = self.update(slot, Some(id), decide);
        if updated.is_err() {
            let _ = self.wait_until_replicated(slot, slot.partition.positions().log_end.offset).await;
        }
        updated
    }

    /// Reads a shard, and waits until everything in it is replicated.
    pub(super) async fn read_replicated<T, E: From<Unavailable>>(
        &self,
        id: &S::Id,
        read: impl FnOnce(&S) -> T,
    ) -> Result<T, E> {
        let slot = self.loaded_slot(id).await?;
        let Done { value, end } = self.run(&slot, Some(id), |shard, _, _| read(shard))?;
        self.wait_until_replicated(&slot, end).await?;
        Ok(value)
    }

    /// Waits until the log of a shard is replicated up to `end`.
    pub(super) async fn wait_until_replicated(&self, slot: &Slot<S>, end: Offset) -> Result<(), Unavailable> {
        if slot.partition.is_acknowledged(end, Acks::All) {
            return Ok(());
        }
        let deadline = Instant::now() + self.replication_timeout;
        slot.partition.wait_until_acknowledged(end, Acks::All, deadline).await.map_err(|error| match error {
            Unacknowledged::TimedOut => Unavailable::NotAvailable,
            Unacknowledged::NotLeader | Unacknowledged::Offline => Unavailable::NotCoordinator,
        })
    }
}

impl<S: Default> Slot<S> {
    /// A slot that must be loaded, unless the log is empty.
    fn new(partition: Arc<Partition>, epoch: LeaderEpoch) -> Slot<S> {
        let positions = partition.positions();
        let is_empty = positions.log_start == positions.log_end.offset;
        let content = if is_empty { Content::Ready(S::default()) } else { Content::Loading };
        Slot {
            partition,
            epoch,
            content: DiskMutex::new(content),
            is_loading: AtomicBool::new(!is_empty),
            was_damaged: AtomicBool::new(false),
            failed_appends: Mutex::new(RepeatedErrors::every(WARNING_INTERVAL)),
        }
    }

    fn is_repaired(&self) -> bool {
        self.was_damaged.load(Ordering::Relaxed) && self.partition.damage().is_empty()
    }

    /// Whether this broker still leads the partition in the epoch in which it loaded the shard.
    pub(super) fn is_current(&self) -> bool {
        self.partition.role().lasting_epoch() == Some(self.epoch)
    }

    /// Locks the shard, unless another broker coordinates by now, or the holder of the lock is stuck in an append.
    fn lock(&self) -> Result<MutexGuard<'_, Content<S>>, Unavailable> {
        if !self.is_current() {
            return Err(Unavailable::NotCoordinator);
        }
        self.content.lock_unless(|| self.partition.disk().is_stuck()).ok_or(Unavailable::NotCoordinator)
    }

    /// Reads the shard without waiting. `read` also gets the high watermark of its log.
    pub(super) fn read<T>(&self, read: impl FnOnce(&S, Offset) -> T) -> Result<T, Unavailable> {
        let mut content = self.lock()?;
        let shard = content.ready()?;
        Ok(read(shard, self.partition.positions().high_watermark.offset))
    }
}

impl<S> Content<S> {
    fn ready(&mut self) -> Result<&mut S, Unavailable> {
        match self {
            Content::Ready(shard) => Ok(shard),
            Content::Loading => Err(Unavailable::Loading),
            Content::Failed => Err(Unavailable::NotCoordinator),
        }
    }
}

/// The partition that stores an id (`Utils.abs(groupId.hashCode) % partitions`).
pub(super) fn partition_for(id: &impl JavaHash, partitions: usize) -> i32 {
    let hash = id.java_hash().checked_abs().unwrap_or(0);
    hash % i32::try_from(partitions).expect("a topic has fewer than 2^31 partitions")
}
