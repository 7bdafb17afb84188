//! Examines the cluster for the list of findings, from this broker's metadata and the reports of all brokers.

use crate::console::brokers;
use crate::console::reports::Reports;
use crate::console::request::PageRequest;
use crate::metadata::{ClusterImage, Topic};
use crate::tools::balance::{BrokerFault, PartitionState, QuorumResponse, Survey};
use crate::tools::health::Examination;
use crate::wire::api::NodeRole;
use crate::wire::founding;
use klamm_services::recovery::query::Findings;
use std::collections::BTreeMap;
use std::time::Duration;

/// If the active controller takes longer, the page says nothing about the voters.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn examine(request: &PageRequest, image: &ClusterImage, reports: &Reports) -> Examination {
    let mut survey = Survey {
        brokers: broker_faults(request, image),
        partitions: partitions(request, image),
        quorum: quorum(request),
        ..Survey::default()
    };
    if let QuorumResponse::Described(quorum) = &survey.quorum {
        survey.namesakes = founding::decode_namesakes(&quorum.unknown_tagged_fields);
    }
    let reports = reports.by_broker().map(|(broker, report)| {
        let list = report.findings.clone();
        let data = match report.data.clone().unwrap_or_else(|| Ok(Findings::default())) {
            // The list then has the cause.
            Err(_) if !list.is_empty() => Ok(Findings::default()),
            data => data,
        };
        (broker, data.map(|data| Findings { list, ..data }))
    });
    Examination::new(survey, reports.collect())
}

fn broker_faults(request: &PageRequest, image: &ClusterImage) -> BTreeMap<i32, Option<BrokerFault>> {
    let services = request.services();
    let node_id = services.config.node_id;
    let down = || BrokerFault::Down("it sends no heartbeats".into());
    let mut faults = BTreeMap::from_iter(image.brokers.values().map(|broker| (broker.id.0, broker.fenced.then(down))));
    faults.extend(brokers::down(image, node_id).into_iter().map(|id| (id, Some(down()))));
    if services.role == NodeRole::Broker {
        faults.insert(node_id.0, request.running.context.is_fenced().then_some(BrokerFault::Fenced));
    }
    faults
}

fn partitions(request: &PageRequest, image: &ClusterImage) -> BTreeMap<(String, i32), PartitionState> {
    let mut partitions = Vec::new();
    for topic in image.topics() {
        let min_isr = min_isr(request, topic);
        for (index, partition) in (0..).zip(&topic.partitions) {
            // The new replica of a move is not expected to be in sync.
            let expected = partition.replicas.iter();
            let expected = expected.filter(|id| partition.isr.contains(id) || !partition.placement.adding.contains(id));
            let state = PartitionState {
                leader: partition.leader.map_or(-1, |id| id.0),
                replicas: expected.map(|id| id.0).collect(),
                isr: partition.isr.iter().map(|id| id.0).collect(),
                min_isr,
                ..PartitionState::default()
            };
            partitions.push(((topic.name.as_str().to_owned(), index), state));
        }
    }
    partitions.into_iter().collect()
}

fn quorum(request: &PageRequest) -> QuorumResponse {
    let services = request.services();
    if services.role == NodeRole::Controller {
        return QuorumResponse::Hidden;
    }
    if services.membership.quorum_state().leader.is_none() {
        return QuorumResponse::Missing;
    }
    let described = request.wait(services.membership.describe_quorum(QUORUM_TIMEOUT));
    described.map_or(QuorumResponse::Hidden, |quorum| QuorumResponse::Described(Box::new(quorum)))
}

/// A topic's `min.insync.replicas`.
pub(in crate::console) fn min_isr(request: &PageRequest, topic: &Topic) -> usize {
    let own = topic.configs.get("min.insync.replicas").and_then(|count| count.trim().parse().ok());
    own.unwrap_or_else(|| request.services().partitions.config().log.insync_replicas_min as usize)
}
