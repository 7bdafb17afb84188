//! Checks that code outside `broker` does not ask whether its node is a single broker or part of a larger cluster.
//!
//! Such code uses `Membership` and the router, which work on every node.

use super::{TEST_ATTRIBUTE, Token, end_of_item, is_test_attribute, rust_files, tokens};
use std::collections::BTreeSet;
use std::path::Path;

/// The modules that define or determine the kind of a node, or that run only on a broker with heartbeats.
const EXEMPT_MODULES: &[&str] =
    &["broker", "cli", "client", "config", "kraft/membership", "kraft/migration", "metadata", "replication"];

/// The ways to ask.
const QUESTIONS: &[&str] = &[
    "ClusterMembership",
    "allows_other_nodes",
    "has_remote_nodes",
    "config.cluster",
    "config.controller",
    "config().cluster",
    "config().controller",
    "settings().cluster",
    "settings().controller",
    // Among brokers, only a single one has these parts, or lacks them.
    ".controller.is_none()",
    ".controller.is_some()",
    ".controller().is_err()",
    ".controller().is_ok()",
    ".quorum().is_none()",
    ".quorum().is_some()",
    ".transport().is_none()",
    ".transport().is_some()",
];

/// The ways in which a handler could infer the kind of its node from the metadata.
const INFERENCES: &[&str] = &["brokers.len() == 1", "brokers.len() > 1", "brokers.len() < 2", "controllers.is_empty()"];

#[test]
fn no_file_asks_for_the_kind_of_its_node() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut asking = BTreeSet::new();
    for path in rust_files(&source) {
        let file = path.strip_prefix(&source).unwrap().to_str().unwrap().replace('\\', "/");
        if !is_checked(&file) {
            continue;
        }
        let code = tokens(&std::fs::read_to_string(&path).unwrap());
        let infers = file.starts_with("server/") && contains_any(&code, INFERENCES);
        if asks(&code) || infers {
            asking.insert(file);
        }
    }
    assert!(asking.is_empty(), "use Membership or the router instead of asking for the kind of node: {asking:?}");
}

#[test]
fn a_question_is_found_in_code_but_not_in_comments_or_tests() {
    assert!(asks(&tokens("fn f() -> bool { services.config.cluster.is_some() }")));
    assert!(asks(&tokens("fn f() -> bool { partitions.config().controller.is_none() }")));
    assert!(asks(&tokens("fn f() -> bool { parts.controller.is_none() || services.controller().is_ok() }")));
    assert!(asks(&tokens("use crate::kraft::ClusterMembership;")));
    assert!(!asks(&tokens("/// Not `has_remote_nodes`.\nfn f() { config.cluster_id; }")));
    assert!(!asks(&tokens("#[cfg(test)] mod tests { fn f() { router.has_remote_nodes(); } }")));
}

/// A broker of a cluster forwards these requests, so a handler that finds itself on a broker has found a single one.
#[test]
fn handlers_of_forwarded_requests_do_not_ask_for_their_role_or_route() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let table = std::fs::read_to_string(source.join("wire/api.rs")).unwrap();
    let handlers = table.lines().filter_map(|row| row.split_once(", controller, ")?.1.split_once(' '));
    let files: BTreeSet<String> =
        handlers.map(|(_, function)| function.rsplit_once("::").unwrap().0.replace("::", "/") + ".rs").collect();
    assert!(files.contains("cluster/describe_quorum.rs"), "{files:?}");
    for file in files {
        let code = tokens(&std::fs::read_to_string(source.join("server/api").join(&file)).unwrap());
        assert!(!contains_any(&code, &[".role", "NodeRole", ".to_controller"]), "{file} asks for the kind of its node");
    }
}

fn is_checked(file: &str) -> bool {
    let parts: Vec<&str> = file.trim_end_matches(".rs").split('/').collect();
    !EXEMPT_MODULES.iter().any(|module| Path::new(file).starts_with(module)) && !parts.contains(&"tests")
}

fn asks(tokens: &[Token]) -> bool {
    contains_any(tokens, QUESTIONS)
}

/// Whether the code outside of tests contains one of these expressions.
fn contains_any(tokens: &[Token], expressions: &[&str]) -> bool {
    let expressions: Vec<Vec<Token>> = expressions.iter().copied().map(super::tokens).collect();
    let mut at = 0;
    while at < tokens.len() {
        let rest = &tokens[at..];
        if is_test_attribute(rest) {
            at = end_of_item(tokens, at + TEST_ATTRIBUTE.len());
            continue;
        }
        if expressions.iter().any(|expression| rest.starts_with(expression)) {
            return true;
        }
        at += 1;
    }
    false
}
