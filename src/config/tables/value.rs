//! The types of settings, and their values.
//!
//! Source: `org.apache.kafka.common.config.ConfigDef.Type`.

use std::fmt;

/// The type of a setting's value (`ConfigDef.Type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`.
    Boolean = 1,
    /// Any text.
    String = 2,
    /// A whole number of 32 bits.
    Int = 3,
    /// A whole number of 16 bits.
    Short = 4,
    /// A whole number of 64 bits.
    Long = 5,
    /// A number with a fraction.
    Double = 6,
    /// Texts, separated by commas.
    List = 7,
    /// The name of a Java class.
    Class = 8,
    /// A secret text.
    Password = 9,
}

impl Kind {
    pub(crate) const ALL: [Kind; 9] = [
        Kind::Boolean,
        Kind::String,
        Kind::Int,
        Kind::Short,
        Kind::Long,
        Kind::Double,
        Kind::List,
        Kind::Class,
        Kind::Password,
    ];

    /// The type's number in DescribeConfigs (`DescribeConfigsResponse.ConfigType`).
    pub fn code(self) -> i8 {
        self as i8
    }

    /// The type's name in our tables and documents.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Boolean => "boolean",
            Kind::String => "string",
            Kind::Int => "int",
            Kind::Short => "short",
            Kind::Long => "long",
            Kind::Double => "double",
            Kind::List => "list",
            Kind::Class => "class",
            Kind::Password => "password",
        }
    }

    pub(crate) fn parse(self, text: &str) -> Result<Value, String> {
        let trimmed = text.trim();
        match self {
            Kind::Boolean if trimmed.eq_ignore_ascii_case("true") => Ok(Value::Boolean(true)),
            Kind::Boolean if trimmed.eq_ignore_ascii_case("false") => Ok(Value::Boolean(false)),
            Kind::Boolean => Err("Expected value to be either true or false".into()),
            Kind::String | Kind::Class | Kind::Password => Ok(Value::String(trimmed.into())),
            Kind::Short => trimmed
                .parse::<i16>()
                .map(|number| Value::Number(number.into()))
                .map_err(|_| "Not a number of type SHORT".into()),
            Kind::Int => trimmed
                .parse::<i32>()
                .map(|number| Value::Number(number.into()))
                .map_err(|_| "Not a number of type INT".into()),
            Kind::Long => trimmed.parse().map(Value::Number).map_err(|_| "Not a number of type LONG".into()),
            Kind::Double => match trimmed.parse::<f64>() {
                Ok(number) if number.is_finite() => Ok(Value::Fraction(number)),
                _ => Err("Not a number of type DOUBLE".into()),
            },
            Kind::List if trimmed.is_empty() => Ok(Value::List(Vec::new())),
            Kind::List => Ok(Value::List(trimmed.split(',').map(|item| item.trim().into()).collect())),
        }
    }
}

/// A parsed value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Boolean(bool),
    Number(i64),
    Fraction(f64),
    String(String),
    List(Vec<String>),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Boolean(boolean) => boolean.fmt(f),
            Value::Number(number) => number.fmt(f),
            // As in Java, whole numbers have a decimal point, too.
            Value::Fraction(number) => fmt::Debug::fmt(number, f),
            Value::String(text) => f.write_str(text),
            Value::List(items) => f.write_str(&items.join(",")),
        }
    }
}
