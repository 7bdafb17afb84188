//! JSON to Avro's binary encoding.
//!
//! Invariants:
//! * a field that the schema lacks is an error, so a misspelled name never silently becomes a default;
//! * a union takes the first branch that accepts the value.

use super::logical::{Decimal, TimeUnit, sign_byte};
use super::schema::{Field, Named, Schema, Type};
use crate::schema::json::{DEPTH_MAX, too_deep};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value;

/// Nested unions can need exponentially many attempts.
const STEPS_MAX: usize = 10_000_000;
/// The length to which an error truncates a value.
const SHOWN_CHARACTERS: usize = 40;

pub(in crate::schema) fn encode(schema: &Schema, json: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
    let json: Value = serde_json::from_slice(json).map_err(|error| format!("it is not JSON: {error}"))?;
    let mut encoder = Encoder { schema, out, steps: 0, depth: 0, is_default: false };
    let encoded = match schema.root {
        // Confluent's serializers write a schema of only bytes without their length.
        Type::Bytes(decimal) => encoder.bytes(&json, decimal).map(|bytes| encoder.out.extend(bytes)),
        _ => encoder.value(&schema.root, &json),
    };
    encoded.map_err(|Mismatch { path, reason }| format!("${path}: {reason}"))
}

struct Mismatch {
    /// The JSONPath of the value, without `$`.
    path: String,
    reason: String,
}

impl Mismatch {
    fn new(reason: String) -> Mismatch {
        Mismatch { path: String::new(), reason }
    }

    fn expected(wanted: &str, found: &Value) -> Mismatch {
        let found = match found {
            Value::Array(_) => "an array".to_owned(),
            Value::Object(_) => "an object".to_owned(),
            other => other.to_string().chars().take(SHOWN_CHARACTERS).collect(),
        };
        Mismatch::new(format!("expected {wanted}, found {found}"))
    }

    fn under(self, step: std::fmt::Arguments<'_>) -> Mismatch {
        Mismatch { path: format!("{step}{}", self.path), ..self }
    }
}

struct Encoder<'a> {
    schema: &'a Schema,
    out: &'a mut Vec<u8>,
    steps: usize,
    depth: usize,
    /// Whether the value is the default of a field. A schema writes bytes as characters up to U+00FF.
    is_default: bool,
}

impl Encoder<'_> {
    fn value(&mut self, kind: &Type, json: &Value) -> Result<(), Mismatch> {
        self.steps += 1;
        if self.steps > STEPS_MAX {
            return Err(Mismatch::new("too many branches of unions are possible: name them".into()));
        }
        let expected = |wanted: &str| Mismatch::expected(wanted, json);
        match kind {
            Type::Null => json.as_null().ok_or_else(|| expected("null"))?,
            Type::Boolean => self.out.push(json.as_bool().ok_or_else(|| expected("true or false"))?.into()),
            Type::Int(unit) => {
                let number = integer(json, *unit).filter(|number| i32::try_from(*number).is_ok());
                self.long(number.ok_or_else(|| expected(unit.map_or("an int", |_| "a date such as 2026-12-24")))?);
            }
            Type::Long(unit) => {
                let wanted = unit.map_or("a long", |_| "a time such as 2026-12-24T18:30:00Z");
                self.long(integer(json, *unit).ok_or_else(|| expected(wanted))?);
            }
            Type::Float => self.out.extend((float(json).ok_or_else(|| expected("a number"))? as f32).to_le_bytes()),
            Type::Double => self.out.extend(float(json).ok_or_else(|| expected("a number"))?.to_le_bytes()),
            Type::Bytes(decimal) => self.bytes(json, *decimal).map(|bytes| self.with_length(&bytes))?,
            Type::String => self.with_length(json.as_str().ok_or_else(|| expected("a string"))?.as_bytes()),
            Type::Array(kind) => {
                let items = json.as_array().ok_or_else(|| expected("an array"))?;
                self.begin_block(items.len());
                for (at, item) in items.iter().enumerate() {
                    self.nested(kind, item).map_err(|error| error.under(format_args!("[{at}]")))?;
                }
                self.long(0);
            }
            Type::Map(kind) => {
                let entries = json.as_object().ok_or_else(|| expected("an object"))?;
                self.begin_block(entries.len());
                for (key, value) in entries {
                    self.with_length(key.as_bytes());
                    self.nested(kind, value).map_err(|error| error.under(format_args!(".{key}")))?;
                }
                self.long(0);
            }
            Type::Union(branches) => self.union(branches, json)?,
            Type::Named(index) => self.named(*index, json)?,
        }
        Ok(())
    }

    fn nested(&mut self, kind: &Type, json: &Value) -> Result<(), Mismatch> {
        self.depth += 1;
        let encoded = if self.depth > DEPTH_MAX { Err(Mismatch::new(too_deep())) } else { self.value(kind, json) };
        self.depth -= 1;
        encoded
    }

    fn named(&mut self, index: usize, json: &Value) -> Result<(), Mismatch> {
        match &self.schema.named[index].1 {
            Named::Record(fields) => self.record(fields, json)?,
            Named::Enum(symbols) => {
                let index = symbols.iter().position(|symbol| json == symbol);
                let expected = || Mismatch::expected(&format!("one of {}", symbols.join(", ")), json);
                self.long(index.ok_or_else(expected)? as i64);
            }
            Named::Fixed(size, decimal) => {
                let bytes = self.bytes(json, *decimal)?;
                let padding = size.checked_sub(bytes.len());
                let padding = padding.filter(|padding| *padding == 0 || (decimal.is_some() && *padding <= 1024));
                let padding = padding.ok_or_else(|| Mismatch::expected(&format!("{size} bytes"), json))?;
                self.out.extend(std::iter::repeat_n(sign_byte(&bytes), padding).chain(bytes));
            }
        }
        Ok(())
    }

    fn record(&mut self, fields: &[Field], json: &Value) -> Result<(), Mismatch> {
        let object = json.as_object().ok_or_else(|| Mismatch::expected("an object", json))?;
        if let Some(unknown) = object.keys().find(|key| fields.iter().all(|field| field.name != **key)) {
            let known = fields.iter().map(|field| field.name.as_str());
            return Err(Mismatch::new(crate::config::unknown_name("field", unknown, known)));
        }
        for Field { name, kind, default } in fields {
            let encoded = match (object.get(name), default) {
                (Some(value), _) => self.nested(kind, value),
                (None, Some(default)) => {
                    let was_default = std::mem::replace(&mut self.is_default, true);
                    let encoded = self.nested(kind, default);
                    self.is_default = was_default;
                    encoded
                }
                (None, None) => Err(Mismatch::new("the field is missing and has no default".into())),
            };
            encoded.map_err(|error| error.under(format_args!(".{name}")))?;
        }
        Ok(())
    }

    fn union(&mut self, branches: &[Type], json: &Value) -> Result<(), Mismatch> {
        let schema = self.schema;
        let named = json.as_object().filter(|object| object.len() == 1).and_then(|object| {
            branches.iter().enumerate().find_map(|(at, branch)| Some((at, object.get(schema.name_of(branch))?)))
        });
        let start = self.out.len();
        let mut errors = Vec::new();
        for (at, value) in named.into_iter().chain((0..branches.len()).map(|at| (at, json))) {
            self.long(at as i64);
            match self.value(&branches[at], value) {
                Ok(()) => return Ok(()),
                Err(error) if self.steps > STEPS_MAX => return Err(error),
                Err(_) if matches!(branches[at], Type::Null) => {}
                Err(error) => errors.push(error),
            }
            self.out.truncate(start);
        }
        // The branch that got furthest is probably the intended one.
        let is_only = errors.len() == 1;
        let furthest = errors.into_iter().rev().max_by_key(|error| error.path.len());
        Err(furthest.filter(|error| is_only || !error.path.is_empty()).unwrap_or_else(|| {
            let names: Vec<&str> = branches.iter().map(|branch| schema.name_of(branch)).collect();
            Mismatch::expected(&names.join(" or "), json)
        }))
    }

    fn bytes(&self, json: &Value, decimal: Option<Decimal>) -> Result<Vec<u8>, Mismatch> {
        let bytes = match (json.as_str(), decimal) {
            (Some(text), _) if self.is_default => text.chars().map(|c| u8::try_from(c).ok()).collect(),
            (_, Some(decimal)) => return decimal.parse(json).map_err(|wanted| Mismatch::expected(&wanted, json)),
            (text, None) => text.and_then(|text| BASE64_STANDARD.decode(text).ok()),
        };
        bytes.ok_or_else(|| Mismatch::expected("bytes in base64", json))
    }

    fn begin_block(&mut self, count: usize) {
        if count > 0 {
            self.long(count as i64);
        }
    }

    fn with_length(&mut self, bytes: &[u8]) {
        self.long(bytes.len() as i64);
        self.out.extend_from_slice(bytes);
    }

    fn long(&mut self, number: i64) {
        let mut zigzag = ((number << 1) ^ (number >> 63)) as u64;
        while zigzag >= 0x80 {
            self.out.push(zigzag as u8 | 0x80);
            zigzag >>= 7;
        }
        self.out.push(zigzag as u8);
    }
}

fn integer(json: &Value, unit: Option<TimeUnit>) -> Option<i64> {
    json.as_i64().or_else(|| unit?.parse(json.as_str()?))
}

fn float(json: &Value) -> Option<f64> {
    match json.as_str() {
        Some("NaN") => Some(f64::NAN),
        Some("Infinity") => Some(f64::INFINITY),
        Some("-Infinity") => Some(f64::NEG_INFINITY),
        _ => json.as_f64(),
    }
}
