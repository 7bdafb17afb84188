//! Finds the modules of the workspace.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Modules that lie in the crate of another one, and have log targets of their own.
const GUESTS: [&str; 3] = ["client/net", "client/security", "partition/remote"];
/// Crates that only group modules.
const GROUPS: [&str; 3] = ["base", "protocol", "services"];

/// The directory of each module that follows `klamm::` in a log target.
pub fn top_modules() -> BTreeMap<String, PathBuf> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut found: Vec<PathBuf> = GUESTS.iter().map(|guest| source.join(guest)).filter(|path| path.is_dir()).collect();
    for directory in directories(source).filter(|path| !path.ends_with("test_kit")) {
        if GROUPS.iter().any(|group| directory.ends_with(group)) {
            found.extend(directories(&directory));
        } else {
            found.push(directory);
        }
    }
    found.into_iter().map(|path| (path.file_name().unwrap().to_str().unwrap().to_owned(), path)).collect()
}

fn directories(parent: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    parent.read_dir().unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir())
}
