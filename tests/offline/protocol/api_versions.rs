//! ApiVersions (key 18), versions 0–5, and the response to unsupported versions.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use kafka_protocol::protocol::StrBytes;

use crate::protocol::connect;
use crate::support::raw::decode_response;
use crate::support::requests::metadata_request;

/// The supported versions, as Apache Kafka 4.4 advertises them (key: lowest, highest).
const SUPPORTED: [(i16, (i16, i16)); 77] = [
    (0, (0, 13)),
    (1, (4, 18)),
    (2, (1, 11)),
    (3, (0, 13)),
    (8, (2, 10)),
    (9, (1, 10)),
    (10, (0, 6)),
    (11, (0, 9)),
    (12, (0, 4)),
    (13, (0, 5)),
    (14, (0, 5)),
    (15, (0, 6)),
    (16, (0, 5)),
    (17, (0, 1)),
    (18, (0, 5)),
    (19, (2, 7)),
    (20, (1, 6)),
    (21, (0, 2)),
    (22, (0, 5)),
    (23, (2, 4)),
    (24, (0, 5)),
    (25, (0, 4)),
    (26, (0, 5)),
    (27, (1, 2)),
    (28, (0, 6)),
    (29, (1, 3)),
    (30, (1, 3)),
    (31, (1, 3)),
    (32, (1, 4)),
    (33, (0, 2)),
    (34, (1, 2)),
    (35, (1, 5)),
    (36, (0, 2)),
    (37, (0, 3)),
    (38, (1, 3)),
    (39, (1, 2)),
    (40, (1, 2)),
    (41, (1, 3)),
    (42, (0, 3)),
    (43, (0, 2)),
    (44, (0, 1)),
    (45, (0, 1)),
    (46, (0, 0)),
    (47, (0, 0)),
    (48, (0, 1)),
    (49, (0, 1)),
    (50, (0, 0)),
    (51, (0, 0)),
    (55, (0, 2)),
    (57, (0, 2)),
    (60, (0, 2)),
    (61, (0, 0)),
    (64, (0, 0)),
    (65, (0, 0)),
    (66, (0, 2)),
    (68, (0, 1)),
    (69, (0, 1)),
    (74, (0, 1)),
    (75, (0, 0)),
    (76, (1, 1)),
    (77, (1, 1)),
    (78, (1, 2)),
    (79, (1, 2)),
    (80, (0, 1)),
    (81, (0, 0)),
    (83, (0, 0)),
    (84, (0, 0)),
    (85, (0, 1)),
    (86, (0, 0)),
    (87, (0, 1)),
    (88, (0, 1)),
    (89, (0, 1)),
    (90, (0, 1)),
    (91, (0, 0)),
    (92, (0, 0)),
    (93, (0, 0)),
    (94, (0, 0)),
];

fn request() -> ApiVersionsRequest {
    // KIP-511: name and version of the client's software.
    ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("klamm-tests"))
        .with_client_software_version(StrBytes::from_static_str("1.0"))
}

fn ranges(response: &ApiVersionsResponse) -> BTreeMap<i16, (i16, i16)> {
    response.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version))).collect()
}

#[test]
fn api_versions_advertises_the_supported_versions_at_every_version() {
    let (broker, mut client) = connect();
    for version in 0..=5 {
        let request = if version < 3 { ApiVersionsRequest::default() } else { request() };
        let response = client.call(&request, version);
        assert_eq!(response.error_code, 0, "version {version}");
        let advertised = ranges(&response);
        assert_eq!(advertised.len(), response.api_keys.len(), "no API is listed twice");
        if broker.is_klamm() {
            assert_eq!(advertised.len(), SUPPORTED.len(), "nothing else is advertised: {advertised:?}");
        }
        for (key, (lowest, highest)) in SUPPORTED {
            let (min, max) = advertised[&key];
            if broker.is_klamm() {
                assert_eq!((min, max), (lowest, highest), "api {key}");
            } else {
                // A newer Apache Kafka may support more versions.
                assert!(min <= lowest && max >= highest, "api {key}: {min} to {max}");
            }
        }
        if version >= 3 {
            // KAFKA-17492: below version 4, features with minimum level 0 are left out, because old clients cannot parse them.
            assert!(version >= 4 || response.supported_features.iter().all(|feature| feature.min_version > 0));
        }
    }
}

#[test]
fn kip_511_an_unsupported_version_gets_a_response_of_version_0() {
    let (_broker, mut client) = connect();
    for version in [6, 7, 99] {
        let mut frame = client.frame(&request(), 5);
        frame[6..8].copy_from_slice(&i16::to_be_bytes(version));
        client.send_bytes(&frame);
        let answer = client.receive_frame().expect("the connection stays open");
        let (_, response) = decode_response::<ApiVersionsResponse>(answer, 0);
        assert_eq!(response.error_code, ResponseError::UnsupportedVersion.code(), "version {version}");
        assert_eq!(ranges(&response)[&18], (0, 5), "version {version}: the client learns the supported versions");
    }
    assert_eq!(client.call(&request(), 5).error_code, 0, "the same connection then serves the lower version");
}

#[test]
fn kip_511_an_invalid_software_name_is_an_invalid_request() {
    let (_broker, mut client) = connect();
    for name in ["", "-starts-with-dash", "has space"] {
        for version in 3..=5 {
            let nameless = request().with_client_software_name(StrBytes::from_string(name.to_owned()));
            let response = client.call(&nameless, version);
            assert_eq!(response.error_code, ResponseError::InvalidRequest.code(), "{name:?} at version {version}");
        }
    }
}

#[test]
fn kip_1242_a_client_that_expects_another_broker_or_cluster_must_rebootstrap() {
    let (_broker, mut client) = connect();
    let metadata = client.call(&metadata_request(&[]), 12);
    let (cluster, node) = (metadata.cluster_id.expect("a cluster has an id"), metadata.controller_id.0);
    let mut ask = |cluster: Option<&StrBytes>, node| {
        let response = client.call(&request().with_cluster_id(cluster.cloned()).with_node_id(node), 5);
        assert_eq!(response.api_keys.is_empty(), response.error_code != 0);
        response.error_code
    };
    let [elsewhere, invalid] = [ResponseError::RebootstrapRequired, ResponseError::InvalidRequest].map(|e| e.code());
    assert_eq!(ask(Some(&cluster), node), 0);
    assert_eq!([ask(Some(&cluster), node + 1), ask(Some(&StrBytes::from_static_str("x")), node)], [elsewhere; 2]);
    assert_eq!([ask(Some(&cluster), -1), ask(None, node)], [invalid; 2]);
    assert_eq!(ask(None, -1), 0, "the connection stays open");
}
