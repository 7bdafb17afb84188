//! DescribeCluster (key 60), versions 0–2.
//!
//! Versions:
//! * 1: endpoint type. A broker describes the brokers, and a controller the controllers (KIP-919). A request for the other kind fails with
//!   MISMATCHED_ENDPOINT_TYPE
//! * 2: fenced brokers
//!
//! At a controller, the client needs Alter on the cluster. Source: `AuthHelper.computeDescribeClusterResponse`.

use crate::api::errors::CLUSTER_AUTHORIZATION_FAILED;
use crate::api::{Call, NodeContext};
use crate::metadata::Broker;
use crate::security::{Operation, Resource};
use crate::wire::ErrorCode;
use crate::wire::api::NodeRole;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};
use kafka_protocol::protocol::StrBytes;

const ENDPOINT_BROKER: i8 = 1;
const ENDPOINT_CONTROLLER: i8 = 2;
const OPERATIONS_NOT_REQUESTED: i32 = i32::MIN;

pub(crate) fn handle(
    context: &NodeContext,
    call: &Call<'_>,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let image = context.image();
    let operations = match request.include_cluster_authorized_operations {
        true => call.operations_on_cluster(),
        false => OPERATIONS_NOT_REQUESTED,
    };
    let (own_type, own_name, other_name) = match context.role {
        NodeRole::Broker => (ENDPOINT_BROKER, "BROKER", "CONTROLLER"),
        NodeRole::Controller => (ENDPOINT_CONTROLLER, "CONTROLLER", "BROKER"),
    };
    let answer = DescribeClusterResponse::default()
        .with_endpoint_type(if call.version >= 1 { own_type } else { ENDPOINT_BROKER })
        .with_cluster_authorized_operations(operations);
    let error_response = |code: ErrorCode, message: String| {
        answer
            .clone()
            .with_error_code(code.code())
            .with_error_message(Some(StrBytes::from_string(message)))
            .with_controller_id(BrokerId(-1))
    };
    if context.role == NodeRole::Controller
        && let Err(code) = call.authorize(Operation::Alter, Resource::Cluster)
    {
        return error_response(code, CLUSTER_AUTHORIZATION_FAILED.into());
    }
    match request.endpoint_type {
        wanted if wanted == own_type => {}
        ENDPOINT_BROKER | ENDPOINT_CONTROLLER => {
            let message = format!(
                "The request was sent to an endpoint of type {own_name}, but we wanted an endpoint of type {other_name}"
            );
            return error_response(ErrorCode::MismatchedEndpointType, message);
        }
        other => {
            return error_response(ErrorCode::UnsupportedEndpointType, format!("Unsupported endpoint type {other}"));
        }
    }
    if context.role == NodeRole::Controller {
        let members = context.quorum().map(|quorum| quorum.members()).unwrap_or_default();
        let nodes = members.iter().filter_map(|controller| {
            let endpoint = controller.voter.endpoints.iter().find(|endpoint| endpoint.name == call.client.listener)?;
            Some(
                DescribeClusterBroker::default()
                    .with_broker_id(BrokerId(controller.id.0))
                    .with_host(StrBytes::from_string(endpoint.host.clone()))
                    .with_port(i32::from(endpoint.port)),
            )
        });
        let active = context.membership.quorum_state().leader;
        return answer
            .with_cluster_id(StrBytes::from_string(image.cluster_id.to_string()))
            .with_controller_id(BrokerId(active.map_or(-1, |active| active.0)))
            .with_brokers(nodes.collect());
    }
    let is_asked_for = |broker: &&Broker| !broker.fenced || request.include_fenced_brokers;
    let brokers = image.brokers.values().filter(is_asked_for).filter_map(|broker| {
        let endpoint = call.endpoint(broker)?;
        Some(
            DescribeClusterBroker::default()
                .with_broker_id(BrokerId(broker.id.0))
                .with_host(StrBytes::from_string(endpoint.host.clone()))
                .with_port(i32::from(endpoint.port))
                .with_rack(broker.rack.clone().map(StrBytes::from_string))
                .with_is_fenced(broker.fenced && call.version >= 2),
        )
    });
    answer
        .with_cluster_id(StrBytes::from_string(image.cluster_id.to_string()))
        .with_controller_id(BrokerId(context.config.node_id.0))
        .with_brokers(brokers.collect())
}
