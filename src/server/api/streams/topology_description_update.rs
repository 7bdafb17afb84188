//! StreamsGroupTopologyDescriptionUpdate (key 93), version 0 (KIP-1331).
//!
//! A member sends the graph of its processors only if a heartbeat response asks for it. Klamm never does, and responds like Apache Kafka
//! without a plug-in that stores such graphs.
//!
//! Source: `KafkaApis.handleStreamsGroupTopologyDescriptionUpdate`.

use super::is_served;
use crate::api::{Call, Services};
use crate::security::{Operation, Resource};
use crate::wire::ErrorCode;
use kafka_protocol::messages::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};
use kafka_protocol::protocol::StrBytes;

pub(crate) fn handle(
    services: &Services,
    call: &Call<'_>,
    request: StreamsGroupTopologyDescriptionUpdateRequest,
) -> StreamsGroupTopologyDescriptionUpdateResponse {
    let response = StreamsGroupTopologyDescriptionUpdateResponse::default();
    let unsupported = ErrorCode::UnsupportedVersion.code();
    if !is_served(services) {
        return response.with_error_code(unsupported);
    }
    if let Err(code) = call.authorize(Operation::Read, Resource::Group(request.group_id.as_str())) {
        return response.with_error_code(code.code());
    }
    let message = "The broker has no streams group topology description plugin configured.";
    response.with_error_code(unsupported).with_error_message(Some(StrBytes::from_static_str(message)))
}
