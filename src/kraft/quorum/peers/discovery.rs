//! A controller asks the others for their cluster before it opens its own metadata log.
//!
//! Invariants:
//! * only the founder chooses a cluster ID, and only after all other initial voters have reported that they have none;
//! * a node takes no ID while controllers with metadata report different ones.

use super::messages::Status;
use crate::peers::{NO_MAJORITY, RECOVERY_ADVISED_AFTER};
use crate::quorum::settings::{FailureKind, PeerSettings, SendFailure};
use crate::runtime::logging::warn;
use crate::types::{BrokerId, ClusterId};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::BTreeSet;
use tokio::time::{Instant, sleep};

/// The hint for a node that has only `controller.quorum.bootstrap.servers`.
pub(in crate::quorum) const NO_FOUNDER: &str = "this node has no metadata yet, and joins the controllers in controller.quorum.bootstrap.servers. If \
    it is the first controller of a new cluster, put only its own address there, or run `klamm format --standalone` on an empty data \
    directory";

/// The hint for a founder that [awaits](PeerSettings::awaits_bootstrap) its bootstrap servers.
pub(in crate::quorum) const SILENT_BOOTSTRAP: &str = "this node has no metadata yet, and a controller in controller.quorum.bootstrap.servers that does \
    not respond may belong to an existing cluster. Start all of them. To found a new cluster without them, run `klamm format --standalone` \
    on an empty data directory";

/// Logs why a node is waiting, once for each reason. Short waits are normal when a cluster starts.
pub(in crate::quorum) struct Waiting {
    began: Instant,
    quiet_until: Instant,
    logged: BTreeSet<String>,
}

/// The responses of all configured controllers.
#[derive(Default)]
struct Survey {
    /// Ordered by node id.
    statuses: Vec<Status>,
    /// The addresses of controllers that have no cluster ID.
    without_cluster: BTreeSet<String>,
}

impl Waiting {
    pub(in crate::quorum) fn new(settings: &PeerSettings) -> Waiting {
        let began = Instant::now();
        Waiting { began, quiet_until: began + settings.timeout, logged: BTreeSet::new() }
    }

    /// For a node whose cluster has existed. A recovery can split the cluster, so it is advised last.
    pub(in crate::quorum) fn report_no_majority(&mut self, settings: &PeerSettings) {
        self.report(format!("no controller is active. {NO_MAJORITY}"));
        if self.began.elapsed() >= RECOVERY_ADVISED_AFTER {
            self.report(format!(
                "no controller has been active for a minute. If most of them have lost their metadata, stop this node, and run `{}`",
                settings.recover_command
            ));
        }
    }

    pub(in crate::quorum) fn report(&mut self, error: String) {
        if Instant::now() >= self.quiet_until && self.logged.insert(error.clone()) {
            warn!(error, "waiting for other controllers");
        }
    }
}

/// Waits for the cluster ID of the other controllers, for a new data directory. `None`: this node has to choose one.
pub async fn find_cluster_id(id: BrokerId, settings: &PeerSettings) -> Option<ClusterId> {
    let mut waiting = Waiting::new(settings);
    loop {
        let survey = Survey::take(id, settings, &mut waiting).await;
        let clusters = survey.clusters();
        if clusters.len() > 1 {
            let names: Vec<String> = clusters.iter().map(ToString::to_string).collect();
            let names = names.join(" and ");
            waiting.report(format!(
                "the configured controllers belong to different clusters, {names}: correct their addresses"
            ));
        } else if let Some(cluster) = clusters.first().copied().or(survey.statuses.first().map(|new| &new.cluster)) {
            return Some(cluster.clone());
        } else if settings.awaits_bootstrap
            && !settings.bootstrap.iter().all(|address| survey.without_cluster.contains(address))
        {
            waiting.report(SILENT_BOOTSTRAP.into());
        } else if settings.is_founder(id) {
            let has_none =
                |(voter, address): (&BrokerId, &String)| *voter == id || survey.without_cluster.contains(address);
            if settings.initial_voters.iter().all(has_none) {
                return None;
            }
        } else if settings.initial_voters.is_empty() {
            waiting.report(NO_FOUNDER.into());
        }
        sleep(settings.retry_pause()).await;
    }
}

/// Asks once for the cluster that the controllers other than `id` have, or are about to found.
pub async fn ask_cluster_id(id: BrokerId, settings: &PeerSettings) -> Option<ClusterId> {
    let mut survey = Survey::take(id, settings, &mut Waiting::new(settings)).await;
    survey.statuses.retain(|status| status.id != id);
    let of_founder = survey.statuses.iter().find(|status| settings.is_first_voter(status.id));
    match survey.clusters()[..] {
        [] => of_founder.map(|status| status.cluster.clone()),
        [only] => Some(only.clone()),
        _ => None,
    }
}

/// Asks once whether a configured voter other than `id` has the metadata of another cluster. Returns that voter and its cluster.
pub async fn ask_for_foreign_voter(
    id: BrokerId,
    cluster: &ClusterId,
    settings: &PeerSettings,
) -> Option<(BrokerId, ClusterId)> {
    let voters = settings.initial_voters.iter().filter(|(voter, _)| **voter != id);
    let mut responses = ask_all(settings, voters.map(|(_, address)| address.clone()).collect());
    while let Some((_, response)) = responses.next().await {
        if let Ok(status) = response
            && !status.is_new
            && status.cluster != *cluster
        {
            return Some((status.id, status.cluster));
        }
    }
    None
}

/// Waits until the other controllers of this cluster have an active one.
pub async fn wait_for_leader(id: BrokerId, cluster: &ClusterId, settings: &PeerSettings) {
    let mut waiting = Waiting::new(settings);
    let has_leader = |status: &Status| status.cluster == *cluster && status.leader.is_some();
    while !Survey::take(id, settings, &mut waiting).await.statuses.iter().any(has_leader) {
        waiting.report_no_majority(settings);
        sleep(settings.heartbeat_interval()).await;
    }
}

/// Asks all these addresses at once. Each result comes with its address.
pub(in crate::quorum) fn ask_all(
    settings: &PeerSettings,
    addresses: BTreeSet<String>,
) -> FuturesUnordered<impl Future<Output = (String, Result<Status, SendFailure>)>> {
    let ask = move |address: String| async move {
        let status = settings.ask_status(&address).await;
        (address, status)
    };
    addresses.into_iter().map(ask).collect()
}

/// Reports a controller that is at the configured address of another one, and closes the connections to it.
pub(in crate::quorum) fn check_node_id(settings: &PeerSettings, address: &str, status: &Status, waiting: &mut Waiting) {
    let found = status.id;
    if let Some((expected, _)) = settings.initial_voters.iter().find(|(id, at)| *at == address && **id != found) {
        settings.disconnect(address);
        waiting.report(format!(
            "the controller at {address} has node.id {found} instead of {expected}: give each controller its own node.id, and check \
             controller.quorum.voters and the names in it"
        ));
    }
}

impl Survey {
    async fn take(id: BrokerId, settings: &PeerSettings, waiting: &mut Waiting) -> Survey {
        let mut responses = ask_all(settings, settings.other_addresses(id).cloned().collect());
        let mut survey = Survey::default();
        while let Some((address, response)) = responses.next().await {
            match response {
                Ok(status) => {
                    check_node_id(settings, &address, &status, waiting);
                    survey.statuses.push(status);
                }
                Err(failure) => {
                    if failure.kind == FailureKind::WithoutCluster {
                        survey.without_cluster.insert(address);
                    }
                    waiting.report(failure.reason);
                }
            }
        }
        survey.statuses.sort_by_key(|status| status.id);
        survey
    }

    /// The clusters of the controllers that have metadata.
    fn clusters(&self) -> Vec<&ClusterId> {
        let mut clusters = Vec::new();
        for status in self.statuses.iter().filter(|status| !status.is_new) {
            if !clusters.contains(&&status.cluster) {
                clusters.push(&status.cluster);
            }
        }
        clusters
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn a_recovery_is_advised_only_after_a_minute_without_a_controller() {
        let settings = PeerSettings { recover_command: "klamm cluster recover".into(), ..PeerSettings::default() };
        let mut waiting = Waiting::new(&settings);
        for (seconds, is_advised) in [(59, false), (1, true)] {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            waiting.report_no_majority(&settings);
            assert!(waiting.logged.iter().any(|line| line.contains("their disks")));
            assert_eq!(waiting.logged.iter().any(|line| line.contains("cluster recover")), is_advised);
        }
    }
}
