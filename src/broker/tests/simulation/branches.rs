//! A history in which a leader commits a record of an earlier epoch, and appends none of its own, before its machine loses power.
//!
//! The leader in between has a record of a later epoch at the same offset, which was never committed. Its log must not be elected.

use super::cluster::Cluster;
use super::node::Node;
use super::plan::Plan;
use super::records::{Record, Records};
use super::world::{NODES, TIMEOUT};
use crate::partition::{Acks, LeaderBatch, Outcome, Partition};
use crate::record::{BatchBuilder, BatchInfo};
use crate::types::{BrokerId, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use std::sync::Arc;
use tokio::time::Instant;

const FIRST: BrokerId = BrokerId(1);
const RIVAL: BrokerId = BrokerId(2);
const RETRIED: i64 = 7;
const UNCOMMITTED: i64 = 8;

pub(super) async fn run(plan: Plan) {
    let mut cluster = Cluster::found(Plan { seed: plan.seed, ..Plan::plain() }, Node::on_shared_machine).await;
    let world = cluster.world.clone();
    cluster.create_topic(&world.active().unwrap().0, vec![FIRST.0, RIVAL.0]).await;
    cluster.write().await;

    let first = wait_for_leader(&cluster, FIRST).await;
    let offset = first.positions().log_end.offset;
    cluster.nodes[&RIVAL].kill();
    append(&first, RETRIED, Acks::All);
    drop(first);
    // The ISR falls below `min.insync.replicas`, so that both replicas stay eligible.
    cluster.wait_for_partition("the follower leaves the ISR", |partition| *partition.isr == [FIRST]).await;
    let rival = replace_leader(&mut cluster, FIRST, RIVAL).await;
    append(&rival, UNCOMMITTED, Acks::Leader);
    rival.sync().unwrap();
    drop(rival);
    let leader = replace_leader(&mut cluster, RIVAL, FIRST).await;
    cluster.reassign(Some(&[1, 2, 3])).await;
    cluster.wait_until("the ISR is large enough", async || leader.leadership().isr.len() == 2).await;

    assert!(matches!(append(&leader, RETRIED, Acks::All), Outcome::Duplicate { .. }));
    leader.wait_until_acknowledged(offset.plus(1), Acks::All, Instant::now() + TIMEOUT).await.unwrap();
    let acknowledged = Records::from([(offset, Record { key: 0, value: Some(RETRIED) })]);
    world.ledger.lock().acknowledge(&acknowledged, leader.leadership().epoch);
    drop(leader);
    cluster.cut_power_without_excuse(&NODES).await;
    cluster.finish().await;
}

/// Appends the first batch of the idempotent producer whose id is `value`.
fn append(leader: &Arc<Partition>, value: i64, acks: Acks) -> Outcome {
    let mut builder = BatchBuilder::new(Offset::ZERO).producer(ProducerId(value), ProducerEpoch(0), Sequence(0));
    let bytes = builder.append(TimestampMs(1), Some(&[0]), Some(&value.to_be_bytes()), &[]).build();
    let mut batches = [LeaderBatch::new(&bytes[..], BatchInfo::parse_header(&bytes).unwrap())];
    leader.append_as_leader(&mut batches, acks, TimestampMs(1)).unwrap();
    let [batch] = batches;
    batch.outcome
}

/// Kills the leader before the other replica starts, so that they never compare their logs.
async fn replace_leader(cluster: &mut Cluster, leader: BrokerId, successor: BrokerId) -> Arc<Partition> {
    cluster.kill(&[leader]).await;
    cluster.restart(successor).await;
    wait_for_leader(cluster, successor).await
}

async fn wait_for_leader(cluster: &Cluster, id: BrokerId) -> Arc<Partition> {
    let leader = || cluster.world.process(id)?.partition().filter(|partition| partition.role().is_acting());
    cluster.wait_until("the replica leads", async || leader().is_some()).await;
    leader().unwrap()
}
