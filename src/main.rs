//! The `klamm` command-line program.

use std::process::ExitCode;
use std::time::Instant;

fn main() -> ExitCode {
    klamm::cli::run(Instant::now(), env!("KLAMM_VERSION"))
}
