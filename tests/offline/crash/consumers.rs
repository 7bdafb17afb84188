//! `kill -9` while members of a consumer group (KIP-848) join, leave, consume and commit. No partition has two consumers, no committed
//! offset goes back, and the group becomes stable again.
//!
//! `KLAMM_TEST_ROUNDS` sets the number of rounds.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{FindCoordinatorRequest, GroupId, OffsetCommitRequest, OffsetFetchRequest, TopicName};
use parking_lot::Mutex;

use super::verify::expect_no_problem;
use super::{rounds, wait_until};
use crate::support::StopOnDrop;
use crate::support::broker::Broker;
use crate::support::group_member::{GroupMember, HEARTBEAT};
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{Topic, text};

const ROUNDS: usize = 4;
const MEMBERS: usize = 8;
const PARTITIONS: i32 = 12;
const KILL_WITHIN_MS: u64 = 400;
const STABLE_WITHIN: Duration = Duration::from_secs(5);
/// Errors of a commit while the group is loading, or while the member has an old epoch.
const RETRIABLE: [i16; 5] = [14, 15, 16, 22, 113];
/// The epoch of a member that leaves.
const LEAVING: i32 = -1;

/// The expected state of a partition.
#[derive(Default)]
struct Progress {
    member: Option<String>,
    /// The last offset sent in a commit, and the last one acknowledged.
    sent: i64,
    acknowledged: i64,
}

struct Workload {
    group: GroupId,
    topic: TopicName,
    partitions: Mutex<BTreeMap<i32, Progress>>,
}

impl Workload {
    /// Runs a member until the broker is killed or the member leaves. After leaving, `member` is a new one.
    fn run(&self, member: &mut GroupMember, address: &str, leaves: impl Fn() -> bool) {
        let Some(mut client) = Client::connect_unless_killed(address) else { return };
        loop {
            if member.epoch == LEAVING || leaves() {
                member.partitions.clear();
                self.update(member);
                // If the request is lost, the member sends it again in the next round.
                member.epoch = LEAVING;
                let Some(answer) = client.call_unless_killed(&member.leave_request(), HEARTBEAT) else { return };
                if answer.error_code != 0 && RETRIABLE.contains(&answer.error_code) {
                    continue;
                }
                *member = self.member(&format!("{}'", member.id.as_str()));
                return;
            }
            let Some(answer) = client.call_unless_killed(&member.heartbeat(), HEARTBEAT) else { return };
            member.apply(&answer).unwrap_or_else(|code| panic!("{}: error {code}", member.id.as_str()));
            self.update(member);
            for (_, partition) in member.partitions.clone() {
                if self.commit(member, partition, &mut client).is_none() {
                    return;
                }
            }
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    fn member(&self, id: &str) -> GroupMember {
        GroupMember::new(id, &self.group, std::slice::from_ref(&self.topic))
    }

    /// Records the member's current partitions. The coordinator reassigns a partition only after the next heartbeat, which is later.
    fn update(&self, member: &GroupMember) {
        for (partition, progress) in &mut *self.partitions.lock() {
            let is_owner = progress.member.as_deref() == Some(member.id.as_str());
            match member.partitions.iter().any(|(_, read)| read == partition) {
                true if is_owner => {}
                true => {
                    let before = progress.member.replace(member.id.to_string());
                    assert_eq!(before, None, "partition {partition} has two consumers: {}", member.id.as_str());
                }
                false if is_owner => progress.member = None,
                false => {}
            }
        }
    }

    /// Commits the next offset. Returns `None` if the broker was killed.
    fn commit(&self, member: &GroupMember, partition: i32, client: &mut Client) -> Option<()> {
        let offset = {
            let mut partitions = self.partitions.lock();
            let progress = partitions.get_mut(&partition).expect("the topic has this partition");
            progress.sent += 1;
            progress.sent
        };
        let committed =
            OffsetCommitRequestPartition::default().with_partition_index(partition).with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default().with_name(self.topic.clone()).with_partitions(vec![committed]);
        let request = OffsetCommitRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(member.id.clone())
            .with_generation_id_or_member_epoch(member.epoch)
            .with_topics(vec![topic]);
        match client.call_unless_killed(&request, 9)?.topics[0].partitions[0].error_code {
            0 => {
                self.partitions.lock().get_mut(&partition).expect("the topic has this partition").acknowledged = offset;
            }
            code => assert!(RETRIABLE.contains(&code), "commit failed with error {code}"),
        }
        Some(())
    }

    /// Compares the committed offsets with the acknowledged ones.
    fn check_offsets(&self, client: &mut Client) {
        let request = OffsetFetchRequest::default().with_group_id(self.group.clone()).with_topics(None);
        let mut answer = client.call(&request, 5);
        wait_until("the group is loaded", || {
            answer = client.call(&request, 5);
            answer.error_code == 0
        });
        let mut partitions = self.partitions.lock();
        for found in answer.topics.iter().flat_map(|topic| &topic.partitions) {
            let progress = partitions.get_mut(&found.partition_index).expect("the topic has this partition");
            let expected = progress.acknowledged..=progress.sent;
            let (partition, found) = (found.partition_index, found.committed_offset);
            assert!(expected.contains(&found), "partition {partition}: {found} is not within {expected:?}");
            (progress.sent, progress.acknowledged) = (found, found);
        }
    }
}

#[test]
fn consumer_groups_continue_after_kills_at_random_moments() {
    let mut random = Random::seeded();
    let settings = ["group.consumer.assignment.interval.ms=0"];
    let mut broker = Broker::start_ours(&settings);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, PARTITIONS, &[]);
    let partitions = (0..PARTITIONS).map(|partition| (partition, Progress::default())).collect();
    let workload =
        Workload { group: GroupId(text("g")), topic: topic.name.clone(), partitions: Mutex::new(partitions) };
    let mut members: Vec<GroupMember> = (0..MEMBERS).map(|number| workload.member(&format!("m{number}"))).collect();
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![text("g")]);
    assert_eq!(client.call(&find, 4).coordinators[0].error_code, 0);
    for round in 0..rounds(ROUNDS) {
        let moment = Duration::from_millis(100) + random.milliseconds(KILL_WITHIN_MS);
        let address = broker.address().to_owned();
        std::thread::scope(|scope| {
            for (number, member) in members.iter_mut().enumerate() {
                // Some members leave at random moments and are replaced in the next round.
                let leaves_at = Instant::now() + random.milliseconds(KILL_WITHIN_MS);
                let leaves = move || (number + round) % 3 == 0 && leaves_at <= Instant::now();
                let (workload, address) = (&workload, &address);
                scope.spawn(move || workload.run(member, address, leaves));
            }
            std::thread::sleep(moment);
            broker.kill();
        });
        expect_no_problem(&broker.data());
        broker.start_again(&settings);
        workload.check_offsets(&mut Client::connect(broker.address()));
        println!("round {round}: killed after {moment:?}");
    }
    let address = broker.address().to_owned();
    let is_stable = || workload.partitions.lock().values().all(|progress| progress.member.is_some());
    let (begun, is_over) = (Instant::now(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let running = StopOnDrop(&is_over);
        for member in &mut members {
            let (workload, address, is_over) = (&workload, &address, &is_over);
            scope.spawn(move || workload.run(member, address, || is_over.load(Relaxed)));
        }
        wait_until("each partition has a consumer", is_stable);
        drop(running);
    });
    assert!(begun.elapsed() < STABLE_WITHIN, "the group was stable only after {:?}", begun.elapsed());
    let acknowledged: i64 = workload.partitions.lock().values().map(|progress| progress.acknowledged).sum();
    println!("{acknowledged} commits were acknowledged");
    assert!(acknowledged > 0);
}
