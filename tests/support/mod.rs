//! Shared code of the integration tests: brokers and a raw client. It needs only Rust.
//!
//! Each test binary compiles this module and uses part of it. The directories here that are not among its modules are included by the
//! binaries that need them.
#![allow(dead_code)]

pub mod acls;
pub mod batch;
pub mod broker;
pub mod built_in_registry;
pub mod certificates;
pub mod cluster;
pub mod console;
pub mod controller;
pub mod disk_usage;
mod environment;
pub mod files;
pub mod group_member;
pub mod nodes;
pub mod orders;
pub mod process;
pub mod programs;
pub mod queues;
pub mod random;
pub mod raw;
pub mod refusal;
pub mod registry;
pub mod relay;
pub mod requests;
pub mod secured;
pub mod streams_member;
pub mod tiered;
pub mod transactions;
pub mod vitals;

use std::fs;
use std::io::{self, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Makes a copied data directory pass for the original. `klamm.boot` contains its own inode number, which differs in a copy.
pub fn mark_as_original(data: &Path) {
    rewrite_boot(data, None);
}

/// The same, and as if the machine had restarted since its last use.
pub fn mark_as_rebooted(data: &Path) {
    rewrite_boot(data, Some("00000000-0000-4000-8000-000000000000"));
}

fn rewrite_boot(data: &Path, boot_id: Option<&str>) {
    let path = data.join("klamm.boot");
    let Ok(text) = fs::read_to_string(&path) else { return };
    let number = std::os::unix::fs::MetadataExt::ino(&path.metadata().expect("the file exists"));
    let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
    if let Some(line) = lines.get_mut(2) {
        *line = format!("{} {number}", boot_id.or(line.split(' ').next()).unwrap_or_default());
    }
    fs::write(&path, lines.join("\n") + "\n").expect("the file can be written");
}

/// Removes the journal of a killed broker, and the checkpoints that follow its syncs, so that a test can take records for unwritten ones.
pub fn remove_journal(data: &Path) {
    for entry in fs::read_dir(data).expect("the directory can be listed").flatten() {
        if ["klamm.journal.", "klamm.required.", "klamm.durable", "replication-offset-checkpoint"]
            .iter()
            .any(|name| entry.file_name().to_string_lossy().starts_with(name))
        {
            fs::remove_file(entry.path()).expect("the file can be removed");
        }
    }
}

/// Sets the stop flag on drop, so that a failing test does not hang waiting for its scoped threads.
pub struct StopOnDrop<'a>(pub &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The whole response to `/readyz` at this address.
pub fn readiness(console: &str) -> String {
    let mut stream = TcpStream::connect(console).expect("the admin listener accepts connections");
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("the timeout is not zero");
    write!(stream, "GET /readyz HTTP/1.0\r\nHost: {console}\r\n\r\n").expect("the request can be sent");
    io::read_to_string(stream).expect("the admin listener responds")
}

/// Repeats the check until it succeeds, for up to 20 seconds.
pub fn wait_until(what: &str, is_so: impl FnMut() -> bool) {
    wait_until_within(Duration::from_secs(20), what, is_so);
}

/// Repeats the check until it succeeds or the time is up.
#[track_caller]
pub fn wait_until_within(timeout: Duration, what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + timeout;
    while !is_so() {
        assert!(Instant::now() < deadline, "not within {timeout:?}: {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// The number of rounds of a random test: `KLAMM_TEST_ROUNDS`, or the default.
pub fn rounds(default: usize) -> usize {
    std::env::var("KLAMM_TEST_ROUNDS").map_or(default, |rounds| rounds.parse().expect("rounds are a number"))
}
