//! The fields of records in internal topics: big-endian numbers, and text and bytes after their length.
//!
//! Invariant: no input panics or allocates more than its own size.

use bytes::{Buf, BufMut, TryGetError};
use std::time::Duration;
use uuid::Uuid;

/// A record that does not match its format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(super) struct MalformedRecord(pub(super) &'static str);

impl From<TryGetError> for MalformedRecord {
    fn from(_: TryGetError) -> MalformedRecord {
        MalformedRecord("the record ends too early")
    }
}

pub(super) fn put_text(out: &mut Vec<u8>, text: &str) {
    put_nullable_text(out, Some(text));
}

/// # Panics
/// The text has more than 32,767 bytes, which no request can contain.
pub(super) fn put_nullable_text(out: &mut Vec<u8>, text: Option<&str>) {
    let Some(text) = text else { return out.put_i16(-1) };
    out.put_i16(i16::try_from(text.len()).expect("text in requests has a 16-bit length, too"));
    out.put_slice(text.as_bytes());
}

/// Writes a number for flexible versions, with seven bits in each byte.
pub(super) fn put_varint(out: &mut Vec<u8>, mut number: u32) {
    while number > 0x7f {
        out.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    out.put_u8(number as u8);
}

/// Writes the number of elements or bytes that follow in a flexible version.
pub(super) fn put_compact_count(out: &mut Vec<u8>, count: usize) {
    put_varint(out, length(count).unsigned_abs() + 1);
}

/// Writes nullable text for flexible versions.
pub(super) fn put_compact_text(out: &mut Vec<u8>, text: Option<&str>) {
    let Some(text) = text else { return out.put_u8(0) };
    put_compact_count(out, text.len());
    out.put_slice(text.as_bytes());
}

/// Writes the tagged fields of a structure that has at most one.
pub(super) fn put_tagged_field(out: &mut Vec<u8>, tag: u32, content: Option<&[u8]>) {
    let Some(content) = content else { return out.put_u8(0) };
    out.put_u8(1);
    put_varint(out, tag);
    put_varint(out, length(content.len()).unsigned_abs());
    out.put_slice(content);
}

pub(super) fn length(count: usize) -> i32 {
    i32::try_from(count).expect("the content of a request is smaller than 2 GiB")
}

pub(super) fn milliseconds(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

/// Reads the fields of a value in order.
pub(super) struct Fields<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) is_flexible: bool,
}

impl<'a> Fields<'a> {
    /// Begins to read a value. Versions up to `newest` are known. From `flexible_from`, lengths are compact and structures end with tagged
    /// fields (KIP-482).
    pub(super) fn of(
        bytes: &'a [u8],
        version: i16,
        newest: i16,
        flexible_from: i16,
    ) -> Result<Fields<'a>, MalformedRecord> {
        match (0..=newest).contains(&version) {
            true => Ok(Fields { bytes, is_flexible: version >= flexible_from }),
            false => Err(MalformedRecord("the value has an unknown version")),
        }
    }

    /// Begins to read a value whose only version is 0, which is flexible.
    pub(super) fn flexible(mut value: &'a [u8]) -> Result<Fields<'a>, MalformedRecord> {
        let version = value.try_get_i16()?;
        Fields::of(value, version, 0, 0)
    }

    pub(super) fn text(&mut self) -> Result<&'a str, MalformedRecord> {
        self.nullable_text()?.ok_or(MalformedRecord("a text field is null"))
    }

    pub(super) fn nullable_text(&mut self) -> Result<Option<&'a str>, MalformedRecord> {
        let length = if self.is_flexible { self.compact_length()? } else { self.bytes.try_get_i16()?.into() };
        if length < 0 {
            return Ok(None);
        }
        std::str::from_utf8(self.take(length)?).map(Some).map_err(|_| MalformedRecord("a text field is not UTF-8"))
    }

    /// Reads bytes after their length.
    pub(super) fn sized(&mut self) -> Result<&'a [u8], MalformedRecord> {
        let length = self.count()?;
        self.take(length)
    }

    /// Reads the number of elements or bytes that follow; 0 for null.
    pub(super) fn count(&mut self) -> Result<i64, MalformedRecord> {
        let count = if self.is_flexible { self.compact_length()? } else { self.bytes.try_get_i32()?.into() };
        Ok(count.max(0))
    }

    pub(super) fn duration(&mut self) -> Result<Duration, MalformedRecord> {
        Ok(Duration::from_millis(u64::try_from(self.bytes.try_get_i32()?).unwrap_or(0)))
    }

    pub(super) fn take(&mut self, length: i64) -> Result<&'a [u8], MalformedRecord> {
        let length = usize::try_from(length).map_err(|_| MalformedRecord("a length is negative"))?;
        let (taken, rest) = self.bytes.split_at_checked(length).ok_or(MalformedRecord("the record ends too early"))?;
        self.bytes = rest;
        Ok(taken)
    }

    pub(super) fn uuid(&mut self) -> Result<Uuid, MalformedRecord> {
        let bytes = self.take(16)?;
        Uuid::from_slice(bytes).map_err(|_| MalformedRecord("the record ends too early"))
    }

    /// Reads an array of numbers.
    pub(super) fn numbers(&mut self) -> Result<Vec<i32>, MalformedRecord> {
        let mut numbers = Vec::new();
        for _ in 0..self.count()? {
            numbers.push(self.bytes.try_get_i32()?);
        }
        Ok(numbers)
    }

    pub(super) fn skip_tagged_fields(&mut self) -> Result<(), MalformedRecord> {
        self.tagged_fields(|_, _| Ok(()))
    }

    /// Calls `read` with the tag and the content of each tagged field.
    pub(super) fn tagged_fields(
        &mut self,
        mut read: impl FnMut(i64, &[u8]) -> Result<(), MalformedRecord>,
    ) -> Result<(), MalformedRecord> {
        if self.is_flexible {
            for _ in 0..self.varint()? {
                let tag = self.varint()?;
                let length = self.varint()?;
                read(tag, self.take(length)?)?;
            }
        }
        Ok(())
    }

    /// Reads a compact length, which is stored plus one; −1 is null.
    fn compact_length(&mut self) -> Result<i64, MalformedRecord> {
        Ok(self.varint()? - 1)
    }

    fn varint(&mut self) -> Result<i64, MalformedRecord> {
        let mut value = 0;
        for shift in (0..35).step_by(7) {
            let byte = self.bytes.try_get_u8()?;
            value |= i64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(MalformedRecord("a length is too long"))
    }
}
