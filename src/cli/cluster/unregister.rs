//! `klamm cluster unregister`: removes a broker that has stopped for good from the cluster's metadata.
//!
//! Invariants:
//! * a broker that serves clients is never unregistered, although controllers would do that;
//! * the command succeeds if there is nothing to do, so that it can be repeated after a lost response.

use super::controllers::{find, members};
use super::nodes::partition_states;
use crate::client::{Cluster, Destination, check};
use crate::types::text::plural;
use crate::wire::ErrorCode;
use crate::{Confirmation, FAILED, Failure};
use clap::Args;
use kafka_protocol::messages::{BrokerId, UnregisterBrokerRequest};
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Longer than the default of `broker.session.timeout.ms`.
const FENCING_TIME_MAX: Duration = Duration::from_secs(20);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Args, Clone, Debug)]
pub struct Arguments {
    /// Node ID of the broker.
    id: i32,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub async fn run(cluster: &mut Cluster, arguments: &Arguments) -> Result<ExitCode, Failure> {
    let Arguments { id, confirmation } = *arguments;
    if is_running(cluster, id).await? {
        return Ok(refuse_running(id));
    }
    let partitions = partition_states(cluster.metadata(None).await?.topics);
    let held = || partitions.values().filter(|partition| partition.replicas.contains(&id));
    if let count @ 1.. = held().count() {
        let preview = format!(
            "Broker {id} still has {}, {} of them in partitions without a leader. They stay missing until \
             `klamm cluster rebalance --drain {id}` replaces them.",
            plural(count, "replica"),
            held().filter(|partition| partition.leader < 0).count()
        );
        if !confirmation.confirm(&preview, "Unregister it anyway?")? {
            return Ok(ExitCode::SUCCESS);
        }
        // The broker may have returned during the question.
        cluster.metadata(Some(Vec::new())).await?;
        if is_running(cluster, id).await? {
            return Ok(refuse_running(id));
        }
    } else if confirmation.dry_run {
        eprintln!("broker {id} has no replicas, and can be unregistered");
        return Ok(ExitCode::SUCCESS);
    }
    let request = |_| UnregisterBrokerRequest::default().with_broker_id(BrokerId(id));
    let response = cluster.ask(Destination::AnyBroker, request).await?;
    if response.error_code == ErrorCode::BrokerIdNotRegistered.code() {
        println!("broker {id} is not registered");
    } else {
        check(response.error_code, response.error_message.as_deref(), format!("could not unregister broker {id}"))?;
        println!("broker {id} is no longer registered");
    }
    if members(cluster).await.is_ok_and(|quorum| find(&quorum.current_voters, id).is_some()) {
        eprintln!(
            "klamm: node {id} is still a voter. To remove it from the quorum, run `klamm cluster remove-controller {id}`"
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn refuse_running(id: i32) -> ExitCode {
    eprintln!(
        "klamm: cannot unregister broker {id}: it is running. Run `klamm cluster rebalance --drain {id}`, and stop it"
    );
    ExitCode::from(FAILED)
}

/// Whether a broker is unfenced. One that does not respond may have crashed a moment ago, so this waits for the end of its session.
async fn is_running(cluster: &mut Cluster, id: i32) -> Result<bool, Failure> {
    let deadline = Instant::now() + FENCING_TIME_MAX;
    while cluster.brokers().contains(&id) {
        let responds = matches!(timeout(RESPONSE_TIMEOUT, cluster.take_connection(id)).await, Ok(Ok(_)));
        if responds || Instant::now() >= deadline {
            return Ok(true);
        }
        sleep(POLL_INTERVAL).await;
        cluster.metadata(Some(Vec::new())).await?;
    }
    Ok(false)
}
