//! Collects the partitions that the next round of the journal syncs, and runs the rounds.
//!
//! Invariants:
//! * a round that a request waits for takes whatever has arrived during the previous one, and during the [gathering](Gathering);
//! * other records join the first round after `flush_delay`, however many partitions have some;
//! * a partition that the journal leaves out goes to the [queue of syncs in place](super::flushes), and returns after its sync.

use super::Maintenance;
use crate::acknowledgeable::SyncNeed;
use crate::gathering::Gathering;
use crate::hosted::Partition;
use crate::runtime::logging::{error, warn};
use crate::runtime::{Disk, RepeatedErrors, SyncTimes, on_blocking_pool, with_awaited_syncs};
use crate::storage::Journal;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

/// The last round is sealed when no other has followed for this long.
const IDLE: Duration = Duration::from_secs(1);
/// The pause after the journal could get no room.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The warning about slow syncs repeats after this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// In which lists of the [`RoundQueue`] a partition is.
#[derive(Debug, Default)]
pub(crate) struct RoundMarks {
    is_awaited: AtomicBool,
    is_in_background: AtomicBool,
}

#[derive(Debug)]
pub(crate) struct RoundQueue {
    pub(super) journal: Journal,
    delay: Option<Duration>,
    lists: Mutex<Lists>,
    requested: Notify,
    needs_room: Notify,
    pub(crate) gathering: Arc<Gathering>,
    disk: Disk,
    slow_syncs: Mutex<RepeatedErrors>,
}

#[derive(Debug, Default)]
struct Lists {
    awaited: Vec<Weak<Partition>>,
    background: Vec<Weak<Partition>>,
    background_due: Option<Instant>,
}

impl RoundQueue {
    pub(crate) fn new(journal: Journal, disk: Disk, delay: Option<Duration>) -> RoundQueue {
        RoundQueue {
            journal,
            delay,
            lists: Mutex::default(),
            requested: Notify::new(),
            needs_room: Notify::new(),
            gathering: Arc::default(),
            disk,
            slow_syncs: Mutex::new(RepeatedErrors::every(WARNING_INTERVAL)),
        }
    }

    /// Requests a sync that acknowledgements or readers wait for.
    pub(crate) fn request(&self, partition: &Arc<Partition>) {
        if partition.round_marks.is_awaited.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut lists = self.lists.lock();
        lists.awaited.push(Arc::downgrade(partition));
        if lists.awaited.len() == 1 {
            drop(lists);
            self.requested.notify_one();
        }
    }

    /// Requests a sync of a partition with unsynced records.
    pub(crate) fn request_in_background(&self, partition: &Arc<Partition>) {
        let Some(delay) = self.delay else { return };
        if partition.round_marks.is_in_background.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut lists = self.lists.lock();
        lists.background.push(Arc::downgrade(partition));
        if lists.background_due.is_none() {
            lists.background_due = Some(Instant::now() + delay);
            drop(lists);
            self.requested.notify_one();
        }
    }

    /// Ends all writes to the journal. Blocks on the disk.
    pub(crate) fn stop(&self) {
        self.journal.stop();
    }

    /// When the next round is due.
    fn due(&self) -> Option<Instant> {
        let lists = self.lists.lock();
        if lists.awaited.is_empty() { lists.background_due } else { Some(Instant::now()) }
    }

    /// Takes the partitions of the next round; `None` if none is due. Blocks.
    fn take(&self) -> Option<(Vec<Arc<Partition>>, SyncNeed)> {
        if !self.lists.lock().awaited.is_empty() {
            self.gathering.wait();
        }
        let mut lists = self.lists.lock();
        let awaited = std::mem::take(&mut lists.awaited);
        let is_due = lists.background_due.take_if(|due| *due <= Instant::now()).is_some();
        let background = if is_due { std::mem::take(&mut lists.background) } else { Vec::new() };
        drop(lists);
        let mut partitions = Vec::with_capacity(awaited.len());
        for partition in background.iter().filter_map(Weak::upgrade) {
            partition.round_marks.is_in_background.swap(false, Ordering::AcqRel);
            if partition.unsynced_since().is_some() && !partition.round_marks.is_awaited.load(Ordering::Acquire) {
                partitions.push(partition);
            }
        }
        for partition in awaited.iter().filter_map(Weak::upgrade) {
            // A swap, so that this thread sees the appends of all who found the mark set.
            partition.round_marks.is_awaited.swap(false, Ordering::AcqRel);
            partitions.push(partition);
        }
        let need = if awaited.is_empty() { SyncNeed::NotDue } else { SyncNeed::Due };
        (!partitions.is_empty()).then_some((partitions, need))
    }

    /// To be called after a round or a sync in place that requests have waited for, before they are answered.
    pub(crate) fn end_awaited_sync(&self) {
        let duration = self.disk.sync_times().awaited();
        self.gathering.expect_return(duration);
        if duration > SyncTimes::FAULTY && self.slow_syncs.lock().is_due() {
            warn!(
                milliseconds = duration.as_millis(),
                "disk syncs are slow, and clients wait for them; producers that time out send their records again. Use a faster disk, a \
                 larger batch.size or acks=1; or KLAMM_STORAGE_SYNC=background, with which a power failure can lose acknowledged records"
            );
        }
    }
}

impl Maintenance {
    /// Overwrites the journal's copies of erased records. Blocks on the disk.
    pub(super) fn erase_from_journal(&self) {
        let Some(rounds) = &self.partitions.background.rounds else { return };
        if let Err(error) = rounds.journal.erase() {
            error!(%error, "could not free the journal");
        }
        self.request_checkpoints_of_synced_logs(&rounds.journal);
    }

    fn request_checkpoints_of_synced_logs(&self, journal: &Journal) {
        let hosted = self.partitions.hosted();
        let synced = journal.take_synced_logs().into_iter();
        synced
            .filter_map(|(topic, index)| hosted.topic_by_id(topic)?.partition(index).ok())
            .for_each(|one| one.request_checkpoint());
    }

    /// Runs rounds until none is due. Blocks on the disk.
    fn run_due_rounds(&self, rounds: &RoundQueue) {
        let flushes = &self.partitions.background.flushes;
        while let Some((mut partitions, need)) = rounds.take() {
            partitions.retain(|partition| !partition.is_syncing_in_place());
            let logs: Vec<_> = partitions.iter().map(|partition| partition.log()).collect();
            let oldest = partitions.iter().filter_map(|partition| partition.unsynced_since()).min();
            let journaled = match need {
                SyncNeed::Due => with_awaited_syncs(|| rounds.journal.sync(&logs)),
                SyncNeed::NotDue => rounds.journal.sync(&logs),
            };
            if let Some(oldest) = oldest.filter(|_| journaled.iter().any(Option::is_some)) {
                flushes.check_age(self.age(oldest));
                if need == SyncNeed::Due {
                    rounds.end_awaited_sync();
                }
            }
            for (partition, journaled) in partitions.iter().zip(journaled) {
                match journaled {
                    Some(position) => _ = partition.finish_sync(Ok(position)),
                    None if partition.awaited_sync() == SyncNeed::Due => flushes.request(partition),
                    None => flushes.request_overdue(partition),
                }
            }
            logs.iter().for_each(|log| log.write_back());
            if rounds.journal.needs_room() {
                rounds.needs_room.notify_one();
            }
        }
    }
}

/// Runs the rounds when they are due.
pub(super) async fn run_rounds(maintenance: Arc<Maintenance>, rounds: Arc<RoundQueue>) {
    let mut seal_at = None;
    loop {
        let due = rounds.due();
        match due.into_iter().chain(seal_at).min() {
            None => rounds.requested.notified().await,
            Some(at) if at > Instant::now() => _ = timeout_at(at, rounds.requested.notified()).await,
            Some(at) if Some(at) == due => {
                let maintenance = maintenance.clone();
                let rounds = rounds.clone();
                on_blocking_pool(move || maintenance.run_due_rounds(&rounds)).await;
                seal_at = Some(Instant::now() + IDLE);
            }
            Some(_) => {
                let journal = rounds.journal.clone();
                on_blocking_pool(move || journal.seal()).await;
                seal_at = None;
            }
        }
    }
}

/// Creates and frees the files of the journal, while the rounds continue.
pub(super) async fn make_room(maintenance: Arc<Maintenance>, rounds: Arc<RoundQueue>) {
    loop {
        rounds.needs_room.notified().await;
        if !rounds.journal.needs_room() {
            continue;
        }
        let journal = rounds.journal.clone();
        let made = on_blocking_pool(move || journal.make_room()).await;
        maintenance.request_checkpoints_of_synced_logs(&rounds.journal);
        if !made
            .inspect_err(|error| warn!(%error, "could not make room in the journal; syncing each log instead"))
            .unwrap_or(false)
        {
            sleep(RETRY_PAUSE).await;
        }
    }
}
