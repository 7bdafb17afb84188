//! ListConfigResources (key 74), versions 0–1 (KIP-1142).
//!
//! Lists the resources that can be configured: topics, brokers, their loggers and client metrics subscriptions, and the groups that have
//! a configuration. As in Kafka, an unknown type is UNSUPPORTED_VERSION.
//!
//! Versions:
//! * 1: all resource types; version 0 lists only client metrics subscriptions
//!
//! Source: `KafkaApis.handleListConfigResources`.

use super::alter_configs::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use crate::api::{Call, Services};
use crate::metadata::is_note_resource;
use crate::security::{Operation, Resource};
use crate::wire::ErrorCode;
use kafka_protocol::messages::list_config_resources_response::ConfigResource;
use kafka_protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};
use kafka_protocol::protocol::StrBytes;

pub(crate) fn handle(
    services: &Services,
    call: &Call<'_>,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    let response = ListConfigResourcesResponse::default();
    if let Err(code) = call.authorize(Operation::DescribeConfigs, Resource::Cluster) {
        return response.with_error_code(code.code());
    }
    let all = [GROUP, CLIENT_METRICS, BROKER_LOGGER, BROKER, TOPIC];
    let wanted: Vec<i8> = match call.version {
        0 => vec![CLIENT_METRICS],
        _ if request.resource_types.is_empty() => all.to_vec(),
        _ => request.resource_types,
    };
    if wanted.iter().any(|kind| !all.contains(kind)) {
        return response.with_error_code(ErrorCode::UnsupportedVersion.code());
    }
    let image = services.image();
    let brokers = || image.brokers.keys().map(|id| id.to_string()).collect::<Vec<_>>();
    let topics = || image.topics().map(|topic| topic.name.to_string()).collect::<Vec<_>>();
    let resources = all.into_iter().filter(|kind| wanted.contains(kind)).flat_map(|kind| {
        let names = match kind {
            TOPIC => topics(),
            BROKER | BROKER_LOGGER => brokers(),
            CLIENT_METRICS => image.client_metrics.keys().cloned().collect(),
            _ => image.group_configs.keys().filter(|id| !is_note_resource(id)).cloned().collect(),
        };
        let resource = ConfigResource::default().with_resource_type(kind);
        names.into_iter().map(move |name| resource.clone().with_resource_name(StrBytes::from_string(name)))
    });
    response.with_config_resources(resources.collect())
}
