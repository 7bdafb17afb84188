//! The small files that describe a data directory as a whole: its owner, its last stop, and the checkpoints of its logs.
//!
//! A running broker changes them through [`directory`](crate::directory). The offline commands read them directly.

pub(crate) mod boot;
pub(crate) mod checkpoint_files;
pub(crate) mod clean_shutdown;
pub(crate) mod properties;
pub(crate) mod provenance;
pub(crate) mod registration;
