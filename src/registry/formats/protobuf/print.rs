//! Prints a Protobuf file as text, with the full names of types.
//!
//! Invariant: messages keep their order, also among the entries of maps, because records refer to them by position.

use super::options::{assignments, quoted};
use crate::formats::Form;
use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor,
    Syntax,
};
use std::collections::{HashMap, HashSet, VecDeque};

/// Only invalid groups in a descriptor nest deeper. The compiler then refuses the text.
const DEPTH_MAX: usize = 40;

/// How the fields of maps are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Maps {
    /// As `map<K, V>`.
    Short,
    /// As repeated entries where these precede another message. The client counts them in the indexes of its records.
    KeepingIndexes,
}

/// What the text is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Storage,
    /// Fields precede `oneof` and nested messages, because Java's client prints them so.
    Comparison,
}

struct Printer {
    purpose: Purpose,
    text: String,
    depth: usize,
    syntax: Syntax,
    form: Form,
    maps: Maps,
    declared_groups: HashSet<String>,
}

pub(super) fn print(file: &FileDescriptor, form: Form, maps: Maps, purpose: Purpose) -> String {
    let mut out = Printer {
        purpose,
        text: String::new(),
        depth: 0,
        syntax: file.syntax(),
        form,
        maps,
        declared_groups: HashSet::new(),
    };
    out.line(if file.syntax() == Syntax::Proto3 { "syntax = \"proto3\";" } else { "syntax = \"proto2\";" });
    if !file.package_name().is_empty() {
        out.line(&format!("package {};", file.package_name()));
    }
    let proto = file.file_descriptor_proto();
    let imports = (0..).zip(&proto.dependency).map(|(at, name)| {
        format!(
            "import {}{};",
            if proto.public_dependency.contains(&at) { "public " } else { "" },
            quoted(name.as_bytes())
        )
    });
    out.ordered(imports, String::clone).iter().for_each(|import| out.line(import));
    out.options(&file.options());
    out.line("");
    let groups = group_names(&proto.extension);
    file.messages().filter(|one| !groups.contains(one.full_name())).for_each(|message| out.message(&message));
    file.enums().for_each(|one| out.enumeration(&one));
    file.extensions().for_each(|one| out.extension(&one));
    for service in file.services() {
        out.block(&format!("service {}", service.name()), &service.options(), |out| {
            for method in service.methods() {
                let [input, output] =
                    [(method.is_client_streaming(), method.input()), (method.is_server_streaming(), method.output())]
                        .map(|(is_stream, message)| {
                            format!("{}.{}", if is_stream { "stream " } else { "" }, message.full_name())
                        });
                out.block(&format!("rpc {} ({input}) returns ({output})", method.name()), &method.options(), |_| {});
            }
        });
    }
    out.text
}

impl Printer {
    fn message(&mut self, message: &MessageDescriptor) {
        self.block(&format!("message {}", message.name()), &message.options(), |out| out.message_body(message));
    }

    fn message_body(&mut self, message: &MessageDescriptor) {
        let proto = message.descriptor_proto();
        let reserved = message.reserved_ranges().map(|range| (i64::from(range.start), i64::from(range.end) - 1));
        self.reserved(reserved, message.reserved_names());
        message
            .extension_ranges()
            .for_each(|range| self.line(&format!("extensions {} to {};", range.start, range.end.saturating_sub(1))));
        let mut nested = VecDeque::from_iter(message.child_messages());
        let shifts_indexes = nested.iter().skip_while(|one| !one.is_map_entry()).any(|one| !one.is_map_entry());
        let has_short_maps = self.maps == Maps::Short || !shifts_indexes;
        let groups = group_names(proto.field.iter().chain(&proto.extension));
        let is_implied =
            |one: &MessageDescriptor| (has_short_maps && one.is_map_entry()) || groups.contains(one.full_name());
        let positions: HashMap<_, _> = (0..).zip(&nested).map(|(at, one)| (one.full_name().to_owned(), at)).collect();
        let declared = proto.field.iter().filter_map(|field| message.get_field(field.number().unsigned_abs()));
        let mut printed_oneofs = HashSet::new();
        let oneof_of = |field: &FieldDescriptor| {
            field.containing_oneof().filter(|_| !field.field_descriptor_proto().proto3_optional())
        };
        let mut fields = self.ordered(declared, FieldDescriptor::number);
        fields.sort_by_key(|field| self.purpose == Purpose::Comparison && oneof_of(field).is_some());
        for field in fields {
            let implied =
                field.kind().as_message().filter(|one| is_implied(one)).and_then(|one| positions.get(one.full_name()));
            let count = implied
                .filter(|_| self.purpose == Purpose::Storage)
                .map_or(0, |at: &usize| (at + nested.len()).saturating_sub(positions.len()));
            nested.drain(..count).filter(|one| !is_implied(one)).for_each(|one| self.message(&one));
            match oneof_of(&field) {
                None if field.is_map() && has_short_maps => self.map(&field),
                None => self.field(field.field_descriptor_proto(), &field.kind(), &field.options()),
                Some(oneof) if printed_oneofs.insert(oneof.name().to_owned()) => {
                    let members = self.ordered(oneof.fields(), FieldDescriptor::number);
                    self.block(&format!("oneof {}", oneof.name()), &oneof.options(), |out| {
                        members
                            .iter()
                            .for_each(|one| out.field(one.field_descriptor_proto(), &one.kind(), &one.options()));
                    });
                }
                Some(_) => {}
            }
        }
        nested.iter().filter(|one| !is_implied(one)).for_each(|one| self.message(one));
        message.child_enums().for_each(|one| self.enumeration(&one));
        message.child_extensions().for_each(|one| self.extension(&one));
    }

    fn map(&mut self, field: &FieldDescriptor) {
        let kinds = Vec::from_iter(
            field.kind().as_message().iter().flat_map(|entry| entry.fields()).map(|one| type_name(&one.kind())),
        );
        let options = field_options(field.field_descriptor_proto(), &field.options());
        self.line(&format!("map<{}> {} = {}{options};", kinds.join(", "), field.name(), field.number()));
    }

    fn field(&mut self, field: &FieldDescriptorProto, kind: &Kind, options: &DynamicMessage) {
        let label = match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional
                if field.proto3_optional() || (self.syntax == Syntax::Proto2 && field.oneof_index.is_none()) =>
            {
                "optional "
            }
            Label::Optional => "",
        };
        let rest = format!("{}{}", field.number(), field_options(field, options));
        // A descriptor could name any message as a group, also one around the field.
        let is_group = |group: &&MessageDescriptor| {
            field.r#type() == Type::Group && self.declared_groups.insert(group.full_name().into())
        };
        match kind.as_message().filter(is_group) {
            Some(group) => self.block(&format!("{label}group {} = {rest}", group.name()), &group.options(), |out| {
                out.message_body(group)
            }),
            None => self.line(&format!("{label}{} {} = {rest};", type_name(kind), field.name())),
        }
    }

    fn extension(&mut self, extension: &ExtensionDescriptor) {
        self.line(&format!("extend .{} {{", extension.containing_message().full_name()));
        self.indented(|out| out.field(extension.field_descriptor_proto(), &extension.kind(), &extension.options()));
    }

    fn enumeration(&mut self, enumeration: &EnumDescriptor) {
        let declared = enumeration.enum_descriptor_proto().value.iter();
        let mut constants = declared.filter_map(|one| enumeration.get_value_by_name(one.name()));
        // The first one is the default.
        let first = constants.next();
        let others = self.ordered(constants, |one| one.number());
        self.block(&format!("enum {}", enumeration.name()), &enumeration.options(), |out| {
            let ranges =
                enumeration.reserved_ranges().map(|range| (i64::from(*range.start()), i64::from(*range.end())));
            out.reserved(ranges, enumeration.reserved_names());
            for one in first.iter().chain(&others) {
                out.line(&format!("{} = {}{};", one.name(), one.number(), bracketed(&assignments(&one.options()))));
            }
        });
    }

    fn reserved<'a>(&mut self, ranges: impl Iterator<Item = (i64, i64)>, names: impl Iterator<Item = &'a str>) {
        for (first, last) in self.ordered(ranges, |range| *range) {
            self.line(&if first == last {
                format!("reserved {first};")
            } else {
                format!("reserved {first} to {last};")
            });
        }
        self.ordered(names, |name| *name)
            .iter()
            .for_each(|name| self.line(&format!("reserved {};", quoted(name.as_bytes()))));
    }

    fn ordered<T, K: Ord>(&self, items: impl Iterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<T> {
        let mut items = Vec::from_iter(items);
        if self.form == Form::Normalized {
            items.sort_by_key(key);
        }
        items
    }

    fn block(&mut self, head: &str, options: &DynamicMessage, body: impl FnOnce(&mut Printer)) {
        self.line(&format!("{head} {{"));
        self.indented(|out| {
            out.options(options);
            body(out);
        });
    }

    fn indented(&mut self, body: impl FnOnce(&mut Printer)) {
        self.depth += 1;
        if self.depth <= DEPTH_MAX {
            body(self);
        }
        self.depth -= 1;
        self.line("}");
    }

    fn options(&mut self, options: &DynamicMessage) {
        assignments(options).iter().for_each(|option| self.line(&format!("option {option};")));
    }

    fn line(&mut self, line: &str) {
        self.text.extend([&"  ".repeat(self.depth), line, "\n"]);
    }
}

/// The messages that these fields declare as groups.
fn group_names<'a>(fields: impl IntoIterator<Item = &'a FieldDescriptorProto>) -> HashSet<&'a str> {
    fields
        .into_iter()
        .filter(|field| field.r#type() == Type::Group)
        .map(|field| field.type_name().trim_start_matches('.'))
        .collect()
}

pub(super) fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => format!(".{}", message.full_name()),
        Kind::Enum(enumeration) => format!(".{}", enumeration.full_name()),
        scalar => format!("{scalar:?}").to_lowercase(),
    }
}

fn field_options(field: &FieldDescriptorProto, options: &DynamicMessage) -> String {
    let default = field.default_value.as_ref().map(|value| match field.r#type() {
        Type::String => format!("default = {}", quoted(value.as_bytes())),
        // A descriptor has it with escapes.
        Type::Bytes => format!("default = \"{value}\""),
        Type::Float | Type::Double => format!("default = {:?}", value.parse().unwrap_or(f64::NAN)).to_lowercase(),
        _ => format!("default = {value}"),
    });
    let json_name =
        field.json_name.as_ref().filter(|name| **name != camel_case(field.name()) && field.extendee.is_none());
    let json_name = json_name.map(|name| format!("json_name = {}", quoted(name.as_bytes())));
    bracketed(&Vec::from_iter(default.into_iter().chain(json_name).chain(assignments(options))))
}

fn bracketed(options: &[String]) -> String {
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}

fn camel_case(name: &str) -> String {
    let previous = [' '].into_iter().chain(name.chars());
    let letters = previous.zip(name.chars()).filter(|(_, one)| *one != '_');
    letters.map(|(previous, one)| if previous == '_' { one.to_ascii_uppercase() } else { one }).collect()
}
