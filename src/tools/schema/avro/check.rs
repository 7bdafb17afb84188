//! Walks over Avro's binary encoding, and checks it. Logical types are not checked.
//!
//! Invariant: a walk over valid data allocates nothing, and its steps are bounded by the size of the data. Nulls and empty records take
//! no bytes, so an array can announce any number of them.

use super::reader::{Fault, Reader};
use super::schema::{Body, Primitive, Schema, Type};
use crate::schema::check::{LEVELS_MAX, Violation};

const STEPS_MIN: usize = 1000;
const STEPS_PER_BYTE: usize = 32;

pub fn check(schema: &Schema, data: &[u8]) -> Result<(), Violation> {
    // Confluent's serializers write a schema of only bytes without their length.
    if let Type::Primitive(Primitive::Bytes(_), _) = schema.root {
        return Ok(());
    }
    let mut reader = Reader(data);
    Walk::new(schema, data).value(&mut reader, &schema.root, 0)?;
    Ok(reader.finish()?)
}

pub(super) struct Walk<'a> {
    schema: &'a Schema,
    steps_left: usize,
}

impl From<Fault> for Violation {
    fn from(fault: Fault) -> Violation {
        Violation::new(fault)
    }
}

impl<'a> Walk<'a> {
    pub(super) fn new(schema: &'a Schema, data: &[u8]) -> Walk<'a> {
        Walk { schema, steps_left: STEPS_MIN + STEPS_PER_BYTE * data.len() }
    }

    /// Reads past one value.
    #[inline]
    pub(super) fn value(&mut self, reader: &mut Reader<'_>, kind: &Type, depth: usize) -> Result<(), Violation> {
        self.steps_left = self.steps_left.checked_sub(1).ok_or("has too many values for its size")?;
        match kind {
            Type::Primitive(primitive, _) => Ok(skip_primitive(reader, *primitive)?),
            Type::Array(..) | Type::Map(..) | Type::Union(_) | Type::Named(_) => self.composite(reader, kind, depth),
        }
    }

    fn composite(&mut self, reader: &mut Reader<'_>, kind: &Type, depth: usize) -> Result<(), Violation> {
        match kind {
            Type::Primitive(..) => self.value(reader, kind, depth),
            // A union cannot be the branch of another.
            Type::Union(branches) => reader.choice(branches).map(|(_, branch)| self.value(reader, branch, depth))?,
            _ if depth >= LEVELS_MAX => Err(Violation::too_deep()),
            Type::Array(items, _) => {
                each_item(reader, |reader, at| self.value(reader, items, depth + 1).map_err(|error| error.under(at)))
            }
            Type::Map(values, _) => each_item(reader, |reader, _| {
                reader.string()?;
                self.value(reader, values, depth + 1).map_err(|error| error.under('*'))
            }),
            Type::Named(index) => match &self.schema.named[*index].body {
                Body::Record(fields) => fields.iter().try_for_each(|field| {
                    self.value(reader, &field.kind, depth + 1).map_err(|error| error.under(&field.name))
                }),
                Body::Enum(symbols) => Ok(reader.choice(symbols).map(drop)?),
                Body::Fixed(size, _) => Ok(reader.take(*size).map(drop)?),
            },
        }
    }
}

#[inline]
fn skip_primitive(reader: &mut Reader<'_>, kind: Primitive) -> Result<(), Fault> {
    match kind {
        Primitive::Null => Ok(()),
        Primitive::Boolean => reader.boolean().map(drop),
        Primitive::Int(_) => i32::try_from(reader.long()?).map(drop).map_err(|_| "is too large for an int"),
        Primitive::Long(_) => reader.long().map(drop),
        Primitive::Float => reader.take(4).map(drop),
        Primitive::Double => reader.take(8).map(drop),
        Primitive::Bytes(_) => reader.index().and_then(|length| reader.take(length)).map(drop),
        Primitive::String => reader.string().map(drop),
    }
}

/// Calls `item` with each position in an array or a map.
fn each_item<'d>(
    reader: &mut Reader<'d>,
    mut item: impl FnMut(&mut Reader<'d>, u64) -> Result<(), Violation>,
) -> Result<(), Violation> {
    let mut start = 0;
    while let count @ 1.. = reader.block()? {
        (start..count.saturating_add(start)).try_for_each(|at| item(reader, at))?;
        start += count;
    }
    Ok(())
}
