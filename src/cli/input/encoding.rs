//! The schema registry of `klamm produce` and `klamm consume`, and the schemas with which `produce` encodes keys and values.
//!
//! Invariant: a record that `consume` has decoded is never written without a schema by accident, nor with another one silently.

use super::json_input::Decoding;
use crate::cli::{Failure, usage};
use crate::client::Settings;
use crate::tools::schema::{Encoder, Part, Registry, RegistryConfig, SchemaId, Selector};
use clap::Args;
use std::borrow::Cow;
use std::sync::OnceLock;

const SCHEMAS: &str = "Schemas";
/// The options for the schemas of the key and the value.
const OPTIONS: [&str; 2] = ["--key-schema", "--schema"];
/// The length to which an error message truncates an invalid key or value.
const SHOWN_CHARACTERS: usize = 80;

/// The option that names a schema registry.
#[derive(Args, Clone, Debug)]
pub(crate) struct RegistryOption {
    /// Use the schema registry at this URL [env: KLAMM_SCHEMA_REGISTRY]
    #[arg(long, alias = "schema-registry", value_name = "URL", help_heading = SCHEMAS)]
    registry: Option<String>,
}

impl RegistryOption {
    /// `None` if neither the option nor the settings name a registry.
    pub(crate) fn open(&self, settings: &Settings) -> Result<Option<Registry>, Failure> {
        let url = self.registry.as_ref().unwrap_or(&settings.registry.url).clone();
        let config = Some(RegistryConfig { url, ..settings.registry.clone() }).filter(|config| !config.url.is_empty());
        Ok(config.as_ref().map(Registry::new).transpose()?)
    }
}

/// The options of `klamm produce` for schemas.
#[derive(Args, Clone, Debug)]
pub(crate) struct EncodingOptions {
    #[command(flatten)]
    registry: RegistryOption,
    /// Encode values with this schema [default: TOPIC-value]
    #[arg(short, long, alias = "value-schema", value_name = "SCHEMA", help_heading = SCHEMAS)]
    schema: Option<Option<String>>,
    /// Encode keys with this schema [default: TOPIC-key]
    #[arg(long, value_name = "SCHEMA", help_heading = SCHEMAS)]
    key_schema: Option<Option<String>>,
    /// Encode values as this message of a Protobuf schema [default: the first]
    #[arg(long, value_name = "NAME", requires = "schema", help_heading = SCHEMAS)]
    message: Option<String>,
    /// Encode keys as this message of a Protobuf schema [default: the first]
    #[arg(long, value_name = "NAME", requires = "key_schema", help_heading = SCHEMAS)]
    key_message: Option<String>,
}

/// The encoders of keys and of values.
#[derive(Default)]
pub(crate) struct Encoders {
    by_part: [Option<Encoder>; 2],
    conversion_warnings: [OnceLock<()>; 2],
}

impl EncodingOptions {
    /// Reads the schemas from the registry.
    pub(crate) fn encoders(&self, settings: &Settings, topic: &str) -> Result<Encoders, Failure> {
        if self.schema.is_none() && self.key_schema.is_none() {
            return match self.registry.registry {
                Some(_) => Err(usage("--registry needs --schema or --key-schema")),
                None => Ok(Encoders::default()),
            };
        }
        let registry = self.registry.open(settings)?;
        let registry = registry.ok_or_else(|| usage("a schema needs a registry: add --registry URL"))?;
        let encoder = |schema: &Option<Option<String>>, message: &Option<String>, part| {
            let subject = schema.as_ref()?.clone().unwrap_or_else(|| format!("{topic}-{part}"));
            let selector = subject.parse().map_or(Selector::Subject(subject), |id| Selector::Id(SchemaId(id)));
            Some(registry.encoder(&selector, message.as_deref()))
        };
        let key = encoder(&self.key_schema, &self.key_message, "key").transpose()?;
        let value = encoder(&self.schema, &self.message, "value").transpose()?;
        Ok(Encoders { by_part: [key, value], ..Encoders::default() })
    }
}

impl Encoders {
    /// Whether values must be JSON.
    pub(crate) fn expects_json(&self) -> bool {
        self.by_part[1].as_ref().is_some_and(|encoder| !encoder.takes_a_string())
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
            if let Some(id) = decoding.id.filter(|id| *id != encoder.id())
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
    pub(crate) fn check_headers(&self, headers: &[(&str, Option<&[u8]>)]) -> Result<(), Failure> {
        for (encoder, part) in self.by_part.iter().zip([Part::Key, Part::Value]) {
            if encoder.is_some() && headers.iter().any(|(name, _)| *name == part.header()) {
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
    let encoded =
        decoding.map_or_else(|| encoder.encode(json), |decoding| encoder.encode_again(json, &decoding.supplement));
    let encoded = encoded.or_else(|error| match std::str::from_utf8(json) {
        Ok(text) if encoder.takes_a_string() => encoder.encode(serde_json::Value::from(text).to_string().as_bytes()),
        _ => Err(error),
    });
    encoded.map_err(|error| {
        let text: String = String::from_utf8_lossy(json).chars().take(SHOWN_CHARACTERS).collect();
        usage(format!("could not send '{text}': {error}"))
    })
}
