//! Checks the numbers in the JSON of a Protobuf message. `prost-reflect` rounds or clamps some that do not fit their field.

use super::json_tree::Json;
use super::number::{in_range, integer_in_double};
use prost_reflect::{Kind, MessageDescriptor};
use regex::bytes::Regex;
use std::sync::LazyLock;

#[derive(Debug, thiserror::Error)]
#[error("the field cannot hold {0} without a change; write large integers without a point or exponent")]
pub(super) struct ChangedNumber(String);

/// Whether the JSON may have a number that needs the checks here, or those of `proto_zeros`. The others are short enough to pass through
/// a double unchanged: they have no exponent, fewer than 16 digits and fewer than 8 decimals, and are not −0.
pub(super) fn may_change(json: &[u8]) -> bool {
    static DOUBTFUL: LazyLock<Regex> = LazyLock::new(|| {
        let forms = r#"(?-u)[0-9.]{16}|\.[0-9]{8}|([0-9.][eE][-+]?[0-9]+|-[0.]+)\s*([",\]}]|$)|\\u00[2-46]"#;
        Regex::new(forms).expect("the expression is valid")
    });
    DOUBTFUL.is_match(json)
}

/// Puts the floats in quotes that `prost-reflect` would refuse or round wrongly, because it reads a number as a double first. Returns
/// whether there are any.
pub(super) fn quote_floats(kind: &Kind, json: &mut Json) -> bool {
    let mut has_quoted = false;
    visit(kind, json, &mut |kind, scalar| {
        if let (Kind::Float, Json::Number(text)) = (kind, &*scalar)
            && let (Some(float), Some(double)) = (in_range::<f32>(text), in_range::<f64>(text))
            && (double.abs() > f64::from(f32::MAX) || double as f32 != float)
        {
            *scalar = Json::String(text.clone());
            has_quoted = true;
        }
    });
    has_quoted
}

/// Checks JSON that `prost-reflect` has accepted for a field of this kind.
pub(super) fn check(kind: &Kind, json: &mut Json) -> Result<(), ChangedNumber> {
    let mut changed = None;
    visit(kind, json, &mut |kind, scalar| {
        if let Json::Number(text) | Json::String(text) = scalar
            && !fits(kind, text)
        {
            changed.get_or_insert_with(|| ChangedNumber(text.clone()));
        }
    });
    changed.map_or(Ok(()), Err)
}

/// Calls `work` for each value whose field is not a message.
pub(super) fn visit(kind: &Kind, json: &mut Json, work: &mut dyn FnMut(&Kind, &mut Json)) {
    match (kind, json) {
        (_, Json::Array(items)) => items.iter_mut().for_each(|item| visit(kind, item, work)),
        (Kind::Message(message), json) => visit_message(message, json, work),
        (_, json) => work(kind, json),
    }
}

fn visit_message(message: &MessageDescriptor, json: &mut Json, work: &mut dyn FnMut(&Kind, &mut Json)) {
    let Json::Object(fields) = json else {
        // Wrappers such as Int64Value are written as their value.
        if let Some(field) = message.get_field_by_name("value") {
            work(&field.kind(), json);
        }
        return;
    };
    if message.is_map_entry() {
        let kind = message.map_entry_value_field().kind();
        fields.iter_mut().for_each(|(_, value)| visit(&kind, value, work));
        return;
    }
    let packed = match message.full_name() {
        "google.protobuf.Struct" | "google.protobuf.Value" | "google.protobuf.ListValue" => return,
        "google.protobuf.Any" => {
            let url = fields.iter().find(|(name, _)| name == "@type").and_then(|(_, url)| url.as_str());
            url.and_then(|url| message.parent_pool().get_message_by_name(url.rsplit('/').next()?))
        }
        _ => None,
    };
    let message = packed.as_ref().unwrap_or(message);
    for (name, value) in fields {
        let field = message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name));
        let kind = field.map(|field| field.kind());
        let kind = kind.or_else(|| message.get_extension_by_json_name(name).map(|extension| extension.kind()));
        if let Some(kind) = kind {
            visit(&kind, value, work);
        }
    }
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
