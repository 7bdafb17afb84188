//! AddRaftVoter (key 80), versions 0–1, and RemoveRaftVoter (key 81), version 0: change the voters of the metadata quorum (KIP-853).
//!
//! A new voter must follow the log already, and has reported its own listeners with that. Both responses wait for the commit, even if
//! version 1 of AddRaftVoter does not ask for it. The client needs Alter on the cluster.
//!
//! Source: `KafkaRaftClient.handleAddVoterRequest`, `AddVoterHandler`, `RemoveVoterHandler`.

use super::hand_over::hand_over;
use crate::api::errors::CLUSTER_AUTHORIZATION_FAILED;
use crate::api::{Call, NodeContext};
use crate::kraft::controller::{Quorum, VoterError};
use crate::security::{Operation, Resource};
use crate::types::BrokerId;
use crate::wire::ErrorCode;
use crate::wire::extensions::SUCCESSORS_TAG;
use kafka_protocol::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, RemoveRaftVoterRequest, RemoveRaftVoterResponse,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

type Refusal = (ErrorCode, String);

pub(crate) async fn add(context: &NodeContext, call: &Call<'_>, request: AddRaftVoterRequest) -> AddRaftVoterResponse {
    let (id, directory) = (BrokerId(request.voter_id), request.voter_directory_id);
    let added = async {
        let quorum = check(context, call, request.cluster_id.as_deref())?;
        if let Some(successors) = request.unknown_tagged_fields.get(&SUCCESSORS_TAG) {
            return hand_over(context, quorum, successors)
                .await
                .map_err(|reason| (ErrorCode::InvalidRequest, reason))
                .inspect(|()| call.log_change("handed the cluster over", "controllers"));
        }
        check_voter(id, directory)?;
        quorum.add_voter(id, directory).await.map_err(refusal).inspect(|()| call.log_change("added controller", id))
    };
    let (code, message) = outcome(added.await);
    AddRaftVoterResponse::default().with_error_code(code).with_error_message(message)
}

pub(crate) async fn remove(
    context: &NodeContext,
    call: &Call<'_>,
    request: RemoveRaftVoterRequest,
) -> RemoveRaftVoterResponse {
    let (id, directory) = (BrokerId(request.voter_id), request.voter_directory_id);
    let removed = async {
        let quorum = check(context, call, request.cluster_id.as_deref())?;
        check_voter(id, directory)?;
        quorum
            .remove_voter(id, directory)
            .await
            .map_err(refusal)
            .inspect(|()| call.log_change("removed controller", id))
    };
    let (code, message) = outcome(removed.await);
    RemoveRaftVoterResponse::default().with_error_code(code).with_error_message(message)
}

fn check<'a>(context: &'a NodeContext, call: &Call<'_>, cluster_id: Option<&str>) -> Result<&'a Quorum, Refusal> {
    call.authorize(Operation::Alter, Resource::Cluster).map_err(|code| (code, CLUSTER_AUTHORIZATION_FAILED.into()))?;
    let own = &context.image().cluster_id;
    if let Some(other) = cluster_id.filter(|given| **given != *own.0) {
        return Err((
            ErrorCode::InconsistentClusterId,
            format!("the request is for cluster {other}, but this is {own}"),
        ));
    }
    context.quorum().filter(|quorum| quorum.is_active()).ok_or_else(|| refusal(VoterError::NotLeader))
}

fn check_voter(id: BrokerId, directory: Uuid) -> Result<(), Refusal> {
    if id.0 < 0 || directory.is_nil() {
        return Err((ErrorCode::InvalidRequest, "a voter needs a node ID and a directory ID".into()));
    }
    Ok(())
}

fn refusal(error: VoterError) -> Refusal {
    let code = match error {
        VoterError::NotLeader => ErrorCode::NotLeaderOrFollower,
        VoterError::Busy | VoterError::NotCaughtUp(_) => ErrorCode::RequestTimedOut,
        VoterError::Duplicate(_) | VoterError::IdInUse(_) | VoterError::OtherDirectory(_) => ErrorCode::DuplicateVoter,
        VoterError::NotFound(_) | VoterError::OnlyVoter(_) => ErrorCode::VoterNotFound,
        VoterError::NoMajority(_) => ErrorCode::InvalidRequest,
    };
    (code, error.to_string())
}

fn outcome(result: Result<(), Refusal>) -> (i16, Option<StrBytes>) {
    result.err().map_or((0, None), |(code, message)| (code.code(), Some(StrBytes::from_string(message))))
}
