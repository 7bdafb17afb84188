//! The place of a key, and the objections to a write, for `klamm produce` and the console's form.

use crate::support::broker::Broker;
use crate::support::console::{Console, query, start};
use crate::support::programs::shell::Shell;
use crate::support::registry::FakeRegistry;
use serde_json::json;

const ORDER: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}"#;

/// Posts the form, and checks that it asks for this checkbox with this text.
fn assert_asks(console: &Console, topic: &str, fields: &str, checkbox: &str, text: &str) {
    let body = format!("form=send&{fields}&token={}", console.token());
    let (status, page) = console.send("POST", &format!("/topics/{topic}/send"), "text/html", &body);
    assert!(status == 400 && page.contains(text) && page.contains(&format!("name=\"{checkbox}\"")), "{page}");
}

#[test]
fn tombstones_reach_the_keys_of_each_partitioner() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    for name in ["murmur2", "crc32", "fnv1a"] {
        shell.output(&format!("klamm topic create {name} -p 6 cleanup.policy=compact"));
        shell.output(&format!("seq -f k%g:v 20 | klamm produce {name} -K: --partitioner {name}"));
        let said = shell.output(&format!("seq -f k%g: 16 | klamm produce {name} -K: -Z 2>&1"));
        assert_eq!(said.contains(&format!("partitioner {name}, which fits")), name != "murmur2", "{said}");
        (17..=20).for_each(|key| console.change(&format!("/topics/{name}/send"), &format!("key=k{key}&no_value=1")));
        assert_eq!(shell.output(&format!("klamm consume {name} -e -f '%k %p\n' | sort -u | wc -l")).trim(), "20");
    }
}

#[test]
fn after_added_partitions_a_tombstone_needs_a_choice() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 3 cleanup.policy=compact; seq -f k%g:v 40 | klamm produce t -K:");
    shell.output("klamm topic add-partitions t -p 7");
    shell.fails("echo k1: | klamm produce t -K: -Z", 2, "may miss the partition of its key");
    assert_asks(&console, "t", "key=k1&no_value=1", "force", "may miss the partition of its key");
    assert_asks(&console, "t", "key=k1&value=v", "force", "no known partitioner fits");
    assert_eq!(shell.output("klamm consume t -e | wc -l").trim(), "40");
    assert!(
        shell
            .output("echo k1:v | klamm produce t -K: 2>&1")
            .contains("warning: keys are placed by the partitioner murmur2")
    );
    for choice in ["-p 1", "--partitioner crc32", "--force"] {
        shell.output(&format!("echo k1: | klamm produce t -K: -Z {choice}"));
    }
    console.change("/topics/t/send", "key=k1&no_value=1&partition=1");
    console.change("/topics/t/send", "key=k1&no_value=1&force=1");
    assert_eq!(shell.output("klamm consume t -e -f '%o\n' | wc -l").trim(), "46");
}

#[test]
fn keys_follow_the_closest_partitioner_if_none_fits() {
    let (broker, _) = start("");
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 6; seq -f k%g:v 100 | klamm produce t -K: --partitioner crc32");
    shell.output("seq -f other%g:v 25 | klamm produce t -K: --partitioner murmur2");
    assert!(shell.output("seq -f k%g:v 100 | klamm produce t -K: 2>&1").contains("crc32, which is the closest"));
    assert_eq!(shell.output("klamm consume t -e -f '%k %p\n' | sort -u | wc -l").trim(), "125");
}

#[test]
fn a_tombstone_is_refused_if_another_writer_has_put_its_key_elsewhere() {
    let (broker, _) = start("");
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 6 cleanup.policy=compact; seq -f k%g:v 100 | klamm produce t -K:");
    let home: i32 = shell.output("klamm consume t -e --where key=k1 -f %p").parse().unwrap();
    let other = (home + 1) % 6;
    shell.output(&format!("echo v | klamm produce t -k k1 -p {other}"));
    shell.fails("echo k1: | klamm produce t -K: -Z", 2, &format!("that key is in partition {other}"));
    shell.output("echo k2: | klamm produce t -K: -Z");
}

#[test]
fn an_edited_record_keeps_its_partition_unless_its_key_changes() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 6; seq -f k%g:v 40 | klamm produce t -K: --partitioner crc32");
    let partition_of = |key: &str| shell.output(&format!("klamm consume t -e --where key={key} -f '%p\n' | sort -u"));
    let home: i32 = partition_of("k1").trim().parse().unwrap();
    let other = (home + 1) % 6;
    shell.output(&format!("echo odd | klamm produce t -k k1 -p {other}"));
    let offset = shell.output("klamm consume t -e --where value=odd -f %o");
    let edit = |key: &str| {
        let form = console.form(&format!("/topics/t/send?partition={other}&offset={offset}"), "send");
        console.submit(&form, &format!("key={key}&value=new")).1
    };
    assert!(edit("k1").contains(&format!("topics/t/{other}/")));
    for key in ["k2", "k3", "k4"] {
        edit(key);
        assert_eq!(partition_of(key).lines().count(), 1, "{key}");
    }
    assert_eq!(shell.output("klamm consume t -e --where value=new -f %s"), "new".repeat(4));
}

#[test]
fn a_failing_registry_stops_no_plain_record_of_a_command_and_the_form_asks() {
    let registry = FakeRegistry::start();
    registry.respond("/subjects/t-value/versions/latest", 500, &json!({"error_code": 50001, "message": "broken"}));
    let (broker, console) = start(&format!("schema_registry = {:?}", registry.url()));
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 1");
    let said = shell.output(&format!("seq 2 | KLAMM_SCHEMA_REGISTRY={} klamm produce t -k k 2>&1", registry.url()));
    assert!(said.contains("warning: could not check whether") && said.lines().count() == 1, "{said}");
    assert_asks(&console, "t", "value=3", "plain", "could not check whether");
    console.change("/topics/t/send", "value=4&plain=1");
    console.change("/topics/t/send", "key=k&no_value=1");
    assert_eq!(shell.output("klamm consume t -e -Z -f '%s '"), "1 2 4 NULL ");
}

#[test]
fn only_avro_and_protobuf_subjects_stop_a_command() {
    let registry = FakeRegistry::start();
    registry.add(1, "a-value", "AVRO", ORDER);
    registry.add(2, "p-key", "PROTOBUF", r#"syntax = "proto3"; message M {}"#);
    registry.add(3, "j-value", "JSON", "{}");
    let (broker, _) = start("");
    let shell = Shell::new(broker.address());
    let line = |words: &str| format!("echo {{}} | KLAMM_SCHEMA_REGISTRY={} klamm produce {words}", registry.url());
    shell.fails(&line("a"), 2, "expect Avro and fail at a value without a schema");
    shell.fails(&line("p -k k"), 2, "--key-schema");
    shell.output(&line("p"));
    assert!(shell.output(&line("j 2>&1")).contains("warning: the topic has the subject j-value"));
    assert_eq!(shell.output("klamm consume a p j -e -f %t | fold -w1 | sort | tr -d '\n'"), "jp");
}

#[test]
fn the_form_encodes_keys() {
    let registry = FakeRegistry::start();
    registry.add(1, "t-key", "AVRO", r#""string""#);
    let (broker, console) = start(&format!("schema_registry = {:?}", registry.url()));
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 1");
    assert!(console.get("/topics/t/send").1.contains(r#"name="key_schema" value="t-key""#));
    assert_asks(&console, "t", "key=ab&value=v", "plain", "Enter a schema for the key");
    console.change("/topics/t/send", "key=ab&key_schema=t-key&value=v");
    let draft = console.json("/topics/t/send?partition=0&offset=0");
    assert_eq!((&draft["key"], &draft["key_schema"]), (&json!("\"ab\""), &json!(1)));
    console.change("/topics/t/send", &query(&[("key", "\"ab\""), ("key_schema", "1"), ("no_value", "1")]));
    assert_eq!(shell.output("klamm consume t -e --raw -f %k"), "\0\0\0\0\x01\x04ab".repeat(2));
}

#[test]
fn the_topic_of_the_registry_is_written_only_by_force() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    shell.fails("echo a | klamm produce _schemas -k k", 2, "holds the schema registry's data");
    assert!(!shell.output("klamm topic list").contains("_schemas"));
    shell.output("echo b | klamm produce _schemas -k k --force");
    assert_asks(&console, "_schemas", "key=k&value=c", "force", "holds the schema registry");
    console.change("/topics/_schemas/send", "key=k&value=d&force=1");
    assert_eq!(shell.output("klamm consume _schemas -e -f %s"), "bd");
}

#[test]
fn a_user_who_may_only_write_is_told_that_murmur2_is_assumed() {
    let broker = Broker::start_ours(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 3 cleanup.policy=compact; seq -f k%g:v 9 | klamm produce t -K:");
    shell.output("klamm acl create --user ANONYMOUS --operation write --topic t");
    let said = shell.output("echo k1: | klamm produce t -K: -Z 2>&1");
    assert!(said.contains("murmur2, which is assumed, because you may not read"), "{said}");
}
