//! The words for each cause of a problem, and the next step.

use crate::balance::{BrokerFault, Cause, QuorumResponse, Survey};
use crate::peers::{NO_MAJORITY, RECOVERY_ADVISED_AFTER};
use crate::types::Harm;

/// What is wrong, as a phrase.
pub fn describe(cause: &Cause) -> String {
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
        Cause::Broker(id, BrokerFault::AtMaxSize) => format!("broker {id} has reached its max_size"),
        Cause::Broker(id, BrokerFault::SlowDisk(time)) => {
            format!("broker {id} has, or has just had, a slow disk: a sync takes {} ms", time.as_millis())
        }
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

/// The harm and the kind of a cause's finding.
pub(super) fn classify(cause: &Cause) -> (Harm, &'static str) {
    match cause {
        Cause::Broker(_, BrokerFault::Down(_) | BrokerFault::Waiting) => (Harm::Risk, "brokers_down"),
        Cause::Broker(_, BrokerFault::OtherCluster(_)) | Cause::SecondCluster(_) => (Harm::Outage, "second_cluster"),
        Cause::Broker(_, BrokerFault::Fenced | BrokerFault::FencedWithFailedDisk) => (Harm::Outage, "fenced"),
        Cause::Broker(_, BrokerFault::DiskFailed) => (Harm::Outage, "data_directory"),
        Cause::Broker(_, BrokerFault::LogFailed) => (Harm::Risk, "offline_partitions"),
        Cause::Broker(_, BrokerFault::DiskFull) => (Harm::Outage, "disk_full"),
        Cause::Broker(_, BrokerFault::AtMaxSize) => (Harm::Outage, "max_size_reached"),
        Cause::Broker(_, BrokerFault::SlowDisk(_)) => (Harm::Risk, "slow_disk"),
        Cause::Broker(_, BrokerFault::CutOff) | Cause::FailedLink(..) => (Harm::Risk, "failed_link"),
        Cause::Broker(_, BrokerFault::Behind) => (Harm::Risk, "broker_behind"),
        Cause::NoController => (Harm::Outage, "no_controller"),
        Cause::Voter(_) => (Harm::Risk, "controller_behind"),
        Cause::OlderMetadata => (Harm::Outage, "older_metadata"),
    }
}

pub(super) fn advice(cause: &Cause, survey: &Survey) -> String {
    match cause {
        Cause::Broker(id, BrokerFault::Down(_)) => match removal_step(*id, survey) {
            Some(command) => format!("Start broker {id}, or check its address. To remove it for good, run `klamm cluster {command}`."),
            None => format!("Start broker {id}, or check its address. If its disk is lost, give it an empty data directory."),
        },
        Cause::Broker(id, BrokerFault::Waiting) => {
            format!("Leave broker {id} running. If it does not respond when a controller is active, check its log.")
        }
        Cause::Broker(id, BrokerFault::LogFailed) => format!(
            "Check the log of broker {id}, and its disk. Then restart the broker."
        ),
        Cause::Broker(id, BrokerFault::OtherCluster(_)) => format!("Correct advertised.listeners of broker {id}. If they are right, that node has founded a second cluster: stop it."),
        Cause::Broker(id, BrokerFault::Fenced | BrokerFault::CutOff) => {
            format!("Check the log of broker {id}, and its connection to the controllers.")
        }
        Cause::Broker(id, BrokerFault::DiskFailed | BrokerFault::FencedWithFailedDisk) => {
            format!("Check the log of broker {id}. If it reports a faulty disk, repair that, and restart the broker.")
        }
        Cause::Broker(id, BrokerFault::DiskFull) => format!("Free disk space on broker {id}, or shorten the retention."),
        // The broker's own finding names the topics, and the remedy.
        Cause::Broker(_, BrokerFault::AtMaxSize) => String::new(),
        Cause::Broker(id, BrokerFault::SlowDisk(_)) => format!(
            "Check the disk of broker {id}."
        ),
        Cause::Broker(id, BrokerFault::Behind) => {
            format!("Wait for broker {id} to catch up. If its lag in `klamm cluster` does not shrink, check its log.")
        }
        Cause::FailedLink(from, to) => format!(
            "Check the network from broker {from} to the address that broker {to} advertises."
        ),
        Cause::SecondCluster(_) => {
            "Stop the nodes of the cluster that you give up, and run `klamm cluster rejoin` on each. Their records are set aside."
                .into()
        }
        Cause::OlderMetadata => {
            "If this lasts, stop all nodes, and run `klamm cluster recover` on a controller. A mere restart or election can lose records."
                .into()
        }
        Cause::NoController if survey.without_controller < RECOVERY_ADVISED_AFTER => NO_MAJORITY.into(),
        Cause::NoController => {
            "Start a majority of the controllers, or check their network. If most are lost, stop a survivor, and run `klamm cluster recover` there."
                .into()
        }
        Cause::Voter(id) => format!(
            "Start controller {id}, or check its log. If it is gone for good, run `klamm cluster remove-controller {id}`."
        ),
    }
}

/// The next command that removes a broker, if the cluster can do without it.
fn removal_step(id: i32, survey: &Survey) -> Option<String> {
    let is_voter = match &survey.quorum {
        QuorumResponse::Described(quorum) => quorum.current_voters.iter().any(|voter| voter.replica_id.0 == id),
        QuorumResponse::Hidden => false,
        QuorumResponse::Missing => return None,
    };
    let mut held = survey.partitions.values().filter(|partition| partition.replicas.contains(&id)).peekable();
    if held.peek().is_some() {
        let serving = survey.brokers.keys().filter(|id| survey.is_serving(**id)).count();
        return held
            .all(|one| one.leader >= 0 && one.replicas.len() <= serving)
            .then(|| format!("rebalance --drain {id}"));
    }
    Some(format!("{} {id}", if is_voter { "remove-controller" } else { "unregister" }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_recovery_is_advised_only_after_a_minute_without_a_controller() {
        for (seconds, is_advised) in [(59, false), (60, true)] {
            let survey = Survey { without_controller: Duration::from_secs(seconds), ..Survey::default() };
            let text = advice(&Cause::NoController, &survey);
            assert!(
                text.starts_with("Start a majority") && text.contains("klamm cluster recover") == is_advised,
                "{text}"
            );
        }
    }
}
