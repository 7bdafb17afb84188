//! Klamm with real clients, Apache Kafka, a browser and other programs. Runs only when named: `cargo test --test interop`.

#[path = "../support/external/mod.rs"]
mod external;
#[path = "../support/shared/scenarios/mod.rs"]
mod scenarios;
#[path = "../support/mod.rs"]
mod support;

mod alerts;
mod applications;
mod clients;
mod cluster;
mod commands;
mod console;
mod contracts;
mod controller;
mod differential;
mod files;
mod golden;
mod mirror;
mod registry;
mod swap;
mod tier;
mod tools;
