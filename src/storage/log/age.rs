//! How old the segments of a log are. Retention, searches by time, the cleaner and tiering ask here.
//!
//! Invariants:
//! * a segment is deleted by age only after its batches have confirmed that age. A time index is no evidence: it may be damaged;
//! * everything else uses a time index only if it was built from [dated](crate::record::BatchView::dated) batches. Earlier releases indexed
//!   the headers as they were, so their segments are read first;
//! * the file `klamm.dated` only saves work. It has the offset from which on all time indexes were built from dated batches. If it is
//!   missing or damaged, more segments are read.

use crate::log::Log;
use crate::log::segment_limits::milliseconds;
use crate::runtime::logging::debug;
use crate::segment::age::Inherited;
use crate::segment::{self, Segment};
use crate::types::{Offset, TimestampMs, TopicPartition};
use crate::{Error, checkpoint};
use parking_lot::Mutex;
use std::fs::File;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

pub(crate) const FILE_NAME: &str = "klamm.dated";
/// A smaller log gets no file: reading it once after each start costs little.
const SAVED_BYTES_MIN: u64 = 16 << 20;

/// The offset in `klamm.dated`, once the file was read.
#[derive(Debug, Default)]
pub(super) struct DatedFrom(Mutex<Option<Offset>>);

impl Log {
    /// The largest timestamp of a segment, and the last offset of its batch. Blocks on the disk, but only in the first call.
    pub(crate) fn largest_of(&self, segment: &Segment) -> Result<(TimestampMs, Offset), Error> {
        if !segment.age.is_confirmed() && segment.base_offset < self.dated_from() {
            self.confirm_age(segment)?;
        }
        self.largest_known(segment)
    }

    /// The time from which retention counts. It is only an estimate until [`confirm_age`](Log::confirm_age) was called.
    pub(super) fn retention_time(&self, segment: &Segment) -> Result<TimestampMs, Error> {
        let newest = self.largest_known(segment)?.0;
        if newest >= TimestampMs(0) && segment.age.known().is_none_or(|known| !known.is_damaged) {
            return Ok(newest);
        }
        Ok(newest.max(self.modified_time(segment)?))
    }

    /// When the log file of a segment was last written.
    pub(super) fn modified_time(&self, segment: &Segment) -> Result<TimestampMs, Error> {
        if !self.has_files() {
            return Ok(self.clock.now());
        }
        let path = segment.path(&self.directory(), segment::LOG);
        let modified = path.metadata().and_then(|found| found.modified()).map_err(Error::io("inspect", &path))?;
        Ok(timestamp(modified))
    }

    /// Reads the batches that the segment had when the log was opened, unless that was done. Never call this under the append lock.
    pub(super) fn confirm_age(&self, segment: &Segment) -> Result<(), Error> {
        segment.age.confirm(|| {
            let path = segment.path(&self.directory(), segment::LOG);
            let file = {
                let _names = segment.index().read();
                segment.own_file().map_or_else(|| File::open(&path).map(Into::into), Ok)
            };
            let file: Arc<File> = file.map_err(Error::io("open", &path))?;
            let end = segment.age.inherited_bytes().min(segment.end());
            let is_unchecked = segment.base_offset < self.dated_from();
            let modified = file.metadata().and_then(|found| found.modified()).map_err(Error::io("inspect", &path))?;
            Ok(Inherited::read(&file, segment.base_offset, end, is_unchecked.then(|| timestamp(modified))))
        })
    }

    /// Updates `klamm.dated`, so that searches after the next start need not read the segments that are known to be indexed correctly.
    pub(super) fn save_dated_from(&self) {
        if self.size_bytes() < SAVED_BYTES_MIN {
            return;
        }
        let saved = self.dated_from();
        let segments = self.segments.load_full();
        let correct =
            segments.iter().rev().take_while(|one| one.base_offset >= saved || one.age.was_indexed_correctly());
        let Some(from) = correct.last().map(|oldest| oldest.base_offset).filter(|from| *from < saved) else { return };
        let path = self.directory().join(FILE_NAME);
        match checkpoint::replace_unsynced(&self.shared.disk, &path, encode(from).as_bytes()) {
            Ok(()) => *self.dated_from.0.lock() = Some(from),
            Err(error) => {
                let TopicPartition { topic, partition } = &self.topic_partition;
                debug!(%topic, %partition, %error, "could not record which time indexes are correct");
            }
        }
    }

    /// The largest timestamp by the batches as far as they are known, and otherwise by the time index.
    fn largest_known(&self, segment: &Segment) -> Result<(TimestampMs, Offset), Error> {
        let inherited = segment.age.known();
        if let Some(known) =
            inherited.filter(|known| !known.is_damaged && segment.end() <= segment.age.inherited_bytes())
        {
            return Ok(known.largest);
        }
        // In this order: once the segment is closed, its index files may replace the value in memory.
        let indexed = segment.largest(&self.directory())?;
        let own = segment.age.at_close().unwrap_or(indexed);
        Ok(inherited.map(|known| known.largest).filter(|largest| largest.0 >= own.0).unwrap_or(own))
    }

    fn dated_from(&self) -> Offset {
        let known = *self.dated_from.0.lock();
        known.unwrap_or_else(|| {
            let contents = checkpoint::read_or_empty(&self.directory().join(FILE_NAME)).unwrap_or_default();
            *self.dated_from.0.lock().get_or_insert(decode(&contents).unwrap_or(Offset(i64::MAX)))
        })
    }
}

fn timestamp(time: SystemTime) -> TimestampMs {
    TimestampMs(milliseconds(time.duration_since(UNIX_EPOCH).unwrap_or_default()))
}

fn encode(from: Offset) -> String {
    format!("{from} {:08x}\n", crc32c::crc32c(from.to_string().as_bytes()))
}

fn decode(contents: &[u8]) -> Option<Offset> {
    let text = str::from_utf8(contents).ok()?;
    let from = Offset(text.split_once(' ')?.0.parse().ok()?);
    (encode(from) == text).then_some(from)
}
