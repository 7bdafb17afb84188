//! The APIs about nodes: their versions, directories and registrations, and the metadata quorum.

pub(super) mod alter_replica_log_dirs;
pub(super) mod api_versions;
mod applications;
pub(super) mod describe_cluster;
pub(super) mod describe_log_dirs;
pub(super) mod describe_quorum;
pub(super) mod elections;
mod hand_over;
pub(super) mod members;
pub(super) mod metadata_log;
mod queries;
pub(super) mod raft_voters;
mod schemas;
pub(super) mod unregister_broker;
pub(super) mod unregister_controller;
pub(super) mod update_features;
