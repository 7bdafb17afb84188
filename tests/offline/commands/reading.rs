//! `consume`, `topic copy` and `redrive` are complete, or say what is missing.

use crate::support::broker::Broker;
use crate::support::console::{record, start, topic_with};
use crate::support::orders::in_confluent_format;
use crate::support::programs::shell::Shell;
use crate::support::programs::tasks::QUICK_GROUPS;
use crate::support::transactions::abort_commit_and_begin;
use crate::support::wait_until;

/// Shortens the wait for a transaction.
const IMPATIENT: &str = "-X request.timeout.ms=2000";

/// Writes a dead letter for a record of partition 0.
fn reject(shell: &Shell, record: &str, topic: &str, offset: i64) {
    let origin = format!("-H __dlq.errors.topic={topic} -H __dlq.errors.partition=0 -H __dlq.errors.offset={offset}");
    shell.output(&format!("echo {record} | klamm produce dlq -K: {origin}"));
}

#[test]
fn consume_fails_at_an_open_transaction_only_if_it_hides_records_of_others() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    abort_commit_and_begin(&mut broker.client(), &topic_with(&broker, "t", Vec::new()));
    let expect = |code| {
        for options in ["-e", "--last 5", "--latest-per-key"] {
            let read = shell.run(&format!("klamm consume t {options}"));
            assert_eq!((read.code, read.output.as_str()), (Some(code), "committed\n"), "{options}");
            assert!(read.errors.contains("an open transaction in t-0 at offset 4"), "{options}: {}", read.errors);
        }
    };
    expect(0);
    shell.output("echo later | klamm produce t");
    expect(1);
    assert_eq!(shell.output("klamm consume t -e -n 1 2>&1; klamm consume t --until 5"), "committed\ncommitted\n");
}

#[test]
fn a_condition_on_the_fields_of_a_value_with_a_schema_fails_without_a_registry() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let encoded = in_confluent_format(7, br#"{"total": 5}"#);
    topic_with(&broker, "t", vec![record("k", encoded, &[]), record("k", 1_799_447_865_000_i64.to_be_bytes(), &[])]);
    shell.fails("klamm consume t -e --where total=5", 1, "t-0 at offset 0: a record could not be decoded");
    assert_eq!(shell.output("klamm consume t -e --where total=5 --raw 2>/dev/null"), "");
    assert_eq!(shell.output("klamm consume t -e --where total=5 --from 1 2>/dev/null"), "");
    assert_eq!(shell.output("klamm consume t -e --where value~total -f '%o\\n' 2>/dev/null"), "0\n");
}

#[test]
fn a_copy_waits_for_an_open_transaction_and_fails_if_it_stays_open() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let producer = abort_commit_and_begin(&mut broker.client(), &topic_with(&broker, "t", Vec::new()));
    shell.output("echo later | klamm produce t");
    shell.fails(&format!("klamm topic copy t part {IMPATIENT}"), 1, "not copied: t-0 at offsets 4 to 5");
    assert_eq!(shell.output("klamm consume part -e"), "committed\n");

    let copy = shell.start("klamm topic copy t whole 2>&1; echo $?");
    assert!(copy.next_line().contains("waiting behind an open transaction in t-0 at offset 4"));
    shell.output("echo after the start | klamm produce t");
    assert_eq!(broker.client().call(&producer.end(true), 3).error_code, 0);
    assert_eq!([copy.next_line(), copy.next_line()], ["klamm: copied 3 records to whole", "0"]);
    assert_eq!(shell.output("klamm consume whole -e"), "committed\nopen\nlater\n");
}

#[test]
fn a_copy_is_compressed_like_its_original() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 1; seq -f 'the order %g' 2000 | klamm produce t -X compression.type=zstd");
    shell.output("klamm topic copy t same; klamm topic copy t other -X compression.type=gzip");
    let codec = |topic: &str| {
        let segment = std::fs::read(broker.data().join(format!("{topic}-0/00000000000000000000.log"))).unwrap();
        // The lowest bits of the first batch's attributes.
        segment[22] & 0b111
    };
    assert_eq!(["t", "same", "other"].map(codec), [4, 4, 1]);
}

#[test]
fn a_live_read_follows_new_partitions_and_ends_with_its_topic() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 1; echo first | klamm produce t");
    let reading = shell.start("klamm consume t 2>&1; echo $?");
    assert_eq!(reading.next_line(), "first");
    shell.output("klamm topic add-partitions t -p 2; echo second | klamm produce t -p 1");
    assert_eq!(reading.next_line(), "second");
    shell.output("klamm topic delete t -y");
    let ended = reading.next_line();
    assert!(ended.contains("the topic was deleted"), "{ended}");
    assert_eq!(reading.next_line(), "1");
}

#[test]
fn a_member_of_a_group_reads_a_new_partition_from_its_start() {
    let broker = Broker::start_ours(&[QUICK_GROUPS]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 1; echo first | klamm produce t");
    let reading = shell.start("klamm consume t -g g --from -1");
    assert_eq!(reading.next_line(), "first");
    shell.output("klamm topic add-partitions t -p 2; seq 2 | klamm produce t -p 1");
    assert_eq!([reading.next_line(), reading.next_line()], ["1", "2"]);
}

#[test]
fn a_read_of_the_latest_records_fails_if_compaction_takes_one_of_them() {
    let broker = Broker::start_ours(&["log.cleaner.backoff.ms=20"]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 1 cleanup.policy=compact segment.ms=50 min.cleanable.dirty.ratio=0");
    // The command blocks on its output long before it has fetched the last key again.
    shell.output("seq -f %g:$(printf %010000d 0) 2000 | klamm produce t -K:");
    let blocked = "{ read -r; echo begun; read -r <&3; cat >/dev/null; cat errors; }";
    let mut reading =
        shell.start(&format!("exec 3<&0; {{ klamm consume t --latest-per-key; echo $? >&2; }} 2>errors | {blocked}"));
    assert_eq!(reading.next_line(), "begun");
    wait_until("compaction has removed the first record of the last key", || {
        shell.output("echo 2000:new | klamm produce t -K:; klamm consume t --from 1999 -n 1") == "new\n"
    });
    reading.close_input();
    assert!(reading.next_line().contains("keys were updated during the read"));
    assert_eq!(reading.next_line(), "1");
}

#[test]
fn a_copy_that_is_continued_keeps_the_partitions_of_keys_that_were_placed_by_hand() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output(
        "klamm topic create t -p 3; for at in 0:eu 1:us 2:asia; do echo v | klamm produce t -p ${at%:*} -k ${at#*:}; done",
    );
    shell.output("klamm topic copy t copy --only 0; klamm topic copy t copy --only 1,2");
    assert_eq!(shell.output("klamm consume copy -e -f '%p %k\n' | sort"), "0 eu\n1 us\n2 asia\n");
}

#[test]
fn a_redrive_of_keys_is_refused_if_it_cannot_see_whether_its_target_is_compacted() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let broker = Broker::start_ours(&[authorizer, "allow.everyone.if.no.acl.found=true"]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create dlq -p 1; klamm topic create users -p 1 cleanup.policy=compact");
    shell.output(r"printf 'ada:old\nada:new\n' | klamm produce users -K:");
    reject(&shell, "ada:old", "users", 0);
    shell.output(
        "for operation in read write; do klamm acl create --user ANONYMOUS --operation $operation --topic users; done",
    );
    shell.fails("klamm redrive dlq -y", 2, "you lack DescribeConfigs");
    assert_eq!(shell.output("klamm consume users --latest-per-key"), "new\n");
}

#[test]
fn a_group_names_the_deleted_records_that_it_has_not_read() {
    let broker = Broker::start_ours(&[QUICK_GROUPS]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 1; seq 5 | klamm produce t; klamm consume t -g g -n 1");
    shell.output("klamm topic trim t --before 3 -y");
    let notice = "klamm: t-0 starts at offset 3; the group has not read the deleted records from 1 on";
    assert_eq!(shell.output("klamm consume t -g g -e 2>&1"), format!("{notice}\n4\n5\n"));
    assert_eq!(shell.output("klamm consume t -g g -e 2>&1"), "");
}

#[test]
fn the_last_matches_are_exact_with_unordered_and_with_equal_timestamps() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create equal mixed -p 3 retention.ms=-1");
    let write = |topic: &str, partition: usize, records: &[(&str, i64)]| {
        let lines: Vec<String> =
            records.iter().map(|(value, ts)| format!(r#"{{"value":"{value}","ts":{ts}}}"#)).collect();
        shell.write("lines", lines.join("\n"));
        shell.output(&format!("klamm produce {topic} -p {partition} -J < lines"));
    };
    for (partition, values) in [["a", "d", "g"], ["b", "e", "h"], ["c", "f", "i"]].into_iter().enumerate() {
        write("equal", partition, &values.map(|value| (value, 7)));
    }
    assert_eq!(shell.output("klamm consume equal --last 4 -f %s"), "fghi");
    write("mixed", 0, &[&[("x-newest", 900)][..], &[("other", 1); 50]].concat());
    write("mixed", 1, &[("x-older", 500)]);
    assert_eq!(shell.output("klamm consume mixed --last 1 --where value~x-"), "x-newest\n");
}

#[test]
fn a_redrive_sends_an_original_once_and_undoes_no_newer_value() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create dlq -p 1; klamm topic create users -p 1 cleanup.policy=compact");
    shell.output(r"printf 'ada:old\nbob:old\ncy:old\nada:new\nbob:\n' | klamm produce users -K: -Z");
    for (record, offset) in [("ada:old", 0), ("bob:old", 1), ("cy:old", 2), ("cy:old", 2)] {
        reject(&shell, record, "users", offset);
    }
    let targets = |question: &str| console.json(&format!("/topics/dlq/redrive{question}"))["targets"]["users"].clone();
    assert_eq!([targets(""), targets("?force=1")], [1, 3]);
    let sent = || shell.output("klamm consume users -o 5 -e -f '%k:%s '");
    shell.fails("klamm redrive dlq -y", 1, "dlq-0 at offset 1: its key has a newer value");
    assert_eq!(sent(), "cy:old ");
    shell.output("klamm redrive dlq --again --where key=cy -y; klamm redrive dlq --again --where key=ada --force -y");
    assert_eq!(sent(), "cy:old cy:old ada:old ");
}

#[test]
fn a_redrive_to_another_compacted_topic_compares_timestamps() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create dlq -p 1; klamm topic create users -p 1 cleanup.policy=compact");
    shell.output("echo bob:before | klamm produce users -K:");
    reject(&shell, "ada:failed", "gone", 0);
    reject(&shell, "bob:failed", "gone", 1);
    shell.output("echo ada:after | klamm produce users -K:");
    shell.fails("klamm redrive dlq --to users -y", 1, "dlq-0 at offset 0: its key has a newer value");
    assert_eq!(shell.output("klamm consume users --latest-per-key -f '%k:%s '"), "ada:after bob:failed ");
}

#[test]
fn a_redrive_fails_behind_an_open_transaction_among_its_dead_letters() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let producer = abort_commit_and_begin(&mut broker.client(), &topic_with(&broker, "dlq", Vec::new()));
    shell.output("klamm topic create retry -p 1");
    shell.fails(&format!("klamm redrive dlq --to retry -y {IMPATIENT}"), 1, "dlq-0 from offset 4 on are left");
    assert_eq!(shell.output("klamm consume retry -e"), "committed\n");
    assert_eq!(broker.client().call(&producer.end(true), 3).error_code, 0);
    wait_until("the marker is written", || shell.output("klamm consume dlq -e").contains("open"));
    assert_eq!(shell.output("klamm redrive dlq --to retry -y >&2; klamm consume retry -e"), "committed\nopen\n");
}
