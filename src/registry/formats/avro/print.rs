//! Prints an Avro schema as Java does: without blanks, with plain names for primitive types, and without repeated namespaces.

use crate::formats::Form;
use crate::formats::respell_fractions;
use klamm_tools::schema::Json;
use klamm_tools::schema::avro::{Attributes, Body, Field, Named, Schema, Type, split_name};

/// Only the types of references can nest deeper than this.
const DEPTH_MAX: usize = 200;
/// The order of attributes. `*` stands for all others.
const OF_TYPE: [&str; 12] =
    ["type", "name", "namespace", "items", "values", "doc", "fields", "symbols", "size", "default", "*", "aliases"];
const OF_FIELD: [&str; 7] = ["name", "type", "doc", "default", "order", "aliases", "*"];

struct Printer<'a> {
    schema: &'a Schema,
    form: Form,
    /// For each named type.
    is_defined: Vec<bool>,
}

pub(in crate::formats) fn print(schema: &Schema, form: Form) -> String {
    print_from(schema, schema.referenced_count, form).expect("the parser has limited the depth").to_string()
}

/// With the types of its references; `None` if they nest too deeply.
pub(in crate::formats) fn print_resolved(schema: &Schema) -> Option<String> {
    Some(print_from(schema, 0, Form::Plain)?.to_string())
}

/// A text that does not depend on what Java changes: it includes the types of references, and spells fractions in its own way.
pub(in crate::formats) fn identity(schema: &Schema, form: Form) -> String {
    let Some(mut json) = print_from(schema, 0, form) else { return print(schema, form) };
    respell_fractions(&mut json);
    json.to_string()
}

fn print_from(schema: &Schema, first: usize, form: Form) -> Option<Json> {
    let is_defined = (0..schema.named.len()).map(|index| index < first).collect();
    Printer { schema, form, is_defined }.print(&schema.root, "", 0)
}

impl Printer<'_> {
    fn print(&mut self, kind: &Type, namespace: &str, depth: usize) -> Option<Json> {
        let depth = Some(depth + 1).filter(|depth| *depth < DEPTH_MAX)?;
        let keyword = ("type", text(self.schema.name_of(kind)));
        let (own, attributes) = match kind {
            Type::Primitive(primitive, attributes) if attributes.is_empty() => return Some(text(primitive.name())),
            Type::Primitive(_, attributes) => (vec![keyword], attributes),
            Type::Array(inner, attributes) => {
                (vec![keyword, ("items", self.print(inner, namespace, depth)?)], attributes)
            }
            Type::Map(inner, attributes) => {
                (vec![keyword, ("values", self.print(inner, namespace, depth)?)], attributes)
            }
            Type::Union(branches) => {
                return branches
                    .iter()
                    .map(|one| self.print(one, namespace, depth))
                    .collect::<Option<_>>()
                    .map(Json::Array);
            }
            Type::Named(index) => return self.print_named(*index, namespace, depth),
        };
        Some(self.object(own, attributes, &OF_TYPE))
    }

    fn print_named(&mut self, index: usize, outer: &str, depth: usize) -> Option<Json> {
        let Named { name, keyword, body, attributes } = &self.schema.named[index];
        let (namespace, short) = split_name(name);
        if std::mem::replace(&mut self.is_defined[index], true) {
            return Some(text(if namespace == outer { short } else { name }));
        }
        let mut own = vec![("type", text(keyword)), ("name", text(short))];
        own.extend((namespace != outer).then(|| ("namespace", text(namespace))));
        let print_field = |Field { name, kind, attributes }: &Field| {
            let own = vec![("name", text(name)), ("type", self.print(kind, namespace, depth)?)];
            Some(self.object(own, attributes, &OF_FIELD))
        };
        own.push(match body {
            Body::Record(fields) => ("fields", Json::Array(fields.iter().map(print_field).collect::<Option<_>>()?)),
            Body::Enum(symbols) => ("symbols", Json::Array(symbols.iter().map(|symbol| text(symbol)).collect())),
            Body::Fixed(size, _) => ("size", Json::Number(size.to_string())),
        });
        let mut attributes = attributes.clone();
        if let Some((_, Json::Array(aliases))) = attributes.iter_mut().find(|(key, _)| key == "aliases") {
            for alias in aliases {
                if let Some((_, short)) = alias.as_str().map(split_name).filter(|(own, _)| *own == namespace) {
                    *alias = text(short);
                }
            }
        }
        Some(self.object(own, &attributes, &OF_TYPE))
    }

    fn object(&self, own: Vec<(&str, Json)>, attributes: &Attributes, order: &[&str]) -> Json {
        let mut members = attributes.clone();
        if self.form == Form::Normalized {
            members = members.into_iter().map(|(key, value)| (key, value.sorted())).collect();
            members.sort_by(|(one, _), (other, _)| one.cmp(other));
        }
        members.extend(own.into_iter().map(|(key, value)| (key.to_owned(), value)));
        let rank = |key: &str| order.iter().position(|known| *known == key);
        members.sort_by_key(|(key, _)| rank(key).or(rank("*")));
        Json::Object(members)
    }
}

fn text(text: &str) -> Json {
    Json::String(text.into())
}
