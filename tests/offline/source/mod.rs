//! Checks the structure of the source code, in every file under `src` except `#[cfg(test)]` items:
//!
//! * A module imports only modules that the table in `docs/internals/modules.md` allows.
//! * Only `kraft::quorum` uses openraft.
//! * Only `system` depends on the operating system.
//! * `unsafe` appears only in listed files.
//! * Files of a module do not import each other in a circle ([`cycles`]).
//! * No folder is crowded ([`folders`]).
//! * Log lines use consistent field names ([`log_fields`]).
//! * No file outside `broker` asks for the kind of its node ([`node_kind`]).

mod cycles;
mod folders;
mod log_fields;
mod node_kind;

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Every module except the lowest may import this.
const LOWEST: &[&str] = &["types"];

/// Imports of most upper modules.
const COMMON: &[&str] = &["types", "runtime", "runtime::metrics", "config", "record", "metadata"];

/// All modules, lowest first, with their allowed imports. A nested module with a row is not a part of its parent.
const LAYERS: &[(&str, &[&[&str]])] = &[
    ("system", &[]),
    ("types", &[]),
    ("runtime", &[LOWEST]),
    ("runtime::metrics", &[LOWEST, &["runtime"]]),
    ("config", &[LOWEST]),
    ("record", &[LOWEST]),
    ("wire", &[LOWEST]),
    ("metadata", &[LOWEST, &["config", "record", "wire"]]),
    ("security", &[LOWEST, &["config", "metadata"]]),
    ("quota", &[LOWEST, &["runtime", "metadata"]]),
    ("client_metrics", &[LOWEST, &["record", "metadata"]]),
    ("net", &[LOWEST, &["runtime", "runtime::metrics", "config", "wire", "security"]]),
    ("tools", &[]),
    ("tools::filter", &[&["types", "record"]]),
    ("tools::schema", &[&["types", "config", "security"]]),
    ("client", &[LOWEST, &["config", "record", "wire", "security"]]),
    ("tools::redrive", &[&["types", "record", "wire", "tools::filter", "client"]]),
    ("tools::balance", &[&["types"]]),
    ("storage", &[LOWEST, &["runtime", "runtime::metrics", "config", "record"]]),
    ("remote", &[LOWEST, &["runtime", "runtime::metrics", "config", "record", "storage"]]),
    ("kraft", &[]),
    ("kraft::quorum", &[LOWEST, &["runtime", "runtime::metrics", "record", "metadata", "storage"]]),
    ("kraft::liveness", &[LOWEST, &["runtime", "metadata", "wire", "client"]]),
    ("kraft::membership", &[LOWEST, &["runtime", "config", "record", "metadata", "wire", "client", "storage"]]),
    ("kraft::migration", &[COMMON, &["storage", "kraft::quorum", "kraft::membership"]]),
    ("partition", &[COMMON, &["storage", "remote"]]),
    (
        "kraft::controller",
        &[COMMON, &["wire", "quota", "client", "kraft::quorum", "kraft::liveness", "kraft::membership"]],
    ),
    ("replication", &[COMMON, &["wire", "quota", "client", "kraft::membership", "partition"]]),
    ("coordinator", &[COMMON, &["wire", "client", "partition"]]),
    (
        "share_partition",
        &[
            LOWEST,
            &[
                "runtime",
                "config",
                "record",
                "metadata",
                "wire",
                "quota",
                "client",
                "partition",
                "kraft::controller",
                "coordinator",
            ],
        ],
    ),
    (
        "mirror",
        &[
            &["types", "runtime", "config", "record", "metadata", "wire", "client"],
            &["partition", "kraft::controller", "replication", "coordinator"],
        ],
    ),
    (
        "tier",
        &[
            COMMON,
            &[
                "client",
                "storage",
                "remote",
                "kraft::quorum",
                "kraft::membership",
                "partition",
                "kraft::controller",
                "coordinator",
            ],
        ],
    ),
    (
        "server::api",
        &[
            COMMON,
            &[
                "wire",
                "security",
                "client_metrics",
                "quota",
                "client",
                "kraft::liveness",
                "kraft::membership",
                "partition",
                "kraft::controller",
                "coordinator",
                "share_partition",
                "mirror",
                "tier",
            ],
        ],
    ),
    ("server", &[COMMON, &["wire", "security", "quota", "net", "server::api"]]),
    (
        "http",
        &[
            COMMON,
            &[
                "wire",
                "security",
                "client_metrics",
                "quota",
                "storage",
                "kraft::membership",
                "partition",
                "kraft::controller",
                "coordinator",
                "server::api",
            ],
            &["share_partition", "mirror", "tier"],
            &["client", "tools::filter", "tools::redrive", "tools::schema", "tools::balance", "server"],
        ],
    ),
    (
        "broker",
        &[
            COMMON,
            &[
                "wire",
                "security",
                "quota",
                "net",
                "client",
                "storage",
                "remote",
                "kraft::quorum",
                "kraft::liveness",
                "kraft::membership",
                "partition",
                "kraft::controller",
            ],
            &["replication", "coordinator", "tier", "server::api", "server", "http"],
        ],
    ),
    (
        "cli",
        &[
            &[
                "types",
                "runtime",
                "config",
                "record",
                "client_metrics",
                "wire",
                "net",
                "tools::filter",
                "tools::schema",
                "client",
                "tools::balance",
            ],
            &["tools::redrive", "storage", "remote", "kraft::quorum", "kraft::migration", "mirror", "tier", "broker"],
        ],
    ),
];

/// Files under `src` that may contain `unsafe`: the memory map, and system calls without a safe wrapper.
const UNSAFE_FILES: &[&str] =
    &["storage/segment/map.rs", "system/fast_paths.rs", "system/linux.rs", "system/macos.rs", "system/windows.rs"];

#[test]
fn modules_import_only_lower_modules() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut violations = Vec::new();
    for path in rust_files(&source) {
        let file = path.strip_prefix(&source).unwrap().to_str().unwrap().replace('\\', "/");
        violations.extend(check(&file, &std::fs::read_to_string(&path).unwrap()));
    }
    assert!(violations.is_empty(), "\n{}", violations.join("\n"));
}

#[test]
fn the_table_is_in_order_and_has_each_module_once() {
    for (index, (module, _)) in LAYERS.iter().enumerate() {
        for imported in allowed(module).unwrap() {
            let floor = LAYERS.iter().position(|(name, _)| *name == imported);
            assert!(floor.is_some_and(|floor| floor < index), "{module} may not import {imported}");
        }
        assert!(LAYERS[..index].iter().all(|(name, _)| name != module), "{module} appears twice");
    }
}

#[test]
fn the_table_in_the_page_of_modules_is_the_same() {
    let text =
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/internals/modules.md")).unwrap();
    let rows = text.lines().skip_while(|line| !line.starts_with("| module |")).skip(2);
    let written: Vec<(String, BTreeSet<String>)> =
        rows.take_while(|line| line.starts_with('|')).map(table_row).collect();
    let expected = LAYERS.iter().map(|(module, groups)| {
        let imports = groups.concat().into_iter().map(str::to_owned).collect();
        ((*module).to_owned(), imports)
    });
    assert_eq!(written, expected.collect::<Vec<_>>());
}

/// A row of the page's table: the module and its allowed imports.
fn table_row(line: &str) -> (String, BTreeSet<String>) {
    let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
    let imports = cells[2].split(',').map(str::trim).filter(|name| *name != "–").map(str::to_owned).collect();
    (cells[0].trim_matches('`').to_owned(), imports)
}

#[test]
fn an_import_of_a_higher_module_is_found() {
    assert_eq!(
        check("record/mod.rs", "use crate::types::Offset;\nuse crate::storage::Log;"),
        ["src/record/mod.rs: record imports storage"]
    );
    assert_eq!(
        check("server/api/produce.rs", "use crate::{config::LogConfig, storage, wire::{self, Api}};"),
        ["src/server/api/produce.rs: server::api imports storage"]
    );
    assert_eq!(
        check("server/api/fetch.rs", "fn read(log: &crate::net::Listener) {}"),
        ["src/server/api/fetch.rs: server::api imports net"]
    );
    assert_eq!(check("wire/a/b.rs", "use super::super::super::net;"), ["src/wire/a/b.rs: wire imports net"]);
    assert_eq!(check("wire.rs", "use super::net;"), ["src/wire.rs: wire imports net"]);
    assert_eq!(
        check("config/mod.rs", "pub(crate) use super::{runtime::metrics, types};"),
        ["src/config/mod.rs: config imports runtime::metrics"]
    );
    assert_eq!(
        check("types/mod.rs", "mod inner { use super::super::config; }"),
        ["src/types/mod.rs: types imports config"]
    );
}

#[test]
fn nested_modules_are_layers_of_their_own() {
    assert_eq!(
        check("kraft/quorum/node.rs", "use super::super::{controller::Controller, quorum::Leader};"),
        ["src/kraft/quorum/node.rs: kraft::quorum imports kraft::controller"]
    );
    assert_eq!(check("server/context.rs", "use super::Server;"), ["src/server/context.rs: server::api imports server"]);
    assert!(check("server/api/call.rs", "pub(in crate::server) use crate::server::context::Services;").is_empty());
}

#[test]
fn a_module_missing_from_the_table_is_found() {
    assert_eq!(check("util/mod.rs", ""), ["src/util/mod.rs: util is not in the table"]);
    assert_eq!(
        check("net/mod.rs", "use crate::util;"),
        ["src/net/mod.rs: net imports util, which is not in the table"]
    );
    assert_eq!(check("lib.rs", "pub mod config;\nmod helpers;"), ["src/lib.rs: helpers is not in the table"]);
}

#[test]
fn openraft_outside_quorum_and_unsafe_outside_its_files_are_found() {
    assert_eq!(
        check("kraft/controller/mod.rs", "use openraft::Raft;"),
        ["src/kraft/controller/mod.rs: kraft::controller uses openraft"]
    );
    assert!(check("kraft/quorum/mod.rs", "use openraft::Raft;").is_empty());
    let code = "fn f(p: *const u8) -> u8 {\n    unsafe { *p }\n}";
    assert_eq!(check("storage/log.rs", code), ["src/storage/log.rs: unsafe is not allowed in this file"]);
    assert!(check("storage/segment/map.rs", code).is_empty());
}

#[test]
fn a_call_of_one_system_outside_the_module_system_is_found() {
    let code = "use std::os::unix::fs::FileExt;";
    assert_eq!((check("storage/log.rs", code).len(), check("system/unix.rs", code).len()), (1, 0));
}

#[test]
fn allowed_imports_comments_literals_and_tests_are_accepted() {
    let code = r###"
        //! See `crate::storage`, and unsafe, and openraft.
        #![deny(unsafe_code)]
        use crate::types::Offset;
        use super::inner::Thing;
        const TEXT: &str = "crate::storage \"unsafe\" openraft";
        const RAW: &str = r#"unsafe "openraft" "#;
        /* unsafe /* crate::storage */ openraft */
        fn quote<'a>(text: &'a str) -> [char; 3] { ['"', '\'', 'x'] }
        mod inner { use super::Other; }
        #[cfg(test)]
        mod tests {
            use crate::broker::Broker;
            fn f() { unsafe { g() } }
        }
        #[cfg(test)]
        use crate::net::Listener;
    "###;
    assert_eq!(check("record/batch.rs", code), [] as [String; 0]);
    assert!(check("main.rs", "fn main() { klamm::cli::run() }").is_empty());
}

/// Returns the violations in a file. `file` is relative to `src`.
fn check(file: &str, source: &str) -> Vec<String> {
    let path: Vec<&str> = file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
    let module = layer(&path);
    let module = module.as_str();
    let found = FileContents::walk(&tokens(source), &path);
    let mut violations = Vec::new();
    match allowed(module) {
        // It only exports items of all layers.
        _ if file == "internal.rs" => {}
        _ if matches!(file, "lib.rs" | "main.rs" | "build.rs") => {
            let unknown = found.modules.iter().filter(|name| *name != "internal" && allowed(name).is_none());
            violations.extend(unknown.map(|name| format!("src/{file}: {name} is not in the table")));
        }
        None => violations.push(format!("src/{file}: {module} is not in the table")),
        Some(allowed_here) => {
            for name in found.imports.iter().filter(|name| *name != module && *name != "system") {
                if allowed(name).is_none() {
                    violations.push(format!("src/{file}: {module} imports {name}, which is not in the table"));
                } else if !allowed_here.contains(&name.as_str()) {
                    violations.push(format!("src/{file}: {module} imports {name}"));
                }
            }
        }
    }
    if found.openraft && module != "kraft::quorum" {
        violations.push(format!("src/{file}: {module} uses openraft"));
    }
    if found.needs_one_system && module != "system" && !path.contains(&"tests") {
        violations.push(format!("src/{file}: only the module system may depend on the operating system"));
    }
    if found.is_unsafe && !UNSAFE_FILES.contains(&file) {
        violations.push(format!("src/{file}: unsafe is not allowed in this file"));
    }
    violations
}

/// The row of the table that a path belongs to, or else its first name.
fn layer(path: &[&str]) -> String {
    let nested = path[..path.len().min(2)].join("::");
    // The context has the state of the handlers, and may import what they may.
    if nested == "server::context" {
        return "server::api".to_owned();
    }
    if allowed(&nested).is_some() { nested } else { path[0].to_owned() }
}

fn allowed(module: &str) -> Option<Vec<&'static str>> {
    let (_, groups) = LAYERS.iter().find(|(name, _)| *name == module)?;
    Some(groups.concat())
}

/// The relevant contents of a file.
#[derive(Default)]
struct FileContents {
    imports: BTreeSet<String>,
    modules: BTreeSet<String>,
    openraft: bool,
    is_unsafe: bool,
    needs_one_system: bool,
}

impl FileContents {
    /// Reads the tokens of the file of `module`.
    fn walk(tokens: &[Token], module: &[&str]) -> FileContents {
        let mut found = FileContents::default();
        // For each open brace, whether it belongs to a module.
        let mut braces = Vec::new();
        let mut at = 0;
        while at < tokens.len() {
            if is_test_attribute(&tokens[at..]) {
                at = end_of_item(tokens, at + TEST_ATTRIBUTE.len());
                continue;
            }
            match tokens[at].as_str() {
                // `pub(in crate::…)` imports nothing.
                "crate" if at < 2 || tokens[at - 2..at] != ["(", "in"] => found.import(&[], &tokens[at + 1..]),
                "super" => {
                    let climbed = 1 + count_supers(&tokens[at + 1..]);
                    at += (climbed - 1) * 3;
                    let depth = module.len() + braces.iter().filter(|is_module| **is_module).count();
                    found.import(&module[..depth.saturating_sub(climbed).min(module.len())], &tokens[at + 1..]);
                }
                "openraft" => found.openraft = true,
                "libc" | "procfs" | "rustix" | "target_os" | "unix" | "windows_sys" => found.needs_one_system = true,
                "unsafe" => found.is_unsafe = true,
                "mod" => {
                    found.modules.extend(tokens.get(at + 1).cloned());
                    if tokens.get(at + 2).is_some_and(|token| token == "{") {
                        braces.push(true);
                        at += 2;
                    }
                }
                "{" => braces.push(false),
                "}" => drop(braces.pop()),
                _ => {}
            }
            at += 1;
        }
        found
    }

    /// Records the layers of the paths after `crate` or the last `super`, which stand for the module `above`.
    fn import(&mut self, above: &[&str], behind: &[Token]) {
        if let [first, second, rest @ ..] = behind
            && first == ":"
            && second == ":"
        {
            self.import_tree(above, rest);
        }
    }

    /// Records `name`, `name::…` or `{…, …}` at the start of `tokens`.
    fn import_tree(&mut self, above: &[&str], tokens: &[Token]) {
        if tokens[0] != "{" {
            let path = [above, &[tokens[0].as_str()]].concat();
            if tokens.get(1..3).is_some_and(|next| next == [":", ":"]) {
                self.import_tree(&path, &tokens[3..]);
            } else {
                self.imports.insert(layer(&path));
            }
            return;
        }
        let mut nesting = 0;
        for (at, token) in tokens.iter().enumerate() {
            match token.as_str() {
                "{" => nesting += 1,
                "}" => nesting -= 1,
                _ => {}
            }
            if nesting == 0 {
                return;
            }
            if nesting == 1 && matches!(token.as_str(), "{" | ",") && tokens[at + 1] != "}" {
                self.import_tree(above, &tokens[at + 1..]);
            }
        }
    }
}

/// The number of `::super` at the start of `tokens`.
fn count_supers(tokens: &[Token]) -> usize {
    tokens.chunks(3).take_while(|chunk| *chunk == [":", ":", "super"]).count()
}

const TEST_ATTRIBUTE: [&str; 7] = ["#", "[", "cfg", "(", "test", ")", "]"];

fn is_test_attribute(tokens: &[Token]) -> bool {
    tokens.len() >= TEST_ATTRIBUTE.len() && tokens[..TEST_ATTRIBUTE.len()] == TEST_ATTRIBUTE
}

/// The index after the item that starts at `at`: after its first `;`, or its body in braces.
fn end_of_item(tokens: &[Token], at: usize) -> usize {
    let mut nesting = 0;
    for (index, token) in tokens.iter().enumerate().skip(at) {
        match token.as_str() {
            "(" | "[" | "{" => nesting += 1,
            ")" | "]" | "}" => nesting -= 1,
            _ => {}
        }
        if nesting == 0 && matches!(token.as_str(), ";" | "}") {
            return index + 1;
        }
    }
    tokens.len()
}

/// A word, or one other character.
type Token = String;

/// The tokens of Rust source, without comments and literals.
fn tokens(source: &str) -> Vec<Token> {
    let mut tokens = Vec::new();
    flatten(source.parse().expect("the file is Rust"), &mut tokens);
    tokens
}

fn flatten(stream: TokenStream, into: &mut Vec<Token>) {
    for tree in stream {
        match tree {
            TokenTree::Group(group) => {
                let (open, close) = match group.delimiter() {
                    Delimiter::Parenthesis => ("(", ")"),
                    Delimiter::Brace => ("{", "}"),
                    Delimiter::Bracket => ("[", "]"),
                    Delimiter::None => ("", ""),
                };
                into.push(open.to_owned());
                flatten(group.stream(), into);
                into.push(close.to_owned());
            }
            TokenTree::Ident(word) => into.push(word.to_string()),
            TokenTree::Punct(mark) => into.push(mark.to_string()),
            TokenTree::Literal(_) => {}
        }
    }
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
