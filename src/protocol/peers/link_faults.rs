//! The failed links of a broker.

use crate::types::BrokerId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The faults of the links between this broker and the other active ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkFaults {
    /// The brokers whose requests no longer arrive.
    pub silent: BTreeMap<BrokerId, Missing>,
    /// The brokers that do not answer the probes of this one.
    pub unreachable: BTreeSet<BrokerId>,
    /// The brokers that join an ISR only if it needs them.
    pub held_back: BTreeSet<BrokerId>,
    /// The silent brokers that still answer the probes of this one.
    pub answering: BTreeSet<BrokerId>,
    /// Whether the fault is at this broker: no other one reaches it.
    pub is_cut_off: bool,
    /// Whether the fault is at this broker in the other direction: the others reach it, but it reaches none.
    pub cannot_connect: bool,
    /// The disk delay of each broker that answers probes. Apache Kafka reports none.
    pub disk_delays: BTreeMap<BrokerId, Duration>,
}

/// The requests that a silent broker was expected to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missing {
    /// Probes, which it sends whatever it has to do.
    Probes,
    /// Fetches. It sends no probes, so its silence says nothing about a partition that it has not fetched yet.
    Fetches,
}
