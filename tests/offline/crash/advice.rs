//! A single broker loses its metadata or has damaged records, and the operator runs the commands that it prints.

use std::fs;
use std::os::unix::fs::FileExt;

use kafka_protocol::ResponseError;
use klamm::internal::record::BatchView;

use crate::support::broker::{Broker, DATA, command};
use crate::support::programs::advice::{follow, follow_last_line, wait_for_finding};
use crate::support::programs::shell::Shell;
use crate::support::requests::Topic;
use crate::support::transactions::abort_commit_and_begin;

const METADATA: &str = "__cluster_metadata-0";
const READ: &str = "klamm consume orders -e";

fn with_orders() -> (Broker, Shell) {
    let broker = Broker::start_with(&["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create orders -p 1 -c retention.ms=-1; for value in one two three; do echo $value | klamm produce orders; done");
    shell.output("klamm consume orders --group billing -n 2");
    (broker, shell)
}

fn overwrite(broker: &Broker, partition: &str, text: &str) {
    let path = broker.data().join(partition).join(format!("{:020}.log", 0));
    let at = memchr::memmem::find(&fs::read(&path).unwrap(), text.as_bytes()).unwrap();
    fs::File::options().write(true).open(path).unwrap().write_all_at(b"?", at as u64).unwrap();
}

#[test]
fn rebuilt_metadata_keeps_records_and_offsets_and_leaves_a_secured_broker_closed() {
    let (mut broker, _) = with_orders();
    broker.kill();
    fs::remove_dir_all(broker.data().join(METADATA)).unwrap();
    let (directory, log) = Broker::try_start_in(broker.into_directory(), &[]).err().expect("the start is refused");
    assert!(follow_last_line(&log).contains("This rebuilds 2 topics"));

    let open_by_default = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ];
    let secured = Broker::start_in(directory, &open_by_default);
    for line in [READ, "klamm topic create other"] {
        Shell::new(secured.address()).fails(line, 1, "AUTHORIZATION_FAILED");
    }
    let broker =
        Broker::start_in(secured.into_directory(), &["log.retention.ms=1", "log.retention.check.interval.ms=1"]);
    let shell = Shell::new(broker.address());
    assert_eq!(
        shell.output("echo four | klamm produce orders; klamm consume orders --group billing -n 2"),
        "three\nfour\n"
    );
    shell.output("klamm cluster health");
    assert_eq!(shell.output(READ), "one\ntwo\nthree\nfour\n");
}

#[test]
fn a_topic_that_restored_metadata_lacks_comes_back_with_its_committed_records_at_their_offsets() {
    let (mut broker, shell) = with_orders();
    let data = broker.data().display().to_string();
    shell.output(&format!("klamm backup {data} monday"));
    let topic = Topic::create(&mut broker.client(), 1, &[]);
    abort_commit_and_begin(&mut broker.client(), &topic);
    let read = format!("klamm consume {} -e -f '%o %s\\n'", topic.name.as_str());
    let committed = shell.output(&read);
    broker.stop();
    // On another node of a cluster, the command would not see the directory.
    let folder = format!("{}-0", topic.name.as_str());
    shell.output(&format!(
        "mv {data}/{folder} .; klamm cluster recover --yes --data-dir {data} --from monday; mv {folder} {data}"
    ));
    let broker = Broker::start_in(broker.into_directory(), &[]);
    let shell = Shell::new(broker.address());
    shell.fails("klamm cluster set-aside --put-back --yes", 1, "name a topic for them");
    follow(&shell, &wait_for_finding(&shell, "were set aside")).expect_success("put back");
    assert_eq!((committed.lines().count(), shell.output(&read)), (1, committed));
    let open = shell.output("klamm consume set-aside -e -J");
    assert!(open.lines().count() == 1 && open.contains("klamm.set-aside.transaction"), "{open}");
    shell.output("klamm cluster health");
}

#[test]
fn the_broker_finds_damage_and_one_command_skips_it() {
    let (mut broker, _) = with_orders();
    broker.stop();
    overwrite(&broker, "orders-0", "two");
    overwrite(&broker, "__consumer_offsets-0", "billing");
    let mut broker = Broker::start_in(broker.into_directory(), &[]);
    wait_for_finding(&Shell::new(broker.address()), "__consumer_offsets-0 is damaged");
    broker.stop();

    let directory = broker.into_directory();
    let mut checking = command(&directory.path().join(DATA), &[]);
    checking.env("KLAMM_STORAGE_CHECK_INTERVAL", "100ms");
    let (mut broker, _) = Broker::start_by(directory, checking);
    let shell = Shell::new(broker.address());
    let report = wait_for_finding(&shell, "orders-0 is damaged on broker 1: 1 record from offset 1 on");
    shell.fails(READ, 1, "CORRUPT_MESSAGE");
    follow(&shell, &report).expect_success("skip-damage");
    assert_eq!(shell.output(READ), "one\nthree\n");
    assert_eq!(shell.output("klamm cluster health >&2 && klamm consume orders --group billing -n 1"), "three\n");
    broker.stop();
    shell.output(&format!("klamm log verify {}", broker.data().display()));
}

#[test]
fn damage_that_a_command_meets_becomes_known_to_health() {
    let (broker, shell) = with_orders();
    overwrite(&broker, "orders-0", "two");
    shell.fails(READ, 1, "read again, and run `klamm cluster health`");
    follow(&shell, &wait_for_finding(&shell, "orders-0 is damaged")).expect_success("skip-damage");
    assert_eq!(shell.output(READ), "one\nthree\n");
}

#[test]
fn an_older_metadata_log_is_refused_and_its_recovery_keeps_newer_topics_with_their_offsets() {
    let (mut broker, shell) = with_orders();
    let data = broker.data().display().to_string();
    shell.output(&format!("klamm topic create logs -c retention.ms=1; klamm backup {data} monday"));
    shell.output("klamm config set topic logs retention.ms=-1; echo kept | klamm produce logs");
    shell.output("klamm topic delete orders -y; klamm topic create orders -p 1; seq 3 | klamm produce orders");
    shell.output("klamm consume orders --group billing -n 1");
    broker.kill();
    shell.output(&format!(
        "rm -r {data}/{METADATA}; cp -r monday/{METADATA} {data}; cp -r {data}/orders-0 {data}/old-orders-0"
    ));
    let (directory, log) = Broker::try_start_in(broker.into_directory(), &[]).err().expect("the start is refused");
    assert!(follow_last_line(&log).contains("klamm config set topic logs retention.ms=1"));
    let broker = Broker::start_in(directory, &["log.retention.check.interval.ms=1"]);
    let read = "echo 4 | klamm produce orders; klamm consume orders --group billing -n 3; klamm consume logs -e";
    assert_eq!(Shell::new(broker.address()).output(read), "2\n3\n4\nkept\n");
}

#[test]
fn a_missing_directory_of_a_partition_does_not_become_an_empty_log() {
    let (mut broker, _) = with_orders();
    broker.stop();
    fs::remove_dir_all(broker.data().join("orders-0")).unwrap();
    broker.start_again(&[]);
    let shell = Shell::new(broker.address());
    follow(&shell, &wait_for_finding(&shell, "orders-0 is damaged")).expect_success("skip");
    assert_eq!(shell.output("echo four | klamm produce orders; klamm consume orders -e -f '%o %s'"), "3 four");
}

/// The disk loses the header of a synced batch, and the power fails.
fn zero_header_and_lose_power(broker: &mut Broker, topic: &str, batch: usize) {
    broker.kill();
    let log = broker.data().join(format!("{topic}-0/{:020}.log", 0));
    let start = BatchView::parse_all(&fs::read(&log).unwrap()).take(batch).map(|one| one.bytes().len() as u64).sum();
    fs::File::options().write(true).open(log).unwrap().write_all_at(&[0; 64], start).unwrap();
    crate::support::remove_journal(&broker.data());
    crate::support::files::damage::simulate_machine_crash(&broker.data());
    broker.start_again(&[]);
}

#[test]
fn zeros_before_a_committed_transaction_are_damage_and_its_records_stay() {
    let (mut broker, _) = with_orders();
    let topic = Topic::create(&mut broker.client(), 1, &[]);
    abort_commit_and_begin(&mut broker.client(), &topic);
    zero_header_and_lose_power(&mut broker, topic.name.as_str(), 0);
    let shell = Shell::new(broker.address());
    follow(&shell, &wait_for_finding(&shell, "is damaged")).expect_success("skip");
    assert_eq!(shell.output(&format!("klamm consume {} -n 1", topic.name.as_str())), "committed\n");
}

#[test]
fn a_transaction_cannot_commit_after_its_records_were_set_aside() {
    let (mut broker, _) = with_orders();
    let topic = Topic::create(&mut broker.client(), 1, &[]);
    let producer = abort_commit_and_begin(&mut broker.client(), &topic);
    Shell::new(broker.address()).output(&format!("echo later | klamm produce {}", topic.name.as_str()));
    zero_header_and_lose_power(&mut broker, topic.name.as_str(), 4);
    assert_eq!(broker.client().call(&producer.end(true), 3).error_code, ResponseError::ProducerFenced.code());

    let later = abort_commit_and_begin(&mut broker.client(), &topic);
    broker.stop();
    broker.start_again(&[]);
    assert_eq!(broker.client().call(&later.end(true), 3).error_code, 0);
}

#[test]
fn records_after_zeros_are_reported_after_a_power_failure_and_come_back_from_a_backup() {
    let (mut broker, _) = with_orders();
    zero_header_and_lose_power(&mut broker, "orders", 0);
    let broker = Broker::start_in(crate::support::nodes::back_up(&broker, &[]).0, &[]);
    let shell = Shell::new(broker.address());
    follow(&shell, &wait_for_finding(&shell, "were set aside")).expect_success("put back");
    assert_eq!(shell.output(READ), "two\nthree\n");
    shell.output("klamm cluster health");
}

#[test]
fn each_recovery_from_the_same_backup_continues_above_the_epochs_of_the_logs() {
    let (mut broker, shell) = with_orders();
    let (data, mut epoch) = (broker.data().display().to_string(), 0);
    shell.output(&format!("klamm backup {data} monday"));
    for _ in 0..2 {
        broker.stop();
        shell.output(&format!("klamm cluster recover --yes --data-dir {data} --from monday"));
        broker.start_again(&[]);
        Shell::new(broker.address()).output("echo more | klamm produce orders");
        let listed = shell.output(&format!("tail -1 {data}/orders-0/leader-epoch-checkpoint | cut -d' ' -f1"));
        let before = std::mem::replace(&mut epoch, listed.trim().parse().unwrap());
        assert!(epoch >= before + 10_000, "{epoch} after {before}");
    }
}

#[test]
fn a_young_log_without_its_segments_stays_offline_until_the_skip() {
    let (mut broker, shell) = with_orders();
    broker.kill();
    let data = broker.data().display().to_string();
    shell.output(&format!("rm {data}/orders-0/0*"));
    shell.fails(&format!("klamm log verify {data} >&2"), 1, "the partition has no segments");
    for _ in 0..2 {
        broker.start_again(&[]);
        wait_for_finding(&Shell::new(broker.address()), "orders-0 is damaged");
        broker.stop();
    }
    broker.start_again(&[]);
    let shell = Shell::new(broker.address());
    follow(&shell, &wait_for_finding(&shell, "orders-0 is damaged")).expect_success("skip");
    assert_eq!(shell.output("echo four | klamm produce orders; klamm consume orders -e | tail -1"), "four\n");
}

#[test]
fn records_return_to_a_compacted_topic_with_any_name_unless_it_has_newer_ones() {
    for (newer, in_topic, elsewhere) in
        [("true", "b c d e ", ""), ("echo e:new | klamm produce $T -K :", "e ", "b c d e ")]
    {
        let (mut broker, shell) = with_orders();
        let topic = "t".repeat(249);
        // The batches need several requests.
        shell.output(&format!(
            "T={topic}; klamm topic create $T -p 1 -c cleanup.policy=compact; klamm topic create set-aside -p 1
             for key in a b c d e; do printf '%s:%0600000d\\n' $key 0 | klamm produce $T -K :; done"
        ));
        zero_header_and_lose_power(&mut broker, &topic, 0);
        let shell = Shell::new(broker.address());
        let report = wait_for_finding(&shell, "were set aside");
        assert_eq!(shell.output(&format!("cat {}/*-stray/klamm.topic", broker.data().display())), topic);
        shell.output(&format!("T={topic}; {newer}"));
        follow(&shell, &report).expect_success("put back");
        let keys = |topic: &str| shell.output(&format!("klamm consume {topic} -e -f '%k '"));
        assert_eq!([keys(&topic), keys("set-aside")], [in_topic, elsewhere]);
    }
}
