//! Keeps the sign of `-0.0` in Protobuf input.
//!
//! `prost-reflect` leaves out a field of proto3 that equals its default, and −0 equals 0. So each such number is encoded as a marker, which
//! is then overwritten. Floats and doubles have a fixed size, so all lengths stay valid, also within an `Any`.
//!
//! Invariant: bytes are overwritten only if a marker occurs exactly as often as it was put in.

use super::json_tree::Json;
use super::number::in_range;
use super::proto_numbers::visit;
use prost_reflect::prost::Message as _;
use prost_reflect::{DynamicMessage, Kind, ReflectMessage};

/// Other data can contain a marker by chance.
const ATTEMPTS: u8 = 8;

#[derive(Debug, thiserror::Error)]
#[error("the sign of -0.0 would be lost: write each field only once, or write 0.0")]
pub(super) struct LostSign;

/// Encodes a message that was parsed from `json`.
pub(super) fn encode(message: &DynamicMessage, json: &mut Json) -> Result<Vec<u8>, LostSign> {
    let mut has_any = false;
    visit(&Kind::Message(message.descriptor()), json, &mut |kind, scalar| has_any |= is_negative_zero(kind, scalar));
    if !has_any {
        return Ok(message.encode_to_vec());
    }
    (0..ATTEMPTS).find_map(|attempt| encode_with_markers(message, json.clone(), attempt)).ok_or(LostSign)
}

fn is_negative_zero(kind: &Kind, scalar: &Json) -> bool {
    let (Kind::Float | Kind::Double, Json::Number(text) | Json::String(text)) = (kind, scalar) else { return false };
    text.starts_with('-') && in_range::<f64>(text) == Some(0.0)
}

fn encode_with_markers(message: &DynamicMessage, mut json: Json, attempt: u8) -> Option<Vec<u8>> {
    // No byte appears twice, so markers cannot overlap.
    let float = [0x10 + attempt, 0xa7, 0xc3, 0x5d];
    let double = [0x20 + attempt, 0xb1, 0xd9, 0xe5, 0xf3, 0x9b, 0x8d, 0x4f];
    let mut floats = 0;
    let mut doubles = 0;
    visit(&Kind::Message(message.descriptor()), &mut json, &mut |kind, scalar| {
        if !is_negative_zero(kind, scalar) {
            return;
        }
        if matches!(kind, Kind::Float) {
            floats += 1;
            *scalar = Json::String(format!("{:e}", f32::from_le_bytes(float)));
        } else {
            doubles += 1;
            *scalar = Json::String(format!("{:e}", f64::from_le_bytes(double)));
        }
    });
    let text = json.to_string();
    let marked = DynamicMessage::deserialize(message.descriptor(), &mut serde_json::Deserializer::from_str(&text));
    let mut data = marked.ok()?.encode_to_vec();
    let is_exact = overwrite(&mut data, &float, &(-0.0_f32).to_le_bytes()) == floats
        && overwrite(&mut data, &double, &(-0.0_f64).to_le_bytes()) == doubles;
    is_exact.then_some(data)
}

/// Returns how often the marker occurred.
fn overwrite(data: &mut [u8], marker: &[u8], zero: &[u8]) -> usize {
    let starts: Vec<usize> = memchr::memmem::find_iter(data, marker).collect();
    for start in &starts {
        data[*start..][..zero.len()].copy_from_slice(zero);
    }
    starts.len()
}
