//! Moves the coordinators of transactions and share groups away from a failed link. This is pure.
//!
//! These coordinators exchange requests with the leaders of all partitions, so removing a follower from ISRs does not help them. Both ends of
//! the link leave the ISRs of their coordinators, and a third broker takes over.
//!
//! Invariants:
//! * nothing moves because of a broker that may be dead, or whose listener nobody reaches. That broker loses its partitions instead;
//! * a broker gives a partition away at most every ten seconds, because its successor may have a failed link too.
//!
//! If several links fail, transactions can stall until they are repaired.

use crate::kraft::liveness::OtherEnd;
use crate::kraft::membership::IsrExit;
use crate::metadata::{ClusterImage, PartitionRegistration};
use crate::replication::session::Key;
use crate::types::{BrokerId, LeaderEpoch, PartitionIndex, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;
use tokio::time::Instant;

const TOPICS: [&str; 2] = [TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC];
const MOVE_INTERVAL: Duration = Duration::from_secs(10);

/// The partitions that this broker has recently given up, with the epoch in which it led them.
#[derive(Debug, Default)]
pub(super) struct CoordinatorMoves(HashMap<Key, (LeaderEpoch, Instant)>);

impl CoordinatorMoves {
    /// The ISRs that the broker `local` must leave, so that its coordinators move.
    pub(super) fn exits(
        &mut self,
        image: &ClusterImage,
        local: BrokerId,
        broken: &BTreeMap<BrokerId, OtherEnd>,
        now: Instant,
    ) -> Vec<IsrExit> {
        self.0.retain(|_, (_, since)| now < *since + MOVE_INTERVAL);
        if !broken.iter().any(|(id, end)| is_working_leader(image, *id, *end, local)) {
            return Vec::new();
        }
        // A silent follower is removed first, so that it is not elected.
        let has_successor = |partition: &PartitionRegistration| {
            partition.isr.iter().all(|id| broken.get(id) != Some(&OtherEnd::Silent))
                && partition.isr.iter().any(|id| *id != local && !broken.contains_key(id))
        };
        let mut exits = Vec::new();
        for topic in TOPICS.into_iter().filter_map(|name| image.topic(name)) {
            for (index, partition) in (0..).map(PartitionIndex).zip(&topic.partitions) {
                if partition.leader != Some(local) || !has_successor(partition) {
                    continue;
                }
                let (given_up_in, _) = self.0.entry((topic.id, index)).or_insert((partition.leader_epoch, now));
                // In a later epoch, the partition has just come back.
                if *given_up_in == partition.leader_epoch {
                    exits.push(IsrExit { topic: topic.id, index, partition_epoch: partition.partition_epoch });
                }
            }
        }
        exits
    }
}

/// Whether the broker at the other end of a broken link leads a partition, and works with the rest of the cluster.
fn is_working_leader(image: &ClusterImage, other: BrokerId, end: OtherEnd, local: BrokerId) -> bool {
    let all = || image.topics().flat_map(|topic| &topic.partitions);
    let lacks_local = |one: &PartitionRegistration| one.replicas.contains(&local) && !one.isr.contains(&local);
    let is_shared =
        |one: &PartitionRegistration| one.isr.contains(&other) && one.isr.iter().any(|id| *id != other && *id != local);
    match end {
        // If that broker had failed, the controller would already have removed it from every ISR with other members.
        OtherEnd::Silent => image.is_a_leader(other) && all().any(is_shared),
        // A leader with an unreachable listener gives way. Only a working one removes this broker from an ISR.
        OtherEnd::Unreachable => all().any(|one| one.leader == Some(other) && lacks_local(one)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{Topic, topic_records};
    use crate::types::{ClusterId, TimestampMs, TopicId, TopicName};
    use uuid::Uuid;

    /// Three brokers, with a coordinator's partition and another one. Each ISR begins with its leader.
    fn image(coordinator_isr: &[i32], other_isr: &[i32], epoch: i32) -> ClusterImage {
        let mut image = ClusterImage::new(ClusterId("cluster".into()));
        for (number, name, isr) in [(1, TOPICS[0], coordinator_isr), (2, "orders", other_isr)] {
            let partition = PartitionRegistration {
                replicas: [1, 2, 3].map(BrokerId).into(),
                isr: isr.iter().copied().map(BrokerId).collect(),
                leader_epoch: LeaderEpoch(epoch),
                ..PartitionRegistration::on(BrokerId(isr[0]))
            };
            let topic = Topic {
                name: TopicName::new(name).unwrap(),
                id: TopicId(Uuid::from_u128(100 + number)),
                created_at: TimestampMs(0),
                partitions: vec![partition],
                configs: BTreeMap::new(),
            };
            image.apply(TimestampMs(0), &topic_records(&topic).collect::<Vec<_>>()).unwrap();
        }
        image
    }

    /// Whether broker 1, whose link to broker 2 is broken, gives its coordinator away.
    fn gives_way(moves: &mut CoordinatorMoves, image: &ClusterImage, end: OtherEnd, now: Instant) -> bool {
        !moves.exits(image, BrokerId(1), &[(BrokerId(2), end)].into(), now).is_empty()
    }

    #[test]
    fn a_coordinator_moves_only_for_a_working_leader_and_to_a_third_broker() {
        for (coordinator_isr, other_isr, end, expected) in [
            (&[1, 3][..], &[2, 3][..], OtherEnd::Silent, true),
            (&[1, 3], &[2, 1, 3], OtherEnd::Silent, true),
            (&[1, 2, 3], &[2, 3], OtherEnd::Silent, false),
            (&[1, 3], &[3, 2], OtherEnd::Silent, false),
            (&[1, 3], &[2], OtherEnd::Silent, false),
            (&[1, 2, 3], &[2, 3], OtherEnd::Unreachable, true),
            (&[1, 2, 3], &[2, 1, 3], OtherEnd::Unreachable, false),
            (&[1, 2], &[2, 3], OtherEnd::Unreachable, false),
        ] {
            let image = image(coordinator_isr, other_isr, 0);
            let found = gives_way(&mut CoordinatorMoves::default(), &image, end, Instant::now());
            assert_eq!(found, expected, "{coordinator_isr:?} {other_isr:?} {end:?}");
        }
    }

    #[test]
    fn a_coordinator_that_comes_back_stays_for_ten_seconds() {
        let mut moves = CoordinatorMoves::default();
        let start = Instant::now();
        for (seconds, epoch, expected) in [(0, 0, true), (1, 0, true), (9, 2, false), (10, 2, true)] {
            let now = start + Duration::from_secs(seconds);
            assert_eq!(gives_way(&mut moves, &image(&[1, 3], &[2, 3], epoch), OtherEnd::Unreachable, now), expected);
        }
    }
}
