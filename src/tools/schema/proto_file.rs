//! Compiles a Protobuf schema from its text, or from its descriptor in base64. Imports come from its references, never from files.

use super::proto_limits::Limits;
use super::{built_in, proto_text};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::prost::Message as _;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{Cardinality, DynamicMessage, FileDescriptor, Kind, MessageDescriptor, ReflectMessage, Value};
use protox::Compiler;
use protox::file::{File, FileResolver, GoogleFileResolver};
use std::collections::HashMap;
use std::sync::Arc;

/// The file name of the schema itself, which the registry does not store.
const ROOT: &str = "schema-of-the-record.proto";
/// For each error, the linker searches all locations and the text. A field has about five.
const LOCATIONS_MAX: usize = 10_000;
const LOCATED_BYTES_MAX: usize = 256 << 10;

/// A compiled schema.
pub struct ProtoFile {
    pub descriptor: FileDescriptor,
    /// Whether the entry types of maps are spelled out. Those that the compiler generates have no index in records.
    pub declares_map_entries: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Records,
    /// It also needs services and custom options.
    Registry,
}

impl ProtoFile {
    /// Each of the `references` has a name and a text.
    ///
    /// # Errors
    /// Why it is invalid, or which limit it exceeds.
    pub fn compile(text: &str, references: &[(String, String)]) -> Result<ProtoFile, String> {
        ProtoFile::compile_for(Purpose::Registry, text, references)
    }

    /// The files that a schema imports. There are none if it is invalid.
    pub fn imports(text: &str) -> Vec<String> {
        let file = proto_text::check(text).ok().and_then(|()| File::from_source(ROOT, text).ok());
        file.map(|file| file.file_descriptor_proto().dependency.clone()).unwrap_or_default()
    }

    /// Whether registries have this import without a reference.
    pub fn is_built_in(name: &str) -> bool {
        GoogleFileResolver::new().open_file(name).is_ok() || built_in::file_content(name).is_some()
    }

    pub(super) fn compile_for(
        purpose: Purpose,
        text: &str,
        references: &[(String, String)],
    ) -> Result<ProtoFile, String> {
        let mut files: HashMap<String, String> = references.iter().cloned().collect();
        files.insert(ROOT.to_owned(), text.to_owned());
        files
            .values()
            .filter(|text| serialized(text).is_none())
            .try_for_each(|text| proto_text::check(text))
            .map_err(|excess| excess.to_string())?;
        let texts = Arc::new(files);
        let compile = |located: Option<&str>| {
            let imports =
                Imports { texts: texts.clone(), limits: Limits::default(), purpose, located: located.map(Into::into) };
            let mut compiler = Compiler::with_file_resolver(imports);
            compiler.open_file(ROOT)?;
            Ok::<_, protox::Error>(compiler)
        };
        let compiler = compile(None).map_err(|error| {
            // Locations slow the linker down, so it gets them only to place an error.
            let again = error.file().filter(|_| !error.is_parse()).and_then(|file| compile(Some(file)).err());
            describe(&again.filter(|again| again.to_string() == error.to_string()).unwrap_or(error))
        })?;
        let file = compiler.descriptor_pool().get_file_by_name(ROOT).ok_or("it is empty")?;
        if let Some(entry) = file.parent_pool().all_messages().find(is_invalid_map_entry) {
            return Err(format!("{} is not a valid entry of a map", entry.full_name()));
        }
        let has_option = text.match_indices("map_entry").any(|(at, _)| text[..at].trim_end().ends_with("option"));
        let declares_map_entries = has_option || serialized(text).is_some();
        Ok(ProtoFile { descriptor: file, declares_map_entries })
    }
}

/// An error with its import and its line, as far as they are known.
fn describe(error: &protox::Error) -> String {
    let Some(file) = error.file() else { return error.to_string() };
    // Only this form has the position, as `FILE:LINE:COLUMN: MESSAGE`.
    let located = format!("{error:?}");
    let line = located.strip_prefix(file).and_then(|rest| rest.split(':').nth(1)?.parse::<u32>().ok());
    match (line, file) {
        (Some(line), ROOT) => format!("line {line}: {error}"),
        (Some(line), import) => format!("import {import}, line {line}: {error}"),
        (None, _) => error.to_string(),
    }
}

/// The linker accepts any fields in the entry of a map, and `prost-reflect` panics when it uses one that lacks a usable key or value.
fn is_invalid_map_entry(message: &MessageDescriptor) -> bool {
    let kind = |number| {
        message.get_field(number).filter(|field| field.cardinality() != Cardinality::Repeated).map(|field| field.kind())
    };
    let is_key =
        |kind: Kind| !matches!(kind, Kind::Float | Kind::Double | Kind::Bytes | Kind::Message(_) | Kind::Enum(_));
    message.is_map_entry() && !(kind(1).is_some_and(is_key) && kind(2).is_some())
}

/// The texts of a schema and its references, by file name.
struct Imports {
    texts: Arc<HashMap<String, String>>,
    limits: Limits,
    purpose: Purpose,
    /// The file that keeps its locations, unless it is too large.
    located: Option<String>,
}

impl FileResolver for Imports {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        if let Ok(file) = GoogleFileResolver::new().open_file(name) {
            return Ok(file);
        }
        let Some(text) = self.texts.get(name) else {
            let text = built_in::file_content(name).ok_or_else(|| protox::Error::file_not_found(name))?;
            return File::from_source(name, &text);
        };
        let mut file = match serialized(text) {
            Some(file) => FileDescriptorProto { name: Some(name.into()), ..file },
            None => File::from_source(name, text)?.file_descriptor_proto().clone(),
        };
        // prost-reflect panics when it reports this error itself.
        if !matches!(file.syntax.as_deref(), None | Some("proto2" | "proto3")) {
            return Err(protox::Error::new("the syntax must be proto2 or proto3"));
        }
        if self.purpose == Purpose::Records {
            file.service.clear();
        }
        let locations = file.source_code_info.as_ref().map_or(0, |info| info.location.len());
        let file = self.limits.admit(file).map_err(protox::Error::new)?;
        let is_small = locations <= LOCATIONS_MAX && text.len() <= LOCATED_BYTES_MAX;
        if self.located.as_deref() == Some(name) && is_small && serialized(text).is_none() {
            return File::from_source(name, text);
        }
        let whole = (self.purpose == Purpose::Registry).then(|| with_custom_options(name, text)).flatten();
        Ok(whole.unwrap_or_else(|| File::from_file_descriptor_proto(file)))
    }
}

/// Some clients register a serialized descriptor in base64 instead of text, and some registries return it unchanged.
fn serialized(text: &str) -> Option<FileDescriptorProto> {
    FileDescriptorProto::decode(&BASE64_STANDARD.decode(text).ok()?[..]).ok()
}

/// The file of a serialized descriptor. A [`FileDescriptorProto`] would drop its custom options.
fn with_custom_options(name: &str, text: &str) -> Option<File> {
    let bytes = BASE64_STANDARD.decode(text).ok()?;
    let mut file = DynamicMessage::decode(FileDescriptorProto::default().descriptor(), &bytes[..]).ok()?;
    file.set_field_by_name("name", Value::String(name.into()));
    file.clear_field_by_name("source_code_info");
    File::decode_file_descriptor_proto(&file.encode_to_vec()[..]).ok()
}
