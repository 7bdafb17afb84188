//! Schemas of the three formats: their stored text, their equality, and whether one can read the data of another.

mod avro;
mod budget;
mod json;
mod protobuf;

pub(crate) use budget::Budget;

use crate::Error;
use klamm_tools::schema::Json;
use md5::{Digest, Md5};

pub(crate) enum Parsed {
    Avro(avro::Schema),
    Protobuf(protobuf::Schema),
    /// The text of a Protobuf schema with an `edition`, which the compiler lacks.
    Edition(String),
    Json(json::Schema),
}

/// How a schema is printed and compared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// Without blanks and comments.
    Plain,
    /// Also in a fixed order, wherever the order has no meaning.
    Normalized,
}

/// Whether the default of an Avro field must be a value of its type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Defaults {
    Checked,
    Unchecked,
}

/// The hash of a schema in each form.
#[derive(Clone, Copy)]
pub(crate) struct Forms([[u8; 16]; 2]);

/// The settings of a check of compatibility.
#[derive(Clone, Copy)]
pub(crate) struct Rules<'a> {
    pub(crate) budget: &'a Budget,
    /// Optional properties of a JSON Schema may come and go.
    pub(crate) is_lenient: bool,
}

/// Why a reader cannot read the data of a writer.
#[derive(Clone, Debug)]
pub(crate) struct Mismatch {
    /// The field, as `/order/price`.
    pub(crate) path: String,
    /// The cause and the remedy.
    pub(crate) text: String,
}

type Verdict = Result<(), Mismatch>;

impl Parsed {
    /// Each of the `references` has a name and a text, and follows those that it refers to.
    pub(crate) fn new(format: &str, text: &str, references: &[(String, String)]) -> Result<Parsed, String> {
        let text = text.trim_start_matches('\u{feff}');
        let has_edition = || references.iter().map(|(_, text)| &**text).chain([text]).any(protobuf::has_edition);
        match format {
            _ if text.trim().is_empty() => Err("it is empty".into()),
            "AVRO" => avro::Schema::parse_for_registry(text, references).map(Parsed::Avro),
            "PROTOBUF" if has_edition() => Ok(Parsed::Edition(text.into())),
            "PROTOBUF" => protobuf::Schema::parse(text, references).map(Parsed::Protobuf),
            "JSON" => json::Schema::parse(text, references).map(Parsed::Json),
            _ => Err("schemaType must be AVRO, PROTOBUF or JSON".into()),
        }
    }

    /// The checks that only a new schema must pass. Other registries may have stored worse ones.
    pub(crate) fn check(&self, defaults: Defaults) -> Result<(), Error> {
        let checked = match self {
            Parsed::Avro(schema) => avro::check(schema, defaults),
            Parsed::Json(schema) => schema.check(),
            Parsed::Protobuf(_) => Ok(()),
            Parsed::Edition(_) => Err("it or an import has a Protobuf edition, which Klamm can neither compare nor \
                decode. Use syntax = \"proto3\" or \"proto2\""
                .into()),
        };
        checked.map_err(Error::InvalidSchema)
    }

    pub(crate) fn print(&self, form: Form) -> String {
        match self {
            Parsed::Avro(schema) => avro::print(schema, form),
            Parsed::Protobuf(schema) => schema.print(form),
            Parsed::Edition(text) => text.clone(),
            Parsed::Json(schema) => schema.print(form),
        }
    }

    /// Takes the entries of Protobuf maps out of the indexes by which records name their message.
    pub(crate) fn hide_map_entries(&mut self) {
        if let Parsed::Protobuf(schema) = self {
            schema.hide_map_entries();
        }
    }

    pub(crate) fn forms(&self) -> Forms {
        Forms([Form::Plain, Form::Normalized].map(|form| {
            let identity = match self {
                Parsed::Avro(schema) => avro::identity(schema, form),
                Parsed::Protobuf(schema) => schema.identity(form),
                Parsed::Json(schema) => schema.identity(form),
                Parsed::Edition(text) => text.clone(),
            };
            Md5::digest(identity).into()
        }))
    }

    /// Protobuf as a descriptor in base64, and Avro with the types of its references.
    pub(crate) fn in_other_format(&self) -> Result<String, Error> {
        match self {
            Parsed::Avro(schema) => {
                avro::print_resolved(schema).ok_or_else(|| Error::TooLarge("it is nested too deeply".into()))
            }
            Parsed::Protobuf(schema) => Ok(schema.serialize()),
            Parsed::Edition(_) | Parsed::Json(_) => Ok(self.print(Form::Plain)),
        }
    }

    /// The result counts only if the budget has sufficed.
    pub(crate) fn can_read(&self, writer: &Parsed, rules: Rules<'_>) -> Verdict {
        match (self, writer) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => avro::can_read(reader, writer, rules.budget),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => protobuf::can_read(reader, writer, rules.budget),
            (Parsed::Json(reader), Parsed::Json(writer)) => json::can_read(reader, writer, rules),
            (Parsed::Edition(_), _) | (_, Parsed::Edition(_)) => {
                refuse("Klamm cannot compare Protobuf editions. Use proto2 or proto3, or set the level NONE")
            }
            _ => refuse("the schemas have different formats. Use another subject, or set the level NONE"),
        }
    }
}

impl Forms {
    pub(crate) fn equal(&self, other: &Forms, form: Form) -> bool {
        self.0[form as usize] == other.0[form as usize]
    }

    /// Whether normalizing `other` yields this schema. Karapace stores all schemas with sorted keys.
    pub(crate) fn is_normalized_from(&self, other: &Forms) -> bool {
        self.0[Form::Plain as usize] == other.0[Form::Normalized as usize]
    }
}

/// Gives equal fractions one spelling, because Java changes it.
fn respell_fractions(json: &mut Json) {
    match json {
        Json::Number(digits) if digits.contains(['.', 'e', 'E']) => {
            if let Ok(number) = digits.parse::<f64>() {
                *digits = format!("{number:e}");
            }
        }
        Json::Array(items) => items.iter_mut().for_each(respell_fractions),
        Json::Object(members) => members.iter_mut().for_each(|(_, value)| respell_fractions(value)),
        _ => {}
    }
}

fn refuse(text: impl Into<String>) -> Verdict {
    Err(Mismatch { path: "/".into(), text: text.into() })
}

/// Puts the name of a field before the path of a mismatch within it.
fn within(name: &str, verdict: Verdict) -> Verdict {
    verdict.map_err(|Mismatch { path, text }| Mismatch {
        path: format!("/{name:.200}{}", path.trim_end_matches('/')),
        text,
    })
}
