//! Records that are not text from a Java client, and input that would give a useless result.

use crate::support::console::{each, record, start, topic_with};
use crate::support::programs::shell::Shell;
use crate::support::programs::terminal::Terminal;
use crate::support::wait_until;
use serde_json::json;

#[test]
fn a_copy_has_each_key_where_its_producer_writes_it() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    let places = |topic: &str| shell.output(&format!("klamm consume {topic} -e -f '%k %p\n' | sort"));
    for name in ["murmur2", "crc32", "fnv1a"] {
        shell.output(&format!("klamm topic create {name} {name}-c3 -p 3; klamm topic create {name}-5 {name}-c5 -p 5"));
        for (count, expected) in [(3, name.to_owned()), (5, format!("{name}-5"))] {
            shell.output(&format!("seq -f %g:v 20 | klamm produce {expected} -K: --partitioner {name}"));
            let said = shell.output(&format!("klamm topic copy {name} {name}-k{count} -p {count} 2>&1"));
            let page = console.copy(name, &format!("to={name}-c{count}&most=99"));
            for (text, copy) in [(said, "k"), (page, "c")] {
                assert_eq!(text.contains(&format!("partitioner {name}, which fits")), count == 5, "{text}");
                assert_eq!(places(&format!("{name}-{copy}{count}")), places(&expected));
            }
        }
    }
    shell.output("klamm topic create own -p 3; seq -f %g:v 20 | klamm produce own -K: -p 1");
    assert!(shell.output("klamm topic copy own wider -p 5 2>&1").contains("no known one fits"));
    shell.fails("klamm produce own --partitioner md5", 2, "crc32 (librdkafka)");
}

#[test]
fn numbers_and_uuids_are_readable() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    let id = uuid::Uuid::from_u128(0x123e_4567_e89b_42d3_a456_4266_1417_4000);
    let values: [&[u8]; 4] = [&48_i64.to_be_bytes(), &(-2.5_f64).to_be_bytes(), id.as_bytes(), b"12345678"];
    topic_with(&broker, "t", values.map(|value| record("\0\0\0\x07", value, &[("n", "\0\0\x01\0")])).into());
    let page = console.get("/topics/t/messages").1;
    let shown = shell.on_terminal("klamm consume t -e");
    for text in ["7 (int)", "48 (long)", "-2.5 (double)", &id.to_string(), "12345678"] {
        assert!(page.contains(text) && shown.contains(text), "{text}: {shown}");
    }
    assert!(page.contains("256 (int)"));
    assert_eq!(shell.output("klamm consume t -n 1 -f %s"), "\0\0\0\0\0\0\x000", "a pipe gets the bytes");
    let typed = shell.run("klamm consume t -e --as key=int,value=long,header.n=int --where value=48 -f '%k %s %h'");
    assert!(typed.errors.contains("offset 2: the value has 16 bytes"), "{}", typed.errors);
    assert_eq!(typed.expect_success("consume"), "7 48 n=256");
    shell.fails("klamm consume t --as value=float", 2, "int, long, double and uuid");
}

#[test]
fn only_the_latest_record_of_each_key_is_shown() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    assert_eq!(shell.output("klamm topic create t; klamm consume t --latest-per-key"), "");
    shell.output("printf 'a:1\nb:1\nc:1\nfree\na:2\nc:\n' | klamm produce t -K: -Z");
    for (options, query, expected) in
        [("", "", "1345"), ("--where value=1", "where=value=1", "1"), ("--until 4", "until=4", "0123")]
    {
        assert_eq!(shell.output(&format!("klamm consume t --latest-per-key -f %o {options}")), expected);
        let page = console.json(&format!("/topics/t/messages?keys=latest&from=oldest&{query}"));
        assert_eq!(each(&page["records"], "offset").to_string().replace(['[', ',', ']'], ""), expected);
    }
    let next = console.json("/topics/t/messages?keys=latest&limit=3")["next"].clone();
    assert_eq!(each(&console.json(&format!("/{}", next.as_str().unwrap()))["records"], "offset"), json!([1]));
    assert_eq!(console.get("/topics/t/messages?keys=latest&from=now").0, 400);
}

#[test]
fn a_useless_result_comes_with_a_warning() {
    let (broker, _) = start("");
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t; klamm topic create kept cleanup.policy=compact");
    shell.write("old", r#"{"key": "k", "value": {"value": 21}, "ts": 1500000000000}"#);
    shell.write("seconds", r#"{"key": "k", "value": "v", "ts": 1500000000}"#);
    shell.write("a.csv", "total,due\n46000,46380\n46001,46381\n");
    shell.write(
        "a.avsc",
        r#"{"type": "record", "name": "A", "fields": [{"name": "total", "type": "int"},
        {"name": "due", "type": {"type": "int", "logicalType": "date"}}]}"#,
    );
    for (line, expected) in [
        ("klamm produce t -J old old", "retention of"),
        ("klamm produce kept -J old", ""),
        ("klamm produce kept -J seconds", "in 1970"),
        ("klamm consume kept -e --where 'value > 20'", "write $.value"),
        ("klamm consume kept -e --where '$.value > 20'", ""),
        (r#"echo '{"key": "k", "payload": "a", "ts": -5}' | klamm produce kept -J"#, "before 1970"),
        ("echo a,b | klamm produce t --csv", "its only row"),
        ("klamm produce t a.csv", "add --csv"),
        ("klamm produce t --csv a.csv", ""),
        ("klamm produce t --csv --schema-file a.avsc a.csv", "46380 in column 'due'"),
        ("printf 'id,Order Date\n1,46380' | klamm produce t --csv", "spreadsheet"),
    ] {
        let said = shell.output(&format!("{line} 2>&1 >/dev/null"));
        assert!(said.contains(expected) && said.lines().count() == usize::from(!expected.is_empty()), "{line}: {said}");
    }
    shell.fails("klamm topic copy kept short cleanup.policy=delete", 2, "retention of");
    shell.output("klamm topic copy kept short cleanup.policy=delete --force");
}

#[test]
fn long_loads_and_searches_show_their_progress() {
    let (broker, _) = start("");
    let shell = Shell::new(broker.address());
    shell.output("seq 2000000 | klamm produce t");
    shell.output("klamm quota set --user ANONYMOUS producer_byte_rate=200000 consumer_byte_rate=200000");
    for line in ["seq 2000000 | klamm produce t", "klamm consume t -e --where value=x"] {
        let terminal = Terminal::open();
        let _running = shell.start(&format!("{line} 2>{}", terminal.path()));
        wait_until(line, || terminal.shows("records so far"));
    }
}
