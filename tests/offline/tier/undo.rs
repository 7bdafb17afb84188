//! `klamm restore --topic` and `--list`.

use std::fs;

use super::bucket::{Bucket, flip_bit, put};
use super::transactions::read_committed;
use super::{
    assert_log, claim, consume, create, create_offloaded, hours_ago, now_ms, offset, shell, wait_for_log_start,
    write_at,
};
use crate::support::broker::Broker;
use crate::support::cluster::Node;
use crate::support::files::directory::{LATEST, config, topic};
use crate::support::requests::{Topic, set};
use crate::support::tiered::{EARLIEST_LOCAL, SMALL_SEGMENTS, flush, write};
use crate::support::transactions::abort_commit_and_begin;
use crate::support::wait_until;

/// It backs up only at a flush.
fn start(node: Node) -> Broker {
    node.env("KLAMM_TIER_DELETE_DELAY", "1d").env("KLAMM_TIER_INTERVAL", "365d").start()
}

/// The last word of the options is the new topic.
fn undo(broker: &Broker, options: &str) -> Topic {
    shell(broker).output(&format!("klamm restore {options}"));
    topic(&mut broker.client(), options.rsplit(' ').next().unwrap())
}

fn setting(broker: &Broker, topic: &Topic, name: &str) -> String {
    config(&mut broker.client(), topic, name).0.unwrap()
}

#[test]
fn a_deleted_topic_returns_with_a_new_id_its_settings_and_the_offsets_of_idle_groups() {
    let bucket = Bucket::new();
    let broker = start(bucket.backup_node());
    let old = create(&broker, "orders", &[("max.message.bytes", "5000"), ("retention.ms", "86400000")]);
    write(&mut broker.client(), &old, 0, 0..6);
    let shell = shell(&broker);
    shell.output(
        "klamm topic trim orders --before 2 -y; for g in idle busy; do klamm group seek $g -t orders --to 4 -y; done",
    );
    shell.output("klamm group seek jobs --share -t orders --to 3 -y");
    flush(&broker);
    shell.fails("klamm restore --topic orders", 2, "never overwrites");
    shell.output("klamm topic delete orders -y; echo x | klamm produce other");
    flush(&broker);
    let member = shell.start("klamm consume other -g busy");
    assert_eq!(member.next_line(), "x");
    let listed = &shell.json("klamm restore --list")[0];
    assert!(listed["topic"] == "orders" && listed["deleted_at"].is_string() && listed["offsets"] == 4, "{listed}");

    let new = undo(&broker, "--topic orders");
    assert_ne!(new.id, old.id);
    write(&mut broker.client(), &new, 0, 6..7);
    assert_log(&broker, &new, 2..7);
    assert_eq!(["max.message.bytes", "retention.ms"].map(|name| setting(&broker, &new, name)), ["5000", "86400000"]);
    assert_eq!(consume(&broker, "idle", "orders"), [4, 5, 6]);
    assert!(shell.output("klamm group export jobs").contains("orders,0,3"));
    assert!(!shell.run("klamm group export busy").output.contains("orders"));
    flush(&broker);
    shell.fails("klamm restore --topic orders --as again", 2, "2 topics have had the name");
}

#[test]
fn records_return_after_a_mistyped_retention_even_if_that_has_passed_the_backup() {
    let bucket = Bucket::new();
    let broker = start(bucket.backup_node());
    let old = create(&broker, "orders", &[("retention.ms", "86400000")]);
    write_at(&broker, &old, 0..3, hours_ago(2));
    flush(&broker);
    let before = now_ms();
    write_at(&broker, &old, 3..4, hours_ago(2));
    flush(&broker);
    write_at(&broker, &old, 4..6, hours_ago(2));
    set(&mut broker.client(), &old, "retention.ms", Some("864000"));
    wait_for_log_start(&broker, &old, 6);
    write(&mut broker.client(), &old, 0, 6..7);
    flush(&broker);

    let then = undo(&broker, &format!("--topic orders --at {before} --as then"));
    assert_log(&broker, &then, 0..3);
    let output = shell(&broker).output("klamm restore --topic orders --as all");
    assert!(output.contains("2 offsets of orders-0 were deleted before their upload"), "{output}");
    let all = topic(&mut broker.client(), "all");
    assert_eq!(consume(&broker, "reader", "all"), [0, 1, 2, 3, 6]);
    assert_eq!([then, all].map(|topic| setting(&broker, &topic, "retention.ms")), ["86400000", "-1"]);
    shell(&broker).fails("klamm restore --topic orders --at 1d --as early", 2, "no backup of the topic from that time");
    assert_log(&bucket.start_restored(), &old, 6..7);
}

#[test]
fn only_committed_records_return_and_no_new_default_deletes_them() {
    let bucket = Bucket::new();
    let broker = start(bucket.backup_node());
    abort_commit_and_begin(&mut broker.client(), &create(&broker, "payments", &[]));
    flush(&broker);
    let before = now_ms();
    shell(&broker).output("klamm config set broker '' log.cleanup.policy=compact");
    let new = undo(&broker, &format!("--topic payments --at {before} --as new"));
    assert_eq!(setting(&broker, &new, "cleanup.policy"), "delete");
    assert_eq!((read_committed(&broker, &new, 0), offset(&broker, &new, LATEST)), (vec!["committed".into()], 5));
}

#[test]
fn an_unfinished_topic_refuses_producers_and_is_continued() {
    let bucket = Bucket::new();
    let broker = bucket.node().env("KLAMM_TIER_DELETE_DELAY", "1d").start();
    let old = create_offloaded(&broker, "events", 5);
    shell(&broker).output("klamm topic delete events -y");
    let intact = flip_bit(&bucket.part(&old, 3));
    shell(&broker).fails("klamm restore --topic events", 1, "cannot restore offsets 3 to 3");
    shell(&broker).fails("echo x | klamm produce events", 1, "max.message.bytes");
    put(&bucket.part(&old, 3), &intact);
    fs::remove_file(bucket.part(&old, 1)).unwrap();
    let unfinished = topic(&mut broker.client(), "events");
    wait_until("the bucket has the unfinished topic too", || bucket.manifest_path(&unfinished).exists());
    let new = undo(&broker, "--topic events");
    assert_log(&broker, &new, 0..5);
    assert_eq!(setting(&broker, &new, "remote.storage.enable"), "true");
}

#[test]
fn a_cluster_that_is_larger_than_a_disk_is_restored_in_pieces() {
    let bucket = Bucket::new();
    let broker = start(bucket.backup_node());
    let [large, later] = ["large", "later"].map(|name| create(&broker, name, &[SMALL_SEGMENTS]));
    [&large, &later].iter().for_each(|topic| write(&mut broker.client(), topic, 0, 0..3));
    shell(&broker).output("klamm group seek billing -t later --to 2 -y");
    flush(&broker);
    drop(broker);

    let broker = start(bucket.backup_node().in_directory(bucket.restore(&["--tiered", "--without", "later"]).0));
    assert_eq!(offset(&broker, &large, EARLIEST_LOCAL), 3);
    claim(&broker);
    flush(&broker);
    assert_log(&broker, &large, 0..3);
    assert_log(&broker, &undo(&broker, "--topic later"), 0..3);
    assert_eq!(consume(&broker, "billing", "later"), [2]);
}

#[test]
fn a_mistaken_compaction_is_undone() {
    let bucket = Bucket::new();
    let broker = start(bucket.backup_node().set(["log.cleaner.backoff.ms=20"]));
    let old = create(&broker, "keys", &[("segment.bytes", "1048576")]);
    let shell = shell(&broker);
    shell.output("seq -f 'k:%01000g' 3500 | klamm produce keys -K :");
    flush(&broker);
    let before = now_ms();
    shell.output("klamm topic trim keys --before 15 -y; klamm config set topic keys cleanup.policy=compact,delete");
    wait_until("the log is uploaded again", || {
        flush(&broker);
        bucket.manifest(&old)["replaced"].is_array()
    });
    undo(&broker, &format!("--topic keys --at {before} --as new"));
    assert_eq!(consume(&broker, "reader", "new"), Vec::from_iter(0..3500));
}

#[test]
fn a_topic_is_not_continued_after_a_transaction_that_it_has_skipped_was_committed() {
    let bucket = Bucket::new();
    let broker = start(bucket.backup_node());
    let old = create(&broker, "payments", &[SMALL_SEGMENTS]);
    let producer = abort_commit_and_begin(&mut broker.client(), &old);
    write(&mut broker.client(), &old, 0, 5..8);
    flush(&broker);
    let intact = flip_bit(&bucket.part(&old, 7));
    shell(&broker).fails("klamm restore --topic payments --as new", 1, "add --partial");
    put(&bucket.part(&old, 7), &intact);
    assert_eq!(broker.client().call(&producer.end(true), 3).error_code, 0);
    flush(&broker);
    shell(&broker).fails("klamm restore --topic payments --as new", 2, "klamm topic delete new");
}

#[test]
fn a_transaction_below_the_log_start_returns_or_is_refused_if_its_end_is_unknown() {
    for is_marker_uploaded in [true, false] {
        let bucket = Bucket::new();
        let mut broker = start(bucket.backup_node());
        let old = create(&broker, "payments", &[]);
        broker.stop();
        fs::write(broker.data().join("cleaner-offset-checkpoint"), "0\n1\npayments 0 0\n").unwrap();
        broker.restart();
        let producer = abort_commit_and_begin(&mut broker.client(), &old);
        flush(&broker);
        assert_eq!(broker.client().call(&producer.end(true), 3).error_code, 0);
        wait_until("the marker is written", || offset(&broker, &old, LATEST) == 6);
        if is_marker_uploaded {
            flush(&broker);
        }
        // Tiering uploads a log again if it was once compacted.
        shell(&broker).output("klamm topic trim payments --before 5 -y");
        set(&mut broker.client(), &old, "remote.storage.enable", Some("true"));
        flush(&broker);
        if is_marker_uploaded {
            assert_eq!(read_committed(&broker, &undo(&broker, "--topic payments --as new"), 0), ["committed", "open"]);
        } else {
            shell(&broker).fails("klamm restore --topic payments --as new", 1, "a transaction below offset 5");
        }
    }
}
