//! ApiVersions, DescribeCluster, DescribeQuorum, UpdateFeatures, UnregisterBroker, AddRaftVoter and RemoveRaftVoter.

use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    AddRaftVoterRequest, ApiVersionsRequest, ApiVersionsResponse, BrokerId, DescribeClusterRequest,
    DescribeQuorumRequest, RemoveRaftVoterRequest, UnregisterBrokerRequest, UpdateFeaturesRequest,
};

use crate::scenarios::scenario::Run;
use crate::support::requests::{metadata_request, text, topic_name};

const FEATURES: &str = "a client with a name";

pub fn api_versions(run: &mut Run) {
    // Another test compares the list of APIs with the version ranges of Kafka 4.4.
    let request_versions = |run: &mut Run, step: &str, name: &str, version: &str| {
        let mut request = ApiVersionsRequest::default();
        if run.version() >= 3 {
            request = request.with_client_software_name(text(name)).with_client_software_version(text(version));
        }
        run.step_of(step, &request, |response| match step {
            FEATURES => response.api_keys.clear(),
            // One step is enough to show the features.
            _ => clear_lists(response),
        });
    };
    request_versions(run, FEATURES, "differential", "1.0");
    for (step, name, version) in [
        ("no name", "", "1.0"),
        ("no version", "name", ""),
        ("a space", "a name", "1.0"),
        ("a dash in front", "-name", "1.0"),
        ("a dash at the end", "name", "1.0-"),
        ("an umlaut", "nämé", "1.0"),
        ("dots and dashes", "a-b.c", "1-b.c"),
    ] {
        request_versions(run, &format!("name: {step}"), name, version);
    }
    if run.version() < 5 {
        return;
    }
    let metadata = run.call(&metadata_request(&[]), 12);
    let (cluster, node) = (metadata.cluster_id.expect("a cluster has an id"), metadata.controller_id.0);
    for (step, cluster, node) in [
        ("this one", Some(cluster.clone()), node),
        ("another broker", Some(cluster.clone()), node + 1),
        ("another cluster", Some(text("elsewhere")), node),
        ("no broker", Some(cluster), -1),
        ("no cluster", None, node),
    ] {
        let request = ApiVersionsRequest::default()
            .with_client_software_name(text("differential"))
            .with_client_software_version(text("1.0"))
            .with_cluster_id(cluster)
            .with_node_id(node);
        run.step_of(&format!("expected cluster and node: {step}"), &request, clear_lists);
    }
}

fn clear_lists(response: &mut ApiVersionsResponse) {
    response.api_keys.clear();
    response.supported_features.clear();
    response.finalized_features.clear();
}

pub fn describe_cluster(run: &mut Run) {
    let request = DescribeClusterRequest::default;
    run.step("the cluster", &request());
    run.step("with authorized operations", &request().with_include_cluster_authorized_operations(true));
    if run.version() >= 1 {
        for endpoint in [0, 2, 3, -1] {
            run.step(&format!("endpoint type {endpoint}"), &request().with_endpoint_type(endpoint));
        }
    }
    if run.version() >= 2 {
        run.step("with fenced brokers", &request().with_include_fenced_brokers(true));
    }
}

pub fn describe_quorum(run: &mut Run) {
    let of = |topics: &[(&str, &[i32])]| {
        let partition = |index: &i32| PartitionData::default().with_partition_index(*index);
        let topic = |(name, partitions): &(&str, &[i32])| {
            TopicData::default()
                .with_topic_name(topic_name(name))
                .with_partitions(partitions.iter().map(partition).collect())
        };
        DescribeQuorumRequest::default().with_topics(topics.iter().map(topic).collect())
    };
    run.step("the quorum", &of(&[("__cluster_metadata", &[0])]));
    run.step("no topics", &of(&[]));
    run.step("no partitions", &of(&[("__cluster_metadata", &[])]));
    run.step("another partition", &of(&[("__cluster_metadata", &[1])]));
    run.step("one partition twice", &of(&[("__cluster_metadata", &[0, 0])]));
    run.step("another topic", &of(&[("other", &[0])]));
    run.step("two topics", &of(&[("__cluster_metadata", &[0]), ("other", &[0, 1])]));
}

/// Steps must not change anything, because features belong to the cluster and other scenarios read them.
pub fn update_features(run: &mut Run) {
    let version = run.version();
    let of = |updates: &[(&str, i16, i8)]| {
        let update = |(name, level, kind): &(&str, i16, i8)| {
            let update = FeatureUpdateKey::default().with_feature(text(name)).with_max_version_level(*level);
            // Version 0 only has upgrades, and a flag that allows downgrades.
            if version >= 1 { update.with_upgrade_type(*kind) } else { update.with_allow_downgrade(*kind > UPGRADE) }
        };
        let request = UpdateFeaturesRequest::default().with_timeout_ms(15000);
        let request = request.with_feature_updates(updates.iter().map(update).collect());
        if version >= 1 { request.with_validate_only(true) } else { request }
    };
    run.step("an unknown feature", &of(&[("no.such.feature", 1, UPGRADE)]));
    run.step("no name", &of(&[("", 1, UPGRADE)]));
    run.step("an unknown level", &of(&[("metadata.version", 10_000, UPGRADE)]));
    run.step("a negative level", &of(&[("metadata.version", -1, UPGRADE)]));
    run.step("none", &of(&[]));
    let unknown = ("no.such.feature", 1, UPGRADE);
    run.step("one feature twice", &of(&[unknown, unknown]));
    if version >= 1 {
        for kind in [0, 4, -1] {
            run.step(&format!("kind {kind}"), &of(&[("metadata.version", 7, kind)]));
        }
        run.step("to level 0 by an upgrade", &of(&[("group.version", 0, UPGRADE)]));
    }
}

const UPGRADE: i8 = 1;

/// Only uses unknown brokers: the running one must stay registered.
pub fn unregister_broker(run: &mut Run) {
    for id in [7, 0, -1, i32::MAX] {
        run.step(&format!("broker {id}"), &UnregisterBrokerRequest::default().with_broker_id(BrokerId(id)));
    }
}

pub fn unregister_controller(run: &mut Run) {
    for id in [7, -1, 1] {
        let request = kafka_protocol::messages::UnregisterControllerRequest::default().with_controller_id(id);
        run.step(&format!("controller {id}"), &request);
    }
}

pub fn add_raft_voter(run: &mut Run) {
    let request = AddRaftVoterRequest::default().with_cluster_id(None).with_timeout_ms(1000).with_voter_id(7);
    run.step("no directory", &request);
    run.step("another cluster", &request.with_cluster_id(Some(text("other"))));
}

pub fn remove_raft_voter(run: &mut Run) {
    let request = RemoveRaftVoterRequest::default().with_cluster_id(None).with_voter_id(7);
    run.step("no directory", &request);
    run.step("another cluster", &request.with_cluster_id(Some(text("other"))));
}
