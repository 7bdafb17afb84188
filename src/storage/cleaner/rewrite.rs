//! Rewrites segments without the records that later ones have replaced.
//!
//! Invariants: batches that lose nothing are copied byte for byte, unless they get a delete horizon. A new file gets its final name
//! only when all of it is on disk.
//!
//! If memory allows, the first pass marks the offsets that stay. The second pass skips unmarked batches, but keeps the
//! header of each producer's last batch. Before skipping to a position from the index, it checks that position against
//! the log. If the cleaner finds a wrong checksum, the round ends.

use super::aborted_records::AbortedRecords;
use super::batch_reader::{BatchReader, unreadable};
use super::keys::{Keys, Seen};
use super::swap::{self, CleanedSegment};
use super::throttle::Throttle;
use crate::log::Log;
use crate::record::{BatchInfo, BatchView, Compacted, Malformed, RecordAction, compact, emptied};
use crate::segment::gaps::Gaps;
use crate::segment::index::{Index, IndexProgress};
use crate::segment::{self, Segment};
use crate::types::{Offset, ProducerId, TimestampMs};
use crate::{Error, system};
use std::collections::{BTreeSet, HashSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

/// The number of bytes in one write.
const BLOCK_BYTES: usize = 256 << 10;

/// The last offset of each producer's last batch.
pub(super) type LastBatches = BTreeSet<Offset>;

/// Which records a round keeps.
#[derive(Debug)]
pub(super) struct CleaningRules {
    pub(super) keys: Keys,
    pub(super) aborted: AbortedRecords,
    pub(super) producers: LastBatches,
    /// The end of the last segment that may be cleaned.
    pub(super) end: Offset,
    pub(super) now: TimestampMs,
    /// The delete horizon of tombstones that are cleaned for the first time.
    pub(super) delete_horizon: TimestampMs,
    /// A replica still has to copy the tombstones and markers from this offset on.
    pub(super) tombstones_kept_from: Offset,
}

impl CleaningRules {
    /// Removes the obsolete records of a batch.
    fn compact(&self, batch: &BatchView<'_>, scratch: &mut Scratch) -> Result<Compacted, Malformed> {
        let info = batch.info();
        if info.base_offset >= self.keys.end() {
            return Ok(Compacted::Whole);
        }
        let is_expired = info.attributes.has_delete_horizon() && info.base_timestamp <= self.now;
        let loses_tombstones = is_expired && info.next_offset() <= self.tombstones_kept_from;
        if info.attributes.is_control() {
            // A transaction with remaining records keeps its marker, for `read_committed` consumers.
            return match scratch.in_transaction.remove(&info.producer_id) {
                true => Ok(Compacted::Whole),
                // A copied marker can have expired before its first round here.
                false if is_expired && self.aborted.end_at(info) => Ok(Compacted::Whole),
                false if loses_tombstones || info.record_count == 0 => Ok(Compacted::Nothing),
                false => compact(batch, Some(self.delete_horizon), &[RecordAction::RetainTombstone]),
            };
        }
        if self.aborted.contain(info) {
            return Ok(Compacted::Nothing);
        }
        let action = |record: &Seen| match record.offset >= self.keys.end() || record.is_newest {
            true if record.has_value => RecordAction::Retain,
            true if !loses_tombstones || record.offset >= self.keys.end() => RecordAction::RetainTombstone,
            _ => RecordAction::Remove,
        };
        let Scratch { records, actions, in_transaction, .. } = scratch;
        self.keys.look(batch, records)?;
        actions.clear();
        actions.extend(records.iter().map(action));
        if info.attributes.is_transactional() && actions.iter().any(|action| *action != RecordAction::Remove) {
            in_transaction.insert(info.producer_id);
        }
        // Tombstones beyond the end of this round are not cleaned yet.
        let delete_horizon = (info.next_offset() <= self.keys.end()).then_some(self.delete_horizon);
        compact(batch, delete_horizon, actions)
    }

    /// Whether at least the header of a batch must stay.
    fn must_keep_header(&self, batch: &BatchInfo) -> bool {
        batch.next_offset() == self.end || self.producers.contains(&batch.last_offset())
    }

    /// The first offset from `offset` on whose batch may have to stay. Batches before it need not be read.
    fn next_relevant(&self, offset: Offset) -> Offset {
        let newest = self.keys.next_newest(offset);
        self.producers.range(offset..newest).next().copied().unwrap_or(newest)
    }
}

/// State that a round carries from batch to batch.
pub(super) struct Scratch {
    /// Buffer for the records of one batch.
    records: Vec<Seen>,
    /// Buffer for the decisions about them.
    actions: Vec<RecordAction>,
    /// Producers whose current transaction keeps some records, or the header of a batch.
    in_transaction: HashSet<ProducerId>,
    /// The base offset of the segment after the current group.
    pub(super) group_end: Offset,
    /// Those of the old segments and of the new ones.
    gaps: Gaps,
    new_gaps: Vec<Range<Offset>>,
}

impl Scratch {
    pub(super) fn new(gaps: Gaps) -> Scratch {
        Scratch {
            records: Vec::new(),
            actions: Vec::new(),
            in_transaction: HashSet::new(),
            group_end: Offset::ZERO,
            gaps,
            new_gaps: Vec::new(),
        }
    }

    /// The gaps after the round.
    pub(super) fn into_gaps(self) -> Gaps {
        let later = self.gaps.allowed.iter().map(|gap| gap.start.max(self.group_end)..gap.end);
        let allowed = self.new_gaps.into_iter().chain(later).filter(|gap| !gap.is_empty()).collect();
        Gaps { allowed, ..self.gaps }
    }
}

/// A new segment while it is written.
#[derive(Debug)]
struct Output<'a> {
    log: &'a Log,
    path: PathBuf,
    file: File,
    block: Vec<u8>,
    written: u64,
    base_offset: Offset,
    index: Index,
    progress: IndexProgress,
    /// The contents differ from those of the old segments.
    is_changed: bool,
}

impl Log {
    /// Rewrites a group of segments as one segment, and replaces them by it. Returns its size.
    pub(super) fn rewrite(
        &self,
        group: &[Arc<Segment>],
        rules: &CleaningRules,
        scratch: &mut Scratch,
        throttle: &mut Throttle,
    ) -> Result<u64, Error> {
        let written = self.write_cleaned(group, rules, scratch, throttle);
        let replaced = written.and_then(|output| {
            let gap = output.progress.next_offset..scratch.group_end;
            scratch.new_gaps.push(gap.clone());
            if scratch.gaps.required_end(&gap) > gap.start {
                scratch.gaps.allowed.push(gap);
                scratch.gaps.write(&self.shared.disk, &self.directory())?;
            }
            if output.is_changed {
                self.erase_from_journal(scratch.group_end);
            }
            if output.is_changed || group.len() > 1 {
                self.replace(group, output.into_segment())
            } else {
                let bytes = output.end();
                swap::remove_cleaned(self, group[0].base_offset)?;
                Ok(bytes)
            }
        });
        if replaced.is_err() && !self.is_offline() {
            // Free the space now; otherwise the next start does it.
            let _ = swap::remove_cleaned(self, group[0].base_offset);
        }
        replaced
    }

    fn write_cleaned(
        &self,
        group: &[Arc<Segment>],
        rules: &CleaningRules,
        scratch: &mut Scratch,
        throttle: &mut Throttle,
    ) -> Result<Output<'_>, Error> {
        let bytes = group.iter().map(|segment| segment.end()).sum();
        let mut output = Output::create(self, group[0].base_offset, bytes)?;
        for (at, segment) in group.iter().enumerate() {
            let mut source = BatchReader::open(self, segment)?;
            let index = segment.read_index_files(&self.directory())?;
            let (mut offset, mut relevant) = (segment.base_offset, segment.base_offset);
            loop {
                if offset >= relevant {
                    relevant = rules.next_relevant(offset);
                    output.is_changed |= relevant > offset && source.skip_to(relevant, &index);
                }
                let Some(batch) = source.next()? else { break };
                throttle.spend(self, 2 * batch.bytes().len())?;
                let info = batch.info();
                offset = info.next_offset();
                match rules.compact(&batch, scratch).map_err(|error| unreadable(self, segment, info, &error))? {
                    Compacted::Whole => output.put(batch.bytes(), &batch.dated())?,
                    Compacted::Part(bytes, info) => {
                        output.is_changed = true;
                        output.put(&bytes, &info)?;
                    }
                    Compacted::Nothing if rules.must_keep_header(info) => {
                        // Without its marker, other brokers would take this header for the start of an open transaction.
                        if info.attributes.is_transactional() && !info.attributes.is_control() {
                            scratch.in_transaction.insert(info.producer_id);
                        }
                        let (bytes, empty) = emptied(&batch.dated());
                        output.is_changed |= empty != *info;
                        output.put(&bytes, &empty)?;
                    }
                    Compacted::Nothing => output.is_changed = true,
                }
            }
            let end = group.get(at + 1).map_or(scratch.group_end, |next| next.base_offset);
            if offset < scratch.gaps.required_end(&(segment.base_offset..end)) {
                let what = format!("the records from offset {offset} on are missing");
                return Err(Error::Corrupt { path: segment.path(&self.directory(), segment::LOG), what });
            }
        }
        output.finish()?;
        // Retention uses the file's time for segments without timestamps (`LogSegment.lastModified`).
        let newest = group[group.len() - 1].path(&self.directory(), segment::LOG);
        let modified =
            newest.metadata().and_then(|found| found.modified()).and_then(|time| output.file.set_modified(time));
        modified.map_err(Error::io("inspect", &newest))?;
        Ok(output)
    }
}

impl<'a> Output<'a> {
    fn create(log: &'a Log, base_offset: Offset, bytes: u64) -> Result<Output<'a>, Error> {
        let path = swap::cleaned_path(log, base_offset, segment::LOG);
        // Internal topics may use the reserve, because compaction frees space in the end. For other topics a full reserve only delays
        // the cleaning: no records are rejected because of it.
        if !log.topic_partition.topic.is_internal() && log.shared.disk_reserve.free_bytes() < bytes {
            let source =
                io::Error::new(io::ErrorKind::StorageFull, format!("{bytes} bytes must be free beyond the reserve"));
            return Err(Error::io("write", &path)(source));
        }
        let file = log.shared.disk.create(&path).map_err(Error::io("create", &path))?;
        let (index, progress) = (Index::default(), IndexProgress::new(base_offset));
        Ok(Output { log, path, file, block: Vec::new(), written: 0, base_offset, index, progress, is_changed: false })
    }

    /// The size so far.
    fn end(&self) -> u64 {
        self.written + self.block.len() as u64
    }

    fn put(&mut self, bytes: &[u8], info: &BatchInfo) -> Result<(), Error> {
        if self.progress.observe(info, self.log.config().index_interval_bytes) {
            self.index.push(self.base_offset, info.last_offset(), self.end(), self.progress.largest);
        }
        self.block.extend_from_slice(bytes);
        if self.block.len() >= BLOCK_BYTES { self.write() } else { Ok(()) }
    }

    fn write(&mut self) -> Result<(), Error> {
        let written = self.log.shared.disk.write_at(&self.file, &self.block, self.written);
        written.map_err(Error::io("write", &self.path))?;
        // The final sync would otherwise write the whole segment at once, while producers wait for theirs.
        system::write_back(&self.file, self.written, self.block.len() as u64);
        self.written += self.block.len() as u64;
        self.block.clear();
        Ok(())
    }

    /// Writes the rest and the indexes, and syncs them. The file names are not synced.
    fn finish(&mut self) -> Result<(), Error> {
        self.write()?;
        self.index.push_time(self.base_offset, self.progress.largest);
        let disk = &self.log.shared.disk;
        disk.sync_data(&self.file).map_err(Error::io("sync", &self.path))?;
        let path = |ending| swap::cleaned_path(self.log, self.base_offset, ending);
        self.index.write_synced(disk, &path(segment::INDEX), &path(segment::TIME_INDEX))
    }

    fn into_segment(self) -> CleanedSegment {
        CleanedSegment { base_offset: self.base_offset, bytes: self.end(), progress: self.progress }
    }
}
