//! The tests that need root: network namespaces, mounts and real disks. Runs only when named: `cargo test --test system`.

#[path = "../support/external/mod.rs"]
mod external;
#[path = "../support/mod.rs"]
mod support;

mod failover;
mod full_disk;
mod helm;
mod installations;
mod installed;
mod ipv6;
mod loop_device;
mod ordinary_days;
mod owners;
mod page_cache;
mod power;
mod slow_disk;
mod small_writes;

/// Fails unless the test runs as root.
fn require_root() {
    let advice = "run: cargo test --test system --config 'target.\"cfg(unix)\".runner = \"sudo -E\"'";
    assert!(rustix::process::geteuid().is_root(), "this test needs root; {advice}");
}
