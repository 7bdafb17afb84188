//! Requests against a state whose log is a list.

mod avro;
mod ids;
mod json;
mod json_documents;
mod protobuf;
mod rights;
mod routes;

use crate::{Record, Request, Right, State};
use serde_json::{Value, json};

#[derive(Default)]
struct Registry {
    state: State,
    log: Vec<Record>,
    skip_causes: Vec<String>,
}

impl Registry {
    fn append(&mut self, records: impl IntoIterator<Item = Record>) {
        for (key, value) in records {
            self.state.apply(self.log.len() as i64, key.as_bytes(), value.as_deref().map(str::as_bytes)).unwrap();
            self.log.push((key, value));
        }
    }

    /// What a broker loads after compaction has removed all that it may.
    fn compacted(&self) -> Registry {
        let is_last = |at: &usize| self.log[at + 1..].iter().all(|(key, _)| *key != self.log[*at].0);
        let mut loaded = Registry { skip_causes: self.skip_causes.clone(), ..Registry::default() };
        loaded.append(
            (0..self.log.len()).filter(is_last).map(|at| self.log[at].clone()).filter(|(_, value)| value.is_some()),
        );
        loaded
    }

    /// `line` has the method and the target. Returns the body of the response, also that of an error.
    fn send_as(&mut self, allows: &dyn Fn(Right, &str) -> bool, line: &str, body: &Value) -> Value {
        let (method, target) = line.split_once(' ').unwrap();
        let body = body.to_string();
        match self.state.answer(Request {
            allows,
            skip_causes: &self.skip_causes,
            ..Request::new(method, target, &body)
        }) {
            Ok(decision) => {
                self.append(decision.records);
                serde_json::from_str(&decision.body).unwrap_or(decision.body.into())
            }
            Err(error) => error.to_json(),
        }
    }

    fn send(&mut self, line: &str, body: &Value) -> Value {
        self.send_as(&|_, _| true, line, body)
    }

    fn ask(&mut self, line: &str) -> Value {
        self.send(line, &Value::Null)
    }

    fn register(&mut self, subject: &str, format: &str, text: impl ToString) -> Value {
        self.send(
            &format!("POST /subjects/{subject}/versions"),
            &json!({"schemaType": format, "schema": text.to_string()}),
        )
    }
}

/// Why the level BACKWARD refuses the new schema after the old one.
#[track_caller]
fn conflict(format: &str, old: impl ToString, new: impl ToString) -> Option<String> {
    let mut registry = Registry::default();
    assert_eq!(registry.register("s", format, old)["message"], Value::Null);
    let response = registry.register("s", format, new);
    assert!(response["id"].is_number() || response["error_code"] == 409, "{response}");
    response["message"].as_str().map(str::to_owned)
}

/// Each row has an old and a new schema, and a part of the refusal or nothing.
#[track_caller]
fn assert_conflicts(format: &str, complete: fn(&str) -> String, rows: &[(&str, &str, &str)]) {
    for (old, new, expected) in rows {
        let found = conflict(format, complete(old), complete(new)).unwrap_or_default();
        assert!(found.contains(expected) && found.is_empty() == expected.is_empty(), "{old} to {new}: {found}");
    }
}

#[track_caller]
fn assert_error(response: &Value, code: u16, text: &str) {
    assert!(
        response["error_code"] == code && response["message"].as_str().unwrap().contains(text),
        "{:.500}",
        response.to_string()
    );
}

fn record(fields: &str) -> String {
    format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#)
}
