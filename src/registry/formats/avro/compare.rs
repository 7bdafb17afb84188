//! The rules of schema resolution in Avro's specification.

use crate::formats::{Budget, Verdict, refuse, within};
use klamm_tools::schema::Json;
use klamm_tools::schema::avro::{Attributes, Body, Field, Named, Schema, Type, attribute, full_name, split_name};
use std::collections::{HashMap, HashSet};

struct Comparison<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
    budget: &'a Budget,
    /// The pairs of named types that are or were compared. The first mismatch ends all, so they count as compatible.
    seen: HashSet<(usize, usize)>,
}

pub(in crate::formats) fn can_read(reader: &Schema, writer: &Schema, budget: &Budget) -> Verdict {
    Comparison { reader, writer, budget, seen: HashSet::new() }.compare(&reader.root, &writer.root)
}

impl Comparison<'_> {
    fn compare(&mut self, reader: &Type, writer: &Type) -> Verdict {
        let (expected, found) = (self.reader.name_of(reader), self.writer.name_of(writer));
        self.budget.descend(|| match (reader, writer) {
            (_, Type::Union(branches)) => branches.iter().try_for_each(|branch| self.compare(reader, branch)),
            (Type::Union(branches), _) => {
                self.budget.spend(branches.len());
                let exact = branches.iter().find(|branch| self.reader.name_of(branch) == found);
                match exact.or_else(|| branches.iter().find(|branch| self.matches(branch, writer))) {
                    Some(branch) => self.compare(branch, writer),
                    None => refuse(format!("the reader's union lacks {found}. Both schemas need that branch")),
                }
            }
            (Type::Named(_), Type::Named(_)) if !self.matches(reader, writer) => refuse(format!(
                "the reader has the name {expected}, and the writer {found}. Keep the name, or give the reader an alias"
            )),
            _ if !self.matches(reader, writer) => refuse(format!(
                "{expected} cannot read {found}. Keep the type, or add a field with another name and a default"
            )),
            (Type::Array(reader, _), Type::Array(writer, _)) | (Type::Map(reader, _), Type::Map(writer, _)) => {
                self.compare(reader, writer)
            }
            (Type::Named(reader), Type::Named(writer)) if self.seen.insert((*reader, *writer)) => {
                self.compare_named(&self.reader.named[*reader], &self.writer.named[*writer])
            }
            _ => Ok(()),
        })
    }

    /// Whether a reader would choose this type, whatever is inside it.
    fn matches(&self, reader: &Type, writer: &Type) -> bool {
        match (reader, writer) {
            (Type::Primitive(reader, _), Type::Primitive(writer, _)) => {
                let (reader, writer) = (reader.name(), writer.name());
                let width = |name| ["int", "long", "float", "double"].into_iter().position(|number| number == name);
                let is_wider = width(writer).is_some() && width(reader) > width(writer);
                reader == writer || is_wider || matches!((reader, writer), ("string", "bytes") | ("bytes", "string"))
            }
            (Type::Array(..), Type::Array(..)) | (Type::Map(..), Type::Map(..)) => true,
            (Type::Named(reader), Type::Named(writer)) => {
                let (reader, writer) = (&self.reader.named[*reader], &self.writer.named[*writer].name);
                let (namespace, short) = split_name(&reader.name);
                short == split_name(writer).1
                    || self.aliases(&reader.attributes).any(|alias| full_name(alias, namespace) == *writer)
            }
            _ => false,
        }
    }

    fn compare_named(&mut self, reader: &Named, writer: &Named) -> Verdict {
        let name = &reader.name;
        match (&reader.body, &writer.body) {
            (Body::Record(expected), Body::Record(found)) => self.compare_fields(expected, found),
            (Body::Enum(_), Body::Enum(_)) if attribute(&reader.attributes, "default").is_some() => Ok(()),
            (Body::Enum(known), Body::Enum(found)) => {
                self.budget.spend(known.len() + found.len());
                let known: HashSet<_> = known.iter().collect();
                found.iter().find(|symbol| !known.contains(symbol)).map_or(Ok(()), |symbol| {
                    refuse(format!(
                        "the reader's enum {name} lacks {symbol}. Both schemas need it, or the reader's enum a default"
                    ))
                })
            }
            (Body::Fixed(expected, _), Body::Fixed(found, _)) if expected == found => Ok(()),
            _ => refuse(format!("{name} has another kind or size. Keep it, and add a field with a new type")),
        }
    }

    fn compare_fields(&mut self, expected: &[Field], found: &[Field]) -> Verdict {
        self.budget.spend(expected.len() + found.len());
        let found: HashMap<&str, &Type> = found.iter().map(|field| (field.name.as_str(), &field.kind)).collect();
        expected.iter().try_for_each(|Field { name, kind, attributes }| {
            let written = [name.as_str()].into_iter().chain(self.aliases(attributes)).find_map(|name| found.get(name));
            let verdict = match written {
                Some(written) => self.compare(kind, written),
                None if attribute(attributes, "default").is_some() => Ok(()),
                None => refuse("only the reader has this field. Give it a default there, or keep it in both schemas"),
            };
            within(name, verdict)
        })
    }

    fn aliases<'n>(&self, attributes: &'n Attributes) -> impl Iterator<Item = &'n str> + use<'n> {
        let names = if let Some(Json::Array(names)) = attribute(attributes, "aliases") { &names[..] } else { &[] };
        self.budget.spend(attributes.len() + names.len());
        names.iter().filter_map(Json::as_str)
    }
}
