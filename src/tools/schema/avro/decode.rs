//! Avro's binary encoding to JSON.
//!
//! Invariant: nothing is allocated for an announced length. Every item adds to the JSON, whose limit therefore ends every loop.

use super::encode::Trials;
use super::logical::{Decimal, TimeUnit};
use super::schema::{Body, Named, Primitive, Schema, Type};
use crate::schema::json::{DEPTH_MAX, JsonText, too_deep};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;

const TRUNCATED: &str = "it ends too early";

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

/// How the branches of unions are written.
#[derive(PartialEq, Eq)]
enum Branches {
    NamedIfAmbiguous,
    Bare,
}

struct Decoder<'a> {
    schema: &'a Schema,
    rest: &'a [u8],
    out: JsonText,
    branches: Branches,
    has_named_branch: bool,
    trials: Trials,
}

impl<'a> Decoder<'a> {
    fn new(schema: &'a Schema, data: &'a [u8], branches: Branches) -> Decoder<'a> {
        Decoder {
            schema,
            rest: data,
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
            self.bytes(self.rest.len(), decimal)?;
        } else {
            self.value(&schema.root, 0)?;
        }
        match self.rest.len() {
            0 => Ok(()),
            left => Err(format!("{left} bytes are left after the last field")),
        }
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
            Primitive::Boolean => match self.array()? {
                [0] => self.out.raw("false"),
                [1] => self.out.raw("true"),
                [other] => Err(format!("{other} is not a boolean")),
            },
            Primitive::Int(unit) | Primitive::Long(unit) => self.number(unit),
            Primitive::Float => match f32::from_le_bytes(self.array()?) {
                number if number.is_finite() => self.out.value(&number),
                number => self.out.value(name_of_special(number.into())),
            },
            Primitive::Double => match f64::from_le_bytes(self.array()?) {
                number if number.is_finite() => self.out.value(&number),
                number => self.out.value(name_of_special(number)),
            },
            Primitive::Bytes(decimal) => self.index().and_then(|length| self.bytes(length, decimal)),
            Primitive::String => self.string(),
        }
    }

    fn union(&mut self, branches: &[Type], depth: usize) -> Result<(), String> {
        let index = self.index()?;
        let branch = branches.get(index).ok_or_else(|| format!("a union has no branch {index}"))?;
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
        let Named { name, body, .. } = &self.schema.named[index];
        match body {
            Body::Record(fields) => {
                self.out.raw("{")?;
                for (at, field) in fields.iter().enumerate() {
                    self.out.raw(if at == 0 { "" } else { "," })?;
                    self.out.value(&field.name)?;
                    self.out.raw(":")?;
                    self.value(&field.kind, depth + 1)?;
                }
                self.out.raw("}")
            }
            Body::Enum(symbols) => {
                let index = self.index()?;
                self.out.value(symbols.get(index).ok_or_else(|| format!("{name} has no symbol {index}"))?)
            }
            Body::Fixed(size, decimal) => self.bytes(*size, *decimal),
        }
    }

    /// An array or a map: blocks of items up to an empty one.
    fn blocks(
        &mut self,
        [open, close]: [&str; 2],
        mut item: impl FnMut(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        self.out.raw(open)?;
        let mut separator = "";
        loop {
            let count = self.long()?;
            if count == 0 {
                return self.out.raw(close);
            }
            if count < 0 {
                // The size of the block in bytes.
                self.long()?;
            }
            for _ in 0..count.unsigned_abs() {
                self.out.raw(std::mem::replace(&mut separator, ","))?;
                item(self)?;
            }
        }
    }

    fn number(&mut self, unit: Option<TimeUnit>) -> Result<(), String> {
        let number = self.long()?;
        match unit.and_then(|unit| unit.format(number)) {
            Some(time) => self.out.value(&time),
            None => self.out.value(&number),
        }
    }

    fn string(&mut self) -> Result<(), String> {
        let length = self.index()?;
        let text = std::str::from_utf8(self.take(length)?).map_err(|_| "a string is not UTF-8")?;
        self.out.value(text)
    }

    fn bytes(&mut self, length: usize, decimal: Option<Decimal>) -> Result<(), String> {
        let bytes = self.take(length)?;
        match decimal.and_then(|decimal| decimal.format(bytes)) {
            Some(number) => self.out.raw(&number),
            None => self.out.value(&BASE64_STANDARD.encode(bytes)),
        }
    }

    /// A length, or the index of a branch or symbol.
    fn index(&mut self) -> Result<usize, String> {
        usize::try_from(self.long()?).map_err(|_| "a length or index is negative".into())
    }

    fn long(&mut self) -> Result<i64, String> {
        let mut zigzag = 0u64;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
            }
        }
        Err("a number is longer than ten bytes".into())
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], String> {
        self.take(N)?.try_into().map_err(|_| TRUNCATED.into())
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], String> {
        self.rest.split_off(..length).ok_or_else(|| TRUNCATED.into())
    }
}

fn name_of_special(number: f64) -> &'static str {
    match number {
        f64::INFINITY => "Infinity",
        f64::NEG_INFINITY => "-Infinity",
        _ => "NaN",
    }
}
