//! UnregisterBroker (key 64), version 0.
//!
//! A single broker rejects its own id with INVALID_REQUEST. Apache Kafka 4.3 removes the broker from its cluster of one, reports success,
//! and has no broker until a restart.
//!
//! Source: `ControllerApis.handleUnregisterBroker`, `ReplicationControlManager.unregisterBroker` (KIP-631).

use crate::security::Operation;
use crate::server::api::errors::CLUSTER_AUTHORIZATION_FAILED;
use crate::server::api::{Call, Services, authorized_controller};
use crate::types::BrokerId;
use crate::wire::ErrorCode;
use crate::wire::api::NodeRole;
use kafka_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use kafka_protocol::protocol::StrBytes;

pub(in crate::server) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    let controller = match authorized_controller(services, call, Operation::Alter) {
        Ok(controller) => controller,
        Err(code) => return error_response(code, CLUSTER_AUTHORIZATION_FAILED.to_owned()),
    };
    let id = BrokerId(request.broker_id.0);
    if services.role == NodeRole::Broker && id == services.config.node_id {
        let message = format!("Broker ID {id} is running; only a stopped broker can be unregistered");
        return error_response(ErrorCode::InvalidRequest, message);
    }
    controller.unregister_broker(request).await
}

fn error_response(code: ErrorCode, message: String) -> UnregisterBrokerResponse {
    UnregisterBrokerResponse::default()
        .with_error_code(code.code())
        .with_error_message(Some(StrBytes::from_string(message)))
}
