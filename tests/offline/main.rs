//! The integration tests that need only Rust: no network, no root and no other program.

#[path = "../support/shared/scenarios/mod.rs"]
mod scenarios;
#[path = "../support/mod.rs"]
mod support;

mod adoption;
mod cluster_commands;
mod command_line;
mod commands;
mod complete;
mod connections;
mod console;
mod contracts;
mod controller;
mod crash;
mod differential;
mod disk;
mod documents;
mod gate;
mod image;
mod limits;
mod mirror;
mod mutations;
mod protocol;
mod recorded_cluster;
mod registry;
mod release;
mod released;
mod source;
mod three_nodes;
mod tier;
mod transaction_coordinator;
