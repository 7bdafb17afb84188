//! `klamm cluster health`: the causes of problems, the partitions that they affect, and what to do.
//!
//! Invariant: the exit code is 0, and the JSON is an empty list, only if nothing is wrong.

mod causes;
mod findings;
mod survey;

pub(super) use findings::DamagedPartition;

use crate::client::{Error, Settings};
use crate::output::{Output, Table, cells};
use crate::storage::SetAsideKind;
use crate::tools::balance::{BrokerFault, Cause, Diagnosis, IllPartition, Impact, QuorumResponse};
use crate::units::plural;
use crate::{ConnectionOptions, FAILED, Failure, printable};
use causes::{advice, describe};
use findings::{Examination, Finding};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

/// A node that takes longer counts as down, unless `request.timeout.ms` is set.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const PARTITIONS_SHOWN_MAX: usize = 10;
const FINDINGS_SHOWN_MAX: usize = 50;
const UNEXAMINED: &str =
    "whether records are damaged or set aside is unknown: that needs Klamm, and Describe on the cluster";

pub async fn run(connection: &ConnectionOptions, output: Output) -> Result<ExitCode, Failure> {
    let settings = connection.settings()?;
    connection.report(&settings);
    let settings = with_short_timeout(settings);
    let examined = survey::examine(&settings).await;
    if let Err(Error::Unreachable { address, reason }) = &examined
        && !reason.contains("certificate")
        && survey::is_listening(address).await
    {
        eprintln!(
            "klamm: {address} accepts connections. If that node has just started, it may wait for a majority of the controllers. Its log names the next step"
        );
    }
    let examined = examined?;
    if examined.survey.quorum == QuorumResponse::Hidden {
        eprintln!("klamm: the voters of the quorum were not checked, which needs KRaft and Describe on the cluster");
        eprintln!("klamm: {UNEXAMINED}");
    }
    if matches!(&examined.survey.quorum, QuorumResponse::Described(quorum) if quorum.current_voters.len() == 2) {
        eprintln!(
            "klamm: this cluster survives no failure, because a majority of two controllers needs both. Add a third one"
        );
    }
    let diagnosis = examined.survey.diagnose();
    let mut findings = examined.problems();
    // Without its coordinator, a transaction only seems to hang.
    if diagnosis.partitions.iter().all(|ill| ill.impact == Impact::UnderReplicated) && examined.damaged().is_empty() {
        match examined.hanging_transactions(&settings).await {
            Ok(hanging) => findings.extend(hanging),
            Err(error) => eprintln!("klamm: open transactions were not checked: {}", printable(error)),
        }
    }
    // Other problems stop uploads too, and come first.
    if diagnosis.is_healthy() && findings.is_empty() {
        findings.extend(examined.bucket_failure(&settings).await);
    }
    if let harmless @ [_, ..] = &examined.set_aside(|kind| kind != SetAsideKind::Missing)[..] {
        eprintln!(
            "klamm: spare or uncommitted records of {} were set aside; see `klamm cluster set-aside`",
            printable(names(harmless.to_vec()))
        );
    }
    let is_healthy = diagnosis.is_healthy() && findings.is_empty();
    let print = |text: &str| io::stdout().write_all(text.as_bytes()).map_err(Failure::from);
    let printed = if output.is_json() {
        output.print(&table(&diagnosis, &findings))
    } else if !is_healthy {
        print(&report(&examined, &diagnosis, &findings))
    } else if output.is_for_people() {
        print("all partitions have a leader, and all replicas are in sync\n")
    } else {
        // Scripts may look for this sentence.
        print("all partitions have their leaders and replicas\n")
    };
    // A reader that closes the pipe early must not turn the result into a success.
    if is_healthy { printed.map(|()| ExitCode::SUCCESS) } else { Ok(ExitCode::from(FAILED)) }
}

/// The damage that the running brokers have found.
pub(super) async fn damaged_partitions(settings: &Settings) -> Result<Vec<DamagedPartition>, Error> {
    let examined = survey::examine(&with_short_timeout(settings.clone())).await?;
    if !examined.findings.values().any(Result::is_ok) {
        return Err(Error::Usage(UNEXAMINED.into()));
    }
    Ok(examined.damaged())
}

fn with_short_timeout(mut settings: Settings) -> Settings {
    if settings.timeout == Settings::default().timeout {
        settings.timeout = RESPONSE_TIMEOUT;
    }
    settings
}

/// A row for each partition with a problem, and one without a topic for each cause that explains none of them.
fn table(diagnosis: &Diagnosis, findings: &[Finding]) -> Table {
    let mut table = Table::new(&["topic", "partition", "problem", "missing replicas", "state", "causes"]);
    let is_among = |cause: &Cause, brokers: &[i32]| matches!(cause, Cause::Broker(id, _) if brokers.contains(id));
    for IllPartition { partition: (topic, index), impact, missing, suspects } in &diagnosis.partitions {
        let problem = match impact {
            Impact::NoLeader => "nobody leads it",
            Impact::LeaderDown => "its leader is down",
            Impact::LeaderRefuses => "its leader refuses to lead",
            Impact::NoWrites if missing.is_empty() => "the disk of its leader is full",
            Impact::NoWrites | Impact::UnderReplicated => "replicas are behind",
        };
        let state = match impact {
            Impact::NoLeader | Impact::LeaderDown | Impact::LeaderRefuses => "offline",
            Impact::NoWrites => "no writes",
            Impact::UnderReplicated => "under-replicated",
        };
        let explains = |cause: &&Cause| match cause {
            Cause::OlderMetadata => *impact == Impact::LeaderRefuses,
            _ => is_among(cause, suspects),
        };
        let causes: Value = diagnosis.causes.iter().filter(explains).map(describe).collect();
        table.row(cells![topic.clone(), *index, problem, missing.clone(), state, causes]);
    }
    let suspects: BTreeSet<i32> = diagnosis.partitions.iter().flat_map(|ill| &ill.suspects).copied().collect();
    let suspects = Vec::from_iter(suspects);
    for cause in diagnosis.causes.iter().filter(|cause| **cause != Cause::OlderMetadata && !is_among(cause, &suspects))
    {
        let problem = describe(cause);
        let no_replicas = Value::Array(Vec::new());
        table.row(cells![Value::Null, Value::Null, problem.clone(), no_replicas, Value::Null, vec![problem]]);
    }
    for Finding { partition, text, .. } in findings {
        let (topic, index) = partition.clone().unzip();
        table.row(cells![topic, index, text.clone(), Value::Array(Vec::new()), Value::Null, vec![text.clone()]]);
    }
    table
}

/// The problems, and then the steps in the order in which to take them.
fn report(examined: &Examination, diagnosis: &Diagnosis, findings: &[Finding]) -> String {
    let mut lines: Vec<String> = diagnosis
        .causes
        .iter()
        .map(describe)
        .chain(findings.iter().take(FINDINGS_SHOWN_MAX).map(|one| one.text.clone()))
        .collect();
    if let more @ 1.. = findings.len().saturating_sub(FINDINGS_SHOWN_MAX) {
        lines.push(format!("and {more} more (-o json lists all)"));
    }
    let with = |impact| {
        diagnosis.partitions.iter().filter(|ill| ill.impact == impact).map(|ill| &ill.partition).collect::<Vec<_>>()
    };
    for (impact, heading) in [
        (Impact::NoLeader, "offline, without a leader"),
        (Impact::LeaderDown, "offline, because the leader is down"),
        (Impact::LeaderRefuses, "offline, because the leader refuses to lead"),
        (Impact::NoWrites, "taking no writes with acks=all"),
    ] {
        let mut affected = with(impact);
        // The many internal partitions would fill the list.
        affected.sort_by_key(|(topic, _)| topic.starts_with("__"));
        if !affected.is_empty() {
            lines.push(format!("{} {heading}: {}", plural(affected.len(), "partition"), names(affected.clone())));
        }
        if impact == Impact::NoLeader {
            lines.extend(affected.iter().take(PARTITIONS_SHOWN_MAX).map(|partition| examined.copies(partition)));
        }
    }
    if let count @ 1.. = with(Impact::UnderReplicated).len() {
        lines.push(format!("{} working, but with replicas out of sync", plural(count, "partition")));
    }
    lines.extend([String::new(), "What to do:".into()]);
    let damaged = examined.damaged();
    let is_explained =
        |cause: &&Cause| matches!(cause, Cause::Broker(id, BrokerFault::LogFailed) if examined.has_damage(*id));
    let mut steps: Vec<_> = diagnosis
        .causes
        .iter()
        .filter(|cause| !is_explained(cause))
        .map(|cause| advice(cause, &examined.survey))
        .collect();
    steps.extend(findings.iter().map(|one| one.advice.clone()));
    let needs_election = |partition: &&(String, i32)| damaged.iter().all(|one| one.partition != **partition);
    if with(Impact::NoLeader).iter().any(needs_election) && examined.survey.quorum != QuorumResponse::Missing {
        let election = "A partition gets a leader when all brokers that may have its records run with their own data directories. If \
                        that will not happen, run `klamm cluster elect`: it shows what would be lost, and elects the best copies.";
        steps.insert(
            steps.len() - usize::from(!examined.set_aside(|kind| kind == SetAsideKind::Missing).is_empty()),
            election.into(),
        );
    }
    let mut seen = BTreeSet::new();
    steps.retain(|step| seen.insert(step.clone()));
    lines.extend(steps.iter().map(|step| format!("* {step}")));
    lines.iter().map(|line| printable(line) + "\n").collect()
}

/// A topic as the first argument of a command.
fn as_argument(topic: &str) -> String {
    if topic.starts_with('-') { format!("-- {topic}") } else { topic.into() }
}

fn names(partitions: Vec<&(String, i32)>) -> String {
    let name = |(topic, index): &&(String, i32)| format!("{topic}-{index}");
    let shown = partitions.iter().take(PARTITIONS_SHOWN_MAX).map(name).collect::<Vec<_>>().join(", ");
    match partitions.len().saturating_sub(PARTITIONS_SHOWN_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more (-o json lists all)"),
    }
}
