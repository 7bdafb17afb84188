//! The schema registry of a broker, over HTTP.

use super::cluster::{Node, reserve_address};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use std::time::Duration;
use ureq::Agent;
use ureq::http::Request;

#[derive(Clone)]
pub struct BuiltIn {
    pub url: String,
    headers: Vec<(&'static str, String)>,
    agent: Agent,
}

impl BuiltIn {
    /// Reserves its port.
    pub fn reserve() -> BuiltIn {
        BuiltIn::at(&format!("http://{}", reserve_address()))
    }

    pub fn at(url: &str) -> BuiltIn {
        let config = Agent::config_builder().proxy(None).http_status_as_error(false).max_idle_connections(0);
        BuiltIn {
            url: url.into(),
            headers: Vec::new(),
            agent: config.timeout_global(Some(Duration::from_secs(40))).build().into(),
        }
    }

    /// Lets a node serve it.
    pub fn on(&self, node: Node) -> Node {
        node.env("KLAMM_REGISTRY_LISTEN", self.url.trim_start_matches("http://"))
    }

    /// The same as a section of a configuration file.
    pub fn section(&self) -> String {
        format!("[registry]\nlisten = '{}'", self.url.trim_start_matches("http://"))
    }

    pub fn with_header(&self, name: &'static str, value: &str) -> BuiltIn {
        BuiltIn { headers: [&self.headers[..], &[(name, value.into())]].concat(), ..self.clone() }
    }

    /// `login` is `NAME:PASSWORD`.
    pub fn log_in(&self, login: &str) -> BuiltIn {
        self.with_header("Authorization", &format!("Basic {}", BASE64_STANDARD.encode(login)))
    }

    /// The body of the response, also that of an error; null without a response.
    pub fn send(&self, method: &str, path: &str, body: &str) -> Value {
        let request = Request::builder().method(method).uri(format!("{}{path}", self.url));
        let request = self.headers.iter().fold(request, |request, (name, value)| request.header(*name, value));
        let response = if body.is_empty() {
            self.agent.run(request.body(()).unwrap())
        } else {
            self.agent.run(request.body(body).unwrap())
        };
        response
            .and_then(|mut response| response.body_mut().read_to_vec())
            .map_or(Value::Null, |bytes| serde_json::from_slice(&bytes).unwrap())
    }

    pub fn get(&self, path: &str) -> Value {
        self.send("GET", path, "")
    }

    /// Registers an Avro schema.
    pub fn register(&self, subject: &str, schema: impl ToString) -> Value {
        self.send("POST", &format!("/subjects/{subject}/versions"), &json!({"schema": schema.to_string()}).to_string())
    }
}
