//! Klamm with real clients, Apache Kafka, a browser and other programs. Runs only when named: `cargo test --test interop`.

#[path = "../support/mod.rs"]
mod support;

mod alerts;
mod clients;
mod cluster;
mod files;
mod golden;
mod swap;
mod tools;
