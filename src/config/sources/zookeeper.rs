//! Refuses the settings of a cluster that only ZooKeeper would hold together. Each of its brokers would run alone, with its own records.

use super::settings::Settings;
use crate::error::Error;

/// A value above 1 needs several brokers.
const REPLICA_COUNTS: [&str; 7] = [
    "default.replication.factor",
    "min.insync.replicas",
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "transaction.state.log.min.isr",
    "share.coordinator.state.topic.replication.factor",
    "share.coordinator.state.topic.min.isr",
];
const CONTROLLERS: [&str; 2] = ["controller.quorum.voters", "controller.quorum.bootstrap.servers"];

/// Checks the settings of a start. Those that were changed at run time must not keep a single broker from starting.
///
/// # Errors
/// The settings name a ZooKeeper but no controller, and ask for several replicas.
pub(super) fn check(settings: &Settings) -> Result<(), Error> {
    let is_set = |name: &str| settings.assigned(name).is_some_and(|given| !given.text.trim().is_empty());
    if !is_set("zookeeper.connect") || CONTROLLERS.into_iter().any(is_set) {
        return Ok(());
    }
    let Some(name) = REPLICA_COUNTS.into_iter().find(|name| is_set(name) && settings.number(name) > 1) else {
        return Ok(());
    };
    let message = format!(
        "{name}={} needs several brokers, but Klamm does not use ZooKeeper, so each broker would run alone, with its own records. To \
         form a cluster, replace zookeeper.connect with controller.quorum.voters=1@HOST1:9093,2@HOST2:9093,3@HOST3:9093, \
         process.roles=broker,controller and controller.listener.names=CONTROLLER, and add CONTROLLER://:9093 to listeners. Only \
         one broker can keep a data directory that Klamm has used. For a single broker, remove zookeeper.connect",
        settings.number(name)
    );
    Err(settings.invalid("zookeeper.connect", message))
}
