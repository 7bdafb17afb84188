//! The alert rules in `docs/`, tested by Prometheus's `promtool` with the series in `alerts*.yml`, and with those of a broker.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::external::kept;
use crate::support::console;
use crate::support::group_member::HEARTBEAT;
use crate::support::process::{run, works};
use crate::support::programs::shell::Shell;
use crate::support::raw::Client;
use crate::support::requests::{join_alone, text};
use kafka_protocol::messages::GroupId;
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(600);

#[test]
fn alerts_fire_when_they_should() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop");
    let files = ["alerts.yml", "alerts-of-days.yml"].map(|name| folder.join(name));
    run(Command::new(promtool()).args(["test", "rules"]).args(files), b"", TIMEOUT).expect_success("promtool");
}

#[test]
fn the_lag_alert_fires_for_a_service_that_crashes_and_not_for_a_topic_that_was_left() {
    let (broker, console) = console::start("");
    Shell::new(broker.address())
        .output("klamm topic create old new; seq 6 | klamm produce old; klamm group seek moved -t old --to start -y");
    let mut client = Client::connect(broker.address());
    join_alone(&mut client, &GroupId(text("moved")), "new");
    let crashing = join_alone(&mut client, &GroupId(text("crashing")), "old");
    let while_up = console.get("/metrics").1;
    assert_eq!(client.call(&crashing.leave_request(), HEARTBEAT).error_code, 0);
    let while_down = console.get("/metrics").1;

    let test = json!({
        "rule_files": [Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/alerts.yml")],
        "tests": [{
            "interval": "1m",
            "input_series": group_series([&while_up, &while_down]),
            "promql_expr_test": [{
                "eval_time": "29m",
                "expr": r#"count by (alertname, group) (ALERTS{alertstate="firing"})"#,
                "exp_samples": [{"labels": r#"{alertname="KlammGroupFallsBehind", group="crashing"}"#, "value": 1}],
            }],
        }],
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, test.to_string()).unwrap();
    run(Command::new(promtool()).args(["test", "rules"]).arg(file.path()), b"", TIMEOUT).expect_success("promtool");
}

/// The series of groups for half an hour, in which these pages alternate every minute. Nobody reads, so each unread record ages.
fn group_series(pages: [&str; 2]) -> Vec<Value> {
    const MINUTES: usize = 30;
    let mut all = BTreeMap::<&str, Vec<String>>::new();
    for minute in 0..MINUTES {
        let lines = pages[minute % 2].lines().filter(|line| !line.starts_with('#') && line.contains("_consumergroup_"));
        for (series, value) in lines.map(|line| line.rsplit_once(' ').unwrap()) {
            let value: f64 = value.parse().unwrap();
            let ages = series.contains("lag_seconds") && value > 0.0;
            let value = if ages { value + 60.0 * minute as f64 } else { value };
            all.entry(series).or_insert_with(|| vec!["stale".into(); MINUTES])[minute] = value.to_string();
        }
    }
    all.into_iter().map(|(series, values)| json!({"series": series, "values": values.join(" ")})).collect()
}

/// The installed program, or that of Debian's package. The package is only unpacked, because its installation starts a server.
fn promtool() -> PathBuf {
    if works("promtool", &["--version"]) {
        return "promtool".into();
    }
    let folder = kept::folder("debian", "prometheus", "prometheus", |folder| {
        let unpack = "apt-get download prometheus && dpkg-deb -x prometheus_*.deb . && rm prometheus_*.deb";
        let unpacked = run(Command::new("sh").args(["-c", unpack]).current_dir(folder), b"", TIMEOUT);
        assert!(
            unpacked.succeeded,
            "this test needs `promtool`; put it in the PATH, or on Debian or Ubuntu, run: sudo apt-get update\n{}",
            unpacked.errors
        );
    });
    folder.join("usr/bin/promtool")
}
