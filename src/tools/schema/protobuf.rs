//! Protobuf messages, to and from JSON.
//!
//! The JSON is Protobuf's canonical one, except that conditions on fields should work: fields have the names of the schema and appear with
//! their default values, and 64-bit integers are numbers. In a record with an `Any` whose type the schema lacks, every `Any` is an
//! ordinary message, with `type_url` and with `value` in base64.
//!
//! Invariant: a [`Walk`] checks each record before `prost-reflect` builds a tree of it.

use super::check::Violation;
use super::column::ColumnType;
use super::json::{DEPTH_MAX, JsonText, too_deep};
use super::json_tree::Json;
use super::proto_file::{ProtoFile, Purpose};
use super::proto_types::{ANY, FieldType, Types};
use super::proto_walk::{Walk, ignore};
use super::{proto_numbers, proto_zeros};
use prost_reflect::prost::Message as _;
use prost_reflect::prost::encoding::{decode_varint, encode_varint};
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, MessageDescriptor, ReflectMessage, SerializeOptions};
use std::sync::{Arc, OnceLock};

/// Each takes up to a kilobyte in memory, however short it is in the record.
const MESSAGES_MAX: usize = 50_000;
/// Fields and the numbers of packed fields. Each takes about 60 bytes in memory.
const VALUES_MAX: usize = 1_000_000;
/// A copy of [`ANY`], which `prost-reflect` treats like every other message.
const OPAQUE_ANY: &str = "OpaqueAny";
const NO_MESSAGE: &str = "has an index for which the schema has no message";

/// A compiled `.proto` file.
#[derive(Debug)]
pub(super) struct Schema {
    /// In the order of the file, each before those within it.
    messages: Vec<Message>,
    /// The positions of those that are in no other message.
    outermost: Vec<usize>,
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
    /// The positions of the messages within it in [`Schema::messages`].
    children: Vec<usize>,
    /// Its position in `types`.
    position: usize,
    types: Arc<Types>,
    opaque: Arc<OpaquePool>,
}

/// Lists the messages of a file.
struct Listing {
    /// Whether the entry types of maps are spelled out. Those that the compiler generates have no index in records.
    declares_map_entries: bool,
    types: Arc<Types>,
    opaque: Arc<OpaquePool>,
    messages: Vec<Message>,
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
        let types = Arc::new(Types::new(file.parent_pool()));
        let mut listing = Listing { declares_map_entries, types, opaque: Arc::default(), messages: Vec::new() };
        let outermost = listing.add(file.messages().collect(), &[]);
        Ok(Schema { messages: listing.messages, outermost })
    }

    /// Checks the indexes of a message type, and a message of that type.
    pub(super) fn check(&self, mut data: &[u8]) -> Result<(), Violation> {
        self.read_type(&mut data).ok_or(NO_MESSAGE)?.check(data)
    }

    /// Decodes the same.
    pub(super) fn decode(&self, mut data: &[u8]) -> Result<Content, String> {
        let message = self.read_type(&mut data).ok_or_else(|| format!("it {NO_MESSAGE}"))?;
        let walk = message.walk_for_tree(data, ignore)?;
        Ok(Content { json: message.to_json(data, &walk)?, has_opaque_parts: walk.has_unknown_any })
    }

    /// The JSON of a record in which only the fields with these names are sure to have their values. `None` if the data is invalid.
    pub(super) fn decode_fields(&self, mut data: &[u8], names: &[String]) -> Option<String> {
        let message = self.read_type(&mut data)?;
        // The JSON of a well-known type has other fields than its message.
        if message.descriptor.package_name() == "google.protobuf" {
            return None;
        }
        let mut kept = Vec::new();
        let keep = |field: &FieldType, bytes: &[u8]| {
            if field.is_in_oneof || names.contains(&field.name) {
                kept.extend_from_slice(bytes);
            }
        };
        let walk = message.walk_for_tree(data, keep).ok()?;
        message.to_json(&kept, &walk).ok()
    }

    /// `None` if the data cannot be decoded.
    pub(super) fn layout(&self, mut data: &[u8]) -> Option<Layout> {
        let message = self.read_type(&mut data)?;
        let walk = message.walk_for_tree(data, ignore).ok()?;
        Some(Layout {
            message: (message.indexes != [0]).then(|| message.descriptor.full_name().to_owned()),
            has_unknown_fields: walk.has_unknown_fields,
            has_several_map_entries: walk.has_several_map_entries,
        })
    }

    /// Whether the data starts with the indexes of this message.
    pub(super) fn is_message(&self, mut data: &[u8], name: Option<&str>) -> bool {
        let found = self.read_type(&mut data);
        self.message(name).is_ok_and(|message| found.is_some_and(|found| found.indexes == message.indexes))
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
    fn read_type(&self, data: &mut &[u8]) -> Option<&Message> {
        let mut next = || usize::try_from(decode_varint(data).ok().filter(|zigzag| zigzag % 2 == 0)? / 2).ok();
        let count = next()?;
        let outermost = &self.messages[*self.outermost.get(if count == 0 { 0 } else { next()? })?];
        (1..count).try_fold(outermost, |message, _| Some(&self.messages[*message.children.get(next()?)?]))
    }
}

impl Listing {
    /// Adds these messages with those within them, and returns their positions.
    fn add(&mut self, mut descriptors: Vec<MessageDescriptor>, parents: &[usize]) -> Vec<usize> {
        descriptors.retain(|message| self.declares_map_entries || !message.is_map_entry());
        let add = |(index, descriptor): (usize, MessageDescriptor)| {
            let at = self.messages.len();
            let children = descriptor.child_messages().collect();
            let indexes = [parents, &[index]].concat();
            self.messages.push(Message {
                position: self.types.positions[descriptor.full_name()],
                descriptor,
                indexes: indexes.clone(),
                children: Vec::new(),
                types: self.types.clone(),
                opaque: self.opaque.clone(),
            });
            self.messages[at].children = self.add(children, &indexes);
            at
        };
        descriptors.into_iter().enumerate().map(add).collect()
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
        out.extend(self.prefix());
        let start = out.len();
        if proto_numbers::may_change(json) {
            out.extend(self.encode_exactly(json)?);
        } else {
            self.parse(json)?.encode(out).map_err(|error| error.to_string())?;
        }
        self.check(&out[start..]).map_err(|violation| violation.to_string())
    }

    /// Corrects or refuses the numbers that `prost-reflect` would change.
    fn encode_exactly(&self, json: &[u8]) -> Result<Vec<u8>, String> {
        let mut tree = Json::parse(json).map_err(|error| error.to_string())?;
        let has_quoted = proto_numbers::quote_floats(&Kind::Message(self.descriptor.clone()), &mut tree);
        let rewritten = has_quoted.then(|| tree.to_string());
        let message = self.parse(rewritten.as_ref().map_or(json, String::as_bytes))?;
        proto_numbers::check(&Kind::Message(message.descriptor()), &mut tree).map_err(|error| error.to_string())?;
        proto_zeros::encode(&message, &mut tree).map_err(|error| error.to_string())
    }

    fn parse(&self, json: &[u8]) -> Result<DynamicMessage, String> {
        let parse = |descriptor: MessageDescriptor| {
            let mut parser = serde_json::Deserializer::from_slice(json);
            let message = DynamicMessage::deserialize(descriptor, &mut parser);
            message.and_then(|message| parser.end().map(|()| message))
        };
        parse(self.descriptor.clone()).or_else(|error| {
            self.opaque.counterpart(&self.descriptor).and_then(|opaque| parse(opaque).ok()).ok_or(error.to_string())
        })
    }

    fn check(&self, data: &[u8]) -> Result<(), Violation> {
        let missing = Walk::over(&self.types, self.position, data, ignore)?.missing_field;
        missing.map_or(Ok(()), |name| Err(Violation::new(format!("lacks the required field {name}"))))
    }

    /// Checks that the data is valid, and small enough for a tree.
    fn walk_for_tree(&self, data: &[u8], visit: impl FnMut(&FieldType, &[u8])) -> Result<Walk<'_>, String> {
        let walk = Walk::over(&self.types, self.position, data, visit).map_err(|violation| violation.to_string())?;
        if walk.depth > DEPTH_MAX {
            return Err(too_deep());
        }
        if walk.messages > MESSAGES_MAX || walk.values > VALUES_MAX {
            return Err(format!("it has more than {MESSAGES_MAX} messages or {VALUES_MAX} values"));
        }
        // No serializer does this. Merging could give the content of an Any another type than the one it was checked with.
        if let Some(name) = walk.merged_field {
            return Err(format!("its field {name} appears twice"));
        }
        Ok(walk)
    }

    fn to_json(&self, data: &[u8], walk: &Walk<'_>) -> Result<String, String> {
        let descriptor = if walk.has_unknown_any {
            self.opaque.counterpart(&self.descriptor).ok_or("the schema lacks the type of an Any")?
        } else {
            self.descriptor.clone()
        };
        let message = DynamicMessage::decode(descriptor, data).map_err(|error| error.to_string())?;
        let options = SerializeOptions::new()
            .use_proto_field_name(true)
            .skip_default_fields(false)
            .stringify_64_bit_integers(false);
        let mut out = JsonText::for_data(data);
        let written = message.serialize_with_options(&mut serde_json::Serializer::new(&mut out), &options);
        written.map_err(|error| error.to_string())?;
        out.finish()
    }
}
