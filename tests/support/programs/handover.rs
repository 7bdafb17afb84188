//! Runs `klamm adopt` and `klamm release` on a data directory.

use std::path::Path;
use std::process::{Command, Output};

pub fn klamm(verb: &str, data: &Path, more: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_klamm")).arg(verb).arg(data).args(more).output().expect("klamm can be run")
}

#[track_caller]
pub fn assert_done(verb: &str, data: &Path, more: &[&str], expected: &str) {
    let output = klamm(verb, data, more);
    let (printed, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{verb}: {errors}");
    assert!(printed.contains(expected), "{expected:?} is not in {printed}");
}
