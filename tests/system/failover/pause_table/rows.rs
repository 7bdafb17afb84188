//! The rows of the table. `benches/brokers` includes this file to list them.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    BrokerDies,
    CoordinatorDies,
    ControllerDies,
    Restart,
    Vanishes,
    Freezes,
    LinkFails,
    Flaps,
    PortUnreachable,
    DiesWithManyOffsets,
    DiesWithManyPartitions,
}

pub struct Row {
    pub key: &'static str,
    pub title: &'static str,
    pub failure: Failure,
}

/// The rows with many offsets and partitions are the last, because these stay in the cluster.
pub const ROWS: &[Row] = &[
    row("failover-dies-broker", "a process dies: a plain broker", Failure::BrokerDies),
    row("failover-dies-coordinator", "a process dies: the coordinator", Failure::CoordinatorDies),
    row("failover-dies-controller", "a process dies: the active controller", Failure::ControllerDies),
    row("failover-restart", "a process dies and restarts at once", Failure::Restart),
    row("failover-silent-vanishes", "a machine vanishes", Failure::Vanishes),
    row("failover-silent-freezes", "a machine freezes", Failure::Freezes),
    row("failover-network-link", "a link between two brokers fails", Failure::LinkFails),
    row("failover-network-flaps", "a node flaps", Failure::Flaps),
    row("failover-network-port", "a leader's port is unreachable", Failure::PortUnreachable),
    row("failover-offsets", "the coordinator dies with a million offsets", Failure::DiesWithManyOffsets),
    row("failover-10000", "a process dies with 10,000 partitions", Failure::DiesWithManyPartitions),
];

const fn row(key: &'static str, title: &'static str, failure: Failure) -> Row {
    Row { key, title, failure }
}
