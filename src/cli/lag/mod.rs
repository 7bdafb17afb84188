//! `klamm lag`: shows how far consumer groups are behind. With `--max`, the exit code tells scripts whether a limit is exceeded.
//!
//! The lag as a time can need a fetch of the first unread records, which could take minutes under a low quota. So if a
//! fetch is throttled for half a second or more, the time is `-`. With `--seconds`, `--trend`, or `--max` with a time,
//! the command waits and retries instead, up to `request.timeout.ms` for one fetch.
//!
//! Invariant: without a terminal, only options add columns or waiting time.

mod trend;

use super::connection::offline::{await_group_coordinators, check_coordinators, missing_groups};
use super::input::position;
use super::output::group_lag::{Diagnosis, add_times_if_allowed, check_exists, diagnoses, report, seconds};
use super::output::{Output, Table, cells, share_group};
use super::{ConnectionOptions, FAILED, Failure, printable, with_cluster};
use crate::client::admin::{Admin, DescribedLag, Group, GroupLag, PartitionLag, ShareStatuses, Task};
use crate::tools::diagnosis::{Detail, Remark, Weight};
use crate::types::text;
use crate::types::{GroupId, GroupKind, TimestampMs, parse_duration};
use crate::wire::ErrorCode;
use crate::wire::share_status::ShareStatus;
use clap::Args;
use klamm_config::Unit;
use klamm_services::applications::unread::add_times;
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use trend::{History, MEASURING_TIME_MAX, Sample};

const WATCH_INTERVAL: Duration = Duration::from_secs(2);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// A smaller lag can be just the time between two commits, and is not worth a wait that the user did not ask for.
const NOTABLE_SECONDS: u64 = 10;

/// Arguments of `klamm lag`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Lag in seconds is the age of the first record that a group has not committed. To see it, you need
permission to read the topic. If a consumer group has no commit for an assigned partition, lag counts
from the first offset. The lag of a share group is the number of its unfinished records, including
delayed ones.

On standard error, the command says why a group is stuck or gets no records, as far as that is known.

The command exits with 1 if a named group does not exist. Without --watch, it also exits with 1 if a
leaderless partition makes the result incomplete. A lag that is not completely known is shown as `-`,
and never passes --max.

A group has one of five trends: `caught up`, `shrinking`, `steady`, `growing` or `stalled` (no commits).
Lag rises between commits, so the command measures it right after a commit, and again after a commit at
least two seconds later. It waits up to about 12 seconds for these two commits.

On a terminal, the table includes the lag in seconds. If a group has members and is more than ten seconds
behind, its trend appears below the table by default. With --watch, the table itself shows each group's
trend over the last minute.

Examples:
  klamm lag  # all groups, the largest lag first
  klamm lag billing --watch  # each partition of one group, updated continuously
  klamm lag billing --max 1000  # exit with 1 if the lag exceeds 1000 records
  klamm lag billing --max 5min  # or five minutes"
)]
pub(super) struct Arguments {
    /// Show each partition of these groups, instead of a summary of all groups.
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
    /// Exit with 1 if a group's lag is unknown or exceeds this limit, such as 1000 or 5min; not checked with --watch.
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

    /// Says why a group does not pass the check, if it does not. An unknown lag may exceed any limit.
    fn describe_failure(self, group: &Reading) -> Option<String> {
        let (excess, max) = match self {
            Limit::Records(max) => {
                (group.lag.total().map(|lag| (lag > max).then(|| text::plural(lag, "record"))), max.to_string())
            }
            Limit::Time(max) => (
                group.seconds().map(Duration::from_secs).map(|lag| (lag > max).then(|| text::compact_duration(lag))),
                text::compact_duration(max),
            ),
        };
        let id = &group.lag.id;
        match excess {
            Some(excess) => excess.map(|lag| format!("group {id} is {lag} behind, which exceeds the limit of {max}")),
            None if group.lag.total().is_some() => Some(format!(
                "the lag of group {id} may exceed the limit of {max}: an unread record has no timestamp; use a limit in records"
            )),
            None => Some(format!("the lag of group {id} is unknown, and may exceed the limit of {max}")),
        }
    }
}

/// The lag of a group at one time.
struct Reading {
    described: Group,
    lag: GroupLag,
    remarks: Vec<Remark>,
    at: TimestampMs,
    /// Only for a share group on a terminal.
    statuses: ShareStatuses,
}

impl Reading {
    /// The lag in seconds; `None` if a part of it is unknown, or if the times were not added.
    fn seconds(&self) -> Option<u64> {
        let has_times = self.lag.partitions.iter().all(|lag| lag.unread_since.is_some());
        self.lag.age(self.at).filter(|_| has_times).map(|age| age.as_secs())
    }
}

/// The samples of the groups whose lag is known.
struct Trends {
    started: Instant,
    histories: HashMap<GroupId, History>,
}

impl Trends {
    fn add(&mut self, group: &GroupLag) {
        let group = group.in_subscribed_topics();
        let Some(lag) = group.total() else {
            self.histories.remove(&group.id);
            return;
        };
        // This number grows with each record that the group finishes.
        let finished = |lag: &PartitionLag| {
            let in_share_group = lag.end.zip(lag.unfinished).map(|(end, unfinished)| end.0 - unfinished);
            in_share_group.or(lag.position().map(|offset| offset.0))
        };
        let committed = group.partitions.iter().filter_map(finished).fold(0, i64::saturating_add);
        let sample = Sample { at: self.started.elapsed(), committed, lag };
        self.histories.entry(group.id.clone()).or_default().add(sample);
    }

    /// Takes samples until these groups have a trend.
    async fn measure(&mut self, admin: &Admin, mut names: Vec<GroupId>) -> Result<(), Failure> {
        // With very many groups, a round can take longer than a history lasts.
        while self.started.elapsed() < 3 * MEASURING_TIME_MAX {
            names.retain(|name| self.histories.get(name).is_some_and(|history| history.trend().is_none()));
            if names.is_empty() {
                break;
            }
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            admin.lags(&names).await?.iter().for_each(|group| self.add(&group.lag));
        }
        Ok(())
    }

    fn describe(&self, group: &str) -> String {
        let Some(history) = self.histories.get(group) else { return "unknown".to_owned() };
        history.trend().map_or_else(|| "measuring".to_owned(), |trend| trend.describe())
    }
}

pub(super) fn run(arguments: &Arguments) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        let mut trends = Trends { started: Instant::now(), histories: HashMap::new() };
        if !arguments.watch {
            if arguments.groups.is_empty() {
                await_group_coordinators(cluster).await?;
            }
            check_coordinators(cluster, &arguments.groups).await?;
        }
        loop {
            let admin = cluster.admin();
            let all = read(&admin, arguments).await?;
            all.iter().for_each(|group| trends.add(&group.lag));
            if arguments.trend && !arguments.watch {
                trends.measure(&admin, all.iter().map(|group| group.lag.id.clone()).collect()).await?;
            }
            if arguments.watch && io::stdout().is_terminal() {
                // Move the cursor to the upper left corner and clear the screen.
                print!("\x1b[H\x1b[J");
            }
            arguments.output.print(&table(arguments, &all, &trends))?;
            all.iter().for_each(|group| report(&group.lag, &group.remarks, |weight| arguments.shows(weight)));
            let has_all_groups = !arguments.groups.is_empty() || missing_groups(cluster).await?.is_empty();
            if arguments.watch {
                tokio::time::sleep(WATCH_INTERVAL).await;
                continue;
            }
            if arguments.output.is_for_people() && !arguments.trend && !arguments.seconds && arguments.max.is_none() {
                follow_up(&admin, &all, &mut trends).await?;
            }
            let failures: Vec<String> = all.iter().filter_map(|group| arguments.max?.describe_failure(group)).collect();
            failures.iter().for_each(|failure| eprintln!("klamm: {}", printable(failure)));
            let is_complete =
                has_all_groups && !all.iter().flat_map(|group| &group.lag.partitions).any(PartitionLag::is_offline);
            return Ok(if is_complete && failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) });
        }
    })
}

impl Arguments {
    fn shows(&self, weight: Weight) -> bool {
        match weight {
            Weight::Alarm(_) | Weight::Warning => true,
            Weight::Hint => !self.groups.is_empty(),
            Weight::Summary => false,
        }
    }

    fn asks_for_seconds(&self) -> bool {
        self.seconds || self.trend || matches!(self.max, Some(Limit::Time(_)))
    }
}

/// The lag of groups, the largest first.
async fn read(admin: &Admin, arguments: &Arguments) -> Result<Vec<Reading>, Failure> {
    let named = Vec::from_iter(arguments.groups.iter().map(|name| GroupId::from(name.as_str())));
    let mut groups = if named.is_empty() { admin.all_lags().await? } else { admin.lags(&named).await? };
    for DescribedLag { group, lag } in &mut groups {
        let is_share_group = lag.kind == GroupKind::Share;
        // An assignment may name a partition that was deleted, or that the user may not describe.
        let is_missing = |lag: &mut PartitionLag| {
            !is_share_group && lag.committed.is_none() && lag.end.is_none() && !lag.is_leaderless
        };
        let missing = Vec::from_iter(lag.partitions.extract_if(.., is_missing));
        lag.may_lack_partitions |= has_hidden_topic(admin, group, &missing).await;
        if lag.partitions.is_empty() && !named.is_empty() {
            if group.is_dead() {
                check_exists(admin, group.id.as_str()).await?;
            }
            let name = printable(&group.id);
            eprintln!("klamm: group {name} has no offsets, or only in topics that you may not describe");
        }
    }
    let detail = if arguments.shows(Weight::Hint) { Detail::Hints } else { Detail::Warnings };
    let diagnoses = diagnoses(admin, &groups, detail).await;
    let lags = groups.iter_mut().flat_map(|group| &mut group.lag.partitions).collect();
    if arguments.asks_for_seconds() {
        add_times(admin, lags).await?;
    } else if arguments.output.is_for_people() {
        add_times_if_allowed(admin, lags).await?;
    }
    let at = TimestampMs(position::now());
    let reading = |(DescribedLag { group, lag }, Diagnosis { remarks, statuses })| {
        let statuses = if arguments.output.is_for_people() { statuses } else { ShareStatuses::new() };
        Reading { described: group, lag, remarks, at, statuses }
    };
    let mut all = Vec::from_iter(groups.into_iter().zip(diagnoses).map(reading));
    all.sort_by_cached_key(|group| std::cmp::Reverse(group.lag.records(None)));
    Ok(all)
}

/// Whether members read a topic that the user may not describe. With the newer protocols, the whole group then cannot be described.
async fn has_hidden_topic(admin: &Admin, group: &Group, missing: &[PartitionLag]) -> bool {
    let topics = Vec::from_iter(BTreeSet::from_iter(missing.iter().map(|lag| lag.partition.topic.as_str())));
    let error = if group.is_dead() {
        admin.describe_group(group.id.as_str()).await.err()
    } else if topics.is_empty() {
        None
    } else {
        admin.router().leaders(&topics).await.err()
    };
    error.is_some_and(|error| error.error_code() == Some(ErrorCode::TopicAuthorizationFailed))
}

fn table(arguments: &Arguments, all: &[Reading], trends: &Trends) -> Table {
    let mut table = match arguments.groups.len() {
        0 => Table::new(&["group", "lag", "partitions"]),
        _ => Table::new(&["group", "topic", "partition", "committed", "end", "lag"]),
    };
    // The group and the seconds of each row.
    let mut rows: Vec<(&str, Option<u64>)> = Vec::new();
    let mut statuses: Vec<Vec<&ShareStatus>> = Vec::new();
    let mut tasks: Vec<Option<&Task>> = Vec::new();
    for group in all {
        let name = group.lag.id.as_str();
        if arguments.groups.is_empty() {
            table.row(cells![name, group.lag.total(), group.lag.partitions.len()]);
            rows.push((name, group.seconds()));
            statuses.push(group.statuses.values().collect());
            continue;
        }
        let readers =
            group.described.tasks.iter().flat_map(|task| task.partitions.iter().map(move |read| (read, task)));
        let readers: HashMap<_, _> = readers.collect();
        for lag in &group.lag.partitions {
            tasks.push(readers.get(&lag.partition).copied());
            table.row(cells![
                name,
                lag.partition.topic.as_str(),
                lag.partition.partition.0,
                lag.committed.map(|offset| offset.0),
                lag.end.map(|offset| offset.0),
                lag.records()
            ]);
            rows.push((name, seconds(lag, group.at)));
            statuses.push(group.statuses.get(&lag.partition).into_iter().collect());
        }
    }
    let is_for_people = arguments.output.is_for_people();
    if is_for_people || arguments.asks_for_seconds() {
        table.column("lag seconds", rows.iter().map(|(_, seconds)| (*seconds).into()));
    }
    if is_for_people && tasks.iter().any(Option::is_some) {
        table.column("task", tasks.iter().map(|task| task.map(|task| task.id.as_str()).into()));
        table.column("standbys", tasks.iter().map(|task| task.map(|task| task.standbys.len()).into()));
    }
    if statuses.iter().any(|row| !row.is_empty()) {
        share_group::add_columns(&mut table, &statuses);
    }
    if is_for_people && (arguments.trend || arguments.watch) {
        table.column("trend", rows.iter().map(|(name, _)| trends.describe(name).into()));
    } else if arguments.trend {
        let row_trends = || rows.iter().map(|(name, _)| trends.histories.get(*name).and_then(History::trend));
        table.column("trend", row_trends().map(|trend| trend.map(|trend| trend.direction.name()).into()));
        let rounded = |rate: f64| (rate * 10.0).round() / 10.0;
        table.column(
            "lag per second",
            row_trends().map(|trend| Value::from(trend.map(|trend| rounded(trend.records_per_second)))),
        );
    }
    table
}

/// Prints the trends of groups that are notably behind. They follow the table, so that the user need not wait for it.
async fn follow_up(admin: &Admin, all: &[Reading], trends: &mut Trends) -> Result<(), Failure> {
    let behind: Vec<&Reading> = all.iter().filter(|group| group.seconds() > Some(NOTABLE_SECONDS)).collect();
    if behind.is_empty() {
        return Ok(());
    }
    let states = admin.all_groups().await?;
    let is_running = |group: &&Reading| states.get(group.lag.id.as_str()).is_some_and(|listed| listed.state != "Empty");
    let (running, stopped): (Vec<&Reading>, Vec<&Reading>) = behind.into_iter().partition(is_running);
    let mut out = io::stdout();
    writeln!(out)?;
    for group in stopped.iter().chain(&running) {
        let oldest = group.lag.partitions.iter().max_by_key(|lag| seconds(lag, group.at)).map(|lag| &lag.partition);
        if let Some((partition, status)) = oldest.and_then(|partition| group.statuses.get_key_value(partition))
            && let Some(reason) = share_group::explain(status, position::now())
        {
            writeln!(
                out,
                "{}",
                printable(format_args!("{}: {partition} at offset {}: {reason}", group.lag.id, status.start_offset))
            )?;
        }
    }
    for group in stopped {
        writeln!(out, "{}: no members", printable(&group.lag.id))?;
    }
    if !running.is_empty() {
        write!(out, "measuring the trend for up to {}…", text::compact_duration(MEASURING_TIME_MAX))?;
        out.flush()?;
        trends.measure(admin, running.iter().map(|group| group.lag.id.clone()).collect()).await?;
        // Moves to the start of the line and clears it.
        write!(out, "\r\x1b[K")?;
    }
    for group in running {
        writeln!(out, "{}: {}", printable(&group.lag.id), trends.describe(group.lag.id.as_str()))?;
    }
    Ok(())
}
