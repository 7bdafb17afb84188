//! JSON to Avro's binary encoding.
//!
//! Invariants:
//! * a field that the schema lacks is an error, so a misspelled name never silently becomes a default;
//! * a number is never changed beyond the precision of a float or double;
//! * a union takes the first branch that accepts the value. Branches that would round it come last.

use super::logical::{Decimal, TimeUnit, sign_byte};
use super::schema::{Body, Field, Primitive, Schema, Type, attribute};
use crate::schema::json::{DEPTH_MAX, TRIAL_BYTES_MAX, too_deep};
use crate::schema::json_tree::Json;
use crate::schema::number::{in_range, keeps_digits};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::str::FromStr;

/// Nested unions can need exponentially many attempts.
const STEPS_MAX: usize = 10_000_000;
const TOO_MANY_BRANCHES: &str = "too many branches of unions are possible: name them";
const TRIAL_STEPS_MIN: usize = 100_000;
const TRIAL_STEPS_PER_BYTE: usize = 256;
/// Defaults can make a short input arbitrarily long.
const OUTPUT_BYTES_MAX: usize = 64 << 20;
/// The length to which an error truncates a value.
const SHOWN_CHARACTERS: usize = 40;

pub fn encode(schema: &Schema, json: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
    let json = Json::parse(json).map_err(|error| format!("it is not JSON: {error}"))?;
    let mut encoder = Encoder { schema, out, steps: 0, depth: 0, is_default: false, is_trial: false };
    let encoded = match schema.root {
        // Confluent's serializers write a schema of only bytes without their length.
        Type::Primitive(Primitive::Bytes(decimal), _) => {
            encoder.bytes(&json, decimal).map(|bytes| encoder.out.extend(bytes))
        }
        _ => encoder.value(&schema.root, &json),
    };
    encoded.map_err(|Mismatch { path, reason }| format!("${path}: {reason}"))
}

/// Finds out which unions of a record must name their branch. When the steps for the record are used up, all doubtful ones do.
pub(super) struct Trials {
    steps: usize,
}

impl Trials {
    pub(super) fn for_data(data: &[u8]) -> Trials {
        let allowed = data.len().saturating_mul(TRIAL_STEPS_PER_BYTE).saturating_add(TRIAL_STEPS_MIN);
        Trials { steps: STEPS_MAX.saturating_sub(allowed) }
    }

    /// Whether encoding the JSON of a branch is known to select that branch again.
    pub(super) fn selects_branch(&mut self, schema: &Schema, branches: &[Type], index: usize, text: &[u8]) -> bool {
        if text == b"null" {
            return true;
        }
        if self.steps > STEPS_MAX && branches.len() > 2 {
            return false;
        }
        let key = text.strip_prefix(b"{\"").unwrap_or_default();
        let looks_named =
            !key.is_empty() && branches.iter().any(|branch| key.starts_with(schema.name_of(branch).as_bytes()));
        self.steps += branches.len();
        if !looks_named && branches[..index].iter().all(Type::is_null) {
            return true;
        }
        self.steps += text.len() / 16;
        if self.steps > STEPS_MAX || text.len() > TRIAL_BYTES_MAX {
            return false;
        }
        let Ok(json) = Json::parse(text) else { return false };
        let mut out = Vec::new();
        let mut encoder =
            Encoder { schema, out: &mut out, steps: self.steps, depth: 0, is_default: false, is_trial: true };
        let earlier = preferred_branches(branches, &json).take_while(|at| *at != index);
        let mut rivals = named_branch(schema, branches, &json).into_iter().chain(earlier.map(|at| (at, &json)));
        let has_rival = rivals.any(|(at, value)| {
            encoder.out.clear();
            encoder.branch(&branches[at], value).is_ok()
        });
        self.steps = encoder.steps;
        !has_rival && self.steps <= STEPS_MAX
    }
}

/// The indexes of the branches in the order in which they are tried.
fn preferred_branches(branches: &[Type], json: &Json) -> impl Iterator<Item = usize> {
    let loss = move |at: usize| match (&branches[at], json) {
        (Type::Primitive(Primitive::Double, _), Json::Number(text)) if !keeps_digits::<f64>(text) => 1,
        (Type::Primitive(Primitive::Float, _), Json::Number(text)) if !keeps_digits::<f32>(text) => 2,
        _ => 0,
    };
    (0..=2).flat_map(move |allowed| (0..branches.len()).filter(move |at| loss(*at) == allowed))
}

/// The branch that an object with a single field names, and the value of that field.
fn named_branch<'a>(schema: &Schema, branches: &[Type], json: &'a Json) -> Option<(usize, &'a Json)> {
    let Json::Object(fields) = json else { return None };
    let [(name, value)] = &fields[..] else { return None };
    Some((branches.iter().position(|branch| schema.name_of(branch) == name.as_str())?, value))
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

    fn expected(wanted: &str, found: &Json) -> Mismatch {
        let found = match found {
            Json::Array(_) => "an array".to_owned(),
            Json::Object(_) => "an object".to_owned(),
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
    /// Whether nobody reads the errors.
    is_trial: bool,
}

impl Encoder<'_> {
    fn value(&mut self, kind: &Type, json: &Json) -> Result<(), Mismatch> {
        self.steps += 1 + json.as_str().map_or(0, str::len) / 16;
        if self.out.len() > OUTPUT_BYTES_MAX {
            return Err(Mismatch::new(format!("the record would be longer than {OUTPUT_BYTES_MAX} bytes")));
        }
        if self.steps > STEPS_MAX {
            return Err(Mismatch::new(TOO_MANY_BRANCHES.into()));
        }
        let expected = |wanted: &str| Mismatch::expected(wanted, json);
        match kind {
            Type::Primitive(primitive, _) => self.primitive(*primitive, json)?,
            Type::Array(kind, _) => {
                let Json::Array(items) = json else { return Err(expected("an array")) };
                self.begin_block(items.len());
                for (at, item) in items.iter().enumerate() {
                    self.nested(kind, item).map_err(|error| error.under(format_args!("[{at}]")))?;
                }
                self.long(0);
            }
            Type::Map(kind, _) => {
                let Json::Object(entries) = json else { return Err(expected("an object")) };
                self.begin_block(entries.len());
                for (key, value) in entries {
                    self.steps += key.len() / 16;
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

    fn primitive(&mut self, kind: Primitive, json: &Json) -> Result<(), Mismatch> {
        let expected = |wanted: &str| Mismatch::expected(wanted, json);
        match kind {
            Primitive::Null if *json == Json::Null => {}
            Primitive::Null => return Err(expected("null")),
            Primitive::Boolean => {
                let Json::Bool(value) = json else { return Err(expected("true or false")) };
                self.out.push(u8::from(*value));
            }
            Primitive::Int(unit) => {
                let number = integer(json, unit).filter(|number| i32::try_from(*number).is_ok());
                self.long(number.ok_or_else(|| expected(unit.map_or("an int", TimeUnit::example)))?);
            }
            Primitive::Long(unit) => {
                let wanted = unit.map_or("a long", TimeUnit::example);
                self.long(integer(json, unit).ok_or_else(|| expected(wanted))?);
            }
            Primitive::Float => self
                .out
                .extend(float::<f32>(json).ok_or_else(|| expected("a number in the range of a float"))?.to_le_bytes()),
            Primitive::Double => self
                .out
                .extend(float::<f64>(json).ok_or_else(|| expected("a number in the range of a double"))?.to_le_bytes()),
            Primitive::Bytes(decimal) => self.bytes(json, decimal).map(|bytes| self.with_length(&bytes))?,
            Primitive::String => self.with_length(json.as_str().ok_or_else(|| expected("a string"))?.as_bytes()),
        }
        Ok(())
    }

    fn nested(&mut self, kind: &Type, json: &Json) -> Result<(), Mismatch> {
        self.depth += 1;
        let encoded = if self.depth > DEPTH_MAX { Err(Mismatch::new(too_deep())) } else { self.value(kind, json) };
        self.depth -= 1;
        encoded
    }

    fn named(&mut self, index: usize, json: &Json) -> Result<(), Mismatch> {
        match &self.schema.named[index].body {
            Body::Record(fields) => self.record(fields, json)?,
            Body::Enum(symbols) => {
                self.steps += symbols.len() / 16;
                let index = symbols.iter().position(|symbol| json.as_str() == Some(symbol.as_str()));
                let expected = || Mismatch::expected(&format!("one of {}", symbols.join(", ")), json);
                self.long(index.ok_or_else(expected)? as i64);
            }
            Body::Fixed(size, decimal) => {
                let bytes = self.bytes(json, *decimal)?;
                let padding = size.checked_sub(bytes.len());
                let padding = padding.filter(|padding| *padding == 0 || (decimal.is_some() && *padding <= 1024));
                let padding = padding.ok_or_else(|| Mismatch::expected(&format!("{size} bytes"), json))?;
                self.out.extend(std::iter::repeat_n(sign_byte(&bytes), padding).chain(bytes));
            }
        }
        Ok(())
    }

    fn record(&mut self, fields: &[Field], json: &Json) -> Result<(), Mismatch> {
        let Json::Object(object) = json else { return Err(Mismatch::expected("an object", json)) };
        self.steps += fields.len() * object.len() / 1024;
        if self.steps > STEPS_MAX {
            return Err(Mismatch::new("it has too many fields".into()));
        }
        if object.iter().map(|(key, _)| key).eq(fields.iter().map(|field| &field.name)) {
            return fields.iter().zip(object).try_for_each(|(Field { name, kind, .. }, (_, value))| {
                self.nested(kind, value).map_err(|error| error.under(format_args!(".{name}")))
            });
        }
        if let Some((unknown, _)) = object.iter().find(|(key, _)| fields.iter().all(|field| field.name != *key)) {
            if self.is_trial {
                return Err(Mismatch::new(String::new()));
            }
            // Looking for a similar name is slow.
            self.steps += fields.len() * (1 + unknown.len() / 16);
            let known = fields.iter().map(|field| field.name.as_str());
            return Err(Mismatch::new(crate::config::unknown_name("field", unknown, known)));
        }
        for Field { name, kind, attributes } in fields {
            self.steps += attributes.len() / 16;
            let encoded = match (object.iter().rfind(|(key, _)| key == name), attribute(attributes, "default")) {
                (Some((_, value)), _) => self.nested(kind, value),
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

    fn union(&mut self, branches: &[Type], json: &Json) -> Result<(), Mismatch> {
        let schema = self.schema;
        let named = named_branch(schema, branches, json);
        let start = self.out.len();
        // The branch that got furthest is probably the intended one.
        let mut furthest: Option<Mismatch> = None;
        let mut failures = 0;
        for (at, value) in named.into_iter().chain(preferred_branches(branches, json).map(|at| (at, json))) {
            self.long(at as i64);
            match self.branch(&branches[at], value) {
                Ok(()) => return Ok(()),
                Err(_) if self.steps > STEPS_MAX => return Err(Mismatch::new(TOO_MANY_BRANCHES.into())),
                Err(_) if branches[at].is_null() => {}
                Err(error) => {
                    failures += 1;
                    furthest = furthest.filter(|earlier| earlier.path.len() >= error.path.len()).or(Some(error));
                }
            }
            self.out.truncate(start);
        }
        Err(furthest.filter(|error| failures == 1 || !error.path.is_empty()).unwrap_or_else(|| {
            let names: Vec<&str> = branches.iter().map(|branch| schema.name_of(branch)).collect();
            Mismatch::expected(&names.join(" or "), json)
        }))
    }

    /// Tries a branch of a union. Its error can quote long names, so it counts as work.
    fn branch(&mut self, kind: &Type, json: &Json) -> Result<(), Mismatch> {
        self.value(kind, json).inspect_err(|error| self.steps += (error.path.len() + error.reason.len()) / 128)
    }

    fn bytes(&self, json: &Json, decimal: Option<Decimal>) -> Result<Vec<u8>, Mismatch> {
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

fn integer(json: &Json, unit: Option<TimeUnit>) -> Option<i64> {
    if let Json::Number(text) = json { text.parse().ok() } else { unit?.parse(json.as_str()?) }
}

/// `None` for a number that would become infinite or zero.
fn float<F: FromStr + Copy + Into<f64>>(json: &Json) -> Option<F> {
    let Json::Number(text) = json else {
        return json.as_str().filter(|text| ["NaN", "Infinity", "-Infinity"].contains(text))?.parse().ok();
    };
    in_range(text)
}
