//! Loads and stores which dead letters `klamm redrive` has sent.

use crate::cli::Failure;
use crate::client::admin::{Commits, Committer};
use crate::client::{Cluster, Error, Isolation, Partition, Refused};
use crate::tools::redrive::{GROUP, Progress};
use std::collections::BTreeMap;

const NOT_STORED: &str =
    "could not store which dead letters were sent; this needs Read on the group, and the group must have no members";

/// The progress in the partitions with these start and end offsets. Dead letters that the logs have lost do not count.
pub(super) async fn load(
    cluster: &mut Cluster,
    starts: &BTreeMap<Partition, i64>,
    ends: &BTreeMap<Partition, i64>,
) -> Result<BTreeMap<Partition, Progress>, Failure> {
    let admin = cluster.admin();
    let committed = admin.committed_with_metadata(GROUP).await?;
    let leaders = admin.leaders(ends.keys()).await?;
    let mut all = BTreeMap::new();
    for (partition, end) in ends {
        let mut progress =
            committed.get(partition).map(|(offset, text)| Progress::load(*offset, text)).unwrap_or_default();
        let start = starts.get(partition).copied().unwrap_or(0);
        let epoch_at = async |offset| {
            let read = admin.fetch_with_leaders(&leaders, partition, offset, Isolation::ReadUncommitted).await;
            read.map(|read| read.and_then(|chunk| chunk.leader_epoch()))
        };
        progress.fit_to_log(start..*end, epoch_at).await?;
        // Drops runs whose dead letters were deleted.
        progress.add(&[], start);
        all.insert(partition.clone(), progress);
    }
    Ok(all)
}

/// Commits the progress. Waits for a coordinator that is moving, because dead letters without a commit are sent again.
pub(super) async fn store(cluster: &mut Cluster, partition: &Partition, progress: &Progress) -> Result<(), Failure> {
    let admin = cluster.admin();
    let commits = Commits::from([(partition.clone(), (progress.next_offset(), progress.metadata()))]);
    let commit = || admin.commit_with_metadata(GROUP, Committer::ADMINISTRATOR, &commits);
    match cluster.router().retry(commit, Error::is_retriable).await {
        Err(Error::Refused(refused)) => {
            Err(Error::from(Refused { message: Some(NOT_STORED.into()), ..refused }).into())
        }
        committed => Ok(committed?),
    }
}
