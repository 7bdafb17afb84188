//! The values that conditions and filters compare nodes with.

use super::document::{Document, JsonValue};
use super::number::{Layout, Number};

/// A JSON value that owns its text.
#[derive(Clone, Debug)]
pub struct Constant(Form);

#[derive(Clone, Debug)]
enum Form {
    Json(Box<Document<'static>>),
    String(String),
    Number(String, Layout),
}

impl Constant {
    /// `None` if the text is not JSON.
    pub fn parse(text: &str) -> Option<Constant> {
        let document = Document::parse(text.as_bytes()).ok()??;
        Some(Constant(Form::Json(Box::new(document.into_owned()))))
    }

    /// Its meaning.
    pub fn value(&self) -> JsonValue<'_> {
        match &self.0 {
            Form::Json(document) => document.root().value(),
            Form::String(text) => JsonValue::String(text),
            Form::Number(text, layout) => JsonValue::Number(Number { text, layout: *layout }),
        }
    }
}

impl From<&str> for Constant {
    fn from(text: &str) -> Constant {
        Constant(Form::String(text.to_owned()))
    }
}

impl From<Number<'_>> for Constant {
    fn from(number: Number<'_>) -> Constant {
        Constant(Form::Number(number.text.to_owned(), number.layout))
    }
}

impl From<usize> for Constant {
    fn from(count: usize) -> Constant {
        Number::parse(&count.to_string()).expect("a count is a number").into()
    }
}
