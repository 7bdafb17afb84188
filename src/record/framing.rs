//! Checks that Java's clients accept the framing of compressed records. Klamm's own decoders accept more, and a Java consumer cannot get
//! past a batch that it cannot read.
//!
//! Invariant: nothing is decompressed, so that each produced batch can be checked.
//!
//! Source: Kafka's `Lz4BlockInputStream`, `Lz4BlockOutputStream.FLG` and `BD`, and the LZ4 frame format.

use super::{BatchView, Compression};

const LZ4_MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];
/// The bits of an LZ4 frame's flags with the version, a reserved bit and the flag for a dictionary.
const LZ4_FIXED_FLAGS: u8 = 0b1100_0011;
const LZ4_VERSION_1: u8 = 1 << 6;
const LZ4_INDEPENDENT_BLOCKS: u8 = 1 << 5;
const LZ4_BLOCK_CHECKSUMS: u8 = 1 << 4;
const LZ4_CONTENT_SIZE: u8 = 1 << 3;
const LZ4_CONTENT_CHECKSUM: u8 = 1 << 2;

/// Why Java's clients cannot read a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FramingError {
    #[error("the records are not an LZ4 frame")]
    NoLz4Frame,
    #[error("the LZ4 frame has linked blocks, which Java clients cannot read")]
    LinkedBlocks,
    #[error("the LZ4 frame has a version, dictionary or block size that Java clients cannot read")]
    Descriptor,
    #[error("the LZ4 frame is incomplete")]
    Incomplete,
}

impl BatchView<'_> {
    /// Checks the framing of the records.
    ///
    /// # Errors
    /// Java's clients cannot read it.
    #[inline]
    pub(crate) fn check_framing(&self) -> Result<(), FramingError> {
        if self.info().attributes.compression() == Ok(Compression::Lz4) { check_lz4(self.payload()) } else { Ok(()) }
    }
}

fn check_lz4(payload: &[u8]) -> Result<(), FramingError> {
    let frame = payload.strip_prefix(&LZ4_MAGIC).ok_or(FramingError::NoLz4Frame)?;
    let (&[flags, block_size], rest) = frame.split_first_chunk().ok_or(FramingError::Incomplete)?;
    if flags & LZ4_FIXED_FLAGS != LZ4_VERSION_1 || !matches!(block_size, 0x40 | 0x50 | 0x60 | 0x70) {
        return Err(FramingError::Descriptor);
    }
    if flags & LZ4_INDEPENDENT_BLOCKS == 0 {
        return Err(FramingError::LinkedBlocks);
    }
    let bytes_if = |flag: u8, bytes: usize| if flags & flag == 0 { 0 } else { bytes };
    // The descriptor ends with a checksum of one byte.
    let mut rest = rest.get(bytes_if(LZ4_CONTENT_SIZE, 8) + 1..);
    // Klamm's decoder takes the end of its input for the end of the frame. Java's needs the end mark.
    while let Some((length, after)) = rest.and_then(<[u8]>::split_first_chunk) {
        // The highest bit marks a block that is not compressed.
        match (u32::from_le_bytes(*length) & !(1 << 31)) as usize {
            0 if after.len() >= bytes_if(LZ4_CONTENT_CHECKSUM, 4) => return Ok(()),
            0 => break,
            length => rest = after.get(length + bytes_if(LZ4_BLOCK_CHECKSUMS, 4)..),
        }
    }
    Err(FramingError::Incomplete)
}
