//! Imports of files as people save them, and with invalid lines.

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;
use crate::support::registry::FakeRegistry;
use serde_json::{Value, json};

const ORDER: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}"#;

fn start() -> (Broker, Shell) {
    let broker = Broker::start_ours(&["num.partitions=1"]);
    let shell = Shell::new(broker.address());
    (broker, shell)
}

/// These fields of each line in the file `rejects`.
fn rejected(shell: &Shell, fields: &[&str]) -> Value {
    let pick = |line: &str| {
        let reject: Value = serde_json::from_str(line).unwrap();
        fields.iter().map(|field| reject[field].clone()).collect::<Value>()
    };
    shell.output("cat rejects").lines().map(pick).collect()
}

#[test]
fn an_import_with_rejects_writes_all_valid_lines_and_accounts_for_the_others() {
    let (_broker, shell) = start();
    shell.write("in", b"{\"value\":\"a\"}\n{\"valeu\":1}\n\n\xff\n{\"value\":\"b\"}\r\n{\"value\":");
    shell.fails("klamm produce t -J in --rejects rejects", 1, "wrote 2 records to t, and rejected 3: see rejects");
    assert_eq!(shell.output("klamm consume t -e -f %s"), "ab");
    assert_eq!(
        rejected(&shell, &["file", "line", "text", "text_base64"]),
        json!([["in", 2, "{\"valeu\":1}", null], ["in", 4, null, "/w=="], ["in", 6, "{\"value\":", null]])
    );
    assert!(rejected(&shell, &["reason"])[0][0].as_str().unwrap().contains("unknown field 'valeu'"));
    for line in ["klamm produce t -J rejects --rejects ./rejects", "klamm produce t -J --rejects rejects < rejects"] {
        shell.fails(line, 2, "would overwrite the input");
    }
    let said = shell.output("echo c | klamm produce t --rejects rejects 2>&1; cat rejects");
    assert_eq!(said, "klamm: wrote 1 record to t, and rejected none\n");
    shell.fails("echo d | klamm produce t -p 5 --rejects rejects", 2, "has no partition 5");
}

#[test]
fn records_that_the_broker_would_refuse_are_rejected_without_their_batch() {
    let (_broker, shell) = start();
    shell.output("klamm topic create t cleanup.policy=compact max.message.bytes=1000");
    let lines = [
        json!({"key": "k", "value": "a"}),
        json!({"value": "no key"}),
        json!({"key": "k", "value": "x".repeat(1000)}),
        json!({"key": "k", "value": "future", "ts": 9_000_000_000_000_i64}),
        json!({"key": "k", "value": "b"}),
    ];
    shell.write("in", lines.map(|line| line.to_string()).join("\n"));
    shell.fails("klamm produce t -J in --rejects rejects", 1, "wrote 2 records");
    assert_eq!(rejected(&shell, &["line"]), json!([[2], [3], [4]]));
    assert_eq!(shell.output("klamm consume t -e -f %s"), "ab");
    shell.fails("klamm produce t -J in --rejects rejects -z gzip", 1, "wrote 3 records");
}

#[test]
fn invalid_rows_of_a_table_are_rejected_with_their_text() {
    let (_broker, shell) = start();
    shell.write("in", "id;note\r\n1;a\r\n2\r\nx;\"b\r\nc\"\r\n4;\"Big\" tv\r\n5;\"d;\"\r\n6;\"open\r\n7;e\r\n");
    shell.fails("klamm produce t --csv --numbers id --rejects rejects < in", 1, "wrote 2 records to t, and rejected 4");
    assert_eq!(shell.output("klamm consume t -e -f %s"), r#"{"id":1,"note":"a"}{"id":5,"note":"d;"}"#);
    assert_eq!(
        rejected(&shell, &["row", "text"]),
        json!([[3, "2"], [4, "x;\"b\r\nc\""], [5, "4;\"Big\" tv"], [7, "6;\"open\r\n7;e"]])
    );
}

#[test]
fn a_json_array_gives_the_same_records_as_its_elements_in_lines() {
    let (_broker, shell) = start();
    // The file spans several blocks, and its strings have everything that could end an element.
    let records: Vec<Value> = (0..5000)
        .map(|at| json!({"key": format!("], \\\"{at}\\"), "value": {"list": [at, {"text": "a  b}"}]}}))
        .collect();
    shell.write("lines", records.iter().map(Value::to_string).collect::<Vec<_>>().join("\n"));
    shell.write("compact", json!(records).to_string());
    shell.write("pretty", format!("\u{feff}\n{:#}\n", json!(records)).replace('\n', "\r\n"));
    let [lines, compact, pretty] = ["lines", "compact", "pretty"]
        .map(|name| shell.output(&format!("klamm produce {name} -J < {name}; klamm consume {name} -e -f '%k %s\n'")));
    assert_eq!(lines.lines().count(), 5000);
    assert!(compact == lines && pretty == lines);
    shell.fails(r#"echo '[{"value":"a"},' | klamm produce cut -J"#, 2, "the array does not end");
    shell.write("bad", "[{\"value\": 1.10},\n {\"value\": 1 000},\n {\"value\": \"c\"}]");
    shell.fails("klamm produce bad -J bad", 2, "element 2 in line 2: could not send");
    shell.fails("klamm produce rest -J bad --rejects rejects", 1, "rejected 1");
    assert_eq!(shell.output("echo [] | klamm produce rest -J; klamm consume rest -e -f '%s '"), "1.10 c ");
}

#[test]
fn an_array_is_split_for_a_schema_unless_it_can_be_a_value() {
    let (_broker, shell) = start();
    let registry = FakeRegistry::start();
    registry.add(1, "objects", "JSON", r#"{"type": "object"}"#);
    registry.add(2, "lists", "JSON", r#"{"type": "array"}"#);
    shell.write("order.avsc", ORDER);
    shell.write("orders.avsc", format!(r#"{{"type": "array", "items": {ORDER}}}"#));
    shell.write("in.json", "[\n  {\"id\": 1},\n  {\"id\": 2}\n]\n");
    for (topic, options, count) in [
        ("a", "--schema-file order.avsc in.json".to_owned(), 2),
        ("b", "--schema-file order.avsc < in.json".to_owned(), 2),
        ("c", "--schema-file orders.avsc in.json".to_owned(), 1),
        ("d", format!("--registry {} --schema objects in.json", registry.url()), 2),
        ("e", format!("--registry {} --schema lists in.json", registry.url()), 1),
        ("f", "in.json".to_owned(), 1),
    ] {
        let offsets = shell.output(&format!("klamm produce {topic} {options}; klamm consume {topic} -e --raw -f %o"));
        assert_eq!(offsets.len(), count, "{options}");
    }
}

#[test]
fn a_table_with_a_title_gives_the_same_records_as_a_clean_one() {
    let (_broker, shell) = start();
    let tables = [
        "Orders\nid,name\n1,Ann\n2,Bo\n",
        "Orders,\r\n,\r\nid,name\r\n1,Ann\r\n2,Bo\r\n",
        "# Exported: 2026-01-05\r# Source: shop\rid,name\r1,Ann\r2,Bo\r",
        "\u{feff}Orders, March\nid;name\n1;Ann\n2;Bo",
        "sep=;\n\"Orders\nof \"\"March\"\"\"\n\n\"id\";\"name\"\n1;Ann\n2;Bo\n",
    ];
    for (at, table) in tables.iter().enumerate() {
        shell.write("in", table);
        assert!(shell.output(&format!("klamm produce t{at} --csv in 2>&1")).contains("skipped the title"), "{table}");
        let records = shell.output(&format!("klamm consume t{at} -e -f %s"));
        assert_eq!(records, r#"{"id":"1","name":"Ann"}{"id":"2","name":"Bo"}"#, "{table}");
    }
    shell.write("in", "Report,Orders,\nDate,2026-01-05,\n,,\na,b,c\nx,y,z\nshort\n");
    shell.fails("klamm produce details --csv in", 2, "row 6 has only 1 of 3");
    assert_eq!(shell.output("klamm consume details -e -f %s"), r#"{"a":"x","b":"y","c":"z"}"#);
    shell.write("in", "Colours\nold,new\nred,green\n");
    assert_eq!(shell.output("klamm produce named --csv --key-column old in; klamm consume named -e -f %k"), "red");
    for ambiguous in ["tags\nred,green\nblue,black\n", "name\n\nSmith, Jo\nDoe, Al\n", "total\n1,5\n2,5\n"] {
        shell.write("in", ambiguous);
        shell.fails("klamm produce t --csv in", 2, "column 2 has no name");
    }
    for title in ["Orders, March\n", "Orders, March", "Exported on Jan 9, 2027", "# exported by tool, v2"] {
        shell.write("in", format!("{title}\nid,name\n1,Ann\n"));
        shell.fails("klamm produce t --csv in", 2, "may be a title or the header");
    }
    shell.write("in", "first, last\nAnn,Lee\nBo,Li\n");
    assert_eq!(shell.output("klamm produce spaced --csv --key-column last in; klamm consume spaced -e -f %k"), "LeeLi");
    shell.write("in", "a,b,\n1,2,\n,,\nx,y,z\np,q,r\n");
    shell.fails("klamm produce two --csv in", 2, "row 4: column 3 has no name");
}

#[test]
fn lines_can_end_in_carriage_returns_but_binary_data_stays_whole() {
    let (_broker, shell) = start();
    for (topic, input, options, records, said) in [
        ("a", "a\rb\r", "", "a|b|", "end in carriage returns"),
        ("b", "{\"value\":\"a\"}\r{\"value\":\"b\"}", "-J", "a|b|", "end in carriage returns"),
        ("c", "a\rb\r", "-D '\\n'", "a\rb\r|", ""),
        ("d", "a\rb\n", "", "a\rb|", "line 1 has carriage returns"),
        ("e", "\x08\x01\rb", "", "\x08\x01\rb|", ""),
        ("f", "a\r\nb\r\n", "", "a|b|", ""),
        ("g", "\x1b[1ma\r\x0cb\r", "", "\x1b[1ma|\x0cb|", "end in carriage returns"),
    ] {
        shell.write("in", input);
        let errors = shell
            .output(&format!("klamm topic create {topic} >/dev/null 2>&1; klamm produce {topic} {options} <in 2>&1"));
        assert!(errors.contains(said) && errors.is_empty() == said.is_empty(), "{input:?}: {errors}");
        assert_eq!(shell.output(&format!("klamm consume {topic} -e -f '%s|'")), records);
    }
}
