//! UnregisterBroker (key 64), version 0.
//!
//! A single broker rejects its own id with INVALID_REQUEST. Apache Kafka 4.3 removes the broker from its cluster of one, reports success,
//! and has no broker until a restart.
//!
//! Source: `ControllerApis.handleUnregisterBroker`, `ReplicationControlManager.unregisterBroker` (KIP-631).

use crate::api::errors::cluster_error_message;
use crate::api::{Call, NodeContext, authorized_controller};
use crate::security::Operation;
use kafka_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};

pub(crate) async fn handle(
    context: &NodeContext,
    call: &Call<'_>,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    match authorized_controller(context, call, Operation::Alter) {
        Ok(controller) => {
            let id = request.broker_id.0;
            let response = controller.unregister_broker(request).await;
            if response.error_code == 0 {
                call.log_change("unregistered broker", id);
            }
            response
        }
        Err(code) => UnregisterBrokerResponse::default()
            .with_error_code(code.code())
            .with_error_message(cluster_error_message(code)),
    }
}
