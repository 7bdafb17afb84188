//! `klamm cluster add-controller` and `remove-controller`: change the voters of the metadata quorum.
//!
//! Both look up the directory ID, and succeed if there is nothing to do, so that they can be repeated after a lost response.

use crate::Failure;
use crate::client::{Cluster, Destination, Error, check, quorum_request};
use crate::wire::ErrorCode;
use kafka_protocol::messages::add_raft_voter_request::Listener;
use kafka_protocol::messages::describe_quorum_response::{self, ReplicaState};
use kafka_protocol::messages::{AddRaftVoterRequest, DescribeQuorumResponse, RemoveRaftVoterRequest};
use std::process::ExitCode;
use std::sync::Once;

const NOT_DESCRIBED: &str = "could not describe the metadata quorum";
const TIMEOUT_MS: i32 = 30_000;

pub(super) async fn describe_quorum(cluster: &mut Cluster) -> Result<DescribeQuorumResponse, Failure> {
    let response = cluster.ask(Destination::AnyBroker, |_| quorum_request()).await?;
    check(response.error_code, response.error_message.as_deref(), NOT_DESCRIBED)?;
    Ok(response)
}

/// The leader, the voters and the observers.
pub(crate) async fn members(cluster: &mut Cluster) -> Result<describe_quorum_response::PartitionData, Failure> {
    let found = describe_quorum(cluster).await?.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let found = found.ok_or_else(|| Error::Usage(NOT_DESCRIBED.into()))?;
    check(found.error_code, found.error_message.as_deref(), NOT_DESCRIBED)?;
    Ok(found)
}

/// The replica with this id. After the loss of a disk, there may be an older one.
pub(crate) fn find(replicas: &[ReplicaState], id: i32) -> Option<&ReplicaState> {
    replicas.iter().filter(|replica| replica.replica_id.0 == id).max_by_key(|replica| replica.last_fetch_timestamp)
}

/// Waits for the node to catch up, for at most the client's timeout. Controllers do not: like Kafka's `AddVoterHandler`, they respond
/// with REQUEST_TIMED_OUT at once.
pub(crate) async fn add(cluster: &Cluster, id: i32) -> Result<ExitCode, Failure> {
    let reported = Once::new();
    let is_early = |failure: &Failure| {
        let is_early =
            matches!(failure, Failure::Client(error) if error.code() == Some(ErrorCode::RequestTimedOut.code()));
        if is_early {
            reported.call_once(|| eprintln!("waiting for controller {id} to catch up with the metadata log"));
        }
        is_early
    };
    cluster.router().retry(move || async move { try_add(&mut cluster.clone(), id).await }, is_early).await?;
    println!("node {id} is a voter");
    Ok(ExitCode::SUCCESS)
}

async fn try_add(cluster: &mut Cluster, id: i32) -> Result<(), Failure> {
    let members = members(cluster).await?;
    if find(&members.current_voters, id).is_none() {
        let observer = find(&members.observers, id).ok_or_else(|| {
            Error::Usage(format!(
                "node {id} does not follow the metadata log: start it as a controller of this cluster first"
            ))
        })?;
        // Klamm's controllers report their listeners themselves.
        add_voter(cluster, observer, Vec::new()).await?;
    }
    Ok(())
}

pub(crate) async fn remove(cluster: &mut Cluster, id: i32) -> Result<ExitCode, Failure> {
    let members = members(cluster).await?;
    let Some(voter) = find(&members.current_voters, id) else {
        println!("node {id} is not a voter");
        return Ok(ExitCode::SUCCESS);
    };
    remove_voter(cluster, voter).await?;
    println!("node {id} is no longer a voter");
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn add_voter(
    cluster: &mut Cluster,
    observer: &ReplicaState,
    listeners: Vec<Listener>,
) -> Result<(), Failure> {
    let id = observer.replica_id.0;
    let request = AddRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_timeout_ms(TIMEOUT_MS)
        .with_listeners(listeners)
        .with_voter_id(id)
        .with_voter_directory_id(observer.replica_directory_id);
    let response = cluster.ask(Destination::AnyBroker, |_| request).await?;
    check(response.error_code, response.error_message.as_deref(), format!("could not add controller {id}"))?;
    Ok(())
}

pub(super) async fn remove_voter(cluster: &mut Cluster, voter: &ReplicaState) -> Result<(), Failure> {
    let id = voter.replica_id.0;
    let request = RemoveRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_voter_id(id)
        .with_voter_directory_id(voter.replica_directory_id);
    let response = cluster.ask(Destination::AnyBroker, |_| request).await?;
    // An active controller that removes itself steps down, and the broker may repeat the request at its successor.
    if response.error_code == ErrorCode::VoterNotFound.code()
        && find(&members(cluster).await?.current_voters, id).is_none()
    {
        return Ok(());
    }
    check(response.error_code, response.error_message.as_deref(), format!("could not remove controller {id}"))?;
    Ok(())
}
