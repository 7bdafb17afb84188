//! Checks that the modules of `storage` form layers: each uses only those below it.

use super::rust_files;
use proc_macro2::{TokenStream, TokenTree};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// From the bottom up. Modules of one layer do not use each other.
const LAYERS: &[&[&str]] = &[
    &["deletions", "error", "freeing", "original", "parallel_reads", "space", "tuning", "valid_offset"],
    &["checkpoint", "file_system"],
    &["layout"],
    &["epochs"],
    &["segment"],
    &["checksums", "metadata_log", "producer", "stray_files"],
    &["set_aside"],
    &["log"],
    &["cleaner", "reindex", "usage"],
    &["damage", "recovery"],
    &["directory_files"],
    &["import"],
    &["directory"],
    &["backup", "migration", "verify"],
];

#[test]
fn each_module_of_storage_uses_only_lower_layers() {
    let storage = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/storage");
    let exports = exports(&std::fs::read_to_string(storage.join("lib.rs")).unwrap());
    let layer = |module: &str| LAYERS.iter().position(|layer| layer.contains(&module));
    let mut upward = Vec::new();
    for path in rust_files(&storage) {
        let file = path.strip_prefix(&storage).unwrap().with_extension("");
        let names = Vec::from_iter(file.iter().map(|name| name.to_str().unwrap()).filter(|name| *name != "mod"));
        if names == ["lib"] || names.iter().any(|name| name.starts_with("test")) {
            continue;
        }
        let own = layer(names[0]).unwrap_or_else(|| panic!("add {} to a layer", names[0]));
        let code = std::fs::read_to_string(&path).unwrap();
        for name in used_from_root(code.split("\n#[cfg(test)]\nmod tests {").next().unwrap(), names.len()) {
            let module = exports.get(&name).unwrap_or(&name);
            if module != names[0] && layer(module) >= Some(own) {
                upward.push(format!("{} uses {module}", file.display()));
            }
        }
    }
    assert_eq!(upward, [""; 0]);
}

#[test]
fn names_are_found_in_imports_and_in_code() {
    let code = "use crate::{a::{x, y}, B}; use super::z; fn f() { super::super::c::g(crate::D::new()) }";
    assert_eq!(Vec::from_iter(used_from_root(code, 2)), ["B", "D", "a", "c"]);
    assert_eq!(exports("pub use log::read::{Minimum, Slice};")["Slice"], "log");
}

/// The module of each name that the crate exports.
fn exports(root: &str) -> BTreeMap<String, String> {
    let mut modules = BTreeMap::new();
    for statement in root.split("pub use ").skip(1) {
        let path = statement.split(';').next().unwrap();
        let (module, rest) = path.split_once("::").unwrap();
        let names = rest.rsplit("::").next().unwrap().split(['{', ',', '}']);
        modules.extend(names.map(|name| (name.trim().to_owned(), module.to_owned())));
    }
    modules
}

/// The names that a module, `depth` levels below the root of its crate, takes from that root.
fn used_from_root(code: &str, depth: usize) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    find(code.parse().expect("the file is Rust"), depth, &mut names);
    names
}

fn find(stream: TokenStream, depth: usize, names: &mut BTreeSet<String>) {
    // How many modules the current path has gone up.
    let mut up = 0;
    for tree in stream {
        match tree {
            TokenTree::Punct(mark) if mark.as_char() == ':' => continue,
            TokenTree::Ident(name) if name == "crate" || name == "super" => {
                up += if name == "crate" { depth } else { 1 };
                continue;
            }
            TokenTree::Ident(name) if up == depth => _ = names.insert(name.to_string()),
            TokenTree::Group(list) if up == depth => {
                let trees = Vec::from_iter(list.stream());
                let paths = trees.split(|tree| tree.to_string() == ",");
                names.extend(paths.filter_map(|path| Some(path.first()?.to_string())));
            }
            TokenTree::Group(group) => find(group.stream(), depth, names),
            _ => {}
        }
        up = 0;
    }
}
