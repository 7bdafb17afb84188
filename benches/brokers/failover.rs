//! The rows `failover`: the pauses of real clients when a node of a cluster fails, beside Apache Kafka.
//!
//! They need the simulated hosts, the faults and the ledger of `tests/system`, so this module runs that suite's measurement. Only the broker
//! is optimized.

#[path = "../../tests/system/failover/pause_table/rows.rs"]
#[allow(dead_code)]
mod table;

use crate::Result;
use std::path::Path;
use std::process::Command;
use table::ROWS;

const PREFIX: &str = "failover";
const TEST: &str = "failover::pause_table::pauses_of_clients_after_each_failure";
/// For variables that are not set: the heap of the other rows, and a repair soon after the timeout of Java's requests.
const DEFAULTS: [(&str, &str); 2] = [("_JAVA_OPTIONS", "-Xmx1g"), ("KLAMM_TEST_SECONDS", "40")];

#[derive(Debug, clap::Args)]
pub struct Options {
    /// Measure only this side of the rows `failover`
    #[arg(long, value_parser = ["klamm", "kafka"])]
    side: Option<String>,
    /// Run the long rows of `failover` this many times
    #[arg(long, default_value_t = 1)]
    long_runs: usize,
}

/// The keys and titles of the rows that start with one of `keys`; of all rows if there is none.
pub fn list(keys: &[String]) -> impl Iterator<Item = (&'static str, &'static str)> {
    let is_chosen = |row: &&table::Row| keys.is_empty() || keys.iter().any(|key| row.key.starts_with(key));
    ROWS.iter().filter(is_chosen).map(|row| (row.key, row.title))
}

/// Prints the table for the rows that `keys` name. They need root, so they run only then.
pub fn run(keys: &[String], runs: usize, binary: &Path, options: &Options) -> Result<()> {
    let keys: Vec<&str> = keys.iter().map(String::as_str).filter(|key| key.starts_with(PREFIX)).collect();
    if keys.is_empty() {
        return Ok(());
    }
    let status = Command::new(env!("CARGO"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args(["test", "--test", "system", "--", "--ignored", "--nocapture", "--exact", TEST])
        .envs(DEFAULTS.into_iter().filter(|(name, _)| std::env::var_os(name).is_none()))
        .env("KLAMM_TEST_BINARY", binary)
        .env("KLAMM_TEST_ROWS", keys.join(","))
        .env("KLAMM_TEST_ROUNDS", runs.to_string())
        .env("KLAMM_TEST_LONG_ROUNDS", options.long_runs.to_string())
        .envs(options.side.iter().map(|side| ("KLAMM_TEST_SIDES", side)))
        .status()?;
    if status.success() { Ok(()) } else { Err(format!("the rows `{PREFIX}` failed: {status}").into()) }
}
