//! Checks the body of a request before the `kafka-protocol` crate decodes it. Responses get the same walk with wider limits.
//!
//! The crate passes the count of an array directly to `Vec::with_capacity`, so that four bytes can request 150 GB, and a failed
//! allocation aborts the process. The guard walks the body along a compact table of shapes, reads every length as the crate does, and
//! rejects bodies that the crate must not decode.
//!
//! Invariants. An accepted body
//! * begins with one request of its API and version, whose length is returned. Bytes after it are skipped;
//! * has no array that claims more elements than the following bytes can hold;
//! * has at most `ELEMENTS_MAX` elements in all its arrays, apart from single bytes;
//! * takes at most [`decoded_bytes_max`] bytes once it is decoded, in addition to the copy of its own bytes;
//! * is read by the crate at the same positions: every known tagged field has exactly the stated size, varints have no excess bits,
//!   and a nullable struct begins with 1 or −1.
//!
//! The walk allocates nothing, its recursion is bounded by the table, and its time is linear in the size of the body. It does not check
//! UTF-8, which the crate does.

#[cfg(test)]
mod tests;

use super::api::ApiKey;
use super::codec::{Format, Reader};
use super::definitions;
use super::malformed::Malformed;
use super::shape::{Field, Kind, Shape};

/// The memory that any decoded request may take, however small its body is.
const DECODED_BYTES_ALLOWANCE: usize = 1 << 20;
/// The additional memory for each byte of the body. Elements with a name of seven or more characters need less. Those with shorter
/// names use up the allowance, which suffices for 14,000 of the smallest topics in a Metadata request.
const DECODED_BYTES_PER_BYTE: usize = 8;
/// The upper limit. It suffices for 700,000 of the largest elements, more than a cluster has partitions.
const DECODED_BYTES_LIMIT: usize = 64 << 20;
/// The number of elements in all arrays of a request. A partition's number takes four bytes, but its result up to several hundred.
const ELEMENTS_MAX: usize = 1_000_000;

/// The memory for the structs of a response. It suffices for the metadata of three million partitions.
const RESPONSE_BYTES_LIMIT: usize = 512 << 20;

/// The memory for the first unknown tagged field of a struct (a leaf of a `BTreeMap<i32, Bytes>`), and for each further one.
const FIRST_UNKNOWN_TAG_DECODED_BYTES: usize = 416;
const NEXT_UNKNOWN_TAG_DECODED_BYTES: usize = 96;

/// How much memory the structs of a request with `body_bytes` may take: 1 MiB plus eight bytes for each byte, at most 64 MiB. A small
/// element takes up to 36 times as much memory as on the wire; this limits the cost of a frame full of them.
#[must_use]
pub const fn decoded_bytes_max(body_bytes: usize) -> usize {
    let scaled = body_bytes.saturating_mul(DECODED_BYTES_PER_BYTE).saturating_add(DECODED_BYTES_ALLOWANCE);
    if scaled < DECODED_BYTES_LIMIT { scaled } else { DECODED_BYTES_LIMIT }
}

/// Checks whether `body` may be decoded as a request, and returns the length of the request. Like Kafka, the broker skips bytes after
/// it: librdkafka 2.16 sends some after Metadata version 13.
///
/// # Errors
/// The body does not match the schema of `version`, or would take too much memory.
pub fn check(api: ApiKey, version: i16, body: &[u8]) -> Result<usize, Malformed> {
    if !api.api().serves(version) {
        return Err(Malformed::new("unsupported version", 0));
    }
    let format = Format { version, is_flexible: api.api().is_flexible(version) };
    let mut walk = Walk {
        reader: Reader::new(body, format),
        format,
        budget: decoded_bytes_max(body.len()),
        elements: 0,
        is_request: true,
    };
    walk.structure(api.api().request())?;
    Ok(walk.reader.position())
}

/// Checks whether `body` may be decoded as a response. It may have any number of elements, and the crate checks its nulls. APIs that
/// Klamm lacks, and versions that Kafka 4 has removed, have no shapes and pass unchecked.
///
/// # Errors
/// As [`check`].
pub fn check_response(key: i16, version: i16, body: &[u8]) -> Result<(), Malformed> {
    let Some(shape) = definitions::response_shape(key) else { return Ok(()) };
    let definition = definitions::find(key);
    if version < definition.versions.0 {
        return Ok(());
    }
    let format = Format { version, is_flexible: version >= definition.flexible_from };
    Walk { reader: Reader::new(body, format), format, budget: RESPONSE_BYTES_LIMIT, elements: 0, is_request: false }
        .structure(shape)
}

struct Walk<'a> {
    reader: Reader<'a>,
    format: Format,
    /// How much memory the rest of the request may take once it is decoded.
    budget: usize,
    /// The elements that count towards [`ELEMENTS_MAX`] so far.
    elements: usize,
    is_request: bool,
}

#[derive(Clone, Copy)]
enum Nullability {
    Nullable,
    Required,
}

impl Walk<'_> {
    fn structure(&mut self, shape: Shape) -> Result<(), Malformed> {
        let version = self.format.version;
        for field in shape.iter().filter(|field| field.tag.is_none() && field.is_in(version)) {
            self.field(field)?;
        }
        if self.format.is_flexible { self.tagged_fields(shape) } else { Ok(()) }
    }

    fn field(&mut self, field: &Field) -> Result<(), Malformed> {
        let nullability =
            if field.is_nullable_in(self.format.version) { Nullability::Nullable } else { Nullability::Required };
        self.value(&field.kind, nullability)
    }

    fn value(&mut self, kind: &Kind, nullability: Nullability) -> Result<(), Malformed> {
        match (kind, nullability) {
            (Kind::Fixed(bytes), _) => self.reader.take(*bytes, "a number").map(drop),
            (Kind::String, _) => {
                let string = self.reader.nullable_string_bytes("a string")?;
                self.check_null(string, nullability)
            }
            (Kind::Bytes, _) => {
                let bytes = self.reader.nullable_bytes("bytes")?;
                self.check_null(bytes, nullability)
            }
            (Kind::Array(element), _) => {
                let count = self.reader.nullable_length("an array")?;
                self.check_null(count, nullability)?;
                self.elements(element, count.unwrap_or(0))
            }
            (Kind::Struct(shape), Nullability::Required) => self.structure(shape),
            (Kind::Struct(shape), Nullability::Nullable) => match self.reader.int8("a struct")? {
                1 => self.structure(shape),
                -1 => Ok(()),
                _ => Err(self.reader.malformed("neither a struct nor null")),
            },
        }
    }

    fn elements(&mut self, element: &Kind, count: usize) -> Result<(), Malformed> {
        if count > self.reader.remaining() / element.wire_bytes_min(self.format) {
            return Err(self.reader.malformed("an array has more elements than the frame can hold"));
        }
        self.spend(count.saturating_mul(element.decoded_bytes()))?;
        // Single bytes are the types of acknowledged records, which have no results of their own.
        if !matches!(element, Kind::Fixed(1)) {
            self.elements += count;
        }
        if self.is_request && self.elements > ELEMENTS_MAX {
            return Err(self.reader.malformed("the arrays of the request have more than a million elements"));
        }
        for _ in 0..count {
            self.value(element, Nullability::Required)?;
        }
        Ok(())
    }

    fn tagged_fields(&mut self, shape: Shape) -> Result<(), Malformed> {
        let mut price_of_unknown = FIRST_UNKNOWN_TAG_DECODED_BYTES;
        for _ in 0..self.reader.unsigned_varint("a tagged field")? {
            let tag = self.reader.unsigned_varint("a tagged field")?;
            let size = self.reader.unsigned_varint("a tagged field")? as usize;
            let start = self.reader.position();
            match shape.iter().find(|field| field.tag == Some(tag) && field.is_in(self.format.version)) {
                Some(field) => self.field(field)?,
                None => {
                    self.spend(price_of_unknown)?;
                    price_of_unknown = NEXT_UNKNOWN_TAG_DECODED_BYTES;
                    self.reader.take(size, "a tagged field")?;
                }
            }
            if self.reader.position() - start != size {
                return Err(self.reader.malformed("a tagged field does not fill its size"));
            }
        }
        Ok(())
    }

    fn check_null<T>(&self, value: Option<T>, nullability: Nullability) -> Result<(), Malformed> {
        match (value, nullability) {
            (None, Nullability::Required) if self.is_request => Err(self.reader.malformed("a required field is null")),
            (_, Nullability::Nullable | Nullability::Required) => Ok(()),
        }
    }

    fn spend(&mut self, bytes: usize) -> Result<(), Malformed> {
        match self.budget.checked_sub(bytes) {
            Some(left) => {
                self.budget = left;
                Ok(())
            }
            None if self.is_request => Err(self.reader.malformed("the request would take too much memory")),
            None => Err(self.reader.malformed("the response would take too much memory")),
        }
    }
}
