//! Hands the cluster over to controllers of Apache Kafka: an AddRaftVoter request whose tagged field names all of them.
//!
//! Invariant: they become voters together, and only while each of them has the whole log. Added one by one, they could outvote
//! controllers of Klamm whose commits do not wait for them.

use crate::api::NodeContext;
use crate::kraft::controller::{ProposeError, Quorum, QuorumMember, Voter, VoterEndpoint};
use crate::metadata::ClusterImage;
use crate::runtime::logging::info;
use crate::types::BrokerId;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long the successors may take to catch up. Brokers wait five seconds for a response.
const CATCH_UP_TIME: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// `ids` has four bytes for each successor.
pub(crate) async fn hand_over(context: &NodeContext, quorum: &Quorum, ids: &[u8]) -> Result<(), String> {
    let ids: Vec<BrokerId> = match ids.as_chunks() {
        (ids @ [_, ..], []) => ids.iter().map(|id| BrokerId(i32::from_be_bytes(*id))).collect(),
        _ => return Err("the list of controllers is empty or malformed".into()),
    };
    if let Some(both) = quorum.members().iter().find(|member| is_combined(&context.image(), member)) {
        return Err(format!(
            "node {} is also a broker; separate the controllers first (docs/operations/migration.md)",
            both.id
        ));
    }
    let (deadline, since) = (Instant::now() + CATCH_UP_TIME, context.clock.now().0);
    loop {
        let image = context.image();
        image.check_no_mirrors()?;
        image.check_no_contracts()?;
        image.check_no_tiering()?;
        let successors: Result<BTreeMap<_, _>, String> =
            ids.iter().map(|id| Ok((*id, successor(context, &image, *id, since)?))).collect();
        let error = match successors {
            Err(error) => error,
            Ok(successors) => {
                // If this writes records, the image is stale, and the successors must fetch them first.
                let controller = context.controller().map_err(|error| error.to_string())?;
                controller.retire_controllers(&ids).await.map_err(|error| error.to_string())?;
                match quorum.end_with(image.position.offset, successors).await {
                    Ok(()) => break,
                    Err(error @ ProposeError::Stale) => error.to_string(),
                    Err(error) => return Err(error.to_string()),
                }
            }
        };
        if Instant::now() >= deadline {
            return Err(error);
        }
        sleep(RETRY_PAUSE).await;
    }
    info!("handed the cluster over to Apache Kafka; stop this controller when one of theirs is active");
    Ok(())
}

/// A broker gets its metadata only from the controller in its process, if it has one.
fn is_combined(image: &ClusterImage, member: &QuorumMember) -> bool {
    image.brokers.contains_key(&member.id) && (member.is_voter || member.is_responding)
}

/// A controller that has fetched from the end of the log since this time.
fn successor(context: &NodeContext, image: &ClusterImage, id: BrokerId, since: i64) -> Result<Voter, String> {
    let registered =
        image.controllers.get(&id).ok_or_else(|| format!("node {id} is not registered as a controller"))?;
    let mut observers = context.observers.list(context.clock.now()).into_iter();
    let found = observers.find(|((node, _), observer)| {
        *node == id && observer.end == image.position.offset && observer.fetched_at.0 > since
    });
    let ((_, directory_id), _) =
        found.ok_or_else(|| format!("node {id} is not a controller of Apache Kafka with the whole metadata log"))?;
    // A broker stays registered as the controller that it once was, and fetches the log like one.
    if image.brokers.contains_key(&id) {
        return Err(format!("node {id} is a broker; start separate controllers of Apache Kafka"));
    }
    let endpoints = registered.endpoints.iter().cloned().map(VoterEndpoint::from).collect();
    Ok(Voter { directory_id, endpoints })
}
