//! Reads the records of one partition from the cache, and downloads what is missing.
//!
//! Invariants:
//! * only records that agree with the local log are served;
//! * a download continues when its reader has left. A failed one is repeated only on request, and after a pause.

use super::cache::Cache;
use super::cached_part::CachedPart;
use super::error::Error;
use super::folder::Folder;
use super::late_markers::LateMarkers;
use super::manifest::{Manifest, Part, Run};
use crate::record::BatchView;
use crate::runtime::{FileSlice, spawn};
use crate::storage::{FoundRecord, Minimum, ProducerReplay};
use crate::types::{Offset, ProducerId, TimestampMs};
use crate::{Partition, ReadError};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

const PARTS_AHEAD: usize = 4;
/// Smaller reads look at a single batch.
const READ_AHEAD_BYTES_MIN: usize = 1024;
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const INDEX_IDLE_MAX: Duration = Duration::from_secs(120);
/// How long a failed download is reported, unless it succeeds.
const FAILURE_SHOWN: Duration = Duration::from_secs(120);

/// The result needs a download. The readers of the partition are woken when that ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending;

/// The records of a partition in the bucket.
pub struct RemoteLog {
    pub folder: Folder,
    cache: Arc<Cache>,
    runtime: Handle,
    wake_readers: Box<dyn Fn() + Send + Sync>,
    state: Mutex<State>,
    late_markers: Mutex<Option<LateMarkers>>,
}

#[derive(Default)]
struct State {
    /// With the offset up to which it agrees with the local log.
    manifest: Option<(Arc<Manifest>, Offset)>,
    /// An object was missing, so the manifest may be outdated.
    needs_reload: bool,
    is_failing: bool,
    indexes: HashMap<String, (Arc<Vec<Part>>, Instant)>,
    /// The largest timestamps of the undated parts that were searched. A search starts again after each download, and must not need them all
    /// in the cache.
    dates: HashMap<String, TimestampMs>,
    loading: HashSet<String>,
    /// The name of the object, the message, and its time.
    failure: Option<(String, String, Instant)>,
}

impl RemoteLog {
    pub fn new(folder: Folder, cache: Arc<Cache>, wake_readers: impl Fn() + Send + Sync + 'static) -> RemoteLog {
        RemoteLog {
            folder,
            cache,
            runtime: Handle::current(),
            wake_readers: Box::new(wake_readers),
            state: Mutex::default(),
            late_markers: Mutex::default(),
        }
    }

    /// The last manifest, and the offset up to which it agrees with the local log.
    pub fn manifest(&self) -> Option<(Arc<Manifest>, Offset)> {
        self.state.lock().manifest.clone()
    }

    pub fn set_manifest(&self, manifest: Arc<Manifest>, agreed_end: Offset) {
        self.state.lock().manifest = Some((manifest, agreed_end));
        (self.wake_readers)();
    }

    pub fn take_reload_request(&self) -> bool {
        std::mem::take(&mut self.state.lock().needs_reload)
    }

    /// Whether the last work on the bucket has failed.
    pub fn is_failing(&self) -> bool {
        self.state.lock().is_failing
    }

    pub fn record_result<T, E>(&self, result: &Result<T, E>) {
        let mut state = self.state.lock();
        state.is_failing = result.is_err();
        state.indexes.retain(|_, (_, used_at)| used_at.elapsed() < INDEX_IDLE_MAX);
        let start = state.manifest.as_ref().map_or(Offset::ZERO, |(manifest, _)| manifest.start);
        state.dates.retain(|name, _| super::folder::offsets_of(name).is_some_and(|offsets| offsets.end > start));
    }

    /// Why a reader was recently left waiting for records from `log_start` on.
    pub fn read_failure(&self, log_start: Offset) -> Option<String> {
        let (name, message, at) = self.state.lock().failure.clone()?;
        let is_needed = super::folder::offsets_of(&name).is_none_or(|offsets| offsets.end > log_start);
        (is_needed && at.elapsed() < FAILURE_SHOWN).then_some(message)
    }

    /// The end of the part with this offset, if that is cached. Does not block. A large read also starts the next downloads.
    pub fn prepare(self: &Arc<Self>, offsets: Range<Offset>, bytes_max: usize) -> Result<Offset, Pending> {
        let end = self.first_part(offsets.clone(), |part| self.cached(part).map(|_| part.end));
        if bytes_max >= READ_AHEAD_BYTES_MIN {
            let mut count = 0;
            let _ = self.walk(offsets, TimestampMs(i64::MIN), |part| {
                let _runtime = self.runtime.enter();
                if self.begin_loading(&part.name) {
                    if self.cache.reserve_ahead(part) {
                        let (log, part) = (self.clone(), part.clone());
                        self.load(part.name.clone(), async move { log.cache.fill(&log.folder, &part).await });
                    } else {
                        self.state.lock().loading.remove(&part.name);
                    }
                }
                count += 1;
                Ok(if count > PARTS_AHEAD { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            });
        }
        end
    }

    /// Whole batches of one part. Blocks on the disk.
    pub fn read(
        self: &Arc<Self>,
        offsets: Range<Offset>,
        bytes_max: usize,
        minimum: Minimum,
    ) -> Result<Option<FileSlice>, Pending> {
        let agreed_end = self.manifest().ok_or(Pending)?.1;
        self.first_part(offsets.clone(), |part| {
            let read = self.cached(part)?.read(offsets.start..offsets.end.min(agreed_end), bytes_max, minimum);
            let read = read.map_err(|error| self.fail(&part.name, &error.into()))?;
            if read.as_ref().is_some_and(|(_, is_last)| *is_last || bytes_max < READ_AHEAD_BYTES_MIN) {
                self.cache.finish(&part.name);
            }
            Ok(read.map(|(slice, _)| slice))
        })
    }

    /// The aborted transactions with records in a range, and a marker in the bucket. Does not block.
    ///
    /// Markers from `local_start` on count too: an index that was rebuilt without a snapshot lacks where their transactions began.
    pub fn aborted(
        self: &Arc<Self>,
        offsets: Range<Offset>,
        local_start: Offset,
    ) -> Result<Vec<(ProducerId, Offset)>, Pending> {
        let mut found = Vec::new();
        let uploaded_end = self.manifest().ok_or(Pending)?.1.max(local_start);
        self.walk(offsets.start..uploaded_end, TimestampMs(i64::MIN), |part| {
            if part.start >= offsets.end && part.open.iter().all(|(.., first)| *first >= offsets.end) {
                return Ok(ControlFlow::Break(()));
            }
            // The aborts of a lost part are only assumed.
            let markers = offsets.start..if part.is_lost() { local_start } else { uploaded_end };
            let aborted =
                part.aborted.iter().filter(|(_, first, marker)| *first < offsets.end && markers.contains(marker));
            found.extend(aborted.map(|(producer, first, _)| (*producer, *first)));
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(found)
    }

    /// The aborted transactions that begin below `end`, and whose markers are not uploaded yet. Blocks on the disk.
    pub(crate) fn aborted_later(
        self: &Arc<Self>,
        partition: &Partition,
        end: Offset,
    ) -> Result<Vec<(ProducerId, Offset)>, ReadError> {
        let (manifest, agreed_end) = self.manifest().ok_or(Pending)?;
        let origin = (agreed_end, partition.leadership().epoch);
        let mut search = self.late_markers.lock();
        let current = match search.take().filter(|search| search.origin == origin) {
            Some(current) => current,
            None if agreed_end == manifest.end => LateMarkers::new(origin, &manifest.producers()),
            None => LateMarkers::new(origin, &self.transactions_at(agreed_end)?),
        };
        search.insert(current).aborted(partition, end)
    }

    /// Replays the last part below an offset, for a log that has left the bucket's history there. Blocks on the disk.
    fn transactions_at(self: &Arc<Self>, end: Offset) -> Result<ProducerReplay, Pending> {
        self.first_part(end.plus(-1)..end, |part| {
            let (mut producers, mut bytes) = (ProducerReplay::from_open(&part.open), Vec::new());
            if part.is_lost() {
                return Ok(ProducerReplay::from_open(&[]));
            }
            let read = self.cached(part)?.read(part.start..end, usize::MAX, Minimum::OneBatch);
            read.and_then(|read| read.iter().try_for_each(|(slice, _)| slice.read_into(&mut bytes)))
                .map_err(|error| self.fail(&part.name, &error.into()))?;
            self.cache.finish(&part.name);
            // The upload has applied the same batches without an error.
            BatchView::parse_all(&bytes)
                .take_while(|batch| batch.info().base_offset < end)
                .for_each(|batch| _ = producers.apply(&batch));
            Ok(producers)
        })
    }

    /// The first record in a range with a timestamp of at least `at`. Blocks on the disk.
    pub fn first_record_since(
        self: &Arc<Self>,
        at: TimestampMs,
        offsets: Range<Offset>,
    ) -> Result<Option<FoundRecord>, Pending> {
        let mut found = self.walk(offsets.clone(), at, |part| {
            Ok(self.search(part, at, offsets.start)?.map_or(ControlFlow::Continue(()), ControlFlow::Break))
        })?;
        // Undated parts before the result may end with records that are late enough. Searching all of them could download the whole log.
        let mut end = found.map_or(offsets.end, |found| found.offset.min(offsets.end));
        while let Some(part) = self.hiding_part_before(offsets.start..end, at)? {
            let Some(earlier) = self.search(&part, at, offsets.start)? else { break };
            found = Some(earlier);
            end = part.start;
        }
        Ok(found.filter(|found| found.offset < offsets.end))
    }

    /// The last part of a range, if it may hide records from `at` on.
    fn hiding_part_before(self: &Arc<Self>, offsets: Range<Offset>, at: TimestampMs) -> Result<Option<Part>, Pending> {
        let last = offsets.end.plus(-1)..offsets.end;
        let manifest = self.manifest().ok_or(Pending)?.0;
        if offsets.is_empty() || manifest.runs_in(&last).first().is_some_and(|run| run.is_dated) {
            return Ok(None);
        }
        self.first_part(last, |part| Ok(part.may_hide(at).then(|| part.clone())))
    }

    /// The first record of a part, from an offset on, with a timestamp of at least `at`.
    fn search(self: &Arc<Self>, part: &Part, at: TimestampMs, from: Offset) -> Result<Option<FoundRecord>, Pending> {
        if self.state.lock().dates.get(&part.name).is_some_and(|newest| *newest < at) {
            return Ok(None);
        }
        let cached = self.cached(part)?;
        let found = cached.first_record_since(at, from).map_err(|error| self.fail(&part.name, &error.into()))?;
        if !part.is_dated {
            self.state.lock().dates.insert(part.name.clone(), cached.max_timestamp());
        }
        if found.is_some() || !part.is_dated {
            self.cache.finish(&part.name);
        }
        Ok(found)
    }

    /// The first record with the largest timestamp in a range, if that is at least `least`. Blocks on the disk.
    pub fn newest_record(
        self: &Arc<Self>,
        least: TimestampMs,
        offsets: Range<Offset>,
    ) -> Result<Option<FoundRecord>, Pending> {
        let manifest = self.manifest().ok_or(Pending)?.0;
        let is_inside = |start, end| offsets.start <= start && end <= offsets.end;
        let whole_runs = manifest.runs.iter().filter(|run| is_inside(run.start, run.end));
        let mut largest = whole_runs.map(|run| run.max_timestamp).fold(least, TimestampMs::max);
        self.walk(offsets.clone(), largest, |part| {
            // In the first part, the record with the largest timestamp may be deleted.
            if part.max_timestamp > largest && part.start < offsets.start {
                let found = self.cached(part)?.max_timestamp_from(offsets.start, largest..=part.max_timestamp);
                largest = found.map_err(|error| self.fail(&part.name, &error.into()))?;
            } else {
                largest = largest.max(part.max_timestamp);
            }
            Ok(ControlFlow::<()>::Continue(()))
        })?;
        if let Some(part) = self.hiding_part_before(offsets.clone(), largest)? {
            let cached = self.cached(&part)?;
            let found = cached.max_timestamp_from(offsets.start, largest..=cached.max_timestamp());
            largest = found.map_err(|error| self.fail(&part.name, &error.into()))?;
        }
        match self.first_record_since(largest, offsets.clone())? {
            // ruby-kafka rounds the max timestamp of a batch up.
            None if largest > least => self.first_record_since(TimestampMs(largest.0 - 1), offsets),
            found => Ok(found),
        }
    }

    /// The parts of a run, from memory if they were used recently.
    pub async fn index(&self, run: &Run) -> Result<Arc<Vec<Part>>, Error> {
        if let Some(parts) = self.known_index(run) {
            return Ok(parts);
        }
        let parts = Arc::new(self.folder.index(run).await?);
        self.state.lock().indexes.insert(run.name.clone(), (parts.clone(), Instant::now()));
        Ok(parts)
    }

    fn known_index(&self, run: &Run) -> Option<Arc<Vec<Part>>> {
        let mut state = self.state.lock();
        let (parts, used_at) = state.indexes.get_mut(&run.name).filter(|(parts, _)| parts[0].start <= run.start)?;
        *used_at = Instant::now();
        Some(parts.clone())
    }

    fn first_part<T>(
        self: &Arc<Self>,
        offsets: Range<Offset>,
        read: impl Fn(&Part) -> Result<T, Pending>,
    ) -> Result<T, Pending> {
        self.walk(offsets, TimestampMs(i64::MIN), |part| read(part).map(ControlFlow::Break))?.ok_or(Pending)
    }

    /// Visits the parts in a range that may have a timestamp of at least `since`.
    fn walk<T>(
        self: &Arc<Self>,
        offsets: Range<Offset>,
        since: TimestampMs,
        mut visit: impl FnMut(&Part) -> Result<ControlFlow<T>, Pending>,
    ) -> Result<Option<T>, Pending> {
        let (manifest, agreed_end) =
            self.manifest().filter(|(manifest, _)| manifest.start <= offsets.start).ok_or(Pending)?;
        let agreed = offsets.start..offsets.end.min(agreed_end);
        let runs = manifest.runs_in(&agreed).iter().filter(|run| run.may_reach(since));
        for run in runs.map(Some).chain([None]) {
            let index = run.map(|run| self.known_index(run).ok_or_else(|| self.load_index(run))).transpose()?;
            let parts = index.as_deref().unwrap_or(&manifest.tail).iter();
            for part in parts.filter(|part| part.overlaps(&agreed) && part.may_reach(since)) {
                if let ControlFlow::Break(found) = visit(part)? {
                    return Ok(Some(found));
                }
            }
        }
        if agreed.end < offsets.end { Err(Pending) } else { Ok(None) }
    }

    fn load_index(self: &Arc<Self>, run: &Run) -> Pending {
        if self.begin_loading(&run.name) {
            let (log, run) = (self.clone(), run.clone());
            self.load(run.name.clone(), async move { log.index(&run).await.map(drop) });
        }
        Pending
    }

    fn cached(self: &Arc<Self>, part: &Part) -> Result<Arc<CachedPart>, Pending> {
        let cached = self.cache.get(&part.name);
        if cached.is_none() && self.begin_loading(&part.name) {
            let (log, part) = (self.clone(), part.clone());
            self.load(part.name.clone(), async move {
                log.cache.reserve(&part).await;
                log.cache.fill(&log.folder, &part).await
            });
        }
        cached.ok_or(Pending)
    }

    fn begin_loading(&self, name: &str) -> bool {
        self.state.lock().loading.insert(name.to_owned())
    }

    fn load(self: &Arc<Self>, name: String, download: impl Future<Output = Result<(), Error>> + Send + 'static) {
        let _runtime = self.runtime.enter();
        let log = self.clone();
        spawn(async move {
            match download.await {
                Ok(()) => drop(log.state.lock().failure.take_if(|(failed, ..)| covers(&name, failed))),
                Err(error) => {
                    log.fail(&name, &error);
                    sleep(RETRY_PAUSE).await;
                }
            }
            log.state.lock().loading.remove(&name);
            (log.wake_readers)();
        });
    }

    fn fail(&self, name: &str, error: &Error) -> Pending {
        let mut state = self.state.lock();
        state.needs_reload |= matches!(error, Error::Missing(_));
        // A reader waits for the first of the parts that fail, and reads the others ahead.
        if state
            .failure
            .as_ref()
            .is_none_or(|(earlier, _, at)| name <= earlier.as_str() || at.elapsed() > 5 * RETRY_PAUSE)
        {
            state.failure = Some((name.to_owned(), error.to_string(), Instant::now()));
        }
        Pending
    }
}

/// Whether an object has the last offset of another one, which it may have replaced.
fn covers(name: &str, other: &str) -> bool {
    let both = super::folder::offsets_of(name).zip(super::folder::offsets_of(other));
    both.is_none_or(|(one, other)| one.start < other.end && other.end <= one.end)
}

impl std::fmt::Debug for RemoteLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("RemoteLog").field(&self.folder.path()).finish()
    }
}
