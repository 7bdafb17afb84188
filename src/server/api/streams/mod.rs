//! The APIs of streams groups (KIP-1071).

mod internal_topics;
pub(super) mod streams_group_describe;
pub(super) mod streams_group_heartbeat;
pub(super) mod topology_description_update;
mod validation;

use crate::api::Services;
use crate::metadata::STREAMS_VERSION;

/// Whether the broker supports streams groups. Downgrading the feature `streams.version` to 0 turns them off.
fn is_served(services: &Services) -> bool {
    services.config.groups.serves_streams
        && services.image().features.get(STREAMS_VERSION).is_some_and(|level| *level > 0)
}
