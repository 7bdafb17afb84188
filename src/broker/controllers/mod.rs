//! Starts the controller of a node, alone or beside a broker, and connects it to the other controllers.

mod addresses;
pub(super) mod cluster_controller;
mod identity;
pub(super) mod metadata_log;
pub(super) mod other_controllers;
pub(super) mod own_controller;
pub(super) mod takeover;
mod unopened_controller;
