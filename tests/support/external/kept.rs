//! Cached directories under `target/`, such as Python environments and Java archives, shared by all test runs.
//!
//! * A directory is complete when its `.complete` file, written last, matches the current recipe.
//! * A file lock keeps two test binaries from filling the same directory at once.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// The directory with the client programs.
pub fn client_files() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/clients")
}

/// Returns `target/<kind>/<name>`. Calls `fill` first if the directory is missing or was filled with another recipe.
pub fn folder(kind: &str, name: &str, recipe: &str, fill: impl FnOnce(&Path)) -> PathBuf {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().expect("cargo's folder for tests is in target");
    let folder = target.join(kind).join(name);
    fs::create_dir_all(target.join(kind)).expect("the folder can be made");
    let lock = File::create(target.join(kind).join(format!("{name}.lock"))).expect("the lock file can be made");
    lock.lock().expect("the lock can be taken");
    let complete = folder.join(".complete");
    if fs::read_to_string(&complete).is_ok_and(|found| found == recipe) {
        return folder;
    }
    if folder.exists() {
        fs::remove_dir_all(&folder).expect("an outdated folder can be removed");
    }
    fs::create_dir_all(&folder).expect("the folder can be made");
    fill(&folder);
    fs::write(&complete, recipe).expect("the folder can be marked as complete");
    folder
}
