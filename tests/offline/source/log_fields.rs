//! Checks the field names in log lines, so that each value has the same name everywhere.
//!
//! In every `error!`, `warn!`, `info!`, `debug!` and `trace!` under `src`:
//! * each field is in the list below. Add a name only for a value that has none yet.
//! * `partition` comes with `topic`, or with `topic_id` if the name is unknown, and is only the partition's number.

use super::rust_files;
use proc_macro2::{TokenStream, TokenTree};
use std::collections::BTreeSet;
use std::path::Path;

const FIELDS: &[&str] = &[
    "address",
    "advertised",
    "ahead",
    "api",
    "broker",
    "broker_epoch",
    "bytes",
    "bytes_after",
    "bytes_before",
    "change",
    "changed",
    "checked_bytes",
    "client_id",
    "cluster_id",
    "controller",
    "count",
    "days",
    "descriptors",
    "done",
    "error",
    "file_system",
    "free_bytes",
    "generation",
    "group",
    "group_epoch",
    "groups",
    "high_watermark",
    "host",
    "ignored",
    "instance",
    "isr",
    "keys",
    "leader_epoch",
    "left_bytes",
    "limit_bytes",
    "listener",
    "location",
    "log_end",
    "log_epoch",
    "log_start",
    "member",
    "member_epoch",
    "members",
    "milliseconds",
    "missing",
    "name",
    "offset",
    "offsets",
    "operation",
    "partition",
    "partitions",
    "path",
    "peer",
    "position",
    "previous_member",
    "principal",
    "producer_id",
    "reason",
    "records",
    "remedy",
    "reserve_bytes",
    "resource",
    "result",
    "scram_user",
    "seconds",
    "segments",
    "settings",
    "signal",
    "software",
    "state",
    "threads",
    "time",
    "timestamp",
    "topic",
    "topic_id",
    "topics",
    "total",
    "transactional_id",
    "user",
];

#[test]
fn log_lines_use_only_listed_field_names() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let (mut violations, mut used) = (Vec::new(), BTreeSet::new());
    for path in rust_files(&source) {
        let file = path.strip_prefix(&source).unwrap().display().to_string();
        for fields in log_lines(&std::fs::read_to_string(&path).unwrap()) {
            violations.extend(check(&fields).into_iter().map(|violation| format!("src/{file}: {violation}")));
            used.extend(fields);
        }
    }
    violations.extend(
        FIELDS.iter().filter(|name| !used.contains(**name)).map(|name| format!("`{name}` is not used; remove it")),
    );
    assert!(violations.is_empty(), "\n{}", violations.join("\n"));
}

#[test]
fn wrong_field_names_are_found() {
    let lines = log_lines(
        r#"fn f() { warn!(%topic, partition = id.partition, "a message"); if x { tracing::info!(?error, peer.address = %peer.ip(), "b {c}", c = 1) } }"#,
    );
    assert_eq!(lines, [vec!["topic", "partition"], vec!["error", "peer.address"]]);
    assert_eq!(check(&["partition".to_owned()]), ["`partition` without `topic`"]);
    assert_eq!(check(&["err".to_owned()]), ["unknown field name `err`"]);
}

fn check(fields: &[String]) -> Vec<String> {
    let unknown = fields.iter().filter(|name| !FIELDS.contains(&name.as_str()));
    let mut violations: Vec<String> = unknown.map(|name| format!("unknown field name `{name}`")).collect();
    let has = |name: &str| fields.iter().any(|field| field == name);
    if has("partition") && !has("topic") && !has("topic_id") {
        violations = vec!["`partition` without `topic`".to_owned()];
    }
    violations
}

/// The field names of each log line in a file.
fn log_lines(source: &str) -> Vec<Vec<String>> {
    let mut lines = Vec::new();
    find(source.parse().expect("the file is Rust"), &mut lines);
    lines
}

fn find(stream: TokenStream, lines: &mut Vec<Vec<String>>) {
    let trees: Vec<TokenTree> = stream.into_iter().collect();
    for (at, tree) in trees.iter().enumerate() {
        let TokenTree::Group(group) = tree else { continue };
        let macro_name = match at.checked_sub(2).map(|before| &trees[before..at]) {
            Some([TokenTree::Ident(name), TokenTree::Punct(mark)]) if mark.as_char() == '!' => name.to_string(),
            _ => String::new(),
        };
        if matches!(macro_name.as_str(), "error" | "warn" | "info" | "debug" | "trace") {
            lines.push(fields(group.stream()));
        }
        find(group.stream(), lines);
    }
}

/// The field names before the message.
fn fields(arguments: TokenStream) -> Vec<String> {
    let trees: Vec<TokenTree> = arguments.into_iter().collect();
    let arguments = trees.split(|tree| matches!(tree, TokenTree::Punct(mark) if mark.as_char() == ','));
    let names = arguments.map_while(|argument| {
        let words = argument.iter().map(ToString::to_string).skip_while(|word| matches!(word.as_str(), "%" | "?"));
        let name: String = words.take_while(|word| word != "=").collect();
        (!name.starts_with('"')).then_some(name)
    });
    // A `$` belongs to the definition of a macro.
    names.filter(|name| !name.is_empty() && !name.contains([':', '$'])).collect()
}
