//! Programs of others: Apache Kafka, Java, Python and what they install. Only `interop` and `system` compile this module.
//!
//! Packages of Maven, pip, Go, npm and conda-forge are installed under `target/`. A missing system package fails the test, with the command to install it.
#![allow(dead_code)]

pub mod apache_kafka;
pub mod apicurio;
pub mod audit;
mod class_archive;
pub mod commands;
pub mod conda;
pub mod go;
pub mod java;
pub mod kept;
pub mod python;
mod turn;
pub mod worker;
pub mod zookeeper;

use std::env;

/// Fails unless the program is in the `PATH`. `package` is its package in Debian.
#[track_caller]
pub fn require(program: &str, package: &str) {
    assert!(
        is_installed(program),
        "this test needs `{program}`; on Debian or Ubuntu, run: sudo apt-get install {package}"
    );
}

/// Like [`require`], for a program of Java, Maven, Python, Go or Node. Debian's packages of these are too old.
#[track_caller]
pub fn require_toolchain(program: &str) {
    assert!(is_installed(program), "this test needs `{program}`; see docs/internals/testing.md#packages");
}

fn is_installed(program: &str) -> bool {
    env::split_paths(&env::var_os("PATH").unwrap_or_default()).any(|at| at.join(program).is_file())
}
