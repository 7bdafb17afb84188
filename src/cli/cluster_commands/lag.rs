//! `klamm lag`: shows how far consumer groups are behind. With `--max`, the exit code tells scripts whether a limit is exceeded.
//!
//! Invariant: without a terminal, only options add columns or waiting time.

use super::group_lag::{PartitionLag, add_seconds, add_seconds_if_allowed, check_exists, groups, lags_of, report_gaps};
use super::lag_trend::{History, MEASURING_TIME_MAX, Sample};
use super::offline::{check_coordinator, missing_groups};
use super::output::{Output, Table};
use super::{ConnectionOptions, Failure, position, share_group, with_cluster};
use crate::cli::{FAILED, printable, units};
use crate::client::{Cluster, Partition};
use crate::config::Unit;
use crate::types::parse_duration;
use crate::wire::share_status::ShareStatus;
use clap::Args;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

const WATCH_INTERVAL: Duration = Duration::from_secs(2);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// A smaller lag can be just the time between two commits, and is not worth a wait that the user did not ask for.
const NOTABLE_SECONDS: i64 = 10;

/// Arguments of `klamm lag`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Lag in seconds is the age of the oldest record that a group has not read. It needs the permission to
read the topic. The lag of a share group is its unfinished records, including delayed ones. A partition
that is assigned but has no commit counts from its first offset. The command exits with 1 if a lag is
unknown or groups are missing, because a partition has no leader.

The trend is caught up, shrinking, steady, growing or stalled (no commits); measuring it takes two
commits of the group, and at most 12 seconds.

A terminal shows the seconds without an option, and then the trends of running groups that are more
than ten seconds behind. With --watch, it shows the trends of the last minute.

Examples:
  klamm lag  # all groups, the largest lag first
  klamm lag billing --watch  # each partition of one group, updated continuously
  klamm lag billing --max 1000  # exit with 1 if the lag exceeds 1000 records
  klamm lag billing --max 5min  # or five minutes"
)]
pub(in crate::cli) struct Arguments {
    /// Show each partition of these groups, instead of a summary of all groups.
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
    /// Exit with 1 if a group is missing, or if its lag exceeds this limit, such as 1000 or 5min.
    #[arg(long, value_name = "LIMIT", value_parser = Limit::parse)]
    max: Option<Limit>,
    /// Add the lag in seconds, and do not wait for trends.
    #[arg(long)]
    seconds: bool,
    /// Add the lag in seconds and the trend of each group.
    #[arg(long)]
    trend: bool,
    /// Refresh every two seconds.
    #[arg(short, long)]
    watch: bool,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug)]
enum Limit {
    Records(i64),
    Time(Duration),
}

impl Limit {
    fn parse(text: &str) -> Result<Limit, &'static str> {
        if Unit::Time(Duration::from_secs(1)).ambiguity(text).is_some() {
            return Err("M is ambiguous: write a number of records such as 1000000, or a time such as 1min");
        }
        let time = || parse_duration(text).map(Limit::Time).ok();
        text.parse()
            .map(Limit::Records)
            .ok()
            .or_else(time)
            .ok_or("expected a number of records, or a time such as 5min")
    }

    /// Describes how a group exceeds the limit, if it does.
    fn excess_of(self, group: &GroupLag) -> Option<String> {
        let (lag, max) = match self {
            Limit::Records(max) => (
                Some(group.records()).filter(|lag| *lag > max).map(|lag| units::plural(lag, "record"))?,
                max.to_string(),
            ),
            Limit::Time(max) => {
                let lag = Duration::from_secs(group.seconds()?.try_into().ok()?);
                ((lag > max).then(|| units::time(lag))?, units::time(max))
            }
        };
        Some(format!("group {} is {lag} behind, which exceeds the limit of {max}", group.name))
    }
}

struct GroupLag {
    name: String,
    partitions: Vec<PartitionLag>,
    /// Only for a share group on a terminal.
    statuses: BTreeMap<Partition, ShareStatus>,
}

impl GroupLag {
    fn records(&self) -> i64 {
        self.partitions.iter().filter_map(PartitionLag::records).sum()
    }

    fn seconds(&self) -> Option<i64> {
        self.partitions.iter().filter_map(|partition| partition.seconds).max()
    }
}

/// The samples of all groups.
struct Trends {
    started: Instant,
    histories: HashMap<String, History>,
}

impl Trends {
    fn add(&mut self, group: &GroupLag) {
        let committed = group.partitions.iter().filter_map(PartitionLag::finished).fold(0, i64::saturating_add);
        let sample = Sample { at: self.started.elapsed(), committed, lag: group.records() };
        self.histories.entry(group.name.clone()).or_default().add(sample);
    }

    /// Takes samples until these groups have a trend.
    async fn measure(&mut self, cluster: &mut Cluster, mut names: Vec<String>) -> Result<(), Failure> {
        // With very many groups, a round can take longer than a history lasts.
        while self.started.elapsed() < 3 * MEASURING_TIME_MAX {
            names.retain(|name| self.histories[name].trend().is_none());
            if names.is_empty() {
                break;
            }
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            for name in &names {
                self.add(&GroupLag {
                    name: name.clone(),
                    partitions: lags_of(cluster, name).await?,
                    statuses: BTreeMap::new(),
                });
            }
        }
        Ok(())
    }

    fn describe(&self, group: &str) -> String {
        self.histories[group].trend().map_or_else(|| "measuring".to_owned(), |trend| trend.describe())
    }
}

pub(in crate::cli) fn run(arguments: &Arguments) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        let mut trends = Trends { started: Instant::now(), histories: HashMap::new() };
        if !arguments.watch {
            for group in &arguments.groups {
                check_coordinator(cluster, group).await?;
            }
        }
        loop {
            let all = read(cluster, arguments).await?;
            all.iter().for_each(|group| trends.add(group));
            if arguments.trend && !arguments.watch {
                trends.measure(cluster, all.iter().map(|group| group.name.clone()).collect()).await?;
            }
            if arguments.watch && io::stdout().is_terminal() {
                // Move the cursor to the upper left corner and clear the screen.
                print!("\x1b[H\x1b[J");
            }
            arguments.output.print(&table(arguments, &all, &trends))?;
            all.iter().for_each(|group| report_gaps(&group.name, &group.partitions));
            let has_all_groups = !arguments.groups.is_empty() || missing_groups(cluster).await?.is_empty();
            if arguments.watch {
                tokio::time::sleep(WATCH_INTERVAL).await;
                continue;
            }
            if arguments.output.is_for_people() && !arguments.trend && !arguments.seconds && arguments.max.is_none() {
                follow_up(cluster, &all, &mut trends).await?;
            }
            let excesses: Vec<String> = all.iter().filter_map(|group| arguments.max?.excess_of(group)).collect();
            excesses.iter().for_each(|excess| eprintln!("klamm: {}", printable(excess)));
            let is_complete =
                has_all_groups && !all.iter().flat_map(|group| &group.partitions).any(PartitionLag::is_offline);
            return Ok(if is_complete && excesses.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) });
        }
    })
}

impl Arguments {
    fn asks_for_seconds(&self) -> bool {
        self.seconds || self.trend || matches!(self.max, Some(Limit::Time(_)))
    }
}

/// The lag of groups, the largest first.
async fn read(cluster: &mut Cluster, arguments: &Arguments) -> Result<Vec<GroupLag>, Failure> {
    let names: Vec<String> = match &arguments.groups[..] {
        [] => groups(cluster).await?.into_keys().collect(),
        named => named.to_vec(),
    };
    let mut all = Vec::new();
    for name in names {
        let mut partitions = lags_of(cluster, &name).await?;
        partitions.retain(|partition| !partition.is_only_assigned());
        if partitions.is_empty() && !arguments.groups.is_empty() {
            check_exists(cluster, &name).await?;
        }
        if arguments.asks_for_seconds() {
            add_seconds(cluster, &mut partitions).await?;
        } else if arguments.output.is_for_people() {
            add_seconds_if_allowed(cluster, &mut partitions).await?;
        }
        let mut statuses = BTreeMap::new();
        if arguments.output.is_for_people() && partitions.iter().any(|partition| partition.share.is_some()) {
            statuses = share_group::statuses(cluster, &name).await;
        }
        all.push(GroupLag { name, partitions, statuses });
    }
    all.sort_by_key(|group| std::cmp::Reverse(group.records()));
    Ok(all)
}

fn table(arguments: &Arguments, all: &[GroupLag], trends: &Trends) -> Table {
    let mut table = match arguments.groups.len() {
        0 => Table::new(&["group", "lag", "partitions"]),
        _ => Table::new(&["group", "topic", "partition", "committed", "end", "lag"]),
    };
    // The group and the seconds of each row.
    let mut rows: Vec<(&str, Option<i64>)> = Vec::new();
    let mut statuses: Vec<Vec<&ShareStatus>> = Vec::new();
    for group in all {
        let name = group.name.as_str();
        if arguments.groups.is_empty() {
            table.row([name.into(), group.records().into(), group.partitions.len().into()]);
            rows.push((name, group.seconds()));
            statuses.push(group.statuses.values().collect());
            continue;
        }
        for lag in &group.partitions {
            let ((topic, index), committed, end) = (&lag.partition, lag.committed.into(), lag.end.into());
            table.row([name.into(), topic.clone().into(), (*index).into(), committed, end, lag.records().into()]);
            rows.push((name, lag.seconds));
            statuses.push(group.statuses.get(&lag.partition).into_iter().collect());
        }
    }
    let is_for_people = arguments.output.is_for_people();
    if is_for_people || arguments.asks_for_seconds() {
        table.column("lag seconds", rows.iter().map(|(_, seconds)| (*seconds).into()));
    }
    if statuses.iter().any(|row| !row.is_empty()) {
        share_group::add_columns(&mut table, &statuses);
    }
    if is_for_people && (arguments.trend || arguments.watch) {
        table.column("trend", rows.iter().map(|(name, _)| trends.describe(name).into()));
    } else if arguments.trend {
        let of_rows = || rows.iter().map(|(name, _)| trends.histories[*name].trend());
        table.column("trend", of_rows().map(|trend| trend.map(|trend| trend.direction.name()).into()));
        let rounded = |rate: f64| (rate * 10.0).round() / 10.0;
        table.column(
            "lag per second",
            of_rows().map(|trend| Value::from(trend.map(|trend| rounded(trend.records_per_second)))),
        );
    }
    table
}

/// Prints the trends of groups that are notably behind. They follow the table, so that the user need not wait for it.
async fn follow_up(cluster: &mut Cluster, all: &[GroupLag], trends: &mut Trends) -> Result<(), Failure> {
    let behind: Vec<&GroupLag> = all.iter().filter(|group| group.seconds() > Some(NOTABLE_SECONDS)).collect();
    if behind.is_empty() {
        return Ok(());
    }
    let states = groups(cluster).await?;
    let is_running = |group: &&GroupLag| states.get(&group.name).is_some_and(|(state, _)| state != "Empty");
    let (running, stopped): (Vec<&GroupLag>, Vec<&GroupLag>) = behind.into_iter().partition(is_running);
    let mut out = io::stdout();
    writeln!(out)?;
    for group in stopped.iter().chain(&running) {
        let oldest = group.partitions.iter().max_by_key(|lag| lag.seconds).map(|lag| &lag.partition);
        if let Some(((topic, index), status)) = oldest.and_then(|partition| group.statuses.get_key_value(partition))
            && let Some(reason) = share_group::explain(status, position::now())
        {
            writeln!(
                out,
                "{}",
                printable(format_args!("{}: {topic}-{index} at offset {}: {reason}", group.name, status.start_offset))
            )?;
        }
    }
    for group in stopped {
        writeln!(out, "{}: no members", printable(&group.name))?;
    }
    if !running.is_empty() {
        write!(out, "measuring the trend for up to {}…", units::time(MEASURING_TIME_MAX))?;
        out.flush()?;
        trends.measure(cluster, running.iter().map(|group| group.name.clone()).collect()).await?;
        // Moves to the start of the line and clears it.
        write!(out, "\r\x1b[K")?;
    }
    for group in running {
        writeln!(out, "{}: {}", printable(&group.name), trends.describe(&group.name))?;
    }
    Ok(())
}
