//! Loads and stores which dead letters `klamm redrive` has sent.

use super::Failure;
use crate::client::{Cluster, Committer, Error, Partition, Refused};
use crate::redrive::{GROUP, Progress};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_PAUSE: Duration = Duration::from_millis(100);
const NOT_STORED: &str =
    "could not store which dead letters were sent; this needs Read on the group, and the group must have no members";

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

/// Commits the progress. Waits for a coordinator that is moving, because dead letters without a commit are sent again.
pub(super) async fn store(cluster: &mut Cluster, partition: &Partition, progress: &Progress) -> Result<(), Failure> {
    let deadline = Instant::now() + cluster.settings().timeout;
    loop {
        let commit = [(partition, progress.next_offset(), progress.metadata())];
        match cluster.commit_with_metadata(GROUP, Committer::ADMINISTRATOR, commit).await {
            Err(error) if error.is_retriable() && Instant::now() < deadline => sleep(RETRY_PAUSE).await,
            Err(Error::Refused(refused)) => {
                let message = Some(NOT_STORED.to_owned());
                return Err(Error::from(Refused { message, ..refused }).into());
            }
            committed => return Ok(committed?),
        }
    }
}
