//! The macro [`record_table!`], which encodes the records of an internal topic as Kafka does, and the field types that they share.
//!
//! A key is its type (2 bytes) and fields that are not flexible. A value is its version (2 bytes) and fields; a tombstone has none. Bytes
//! after the fields are ignored.
//!
//! Invariant: no input panics, and a length in it reserves no memory.

use crate::wire::codec::{DecodeError, Dialect, Field, Format, Plain, Reader, Writer, conversions};
use bytes::BufMut;
use std::sync::Arc;

/// The initial capacity of keys and values; most need no more.
pub(crate) const CAPACITY_BYTES: usize = 96;

/// Implements `LogRecord` from a row for each type of key: `TYPE: key(fields), value(field) => record;`. The record names these fields, and
/// serves as both pattern and constructor. Keys of other types are skipped.
///
/// * `TYPE or OLD`: keys of type `OLD` are read in the same way.
/// * `value(field as Marker)` selects another encoding.
/// * `value(field, VERSIONS, written in VERSION)` is for values with more [`Versions`] than a flexible version 0.
/// * `record if CONDITION`: the row writes only these records.
macro_rules! record_table {
    (impl $log_record:ident for $record:ty {$(
        $key_type:literal $(or $old_type:literal)?:
        key($($name:ident),+), value($value:ident $(as $as:ty)? $(, $versions:expr, written in $version:expr)?)
        => $($path:ident)::+ {$($fields:tt)*} $(if $condition:expr)?;
    )+}) => {
        #[allow(unused_variables, reason = "a pattern binds the fields of both key and value")]
        impl $log_record for $record {
            fn read(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, klamm_protocol::wire::codec::DecodeError> {
                let mut key = $crate::runtime::record_table::reader(key);
                match key.int16("the type of the key")? {
                    $($key_type $(| $old_type)? => {
                        $(let $name = key.read()?;)+
                        let versions = record_table!(@versions $($versions)?);
                        let $value = <_ as $crate::runtime::record_table::Value<$($as)?>>::decode(value, versions)?;
                        Ok(Some($($path)::+ {$($fields)*}))
                    })+
                    _ => Ok(None),
                }
            }

            fn key(&self) -> Vec<u8> {
                let mut key = Vec::with_capacity($crate::runtime::record_table::CAPACITY_BYTES);
                let mut writer = klamm_protocol::wire::codec::Writer::new(&mut key, klamm_protocol::wire::codec::Format::CLASSIC);
                match self {
                    $($($path)::+ {$($fields)*} $(if $condition)? => {
                        writer.int16($key_type);
                        $(writer.write($name);)+
                    })+
                }
                key
            }

            fn value(&self) -> Option<Vec<u8>> {
                match self {
                    $($($path)::+ {$($fields)*} $(if $condition)? => {
                        let format = record_table!(@format $($versions, $version)?);
                        <_ as $crate::runtime::record_table::Value<$($as)?>>::encode($value, format)
                    })+
                }
            }
        }
    };
    (@versions) => { $crate::runtime::record_table::Versions { newest: 0, flexible_since: 0 } };
    (@versions $versions:expr) => { $versions };
    (@format) => { klamm_protocol::wire::codec::Format::FLEXIBLE };
    (@format $versions:expr, $version:expr) => { klamm_protocol::wire::codec::Format::new($version, $versions.flexible_since) };
}
pub(crate) use record_table;

/// The value of a record, or its absence in a tombstone.
pub trait Value<As = Plain>: Sized {
    fn decode(value: Option<&[u8]>, versions: Versions) -> Result<Self, DecodeError>;
    fn encode(&self, format: Format) -> Option<Vec<u8>>;
}

impl<As, T: Field<As>> Value<As> for Option<T> {
    fn decode(value: Option<&[u8]>, versions: Versions) -> Result<Self, DecodeError> {
        let Some(value) = value else { return Ok(None) };
        T::read(&mut versions.reader(value)?).map(Some)
    }

    fn encode(&self, format: Format) -> Option<Vec<u8>> {
        let content = self.as_ref()?;
        let mut value = Vec::with_capacity(CAPACITY_BYTES);
        let mut writer = Writer::new(&mut value, format);
        writer.int16(format.version);
        content.write(&mut writer);
        Some(value)
    }
}

/// The versions of a value that can be read, from 0 on.
#[derive(Clone, Copy, Debug)]
pub struct Versions {
    pub newest: i16,
    pub flexible_since: i16,
}

impl Versions {
    /// Reads the version of a value, and returns a reader for its fields.
    pub fn reader(self, value: &[u8]) -> Result<Reader<'_>, DecodeError> {
        let mut reader = reader(value);
        let version = reader.int16("the version")?;
        if !(0..=self.newest).contains(&version) {
            return Err(DecodeError::UnknownCode { name: "value version", code: version });
        }
        reader.set_format(Format::new(version, self.flexible_since));
        Ok(reader)
    }
}

/// A reader for fields that are not flexible.
pub fn reader(bytes: &[u8]) -> Reader<'_> {
    Reader::with_dialect(bytes, Format::CLASSIC, Dialect::Coordinator)
}

/// The end of a value without tagged fields. They are not read, so the value is valid without them.
pub struct UnreadTags;

impl Field for UnreadTags {
    fn read(_: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(UnreadTags)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.no_tagged_fields();
    }
}

/// A nullable string for which empty also means none.
pub enum EmptyIsNull {}

conversions! {
    Option<Arc<str>> as EmptyIsNull => Option<Arc<str>> {
        read(string) => string.filter(|string| !string.is_empty());
        write(string) => string.clone();
    }
}
