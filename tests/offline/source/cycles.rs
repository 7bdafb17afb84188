//! Finds import cycles inside a module: files that import each other, directly or through others.
//!
//! * `use` declarations and paths in code count. They are followed through imported modules, re-exports and the imports of other files
//!   to the file that defines the item.
//! * `mod`, `pub(in …)`, everything under `#[cfg(test)]`, and a `pub use` that the file itself does not need do not count.
//! * Imports from an ancestor do not count, so that siblings can share types there.
//!
//! In the modules of [`STRICT`], imports from an ancestor count too, and a folder must not form a cycle with the files and folders beside it.
//! In those of [`LAYERED`], only the rule for folders is added.

use super::{TEST_ATTRIBUTE, Token, end_of_item, is_test_attribute, rust_files, tokens};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// A path: modules, and possibly an item.
type Names = Vec<String>;

/// What each file or folder imports.
type Imports<'a> = BTreeMap<&'a [String], BTreeSet<&'a [String]>>;

const STRICT: &[&str] = &["coordinator", "http/console"];
const LAYERED: &[&str] = &["broker", "server"];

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
fn a_cycle_through_an_imported_module_is_found() {
    for page in [
        "use super::remote; fn f() { remote::list::all() }",
        "use super::remote::{self as other}; fn f() { other::list::all() }",
        "use super::remote; use remote::list::all;",
        "use super::remote; struct Page { rows: remote::list::Rows }",
        "use super::remote; fn f() -> impl Sized + use<> { remote::list::all() }",
    ] {
        let found = cycles_in(&[
            ("web/mod.rs", "mod page; mod remote;"),
            ("web/page.rs", page),
            ("web/remote/mod.rs", "pub mod list;"),
            ("web/remote/list.rs", "use crate::web::page::Row;"),
        ]);
        assert_eq!(found, ["web/page.rs, web/remote/list.rs"], "{page}");
    }
}

#[test]
fn a_cycle_through_a_private_import_of_the_parent_is_found() {
    let found = cycles_in(&[
        ("log/mod.rs", "mod a; mod b; use a::a; use b::Thing; use glob::glob;"),
        ("log/a.rs", "use super::{Thing, glob};"),
        ("log/b.rs", "use super::a;"),
    ]);
    assert_eq!(found, ["log/a.rs, log/b.rs"]);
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
fn a_cycle_through_a_re_export_that_is_used_is_found() {
    let found = cycles_in(&[
        ("log/mod.rs", "mod a; mod b;"),
        ("log/a.rs", "pub use super::b::Item; fn f(_: Item) {}"),
        ("log/b.rs", "use super::a::f;"),
    ]);
    assert_eq!(found, ["log/a.rs, log/b.rs"]);
}

#[test]
fn a_cycle_through_the_parent_is_found_in_a_strict_module() {
    let found = cycles_in(&[
        ("coordinator/mod.rs", "mod a; use a::f; struct Shared;"),
        ("coordinator/a.rs", "use super::Shared;"),
    ]);
    assert_eq!(found, ["coordinator/mod.rs, coordinator/a.rs"]);
}

#[test]
fn a_cycle_between_folders_is_found_in_a_strict_module() {
    let found = cycles_in(&[
        ("coordinator/mod.rs", "mod a; mod b;"),
        ("coordinator/a/mod.rs", "mod x; struct Item;"),
        ("coordinator/a/x.rs", "use crate::coordinator::b::f;"),
        ("coordinator/b.rs", "use super::a::Item;"),
    ]);
    assert_eq!(found, ["coordinator/a, coordinator/b"]);
}

#[test]
fn a_strict_folder_may_import_the_module_around_it_and_limit_visibility() {
    let files = |page| {
        [
            ("http/mod.rs", "mod console; use console::f; struct State;"),
            ("http/console/mod.rs", "mod page; use page::g; fn f() {}"),
            ("http/console/page.rs", page),
        ]
    };
    assert!(cycles_in(&files("use crate::http::State; pub(in crate::http::console) fn g() {}")).is_empty());
    assert_eq!(cycles_in(&files("use super::f;")), ["http/console/mod.rs, http/console/page.rs"]);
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

/// Returns the files or folders of each cycle. Paths are relative to `src`.
fn cycles(files: impl Iterator<Item = (String, String)>) -> Vec<String> {
    let mut paths = BTreeMap::new();
    let mut tree = Tree::default();
    for (file, source) in files.filter(|(file, _)| !file.split(['/', '.']).any(|name| name == "tests")) {
        let module = file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').map(str::to_owned);
        let module: Names = module.filter(|name| name != "lib" && name != "main").collect();
        tree.0.insert(module.clone(), Paths::read(&without_tests(&tokens(&source))));
        paths.insert(module, file);
    }
    let imports: Imports = tree.0.keys().map(|file| (&file[..], tree.imports(file))).collect();
    let mut found = cycles_among(&imports, |file| paths[file].clone());
    found.extend(cycles_among(&between_folders(&imports), |folder| folder.join("/")));
    found.into_iter().collect()
}

/// Whether one of these modules contains both files.
fn are_within(modules: &[&str], files: [&[String]; 2]) -> bool {
    modules.iter().any(|module| files.iter().all(|file| Path::new(&file.join("/")).starts_with(module)))
}

/// Each import as one between the two files or folders that lie side by side and contain its ends.
fn between_folders<'a>(files: &Imports<'a>) -> Imports<'a> {
    let mut folders = Imports::new();
    for (&file, others) in files {
        for &other in others {
            if !are_within(STRICT, [file, other]) && !are_within(LAYERED, [file, other]) {
                continue;
            }
            let Some(depth) = file.iter().zip(other).position(|(one, two)| one != two) else { continue };
            folders.entry(&file[..=depth]).or_default().insert(&other[..=depth]);
            folders.entry(&other[..=depth]).or_default();
        }
    }
    folders
}

fn cycles_among(imports: &Imports, name: impl Fn(&[String]) -> String) -> BTreeSet<String> {
    let reach: Imports = imports.keys().map(|file| (*file, reachable(file, imports))).collect();
    let together = reach.iter().filter(|(file, reached)| reached.contains(*file)).map(|(file, reached)| {
        let members = reached.iter().filter(|other| reach[**other].contains(*file));
        members.map(|member| name(member)).collect::<Vec<_>>().join(", ")
    });
    together.collect()
}

fn reachable<'a>(from: &[String], imports: &Imports<'a>) -> BTreeSet<&'a [String]> {
    let mut reached = BTreeSet::new();
    let mut open: Vec<&[String]> = imports[from].iter().copied().collect();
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

/// How many imports of imports are followed. The limit ends the loop of `use glob::glob`.
const FOLLOWED_MAX: usize = 9;

/// The paths in a file, as they are written.
#[derive(Default)]
struct Paths {
    /// The paths in code, in private `use` declarations, and behind the imported names in code.
    used: Vec<Names>,
    /// The path behind each name that a `use` declaration introduces, public or not.
    imported: BTreeMap<String, Names>,
}

impl Paths {
    fn read(tokens: &[Token]) -> Paths {
        let mut paths = Paths::default();
        let mut words = BTreeSet::new();
        let mut at = 0;
        while at < tokens.len() {
            if tokens[at] == "(" && tokens[at + 1] == "in" {
                at += 2 + path_length(&tokens[at + 2..]);
                continue;
            }
            // `use<…>` is a bound of a return type.
            let is_use = tokens[at] == "use" && tokens[at + 1] != "<";
            let end = if is_use { end_of_item(tokens, at) } else { at + path_length(&tokens[at..]) };
            if is_use {
                let is_exported = at > 0 && matches!(tokens[at - 1].as_str(), "pub" | ")");
                let mut leaves = Vec::new();
                read_tree(&mut tokens[at + 1..end - 1].iter(), &Vec::new(), &mut leaves);
                for (path, name) in leaves {
                    if !is_exported {
                        paths.used.push(path.clone());
                    }
                    paths.imported.insert(name, path);
                }
            } else if end > at + 1 && !tokens[..at].ends_with(&[":".to_owned(), ":".to_owned()]) {
                paths.used.push(tokens[at..end].iter().filter(|token| *token != ":").cloned().collect());
            } else if at == 0 || tokens[at - 1] != "mod" {
                words.insert(&tokens[at]);
            }
            at = end;
        }
        paths.used.extend(words.into_iter().filter_map(|word| paths.imported.get(word)).cloned());
        paths
    }
}

/// All files, by the paths of their modules.
#[derive(Default)]
struct Tree(BTreeMap<Names, Paths>);

impl Tree {
    /// Other files of the same module that `file` imports. Its ancestors count only in a strict module.
    fn imports(&self, file: &Names) -> BTreeSet<&[String]> {
        let defined_in = self.0[file].used.iter().filter_map(|path| self.resolve(file, path, 0));
        let counts =
            |other: &Names| if are_within(STRICT, [file, other]) { other != file } else { !file.starts_with(other) };
        defined_in.filter(|other| other.first() == file.first() && counts(other)).map(Vec::as_slice).collect()
    }

    /// The file that defines the item at a path in `module`. For items of other crates, it is the last file that imports them.
    fn resolve(&self, module: &[String], path: &[String], followed: usize) -> Option<&Names> {
        let (file, paths) = self.0.get_key_value(module)?;
        let Some((first, rest)) = path.split_first() else { return Some(file) };
        let child = [module, &path[..1]].concat();
        match first.as_str() {
            "crate" => self.resolve(rest.get(..1)?, &rest[1..], followed),
            "self" => self.resolve(module, rest, followed),
            "super" => self.resolve(module.split_last()?.1, rest, followed),
            _ if self.0.contains_key(&child) => self.resolve(&child, rest, followed),
            name => match paths.imported.get(name) {
                Some(target) if followed < FOLLOWED_MAX => {
                    self.resolve(module, &[target.as_slice(), rest].concat(), followed + 1)
                }
                _ => Some(file),
            },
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
    let mut path = above.clone();
    let mut name = None;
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
