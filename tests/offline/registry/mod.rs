//! The built-in schema registry. Its rules have unit tests in its crate.

mod cluster;
mod commands;
mod copy;
mod copy_gaps;
mod guids;
mod logins;
mod operating;

use crate::support::broker::Broker;
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::{Node, reserve_address};
use crate::support::programs::shell::Shell;

fn start(node: Node) -> (Broker, BuiltIn, Shell) {
    let registry = BuiltIn::reserve();
    let broker = registry
        .on(node)
        .listen(&reserve_address())
        .set(["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"])
        .start();
    let shell = Shell::new(broker.address());
    (broker, registry, shell)
}

/// Such schemas differ, and are all compatible.
fn labelled(label: impl std::fmt::Display) -> String {
    format!(r#"{{"type":"int","label":"{label}"}}"#)
}
