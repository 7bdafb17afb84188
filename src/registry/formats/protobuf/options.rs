//! Prints the options of a Protobuf declaration, always in the same order.

use prost_reflect::{DynamicMessage, Kind, Value};
use std::fmt::Write;

/// Each as `NAME = VALUE`.
pub(super) fn assignments(options: &DynamicMessage) -> Vec<String> {
    entries(options, ["(", ")"]).into_iter().map(|(name, value)| format!("{name} = {value}")).collect()
}

/// A string literal.
pub(super) fn quoted(bytes: &[u8]) -> String {
    let mut text = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for one in chunk.valid().chars() {
            let _ = match one {
                '"' | '\\' => write!(text, "\\{one}"),
                _ if one.is_ascii_control() => write!(text, "\\{:03o}", u32::from(one)),
                _ => text.write_char(one),
            };
        }
        chunk.invalid().iter().for_each(|byte| _ = write!(text, "\\{byte:03o}"));
    }
    text + "\""
}

/// A repeated field has an entry for each item. The names of extensions stand in `brackets`.
fn entries(message: &DynamicMessage, [open, close]: [&str; 2]) -> Vec<(String, String)> {
    let fields = message.fields().map(|(field, value)| (field.name().to_owned(), field.kind(), value));
    let extensions =
        message.extensions().map(|(field, value)| (format!("{open}{}{close}", field.full_name()), field.kind(), value));
    let all = fields.chain(extensions);
    all.flat_map(|(name, kind, value)| literals(&kind, value).into_iter().map(move |text| (name.clone(), text)))
        .collect()
}

fn literals(kind: &Kind, value: &Value) -> Vec<String> {
    vec![match value {
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => format!("{value:?}").to_lowercase(),
        Value::F64(value) => format!("{value:?}").to_lowercase(),
        Value::String(text) => quoted(text.as_bytes()),
        Value::Bytes(bytes) => quoted(bytes),
        Value::EnumNumber(number) => {
            let constant = kind.as_enum().and_then(|all| all.get_value(*number));
            constant.map_or(number.to_string(), |constant| constant.name().into())
        }
        Value::Message(message) => {
            let fields = entries(message, ["[", "]"]).into_iter().map(|(name, value)| format!("{name}: {value}"));
            format!("{{ {} }}", Vec::from_iter(fields).join(", "))
        }
        Value::List(items) => return items.iter().flat_map(|item| literals(kind, item)).collect(),
        Value::Map(map) => {
            let kind = kind.as_message().map_or(Kind::String, |entry| entry.map_entry_value_field().kind());
            let text = |value: &Value| literals(&kind, value).concat();
            let entry = |(key, value): (&prost_reflect::MapKey, _)| {
                format!("{{ key: {}, value: {} }}", text(&key.clone().into()), text(value))
            };
            let mut entries = Vec::from_iter(map.iter().map(entry));
            entries.sort_unstable();
            return entries;
        }
    }]
}
