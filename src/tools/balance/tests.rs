use super::*;
use kafka_protocol::messages::describe_quorum_response::{PartitionData, ReplicaState};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use std::collections::BTreeSet;

const MB: u64 = 1 << 20;

/// Brokers from 1 on, and partitions of these megabytes on the same replicas.
fn cluster(brokers: i32, replicas: &[i32], megabytes: &[u64]) -> Overview {
    let brokers = (1..=brokers).map(|id| (id, BrokerState { rack: None, free_bytes: Some(u64::MAX / 2) })).collect();
    let partitions = (0..).zip(megabytes).map(|(index, size)| (("t".into(), index), partition(replicas, size * MB)));
    Overview { brokers, partitions: partitions.collect(), ..Overview::default() }
}

fn partition(replicas: &[i32], bytes: u64) -> PartitionState {
    let isr = replicas.to_vec();
    let sizes = replicas.iter().map(|id| (*id, bytes)).collect();
    PartitionState { leader: replicas[0], replicas: replicas.to_vec(), isr, min_isr: 2, sizes, bytes_per_second: 0 }
}

/// Carries out a plan, and returns how much it has copied.
fn rebalance(overview: &mut Overview, goals: &Goals) -> u64 {
    let moves = plan(overview, goals).unwrap();
    for one in &moves {
        assert_eq!(BTreeSet::from_iter(&one.to).len(), one.to.len(), "{one:?}");
        let state = overview.partitions.get_mut(&one.partition).unwrap();
        *state = PartitionState { bytes_per_second: state.bytes_per_second, ..partition(&one.to, state.bytes()) };
    }
    moves.iter().map(|one| one.bytes).sum()
}

fn spread(overview: &Overview, measure: fn(&NodeSummary) -> u64) -> f64 {
    let values: Vec<u64> = overview.nodes().iter().map(measure).collect();
    *values.iter().max().unwrap() as f64 / *values.iter().min().unwrap() as f64 - 1.0
}

proptest! {
    #![proptest_config(Config { cases: 64, rng_seed: RngSeed::Fixed(1 + crate::types::Random::slice_start(1)), ..Config::default() })]

    #[test]
    fn new_brokers_are_filled_evenly_and_a_second_plan_is_empty(
        brokers in 4..8, replicas in 2..4_usize, sizes in prop::collection::vec(0..1000_u64, 200..300),
    ) {
        let mut overview = cluster(brokers, &[1, 2, 3][..replicas], &sizes);
        rebalance(&mut overview, &Goals::default());
        prop_assert!(spread(&overview, |node| node.data_bytes.unwrap()) < 0.1);
        prop_assert!(spread(&overview, |node| node.leaders as u64) < 0.1);
        prop_assert_eq!(plan(&overview, &Goals::default()), Ok(Vec::new()));
    }
}

#[test]
fn replicas_spread_over_racks_even_if_one_rack_is_smaller() {
    let mut overview = cluster(4, &[1, 2], &[10; 30]);
    overview.brokers.iter_mut().for_each(|(id, broker)| broker.rack = Some(if *id == 4 { "b" } else { "a" }.into()));
    rebalance(&mut overview, &Goals::default());
    assert_eq!(overview.nodes().iter().map(|node| node.replicas).collect::<Vec<_>>(), [10, 10, 10, 30]);
}

#[test]
fn busy_partitions_move_apart_although_the_disks_are_even() {
    let mut overview = cluster(2, &[1], &[10; 40]);
    overview.partitions.values_mut().skip(20).for_each(|state| *state = partition(&[2], 10 * MB));
    overview.partitions.values_mut().take(4).for_each(|state| state.bytes_per_second = MB);
    rebalance(&mut overview, &Goals::default());
    assert_eq!(overview.partitions.values().take(4).filter(|state| state.leader == 2).count(), 2);
    assert_eq!(spread(&overview, |node| node.data_bytes.unwrap()), 0.0);
}

#[test]
fn a_broker_is_drained_within_the_limits_even_if_it_is_down() {
    let mut overview = cluster(3, &[1, 2], &[10; 6]);
    overview.brokers.remove(&1);
    assert_eq!(plan(&overview, &Goals::default()).unwrap_err(), "broker 1 is down; start it, or drain it");
    let goals = Goals { drained: [1].into(), bytes_max: Some(45 * MB), ..Goals::default() };
    assert!(plan(&overview, &Goals { replicas_min: 3, ..goals.clone() }).is_err());
    let mut nearly_full = overview.clone();
    nearly_full.brokers.get_mut(&3).unwrap().free_bytes = Some(20 * MB);
    assert!(plan(&nearly_full, &goals).is_err());
    assert_eq!([(); 3].map(|()| rebalance(&mut overview, &goals) / MB), [40, 20, 0]);
    assert_eq!(overview.nodes().iter().map(|node| (node.id, node.leaders)).collect::<Vec<_>>(), [(2, 3), (3, 3)]);
}

#[test]
fn one_topic_gets_more_replicas_on_other_racks_and_loses_its_least_useful_ones() {
    let mut overview = cluster(4, &[1], &[10; 4]);
    overview.partitions.insert(("other".into(), 0), partition(&[1], MB));
    overview.brokers.iter_mut().for_each(|(id, broker)| broker.rack = Some(if *id < 3 { "a" } else { "b" }.into()));
    let targets = |overview: &Overview, count| {
        Vec::from_iter(plan_replicas(overview, "t", count).unwrap().into_iter().map(|one| one.to))
    };
    assert_eq!(targets(&overview, 2), [[1, 3], [1, 4], [1, 3], [1, 4]]);
    assert!(targets(&overview, 1).is_empty());
    assert!(plan_replicas(&overview, "t", 5).unwrap_err().starts_with("too few brokers"));

    overview.partitions.retain(|(_, index), _| *index == 0);
    let state = PartitionState { leader: 2, ..partition(&[1, 2, 3], MB) };
    overview.partitions.insert(("t".into(), 0), state);
    assert_eq!(targets(&overview, 2), [[2, 3]], "the leader stays, and so does the other rack");
    assert_eq!(targets(&overview, 1), [[2]]);
    overview.brokers.remove(&3);
    assert_eq!(targets(&overview, 2), [[1, 2]]);
    assert!(plan_replicas(&overview, "t", 4).unwrap_err().starts_with("broker 3 is down"));
}

#[test]
fn a_node_may_restart_unless_the_quorum_or_a_partition_needs_it() {
    let mut overview = cluster(3, &[1, 2, 3], &[10]);
    assert_eq!(overview.restart_obstacles(1), ["no controller is active"]);
    let voter = |id: i32| ReplicaState::default().with_replica_id(id.into()).with_last_caught_up_timestamp(10_000);
    overview.quorum = Some(PartitionData::default().with_current_voters([1, 2, 3].map(voter).into()));
    assert_eq!(overview.restart_obstacles(1), [""; 0]);
    // The controllers have not noticed yet that node 3 is down.
    overview.brokers.get_mut(&3).unwrap().free_bytes = None;
    let expected = [
        "only 1 of 3 controllers would be left, which is not a majority",
        "t-0 needs 2 of 3 replicas in sync, and would have 1",
    ];
    assert_eq!(overview.restart_obstacles(1), expected);
    assert_eq!(overview.restart_obstacles(3), [""; 0]);
}
