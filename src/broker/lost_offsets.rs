//! Lets a single broker, or the only broker of a cluster, lower the committed offsets that lie beyond lost records.
//!
//! No other replica has these records, so their offsets are used again. The check follows every unclean stop: only the first start can tell
//! that the power has failed, and it may end early.

use super::Error;
use crate::kraft::membership::{BrokerState, ClusterMembership};
use crate::server::api::Services;
use crate::storage;
use crate::types::OFFSETS_TOPIC;
use std::io;

/// Whether this broker of a cluster is the only one, coordinates all groups, and may have lost records.
pub(super) fn may_exist(member: &ClusterMembership, services: &Services) -> bool {
    let image = member.image();
    let membership = member.membership();
    let Some(topic) = image.topic(OFFSETS_TOPIC) else { return false };
    // Stored metadata may lack other brokers.
    let may_be_left = || member.state() != BrokerState::Alone && !services.partitions.was_cleanly_stopped();
    image.brokers.keys().all(|id| *id == membership.node_id)
        && topic.partitions.iter().all(|partition| partition.replicas.iter().eq([&membership.node_id]))
        && (membership.may_lack_records || may_be_left())
}

/// Lowers the offsets. The broker must lead its partitions, and serve no clients yet.
pub(super) async fn lower(services: &Services) -> Result<(), Error> {
    let mut lowered = services.groups.lower_lost_offsets().await;
    // On a full disk, many corrections need more than one part of the reserve. Without a start, nobody could delete a topic.
    while lowered.is_err() && services.partitions.release_startup_reserve() {
        lowered = services.groups.lower_lost_offsets().await;
    }
    // A variant of its own would break programs that match on the public error.
    lowered.map_err(|error| {
        let path = services.config.data_dir.clone();
        storage::Error::Io { operation: "start in", path, source: io::Error::other(error) }.into()
    })
}
