//! Avro schemas with all their attributes, for the codec and for the registry.
//!
//! Invariant: each [`Type::Named`] is an index into [`Schema::named`].

use super::logical::{Decimal, TimeUnit};
use crate::schema::column::ColumnType;
use crate::schema::json_tree::Json;

/// The members of a JSON object that have no field of their own here.
pub type Attributes = Vec<(String, Json)>;

/// A schema and the named types of the schemas that it refers to.
#[derive(Debug)]
pub struct Schema {
    pub root: Type,
    /// Those of the references come first. They can refer to each other in circles.
    pub named: Vec<Named>,
    /// How many of the named types belong to references.
    pub referenced_count: usize,
}

/// The type of a value.
#[derive(Debug)]
pub enum Type {
    Primitive(Primitive, Attributes),
    Array(Box<Type>, Attributes),
    Map(Box<Type>, Attributes),
    Union(Vec<Type>),
    Named(usize),
}

/// A primitive type, and its logical type if the codec converts that.
#[derive(Clone, Copy, Debug)]
pub enum Primitive {
    Null,
    Boolean,
    Int(Option<TimeUnit>),
    Long(Option<TimeUnit>),
    Float,
    Double,
    Bytes(Option<Decimal>),
    String,
}

/// A record, enum or fixed type.
#[derive(Debug)]
pub struct Named {
    /// With its namespace.
    pub name: String,
    /// As the schema has it: a record may be an `error`.
    pub keyword: String,
    pub body: Body,
    pub attributes: Attributes,
}

/// The fields, symbols or size of a named type.
#[derive(Debug)]
pub enum Body {
    Record(Vec<Field>),
    Enum(Vec<String>),
    Fixed(usize, Option<Decimal>),
}

/// A field of a record.
#[derive(Debug)]
pub struct Field {
    pub name: String,
    pub kind: Type,
    pub attributes: Attributes,
}

impl Schema {
    /// The name that distinguishes a type from the other branches of a union.
    pub fn name_of(&self, kind: &Type) -> &str {
        match kind {
            Type::Primitive(primitive, _) => primitive.name(),
            Type::Array(..) => "array",
            Type::Map(..) => "map",
            Type::Union(_) => "union",
            Type::Named(index) => &self.named[*index].name,
        }
    }

    pub(in crate::schema) fn is_string(&self) -> bool {
        matches!(self.root, Type::Primitive(Primitive::String, _))
    }

    /// `None` unless the schema is a record with this field.
    pub(in crate::schema) fn column_type(&self, name: &str) -> Option<ColumnType> {
        let Type::Named(index) = self.root else { return None };
        let Body::Record(fields) = &self.named[index].body else { return None };
        let kind = &fields.iter().find(|field| field.name == name)?.kind;
        let branches = if let Type::Union(branches) = kind { &branches[..] } else { std::slice::from_ref(kind) };
        let is_text = |kind: &Type| {
            matches!(kind, Type::Primitive(Primitive::String | Primitive::Bytes(_), _))
                || matches!(kind, Type::Named(index) if !matches!(self.named[*index].body, Body::Record(_)))
        };
        let is_decimal = branches.iter().any(|kind| {
            matches!(kind, Type::Primitive(Primitive::Bytes(Some(_)), _))
                || matches!(kind, Type::Named(index) if matches!(self.named[*index].body, Body::Fixed(_, Some(_))))
        });
        let is_nullable = branches.iter().any(Type::is_null);
        Some(ColumnType { is_text: branches.iter().any(is_text), is_decimal, is_nullable })
    }
}

impl Type {
    pub(super) fn is_null(&self) -> bool {
        matches!(self, Type::Primitive(Primitive::Null, _))
    }
}

impl Primitive {
    /// The type with this name, if it is primitive.
    pub fn parse(name: &str, attributes: &Attributes) -> Option<Primitive> {
        let logical = attribute(attributes, "logicalType").and_then(Json::as_str).unwrap_or_default();
        let all = [
            Primitive::Null,
            Primitive::Boolean,
            Primitive::Int(TimeUnit::for_int(logical)),
            Primitive::Long(TimeUnit::for_long(logical)),
            Primitive::Float,
            Primitive::Double,
            Primitive::Bytes(decimal(attributes)),
            Primitive::String,
        ];
        all.into_iter().find(|primitive| primitive.name() == name)
    }

    /// Its name in a schema.
    pub fn name(self) -> &'static str {
        match self {
            Primitive::Null => "null",
            Primitive::Boolean => "boolean",
            Primitive::Int(_) => "int",
            Primitive::Long(_) => "long",
            Primitive::Float => "float",
            Primitive::Double => "double",
            Primitive::Bytes(_) => "bytes",
            Primitive::String => "string",
        }
    }
}

/// The value of an attribute. Of several with this name, the last counts.
pub fn attribute<'a>(attributes: &'a Attributes, key: &str) -> Option<&'a Json> {
    attributes.iter().rfind(|(name, _)| name == key).map(|(_, value)| value)
}

/// A name with its namespace, which is `namespace` unless the name has its own.
pub fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.trim_start_matches('.').into()
    } else {
        format!("{namespace}.{name}")
    }
}

/// The namespace and the rest.
pub fn split_name(name: &str) -> (&str, &str) {
    name.rsplit_once('.').unwrap_or(("", name))
}

/// `None` for other and for invalid logical types, which the specification says to ignore.
pub(super) fn decimal(attributes: &Attributes) -> Option<Decimal> {
    let number = |key| if let Json::Number(digits) = attribute(attributes, key)? { digits.parse().ok() } else { None };
    attribute(attributes, "logicalType").filter(|name| name.as_str() == Some("decimal"))?;
    Decimal::new(number("precision")?, number("scale").unwrap_or(0))
}
