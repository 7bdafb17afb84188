//! How a key or value names its schema: with an id in front of its data, or with an id or a GUID in a header of the record.

use super::{MAGIC, PREFIX_BYTES, SchemaId, schema_id};
use std::borrow::Cow;
use std::fmt;
use uuid::Uuid;

/// Precedes a GUID, as [`MAGIC`] precedes an id.
const GUID_MAGIC: u8 = 1;

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

impl Part {
    /// "key" or "value".
    pub fn name(self) -> &'static str {
        match self {
            Part::Key => "key",
            Part::Value => "value",
        }
    }

    /// The header that can name its schema.
    pub fn header(self) -> &'static str {
        match self {
            Part::Key => "__key_schema_id",
            Part::Value => "__value_schema_id",
        }
    }

    /// The subject under which serializers register its schema by default.
    pub fn subject(self, topic: &str) -> String {
        [topic, "-", self.name()].concat()
    }
}

/// The name of a schema in a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Tag {
    /// Unique within a context of the registry.
    Id(SchemaId),
    /// Unique everywhere.
    Guid(Uuid),
}

impl Tag {
    /// The field for it in the JSON of a record. `part` is `key` or `value`.
    pub fn to_json_field(self, part: &str) -> (String, serde_json::Value) {
        match self {
            Tag::Id(id) => (format!("{part}_schema_id"), id.0.into()),
            Tag::Guid(guid) => (format!("{part}_schema_guid"), guid.to_string().into()),
        }
    }
}

impl fmt::Display for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Tag::Id(id) => write!(f, "{id}"),
            Tag::Guid(guid) => write!(f, "{guid}"),
        }
    }
}

/// A key or value that names a schema.
#[derive(Debug)]
pub struct Tagged<'a> {
    /// Its schema.
    pub tag: Tag,
    /// With the indexes of a Protobuf message in front, also if they were in the header.
    pub(super) data: Cow<'a, [u8]>,
}

impl<'a> Tagged<'a> {
    /// `None` if it names no schema. A header counts first, as in Confluent's deserializers.
    pub fn find<'h>(
        part: Part,
        bytes: &'a [u8],
        headers: impl Iterator<Item = (&'h [u8], Option<&'h [u8]>)>,
    ) -> Option<Tagged<'a>> {
        let header = headers.filter(|(name, _)| *name == part.header().as_bytes()).last();
        let Some(header) = header.and_then(|(_, value)| value) else { return Tagged::from_prefix(bytes) };
        let (tag, indexes) = match header.split_first()? {
            (&MAGIC, _) => (Tag::Id(schema_id(header)?), &header[PREFIX_BYTES..]),
            (&GUID_MAGIC, rest) => {
                let (guid, indexes) = rest.split_first_chunk::<16>()?;
                (Tag::Guid(Uuid::from_bytes(*guid)), indexes)
            }
            _ => return None,
        };
        let data = if indexes.is_empty() { Cow::Borrowed(bytes) } else { Cow::Owned([indexes, bytes].concat()) };
        Some(Tagged { tag, data })
    }

    /// The data without the name of its schema.
    pub fn data(&self) -> &[u8] {
        &self.data
    }

    /// The data with its id in front. `None` for a GUID.
    pub(super) fn with_prefix(&self) -> Option<Vec<u8>> {
        let Tag::Id(id) = self.tag else { return None };
        Some([&[MAGIC][..], &id.0.to_be_bytes()[..], &self.data[..]].concat())
    }

    pub(super) fn from_prefix(bytes: &'a [u8]) -> Option<Tagged<'a>> {
        Some(Tagged { tag: Tag::Id(schema_id(bytes)?), data: Cow::Borrowed(&bytes[PREFIX_BYTES..]) })
    }
}
