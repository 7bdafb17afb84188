//! Avro's binary encoding to JSON.
//!
//! Invariant: every item adds to the JSON, whose limit therefore ends every loop.

use super::check::Walk;
use super::encode::Trials;
use super::logical::{Decimal, TimeUnit};
use super::reader::{Fault, Reader};
use super::schema::{Body, Field, Primitive, Schema, Type};
use crate::schema::json::{DEPTH_MAX, JsonText, too_deep};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;

/// A decoded record.
pub struct Content {
    pub json: String,
    /// The same without the names of branches, if it has any.
    pub bare_json: Option<String>,
}

pub fn decode(schema: &Schema, data: &[u8]) -> Result<Content, String> {
    let mut decoder = Decoder::new(schema, data, Branches::NamedIfAmbiguous);
    decoder.root()?;
    let mut bare_json = None;
    if decoder.has_named_branch {
        let mut bare = Decoder::new(schema, data, Branches::Bare);
        bare.root()?;
        bare_json = Some(bare.out.finish()?);
    }
    Ok(Content { json: decoder.out.finish()?, bare_json })
}

/// The JSON of a record with only these fields, and without the names of branches. `None` if the data is no valid record.
pub fn decode_fields(schema: &Schema, data: &[u8], names: &[String]) -> Option<String> {
    let Type::Named(index) = schema.root else { return None };
    let Body::Record(fields) = &schema.named[index].body else { return None };
    let mut decoder = Decoder::new(schema, data, Branches::Bare);
    let mut walk = Walk::new(schema, data);
    let mut separator = "";
    decoder.out.raw("{").ok()?;
    for field in fields {
        if names.contains(&field.name) {
            decoder.field(std::mem::replace(&mut separator, ","), field, 1).ok()?;
        } else {
            walk.value(&mut decoder.reader, &field.kind, 1).ok()?;
        }
    }
    decoder.reader.finish().ok()?;
    decoder.out.raw("}").and_then(|()| decoder.out.finish()).ok()
}

/// How the branches of unions are written.
#[derive(PartialEq, Eq)]
enum Branches {
    NamedIfAmbiguous,
    Bare,
}

struct Decoder<'a> {
    schema: &'a Schema,
    reader: Reader<'a>,
    out: JsonText,
    branches: Branches,
    has_named_branch: bool,
    trials: Trials,
}

impl<'a> Decoder<'a> {
    fn new(schema: &'a Schema, data: &'a [u8], branches: Branches) -> Decoder<'a> {
        Decoder {
            schema,
            reader: Reader(data),
            out: JsonText::for_data(data),
            branches,
            has_named_branch: false,
            trials: Trials::for_data(data),
        }
    }

    fn root(&mut self) -> Result<(), String> {
        let schema = self.schema;
        if let Type::Primitive(Primitive::Bytes(decimal), _) = schema.root {
            // Confluent's serializers write a schema of only bytes without their length.
            self.bytes(self.reader.0.len(), decimal)?;
        } else {
            self.value(&schema.root, 0)?;
        }
        self.reader.finish().map_err(describe)
    }

    fn value(&mut self, kind: &Type, depth: usize) -> Result<(), String> {
        if depth > DEPTH_MAX {
            return Err(too_deep());
        }
        match kind {
            Type::Primitive(primitive, _) => self.primitive(*primitive),
            Type::Array(items, _) => self.blocks(["[", "]"], |decoder| decoder.value(items, depth + 1)),
            Type::Map(values, _) => self.blocks(["{", "}"], |decoder| {
                decoder.string()?;
                decoder.out.raw(":")?;
                decoder.value(values, depth + 1)
            }),
            Type::Union(branches) => self.union(branches, depth),
            Type::Named(index) => self.named(*index, depth),
        }
    }

    fn primitive(&mut self, kind: Primitive) -> Result<(), String> {
        match kind {
            Primitive::Null => self.out.raw("null"),
            Primitive::Boolean => self.out.value(&self.reader.boolean().map_err(describe)?),
            Primitive::Int(unit) | Primitive::Long(unit) => self.number(unit),
            Primitive::Float => match f32::from_le_bytes(self.reader.array().map_err(describe)?) {
                number if number.is_finite() => self.out.value(&number),
                number => self.out.value(name_of_special(number.into())),
            },
            Primitive::Double => match f64::from_le_bytes(self.reader.array().map_err(describe)?) {
                number if number.is_finite() => self.out.value(&number),
                number => self.out.value(name_of_special(number)),
            },
            Primitive::Bytes(decimal) => {
                self.reader.index().map_err(describe).and_then(|length| self.bytes(length, decimal))
            }
            Primitive::String => self.string(),
        }
    }

    fn union(&mut self, branches: &[Type], depth: usize) -> Result<(), String> {
        let (index, branch) = self.reader.choice(branches).map_err(describe)?;
        let start = self.out.bytes().len();
        self.value(branch, depth)?;
        if self.branches == Branches::Bare
            || self.trials.selects_branch(self.schema, branches, index, &self.out.bytes()[start..])
        {
            return Ok(());
        }
        self.has_named_branch = true;
        self.out.wrap_in_object(start, self.schema.name_of(branch))
    }

    fn named(&mut self, index: usize, depth: usize) -> Result<(), String> {
        match &self.schema.named[index].body {
            Body::Record(fields) => {
                self.out.raw("{")?;
                for (at, field) in fields.iter().enumerate() {
                    self.field(if at == 0 { "" } else { "," }, field, depth + 1)?;
                }
                self.out.raw("}")
            }
            Body::Enum(symbols) => self.out.value(self.reader.choice(symbols).map_err(describe)?.1),
            Body::Fixed(size, decimal) => self.bytes(*size, *decimal),
        }
    }

    fn field(&mut self, separator: &str, field: &Field, depth: usize) -> Result<(), String> {
        self.out.raw(separator)?;
        self.out.value(&field.name)?;
        self.out.raw(":")?;
        self.value(&field.kind, depth)
    }

    /// An array or a map: blocks of items up to an empty one.
    fn blocks(
        &mut self,
        [open, close]: [&str; 2],
        mut item: impl FnMut(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        self.out.raw(open)?;
        let mut separator = "";
        while let count @ 1.. = self.reader.block().map_err(describe)? {
            for _ in 0..count {
                self.out.raw(std::mem::replace(&mut separator, ","))?;
                item(self)?;
            }
        }
        self.out.raw(close)
    }

    fn number(&mut self, unit: Option<TimeUnit>) -> Result<(), String> {
        let number = self.reader.long().map_err(describe)?;
        match unit.and_then(|unit| unit.format(number)) {
            Some(time) => self.out.value(&time),
            None => self.out.value(&number),
        }
    }

    fn string(&mut self) -> Result<(), String> {
        self.out.value(self.reader.string().map_err(describe)?)
    }

    fn bytes(&mut self, length: usize, decimal: Option<Decimal>) -> Result<(), String> {
        let bytes = self.reader.take(length).map_err(describe)?;
        match decimal.and_then(|decimal| decimal.format(bytes)) {
            Some(number) => self.out.raw(&number),
            None => self.out.value(&BASE64_STANDARD.encode(bytes)),
        }
    }
}

#[cold]
fn describe(fault: Fault) -> String {
    format!("it {fault}")
}

fn name_of_special(number: f64) -> &'static str {
    match number {
        f64::INFINITY => "Infinity",
        f64::NEG_INFINITY => "-Infinity",
        _ => "NaN",
    }
}
