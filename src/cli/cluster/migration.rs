//! `klamm cluster take-over` and `hand-over`: replace the controllers of Apache Kafka by those of Klamm, and the other way around.
//!
//! Invariants:
//! * both commands read the state of the quorum before each step, so they can be repeated after any failure;
//! * a takeover removes Kafka's leader last. Klamm does not vote, so the last of Kafka's controllers could not be elected.

use super::controllers::{add_voter, find, members, remove_voter};
use crate::client::{Cluster, Connection, Destination, Settings, check, text};
use crate::tools::balance::is_caught_up;
use crate::wire::api::FORCE_TAKEOVER;
use crate::wire::extensions::SUCCESSORS_TAG;
use crate::{FAILED, Failure, usage};
use clap::Args;
use kafka_protocol::messages::add_raft_voter_request::Listener;
use kafka_protocol::messages::describe_quorum_response::{PartitionData, ReplicaState};
use kafka_protocol::messages::{AddRaftVoterRequest, EnvelopeRequest};
use klamm_config::parse_voters;
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long the steps are retried.
const PATIENCE: Duration = Duration::from_secs(60);
/// A broker may keep a request for a controller that has been replaced.
const STEP_TIMEOUT: Duration = Duration::from_secs(8);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

#[derive(Args, Clone, Debug)]
pub struct TakeOver {
    /// Klamm's controllers, each as ID@HOST:PORT, separated by commas.
    #[arg(required = true, value_delimiter = ',')]
    controllers: Vec<String>,
    /// Name of the controllers' listener, as in controller.listener.names.
    #[arg(long, value_name = "NAME", default_value = "CONTROLLER")]
    listener: String,
    /// Finish a takeover by connecting directly to Klamm's controllers. Apache Kafka's controllers must never start again.
    #[arg(long)]
    pub(super) force: bool,
}

impl TakeOver {
    fn voters(&self) -> Result<BTreeMap<i32, String>, Failure> {
        let voters = parse_voters(&self.controllers).map_err(|_| usage("write each controller as ID@HOST:PORT"))?;
        Ok(voters.into_iter().map(|(id, address)| (id.0, address)).collect())
    }
}

pub(super) async fn take_over(cluster: &mut Cluster, arguments: &TakeOver) -> Result<ExitCode, Failure> {
    let voters = arguments.voters()?;
    let (first, address) = voters.first_key_value().expect("the argument is required");
    let endpoint =
        address.rsplit_once(':').and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse().ok()?)));
    let (host, port) = endpoint.ok_or_else(|| usage(format!("{address} has no valid port")))?;
    let listener = Listener::default().with_name(text(&arguments.listener)).with_host(text(host)).with_port(port);
    let step = async |cluster: &mut Cluster, quorum: &PartitionData| {
        if find(&quorum.current_voters, *first).is_none() {
            quorum.current_voters.iter().try_for_each(|voter| check_caught_up(quorum, voter))?;
            let observer = find(&quorum.observers, *first)
                .ok_or_else(|| usage(format!("controller {first} does not follow the metadata log; see its log")))?;
            check_caught_up(quorum, observer)?;
            add_voter(cluster, observer, vec![listener.clone()]).await?;
            eprintln!("added controller {first}, which stands for all of Klamm's");
            return Ok(());
        }
        // Silent voters go first, because the remaining ones must be a majority.
        let others = quorum.current_voters.iter().filter(|voter| voter.replica_id.0 != *first);
        let next = others.min_by_key(|voter| (voter.replica_id == quorum.leader_id, voter.last_fetch_timestamp));
        let next = next.ok_or_else(|| usage("Klamm's controllers are not active yet"))?;
        eprintln!("removing controller {}", next.replica_id.0);
        remove_voter(cluster, next).await
    };
    until_one_leads(cluster, &Vec::from_iter(voters.keys().copied()), step).await
}

fn check_caught_up(quorum: &PartitionData, replica: &ReplicaState) -> Result<(), Failure> {
    if is_caught_up(quorum, replica) {
        return Ok(());
    }
    Err(usage(format!("controller {} is down or behind; see its log", replica.replica_id.0)))
}

/// Asks each of Klamm's controllers to finish the takeover. Only the one that leads it can.
pub(super) async fn force_take_over(settings: &Settings, arguments: &TakeOver) -> Result<ExitCode, Failure> {
    for (id, address) in arguments.voters()? {
        let error = async {
            let request = |_| EnvelopeRequest::default().with_request_data(FORCE_TAKEOVER.into());
            let response = Connection::open(&address, settings).await?.ask(request).await?;
            check(response.error_code, None, "takeover").map(|()| response.response_data.unwrap_or_default())
        };
        match error.await {
            Ok(error) if error.is_empty() => {
                println!("Klamm's controllers have taken over");
                return Ok(ExitCode::SUCCESS);
            }
            Ok(error) => eprintln!("klamm: controller {id}: {}", String::from_utf8_lossy(&error)),
            Err(error) => eprintln!("klamm: controller {id}: {error}"),
        }
    }
    Ok(ExitCode::from(FAILED))
}

pub(super) async fn hand_over(cluster: &mut Cluster, ids: &[i32]) -> Result<ExitCode, Failure> {
    let successors: Vec<u8> = ids.iter().flat_map(|id| id.to_be_bytes()).collect();
    // Without a voter, the request is invalid at a controller that ignores the tagged field.
    let request = AddRaftVoterRequest::default().with_cluster_id(None).with_voter_id(-1);
    let request = request.with_unknown_tagged_field(SUCCESSORS_TAG, successors.into());
    let step = async |cluster: &mut Cluster, _: &PartitionData| {
        let response = cluster.ask(Destination::AnyBroker, |_| request.clone()).await?;
        Ok(check(response.error_code, response.error_message.as_deref(), "could not hand over")?)
    };
    until_one_leads(cluster, ids, step).await
}

/// Repeats a step until one of these controllers is active. Reports each new obstacle.
async fn until_one_leads(
    cluster: &mut Cluster,
    ids: &[i32],
    step: impl AsyncFn(&mut Cluster, &PartitionData) -> Result<(), Failure>,
) -> Result<ExitCode, Failure> {
    let deadline = Instant::now() + PATIENCE;
    let mut reported = String::new();
    loop {
        let attempt = timeout(STEP_TIMEOUT, async {
            let quorum = members(cluster).await?;
            if ids.contains(&quorum.leader_id.0) {
                return Ok(Some(quorum.leader_id.0));
            }
            step(cluster, &quorum).await.map(|()| None)
        });
        let obstacle = match attempt.await {
            Ok(Ok(Some(leader))) => {
                println!("controller {leader} is active");
                return Ok(ExitCode::SUCCESS);
            }
            Ok(Ok(None)) => continue,
            Ok(Err(failure)) => failure.to_string(),
            Err(_) => "no controller is active".into(),
        };
        if Instant::now() >= deadline {
            eprintln!("klamm: {obstacle}. docs/operations/migration.md says how to continue");
            return Ok(ExitCode::from(FAILED));
        }
        if obstacle != reported {
            eprintln!("waiting: {obstacle}");
            reported = obstacle;
        }
        sleep(RETRY_PAUSE).await;
    }
}
