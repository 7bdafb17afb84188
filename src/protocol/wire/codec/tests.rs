use super::*;
use proptest::prelude::*;

#[test]
fn a_string_that_is_too_long_or_not_utf_8_is_rejected() {
    let string = |bytes: &'static [u8], format| Reader::new(bytes, format).string("s").map_err(Malformed::into_reason);
    assert_eq!(string(&[0, 1, b'a'], Format::CLASSIC), Ok("a"));
    assert_eq!(string(&[2, b'a'], Format::FLEXIBLE), Ok("a"));
    assert_eq!(string(&[0, 2, b'a'], Format::CLASSIC), Err("a length exceeds the frame in s".into()));
    assert_eq!(string(&[3, b'a'], Format::FLEXIBLE), Err("a length exceeds the frame in s".into()));
    assert_eq!(string(&[0xff, 0xff], Format::CLASSIC), Err("an invalid length in s".into()));
    assert_eq!(string(&[0xff, 0xfe], Format::CLASSIC), Err("an invalid length in s".into()));
    assert_eq!(string(&[0], Format::FLEXIBLE), Err("an invalid length in s".into()));
    assert_eq!(string(&[2, 0xff], Format::FLEXIBLE), Err("text not in UTF-8 in s".into()));
    assert_eq!(string(&[0xff, 0xff, 0xff, 0xff, 0x1f], Format::FLEXIBLE), Err("a varint exceeds 32 bits in s".into()));
}

#[test]
fn a_count_is_rejected_if_the_remaining_bytes_cannot_hold_its_elements() {
    let count = |bytes, format| Reader::new(bytes, format).count(4, "c").map_err(Malformed::into_reason);
    assert_eq!(count(&[0, 0, 0, 1, 9, 9, 9, 9], Format::CLASSIC), Ok(1));
    assert_eq!(count(&[0, 0, 0, 1, 9, 9, 9], Format::CLASSIC), Err("an invalid length in c".into()));
    assert_eq!(count(&[0xff; 4], Format::CLASSIC), Err("an invalid length in c".into()));
    assert_eq!(count(&[2, 9, 9, 9, 9], Format::FLEXIBLE), Ok(1));
    assert_eq!(count(&[3, 9, 9, 9, 9], Format::FLEXIBLE), Err("an invalid length in c".into()));
    assert_eq!(count(&[0], Format::FLEXIBLE), Err("an invalid length in c".into()));
}

#[test]
fn a_tagged_field_ends_where_its_length_says() {
    let mut seen = Vec::new();
    let mut read = |bytes: &'static [u8]| {
        let mut reader = Reader::new(bytes, Format::FLEXIBLE);
        let fields = reader.tagged_fields("t", |tag, field| {
            seen.push((tag, field.int16("f")?));
            Ok(())
        });
        fields.and_then(|()| reader.end()).map_err(Malformed::into_reason)
    };
    assert_eq!(read(&[2, 0, 2, 0, 7, 5, 2, 0, 8]), Ok(()));
    assert_eq!(read(&[1, 0, 3, 0, 7, 0]), Err("bytes after the message".into()));
    assert_eq!(read(&[1, 0, 1, 0, 7]), Err("a length exceeds the frame in f".into()));
    assert_eq!(read(&[1, 0, 9, 0, 7]), Err("a length exceeds the frame in t".into()));
    assert_eq!(read(&[0xff, 0xff, 0xff, 0xff, 0x0f]), Err("a length exceeds the frame in t".into()));
    assert_eq!(seen, [(0, 7), (5, 8), (0, 7)]);
}

const DIALECTS: [Dialect; 3] = [Dialect::Request, Dialect::Metadata, Dialect::Coordinator];

fn read_in_each_dialect<T: Field>(bytes: &[u8], format: Format) -> [Option<T>; 3] {
    DIALECTS.map(|dialect| Reader::with_dialect(bytes, format, dialect).read().ok())
}

#[test]
fn dialects_differ_in_long_strings_negative_lengths_null_and_long_varints() {
    let mut long = Vec::new();
    Writer::new(&mut long, Format::FLEXIBLE).write(&"x".repeat(40_000));
    let lengths = read_in_each_dialect::<String>(&long, Format::FLEXIBLE).map(|read| read.map(|string| string.len()));
    assert_eq!(lengths, [None, Some(40_000), Some(40_000)]);

    assert_eq!(read_in_each_dialect::<Option<String>>(&[0xff, 0xfe], Format::CLASSIC), [None, None, Some(None)]);
    assert_eq!(read_in_each_dialect::<Vec<i32>>(&[0], Format::FLEXIBLE), [None, None, Some(Vec::new())]);

    let varint = |dialect| {
        Reader::with_dialect(&[0x81, 0x80, 0x80, 0x80, 0x10], Format::FLEXIBLE, dialect).unsigned_varint("v").ok()
    };
    assert_eq!(DIALECTS.map(varint), [None, Some(1), Some(u32::MAX)]);
}

#[test]
fn the_count_in_a_stored_record_reserves_no_memory() {
    let bytes = [0xff, 0xff, 0xff, 0xff, 0x07, 0xff, 0xff, 0xff, 0xff, 0xff];
    for dialect in [Dialect::Metadata, Dialect::Coordinator] {
        let read = || Reader::with_dialect(&bytes, Format::FLEXIBLE, dialect).read::<Vec<String>>();
        assert_eq!(allocation_counter::measure(|| assert!(read().is_err())).count_total, 0);
    }
}

proptest! {
    #[test]
    fn an_unsigned_varint_survives_a_round_trip(value: u32) {
        let mut out = Vec::new();
        Writer::new(&mut out, Format::FLEXIBLE).unsigned_varint(value);
        let mut reader = Reader::new(&out, Format::FLEXIBLE);
        prop_assert_eq!(reader.unsigned_varint("v"), Ok(value));
        prop_assert_eq!(reader.end(), Ok(()));
    }
}
