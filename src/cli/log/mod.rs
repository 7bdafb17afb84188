//! `klamm log`: inspects the logs of a data directory without a broker. This file implements `verify` and `reindex`.
//!
//! Invariants:
//! * `verify` changes nothing, and refuses a directory that a broker is using;
//! * the exit code is 0 without problems, 1 with problems, 2 if the directory cannot be read;
//! * findings and the final table go to standard output, progress to standard error.

mod dump;

use super::{FAILED, USAGE, fail};
use crate::output::report_done;
use crate::owner::warn_root;
use crate::storage::{StoredMetadata, Verifier, VerifierEvent, VerifierSummary, distrust_indexes};
use crate::types::text::counted;
use crate::types::{ClusterId, TopicId, TopicPartition};
use clap::{Args, Subcommand};
use klamm_config::{BrokerConfig, Environment, Flags};
use klamm_protocol::metadata::Replay;
use std::collections::BTreeSet;
use std::fmt::{Display, Write as _};
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub(super) struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Clone, Debug, PartialEq, Eq)]
enum Command {
    /// Verify the logs in the data directory of a stopped broker.
    Verify(Verify),
    /// Make the next start of a stopped broker rebuild the indexes of its logs.
    Reindex(Reindex),
    /// List the record batches of segments, with their offsets, sizes and checksum results.
    Inspect(dump::Inspect),
    /// Print the records of segments.
    Cat(dump::Cat),
}

#[derive(Args, Clone, Debug, PartialEq, Eq)]
#[command(
    after_help = "The command checks the partitions' batches, indexes, producer snapshots and checkpoints. It changes
nothing, and exits with 1 if it finds a problem. Without --data-dir, the first argument is the data
directory. Without any argument, the command checks the directory that `klamm serve` would use."
)]
struct Verify {
    /// Verify this data directory.
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
    /// Verify only these topics or partitions (orders, orders-0).
    #[arg(value_name = "DIRECTORY|TOPIC[-PARTITION]")]
    names: Vec<String>,
}

#[derive(Args, Clone, Debug, PartialEq, Eq)]
struct Reindex {
    /// Data directory of the broker.
    directory: PathBuf,
    /// Rebuild only those of these topics or partitions (orders, orders-0).
    #[arg(value_name = "TOPIC[-PARTITION]")]
    names: Vec<String>,
}

/// Runs `klamm log`.
pub(super) fn run(arguments: &Arguments) -> ExitCode {
    let outcome = match &arguments.command {
        Command::Verify(arguments) => verify(arguments),
        Command::Reindex(arguments) => reindex(arguments),
        Command::Inspect(arguments) => return dump::inspect(arguments),
        Command::Cat(arguments) => return dump::cat(arguments),
    };
    outcome.unwrap_or_else(|error| fail(USAGE, error))
}

fn verify(arguments: &Verify) -> Result<ExitCode, String> {
    let (directory, names) = directory_and_names(arguments)?;
    let verifier = Verifier::open(&directory).map_err(|error| error.to_string())?.with_decoder(topic_ids);
    let selected = select(&verifier, names)?;
    let mut out = Output::default();
    let mut progress = VerifyProgress::new(selected.len());
    let mut rows: Vec<(String, VerifierSummary)> = Vec::new();
    let mut total = VerifierSummary::default();
    if names.is_empty() {
        total += verifier.verify_directory(&mut |news| out.take(news));
    }
    for topic_partition in selected {
        let tally = verifier.verify(topic_partition, &mut |news| {
            out.take(news);
            progress.take(news);
        });
        progress.partitions_done += 1;
        total += tally;
        match rows.last_mut() {
            Some((topic, sum)) if topic == topic_partition.topic.as_str() => *sum += tally,
            Some(_) | None => rows.push((topic_partition.topic.to_string(), tally)),
        }
    }
    out.print(&table(&rows, &total));
    out.finish()?;
    Ok(if total.problems == 0 { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}

fn reindex(Reindex { directory, names }: &Reindex) -> Result<ExitCode, String> {
    // It keeps brokers from starting.
    let verifier = Verifier::open(directory).map_err(|error| error.to_string())?;
    let selected = select(&verifier, names)?;
    warn_root(directory);
    for partition in &selected {
        distrust_indexes(verifier.directory_of(partition)).map_err(|error| error.to_string())?;
    }
    report_done(format_args!("the next start rebuilds the indexes of {}", counted(selected.len(), "partition")));
    Ok(ExitCode::SUCCESS)
}

fn directory_and_names(arguments: &Verify) -> Result<(PathBuf, &[String]), String> {
    match (&arguments.data_dir, arguments.names.split_first()) {
        (Some(directory), _) => Ok((directory.clone(), &arguments.names)),
        (None, Some((directory, names))) => Ok((directory.into(), names)),
        (None, None) => {
            let config = BrokerConfig::load_in(&Environment::from_process(), None, &Flags::default());
            Ok((config.map_err(|error| error.to_string())?.data_dir, &[]))
        }
    }
}

/// The partitions with these topic or partition names, or all partitions if there are no names.
fn select<'a>(verifier: &'a Verifier, names: &[String]) -> Result<Vec<&'a TopicPartition>, String> {
    let matches = |name: &String, p: &TopicPartition| p.topic.as_str() == name || p.to_string() == *name;
    if let Some(unknown) = names.iter().find(|name| !verifier.partitions().any(|p| matches(name, p))) {
        return Err(format!("the data directory has no topic or partition '{unknown}', or it has never had a record"));
    }
    let is_selected = |p: &&TopicPartition| names.is_empty() || names.iter().any(|name| matches(name, p));
    Ok(verifier.partitions().filter(is_selected).collect())
}

/// Prints findings immediately. A write error is kept and reported at the end.
#[derive(Default)]
struct Output {
    failure: Option<io::Error>,
}

impl Output {
    fn take(&mut self, news: VerifierEvent<'_>) {
        match news {
            VerifierEvent::Found(finding) => self.print(&format!("{finding}\n")),
            VerifierEvent::Segment { .. } => {}
        }
    }

    fn print(&mut self, text: &str) {
        if self.failure.is_none() {
            self.failure = io::stdout().write_all(text.as_bytes()).err();
        }
    }

    fn finish(self) -> Result<(), String> {
        self.failure.map_or(Ok(()), |error| Err(format!("standard output: {error}")))
    }
}

struct VerifyProgress {
    partitions: usize,
    partitions_done: usize,
    bytes: u64,
    printed_at: Instant,
}

impl VerifyProgress {
    fn new(partitions: usize) -> VerifyProgress {
        VerifyProgress { partitions, partitions_done: 0, bytes: 0, printed_at: Instant::now() }
    }

    fn take(&mut self, news: VerifierEvent<'_>) {
        match news {
            VerifierEvent::Found(_) => {}
            VerifierEvent::Segment { bytes } => self.bytes += bytes,
        }
        if self.printed_at.elapsed() >= PROGRESS_INTERVAL {
            self.printed_at = Instant::now();
            let megabytes = self.bytes >> 20;
            eprintln!("verified {} of {} partitions, {megabytes} MiB", self.partitions_done, self.partitions);
        }
    }
}

/// A row for each topic, followed by the totals.
fn table(rows: &[(String, VerifierSummary)], total: &VerifierSummary) -> String {
    let width = rows.iter().map(|(topic, _)| topic.len()).chain([5]).max().unwrap_or_default();
    let mut text = String::new();
    let mut line = |name: &str, cells: [&dyn Display; 6]| {
        let [partitions, segments, batches, records, bytes, problems] = cells;
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "{name:width$} {partitions:>10} {segments:>10} {batches:>12} {records:>14} {bytes:>16} {problems:>9}"
        );
    };
    line("topic", [&"partitions", &"segments", &"batches", &"records", &"bytes", &"problems"]);
    let all = ("all".to_owned(), *total);
    for (name, tally) in rows.iter().chain([&all]) {
        let VerifierSummary { partitions, segments, batches, records, bytes, problems } = tally;
        line(name, [partitions, segments, batches, records, bytes, problems]);
    }
    text
}

fn topic_ids(stored: &StoredMetadata, cluster_id: ClusterId) -> Option<BTreeSet<TopicId>> {
    let mut replay = Replay::new(cluster_id);
    stored.snapshot.iter().try_for_each(|(end, bytes)| replay.snapshot(*end, bytes)).ok()?;
    replay.batches(&stored.batches).ok()?;
    Some(replay.image().topics().map(|topic| topic.id).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_directory_comes_from_the_flag_or_the_first_argument() {
        let named = |data_dir: Option<&str>, names: &[&str]| {
            let arguments = Verify {
                data_dir: data_dir.map(PathBuf::from),
                names: names.iter().map(|name| (*name).to_owned()).collect(),
            };
            let (directory, names) = directory_and_names(&arguments).unwrap();
            (directory, names.to_vec())
        };
        assert_eq!(named(Some("d"), &["orders"]), ("d".into(), vec!["orders".to_owned()]));
        assert_eq!(named(None, &["d", "orders-0"]), ("d".into(), vec!["orders-0".to_owned()]));
        assert_eq!(named(None, &["d"]), ("d".into(), vec![]));
        assert!(named(None, &[]).1.is_empty());
    }

    #[test]
    fn the_table_has_a_row_for_each_topic_and_the_totals() {
        let orders = VerifierSummary { partitions: 2, segments: 3, batches: 4, records: 5, bytes: 6, problems: 1 };
        let text = table(&[("orders".into(), orders)], &orders);
        let rows: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(rows[0], ["topic", "partitions", "segments", "batches", "records", "bytes", "problems"]);
        assert_eq!(rows[1], ["orders", "2", "3", "4", "5", "6", "1"]);
        assert_eq!(rows[2], ["all", "2", "3", "4", "5", "6", "1"]);
    }
}
