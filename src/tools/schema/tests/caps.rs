//! Random schemas, input and records, under caps on stack, memory and time.

use super::*;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use klamm_test_kit::caps::{Caps, hostile_json, runs_of};
use proptest::sample::{Index, select};
use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use std::sync::LazyLock;

/// The stack is that of the broker's threads.
const CAPS: Caps = Caps { stack_kib: 2048, memory_mib: 64 };
#[rustfmt::skip]
const SCHEMA_TOKENS: &[&str] = &[
    "message A {", "}", "option (a) = {", "b <", ">", "[", "]", "{\"type\":", "\"a\"", ",", ".a", ";", "\"", "\\", "/*", "*/", "//", "\n",
    "optional group G = 1 {", "oneof o {", "1e999", "-",
];
const DESCRIBED: &str = r#"syntax = "proto2"; package p;
    message A { map<string, A> m = 1; oneof o { E e = 2; double d = 3 [default = 1]; } optional group G = 4 { repeated int32 r = 1; }
      enum E { X = 0; reserved 5 to 7; } extensions 10 to 20; reserved 8; }
    extend A { optional A more = 10; }"#;

static NODE: LazyLock<protobuf::Schema> = LazyLock::new(protobuf_schema);

/// Runs of short byte sequences. Repeated, they are deep nesting or many items.
fn record_data() -> impl Strategy<Value = Vec<u8>> {
    let bytes = prop::collection::vec(prop_oneof![0..6_u8, Just(0x12_u8), any::<u8>()], 1..6);
    let run = (bytes, select(vec![1_usize, 1, 1, 1, 60, 3000])).prop_map(|(bytes, count)| bytes.repeat(count));
    prop::collection::vec(run, 0..6).prop_map(|runs| runs.concat())
}

#[test]
fn a_serialized_descriptor_with_an_unknown_syntax_is_an_error() {
    let file = FileDescriptorProto { syntax: Some("editions".into()), ..FileDescriptorProto::default() };
    assert!(protobuf::Schema::parse(&BASE64_STANDARD.encode(file.encode_to_vec()), &[]).is_err());
}

proptest! {
    #[test]
    fn any_schema_stays_within_the_caps(text in runs_of(SCHEMA_TOKENS, &[1, 1, 30, 3000])) {
        let memory = CAPS.run(|| {
            let _ = protobuf::Schema::parse(&text, &[]);
            let _ = avro::Schema::parse(&text, &[]);
            let _ = avro_bytes(TREE, &text);
        });
        prop_assert!(memory.bytes_total < 64 << 20, "{:?}", memory);
    }

    #[test]
    fn any_serialized_descriptor_stays_within_the_caps(
        changes in prop::collection::vec((any::<Index>(), prop_oneof![0..20_u8, any::<u8>()]), 1..3),
        data in record_data(),
    ) {
        let mut file = protox::file::File::from_source("a.proto", DESCRIBED).unwrap().file_descriptor_proto().clone();
        file.source_code_info = None;
        let mut bytes = file.encode_to_vec();
        for (at, byte) in changes {
            *at.get_mut(&mut bytes) = byte;
        }
        CAPS.run(|| {
            if let Ok(schema) = protobuf::Schema::parse(&BASE64_STANDARD.encode(&bytes), &[]) {
                let _ = schema.decode(&[&[0][..], &data].concat());
                let _ = schema.message(None).map(|message| message.encode(br#"{"m":{"k":{"e":"X"}}}"#, &mut Vec::new()));
            }
        });
    }

    #[test]
    fn any_record_becomes_json_or_an_error_within_the_caps(data in record_data()) {
        let node = &*NODE;
        CAPS.run(|| {
            let protobuf = [&data[..], &[&[0][..], &data].concat()].map(|data| node.decode(data).map(|content| content.json));
            for json in protobuf.into_iter().chain([avro_json(&avro_schema(TREE), &data)]).flatten() {
                assert!(Json::parse(json.as_bytes()).is_ok(), "{json}");
            }
        });
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn any_json_input_stays_within_the_caps(json in hostile_json()) {
        let node = NODE.message(None).unwrap();
        CAPS.run(|| {
            let _ = avro_bytes(TREE, &json);
            let _ = node.encode(json.as_bytes(), &mut Vec::new());
            let _ = json::on_one_line(json.as_bytes());
        });
    }
}
