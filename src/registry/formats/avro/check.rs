//! The rules of Avro's specification without which Java cannot parse a schema, or use its defaults.

use crate::formats::{Budget, Defaults};
use klamm_tools::schema::Json;
use klamm_tools::schema::avro::{Attributes, Body, Field, Named, Primitive, Schema, Type, attribute, split_name};
use std::collections::HashSet;

struct Checker<'a> {
    schema: &'a Schema,
    defaults: Defaults,
    budget: Budget,
}

pub(in crate::formats) fn check(schema: &Schema, defaults: Defaults) -> Result<(), String> {
    let checker = Checker { schema, defaults, budget: Budget::default() };
    for named in &schema.named[schema.referenced_count..] {
        checker.check_named(named).map_err(|cause| format!("{}: {cause}", named.name))?;
    }
    checker.check_unions(&schema.root)
}

impl Checker<'_> {
    fn check_named(&self, Named { name, body, attributes, .. }: &Named) -> Result<(), String> {
        let (namespace, short) = split_name(name);
        // Connectors have long put hyphens into namespaces.
        namespace.split_terminator('.').try_for_each(|part| check_names([&*format!("_{}", part.replace('-', "_"))]))?;
        check_names([short]).and(check_aliases(attributes))?;
        match body {
            _ if Primitive::parse(short, attributes).is_some() => Err("this is the name of a primitive type".into()),
            Body::Record(fields) => {
                check_names(fields.iter().map(|field| field.name.as_str()))?;
                fields
                    .iter()
                    .try_for_each(|one| self.check_field(one).map_err(|cause| format!("field {}: {cause}", one.name)))
            }
            Body::Enum(symbols) if attribute(attributes, "default").is_some_and(|value| !is_among(value, symbols)) => {
                Err("its default is not among its symbols".into())
            }
            Body::Enum(symbols) => check_names(symbols.iter().map(String::as_str)),
            Body::Fixed(..) => Ok(()),
        }
    }

    fn check_field(&self, Field { kind, attributes, .. }: &Field) -> Result<(), String> {
        self.check_unions(kind).and(check_aliases(attributes))?;
        if attribute(attributes, "order").is_some_and(|order| !matches!(order.as_str(), Some("descending" | "ignore")))
        {
            return Err("its order must be ascending, descending or ignore".into());
        }
        let default = attribute(attributes, "default").filter(|_| self.defaults == Defaults::Checked);
        if default.is_some_and(|value| !self.has_value(kind, value)) {
            self.budget.check().map_err(|_| "its default is too large to check")?;
            return Err(format!(
                "its default is no value of its type {}. Correct it, or set validateNewSchemas to false with PUT /config/SUBJECT",
                self.schema.name_of(kind)
            ));
        }
        Ok(())
    }

    fn check_unions(&self, kind: &Type) -> Result<(), String> {
        let mut names = HashSet::new();
        match kind {
            Type::Primitive(..) | Type::Named(_) => Ok(()),
            Type::Array(inner, _) | Type::Map(inner, _) => self.check_unions(inner),
            Type::Union(branches) => branches.iter().try_for_each(|branch| match branch {
                Type::Union(_) => Err("a union contains a union".into()),
                _ if !names.insert(self.schema.name_of(branch)) => {
                    Err(format!("a union contains {} twice", self.schema.name_of(branch)))
                }
                _ => self.check_unions(branch),
            }),
        }
    }

    fn has_value(&self, kind: &Type, value: &Json) -> bool {
        let fits = |kind, value| self.budget.spend(1) && self.has_value(kind, value);
        match (kind, value) {
            (Type::Primitive(Primitive::Null, _), Json::Null)
            | (Type::Primitive(Primitive::Boolean, _), Json::Bool(_))
            | (Type::Primitive(Primitive::Float | Primitive::Double, _), Json::Number(_))
            | (Type::Primitive(Primitive::Bytes(_) | Primitive::String, _), Json::String(_)) => true,
            (Type::Primitive(Primitive::Float | Primitive::Double, _), Json::String(text)) => {
                text.parse::<f64>().is_ok()
            }
            (Type::Primitive(Primitive::Int(_), _), Json::Number(digits)) => digits.parse::<i32>().is_ok(),
            (Type::Primitive(Primitive::Long(_), _), Json::Number(digits)) => digits.parse::<i64>().is_ok(),
            (Type::Array(inner, _), Json::Array(items)) => items.iter().all(|item| fits(inner, item)),
            (Type::Map(inner, _), Json::Object(entries)) => entries.iter().all(|(_, item)| fits(inner, item)),
            (Type::Union(branches), _) => branches.iter().any(|branch| fits(branch, value)),
            (Type::Named(index), _) => match (&self.schema.named[*index].body, value) {
                (Body::Enum(symbols), _) => self.budget.spend(symbols.len()) && is_among(value, symbols),
                (Body::Fixed(..), Json::String(_)) => true,
                (Body::Record(fields), Json::Object(given)) => fields.iter().all(|field| {
                    let has_default = || attribute(&field.attributes, "default").is_some();
                    self.budget.spend(1 + given.len() + field.attributes.len())
                        && attribute(given, &field.name).map_or_else(has_default, |value| fits(&field.kind, value))
                }),
                _ => false,
            },
            _ => false,
        }
    }
}

fn is_among(value: &Json, symbols: &[String]) -> bool {
    symbols.iter().any(|symbol| value.as_str() == Some(symbol))
}

fn check_names<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<(), String> {
    let mut seen = HashSet::new();
    for name in names {
        let starts_well = name.starts_with(|first: char| first.is_alphabetic() || first == '_');
        if !starts_well || !name.chars().all(|one| one.is_alphanumeric() || one == '_') {
            return Err(format!(
                "'{name:.200}' is no valid name. Use letters, digits and underscores, and begin with no digit"
            ));
        }
        if !seen.insert(name) {
            return Err(format!("the name {name:.200} appears twice"));
        }
    }
    Ok(())
}

fn check_aliases(attributes: &Attributes) -> Result<(), String> {
    match attribute(attributes, "aliases") {
        None => Ok(()),
        Some(Json::Array(names)) if names.iter().all(|name| name.as_str().is_some()) => Ok(()),
        Some(_) => Err("its aliases must be a list of names".into()),
    }
}
