//! Checks that no folder has more files side by side than a reader can take in.

use std::path::Path;

const FILES_MAX: usize = 25;

/// Recordings, and the programs of other languages, which import each other from one folder.
const EXEMPT: &[&str] = &["tests/data", "tests/golden", "tests/interop/clients"];

#[test]
fn no_folder_has_more_than_25_files() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut open = vec![root.join("src"), root.join("tests")];
    let mut crowded = Vec::new();
    while let Some(folder) = open.pop() {
        let entries = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
        let (folders, files): (Vec<_>, Vec<_>) = entries.partition(|path| path.is_dir());
        if files.len() > FILES_MAX {
            crowded.push(folder);
        }
        open.extend(folders.into_iter().filter(|path| !EXEMPT.iter().any(|exempt| root.join(exempt) == *path)));
    }
    assert!(crowded.is_empty(), "group the files of these folders: {crowded:?}");
}
