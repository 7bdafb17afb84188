//! The entries of an index file, compared with the batches of its segment while these are read.
//!
//! Invariants: each entry is judged by itself, so that a wrong one does not affect those after it. The entries in the file may have any
//! order; the batches are read in theirs.

use crate::segment::index::{OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES, offset_entry, time_entry};
use crate::types::{Offset, TimestampMs};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

/// By default, Kafka's index files have at most 10 MiB. Larger files than this are not read.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// The contents of an index file.
#[derive(Debug)]
pub(super) struct Entries {
    kind: IndexKind,
    all: Vec<Entry>,
    /// Indexes into `all`, sorted by key.
    order: Vec<u32>,
    next: usize,
    /// The number of bytes after the last whole entry.
    rest_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IndexKind {
    /// The offset index. The key is a position, and the value is the relative last offset of the batch there.
    Offsets,
    /// The time index. The key is a relative offset, and the value is the largest timestamp up to it.
    Times,
}

/// Whether zeros may follow the last entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IndexTail {
    Exact,
    /// Kafka preallocates the files, and an unclean stop does not trim them.
    MayBeAllocated,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    key: u32,
    value: i64,
    verdict: EntryCheck,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EntryCheck {
    /// There is no batch with this key.
    NoBatch,
    Right,
    /// There is such a batch, and the entry should have this value. `None` if the batch should have no entry.
    Wrong(Option<i64>),
    /// The entry refers to damaged bytes.
    Unknown,
}

impl Entries {
    /// Reads a file; `None` if it does not exist.
    pub(super) fn read(path: &Path, kind: IndexKind, tail: IndexTail) -> io::Result<Option<Entries>> {
        let file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other?,
        };
        if file.metadata()?.len() > FILE_BYTES_MAX {
            return Err(io::Error::other("the file is too long for an index"));
        }
        let mut bytes = Vec::new();
        file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
        let entry_bytes = kind.entry_bytes() as usize;
        match tail {
            IndexTail::Exact => {}
            IndexTail::MayBeAllocated => {
                let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
                bytes.truncate(used.next_multiple_of(entry_bytes));
            }
        }
        let chunks = bytes.chunks_exact(entry_bytes);
        let rest_bytes = chunks.remainder().len() as u64;
        let all: Vec<Entry> = chunks.map(|bytes| kind.decode(bytes)).collect();
        let mut order: Vec<u32> = (0..all.len() as u32).collect();
        order.sort_by_key(|place| all[*place as usize].key);
        Ok(Some(Entries { kind, all, order, next: 0, rest_bytes }))
    }

    /// Compares the entry for a batch with its key and expected value; `None` if the batch should have no entry.
    pub(super) fn observe(&mut self, key: u32, value: Option<i64>) {
        self.observe_either(key, value, None);
    }

    /// As [`observe`](Entries::observe), with another value that is right too.
    pub(super) fn observe_either(&mut self, key: u32, value: Option<i64>, other: Option<i64>) {
        self.judge_below(u64::from(key) + 1, |entry| match () {
            () if entry.key < key => EntryCheck::NoBatch,
            () if [value, other].contains(&Some(entry.value)) => EntryCheck::Right,
            () => EntryCheck::Wrong(value),
        });
    }

    /// Skips the entries below this key, which refer to damaged bytes unless a batch had their key.
    pub(super) fn skip_below(&mut self, below: u64) {
        self.judge_below(below, |_| EntryCheck::Unknown);
    }

    fn judge_below(&mut self, below: u64, judge: impl Fn(&Entry) -> EntryCheck) {
        while let Some(place) = self.order.get(self.next) {
            let entry = &mut self.all[*place as usize];
            if u64::from(entry.key) >= below {
                break;
            }
            entry.verdict = judge(entry);
            self.next += 1;
        }
    }

    /// The value of the last correct entry. In a time index this is the largest timestamp.
    pub(super) fn last_right_value(&self) -> Option<i64> {
        self.all.iter().rev().find(|entry| entry.verdict == EntryCheck::Right).map(|entry| entry.value)
    }

    /// Reports each wrong entry with its position in the file and the offset it refers to, if there is one.
    pub(super) fn findings(&self, base_offset: Offset, mut found: impl FnMut(u64, Option<Offset>, String)) {
        let mut last_right: Option<Entry> = None;
        for (place, entry) in self.all.iter().enumerate() {
            let position = place as u64 * self.kind.entry_bytes();
            match entry.verdict {
                EntryCheck::Right
                    if last_right.is_some_and(|last| last.key >= entry.key || last.value >= entry.value) =>
                {
                    found(
                        position,
                        self.kind.offset(base_offset, entry),
                        "the entry is not greater than the previous one".into(),
                    );
                }
                EntryCheck::Right => last_right = Some(*entry),
                EntryCheck::NoBatch => {
                    let what = match self.kind {
                        IndexKind::Offsets => format!("the entry has position {}, where no batch begins", entry.key),
                        IndexKind::Times => "the entry has an offset at which no batch ends".into(),
                    };
                    found(position, self.kind.offset(base_offset, entry), what);
                }
                EntryCheck::Wrong(right) => {
                    found(
                        position,
                        self.kind.offset(base_offset, entry),
                        self.kind.describe_wrong(base_offset, entry, right),
                    );
                }
                EntryCheck::Unknown => {}
            }
        }
        if self.rest_bytes > 0 {
            let position = self.all.len() as u64 * self.kind.entry_bytes();
            found(position, None, format!("{} extra bytes after the last entry", self.rest_bytes));
        }
    }
}

impl IndexKind {
    fn entry_bytes(self) -> u64 {
        match self {
            IndexKind::Offsets => OFFSET_ENTRY_BYTES,
            IndexKind::Times => TIME_ENTRY_BYTES,
        }
    }

    fn decode(self, bytes: &[u8]) -> Entry {
        let (key, value) = match self {
            IndexKind::Offsets => {
                let entry = offset_entry(bytes);
                (entry.position, entry.relative.into())
            }
            IndexKind::Times => {
                let entry = time_entry(bytes);
                (entry.relative, entry.timestamp.0)
            }
        };
        Entry { key, value, verdict: EntryCheck::NoBatch }
    }

    fn offset(self, base_offset: Offset, entry: &Entry) -> Option<Offset> {
        let relative = match self {
            IndexKind::Offsets => entry.value,
            IndexKind::Times => entry.key.into(),
        };
        base_offset.0.checked_add(relative).map(Offset)
    }

    fn describe_wrong(self, base_offset: Offset, entry: &Entry, right: Option<i64>) -> String {
        match (self, right) {
            (IndexKind::Offsets, Some(right)) => {
                format!("the batch at position {} ends at offset {}", entry.key, base_offset.0.saturating_add(right))
            }
            (IndexKind::Offsets, None) => {
                format!("the batch at position {} has an offset too large for an index", entry.key)
            }
            (IndexKind::Times, Some(right)) => {
                format!("the entry has timestamp {}, but the largest up to there is {right}", TimestampMs(entry.value))
            }
            (IndexKind::Times, None) => {
                format!("the entry has timestamp {}, which is not that of its batch", TimestampMs(entry.value))
            }
        }
    }
}

/// Whether a file exists, even if it is empty.
pub(super) fn exists(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok()
}
