//! The schema registry of `klamm produce` and `klamm consume`, and the schemas with which `produce` encodes keys and values.
//!
//! Invariant: a record that `consume` has decoded is never written without a schema by accident, nor with another one silently.

use super::json_input::Decoding;
use crate::client::Settings;
use crate::tools::schema::{self, ColumnType, Part, Registry, RegistryConfig, SchemaFile, SchemaId, Selector};
use crate::{Failure, printable, usage};
use clap::Args;
use std::borrow::Cow;
use std::path::PathBuf;
use std::sync::OnceLock;

const SCHEMAS: &str = "Schemas";
/// The options for the schemas of the key and the value.
const OPTIONS: [&str; 2] = ["--key-schema", "--schema"];
/// The length to which an error message truncates an invalid key or value.
const SHOWN_CHARACTERS: usize = 80;

/// The option that names a schema registry.
#[derive(Args, Clone, Debug, Default)]
pub struct RegistryOption {
    /// Use the schema registry at this URL [env: KLAMM_SCHEMA_REGISTRY]
    #[arg(long, alias = "schema-registry", value_name = "URL", help_heading = SCHEMAS)]
    registry: Option<String>,
}

impl RegistryOption {
    /// The registry that the option or the settings name, or else that of the cluster.
    pub(crate) fn open_any(&self, settings: &Settings) -> Result<Option<Registry>, Failure> {
        self.open(settings)?.map_or_else(|| Ok(crate::schema::built_in_registry(settings)?), |named| Ok(Some(named)))
    }

    /// `None` if neither the option nor the settings name a registry.
    pub(crate) fn open(&self, settings: &Settings) -> Result<Option<Registry>, Failure> {
        let url = self.registry.as_ref().unwrap_or(&settings.registry.url).clone();
        let config = Some(RegistryConfig { url, ..settings.registry.clone() }).filter(|config| !config.url.is_empty());
        Ok(config.as_ref().map(Registry::new).transpose()?)
    }
}

/// The options for schemas in files, and for the messages of Protobuf schemas.
#[derive(Args, Clone, Debug)]
pub struct SchemaFileOptions {
    /// Use this .avsc or .proto file for values, without a registry.
    #[arg(long, value_name = "FILE", group = "of_values", help_heading = SCHEMAS)]
    schema_file: Option<PathBuf>,
    /// Use this .avsc or .proto file for keys, without a registry.
    #[arg(long, value_name = "FILE", group = "of_keys", help_heading = SCHEMAS)]
    key_schema_file: Option<PathBuf>,
    /// Use this message of a Protobuf schema for values [default: the first]
    #[arg(long, value_name = "NAME", requires = "of_values", help_heading = SCHEMAS)]
    message: Option<String>,
    /// Use this message of a Protobuf schema for keys [default: the first]
    #[arg(long, value_name = "NAME", requires = "of_keys", help_heading = SCHEMAS)]
    key_message: Option<String>,
}

impl SchemaFileOptions {
    /// Reads the schemas of keys and of values.
    pub(crate) fn open(&self) -> Result<[Option<SchemaFile>; 2], Failure> {
        let key = self.key_schema_file.as_ref().map(|path| SchemaFile::open(path, self.key_message.as_deref()));
        let value = self.schema_file.as_ref().map(|path| SchemaFile::open(path, self.message.as_deref()));
        Ok([key.transpose()?, value.transpose()?])
    }
}

/// The options of `klamm produce` for schemas.
#[derive(Args, Clone, Debug)]
pub struct EncodingOptions {
    #[command(flatten)]
    registry: RegistryOption,
    /// Encode values with this schema [default: TOPIC-value]
    #[arg(short, long, alias = "value-schema", value_name = "SCHEMA", group = "of_values", help_heading = SCHEMAS)]
    schema: Option<Option<String>>,
    /// Encode keys with this schema [default: TOPIC-key]
    #[arg(long, value_name = "SCHEMA", group = "of_keys", help_heading = SCHEMAS)]
    key_schema: Option<Option<String>>,
    #[command(flatten)]
    files: SchemaFileOptions,
}

enum Encoder {
    Registered(schema::Encoder),
    File(SchemaFile),
}

impl Encoder {
    fn takes_a_string(&self) -> bool {
        match self {
            Encoder::Registered(encoder) => encoder.takes_a_string(),
            Encoder::File(file) => file.takes_a_string(),
        }
    }

    fn encode(&self, json: &[u8], decoding: Option<&Decoding>) -> Result<Vec<u8>, schema::Error> {
        match (self, decoding.map(|decoding| &decoding.supplement)) {
            (Encoder::Registered(encoder), None) => encoder.encode(json),
            (Encoder::Registered(encoder), Some(supplement)) => encoder.encode_again(json, supplement),
            (Encoder::File(_), Some(supplement)) if supplement.has_unknown_fields => Err(schema::Error::UnknownFields),
            (Encoder::File(file), _) => file.encode(json),
        }
    }
}

/// The encoders of keys and of values.
#[derive(Default)]
pub struct Encoders {
    by_part: [Option<Encoder>; 2],
    conversion_warnings: [OnceLock<()>; 2],
}

impl EncodingOptions {
    /// Reads the schemas from their files or the registry.
    pub(crate) fn encoders(&self, settings: &Settings, topic: &str) -> Result<Encoders, Failure> {
        let [key_file, value_file] = self.files.open()?.map(|file| file.map(Encoder::File));
        if self.schema.is_none() && self.key_schema.is_none() {
            return match self.registry.registry {
                Some(_) => Err(usage("--registry needs --schema or --key-schema")),
                None => Ok(Encoders { by_part: [key_file, value_file], ..Encoders::default() }),
            };
        }
        let registry = self.registry.open_any(settings)?;
        let registry =
            registry.ok_or_else(|| usage("a schema needs a registry: add --registry URL, or use --schema-file"))?;
        let encoder = |schema: &Option<Option<String>>, message: &Option<String>, part| {
            let subject = schema.as_ref()?.clone().unwrap_or_else(|| format!("{topic}-{part}"));
            let selector = subject.parse().map_or(Selector::Subject(subject), |id| Selector::Id(SchemaId(id)));
            Some(registry.encoder(&selector, message.as_deref()).map(Encoder::Registered))
        };
        let key = encoder(&self.key_schema, &self.files.key_message, "key").transpose()?.or(key_file);
        let value = encoder(&self.schema, &self.files.message, "value").transpose()?.or(value_file);
        for encoder in [&key, &value].into_iter().flatten() {
            if let Encoder::Registered(encoder) = encoder
                && let Some(obstacle) = encoder.obstacle()
            {
                eprintln!(
                    "klamm: warning: records are not checked against schema {}: {}",
                    encoder.id(),
                    printable(obstacle)
                );
            }
        }
        Ok(Encoders { by_part: [key, value], ..Encoders::default() })
    }
}

impl Encoders {
    /// Whether values have a schema for which a JSON array is not a value, so that an array in the input is a list of values.
    pub(crate) fn refuses_arrays(&self) -> bool {
        self.expects_json()
            && self.by_part[1].as_ref().is_some_and(|encoder| match encoder {
                Encoder::Registered(encoder) => !encoder.takes_an_array(),
                Encoder::File(file) => file.encode(b"[]").is_err(),
            })
    }

    /// Whether values must be JSON.
    pub(crate) fn expects_json(&self) -> bool {
        self.by_part[1].as_ref().is_some_and(|encoder| !encoder.takes_a_string())
    }

    /// The type of a field of the values, if their schema has one.
    pub(crate) fn column_type(&self, name: &str) -> Option<ColumnType> {
        match self.by_part[1].as_ref()? {
            Encoder::Registered(encoder) => encoder.column_type(name),
            Encoder::File(file) => file.column_type(name),
        }
    }

    /// Checks that a decoded key or value has a schema, and warns once if it is another one.
    pub(crate) fn check_covers(&self, decodings: &[Option<Decoding>; 2]) -> Result<(), Failure> {
        for (at, decoding) in decodings.iter().enumerate() {
            let Some(decoding) = decoding else { continue };
            let Some(encoder) = &self.by_part[at] else {
                return Err(usage(format!(
                    "the input was decoded with a schema: add {} to encode it again, or copy the bytes with `klamm consume --raw`",
                    OPTIONS[at]
                )));
            };
            if let Encoder::Registered(encoder) = encoder
                && let Some(id) = decoding.id.filter(|id| *id != encoder.id())
                && self.conversion_warnings[at].set(()).is_ok()
            {
                eprintln!(
                    "klamm: {} converts records of schema {id} to schema {}; to keep their schemas, copy them with `klamm consume --raw`",
                    OPTIONS[at],
                    encoder.id()
                );
            }
        }
        Ok(())
    }

    /// Checks that no header names a schema for a field that gets an id in front. Readers would take that id for data.
    pub(crate) fn check_headers(&self, headers: &[(&[u8], Option<&[u8]>)]) -> Result<(), Failure> {
        for (name, _) in headers {
            let is_named = |part: &Part| self.by_part[*part as usize].is_some() && *name == part.header().as_bytes();
            if let Some(part) = [Part::Key, Part::Value].into_iter().find(is_named) {
                let header = part.header();
                return Err(usage(format!(
                    "the header {header} names a schema: remove it, or copy the bytes with `klamm consume --raw`"
                )));
            }
        }
        Ok(())
    }

    /// Encodes a key and a value. Null stays null.
    pub(crate) fn encode<'a>(
        &self,
        fields: [Option<&'a [u8]>; 2],
        decodings: &[Option<Decoding>; 2],
    ) -> Result<[Option<Cow<'a, [u8]>>; 2], Failure> {
        let one = |at: usize| match (&self.by_part[at], fields[at]) {
            (Some(encoder), Some(json)) => {
                encode(encoder, json, decodings[at].as_ref()).map(|bytes| Some(bytes.into()))
            }
            (_, field) => Ok(field.map(Cow::Borrowed)),
        };
        Ok([one(0)?, one(1)?])
    }
}

/// For a schema of a single string, the quotes are optional.
fn encode(encoder: &Encoder, json: &[u8], decoding: Option<&Decoding>) -> Result<Vec<u8>, Failure> {
    let encoded = encoder.encode(json, decoding).or_else(|error| match std::str::from_utf8(json) {
        Ok(text) if encoder.takes_a_string() => {
            encoder.encode(serde_json::Value::from(text).to_string().as_bytes(), None)
        }
        _ => Err(error),
    });
    encoded.map_err(|error| {
        let text: String = String::from_utf8_lossy(json).chars().take(SHOWN_CHARACTERS).collect();
        usage(format!("could not send '{text}': {error}"))
    })
}
