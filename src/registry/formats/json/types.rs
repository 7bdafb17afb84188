//! The types that the values of a JSON Schema can have.

use super::{TYPES, one_or_many};
use serde_json::Value;
use std::ops::{BitAnd, BitOr};

/// A bit for each of [`TYPES`]. Here `integer` stands for any number, and `number` adds those with a fraction.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Types(u8);

impl Types {
    pub(super) const NONE: Types = Types(0);
    pub(super) const ALL: Types = Types((1 << TYPES.len()) - 1);

    /// Those that its `type` allows.
    pub(super) fn declared(schema: &Value) -> Types {
        match schema.get("type") {
            _ if *schema == false => Types::NONE,
            None => Types::ALL,
            Some(names) => {
                one_or_many(names).iter().filter_map(Value::as_str).map(Types::named).fold(Types::NONE, BitOr::bitor)
            }
        }
    }

    /// Those that its `type`, `enum` and `const` allow.
    pub(super) fn possible(schema: &Value) -> Types {
        let of_constants = |values: &[Value]| values.iter().map(Types::of_value).fold(Types::NONE, BitOr::bitor);
        Types::declared(schema) & constants(schema).map_or(Types::ALL, of_constants)
    }

    pub(super) fn of_value(value: &Value) -> Types {
        Types::named(match value {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(number) if number.is_f64() => "number",
            Value::Number(_) => "integer",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        })
    }

    pub(super) fn has(self, name: &str) -> bool {
        self & Types::bit(name) != Types::NONE
    }

    /// Its parts that share no value.
    pub(super) fn split(self) -> Vec<Types> {
        let parts = TYPES.into_iter().filter(|name| *name != "integer").map(|name| self & Types::named(name));
        parts.filter(|part| *part != Types::NONE).collect()
    }

    fn named(name: &str) -> Types {
        if name == "number" { Types::bit(name) | Types::bit("integer") } else { Types::bit(name) }
    }

    fn bit(name: &str) -> Types {
        Types(TYPES.iter().position(|known| *known == name).map_or(0, |at| 1 << at))
    }
}

impl BitAnd for Types {
    type Output = Types;

    fn bitand(self, other: Types) -> Types {
        Types(self.0 & other.0)
    }
}

impl BitOr for Types {
    type Output = Types;

    fn bitor(self, other: Types) -> Types {
        Types(self.0 | other.0)
    }
}

pub(super) fn constants(schema: &Value) -> Option<&[Value]> {
    schema.get("const").map(std::slice::from_ref).or_else(|| schema["enum"].as_array().map(Vec::as_slice))
}
