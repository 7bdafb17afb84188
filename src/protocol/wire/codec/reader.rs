//! Reads Kafka's primitive types from borrowed bytes.
//!
//! Invariants: only [`Reader::share`] can allocate. Lengths are compared, not added, so that nothing overflows.

use super::{Dialect, Format};
use crate::types::TopicId;
use crate::wire::Malformed;
use uuid::Uuid;

/// Reads a message field by field. The parameter `what` is the name of the field in error messages.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
    format: Format,
    dialect: Dialect,
}

impl<'a> Reader<'a> {
    /// A reader for a request.
    pub fn new(bytes: &'a [u8], format: Format) -> Reader<'a> {
        Reader::with_dialect(bytes, format, Dialect::Request)
    }

    pub fn with_dialect(bytes: &'a [u8], format: Format, dialect: Dialect) -> Reader<'a> {
        Reader { bytes, at: 0, format, dialect }
    }

    pub fn version(&self) -> i16 {
        self.format.version
    }

    /// Changes the format for the remaining bytes.
    pub fn set_format(&mut self, format: Format) {
        self.format = format;
    }

    /// How many bytes were read or skipped.
    pub fn position(&self) -> usize {
        self.at
    }

    pub fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// The bytes that were not read.
    pub fn rest(&self) -> &'a [u8] {
        &self.bytes[self.at..]
    }

    pub(crate) fn skip_rest(&mut self) {
        self.at = self.bytes.len();
    }

    /// Checks that all bytes were read.
    pub fn end(&self) -> Result<(), Malformed> {
        if self.remaining() == 0 { Ok(()) } else { Err(self.malformed("bytes after the message")) }
    }

    #[cold]
    pub fn malformed(&self, reason: &'static str) -> Malformed {
        Malformed::new(reason, self.at)
    }

    #[cold]
    pub(crate) fn invalid_length(&self, what: &'static str) -> Malformed {
        self.malformed("an invalid length").within(what)
    }

    #[inline]
    pub fn take(&mut self, length: usize, what: &'static str) -> Result<&'a [u8], Malformed> {
        if length > self.remaining() {
            return Err(self.malformed("a length exceeds the frame").within(what));
        }
        let taken = &self.bytes[self.at..self.at + length];
        self.at += length;
        Ok(taken)
    }

    #[inline]
    pub(super) fn take_array<const N: usize>(&mut self, what: &'static str) -> Result<[u8; N], Malformed> {
        let taken = self.take(N, what)?;
        Ok(taken.try_into().expect("take returns as many bytes as asked"))
    }

    pub fn int8(&mut self, what: &'static str) -> Result<i8, Malformed> {
        self.take_array(what).map(i8::from_be_bytes)
    }

    #[inline]
    pub fn int16(&mut self, what: &'static str) -> Result<i16, Malformed> {
        self.take_array(what).map(i16::from_be_bytes)
    }

    #[inline]
    pub fn int32(&mut self, what: &'static str) -> Result<i32, Malformed> {
        self.take_array(what).map(i32::from_be_bytes)
    }

    #[inline]
    pub fn int64(&mut self, what: &'static str) -> Result<i64, Malformed> {
        self.take_array(what).map(i64::from_be_bytes)
    }

    #[inline]
    pub fn topic_id(&mut self, what: &'static str) -> Result<TopicId, Malformed> {
        self.take_array(what).map(|bytes| TopicId(Uuid::from_bytes(bytes)))
    }

    /// Reads a varint of at most five bytes.
    #[inline]
    pub(crate) fn unsigned_varint(&mut self, what: &'static str) -> Result<u32, Malformed> {
        // Most varints have one byte.
        if let Some(&byte @ ..0x80) = self.bytes.get(self.at) {
            self.at += 1;
            return Ok(byte.into());
        }
        self.long_varint(what)
    }

    fn long_varint(&mut self, what: &'static str) -> Result<u32, Malformed> {
        let mut value = 0;
        for shift in [0, 7, 14, 21] {
            let [byte] = self.take_array(what)?;
            value |= u32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        let [last] = self.take_array(what)?;
        match (last, self.dialect) {
            (..0x10, _) | (..0x80, Dialect::Metadata) => Ok(value | (u32::from(last) << 28)),
            (..0x80, Dialect::Coordinator) => Ok(u32::MAX),
            (0x80.., _) | (_, Dialect::Request) => Err(self.malformed("a varint exceeds 32 bits").within(what)),
        }
    }

    /// Reads a compact length, which is encoded as one more than the length; 0 is null.
    #[inline]
    fn compact_length(&mut self, what: &'static str) -> Result<Option<usize>, Malformed> {
        Ok(self.unsigned_varint(what)?.checked_sub(1).map(|length| length as usize))
    }

    #[inline]
    fn null_or_length(&self, length: i32, what: &'static str) -> Result<Option<usize>, Malformed> {
        match usize::try_from(length) {
            Ok(length) => Ok(Some(length)),
            Err(_) if length == -1 || self.dialect == Dialect::Coordinator => Ok(None),
            Err(_) => Err(self.invalid_length(what)),
        }
    }

    /// Reads the number of bytes or elements that follow, which may be more than there are.
    #[inline(always)]
    pub fn nullable_length(&mut self, what: &'static str) -> Result<Option<usize>, Malformed> {
        if self.format.is_flexible {
            return self.compact_length(what);
        }
        let length = self.int32(what)?;
        self.null_or_length(length, what)
    }

    /// Like [`nullable_length`](Reader::nullable_length), for a required field.
    #[inline(always)]
    pub fn length(&mut self, what: &'static str) -> Result<usize, Malformed> {
        match self.nullable_length(what)? {
            Some(length) => Ok(length),
            None if self.dialect == Dialect::Coordinator => Ok(0),
            None => Err(self.invalid_length(what)),
        }
    }

    /// Reads the number of elements, and checks that the remaining bytes can hold `element_bytes_min` for each.
    #[inline(always)]
    pub fn count(&mut self, element_bytes_min: usize, what: &'static str) -> Result<usize, Malformed> {
        let count = self.length(what)?;
        if count.saturating_mul(element_bytes_min) > self.remaining() {
            return Err(self.invalid_length(what));
        }
        Ok(count)
    }

    #[inline(always)]
    pub fn nullable_bytes(&mut self, what: &'static str) -> Result<Option<&'a [u8]>, Malformed> {
        self.nullable_length(what)?.map(|length| self.take(length, what)).transpose()
    }

    /// Reads a string without checking that it is UTF-8.
    #[inline(always)]
    pub(crate) fn nullable_string_bytes(&mut self, what: &'static str) -> Result<Option<&'a [u8]>, Malformed> {
        let length = if self.format.is_flexible {
            self.compact_length(what)?
        } else {
            let length = self.int16(what)?;
            self.null_or_length(length.into(), what)?
        };
        let Some(length) = length else {
            return Ok(None);
        };
        // As in Kafka, this limit also applies to compact lengths.
        if length > i16::MAX as usize && self.dialect == Dialect::Request {
            return Err(self.invalid_length(what));
        }
        self.take(length, what).map(Some)
    }

    #[inline]
    pub fn nullable_string(&mut self, what: &'static str) -> Result<Option<&'a str>, Malformed> {
        let Some(bytes) = self.nullable_string_bytes(what)? else {
            return Ok(None);
        };
        str::from_utf8(bytes).map(Some).map_err(|_| self.malformed("text not in UTF-8").within(what))
    }

    pub fn string(&mut self, what: &'static str) -> Result<&'a str, Malformed> {
        self.nullable_string(what)?.ok_or_else(|| self.invalid_length(what))
    }

    /// Reads the number of tagged fields at the end of a struct, if the version has them.
    #[inline]
    pub fn tagged_field_count(&mut self, what: &'static str) -> Result<u32, Malformed> {
        if self.format.is_flexible { self.unsigned_varint(what) } else { Ok(0) }
    }

    /// Reads a tagged field, and returns its tag and a reader for its content. Like Kafka, this does not check the order of tags.
    #[inline]
    pub fn tagged_field(&mut self, what: &'static str) -> Result<(u32, Reader<'a>), Malformed> {
        let tag = self.unsigned_varint(what)?;
        let length = self.unsigned_varint(what)? as usize;
        let bytes = self.take(length, what)?;
        Ok((tag, Reader { bytes, at: 0, ..*self }))
    }

    /// Reads all tagged fields. `field` must read each to its end, and skip unknown ones with [`Reader::skip_rest`].
    pub fn tagged_fields(
        &mut self,
        what: &'static str,
        mut field: impl FnMut(u32, &mut Reader<'a>) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        for _ in 0..self.tagged_field_count(what)? {
            let (tag, mut content) = self.tagged_field(what)?;
            field(tag, &mut content)?;
            content.end()?;
        }
        Ok(())
    }

    #[inline]
    pub fn skip_tagged_fields(&mut self, what: &'static str) -> Result<(), Malformed> {
        for _ in 0..self.tagged_field_count(what)? {
            self.skip_tagged_field(what)?;
        }
        Ok(())
    }

    #[cold]
    fn skip_tagged_field(&mut self, what: &'static str) -> Result<(), Malformed> {
        self.tagged_field(what).map(drop)
    }
}
