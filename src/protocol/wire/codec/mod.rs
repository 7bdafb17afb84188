//! The encoding of Kafka's fields, in requests, responses and stored records.
//!
//! * [`Reader`] and [`Writer`] handle numbers, lengths, strings and tagged fields. The codecs of frequent requests call them directly.
//! * [`Field`] is a type with an encoding. [`layouts!`] implements it for structs, and [`conversions!`] for types that are encoded as
//!   another type.
//!
//! Invariant: no read panics or goes beyond the available bytes, whatever a length claims.

mod common_types;
mod field;
mod layout;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

pub use field::{Entries, Field, Nullable, Plain, RawTags, WithTags, conversions, newtypes};
pub use layout::{is_equal, layouts};
pub use reader::Reader;
pub use writer::{Writer, end_frame};

use super::Malformed;
use crate::types::InvalidTopicName;

/// The version of a message or record, and how it encodes lengths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Format {
    pub version: i16,
    /// Whether lengths are compact and structs end with tagged fields (KIP-482). Otherwise lengths have two or four bytes.
    pub is_flexible: bool,
}

impl Format {
    /// Version 0 with lengths of two or four bytes.
    pub const CLASSIC: Format = Format { version: 0, is_flexible: false };
    /// Version 0 with compact lengths.
    pub const FLEXIBLE: Format = Format { version: 0, is_flexible: true };

    pub const fn new(version: i16, flexible_since: i16) -> Format {
        Format { version, is_flexible: version >= flexible_since }
    }
}

/// How a [`Reader`] treats unusual input. Data that a released version could read must stay readable.
///
/// | input | `Request` | `Metadata` | `Coordinator` |
/// |---|---|---|---|
/// | a string above 32,767 bytes | error | accepted | accepted |
/// | a length below −1 | error | error | null |
/// | null for required bytes or a required array | error | error | empty |
/// | a varint of five bytes and more than 32 bits | error | its low 32 bits | the largest number |
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// A request that nothing has checked yet.
    Request,
    /// A record of the metadata log.
    Metadata,
    /// A record of an internal topic, or the subscription or assignment of a classic consumer.
    Coordinator,
}

/// Why a [`Field`] could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("{0} is negative")]
    Negative(&'static str),
    #[error("{name} {code} is unknown")]
    UnknownCode { name: &'static str, code: i16 },
    #[error(transparent)]
    TopicName(#[from] InvalidTopicName),
}
