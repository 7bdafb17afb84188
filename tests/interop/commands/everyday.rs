//! Everyday tasks with Apache Kafka, its tools, kcat and fish.

use crate::commands::queues;
use crate::external::apache_kafka::{ALONE, ApacheKafka};
use crate::external::commands::CONSUMER_GROUPS;
use crate::external::java::Tools;
use crate::external::require;
use crate::support::broker::Broker;
use crate::support::programs::first_day::{WITH_ACLS, manage_acls, use_a_cluster};
use crate::support::programs::shell::Shell;
use crate::support::programs::tasks::{
    check_seconds, export_and_import, list_topics_by_size, read_by_pattern, read_the_last_records,
    set_values_with_units,
};
use crate::support::wait_until;

#[test]
fn commands_work_with_apache_kafka() {
    let settings = [&WITH_ACLS[..], &["offsets.topic.replication.factor=1"]].concat();
    let kafka = ApacheKafka::start(&settings, &[]);
    use_a_cluster(kafka.address());
    manage_acls(kafka.address());
}

#[test]
fn everyday_tasks_work_with_apache_kafka() {
    let settings =
        [ALONE, &["offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"]].concat();
    let kafka = ApacheKafka::start(&settings, &[]);
    let shell = Shell::new(kafka.address());
    set_values_with_units(&shell);
    list_topics_by_size(&shell);
    check_seconds(&shell);
    export_and_import(&shell);
    read_the_last_records(&shell);
    read_by_pattern(&shell);
    queues::inspect_and_reset_a_share_group(&shell);
    shell.output("klamm debug report.tar.gz; tar xzf report.tar.gz; grep -q size-b klamm-debug/partitions.txt");
    assert_eq!(shell.output("klamm __complete 'klamm consume size-'"), "size-a\nsize-b\n");
}

#[test]
fn the_marker_of_a_transaction_is_no_unread_record() {
    require("kcat", "kcat");
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create paid -p 1; seq 3 | kcat -b $KLAMM_BROKERS -P -t paid -X transactional.id=t");
    shell.output("klamm group seek g -t paid --to 3 -y");
    wait_until("the marker is written", || shell.json("klamm lag")[0]["lag"] == 1);
    assert_eq!(shell.json("klamm lag --max 0s")[0]["lag_seconds"], 0);
    assert_eq!(shell.output("klamm consume paid --last 2"), "2\n3\n");
}

#[test]
fn offsets_go_to_a_file_and_back_through_kafkas_tool() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    export_and_import(&shell);
    let tools = Tools::gather();
    let (session, file) = (tools.session(&broker), shell.home.path().join("saved.csv"));
    let reset = ["--group", "saver", "--reset-offsets"];
    session.output(CONSUMER_GROUPS, &[&reset[..], &["--from-file", file.to_str().unwrap(), "--execute"]].concat());
    assert_eq!(shell.output("klamm group export saver"), "saved,0,4\nsaved,1,4\n");
    let export = ["--all-topics", "--to-offset", "2", "--dry-run", "--export"];
    shell.write("kafka.csv", session.output(CONSUMER_GROUPS, &[&reset[..], &export].concat()));
    shell.output("klamm group import saver kafka.csv -y");
    assert_eq!(shell.output("klamm group export saver"), "saved,0,2\nsaved,1,2\n");
}

#[test]
fn fish_completes_names_and_never_runs_them() {
    require("fish", "fish");
    let broker = Broker::start_ours(&[]);
    let (shell, address) = (Shell::new("127.0.0.1:1"), broker.address());
    shell.output(&format!(
        "export KLAMM_BROKERS={address}; klamm topic create orders orders-v2 payments
        for group in billing 'b $(touch ran)' 'app:one'; do klamm group seek \"$group\" -t orders --to end -y; done"
    ));
    for (line, expected) in [
        ("consume -b @ pay", "payments\n"),
        ("consume -b @ orders -g bi", "billing\n"),
        ("group reset -b @ billing -t pay", "payments\n"),
        ("group reset -b @ billing --topic=pay", "--topic=payments\n"),
        ("-b @ top", "topic\n"),
        ("-b @ topic tr", "trim\n"),
    ] {
        let line = line.replace('@', address);
        let completed =
            shell.output(&format!("fish -c 'klamm completion fish | source; complete -C \"klamm {line}\"'"));
        assert_eq!(completed, expected, "{line}");
    }
    assert!(!shell.home.path().join("ran").exists());
}
