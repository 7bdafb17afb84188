//! How a command reaches its cluster: options, profiles, and partitions without a leader.

pub(super) mod offline;
pub(super) mod options;
pub(super) mod profile_files;
