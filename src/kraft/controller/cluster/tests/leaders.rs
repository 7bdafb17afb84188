//! Elections of leaders, and their conditions.

use super::*;
use messages::elect_leaders_request::TopicPartitions;

pub(super) fn request(election: i8, topic: &str) -> ElectLeadersRequest {
    let wanted = TopicPartitions::default().with_topic(messages::TopicName(text(topic))).with_partitions(vec![0]);
    ElectLeadersRequest::default().with_election_type(election).with_topic_partitions(Some(vec![wanted]))
}

fn elect(cluster: &mut Cluster, election: i8, topic: &str) -> i16 {
    let decision = elections::decide(&cluster.image, &cluster.settings, &request(election, topic), &[]);
    cluster.apply(decision.unwrap())[0].partition_result[0].error_code
}

#[test]
fn a_preferred_election_needs_the_first_replica_in_the_isr() {
    let mut cluster = Cluster::new(2);
    cluster.create("a", &[&[1, 2]]);
    assert_eq!(elect(&mut cluster, 0, "a"), 84);
    cluster.fence(1);
    assert_eq!(elect(&mut cluster, 0, "a"), 80);
    cluster.beat(1, |request| request);
    assert_eq!(elect(&mut cluster, 0, "a"), 80);
    assert_eq!(cluster.alter_isr("a", &[2, 1]), 0);
    assert_eq!(elect(&mut cluster, 0, "a"), 0);
    assert_eq!(cluster.state("a").0, 1);
    assert_eq!(elect(&mut cluster, 0, "b"), 3);
}

#[test]
fn an_election_of_all_partitions_names_only_those_that_need_one() {
    let mut cluster = Cluster::new(2);
    cluster.create("a", &[&[1, 2], &[2, 1]]);
    cluster.fence(1);
    let request = ElectLeadersRequest::default().with_topic_partitions(None);
    let (_, results) = elections::decide(&cluster.image, &cluster.settings, &request, &[]).unwrap();
    let partitions = &results[0].partition_result;
    assert_eq!(partitions.iter().map(|result| (result.partition_id, result.error_code)).collect::<Vec<_>>(), [(0, 80)]);
}

#[test]
fn an_unclean_election_takes_any_replica_and_marks_the_partition_until_its_leader_confirms() {
    let mut cluster = Cluster::new(2);
    cluster.create("a", &[&[1, 2]]);
    cluster.fence(2);
    assert_eq!(elect(&mut cluster, 1, "a"), 84, "it has a leader");
    cluster.fence(1);
    assert_eq!(elect(&mut cluster, 1, "a"), 83);
    cluster.beat(2, |request| request);
    assert_eq!(elect(&mut cluster, 1, "a"), 0);
    assert_eq!(cluster.state("a"), (2, vec![2], vec![]));
    assert!(cluster.partition("a").placement.is_recovering);
    assert_eq!(cluster.alter_isr("a", &[2]), 0);
    assert!(!cluster.partition("a").placement.is_recovering);
}

#[test]
fn topics_that_allow_it_lose_records_rather_than_their_leader() {
    let mut cluster = Cluster::new(2);
    for topic in ["safe", "unclean"] {
        cluster.create(topic, &[&[1, 2]]);
    }
    cluster.fence(2);
    cluster.fence(1);
    cluster.beat(2, |request| request);
    cluster.allow_unclean_elections("unclean");
    let elected = elections::decide_unclean(&cluster.image, &cluster.settings);
    assert_eq!(cluster.apply(elected), 1);
    assert_eq!((cluster.state("safe").0, cluster.state("unclean").0), (-1, 2));
    let again = elections::decide_unclean(&cluster.image, &cluster.settings);
    assert_eq!(again, (vec![], 0));

    cluster.settings.unclean_leader_election = true;
    cluster.beat(1, |request| request);
    cluster.fence(2);
    assert_eq!((cluster.state("safe").0, cluster.state("unclean").0), (1, 1));
}

#[test]
fn kip_966_replicas_that_leave_a_small_isr_can_lead_again() {
    let mut cluster = Cluster::with_elr(3, 1);
    cluster.configure(resource_type::BROKER, "", "min.insync.replicas", "3");
    cluster.create("a", &[&[1, 2, 3]]);
    cluster.configure(resource_type::TOPIC, "a", "min.insync.replicas", "2");
    cluster.fence(1);
    assert_eq!(cluster.state("a"), (2, vec![2, 3], vec![]), "the topic's own setting counts");
    cluster.fence(2);
    assert_eq!(cluster.state("a"), (3, vec![3], vec![2]));
    cluster.fence(3);
    assert_eq!(cluster.state("a"), (-1, vec![], vec![2, 3]));
    assert_eq!(cluster.partition("a").placement.last_eligible, ids(&[3]));
    cluster.beat(1, |request| request);
    assert_eq!(cluster.state("a").0, -1);
    cluster.beat(2, |request| request);
    assert_eq!(cluster.state("a"), (2, vec![2], vec![3]));
    assert!(
        !cluster.partition("a").placement.is_recovering && cluster.partition("a").placement.last_eligible.is_empty()
    );
    cluster.beat(3, |request| request);
    assert_eq!(cluster.alter_isr("a", &[2, 3]), 0);
    assert_eq!(cluster.state("a"), (2, vec![2, 3], vec![]), "enough replicas are in sync");
}

#[test]
fn kip_966_the_last_known_leader_returns_if_no_other_replica_can_lead() {
    let mut cluster = Cluster::with_elr(2, 1);
    cluster.create("a", &[&[1]]);
    cluster.register(1, 2, -1);
    assert_eq!(cluster.state("a"), (-1, vec![], vec![]));
    assert_eq!(cluster.partition("a").placement.last_eligible, ids(&[1]));
    cluster.beat(1, |request| request);
    assert_eq!(cluster.state("a"), (1, vec![1], vec![]));
    assert!(cluster.partition("a").placement.is_recovering, "the crash may have lost records");
}

#[test]
fn leaderships_return_to_preferred_replicas_a_thousand_at_a_time() {
    let mut cluster = Cluster::new(2);
    let assignments: Vec<&[i32]> = vec![&[1, 2]; 1001];
    let topic = cluster.create("a", &assignments);
    cluster.fence(1);
    let balanced = elections::decide_balance(&cluster.image, &cluster.settings);
    assert_eq!(balanced, (vec![], 0), "the preferred leader is not in sync");
    cluster.beat(1, |request| request);
    let isr = |index| {
        use crate::metadata::records::PartitionChangeRecord;
        let isr = Some(ids(&[2, 1]));
        PartitionChangeRecord { isr, ..PartitionChangeRecord::new(topic, PartitionIndex(index)) }.into()
    };
    cluster.apply(((0..1001).map(isr).collect(), ()));
    for expected in [1000, 1, 0] {
        let decision = elections::decide_balance(&cluster.image, &cluster.settings);
        assert_eq!(cluster.apply(decision), expected);
    }
    assert!(cluster.image.topic("a").unwrap().partitions.iter().all(|led| led.leader == Some(BrokerId(1))));
}

#[test]
fn a_smaller_min_insync_replicas_ends_the_eligibility_of_replicas_that_may_now_fall_behind() {
    let mut cluster = Cluster::with_elr(2, 2);
    cluster.create("a", &[&[1, 2]]);
    cluster.fence(2);
    assert_eq!(cluster.state("a"), (1, vec![1], vec![2]));
    let (resource_type, resource_name, name) = (resource_type::TOPIC, "a".into(), MIN_INSYNC_REPLICAS.into());
    let records = vec![ConfigRecord { resource_type, resource_name, name, value: Some("1".into()) }.into()];
    let state = ClusterState::new(cluster.settings.clone(), BrokerId(0));
    let followed = state.update_eligible_replicas(&cluster.image, TimestampMs(0), &records);
    cluster.apply(([records, followed].concat(), ()));
    assert_eq!(cluster.state("a"), (1, vec![1], vec![]));
}
