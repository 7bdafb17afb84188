//! Histories in which all nodes share one machine, and that machine loses power (promise 1).
//!
//! An ordinary event changes the leader or the ISR shortly before each power failure. No node syncs in the background, and the ledger
//! excuses no loss: the records of the topic, the offsets and the transactions must all survive.

use super::applications::Applications;
use super::clients;
use super::cluster::Cluster;
use super::history::{Fault, inject, pause};
use super::node::Node;
use super::plan::{Flush, Plan};
use super::world::{NODES, TIMEOUT, World};
use crate::types::BrokerId;
use std::sync::Arc;
use tokio::time::sleep;

const POWER_FAILURES: usize = 2;
const EVENTS: [Fault; 5] = [Fault::Kill, Fault::Restart, Fault::Stop, Fault::Freeze, Fault::LongFreeze];

/// Runs a history with such nodes, and returns its events.
pub(super) async fn run(plan: Plan, new_node: fn(Arc<World>, BrokerId) -> Node) -> Vec<String> {
    let mut cluster = Cluster::start_with(Plan { flush: Flush::Never, ..plan }, new_node).await;
    let world = cluster.world.clone();
    world.active().unwrap().0.create_topics(Applications::topics(&world).into()).await;
    let clients = tokio::spawn(clients::run(world.clone()));
    let applications = Applications::start(&world);
    for _ in 0..POWER_FAILURES {
        cluster.recover().await;
        sleep(TIMEOUT).await;
        for _ in 0..world.below("events", 3) {
            inject(&mut cluster, world.pick("event", &EVENTS)).await;
            pause(&world).await;
        }
        cluster.cut_power_without_excuse(&NODES).await;
    }
    cluster.recover().await;
    clients.abort();
    applications.finish(&mut cluster).await;
    cluster.finish().await
}
