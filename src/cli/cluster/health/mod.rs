//! `klamm cluster health`: the causes of problems, the partitions that they affect, and what to do.
//!
//! Invariant: the exit code is 0, and the JSON is an empty list, only if nothing is wrong. Notes go to standard error.

mod survey;

pub(super) use crate::tools::health::DamagedPartition;

use crate::client::{Cluster, Error, Settings};
use crate::output::{Output, Table, cells};
use crate::tools::balance::{Cause, IllPartition, Impact, QuorumResponse};
use crate::tools::diagnosis::{Applications, application_findings};
use crate::tools::health::causes::describe;
use crate::tools::health::{Assessment, Examination, Located, NAMED_MAX, NO_LEADER, SET_ASIDE};
use crate::types::Finding;
use crate::{ConnectionOptions, FAILED, Failure, printable};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

/// A node that takes longer counts as down, unless `request.timeout.ms` is set.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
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
    let mut assessment = examined.assess(None);
    if let Err(error) = investigate(&examined, &mut assessment, &settings).await {
        eprintln!("klamm: open transactions were not checked: {}", printable(error));
    }
    for Finding { problem, next_step, .. } in assessment.findings().filter(|finding| !finding.fails_health) {
        eprintln!("klamm: note: {}", printable(format_args!("{}. {next_step}", problem.trim_end_matches('.'))));
    }
    let is_healthy = assessment.is_healthy();
    let print = |text: &str| io::stdout().write_all(text.as_bytes()).map_err(Failure::from);
    let printed = if output.is_json() {
        output.print(&table(&assessment))
    } else if !is_healthy {
        print(&report(&examined, &assessment))
    } else if output.is_for_people() {
        print("all partitions have a leader, and all replicas are in sync\n")
    } else {
        // Scripts may look for this sentence.
        print("all partitions have their leaders and replicas\n")
    };
    // A reader that closes the pipe early must not turn the result into a success.
    if is_healthy { printed.map(|()| ExitCode::SUCCESS) } else { Ok(ExitCode::from(FAILED)) }
}

/// Adds the findings that need further requests, and those about applications.
async fn investigate(examined: &Examination, assessment: &mut Assessment, settings: &Settings) -> Result<(), Error> {
    // A user without Describe on the cluster gets no report, but may still see groups.
    let responds = |id: &i32| examined.survey.is_serving(*id) && examined.reports.get(id).is_none_or(Result::is_ok);
    let has_reports = examined.reports.values().any(Result::is_ok);
    let brokers = Vec::from_iter(examined.survey.brokers.keys().copied().filter(responds));
    if brokers.is_empty() || !has_reports && examined.survey.quorum != QuorumResponse::Hidden {
        return Ok(());
    }
    let admin = Cluster::connect(settings.clone()).await?.admin();
    let applications = Applications::from_brokers(&admin, brokers).await;
    let findings = application_findings(&admin, applications, &|_| true).await;
    assessment.others.extend(findings.into_iter().map(|finding| Located { finding, partition: None }));
    if has_reports { examined.investigate(assessment, &admin).await } else { Ok(()) }
}

/// The damage that the running brokers have found.
pub(super) async fn damaged_partitions(settings: &Settings) -> Result<Vec<DamagedPartition>, Error> {
    let examined = survey::examine(&with_short_timeout(settings.clone())).await?;
    if !examined.reports.values().any(Result::is_ok) {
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
fn table(Assessment { diagnosis, others, .. }: &Assessment) -> Table {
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
    for Located { partition, finding } in others.iter().filter(|other| other.finding.fails_health) {
        let text = &finding.problem;
        let (topic, index) = partition.clone().unzip();
        table.row(cells![topic, index, text.clone(), Value::Array(Vec::new()), Value::Null, vec![text.clone()]]);
    }
    table
}

/// The problems, and then the steps in the order in which to take them.
fn report(examined: &Examination, assessment: &Assessment) -> String {
    let mut lines = Vec::from_iter(assessment.causes.iter().map(|cause| cause.problem.clone()));
    let others = Vec::from_iter(assessment.others.iter().map(|other| &other.finding).filter(|one| one.fails_health));
    lines.extend(others.iter().take(FINDINGS_SHOWN_MAX).map(|other| other.problem.clone()));
    if let more @ 1.. = others.len().saturating_sub(FINDINGS_SHOWN_MAX) {
        lines.push(format!("and {more} more (-o json lists all)"));
    }
    for effect in &assessment.effects {
        let hint = if effect.problem.ends_with(" more") { " (-o json lists all)" } else { "" };
        lines.push(format!("{}{hint}", effect.problem));
        if effect.kind == NO_LEADER {
            let affected = assessment.diagnosis.affected(Impact::NoLeader);
            lines.extend(affected.into_iter().take(NAMED_MAX).map(|partition| examined.copies(partition)));
        }
    }
    lines.extend([String::new(), "What to do:".into()]);
    let mut faults = Vec::from_iter(assessment.findings().filter(|one| one.fails_health && !one.next_step.is_empty()));
    // Records can only be put back after the elections.
    faults.sort_by_key(|fault| fault.kind == SET_ASIDE);
    let mut seen = BTreeSet::new();
    faults.retain(|fault| seen.insert(fault.next_step.clone()));
    lines.extend(faults.iter().map(|fault| format!("* {}", fault.next_step)));
    lines.iter().map(|line| printable(line) + "\n").collect()
}
