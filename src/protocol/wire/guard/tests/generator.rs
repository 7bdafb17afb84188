//! Generates requests from the table of shapes, encoded like those of the crate.

use crate::types::Random;
use crate::wire::api::Api;
use crate::wire::codec::Format;
use crate::wire::shape::{Field, Kind, Shape};

/// The same numbers in each run, unless `KLAMM_TEST_SEED` or `KLAMM_TEST_SLICE` is set.
pub(super) fn seeded() -> Random {
    Random::new(Random::seed_or(1 + Random::slice_start(1)))
}

/// The size of a generated request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Size {
    /// A few elements and short strings.
    Any,
    /// The number of elements in arrays at the first, second and third level, and the length of strings. Deeper arrays have one element.
    Exact([usize; 3], usize),
}

struct Generator<'a> {
    random: &'a mut Random,
    size: Size,
    format: Format,
    /// How many arrays enclose the current position.
    depth: usize,
    body: Vec<u8>,
}

pub(super) fn generate(random: &mut Random, size: Size, api: &Api, version: i16) -> Vec<u8> {
    let format = Format { version, is_flexible: api.is_flexible(version) };
    let mut generator = Generator { random, size, format, depth: 0, body: Vec::new() };
    generator.structure(api.request());
    generator.body
}

impl Generator<'_> {
    fn structure(&mut self, shape: Shape) {
        let version = self.format.version;
        for field in shape.iter().filter(|field| field.tag.is_none() && field.is_in(version)) {
            self.field(field);
        }
        if self.format.is_flexible {
            self.tagged_fields(shape);
        }
    }

    /// Writes known and unknown tagged fields, in the order of the crate. The three bytes of an unknown field are invalid for any type, so
    /// that the test fails once the crate supports its tag.
    fn tagged_fields(&mut self, shape: Shape) {
        let version = self.format.version;
        let here = shape.iter().filter(|field| field.tag.is_some() && field.is_in(version));
        let known: Vec<&Field> = here.filter(|_| self.random.one_in(2)).collect();
        let contents = known.into_iter().map(|field| {
            let body = std::mem::take(&mut self.body);
            self.value(&field.kind);
            (field, std::mem::replace(&mut self.body, body))
        });
        // The crate leaves out fields with their default, such as an empty array.
        let is_default = |field: &Field, content: &[u8]| matches!(field.kind, Kind::Array(_)) && content == [1];
        let known: Vec<_> = contents.filter(|(field, content)| !is_default(field, content)).collect();
        let first_unknown = shape.iter().filter_map(|field| field.tag).max().map_or(0, |tag| tag + 1);
        // Unknown fields take much memory, and the elements of a request with a given size may be very small.
        let chances = if matches!(self.size, Size::Any) { 12 } else { 1200 };
        let unknown: Vec<u32> = (first_unknown..first_unknown + 6).filter(|_| self.random.one_in(chances)).collect();
        self.unsigned_varint(known.len() + unknown.len());
        for (field, content) in known {
            self.unsigned_varint(field.tag.unwrap() as usize);
            self.unsigned_varint(content.len());
            self.body.extend(content);
        }
        for tag in unknown {
            self.unsigned_varint(tag as usize);
            self.body.extend([3, 0xff, 0xff, 0xff]);
        }
    }

    fn field(&mut self, field: &Field) {
        let is_nullable = field.is_nullable_in(self.format.version);
        // A request of a given size has all arrays.
        let may_be_null = matches!((self.size, field.kind), (Size::Any, _) | (_, Kind::String | Kind::Bytes));
        if is_nullable && may_be_null && self.random.one_in(4) {
            return match field.kind {
                Kind::Struct(_) => self.body.push(0xff),
                _ if self.format.is_flexible => self.body.push(0),
                Kind::String => self.body.extend([0xff; 2]),
                Kind::Bytes | Kind::Array(_) => self.body.extend([0xff; 4]),
                Kind::Fixed(_) => unreachable!("numbers are not nullable"),
            };
        }
        if is_nullable && matches!(field.kind, Kind::Struct(_)) {
            self.body.push(1);
        }
        self.value(&field.kind);
    }

    fn value(&mut self, kind: &Kind) {
        match kind {
            // The crate encodes Booleans only as 0 or 1.
            Kind::Fixed(1) => self.body.push(u8::from(self.random.one_in(2))),
            Kind::Fixed(bytes) => (0..*bytes).for_each(|_| self.body.push(self.random.next() as u8)),
            Kind::Struct(shape) => self.structure(shape),
            Kind::String => {
                let text: String = match self.size {
                    Size::Any => {
                        (0..self.random.below(6)).map(|_| ['a', '.', 'é', '峡'][self.random.below(4)]).collect()
                    }
                    Size::Exact(_, length) => "n".repeat(length),
                };
                self.length(kind, text.len());
                self.body.extend(text.bytes());
            }
            Kind::Bytes => {
                let length = match self.size {
                    Size::Any => self.random.below(200),
                    Size::Exact(_, length) => length,
                };
                self.length(kind, length);
                self.body.extend((0..length).map(|at| at as u8));
            }
            Kind::Array(element) => {
                let count = match self.size {
                    Size::Any => self.random.below(4),
                    Size::Exact(counts, _) => counts.get(self.depth).copied().unwrap_or(1),
                };
                self.length(kind, count);
                self.depth += 1;
                (0..count).for_each(|_| self.value(element));
                self.depth -= 1;
            }
        }
    }

    fn length(&mut self, kind: &Kind, length: usize) {
        match kind {
            _ if self.format.is_flexible => self.unsigned_varint(length + 1),
            Kind::String => self.body.extend((length as u16).to_be_bytes()),
            _ => self.body.extend((length as u32).to_be_bytes()),
        }
    }

    fn unsigned_varint(&mut self, mut value: usize) {
        while value >= 0x80 {
            self.body.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.body.push(value as u8);
    }
}
