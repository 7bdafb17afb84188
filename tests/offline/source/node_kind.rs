//! Checks that code outside `broker` does not ask whether its node is a single broker or part of a larger cluster.
//!
//! Such code uses `Membership` and the router, which work on every node.

use super::{TEST_ATTRIBUTE, Token, end_of_item, is_test_attribute, rust_files, tokens};
use std::collections::BTreeSet;
use std::path::Path;

/// The modules that define or determine the kind of a node, or that run only on a broker with heartbeats.
const EXEMPT_MODULES: &[&str] =
    &["broker", "cli", "client", "config", "kraft/membership", "kraft/migration", "metadata", "replication"];

/// The ways to ask, as tokens.
const QUESTIONS: &[&[&str]] = &[
    &["ClusterMembership"],
    &["has_remote_nodes"],
    &["is_only_node"],
    &["SUPPORTED_FEATURES"],
    &["config", ".", "cluster"],
    &["config", ".", "controller"],
    &["config", "(", ")", ".", "cluster"],
    &["config", "(", ")", ".", "controller"],
    &["settings", "(", ")", ".", "cluster"],
    &["settings", "(", ")", ".", "controller"],
];

#[test]
fn no_file_asks_for_the_kind_of_its_node() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut asking = BTreeSet::new();
    for path in rust_files(&source) {
        let file = path.strip_prefix(&source).unwrap().to_str().unwrap().replace('\\', "/");
        if is_checked(&file) && asks(&tokens(&std::fs::read_to_string(&path).unwrap())) {
            asking.insert(file);
        }
    }
    assert!(asking.is_empty(), "use Membership or the router instead of asking for the kind of node: {asking:?}");
}

#[test]
fn a_question_is_found_in_code_but_not_in_comments_or_tests() {
    assert!(asks(&tokens("fn f() -> bool { services.config.cluster.is_some() }")));
    assert!(asks(&tokens("fn f() -> bool { partitions.config().controller.is_none() }")));
    assert!(asks(&tokens("use crate::kraft::ClusterMembership;")));
    assert!(!asks(&tokens("/// Not `has_remote_nodes`.\nfn f() { config.cluster_id; }")));
    assert!(!asks(&tokens("#[cfg(test)] mod tests { fn f() { router.has_remote_nodes(); } }")));
}

fn is_checked(file: &str) -> bool {
    let parts: Vec<&str> = file.trim_end_matches(".rs").split('/').collect();
    !EXEMPT_MODULES.iter().any(|module| Path::new(file).starts_with(module)) && !parts.contains(&"tests")
}

fn asks(tokens: &[Token]) -> bool {
    let mut at = 0;
    while at < tokens.len() {
        let rest = &tokens[at..];
        if is_test_attribute(rest) {
            at = end_of_item(tokens, at + TEST_ATTRIBUTE.len());
            continue;
        }
        if QUESTIONS.iter().any(|question| rest.get(..question.len()).is_some_and(|found| found == *question)) {
            return true;
        }
        at += 1;
    }
    false
}
