//! The codecs, without a registry. `offline` and `interop` have the registries and a real client, in `commands/`.

mod caps;
mod round_trips;

use super::*;
use proptest::prelude::*;

fn avro_json(schema: &avro::Schema, data: &[u8]) -> Result<String, String> {
    avro::decode(schema, data).map(|content| content.json)
}

fn avro_schema(text: &str) -> avro::Schema {
    avro::Schema::parse(text, &[]).unwrap()
}

fn avro_bytes(schema: &str, json: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    avro::encode(&avro_schema(schema), json.as_bytes(), &mut bytes).map(|()| bytes)
}

fn record_of(kind: &str) -> String {
    format!(r#"{{"type":"record","name":"R","namespace":"n","fields":[{{"name":"a","type":{kind}}}]}}"#)
}

const DECIMAL: &str = r#"{"type":"bytes","logicalType":"decimal","precision":38,"scale":2}"#;
const TREE: &str = r#"{"type":"record","name":"Tree","fields":[
    {"name":"name","type":["null","string","double"]}, {"name":"children","type":{"type":"array","items":"Tree"}},
    {"name":"prices","type":{"type":"map","values":{"type":"bytes","logicalType":"decimal","precision":9}}},
    {"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}"#;

#[test]
fn only_a_zero_byte_with_a_positive_id_is_confluents_format() {
    assert_eq!(label(b"\0\0\0\0\x2a\x02").as_deref(), Some("Confluent format, schema 42"));
    for other in [&b""[..], b"\0\0\0\x2a", b"\x01\0\0\0\x2a", b"\0\xff\0\0\0", &7_i64.to_be_bytes()] {
        assert_eq!(schema_id(other), None, "{other:?}");
    }
}

#[test]
fn avro_values_have_the_bytes_of_the_specification() {
    let fixed_decimal = r#"{"type":"fixed","name":"F","size":3,"logicalType":"decimal","precision":5,"scale":3}"#;
    for (kind, json, bytes) in [
        (r#""long""#, "-64", &b"\x7f"[..]),
        (r#""long""#, "-9223372036854775808", b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"),
        (r#""int""#, "64", b"\x80\x01"),
        (r#""string""#, r#""foo""#, b"\x06foo"),
        (r#""bytes""#, r#""/wA=""#, b"\x04\xff\0"),
        (r#""float""#, "0.1", b"\xcd\xcc\xcc\x3d"),
        (r#""double""#, r#""-Infinity""#, b"\0\0\0\0\0\0\xf0\xff"),
        (r#"{"type":"array","items":"long"}"#, "[3,27]", b"\x04\x06\x36\0"),
        (r#"{"type":"map","values":"boolean"}"#, "{}", b"\0"),
        (r#"["null","string"]"#, r#""a""#, b"\x02\x02a"),
        (r#"["null","n.R"]"#, r#"{"a":null}"#, b"\x02\0"),
        (DECIMAL, "1.28", b"\x04\0\x80"),
        (DECIMAL, "-0.01", b"\x02\xff"),
        (DECIMAL, "0.00", b"\x02\0"),
        (DECIMAL, r#""184467440737095516.16""#, b"\x12\x01\0\0\0\0\0\0\0\0"),
        (fixed_decimal, "-0.002", b"\xff\xff\xfe"),
        (r#"{"type":"int","logicalType":"date"}"#, r#""1970-01-02""#, b"\x02"),
        (r#"{"type":"int","logicalType":"date"}"#, r#""1969-12-31""#, b"\x01"),
        (r#"{"type":"long","logicalType":"timestamp-millis"}"#, r#""1969-12-31T23:59:59.999Z""#, b"\x01"),
        (r#"{"type":"long","logicalType":"local-timestamp-millis"}"#, r#""1970-01-01T00:00:00.001""#, b"\x02"),
        (r#"["int","long"]"#, r#"{"long":1}"#, b"\x02\x02"),
        (r#"["int","long"]"#, "2147483648", b"\x02\x80\x80\x80\x80\x10"),
        (r#"{"type":"map","values":"int"}"#, r#"{"z":1,"a":2}"#, b"\x04\x02z\x02\x02a\x04\0"),
        (r#"{"type":"long","logicalType":"timestamp-micros"}"#, r#""1970-01-01T00:00:00.000002Z""#, b"\x04"),
    ] {
        let schema = record_of(kind);
        let json = format!(r#"{{"a":{json}}}"#);
        assert_eq!(avro_bytes(&schema, &json).as_deref(), Ok(bytes), "{kind} {json}");
        assert_eq!(avro_json(&avro_schema(&schema), bytes), Ok(json));
    }
    let blocks_with_sizes = b"\x01\x02\x06\x02\x36\0";
    assert_eq!(avro_json(&avro_schema(r#"{"type":"array","items":"int"}"#), blocks_with_sizes).unwrap(), "[3,27]");
    assert_eq!(avro_bytes(r#""bytes""#, r#""/wA=""#).unwrap(), b"\xff\0", "without a length, as Confluent writes it");
}

#[test]
fn avro_input_can_name_branches_and_omit_defaults() {
    assert_eq!(avro_bytes(r#"["int","long"]"#, r#"{"long": 1}"#).unwrap(), b"\x02\x02");
    let defaults = record_of(r#""bytes","default":"\u00ff"},{"name":"b","type":["null","int"],"default":null"#);
    assert_eq!(avro_bytes(&defaults, "{}").unwrap(), b"\x02\xff\0");
}

#[test]
fn only_the_codec_takes_avro_schemas_that_java_refuses() {
    let fixed = r#"{"type":"fixed","name":"F","size":1}"#;
    for (schema, json, bytes) in [
        (r#"{"type":["null","int"]}"#.to_owned(), "1", &b"\x02\x02"[..]),
        (format!(r#"[{fixed},{{"type":"array","items":{fixed}}}]"#), r#""/w==""#, b"\0\xff"),
    ] {
        assert_eq!(avro_bytes(&schema, json).as_deref(), Ok(bytes), "{schema}");
        assert!(avro::Schema::parse_for_registry(&schema, &[]).is_err(), "{schema}");
    }
}

#[test]
fn avro_errors_name_the_field() {
    let optional_list = r#"["null",{"type":"array","items":"int"}]"#;
    for (kind, json, expected) in [
        (optional_list, r#"{"a":[1,"2"]}"#, r#"$.a[1]: expected an int, found "2""#),
        (r#""int""#, r#"{"a":2147483648}"#, "$.a: expected an int, found 2147483648"),
        (r#"["null","int","string"]"#, r#"{"a":true}"#, "$.a: expected null or int or string, found true"),
        (r#""int""#, "{}", "$.a: the field is missing and has no default"),
        (r#""int""#, r#"{"a":1,"colour":2}"#, "$: unknown field 'colour'"),
        (DECIMAL, r#"{"a":1.005}"#, "$.a: expected a decimal with at most 38 digits, 2 after the point"),
        (DECIMAL, r#"{"a":123456789012345.67}"#, "$.a: expected a string for a decimal with more than 15 digits"),
        (DECIMAL, r#"{"a":1.0000000000000000001}"#, "$.a: expected a decimal"),
        (DECIMAL, r#"{"a":1e-400}"#, "$.a: expected a decimal"),
        (r#""float""#, r#"{"a":1e300}"#, "$.a: expected a number in the range of a float"),
        (r#""double""#, r#"{"a":1e-400}"#, "$.a: expected a number in the range of a double"),
        (
            r#"{"type":"long","logicalType":"local-timestamp-millis"}"#,
            r#"{"a":"2026-12-24T18:30Z"}"#,
            "$.a: expected a time without",
        ),
        (r#""int""#, "{", "it is not JSON"),
    ] {
        let error = avro_bytes(&record_of(kind), json).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn hostile_avro_is_refused_without_large_allocations() {
    let huge = b"\xfe\xff\xff\xff\xff\xff\xff\xff\x7f";
    for (schema, bytes, expected) in [
        (r#""string""#.to_owned(), huge.to_vec(), "ends too early"),
        (r#"{"type":"array","items":"null"}"#.to_owned(), huge.to_vec(), "longer than 65536 bytes"),
        (r#"{"type":"fixed","name":"F","size":9000000000000}"#.to_owned(), vec![0], "ends too early"),
        (record_of(r#"["null","R"]"#), vec![2; 100_000], "nested deeper"),
        (record_of(r#""R""#), vec![], "nested deeper"),
        (r#""long""#.to_owned(), vec![0xff; 11], "longer than ten bytes"),
        (r#""long""#.to_owned(), vec![0; 3], "bytes after its last field"),
    ] {
        let error = avro_json(&avro_schema(&schema), &bytes).unwrap_err();
        assert!(error.contains(expected), "{schema}: {error}");
    }
    assert!(avro_bytes(&record_of(r#""R","default":{}"#), "{}").unwrap_err().contains("nested deeper"));
    for invalid in ["", "7", "[[]]", r#""Other""#, r#"{"type":"record"}"#, r#"{"type":"array"}"#] {
        assert!(avro::Schema::parse(invalid, &[]).is_err(), "{invalid}");
    }
}

const PROTO: &str = r#"syntax = "proto3";
    package shop;
    import "google/protobuf/any.proto";
    import "google/type/date.proto";
    import "confluent/meta.proto";
    message Node {
      map<string, int32> counts = 1;
      message Leaf { sint64 big_number = 1 [(confluent.field_meta) = { doc: "d" }]; google.type.Date day = 2; }
      repeated Node children = 2;
      google.protobuf.Any any = 3;
      repeated int32 numbers = 4;
    }"#;

fn protobuf_schema() -> protobuf::Schema {
    protobuf::Schema::parse(PROTO, &[]).unwrap()
}

/// A field with a length.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![(number << 3) | 2];
    prost_reflect::prost::encoding::encode_varint(content.len() as u64, &mut bytes);
    [&bytes, content].concat()
}

#[test]
fn protobuf_records_start_with_the_indexes_of_their_type() {
    let schema = protobuf_schema();
    let encode = |message, json: &str| {
        let mut bytes = Vec::new();
        schema.message(message).unwrap().encode(json.as_bytes(), &mut bytes).map(|()| bytes)
    };
    assert_eq!(encode(None, r#"{"numbers":[1]}"#).unwrap(), b"\0\x22\x01\x01");
    assert_eq!(schema.decode(b"\0").unwrap().json, r#"{"counts":{},"children":[],"numbers":[]}"#);
    let leaf = encode(Some("shop.Node.Leaf"), r#"{"bigNumber":"-1"}"#).unwrap();
    assert_eq!(leaf, b"\x04\0\0\x08\x01", "the generated type of the map has no index");
    assert_eq!(schema.decode(&leaf).unwrap().json, r#"{"big_number":-1}"#);
    assert!(encode(None, r#"{"colour":1}"#).unwrap_err().contains("colour"));
    assert!(schema.message(Some("Tree")).unwrap_err().ends_with("only: shop.Node, shop.Node.Leaf"));
}

#[test]
fn maps_that_a_registry_spells_out_have_an_index() {
    let text = r#"syntax = "proto3"; message A { repeated BEntry b = 1;
        message BEntry { option map_entry = true; string key = 1; int32 value = 2; } message C { int32 c = 1; } }"#;
    let schema = protobuf::Schema::parse(text, &[]).unwrap();
    assert_eq!(schema.decode(b"\x04\0\x02\x08\x07").unwrap().json, r#"{"c":7}"#);
    assert_eq!(schema.decode(b"\0\x0a\x05\x0a\x01k\x10\x01").unwrap().json, r#"{"b":{"k":1}}"#);
}

#[test]
fn the_entry_of_a_map_needs_a_key_and_a_value() {
    for fields in ["int32 value = 2;", "string key = 1;", "double key = 1; int32 value = 2;"] {
        let text = format!(r#"syntax = "proto3"; message BEntry {{ option map_entry = true; {fields} }}"#);
        assert!(protobuf::Schema::parse(&text, &[]).unwrap_err().contains("entry of a map"), "{fields}");
    }
}

#[test]
fn hostile_protobuf_is_refused_before_it_is_decoded() {
    let in_any = |inner: &[u8]| field(3, &[field(1, b"x/shop.Node"), field(2, inner)].concat());
    assert!(protobuf_schema().decode(&[&[0][..], &in_any(&field(4, &[5]))].concat()).unwrap().json.contains("[5]"));
    for (message, expected) in [
        ((0..1000).fold(Vec::new(), |inner, _| field(2, &inner)), "nested deeper"),
        ((0..1000).fold(Vec::new(), |inner, _| in_any(&inner)), "nested deeper"),
        (vec![0x7b; 100_000], "nested deeper"),
        (field(2, &[]).repeat(60_000), "more than 50000 messages"),
        (field(4, &vec![0; 2_000_000]), "1000000 values"),
        ([in_any(&[]), in_any(&[])].concat(), "appears twice"),
        (b"\x12\xff\xff\xff\xff\x7f".to_vec(), "ends too early"),
    ] {
        let error = protobuf_schema().decode(&[&[0][..], &message].concat()).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    assert!(protobuf_schema().decode(b"\xfe\xff\xff\xff\x0f\0").unwrap_err().contains("no message"));
    let error = protobuf::Schema::parse(r#"import "Cargo.toml";"#, &[]).unwrap_err();
    assert!(error.contains("not found"), "imports never read files: {error}");
}

#[test]
fn json_is_checked_and_put_on_one_line() {
    assert_eq!(json::on_one_line(b"{\r\n  \"z\": 1.10,\n  \"a\": \" \"\n}").unwrap(), r#"{"z": 1.10,"a": " "}"#);
    assert!(json::on_one_line(b"{").is_err() && json::on_one_line(b"\"\xff\"").is_err());
    assert!(json::on_one_line(&vec![b'['; 1_000_000]).is_err());
}

#[test]
fn avro_input_has_other_notations_too() {
    let time = r#"{"type":"long","logicalType":"timestamp-millis"}"#;
    assert_eq!(avro_bytes(time, r#""1970-01-01T02:00:00.001+02:00""#).unwrap(), b"\x02");
    assert_eq!(avro_bytes(time, "-1").unwrap(), b"\x01");
    for number in ["15e-1", "0.015E+2"] {
        assert_eq!(avro_bytes(DECIMAL, number), avro_bytes(DECIMAL, "1.5"), "{number}");
    }
}

#[test]
fn a_union_prefers_a_branch_that_does_not_round() {
    for (union, json, branch) in [
        (r#"["float","double"]"#, "0.5", 0),
        (r#"["float","double"]"#, "1234567.891", 1),
        (r#"["float","double"]"#, "0.10000000000000001", 1),
        (r#"["null","float"]"#, "1234567.891", 1),
        (r#"["double","long"]"#, "9007199254740993", 1),
    ] {
        assert_eq!(avro_bytes(union, json).unwrap()[0], branch * 2, "{union} {json}");
    }
    let union = r#"["double","long"]"#;
    for json in ["9007199254740993", r#"{"long":7}"#] {
        assert_eq!(avro_json(&avro_schema(union), &avro_bytes(union, json).unwrap()).unwrap(), json);
    }
}

#[test]
fn protobuf_input_is_neither_rounded_nor_clamped() {
    let text = r#"syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/wrappers.proto";
        message M { int64 big_id = 1; repeated uint64 u = 2; map<string, float> f = 3; google.protobuf.Int64Value w = 4;
        google.protobuf.Any any = 5; string s = 6; }"#;
    let schema = protobuf::Schema::parse(text, &[]).unwrap();
    let encode = |json: &str| schema.message(None).unwrap().encode(json.as_bytes(), &mut Vec::new());
    for json in [
        r#"{"big_id":9007199254740993.0}"#,
        r#"{"bigId":-9223372036854775809}"#,
        r#"{"u":[18446744073709551616]}"#,
        r#"{"f":{"a":"1e300"}}"#,
        r#"{"f":{"a":1e-60}}"#,
        r#"{"w":9.007199254740993e15}"#,
        r#"{"any":{"@type":"x/M","big_id":9007199254740993.0}}"#,
    ] {
        assert!(encode(json).unwrap_err().contains("cannot hold"), "{json}");
    }
    let exact = r#"{"big_id":1e18,"u":[18446744073709551615,"7",0.0],"f":{"a":"NaN","b":0.1},"w":5,"s":"1e999"}"#;
    assert_eq!(encode(exact), Ok(()));
}

#[test]
fn all_files_below_google_type_can_be_imported() {
    let imports = built_in::GOOGLE_TYPES.map(|(name, _)| format!("import \"google/type/{name}.proto\";")).concat();
    let text = format!("syntax = \"proto3\"; {imports} message M {{ google.type.DayOfWeek day = 1; }}");
    let schema = protobuf::Schema::parse(&text, &[]).unwrap();
    assert_eq!(schema.decode(b"\0\x08\x01").unwrap().json, r#"{"day":"MONDAY"}"#);
}

#[test]
fn an_any_of_an_unknown_type_keeps_its_bytes() {
    let bytes = [vec![0], field(3, &[field(1, b"x/other.E"), field(2, b"\x08\x07")].concat())].concat();
    let content = protobuf_schema().decode(&bytes).unwrap();
    assert!(
        content.has_opaque_parts && content.json.contains(r#"{"type_url":"x/other.E","value":"CAc="}"#),
        "{content:?}"
    );
    let mut again = Vec::new();
    protobuf_schema().message(None).unwrap().encode(content.json.as_bytes(), &mut again).unwrap();
    assert_eq!(again, bytes);
}

#[test]
fn hostile_schemas_are_refused_before_they_are_compiled() {
    for (text, expected) in [
        ("message A {".repeat(100_000), "nested deeper"),
        (format!("option (a) = {{ {}", "b < /* > */ ".repeat(100_000)), "nested deeper"),
        (format!("option (a){} = 1;", ".b".repeat(100_000)), "parts"),
        (format!("message {} {{}}", "A".repeat(100_000)), "bytes"),
        ("message A {}".repeat(60_000), "declarations"),
    ] {
        let error = protobuf::Schema::parse(&text, &[]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let long = format!(r#"{{"type":"fixed","size":1,"name":"a","namespace":"{}"}}"#, "n".repeat(2000));
    assert!(avro::Schema::parse(&long, &[]).is_err());
}

/// Appends a number from 0 to 63.
fn push_small(bytes: &mut Vec<u8>, number: usize) {
    bytes.push(number as u8 * 2);
}

/// A random schema that is no union, the kind of its type, and data for it. Its names end with `#`. Types often have the same JSON.
fn avro_branch() -> impl Strategy<Value = (String, &'static str, Vec<u8>)> {
    let leaf = |kind: &'static str, logical: &str, data: &[u8]| {
        (format!(r#"{{"type":"{kind}"{logical}}}"#), kind, data.to_vec())
    };
    let leaves = vec![
        leaf("null", "", b""),
        leaf("boolean", "", b"\x01"),
        leaf("int", "", b"\x03"),
        leaf("int", r#","logicalType":"date""#, b"\x03"),
        leaf("long", "", b"\x03"),
        leaf("long", r#","logicalType":"timestamp-millis""#, b"\x03"),
        leaf("long", r#","logicalType":"local-timestamp-micros""#, b"\x03"),
        leaf("float", "", &0.1_f32.to_le_bytes()),
        leaf("double", "", &0.1_f64.to_le_bytes()),
        leaf("double", "", &f64::NAN.to_le_bytes()),
        leaf("string", "", b"\x08AAAA"),
        leaf("string", "", b"\x141970-01-01"),
        leaf("bytes", "", b"\x06\0\0\0"),
        leaf("bytes", r#","logicalType":"decimal","precision":4,"scale":1"#, b"\x02\x01"),
        leaf("enum", r#","name":"E#","symbols":["NaN","AAAA"]"#, b"\x02"),
        leaf("fixed", r#","name":"F#","size":3"#, b"\0\0\0"),
    ];
    prop::sample::select(leaves).prop_recursive(4, 24, 3, |inner| {
        (avro_union(inner), 0..3_u8, prop::sample::select(vec!["a", "int", "map"])).prop_map(
            |((union, data), shape, name)| {
                let mut bytes = Vec::new();
                match shape {
                    0 => (
                        format!(r#"{{"type":"array","items":{union}}}"#),
                        "array",
                        [&[2][..], &data[..], &[0][..]].concat(),
                    ),
                    1 => {
                        push_small(&mut bytes, 1);
                        push_small(&mut bytes, name.len());
                        bytes.extend(name.bytes().chain(data).chain([0]));
                        (format!(r#"{{"type":"map","values":{union}}}"#), "map", bytes)
                    }
                    _ => (
                        format!(r#"{{"type":"record","name":"R#","fields":[{{"name":"{name}","type":{union}}}]}}"#),
                        "record",
                        data,
                    ),
                }
            },
        )
    })
}

/// A union of such schemas, and data for one of its branches.
fn avro_union(
    branch: impl Strategy<Value = (String, &'static str, Vec<u8>)>,
) -> impl Strategy<Value = (String, Vec<u8>)> {
    (prop::collection::vec(branch, 1..5), any::<prop::sample::Index>()).prop_map(|(mut branches, chosen)| {
        let mut kinds = std::collections::HashSet::new();
        branches.retain(|(_, kind, _)| kinds.insert(*kind) || *kind == "record");
        let index = chosen.index(branches.len());
        let mut bytes = Vec::new();
        push_small(&mut bytes, index);
        bytes.extend_from_slice(&branches[index].2);
        let schemas: Vec<String> = branches.into_iter().map(|(schema, ..)| schema).collect();
        (format!("[{}]", schemas.join(",")), bytes)
    })
}

proptest! {
    #[test]
    fn avro_records_survive_a_round_trip((schema, bytes) in avro_union(avro_branch())) {
        let numbered = schema.split_inclusive('#').enumerate().map(|(at, part)| part.replace('#', &at.to_string()));
        let schema: String = numbered.collect();
        let json = avro_json(&avro_schema(&schema), &bytes).unwrap();
        prop_assert_eq!(avro_bytes(&schema, &json), Ok(bytes), "{}", json);
    }

    #[test]
    fn decimals_keep_every_digit(cents in any::<i64>()) {
        let text = format!("{}{}.{:02}", if cents < 0 { "-" } else { "" }, cents.unsigned_abs() / 100, cents.unsigned_abs() % 100);
        let bytes = avro_bytes(DECIMAL, &format!("\"{text}\"")).unwrap();
        prop_assert!(cents.to_be_bytes().ends_with(&bytes));
        let json = avro_json(&avro_schema(DECIMAL), &bytes).unwrap();
        prop_assert_eq!(json.trim_matches('"'), text);
        prop_assert_eq!(avro_bytes(DECIMAL, &json).unwrap(), bytes);
    }
}
