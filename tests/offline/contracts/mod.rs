//! Topics that check their records, and the listener that takes records over HTTP.

mod cluster;
mod commands;
mod http;
mod protocol;

use crate::support::broker::Broker;
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::{Node, reserve_address};
use crate::support::programs::shell::Shell;
use serde_json::{Value, json};

const ORDER: &str =
    r#"{"type": "object", "required": ["id"], "properties": {"id": {"type": "integer"}, "total": {"minimum": 0}}}"#;
const GOOD: &str = r#"{"id": 7, "total": 1}"#;
const BAD: &str = r#"{"id": 7, "total": -4711}"#;
const INVALID_RECORD: i16 = 87;

/// The HTTP listeners of a node.
#[derive(Clone)]
struct Doors {
    registry: BuiltIn,
    ingest: BuiltIn,
}

/// A broker with both.
struct Site {
    broker: Broker,
    doors: Doors,
    shell: Shell,
}

impl Doors {
    fn reserve() -> Doors {
        Doors { registry: BuiltIn::reserve(), ingest: BuiltIn::at(&format!("http://{}", reserve_address())) }
    }

    fn on(&self, node: Node) -> Node {
        self.registry.on(node).env("KLAMM_INGEST_LISTEN", self.ingest.url.trim_start_matches("http://"))
    }

    /// Whatever the compatibility; `None` unless the registry confirms it.
    fn register(&self, subject: &str, format: &str, schema: &str) -> Option<u32> {
        self.registry.send("PUT", &format!("/config/{subject}"), r#"{"compatibility": "NONE"}"#);
        let body = json!({"schemaType": format, "schema": schema}).to_string();
        let id = self.registry.send("POST", &format!("/subjects/{subject}/versions"), &body)["id"].as_u64()?;
        id.try_into().ok()
    }

    fn post(&self, path: &str, body: &str) -> Value {
        self.ingest.send("POST", path, body)
    }
}

impl Site {
    fn start(configuration: &str) -> Site {
        let doors = Doors::reserve();
        let broker = doors.on(Node::new(1)).with_console().with_toml(configuration).start();
        Site { shell: Shell::new(broker.address()), broker, doors }
    }

    /// With the topic `orders`, whose values must be an [`ORDER`].
    fn with_orders(action: &str) -> Site {
        let site = Site::start("[admin]\nwrite = true");
        site.doors.register("orders-value", "JSON", ORDER).unwrap();
        site.shell
            .output(&format!("klamm topic create orders value.validation=content validation.action={action} --yes"));
        site
    }

    fn values(&self, topic: &str) -> String {
        self.shell.output(&format!("klamm consume {topic} --exit --raw"))
    }
}
