//! Responses of a broker that does not lead, or whose settings refuse a request.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{
    BrokerId, ConsumerGroupHeartbeatRequest, DeleteTopicsRequest, GroupId, JoinGroupRequest, ListOffsetsRequest,
    MetadataRequest, WriteTxnMarkersRequest,
};

use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster};
use crate::support::queues::share_requests::ShareSession;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, create_request_on, metadata_request, new_group, new_name, produce_at, subscription, text, topic_name,
    wait_until_led,
};
use crate::support::wait_until;

const NOT_LEADER: i16 = ResponseError::NotLeaderOrFollower.code();

#[test]
fn brokers_without_the_leader_respond_like_apache_kafka() {
    let cluster = Cluster::separate().on_all(["offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1"]);
    let [_controller, one, two, mut three] = cluster.start([CONTROLLER, 1, 2, 3]);
    let mut clients = [&one, &two, &three].map(|broker| Client::connect(broker.address()));
    let name = new_name();
    assert_eq!(clients[0].call(&create_request_on(&name, &[&[1, 3]], &[]), 7).topics[0].error_code, 0);
    let topic = Topic { id: wait_until_led(&mut clients[0], &name).topic_id, name };
    produce_at(&mut clients[0], &topic, 0, Batch::of(&["a", "b"]).build(), 0);

    let latest = ListOffsetsTopic::default().with_name(topic.name.clone());
    let latest = ListOffsetsRequest::default()
        .with_topics(vec![latest.with_partitions(vec![ListOffsetsPartition::default().with_timestamp(-1)])]);
    for (replica, expected) in [(-1, (NOT_LEADER, -1)), (-2, (0, 2))] {
        let found = clients[2]
            .call(&latest.clone().with_replica_id(BrokerId(replica)), 7)
            .topics
            .remove(0)
            .partitions
            .remove(0);
        assert_eq!((found.error_code, found.offset), expected, "replica id {replica}");
    }

    wait_until("broker 2 knows the topic", || {
        clients[1].call(&metadata_request(&[&topic.name]).with_allow_auto_topic_creation(false), 12).topics[0]
            .error_code
            == 0
    });
    let fetched = clients[1].call(&ShareSession::new(&GroupId(text("g")), "a", &topic).fetch(&[]), 2);
    let partition = &fetched.responses[0].partitions[0];
    assert_eq!((partition.error_code, partition.current_leader.leader_id), (NOT_LEADER, 1));
    assert_eq!(fetched.node_endpoints[0].node_id.0, 1);

    let offsets = topic_name("__consumer_offsets");
    let find = kafka_protocol::messages::FindCoordinatorRequest::default().with_key(text("g"));
    wait_until("the group has a coordinator", || clients[0].call(&find, 3).error_code == 0);
    let other = clients[0].call(&find, 3).node_id.0 as usize % 3;
    let marked = WritableTxnMarkerTopic::default().with_name(offsets).with_partition_indexes(vec![0]);
    let marker =
        WriteTxnMarkersRequest::default().with_markers(vec![WritableTxnMarker::default().with_topics(vec![marked])]);
    assert_eq!(clients[other].call(&marker, 1).markers[0].topics[0].partitions[0].error_code, NOT_LEADER);

    assert!(three.stop().0.success());
    let mut replicas = |version| {
        let all =
            clients[0].call(&MetadataRequest::default().with_topics((version == 0).then(Vec::new)), version).topics;
        let partition =
            all.into_iter().find(|one| one.name.as_ref() == Some(&topic.name)).unwrap().partitions.remove(0);
        (partition.error_code, partition.replica_nodes.len())
    };
    wait_until("version 0 omits the replica", || replicas(0) == (ResponseError::ReplicaNotAvailable.code(), 1));
    assert_eq!(replicas(1), (0, 2));
}

#[test]
fn settings_refuse_deletions_classic_members_and_share_sessions() {
    let settings = [
        "delete.topic.enable=false",
        "group.consumer.migration.policy=disabled",
        "group.share.max.share.sessions=1",
        "group.share.max.size=1",
    ];
    let broker = Broker::start_ours(&settings);
    let mut client = broker.client();
    let (topic, group) = (Topic::create(&mut client, 1, &[]), new_group(&mut client));
    for (version, error) in [(2, ResponseError::InvalidRequest), (3, ResponseError::TopicDeletionDisabled)] {
        let deleted = client.call(&DeleteTopicsRequest::default().with_topic_names(vec![topic.name.clone()]), version);
        assert_eq!(deleted.responses[0].error_code, error.code());
    }

    let joining = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_member_id(text("a"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![topic.name.clone()]))
        .with_topic_partitions(Some(vec![]));
    assert_eq!(client.call(&joining, 1).error_code, 0);
    let protocol =
        JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(subscription(&topic.name));
    let classic = JoinGroupRequest::default()
        .with_group_id(group)
        .with_session_timeout_ms(10_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    assert_eq!(client.call(&classic, 3).error_code, ResponseError::InconsistentGroupProtocol.code());

    // Each member opens the only session as soon as the one before has closed its connection.
    let open = |client: &mut Client, member: &str| {
        client.call(&ShareSession::new(&GroupId(text("queue")), member, &topic).fetch(&[]), 2).error_code
    };
    for member in 0..20 {
        assert_eq!(open(&mut broker.client(), &member.to_string()), 0);
    }
    let mut last = broker.client();
    assert_eq!(open(&mut last, "last"), 0);
    assert_eq!(open(&mut client, "one more"), ResponseError::ShareSessionLimitReached.code());
}
