//! After `klamm cluster recover`, offers the controllers the partitions that this broker has although their metadata does not say so.

use crate::Error;
use crate::kraft::membership::ClusterMembership;
use crate::partition::PartitionManager;
use crate::runtime::logging::info;
use crate::runtime::on_blocking_pool;
use crate::types::{PartitionIndex, TopicId};
use crate::wire::extensions::{COPIES_TAG, json};
use kafka_protocol::messages::AlterPartitionRequest;
use std::sync::Arc;
use std::time::Duration;

const OFFERED_AT_ONCE_MAX: usize = 1000;
const PAUSE: Duration = Duration::from_millis(100);

/// Returns when the metadata assigns them here, or no longer awaits them.
pub(crate) async fn offer(member: &ClusterMembership, partitions: &Arc<PartitionManager>) -> Result<(), Error> {
    let (image, partitions) = (member.image(), partitions.clone());
    if !image.awaits_copies() {
        return Ok(());
    }
    let mut copies = on_blocking_pool(move || partitions.unassigned_copies(&image)).await?;
    info!(
        partitions = copies.len(),
        "the metadata was recovered; offering the copies that it does not assign to this broker"
    );
    while !copies.is_empty() {
        let field = json::encode(&&copies[..copies.len().min(OFFERED_AT_ONCE_MAX)]);
        // Heartbeats log why no controller responds.
        let _ = member
            .alter_partitions(AlterPartitionRequest::default().with_unknown_tagged_field(COPIES_TAG, field))
            .await;
        tokio::time::sleep(PAUSE).await;
        let image = member.image();
        copies.retain(|(topic, index): &(TopicId, PartitionIndex)| {
            let partition = image.topic_by_id(*topic).and_then(|topic| topic.partition(*index));
            partition.is_some_and(|one| one.awaits_copies() && !one.replicas.contains(&member.membership().node_id))
        });
    }
    Ok(())
}
