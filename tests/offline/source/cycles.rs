//! Finds import cycles inside a module: files that import each other, directly or through others.
//!
//! * `use` declarations and paths in code count. They are followed through re-exports to the file that defines the item.
//! * `mod`, `pub use` and everything under `#[cfg(test)]` do not count.
//! * Imports from an ancestor do not count, so that siblings can share types there.

use super::{TEST_ATTRIBUTE, Token, end_of_item, is_test_attribute, rust_files, tokens};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// A path from the crate root: modules, and possibly an item.
type Names = Vec<String>;

#[test]
fn no_files_of_a_module_import_each_other() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let files = rust_files(&source).into_iter().map(|path| {
        let file = path.strip_prefix(&source).unwrap().to_str().unwrap().replace('\\', "/");
        (file, std::fs::read_to_string(path).unwrap())
    });
    let cycles = cycles(files);
    assert!(cycles.is_empty(), "import cycles:\n{}", cycles.join("\n"));
}

#[test]
fn a_cycle_through_other_files_and_re_exports_is_found() {
    let found = cycles_in(&[
        ("log/mod.rs", "mod a; mod b; mod c; pub use b::Thing;"),
        ("log/a.rs", "use super::Thing;"),
        ("log/b.rs", "use crate::log::{c::{self, Other}};"),
        ("log/c.rs", "fn f() { super::a::g() }"),
    ]);
    assert_eq!(found, ["log/a.rs, log/b.rs, log/c.rs"]);
}

#[test]
fn parents_tests_and_re_exports_do_not_form_cycles() {
    let found = cycles_in(&[
        ("log/mod.rs", "mod a; pub mod b; use a::f; struct Shared;"),
        (
            "log/a.rs",
            "use super::Shared; pub use super::b::Item; #[cfg(test)] mod tests { use super::super::b::Item; }",
        ),
        ("log/b.rs", "use super::a::f; use crate::net::Stream;"),
        ("net.rs", "use crate::log::Shared;"),
    ]);
    assert!(found.is_empty(), "{found:?}");
}

fn cycles_in(files: &[(&str, &str)]) -> Vec<String> {
    cycles(files.iter().map(|(file, source)| ((*file).to_owned(), (*source).to_owned())))
}

/// Returns the files of each cycle. Paths are relative to `src`.
fn cycles(files: impl Iterator<Item = (String, String)>) -> Vec<String> {
    let mut paths = BTreeMap::new();
    let mut sources = BTreeMap::new();
    for (file, source) in files.filter(|(file, _)| !file.split(['/', '.']).any(|name| name == "tests")) {
        let module = file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').map(str::to_owned);
        let module: Names = module.filter(|name| name != "lib" && name != "main").collect();
        sources.insert(module.clone(), without_tests(&tokens(&source)));
        paths.insert(module, file);
    }
    let tree = Tree::read(&sources);
    let imports: BTreeMap<&Names, BTreeSet<&Names>> = sources.keys().map(|file| (file, tree.imports(file))).collect();
    let reach: BTreeMap<&Names, BTreeSet<&Names>> =
        imports.keys().map(|file| (*file, reachable(file, &imports))).collect();
    let together = reach.iter().filter(|(file, reached)| reached.contains(*file)).map(|(file, reached)| {
        let members = reached.iter().filter(|other| reach[*other].contains(*file));
        members.map(|member| paths[*member].as_str()).collect::<Vec<_>>().join(", ")
    });
    together.collect::<BTreeSet<_>>().into_iter().collect()
}

fn reachable<'a>(from: &Names, imports: &BTreeMap<&'a Names, BTreeSet<&'a Names>>) -> BTreeSet<&'a Names> {
    let mut reached = BTreeSet::new();
    let mut open: Vec<&Names> = imports[from].iter().copied().collect();
    while let Some(file) = open.pop() {
        if reached.insert(file) {
            open.extend(&imports[file]);
        }
    }
    reached
}

fn without_tests(tokens: &[Token]) -> Vec<Token> {
    let mut kept = Vec::new();
    let mut at = 0;
    while at < tokens.len() {
        if is_test_attribute(&tokens[at..]) {
            at = end_of_item(tokens, at + TEST_ATTRIBUTE.len());
        } else {
            kept.push(tokens[at].clone());
            at += 1;
        }
    }
    kept
}

/// The imports and re-exports of all files.
#[derive(Default)]
struct Tree {
    used: BTreeMap<Names, Vec<Names>>,
    exported: BTreeMap<Names, BTreeMap<String, Names>>,
}

impl Tree {
    fn read(sources: &BTreeMap<Names, Vec<Token>>) -> Tree {
        let mut tree = Tree::default();
        for (file, tokens) in sources {
            let (mut used, mut exported) = (Vec::new(), BTreeMap::new());
            let mut at = 0;
            while at < tokens.len() {
                let is_use = tokens[at] == "use";
                let end = if is_use { end_of_item(tokens, at) } else { at + path_length(&tokens[at..]) };
                if is_use {
                    let is_exported = at > 0 && matches!(tokens[at - 1].as_str(), "pub" | ")");
                    let mut leaves = Vec::new();
                    read_tree(&mut tokens[at + 1..end - 1].iter(), &Vec::new(), &mut leaves);
                    for (path, name) in leaves {
                        let Some(path) = absolute(&path, file, sources) else { continue };
                        if is_exported {
                            exported.insert(name, path);
                        } else {
                            used.push(path);
                        }
                    }
                } else if end > at + 1 && (at == 0 || tokens[at - 1] != ":") {
                    let path: Names = tokens[at..end].iter().filter(|token| *token != ":").cloned().collect();
                    used.extend(absolute(&path, file, sources));
                }
                at = end.max(at + 1);
            }
            tree.used.insert(file.clone(), used);
            tree.exported.insert(file.clone(), exported);
        }
        tree
    }

    /// Files of the same module that `file` imports, except its ancestors.
    fn imports(&self, file: &Names) -> BTreeSet<&Names> {
        let defined_in = self.used[file].iter().filter_map(|path| self.file_of(path, 0));
        defined_in.filter(|other| other.first() == file.first() && !file.starts_with(other)).collect()
    }

    /// The file that defines the item at a path.
    fn file_of(&self, path: &Names, followed: usize) -> Option<&Names> {
        let depth = (0..=path.len()).rev().find(|depth| self.used.contains_key(&path[..*depth]))?;
        let (file, exported) = self.exported.get_key_value(&path[..depth])?;
        match path.get(depth).and_then(|name| exported.get(name)) {
            Some(target) if followed < 9 => self.file_of(&[target, &path[depth + 1..]].concat(), followed + 1),
            _ => Some(file),
        }
    }
}

/// The number of tokens of a path such as `a::b::c` at the start of `tokens`.
fn path_length(tokens: &[Token]) -> usize {
    let is_name = |token: &Token| token.starts_with(|c: char| c.is_alphabetic() || c == '_');
    if !tokens.first().is_some_and(is_name) {
        return 1;
    }
    1 + 3 * tokens[1..]
        .chunks(3)
        .take_while(|part| part.len() == 3 && part[0] == ":" && part[1] == ":" && is_name(&part[2]))
        .count()
}

/// Reads a `use` tree up to its end or closing brace. Each leaf is a path with the name that it gets in this file.
fn read_tree<'a>(tokens: &mut impl Iterator<Item = &'a Token>, above: &Names, leaves: &mut Vec<(Names, String)>) {
    let (mut path, mut name) = (above.clone(), None);
    while let Some(token) = tokens.next() {
        match token.as_str() {
            ":" => {}
            "{" => {
                read_tree(tokens, &path, leaves);
                path.clear();
            }
            "as" => name = tokens.next().cloned(),
            "," | "}" => {
                add_leaf(&path, above, name.take(), leaves);
                path = above.clone();
                if token == "}" {
                    return;
                }
            }
            word => path.push(word.to_owned()),
        }
    }
    add_leaf(&path, above, name, leaves);
}

fn add_leaf(path: &Names, above: &Names, name: Option<String>, leaves: &mut Vec<(Names, String)>) {
    if path.len() <= above.len() {
        return;
    }
    let is_itself = path.len() > 1 && path.last().is_some_and(|last| last == "self");
    let path = path[..path.len() - usize::from(is_itself)].to_vec();
    let name = name.or_else(|| path.last().cloned()).expect("a path has a name");
    leaves.push((path, name));
}

/// Converts a path to one from the crate root. Returns `None` for other crates and local names.
fn absolute(path: &Names, file: &Names, sources: &BTreeMap<Names, Vec<Token>>) -> Option<Names> {
    let climbed = path.iter().take_while(|name| *name == "super").count();
    match path.first()?.as_str() {
        "crate" => Some(path[1..].to_vec()),
        "self" => Some([file, &path[1..]].concat()),
        "super" => Some([&file[..file.len().saturating_sub(climbed)], &path[climbed..]].concat()),
        child => sources
            .contains_key(&[file.as_slice(), &[child.to_owned()]].concat())
            .then(|| [file.as_slice(), path].concat()),
    }
}
