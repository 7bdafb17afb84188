//! The message types of a Protobuf schema as a table. The descriptors of `prost-reflect` are too slow for each field of each record.

use prost_reflect::prost::encoding::WireType;
use prost_reflect::{Cardinality, DescriptorPool, Kind, MessageDescriptor};
use std::collections::HashMap;

pub(super) const ANY: &str = "google.protobuf.Any";

/// All message types of a schema and of its imports.
#[derive(Debug)]
pub(super) struct Types {
    pub(super) messages: Vec<MessageType>,
    /// The position of each in `messages`, by its full name.
    pub(super) positions: HashMap<String, usize>,
}

#[derive(Debug)]
pub(super) struct MessageType {
    /// With its extensions, sorted by number.
    pub(super) fields: Vec<FieldType>,
    pub(super) has_required_fields: bool,
    pub(super) is_any: bool,
}

#[derive(Debug)]
pub(super) struct FieldType {
    pub(super) number: u32,
    pub(super) name: String,
    pub(super) content: Content,
    pub(super) cardinality: Cardinality,
    pub(super) is_map: bool,
    /// Whether another field can replace it.
    pub(super) is_in_oneof: bool,
}

/// How the value of a field is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// A number, a Boolean or an enum.
    Number(WireType),
    String,
    Bytes,
    /// With a position in [`Types::messages`].
    Message(usize),
    Group(usize),
}

impl Types {
    pub(super) fn new(pool: &DescriptorPool) -> Types {
        let positions = pool.all_messages().enumerate().map(|(at, message)| (message.full_name().to_owned(), at));
        let positions = HashMap::from_iter(positions);
        Types {
            messages: pool.all_messages().map(|message| MessageType::new(&message, &positions)).collect(),
            positions,
        }
    }
}

impl MessageType {
    fn new(message: &MessageDescriptor, positions: &HashMap<String, usize>) -> MessageType {
        let own = message.fields().map(|field| FieldType {
            number: field.number(),
            name: field.name().into(),
            content: Content::new(&field.kind(), field.is_group(), positions),
            cardinality: field.cardinality(),
            is_map: field.is_map(),
            is_in_oneof: field.containing_oneof().is_some_and(|oneof| oneof.fields().len() > 1),
        });
        let extensions = message.extensions().map(|field| FieldType {
            number: field.number(),
            name: field.json_name().into(),
            content: Content::new(&field.kind(), field.is_group(), positions),
            cardinality: field.cardinality(),
            is_map: false,
            is_in_oneof: false,
        });
        let mut fields = Vec::from_iter(own.chain(extensions));
        fields.sort_by_key(|field| field.number);
        let has_required_fields = fields.iter().any(|field| field.cardinality == Cardinality::Required);
        MessageType { fields, has_required_fields, is_any: message.full_name() == ANY }
    }

    /// The position of a field in `fields`.
    #[inline]
    pub(super) fn find(&self, number: u32) -> Option<usize> {
        // Most messages count their fields from 1.
        let usual = number as usize - 1;
        if self.fields.get(usual).is_some_and(|field| field.number == number) {
            return Some(usual);
        }
        self.fields.binary_search_by_key(&number, |field| field.number).ok()
    }
}

impl Content {
    fn new(kind: &Kind, is_group: bool, positions: &HashMap<String, usize>) -> Content {
        match kind {
            Kind::Message(message) if is_group => Content::Group(positions[message.full_name()]),
            Kind::Message(message) => Content::Message(positions[message.full_name()]),
            Kind::String => Content::String,
            Kind::Bytes => Content::Bytes,
            number => Content::Number(number.wire_type()),
        }
    }
}
