//! Delays and dead letters on the command line.

use crate::support::batch::{Batch, GZIP, Record};
use crate::support::broker::Broker;
use crate::support::console::{record, start};
use crate::support::programs::shell::Shell;
use crate::support::programs::terminal::Terminal;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_at};
use crate::support::transactions::abort_commit_and_begin;
use crate::support::wait_until;
use serde_json::json;

#[test]
fn delivery_times_go_into_a_header() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create a retention.ms=1d; echo 1 | klamm produce a --deliver-at 2001-09-09T01:46:40 --deliver-header due -H due=x");
    assert_eq!(shell.output("klamm consume a -e -f %h"), "due=1000000000000");
    shell.fails("echo 2 | klamm produce a --deliver-at +2d", 2, "keeps records for 1d");
    assert_eq!(shell.output("echo 3 | klamm produce a --deliver-at +2d --force; klamm consume a -e -f %s"), "13");
    shell.fails("klamm produce a --deliver-at +5M", 2, "M is ambiguous");
    for wrong in ["+600", "1800000000", "soon"] {
        shell.fails(&format!("klamm produce a --deliver-at {wrong}"), 2, "a delay such as +10min");
    }
}

#[test]
fn each_dead_letter_is_sent_once_whatever_the_conditions() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let letter = |value: &str, topic: &str, offset: u32| {
        let origin =
            format!("-H __dlq.errors.topic={topic} -H __dlq.errors.partition=2 -H __dlq.errors.offset={offset}");
        shell.output(&format!("echo {value} | klamm produce dlq -Z {origin}"));
    };
    shell.output("klamm topic create orders retry -p 3; klamm topic create dlq");
    ["a1", "b1", "a2", "c1"].into_iter().for_each(|value| letter(value, "orders", 0));
    let sent = || shell.output("klamm consume orders -p 2 -e -f '%s '");
    assert_eq!(shell.json("klamm redrive dlq --where 'value~^a' --dry-run"), json!([{"to": "orders", "records": 2}]));
    shell.fails("klamm redrive dlq", 2, "--yes");
    for _ in 0..2 {
        shell.output("klamm redrive dlq --where 'value~^a' -y");
        assert_eq!(sent(), "a1 a2 ");
    }
    letter("a3", "orders", 0);
    shell.output("klamm redrive dlq --where 'value~^[ab]' -y; klamm redrive dlq -y; klamm redrive dlq -y");
    assert_eq!(sent(), "a1 a2 b1 a3 c1 ");
    shell.output("klamm redrive dlq --again --where value=b1 --to retry -y");
    let failed_at = shell.output("klamm consume dlq -e --where value=b1 -f %T");
    assert_eq!(
        shell.output("klamm consume retry -e -f '%s %h'"),
        format!("b1 __dlq.redrive.count=1,__dlq.redrive.timestamp={failed_at}")
    );
    assert!(shell.output("klamm consume retry -e -f %T") > failed_at, "retention counts from the redrive");

    letter("d1", "deleted", 0);
    letter("d2", "orders", 0);
    shell.fails("klamm redrive dlq -y", 1, "topic deleted: UNKNOWN_TOPIC_OR_PARTITION");
    shell.output("klamm redrive dlq --where header.__dlq.errors.topic=deleted --to retry -y");
    letter("", "orders", 99);
    shell.fails("klamm redrive dlq -y", 1, "dlq-0 at offset 7: it has no content, and its record no longer exists");
    assert_eq!(sent(), "a1 a2 b1 a3 c1 d2 ");
    shell.fails("klamm redrive dlq --to dlq", 2, "their own topic");
}

#[test]
fn dead_letters_of_a_deleted_topic_wait_for_it_and_block_no_others() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    let letter = |value: &str, topic: &str| {
        let origin = format!("-H __dlq.errors.topic={topic} -H __dlq.errors.partition=0 -H __dlq.errors.offset=0");
        shell.output(&format!("echo {value} | klamm produce dlq.t -Z {origin}"));
    };
    let values = |topic: &str| shell.output(&format!("klamm consume {topic} -e -f '%s '"));
    shell.output("klamm topic create kept short dlq.t -p 1; echo s | klamm produce short");
    for (value, topic) in [("a1", "a"), ("k1", "kept"), ("", "short")] {
        letter(value, topic);
    }
    shell.fails("klamm redrive dlq.t -y", 1, "leaving 1 dead letter for a later run");
    assert_eq!([values("kept"), values("short")], ["k1 ", "s s "]);

    // The origin of a dead letter that was sent is not needed again.
    shell.output("klamm topic trim short --before end -y");
    letter("b1", "b");
    letter("k2", "kept");
    let preview = console.json("/topics/dlq.t/redrive");
    console.change("/topics/dlq.t/redrive", "until=5");
    assert_eq!((&preview["targets"], &preview["skipped"]), (&json!({"kept": 1}), &json!(2)));
    shell.fails("klamm redrive dlq.t -y", 1, "nothing can be sent now");
    shell.output("klamm topic create a b -p 1; klamm redrive dlq.t -y; klamm redrive dlq.t -y");
    assert_eq!([values("kept"), values("a"), values("b")], ["k1 k2 ", "a1 ", "b1 "]);
    assert_eq!(shell.output("klamm group export klamm-redrive"), "dlq.t,0,5\n");
}

#[test]
fn a_condition_on_headers_excludes_a_dead_letter_whose_origin_is_gone() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create jobs dlq -p 1; seq 2 | klamm produce jobs; klamm topic trim jobs --before 1 -y");
    for offset in [0, 1] {
        let origin = format!("-H __dlq.errors.topic=jobs -H __dlq.errors.partition=0 -H __dlq.errors.offset={offset}");
        shell.output(&format!("echo | klamm produce dlq -Z {origin}"));
    }
    for condition in ["value=2", "header.__dlq.errors.offset=0", "'(header.__dlq.errors.offset=1 or value=1)'"] {
        shell.fails(&format!("klamm redrive dlq --where {condition} --dry-run"), 1, "its record no longer exists");
    }
    shell.output("klamm redrive dlq --where value=2 --where header.__dlq.errors.offset=1 -y");
    assert_eq!(shell.output("klamm consume jobs -e -f '%s '"), "2 2 ");
}

#[test]
fn a_redrive_does_not_request_metadata_for_each_partition() {
    const PARTITIONS: u64 = 40;
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    let mut client = Client::connect(broker.address());
    let origin = Topic::create(&mut client, PARTITIONS as i32, &[]);
    let letters = Topic::create(&mut client, PARTITIONS as i32, &[]);
    let pointers = Topic::create(&mut client, PARTITIONS as i32, &[]);
    for index in 0..PARTITIONS as i32 {
        produce_at(&mut client, &origin, index, Batch::of(&["v"]).build(), 0);
        let partition = index.to_string();
        let headers = [
            ("__dlq.errors.topic", origin.name.as_str()),
            ("__dlq.errors.partition", partition.as_str()),
            ("__dlq.errors.offset", "0"),
        ];
        let whole = record("k", "v", &headers);
        let records = vec![Record { key: None, value: None, ..whole.clone() }];
        produce_at(&mut client, &pointers, index, Batch { records, ..Batch::of(&[""]) }.build(), 0);
        let records = vec![whole];
        produce_at(&mut client, &letters, index, Batch { records, ..Batch::of(&[""]) }.build(), 0);
    }
    let requests = || -> u64 {
        let (_, metrics) = console.get("/metrics");
        let prefix = r#"kafka_network_requestmetrics_requests_total{request="Metadata","#;
        let lines = metrics.lines().filter(|line| line.starts_with(prefix));
        lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
    };
    let (origin, letters) = (origin.name.as_str(), letters.name.as_str());
    let pointers = pointers.name.as_str();
    for arguments in [letters.to_owned(), pointers.to_owned(), format!("{origin} --to {letters}")] {
        let before = requests();
        assert_eq!(shell.json(&format!("klamm redrive {arguments} --dry-run"))[0]["records"], PARTITIONS);
        let count = requests() - before;
        assert!((1..PARTITIONS).contains(&count), "{arguments}: {count}");
    }

    shell.output(&format!("klamm topic trim {origin} --before end -y"));
    let before = requests();
    shell.fails(&format!("klamm redrive {pointers} --dry-run"), 1, "40 dead letters cannot be sent");
    let count = requests() - before;
    assert!((1..PARTITIONS).contains(&count), "{count}");
}

#[test]
fn a_dead_letter_with_an_invalid_topic_name_blocks_no_others() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create jobs dlq -p 1");
    for topic in ["x".repeat(40_000), "jobs".to_owned()] {
        let origin = format!("-H __dlq.errors.topic={topic} -H __dlq.errors.partition=0 -H __dlq.errors.offset=0");
        shell.output(&format!("echo v | klamm produce dlq {origin}"));
    }
    shell.fails("klamm redrive dlq -y", 1, "dlq-0 at offset 0: it has no headers that name its origin");
    assert_eq!(shell.output("klamm consume jobs -e"), "v\n");
}

#[test]
fn a_redrive_and_a_copy_fit_records_to_the_limit_of_their_target() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create jobs -p 1 max.message.bytes=2000");
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let noise: String = (0..1000_u32).map(|n| format!("{:08x}", n.wrapping_mul(0x9e37_79b9))).collect();
    let mut values = vec!["small".repeat(100); 9];
    values.extend(["large".repeat(1000), noise, "last".into()]);
    let records = values.iter().map(|value| record("k", value, &[])).collect();
    produce_at(&mut client, &topic, 0, Batch { records, ..Batch::of(&[""]) }.with_attributes(GZIP).build(), 0);
    let name = &*topic.name;
    shell.fails(&format!("klamm redrive {name} --to jobs -y"), 1, "at offset 10: it exceeds max.message.bytes");
    values.remove(10);
    assert_eq!(shell.output("klamm consume jobs -e").lines().collect::<Vec<_>>(), values);
    shell.output("klamm topic copy jobs copy");
    assert_eq!(shell.output("klamm consume copy -e").lines().collect::<Vec<_>>(), values);
}

#[test]
fn a_redrive_reports_a_dead_letter_on_which_a_path_takes_too_much_work() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let deep = format!("{}1{}", "[".repeat(100), "]".repeat(100));
    shell.output(&format!("klamm topic create dlq jobs -p 1; echo '{deep}' | klamm produce dlq"));
    let redrive = format!("klamm redrive dlq --to jobs --where '${}' -y", "..*".repeat(40));
    shell.fails(&redrive, 1, "dlq-0 at offset 0: a JSONPath takes too much work");
    shell.output("klamm redrive dlq --to jobs -y");
    assert_eq!(shell.output("klamm consume jobs -e").trim(), deep);
}

#[test]
fn a_redrive_skips_aborted_records_and_waits_for_open_transactions() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let producer = abort_commit_and_begin(&mut client, &topic);
    let name = &*topic.name;
    shell.output(&format!("klamm topic create dlq retry -p 1; echo plain | klamm produce {name}"));
    // "other" failed in an earlier topic of this name. An empty value is a dead letter without content.
    for (value, offset) in [("aborted", 0), ("", 0), ("other", 0), ("", 2), ("plain", 5), ("open", 4), ("committed", 2)]
    {
        let origin =
            format!("-H __dlq.errors.topic={name} -H __dlq.errors.partition=0 -H __dlq.errors.offset={offset}");
        shell.output(&format!("echo {value} | klamm produce dlq -Z {origin}"));
    }
    let sent = || shell.output("klamm consume retry -e -f '%s '");
    shell.fails("klamm redrive dlq --to retry -y", 1, "dlq-0 at offset 1: the transaction of its record was aborted");
    shell.fails("klamm redrive dlq --to retry -y", 1, "dlq-0 from offset 5 on are left for a later run");
    assert_eq!(sent(), "other committed plain ");
    assert_eq!(client.call(&producer.end(true), 3).error_code, 0);
    wait_until("the marker is written", || shell.output(&format!("klamm consume {name} -e")).contains("open"));
    shell.output("klamm redrive dlq --to retry -y");
    shell.output("klamm redrive dlq --to retry --again --where value=aborted -X isolation.level=read_uncommitted -y");
    assert_eq!(sent(), "other committed plain open committed aborted ");
}

#[test]
fn a_redrive_warns_once_of_a_topic_whose_transactions_it_may_not_check() {
    let broker = Broker::start_ours(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create open hidden writable dlq retry -p 1; echo v | klamm produce writable -p 0");
    for (topic, offset) in [("open", 0), ("hidden", 0), ("writable", 0), ("deleted", 0), ("hidden", 1)] {
        let origin =
            format!("-H __dlq.errors.topic={topic} -H __dlq.errors.partition=0 -H __dlq.errors.offset={offset}");
        shell.output(&format!("echo v | klamm produce dlq {origin}"));
    }
    shell.output("klamm acl create --user other --topic hidden --operation all");
    shell.output("klamm acl create --user ANONYMOUS --topic writable --operation write");
    wait_until("the ACLs apply", || !shell.run("klamm consume writable -e").succeeded);
    let shown = shell.output("klamm redrive dlq --to retry -y 2>&1");
    let warnings = shown.lines().filter_map(|line| line.split_once("without Read on topic ")?.1.split(':').next());
    assert_eq!(warnings.collect::<Vec<_>>(), ["hidden", "writable"], "{shown}");
    assert_eq!(shell.output("klamm consume retry -e -f %s"), "vvvvv");
}

#[test]
fn a_redrive_skips_an_aborted_record_between_damaged_batches() {
    let mut broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let name = &*topic.name;
    shell.output(&format!("klamm topic create dlq retry -p 1; echo plain | klamm produce {name}"));
    abort_commit_and_begin(&mut client, &topic);
    for (value, offset) in [("plain", 0), ("aborted", 1)] {
        let origin =
            format!("-H __dlq.errors.topic={name} -H __dlq.errors.partition=0 -H __dlq.errors.offset={offset}");
        shell.output(&format!("echo {value} | klamm produce dlq {origin}"));
    }
    broker.stop();
    let segment = broker.data().join(format!("{name}-0/00000000000000000000.log"));
    let mut bytes = std::fs::read(&segment).unwrap();
    for value in ["plain", "committed"] {
        let at = memchr::memmem::find(&bytes, value.as_bytes()).unwrap();
        bytes[at] = b'#';
    }
    std::fs::write(&segment, bytes).unwrap();
    broker.start_again_in_place();

    shell.fails("klamm redrive dlq --to retry -y", 1, "dlq-0 at offset 1: the transaction of its record was aborted");
    assert_eq!(shell.output("klamm consume retry -e"), "plain\n");
}

#[test]
fn a_redrive_finds_the_outcome_of_a_transaction_in_a_damaged_batch() {
    let mut broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let name = &*topic.name;
    abort_commit_and_begin(&mut client, &topic);
    shell.output("klamm topic create dlq retry -p 1");
    let records = [("aborted", 0), ("committed", 2)];
    for (value, offset) in records {
        let origin =
            format!("-H __dlq.errors.topic={name} -H __dlq.errors.partition=0 -H __dlq.errors.offset={offset}");
        shell.output(&format!("echo {value} | klamm produce dlq {origin}"));
    }
    broker.stop();
    let segment = broker.data().join(format!("{name}-0/00000000000000000000.log"));
    let mut bytes = std::fs::read(&segment).unwrap();
    for (value, _) in records {
        let at = memchr::memmem::find(&bytes, value.as_bytes()).unwrap();
        bytes[at] = b'#';
    }
    std::fs::write(&segment, bytes).unwrap();
    broker.start_again_in_place();

    shell.fails("klamm redrive dlq --to retry -y", 1, "dlq-0 at offset 0: the transaction of its record was aborted");
    assert_eq!(shell.output("klamm consume retry -e"), "committed\n");
}

#[test]
fn a_redrive_skips_an_aborted_record_whose_origin_is_gone_after_the_preview() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    abort_commit_and_begin(&mut client, &topic);
    let name = &*topic.name;
    shell.output("klamm topic create dlq retry -p 1");
    for (value, offset) in [("aborted", 0), ("committed", 2)] {
        let origin =
            format!("-H __dlq.errors.topic={name} -H __dlq.errors.partition=0 -H __dlq.errors.offset={offset}");
        shell.output(&format!("echo {value} | klamm produce dlq {origin}"));
    }
    let mut terminal = Terminal::open();
    let redrive = shell.start(&format!("klamm redrive dlq --to retry < {} 2>&1; echo ended", terminal.path()));
    while !redrive.next_line().starts_with("This sends 1 dead letter") {}
    shell.output(&format!("klamm topic delete {name} -y"));
    terminal.type_line("y");
    while !redrive.next_line().ends_with("ended") {}
    assert_eq!(shell.output("klamm consume retry -e -f '%s '"), "committed ");
}

#[test]
fn a_topic_that_is_created_again_during_the_question_is_left_alone() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let create = "klamm topic create jobs -p 1; seq 3 | klamm produce jobs";
    shell.output(create);
    for command in ["topic trim jobs --before 2", "group seek workers --topic jobs --to end", "topic delete jobs"] {
        let mut terminal = Terminal::open();
        let running = shell.start(&format!("klamm {command} <{} 2>&1", terminal.path()));
        let last_line = if command.contains("delete") { "  jobs: " } else { "This " };
        while !running.next_line().starts_with(last_line) {}
        shell.output(&format!("klamm topic delete jobs -y; {create}"));
        terminal.type_line("y");
        let refusal = running.next_line();
        assert!(refusal.contains("jobs was deleted and created again"), "{refusal}");
    }
    assert_eq!(shell.output("klamm consume jobs -e -f '%s '"), "1 2 3 ");
}

#[test]
fn a_topic_that_is_created_again_during_the_question_gets_no_progress() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create dlq retry -p 1; seq 3 | klamm produce dlq; klamm topic trim dlq --before 2 -y");
    let mut terminal = Terminal::open();
    let redrive = shell.start(&format!("klamm redrive dlq --to retry <{} 2>&1", terminal.path()));
    while !redrive.next_line().starts_with("This sends") {}
    shell.output("klamm topic delete dlq -y; klamm topic create dlq -p 1; seq 4 6 | klamm produce dlq");
    terminal.type_line("y");
    let refusal = redrive.next_line();
    assert!(refusal.contains("dlq was deleted and created again"), "{refusal}");
    shell.output("klamm redrive dlq --to retry -y");
    assert_eq!(shell.output("klamm consume retry -e -f '%s '"), "4 5 6 ");
}

#[test]
fn produce_keeps_its_batches_within_the_limit_of_the_topic() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let lines: String = (0..100).map(|number| format!("{number:0100}\n")).collect();
    shell.write("lines", &lines);
    shell.output("klamm topic create small -p 1 max.message.bytes=1000; klamm produce small < lines");
    assert_eq!(shell.output("klamm consume small -e").trim(), lines.trim());
    shell.fails("klamm produce small lines", 1, "MESSAGE_TOO_LARGE");
}
