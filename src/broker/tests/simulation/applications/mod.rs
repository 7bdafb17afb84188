//! Applications that send Kafka's requests, also to former leaders and coordinators, and check the responses.
//!
//! Invariants:
//! * no node acknowledges a record with `acks=1` that was sent after its successor had acknowledged one;
//! * no node returns a committed offset that had been replaced before the request was sent, or lowers one whose records exist;
//! * an exactly-once copy has each record once, and continues after the repair;
//! * no response has an error that ends a real client.
//!
//! The checks end when two nodes have lost data, or when the failure detector has taken a running node for dead, because a successor does
//! not wait for such a node. The applications then continue as load.

mod connections;
mod copy;
mod errors;
mod offsets;
mod position;
mod producer;
mod requests;

use super::cluster::Cluster;
use super::plan::Flush;
use super::world::{NODES, TIMEOUT, World};
use crate::kraft::controller::NewTopic;
use crate::types::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use std::sync::Arc;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The topic to which the applications write.
pub(super) const OUTPUT: &str = "output";

pub(super) struct Applications {
    plain: JoinHandle<()>,
    copy: JoinHandle<()>,
    /// Lets the copy end after one more transaction.
    last_round: CancellationToken,
}

impl Applications {
    /// Their topics. Each has one partition, on all nodes.
    pub(super) fn topics(world: &World) -> [NewTopic; 3] {
        [(OUTPUT, "delete"), (OFFSETS_TOPIC, "compact"), (TRANSACTIONS_TOPIC, "compact")].map(|(name, policy)| {
            let mut replicas = NODES.map(|id| id.0).to_vec();
            replicas.rotate_left(world.pick(("leader", name), &[0, 1, 2]));
            let mut settings = vec![("retention.ms", "-1"), ("cleanup.policy", policy)];
            settings.extend((world.plan.flush == Flush::EachRecord).then_some(("flush.messages", "1")));
            NewTopic {
                name: name.into(),
                assignments: vec![(0, replicas)],
                configs: settings.into_iter().map(|(name, value)| (name.into(), Some(value.into()))).collect(),
                ..NewTopic::default()
            }
        })
    }

    pub(super) fn start(world: &Arc<World>) -> Applications {
        let last_round = CancellationToken::new();
        Applications {
            plain: tokio::spawn(use_all_nodes(world.clone())),
            copy: tokio::spawn(copy::run(world.clone(), last_round.clone())),
            last_round,
        }
    }

    /// Repairs the cluster, and waits until the copy has committed again and has checked its whole output.
    pub(super) async fn finish(self, cluster: &mut Cluster) {
        cluster.repair_all_but(None).await;
        self.last_round.cancel();
        let is_done = async || self.copy.is_finished() || cluster.world.ledger.lock().excuses_responses;
        cluster.wait_until("the copy is complete", is_done).await;
        self.plain.abort();
        self.copy.abort();
    }
}

/// Hands requests to the handlers of each node. A frozen node finds them when it continues.
async fn use_all_nodes(world: Arc<World>) {
    let producer = Arc::new(producer::Producer::default());
    let offsets = Arc::new(offsets::Offsets::default());
    loop {
        for process in NODES.into_iter().filter_map(|id| world.process(id)) {
            process.spawn(producer.clone().send(world.clone(), process.clone()));
            process.spawn(offsets.clone().fetch(world.clone(), process.clone()));
            process.spawn(offsets.clone().commit(world.clone(), process.clone()));
        }
        sleep(world.pause("applications", TIMEOUT / 2)).await;
    }
}
