//! Protobuf messages, to and from JSON.
//!
//! The JSON is Protobuf's canonical one, except that conditions on fields should work: fields have the names of the schema and appear with
//! their default values, and 64-bit integers are numbers. In a record with an `Any` whose type the schema lacks, every `Any` is an
//! ordinary message, with `type_url` and with `value` in base64.
//!
//! Invariant: [`Guard`] checks each record before `prost-reflect` builds a tree of it.

use super::column::ColumnType;
use super::json::{DEPTH_MAX, JsonText, too_deep};
use super::json_tree::Json;
use super::proto_file::{ProtoFile, Purpose};
use super::{proto_numbers, proto_zeros};
use prost_reflect::prost::encoding::{WireType, decode_key, decode_varint, encode_varint};
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};
use prost_reflect::{
    Cardinality, DescriptorPool, DynamicMessage, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor,
    ReflectMessage, SerializeOptions, Value,
};
use std::collections::HashSet;
use std::sync::{Arc, OnceLock};

/// Each takes up to a kilobyte in memory, however short it is in the record.
const MESSAGES_MAX: usize = 50_000;
/// Fields and the numbers of packed fields. Each takes about 60 bytes in memory.
const VALUES_MAX: usize = 1_000_000;
const ANY: &str = "google.protobuf.Any";
/// A copy of [`ANY`], which `prost-reflect` treats like every other message.
const OPAQUE_ANY: &str = "OpaqueAny";

/// A compiled `.proto` file.
#[derive(Debug)]
pub(super) struct Schema {
    file: FileDescriptor,
    /// Whether the entry types of maps are spelled out. Those that the compiler generates have no index in records.
    declares_map_entries: bool,
    /// In the order of the file, each before those within it.
    messages: Vec<Message>,
    opaque: Arc<OpaquePool>,
}

/// The properties of a record that its JSON does not show.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The full name of its message, unless that is the first.
    pub(super) message: Option<String>,
    pub(super) has_unknown_fields: bool,
    pub(super) has_several_map_entries: bool,
}

/// A decoded record.
#[derive(Debug)]
pub(super) struct Content {
    pub(super) json: String,
    pub(super) has_opaque_parts: bool,
}

/// A message type of a schema.
#[derive(Debug)]
pub(super) struct Message {
    descriptor: MessageDescriptor,
    /// Its index in the file, and those in the messages around it.
    indexes: Vec<usize>,
    opaque: Arc<OpaquePool>,
}

/// The types of a schema with [`OPAQUE_ANY`] in place of [`ANY`]. They are built when the first record needs them.
#[derive(Debug, Default)]
struct OpaquePool(OnceLock<Option<DescriptorPool>>);

impl OpaquePool {
    fn counterpart(&self, message: &MessageDescriptor) -> Option<MessageDescriptor> {
        let build = || {
            message.parent_pool().get_message_by_name(ANY)?;
            let mut files: Vec<FileDescriptorProto> = message.parent_pool().file_descriptor_protos().cloned().collect();
            for file in &mut files {
                if file.name() == "google/protobuf/any.proto" {
                    let copy = DescriptorProto { name: Some(OPAQUE_ANY.into()), ..file.message_type.first()?.clone() };
                    file.message_type.push(copy);
                }
                file.message_type.iter_mut().for_each(make_opaque);
            }
            let mut pool = DescriptorPool::new();
            pool.add_file_descriptor_protos(files).ok()?;
            Some(pool)
        };
        self.0.get_or_init(build).as_ref()?.get_message_by_name(message.full_name())
    }
}

fn make_opaque(message: &mut DescriptorProto) {
    for field in message.field.iter_mut().filter(|field| field.type_name().strip_prefix('.') == Some(ANY)) {
        field.type_name = Some(format!(".google.protobuf.{OPAQUE_ANY}"));
    }
    message.nested_type.iter_mut().for_each(make_opaque);
}

impl Schema {
    /// Compiles a schema. Imports come from `references`, never from files.
    pub(super) fn parse(text: &str, references: &[(String, String)]) -> Result<Schema, String> {
        let ProtoFile { descriptor: file, declares_map_entries } =
            ProtoFile::compile_for(Purpose::Records, text, references)?;
        let schema = Schema { file, declares_map_entries, messages: Vec::new(), opaque: Arc::default() };
        let mut messages = Vec::new();
        schema.list_messages(schema.file.messages().collect(), &[], &mut messages);
        Ok(Schema { messages, ..schema })
    }

    /// Decodes the indexes of a message type, and a message of that type.
    pub(super) fn decode(&self, mut data: &[u8]) -> Result<Content, String> {
        let mut descriptor = self.read_type(&mut data).ok_or("the schema has no message with its index")?;
        let mut guard = Guard::default();
        guard.check(&descriptor, data, 0)?;
        if guard.has_unknown_any {
            descriptor = self.opaque.counterpart(&descriptor).ok_or("the schema lacks the type of an Any")?;
        }
        let message = DynamicMessage::decode(descriptor, data).map_err(|error| error.to_string())?;
        let options = SerializeOptions::new()
            .use_proto_field_name(true)
            .skip_default_fields(false)
            .stringify_64_bit_integers(false);
        let mut out = JsonText::for_data(data);
        let written = message.serialize_with_options(&mut serde_json::Serializer::new(&mut out), &options);
        written.map_err(|error| error.to_string())?;
        Ok(Content { json: out.finish()?, has_opaque_parts: guard.has_unknown_any })
    }

    /// `None` if the data cannot be decoded.
    pub(super) fn layout(&self, mut data: &[u8]) -> Option<Layout> {
        let descriptor = self.read_type(&mut data)?;
        let mut guard = Guard::default();
        guard.check(&descriptor, data, 0).ok()?;
        Some(Layout {
            message: (self.messages.first()?.descriptor != descriptor).then(|| descriptor.full_name().to_owned()),
            has_unknown_fields: guard.has_unknown_fields,
            has_several_map_entries: guard.has_several_map_entries,
        })
    }

    /// Whether the data starts with the indexes of this message.
    pub(super) fn is_message(&self, mut data: &[u8], name: Option<&str>) -> bool {
        let found = self.read_type(&mut data);
        self.message(name).is_ok_and(|message| found.as_ref() == Some(&message.descriptor))
    }

    /// The message with this full or short name, or the first one.
    pub(super) fn message(&self, name: Option<&str>) -> Result<&Message, String> {
        let all = || self.messages.iter();
        let found = all().find(|message| name.is_none_or(|name| message.descriptor.full_name() == name));
        found.or_else(|| all().find(|message| name == Some(message.descriptor.name()))).ok_or_else(|| {
            let names: Vec<&str> = all().map(|message| message.descriptor.full_name()).collect();
            format!("it has no message '{}', only: {}", name.unwrap_or_default(), names.join(", "))
        })
    }

    /// Reads a count and that many indexes, all in zigzag encoding. A count of 0 means the first message.
    fn read_type(&self, data: &mut &[u8]) -> Option<MessageDescriptor> {
        let mut next = || usize::try_from(decode_varint(data).ok().filter(|zigzag| zigzag % 2 == 0)? / 2).ok();
        let count = next()?;
        let mut message = self.declared(self.file.messages()).nth(if count == 0 { 0 } else { next()? })?;
        for _ in 1..count {
            let child = self.declared(message.child_messages()).nth(next()?)?;
            message = child;
        }
        Some(message)
    }

    fn declared(&self, messages: impl Iterator<Item = MessageDescriptor>) -> impl Iterator<Item = MessageDescriptor> {
        messages.filter(|message| self.declares_map_entries || !message.is_map_entry())
    }

    fn list_messages(&self, messages: Vec<MessageDescriptor>, parents: &[usize], all: &mut Vec<Message>) {
        for (index, descriptor) in self.declared(messages.into_iter()).enumerate() {
            let children = descriptor.child_messages().collect();
            let indexes = [parents, &[index]].concat();
            all.push(Message { descriptor, indexes: indexes.clone(), opaque: self.opaque.clone() });
            self.list_messages(children, &indexes, all);
        }
    }
}

impl Message {
    /// The indexes that precede the message in Confluent's format.
    pub(super) fn prefix(&self) -> Vec<u8> {
        let indexes = if self.indexes == [0] { &[] } else { &self.indexes[..] };
        let mut prefix = Vec::new();
        for number in [indexes.len()].iter().chain(indexes) {
            encode_varint(*number as u64 * 2, &mut prefix);
        }
        prefix
    }

    /// `None` if the message has no such field.
    pub(super) fn column_type(&self, name: &str) -> Option<ColumnType> {
        let field = self.descriptor.get_field_by_name(name).or_else(|| self.descriptor.get_field_by_json_name(name))?;
        let is_wrapped =
            field.kind().as_message().is_some_and(|inner| inner.full_name() == "google.protobuf.StringValue");
        let is_text = !field.is_list() && (is_wrapped || matches!(field.kind(), Kind::String | Kind::Bytes));
        Some(ColumnType { is_text, is_decimal: false, is_nullable: is_text && field.supports_presence() })
    }

    pub(super) fn encode(&self, json: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        let mut tree = Json::parse(json).map_err(|error| error.to_string())?;
        let has_quoted = proto_numbers::quote_floats(&Kind::Message(self.descriptor.clone()), &mut tree);
        let rewritten = has_quoted.then(|| tree.to_string());
        let json = rewritten.as_ref().map_or(json, String::as_bytes);
        let parse = |descriptor: MessageDescriptor| {
            let mut parser = serde_json::Deserializer::from_slice(json);
            let message = DynamicMessage::deserialize(descriptor, &mut parser);
            message.and_then(|message| parser.end().map(|()| message))
        };
        let message = parse(self.descriptor.clone()).or_else(|error| {
            self.opaque.counterpart(&self.descriptor).and_then(|opaque| parse(opaque).ok()).ok_or(error.to_string())
        })?;
        proto_numbers::check(&Kind::Message(message.descriptor()), &mut tree).map_err(|error| error.to_string())?;
        if let Some(field) = missing_field(&message) {
            return Err(format!("the required field {} is missing", field.full_name()));
        }
        out.extend(self.prefix());
        out.extend(proto_zeros::encode(&message, &mut tree).map_err(|error| error.to_string())?);
        Ok(())
    }
}

/// A required field of proto2 that is not set. Parsers in Java and C++ refuse such a message.
fn missing_field(message: &DynamicMessage) -> Option<FieldDescriptor> {
    let is_missing =
        |field: &FieldDescriptor| field.cardinality() == Cardinality::Required && !message.has_field(field);
    let within = |value: &Value| missing_field(value.as_message()?);
    let own = message.descriptor().fields().find(is_missing);
    own.or_else(|| {
        message.fields().find_map(|(_, value)| match value {
            Value::List(items) => items.iter().find_map(within),
            Value::Map(entries) => entries.values().find_map(within),
            _ => within(value),
        })
    })
}

/// Counts what a record contains.
#[derive(Default)]
struct Guard {
    messages: usize,
    values: usize,
    has_unknown_any: bool,
    has_unknown_fields: bool,
    has_several_map_entries: bool,
}

impl Guard {
    fn check(&mut self, descriptor: &MessageDescriptor, mut data: &[u8], depth: usize) -> Result<(), String> {
        self.fields(descriptor, &mut data, depth)
    }

    /// Reads fields up to the end of `data` or of a group.
    fn fields(&mut self, descriptor: &MessageDescriptor, data: &mut &[u8], depth: usize) -> Result<(), String> {
        self.messages += 1;
        if depth > DEPTH_MAX {
            return Err(too_deep());
        }
        let is_any = descriptor.full_name() == ANY;
        let (mut type_url, mut packed): (&[u8], &[u8]) = (&[], &[]);
        let mut single_messages = HashSet::new();
        let mut maps = HashSet::new();
        while !data.is_empty() {
            let (number, wire_type) = decode_key(data).map_err(|error| error.to_string())?;
            let field = descriptor.get_field(number).map(|field| (field.kind(), field.cardinality()));
            let field =
                field.or_else(|| descriptor.get_extension(number).map(|field| (field.kind(), field.cardinality())));
            // No serializer does this. Merging could give the content of an Any another type than the one it was checked with.
            if let Some((Kind::Message(_), Cardinality::Optional | Cardinality::Required)) = field
                && wire_type != WireType::EndGroup
                && !single_messages.insert(number)
            {
                return Err(format!("field {number} of {} appears twice", descriptor.name()));
            }
            let kind = field.map(|(kind, _)| kind);
            self.has_unknown_fields |= kind.is_none() && wire_type != WireType::EndGroup;
            let is_map = matches!(&kind, Some(Kind::Message(entry)) if entry.is_map_entry());
            self.has_several_map_entries |= is_map && !maps.insert(number);
            let bytes = read_value(wire_type, data).ok_or("it ends too early")?;
            self.values += 1;
            match (wire_type, kind) {
                (WireType::EndGroup, _) => break,
                (WireType::StartGroup, Some(Kind::Message(inner))) => self.fields(&inner, data, depth + 1)?,
                (WireType::StartGroup, _) => self.fields(descriptor, data, depth + 1)?,
                (WireType::LengthDelimited, Some(Kind::Message(inner))) => self.check(&inner, bytes, depth + 1)?,
                (WireType::LengthDelimited, Some(Kind::String)) if is_any => type_url = bytes,
                (WireType::LengthDelimited, Some(Kind::Bytes)) if is_any => packed = bytes,
                (WireType::LengthDelimited, Some(Kind::String | Kind::Bytes) | None) => {}
                (WireType::LengthDelimited, Some(_)) => self.values += bytes.len(),
                (WireType::Varint | WireType::ThirtyTwoBit | WireType::SixtyFourBit, _) => {}
            }
            if self.messages > MESSAGES_MAX || self.values > VALUES_MAX {
                return Err(format!("it has more than {MESSAGES_MAX} messages or {VALUES_MAX} values"));
            }
        }
        if !is_any {
            return Ok(());
        }
        // The content of an Any is decoded when it is written as JSON.
        let url = String::from_utf8_lossy(type_url);
        let name = url.rsplit('/').next().unwrap_or_default();
        let inner = descriptor.parent_pool().get_message_by_name(name);
        self.has_unknown_any |= inner.is_none();
        inner.map_or(Ok(()), |inner| self.check(&inner, packed, depth + 1))
    }
}

/// Reads the value of a field, and returns its bytes unless it is a varint or a group.
fn read_value<'a>(wire_type: WireType, data: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = match wire_type {
        WireType::Varint => decode_varint(data).ok().map(|_| 0)?,
        WireType::StartGroup | WireType::EndGroup => 0,
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::LengthDelimited => usize::try_from(decode_varint(data).ok()?).ok()?,
    };
    data.split_off(..length)
}
