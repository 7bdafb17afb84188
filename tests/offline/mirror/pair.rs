//! A source and a single broker that mirrors it.

use crate::support::broker::Broker;
use crate::support::cluster::{Node, reserve_address};
use crate::support::programs::shell::Shell;
use crate::support::requests::{Topic, batches, fetch, topic_name};
use bytes::Bytes;
use serde_json::Value;
use std::fmt::Debug;
use std::time::{Duration, Instant};
use uuid::Uuid;

pub const SMALL: [&str; 3] =
    ["offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2", "group.initial.rebalance.delay.ms=0"];

/// Settings with which ACLs apply to the resources that have any.
pub const WITH_ACLS: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found=true",
];

pub struct Pair {
    pub source: Broker,
    pub target: Broker,
    /// Commands for the source.
    pub there: Shell,
    /// Commands for the target.
    pub here: Shell,
}

/// A source on a reserved port, after these commands.
pub fn source(settings: &[&str], commands: &str) -> Broker {
    let node = Node::new(1).listen(&reserve_address()).set(SMALL).set(settings);
    let source = node.start();
    Shell::new(source.address()).output(commands);
    source
}

/// The section of the mirror `prod`, with further keys or sections.
pub fn section(source: &str, keys: &str) -> String {
    format!("[mirror.prod]\nbrokers = '{source}'\ninterval = '100ms'\n{keys}\n")
}

/// Starts a node with this text as its configuration file.
pub fn start_with_file(node: Node, text: &str) -> Broker {
    node.set(SMALL).with_toml(text).start()
}

impl Pair {
    /// Mirrors a new source after these commands.
    pub fn start(commands: &str, keys: &str) -> Pair {
        Pair::with_source(source(&[], commands), keys)
    }

    pub fn with_source(source: Broker, keys: &str) -> Pair {
        let node = Node::new(1).listen(&reserve_address()).with_console().set(["log.retention.check.interval.ms=50"]);
        let target = start_with_file(node, &section(source.address(), keys));
        Pair { there: Shell::new(source.address()), here: Shell::new(target.address()), source, target }
    }

    /// Waits until partition 0 of `orders` has the same bytes on both sides, from this offset on.
    #[track_caller]
    pub fn wait_until_equal(&self, from: i64) {
        let expected = log(&self.source, 0, from).expect("the source has this offset");
        wait_for(|| log(&self.target, 0, from), |found| found.as_ref() == Ok(&expected));
    }

    /// Runs these commands at the source while the target is down.
    pub fn while_target_is_down(&mut self, commands: &str) {
        self.target.kill();
        self.there.output(commands);
        self.target.restart();
    }
}

pub fn orders() -> Topic {
    Topic { name: topic_name("orders"), id: Uuid::nil() }
}

/// The committed batches in a partition of `orders`, or an error code.
pub fn log(broker: &Broker, partition: i32, mut from: i64) -> Result<Bytes, i16> {
    let mut client = broker.client();
    let mut bytes = Vec::new();
    loop {
        let found = fetch(&mut client, 12, &orders(), partition, from);
        if found.error_code != 0 {
            return Err(found.error_code);
        }
        let batches = batches(&found);
        let Some(last) = batches.last() else { return Ok(bytes.into()) };
        from = last.base_offset + i64::from(last.last_offset_delta) + 1;
        batches.iter().for_each(|batch| bytes.extend(&batch.bytes));
    }
}

/// Waits until the status has a row with all these fields. A text need only contain the expected one.
#[track_caller]
pub fn wait_for_row(shell: &Shell, table: &str, expected: &Value) {
    let matches = |found: &Value, expected: &Value| match found.as_str().zip(expected.as_str()) {
        Some((found, expected)) => found.contains(expected),
        None => found == expected,
    };
    let has_row = |status: &String| {
        let status: Value = serde_json::from_str(status).unwrap_or_default();
        let mut rows = status[table].as_array().into_iter().flatten();
        rows.any(|row| expected.as_object().unwrap().iter().all(|(name, value)| matches(&row[name], value)))
    };
    wait_for(|| shell.run("klamm mirror status prod -o json").output, has_row);
}

/// Waits until a command prints this text among other things.
#[track_caller]
pub fn wait_for_output(shell: &Shell, line: &str, expected: &str) {
    wait_for(|| shell.run(line).output, |output| output.contains(expected));
}

/// Repeats `look` until its result is the expected one. A failure shows the last result.
#[track_caller]
pub fn wait_for<T: Debug>(look: impl Fn() -> T, is_expected: impl Fn(&T) -> bool) {
    let deadline = Instant::now() + Duration::from_secs(40);
    loop {
        let found = look();
        if is_expected(&found) {
            return;
        }
        assert!(Instant::now() < deadline, "still unexpected: {:.3000}", format!("{found:?}"));
        std::thread::sleep(Duration::from_millis(100));
    }
}
