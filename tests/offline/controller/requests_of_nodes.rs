//! Requests of other nodes and tools to a controller, with the errors of Kafka's controllers.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    ApiVersionsRequest, BrokerHeartbeatRequest, BrokerId, BrokerRegistrationRequest, DescribeClusterRequest,
    DescribeQuorumRequest, EnvelopeRequest, FetchRequest, UpdateFeaturesRequest,
};
use uuid::Uuid;

use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::nodes::quick_cluster;
use crate::support::raw::Client;
use crate::support::requests::{metadata_request, new_name, text};
use crate::support::wait_until;

const OF_CONTROLLERS: i8 = 2;
const METADATA_TOPIC_ID: Uuid = Uuid::from_u128(1);

fn start() -> Broker {
    quick_cluster().node(CONTROLLER).start()
}

fn fetch_metadata(client: &mut Client, partition: FetchPartition) -> PartitionData {
    let partition = partition.with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic_id(METADATA_TOPIC_ID).with_partitions(vec![partition]);
    let request = FetchRequest::default().with_max_bytes(1 << 20).with_topics(vec![topic]);
    let mut response = client.call(&request, 18);
    assert_eq!(response.error_code, 0);
    assert_eq!(response.node_endpoints[0].node_id, BrokerId(100), "each response names the active controller");
    response.responses.remove(0).partitions.remove(0)
}

#[test]
fn the_metadata_log_is_served_by_kafkas_rules() {
    let controller = start();
    let mut client = Client::connect(controller.address());
    let at = |epoch, offset, last| {
        FetchPartition::default()
            .with_current_leader_epoch(epoch)
            .with_fetch_offset(offset)
            .with_last_fetched_epoch(last)
            .with_high_watermark(-1)
    };
    for (partition, code) in [
        (at(0, 0, 0), ResponseError::FencedLeaderEpoch),
        (at(9, 0, 0), ResponseError::UnknownLeaderEpoch),
        (at(-1, 0, 0), ResponseError::InvalidRequest),
        (at(1, 0, -1), ResponseError::InvalidRequest),
    ] {
        let answer = fetch_metadata(&mut client, partition);
        assert_eq!((answer.error_code, answer.current_leader.leader_epoch), (code.code(), 1));
    }
    let all = fetch_metadata(&mut client, at(1, 0, 0));
    assert!(!all.records.unwrap().is_empty());
    let end = fetch_metadata(&mut client, at(1, all.high_watermark, 1));
    assert_eq!((end.error_code, end.high_watermark), (0, all.high_watermark));
    let beyond = fetch_metadata(&mut client, at(1, all.high_watermark + 5, 1));
    assert_eq!((beyond.diverging_epoch.epoch, beyond.diverging_epoch.end_offset), (1, all.high_watermark));
}

#[test]
fn a_controller_describes_controllers_and_its_quorum() {
    let controller = start();
    let mut client = Client::connect(controller.address());
    let described = client.call(&DescribeClusterRequest::default().with_endpoint_type(OF_CONTROLLERS), 2);
    assert_eq!((described.error_code, described.controller_id), (0, BrokerId(100)));
    let addresses: Vec<_> = described.brokers.iter().map(|node| format!("{}:{}", &*node.host, node.port)).collect();
    assert_eq!(addresses, [controller.address()]);
    let described = client.call(&DescribeClusterRequest::default().with_endpoint_type(1), 2);
    assert_eq!(described.error_code, ResponseError::MismatchedEndpointType.code());

    let versions = client.call(
        &ApiVersionsRequest::default().with_client_software_name(text("t")).with_client_software_version(text("1")),
        4,
    );
    let level =
        |name: &str| versions.finalized_features.iter().find(|one| &*one.name == name).map(|one| one.max_version_level);
    let levels = [
        "metadata.version",
        "eligible.leader.replicas.version",
        "group.version",
        "share.version",
        "transaction.version",
        "kraft.version",
    ];
    assert_eq!(levels.map(level), [Some(33), Some(1), Some(1), Some(2), Some(2), Some(1)]);

    use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
    let topic = TopicData::default()
        .with_topic_name(crate::support::requests::topic_name("__cluster_metadata"))
        .with_partitions(vec![PartitionData::default()]);
    let quorum = client.call(&DescribeQuorumRequest::default().with_topics(vec![topic]), 2);
    let partition = &quorum.topics[0].partitions[0];
    assert_eq!((partition.leader_id, partition.current_voters.len()), (BrokerId(100), 1));
    assert!(!partition.current_voters[0].replica_directory_id.is_nil());
    assert_eq!(&*quorum.nodes[0].listeners[0].name, "CONTROLLER");
}

#[test]
fn brokers_and_controllers_close_connections_with_requests_for_the_other() {
    let (controller, broker) = (start(), Broker::start_ours(&[]));
    let mut client = Client::connect(controller.address());
    client.send(&metadata_request(&[&new_name()]), 12);
    client.expect_close();
    let mut client = Client::connect(broker.address());
    client.send(&BrokerHeartbeatRequest::default(), 1);
    client.expect_close();
}

#[test]
fn only_requests_of_clients_to_controllers_are_accepted_in_an_envelope() {
    let controller = start();
    let mut client = Client::connect(controller.address());
    let anonymous = b"\0\0\x05User\x0aANONYMOUS\0\0";
    let envelope = |frame: Vec<u8>| {
        EnvelopeRequest::default()
            .with_request_data(frame.into())
            .with_request_principal(Some(anonymous.as_slice().into()))
            .with_client_host_address(vec![127, 0, 0, 1].into())
    };
    let create = crate::support::requests::create_request(&new_name(), 1, &[]);
    let create = client.frame(&create, 7)[4..].to_vec();
    let code = |client: &mut Client, request: EnvelopeRequest| client.call(&request, 0).error_code;
    assert_eq!(code(&mut client, envelope(create.clone())), 0);
    let unreadable = envelope(create.clone()).with_request_principal(Some(vec![9].into()));
    assert_eq!(code(&mut client, unreadable), ResponseError::PrincipalDeserializationFailure.code());
    let without_address = envelope(create).with_client_host_address(vec![1].into());
    assert_eq!(code(&mut client, without_address), ResponseError::InvalidRequest.code());
    let metadata = client.frame(&metadata_request(&[&new_name()]), 12)[4..].to_vec();
    assert_eq!(code(&mut client, envelope(metadata)), ResponseError::InvalidRequest.code());
}

#[test]
fn requests_of_nodes_need_cluster_action() {
    let acls =
        ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:broker"];
    let [controller] = quick_cluster().on_all(acls).start([CONTROLLER]);
    let mut client = Client::connect(controller.address());
    let refused = ResponseError::ClusterAuthorizationFailed.code();
    assert_eq!(client.call(&BrokerHeartbeatRequest::default(), 1).error_code, refused);
    assert_eq!(client.call(&FetchRequest::default(), 18).error_code, refused);
    assert_eq!(client.call(&EnvelopeRequest::default(), 0).error_code, refused);
}

#[test]
fn a_repeated_rejection_of_a_registration_is_logged_once() {
    let [controller, _broker] = quick_cluster().start([CONTROLLER, 1]);
    let mut client = Client::connect(controller.address());
    let described = client.call(&DescribeClusterRequest::default().with_endpoint_type(OF_CONTROLLERS), 2);
    let request = BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(1))
        .with_cluster_id(described.cluster_id)
        .with_incarnation_id(Uuid::from_u128(7));
    for _ in 0..3 {
        assert_eq!(client.call(&request, 3).error_code, ResponseError::DuplicateBrokerRegistration.code());
    }
    client.call(&request.with_cluster_id(text("another")), 3);
    wait_until("another reason is logged", || controller.log().contains("but got cluster ID another"));
    assert_eq!(controller.log().matches("Another broker is registered").count(), 1);
}

#[test]
fn features_change_if_all_nodes_support_the_level() {
    let [_controller, broker] = quick_cluster().start([CONTROLLER, 1]);
    let mut client = Client::connect(broker.address());
    const DOWNGRADE: i8 = 2;
    for (feature, level, refusal) in [
        ("transaction.version", 1, None),
        ("transaction.version", 3, Some("Local controller 100 only supports versions 0-2")),
        ("metadata.version", 32, Some("Refusing to perform the requested downgrade")),
        ("eligible.leader.replicas.version", 0, None),
        ("eligible.leader.replicas.version", 1, None),
        ("share.version", 3, Some("Local controller 100 only supports versions 0-2")),
        ("share.version", 0, None),
        ("future.version", 1, Some("Local controller 100 does not support this feature.")),
    ] {
        let update = FeatureUpdateKey::default()
            .with_feature(text(feature))
            .with_max_version_level(level)
            .with_upgrade_type(DOWNGRADE);
        let answer = client.call(&UpdateFeaturesRequest::default().with_feature_updates(vec![update]), 1);
        let code = refusal.map_or(0, |_| ResponseError::InvalidUpdateVersion.code());
        let message = answer.error_message.as_deref().unwrap_or_default();
        assert_eq!(answer.error_code, code, "{feature}: {message}");
        assert!(message.contains(refusal.unwrap_or_default()), "{feature}: {message}");
    }
    let request =
        ApiVersionsRequest::default().with_client_software_name(text("test")).with_client_software_version(text("1"));
    wait_until("the broker knows the new level", || {
        let finalized = client.call(&request, 3).finalized_features;
        finalized.iter().any(|feature| &*feature.name == "transaction.version" && feature.max_version_level == 1)
    });
}
