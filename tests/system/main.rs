//! The tests that need root: network namespaces, mounts and real disks. Runs only when named: `cargo test --test system`.

#[path = "../support/mod.rs"]
mod support;

mod failover;
mod full_disk;
