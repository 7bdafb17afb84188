//! The cluster's metadata: immutable images, and the records that change them.
//!
//! Invariants:
//! * this module is pure: it uses no files, clocks or random numbers. Ids, times and choices are in the records, so that every node that
//!   applies the same records has the same image;
//! * only [`ClusterImage::apply`] changes an image: at run time, at the start and on every node.
//!
//! The log has Kafka's format. [`records`] has its records, [`Replay`] builds an image from its batches, and [`SnapshotWriter`] writes
//! snapshots of an image.
//!
//! On a single broker, `controller` decides the records, and `kraft::quorum` commits them and publishes the images. In a cluster, `kraft` follows
//! the controllers' log. All other modules only read.

mod acl;
mod acl_index;
mod acls;
mod address_range;
mod control;
mod directories;
mod feature;
mod image;
mod mirror_notes;
mod model;
mod old_passwords;
mod producer_ids;
mod published;
mod quota;
pub mod records;
mod registry_note;
mod replay;
mod restore_note;
mod scram;
mod snapshot;
mod timeline;
mod topics;

#[cfg(test)]
mod tests;

pub use acl::{Acl, Operation, PatternType, Permission, ResourceType};
pub use acl_index::{AclDecision, to_java_string};
pub use acls::Acls;
pub use address_range::AddressRange;
pub use control::ControlRecord;
pub use directories::directory_id;
pub use feature::{
    BUCKET, CLUSTER_FEATURES, CONTRACTS, ELR_VERSION, Feature, IGNORES_CASE, KRAFT_VERSION, LEASES, LINK_PROBES,
    LOG_REPORTS, MARKER_BATCHES, METADATA_VERSION, METADATA_VERSION_4_3, METADATA_VERSION_4_4,
    METADATA_VERSION_ADDRESS_RANGES, METADATA_VERSION_MIN, MIRRORS, PINGS, RECORD_SELECTION, SHARE_VERSION,
    SHARE_VERSION_DEAD_LETTERS, STREAMS_VERSION, SupportedFeature,
};
pub use image::{ClusterImage, Effect, Inconsistent, topic_records};
pub use mirror_notes::MirrorNotes;
pub use model::UNCLEAN_ELECTION;
pub use model::{Broker, Endpoint, PartitionRegistration, Placement, SecurityProtocol, Topic};
pub use old_passwords::OldPassword;
pub use published::Published;
pub use quota::{EntityName, QuotaEntity, QuotaValue, Quotas};
pub use registry_note::is_note_resource;
pub use replay::{Replay, ReplayError};
pub use scram::{ScramCredential, ScramMechanism};
pub use snapshot::{SnapshotWriter, control_batch};
pub use timeline::{Change, ChangedSettings, Event, PartitionCounts, Timeline};
pub use topics::{TopicChanges, TopicNames, Topics};
