//! Refused settings and commands, the status and the metrics.

use std::fs;

use rustix::process::Signal;
use serde_json::json;

use super::bucket::{Bucket, in_memory};
use super::{assert_log, create, create_offloaded, shell, wait_until_healthy};
use crate::support::cluster::{CONTROLLER, Node};
use crate::support::console::Console;
use crate::support::files::directory::contents;
use crate::support::nodes::{klamm, quick_cluster};
use crate::support::requests::new_group;
use crate::support::tiered::{TIERED, flush, with_bucket};
use crate::support::wait_until;

#[test]
fn contradictory_settings_are_refused_with_the_reason() {
    let bucket = Bucket::new();
    let broker = bucket.node().start();
    create(&broker, "events", &TIERED);
    new_group(&mut broker.client());
    let shell = shell(&broker);
    for (change, reason) in [
        ("events cleanup.policy=compact", "A compacted topic"),
        ("events retention.ms=1000 local.retention.ms=2000", "local.retention.ms (2000) must not keep more"),
        ("events retention.bytes=1000 local.retention.bytes=-1", "local.retention.bytes (-1) must not keep more"),
        ("events remote.log.copy.disable=true", "Set local.retention.bytes to -2"),
        ("events remote.storage.enable=false", "remote.log.delete.on.disable=true"),
        ("events remote.storage.enable=", "remote.log.delete.on.disable=true"),
        ("__consumer_offsets remote.storage.enable=true cleanup.policy=delete", "An internal topic"),
    ] {
        shell.fails(&format!("klamm config set topic {change}"), 1, reason);
    }
    shell.fails("klamm topic create keys -c remote.storage.enable=true -c cleanup.policy=compact", 1, "compacted");
    shell.fails("klamm tier flush", 2, "backup = true");
}

#[test]
fn tiering_and_backups_need_a_url() {
    let node = || in_memory(Node::new(1));
    for (node, reason) in [
        (node().env("KLAMM_TIER_BACKUP", "true"), "needs a bucket"),
        (node().set(["remote.log.storage.system.enable=true"]), "needs a bucket"),
        (node().env("KLAMM_TIER_URL", "file://relative"), "file:///DIRECTORY"),
    ] {
        let log = node.expect_failure().1;
        assert!(log.contains(reason), "{log}");
    }
    let broker = node().with_console().start();
    shell(&broker).fails("klamm topic create events -c remote.storage.enable=true", 1, "broker 1 has no url in [tier]");
    shell(&broker).fails("klamm tier status", 2, "[tier]");
    assert!(!Console::of(&broker).get("/metrics").1.contains("klamm_tier_"));
}

#[test]
fn a_directory_with_offloaded_records_is_neither_released_nor_served_without_its_bucket() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let topic = create_offloaded(&broker, "events", 3);
    broker.stop();
    let before = contents(&broker.data());
    let refused = klamm(&["release", broker.data().to_str().unwrap()]);
    assert!(refused.code == Some(1) && refused.errors.contains("only in a bucket"), "{}", refused.errors);
    assert!(contents(&broker.data()) == before);

    let (directory, log) = Node::new(1).in_directory(broker.into_directory()).expect_failure();
    assert!(log.contains("only in a bucket") && log.contains("[tier]"), "{log}");
    assert_log(&bucket.node().in_directory(directory).start(), &topic, 0..3);
}

#[test]
fn a_broker_without_a_url_and_a_tiered_topic_exclude_each_other() {
    let bucket = Bucket::new();
    let cluster = quick_cluster();
    let controller = in_memory(cluster.node(CONTROLLER)).start();
    let mut two = in_memory(cluster.node(2)).start();
    let one = with_bucket(in_memory(cluster.node(1)), &bucket.url()).start();
    let shell = shell(&one);
    shell.fails("klamm topic create events -c remote.storage.enable=true", 1, "broker 2 has no url in [tier]");

    two.stop();
    let mut two = with_bucket(cluster.node(2), &bucket.url()).in_directory(two.into_directory()).start();
    in_memory(cluster.node(3)).expect_failure();
    assert!(controller.log().contains("all other brokers have one"));
    shell.output("klamm topic create events -c remote.storage.enable=true");
    wait_until_healthy(&two);
    two.stop();

    let log = in_memory(cluster.node(3)).expect_failure().1;
    assert!(log.contains("url in [tier]"), "{log}");
    assert!(controller.log().contains("topic events has remote.storage.enable=true"));
}

#[test]
fn the_status_the_console_and_the_metrics_show_what_lies_where() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().with_console().start();
    let topic = create_offloaded(&broker, "events", 4);
    assert_log(&broker, &topic, 0..4);
    flush(&broker);
    let bytes = 4 * bucket.part(&topic, 0).metadata().unwrap().len();

    let console = Console::of(&broker);
    for report in [shell(&broker).json("klamm tier status"), console.json("/bucket")] {
        let fields = ["topic", "tiered", "local_bytes", "bucket_bytes", "pending_bytes", "cause"];
        assert_eq!(json!(fields.map(|name| &report["topics"][0][name])), json!(["events", true, 0, bytes, 0, null]));
        assert_eq!(report["problems"], json!([]));
    }
    assert!(console.get("/bucket").1.contains(&bucket.url()));
    assert!(console.get("/bucket").1.contains(r#"action="bucket""#), "the filter stays on the page");
    assert!(
        shell(&broker).json("klamm topic describe events").to_string().contains(&format!("\"bucket_bytes\":{bytes}"))
    );

    let page = console.get("/metrics").1;
    let metric = |name: &str| {
        let line = page.lines().find(|line| line.starts_with(&format!("klamm_tier_{name}{{"))).expect(name);
        line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()
    };
    let exact =
        ["writable", "problems", "failed_requests_total", "bucket_bytes", "pending_bytes", "upload_lag_seconds"];
    assert_eq!(exact.map(|name| metric(name) as u64), [1, 0, 0, bytes, 0, 0]);
    for name in ["uploaded_bytes_total", "downloaded_bytes_total"] {
        assert!(metric(name) >= bytes as f64, "{name}");
    }
    assert!(metric("requests_total") > 0.0 && metric("monthly_dollars") > 0.0);
    assert!(metric("cache_bytes") <= bytes as f64 && metric("backup_age_seconds") < 20.0);
}

#[test]
fn each_metric_of_the_bucket_is_documented() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().with_console().start();
    create_offloaded(&broker, "events", 1);
    let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/metrics.md")).unwrap();
    let page = Console::of(&broker).get("/metrics").1;
    let mut names: Vec<_> = page.lines().filter_map(|line| line.split('{').next()).collect();
    names.retain(|name| name.starts_with("klamm_tier_"));
    assert!(!names.is_empty());
    names.retain(|name| !manual.contains(name));
    assert_eq!(names, [""; 0], "docs/reference/metrics.md lacks these metrics");
}

#[test]
fn the_cluster_is_unhealthy_while_its_backup_fails() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().start();
    create(&broker, "events", &[]);
    flush(&broker);
    let shell = shell(&broker);
    shell.output("klamm cluster health");
    broker.signal(Signal::STOP);
    let away = bucket.path().with_extension("away");
    fs::rename(bucket.path(), &away).and_then(|()| fs::write(bucket.path(), "")).unwrap();
    broker.signal(Signal::CONT);
    wait_until("health names the bucket", || shell.run("klamm cluster health").output.contains("klamm tier status"));
    broker.signal(Signal::STOP);
    fs::remove_file(bucket.path()).and_then(|()| fs::rename(away, bucket.path())).unwrap();
    broker.signal(Signal::CONT);
    wait_until("the cluster is healthy", || shell.run("klamm cluster health").code == Some(0));
}
