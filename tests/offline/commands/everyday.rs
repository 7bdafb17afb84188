//! Settings with units, aliases, the order of options, output on terminals, and completion.

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;
use crate::support::programs::tasks::{has_setting, list_topics_by_size, set_values_with_units};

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
fn adding_partitions_to_an_internal_topic_is_refused() {
    let broker = Broker::start_ours(&["offsets.topic.num.partitions=1"]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create a; klamm group seek g -t a --to end -y");
    shell.fails("klamm topic add-partitions __consumer_offsets -p 3", 2, "would lose their stored state");
    let described = shell.output("klamm -o json topic describe __consumer_offsets");
    assert_eq!(described.matches("\"leader\"").count(), 1, "{described}");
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
        let shown = shell.on_terminal(&format!("klamm {line}"));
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
    assert!(shell.output("klamm completion zsh").contains("__complete"));
    assert!(!shell.home.path().join("ran").exists());
}
