//! What a read of a log returns.

use crate::log::positions::Positions;
use crate::runtime::FileSlice;
use crate::types::{LeaderEpoch, Offset, ProducerId, TimestampMs};
use bytes::Bytes;
use std::io;

/// What to return when not even one batch fits into the requested bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Minimum {
    /// Return the first batch anyway (KIP-74).
    OneBatch,
    /// Return nothing.
    Nothing,
}

/// Bytes of a log.
#[derive(Clone, Debug)]
pub enum Slice {
    /// A small slice in memory: either a part of the active segment's memory map, or a copy.
    Memory(Bytes),
    /// A range of a segment's file, for `sendfile`.
    File(FileSlice),
}

impl Slice {
    /// The number of bytes.
    pub fn length(&self) -> u64 {
        match self {
            Slice::Memory(bytes) => bytes.len() as u64,
            Slice::File(slice) => slice.length,
        }
    }

    /// Appends the bytes to `out`. May block on the disk.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read_into(&self, out: &mut Vec<u8>) -> io::Result<()> {
        match self {
            Slice::Memory(bytes) => out.extend_from_slice(bytes),
            Slice::File(slice) => slice.read_into(out)?,
        }
        Ok(())
    }
}

/// The result of a read.
#[derive(Clone, Debug)]
pub struct LogRead {
    /// Whole batches. The first one holds the requested offset, or the next offset that exists. `None` when there are no records yet
    /// or no batch fits.
    pub slice: Option<Slice>,
    /// The number of bytes from the first of these batches to the bound, regardless of the requested size and segment ends.
    pub available_bytes: u64,
    /// The positions that the read was bounded by.
    pub positions: Positions,
    /// The aborted transactions in these batches, for `read_committed` consumers: producer and first offset, sorted by the first
    /// offset.
    pub aborted: Vec<(ProducerId, Offset)>,
}

/// A record that was found by its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundRecord {
    /// Its offset.
    pub offset: Offset,
    /// Its timestamp.
    pub timestamp: TimestampMs,
    /// The epoch of the leader that appended it.
    pub leader_epoch: LeaderEpoch,
}
