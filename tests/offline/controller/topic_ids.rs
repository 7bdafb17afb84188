//! State belongs to the id of a topic, and clients cannot choose it.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{DeleteTopicsRequest, GroupId, OffsetFetchRequest};

use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::nodes::{create_on, quick_cluster};
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, create_request, new_group, new_name};
use crate::support::wait_until;

/// The offsets of a group for the first partition of a topic, or for all topics.
fn offsets(broker: &Broker, group: &GroupId, topic: Option<&Topic>) -> Vec<i64> {
    let asked = |topic: &Topic| {
        vec![OffsetFetchRequestTopic::default().with_name(topic.name.clone()).with_partition_indexes(vec![0])]
    };
    let request = OffsetFetchRequest::default().with_group_id(group.clone()).with_topics(topic.map(asked));
    let mut response = None;
    wait_until("the group is loaded", || response.insert(broker.client().call(&request, 7)).error_code == 0);
    response.unwrap().topics.iter().map(|topic| topic.partitions[0].committed_offset).collect()
}

#[test]
fn offsets_do_not_pass_to_a_topic_that_was_replaced_while_their_coordinator_was_down() {
    let cluster = quick_cluster().on_brokers(["offsets.topic.num.partitions=1", "offsets.topic.replication.factor=1"]);
    let [_controller, mut coordinator] = cluster.start([CONTROLLER, 1]);
    let mut client = coordinator.client();
    let groups = [new_group(&mut client), new_group(&mut client)];
    let [replaced, kept] = [(); 2].map(|()| Topic::create(&mut client, 1, &[]));
    // With a retention time, an offset has another format.
    for (group, retention_ms) in groups.iter().zip([-1, 3_600_000]) {
        for (topic, offset) in [(&replaced, 5), (&kept, 7)] {
            let request = commit_request(group, topic, offset).with_retention_time_ms(retention_ms);
            assert_eq!(client.call(&request, 4).topics[0].partitions[0].error_code, 0);
        }
    }
    let other = cluster.node(2).start();
    coordinator.kill();
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![replaced.name.clone()]).with_timeout_ms(5000);
    assert_eq!(other.client().call(&delete, 5).responses[0].error_code, 0);
    let successor = create_on(&mut other.client(), replaced.name, &[2]);
    coordinator.restart();
    for group in &groups {
        assert_eq!(offsets(&coordinator, group, Some(&successor)), [-1]);
        assert_eq!(offsets(&coordinator, group, None), [7]);
    }
}

#[test]
fn a_client_cannot_create_a_topic_with_the_settings_of_a_mirror() {
    let settings = [
        ("mirror.name", "none"),
        ("mirror.state", "promoted"),
        ("mirror.first.epoch", "1000"),
        ("mirror.keep.id", "true"),
        ("mirror.source.id", "BQUFBQUFBQUFBQUFBQUFBQ"),
    ];
    let [controller, broker] = quick_cluster().start([CONTROLLER, 1]);
    let single = Broker::start_ours(&[]);
    for (node, client_id) in [(&single, "broker-1"), (&broker, "broker-1"), (&controller, "admin")] {
        let request = create_request(&new_name(), 1, &settings);
        let refused = Client::connect_as(node.address(), client_id).call(&request, 7).topics.remove(0);
        assert_eq!(refused.error_code, ResponseError::InvalidConfig.code());
        assert!(refused.error_message.unwrap().starts_with("Only a mirror"));
    }
}
