//! Requests of a cluster's brokers and controllers to the active controller, which decides them in `controller`.
//!
//! * AlterPartition (key 56), versions 2–3
//! * BrokerRegistration (key 62), versions 0–4
//! * BrokerHeartbeat (key 63), versions 0–2
//! * AllocateProducerIds (key 67), version 0
//! * ControllerRegistration (key 70), version 0
//! * AssignReplicasToDirs (key 73), version 0
//!
//! The senders need ClusterAction on the cluster. Source: `ControllerApis`.

use crate::api::{Call, NodeContext, authorized_controller};
use crate::security::Operation;
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, AlterPartitionRequest, AlterPartitionResponse,
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse,
    BrokerRegistrationRequest, BrokerRegistrationResponse, ControllerRegistrationRequest,
    ControllerRegistrationResponse,
};

pub(crate) async fn register_broker(
    context: &NodeContext,
    call: &Call<'_>,
    request: BrokerRegistrationRequest,
) -> BrokerRegistrationResponse {
    match authorized_controller(context, call, Operation::ClusterAction) {
        Ok(controller) => {
            controller.detect_restart(&request, call.client.host()).await;
            controller.broker_registration(request).await
        }
        Err(code) => BrokerRegistrationResponse::default().with_error_code(code.code()),
    }
}

pub(crate) async fn heartbeat(
    context: &NodeContext,
    call: &Call<'_>,
    request: BrokerHeartbeatRequest,
) -> BrokerHeartbeatResponse {
    match authorized_controller(context, call, Operation::ClusterAction) {
        Ok(controller) => {
            controller.record_heartbeat(&request, call.client.link(controller));
            controller.broker_heartbeat(request).await
        }
        Err(code) => BrokerHeartbeatResponse::default().with_error_code(code.code()),
    }
}

macro_rules! decided_by_the_controller {
    ($($handler:ident, $request:ident -> $response:ident: $decide:ident;)*) => {$(
        pub(crate) async fn $handler(context: &NodeContext, call: &Call<'_>, request: $request) -> $response {
            match authorized_controller(context, call, Operation::ClusterAction) {
                Ok(controller) => controller.$decide(request).await,
                Err(code) => $response::default().with_error_code(code.code()),
            }
        }
    )*};
}

decided_by_the_controller! {
    alter_partition, AlterPartitionRequest -> AlterPartitionResponse: alter_partition;
    allocate_producer_ids, AllocateProducerIdsRequest -> AllocateProducerIdsResponse: allocate_producer_ids_for;
    register_controller, ControllerRegistrationRequest -> ControllerRegistrationResponse: controller_registration;
    assign_replicas_to_dirs, AssignReplicasToDirsRequest -> AssignReplicasToDirsResponse: assign_replicas_to_dirs;
}
