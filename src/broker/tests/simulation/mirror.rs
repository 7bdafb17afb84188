//! Histories in which the cluster mirrors a fourth node, and promotes the topic at the end.
//!
//! Invariants:
//! * each replica has only records of the source, at their offsets;
//! * a record that a leader has committed counts as acknowledged in the ledger, so no later leader may lack it;
//! * the topic never stops, and all replicas return to the ISR, also without the source.

use super::cluster::Cluster;
use super::history::{Fault, inject, pause};
use super::network::Link;
use super::node::Node;
use super::plan::Plan;
use super::process::TOPIC;
use super::records::{self, Record, Records};
use super::world::{NODES, SOURCE, TIMEOUT, World};
use crate::config::{MirrorState, Mirrored};
use crate::kraft::controller::{ConfigChanges, ConfigOperation, ConfiguredResource, Mode, OtherOverrides};
use crate::partition::{Acks, LeaderBatch, Partition};
use crate::record::{BatchBuilder, BatchInfo};
use crate::types::{Offset, TimestampMs};
use std::sync::Arc;
use tokio::time::sleep;

/// `None` kills or starts the source.
const FAULTS: &[Option<Fault>] = &[
    None,
    None,
    Some(Fault::Kill),
    Some(Fault::KillAll),
    Some(Fault::Restart),
    Some(Fault::Stop),
    Some(Fault::Freeze),
    Some(Fault::FillDisk),
    Some(Fault::Isolate(Link::Cut)),
    Some(Fault::Isolate(Link::Slow)),
    Some(Fault::CutLink),
];

pub(super) async fn run(plan: Plan) {
    let mut cluster = Cluster::found(plan, Node::with_mirror).await;
    let world = cluster.world.clone();
    let mut source = Node::new(world.clone(), SOURCE);
    source.start();
    cluster.wait_until("the source serves", async || world.process(SOURCE).is_some_and(|one| one.has_started())).await;
    cluster.create_topic(&world.process(SOURCE).unwrap(), vec![SOURCE.0]).await;
    let clients = tokio::spawn(write_and_check(world.clone()));
    cluster.wait_until("the topic is mirrored", async || cluster.is_whole()).await;
    for _ in 0..=world.below("faults", 8) {
        pause(&world).await;
        match world.pick("fault", FAULTS) {
            Some(fault) => inject(&mut cluster, fault).await,
            None if world.process(SOURCE).is_none() => source.start(),
            None => {
                source.kill();
                source.wait_for_exit().await;
            }
        }
        pause(&world).await;
        if world.below("repair", 2) == 0 {
            cluster.repair_all_but(None).await;
        }
    }
    cluster.repair_all_but(None).await;
    cluster.wait_until("all replicas are in sync", async || cluster.is_whole()).await;
    clients.abort();
    if world.process(SOURCE).is_some() {
        cluster.wait_until("all replicas equal the source", async || are_equal(&world) == Some(true)).await;
    }
    cluster.wait_until("the topic is promoted", async || promote(&world).await.is_some()).await;
    inject(&mut cluster, Fault::Restart).await;
    cluster.finish().await;
}

/// Writes to the source, and compares the replicas with what it has written.
async fn write_and_check(world: Arc<World>) {
    let mut written = Records::new();
    let mut committed_end = Offset::ZERO;
    loop {
        if let Some(original) = world.process(SOURCE).and_then(|source| source.partition()) {
            written.extend(write(&world, &original).unwrap_or_default());
        }
        for replica in world.running().iter().filter_map(|process| process.partition()) {
            let mut stored = records::in_replica(&replica);
            let mut ledger = world.ledger.lock();
            let foreign = stored.iter().find(|(offset, record)| written.get(offset) != Some(record));
            ledger.expect(foreign.is_none(), || format!("the source never had {foreign:?}"));
            let high_watermark = replica.positions().high_watermark.offset;
            if replica.role().is_elected() {
                stored.retain(|offset, _| (committed_end..high_watermark).contains(offset));
                ledger.acknowledge(&stored, replica.leadership().epoch);
                committed_end = committed_end.max(high_watermark);
            }
        }
        sleep(world.pause("source", TIMEOUT / 4)).await;
    }
}

/// Appends a batch, and sometimes deletes records up to an offset inside it.
fn write(world: &World, partition: &Arc<Partition>) -> Option<Records> {
    let now = TimestampMs(world.now_ms());
    let first = partition.positions().log_end.offset;
    let mut builder = BatchBuilder::new(Offset::ZERO);
    let mut records = Records::new();
    for index in 0..world.pick("records", &[1, 2, 3]) {
        let key = world.below(("key", index), 8) as u8;
        builder.append(now, Some(&[key]), Some(&now.0.to_be_bytes()), &[]);
        records.insert(first.plus(index), Record { key, value: Some(now.0) });
    }
    let bytes = builder.build();
    let batch = LeaderBatch::new(&bytes[..], BatchInfo::parse_header(&bytes).unwrap());
    partition.append_as_leader(&mut [batch], Acks::All, now).ok()?;
    if world.plan.has_trims && world.below("trim", 12) == 0 {
        let start = first.plus(world.pick("start", &[-5, -1, 0, 1]));
        world.ledger.lock().request_deletion(start);
        world.record(format_args!("the source deletes up to {:?}", partition.delete_records(Some(start))));
    }
    Some(records)
}

fn are_equal(world: &World) -> Option<bool> {
    let original = world.process(SOURCE)?.partition()?;
    let is_equal = |replica: Arc<Partition>| {
        // A kill of the source undoes its last deletions.
        let start = replica.log_start();
        let [copy, all] = [&replica, &original].map(|partition| records::in_replica(partition).split_off(&start));
        let is_same =
            copy == all || world.plan.is_compacted && records::last_values(&copy) == records::last_values(&all);
        is_same
            && start >= original.log_start()
            && start <= world.ledger.lock().requested_start.max(Some(Offset::ZERO)).unwrap()
    };
    Some(NODES.into_iter().all(|id| world.process(id).and_then(|process| process.partition()).is_some_and(is_equal)))
}

async fn promote(world: &World) -> Option<()> {
    let controller = world.active()?.0.serving()?.controller.clone();
    let mirrored = Mirrored::from_configs(&controller.image().topic(TOPIC)?.configs)?;
    assert_eq!(mirrored.stop_cause, None);
    let change = ConfigChanges {
        of: ConfiguredResource::Topic(TOPIC.into()),
        operations: vec![(Mirrored::STATE.into(), ConfigOperation::Set(Some(MirrorState::Promoted.name().into())))],
        others: OtherOverrides::Keep,
    };
    controller.alter_configs(vec![change], Mode::Apply, None).await.ok()?.reply.pop()?.ok()
}
