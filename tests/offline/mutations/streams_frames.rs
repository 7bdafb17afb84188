//! Valid request frames for the APIs of streams groups.

use kafka_protocol::messages::streams_group_heartbeat_request::{CopartitionGroup, Endpoint, TaskOffset};
use kafka_protocol::messages::{GroupId, StreamsGroupDescribeRequest, StreamsGroupTopologyDescriptionUpdateRequest};
use klamm::internal::wire::ApiKey;

use crate::mutations::frames::encode;
use crate::support::random::Random;
use crate::support::requests::{Topic, text};
use crate::support::streams_member::{beat, internal, join, reading, with_tasks};

pub fn frame_for_streams_groups(random: &mut Random, topic: &Topic, api: ApiKey, version: i16) -> Vec<u8> {
    let group = GroupId(text(&format!("streams{}", random.below(3))));
    let member = *random.pick(&["a", "b"]);
    match api {
        ApiKey::StreamsGroupDescribe => {
            encode(&StreamsGroupDescribeRequest::default().with_group_ids(vec![group; 2]), version)
        }
        ApiKey::StreamsGroupTopologyDescriptionUpdate => {
            encode(&StreamsGroupTopologyDescriptionUpdateRequest::default().with_group_id(group), version)
        }
        _ if random.one_in(2) => {
            let tasks = [("0".into(), vec![0])];
            encode(&with_tasks(beat(&group, member, *random.pick(&[1, 2, 3, -1])), &tasks, &tasks), version)
        }
        _ => {
            // The topic has all roles, so that an undamaged frame creates no other.
            let joined =
                CopartitionGroup::default().with_source_topics(vec![0]).with_repartition_source_topics(vec![0]);
            let subtopology = reading("0", &[&topic.name])
                .with_repartition_sink_topics(vec![topic.name.clone()])
                .with_repartition_source_topics(vec![internal(&topic.name)])
                .with_state_changelog_topics(vec![internal(&topic.name)])
                .with_copartition_groups(vec![joined]);
            let request = join(&group, member, &[subtopology])
                .with_user_endpoint(Some(Endpoint::default().with_host(text("here"))))
                .with_task_offsets(Some(vec![TaskOffset::default().with_subtopology_id(text("0"))]));
            encode(&request, version)
        }
    }
}
