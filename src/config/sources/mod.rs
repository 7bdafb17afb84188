//! Reads settings from files, the environment and flags, and merges them by Kafka's names.

pub(super) mod assignment;
pub(super) mod environment;
mod file;
pub(super) mod flags;
pub(super) mod import;
pub(super) mod initial_controllers;
pub(super) mod jaas;
mod load;
pub(super) mod login_file;
mod mirror_keys;
mod paths;
pub(super) mod properties;
mod properties_file;
pub(super) mod references;
pub(super) mod settings;
pub(super) mod text;
mod zookeeper;
