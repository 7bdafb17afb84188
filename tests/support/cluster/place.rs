//! Where a node runs: its addresses, and a command that wraps its own.

use std::process::Command;

use super::reserve_address;

/// The addresses of a node's listeners, each as `host:port`.
pub struct Place {
    pub client_address: String,
    pub controller_address: String,
}

impl Place {
    /// Reserved ports on loopback.
    pub fn on_loopback() -> Place {
        Place { client_address: reserve_address(), controller_address: reserve_address() }
    }

    /// The usual ports of a host that the node has for itself.
    pub fn on_host(host: &str) -> Place {
        Place { client_address: format!("{host}:9092"), controller_address: format!("{host}:9093") }
    }
}

/// Appends the program and the arguments of a command, but not its environment, to a wrapper such as `nsenter`.
pub fn under(mut wrapper: Command, command: &Command) -> Command {
    wrapper.arg(command.get_program()).args(command.get_args());
    wrapper
}
