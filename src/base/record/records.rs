//! Iterates over the records of a batch, compressed or not.
//!
//! Invariants:
//! * a [`RecordView`] is completely checked: its fields fill the record exactly, and all of its headers are present;
//! * a compressed batch is decompressed only as far as the current record, and never beyond the limit. No buffer grows because of a length
//!   field before the data has arrived;
//! * iteration ends after the first error.

use super::compression::Compression;
use super::header::BatchInfo;
use super::malformed::Malformed;
use super::varint::{Cursor, put_varint, put_varlong, varint_bytes, varlong_bytes};
use crate::types::TimestampMs;
use crate::types::TimestampType;
use bytes::BytesMut;
use std::io::{self, Read};

/// A record.
#[derive(Clone, Copy, Debug)]
pub struct RecordView<'a> {
    /// Its offset, relative to the batch's base offset.
    pub offset_delta: i32,
    /// Its timestamp, relative to the batch's base timestamp.
    pub timestamp_delta: i64,
    /// Its key, or `None` for null.
    pub key: Option<&'a [u8]>,
    /// Its value, or `None` for null, which is a tombstone in a compacted topic.
    pub value: Option<&'a [u8]>,
    /// Its headers, in order. Keys may repeat.
    pub headers: Headers<'a>,
}

impl<'a> RecordView<'a> {
    /// Parses a record without its length. Ignores the attributes, which have no meaning yet.
    #[inline]
    pub(super) fn parse(body: &'a [u8]) -> Result<RecordView<'a>, &'static str> {
        let mut cursor = Cursor::new(body);
        cursor.byte().ok_or("too short")?;
        let timestamp_delta = cursor.varlong().ok_or("invalid timestamp delta")?;
        let offset_delta = cursor.varint().ok_or("invalid offset delta")?;
        let key = nullable(&mut cursor).ok_or("the key is longer than the record")?;
        let value = nullable(&mut cursor).ok_or("the value is longer than the record")?;
        let count = cursor.varint().ok_or("invalid number of headers")?;
        // A header has at least 2 bytes.
        if count < 0 || count as usize > cursor.rest().len() / 2 {
            return Err("more headers than the record has bytes");
        }
        let headers = Headers { rest: cursor.rest(), count: count as u32 };
        for _ in 0..count {
            header(&mut cursor).ok_or("a header is longer than the record")?;
        }
        if !cursor.rest().is_empty() {
            return Err("bytes remain after the headers");
        }
        Ok(RecordView { offset_delta, timestamp_delta, key, value, headers })
    }

    /// Writes the record, with its length.
    pub(super) fn put(&self, out: &mut Vec<u8>) {
        let count = i32::try_from(self.headers.len()).expect("the format has a 32-bit number of headers");
        let body_bytes = self.body_bytes();
        out.reserve(varint_bytes(body_bytes as i32) + body_bytes);
        put_varint(out, body_bytes as i32);
        out.push(0); // attributes, which have no meaning yet
        put_varlong(out, self.timestamp_delta);
        put_varint(out, self.offset_delta);
        put_nullable(out, self.key);
        put_nullable(out, self.value);
        put_varint(out, count);
        out.extend_from_slice(self.headers.rest);
    }

    /// The size of the record without its length.
    #[inline]
    pub(super) fn body_bytes(&self) -> usize {
        1 + varlong_bytes(self.timestamp_delta)
            + varint_bytes(self.offset_delta)
            + nullable_bytes(self.key)
            + nullable_bytes(self.value)
            + varint_bytes(self.headers.count.cast_signed())
            + self.headers.rest.len()
    }

    /// The record's timestamp in a batch with this header. With `LogAppendTime`, it is that of the batch (`DefaultRecordBatch`).
    pub fn timestamp(&self, batch: &BatchInfo) -> TimestampMs {
        match batch.attributes.timestamp_type() {
            TimestampType::LogAppendTime => batch.max_timestamp,
            TimestampType::CreateTime => TimestampMs(batch.base_timestamp.0.wrapping_add(self.timestamp_delta)),
        }
    }
}

/// The first fields of a record, which determine whether compaction retains it.
#[derive(Clone, Copy, Debug)]
pub struct RecordHead<'a> {
    /// Its offset, relative to the batch's base offset.
    pub offset_delta: i32,
    /// Its key, or `None` for null.
    pub key: Option<&'a [u8]>,
    /// Whether it has a value. Otherwise it is a tombstone.
    pub has_value: bool,
}

impl<'a> RecordHead<'a> {
    /// As [`RecordView::parse`], but ignores everything after the length of the value.
    #[inline]
    fn parse(body: &'a [u8]) -> Result<RecordHead<'a>, &'static str> {
        let mut cursor = Cursor::new(body);
        cursor.byte().ok_or("too short")?;
        cursor.varlong().ok_or("invalid timestamp delta")?;
        let offset_delta = cursor.varint().ok_or("invalid offset delta")?;
        let key = nullable(&mut cursor).ok_or("the key is longer than the record")?;
        let has_value = cursor.varint().ok_or("the value is longer than the record")? >= 0;
        Ok(RecordHead { offset_delta, key, has_value })
    }
}

/// Reads a length and the bytes. As in Kafka, any negative length means null.
#[inline]
fn nullable<'a>(cursor: &mut Cursor<'a>) -> Option<Option<&'a [u8]>> {
    match cursor.varint()? {
        length if length < 0 => Some(None),
        length => cursor.take(length as usize).map(Some),
    }
}

/// Writes the format that [`nullable`] reads.
fn put_nullable(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        None => put_varint(out, -1),
        Some(bytes) => {
            put_varint(out, bytes.len() as i32);
            out.extend_from_slice(bytes);
        }
    }
}

/// The size of what [`put_nullable`] writes.
fn nullable_bytes(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(1, |bytes| varint_bytes(bytes.len() as i32) + bytes.len())
}

fn header<'a>(cursor: &mut Cursor<'a>) -> Option<(&'a [u8], Option<&'a [u8]>)> {
    let length = usize::try_from(cursor.varint()?).ok()?;
    let key = cursor.take(length)?;
    Some((key, nullable(cursor)?))
}

/// The headers of a record: pairs of a key and a value or null. Clients read keys as UTF-8, but a broker does not check them.
#[derive(Clone, Copy, Debug)]
pub struct Headers<'a> {
    pub(super) rest: &'a [u8],
    pub(super) count: u32,
}

impl<'a> Headers<'a> {
    /// Encodes headers into `out`, and borrows them from there.
    pub fn written(headers: &[(impl AsRef<[u8]>, Option<&[u8]>)], out: &'a mut Vec<u8>) -> Headers<'a> {
        for (key, value) in headers {
            put_nullable(out, Some(key.as_ref()));
            put_nullable(out, *value);
        }
        Headers { rest: out, count: u32::try_from(headers.len()).expect("a record has fewer than 2^32 headers") }
    }
}

impl<'a> Iterator for Headers<'a> {
    type Item = (&'a [u8], Option<&'a [u8]>);

    fn next(&mut self) -> Option<Self::Item> {
        self.count = self.count.checked_sub(1)?;
        let mut cursor = Cursor::new(self.rest);
        let next = header(&mut cursor).expect("the headers were walked when the record was parsed");
        self.rest = cursor.rest();
        Some(next)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.count as usize, Some(self.count as usize))
    }
}

impl ExactSizeIterator for Headers<'_> {}

/// Iterates over the records of a batch. Each record borrows from the iterator until the next call.
pub struct Records<'a> {
    source: Payload<'a>,
    count: i32,
    index: i32,
    ended: bool,
}

enum Payload<'a> {
    Plain(&'a [u8]),
    Compressed(Stream<'a>),
}

impl<'a> Records<'a> {
    pub(super) fn open(payload: &'a [u8], info: &BatchInfo, bytes_max: usize) -> Result<Records<'a>, Malformed> {
        if info.record_count < 0 {
            return Err(Malformed::Count(info.record_count));
        }
        let codec = info.attributes.compression()?;
        let source = match codec.open(payload, bytes_max).map_err(|_| Malformed::Compressed(codec))? {
            None => Payload::Plain(payload),
            Some(reader) => Payload::Compressed(Stream::new(reader, codec, bytes_max)),
        };
        Ok(Records { source, count: info.record_count, index: 0, ended: false })
    }

    /// The next record; `None` after the last one, or an error if more bytes follow it.
    pub fn next_record(&mut self) -> Option<Result<RecordView<'_>, Malformed>> {
        self.next_parsed(RecordView::parse)
    }

    /// The first fields of the next record, without a check of the others. Otherwise as [`next_record`](Records::next_record).
    pub fn next_head(&mut self) -> Option<Result<RecordHead<'_>, Malformed>> {
        self.next_parsed(RecordHead::parse)
    }

    #[inline]
    fn next_parsed<'s, T>(
        &'s mut self,
        parse: impl FnOnce(&'s [u8]) -> Result<T, &'static str>,
    ) -> Option<Result<T, Malformed>> {
        if self.ended {
            return None;
        }
        if self.index == self.count {
            self.ended = true;
            return match self.source.at_end() {
                Ok(true) => None,
                Ok(false) => Some(Err(Malformed::TrailingBytes(self.count))),
                Err(malformed) => Some(Err(malformed)),
            };
        }
        let index = self.index;
        self.index += 1;
        let record =
            self.source.body(index).and_then(|body| parse(body).map_err(|fault| Malformed::Record { index, fault }));
        if record.is_err() {
            self.ended = true;
        }
        Some(record)
    }
}

impl Payload<'_> {
    #[inline]
    fn body(&mut self, index: i32) -> Result<&[u8], Malformed> {
        match self {
            Payload::Plain(rest) => {
                let (body, after) = split_record(rest).ok_or(Malformed::Record { index, fault: LENGTH })?;
                *rest = after;
                Ok(body)
            }
            Payload::Compressed(stream) => stream.body(index),
        }
    }

    fn at_end(&mut self) -> Result<bool, Malformed> {
        match self {
            Payload::Plain(rest) => Ok(rest.is_empty()),
            Payload::Compressed(stream) => Ok(!stream.fill(1)?),
        }
    }
}

pub(super) const LENGTH: &str = "its length exceeds the remaining bytes";

/// The first record without its length, and the bytes after it.
#[inline]
pub(super) fn split_record(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut cursor = Cursor::new(bytes);
    let length = usize::try_from(cursor.varint()?).ok()?;
    let body = cursor.take(length)?;
    Some((body, cursor.rest()))
}

/// A buffer for decompressed data, which is filled on demand.
struct Stream<'a> {
    reader: Box<dyn Read + Send + 'a>,
    codec: Compression,
    /// Not a `Vec`, whose `resize` writes one byte at a time in the unoptimized build of the tests.
    buffer: BytesMut,
    /// The data before this index was consumed.
    start: usize,
    /// How many more bytes may be decompressed.
    left_bytes: usize,
    bytes_max: usize,
}

impl<'a> Stream<'a> {
    const CHUNK_BYTES: usize = 16 << 10;

    fn new(reader: Box<dyn Read + Send + 'a>, codec: Compression, bytes_max: usize) -> Stream<'a> {
        Stream { reader, codec, buffer: BytesMut::new(), start: 0, left_bytes: bytes_max, bytes_max }
    }

    fn body(&mut self, index: i32) -> Result<&[u8], Malformed> {
        let malformed = |fault| Malformed::Record { index, fault };
        // A length has up to 5 bytes, but the last record may be shorter.
        self.fill(5)?;
        let mut cursor = Cursor::new(&self.buffer[self.start..]);
        let length = cursor.varint().and_then(|length| usize::try_from(length).ok());
        let length = length.ok_or(malformed(LENGTH))?;
        self.start = self.buffer.len() - cursor.rest().len();
        if !self.fill(length)? {
            return Err(malformed(LENGTH));
        }
        let from = self.start;
        self.start += length;
        Ok(&self.buffer[from..self.start])
    }

    /// Buffers at least `wanted` bytes, or all that remain. Returns whether there were enough.
    fn fill(&mut self, wanted: usize) -> Result<bool, Malformed> {
        if self.buffer.len() - self.start < wanted && self.start > 0 {
            self.buffer.copy_within(self.start.., 0);
            self.buffer.truncate(self.buffer.len() - self.start);
            self.start = 0;
        }
        while self.buffer.len() - self.start < wanted {
            let filled = self.buffer.len();
            // One byte more than allowed reveals data beyond the limit.
            let room = Self::CHUNK_BYTES.min(self.left_bytes.saturating_add(1));
            self.buffer.resize(filled + room, 0);
            let count = self.read(filled);
            self.buffer.truncate(filled + *count.as_ref().unwrap_or(&0));
            match count? {
                0 => return Ok(false),
                count if count > self.left_bytes => return Err(Malformed::DecompressedTooLarge(self.bytes_max)),
                count => self.left_bytes -= count,
            }
        }
        Ok(true)
    }

    fn read(&mut self, from: usize) -> Result<usize, Malformed> {
        loop {
            match self.reader.read(&mut self.buffer[from..]) {
                Ok(count) => return Ok(count),
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) if e.kind() == io::ErrorKind::FileTooLarge => {
                    return Err(Malformed::DecompressedTooLarge(self.bytes_max));
                }
                Err(_) => return Err(Malformed::Compressed(self.codec)),
            }
        }
    }
}
