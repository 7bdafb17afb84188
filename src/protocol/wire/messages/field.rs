//! Connects the types and traits of the `kafka-protocol` crate with the [codec](crate::wire::codec).
//!
//! [`guard`](crate::wire::guard) limits the memory of a request before it is read.

use crate::wire::codec::{DecodeError, Field, Format, Nullable, Reader, Writer, conversions, newtypes};
use bytes::BufMut;
use kafka_protocol::messages::{BrokerId, GroupId, ProducerId, TopicName, TransactionalId};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::protocol::buf::ByteBuf;

/// Reads a message from the front of a buffer. If that is a `Bytes`, the strings and bytes of the message share it.
pub(super) fn decode<T: Field>(from: &mut impl ByteBuf, format: Format) -> anyhow::Result<T> {
    let buffer = from.peek_bytes(0..from.remaining());
    let mut reader = Reader::for_message(&buffer, format);
    let message = reader.read();
    from.advance(reader.position());
    Ok(message?)
}

impl Field for StrBytes {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(StrBytes::read_nullable(reader)?.ok_or_else(|| reader.invalid_length("a string"))?)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.whole_string(self);
    }
}

impl Nullable for StrBytes {
    fn read_nullable(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        let Some(bytes) = reader.nullable_string_bytes("a string")? else { return Ok(None) };
        let string = StrBytes::from_utf8(reader.share(bytes)).map_err(|_| reader.malformed("invalid utf-8"))?;
        Ok(Some(string))
    }

    fn write_nullable(value: Option<&Self>, writer: &mut Writer<'_, impl BufMut>) {
        match value {
            Some(string) => writer.write(string),
            None => writer.null_string(),
        }
    }
}

newtypes! { BrokerId, GroupId, ProducerId, TopicName, TransactionalId }

conversions! {
    Option<GroupId> => Option<StrBytes> {
        read(id) => id.map(GroupId);
        write(id) => id.clone().map(|id| id.0);
    }
    Option<TopicName> => Option<StrBytes> {
        read(name) => name.map(TopicName);
        write(name) => name.clone().map(|name| name.0);
    }
}
