//! Checks the source code for what the compiler cannot:
//!
//! * Only `system` depends on the operating system.
//! * The texts of [`findings`] are short.
//! * No folder is crowded ([`folders`]).
//! * The modules of `storage` form [`layers`].
//! * Log lines use consistent field names ([`log_fields`]), and the macros that give them their target.

mod findings;
mod folders;
mod layers;
mod log_fields;

use std::path::{Path, PathBuf};

#[test]
fn only_the_module_system_depends_on_the_operating_system() {
    let found = files_with(&["target_os", "os::unix", "os::windows", "cfg(unix", "cfg(windows", "libc::", "rustix::"]);
    let (in_system, others): (Vec<_>, Vec<_>) = found.into_iter().partition(|path| path.contains("/system/"));
    assert!(!in_system.is_empty());
    assert_eq!(others, [""; 0]);
}

#[test]
fn log_lines_use_the_macros_that_keep_their_targets() {
    let found = files_with(&[
        "tracing::error!",
        "tracing::warn",
        "tracing::info",
        "tracing::debug",
        "tracing::error;",
        "tracing::{debug",
        "tracing::{error",
        "tracing::{info",
    ]);
    assert!(matches!(&found[..], [only] if only.ends_with("runtime/logging.rs")), "{found:?}");
}

/// The files under `src` that have one of these texts outside their tests.
fn files_with(texts: &[&str]) -> Vec<String> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let has_text = |path: &PathBuf| {
        let code = std::fs::read_to_string(path).unwrap();
        let code = code.split("\nmod tests {").next().unwrap();
        texts.iter().any(|text| code.contains(text))
    };
    let found = rust_files(&source).into_iter().filter(has_text);
    let names = found.map(|path| format!("/{}", path.strip_prefix(&source).unwrap().display()));
    names.filter(|name| !name.contains("/tests") && !name.contains("/test_")).collect()
}

fn rust_files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(rust_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files.sort();
    files
}
