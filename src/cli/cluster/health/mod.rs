//! `klamm cluster health`: the causes of problems, the partitions that they affect, and what to do.
//!
//! Invariant: the exit code is 0, and the JSON is an empty list, only if nothing is wrong.

mod survey;

use crate::client::{Error, Settings};
use crate::output::{Output, Table, cells};
use crate::tools::balance::{BrokerFault, Cause, Diagnosis, IllPartition, Impact, QuorumResponse};
use crate::units::plural;
use crate::{ConnectionOptions, FAILED, Failure, printable};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

/// A node that takes longer counts as down, unless `request.timeout.ms` is set.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const PARTITIONS_SHOWN_MAX: usize = 10;

pub async fn run(connection: &ConnectionOptions, output: Output) -> Result<ExitCode, Failure> {
    let mut settings = connection.settings()?;
    connection.report(&settings);
    if settings.timeout == Settings::default().timeout {
        settings.timeout = RESPONSE_TIMEOUT;
    }
    let survey = survey::survey(&settings).await;
    if let Err(Error::Unreachable { address, reason }) = &survey
        && !reason.contains("certificate")
        && survey::is_listening(address).await
    {
        eprintln!(
            "klamm: {address} accepts connections. If that node has just started, it may wait for a majority of the controllers"
        );
    }
    let survey = survey?;
    if survey.quorum == QuorumResponse::Hidden {
        eprintln!("klamm: the voters of the quorum were not checked, which needs KRaft and Describe on the cluster");
    }
    let diagnosis = survey.diagnose();
    let printed = if output.is_json() {
        output.print(&table(&diagnosis))
    } else {
        io::stdout().write_all(report(&diagnosis, output).as_bytes()).map_err(Failure::from)
    };
    // A reader that closes the pipe early must not turn the result into a success.
    if diagnosis.is_healthy() { printed.map(|()| ExitCode::SUCCESS) } else { Ok(ExitCode::from(FAILED)) }
}

/// A row for each partition with a problem, and one without a topic for each cause that explains none of them.
fn table(diagnosis: &Diagnosis) -> Table {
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
    table
}

fn report(diagnosis: &Diagnosis, output: Output) -> String {
    if diagnosis.is_healthy() && output.is_for_people() {
        return "all partitions have a leader, and all replicas are in sync\n".into();
    }
    if diagnosis.is_healthy() {
        // Scripts may look for this sentence.
        return "all partitions have their leaders and replicas\n".into();
    }
    let mut lines: Vec<String> = diagnosis.causes.iter().map(describe).collect();
    let with = |impact| diagnosis.partitions.iter().filter(|ill| ill.impact == impact).collect::<Vec<_>>();
    for (impact, heading) in [
        (Impact::NoLeader, "offline, without a leader"),
        (Impact::LeaderDown, "offline, because the leader is down"),
        (Impact::LeaderRefuses, "offline, because the leader refuses to lead"),
        (Impact::NoWrites, "taking no writes with acks=all"),
    ] {
        let affected = with(impact);
        if !affected.is_empty() {
            lines.push(format!("{} {heading}: {}", plural(affected.len(), "partition"), names(&affected)));
        }
    }
    if let count @ 1.. = with(Impact::UnderReplicated).len() {
        lines.push(format!("{} working, but with replicas out of sync", plural(count, "partition")));
    }
    lines.extend([String::new(), "What to do:".into()]);
    let mut steps: Vec<String> = diagnosis.causes.iter().map(advice).collect();
    steps.dedup();
    if !with(Impact::NoLeader).is_empty() {
        steps.push(
            "A partition gets a leader when a replica that is known to have all its records returns, or when all its replicas run. If \
             neither will happen, run `klamm cluster elect`: it shows the replicas' logs and what would be lost, and elects the best one."
                .into(),
        );
    }
    lines.extend(steps.iter().map(|step| format!("* {step}")));
    lines.iter().map(|line| printable(line) + "\n").collect()
}

fn names(partitions: &[&IllPartition]) -> String {
    let name = |ill: &&IllPartition| format!("{}-{}", ill.partition.0, ill.partition.1);
    let shown = partitions.iter().take(PARTITIONS_SHOWN_MAX).map(name).collect::<Vec<_>>().join(", ");
    match partitions.len().saturating_sub(PARTITIONS_SHOWN_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more (-o json lists all)"),
    }
}

fn describe(cause: &Cause) -> String {
    match cause {
        Cause::Broker(id, BrokerFault::Down(reason)) => format!("broker {id} is down ({reason})"),
        Cause::Broker(id, BrokerFault::Waiting) => {
            format!("broker {id} accepts connections but does not respond: it waits for a controller, or is frozen")
        }
        Cause::Broker(id, BrokerFault::OtherCluster(other)) => {
            format!("the address of broker {id} belongs to another cluster ({other})")
        }
        Cause::Broker(id, BrokerFault::Fenced) => format!("broker {id} runs, but the controllers have fenced it"),
        Cause::Broker(id, BrokerFault::FencedWithFailedDisk) => {
            format!("broker {id} is fenced, and its disk fails or hangs")
        }
        Cause::Broker(id, BrokerFault::DiskFailed) => format!("broker {id} has a disk that fails or hangs"),
        Cause::Broker(id, BrokerFault::LogFailed) => format!("broker {id} has logs that are damaged or cannot be used"),
        Cause::Broker(id, BrokerFault::DiskFull) => format!("broker {id} has a full disk"),
        Cause::Broker(id, BrokerFault::CutOff) => format!("broker {id} does not reach the active controller"),
        Cause::Broker(id, BrokerFault::Behind) => format!("broker {id} has replicas that are not in sync"),
        Cause::FailedLink(from, to) => format!("broker {from} does not reach broker {to}"),
        Cause::NoController => "no controller is active, so no leader is elected and topics cannot change".into(),
        Cause::Voter(id) => format!("controller {id} is down or behind"),
        Cause::OlderMetadata => {
            "the metadata is older than the partitions: their records have later leader epochs".into()
        }
        Cause::SecondCluster(address) => {
            format!("two clusters have this ID: the controller at {address} belongs to the other one")
        }
    }
}

fn advice(cause: &Cause) -> String {
    match cause {
        Cause::Broker(id, BrokerFault::Down(_)) => format!(
            "Start broker {id}, or check its address. If its disk is lost, start it with an empty data directory. If it is gone \
             for good, run `klamm cluster rebalance --drain {id}`, then `klamm cluster remove-controller {id}` if it was a voter, \
             and `klamm cluster unregister {id}`."
        ),
        Cause::Broker(id, BrokerFault::Waiting) => {
            format!("Leave broker {id} running. If it does not respond when a controller is active, check its log.")
        }
        Cause::Broker(id, BrokerFault::LogFailed) => format!(
            "Check the log of broker {id}, and its disk. A damaged replica does not catch up: if another replica leads, stop the \
             broker, move the partition's directory out of its data directory, and start it."
        ),
        Cause::Broker(id, BrokerFault::OtherCluster(_)) => format!("Correct advertised.listeners of broker {id}. If they are right, that node has founded a second cluster: stop it."),
        Cause::Broker(id, BrokerFault::Fenced | BrokerFault::CutOff) => {
            format!("Check the log of broker {id}, and its connection to the controllers.")
        }
        Cause::Broker(id, BrokerFault::DiskFailed | BrokerFault::FencedWithFailedDisk) => {
            format!("Check the log of broker {id}. If it reports a faulty disk, repair that, and restart the broker.")
        }
        Cause::Broker(id, BrokerFault::DiskFull) => format!("Free disk space on broker {id}, or shorten the retention."),
        Cause::Broker(id, BrokerFault::Behind) => {
            format!("Wait for broker {id} to catch up. If its lag in `klamm cluster` does not shrink, check its log and the network between the brokers.")
        }
        Cause::FailedLink(from, to) => format!(
            "Check the network and the firewalls from broker {from} to broker {to}, and the address that broker {to} advertises to \
             other brokers."
        ),
        Cause::SecondCluster(_) => {
            "A node with an empty disk has founded the cluster again, and clients may write to either. Stop that node, and follow \
             \"A cluster was founded twice\" in docs/operations/recovery.md before any other step."
                .into()
        }
        Cause::OlderMetadata => {
            "If this lasts, follow \"Controllers with an older metadata log\" in docs/operations/recovery.md before any other \
             step. Do not just restart brokers or elect leaders: that can hide the fault, and lose records."
                .into()
        }
        Cause::NoController => {
            "Start a majority of the controllers. If most of them are gone for good, see `klamm cluster recover --help`.".into()
        }
        Cause::Voter(id) => format!(
            "Start controller {id}, or check its log. If it is gone for good, run `klamm cluster remove-controller {id}`."
        ),
    }
}
