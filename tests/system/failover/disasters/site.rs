//! The two sets of addresses at which three nodes can run, and requests to nodes that may not respond.

use std::time::Duration;

use kafka_protocol::protocol::Request;

use crate::failover::network::{address, place};
use crate::support::cluster::Cluster;
use crate::support::raw::Client;

pub const IDS: [u8; 3] = [1, 2, 3];
/// For a connection, and for a response.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Short timeouts, because most of a round is spent waiting for them.
const SETTINGS: &str = "\
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
controller.quorum.fetch.timeout.ms=1000
broker.session.timeout.ms=2000
broker.heartbeat.interval.ms=400
replica.lag.time.max.ms=2000
replica.fetch.backoff.ms=200
default.replication.factor=3
min.insync.replicas=2
offsets.topic.num.partitions=1
log.roll.ms=4000
log.retention.check.interval.ms=2000
log.segment.delete.delay.ms=1000
";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Site {
    First,
    Second,
}

impl Site {
    pub fn other(self) -> Site {
        match self {
            Site::First => Site::Second,
            Site::Second => Site::First,
        }
    }

    pub fn host(self, id: u8) -> u8 {
        match self {
            Site::First => id,
            Site::Second => 10 + id,
        }
    }

    pub fn hosts(self) -> [u8; 3] {
        IDS.map(|id| self.host(id))
    }

    /// The settings of all nodes.
    pub fn settings(self) -> String {
        let cluster = Cluster::at(IDS.map(|id| (i32::from(id), place(self.host(id)))));
        format!("{SETTINGS}controller.quorum.voters={}\n", cluster.voters())
    }

    /// Sends a request to a node. `None` if it does not respond in time.
    pub fn ask<R: Request>(self, id: u8, request: &R, version: i16) -> Option<R::Response> {
        let server = format!("{}:9092", address(self.host(id)));
        Client::connect_within(&server, REQUEST_TIMEOUT)?.call_unless_killed(request, version)
    }
}
