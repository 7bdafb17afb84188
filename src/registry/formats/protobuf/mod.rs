//! Protobuf schemas, from text or from a descriptor in base64. Both are stored as text.

mod compare;
mod options;
mod print;

pub(super) use compare::can_read;

use super::Form;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use klamm_tools::schema::ProtoFile;
use print::{Maps, Purpose, print};
use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;

pub(crate) struct Schema(ProtoFile);

impl Schema {
    pub(super) fn parse(text: &str, references: &[(String, String)]) -> Result<Schema, String> {
        ProtoFile::compile(text, references).map(Schema)
    }

    pub(super) fn print(&self, form: Form) -> String {
        print(&self.0.descriptor, form, self.maps(), Purpose::Storage)
    }

    /// The same for its text and for its descriptor, unless records would give a message different indexes.
    pub(super) fn identity(&self, form: Form) -> String {
        print(&self.0.descriptor, form, self.maps(), Purpose::Comparison)
    }

    pub(super) fn hide_map_entries(&mut self) {
        self.0.declares_map_entries = false;
    }

    fn maps(&self) -> Maps {
        if self.0.declares_map_entries { Maps::KeepingIndexes } else { Maps::Short }
    }

    pub(super) fn serialize(&self) -> String {
        // The later of two names counts. Decoding and encoding would drop custom options.
        let name = FileDescriptorProto { name: Some("default".into()), ..FileDescriptorProto::default() };
        BASE64_STANDARD.encode([self.0.descriptor.encode_to_vec(), name.encode_to_vec()].concat())
    }
}

/// Whether its first statement is `edition`.
pub(super) fn has_edition(mut text: &str) -> bool {
    if let Some(file) = BASE64_STANDARD.decode(text).ok().and_then(|bytes| FileDescriptorProto::decode(&bytes[..]).ok())
    {
        return file.syntax() == "editions";
    }
    loop {
        text = text.trim_start();
        let after = |start, end| Some(text.strip_prefix(start)?.split_once(end)?.1);
        let Some(rest) = after("//", "\n").or(after("/*", "*/")) else {
            return text.strip_prefix("edition").is_some_and(|rest| rest.trim_start().starts_with('='));
        };
        text = rest;
    }
}
