//! Responses to ApiVersions (key 18), versions 0–5.
//!
//! Versions:
//! * 1: throttle time
//! * 3: features, in tagged fields
//! * 5: the client states the cluster and broker that it expects
//!
//! The response header never has tagged fields. `handlers::api_versions` adds the features, and compares the cluster and broker.
//!
//! Source: Kafka's `ApiVersionsRequest.isValid`, `ApiVersionsResponse`. The golden bytes come from a Kafka 4.3 broker.

use super::api::{APIS, Api, ApiKey, NodeRole};
use super::error::ErrorCode;
use super::frame::encode_response;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};

/// The last key that kafka-python 3.0 has a name for. Its `api_versions()` raises an error if the response has a later one.
const KAFKA_PYTHON_3_0_LAST_KEY: ApiKey = ApiKey::DeleteShareGroupOffsets;

/// The response to `request`: all APIs that a node with this role handles. `INVALID_REQUEST` if the name or version of the client's software does not match
/// Kafka's pattern, or if the request states only one of cluster and broker.
#[must_use]
pub fn respond(role: NodeRole, version: i16, request: &ApiVersionsRequest) -> ApiVersionsResponse {
    let software = [&request.client_software_name, &request.client_software_version];
    let is_whole = request.cluster_id.is_some() == (request.node_id != -1);
    if version >= 3 && !(is_whole && software.iter().all(|name| is_software_name(name))) {
        return ApiVersionsResponse::default().with_error_code(ErrorCode::InvalidRequest.code());
    }
    let is_kafka_python_3_0 =
        &*request.client_software_name == "kafka-python" && request.client_software_version.starts_with("3.0.");
    let is_readable = |api: &Api| !is_kafka_python_3_0 || api.key <= KAFKA_PYTHON_3_0_LAST_KEY;
    let apis = APIS.iter().filter(|api| api.is_served_by(role) && is_readable(api));
    ApiVersionsResponse::default().with_api_keys(apis.map(advertise).collect())
}

/// Appends the response to an unsupported version of ApiVersions. Its format is that of version 0, which every client can read. It
/// contains `UNSUPPORTED_VERSION` and the supported versions of ApiVersions, with which the client retries (KIP-511).
pub fn encode_unsupported(out: &mut Vec<u8>, correlation_id: i32) {
    let response = ApiVersionsResponse::default()
        .with_error_code(ErrorCode::UnsupportedVersion.code())
        .with_api_keys(vec![advertise(ApiKey::ApiVersions.api())]);
    encode_response(out, correlation_id, 0, &response).expect("version 0 has an error code and a list of APIs");
}

fn advertise(api: &Api) -> ApiVersion {
    let versions = api.advertised();
    ApiVersion::default()
        .with_api_key(api.key.code())
        .with_min_version(*versions.start())
        .with_max_version(*versions.end())
}

/// Kafka's pattern: `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`.
fn is_software_name(name: &str) -> bool {
    let is_inner = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.');
    let bytes = name.as_bytes();
    bytes.iter().all(is_inner)
        && bytes.first().is_some_and(u8::is_ascii_alphanumeric)
        && bytes.last().is_some_and(u8::is_ascii_alphanumeric)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::protocol::{Decodable, StrBytes};

    fn request_of(name: &'static str, version: &'static str) -> ApiVersionsRequest {
        ApiVersionsRequest::default()
            .with_client_software_name(StrBytes::from_static_str(name))
            .with_client_software_version(StrBytes::from_static_str(version))
    }

    #[test]
    fn every_version_lists_every_api_as_advertised() {
        for version in ApiKey::ApiVersions.api().versions.clone() {
            let mut frame = Vec::new();
            let response = respond(NodeRole::Broker, version, &request_of("librdkafka", "2.12.1"));
            encode_response(&mut frame, 7, version, &response).unwrap();
            let mut body = &frame[8..];
            let read = ApiVersionsResponse::decode(&mut body, version.min(4)).unwrap();
            assert_eq!(body, b"");
            assert_eq!(read.error_code, 0);
            let ranges: Vec<_> = read.api_keys.iter().map(|a| (a.api_key, a.min_version..=a.max_version)).collect();
            let of_brokers = APIS.iter().filter(|api| api.is_served_by(NodeRole::Broker));
            let expected: Vec<_> = of_brokers.map(|api| (api.key.code(), api.advertised())).collect();
            assert_eq!(ranges, expected);
            assert_eq!(ranges[0], (0, 0..=13), "KAFKA-18659");
        }
    }

    #[test]
    fn kafka_python_3_0_gets_no_key_that_it_has_no_name_for() {
        let last_key = |version| {
            let response = respond(NodeRole::Broker, 4, &request_of("kafka-python", version));
            response.api_keys.last().unwrap().api_key
        };
        assert_eq!([last_key("3.0.12"), last_key("3.1.0")], [92, 94]);
    }

    #[test]
    fn a_controller_lists_what_it_does_for_brokers_and_administrators() {
        let response = respond(NodeRole::Controller, 4, &request_of("java", "4.3.0"));
        let keys: Vec<i16> = response.api_keys.iter().map(|api| api.api_key).collect();
        let expected = [
            1, 17, 18, 19, 20, 29, 30, 31, 32, 33, 36, 37, 43, 44, 45, 46, 49, 51, 52, 53, 54, 55, 56, 57, 58, 59, 60,
            62, 63, 64, 67, 70, 73, 80, 81, 94,
        ];
        assert_eq!(keys, expected);
    }

    #[test]
    fn an_unsupported_version_gets_the_same_response_as_from_kafka() {
        // A request `0012 0006 00000007 0001 78 00` and a body, sent to a Kafka 4.4.0 broker.
        let golden = [0, 0, 0, 16, 0, 0, 0, 7, 0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 5];
        let mut frame = Vec::new();
        encode_unsupported(&mut frame, 7);
        assert_eq!(frame, golden);
    }

    #[test]
    fn an_invalid_software_name_is_an_invalid_request() {
        // A request of version 3 with the names `ja a` and `4.1`, sent to a Kafka 4.3.0 broker.
        let golden = [0, 0, 0, 12, 0, 0, 0, 7, 0, 42, 1, 0, 0, 0, 0, 0];
        for request in [request_of("ja a", "4.1"), request_of("", ""), request_of("java", ""), request_of("-a", "1")] {
            let mut frame = Vec::new();
            encode_response(&mut frame, 7, 3, &respond(NodeRole::Broker, 3, &request)).unwrap();
            assert_eq!(frame, golden, "{request:?}");
        }
        assert_eq!(respond(NodeRole::Broker, 2, &request_of("", "")).error_code, 0);
    }

    #[test]
    fn kip_1242_requires_both_cluster_and_broker() {
        let named = |cluster: Option<&'static str>, node| {
            let cluster = cluster.map(StrBytes::from_static_str);
            respond(NodeRole::Broker, 5, &request_of("java", "4.4").with_cluster_id(cluster).with_node_id(node))
                .error_code
        };
        assert_eq!([named(None, -1), named(Some("c"), 1), named(Some("c"), -1), named(None, 1)], [0, 0, 42, 42]);
    }
}
