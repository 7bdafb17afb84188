//! Histories with a tiered topic and a backup. They have the ordinary faults, and outages of the store.
//!
//! Invariants, beside those of the ledger, which counts the offloaded records of a replica as part of it:
//! * a consumer gets the acknowledged records or waits, and no offset of the log is out of range;
//! * after the repair, each replica offloads again, and serves all records;
//! * a node with an empty disk continues after the records in the bucket, and serves them too;
//! * `klamm tier verify --deep` finds no problem.

use super::cluster::Cluster;
use super::history::{inject_faults, pause};
use super::node::Node;
use super::plan::{Operator, Plan};
use super::records::{self, Records};
use super::world::{NODES, TIMEOUT, World};
use super::{bucket, clients};
use crate::partition::{Partition, Read, ReadError, ReadOutcome, Replica};
use crate::remote::Store;
use crate::tier::verify::{Depth, verify};
use crate::types::Offset;
use std::sync::Arc;
use tokio::time::{Instant, sleep};

pub(super) async fn run(plan: Plan) {
    // The last step needs three voters.
    let operator = if plan.operator == Operator::ChangesVoters { Operator::Wipes(NODES[0]) } else { plan.operator };
    bucket::create();
    let plan = Plan { is_tiered: true, is_compacted: false, operator, ..plan };
    let mut cluster = Cluster::start_with(plan, Node::with_bucket).await;
    let world = cluster.world.clone();
    let clients = tokio::spawn(clients::run(world.clone()));
    // After the loss of its only member, a bucket needs a claim.
    cluster.wait_until("all brokers may write to the bucket", async || bucket::members() == NODES.len()).await;
    let tasks = [clients, tokio::spawn(consume(world.clone())), tokio::spawn(interrupt_store(world.clone()))];
    sleep(world.pause("before the faults", TIMEOUT * 2)).await;
    inject_faults(&mut cluster).await;
    pause(&world).await;
    tasks.iter().for_each(|task| task.abort());
    bucket::repair();
    cluster.recover().await;
    expect_offloading(&cluster).await;
    expect_reads(&cluster).await;
    expect_seeding(&mut cluster).await;
    expect_reads(&cluster).await;
    let verified = verify(&Store::open_for_command(&bucket::url()).unwrap(), Depth::Checksums).await.unwrap();
    assert!(verified.problems.is_empty(), "the bucket is damaged: {:?}", verified.problems);
    cluster.finish().await;
}

async fn interrupt_store(world: Arc<World>) {
    loop {
        sleep(world.pause("store works", TIMEOUT * 8)).await;
        world.record(format_args!("the store fails"));
        bucket::fail();
        sleep(world.pause("store fails", world.pick("outage", &[TIMEOUT / 10, TIMEOUT * 2]))).await;
        world.record(format_args!("the store is repaired"));
        bucket::repair();
    }
}

/// Reads offloaded records from each node that takes itself for the leader.
async fn consume(world: Arc<World>) {
    loop {
        for process in world.running() {
            if let Some(partition) = process.partition().filter(|partition| partition.role().is_elected()) {
                process.spawn(check_read(world.clone(), partition));
            }
        }
        sleep(world.pause("consumer", TIMEOUT)).await;
    }
}

async fn check_read(world: Arc<World>, partition: Arc<Partition>) {
    let offloaded = partition.local_start().0 - partition.log_start().0;
    let from = partition.log_start().plus(world.below("position", offloaded.unsigned_abs().max(1)) as i64);
    let fetched = fetch(&partition, from, Replica::Leader).await;
    let mut ledger = world.ledger.lock();
    match fetched {
        Ok(records) => ledger.check_read(from, &records, partition.leadership().epoch),
        Err(ReadError::OutOfRange { .. }) => {
            let is_deleted = Some(from) < ledger.requested_start;
            ledger.expect(is_deleted, || format!("offset {from} is out of range"));
        }
        Err(_) => {}
    }
}

/// Writes until no disk has the next record.
async fn expect_offloading(cluster: &Cluster) {
    let world = &cluster.world;
    let next = replicas(world).iter().map(|replica| replica.positions().log_end.offset).max().unwrap();
    let is_offloaded = |replica: &&Arc<Partition>| replica.log_start() <= next && next < replica.local_start();
    let are_all_offloaded = async || {
        if let Some(leader) = world.leader() {
            clients::produce(world.clone(), leader).await;
        }
        replicas(world).iter().filter(is_offloaded).count() == NODES.len()
    };
    cluster.wait_until("all replicas offload new records", are_all_offloaded).await;
}

/// No disk has the first records, so the new replica can only get them by a seed.
async fn expect_seeding(cluster: &mut Cluster) {
    let id = cluster.world.pick("seeded", &NODES);
    cluster.lose_disk(id).await;
    cluster.recover().await;
    let replica = cluster.world.process(id).unwrap().partition().unwrap();
    assert!(replica.log_start() < replica.local_start(), "node {id} does not continue after the bucket");
}

/// Each replica serves its offloaded records, which the ledger has checked.
async fn expect_reads(cluster: &Cluster) {
    for id in NODES {
        let serves_all = async || {
            let replica = cluster.world.process(id)?.partition()?;
            let mut next = replica.log_start().max(cluster.world.leader()?.partition()?.log_start());
            cluster.world.ledger.lock().check_replica(id, &replica);
            let stored = records::in_replica(&replica);
            while next < replica.local_start() {
                let read = fetch(&replica, next, Replica::Any).await.ok()?;
                let end = read.last_key_value()?.0.plus(1);
                assert!(stored.range(next..end).eq(&read), "node {id} serves other records at offset {next}");
                next = end;
            }
            Some(())
        };
        cluster.wait_until("a replica serves its offloaded records", async || serves_all().await.is_some()).await;
    }
}

fn replicas(world: &World) -> Vec<Arc<Partition>> {
    world.running().iter().filter_map(|process| process.partition()).collect()
}

/// Reads as a consumer does.
async fn fetch(partition: &Partition, from: Offset, replica: Replica) -> Result<Records, ReadError> {
    let attempt = || std::future::ready(partition.read(&Read { replica, ..Read::own(from, 1 << 20) }));
    let mut bytes = Vec::new();
    if let ReadOutcome::Records(read) = partition.with_downloads(Instant::now() + TIMEOUT, attempt).await? {
        read.slice.iter().for_each(|slice| slice.read_into(&mut bytes).unwrap());
    }
    Ok(records::in_batches(&bytes).split_off(&from))
}
