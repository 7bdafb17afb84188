//! The records of the simulated topic, and how to read them from a replica or from its files.

use super::bucket;
use super::disk::SimulatedDisk;
use crate::partition::Partition;
use crate::record::BatchView;
use crate::types::Offset;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) key: u8,
    /// Identifies the record. `None` is a tombstone.
    pub(super) value: Option<i64>,
}

pub(super) type Records = BTreeMap<Offset, Record>;

/// The records of a replica from its log start on, committed or not. The offloaded ones come from the bucket.
pub(super) fn in_replica(partition: &Partition) -> Records {
    let start = partition.log_start();
    let mut next = partition.local_start();
    let mut records = if start < next { in_bucket(next) } else { Records::new() };
    while let Some(end) = parse(&partition.stored_batches(next), &mut records) {
        next = end;
    }
    records.split_off(&start)
}

/// The log start of a replica, or the end of the offloaded records that a later leader has removed from the bucket.
pub(super) fn start_of(partition: &Partition) -> Offset {
    let start = partition.log_start();
    let manifest = (start < partition.local_start()).then(bucket::manifest).flatten();
    manifest.map_or(start, |manifest| manifest.start.clamp(start, partition.local_start()))
}

/// The records in the folder of a replica, up to the first place at which a power failure has removed some.
pub(super) fn on_disk(folder: &Path, disk: &SimulatedDisk) -> Records {
    let files = std::fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    let base_offset = |path: &Path| path.file_name()?.to_str()?.strip_suffix(".log")?.parse().ok().map(Offset);
    let segments: BTreeMap<Offset, PathBuf> = files.filter_map(|path| Some((base_offset(&path)?, path))).collect();
    let offloaded_end = segments.keys().next().filter(|_| folder.join("klamm.tiered").exists());
    let mut records = offloaded_end.copied().map(in_bucket).unwrap_or_default();
    let mut torn_at = None;
    for (base, path) in segments {
        if torn_at.is_some_and(|end| end < base) {
            break;
        }
        let end = parse(&crate::storage::replayed_segment(&path), &mut records).unwrap_or(base);
        torn_at = disk.is_torn(&path).then_some(end);
    }
    records
}

/// What a consumer of a compacted topic ends up with: the last value of each key that is not deleted.
pub(super) fn last_values(records: &Records) -> BTreeMap<u8, i64> {
    let last: BTreeMap<u8, Option<i64>> = records.values().map(|record| (record.key, record.value)).collect();
    last.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}

pub(super) fn in_batches(bytes: &[u8]) -> Records {
    let mut records = Records::new();
    parse(bytes, &mut records);
    records
}

fn in_bucket(end: Offset) -> Records {
    let mut records = in_batches(&bucket::batches());
    records.retain(|offset, _| *offset < end);
    records
}

/// Adds the records of all whole batches, and returns the offset after the last one.
fn parse(mut bytes: &[u8], records: &mut Records) -> Option<Offset> {
    let mut end = None;
    while let Ok(batch) = BatchView::parse(bytes) {
        let mut stored = batch.records(1 << 20).unwrap();
        while let Some(record) = stored.next_record().transpose().unwrap() {
            let value = record.value.map(|value| i64::from_be_bytes(value.try_into().unwrap()));
            let offset = batch.info().base_offset.plus(record.offset_delta.into());
            records.insert(offset, Record { key: record.key.unwrap()[0], value });
        }
        end = Some(batch.info().next_offset());
        bytes = &bytes[batch.bytes().len()..];
    }
    end
}
