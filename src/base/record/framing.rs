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
/// The bit in the length of a block that is not compressed.
const LZ4_UNCOMPRESSED: u32 = 1 << 31;

/// Why Java's clients cannot read a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FramingError {
    #[error("the records are not an LZ4 frame")]
    NoLz4Frame,
    #[error("the LZ4 frame has linked blocks, which Java clients cannot read")]
    LinkedBlocks,
    #[error("the LZ4 frame has a version, dictionary or block size that Java clients cannot read")]
    Descriptor,
    #[error("the LZ4 frame is incomplete")]
    Incomplete,
    #[error("the descriptor of the LZ4 frame has a wrong checksum")]
    DescriptorChecksum,
    #[error("the LZ4 frame has an empty block or is followed by more data, where Java clients stop reading")]
    EarlyEnd,
}

impl BatchView<'_> {
    /// Checks the framing of the records.
    ///
    /// # Errors
    /// Java's clients cannot read it.
    #[inline]
    pub fn check_framing(&self) -> Result<(), FramingError> {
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
    let (size, rest) = rest.split_at_checked(bytes_if(LZ4_CONTENT_SIZE, 8)).ok_or(FramingError::Incomplete)?;
    let (checksum, rest) = rest.split_first().ok_or(FramingError::Incomplete)?;
    if *checksum != descriptor_checksum(&frame[..2 + size.len()]) {
        return Err(FramingError::DescriptorChecksum);
    }
    let block_bytes_max = 1 << (8 + 2 * (block_size >> 4));
    let mut rest = Some(rest);
    // Klamm's decoder takes the end of its input for the end of the frame. Java's needs the end mark.
    while let Some((word, after)) = rest.and_then(<[u8]>::split_first_chunk) {
        match u32::from_le_bytes(*word) {
            0 if after.len() < bytes_if(LZ4_CONTENT_CHECKSUM, 4) => break,
            0 if after.len() == bytes_if(LZ4_CONTENT_CHECKSUM, 4) => return Ok(()),
            // A compressed block of one byte has no contents.
            0 | 1 | LZ4_UNCOMPRESSED => return Err(FramingError::EarlyEnd),
            word if word & !LZ4_UNCOMPRESSED > block_bytes_max => return Err(FramingError::Descriptor),
            word => rest = after.get((word & !LZ4_UNCOMPRESSED) as usize + bytes_if(LZ4_BLOCK_CHECKSUMS, 4)..),
        }
    }
    Err(FramingError::Incomplete)
}

/// The second byte of the xxHash32 of a descriptor, which has fewer than 16 bytes.
pub(super) fn descriptor_checksum(descriptor: &[u8]) -> u8 {
    const PRIMES: [u32; 5] = [0x9e37_79b1, 0x85eb_ca77, 0xc2b2_ae3d, 0x27d4_eb2f, 0x1656_67b1];
    let (words, bytes) = descriptor.as_chunks();
    let mut hash = PRIMES[4].wrapping_add(descriptor.len() as u32);
    for word in words {
        hash = hash
            .wrapping_add(u32::from_le_bytes(*word).wrapping_mul(PRIMES[2]))
            .rotate_left(17)
            .wrapping_mul(PRIMES[3]);
    }
    for byte in bytes {
        hash = hash.wrapping_add(u32::from(*byte).wrapping_mul(PRIMES[4])).rotate_left(11).wrapping_mul(PRIMES[0]);
    }
    hash = (hash ^ (hash >> 15)).wrapping_mul(PRIMES[1]);
    hash = (hash ^ (hash >> 13)).wrapping_mul(PRIMES[2]);
    (hash ^ (hash >> 16)).to_le_bytes()[1]
}
