//! No statement about a generated group is false, no offered command drops a record, and only faulty groups get alarms.
//!
//! The clients keep their default timeouts, so a run takes eight minutes of real time. `diagnosis_run.py` plays the scenes and
//! saves the clients' logs and Klamm's statements, and `diagnosis_judge.py` compares them.

use crate::external::apache_kafka::RELEASE;
use crate::external::java::Tools;
use crate::external::python::program_in;
use crate::support::broker::{self, Broker};
use crate::support::process::run;
use crate::support::{random, rounds};
use serde_json::json;
use std::fs;
use std::iter::once;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Enough for each plot with each client.
const GROUPS: usize = 50;
/// More groups are played in several runs. The clients and an unoptimized broker need about one core for this many.
const GROUPS_PER_RUN_MAX: usize = 100;
const RUN_TIMEOUT: Duration = Duration::from_secs(1200);
const JUDGE_TIMEOUT: Duration = Duration::from_secs(300);

#[test]
#[ignore = "takes eight minutes"]
fn no_diagnosis_of_a_generated_group_is_false() {
    let groups = rounds(GROUPS);
    for (seed, played) in (random::seed()..).zip((0..groups).step_by(GROUPS_PER_RUN_MAX)) {
        play_and_judge(seed, GROUPS_PER_RUN_MAX.min(groups - played));
    }
}

/// Keeps the logs and samples if the run fails.
fn play_and_judge(seed: u64, groups: usize) {
    println!("{groups} groups with KLAMM_TEST_SEED={seed}");
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("diagnosis-{seed}"));
    let _ = fs::remove_dir_all(&directory);
    fs::create_dir_all(&directory).unwrap();
    let programs = json!({
        "klamm": words(&broker::program()),
        "kafka-python": words(program_in("kafka-python-3", "diagnosis_member").arg("kafka-python")),
        "librdkafka": words(program_in("confluent-kafka", "diagnosis_member").arg("librdkafka")),
        "java": words(&Tools::gather_version(RELEASE).program("DiagnosisMember")),
    });
    let mut player = program_in("confluent-kafka", "diagnosis_run");
    let broker = Broker::start_in(tempfile::tempdir().unwrap(), &["offsets.topic.num.partitions=3"]);
    let arguments = json!({
        "seed": seed,
        "groups": groups,
        "directory": directory,
        "broker": broker.address(),
        "console": broker.console(),
        "programs": programs,
    });
    run(player.arg(arguments.to_string()), b"", RUN_TIMEOUT).expect_success("diagnosis_run.py");
    fs::write(directory.join("broker.log"), broker.log()).unwrap();
    drop(broker);

    let mut judge = program_in("confluent-kafka", "diagnosis_judge");
    let verdict = run(judge.arg(&directory), b"", JUDGE_TIMEOUT);
    println!("{}", verdict.expect_success(&words(&judge).join(" ")));
    fs::remove_dir_all(&directory).unwrap();
}

fn words(command: &Command) -> Vec<String> {
    once(command.get_program()).chain(command.get_args()).map(|word| word.to_string_lossy().into_owned()).collect()
}
