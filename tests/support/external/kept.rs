//! Cached directories under `target/`, such as Python environments and Java archives, shared by all test runs.
//!
//! * A directory is complete when its `.complete` file, written last, matches the current recipe.
//! * A file lock keeps two test binaries from filling the same directory at once.
//! * A run tries each installation once, because an attempt without a network can take minutes.

use std::fs::{self, File};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

/// The directory with the client programs.
pub fn client_files() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/clients")
}

/// Returns `target/<kind>/<name>`. Calls `fill` first if the directory is missing or was filled with another recipe.
pub fn folder(kind: &str, name: &str, recipe: &str, fill: impl FnOnce(&Path)) -> PathBuf {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().expect("cargo's folder for tests is in target");
    folder_in(target, kind, name, recipe, fill)
}

/// Like [`folder`], in another directory than `target`.
pub fn folder_in(target: &Path, kind: &str, name: &str, recipe: &str, fill: impl FnOnce(&Path)) -> PathBuf {
    static FAILED: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());
    let failed = || FAILED.lock().expect("no thread panics with the lock");
    let parent = target.join(kind);
    let folder = parent.join(name);
    let lock = fs::create_dir_all(&parent).and_then(|()| File::create(parent.join(format!("{name}.lock"))));
    let lock = lock.unwrap_or_else(|error| {
        panic!("could not write to {}: {error}; after a run as root, run: sudo chown -R $USER target", parent.display())
    });
    lock.lock().expect("the lock can be taken");
    let complete = folder.join(".complete");
    if fs::read_to_string(&complete).is_ok_and(|found| found == recipe) {
        return folder;
    }
    let has_failed = failed().contains(&folder);
    assert!(!has_failed, "could not install {}; an earlier test of this run shows why", folder.display());
    if folder.exists() {
        fs::remove_dir_all(&folder).expect("an outdated folder can be removed");
    }
    fs::create_dir_all(&folder).expect("the folder can be made");
    let filled = catch_unwind(AssertUnwindSafe(|| fill(&folder)));
    match filled {
        Ok(()) => fs::write(&complete, recipe).expect("the folder can be marked as complete"),
        Err(_) => failed().push(folder.clone()),
    }
    give_to_owner_of(target, &parent);
    assert!(
        filled.is_ok(),
        "could not install {}; see the error above. A download needs the network",
        folder.display()
    );
    folder
}

/// `system` runs as root, but shares these folders with `interop`. For other users than root, this does nothing.
fn give_to_owner_of(target: &Path, folder: &Path) {
    let _ = Command::new("chown").args(["-R", "--from=0", "--reference"]).args([target, folder]).output();
}
