//! Everyday tasks on the command line, and the schemas behind `produce` and `consume`.

#[path = "../support/mod.rs"]
mod support;

mod registries;
