//! Avro schemas, parsed from their JSON.
//!
//! Invariants: each [`Type::Named`] is an index into [`Schema::named`], and no branch of a union is a union.

use super::logical::{Decimal, TimeUnit};
use crate::schema::column::ColumnType;
use crate::schema::json_tree::Json;
use serde_json::Value;
use std::collections::HashMap;

/// Of a name with its namespace, which every type within that namespace repeats.
const NAME_BYTES_MAX: usize = 1000;

#[derive(Debug)]
pub struct Schema {
    pub(super) root: Type,
    /// Records, enums and fixed types with their full names. They can refer to each other in circles.
    pub(super) named: Vec<(String, Named)>,
}

#[derive(Debug)]
pub(super) enum Type {
    Null,
    Boolean,
    Int(Option<TimeUnit>),
    Long(Option<TimeUnit>),
    Float,
    Double,
    Bytes(Option<Decimal>),
    String,
    Array(Box<Type>),
    Map(Box<Type>),
    Union(Vec<Type>),
    Named(usize),
}

#[derive(Debug)]
pub(super) enum Named {
    Record(Vec<Field>),
    Enum(Vec<String>),
    Fixed(usize, Option<Decimal>),
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) kind: Type,
    pub(super) default: Option<Json>,
}

impl Schema {
    /// Parses a schema after the schemas that it refers to.
    pub fn parse(text: &str, references: &[(String, String)]) -> Result<Schema, String> {
        let mut parser = Parser::default();
        let mut parse = |text: &str| {
            let json = serde_json::from_str(&super::without_comments(text))
                .map_err(|error| format!("it is not JSON: {error}"))?;
            parser.parse(&json, "")
        };
        for (name, text) in references {
            parse(text).map_err(|reason| format!("reference {name}: {reason}"))?;
        }
        let root = parse(text)?;
        Ok(Schema { root, named: parser.named })
    }

    pub fn is_string(&self) -> bool {
        matches!(self.root, Type::String)
    }

    /// `None` unless the schema is a record with this field.
    pub fn column_type(&self, name: &str) -> Option<ColumnType> {
        let Type::Named(index) = self.root else { return None };
        let Named::Record(fields) = &self.named[index].1 else { return None };
        let kind = &fields.iter().find(|field| field.name == name)?.kind;
        let branches = if let Type::Union(branches) = kind { &branches[..] } else { std::slice::from_ref(kind) };
        let is_text = |kind: &Type| {
            matches!(kind, Type::String | Type::Bytes(_))
                || matches!(kind, Type::Named(index) if !matches!(self.named[*index].1, Named::Record(_)))
        };
        let is_decimal = branches.iter().any(|kind| {
            matches!(kind, Type::Bytes(Some(_)))
                || matches!(kind, Type::Named(index) if matches!(self.named[*index].1, Named::Fixed(_, Some(_))))
        });
        let is_nullable = branches.iter().any(|kind| matches!(kind, Type::Null));
        Some(ColumnType { is_text: branches.iter().any(is_text), is_decimal, is_nullable })
    }

    /// The name by which Avro's JSON encoding selects this branch of a union.
    pub(super) fn name_of(&self, kind: &Type) -> &str {
        match kind {
            Type::Null => "null",
            Type::Boolean => "boolean",
            Type::Int(_) => "int",
            Type::Long(_) => "long",
            Type::Float => "float",
            Type::Double => "double",
            Type::Bytes(_) => "bytes",
            Type::String => "string",
            Type::Array(_) => "array",
            Type::Map(_) => "map",
            Type::Union(_) => "union",
            Type::Named(index) => &self.named[*index].0,
        }
    }
}

/// Its recursion is as deep as the JSON, which serde_json limits.
#[derive(Default)]
struct Parser {
    named: Vec<(String, Named)>,
    indexes: HashMap<String, usize>,
}

impl Parser {
    fn parse(&mut self, json: &Value, namespace: &str) -> Result<Type, String> {
        if let Value::Array(branches) = json {
            let branches: Vec<Type> =
                branches.iter().map(|json| self.parse(json, namespace)).collect::<Result<_, _>>()?;
            if branches.iter().any(|branch| matches!(branch, Type::Union(_))) {
                return Err("a union contains a union".into());
            }
            // More are invalid, and the encoder would convert a number for each of them.
            if branches.iter().filter(|branch| matches!(branch, Type::Float | Type::Double)).count() > 2 {
                return Err("a union contains float or double twice".into());
            }
            return Ok(Type::Union(branches));
        }
        let name = match json.get("type").unwrap_or(json) {
            Value::String(name) => name,
            nested if json.get("type").is_some() => return self.parse(nested, namespace),
            _ => return Err("a type is missing".into()),
        };
        let logical = json["logicalType"].as_str().unwrap_or_default();
        Ok(match name.as_str() {
            "null" => Type::Null,
            "boolean" => Type::Boolean,
            "int" => Type::Int(TimeUnit::for_int(logical)),
            "long" => Type::Long(TimeUnit::for_long(logical)),
            "float" => Type::Float,
            "double" => Type::Double,
            "bytes" => Type::Bytes(Decimal::from_json(json)),
            "string" => Type::String,
            "array" if json.is_object() => Type::Array(Box::new(self.parse(&json["items"], namespace)?)),
            "map" if json.is_object() => Type::Map(Box::new(self.parse(&json["values"], namespace)?)),
            "record" | "error" | "enum" | "fixed" if json.is_object() => Type::Named(self.define(json, namespace)?),
            name => {
                let index = self.indexes.get(&full_name(name, namespace)).or_else(|| self.indexes.get(name));
                Type::Named(*index.ok_or_else(|| format!("type '{name}' is not defined"))?)
            }
        })
    }

    fn define(&mut self, json: &Value, namespace: &str) -> Result<usize, String> {
        let name = json["name"].as_str().ok_or("a record, enum or fixed type has no name")?;
        let name = full_name(name, json["namespace"].as_str().unwrap_or(namespace));
        if name.len() > NAME_BYTES_MAX {
            return Err(format!("a name is longer than {NAME_BYTES_MAX} bytes"));
        }
        let list = |key: &str| json[key].as_array().ok_or_else(|| format!("{name} has no {key}"));
        // The name is defined before the fields, which can refer to it.
        let index = self.named.len();
        self.named.push((name.clone(), Named::Record(Vec::new())));
        self.indexes.insert(name.clone(), index);
        let definition = match json["type"].as_str() {
            Some("enum") => {
                let symbols = list("symbols")?.iter().map(|symbol| symbol.as_str().map(str::to_owned));
                Named::Enum(symbols.collect::<Option<_>>().ok_or_else(|| format!("{name} has an invalid symbol"))?)
            }
            Some("fixed") => {
                let size = json["size"].as_u64().and_then(|size| usize::try_from(size).ok());
                Named::Fixed(size.ok_or_else(|| format!("{name} has no size"))?, Decimal::from_json(json))
            }
            _ => {
                let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
                let fields = list("fields")?.iter().map(|field| {
                    let name = field["name"].as_str().ok_or_else(|| format!("a field of {name} has no name"))?;
                    let kind = self.parse(&field["type"], namespace)?;
                    let default = field.get("default").and_then(|value| Json::parse(value.to_string().as_bytes()).ok());
                    Ok(Field { name: name.to_owned(), kind, default })
                });
                Named::Record(fields.collect::<Result<_, String>>()?)
            }
        };
        self.named[index].1 = definition;
        Ok(index)
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() { name.to_owned() } else { format!("{namespace}.{name}") }
}
