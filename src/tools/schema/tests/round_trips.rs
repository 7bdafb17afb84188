//! Decodes records, and encodes their JSON with its supplement.

use crate::schema::api::RegisteredSchema;
use crate::schema::codec::Schema;
use crate::schema::*;
use klamm_test_kit::caps::Caps;
use proptest::prelude::*;
use std::sync::LazyLock;

const AVRO: &str = r#"{"type":"array","items":["null","int",{"type":"map","values":"boolean"},
    {"type":"bytes","logicalType":"decimal","precision":2}]}"#;
const PROTO: &str = r#"syntax = "proto3"; package p;
    // Has no map_entry in its text.
    message Approved { int64 id = 1; map<int32, int32> counts = 2; double weight = 3; repeated int32 list = 4;
      message Note { int64 id = 1; } }
    message Rejected { int64 id = 1; }"#;

struct Codec {
    schema: Schema,
    encoder: Encoder,
}

impl Codec {
    fn new(format: Format, text: &str) -> Codec {
        let source = RegisteredSchema { tag: Tag::Id(SchemaId(1)), format, text: text.into(), references: Vec::new() };
        Codec { schema: Schema::compile(&source).unwrap(), encoder: Encoder::new(SchemaId(1), &source, None).unwrap() }
    }

    fn decode(&self, data: &[u8]) -> Result<(String, Supplement), Error> {
        let stored = [&b"\0\0\0\0\x01"[..], data].concat();
        let tagged = Tagged::from_prefix(&stored).unwrap();
        let json = self.schema.decode(&tagged)?.json;
        let supplement = self.schema.supplement(&tagged, json.as_bytes());
        Ok((json, supplement))
    }

    fn encode(&self, json: &str, supplement: &Supplement) -> Result<Vec<u8>, Error> {
        self.encoder.encode_again(json.as_bytes(), supplement).map(|bytes| bytes[PREFIX_BYTES..].to_vec())
    }
}

static AVRO_CODEC: LazyLock<Codec> = LazyLock::new(|| Codec::new(Format::Avro, AVRO));
static PROTO_CODEC: LazyLock<Codec> = LazyLock::new(|| Codec::new(Format::Protobuf, PROTO));

#[test]
fn the_original_is_carried_only_if_the_json_gives_other_bytes() {
    let avro = &*AVRO_CODEC;
    let proto = &*PROTO_CODEC;
    let json_schema = Codec::new(Format::Json, "{}");
    for (what, codec, data, is_carried) in [
        ("one block", avro, &b"\x04\0\0\0"[..], false),
        ("two blocks", avro, b"\x02\0\x02\0\0", true),
        ("a padded decimal", avro, b"\x02\x06\x04\0\x01\0", true),
        ("a decimal beyond its precision", avro, b"\x02\x06\x02\x7f\0", true),
        ("one entry", proto, b"\0\x08\x07\x12\x04\x08\x01\x10\x01", false),
        ("two entries", proto, b"\0\x12\x04\x08\x01\x10\x01\x12\x04\x08\x02\x10\x01", true),
        ("an unknown field", proto, b"\0\x48\x01", true),
        ("minus zero", proto, b"\0\x19\0\0\0\0\0\0\0\x80", false),
        ("one line", &json_schema, b"{\"a\": 1}", false),
        ("several lines", &json_schema, b"{\n}", true),
    ] {
        let (json, supplement) = codec.decode(data).unwrap();
        assert_eq!(supplement != Supplement::default(), is_carried, "{what}");
        assert_eq!(codec.encode(&json, &supplement).as_deref(), Ok(data), "{what}");
    }
}

#[test]
fn branches_that_are_hard_to_tell_apart_are_named() {
    let operation = |name: &str, left: &str| {
        format!(
            r#"{{"type":"record","name":"{name}","fields":[{{"name":"left","type":["null","Add",{left}]}},
            {{"name":"op","type":{{"type":"enum","name":"{name}Op","symbols":["{name}"]}}}}]}}"#
        )
    };
    let codec = Codec::new(Format::Avro, &operation("Add", &operation("Mul", r#""Mul""#)));
    let data = [&[4; 30][..], &[0; 32]].concat();
    let (json, supplement) = codec.decode(&data).unwrap();
    assert!(json.starts_with(r#"{"left":{"Mul":"#), "{json}");
    assert_eq!(supplement, Supplement::default());
    assert_eq!(codec.encode(&json, &supplement), Ok(data));
}

#[test]
fn long_json_is_not_encoded_again_as_a_check() {
    let codec = Codec::new(Format::Avro, r#""bytes""#);
    let data = vec![7; json::TRIAL_BYTES_MAX];
    let (json, supplement) = codec.decode(&data).unwrap();
    assert!(supplement.original.is_some());
    assert!(codec.encode(&json, &supplement) == Ok(data));
}

#[test]
fn long_errors_of_branches_count_as_work() {
    let symbol = "A".repeat(1 << 20);
    let schema = format!(r#"{{"type":"array","items":[{{"type":"enum","name":"E","symbols":["{symbol}"]}},"int"]}}"#);
    let json = format!("{:?}", [1; 2000]);
    let error = Codec::new(Format::Avro, &schema).encode(&json, &Supplement::default()).unwrap_err();
    assert!(error.to_string().contains("too many branches"));
}

#[test]
fn the_errors_of_branches_are_not_all_kept() {
    let branch = |index: usize| {
        let values = if index < 200 { "int" } else { "string" };
        format!(
            r#"{{"type":"record","name":"R{index}","fields":[{{"name":"m","type":{{"type":"map","values":"{values}"}}}}]}}"#
        )
    };
    let codec = Codec::new(Format::Avro, &format!("[{}]", (0..=200).map(branch).collect::<Vec<_>>().join(",")));
    let json = format!(r#"{{"m":{{"{}":"text"}}}}"#, "k".repeat(400_000));
    Caps { stack_kib: 2048, memory_mib: 16 }.run(|| {
        let data = codec.encode(&json, &Supplement::default()).unwrap();
        assert!(codec.decode(&data).unwrap() == (json.clone(), Supplement::default()));
    });
}

#[test]
fn protobuf_input_keeps_the_sign_of_zero() {
    let text = r#"syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/wrappers.proto";
        message M { float f = 1; double d = 2; map<int32, float> m = 3; google.protobuf.FloatValue w = 4;
        google.protobuf.Any any = 5; fixed32 n = 6; }"#;
    let codec = Codec::new(Format::Protobuf, text);
    let encode = |json| codec.encode(json, &Supplement::default());
    for (json, data) in [
        (r#"{"f":-0.0,"d":0.0}"#, &b"\0\x0d\0\0\0\x80"[..]),
        (r#"{"f":0,"d":"-0"}"#, b"\0\x11\0\0\0\0\0\0\0\x80"),
        (r#"{"m":{"1":-0.0}}"#, b"\0\x1a\x07\x08\x01\x15\0\0\0\x80"),
        (r#"{"w":-0e5}"#, b"\0\x22\x05\x0d\0\0\0\x80"),
        (r#"{"any":{"f":-0.0,"@type":"x/M"}}"#, b"\0\x2a\x0c\x0a\x03x/M\x12\x05\x0d\0\0\0\x80"),
        // This number has the bytes of the first marker.
        (r#"{"f":-0.0,"n":1573103376}"#, b"\0\x0d\0\0\0\x80\x35\x10\xa7\xc3\x5d"),
    ] {
        assert_eq!(encode(json).as_deref(), Ok(data), "{json}");
    }
    assert!(encode(r#"{"d":-1e-400}"#).is_err());
}

#[test]
fn a_protobuf_record_keeps_its_message() {
    for (data, name) in [(&b"\x02\x02\x08\x07"[..], "p.Rejected"), (b"\x04\0\0\x08\x07", "p.Approved.Note")] {
        let (json, supplement) = PROTO_CODEC.decode(data).unwrap();
        assert_eq!(supplement, Supplement { message: Some(name.into()), ..Supplement::default() });
        assert_eq!(PROTO_CODEC.encode(&json, &supplement).as_deref(), Ok(data));
    }
    let (json, supplement) = PROTO_CODEC.decode(b"\x02\x02\x08\x01\x08\x07").unwrap();
    let text = r#"syntax = "proto3"; package p; message Rejected { int64 id = 1; } message Other { int64 id = 1; }"#;
    assert_eq!(Codec::new(Format::Protobuf, text).encode(&json, &supplement).unwrap(), b"\0\x08\x07");
}

#[test]
fn edited_json_is_encoded_unless_fields_would_be_lost() {
    let (_, blocks) = AVRO_CODEC.decode(b"\x02\0\x02\0\0").unwrap();
    assert_eq!(AVRO_CODEC.encode("[null]", &blocks).unwrap(), b"\x02\0\0");
    let data = b"\0\x08\x07\x48\x01";
    let (json, unknown) = PROTO_CODEC.decode(data).unwrap();
    assert_eq!(PROTO_CODEC.encode(&json.replace('7', "8"), &unknown), Err(Error::UnknownFields));
    let reordered = r#"{"counts": {}, "id": 7, "list": [], "weight": 0.0}"#;
    assert_eq!(PROTO_CODEC.encode(reordered, &unknown).unwrap(), data);
}

#[test]
fn a_removed_field_does_not_return_through_a_schema_that_lacks_it() {
    let text = r#"syntax = "proto3"; message Approved { map<int32, int32> counts = 2; }"#;
    let source =
        RegisteredSchema { tag: Tag::Id(SchemaId(2)), format: Format::Protobuf, text: text.into(), references: vec![] };
    let narrow = Encoder::new(SchemaId(2), &source, None).unwrap();
    let encode = |data: &[u8]| narrow.encode_again(br#"{"counts":{}}"#, &PROTO_CODEC.decode(data).unwrap().1);
    assert_eq!(encode(b"\0\x08\x01\x08\x07").unwrap(), b"\0\0\0\0\x02\0");
    assert_eq!(encode(b"\0\x08\x07\x48\x01"), Err(Error::UnknownFields));
}

#[test]
fn protobuf_floats_are_read_as_they_are_printed() {
    let codec = Codec::new(Format::Protobuf, r#"syntax = "proto3"; message M { float a = 1; M value = 2; }"#);
    for float in [f32::MAX, f32::MIN, 7.038_531e-26] {
        let (_, supplement) = codec.decode(&[&b"\0\x12\x05\x0d"[..], &float.to_le_bytes()].concat()).unwrap();
        assert_eq!(supplement, Supplement::default(), "{float}");
    }
    for json in [r#"{"a":3.4028236e38}"#, r#"{"value":1}"#] {
        assert!(codec.encode(json, &Supplement::default()).is_err(), "{json}");
    }
}

#[test]
fn protobuf_input_needs_its_required_fields() {
    let codec =
        Codec::new(Format::Protobuf, r#"syntax = "proto2"; message M { required int32 a = 1; repeated M b = 2; }"#);
    let encode = |json| codec.encode(json, &Supplement::default());
    assert_eq!(encode(r#"{"a":0}"#).unwrap(), b"\0\x08\0");
    for json in ["{}", r#"{"a":1,"b":[{}]}"#] {
        assert!(encode(json).unwrap_err().to_string().contains("lacks the required field a"), "{json}");
    }
}

/// Fields of `Approved` in any order, with repetitions, defaults, long varints and one that the schema lacks.
fn protobuf_data() -> impl Strategy<Value = Vec<u8>> {
    let field = prop_oneof![
        (prop::sample::select(vec![0x08_u8, 0x20, 0x48]), 0..3_u8).prop_map(|(key, value)| vec![key, value]),
        (0..3_u8, 0..3_u8).prop_map(|(key, value)| vec![0x12, 4, 0x08, key, 0x10, value]),
        prop::num::f64::ANY.prop_map(|weight| [&[0x19][..], &weight.to_le_bytes()[..]].concat()),
        Just(vec![0x08, 0x81, 0]),
    ];
    let indexes = prop::sample::select(vec![vec![0_u8], vec![2, 0], vec![2, 2], vec![4, 0, 0]]);
    (indexes, prop::collection::vec(field, 0..5)).prop_map(|(indexes, fields)| [indexes, fields.concat()].concat())
}

/// Blocks with one item each, some with their size.
fn avro_data() -> impl Strategy<Value = Vec<u8>> {
    let item = prop_oneof![
        Just(vec![0_u8]),
        (0..128_u8).prop_map(|number| vec![2, number]),
        Just(vec![4, 2, 0, 1, 2, 0, 0, 0]),
        any::<[u8; 2]>().prop_map(|[high, low]| vec![6, 4, high, low]),
    ];
    let block = (item, any::<bool>())
        .prop_map(|(item, has_size)| [if has_size { vec![1, item.len() as u8 * 2] } else { vec![2] }, item].concat());
    prop::collection::vec(block, 0..3).prop_map(|blocks| [blocks.concat(), vec![0]].concat())
}

/// A random field without its name and number, its wire type, and its values.
fn protobuf_field() -> impl Strategy<Value = (String, u8, Vec<Vec<u8>>)> {
    use prop::sample::select;
    let varint = prop_oneof![0..3_u64, any::<u64>()].prop_map(|number| {
        let mut bytes = Vec::new();
        prost_reflect::prost::encoding::encode_varint(number, &mut bytes);
        bytes
    });
    let float = prop::num::f32::ANY.prop_map(|number| number.to_le_bytes().to_vec());
    let double = prop::num::f64::ANY.prop_map(|number| number.to_le_bytes().to_vec());
    let sized = select(vec![vec![0_u8], vec![2, 0x78, 0], vec![2, 0x78, 7]]);
    let field = |kinds: &'static [&'static str], wire_type: u8, value: BoxedStrategy<Vec<u8>>| {
        (select(vec!["", "optional", "repeated"]), select(kinds), prop::collection::vec(value, 0..2))
            .prop_map(move |(label, kind, values)| (format!("{label} {kind}"), wire_type, values))
    };
    prop_oneof![
        field(&["int32", "int64", "uint32", "uint64", "sint32", "sint64", "bool", "E"], 0, varint.boxed()),
        field(&["double", "fixed64", "sfixed64"], 1, double.boxed()),
        field(&["string", "bytes", "M"], 2, sized.boxed()),
        field(&["float", "fixed32", "sfixed32"], 5, float.boxed()),
    ]
}

proptest! {
    #[test]
    fn records_of_random_protobuf_schemas_become_the_same_bytes_again(fields in prop::collection::vec(protobuf_field(), 1..5)) {
        let mut text = r#"syntax = "proto3"; enum E { A = 0; B = 1; } message M { int32 last = 15;"#.to_owned();
        let mut data = vec![0];
        for (number, (declaration, wire_type, values)) in (1_u8..).zip(fields) {
            text += &format!("{declaration} f{number} = {number};");
            data.extend(values.iter().flat_map(|value| [&[(number << 3) | wire_type][..], value].concat()));
        }
        let codec = Codec::new(Format::Protobuf, &(text + "}"));
        let (json, supplement) = codec.decode(&data).unwrap();
        prop_assert_eq!(codec.encode(&json, &supplement), Ok(data), "{}", json);
    }

    #[test]
    fn records_become_the_same_bytes_again(avro in avro_data(), protobuf in protobuf_data()) {
        for (codec, data) in [(&*AVRO_CODEC, avro), (&*PROTO_CODEC, protobuf)] {
            let (json, supplement) = codec.decode(&data).unwrap();
            let mut line = supplement.to_json_fields("value").into_iter().collect();
            let read = Supplement::take(&mut line, "value").unwrap();
            prop_assert_eq!(codec.encode(&json, &read), Ok(data), "{}", json);
        }
    }
}
