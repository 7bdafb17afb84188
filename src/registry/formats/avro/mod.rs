//! Avro schemas with all their attributes. The decoder's tree has only what reading a record needs.
//!
//! Invariant: each [`Type::Named`] is an index into [`Schema::named`].

mod check;
mod compare;
mod print;

pub(super) use compare::can_read;

use klamm_tools::schema::{Json, without_comments};
use std::collections::HashMap;

const PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
/// With its namespace, which each type within that namespace repeats.
const NAME_BYTES_MAX: usize = 1000;

/// The members of a JSON object that have no field of their own here.
type Attributes = Vec<(String, Json)>;

pub(crate) struct Schema {
    root: Type,
    /// Those of the references come first.
    named: Vec<Named>,
    referenced_count: usize,
}

enum Type {
    Primitive(&'static str, Attributes),
    Array(Box<Type>, Attributes),
    Map(Box<Type>, Attributes),
    Union(Vec<Type>),
    Named(usize),
}

struct Named {
    /// With its namespace.
    name: String,
    /// As the schema has it: a record may be an `error`.
    keyword: String,
    body: Body,
    attributes: Attributes,
}

enum Body {
    Record(Vec<Field>),
    Enum(Vec<String>),
    Fixed(u32),
}

struct Field {
    name: String,
    kind: Type,
    attributes: Attributes,
}

#[derive(Default)]
struct Parser {
    named: Vec<Named>,
    indexes: HashMap<String, usize>,
    /// The index of the first type in the present text.
    first: usize,
}

impl Schema {
    pub(super) fn parse(text: &str, references: &[(String, String)]) -> Result<Schema, String> {
        let mut parser = Parser::default();
        for (name, text) in references {
            parser.parse_text(text).map_err(|cause| format!("reference {name}: {cause}"))?;
        }
        let root = parser.parse_text(text)?;
        Ok(Schema { root, named: parser.named, referenced_count: parser.first })
    }

    /// What tells a type from the other branches of a union.
    fn name<'a>(&'a self, kind: &Type) -> &'a str {
        match kind {
            Type::Primitive(name, _) => name,
            Type::Array(..) => "array",
            Type::Map(..) => "map",
            Type::Union(_) => "union",
            Type::Named(index) => &self.named[*index].name,
        }
    }
}

impl Parser {
    fn parse_text(&mut self, text: &str) -> Result<Type, String> {
        self.first = self.named.len();
        let text = without_comments(text);
        // The decoder has the depth limit of this parser.
        let json = serde_json::from_str::<serde_json::Value>(&text).and_then(|_| Json::parse(text.as_bytes()));
        self.parse(json.map_err(|error| format!("it is not JSON: {error}"))?, "")
    }

    fn parse(&mut self, json: Json, namespace: &str) -> Result<Type, String> {
        let mut attributes = match json {
            Json::String(name) => return self.look_up(&name, namespace, Attributes::new()),
            Json::Array(branches) => {
                return branches
                    .into_iter()
                    .map(|one| self.parse(one, namespace))
                    .collect::<Result<_, _>>()
                    .map(Type::Union);
            }
            Json::Object(attributes) => attributes,
            other => return Err(format!("{:.50} is not a type", other.to_string())),
        };
        let keyword = take_text(&mut attributes, "type").ok_or("a type needs the attribute `type`, with a name")?;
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

    fn look_up(&self, name: &str, namespace: &str, attributes: Attributes) -> Result<Type, String> {
        if let Some(primitive) = PRIMITIVES.iter().find(|primitive| **primitive == name) {
            return Ok(Type::Primitive(primitive, attributes));
        }
        let index = self.indexes.get(&full_name(name, namespace)).or_else(|| self.indexes.get(name));
        index
            .map(|index| Type::Named(*index))
            .ok_or_else(|| format!("the type {name:.200} is not defined. Define it, or add a reference"))
    }

    fn define(&mut self, keyword: String, mut attributes: Attributes, namespace: &str) -> Result<usize, String> {
        let name = take_text(&mut attributes, "name").ok_or_else(|| format!("a type {keyword} has no name"))?;
        let name = full_name(&name, take_text(&mut attributes, "namespace").as_deref().unwrap_or(namespace));
        if name.len() > NAME_BYTES_MAX {
            return Err(format!("a name is longer than {NAME_BYTES_MAX} bytes"));
        }
        let index = self.named.len();
        if self.indexes.insert(name.clone(), index).is_some_and(|earlier| earlier >= self.first) {
            return Err(format!("the type {name} is defined twice. Use only its name the second time"));
        }
        // Its fields can refer to it.
        self.named.push(Named {
            name: name.clone(),
            keyword: String::new(),
            body: Body::Fixed(0),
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
            ("size", Some(Json::Number(size))) => Body::Fixed(size.parse().map_err(|_| invalid())?),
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

fn attribute<'a>(attributes: &'a Attributes, key: &str) -> Option<&'a Json> {
    attributes.iter().rfind(|(name, _)| name == key).map(|(_, value)| value)
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.trim_start_matches('.').into()
    } else {
        format!("{namespace}.{name}")
    }
}

/// The namespace and the rest.
fn split_name(name: &str) -> (&str, &str) {
    name.rsplit_once('.').unwrap_or(("", name))
}
