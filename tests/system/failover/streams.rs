//! A Kafka Streams application with `group.protocol=streams` counts exactly once while its instances and the nodes are killed.

use std::process::Command;

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, FindCoordinatorRequest, GroupId, StreamsGroupDescribeRequest,
};

use crate::external::java::Tools;
use crate::external::worker::Worker;
use crate::failover::ONE_AT_A_TIME;
use crate::failover::cluster::{Cluster, Layout, OUTSIDE, RELEASE, TIMEOUT, ask};
use crate::failover::nodes::Program::{Kafka, Klamm};
use crate::support::cluster::Role;
use crate::support::random::Random;
use crate::support::requests::{text, topic_name};

const APPLICATION: &str = "counter";
/// The stateful tasks of the application.
const STATEFUL_TASKS: usize = 4;

/// Short sessions, and few partitions for share groups.
pub const SETTINGS: &str = "\
group.streams.min.session.timeout.ms=6000
group.streams.session.timeout.ms=6000
group.streams.min.heartbeat.interval.ms=1000
group.streams.heartbeat.interval.ms=1000
share.coordinator.state.topic.num.partitions=1
";

/// The application and its ledger. Call this before the thread enters a simulated host.
pub fn program() -> Command {
    Tools::gather_version(RELEASE).program("StreamsLedger")
}

/// Starts the program in these roles.
pub fn start(program: &Command, cluster: &Cluster, roles: &[&str]) -> Worker {
    let mut command = cluster.network.on(OUTSIDE, program);
    Worker::start(command.arg(cluster.bootstrap_servers()).args(roles).current_dir(cluster.directory.path()))
}

fn coordinator() -> Option<u8> {
    let found = ask(1, &FindCoordinatorRequest::default().with_key(text(APPLICATION)), 3)?;
    u8::try_from(found.node_id.0).ok()
}

/// The ids of the members, once there are four and each stateful task has a standby.
fn stable_members(cluster: &mut Cluster) -> Vec<String> {
    let request = StreamsGroupDescribeRequest::default().with_group_ids(vec![GroupId(text(APPLICATION))]);
    let mut ids = Vec::new();
    cluster.wait_until("two instances share the tasks and standbys", |_| {
        let Some(answer) = coordinator().and_then(|id| ask(id, &request, 1)) else { return false };
        let group = &answer.groups[0];
        let standbys = group.members.iter().flat_map(|member| &member.assignment.standby_tasks);
        ids = group.members.iter().map(|member| member.member_id.to_string()).collect();
        &*group.group_state == "Stable"
            && ids.len() == 4
            && standbys.map(|tasks| tasks.partitions.len()).sum::<usize>() == STATEFUL_TASKS
    });
    ids.sort_unstable();
    ids
}

/// Makes a broker the coordinator of all groups.
fn move_coordinator(cluster: &mut Cluster, replicas: [u8; 3]) {
    let partition = |index| {
        let replicas = replicas.map(|id| BrokerId(id.into())).into();
        ReassignablePartition::default().with_partition_index(index).with_replicas(Some(replicas))
    };
    let topic = ReassignableTopic::default().with_name(topic_name("__consumer_offsets"));
    let topics = vec![topic.with_partitions((0..3).map(partition).collect())];
    let request = AlterPartitionReassignmentsRequest::default().with_topics(topics);
    cluster.wait_until("the move begins", |_| ask(1, &request, 0).is_some_and(|answer| answer.error_code == 0));
    cluster.wait_until("the coordinator has moved", |cluster| {
        cluster.wait_until_in_sync();
        coordinator() == Some(replicas[0])
    });
}

#[test]
fn an_application_counts_exactly_once_despite_kills_and_coordinators_of_both_kinds() {
    let _alone = ONE_AT_A_TIME.lock();
    let program = program();
    let mut layout = Layout { settings: SETTINGS.into(), ..Layout::combined(Klamm) };
    layout.nodes.push((4, Role::Broker, Kafka));
    let mut cluster = Cluster::start(&layout);
    let ledger = start(&program, &cluster, &["ledger", "instance=first"]);
    ledger.expect_progress(50, TIMEOUT);
    let mut second = start(&program, &cluster, &["instance=second"]);
    let mut random = Random::seeded();
    for replicas in [[2, 3, 4], [4, 2, 3], [3, 4, 2]] {
        let members = stable_members(&mut cluster);
        println!("broker {} becomes the coordinator", replicas[0]);
        move_coordinator(&mut cluster, replicas);
        ledger.expect_progress(50, TIMEOUT);
        assert!(stable_members(&mut cluster).iter().any(|id| members.contains(id)), "the group has lost its members");

        let node = *random.pick(&[replicas[0], 2, 3]);
        println!("an instance and node {node} are killed");
        second.kill();
        cluster.node(node).kill_and_restart();
        cluster.wait_until_settled();
        ledger.expect_progress(50, TIMEOUT);
        second = start(&program, &cluster, &["instance=second"]);
        cluster.wait_until("the new instance has joined", |cluster| stable_members(cluster) != members);
    }
    println!("{}", ledger.finish());
    second.finish();
}
