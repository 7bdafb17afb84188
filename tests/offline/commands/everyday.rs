//! Settings with units, aliases, the order of options, output on terminals, and completion.

use crate::commands::shell::Shell;
use crate::commands::{lag, queues, records};
use crate::support::apache_kafka::{ALONE, ApacheKafka};
use crate::support::broker::Broker;
use crate::support::process::{print_skipped, works};
use crate::support::wait_until;
use serde_json::json;

pub const QUICK_GROUPS: &str = "group.initial.rebalance.delay.ms=0";

fn has_setting(shell: &Shell, topic: &str, name: &str, value: &str) -> bool {
    let settings = shell.json(&format!("klamm config show topic {topic}"));
    settings.as_array().unwrap().contains(&json!({"setting": name, "value": value, "source": "topic"}))
}

fn set_values_with_units(shell: &Shell) {
    shell.output("klamm topic create units retention.ms=7d -c segment.bytes=256MiB -X request.timeout.ms=20s");
    // Apache Kafka's controller applies a change before its broker does.
    wait_until("the topic exists", || shell.run("klamm topic describe units").succeeded);
    assert!(has_setting(shell, "units", "retention.ms", "604800000"));
    assert!(has_setting(shell, "units", "segment.bytes", "268435456"));
    shell.output("klamm topic alter units retention.ms=forever; klamm config set topic units retention.bytes=2GB");
    wait_until("the settings change", || has_setting(shell, "units", "retention.bytes", "2000000000"));
    assert!(has_setting(shell, "units", "retention.ms", "-1"));
    shell.output("klamm quota set --client-id units consumer_byte_rate=10MB/s");
    wait_until("the quota is listed", || shell.json("klamm quotas")[0]["value"] == 10_000_000.0);

    shell.fails("klamm topic alter units retention=7d", 1, "did you mean 'retention.ms'?");
    shell.fails("klamm topic alter units retension.ms=", 1, "did you mean 'retention.ms'?");
    shell.fails("klamm topic alter units log.retention.ms=1d", 1, "did you mean 'retention.ms'?");
    shell.fails("klamm topic alter units retention.hours=5", 1, "did you mean 'retention.ms'?");
    shell.fails("klamm topic alter units partitions=5", 1, "klamm topic add-partitions");
    shell.fails("klamm topic alter units segment.bytes=5GiB", 1, "segment.bytes is at most 2147483647");
    shell.fails("klamm quota set --user a consumer_byte_rate=80Mb/s", 2, "b can mean bits");
    shell.output("klamm -o json config set topic units flush.ms=unlimited segment.ms=");
    shell.fails("klamm topic create other cleanup.polcy=compact", 1, "did you mean 'cleanup.policy'?");
    shell.fails("klamm topic alter units retention.ms=7GB", 1, "a time such as 30s, 15min or 7d");
    shell.fails("klamm quota set --user a consumer_bytes_rate=1", 1, "did you mean 'consumer_byte_rate'?");
    shell.fails("klamm quota set --user a consumer_byte_rate=fast", 2, "a rate such as 10MB/s");
    shell.fails("klamm topic create other partitions=3", 1, "with --partitions and --replicas");
    shell.fails("klamm topic create retention.ms=1d", 2, "no topic");
}

fn list_topics_by_size(shell: &Shell) {
    shell.output(
        "klamm topic create size-a size-b -p 2; echo 1 | klamm produce size-a; seq 5000 | klamm produce size-b",
    );
    let listed = shell.json("klamm topic list ^size- --sort size");
    assert_eq!((&listed[0]["topic"], &listed[0]["records"]), (&json!("size-b"), &json!(5000)), "{listed}");
    assert!(listed[0]["bytes"].as_u64() > Some(40_000) && listed[1]["bytes"].as_u64() < Some(200), "{listed}");
}

#[test]
fn settings_have_units_and_topics_have_sizes() {
    let broker = Broker::start_ours(&["log.retention.ms=3d"]);
    let shell = Shell::new(broker.address());
    assert!(shell.output("klamm config show broker 1").contains(" 259200000 "), "--override takes units");
    set_values_with_units(&shell);
    list_topics_by_size(&shell);
    shell.output("klamm topic copy units units-2 retention.bytes=1GB");
    assert!(
        has_setting(&shell, "units-2", "retention.bytes", "1000000000")
            && has_setting(&shell, "units-2", "retention.ms", "-1")
    );
    assert!(
        shell.run("klamm config set broker 1 log.retenton.ms=1").errors.contains("did you mean 'log.retention.ms'?")
    );
}

#[test]
fn everyday_tasks_work_with_apache_kafka() {
    let settings =
        [ALONE, &["offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"]].concat();
    let Some(kafka) = ApacheKafka::start("everyday tasks with Apache Kafka", &settings, &[]) else { return };
    let shell = Shell::new(kafka.address());
    set_values_with_units(&shell);
    list_topics_by_size(&shell);
    lag::check_seconds(&shell);
    lag::export_and_import(&shell);
    records::read_the_last_records(&shell);
    records::read_by_pattern(&shell);
    queues::inspect_and_reset_a_share_group(&shell);
    shell.output("klamm debug report.tar.gz; tar xzf report.tar.gz; grep -q size-b klamm-debug/partitions.txt");
    assert_eq!(shell.output("klamm __complete 'klamm consume size-'"), "size-a\nsize-b\n");
}

#[test]
fn aliases_and_shared_options_work_in_any_place() {
    let broker = Broker::start_ours(&[]);
    // Nothing listens at this address, so each command must find its option.
    let (shell, address) = (Shell::new("127.0.0.1:1"), broker.address());
    shell.output(&format!("klamm --bootstrap-server {address} topics add a --replication-factor 1"));
    let expected = "[\n  {\n    \"partitions\": 1,\n    \"replicas\": 1,\n    \"topic\": \"a\"\n  }\n]\n";
    for line in
        ["-b @ -o json topic list", "topics -ojson -b@", "topic -o json ls --brokers=@", "-b x topic list -b @ -o json"]
    {
        assert_eq!(shell.output(&format!("klamm {}", line.replace('@', address))), expected, "{line}");
    }
    shell.write("client.properties", format!("bootstrap.servers={address}\r\n"));
    let klamm = "klamm --command-config client.properties";
    shell.output(&format!(
        "echo 1 | {klamm} topic produce a; {klamm} groups reset g --to end -t a -y; {klamm} group rm g -y"
    ));
    let record = shell.output(&format!("{klamm} -o json consume a --from-beginning --max-messages 1"));
    assert!(record.contains(r#""payload":"1""#), "{record}");
    shell.output(&format!("{klamm} config get topics a; {klamm} topic rm a -y"));
    shell.fails(&format!("{klamm} -X acks=2 topic -X client.id=a list -X client.id=b"), 2, "acks=2");
}

#[test]
fn a_terminal_gets_units_and_confirmations_and_a_pipe_does_not() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let piped = shell.run("klamm topic create a retention.ms=7d; seq 2000 | klamm produce a; klamm quota set --user u producer_byte_rate=10MB");
    assert_eq!((piped.code, piped.output.as_str(), piped.errors.as_str()), (Some(0), "", ""));
    assert_eq!(shell.output("klamm topic list"), "TOPIC  PARTITIONS  REPLICAS\na               1         1\n");
    assert!(shell.output("klamm config show topic a").contains(" 604800000 "));
    let info = shell.output("klamm cluster info");
    assert!(info.contains("DATA BYTES") && !info.contains("Controllers"), "{info}");
    assert_eq!(shell.output("klamm cluster health"), "all partitions have their leaders and replicas\n");
    for (line, expected) in [
        ("topic create b -p 3", "created topic b with 3 partitions\n"),
        ("topic alter b retention.ms=1h", "changed topic b: retention.ms=3600000 (1h)\n"),
        ("topic rm b -y", "deleted topic b\n"),
        ("group reset g -t a --to start -y", "reset the offsets of group g in 1 partition\n"),
        ("topics", "TOPIC PARTITIONS REPLICAS RECORDS SIZE\na 1 1 2,000 "),
        ("topics", " KiB\n"),
        ("topic describe a", "retention.ms 7d topic\n"),
        ("quotas", "producer_byte_rate 10 MB/s\n"),
        ("cluster info", "DATA FREE DIRECTORY"),
        ("cluster info", "CONTROLLER ADDRESS STATE"),
        ("cluster health", "all replicas are in sync\n"),
        ("topics -o json", "\"replicas\": 1,\n\"topic\": \"a\"\n}"),
    ] {
        let Some(shown) = shell.on_terminal(&format!("klamm {line}")) else { return };
        assert!(shown.contains(expected), "{line}:\n{shown}");
    }
}

#[test]
fn shells_complete_names_and_never_run_them() {
    let broker = Broker::start_ours(&[]);
    let (shell, address) = (Shell::new("127.0.0.1:1"), broker.address());
    shell.output(&format!(
        "export KLAMM_BROKERS={address}; klamm topic create orders orders-v2 payments
        for group in billing 'b $(touch ran)' 'app:one'; do klamm group seek \"$group\" -t orders --to end -y; done"
    ));
    let in_bash = |line: &str, word: &str| {
        shell.output(&format!(
            "source <(klamm completion bash); COMP_LINE='{line}'; COMP_POINT=${{#COMP_LINE}}; COMP_WORDS=($COMP_LINE)
             COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); set +e; _klamm klamm '{word}' klamm; printf '%s\\n' \"${{COMPREPLY[@]}}\""
        ))
    };
    assert_eq!(in_bash(&format!("klamm -b {address} consume ord"), "ord"), "orders\norders-v2\n");
    assert_eq!(in_bash(&format!("klamm lag -b {address} b"), "b"), "b\\ \\$\\(touch\\ ran\\)\nbilling\n");
    assert_eq!(in_bash(&format!("klamm lag -b {address} app:o"), "o"), "one\n");
    assert_eq!(in_bash("klamm consume ord", "ord"), "\n", "no broker, no names");
    assert_eq!(in_bash("klamm prod", "prod"), "produce\n");
    assert_eq!(in_bash(&format!("klamm group reset a -b {address} --topic=pay"), "pay"), "payments\n");
    assert_eq!(shell.output("klamm __complete 'klamm -b a consume --reg'"), "--regex\n--registry\n");
    if works("fish", &["--version"]) {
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
    } else {
        print_skipped("completion in fish: no fish");
    }
    assert!(shell.output("klamm completion zsh").contains("__complete"));
    assert!(!shell.home.path().join("ran").exists());
}
