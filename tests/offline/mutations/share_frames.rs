//! Valid frames of the APIs of share groups. They use a few groups and members, so that requests find the sessions and states of
//! earlier ones.

use kafka_protocol::messages::share_fetch_request::ForgottenTopic;
use kafka_protocol::messages::{GroupId, ShareGroupDescribeRequest};
use klamm::internal::wire::ApiKey;

use crate::mutations::frames::encode;
use crate::support::queues::share_requests::{
    self as requests, ACCEPT, Ack, CLOSING, GAP, REJECT, RELEASE, RENEW, ShareSession, StateKeys,
};
use crate::support::random::Random;
use crate::support::requests::{Topic, text};

const ACKS: &[Ack] = &[(0, 1, &[ACCEPT]), (2, 5, &[RELEASE, REJECT, GAP, ACCEPT]), (6, 6, &[RENEW])];

/// Returns a valid frame of an API of share groups.
pub fn frame_for_share_groups(random: &mut Random, topic: &Topic, api: ApiKey, version: i16) -> Vec<u8> {
    let group = GroupId(text(&format!("share{}", random.below(3))));
    let member = *random.pick(&["a", "b"]);
    let mut session = ShareSession::new(&group, member, topic).at(*random.pick(&[0, 0, 1, 1, 2, CLOSING]));
    let acks = &ACKS[..random.below(ACKS.len() + 1)];
    let keys = StateKeys::new(&group, topic, &[0, 7]);
    match api {
        ApiKey::ShareGroupHeartbeat => {
            let request = requests::join(&group, member, &[topic]).with_rack_id(Some(text("here")));
            encode(&request.with_member_epoch(*random.pick(&[0, 0, 3, -1])), version)
        }
        ApiKey::ShareGroupDescribe => {
            encode(&ShareGroupDescribeRequest::default().with_group_ids(vec![group; 2]), version)
        }
        ApiKey::ShareFetch => {
            let acks = if session.epoch == 0 { &[] } else { acks };
            let forgotten = ForgottenTopic::default().with_topic_id(topic.id).with_partitions(vec![1, 7]);
            let request = session.fetch(acks).with_max_wait_ms(random.below(20));
            let request = request.with_max_records(1 + random.below(9)).with_share_acquire_mode(random.below(2));
            encode(&request.with_forgotten_topics_data(vec![forgotten]), version)
        }
        ApiKey::ShareAcknowledge => {
            encode(&session.acknowledge(acks).with_is_renew_ack(random.one_in(2) && version >= 2), version)
        }
        ApiKey::InitializeShareGroupState => encode(&keys.initialize(random.below(9), 0), version),
        ApiKey::ReadShareGroupState => encode(&keys.read(0), version),
        ApiKey::WriteShareGroupState => encode(&keys.write((9, 0), 0, &[(0, 3, 0, 2), (4, 9, 2, 1)]), version),
        ApiKey::DeleteShareGroupState => encode(&keys.delete(), version),
        ApiKey::ReadShareGroupStateSummary => encode(&keys.summary(), version),
        ApiKey::DescribeShareGroupOffsets => {
            let topics = [topic; 2];
            encode(&requests::describe_offsets(&[&group], random.one_in(2).then_some(&topics[..]), &[0, 7]), version)
        }
        ApiKey::AlterShareGroupOffsets => {
            encode(&requests::alter_offsets(&group, &[topic], &[(0, 0), (7, 5)]), version)
        }
        ApiKey::DeleteShareGroupOffsets => encode(&requests::delete_offsets(&group, &[topic; 2]), version),
        _ => panic!("{api} is no API of share groups"),
    }
}
