//! Remembers that `_schemas` was deleted, because records may still carry its ids.
//!
//! The metadata has it as the setting `deleted` of the group `__klamm_registry`, which all releases keep and ignore.

use super::records::{ConfigRecord, MetadataRecord, resource_type};
use super::{ClusterImage, MirrorNotes, Topic};
use crate::wire::extensions::schemas::SCHEMAS_TOPIC;

const RESOURCE: &str = "__klamm_registry";
const KEY: &str = "deleted";

/// Whether the settings of this group are notes of Klamm.
pub fn is_note_resource(group: &str) -> bool {
    [RESOURCE, super::restore_note::RESOURCE, super::old_passwords::RESOURCE].contains(&group)
        || MirrorNotes::is_resource(group)
}

impl ClusterImage {
    /// The id of the last topic `_schemas` that was deleted.
    pub fn deleted_schemas(&self) -> Option<&str> {
        Some(self.group_configs.get(RESOURCE)?.get(KEY)?)
    }
}

/// The record that goes with the deletion of a topic.
pub(super) fn note_deletion(topic: &Topic) -> Option<MetadataRecord> {
    (topic.name.as_str() == SCHEMAS_TOPIC).then(|| {
        let (resource_name, name, value) = (RESOURCE.into(), KEY.into(), Some(topic.id.to_string()));
        ConfigRecord { resource_type: resource_type::GROUP, resource_name, name, value }.into()
    })
}
