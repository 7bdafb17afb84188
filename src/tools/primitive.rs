//! Numbers as Java's serializers write them, and UUIDs of 16 bytes.

use std::ops::Range;
use uuid::{Uuid, Variant};

/// The sizes of everyday doubles. As longs, the same bytes would have 19 digits.
const LIKELY_DOUBLES: Range<f64> = 1e-12..1e18;

/// The type of a key, value or header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Primitive {
    /// A big-endian integer of 4 bytes.
    Int,
    /// One of 8 bytes.
    Long,
    /// A big-endian double.
    Double,
    /// A UUID, as 16 bytes or as text.
    Uuid,
}

impl Primitive {
    /// The type with this name.
    pub fn from_name(name: &str) -> Option<Primitive> {
        [Primitive::Int, Primitive::Long, Primitive::Double, Primitive::Uuid].into_iter().find(|one| one.name() == name)
    }

    /// Its name in options and labels.
    pub fn name(self) -> &'static str {
        match self {
            Primitive::Int => "int",
            Primitive::Long => "long",
            Primitive::Double => "double",
            Primitive::Uuid => "uuid",
        }
    }

    /// The bytes as text; `None` if they have another length.
    pub fn decode(self, bytes: &[u8]) -> Option<String> {
        Some(match self {
            Primitive::Int => i32::from_be_bytes(bytes.try_into().ok()?).to_string(),
            Primitive::Long => i64::from_be_bytes(bytes.try_into().ok()?).to_string(),
            Primitive::Double => format!("{:?}", f64::from_be_bytes(bytes.try_into().ok()?)),
            Primitive::Uuid => Uuid::from_slice(bytes).or_else(|_| Uuid::try_parse_ascii(bytes)).ok()?.to_string(),
        })
    }
}

/// The likely meaning of bytes that are not text, such as `48 (long)`.
pub fn guess(bytes: &[u8]) -> Option<String> {
    let is_uuid = |id: Uuid| id.get_variant() == Variant::RFC4122 && id.get_version().is_some();
    let kind = match bytes.len() {
        4 => Primitive::Int,
        8 if LIKELY_DOUBLES.contains(&f64::from_be_bytes(bytes.try_into().ok()?).abs()) => Primitive::Double,
        8 => Primitive::Long,
        16 if Uuid::from_slice(bytes).is_ok_and(is_uuid) => Primitive::Uuid,
        _ => return None,
    };
    if as_text(bytes).is_some() { None } else { Some(format!("{} ({})", kind.decode(bytes)?, kind.name())) }
}

/// The bytes, unless they are binary data.
pub fn as_text(bytes: &[u8]) -> Option<&str> {
    let is_binary = |byte: u8| byte.is_ascii_control() && !b"\t\r\n\x1b".contains(&byte);
    std::str::from_utf8(bytes).ok().filter(|text| !text.bytes().any(is_binary))
}
