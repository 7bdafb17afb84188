//! The roles of a node, and the settings that follow from them, for Klamm and Apache Kafka.

use std::path::Path;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Broker,
    Controller,
    Both,
}

impl Role {
    pub fn setting(self) -> &'static str {
        match self {
            Role::Broker => "process.roles=broker",
            Role::Controller => "process.roles=controller",
            Role::Both => "process.roles=broker,controller",
        }
    }

    /// The value of `listeners`, with those of the two addresses that the role needs.
    pub fn listeners(self, client_address: &str, controller_address: &str) -> String {
        match self {
            Role::Broker => format!("PLAINTEXT://{client_address}"),
            Role::Controller => format!("CONTROLLER://{controller_address}"),
            Role::Both => format!("PLAINTEXT://{client_address},CONTROLLER://{controller_address}"),
        }
    }

    /// The first lines of `server.properties`.
    pub fn properties(self, id: i32, listeners: &str, data: &Path) -> String {
        format!("node.id={id}\n{}\nlisteners={listeners}\nlog.dirs={}\n", self.setting(), data.display())
    }
}
