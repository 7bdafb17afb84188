//! Decides whether a log ends in a checked segment, and cuts off what a crash has left after its last valid batch.

use super::epochs::end_by_epochs;
use super::scan::CheckedSegment;
use super::tail::{self, Tail};
use super::unsynced::{InvalidBatch, has_records};
use super::{LogCheckpoints, Recovery, set_aside};
use crate::layout::LastStop;
use crate::record::TransactionEnd;
use crate::runtime::logging::{info, warn};
use crate::segment::gaps;
use crate::segment::gaps::Gaps;
use crate::segment::gaps::WIDE_GAP_MIN;
use crate::segment::index::relative;
use crate::segment::scanner::{Scanned, Scanner};
use crate::segment::stored::last_batch;
use crate::segment::{self, Segment};
use crate::types::{Offset, TopicPartition};
use crate::{Error, checkpoint};
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

impl Recovery<'_> {
    /// Whether the log ends in a checked segment. If it does, everything after its end has been cut off.
    pub(super) fn ends_here(
        &self,
        segment: &Segment,
        checked: &CheckedSegment,
        after: &[Arc<Segment>],
    ) -> Result<bool, Error> {
        let (end, offset) = (checked.active.end, checked.active.progress.next_offset);
        let path = segment.path(self.directory.path, segment::LOG);
        let tail = match &checked.fault {
            Some(_) => {
                let file = self.directory.open_log_file(segment.base_offset)?;
                tail::inspect(&file, end, segment.end()).map_err(Error::io("read", &path))?
            }
            None => Tail::Zeros,
        };
        let Some(next) = after.first().map(|next| next.base_offset) else {
            if !matches!(tail, Tail::Damaged { .. }) {
                self.check_complete(segment, end, offset)?;
            }
            match tail {
                // Preallocated space may stay. The next append uses it.
                Tail::Zeros => {}
                Tail::Incomplete if self.is_damaged(segment, checked, after)? => {
                    self.cut_damaged(segment, checked, segment.end(), after)?
                }
                Tail::Incomplete => self.cut_incomplete(segment, end, offset)?,
                Tail::Damaged { end: content_end } => self.cut_damaged(segment, checked, content_end, after)?,
            }
            return Ok(true);
        };
        if tail == Tail::Zeros && next < offset {
            let path = after[0].path(self.directory.path, segment::LOG);
            return Err(Error::Corrupt { path, what: format!("the previous segment ends at offset {offset}") });
        }
        let is_beyond_index =
            relative(segment.base_offset, next.plus(-1)).is_none() || next.0 - offset.0 >= WIDE_GAP_MIN;
        let is_wide_gap = self.rules.is_compacted && is_beyond_index;
        let continues = next == offset
            || (checked.fault.is_none()
                && (next <= self.rules.gaps_below || is_wide_gap || self.is_cleaners_gap(segment, offset..next)?));
        if tail == Tail::Zeros && continues {
            if end < segment.end() {
                // The trim of the closed segment was lost with the machine.
                self.set_length(segment, end)?;
            }
            return Ok(false);
        }
        let content_end = match tail {
            Tail::Zeros => end,
            Tail::Incomplete => segment.end(),
            Tail::Damaged { end } => end,
        };
        self.cut_damaged(segment, checked, content_end, after)?;
        Ok(true)
    }

    /// Whether the cleaner has left a gap, although the checkpoints are older, or lost.
    fn is_cleaners_gap(&self, segment: &Segment, gap: Range<Offset>) -> Result<bool, Error> {
        if self.rules.is_compacted && self.directory.cleaned.is_none() && self.last_stop != LastStop::Lost {
            return Ok(!gaps::lacks_end(self.directory.path, segment.base_offset..gap.end, None)?);
        }
        let listed = Gaps::stored(self.directory.path, Offset::ZERO)?;
        // After an upgrade, the list also covers segments that were not synced.
        let listed = listed.filter(|gaps| self.last_stop != LastStop::Lost || gap.end <= gaps.cleaned);
        Ok(listed.is_some_and(|gaps| gaps.required_end(&gap) <= gap.start))
    }

    /// Whether no crash explains what follows the last valid batch.
    fn is_damaged(&self, segment: &Segment, checked: &CheckedSegment, after: &[Arc<Segment>]) -> Result<bool, Error> {
        let batch = InvalidBatch {
            file: &self.directory.open_log_file(segment.base_offset)?,
            path: &segment.path(self.directory.path, segment::LOG),
            position: checked.active.end,
            offset: checked.active.progress.next_offset,
            is_in_last_segment: after.is_empty(),
            is_compacted: self.rules.is_compacted,
        };
        batch.is_damaged()
    }

    /// Cuts off a batch that was not written completely.
    fn cut_incomplete(&self, segment: &Segment, end: u64, offset: Offset) -> Result<(), Error> {
        let TopicPartition { topic, partition } = self.topic_partition;
        let path = segment.path(self.directory.path, segment::LOG);
        let mut scanner = Scanner::open(&path, offset)?;
        let content_end = tail::content_end(&self.directory.open_log_file(segment.base_offset)?, end, segment.end())
            .map_err(Error::io("read", &path))?;
        scanner.bytes.end = segment.end().min(content_end + tail::PADDING_BYTES_MAX);
        if scanner.find_intact_after(end)?.is_some() {
            // They are inside a value, or follow a batch whose length and contents are both damaged.
            let kept = (end, end_of_last_batch(&path, end..content_end, offset)?.unwrap_or(0).max(content_end));
            set_aside::set_end_aside(&self.directory, segment, kept, offset, &[])?;
            checkpoint::sync_directory(self.directory.disk, self.directory.path)?;
            warn!(%topic, %partition, %offset, "an incomplete batch contains intact ones; see `klamm cluster set-aside`");
        }
        info!(%topic, %partition, %offset, position = end, bytes = content_end - end, "cut off an incomplete batch");
        self.set_length(segment, end)
    }

    /// Sets everything after the last valid batch aside, if a machine failure can explain the damage. Otherwise this is an error.
    fn cut_damaged(
        &self,
        segment: &Segment,
        checked: &CheckedSegment,
        content_end: u64,
        after: &[Arc<Segment>],
    ) -> Result<(), Error> {
        let (position, offset) = (checked.active.end, checked.active.progress.next_offset);
        let gap =
            || after.first().map_or(String::new(), |next| format!("the next segment begins at {}", next.base_offset));
        let what = checked.fault.clone().unwrap_or_else(gap);
        let path = segment.path(self.directory.path, segment::LOG);
        let later =
            Vec::from_iter(after.iter().map(|one| (one.base_offset, one.path(self.directory.path, segment::LOG))));
        let objection = if self.last_stop == LastStop::Killed {
            Some("and no kill explains that")
        } else if Some(offset) < self.checkpoints.backup_end {
            Some("but the backup had these records")
        } else if Some(offset) < self.checkpoints.synced_end {
            Some("but these records were on disk")
        } else if self.are_commits_proof && has_committed_records(&path, position, offset, &later)? {
            Some("but a later commit shows that these records were on disk")
        } else {
            self.is_damaged(segment, checked, after)?.then_some("and no power failure explains that")
        };
        if let Some(objection) = objection {
            return Err(Error::Damaged { path, position, offset, what: format!("{what}, {objection}") });
        }
        let intact_end = end_of_last_batch(&path, position..content_end, offset)?;
        let end = intact_end.unwrap_or(0).max(content_end);
        let kept_in = if intact_end.is_some() || last_batch(&later)?.is_some() {
            set_aside::set_records_aside(
                &self.directory,
                self.topic_partition,
                (segment, position..end),
                offset,
                after,
            )?
        } else {
            set_aside::set_end_aside(&self.directory, segment, (position, end), offset, after)?;
            self.directory.path.to_owned()
        };
        self.set_length(segment, position)?;
        // Sync the renames: if the old segments came back after new appends, nothing would show which records are valid.
        checkpoint::sync_directory(self.directory.disk, self.directory.path)?;
        let TopicPartition { topic, partition } = self.topic_partition;
        let (bytes, segments) = (end - position + after.iter().map(|one| one.end()).sum::<u64>(), after.len());
        let high_watermark = self.checkpoints.high_watermark.unwrap_or(offset).max(offset);
        warn!(
            %topic, %partition, %offset, %high_watermark, position, bytes, segments, path = %kept_in.display(), error = what,
            "log truncated after a machine failure; records from this offset on are lost. `klamm cluster set-aside` lists the rest"
        );
        Ok(())
    }

    /// Fails if a log that ends at `position` of `segment` lacks records that certainly existed.
    pub(super) fn check_complete(&self, segment: &Segment, position: u64, log_end: Offset) -> Result<(), Error> {
        let LogCheckpoints { recovery_point, log_start, high_watermark, backup_end, synced_end, .. } = self.checkpoints;
        let (known, why) = match self.last_stop {
            LastStop::Killed => {
                let known = [recovery_point, log_start, high_watermark].into_iter().flatten().max();
                (known, "were written")
            }
            LastStop::Clean => (recovery_point.or(log_start.max(high_watermark)), "were on disk"),
            LastStop::Lost => (recovery_point, "were on disk"),
        };
        // A directory without leader epochs may have been created in the place of one that was set aside.
        let synced_end = synced_end.filter(|end| log_end < *end && end_by_epochs(self.directory.path).is_some());
        match known.max(backup_end).max(synced_end).filter(|known| log_end < *known) {
            None => Ok(()),
            Some(known) => {
                let path = segment.path(self.directory.path, segment::LOG);
                let what = format!("the log ends here, but records up to offset {known} {why}");
                Err(Error::Damaged { path, position, offset: log_end, what })
            }
        }
    }

    fn set_length(&self, segment: &Segment, length: u64) -> Result<(), Error> {
        let path = segment.path(self.directory.path, segment::LOG);
        let file = self.directory.disk.open(&path).map_err(Error::io("open", &path))?;
        let cut = self.directory.disk.set_length(&file, length);
        // Sync the cut: old bytes must not come back among new batches. The checksum would not detect that in the leader epoch.
        cut.and_then(|()| self.directory.disk.sync_data(&file)).map_err(Error::io("cut", &path))?;
        segment.set_end(length);
        Ok(())
    }
}

/// Whether the invalid batch at `position`, or a batch after it, is of a transaction whose commit marker follows.
fn has_committed_records(
    path: &Path,
    position: u64,
    offset: Offset,
    later: &[(Offset, PathBuf)],
) -> Result<bool, Error> {
    let mut scanner = Scanner::open(path, offset)?;
    // If the header's second sector is missing, its producer id reads as 0.
    let header = if has_records(&mut scanner, position)? { scanner.header_at(position)? } else { None };
    let damaged = header.filter(|one| one.attributes.is_transactional() && !one.attributes.is_control());
    let mut open = BTreeSet::from_iter(damaged.map(|batch| batch.producer_id));
    scanner.bytes.start = position;
    for scanner in [Ok(scanner)].into_iter().chain(later.iter().map(|(base, path)| Scanner::open(path, *base))) {
        let mut scanner = scanner?;
        while let Some(scanned) = scanner.next()? {
            let Scanned::Batch(place, batch) = scanned else { continue };
            if batch.attributes.is_control() {
                if open.remove(&batch.producer_id)
                    && scanner.read_marker(place)?.is_some_and(|marker| marker.end == TransactionEnd::Commit)
                {
                    return Ok(true);
                }
            } else if batch.attributes.is_transactional() {
                open.insert(batch.producer_id);
            }
        }
    }
    Ok(false)
}

/// The end of the last intact batch that begins in `damaged`. It can lie beyond, because its last bytes are usually zeros.
fn end_of_last_batch(path: &Path, damaged: Range<u64>, offset: Offset) -> Result<Option<u64>, Error> {
    let (mut scanner, mut end) = (Scanner::open(path, offset)?, None);
    scanner.bytes.start = damaged.start;
    while scanner.bytes.start < damaged.end
        && let Some(scanned) = scanner.next()?
    {
        if let Scanned::Batch(bytes, _) = scanned {
            end = Some(bytes.end);
        }
    }
    Ok(end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{BatchBuilder, EndMarker};
    use crate::tests::NOW;
    use crate::types::{ProducerEpoch, ProducerId, Sequence};

    #[test]
    fn a_commit_proves_only_a_torn_batch_of_its_own_producer() {
        let (producer_id, producer_epoch) = (ProducerId(0), ProducerEpoch(0));
        let end = TransactionEnd::Commit;
        let mut marker = EndMarker { producer_id, producer_epoch, end, coordinator_epoch: 0, needs_new_epoch: false }
            .build(NOW)
            .to_vec();
        marker[7] = 1;
        for (writer, kept_bytes) in [0, 1].into_iter().flat_map(|writer| (0..200).map(move |kept| (writer, kept))) {
            let mut batch = BatchBuilder::new(Offset::ZERO)
                .producer(ProducerId(writer), producer_epoch, Sequence(0))
                .transactional();
            let mut torn = batch.append(NOW, None, Some(&[b'v'; 300]), &[]).build().to_vec();
            torn[kept_bytes..].fill(0);
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, [&torn[..], &marker].concat()).unwrap();
            let is_proven = has_committed_records(file.path(), 0, Offset::ZERO, &[]).unwrap();
            assert_eq!(is_proven, writer == 0 && kept_bytes > crate::record::HEADER_BYTES, "{writer}, {kept_bytes}");
        }
    }
}
