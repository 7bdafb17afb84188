//! Loads and stores which dead letters `klamm redrive` has sent.

use super::Failure;
use crate::client::{Cluster, Committer, Error, Partition, Refused};
use crate::redrive::{GROUP, Progress};
use std::collections::BTreeMap;

/// The progress in the partitions with these start and end offsets. Dead letters that the logs have lost do not count.
pub(super) async fn load(
    cluster: &mut Cluster,
    starts: &BTreeMap<Partition, i64>,
    ends: &BTreeMap<Partition, i64>,
) -> Result<BTreeMap<Partition, Progress>, Failure> {
    let committed = cluster.committed_with_metadata(GROUP).await?;
    let mut all = BTreeMap::new();
    for (partition, end) in ends {
        let mut progress =
            committed.get(partition).map(|(offset, text)| Progress::load(*offset, text)).unwrap_or_default();
        let start = starts.get(partition).copied().unwrap_or(0);
        let epoch_at = async |offset| {
            cluster.fetch_at(partition, offset).await.map(|read| read.and_then(|chunk| chunk.leader_epoch()))
        };
        progress.fit_to_log(start..*end, epoch_at).await?;
        // Drops runs whose dead letters were deleted.
        progress.add(&[], start);
        all.insert(partition.clone(), progress);
    }
    Ok(all)
}

pub(super) async fn store(cluster: &mut Cluster, partition: &Partition, progress: &Progress) -> Result<(), Failure> {
    let commit = [(partition, progress.next_offset(), progress.metadata())];
    match cluster.commit_with_metadata(GROUP, Committer::ADMINISTRATOR, commit).await {
        Err(Error::Refused(refused)) => {
            let message = "could not store which dead letters were sent; this needs Read on the group, and the group must have no members";
            Err(Error::from(Refused { message: Some(message.to_owned()), ..refused }).into())
        }
        committed => Ok(committed?),
    }
}
