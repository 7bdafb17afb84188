//! How old the segments of a log are. Retention, searches by time, the cleaner and tiering ask here.
//!
//! Invariants:
//! * a segment is deleted by age only after its batches have confirmed that age. A time index is no evidence: it may be damaged;
//! * everything else uses a time index only if it was built from [dated](crate::record::BatchView::dated) batches. That is unknown for the
//!   segments of an [imported](crate::import) log, so they are read first. `klamm.undated` lists them until they have proved correct.

use crate::Error;
use crate::log::Log;
use crate::log::segment_limits::milliseconds;
use crate::segment::age::Inherited;
use crate::segment::{self, Segment};
use crate::types::{Offset, TimestampMs};
use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

/// The [undated end](Log::undated_end) of a log if none of its time indexes is known to be correct.
pub(crate) const ALL_UNDATED: Offset = Offset(1 << 62);

impl Log {
    /// The largest timestamp of a segment, and the last offset of its batch. Blocks on the disk, but only in the first call.
    pub(crate) fn largest_of(&self, segment: &Segment) -> Result<(TimestampMs, Offset), Error> {
        if !segment.age.is_confirmed() && self.is_undated(segment) {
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
            let is_unchecked = self.is_undated(segment);
            let modified = file.metadata().and_then(|found| found.modified()).map_err(Error::io("inspect", &path))?;
            Ok(Inherited::read(&file, segment.base_offset, end, is_unchecked.then(|| timestamp(modified))))
        })
    }

    /// The segments that begin below this offset may have wrong time indexes; `None` if there are none.
    pub(crate) fn undated_end(&self) -> Option<Offset> {
        let segments = self.segments.load();
        let undated = segments.iter().take_while(|segment| self.is_undated(segment));
        undated.filter(|segment| !segment.age.was_indexed_correctly()).last().map(|last| last.base_offset.plus(1))
    }

    /// To be called when the log opens.
    pub(crate) fn set_undated_end(&self, end: Offset) {
        self.undated_end.store(end.0, Ordering::Relaxed);
    }

    fn is_undated(&self, segment: &Segment) -> bool {
        segment.base_offset.0 < self.undated_end.load(Ordering::Relaxed)
    }

    /// The largest timestamp by the batches as far as they are known, and otherwise by the time index.
    pub(super) fn largest_known(&self, segment: &Segment) -> Result<(TimestampMs, Offset), Error> {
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
}

fn timestamp(time: SystemTime) -> TimestampMs {
    TimestampMs(milliseconds(time.duration_since(UNIX_EPOCH).unwrap_or_default()))
}
