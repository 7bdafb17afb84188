//! Asks the quorum and every broker how they are.
//!
//! A broker is down if it does not respond at its advertised address within five seconds (`request.timeout.ms`). A
//! stopped broker is reported until it is unregistered. A controller is behind if it has not caught up with the
//! metadata log in the last three seconds. A transaction hangs if it has been idle for ten seconds, and no coordinator
//! has it open. A disk counts as full with less than 65 MiB free, or below 512 MiB with less than an eighth of its size
//! plus 1 MiB.
//!
//! Invariants:
//! * nodes are asked at the same time, and each question has a deadline, so that frozen nodes cost one timeout together;
//! * partitions come from a broker that reaches the active controller, if any does.

use crate::client::{Connection, Error, Settings, address, check, open_socket, quorum_request, topic_name};
use crate::cluster::nodes::{partition_states, registered_brokers_request, setting_request};
use crate::tools::balance::{BrokerFault, PartitionState, QuorumResponse, Survey};
use crate::tools::health::Examination;
use crate::types::text::compact_duration;
use crate::wire::{ErrorCode, failed_links, founding, refused_leads};
use futures_util::future::{join, join_all, select_ok};
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    DescribeLogDirsRequest, ListPartitionReassignmentsRequest, MetadataRequest, MetadataResponse,
};
use klamm_services::recovery::query::{Findings, Query};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::timeout;

/// The default of `[storage] reserve`. Klamm rejects records before it uses this space, or an eighth of a small disk.
const RESERVE_BYTES: i64 = 64 << 20;
/// The space beyond the reserve that a broker needs to accept records again.
const FREE_BYTES_MIN: i64 = 1 << 20;
/// How long to wait for a connection to a broker that has not responded.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// The cluster according to one broker.
struct View {
    address: String,
    cluster_id: Option<String>,
    has_controller: bool,
    brokers: BTreeMap<i32, Listed>,
    partitions: BTreeMap<(String, i32), PartitionState>,
}

/// A registered broker.
struct Listed {
    address: String,
    is_fenced: bool,
}

/// What a broker reports about itself.
#[derive(Default)]
struct Report {
    fault: Option<BrokerFault>,
    /// The partitions whose logs it cannot use.
    offline: Vec<(String, i32)>,
    /// The partitions that it refuses to lead.
    refused: Vec<(String, i32)>,
    /// The brokers that do not answer its probes.
    unreachable: Vec<i32>,
}

/// Asks all nodes, each within the timeout of `settings`.
///
/// # Errors
/// No bootstrap server responds.
pub(super) async fn examine(settings: &Settings) -> Result<Examination, Error> {
    if settings.brokers.is_empty() {
        return Err(Error::Usage("no broker address is configured".into()));
    }
    let views = settings.brokers.iter().map(|address| Box::pin(read_view(address, settings)));
    let mut view = select_ok(views).await?.0;
    let (mut survey, better_source) = ask_nodes(&view, settings).await;
    if let Some(address) = better_source
        && let Ok(newer) = read_view(&address, settings).await
    {
        view = newer;
        survey = ask_nodes(&view, settings).await.0;
    }
    if let QuorumResponse::Described(quorum) = &survey.quorum {
        survey.namesakes = founding::decode_namesakes(&quorum.unknown_tagged_fields);
    }
    if survey.quorum == QuorumResponse::Missing {
        find_waiting(&mut survey, &view).await;
    }
    let reports = ask_for_findings(&survey, &view, settings).await;
    let mut examined = Examination::new(survey, reports);
    let ill = examined.survey.diagnose().partitions;
    if !ill.is_empty() {
        let topics = ill.iter().map(|ill| ill.partition.0.as_str()).collect();
        // The partitions are reported in any case. Without the setting, some of them only seem to take writes.
        let required = min_insync_replicas(&view.address, settings, topics).await.unwrap_or_default();
        for ((topic, _), partition) in &mut examined.survey.partitions {
            partition.min_isr = required.get(topic).copied().unwrap_or(1);
        }
    }
    Ok(examined)
}

/// Asks the brokers that serve clients. Leaves out those that lack the query, or do not allow it.
async fn ask_for_findings(
    survey: &Survey,
    view: &View,
    settings: &Settings,
) -> BTreeMap<i32, Result<Findings, String>> {
    let requests = view.brokers.iter().filter(|(id, _)| survey.is_serving(**id)).map(async |(id, listed)| {
        (
            *id,
            converse(&listed.address, settings, async |connection| {
                Query::Findings.ask_on::<Findings>(connection).await
            })
            .await,
        )
    });
    let mut all = BTreeMap::new();
    for (id, reply) in join_all(requests).await {
        match reply {
            Ok(Some(found)) => drop(all.insert(id, Ok(found))),
            Err(error @ (Error::Unreachable { .. } | Error::Usage(_))) => drop(all.insert(id, Err(error.to_string()))),
            Ok(None) | Err(_) => {}
        }
    }
    all
}

/// Whether a process listens at this address.
pub(super) async fn is_listening(address: &str) -> bool {
    open_socket(address, CONNECT_TIMEOUT).await.is_ok()
}

/// A broker that starts binds its listeners first, but may need a controller before it responds.
async fn find_waiting(survey: &mut Survey, view: &View) {
    let down = survey.brokers.iter_mut().filter(|(_, fault)| matches!(fault, Some(BrokerFault::Down(_))));
    let checks = down.map(|(id, fault)| async move {
        if is_listening(&view.brokers[id].address).await {
            *fault = Some(BrokerFault::Waiting);
        }
    });
    join_all(checks).await;
}

/// Asks the brokers of a view. If its source is out of contact with the controllers, also returns the address of a broker that is not.
async fn ask_nodes(view: &View, settings: &Settings) -> (Survey, Option<String>) {
    let requests = view.brokers.iter().map(|(id, listed)| async move {
        let (report, quorum) = join(ask_broker(*id, view, settings), ask_quorum(&listed.address, view, settings)).await;
        (*id, listed, report, quorum)
    });
    let (responses, quorum) = join(join_all(requests), ask_quorum(&view.address, view, settings)).await;
    let mut survey =
        Survey { brokers: BTreeMap::new(), partitions: view.partitions.clone(), quorum, ..Survey::default() };
    let in_contact = responses.iter().find(|(.., report, quorum)| {
        *quorum != QuorumResponse::Missing && !matches!(report.fault, Some(BrokerFault::OtherCluster(_)))
    });
    let mut better_source = None;
    if let Some((_, listed, _, quorum)) = in_contact.filter(|_| survey.quorum == QuorumResponse::Missing) {
        survey.quorum = quorum.clone();
        better_source = Some(listed.address.clone());
    }
    for (id, _, report, quorum) in responses {
        let is_cut_off = quorum == QuorumResponse::Missing && survey.quorum != QuorumResponse::Missing;
        survey.brokers.insert(id, report.fault.or(is_cut_off.then_some(BrokerFault::CutOff)));
        // The broker's own metadata may be older than the view.
        let leads = |name: &(String, i32)| view.partitions.get(name).is_some_and(|one| one.leader == id);
        survey.refused.extend(report.refused.into_iter().filter(leads));
        survey.failed_links.extend(report.unreachable.into_iter().map(|to| (id, to)));
        for name in report.offline {
            if let Some(partition) = survey.partitions.get_mut(&name).filter(|partition| partition.leader == id) {
                partition.leader = -1;
            }
        }
    }
    (survey, better_source)
}

async fn read_view(at: &str, settings: &Settings) -> Result<View, Error> {
    let (metadata, registered) = converse(at, settings, async |connection| {
        let all = |version| MetadataRequest::default().with_topics((version == 0).then(Vec::new));
        let metadata = connection.ask(all).await?;
        match connection.ask(registered_brokers_request).await {
            Ok(described) => Ok((metadata, described.brokers)),
            Err(Error::Unsupported { .. }) => Ok((metadata, Vec::new())),
            Err(error) => Err(error),
        }
    })
    .await?;
    let unfenced = metadata.brokers.iter().map(|one| (one.node_id.0, address(&one.host, one.port), false));
    let registered = registered.iter().map(|one| (one.broker_id.0, address(&one.host, one.port), one.is_fenced));
    let brokers = unfenced.chain(registered).map(|(id, address, is_fenced)| (id, Listed { address, is_fenced }));
    Ok(View {
        address: at.to_owned(),
        cluster_id: metadata.cluster_id.as_ref().map(ToString::to_string),
        has_controller: metadata.controller_id.0 >= 0,
        brokers: brokers.collect(),
        partitions: partition_states(metadata.topics),
    })
}

async fn ask_broker(id: i32, view: &View, settings: &Settings) -> Report {
    let listed = &view.brokers[&id];
    // A failed replica leaves the ISR. The last one stays the leader, and only its own metadata shows the failure.
    let may_have_failed = |partition: &PartitionState| {
        let is_out = partition.leader < 0 || !partition.isr.contains(&id);
        partition.isr == [id] || (is_out && partition.replicas.contains(&id))
    };
    let suspect = view.partitions.iter().filter(|(_, partition)| may_have_failed(partition));
    let topics: BTreeSet<&str> = suspect.map(|((topic, _), _)| topic.as_str()).collect();
    let topics = topics.into_iter().map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(name))));
    let request = |version| {
        // Before version 4, a request that names a topic creates it if it was deleted meanwhile.
        let topics = if version < 4 { Vec::new() } else { topics.collect() };
        MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(version < 4)
    };
    let metadata = converse(&listed.address, settings, async |connection| connection.ask(request).await);
    let (metadata, Report { fault: disk_fault, refused, unreachable, .. }) =
        join(metadata, ask_disk(&listed.address, settings)).await;
    let failed = |fault| Report { fault: Some(fault), ..Report::default() };
    let metadata = match metadata {
        Ok(metadata) => metadata,
        Err(Error::Unreachable { address, reason }) => {
            return failed(BrokerFault::Down(format!("{address}: {reason}")));
        }
        Err(error) => return failed(BrokerFault::Down(error.to_string())),
    };
    match metadata.cluster_id.as_deref() {
        Some(other) if view.cluster_id.as_deref().is_some_and(|own| own != other) => {
            failed(BrokerFault::OtherCluster(other.to_owned()))
        }
        _ if listed.is_fenced && disk_fault == Some(BrokerFault::DiskFailed) => {
            failed(BrokerFault::FencedWithFailedDisk)
        }
        _ if listed.is_fenced => failed(BrokerFault::Fenced),
        _ => {
            let mut offline = offline_at(id, &metadata);
            if disk_fault.is_none() && !offline.is_empty() {
                // An empty replica in a new directory counts as offline while it waits for a leader.
                let working = working_logs(&listed.address, settings, &offline).await.unwrap_or_default();
                let leads = |name: &(String, i32)| view.partitions.get(name).is_some_and(|one| one.leader == id);
                offline.retain(|name| leads(name) || !working.contains(name));
            }
            Report {
                fault: disk_fault.or((!offline.is_empty()).then_some(BrokerFault::LogFailed)),
                offline,
                refused,
                unreachable,
            }
        }
    }
}

/// The partitions whose replica on this broker is offline.
fn offline_at(id: i32, metadata: &MetadataResponse) -> Vec<(String, i32)> {
    let by_topic = metadata.topics.iter().flat_map(|topic| {
        let offline =
            topic.partitions.iter().filter(move |one| one.offline_replicas.iter().any(|broker| broker.0 == id));
        offline.filter_map(|partition| Some((topic.name.as_ref()?.to_string(), partition.partition_index)))
    });
    by_topic.collect()
}

/// Those of these partitions whose logs the broker can use.
async fn working_logs(
    address: &str,
    settings: &Settings,
    partitions: &[(String, i32)],
) -> Result<BTreeSet<(String, i32)>, Error> {
    let topics = partitions.chunk_by(|one, next| one.0 == next.0).map(|same_topic| {
        let indexes = same_topic.iter().map(|(_, index)| *index).collect();
        DescribableLogDirTopic::default().with_topic(topic_name(&same_topic[0].0)).with_partitions(indexes)
    });
    let topics: Vec<DescribableLogDirTopic> = topics.collect();
    let request = |_| DescribeLogDirsRequest::default().with_topics(Some(topics));
    let described = converse(address, settings, async |connection| connection.ask(request).await).await?;
    let mut working = BTreeSet::new();
    for topic in described.results.iter().flat_map(|directory| &directory.topics) {
        working.extend(topic.partitions.iter().map(|one| (topic.name.to_string(), one.partition_index)));
    }
    Ok(working)
}

async fn ask_disk(address: &str, settings: &Settings) -> Report {
    let request = |_| DescribeLogDirsRequest::default().with_topics(Some(Vec::new()));
    match converse(address, settings, async |connection| connection.ask(request).await).await {
        Ok(described) => Report {
            fault: fault_of(&described.results),
            unreachable: failed_links::decode(&described.unknown_tagged_fields),
            refused: refused_leads::decode(&described.unknown_tagged_fields),
            ..Report::default()
        },
        Err(Error::Unsupported { .. }) => Report::default(),
        Err(_) => Report { fault: Some(BrokerFault::DiskFailed), ..Report::default() },
    }
}

fn fault_of(directories: &[DescribeLogDirsResult]) -> Option<BrokerFault> {
    let failed = directories.iter().filter(|directory| directory.error_code != 0).count();
    if failed > 0 {
        // Apache Kafka continues with its other directories.
        return Some(if failed == directories.len() { BrokerFault::DiskFailed } else { BrokerFault::LogFailed });
    }
    directories.iter().any(is_full).then_some(BrokerFault::DiskFull)
}

/// Older brokers report −1 for the sizes.
fn is_full(directory: &DescribeLogDirsResult) -> bool {
    let needed = RESERVE_BYTES.min(directory.total_bytes / 8) + FREE_BYTES_MIN;
    directory.total_bytes > 0 && (0..needed).contains(&directory.usable_bytes)
}

/// Asks the active controller through this broker.
async fn ask_quorum(address: &str, view: &View, settings: &Settings) -> QuorumResponse {
    let described = converse(address, settings, async |connection| {
        let described = connection.ask(|_| quorum_request()).await?;
        check(described.error_code, None, "the metadata quorum")?;
        // A leader that has just lost its majority still describes the quorum. Klamm's responds to this request only with a majority.
        let no_moves = |_| ListPartitionReassignmentsRequest::default().with_topics(Some(Vec::new()));
        check(connection.ask(no_moves).await?.error_code, None, "the active controller")?;
        Ok(described.topics.into_iter().flat_map(|topic| topic.partitions).find(|quorum| quorum.error_code == 0))
    });
    match described.await {
        Ok(Some(quorum)) => QuorumResponse::Described(Box::new(quorum)),
        // Only the active controller checks the permissions for a forwarded request.
        Err(error) if error.code() == Some(ErrorCode::ClusterAuthorizationFailed.code()) => QuorumResponse::Hidden,
        // With ZooKeeper, the metadata names the real controller.
        Err(Error::Unsupported { .. }) if view.has_controller => QuorumResponse::Hidden,
        Ok(None) | Err(_) => QuorumResponse::Missing,
    }
}

async fn min_insync_replicas(
    address: &str,
    settings: &Settings,
    topics: BTreeSet<&str>,
) -> Result<BTreeMap<String, usize>, Error> {
    let request = |_| setting_request(topics, "min.insync.replicas");
    let described = converse(address, settings, async |connection| connection.ask(request).await).await?;
    let values = described.results.into_iter().filter_map(|topic| {
        let value = topic.configs.into_iter().find_map(|config| config.value)?;
        Some((topic.resource_name.to_string(), value.parse().ok()?))
    });
    Ok(values.collect())
}

/// Opens a connection and sends requests, all within one timeout.
async fn converse<T>(
    address: &str,
    settings: &Settings,
    requests: impl AsyncFnOnce(&mut Connection) -> Result<T, Error>,
) -> Result<T, Error> {
    let done = timeout(settings.timeout, async { requests(&mut Connection::open(address, settings).await?).await });
    done.await.unwrap_or_else(|_| {
        let reason = format!("no response within {}", compact_duration(settings.timeout));
        Err(Error::Unreachable { address: address.to_owned(), reason })
    })
}
