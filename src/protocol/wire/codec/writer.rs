//! Writes Kafka's primitive types into a buffer.

use super::Format;
use bytes::BufMut;

/// Appends a message to a buffer.
#[derive(Debug)]
pub struct Writer<'a, B = Vec<u8>> {
    out: &'a mut B,
    format: Format,
}

impl<'a, B: BufMut> Writer<'a, B> {
    pub fn new(out: &'a mut B, format: Format) -> Writer<'a, B> {
        Writer { out, format }
    }

    pub fn version(&self) -> i16 {
        self.format.version
    }

    pub fn out(&mut self) -> &mut B {
        self.out
    }

    #[inline]
    pub fn int16(&mut self, value: i16) {
        self.out.put_slice(&value.to_be_bytes());
    }

    #[inline]
    pub fn int32(&mut self, value: i32) {
        self.out.put_slice(&value.to_be_bytes());
    }

    #[inline]
    pub fn int64(&mut self, value: i64) {
        self.out.put_slice(&value.to_be_bytes());
    }

    #[inline]
    pub(crate) fn unsigned_varint(&mut self, value: u32) {
        let mut rest = value;
        while rest >= 0x80 {
            self.out.put_u8(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.out.put_u8(rest as u8);
    }

    #[inline]
    pub(crate) fn null_string(&mut self) {
        if self.format.is_flexible { self.out.put_u8(0) } else { self.int16(-1) }
    }

    pub fn nullable_string(&mut self, value: Option<&str>) {
        match value {
            Some(value) => self.string(value),
            None => self.null_string(),
        }
    }

    /// Writes a string. Truncates it to 32,767 bytes, the longest that the protocol allows.
    #[inline]
    pub fn string(&mut self, value: &str) {
        self.whole_string(if value.len() > i16::MAX as usize { truncated(value) } else { value });
    }

    /// Writes a string without truncating it.
    ///
    /// # Panics
    /// If the version is not flexible and the string has more than 32,767 bytes, which no request can contain.
    #[inline]
    pub fn whole_string(&mut self, value: &str) {
        if self.format.is_flexible {
            self.unsigned_varint(value.len() as u32 + 1);
        } else {
            self.int16(i16::try_from(value.len()).expect("a string is shorter than 32 KiB"));
        }
        self.out.put_slice(value.as_bytes());
    }

    /// Writes the number of bytes or elements that follow.
    ///
    /// # Panics
    /// If `length` is 2^31 or more.
    #[inline]
    pub fn length(&mut self, length: usize) {
        self.nullable_length(Some(length));
    }

    /// Like [`length`](Writer::length), or null.
    #[inline]
    pub fn nullable_length(&mut self, length: Option<usize>) {
        let length = length.map_or(-1, |length| i32::try_from(length).expect("a message is smaller than 2 GiB"));
        if self.format.is_flexible { self.unsigned_varint(length.wrapping_add(1) as u32) } else { self.int32(length) }
    }

    pub fn no_tagged_fields(&mut self) {
        self.tagged_fields(0);
    }

    /// Writes the number of tagged fields, if the version has them.
    #[inline]
    pub fn tagged_fields(&mut self, count: u32) {
        if self.format.is_flexible {
            self.unsigned_varint(count);
        }
    }

    /// Writes a tagged field whose content is already encoded, if the version has tagged fields.
    pub fn raw_tagged_field(&mut self, tag: u32, content: &[u8]) {
        if self.format.is_flexible {
            self.unsigned_varint(tag);
            self.unsigned_varint(content.len() as u32);
            self.out.put_slice(content);
        }
    }

    /// Writes a tagged field with the content that `write` produces, if the version has tagged fields.
    pub fn tagged_field(&mut self, tag: u32, write: impl FnOnce(&mut Writer<'_>)) {
        let mut content = Vec::new();
        write(&mut Writer::new(&mut content, self.format));
        self.raw_tagged_field(tag, &content);
    }
}

impl<'a> Writer<'a> {
    /// Begins a response frame with a placeholder for its length, which [`end_frame`] fills in, and the header.
    pub(crate) fn begin_frame(out: &'a mut Vec<u8>, correlation_id: i32, format: Format) -> Writer<'a> {
        let mut writer = Writer::new(out, format);
        writer.int32(0);
        writer.int32(correlation_id);
        writer.no_tagged_fields();
        writer
    }

    /// Appends `N` zero bytes, which the caller fills with fields of a fixed size.
    #[inline]
    pub fn block<const N: usize>(&mut self) -> &mut [u8; N] {
        self.out.extend_from_slice(&[0; N]);
        self.out.last_chunk_mut().expect("N bytes were just appended")
    }
}

/// Sets the length of the frame that begins at `start`. `outside_bytes` of the frame are not in `out`.
///
/// # Panics
/// If the frame has 2 GiB or more.
pub fn end_frame(out: &mut [u8], start: usize, outside_bytes: usize) {
    let length = i32::try_from(out.len() - start - 4 + outside_bytes).expect("a frame is smaller than 2 GiB");
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

#[cold]
fn truncated(string: &str) -> &str {
    crate::types::shortened(string, i16::MAX as usize)
}
