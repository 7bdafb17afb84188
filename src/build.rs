//! The build script. It sets `KLAMM_VERSION` to the version, followed by the commit if that is known.
//!
//! Only optimized builds ask git: otherwise, each commit would compile the library again. A build without the repository, such as that of
//! an image, takes the commit from `KLAMM_COMMIT`.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=KLAMM_COMMIT");
    let given =
        env::var("KLAMM_COMMIT").ok().map(|commit| commit.trim().to_owned()).filter(|commit| !commit.is_empty());
    // Cargo would read the text after a line break as another instruction.
    assert!(
        !given.as_ref().is_some_and(|commit| commit.contains(char::is_control)),
        "KLAMM_COMMIT must be one line without control characters"
    );
    let suffix = given.or_else(checked_out_commit).map(|commit| format!(" ({commit})")).unwrap_or_default();
    println!("cargo::rustc-env=KLAMM_VERSION={}{suffix}", env!("CARGO_PKG_VERSION"));
    // The tests start the program thousands of times, and relocating its tables would be most of each start.
    let is = |name, value| env::var(name).is_ok_and(|found| found == value);
    if is("PROFILE", "debug") && is("TARGET", "x86_64-unknown-linux-gnu") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}

/// The commit of this directory, with `-dirty` if files differ from it.
fn checked_out_commit() -> Option<String> {
    // Without `.git`, git would report the commit of a repository around this directory.
    if env::var("PROFILE").ok()? != "release" || !Path::new(".git").exists() {
        return None;
    }
    for input in ["src", "Cargo.toml", "Cargo.lock"] {
        println!("cargo::rerun-if-changed={input}");
    }
    let existing = |file: &str| git(&["rev-parse", "--git-path", file]).filter(|path| Path::new(path).exists());
    // A commit changes the log of HEAD. In a repository without that file, only the references change.
    let history = ["logs/HEAD", "reftable", "refs/heads"].into_iter().find_map(existing);
    for path in existing("HEAD").into_iter().chain(history) {
        println!("cargo::rerun-if-changed={path}");
    }
    git(&["describe", "--always", "--dirty", "--exclude=*"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
