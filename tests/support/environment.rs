//! Removes inherited environment variables that would affect the programs under test.
//!
//! `klamm` reads settings from variables and from the user's profiles, which may name a real cluster or schema registry.

use std::env;

/// The beginnings of the variables that `klamm` reads.
const READ_BY_KLAMM: [&str; 3] = ["KLAMM_", "KAFKA_", "RUST_LOG"];
/// Variables that are meant for the tests, besides `KLAMM_TEST_*`.
const KEPT: [&str; 4] = ["KLAMM_DOCUMENTS", "KLAMM_GOLDEN", "KLAMM_LOG", "KAFKA_VERSION_MVN"];
/// Leaves room for a socket in a temporary directory: its path has at most 107 bytes.
const TMPDIR_BYTES_MAX: usize = 80;

/// The loader calls this before `main`. Later, other threads would read the environment.
#[used]
#[unsafe(link_section = ".init_array")]
static BEFORE_MAIN: extern "C" fn() = clean;

extern "C" fn clean() {
    for (name, value) in env::vars_os() {
        if disturbs(&name.to_string_lossy(), &value.to_string_lossy()) {
            // SAFETY: the process has only one thread.
            unsafe { env::remove_var(name) };
        }
    }
    if is_offline_suite() {
        // SAFETY: the process has only one thread.
        unsafe { env::set_var("XDG_CONFIG_HOME", "/nonexistent") };
        if env::var_os("RUST_TEST_THREADS").is_none() {
            // Its tests wait for half of their time, so one thread for each core leaves cores idle.
            let threads = std::thread::available_parallelism().map_or(1, usize::from) + 2;
            // SAFETY: the process has only one thread.
            unsafe { env::set_var("RUST_TEST_THREADS", threads.to_string()) };
        }
    }
}

fn disturbs(name: &str, value: &str) -> bool {
    match name {
        // Tests put temporary paths into scripts without quotes.
        "TMPDIR" => {
            value.len() > TMPDIR_BYTES_MAX || !value.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c))
        }
        // bash warns if the locale is not installed.
        "LC_ALL" => is_offline_suite(),
        _ if name.starts_with("KLAMM_TEST_") || KEPT.contains(&name) => false,
        _ => READ_BY_KLAMM.iter().any(|start| name.starts_with(start)),
    }
}

/// The other suites start tools that need the user's locale and configuration, such as the index of pip.
fn is_offline_suite() -> bool {
    env!("CARGO_CRATE_NAME") == "offline"
}
