//! Checks the numbers in the JSON of a Protobuf message. `prost-reflect` rounds or clamps some that do not fit their field.

use super::json_tree::Json;
use super::number::{in_range, integer_in_double};
use prost_reflect::{Kind, MessageDescriptor};

#[derive(Debug, thiserror::Error)]
#[error("the field cannot hold {0} without a change; write large integers without a point or exponent")]
pub(super) struct ChangedNumber(String);

/// Checks JSON that `prost-reflect` has accepted for a field of this kind.
pub(super) fn check(kind: &Kind, json: &Json) -> Result<(), ChangedNumber> {
    match (kind, json) {
        (_, Json::Array(items)) => items.iter().try_for_each(|item| check(kind, item)),
        (Kind::Message(message), _) => check_message(message, json),
        (_, Json::Number(text) | Json::String(text)) if !fits(kind, text) => Err(ChangedNumber(text.clone())),
        _ => Ok(()),
    }
}

fn check_message(message: &MessageDescriptor, json: &Json) -> Result<(), ChangedNumber> {
    let Json::Object(fields) = json else {
        // Wrappers such as Int64Value are written as their value.
        return message.get_field_by_name("value").map_or(Ok(()), |field| check(&field.kind(), json));
    };
    if message.is_map_entry() {
        let kind = message.map_entry_value_field().kind();
        return fields.iter().try_for_each(|(_, value)| check(&kind, value));
    }
    let packed = match message.full_name() {
        "google.protobuf.Struct" | "google.protobuf.Value" | "google.protobuf.ListValue" => return Ok(()),
        "google.protobuf.Any" => {
            let url = fields.iter().find(|(name, _)| name == "@type").and_then(|(_, url)| url.as_str());
            url.and_then(|url| message.parent_pool().get_message_by_name(url.rsplit('/').next()?))
        }
        _ => None,
    };
    let message = packed.as_ref().unwrap_or(message);
    fields.iter().try_for_each(|(name, value)| {
        let field = message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name));
        let kind = field.map(|field| field.kind());
        let kind = kind.or_else(|| message.get_extension_by_json_name(name).map(|extension| extension.kind()));
        kind.map_or(Ok(()), |kind| check(&kind, value))
    })
}

fn fits(kind: &Kind, text: &str) -> bool {
    // NaN and the infinities.
    let is_word = || !text.contains(|c: char| c.is_ascii_digit());
    match kind {
        Kind::Float => is_word() || in_range::<f32>(text).is_some(),
        Kind::Double => is_word() || in_range::<f64>(text).is_some(),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
            text.parse::<i64>().is_ok() || integer_in_double(text).is_some_and(|number| i64::try_from(number).is_ok())
        }
        Kind::Uint64 | Kind::Fixed64 => {
            text.parse::<u64>().is_ok() || integer_in_double(text).is_some_and(|number| u64::try_from(number).is_ok())
        }
        _ => true,
    }
}
