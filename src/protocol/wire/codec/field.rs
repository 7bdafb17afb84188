//! The trait [`Field`], and its implementations for numbers, strings, bytes and collections.

use super::{DecodeError, Reader, Writer};
use crate::types::{self, GroupId, MemberId, TopicName, TransactionalId};
use bytes::{BufMut, Bytes};
use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// A type with an encoding. If a type has several, a marker type `As` selects one.
pub trait Field<As = Plain>: Sized {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError>;
    fn write(&self, writer: &mut Writer<'_, impl BufMut>);
}

/// The usual encoding of a type.
pub enum Plain {}

/// A field that can be null, which makes `Option<Self>` a field. The provided methods are for structs, which follow a byte of 1 or −1.
pub trait Nullable: Field {
    fn read_nullable(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        match reader.int8("a struct")? {
            1 => reader.read().map(Some),
            -1 => Ok(None),
            _ => Err(reader.malformed("neither a struct nor null").into()),
        }
    }

    fn write_nullable(value: Option<&Self>, writer: &mut Writer<'_, impl BufMut>) {
        let Some(value) = value else { return writer.write(&-1_i8) };
        writer.write(&1_i8);
        writer.write(value);
    }
}

impl<T: Nullable> Field for Option<T> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        T::read_nullable(reader)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        T::write_nullable(self.as_ref(), writer);
    }
}

impl Reader<'_> {
    /// Reads a field in its usual encoding.
    pub fn read<T: Field>(&mut self) -> Result<T, DecodeError> {
        T::read(self)
    }

    fn elements<As, T: Field<As>>(&mut self, count: usize) -> Result<Vec<T>, DecodeError> {
        let mut elements = Vec::new();
        for _ in 0..count {
            elements.push(T::read(self)?);
        }
        Ok(elements)
    }
}

impl<B: BufMut> Writer<'_, B> {
    /// Writes a field in its usual encoding.
    pub fn write<T: Field>(&mut self, value: &T) {
        value.write(self);
    }

    pub fn array<'e, T: Field + 'e>(&mut self, elements: impl ExactSizeIterator<Item = &'e T>) {
        self.length(elements.len());
        for element in elements {
            self.write(element);
        }
    }
}

/// Implements [`Field`] for types that are encoded as another type. `read` may fail with `?`.
#[macro_export]
macro_rules! conversions {
    ($(
        $(#[$doc:meta])*
        $type:ty $(as $as:ty)? => $encoded:ty { read($read:pat) => $decode:expr; write($write:pat) => $encode:expr; }
    )+) => {$(
        $(#[$doc])*
        impl $crate::wire::codec::Field<$($as)?> for $type {
            #[inline]
            fn read(reader: &mut $crate::wire::codec::Reader<'_>) -> Result<Self, $crate::wire::codec::DecodeError> {
                let $read = reader.read::<$encoded>()?;
                let decoded = $decode;
                Ok(decoded)
            }

            fn write(&self, writer: &mut $crate::wire::codec::Writer<'_, impl bytes::BufMut>) {
                let $write = self;
                writer.write::<$encoded>(&$encode);
            }
        }
    )+};
}
pub use conversions;

/// Implements [`Field`] for newtypes, which are encoded like the type inside.
#[macro_export]
macro_rules! newtypes {
    ($($type:ty),+) => {$(
        impl $crate::wire::codec::Field for $type {
            #[inline]
            fn read(reader: &mut $crate::wire::codec::Reader<'_>) -> Result<Self, $crate::wire::codec::DecodeError> {
                Ok(Self(reader.read()?))
            }

            fn write(&self, writer: &mut $crate::wire::codec::Writer<'_, impl bytes::BufMut>) {
                writer.write(&self.0);
            }
        }
    )+};
}
pub use newtypes;

macro_rules! integers {
    ($($type:ty),+) => {$(
        impl Field for $type {
            #[inline]
            fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Ok(Self::from_be_bytes(reader.take_array("a number")?))
            }

            fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
                writer.out().put_slice(&self.to_be_bytes());
            }
        }
    )+};
}

macro_rules! strings {
    ($($type:ty),+) => {$(
        impl Field for $type {
            #[inline]
            fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Ok(reader.string("a string")?.into())
            }

            fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
                writer.whole_string(self.borrow());
            }
        }

        impl Nullable for $type {
            #[inline]
            fn read_nullable(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
                Ok(reader.nullable_string("a string")?.map(Self::from))
            }

            fn write_nullable(value: Option<&Self>, writer: &mut Writer<'_, impl BufMut>) {
                match value {
                    Some(value) => writer.write(value),
                    None => writer.null_string(),
                }
            }
        }
    )+};
}

integers! { u8, i8, u16, i16, i32, i64, u128 }
strings! { String, Box<str>, Arc<str>, GroupId, MemberId, TransactionalId }
newtypes! {
    types::BrokerEpoch, types::BrokerId, types::Generation, types::LeaderEpoch, types::MemberEpoch, types::Offset,
    types::PartitionEpoch, types::PartitionIndex, types::ProducerEpoch, types::ProducerId, types::TimestampMs, types::TopicId
}

conversions! {
    bool => u8 {
        read(byte) => byte != 0;
        write(flag) => u8::from(*flag);
    }
    Uuid => u128 {
        read(number) => Uuid::from_u128(number);
        write(id) => id.as_u128();
    }
}

impl Field for TopicName {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(TopicName::new(reader.string("a topic name")?)?)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.whole_string(self.as_str());
    }
}

impl Field for Bytes {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let length = reader.length("bytes")?;
        let bytes = reader.take(length, "bytes")?;
        Ok(Bytes::copy_from_slice(bytes))
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.length(self.len());
        writer.out().put_slice(self);
    }
}

impl Nullable for Bytes {
    fn read_nullable(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        Ok(reader.nullable_bytes("bytes")?.map(Bytes::copy_from_slice))
    }

    fn write_nullable(value: Option<&Self>, writer: &mut Writer<'_, impl BufMut>) {
        match value {
            Some(bytes) => writer.write(bytes),
            None => writer.nullable_length(None),
        }
    }
}

impl<T: Field> Field for Arc<T> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.read().map(Arc::new)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.write::<T>(self);
    }
}

/// Two fields in a row.
impl<T: Field, U: Field> Field for (T, U) {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok((reader.read()?, reader.read()?))
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.write(&self.0);
        writer.write(&self.1);
    }
}

impl<T: Field> Field for Vec<T> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let count = reader.length("an array")?;
        reader.elements::<Plain, T>(count)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.array(self.iter());
    }
}

impl<T: Field> Nullable for Vec<T> {
    fn read_nullable(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        let Some(count) = reader.nullable_length("an array")? else { return Ok(None) };
        reader.elements::<Plain, T>(count).map(Some)
    }

    fn write_nullable(value: Option<&Self>, writer: &mut Writer<'_, impl BufMut>) {
        match value {
            Some(elements) => writer.write(elements),
            None => writer.nullable_length(None),
        }
    }
}

impl<T: Field + Ord> Field for BTreeSet<T> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut set = BTreeSet::new();
        for _ in 0..reader.length("an array")? {
            set.insert(reader.read()?);
        }
        Ok(set)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.array(self.iter());
    }
}

/// An array of structs, each with a key and a value.
impl<K: Field + Ord, V: Field> Field for BTreeMap<K, V> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut map = BTreeMap::new();
        for _ in 0..reader.length("an array")? {
            map.insert(reader.read()?, reader.read()?);
            reader.skip_tagged_fields("a struct")?;
        }
        Ok(map)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.length(self.len());
        for (key, value) in self {
            writer.write(key);
            writer.write(value);
            writer.no_tagged_fields();
        }
    }
}

/// The value is the whole content of a struct, so tagged fields follow it.
pub enum WithTags {}

impl<T: Field> Field<WithTags> for T {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let value = reader.read()?;
        reader.skip_tagged_fields("a struct")?;
        Ok(value)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.write(self);
        writer.no_tagged_fields();
    }
}

/// An array whose elements are encoded [`WithTags`].
pub enum Entries {}

impl<T: Field> Field<Entries> for Vec<T> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let count = reader.length("an array")?;
        reader.elements::<WithTags, T>(count)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.length(self.len());
        self.iter().for_each(|entry| Field::<WithTags>::write(entry, writer));
    }
}

/// All tagged fields of a struct, with their encoded content.
pub enum RawTags {}

impl Field<RawTags> for BTreeMap<i32, Bytes> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut fields = BTreeMap::new();
        // Collecting them would need an additional list, which the guard has not accounted for.
        for _ in 0..reader.tagged_field_count("a struct")? {
            let (tag, content) = reader.tagged_field("a struct")?;
            fields.insert(tag.cast_signed(), Bytes::copy_from_slice(content.rest()));
        }
        Ok(fields)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.tagged_fields(self.len() as u32);
        for (tag, content) in self {
            writer.raw_tagged_field(tag.cast_unsigned(), content);
        }
    }
}
