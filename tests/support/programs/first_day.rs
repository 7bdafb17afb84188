//! The commands of a first day with a cluster, which work with Klamm and with Apache Kafka.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::process::{Finished, run};
use crate::support::requests::new_name;

/// Enables ACLs. Unauthenticated clients are super users.
pub const WITH_ACLS: [&str; 3] = [
    "group.initial.rebalance.delay.ms=0",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

/// Runs `klamm` with these arguments and this broker address.
pub fn klamm(address: &str, arguments: &[&str], input: &str) -> Finished {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    command.args(arguments).env("KLAMM_BROKERS", address).env("XDG_CONFIG_HOME", "/nonexistent");
    run(&mut command, input.as_bytes(), Duration::from_secs(60))
}

/// Runs `klamm`, expects success, and returns the output.
pub fn output(address: &str, arguments: &[&str], input: &str) -> String {
    klamm(address, arguments, input).expect_success(&format!("klamm {arguments:?}"))
}

pub fn json(address: &str, arguments: &[&str]) -> Value {
    let arguments: Vec<&str> = arguments.iter().copied().chain(["-o", "json"]).collect();
    serde_json::from_str(&output(address, &arguments, "")).expect("the output is JSON")
}

/// Runs the commands of a typical first day with a cluster.
pub fn use_a_cluster(address: &str) {
    let (topic, copy, group) = (new_name().to_string(), new_name().to_string(), new_name().to_string());
    let (topic, copy, group) = (topic.as_str(), copy.as_str(), group.as_str());
    output(address, &["topic", "create", topic, "-p", "3", "-c", "retention.ms=86400000"], "");
    assert_eq!(klamm(address, &["topic", "create", topic], "").code, Some(1), "the topic exists already");
    output(address, &["topic", "create", topic, "--if-not-exists"], "");
    let listed = json(address, &["topic", "list", &format!("^{topic}$")]);
    assert_eq!(listed, json!([{"topic": topic, "partitions": 3, "replicas": 1}]));

    let pairs: String = (0..300).map(|i| format!("k{}:{i}\n", i % 7)).collect();
    output(address, &["produce", topic, "-K:", "-H", "source=test", "-z", "lz4"], &pairs);
    let read = output(address, &["consume", topic, "-e", "-f", "%k %s %h\\n"], "");
    assert_eq!(read.lines().count(), 300);
    assert!(read.lines().all(|line| line.ends_with(" source=test")));
    let of_key = output(address, &["consume", topic, "-e", "--where", "key=k3"], "");
    let expected: String = (0..300).filter(|i| i % 7 == 3).map(|i| format!("{i}\n")).collect();
    assert_eq!(of_key, expected, "records with the same key are in one partition, in order");

    output(address, &["topic", "copy", topic, copy, "-p", "5"], "");
    assert_eq!(output(address, &["consume", copy, "-e", "--where", "key=k3"], ""), expected);
    let described = json(address, &["topic", "describe", copy]);
    assert_eq!(described["partitions"].as_array().unwrap().len(), 5);
    let expected_setting = json!({"setting": "retention.ms", "value": "86400000", "source": "topic"});
    assert!(described["settings"].as_array().unwrap().contains(&expected_setting), "{described}");

    let first = output(address, &["consume", topic, "-g", group, "-n", "100"], "");
    let rest = output(address, &["consume", topic, "-g", group, "-e"], "");
    let mut all: Vec<u32> = first.lines().chain(rest.lines()).map(|line| line.parse().unwrap()).collect();
    all.sort_unstable();
    assert_eq!(all, (0..300).collect::<Vec<_>>(), "a group continues at its committed offset");
    assert_eq!(klamm(address, &["lag", group, "--max", "0"], "").code, Some(0));
    output(address, &["group", "seek", group, "--to", "start", "--yes"], "");
    assert_eq!(klamm(address, &["lag", group, "--max", "299"], "").code, Some(1));
    let behind = json(address, &["group", "describe", group]);
    let lags = behind["partitions"].as_array().unwrap().iter().map(|row| row["lag"].as_i64().unwrap());
    assert_eq!(lags.sum::<i64>(), 300);
    let misspelt = klamm(address, &["lag", &group[..group.len() - 1], "--max", "1000"], "");
    assert!(misspelt.code == Some(1) && misspelt.errors.contains(group), "{}", misspelt.errors);
    output(address, &["group", "delete", group, "--yes"], "");
    assert_eq!(klamm(address, &["lag", group], "").code, Some(1), "the group is deleted");
    let groups = json(address, &["group", "list"]);
    assert!(groups.as_array().unwrap().iter().all(|row| row["group"] != group));

    let json_lines = output(address, &["consume", topic, "-e", "-J", "-o", "-2"], "");
    output(address, &["produce", copy, "-J"], &json_lines);
    let copied = output(address, &["consume", copy, "-e", "-o", "-9", "-f", "%k %s %T %h\\n"], "");
    let original = output(address, &["consume", topic, "-e", "-o", "-2", "-f", "%k %s %T %h\\n"], "");
    assert!(original.lines().all(|line| copied.lines().any(|copied| copied == line)), "{original}\n{copied}");

    output(address, &["topic", "alter", topic, "-c", "retention.ms=", "-c", "max.message.bytes=2000"], "");
    let settings = json(address, &["config", "show", "topic", topic]);
    assert!(settings.as_array().unwrap().iter().any(|row| row["value"] == "2000"), "{settings}");
    let refused = klamm(address, &["produce", topic], &"x".repeat(5000));
    assert!(refused.code == Some(1) && refused.errors.contains("MESSAGE_TOO_LARGE"), "{}", refused.errors);
    output(address, &["topic", "add-partitions", topic, "-p", "4"], "");
    assert_eq!(klamm(address, &["topic", "trim", topic, "--before", "end", "-p", "99", "--yes"], "").code, Some(2));
    output(address, &["topic", "trim", topic, "--before", "end", "--yes"], "");
    assert_eq!(output(address, &["consume", topic, "-e"], ""), "");

    output(address, &["quota", "set", "--client-id", topic, "consumer_byte_rate=1000000"], "");
    // Apache Kafka's controller applies the quota before its broker does.
    crate::support::wait_until("the quota is listed", || {
        let quotas = json(address, &["quota", "list"]);
        quotas.as_array().unwrap().iter().any(|row| row["client_id"] == topic && row["value"] == 1_000_000.0)
    });
    output(address, &["quota", "set", "--client-id", topic, "consumer_byte_rate="], "");

    for asked in [&["cluster", "info"][..], &["cluster", "health"], &["cluster", "features"], &["cluster", "quorum"]] {
        json(address, asked);
    }
    assert_eq!(json(address, &["txn", "hanging"]), json!([]));
    json(address, &["txn", "list"]);
    let measured = json(address, &["bench", "e2e", "-n", "10"]);
    assert_eq!(measured[0]["records"], 10);
    let measured = json(address, &["bench", "produce", "--time", "200ms", "--rate", "1000", "--batch", "1"]);
    assert!((1..=220).contains(&measured[0]["records"].as_u64().unwrap()), "{measured}");
    assert_eq!(json(address, &["bench", "consume", copy])[0]["records"], 306);

    let unconfirmed = klamm(address, &["topic", "delete", topic], "");
    assert_eq!(unconfirmed.code, Some(2), "the deletion was not confirmed");
    output(address, &["topic", "delete", topic, copy, "--yes"], "");
    let missing = klamm(address, &["topic", "describe", topic], "");
    assert!(missing.code == Some(1) && missing.errors.contains("UNKNOWN_TOPIC_OR_PARTITION"), "{}", missing.errors);
}

pub fn manage_acls(address: &str) {
    output(
        address,
        &["acl", "create", "--user", "alice", "--operation", "read,describe", "--topic", "in-", "--prefix"],
        "",
    );
    output(
        address,
        &["acl", "create", "--user", "bob", "--operation", "all", "--cluster", "--deny", "--host", "10.0.0.1"],
        "",
    );
    let rule = |operation: &str| {
        json!({"user": "alice", "host": "*", "permission": "allow", "operation": operation, "on": "topic", "name": "in-",
               "pattern": "prefix"})
    };
    let mut rules = json(address, &["acl", "list", "--user", "alice"]);
    rules.as_array_mut().unwrap().sort_by_key(|row| row["operation"].to_string());
    assert_eq!(rules, json!([rule("describe"), rule("read")]));
    assert_eq!(json(address, &["acl", "list", "--cluster"])[0]["permission"], "deny");
    output(address, &["acl", "delete", "--topic", "in-", "--yes"], "");
    assert_eq!(json(address, &["acl", "list", "--user", "alice"]), json!([]));
    output(address, &["acl", "delete", "--user", "bob", "--yes"], "");
}
