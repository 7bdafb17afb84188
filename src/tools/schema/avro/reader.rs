//! Reads the numbers and strings of Avro's binary encoding.
//!
//! Invariant: nothing is allocated for an announced length.

/// What is wrong with a value, as the rest of a sentence about it.
pub(super) type Fault = &'static str;

const TRUNCATED: Fault = "ends too early";

/// The bytes that were not read yet.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    #[inline]
    pub(super) fn long(&mut self) -> Result<i64, Fault> {
        let mut zigzag = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = *self.0.split_off_first().ok_or(TRUNCATED)?;
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
            }
        }
        Err("has a number longer than ten bytes")
    }

    /// A length, or the index of a branch or symbol.
    #[inline]
    pub(super) fn index(&mut self) -> Result<usize, Fault> {
        usize::try_from(self.long()?).map_err(|_| "has a negative length or index")
    }

    /// The one of these branches or symbols that the next index selects, with that index.
    #[inline]
    pub(super) fn choice<'c, T>(&mut self, all: &'c [T]) -> Result<(usize, &'c T), Fault> {
        let index = self.index()?;
        Ok((index, all.get(index).ok_or("selects a branch or symbol that its type lacks")?))
    }

    pub(super) fn boolean(&mut self) -> Result<bool, Fault> {
        match self.array()? {
            [0] => Ok(false),
            [1] => Ok(true),
            [_] => Err("has a boolean that is neither 0 nor 1"),
        }
    }

    #[inline]
    pub(super) fn string(&mut self) -> Result<&'a str, Fault> {
        let length = self.index()?;
        str::from_utf8(self.take(length)?).map_err(|_| "has a string that is not UTF-8")
    }

    /// The number of items in the next block of an array or a map. An empty block is the last.
    pub(super) fn block(&mut self) -> Result<u64, Fault> {
        let count = self.long()?;
        if count < 0 {
            // The size of the block in bytes.
            self.long()?;
        }
        Ok(count.unsigned_abs())
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        self.take(N)?.try_into().map_err(|_| TRUNCATED)
    }

    #[inline]
    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8], Fault> {
        self.0.split_off(..length).ok_or(TRUNCATED)
    }

    pub(super) fn finish(&self) -> Result<(), Fault> {
        if self.0.is_empty() { Ok(()) } else { Err("has bytes after its last field") }
    }
}
