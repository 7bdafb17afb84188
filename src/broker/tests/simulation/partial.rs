//! Histories in which one part is slow or missing, and everything continues that does not need it (promise 9).
//!
//! The applications commit transactions all the time. The check of progress writes plain records with `acks=all` to another topic.
//!
//! | part | a partition with a leader and enough healthy replicas takes a record within | besides |
//! |---|---|---|
//! | one disk | [`UNDISTURBED`], and [`FAILOVER`] while leaders move | the node leaves all ISRs within 30 s, and stays away |
//! | all disks | [`UNDISTURBED`] | no leader changes |
//! | the name server, and then a node | [`FAILOVER`] | with slow lookups, the node returns |

use super::applications::Applications;
use super::clients::{produce, until_success};
use super::cluster::Cluster;
use super::network::NameServer;
use super::plan::{Flush, Plan};
use super::slow_disks::{HANGS, SYNC_TIMES};
use super::world::{NODES, TIMEOUT, World};
use crate::types::{BrokerId, LeaderEpoch};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const UNDISTURBED: Duration = Duration::from_millis(700);
const FAILOVER: Duration = Duration::from_secs(4);
/// No node gives way sooner.
const BEFORE_ANY_MOVE: Duration = Duration::from_secs(4);
const GIVES_WAY_WITHIN: Duration = Duration::from_secs(30);

pub(super) async fn run(plan: Plan) -> Vec<String> {
    let mut cluster = Cluster::start(Plan { flush: Flush::Never, ..plan }).await;
    let world = cluster.world.clone();
    world.active().unwrap().0.create_topics(Applications::topics(&world).into()).await;
    let applications = Applications::start(&world);
    cluster.recover().await;
    sleep(TIMEOUT + world.pause("before the fault", TIMEOUT)).await;
    let node = world.pick("node", &NODES);
    match plan.seed % 3 {
        0 => slow_one_disk(&world, node).await,
        1 => slow_all_disks(&world).await,
        _ => lose_names(&mut cluster, node).await,
    }
    // The node that has given way would stay away for a minute.
    cluster.restart(node).await;
    applications.finish(&mut cluster).await;
    cluster.finish().await
}

async fn slow_one_disk(world: &Arc<World>, node: BrokerId) {
    let began = Instant::now();
    world.set_sync_time(node, world.pick("sync time", &SYNC_TIMES));
    expect_progress(world, UNDISTURBED, BEFORE_ANY_MOVE).await;
    while is_in_an_isr(world, node) {
        assert!(began.elapsed() < GIVES_WAY_WITHIN, "node {node} does not give way");
        expect_progress(world, FAILOVER, TIMEOUT).await;
    }
    expect_progress(world, FAILOVER, TIMEOUT).await;
    for _ in 0..4 {
        assert!(!is_in_an_isr(world, node), "node {node} has returned with its slow disk");
        expect_progress(world, UNDISTURBED, TIMEOUT).await;
    }
}

async fn slow_all_disks(world: &Arc<World>) {
    let before = leader_epochs(world);
    let (time, seconds) = world.pick("pause", &[(HANGS, 6), (HANGS, 9), (TIMEOUT, 14)]);
    NODES.into_iter().for_each(|id| world.set_sync_time(id, time));
    expect_progress(world, UNDISTURBED, Duration::from_secs(seconds)).await;
    NODES.into_iter().for_each(|id| world.set_sync_time(id, Duration::ZERO));
    expect_progress(world, UNDISTURBED, TIMEOUT * 3).await;
    assert_eq!(leader_epochs(world), before, "a leader has given way to a node that was no better off");
}

async fn lose_names(cluster: &mut Cluster, node: BrokerId) {
    let world = cluster.world.clone();
    let server = world.pick("name server", &[NameServer::Slow, NameServer::Missing]);
    world.set_name_server(server);
    expect_progress(&world, UNDISTURBED, TIMEOUT).await;
    cluster.kill(&[node]).await;
    expect_progress(&world, FAILOVER, FAILOVER).await;
    if server == NameServer::Slow {
        cluster.restart(node).await;
        cluster.wait_until("the node returns", async || cluster.is_whole()).await;
    }
}

/// Writes one record after the other for this long.
async fn expect_progress(world: &Arc<World>, bound: Duration, duration: Duration) {
    let began = Instant::now();
    while began.elapsed() < duration {
        let written = timeout(bound, until_success(world.clone(), produce)).await;
        assert!(written.is_ok(), "no progress: no record was acknowledged within {bound:?}");
        sleep(world.pause("progress", TIMEOUT / 2)).await;
    }
    world.expect_no_violation();
}

fn is_in_an_isr(world: &World, node: BrokerId) -> bool {
    let Some((_, quorum)) = world.active() else { return true };
    quorum.image().topics().flat_map(|topic| &topic.partitions).any(|partition| partition.isr.contains(&node))
}

fn leader_epochs(world: &World) -> Vec<LeaderEpoch> {
    let image = world.active().expect("a controller is active").1.image();
    image.topics().flat_map(|topic| &topic.partitions).map(|partition| partition.leader_epoch).collect()
}
