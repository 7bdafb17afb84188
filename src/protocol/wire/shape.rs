//! A notation for the fields of requests, by version.
//!
//! Invariants: shapes are constants without cycles, which bounds the recursion of the guard. They contain all fields of the crate's
//! structs in the order of the wire, including known tagged fields.
//!
//! Notation: `STRING.since(3)`, `INT32.until(14)`, `INT64.since(18).tagged(1)`, `array(&STRING).nullable_since(1)`;
//! `structure(&Kind::Struct(&[…]))` is one struct, `structures(…)` an array of structs.

use super::codec::Format;

/// The fields of a request, or of a struct in it, in the order of the wire.
pub(super) type Shape = &'static [Field];

/// A field and the versions that have it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Field {
    pub(super) kind: Kind,
    since: i16,
    until: i16,
    nullable_since: Option<i16>,
    pub(super) tag: Option<u32>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    /// A number, Boolean or UUID of so many bytes.
    Fixed(usize),
    /// A two-byte or compact length, and text.
    String,
    /// A four-byte or compact length, and bytes or records.
    Bytes,
    /// A four-byte or compact count, and the elements.
    Array(&'static Kind),
    /// The fields of a struct, and tagged fields in a flexible version. If it is nullable, a byte before it says whether it is null.
    Struct(Shape),
}

pub(super) const INT8: Field = field(Kind::Fixed(1));
pub(super) const BOOL: Field = INT8;
pub(super) const INT16: Field = field(Kind::Fixed(2));
pub(super) const INT32: Field = field(Kind::Fixed(4));
pub(super) const INT64: Field = field(Kind::Fixed(8));
pub(super) const UUID: Field = field(Kind::Fixed(16));
pub(super) const STRING: Field = field(Kind::String);
pub(super) const BYTES: Field = field(Kind::Bytes);

const fn field(kind: Kind) -> Field {
    Field { kind, since: 0, until: i16::MAX, nullable_since: None, tag: None }
}

/// An array of numbers or strings.
pub(super) const fn array(of: &'static Field) -> Field {
    field(Kind::Array(&of.kind))
}

/// One struct.
pub(super) const fn structure(kind: &'static Kind) -> Field {
    field(*kind)
}

/// An array of structs.
pub(super) const fn structures(kind: &'static Kind) -> Field {
    field(Kind::Array(kind))
}

impl Field {
    pub(super) const fn since(self, version: i16) -> Field {
        Field { since: version, ..self }
    }

    /// The last version that has the field.
    pub(super) const fn until(self, version: i16) -> Field {
        Field { until: version, ..self }
    }

    pub(super) const fn nullable_since(self, version: i16) -> Field {
        Field { nullable_since: Some(version), ..self }
    }

    pub(super) const fn tagged(self, tag: u32) -> Field {
        Field { tag: Some(tag), ..self }
    }

    pub(super) fn is_in(&self, version: i16) -> bool {
        self.since <= version && version <= self.until
    }

    pub(super) fn is_nullable_in(&self, version: i16) -> bool {
        self.nullable_since.is_some_and(|since| since <= version)
    }
}

impl Kind {
    /// The smallest size on the wire of a value that is not null. At least one, because the guard divides by it.
    pub(super) fn wire_bytes_min(&self, format: Format) -> usize {
        let length_bytes = |rigid| if format.is_flexible { 1 } else { rigid };
        match self {
            Kind::Fixed(bytes) => *bytes,
            Kind::String => length_bytes(2),
            Kind::Bytes | Kind::Array(_) => length_bytes(4),
            Kind::Struct(shape) => {
                let here = shape.iter().filter(|field| field.tag.is_none() && field.is_in(format.version));
                let fields: usize = here.map(|field| field.wire_bytes_min(format)).sum();
                (fields + usize::from(format.is_flexible)).max(1)
            }
        }
    }

    /// The size of a decoded value in memory, without heap allocations. A decoded struct has the fields of every version. The tests
    /// compare this with the sizes of the crate's structs.
    pub(super) fn decoded_bytes(&self) -> usize {
        match self {
            Kind::Fixed(bytes) => *bytes,
            Kind::String | Kind::Bytes => 32,
            Kind::Array(_) => 24,
            Kind::Struct(shape) => {
                let fields: usize = shape.iter().map(|field| field.kind.decoded_bytes()).sum();
                (fields + TAGGED_FIELDS_DECODED_BYTES).next_multiple_of(8)
            }
        }
    }
}

/// The map of unknown tagged fields that every struct of the crate has.
const TAGGED_FIELDS_DECODED_BYTES: usize = 24;

impl Field {
    fn wire_bytes_min(&self, format: Format) -> usize {
        match self.kind {
            // A null struct has one byte.
            Kind::Struct(_) if self.is_nullable_in(format.version) => 1,
            kind => kind.wire_bytes_min(format),
        }
    }
}
