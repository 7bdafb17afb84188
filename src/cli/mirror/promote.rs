//! `klamm mirror promote`.
//!
//! Invariant: without `--force`, topics are promoted only after the source has confirmed, since the start of the command, that all their
//! records and settings are committed here, and the offsets of groups were copied after that.

use super::changes::{EXISTING, names, new_state};
use super::status::{find, find_fresh, select};
use crate::client::Cluster;
use crate::client::admin::SettingChanges;
use crate::output::{Output, Table, cells};
use crate::types::parse_duration;
use crate::types::text::compact_duration;
use crate::{Confirmation, FAILED, Failure, printable, usage};
use clap::Args;
use klamm_config::{MirrorState, Mirrored};
use klamm_services::mirror::report::{GroupState, TopicReport, TopicState, invalid_setting};
use klamm_services::mirror::status::MirrorStatus;
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// For how long the source must have had no new record.
const QUIET_MS_MIN: i64 = 3000;
const POLL_PAUSE: Duration = Duration::from_millis(200);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Arguments of `klamm mirror promote`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Stop the producers of the source cluster first. While the command waits for the copy,
producers that switch to this cluster get a retriable error. A finished promotion cannot be undone.

A normal promotion needs no confirmation. A promotion with --force can lose records that are not copied
yet, so the command asks for confirmation first.")]
pub(crate) struct Arguments {
    /// Name of the mirror.
    mirror: String,
    /// Mirrored topics to promote [default: all]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// Do not wait for the source. Records that are not copied yet are left out, and open transactions are aborted in the copy.
    /// Retention and compaction pause until `klamm mirror approve`.
    #[arg(long)]
    force: bool,
    /// Wait at most this long for the copy, and as long again for the topics to become writable.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) async fn run(cluster: &Cluster, arguments: &Arguments, output: Output) -> Result<ExitCode, Failure> {
    let began = Instant::now();
    let mut status = first_status(cluster, arguments).await?;
    let selected = select(&status, &arguments.topics, &EXISTING)?;
    if selected.is_empty() {
        return Err(usage("the mirror has not created any topic; see `klamm mirror status`"));
    }
    let all = names(&selected);
    let pending: Vec<&TopicReport> = selected.into_iter().filter(|topic| topic.state != TopicState::Promoted).collect();
    if !confirm(arguments, &status, &pending)? {
        return Ok(ExitCode::SUCCESS);
    }
    let pending = names(&pending);
    if !arguments.force && !pending.is_empty() {
        let changes: Vec<_> = pending.iter().map(|topic| (topic.clone(), new_state(MirrorState::Promoting))).collect();
        cluster.admin().alter_all_topics(&changes).await?;
        if !wait_until_complete(cluster, arguments, &pending).await? {
            if let Ok(status) = find(cluster, &arguments.mirror).await {
                name_groups(&status, &[]);
            }
            eprintln!(
                "klamm: nothing was promoted. Run the command again, add --force, or cancel it with `klamm mirror resume {}`",
                printable(&arguments.mirror)
            );
            return Ok(ExitCode::from(FAILED));
        }
    }
    // The confirmation may have taken a while.
    status = find(cluster, &arguments.mirror).await?;
    if let Some(new) = status.topics.keys().find(|name| arguments.topics.is_empty() && all.binary_search(name).is_err())
    {
        if !arguments.force {
            eprintln!("klamm: nothing was promoted, because topic {} is new. Run the command again", printable(new));
            return Ok(ExitCode::from(FAILED));
        }
        eprintln!("klamm: topic {} is new or missing, and was not promoted", printable(new));
    }
    let changes = select(&status, &pending, &[])?.into_iter().map(|topic| promotion(topic, arguments));
    cluster.admin().alter_all_topics(&changes.collect::<Result<Vec<_>, _>>()?).await?;
    output.print(&summary(&status, &all))?;
    name_groups(&status, &all);
    if arguments.force && !pending.is_empty() {
        eprintln!(
            "klamm: retention and compaction are paused, because the settings may be outdated. Check them, then run \
             `klamm mirror approve {}`",
            printable(&arguments.mirror)
        );
    }
    let is_done = wait(cluster, arguments, |status| {
        let waiting = all.iter().find(|name| !status.topics.get(*name).is_some_and(TopicReport::is_writable))?;
        Some(format!("{waiting} is promoted, but a partition has no leader or too few replicas yet"))
    });
    let earlier = Vec::from_iter(all.iter().filter(|name| !arguments.force && pending.binary_search(name).is_err()));
    let is_fine = is_done.await && lack_nothing(cluster, arguments, &earlier, began).await;
    Ok(if is_fine { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}

/// Whether the source has confirmed, after `began`, that it has no further records of these topics, which were promoted earlier.
async fn lack_nothing(cluster: &Cluster, arguments: &Arguments, topics: &[&String], began: Instant) -> bool {
    let mut late = Vec::new();
    let has_ended = wait(cluster, arguments, |status| {
        let mut reports = topics.iter().filter_map(|name| status.topics.get(*name));
        late = reports.clone().filter(|topic| topic.late_records > 0).cloned().collect();
        // The section was removed, so no broker can ask the source.
        if status.source_id.is_none() && status.problems.is_empty() {
            return None;
        }
        let name =
            &reports.find(|topic| !topic.late_records_age_ms.is_some_and(|age_ms| is_after(age_ms, began)))?.name;
        let reason =
            format!("{name} was promoted earlier, but the source has not confirmed that it has no further records");
        Some(with_problems(reason, status))
    })
    .await;
    for topic in &late {
        eprintln!("klamm: {} was promoted earlier, and {}", topic.name, topic.cause().unwrap_or_default());
    }
    has_ended && late.is_empty()
}

fn is_after(age_ms: i64, moment: Instant) -> bool {
    u128::from(age_ms.unsigned_abs()) < moment.elapsed().as_millis()
}

/// The status once the mirror has tried to create all that the source has now.
async fn first_status(cluster: &Cluster, arguments: &Arguments) -> Result<MirrorStatus, Failure> {
    let is_new = |topic: &&TopicReport| {
        let is_selected = arguments.topics.is_empty() || arguments.topics.contains(&topic.name);
        is_selected && topic.state == TopicState::Missing && topic.cause().is_none()
    };
    let awaited =
        |status: &MirrorStatus| Some(format!("{} is not created yet", status.topics.values().find(is_new)?.name));
    if !arguments.force && awaited(&find_fresh(cluster, &arguments.mirror).await?).is_some() {
        wait(cluster, arguments, awaited).await;
    }
    find(cluster, &arguments.mirror).await
}

/// Names the groups that still read these topics at the source, or that lack its offsets.
fn name_groups(status: &MirrorStatus, topics: &[String]) {
    let moved = status.groups.values().filter(|group| group.state == GroupState::Moved).map(|group| group.id.as_str());
    if let moved @ [_, ..] = &Vec::from_iter(moved)[..] {
        eprintln!(
            "klamm: these groups keep their own offsets here, not those of the source: {}",
            printable(moved.join(", "))
        );
    }
    for (id, group) in &status.groups {
        if group.reads.iter().any(|topic| topics.binary_search(topic).is_ok()) {
            eprintln!(
                "klamm: group {} still has members at the source, which get no new records. Move them",
                printable(id)
            );
        } else if group.is_left_behind
            || (group.state != GroupState::Copied && !group.is_unknown && !group.remarks.is_empty())
        {
            eprintln!("klamm: group {}: {}", printable(id), printable(group.remarks.join("; ")));
        }
    }
}

/// Refuses topics that cannot become complete, and asks before a forced promotion. Returns whether to proceed.
fn confirm(arguments: &Arguments, status: &MirrorStatus, pending: &[&TopicReport]) -> Result<bool, Failure> {
    if let Some(name) = status.unmatched.as_ref().filter(|_| arguments.topics.is_empty() && !arguments.force) {
        return Err(usage(format!(
            "cannot promote {name}: the source lists no such topic. Correct `topics`, or name the other topics"
        )));
    }
    let missing =
        status.topics.values().filter(|topic| arguments.topics.is_empty() && topic.state == TopicState::Missing);
    let topics: Vec<&TopicReport> = pending.iter().copied().chain(missing).collect();
    let is_blocked = |topic: &TopicReport| !topic.state.is_copying() || lasting_obstacle(topic).is_some();
    if let Some(topic) = topics.iter().find(|topic| !arguments.force && is_blocked(topic)) {
        return Err(usage(refusal(topic)));
    }
    let line = |topic: &&TopicReport| {
        format!("{}: {}", topic.name, obstacle(topic).as_deref().unwrap_or("complete at the last contact"))
    };
    if arguments.confirmation.dry_run || (arguments.force && !pending.is_empty()) {
        return arguments
            .confirmation
            .confirm(&topics.iter().map(line).collect::<Vec<_>>().join("\n"), "Promote them as they are?");
    }
    Ok(true)
}

fn refusal(topic: &TopicReport) -> String {
    format!(
        "cannot promote {}: {}. To promote other topics, name them",
        topic.name,
        obstacle(topic).unwrap_or_default()
    )
}

/// The change that promotes a topic.
fn promotion(topic: &TopicReport, arguments: &Arguments) -> Result<(String, SettingChanges), Failure> {
    let mut changes = new_state(MirrorState::Promoted);
    if arguments.force {
        changes.insert(Mirrored::FORCED.into(), Some("true".into()));
    } else if let Some(cause) = lasting_obstacle(topic) {
        return Err(usage(format!("cannot promote {}: {cause}", topic.name)));
    }
    Ok((topic.name.clone(), changes))
}

/// What no waiting repairs: the topic has missed records, or its retention could delete some that should stay. Its settings are then not
/// those of the source, or it has stopped and may be the only copy.
fn lasting_obstacle(topic: &TopicReport) -> Option<String> {
    let skipped = topic.skipped_limit().map(invalid_setting);
    topic.problem.clone().or(skipped).or_else(|| topic.loss()).filter(|_| topic.state != TopicState::Promoted)
}

/// Returns `false` after the timeout, and fails as soon as a topic stops.
async fn wait_until_complete(cluster: &Cluster, arguments: &Arguments, topics: &[String]) -> Result<bool, Failure> {
    let began = Instant::now();
    let mut complete_since = None;
    let mut stopped = None;
    let has_ended = wait(cluster, arguments, |status| {
        let mut reports = topics.iter().filter_map(|name| status.topics.get(name));
        stopped = reports.find(|topic| topic.state == TopicState::Stopped || topic.loss().is_some()).map(refusal);
        if stopped.is_some() {
            return None;
        }
        let incomplete = topics.iter().find_map(|name| {
            let Some(topic) = status.topics.get(name) else { return Some(format!("{name} was deleted")) };
            if topic.state == TopicState::Copying {
                return Some(format!("the promotion of {name} was cancelled, or has not reached all brokers"));
            }
            let is_old = topic.state.is_copying() && !is_after(topic.progress.unsynced_ms, began);
            let reason = obstacle(topic).or_else(|| is_old.then(|| "the source has not confirmed its end".into()));
            reason.map(|reason| format!("{name}: {reason}"))
        });
        if incomplete.is_some() {
            complete_since = None;
            return incomplete.map(|reason| with_problems(reason, status));
        }
        let since = *complete_since.get_or_insert_with(Instant::now);
        let has_old_settings = |topic: &&TopicReport| {
            topic.state.is_copying() && !topic.settings_age_ms.is_some_and(|age_ms| is_after(age_ms, since))
        };
        let awaited = match topics.iter().filter_map(|name| status.topics.get(name)).find(has_old_settings) {
            Some(topic) => format!("the settings of {} are not copied yet", topic.name),
            None if status.groups_age_ms.is_some_and(|age_ms| is_after(age_ms, since)) => return None,
            None => "the offsets or settings of groups are not copied yet".to_owned(),
        };
        Some(with_problems(awaited, status))
    })
    .await;
    let Some(refusal) = stopped else { return Ok(has_ended) };
    if topics.len() > 1 {
        eprintln!(
            "klamm: nothing was promoted. To cancel the promotion of the other topics, name them in `klamm mirror resume`"
        );
    }
    Err(usage(refusal))
}

fn with_problems(reason: String, status: &MirrorStatus) -> String {
    status.problems.keys().fold(reason, |text, problem| format!("{text}; {problem}"))
}

/// Waits until `reason` returns none, and shows it meanwhile. Returns `false` after the timeout.
async fn wait(
    cluster: &Cluster,
    arguments: &Arguments,
    mut reason: impl FnMut(&MirrorStatus) -> Option<String>,
) -> bool {
    let began = Instant::now();
    let mut shown_at = began;
    loop {
        let status = find(cluster, &arguments.mirror).await;
        let Some(reason) = status.map_or_else(|error| Some(error.to_string()), |status| reason(&status)) else {
            return true;
        };
        if began.elapsed() >= arguments.timeout {
            eprintln!("klamm: gave up after {}: {}", compact_duration(arguments.timeout), printable(reason));
            return false;
        }
        if shown_at.elapsed() >= PROGRESS_INTERVAL {
            eprintln!("klamm: waiting: {}", printable(reason));
            shown_at = Instant::now();
        }
        sleep(POLL_PAUSE).await;
    }
}

/// Why the copy of a topic may be incomplete.
fn obstacle(topic: &TopicReport) -> Option<String> {
    if let Some(cause) = lasting_obstacle(topic).or_else(|| topic.risk.clone()) {
        return Some(cause);
    }
    match (topic.lag(), topic.open_transactions.first()) {
        _ if topic.state == TopicState::Promoted => None,
        (None, _) => Some(topic.cause().unwrap_or_else(|| "its lag is unknown".into())),
        (Some(lag @ 1..), _) => Some(format!("{lag} offsets are not copied yet")),
        _ if topic.progress.quiet_ms < Some(QUIET_MS_MIN) => Some("producers may still write to the source".into()),
        (_, Some((partition, offset))) => {
            Some(format!("partition {partition} has an open transaction at offset {offset}"))
        }
        (_, None) => topic.incomplete.clone(),
    }
}

/// What each topic lacked just before its promotion.
fn summary(status: &MirrorStatus, names: &[String]) -> Table {
    let mut table = Table::new(&["topic", "state", "lag", "aborted transactions"]);
    for topic in names.iter().filter_map(|name| status.topics.get(name)) {
        table.row(cells![&*topic.name, TopicState::Promoted.name(), topic.lag(), aborted_transactions(topic)]);
    }
    table
}

fn aborted_transactions(topic: &TopicReport) -> Vec<String> {
    let TopicReport { name, local_partitions, led, open_transactions, .. } = topic;
    let known = open_transactions.iter().map(|(partition, offset)| format!("{name}-{partition}@{offset}"));
    let leaderless = local_partitions.saturating_sub(*led);
    let unknown =
        (leaderless > 0).then(|| format!("unknown in {leaderless} of {local_partitions} partitions (no leader)"));
    known.chain(unknown).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_in_a_partition_without_a_leader_are_unknown() {
        let topic = |led| TopicReport {
            name: "orders".into(),
            local_partitions: 3,
            led,
            open_transactions: vec![(0, 4)],
            ..TopicReport::default()
        };
        assert_eq!(aborted_transactions(&topic(3)), ["orders-0@4"]);
        assert_eq!(aborted_transactions(&topic(2)), ["orders-0@4", "unknown in 1 of 3 partitions (no leader)"]);
    }
}
