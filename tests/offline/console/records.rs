//! Searches, downloads, masks and schemas.

use crate::console::{record, start, topic_with};
use crate::support::batch::Record;
use crate::support::broker::Broker;
use crate::support::console::{Console, each, query};
use crate::support::orders::{SCHEMAS, check_decoding, in_confluent_format, orders};
use crate::support::process::run;
use crate::support::raw::Client;
use crate::support::registry::FakeRegistry;
use crate::support::requests::{commit_request, new_group};
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;

fn fake_registry() -> FakeRegistry {
    let registry = FakeRegistry::start();
    (1..).zip(SCHEMAS).for_each(|(id, (kind, schema, _))| registry.add(id, kind, kind, schema));
    registry
}

/// The offsets that a search in the topic `t` finds.
fn found(console: &Console, fields: &[(&str, &str)]) -> Value {
    each(&console.json(&format!("/topics/t/messages?from=oldest&{}", query(fields)))["records"], "offset")
}

fn klamm(broker: &Broker, arguments: &[&str], input: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    run(command.args(arguments).args(["-b", broker.address()]), input.as_bytes(), Duration::from_secs(30))
        .expect_success("klamm")
}

#[test]
fn conditions_are_those_of_consume_and_all_must_hold() {
    let (broker, console) = start("");
    let order = |total: i32| {
        record(&format!("k{}", total % 2), json!({"total": total}).to_string(), &[("n", &format!("h{total}"))])
    };
    topic_with(&broker, "t", (0..10).map(order).collect());
    assert_eq!(found(&console, &[("where", "$.total > 6")]), json!([7, 8, 9]));
    assert_eq!(found(&console, &[("where", "$.total > 6"), ("where", ""), ("where", "key=k1")]), json!([7, 9]));
    assert_eq!(found(&console, &[("where", "header.n~[12]$")]), json!([1, 2]));
    assert_eq!([found(&console, &[("text", "h3")]), found(&console, &[("text", ":4")])], [json!([3]), json!([4])]);
}

#[test]
fn a_text_is_found_where_json_escapes_it() {
    let (broker, console) = start("");
    let values = ["Zoë 😀", r#""Zo\u00eb \ud83d\ude00""#, r#""Zo\u00EB \uD83D\uDE00""#, "Zoe 😀"];
    topic_with(&broker, "t", values.map(|value| record("k", value, &[])).into());
    assert_eq!(found(&console, &[("text", "Zoë 😀")]), json!([0, 1, 2]));
}

#[test]
fn a_text_is_found_with_escaped_quotes_and_signs() {
    let (broker, console) = start("");
    let values = [r#"{"name": "Jos\u00e9 \"Pepe\""}"#, r#"{"name": "A \u0026 B"}"#, r#"INFO {"name": "A \u0026 B"#];
    topic_with(&broker, "t", values.map(|value| record("k", value, &[])).into());
    assert_eq!(found(&console, &[("text", "José \"Pepe\"")]), json!([0]));
    assert_eq!(found(&console, &[("text", "A & B")]), json!([1, 2]));
    assert_eq!(found(&console, &[("path", "$"), ("value", "José \"Pepe\"")]), json!([0]));
}

#[test]
fn columns_keep_the_digits_of_numbers_beside_a_mask() {
    let (broker, console) = start("mask = \"$..card\"");
    let value = r#"{"a": 12345678901234567890123, "b": 1234567890123456.78, "c": 19.90, "d": NaN,
        "pay": {"card": "secret"}, "pay": {"n": 1}}"#;
    topic_with(&broker, "t", vec![record("k", format!("\u{feff}{value}"), &[])]);
    let fields = query(&[("where", "a=12345678901234567890123"), ("columns", "a,b,c,d")]);
    let digits = "12345678901234567890123,1234567890123456.78,19.90";
    let csv = console.get(&format!("/topics/t/download?format=csv&{fields}")).1;
    assert!(csv.ends_with(&format!(",{digits},NaN\r\n")) && !csv.contains("secret"), "{csv}");
    let list = console.send("GET", &format!("/topics/t/messages?{fields}"), "application/json", "").1;
    assert!(list.contains(&format!(r#""columns":[{digits},"NaN"]"#)) && !list.contains("secret"), "{list}");
    assert_eq!(found(&console, &[("text", "secret")]), json!([]));
}

#[test]
fn the_brokers_own_topics_have_no_schemas_and_cannot_be_deleted() {
    let (broker, console) = start("");
    let (topic, mut client) = (topic_with(&broker, "t", Vec::new()), Client::connect(broker.address()));
    let group = new_group(&mut client);
    client.call(&commit_request(&group, &topic, 0), 8);
    let page = console.get("/topics/__consumer_offsets/messages").1;
    assert!(
        page.contains("__consumer_offsets/") && !page.contains("Confluent format") && !page.contains("Send a record")
    );
    assert!(!console.get("/topics/__consumer_offsets/settings").1.contains("Delete topic"));
    for change in ["what=delete&name=__consumer_offsets", "what=grow&value=99"] {
        assert_eq!(console.post("/topics/__consumer_offsets/change", change).0, 400, "{change}");
    }
}

#[test]
fn pages_of_the_newest_records_show_each_once_whatever_their_timestamps() {
    let (broker, console) = start("");
    let at = |timestamp| Record { timestamp, ..record("k", "v", &[]) };
    topic_with(&broker, "t", [9000, 2000, 8000, 1000, 7000, 3000, 500].map(at).into());
    let first = console.json("/topics/t/messages?limit=3");
    let pages =
        std::iter::successors(Some(first), |page| page["next"].as_str().map(|next| console.json(&format!("/{next}"))));
    let offsets: Value = pages.take(4).map(|page| each(&page["records"], "offset")).collect();
    assert_eq!(offsets, json!([[6, 5, 4], [3, 2, 1], [0]]));
}

#[test]
fn a_search_counts_as_left_only_what_it_has_not_reached() {
    let (broker, console) = start("");
    topic_with(&broker, "t", (0..5).map(|_| record("k", "v", &[])).collect());
    for (question, end) in [
        ("from=newest", "searched. "),
        ("from=oldest", "searched. "),
        ("from=time&at=1h", "searched. "),
        ("from=offset&at=2&until=4", "searched. "),
        ("from=oldest&limit=2", "searched, about 3 left. "),
    ] {
        let (_, page) = console.get(&format!("/topics/t/messages?{question}"));
        assert!(page.contains(end), "{question}: {page}");
    }
}

#[test]
fn the_timeline_counts_the_records_of_each_step() {
    let (broker, console) = start("");
    let at = |timestamp| Record { timestamp, ..record("k", "v", &[]) };
    topic_with(&broker, "t", [60_500, 60_999, 61_000, 64_200, 64_300, 64_400].map(at).into());
    let expected = json!({"start_ms": 60_000, "step_ms": 1000, "counts": [2, 1, 0, 0, 3], "is_estimated": false});
    assert_eq!(console.json("/topics/t/messages")["timeline"], expected);
}

#[test]
fn a_download_has_all_matches_and_klamm_produce_reads_it() {
    let (broker, console) = start("");
    let mut records: Vec<Record> =
        (0..3000).map(|id| record("k", json!({"id": id, "name": "=Zoë, \"Z\""}).to_string(), &[("a", "b")])).collect();
    records.extend([record("binary", b"\xff\x00", &[]), record("long", "x".repeat(100_000), &[])]);
    records.push(Record { key: None, value: None, ..record("", "", &[]) });
    topic_with(&broker, "t", records);
    topic_with(&broker, "again", Vec::new());
    let (_, lines) = console.get("/topics/t/download?format=jsonl&limit=5");
    assert_eq!(lines.lines().count(), 3003);
    klamm(&broker, &["produce", "again", "-J"], &lines);
    assert!(
        console.get("/topics/again/download?format=jsonl").1 == lines.replace(r#""topic":"t""#, r#""topic":"again""#)
    );
    let (_, csv) = console
        .get(&format!("/topics/t/download?format=csv&{}", query(&[("where", "$.id == 5"), ("columns", "name")])));
    let (head, row) = csv.split_once("\r\n").unwrap();
    assert_eq!(head, "\u{feff}partition,offset,time,key,value,headers,name");
    assert!(row.starts_with("0,5,20") && row.ends_with("}\",a: b,\"'=Zoë, \"\"Z\"\"\"\r\n"), "{row}");
}

#[test]
fn no_page_search_or_download_reveals_a_masked_field() {
    let registry = fake_registry();
    let (broker, console) =
        start(&format!("schema_registry = {:?}\nmask = \"t*: $.card; t:key; header.token\"", registry.url()));
    let values = [br#"{"id": 7, "card": "4711"}"#.to_vec(), br#"{"card": "4711""#.to_vec()];
    let encoded = [in_confluent_format(1, SCHEMAS[0].2), in_confluent_format(9, SCHEMAS[0].2)];
    let secret = |value| record("key-4711", value, &[("Token", "h-4711"), ("trace", "visible")]);
    topic_with(&broker, "t", values.into_iter().chain(encoded).map(secret).collect());
    topic_with(&broker, "other", vec![secret(br#"{"card": "shown"}"#.to_vec())]);
    let shown = &console.json("/topics/t/messages?from=oldest&columns=card")["records"];
    let payloads = [r#"{"id": 7, "card": "***"}"#, "***", r#"{"id":7,"card":"***"}"#, "***"];
    assert_eq!(each(shown, "payload"), json!(payloads));
    assert_eq!((&shown[0]["key"], &shown[0]["headers"]), (&json!("***"), &json!(["Token", "***", "trace", "visible"])));
    for path in [
        "messages?columns=card,$",
        "0/0",
        "0/1",
        "0/2",
        "0/3",
        "download?format=jsonl",
        "download?format=csv&columns=card&until=3",
        "download?format=csv",
    ] {
        let (status, page) = console.get(&format!("/topics/t/{path}"));
        // Times and tokens may contain the digits, too.
        assert!(
            status == 200
                && !["-4711", "\"4711", ";4711", ">4711", ",4711", "34 37"].iter().any(|secret| page.contains(secret)),
            "{path}: {page}"
        );
    }
    for search in [
        ("text", "4711"),
        ("key", "4"),
        ("value", "47"),
        ("header", "47"),
        ("where", "$.card == \"4711\""),
        ("where", "header.Token~4"),
    ] {
        assert_eq!(found(&console, &[search]), json!([]), "{search:?}");
    }
    assert_eq!(found(&console, &[("where", "$.id == 7")]), json!([0, 2]));
    assert_eq!(
        [console.get("/topics/t/0/0/value").0, console.get("/topics/t/send?partition=0&offset=0").0],
        [403, 403]
    );
    assert_eq!(console.post("/topics/t/copy", "to=other&most=9").0, 403);
    let other = console.json("/topics/other/0/0");
    assert_eq!([&other["payload"], &other["key"], &other["headers"][1]], [r#"{"card": "shown"}"#, "key-4711", "***"]);
}

#[test]
fn a_download_has_the_bytes_that_its_json_lacks_unless_they_are_masked() {
    let registry = fake_registry();
    let (broker, console) = start(&format!("schema_registry = {:?}\nmask = \"masked: $.other\"", registry.url()));
    let with_unknown_field = in_confluent_format(2, &[SCHEMAS[1].2, &b"\x18\x01"[..]].concat());
    for topic in ["t", "masked"] {
        topic_with(&broker, topic, vec![record("k", with_unknown_field.clone(), &[])]);
    }
    let line = console.get("/topics/t/download?format=jsonl").1;
    klamm(&broker, &["produce", "t", "-J", "--schema", "2", "--registry", registry.url()], &line);
    assert_eq!(console.get("/topics/t/0/1/value").1.as_bytes(), with_unknown_field);
    let masked = console.get("/topics/masked/download?format=jsonl").1;
    assert!(masked.contains("value_has_unknown_fields") && !masked.contains("base64"), "{masked}");
}

#[test]
fn masks_conditions_and_columns_ignore_the_names_of_branches() {
    let registry = FakeRegistry::start();
    let event = |name| json!({"type": "record", "name": name, "fields": [{"name": "email", "type": "string"}]});
    registry.add(1, "s", "AVRO", &json!([event("Created"), event("Updated")]).to_string());
    let masks = "bare: $.email; named: $.Updated.email; t: $.other";
    let (broker, console) = start(&format!("schema_registry = {:?}\nmask = {masks:?}", registry.url()));
    let named = r#"{"Updated":{"email":"ada"}}"#;
    for (topic, shown) in [("bare", r#"{"email":"***"}"#), ("named", "***"), ("t", named)] {
        topic_with(&broker, topic, vec![record("k", in_confluent_format(1, b"\x02\x06ada"), &[])]);
        assert_eq!(console.json(&format!("/topics/{topic}/0/0"))["payload"], shown);
        let csv = console.get(&format!("/topics/{topic}/download?format=csv&columns=email")).1;
        assert_eq!(csv.matches("ada").count(), if topic == "t" { 2 } else { 0 }, "{csv}");
    }
    let condition = "$.email == ada";
    assert_eq!(found(&console, &[("where", condition)]), json!([0]));
    let printed = klamm(&broker, &["consume", "t", "-e", "--where", condition, "--registry", registry.url()], "");
    assert_eq!(printed.trim(), named);
}

#[test]
fn a_value_whose_header_names_a_schema_is_not_plain_text() {
    let (broker, console) = start("mask = \"$.email\"");
    let tagged = |value| record("k", value, &[("__value_schema_id", "\0\0\0\0\x01")]);
    topic_with(&broker, "t", vec![tagged(" ada1@example.com"), tagged(r#"{"email":"ada","id":7}"#)]);
    let shown = &console.json("/topics/t/messages?from=oldest")["records"];
    assert_eq!(each(shown, "payload"), json!(["***", r#"{"email":"***","id":7}"#]));
}

#[test]
fn the_form_offers_nothing_that_it_would_change() {
    let registry = FakeRegistry::start();
    registry.add(1, "s", "PROTOBUF", r#"syntax = "proto3"; message M { float f = 1; }"#);
    let (broker, console) = start(&format!("schema_registry = {:?}", registry.url()));
    let mut records = vec![record("k", "v", &[("a:b", "c")]), record("k", "v", &[(" a", "c")])];
    let mut with_null_header = record("k", "v", &[("a", "")]);
    with_null_header.headers[0].1 = None;
    let nan_with_payload = in_confluent_format(1, b"\0\x0d\x01\0\xc0\x7f");
    records.extend([with_null_header, record("k", "v", &[("a", "c\u{a0}")]), record("k", nan_with_payload, &[])]);
    topic_with(&broker, "t", records);
    let form = |offset| format!("/topics/t/send?partition=0&offset={offset}");
    assert_eq!([0, 1, 2].map(|offset| console.get(&form(offset)).0), [400; 3]);
    assert_eq!([3, 4].map(|offset| console.json(&form(offset))["coding"].clone()), ["base64"; 2]);
}

#[test]
fn hidden_records_are_in_no_json_column_or_download() {
    let (broker, console) = start("records = false");
    topic_with(&broker, "t", vec![record("secret", r#"{"secret": "secret"}"#, &[("secret", "secret")])]);
    for path in ["/topics/t/messages?columns=$", "/topics/t/0/0"] {
        assert!(
            !console.json(path).to_string().contains("secret") && !console.get(path).1.contains("secret"),
            "{path}"
        );
    }
    for path in ["download?format=csv", "messages?where=key%3Da", "messages?text=a"] {
        assert_eq!(console.get(&format!("/topics/t/{path}")).0, 403, "{path}");
    }
}

#[test]
fn values_are_decoded_with_the_documented_responses_of_a_registry() {
    check_decoding(fake_registry().url(), [1, 2, 3]);
}

#[test]
fn a_value_that_is_not_decoded_names_its_schema_and_the_reason() {
    let registry = FakeRegistry::start();
    for (setting, reason) in [
        (String::new(), "set schema_registry under [admin]"),
        (format!("schema_registry = {:?}", registry.url()), "has no schema 42"),
    ] {
        let (broker, console) = start(&setting);
        orders(&broker, [42, 43, 44]);
        let (_, page) = console.get("/topics/t/messages");
        assert!(page.contains("Confluent format, schema 42") && page.contains(reason), "{page}");
    }
}

#[test]
fn a_search_and_its_download_end_before_a_time_or_an_offset() {
    let (broker, console) = start("[topics]\nretention = \"36500d\"");
    // From 16:00 UTC on 2020-09-13.
    let at = |minute: i64| Record { timestamp: 1_600_012_800_000 + minute * 60_000, ..record("k", "v", &[]) };
    topic_with(&broker, "t", (0..6).map(at).collect());
    let range = "from=time&at=2020-09-13T16:01&until=16:04";
    let first = console.json(&format!("/topics/t/messages?{range}&limit=2"));
    let second = console.json(&format!("/{}", first["next"].as_str().unwrap()));
    assert_eq!([&first, &second].map(|page| each(&page["records"], "offset")), [json!([1, 2]), json!([3])]);
    assert!(second["next"].is_null());
    assert_eq!(console.get(&format!("/topics/t/download?format=jsonl&{range}")).1.lines().count(), 3);
    assert_eq!(each(&console.json("/topics/t/messages?until=2")["records"], "offset"), json!([1, 0]));
    for wrong in ["until=soon", "from=now&until=3", "from=time&at=1h&until=2h"] {
        assert_eq!(console.get(&format!("/topics/t/messages?{wrong}")).0, 400, "{wrong}");
    }
}

#[test]
fn an_unknown_start_is_refused_with_the_valid_ones() {
    let (broker, console) = start("");
    topic_with(&broker, "t", Vec::new());
    for path in ["messages?from=earliest", "download?format=jsonl&from=earliest"] {
        let (status, page) = console.get(&format!("/topics/t/{path}"));
        assert!(status == 400 && page.contains("newest, oldest, offset, time or now"), "{path}: {status} {page}");
    }
    assert_eq!(console.get("/topics/t/messages?from=").0, 200);
}

#[test]
fn mistyped_names_get_hints_that_reveal_nothing_masked() {
    let (broker, console) = start("mask = \"$.card\"");
    topic_with(&broker, "orders", vec![record("k", r#"{"status": "paid", "card": {"secret": 1}}"#, &[])]);
    let page = |condition| console.get(&format!("/topics/orders/messages?{}", query(&[("where", condition)]))).1;
    assert!(page("status = paid").contains("1 shown. ") && !page("status=open").contains("Hint"));
    assert!(page("staus=paid").contains("the most similar one is status"));
    assert!(page("key = k").contains("(key = k)"));
    assert!(!page("card.secrit=1").contains("secret"));
    assert!(console.get("/topics/ordres").1.contains("Did you mean orders?"));
}
