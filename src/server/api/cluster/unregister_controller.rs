//! UnregisterController (key 94), version 0.
//!
//! Apache Kafka refuses only the active controller. Klamm refuses every voter, whose registration says which features it supports.
//!
//! Source: `ControllerApis.handleUnregisterController`, `ClusterControlManager.unregisterController`.

use crate::api::errors::cluster_error_message;
use crate::api::{Call, NodeContext, authorized_controller};
use crate::security::Operation;
use kafka_protocol::messages::{UnregisterControllerRequest, UnregisterControllerResponse};

pub(crate) async fn handle(
    context: &NodeContext,
    call: &Call<'_>,
    request: UnregisterControllerRequest,
) -> UnregisterControllerResponse {
    match authorized_controller(context, call, Operation::Alter) {
        Ok(controller) => {
            let id = request.controller_id;
            let response = controller.unregister_controller(request).await;
            if response.error_code == 0 {
                call.log_change("unregistered controller", id);
            }
            response
        }
        Err(code) => UnregisterControllerResponse::default()
            .with_error_code(code.code())
            .with_error_message(cluster_error_message(code)),
    }
}
