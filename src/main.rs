//! The `klamm` command-line program.

use std::process::ExitCode;
use std::time::Instant;

/// With the allocator of the static C library, many groups or partitions take up to twice the memory.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    klamm::cli::run(Instant::now(), env!("KLAMM_VERSION"))
}
