//! What the JSON of a decoded key or value needs beside it to become the same bytes again, and its fields in the JSON of a record.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Map, Value};

const MESSAGE: &str = "schema_message";
const ORIGINAL: &str = "original_base64";
const HAS_UNKNOWN_FIELDS: &str = "has_unknown_fields";

/// The default means that the JSON is enough.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Supplement {
    /// The full name of a Protobuf message that is not the first of its schema.
    pub message: Option<String>,
    /// The stored bytes, if encoding the JSON can give others.
    pub original: Option<Vec<u8>>,
    /// Whether the JSON lacks Protobuf fields, because the schema does.
    pub has_unknown_fields: bool,
}

/// The field with this name has a value that Klamm does not write.
#[derive(Debug, thiserror::Error)]
#[error("{0} is invalid: leave it as `klamm consume` wrote it, or remove it")]
pub struct InvalidSupplement(String);

impl Supplement {
    /// The fields for the JSON of a record. `part` is `key` or `value`.
    pub fn to_json_fields(&self, part: &str) -> Vec<(String, Value)> {
        let fields = [
            (MESSAGE, self.message.as_deref().map(Value::from)),
            (ORIGINAL, self.original.as_ref().map(|bytes| BASE64_STANDARD.encode(bytes).into())),
            (HAS_UNKNOWN_FIELDS, self.has_unknown_fields.then_some(Value::Bool(true))),
        ];
        fields.into_iter().filter_map(|(name, value)| value.map(|value| (format!("{part}_{name}"), value))).collect()
    }

    /// Removes these fields from the JSON of a record.
    ///
    /// # Errors
    /// One has the wrong type, or is not base64.
    pub fn take(object: &mut Map<String, Value>, part: &str) -> Result<Supplement, InvalidSupplement> {
        let decode = |value: &Value| BASE64_STANDARD.decode(value.as_str()?).ok();
        Ok(Supplement {
            message: take_field(object, format!("{part}_{MESSAGE}"), |value| value.as_str().map(str::to_owned))?,
            original: take_field(object, format!("{part}_{ORIGINAL}"), decode)?,
            has_unknown_fields: take_field(object, format!("{part}_{HAS_UNKNOWN_FIELDS}"), Value::as_bool)?
                .unwrap_or(false),
        })
    }
}

fn take_field<T>(
    object: &mut Map<String, Value>,
    name: String,
    convert: impl Fn(&Value) -> Option<T>,
) -> Result<Option<T>, InvalidSupplement> {
    let value = object.remove(&name).filter(|value| !value.is_null());
    value.map(|value| convert(&value).ok_or(InvalidSupplement(name))).transpose()
}
