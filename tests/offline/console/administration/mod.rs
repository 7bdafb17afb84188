//! The pages and forms for settings, groups, users and nodes: they do what they say, and say what a change costs.

mod groups;
mod nodes;
mod settings;
mod users;

use crate::support::console::{Console, query};
use serde_json::Value;

/// Submits a form that must come back with a question, and returns the question.
#[track_caller]
fn question(console: &Console, path: &str, fields: &str) -> String {
    let (status, text) = console.post(path, fields);
    assert_eq!(status, 409, "{text}");
    let error: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(error["field"], "confirmed", "{error}");
    error["error"].as_str().unwrap().to_owned()
}

/// The fields of a form, with the answer to a question.
fn agreed(fields: &str, question: &str) -> String {
    format!("{fields}&{}", query(&[("confirmed", question)]))
}
