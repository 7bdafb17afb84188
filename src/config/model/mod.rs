//! The typed configuration that other modules use, each part with the code that reads it from the merged settings.

pub(super) mod admin;
pub(super) mod authorizer;
pub(super) mod broker;
pub(super) mod cluster;
pub(super) mod compression;
pub(super) mod contract;
pub(super) mod groups;
pub(super) mod ingest;
pub(super) mod limits;
pub(super) mod listeners;
pub(super) mod log;
pub(super) mod mask;
pub(super) mod mirror;
pub(super) mod mirrored;
pub(super) mod own_controller;
pub(super) mod roles;
pub(super) mod schema_registry;
pub(super) mod share_settings;
pub(super) mod single_bootstrap;
pub(super) mod start_topics;
mod streams_settings;
pub(super) mod throttles;
pub(super) mod tier;
pub(super) mod topic;
pub(super) mod voters;
