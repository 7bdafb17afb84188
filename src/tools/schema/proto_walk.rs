//! Walks over a Protobuf message, checks it, and counts what it contains. Fields that the schema lacks are skipped.
//!
//! Invariant: a walk over a valid message allocates nothing, unless it has more than 128 fields. Each step reads at least a byte.

use super::check::{LEVELS_MAX, Violation};
use super::proto_types::{Content, FieldType, MessageType, Types};
use prost_reflect::Cardinality;
use prost_reflect::prost::encoding::{WireType, decode_key, decode_varint};
use std::collections::BTreeSet;

const TRUNCATED: &str = "ends too early";

/// What a walk has found.
pub(super) struct Walk<'t> {
    types: &'t Types,
    pub(super) messages: usize,
    /// Fields, and the numbers of packed fields.
    pub(super) values: usize,
    pub(super) depth: usize,
    pub(super) has_unknown_any: bool,
    pub(super) has_unknown_fields: bool,
    pub(super) has_several_map_entries: bool,
    /// A message that is not repeated, but appears twice. Parsers merge them.
    pub(super) merged_field: Option<&'t str>,
    /// A required field of proto2 that is not set. Parsers in Java and C++ refuse such a message.
    pub(super) missing_field: Option<&'t str>,
}

/// Positions of the fields of a message.
#[derive(Default)]
struct FieldSet {
    first: u128,
    others: BTreeSet<usize>,
}

impl<'t> Walk<'t> {
    /// Walks over a message of the type at this position, and calls `visit` with each of its own fields and with the bytes of that.
    pub(super) fn over(
        types: &'t Types,
        position: usize,
        mut data: &[u8],
        visit: impl FnMut(&FieldType, &[u8]),
    ) -> Result<Walk<'t>, Violation> {
        let mut walk = Walk {
            types,
            messages: 0,
            values: 0,
            depth: 0,
            has_unknown_any: false,
            has_unknown_fields: false,
            has_several_map_entries: false,
            merged_field: None,
            missing_field: None,
        };
        walk.fields(&types.messages[position], &mut data, (0, None), visit).map(|()| walk)
    }

    /// Reads fields up to the end of `data`, or of the group with this number.
    fn fields(
        &mut self,
        message: &'t MessageType,
        data: &mut &[u8],
        (depth, group): (usize, Option<u32>),
        mut visit: impl FnMut(&FieldType, &[u8]),
    ) -> Result<(), Violation> {
        if depth >= LEVELS_MAX {
            return Err(Violation::too_deep());
        }
        self.messages += 1;
        self.depth = self.depth.max(depth);
        let mut seen = FieldSet::default();
        // The URL and the content of an Any.
        let mut packed: [&[u8]; 2] = [&[], &[]];
        while !data.is_empty() || group.is_some() {
            let start = *data;
            let (number, wire_type) = decode_key(data).map_err(|_| Violation::new("has an invalid field number"))?;
            if wire_type == WireType::EndGroup && group == Some(number) {
                break;
            }
            self.values += 1;
            let Some(position) = message.find(number) else {
                self.skip_unknown((number, wire_type), data, depth)?;
                continue;
            };
            let field = &message.fields[position];
            if !seen.insert(position) {
                self.note_repetition(field);
            }
            let bytes = self.value(field, wire_type, data, depth).map_err(|error| error.under(&field.name))?;
            if message.is_any {
                packed[usize::from(field.content == Content::Bytes)] = bytes;
            }
            visit(field, &start[..start.len() - data.len()]);
        }
        if message.has_required_fields {
            let required =
                message.fields.iter().enumerate().filter(|(_, one)| one.cardinality == Cardinality::Required);
            let mut missing = required.filter(|(position, _)| seen.insert(*position));
            self.missing_field = self.missing_field.or(missing.next().map(|(_, field)| field.name.as_str()));
        }
        if message.is_any { self.unpack(packed, depth) } else { Ok(()) }
    }

    /// Returns the bytes of a string, of bytes or of a message.
    #[inline]
    fn value<'d>(
        &mut self,
        field: &FieldType,
        wire_type: WireType,
        data: &mut &'d [u8],
        depth: usize,
    ) -> Result<&'d [u8], Violation> {
        let bytes = read_value(wire_type, data).ok_or(TRUNCATED)?;
        match (field.content, wire_type) {
            (Content::Number(expected), _) if expected == wire_type => {}
            (Content::Number(expected), WireType::LengthDelimited) if field.cardinality == Cardinality::Repeated => {
                let mut numbers = bytes;
                while !numbers.is_empty() {
                    read_value(expected, &mut numbers).ok_or(TRUNCATED)?;
                    self.values += 1;
                }
            }
            (Content::String, WireType::LengthDelimited) => _ = str::from_utf8(bytes).map_err(|_| "is not UTF-8")?,
            (Content::Bytes, WireType::LengthDelimited) => {}
            (Content::Message(inner), WireType::LengthDelimited) => {
                self.nested(inner, &mut { bytes }, (depth, None))?
            }
            (Content::Group(inner), WireType::StartGroup) => self.nested(inner, data, (depth, Some(field.number)))?,
            _ => return Err(Violation::new("has the encoding of another type")),
        }
        Ok(bytes)
    }

    fn nested(&mut self, position: usize, data: &mut &[u8], place: (usize, Option<u32>)) -> Result<(), Violation> {
        self.fields(&self.types.messages[position], data, (place.0 + 1, place.1), ignore)
    }

    fn note_repetition(&mut self, field: &'t FieldType) {
        self.has_several_map_entries |= field.is_map;
        if field.cardinality != Cardinality::Repeated
            && matches!(field.content, Content::Message(_) | Content::Group(_))
        {
            self.merged_field = Some(&field.name);
        }
    }

    fn skip_unknown(&mut self, key: (u32, WireType), data: &mut &[u8], depth: usize) -> Result<(), Violation> {
        static UNKNOWN: MessageType = MessageType { fields: Vec::new(), has_required_fields: false, is_any: false };
        self.has_unknown_fields = true;
        match key {
            (number, WireType::StartGroup) => self.fields(&UNKNOWN, data, (depth + 1, Some(number)), ignore),
            (_, WireType::EndGroup) => Err(Violation::new("ends a group that has not begun")),
            (_, wire_type) => Ok(read_value(wire_type, data).map(drop).ok_or(TRUNCATED)?),
        }
    }

    /// Walks over the content of an Any, if the schema has its type.
    fn unpack(&mut self, [url, mut content]: [&[u8]; 2], depth: usize) -> Result<(), Violation> {
        let name = str::from_utf8(url).unwrap_or_default().rsplit('/').next().unwrap_or_default();
        let inner = self.types.positions.get(name);
        self.has_unknown_any |= inner.is_none();
        inner.map_or(Ok(()), |inner| self.nested(*inner, &mut content, (depth, None)))
    }
}

impl FieldSet {
    /// Returns whether the position is new.
    #[inline]
    fn insert(&mut self, position: usize) -> bool {
        let Some(bit) = u32::try_from(position).ok().and_then(|position| 1_u128.checked_shl(position)) else {
            return self.others.insert(position);
        };
        let is_new = self.first & bit == 0;
        self.first |= bit;
        is_new
    }
}

/// A visitor for those who need no fields.
pub(super) fn ignore(_: &FieldType, _: &[u8]) {}

/// Reads the value of a field, and returns its bytes unless it is a varint or a group.
#[inline]
fn read_value<'a>(wire_type: WireType, data: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = match wire_type {
        WireType::Varint => decode_varint(data).ok().map(|_| 0)?,
        WireType::StartGroup | WireType::EndGroup => 0,
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::LengthDelimited => usize::try_from(decode_varint(data).ok()?).ok()?,
    };
    data.split_off(..length)
}
