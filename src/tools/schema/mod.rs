//! Records in Confluent's format, converted to and from JSON with the schemas of a registry. `cli` and `http` use it.
//!
//! Such a key or value is a zero byte, the id of its schema in four bytes, and data in Avro, Protobuf or JSON. A header can name
//! the schema instead. A [`SchemaFile`] converts data without an id.
//!
//! For a large or complex record, the decoder does not check whether the JSON encodes back to the same bytes. Instead,
//! it names the branches of Avro unions, and above 4 MiB of JSON it adds the original bytes. These are never added for
//! a key or value that the console masks, or whose schema is identified by a GUID.
//!
//! Invariants:
//! * no record causes a panic, and `json` limits the size and depth of its JSON;
//! * the JSON of a decoded record and its [`Supplement`] give the same bytes in the [`Encoder`] of the same schema;
//! * only `api` and `file` do I/O, and they block.

mod api;
pub mod avro;
mod built_in;
mod check;
mod codec;
mod column;
mod file;
mod json;
mod json_tree;
mod number;
mod proto_file;
mod proto_limits;
mod proto_numbers;
mod proto_text;
mod proto_types;
mod proto_walk;
mod proto_zeros;
mod protobuf;
mod registry;
mod sieve;
mod subjects;
mod supplement;
mod tag;
#[cfg(test)]
mod tests;

pub use crate::config::RegistryConfig;
pub use api::{Transport, context_of, path_segment};
pub use avro::without_comments;
pub use check::{Breach, Checker, SubjectRules, SubjectVersion, Violation, address_endings};
pub use codec::Encoder;
pub use column::ColumnType;
pub use file::{FileContent, SchemaFile, read_imports};
pub use json_tree::Json;
pub use proto_file::ProtoFile;
pub use registry::Registry;
pub use sieve::Sieve;
pub use subjects::ask_briefly;
pub use supplement::Supplement;
pub use tag::{Part, Tag, Tagged};

use std::fmt;

const MAGIC: u8 = 0;
/// The magic byte and the id.
const PREFIX_BYTES: usize = 5;

/// The id of a schema in its registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SchemaId(pub u32);

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The language of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Apache Avro.
    Avro,
    /// Protocol Buffers.
    Protobuf,
    /// JSON Schema.
    Json,
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Format::Avro => "Avro",
            Format::Protobuf => "Protobuf",
            Format::Json => "JSON Schema",
        })
    }
}

/// A decoded key or value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    /// The schema that it was written with.
    pub tag: Tag,
    /// The language of that schema.
    pub format: Format,
    /// The content on one line, with fields in the order of the schema.
    pub json: String,
    /// The same without the names of the branches of unions, if it has any. Conditions and masks apply to this.
    pub bare_json: Option<String>,
    /// Whether messages within it are shown as bytes, because the schema lacks their type.
    pub has_opaque_parts: bool,
}

/// Selects a schema in a registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selector {
    /// The schema with this id.
    Id(SchemaId),
    /// The latest version of this subject.
    Subject(String),
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Selector::Id(id) => write!(f, "schema {id}"),
            Selector::Subject(subject) => write!(f, "subject '{subject}'"),
        }
    }
}

/// Why a record could not be decoded or encoded. No text contains a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The registry's settings or a schema file are invalid.
    #[error("{0}")]
    Config(String),
    /// The registry cannot be reached, refuses the credentials, or fails.
    #[error("could not read from the schema registry at {url}: {reason}")]
    Unavailable {
        /// The registry, without credentials.
        url: String,
        /// The cause, and the next step if there is one.
        reason: String,
    },
    /// The registry has refused a [call](Registry::call), with this code and message.
    #[error("{1}")]
    Refused(u64, String),
    /// The registry does not have the schema, which this text names.
    #[error("the schema registry has no {0}")]
    NotFound(String),
    /// The registry returned a schema that is invalid or not supported.
    #[error("cannot use schema {0}: {1}")]
    Schema(Tag, String),
    /// The bytes do not start with a schema id.
    #[error("the data is not in Confluent's format")]
    NoSchemaId,
    /// The bytes or the JSON do not match the schema, or exceed a limit.
    #[error("the data does not match schema {0}: {1}")]
    Data(Tag, String),
    /// The same for the schema in this file.
    #[error("the data does not match {0}: {1}")]
    FileData(String, String),
    /// Only the original bytes have all fields, and they are missing or do not match the JSON.
    #[error(
        "the record has fields that its schema lacks, and they would be lost: to accept that, remove value_has_unknown_fields or key_has_unknown_fields"
    )]
    UnknownFields,
}

/// The schema id of a key or value in Confluent's format. Ids start at 1, so small numbers in eight bytes have none.
pub fn schema_id(bytes: &[u8]) -> Option<SchemaId> {
    let [MAGIC, id @ ..] = *bytes.first_chunk::<PREFIX_BYTES>()? else { return None };
    u32::try_from(i32::from_be_bytes(id)).ok().filter(|id| *id > 0).map(SchemaId)
}

/// Describes a key or value in Confluent's format without a registry: `Confluent format, schema 42`.
pub fn label(bytes: &[u8]) -> Option<String> {
    schema_id(bytes).map(|id| format!("Confluent format, schema {id}"))
}
