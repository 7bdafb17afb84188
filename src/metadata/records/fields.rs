//! The encoding of fields in metadata records, which is that of the protocol's flexible versions (KIP-482).
//!
//! Invariant: no input panics, and a length in it reserves no memory.

use super::{InvalidRecord, LeaderRecoveryState, NewLeader};
use crate::metadata::{
    Acl, Endpoint, EntityName, Operation, PatternType, Permission, QuotaValue, ResourceType, ScramCredential,
    SecurityProtocol, SupportedFeature,
};
use crate::types::{
    BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, ProducerId, TimestampMs, TopicId, TopicName,
};
use uuid::Uuid;

/// A type of field.
pub(super) trait Field: Sized {
    /// Reads a value from the front of the input.
    fn read(input: &mut &[u8]) -> Result<Self, InvalidRecord>;
    fn write(&self, output: &mut Vec<u8>);
}

macro_rules! integers {
    ($($type:ident)+) => {$(
        impl Field for $type {
            fn read(input: &mut &[u8]) -> Result<$type, InvalidRecord> {
                let (bytes, rest) = input.split_first_chunk().ok_or(InvalidRecord::Malformed)?;
                *input = rest;
                Ok($type::from_be_bytes(*bytes))
            }

            fn write(&self, output: &mut Vec<u8>) {
                output.extend_from_slice(&self.to_be_bytes());
            }
        }
    )+};
}

integers! { u8 i8 u16 i16 i32 i64 u128 }

/// Newtypes are encoded like the type inside.
macro_rules! newtypes {
    ($($type:ident)+) => {$(
        impl Field for $type {
            fn read(input: &mut &[u8]) -> Result<$type, InvalidRecord> {
                Field::read(input).map($type)
            }

            fn write(&self, output: &mut Vec<u8>) {
                self.0.write(output);
            }
        }
    )+};
}

newtypes! { BrokerEpoch BrokerId LeaderEpoch PartitionEpoch PartitionIndex ProducerId TimestampMs TopicId }

/// Enums are encoded as their codes.
macro_rules! codes {
    ($($type:ident($code:ident, $from_code:ident, $name:literal))+) => {$(
        impl Field for $type {
            fn read(input: &mut &[u8]) -> Result<$type, InvalidRecord> {
                let code = $code::read(input)?;
                $type::$from_code(code).ok_or(InvalidRecord::UnknownCode { name: $name, code: code.into() })
            }

            fn write(&self, output: &mut Vec<u8>) {
                self.code().write(output);
            }
        }
    )+};
}

codes! {
    LeaderRecoveryState(i8, from_code, "leader recovery state")
    Operation(i8, from_code, "ACL operation")
    PatternType(i8, from_code, "ACL pattern type")
    Permission(i8, from_code, "ACL permission type")
    ResourceType(i8, from_code, "ACL resource type")
    SecurityProtocol(i16, of_code, "security protocol")
}

/// Structs are encoded as their fields in this order. Those in arrays end with tagged fields, of which none is defined.
macro_rules! structs {
    ($($type:ident { $($field:ident),+ } $($end:ident)?;)+) => {$(
        impl Field for $type {
            fn read(input: &mut &[u8]) -> Result<$type, InvalidRecord> {
                $(let $field = Field::read(input)?;)+
                $($end::read(input)?;)?
                Ok($type { $($field),+ })
            }

            fn write(&self, output: &mut Vec<u8>) {
                $(self.$field.write(output);)+
                $($end.write(output);)?
            }
        }
    )+};
}

structs! {
    Acl { resource_type, resource_name, pattern_type, principal, host, operation, permission };
    Endpoint { name, host, port, protocol } NoTaggedFields;
    ScramCredential { salt, stored_key, server_key, iterations };
    SupportedFeature { name, min_level, max_level } NoTaggedFields;
}

impl Field for bool {
    fn read(input: &mut &[u8]) -> Result<bool, InvalidRecord> {
        i8::read(input).map(|value| value != 0)
    }

    fn write(&self, output: &mut Vec<u8>) {
        i8::from(*self).write(output);
    }
}

/// A signed number that is never negative.
impl Field for u32 {
    fn read(input: &mut &[u8]) -> Result<u32, InvalidRecord> {
        u32::try_from(i32::read(input)?).map_err(|_| InvalidRecord::Malformed)
    }

    fn write(&self, output: &mut Vec<u8>) {
        self.cast_signed().write(output);
    }
}

impl Field for Uuid {
    fn read(input: &mut &[u8]) -> Result<Uuid, InvalidRecord> {
        u128::read(input).map(Uuid::from_u128)
    }

    fn write(&self, output: &mut Vec<u8>) {
        self.as_u128().write(output);
    }
}

impl<T: Field> Field for Vec<T> {
    fn read(input: &mut &[u8]) -> Result<Vec<T>, InvalidRecord> {
        Option::read(input)?.ok_or(InvalidRecord::Malformed)
    }

    fn write(&self, output: &mut Vec<u8>) {
        write_length(self.len(), output);
        self.iter().for_each(|element| element.write(output));
    }
}

impl<T: Field> Field for Option<Vec<T>> {
    fn read(input: &mut &[u8]) -> Result<Option<Vec<T>>, InvalidRecord> {
        let Some(length) = read_length(input)? else { return Ok(None) };
        // The vector grows with the elements, whose number is limited by the input.
        let mut elements = Vec::new();
        for _ in 0..length {
            elements.push(T::read(input)?);
        }
        Ok(Some(elements))
    }

    fn write(&self, output: &mut Vec<u8>) {
        match self {
            None => output.push(0),
            Some(elements) => elements.write(output),
        }
    }
}

impl Field for String {
    fn read(input: &mut &[u8]) -> Result<String, InvalidRecord> {
        Option::read(input)?.ok_or(InvalidRecord::Malformed)
    }

    fn write(&self, output: &mut Vec<u8>) {
        write_length(self.len(), output);
        output.extend_from_slice(self.as_bytes());
    }
}

impl Field for Option<String> {
    fn read(input: &mut &[u8]) -> Result<Option<String>, InvalidRecord> {
        let Some(length) = read_length(input)? else { return Ok(None) };
        let text = str::from_utf8(take(input, length)?).map_err(|_| InvalidRecord::Malformed)?;
        Ok(Some(text.to_owned()))
    }

    fn write(&self, output: &mut Vec<u8>) {
        match self {
            None => output.push(0),
            Some(text) => text.write(output),
        }
    }
}

impl Field for TopicName {
    fn read(input: &mut &[u8]) -> Result<TopicName, InvalidRecord> {
        Ok(TopicName::new(&String::read(input)?)?)
    }

    fn write(&self, output: &mut Vec<u8>) {
        write_length(self.as_str().len(), output);
        output.extend_from_slice(self.as_str().as_bytes());
    }
}

/// The empty string stands for no topic.
impl Field for Option<TopicName> {
    fn read(input: &mut &[u8]) -> Result<Option<TopicName>, InvalidRecord> {
        let name = String::read(input)?;
        Ok(if name.is_empty() { None } else { Some(TopicName::new(&name)?) })
    }

    fn write(&self, output: &mut Vec<u8>) {
        match self {
            None => String::new().write(output),
            Some(name) => name.write(output),
        }
    }
}

/// −1 stands for no broker.
impl Field for Option<BrokerId> {
    fn read(input: &mut &[u8]) -> Result<Option<BrokerId>, InvalidRecord> {
        Ok(Some(BrokerId::read(input)?).filter(|broker| broker.0 >= 0))
    }

    fn write(&self, output: &mut Vec<u8>) {
        self.unwrap_or(BrokerId(-1)).write(output);
    }
}

/// −2 stands for an unchanged leader.
impl Field for NewLeader {
    fn read(input: &mut &[u8]) -> Result<NewLeader, InvalidRecord> {
        let mut rest = *input;
        if i32::read(&mut rest)? == -2 {
            *input = rest;
            return Ok(NewLeader::Unchanged);
        }
        Field::read(input).map(NewLeader::Elected)
    }

    fn write(&self, output: &mut Vec<u8>) {
        match self {
            NewLeader::Unchanged => (-2_i32).write(output),
            NewLeader::Elected(leader) => leader.write(output),
        }
    }
}

/// −1 stands for an unchanged state.
impl Field for Option<LeaderRecoveryState> {
    fn read(input: &mut &[u8]) -> Result<Option<LeaderRecoveryState>, InvalidRecord> {
        if input.first() == Some(&0xff) {
            *input = &input[1..];
            return Ok(None);
        }
        Field::read(input).map(Some)
    }

    fn write(&self, output: &mut Vec<u8>) {
        self.map_or(-1, LeaderRecoveryState::code).write(output);
    }
}

/// The change of a flag: 1 sets it, −1 clears it, 0 stands for no change.
impl Field for Option<bool> {
    fn read(input: &mut &[u8]) -> Result<Option<bool>, InvalidRecord> {
        let change = i8::read(input)?;
        Ok((change != 0).then_some(change > 0))
    }

    fn write(&self, output: &mut Vec<u8>) {
        self.map_or(0_i8, |is_set| if is_set { 1 } else { -1 }).write(output);
    }
}

/// A null name stands for the default entity.
impl Field for EntityName {
    fn read(input: &mut &[u8]) -> Result<EntityName, InvalidRecord> {
        Option::read(input).map(|name| name.map_or(EntityName::Default, EntityName::Named))
    }

    fn write(&self, output: &mut Vec<u8>) {
        match self {
            EntityName::Default => output.push(0),
            EntityName::Named(name) => name.write(output),
        }
    }
}

/// A part of a quota's entity: its type and name.
impl Field for (String, EntityName) {
    fn read(input: &mut &[u8]) -> Result<(String, EntityName), InvalidRecord> {
        let part = (Field::read(input)?, Field::read(input)?);
        NoTaggedFields::read(input)?;
        Ok(part)
    }

    fn write(&self, output: &mut Vec<u8>) {
        self.0.write(output);
        self.1.write(output);
        NoTaggedFields.write(output);
    }
}

/// A value, and whether it is removed.
impl Field for Option<QuotaValue> {
    fn read(input: &mut &[u8]) -> Result<Option<QuotaValue>, InvalidRecord> {
        let (value, is_removed) = (f64::from_bits(i64::read(input)?.cast_unsigned()), bool::read(input)?);
        Ok((!is_removed).then_some(QuotaValue(value)))
    }

    fn write(&self, output: &mut Vec<u8>) {
        let value = self.map_or(0.0, |value| value.0);
        value.to_bits().cast_signed().write(output);
        self.is_none().write(output);
    }
}

/// The end of a struct without tagged fields.
struct NoTaggedFields;

impl Field for NoTaggedFields {
    fn read(input: &mut &[u8]) -> Result<NoTaggedFields, InvalidRecord> {
        read_tagged_fields(input, |_, _| Ok(()))?;
        Ok(NoTaggedFields)
    }

    fn write(&self, output: &mut Vec<u8>) {
        output.push(0);
    }
}

/// Passes each tagged field to `read`.
pub(in crate::metadata) fn read_tagged_fields(
    input: &mut &[u8],
    mut read: impl FnMut(u32, &mut &[u8]) -> Result<(), InvalidRecord>,
) -> Result<(), InvalidRecord> {
    for _ in 0..read_unsigned(input)? {
        let (tag, length) = (read_unsigned(input)?, read_unsigned(input)?);
        read(tag, &mut take(input, length)?)?;
    }
    Ok(())
}

/// Tagged fields to write, sorted by tag.
#[derive(Default)]
pub(super) struct TaggedFields {
    count: u32,
    bytes: Vec<u8>,
}

impl TaggedFields {
    /// Adds a field unless it has its default value.
    pub(super) fn add<T: Field + Default + PartialEq>(&mut self, tag: u32, value: &T) {
        if *value == T::default() {
            return;
        }
        let mut bytes = Vec::new();
        value.write(&mut bytes);
        self.count += 1;
        write_unsigned(tag, &mut self.bytes);
        write_unsigned(bytes.len() as u32, &mut self.bytes);
        self.bytes.extend_from_slice(&bytes);
    }

    pub(super) fn write(&self, output: &mut Vec<u8>) {
        write_unsigned(self.count, output);
        output.extend_from_slice(&self.bytes);
    }
}

pub(in crate::metadata) fn take<'a>(input: &mut &'a [u8], length: u32) -> Result<&'a [u8], InvalidRecord> {
    let (taken, rest) = input.split_at_checked(length as usize).ok_or(InvalidRecord::Malformed)?;
    *input = rest;
    Ok(taken)
}

/// Reads a length; `None` stands for null.
pub(in crate::metadata) fn read_length(input: &mut &[u8]) -> Result<Option<u32>, InvalidRecord> {
    read_unsigned(input).map(|value| value.checked_sub(1))
}

fn write_length(length: usize, output: &mut Vec<u8>) {
    write_unsigned(length as u32 + 1, output);
}

/// Reads an unsigned varint.
pub(super) fn read_unsigned(input: &mut &[u8]) -> Result<u32, InvalidRecord> {
    let mut value = 0;
    for shift in [0, 7, 14, 21, 28] {
        let byte = u8::read(input)?;
        value |= u32::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err(InvalidRecord::Malformed)
}

pub(super) fn write_unsigned(mut value: u32, output: &mut Vec<u8>) {
    while value >= 0x80 {
        output.push(value as u8 | 0x80);
        value >>= 7;
    }
    output.push(value as u8);
}
