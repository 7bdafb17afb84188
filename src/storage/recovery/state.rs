//! Restores the producers at a position of the log, usually from their files.
//!
//! Batch headers are read only where a file is missing or damaged, and for the last bytes before the position: a snapshot has only the last
//! batch of each producer.

use super::directory::Directory;
use crate::log::segment_list::index_of;
use crate::producer::producers::Producers;
use crate::producer::snapshot;
use crate::record::{BatchInfo, BatchView, EndMarker};
use crate::runtime::logging::warn;
use crate::segment::headers::Headers;
use crate::segment::index::Index;
use crate::segment::scanner::{Scanned, Scanner};
use crate::segment::{self, Segment};
use crate::system::FileExt;
use crate::types::Offset;
use crate::{Error, checkpoint};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

/// The number of bytes that are searched for batches that producers may send again: enough for the last five batches of three producers,
/// all of the largest size.
const DUPLICATES_BYTES: u64 = 16 << 20;
/// The search begins with these, and takes four times as many while a producer lacks batches.
const FIRST_DUPLICATES_BYTES: u64 = DUPLICATES_BYTES >> 8;

/// The part of a log below a position.
pub(super) struct LogPart<'a> {
    pub(super) directory: &'a Directory<'a>,
    pub(super) segments: &'a [Arc<Segment>],
    /// The index of the last segment, up to the position.
    pub(super) index: &'a Index,
    /// The position in the last segment.
    pub(super) position: u64,
    /// The offset at the position.
    pub(super) end: Offset,
}

/// Where a batch is stored.
#[derive(Clone, Copy)]
pub(super) struct BatchPlace<'a> {
    pub(super) file: &'a File,
    pub(super) path: &'a Path,
    pub(super) position: u64,
}

impl BatchPlace<'_> {
    /// The bytes of the batch with this header.
    pub(super) fn read(self, batch: &BatchInfo) -> Result<Vec<u8>, Error> {
        let mut bytes = vec![0; batch.size_bytes as usize];
        self.file.read_exact_at(&mut bytes, self.position).map_err(Error::io("read", self.path))?;
        Ok(bytes)
    }
}

/// Takes the coordinator epoch from a replayed control batch, whose header lacks it. A damaged epoch could fence all coordinators, so it
/// is ignored.
pub(super) fn restore_coordinator_epoch(producers: &mut Producers, bytes: &[u8]) {
    if let Ok(batch) = BatchView::parse(bytes)
        && batch.verify_crc()
        && let Ok(Some(marker)) = EndMarker::read(&batch)
    {
        producers.record_coordinator_epoch(&marker);
    }
}

impl LogPart<'_> {
    /// Restores the producers, with the batches that they may send again.
    pub(super) fn producers(&self, snapshots: &BTreeSet<Offset>) -> Result<Producers, Error> {
        let mut producers = self.producers_at(self.end, snapshots)?;
        let (mut bytes, oldest) = (FIRST_DUPLICATES_BYTES, self.oldest_searched());
        while !producers.entries.is_empty() {
            producers.add_earlier_batches(&self.latest_producers(bytes));
            if bytes >= self.pieces().map(|(_, end)| end).sum::<u64>().min(DUPLICATES_BYTES)
                || !producers.lack_earlier_batches(oldest)
            {
                break;
            }
            bytes *= 4;
        }
        Ok(producers)
    }

    /// The producers below `end`, from the newest snapshot and the batches after it. Snapshots below the first segment are ignored: the
    /// markers that ended their transactions may be deleted.
    pub(super) fn producers_at(&self, end: Offset, snapshots: &BTreeSet<Offset>) -> Result<Producers, Error> {
        let mut from = self.segments[0].base_offset;
        let mut producers = Producers::default();
        for snapshot in snapshots.range(from..=end).rev() {
            let path = segment::file_path(self.directory.path, *snapshot, segment::SNAPSHOT);
            match snapshot::read(&path) {
                Ok(found) => {
                    (from, producers) = (*snapshot, found);
                    break;
                }
                Err(error) => {
                    warn!(path = %path.display(), %error, "ignoring a damaged producer snapshot");
                    if !matches!(error, Error::Io { .. }) {
                        checkpoint::remove(self.directory.disk, &path)?;
                    }
                }
            }
        }
        let (mut last_markers, mut has_transactions) = (BTreeMap::new(), false);
        self.read_headers(from..end, |batch, place| {
            producers.replay(batch);
            has_transactions |= batch.attributes.is_transactional() || batch.attributes.is_control();
            if batch.attributes.is_control() {
                last_markers.insert(batch.producer_id, (*batch, place.position));
            }
            Ok(())
        })?;
        // A damaged marker would leave its transaction open, and the coordinator would abort it.
        if has_transactions || producers.open_transactions().next().is_some() {
            self.check_batches(from..end)?;
        }
        for (batch, position) in last_markers.into_values() {
            let segment = &self.segments[index_of(self.segments, batch.base_offset)];
            let file = self.directory.open_log_file(segment.base_offset)?;
            let path = segment.path(self.directory.path, segment::LOG);
            restore_coordinator_epoch(&mut producers, &BatchPlace { file: &file, path: &path, position }.read(&batch)?);
        }
        Ok(producers)
    }

    /// The segments, each with the end of its part.
    fn pieces(&self) -> impl DoubleEndedIterator<Item = (&Segment, u64)> {
        let last = self.segments.len() - 1;
        let end = move |place, segment: &Segment| if place == last { self.position } else { segment.end() };
        self.segments.iter().enumerate().map(move |(place, segment)| (&**segment, end(place, segment)))
    }

    /// Calls `on_batch` for the headers of the batches that begin at these offsets.
    pub(super) fn read_headers(
        &self,
        offsets: Range<Offset>,
        mut on_batch: impl FnMut(&BatchInfo, BatchPlace<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if offsets.is_empty() {
            return Ok(());
        }
        let pieces = self.pieces().skip(index_of(self.segments, offsets.start));
        for (segment, end) in pieces.take_while(|(segment, _)| segment.base_offset < offsets.end) {
            let file = self.directory.open_log_file(segment.base_offset)?;
            let path = segment.path(self.directory.path, segment::LOG);
            let mut headers = Headers::new(&file, None, 0, end);
            while let Some((position, batch)) = headers.next().map_err(|fault| fault.at(&path))? {
                if batch.base_offset >= offsets.end {
                    break;
                }
                if batch.base_offset >= offsets.start {
                    on_batch(&batch, BatchPlace { file: &file, path: &path, position })?;
                }
            }
        }
        Ok(())
    }

    /// Fails if a batch is damaged or missing from these offsets to the end of their last segment.
    pub(super) fn check_batches(&self, offsets: Range<Offset>) -> Result<(), Error> {
        if offsets.is_empty() {
            return Ok(());
        }
        let pieces = self.pieces().enumerate().skip(index_of(self.segments, offsets.start));
        for (place, (segment, end)) in pieces.take_while(|(_, (segment, _))| segment.base_offset < offsets.end) {
            let path = segment.path(self.directory.path, segment::LOG);
            let mut scanner = Scanner::open(&path, segment.base_offset)?;
            scanner.bytes.end = end;
            scanner.end_offset = Some(self.segments.get(place + 1).map_or(self.end, |next| next.base_offset));
            scanner.allow_gap_at_end(self.directory.path, self.directory.cleaned)?;
            while let Some(scanned) = scanner.next()? {
                if let Scanned::Damage(span) = scanned
                    && span.offsets.end > offsets.start
                {
                    let what = format!(
                        "the batch at position {} is damaged or missing, so the aborted transactions are unknown",
                        span.bytes.start
                    );
                    return Err(Error::Corrupt { path, what });
                }
            }
        }
        Ok(())
    }

    /// No batch below this offset is among the last [`DUPLICATES_BYTES`].
    fn oldest_searched(&self) -> Offset {
        let start = self.position.checked_sub(DUPLICATES_BYTES);
        let entry = start.and_then(|start| self.index.offsets.iter().rfind(|entry| u64::from(entry.position) <= start));
        entry.map_or(Offset::ZERO, |entry| {
            self.segments[self.segments.len() - 1].base_offset.plus(entry.relative.into())
        })
    }

    /// The producers according to the last batches. A snapshot lacks their earlier batches, which may arrive again if the response was
    /// lost. Read errors are ignored here: all batches that must be readable were read before.
    fn latest_producers(&self, bytes_max: u64) -> Producers {
        let (mut pieces, mut bytes) = (Vec::new(), 0);
        for (segment, end) in self.pieces().rev() {
            let start = end.saturating_sub(bytes_max - bytes);
            pieces.push((segment, start, end));
            bytes += end - start;
            if bytes >= bytes_max {
                break;
            }
        }
        let mut producers = Producers::default();
        for (segment, start, end) in pieces.into_iter().rev() {
            let _ = self.replay(segment, start, end, &mut producers);
        }
        producers
    }

    /// Applies the batches of a segment that end after `start` and before `end`.
    fn replay(&self, segment: &Segment, start: u64, end: u64, producers: &mut Producers) -> Result<(), Error> {
        let file = self.directory.open_log_file(segment.base_offset)?;
        let is_last = segment.base_offset == self.segments[self.segments.len() - 1].base_offset;
        let start = match start {
            0 => 0,
            _ if is_last => self.index.position_before(start),
            _ => {
                segment.load_index(&file, self.directory.path, self.directory.interval_bytes)?.0.position_before(start)
            }
        };
        let mut headers = Headers::new(&file, None, start, end);
        while let Some((_, batch)) = headers.next().map_err(|fault| fault.at(self.directory.path))? {
            producers.replay(&batch);
        }
        Ok(())
    }
}
