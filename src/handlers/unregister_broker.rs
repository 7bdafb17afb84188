//! UnregisterBroker (key 64), version 0.
//!
//! The only broker that a single broker knows is itself, and it is running, so its id is rejected with INVALID_REQUEST. Apache Kafka 4.3 removes the
//! broker from its cluster of one, reports success, and has no broker until a restart. Any other id is BROKER_ID_NOT_REGISTERED.
//!
//! Source: `ControllerApis.handleUnregisterBroker`, `ReplicationControlManager.unregisterBroker` (KIP-631).

use super::errors::CLUSTER_AUTHORIZATION_FAILED;
use super::{Call, Services, authorized_controller};
use crate::security::{Operation, Resource};
use crate::types::BrokerId;
use crate::wire::ErrorCode;
use crate::wire::api::NodeRole;
use kafka_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use kafka_protocol::protocol::StrBytes;

pub(super) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    if services.role == NodeRole::Controller
        && let Ok(controller) = authorized_controller(services, call, Operation::Alter)
    {
        return controller.unregister_broker(request).await;
    }
    let id = BrokerId(request.broker_id.0);
    let (code, message) = if let Err(code) = call.authorize(Operation::Alter, Resource::Cluster) {
        (code, CLUSTER_AUTHORIZATION_FAILED.to_owned())
    } else if services.image().brokers.contains_key(&id) {
        (ErrorCode::InvalidRequest, format!("Broker ID {} is running; only a stopped broker can be unregistered", id.0))
    } else {
        (ErrorCode::BrokerIdNotRegistered, format!("Broker ID {} is not currently registered", id.0))
    };
    UnregisterBrokerResponse::default()
        .with_error_code(code.code())
        .with_error_message(Some(StrBytes::from_string(message)))
}
