//! Schemas from `.avsc` and `.proto` files, for plain Avro and Protobuf without a registry.

use super::{ColumnType, Error, Format, ProtoFile, Tagged, avro, protobuf};
use crate::types::encoding;
use std::path::Path;

/// A schema from a file.
#[derive(Debug)]
pub struct SchemaFile {
    name: String,
    codec: Codec,
}

/// A key or value that a [`SchemaFile`] has decoded.
#[derive(Debug)]
pub struct FileContent {
    /// The language of the schema.
    pub format: Format,
    /// The content on one line.
    pub json: String,
    /// The same without the names of the branches of unions, if it has any.
    pub bare_json: Option<String>,
    /// Whether the data has fields that the schema lacks.
    pub has_unknown_fields: bool,
}

#[derive(Debug)]
enum Codec {
    Avro(avro::Schema),
    /// With the name of the message, unless it is the first.
    Protobuf(protobuf::Schema, Option<String>),
}

impl SchemaFile {
    /// Reads a schema. `message` selects a message of a Protobuf schema other than the first.
    ///
    /// # Errors
    /// The file or one of its imports is unreadable or invalid, or has no such message.
    pub fn open(path: &Path, message: Option<&str>) -> Result<SchemaFile, Error> {
        let name = path.display().to_string();
        let codec = Codec::open(path, message);
        Ok(SchemaFile {
            codec: codec.map_err(|reason| Error::Config(format!("cannot use schema {name}: {reason}")))?,
            name,
        })
    }

    /// Whether the JSON is a single string.
    pub fn takes_a_string(&self) -> bool {
        matches!(&self.codec, Codec::Avro(schema) if schema.is_string())
    }

    /// The type of a field at the top of the schema; `None` if there is no such field.
    pub fn column_type(&self, name: &str) -> Option<ColumnType> {
        match &self.codec {
            Codec::Avro(schema) => schema.column_type(name),
            Codec::Protobuf(schema, message) => schema.message(message.as_deref()).ok()?.column_type(name),
        }
    }

    /// Encodes a JSON document, without anything in front of the data.
    ///
    /// # Errors
    /// The text is not JSON, or does not match the schema.
    pub fn encode(&self, json: &[u8]) -> Result<Vec<u8>, Error> {
        let mut out = Vec::new();
        let encoded = match &self.codec {
            Codec::Avro(schema) => avro::encode(schema, json, &mut out).map(|()| out),
            Codec::Protobuf(schema, message) => schema.message(message.as_deref()).and_then(|message| {
                message.encode(json, &mut out)?;
                Ok(out.split_off(message.prefix().len()))
            }),
        };
        encoded.map_err(|reason| Error::FileData(self.name.clone(), reason))
    }

    /// Decodes plain data, or else data in Confluent's format with any id.
    ///
    /// # Errors
    /// The data does not match the schema.
    pub fn decode(&self, bytes: &[u8]) -> Result<FileContent, Error> {
        let prefix = match &self.codec {
            Codec::Avro(_) => Ok(Vec::new()),
            Codec::Protobuf(schema, message) => schema.message(message.as_deref()).map(protobuf::Message::prefix),
        };
        prefix.and_then(|prefix| self.codec.decode(&[&prefix[..], bytes].concat())).or_else(|reason| {
            let tagged = Tagged::from_prefix(bytes).and_then(|tagged| self.codec.decode(&tagged.data).ok());
            tagged.ok_or_else(|| Error::FileData(self.name.clone(), reason))
        })
    }
}

impl Codec {
    fn open(path: &Path, message: Option<&str>) -> Result<Codec, String> {
        match path.extension().unwrap_or_default().to_ascii_lowercase().to_str() {
            Some("avsc") if message.is_some() => Err("it is Avro, and only Protobuf schemas have messages".into()),
            Some("avsc") => avro::Schema::parse(&read_text(path)?, &[]).map(Codec::Avro),
            Some("proto") => {
                let text = read_text(path)?;
                let schema = protobuf::Schema::parse(&text, &read_imports(path, &text, |_| true)?)?;
                schema.message(message)?;
                Ok(Codec::Protobuf(schema, message.map(str::to_owned)))
            }
            _ => Err("its name must end with .avsc or .proto".into()),
        }
    }

    /// Protobuf data starts with the indexes of its message.
    fn decode(&self, data: &[u8]) -> Result<FileContent, String> {
        Ok(match self {
            Codec::Avro(schema) => {
                let content = avro::decode(schema, data)?;
                FileContent {
                    format: Format::Avro,
                    json: content.json,
                    bare_json: content.bare_json,
                    has_unknown_fields: false,
                }
            }
            Codec::Protobuf(schema, _) => FileContent {
                format: Format::Protobuf,
                json: schema.decode(data)?.json,
                bare_json: None,
                has_unknown_fields: schema.layout(data).is_some_and(|layout| layout.has_unknown_fields),
            },
        })
    }
}

fn read_text(path: &Path) -> Result<String, String> {
    encoding::read(path).map_err(|error| error.to_string())
}

/// The names and texts of the wanted imports of a Protobuf schema, also indirect ones, that are in its directory or one above it. The
/// compiler has or reports the others.
///
/// # Errors
/// Why one is unreadable.
pub fn read_imports(
    path: &Path,
    text: &str,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<(String, String)>, String> {
    // A pipe has no such path.
    let path = path.canonicalize().unwrap_or_default();
    let mut found: Vec<(String, String)> = Vec::new();
    let mut wanted = ProtoFile::imports(text);
    while let Some(name) = wanted.pop() {
        let file = path.ancestors().skip(1).map(|directory| directory.join(&name)).find(|file| file.is_file());
        let Some(file) = file.filter(|_| is_wanted(&name) && found.iter().all(|(other, _)| *other != name)) else {
            continue;
        };
        let text = read_text(&file).map_err(|reason| format!("import {name}: {reason}"))?;
        wanted.extend(ProtoFile::imports(&text));
        found.push((name, text));
    }
    Ok(found)
}
