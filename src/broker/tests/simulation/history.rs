//! Draws a history: one to ten faults, with or without repairs between them, while clients use the cluster.
//!
//! At the end, either all faults are repaired, or those of one node remain.

use super::applications::{Applications, OUTPUT};
use super::clients;
use super::cluster::Cluster;
use super::network::{Link, NameServer};
use super::plan::{Operator, Plan};
use super::slow_disks::SYNC_TIMES;
use super::world::{NODES, TIMEOUT, World};
use crate::types::{BrokerId, OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use tokio::time::{Instant, sleep};

const FAULTS_MAX: u64 = 10;

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    Kill,
    KillAll,
    /// A kill, after which the process starts at once.
    Restart,
    Stop,
    Freeze,
    CutPower,
    CutAllPower,
    /// A power failure that closes no connection.
    Vanish,
    FailDisk,
    FillDisk,
    SlowDisk,
    SlowAllDisks,
    Names(NameServer),
    Isolate(Link),
    CutLink,
    /// An isolation that lasts until the node has been replaced, while the others have no fault.
    LongCut,
    /// The same for a frozen process, which then continues.
    LongFreeze,
    JumpClock,
    /// What the [`Operator`] of the plan does.
    Operate,
}

/// A fault that is listed twice is drawn twice as often.
const FAULTS: &[Fault] = &[
    Fault::Kill,
    Fault::KillAll,
    Fault::Restart,
    Fault::Stop,
    Fault::Freeze,
    Fault::Freeze,
    Fault::CutPower,
    Fault::CutAllPower,
    Fault::Vanish,
    Fault::FailDisk,
    Fault::FillDisk,
    Fault::SlowDisk,
    Fault::SlowAllDisks,
    Fault::Names(NameServer::Slow),
    Fault::Names(NameServer::Missing),
    Fault::Isolate(Link::Cut),
    Fault::Isolate(Link::Slow),
    Fault::CutLink,
    Fault::CutLink,
    Fault::LongCut,
    Fault::LongFreeze,
    Fault::JumpClock,
    Fault::Operate,
    Fault::Operate,
    Fault::Operate,
];

/// Runs a history and returns its events.
pub(super) async fn run(plan: Plan) -> Vec<String> {
    let mut cluster = Cluster::start(plan).await;
    let world = cluster.world.clone();
    world.active().unwrap().0.create_topics(Applications::topics(&world).into()).await;
    let clients = tokio::spawn(clients::run(world.clone()));
    let applications = Applications::start(&world);
    // The first fault meets new topics, or a transaction.
    sleep(TIMEOUT * world.pick("before the faults", &[0, 1])).await;
    inject_faults(&mut cluster).await;
    pause(&world).await;
    let abandoned = cluster.can_be_abandoned();
    if !abandoned.is_empty() && world.below("abandon", 3) > 0 {
        cluster.expect_service_without(world.pick("abandoned", &abandoned)).await;
        // The applications now reach both the abandoned node and its successors.
        pause(&world).await;
        if world.below("for good", 2) == 0 {
            return cluster.into_events();
        }
    }
    clients.abort();
    applications.finish(&mut cluster).await;
    cluster.finish().await
}

pub(super) async fn inject_faults(cluster: &mut Cluster) {
    let world = cluster.world.clone();
    for left in (0..=world.below("faults", FAULTS_MAX)).rev() {
        pause(&world).await;
        if let Operator::Restores(id) = world.plan.operator
            && (!cluster.has_backup(id) || world.below("backup", 4) == 0)
        {
            cluster.back_up(id);
        }
        inject(cluster, world.pick("fault", FAULTS)).await;
        if left > 0 && world.below("repair", 2) == 0 {
            pause(&world).await;
            let spared = world.pick("spared", &[None, Some(world.pick("spared node", &NODES))]);
            cluster.repair_all_but(spared).await;
        }
    }
}

/// Some faults overlap with the reaction to the previous one, and some come after it. Meanwhile, the detector may lie.
pub(super) async fn pause(world: &World) {
    let longest = world.pick("scale", &[TIMEOUT / 40, TIMEOUT / 4, TIMEOUT * 3 / 4]);
    for _ in 0..2 {
        sleep(world.pause("pause", longest)).await;
        if world.below("lie", 6) == 0 {
            world.lies.notify_waiters();
        }
    }
    world.expect_no_violation();
}

/// Repairs all nodes, and makes a leader of the applications absent until they have had time to use its successor.
async fn replace_leader(cluster: &mut Cluster, make_absent: fn(&Cluster, BrokerId)) {
    let world = cluster.world.clone();
    cluster.repair_all_but(None).await;
    cluster.wait_until("all replicas are in sync", async || cluster.is_whole()).await;
    let topic = world.pick("replaced", &[OUTPUT, OFFSETS_TOPIC, TRANSACTIONS_TOPIC]);
    let leader = || world.active()?.1.image().topic(topic)?.partitions[0].leader;
    let Some(former) = leader() else { return };
    make_absent(cluster, former);
    // The other nodes may be no majority of the voters.
    let deadline = Instant::now() + TIMEOUT * 4;
    while leader().is_none_or(|id| id == former) && Instant::now() < deadline {
        pause(&world).await;
    }
    sleep(TIMEOUT / 2 + world.pause("absence", TIMEOUT / 2)).await;
}

pub(super) async fn inject(cluster: &mut Cluster, fault: Fault) {
    let world = cluster.world.clone();
    let leaders = [world.active().map(|(process, _)| process.id), world.leader().map(|process| process.id), None];
    let node = world.pick("at a leader", &leaders).unwrap_or(world.pick("node", &NODES));
    let others: Vec<BrokerId> = NODES.into_iter().filter(|id| *id != node).collect();
    match fault {
        Fault::Kill => cluster.kill(&[node]).await,
        Fault::KillAll => cluster.kill(&NODES).await,
        Fault::Restart => cluster.restart(node).await,
        Fault::Stop => cluster.stop(node),
        Fault::Freeze => cluster.freeze(node),
        Fault::CutPower => cluster.cut_power(&[node]).await,
        Fault::CutAllPower => cluster.cut_power(&NODES).await,
        Fault::Vanish => {
            world.isolate(node, Link::Cut);
            cluster.cut_power(&[node]).await;
        }
        Fault::FailDisk => cluster.disk(node).fail_after(world.below("changes", 12)),
        Fault::FillDisk => cluster.disk(node).set_full(true),
        Fault::SlowDisk => world.set_sync_time(node, world.pick("sync time", &SYNC_TIMES)),
        Fault::SlowAllDisks => {
            NODES.into_iter().for_each(|id| world.set_sync_time(id, world.pick("sync time", &SYNC_TIMES)))
        }
        Fault::Names(server) => world.set_name_server(server),
        Fault::Isolate(link) => world.isolate(node, link),
        Fault::CutLink => world.set_link(node, world.pick("other", &others), Link::Cut),
        Fault::LongCut => replace_leader(cluster, |cluster, id| cluster.world.isolate(id, Link::Cut)).await,
        Fault::LongFreeze => {
            replace_leader(cluster, Cluster::freeze).await;
            cluster.repair_all_but(None).await;
        }
        // Compaction needs clocks that differ by less than half of `delete.retention.ms`.
        Fault::JumpClock if world.plan.is_compacted => cluster.freeze(node),
        Fault::JumpClock => cluster.jump_clock(node),
        Fault::Operate => match world.plan.operator {
            Operator::ChangesVoters => cluster.change_voter(node),
            Operator::Wipes(id) => cluster.lose_disk(id).await,
            Operator::Restores(id) if world.below("mistake", 4) == 0 => cluster.restore_with_metadata(id).await,
            Operator::Restores(id) => cluster.restore(id).await,
        },
    }
}
