//! `kill -9` while members join groups and commit offsets. No acknowledged commit is lost, and groups continue.
//!
//! `KLAMM_TEST_ROUNDS` sets the number of rounds.

use std::time::Duration;

use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{
    FindCoordinatorRequest, GroupId, JoinGroupRequest, OffsetCommitRequest, OffsetFetchRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::verify::expect_no_problem;
use super::{rounds, wait_until};
use crate::support::broker::Broker;
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{Topic, text};

const ROUNDS: usize = 4;
const KILL_WITHIN_MS: u64 = 400;
const LOADING: i16 = 14;

/// A consumer that commits increasing offsets. Every other one is a member of a group.
struct Consumer {
    group: GroupId,
    is_member: bool,
    /// The last offset sent in a commit, and the last one acknowledged.
    sent: i64,
    acknowledged: i64,
}

impl Consumer {
    fn run(&mut self, address: &str, topic: &Topic) {
        let Some(mut client) = Client::connect_unless_killed(address) else { return };
        let Some((member, generation)) = self.join(&mut client) else { return };
        loop {
            self.sent += 1;
            let partition = OffsetCommitRequestPartition::default().with_committed_offset(self.sent);
            let topic =
                OffsetCommitRequestTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
            let request = OffsetCommitRequest::default()
                .with_group_id(self.group.clone())
                .with_member_id(member.clone())
                .with_generation_id_or_member_epoch(generation)
                .with_topics(vec![topic]);
            let Some(answer) = client.call_unless_killed(&request, 7) else { return };
            assert_eq!(answer.topics[0].partitions[0].error_code, 0);
            self.acknowledged = self.sent;
        }
    }

    /// Returns the member ID and generation. After a kill, the group waits until the session of the old member expires.
    fn join(&self, client: &mut Client) -> Option<(StrBytes, i32)> {
        if !self.is_member {
            return Some((text(""), -1));
        }
        let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
        let request = JoinGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_session_timeout_ms(300)
            .with_rebalance_timeout_ms(300)
            .with_protocol_type(text("consumer"))
            .with_protocols(vec![protocol]);
        let joined = client.call_unless_killed(&request, 3)?;
        assert_eq!(joined.error_code, 0);
        let request = SyncGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(joined.member_id.clone())
            .with_generation_id(joined.generation_id);
        let synced = client.call_unless_killed(&request, 2)?;
        assert_eq!(synced.error_code, 0);
        Some((joined.member_id, joined.generation_id))
    }
}

/// The committed offset of partition 0 of the only topic.
fn committed(client: &mut Client, group: &GroupId) -> i64 {
    let request = OffsetFetchRequest::default().with_group_id(group.clone()).with_topics(None);
    let mut answer = client.call(&request, 5);
    wait_until("the group is loaded", || {
        answer = client.call(&request, 5);
        answer.error_code != LOADING
    });
    assert_eq!(answer.error_code, 0);
    answer.topics.first().map_or(0, |topic| topic.partitions[0].committed_offset)
}

#[test]
fn acknowledged_commits_survive_kills_at_random_moments_and_groups_continue() {
    let mut random = Random::seeded();
    let settings = ["group.initial.rebalance.delay.ms=0", "group.min.session.timeout.ms=100"];
    let mut broker = Broker::start_ours(&settings);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let consumer =
        |i| Consumer { group: GroupId(text(&format!("g{i}"))), is_member: i % 2 == 0, sent: 0, acknowledged: 0 };
    let mut consumers: Vec<Consumer> = (0..6).map(consumer).collect();
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![text("g0")]);
    assert_eq!(client.call(&find, 4).coordinators[0].error_code, 0);
    for round in 0..rounds(ROUNDS) {
        let moment = Duration::from_millis(350) + random.milliseconds(KILL_WITHIN_MS);
        let address = broker.address().to_owned();
        std::thread::scope(|scope| {
            for consumer in &mut consumers {
                scope.spawn(|| consumer.run(&address, &topic));
            }
            std::thread::sleep(moment);
            broker.kill();
        });
        expect_no_problem(&broker.data());
        broker.start_again(&settings);
        let mut client = Client::connect(broker.address());
        for consumer in &mut consumers {
            let committed = committed(&mut client, &consumer.group);
            let expected = consumer.acknowledged..=consumer.sent;
            assert!(expected.contains(&committed), "{:?}: {committed} is not within {expected:?}", consumer.group);
            (consumer.sent, consumer.acknowledged) = (committed, committed);
        }
        let total: i64 = consumers.iter().map(|consumer| consumer.acknowledged).sum();
        println!("round {round}: killed after {moment:?}; {total} commits acknowledged so far");
    }
    assert!(consumers.iter().all(|consumer| consumer.acknowledged > 0), "a consumer never committed");
}
