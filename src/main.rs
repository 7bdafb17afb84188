//! The `klamm` command-line program.

use std::process::ExitCode;
use std::time::Instant;

/// With the allocator of the static C library, many groups or partitions take up to twice the memory.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // By default it keeps freed memory for seconds, which `max_memory` does not count.
    #[cfg(target_env = "musl")]
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    klamm::cli::run(Instant::now(), env!("KLAMM_VERSION"))
}
