//! Parses the JSON of Avro schemas.

use super::comments::without_comments;
use super::schema::{Attributes, Body, Field, Named, Primitive, Schema, Type, decimal, full_name, split_name};
use crate::schema::json_tree::Json;
use std::collections::HashMap;

/// With its namespace, which each type within that namespace repeats.
const NAME_BYTES_MAX: usize = 1000;

/// The rules that a schema must follow.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// The codec also takes what Java refuses: a type within `type`, two definitions of one name, or a size beyond 32 bits. But no
    /// branch of a union may be a union.
    Codec,
    /// The registry stores schemas as Java prints them. It checks unions later, and only those of new schemas.
    Registry,
}

struct Parser {
    purpose: Purpose,
    named: Vec<Named>,
    indexes: HashMap<String, usize>,
    /// The index of the first type in the present text.
    first: usize,
}

impl Schema {
    /// Parses a schema for the registry. Each of the `references` has a name and a text, and follows those that it refers to.
    ///
    /// # Errors
    /// A text is not JSON, or not a schema.
    pub fn parse_for_registry(text: &str, references: &[(String, String)]) -> Result<Schema, String> {
        parse(text, references, Purpose::Registry)
    }

    /// Like [`parse_for_registry`](Schema::parse_for_registry), for the codec.
    pub(in crate::schema) fn parse(text: &str, references: &[(String, String)]) -> Result<Schema, String> {
        parse(text, references, Purpose::Codec)
    }
}

fn parse(text: &str, references: &[(String, String)], purpose: Purpose) -> Result<Schema, String> {
    let mut parser = Parser { purpose, named: Vec::new(), indexes: HashMap::new(), first: 0 };
    for (name, text) in references {
        parser.parse_text(text).map_err(|cause| format!("reference {name}: {cause}"))?;
    }
    let root = parser.parse_text(text)?;
    Ok(Schema { root, named: parser.named, referenced_count: parser.first })
}

impl Parser {
    fn parse_text(&mut self, text: &str) -> Result<Type, String> {
        self.first = self.named.len();
        let text = without_comments(text);
        // The depth limit of serde_json also limits the recursion of this parser.
        let json = serde_json::from_str::<serde_json::Value>(&text).and_then(|_| Json::parse(text.as_bytes()));
        self.parse(json.map_err(|error| format!("it is not JSON: {error}"))?, "")
    }

    fn parse(&mut self, json: Json, namespace: &str) -> Result<Type, String> {
        let mut attributes = match json {
            Json::String(name) => return self.look_up(&name, namespace, Attributes::new()),
            Json::Array(branches) => return self.parse_union(branches, namespace),
            Json::Object(attributes) => attributes,
            other => return Err(format!("{:.50} is not a type", other.to_string())),
        };
        let keyword = match take(&mut attributes, "type") {
            Some(Json::String(keyword)) => keyword,
            Some(nested) if self.purpose == Purpose::Codec => return self.parse(nested, namespace),
            _ => return Err("a type needs the attribute `type`, with a name".into()),
        };
        let mut inner = |key| {
            let json = take(&mut attributes, key).ok_or_else(|| format!("the type {keyword} needs `{key}`"))?;
            self.parse(json, namespace).map(Box::new)
        };
        match keyword.as_str() {
            "array" => Ok(Type::Array(inner("items")?, attributes)),
            "map" => Ok(Type::Map(inner("values")?, attributes)),
            "record" | "error" | "enum" | "fixed" => self.define(keyword, attributes, namespace).map(Type::Named),
            name => self.look_up(name, namespace, attributes),
        }
    }

    fn parse_union(&mut self, branches: Vec<Json>, namespace: &str) -> Result<Type, String> {
        let branches: Vec<Type> =
            branches.into_iter().map(|one| self.parse(one, namespace)).collect::<Result<_, _>>()?;
        if self.purpose == Purpose::Codec {
            if branches.iter().any(|branch| matches!(branch, Type::Union(_))) {
                return Err("a union contains a union".into());
            }
            // More are invalid, and the encoder would convert a number for each of them.
            let is_float = |branch: &&Type| matches!(branch, Type::Primitive(Primitive::Float | Primitive::Double, _));
            if branches.iter().filter(is_float).count() > 2 {
                return Err("a union contains float or double twice".into());
            }
        }
        Ok(Type::Union(branches))
    }

    fn look_up(&self, name: &str, namespace: &str, attributes: Attributes) -> Result<Type, String> {
        if let Some(primitive) = Primitive::parse(name, &attributes) {
            return Ok(Type::Primitive(primitive, attributes));
        }
        let index = self.indexes.get(&full_name(name, namespace)).or_else(|| self.indexes.get(name));
        index
            .map(|index| Type::Named(*index))
            .ok_or_else(|| format!("the type '{name:.200}' is not defined. Define it, or add a reference"))
    }

    fn define(&mut self, keyword: String, mut attributes: Attributes, namespace: &str) -> Result<usize, String> {
        let name = take_text(&mut attributes, "name").ok_or_else(|| format!("a type {keyword} has no name"))?;
        let name = full_name(&name, take_text(&mut attributes, "namespace").as_deref().unwrap_or(namespace));
        if name.len() > NAME_BYTES_MAX {
            return Err(format!("a name is longer than {NAME_BYTES_MAX} bytes"));
        }
        let index = self.named.len();
        let is_repeated = self.indexes.insert(name.clone(), index).is_some_and(|earlier| earlier >= self.first);
        if is_repeated && self.purpose == Purpose::Registry {
            return Err(format!("the type {name} is defined twice. Use only its name the second time"));
        }
        // Its fields can refer to it.
        self.named.push(Named {
            name: name.clone(),
            keyword: String::new(),
            body: Body::Fixed(0, None),
            attributes: Vec::new(),
        });
        let key = match keyword.as_str() {
            "enum" => "symbols",
            "fixed" => "size",
            _ => "fields",
        };
        let invalid = || format!("{name} has no valid `{key}`");
        let body = match (key, take(&mut attributes, key)) {
            ("symbols", Some(Json::Array(symbols))) => Body::Enum(
                symbols.iter().map(|one| one.as_str().map(str::to_owned)).collect::<Option<_>>().ok_or_else(invalid)?,
            ),
            ("size", Some(Json::Number(size))) if self.purpose == Purpose::Codec || size.parse::<u32>().is_ok() => {
                Body::Fixed(size.parse().map_err(|_| invalid())?, decimal(&attributes))
            }
            ("fields", Some(Json::Array(fields))) => {
                Body::Record(fields.into_iter().map(|field| self.parse_field(field, &name)).collect::<Result<_, _>>()?)
            }
            _ => return Err(invalid()),
        };
        self.named[index] = Named { name, keyword, body, attributes };
        Ok(index)
    }

    fn parse_field(&mut self, json: Json, record: &str) -> Result<Field, String> {
        let Json::Object(mut attributes) = json else { return Err(format!("a field of {record} is not an object")) };
        let name = take_text(&mut attributes, "name").ok_or_else(|| format!("a field of {record} has no name"))?;
        let kind = take(&mut attributes, "type").ok_or_else(|| format!("the field {name} of {record} has no type"))?;
        attributes.retain(|(key, value)| key != "order" || value.as_str() != Some("ascending"));
        Ok(Field { name, kind: self.parse(kind, split_name(record).0)?, attributes })
    }
}

fn take(attributes: &mut Attributes, key: &str) -> Option<Json> {
    attributes.extract_if(.., |(name, _)| name == key).last().map(|(_, value)| value)
}

fn take_text(attributes: &mut Attributes, key: &str) -> Option<String> {
    take(attributes, key)?.as_str().map(str::to_owned)
}
