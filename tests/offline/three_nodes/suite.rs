//! Runs the protocol tests against three nodes: this binary starts itself once for each test, with variables that replace its broker.

use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::table::Table;
use crate::differential::known_differences::matches;
use crate::scenarios::catalogue::{GUARDED, LAST, SCENARIOS};
use crate::support::broker::DEFAULT_SETTINGS;
use crate::support::cluster::routing::SHARED_VARIABLE;
use crate::support::cluster::three_nodes::{self, NEEDS_OWN_NODES};
use crate::support::files::memory_directory;
use crate::support::process::run;

/// The protocol tests, and those of the differential test that send requests without a scenario.
const SUITE: [&str; 3] =
    ["protocol::", "differential::klamm_returns_out_of_range", "differential::klamm_advertises_the_versions"];
const THREADS: usize = 4;
const TEST_TIMEOUT: Duration = Duration::from_secs(180);

#[derive(Debug, PartialEq)]
enum Outcome {
    Passed,
    /// It failed as the table says.
    Differs,
    /// It is left to the long run.
    Postponed,
    Wrong(String),
}

#[test]
fn the_protocol_tests_pass_or_have_a_reason() {
    let table = Table::read();
    let nodes = three_nodes::start(memory_directory::make(), DEFAULT_SETTINGS);
    let shared = nodes.peers().expect("there are three nodes").addresses().to_variable();
    let waiting = Mutex::new(suite().into_iter());
    let next = || waiting.lock().unwrap().next();
    let outcomes = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while let Some(name) = next() {
                    let began = Instant::now();
                    let outcome = run_test(&table, &name, &shared);
                    println!("{name} ({} ms): {}", began.elapsed().as_millis(), outcome.describe());
                    outcomes.lock().unwrap().push((name, outcome));
                }
            });
        }
    });
    let outcomes = outcomes.into_inner().unwrap();
    let count = |wanted: Outcome| outcomes.iter().filter(|(_, outcome)| *outcome == wanted).count();
    let [passed, differing, postponed] = [Outcome::Passed, Outcome::Differs, Outcome::Postponed].map(count);
    println!("{passed} passed, {differing} differ for a reason, {postponed} are left to the long run");
    let wrong: Vec<_> =
        outcomes.iter().filter(|(_, outcome)| matches!(outcome, Outcome::Wrong(_))).map(|(name, _)| name).collect();
    assert!(wrong.is_empty(), "these tests do not match differences.toml: {wrong:#?}");
    assert!(passed > 0, "no test has run");
}

#[test]
fn the_table_names_only_existing_tests_and_scenarios() {
    let table = Table::read();
    let tests = suite();
    let scenarios: Vec<&str> = SCENARIOS.iter().chain(LAST).chain(GUARDED).map(|scenario| scenario.name).collect();
    for start in SUITE {
        assert!(tests.iter().any(|name| name.starts_with(start)), "{start}");
    }
    for test in table.tests() {
        assert!(tests.contains(&test.name), "{test:?}");
    }
    for field in table.fields() {
        assert!(scenarios.iter().any(|name| matches(&field.scenario, name)), "{field:?}");
    }
    for pattern in &table.slow {
        let mut names = tests.iter().map(String::as_str).chain(scenarios.iter().copied());
        assert!(names.any(|name| matches(pattern, name)), "{pattern}");
    }
}

#[test]
fn a_listed_test_must_fail_and_with_the_listed_message() {
    assert_eq!(Outcome::judge(None, None), Outcome::Passed);
    assert_eq!(Outcome::judge(Some("one broker"), Some("expected one broker: 3")), Outcome::Differs);
    assert_eq!(Outcome::judge(Some("one broker"), Some(NEEDS_OWN_NODES)), Outcome::Postponed);
    for (listed, failure) in [(Some("one broker"), None), (Some("one broker"), Some("other")), (None, Some("other"))] {
        assert!(matches!(Outcome::judge(listed, failure), Outcome::Wrong(_)), "{listed:?} {failure:?}");
    }
}

impl Outcome {
    /// Compares the message in the table with the output of a failed test.
    fn judge(listed: Option<&str>, failure: Option<&str>) -> Outcome {
        match (listed, failure) {
            (None, None) => Outcome::Passed,
            (Some(_), None) => Outcome::Wrong("no longer different".into()),
            (_, Some(output)) if output.contains(NEEDS_OWN_NODES) => Outcome::Postponed,
            (Some(message), Some(output)) if output.contains(message) => Outcome::Differs,
            (_, Some(output)) => Outcome::Wrong(format!("FAILED\n{output}")),
        }
    }

    fn describe(&self) -> &str {
        match self {
            Outcome::Passed => "passed",
            Outcome::Differs => "differs for a reason",
            Outcome::Postponed => "left to the long run",
            Outcome::Wrong(text) => text,
        }
    }
}

fn run_test(table: &Table, name: &str, shared: &str) -> Outcome {
    if table.postpones(name) {
        return Outcome::Postponed;
    }
    let finished = run(this_binary().args(["--exact", name]).env(SHARED_VARIABLE, shared), b"", TEST_TIMEOUT);
    let has_passed = finished.succeeded && finished.output.contains(" 1 passed;");
    let output = finished.output + &finished.errors;
    let listed = table.tests().find(|test| test.name == name).map(|test| test.message.as_str());
    Outcome::judge(listed, (!has_passed).then_some(output.as_str()))
}

/// The names of the tests, without those that only run on request.
fn suite() -> Vec<String> {
    let list = |options: &[&str]| -> Vec<String> {
        let listed = run(this_binary().arg("--list").args(options), b"", TEST_TIMEOUT).expect_success("the list");
        listed.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect()
    };
    let ignored = list(&["--ignored"]);
    let is_in_suite = |name: &String| SUITE.iter().any(|start| name.starts_with(start)) && !ignored.contains(name);
    list(&[]).into_iter().filter(is_in_suite).collect()
}

fn this_binary() -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    // Many tests are expected to panic, and a backtrace takes longer than most of them.
    command.env_remove("KLAMM_TEST_BOOTSTRAP").env("RUST_BACKTRACE", "0");
    command
}
