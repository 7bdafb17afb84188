//! Partitions without a leader. Commands name them at once and continue with the others, instead of waiting for a timeout.
//!
//! Invariant: a command whose result lacks such a partition exits with 1.

use crate::client::admin::Admin;
use crate::client::{Cluster, Error, Partition, check};
use crate::types::text::counted;
use crate::types::{GroupId, OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::wire::ErrorCode;
use crate::{FAILED, Failure};
use std::collections::BTreeSet;
use std::process::ExitCode;

const NAMED_MAX: usize = 10;

/// Partitions that had no leader.
#[derive(Default)]
pub struct Offline(BTreeSet<Partition>);

impl FromIterator<Partition> for Offline {
    fn from_iter<I: IntoIterator<Item = Partition>>(partitions: I) -> Offline {
        Offline(partitions.into_iter().collect())
    }
}

impl Offline {
    /// Those of these partitions that have no leader.
    pub(crate) async fn among(cluster: &mut Cluster, partitions: &[Partition]) -> Result<Offline, Failure> {
        Ok(Offline(cluster.admin().offline(partitions).await?))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, partition: &Partition) -> bool {
        self.0.contains(partition)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Partition> {
        self.0.iter()
    }

    /// Those of these partitions that have a leader.
    pub(crate) fn others(&self, partitions: &[Partition]) -> Vec<Partition> {
        partitions.iter().filter(|partition| !self.contains(partition)).cloned().collect()
    }

    /// Names the partitions on standard error, if there are any, with what follows for the command.
    pub(crate) fn report(&self, consequence: &str) {
        if self.is_empty() {
            return;
        }
        let names: Vec<String> = self.iter().take(NAMED_MAX).map(|(topic, index)| format!("{topic}-{index}")).collect();
        let rest = match self.0.len() - names.len() {
            0 => String::new(),
            count => format!(" and {}", counted(count, "other partition")),
        };
        eprintln!("klamm: no leader for {}{rest} (see `klamm cluster health`): {consequence}", names.join(", "));
    }

    /// The exit code of a command that has left out these partitions.
    pub(crate) fn exit_code(&self) -> ExitCode {
        if self.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) }
    }
}

/// All partitions of a topic, in their order.
pub(crate) async fn partitions_of(cluster: &mut Cluster, topic: &str) -> Result<Vec<Partition>, Failure> {
    let count = cluster.current_topic(topic).await?.partitions.len();
    Ok((0..).take(count).map(|index| (topic.to_owned(), index)).collect())
}

/// The partitions that store groups or transactions. None before the first use, and for users who may not describe them.
async fn internal_partitions(cluster: &mut Cluster, topic: &str) -> Result<Vec<Partition>, Failure> {
    match partitions_of(cluster, topic).await {
        Err(Failure::Client(Error::Refused(_))) => Ok(Vec::new()),
        found => found,
    }
}

/// Waits for coordinators that are starting. A broker that restarts holds requests back, and then responds before it leads again,
/// with empty lists and no error. So only a list after its first response and the election is complete.
pub(crate) async fn await_group_coordinators(cluster: &mut Cluster) -> Result<(), Failure> {
    cluster.admin().all_groups().await?;
    await_leaders(cluster, OFFSETS_TOPIC).await.map(drop)
}

/// Like [`await_group_coordinators`], for transactions. The next request of `admin` reports the brokers that have failed.
pub(crate) async fn await_transaction_coordinators(cluster: &mut Cluster, admin: &Admin) -> Result<(), Failure> {
    let _ = admin.all_transactions().await;
    await_leaders(cluster, TRANSACTIONS_TOPIC).await.map(drop)
}

async fn await_leaders(cluster: &mut Cluster, topic: &str) -> Result<Offline, Failure> {
    let partitions = internal_partitions(cluster, topic).await?;
    Offline::among(cluster, &partitions).await
}

/// Finds and reports the partitions whose groups a list lacks, because they have no coordinator.
pub(crate) async fn missing_groups(cluster: &mut Cluster) -> Result<Offline, Failure> {
    report_missing(cluster, OFFSETS_TOPIC, "groups").await
}

/// Like [`missing_groups`], for transactions.
pub(crate) async fn missing_transactions(cluster: &mut Cluster) -> Result<Offline, Failure> {
    report_missing(cluster, TRANSACTIONS_TOPIC, "transactions").await
}

async fn report_missing(cluster: &mut Cluster, topic: &str, what: &str) -> Result<Offline, Failure> {
    let offline = await_leaders(cluster, topic).await?;
    offline.report(&format!("the {what} that are stored there are missing"));
    Ok(offline)
}

/// Checks that the partition that stores a group has a leader.
pub(crate) async fn check_coordinator(cluster: &mut Cluster, group: &str) -> Result<(), Failure> {
    check_coordinators(cluster, &[group]).await
}

/// The same for several groups.
pub(crate) async fn check_coordinators(cluster: &mut Cluster, groups: &[impl AsRef<str>]) -> Result<(), Failure> {
    let partitions = if groups.is_empty() { Vec::new() } else { internal_partitions(cluster, OFFSETS_TOPIC).await? };
    let partition_of = |group: &str| {
        let hash = GroupId::from(group).java_hash().checked_abs().unwrap_or(0) as usize;
        Some(&partitions[hash.checked_rem(partitions.len())?])
    };
    let stored =
        Vec::from_iter(groups.iter().filter_map(|group| Some((group.as_ref(), partition_of(group.as_ref())?))));
    if stored.is_empty() {
        return Ok(());
    }
    let offline = Offline::among(cluster, &Vec::from_iter(stored.iter().map(|(_, at)| (*at).clone()))).await?;
    let Some((group, (_, at))) = stored.into_iter().find(|(_, at)| offline.contains(at)) else { return Ok(()) };
    let what = format!("group {group} is stored in {OFFSETS_TOPIC}-{at}");
    Ok(check(ErrorCode::LeaderNotAvailable.code(), None, what)?)
}
