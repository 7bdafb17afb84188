//! Data directories that come from Apache Kafka or go to it. `kraft::migration` converts their metadata.

pub(super) mod foreign;
pub(super) mod new_controller;
pub(super) mod release;
