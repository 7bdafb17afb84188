//! Histories in which a partition is left on one machine, and that machine loses power at that very moment (promise 1).
//!
//! No node syncs in the background, and the ledger excuses no loss. Each move must also end.

use super::clients::{self, produce, until_success};
use super::cluster::Cluster;
use super::node::Node;
use super::plan::{Flush, Plan};
use super::process::TOPIC;
use super::world::{NODES, TIMEOUT, World};
use crate::client::topic_name;
use crate::metadata::PartitionRegistration;
use crate::types::BrokerId;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{self, AlterPartitionReassignmentsRequest};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

struct Case {
    /// The boot id of each node.
    machines: [&'static str; 3],
    /// The first one leads.
    replicas: &'static [i32],
    steps: &'static [Step],
}

enum Step {
    Move(&'static [i32]),
    Cancel,
    /// Kills a node, and waits until it has left the ISR.
    Kill(i32),
    /// Waits until a replica is in the ISR, and has helped to acknowledge a record.
    RelyOn(i32),
}

const ONE: [&str; 3] = ["a", "a", "a"];
const TWO: [&str; 3] = ["a", "a", "b"];
const THREE: [&str; 3] = ["a", "b", "c"];

const CASES: &[Case] = &[
    // Only the leader had the records on disk.
    Case { machines: ONE, replicas: &[1, 2, 3], steps: &[Step::Move(&[2, 3])] },
    Case { machines: ONE, replicas: &[1], steps: &[Step::Move(&[2])] },
    Case { machines: THREE, replicas: &[1], steps: &[Step::Move(&[2])] },
    // No replica had them on disk.
    Case { machines: THREE, replicas: &[1, 2], steps: &[Step::Move(&[1])] },
    Case { machines: TWO, replicas: &[3, 1, 2], steps: &[Step::Move(&[1, 2])] },
    Case {
        machines: THREE,
        replicas: &[1],
        steps: &[Step::Kill(3), Step::Move(&[2, 3]), Step::RelyOn(2), Step::Cancel],
    },
    // A replica that stays is down.
    Case { machines: THREE, replicas: &[1, 2], steps: &[Step::Kill(2), Step::Move(&[3, 2])] },
    Case { machines: ONE, replicas: &[1, 2], steps: &[Step::Kill(2), Step::Move(&[3, 2])] },
    // Without a move, a replica outside the ISR still has the records.
    Case { machines: TWO, replicas: &[1, 2, 3], steps: &[Step::Kill(3)] },
    Case { machines: TWO, replicas: &[3, 1, 2], steps: &[Step::Kill(3)] },
    Case { machines: ONE, replicas: &[1, 2, 3], steps: &[Step::Kill(1)] },
];

/// So many consecutive seeds have each case once.
pub(super) const CASE_COUNT: u64 = CASES.len() as u64;

impl Case {
    fn of(plan: &Plan) -> &'static Case {
        &CASES[(plan.seed % CASE_COUNT) as usize]
    }

    fn machine(&self, id: BrokerId) -> &'static str {
        self.machines[id.0 as usize - 1]
    }
}

pub(super) async fn run(plan: Plan) {
    let case = Case::of(&plan);
    let new_node = |world: Arc<World>, id| Node::on_machine(world.clone(), id, Case::of(&world.plan).machine(id));
    let mut cluster = Cluster::found(Plan { flush: Flush::Never, ..plan }, new_node).await;
    let world = cluster.world.clone();
    cluster.create_topic(&world.active().unwrap().0, case.replicas.to_vec()).await;
    cluster.write().await;
    // In the other histories, the partition is idle.
    let clients = (world.below("load", 2) == 0).then(|| tokio::spawn(clients::run(world.clone())));
    sleep(world.pause("before the steps", TIMEOUT)).await;
    cluster.write().await;
    for step in case.steps {
        take_step(&mut cluster, step).await;
    }
    let has_settled = |partition: &PartitionRegistration| {
        partition.leader.is_some() && partition.placement.adding.is_empty() && partition.placement.removing.is_empty()
    };
    let leader = cluster.wait_for_partition("no move is left", has_settled).await.leader.unwrap();
    let failed: Vec<BrokerId> = NODES.into_iter().filter(|id| case.machine(*id) == case.machine(leader)).collect();
    cluster.cut_power_without_excuse(&failed).await;
    cluster.repair_all_but(None).await;
    cluster.write().await;
    clients.inspect(|clients| clients.abort());
}

async fn take_step(cluster: &mut Cluster, step: &Step) {
    match *step {
        Step::Move(target) => cluster.reassign(Some(target)).await,
        Step::Cancel => cluster.reassign(None).await,
        Step::Kill(id) => {
            cluster.kill(&[BrokerId(id)]).await;
            cluster.wait_for_partition("it leaves the ISR", |partition| !partition.isr.contains(&BrokerId(id))).await;
        }
        Step::RelyOn(id) => {
            cluster.wait_for_partition("it joins the ISR", |partition| partition.isr.contains(&BrokerId(id))).await;
            sleep(TIMEOUT / 2).await;
            cluster.write().await;
        }
    }
}

impl Cluster {
    /// Waits until a leader has acknowledged a record. The ledger checks that it has the earlier ones.
    pub(super) async fn write(&self) {
        let written = tokio::spawn(until_success(self.world.clone(), produce));
        self.wait_until("a record is acknowledged", async || written.is_finished()).await;
    }

    /// Begins to move the partition, or cancels that.
    pub(super) async fn reassign(&self, target: Option<&[i32]>) {
        self.wait_until("a controller is active", async || self.world.active().is_some()).await;
        self.world.record(format_args!("the operator reassigns the partition to {target:?}"));
        let target = target.map(|target| target.iter().copied().map(messages::BrokerId).collect());
        let partitions = vec![ReassignablePartition::default().with_replicas(target)];
        let topic = ReassignableTopic::default().with_name(topic_name(TOPIC)).with_partitions(partitions);
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
        let controller = self.world.active().unwrap().0.serving().unwrap().controller.clone();
        let response = controller.alter_partition_reassignments(request).await;
        assert_eq!((response.error_code, response.responses[0].partitions[0].error_code), (0, 0));
    }

    /// Returns the partition within a millisecond after the active controller has committed such a state.
    pub(super) async fn wait_for_partition(
        &self,
        what: &str,
        holds: impl Fn(&PartitionRegistration) -> bool,
    ) -> PartitionRegistration {
        let deadline = Instant::now() + TIMEOUT * 20;
        let current = || Some(self.world.active()?.1.image().topic(TOPIC)?.partitions[0].clone());
        loop {
            if let Some(partition) = current().filter(&holds) {
                return partition;
            }
            assert!(Instant::now() < deadline, "timed out until {what}: {:?}", current());
            sleep(Duration::from_millis(1)).await;
        }
    }
}
