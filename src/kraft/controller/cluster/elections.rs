//! Elections that are requested, and those that the controller repeats: back to preferred leaders, and for partitions without a leader.
//!
//! Source: `ReplicationControlManager.electLeaders`, `maybeBalancePartitionLeaders`, `maybeElectUncleanLeaders` (KIP-460, KIP-966).

use super::ClusterSettings;
use super::best_replica::best_electable;
use super::changes::Changes;
use super::partition_change::{Election, PartitionChange};
use super::request_error::{PartitionErrors, RequestError};
use crate::client::topic_name;
use crate::controller::Decision;
use crate::metadata::{ClusterImage, PartitionRegistration, Topic};
use crate::types::{PartitionIndex, QUOTED_BYTES_MAX, TopicId, shortened};
use crate::wire::ErrorCode;
use crate::wire::extensions::ACCEPTED_LOGS_TAG;
use crate::wire::replica_logs::ReplicaLog;
use kafka_protocol::messages::ElectLeadersRequest;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use std::collections::HashMap;

/// How many leaders the controller elects at a time (`ReplicationControlManager.MAX_ELECTIONS_PER_IMBALANCE`).
pub(super) const ELECTIONS_MAX: usize = 1000;

/// A requested election, and the logs among which an unclean one chooses.
struct Requested {
    election: Election,
    logs: HashMap<(TopicId, PartitionIndex), Vec<ReplicaLog>>,
    /// The operator has chosen the logs, so a partition without any is not the one that was meant.
    needs_log: bool,
}

/// Decides ElectLeaders. An unclean election takes the best of a partition's `logs`; without any, its first running replica, unless
/// the request lists the logs that it accepts.
pub(super) fn decide(
    image: &ClusterImage,
    settings: &ClusterSettings,
    request: &ElectLeadersRequest,
    logs: &[ReplicaLog],
) -> Result<Decision<Vec<ReplicaElectionResult>>, RequestError> {
    let election = match request.election_type {
        0 => Election::Preferred,
        1 => Election::Forced,
        other => return Err(RequestError::new(ErrorCode::InvalidRequest, format!("Unknown election type {other}"))),
    };
    let accepted = request.unknown_tagged_fields.get(&ACCEPTED_LOGS_TAG).and_then(|field| ReplicaLog::decode(field));
    let needs_log = election == Election::Forced && accepted.is_some();
    let mut requested = Requested { election, logs: HashMap::new(), needs_log };
    for log in logs.iter().filter(|_| election == Election::Forced) {
        requested.logs.entry((log.topic, log.index)).or_default().push(*log);
    }
    let mut changes = Changes::new(image, settings);
    let mut errors = PartitionErrors::default();
    let results = match &request.topic_partitions {
        Some(topics) => topics.iter().map(|wanted| elect_in(&mut changes, wanted, &requested, &mut errors)).collect(),
        None => image.topics().map(|topic| elect_needed(&mut changes, topic, &requested)).collect(),
    };
    Ok(changes.with_reply(results))
}

/// The results of a request that is rejected as a whole.
pub(super) fn refuse_all(request: &ElectLeadersRequest, error: &RequestError) -> Vec<ReplicaElectionResult> {
    let topics = request.topic_partitions.iter().flatten().map(|wanted| {
        let partitions = wanted.partitions.iter().map(|index| {
            let result = PartitionResult::default().with_partition_id(*index);
            result.with_error_code(error.code.code()).with_error_message(error.message())
        });
        ReplicaElectionResult::default().with_topic(wanted.topic.clone()).with_partition_result(partitions.collect())
    });
    topics.collect()
}

/// Elects leaders for all partitions of a topic. The result contains only those that need an election.
fn elect_needed(changes: &mut Changes<'_>, topic: &Topic, requested: &Requested) -> ReplicaElectionResult {
    let partitions = (0..).zip(&topic.partitions).map(|(index, _)| index).collect();
    let wanted = TopicPartitions::default().with_topic(topic_name(topic.name.as_str())).with_partitions(partitions);
    let mut result = elect_in(changes, &wanted, requested, &mut PartitionErrors::default());
    result.partition_result.retain(|result| result.error_code != ErrorCode::ElectionNotNeeded.code());
    result
}

fn elect_in(
    changes: &mut Changes<'_>,
    wanted: &TopicPartitions,
    requested: &Requested,
    errors: &mut PartitionErrors,
) -> ReplicaElectionResult {
    let partitions = wanted.partitions.iter().map(|index| {
        let elected = elect(changes, wanted.topic.as_str(), *index, requested);
        let (code, text) = errors.code_and_message(elected);
        PartitionResult::default().with_partition_id(*index).with_error_code(code).with_error_message(text)
    });
    let partitions = partitions.collect();
    ReplicaElectionResult::default().with_topic(wanted.topic.clone()).with_partition_result(partitions)
}

fn elect(changes: &mut Changes<'_>, name: &str, index: i32, requested: &Requested) -> Result<(), RequestError> {
    let unknown = |text: String| RequestError::new(ErrorCode::UnknownTopicOrPartition, text);
    let topic = changes
        .image()
        .topic(name)
        .ok_or_else(|| unknown(format!("No such topic as {}", shortened(name, QUOTED_BYTES_MAX))))?;
    let index = PartitionIndex(index);
    let partition = changes.partition(topic, index);
    let partition = partition.ok_or_else(|| unknown(format!("No such partition as {name}-{index}")))?;
    let (is_needed, code, text) = if requested.election == Election::Preferred {
        let code = ErrorCode::PreferredLeaderNotAvailable;
        (!is_led_by_preferred_replica(partition), code, "The preferred leader was not available.")
    } else {
        let code = ErrorCode::EligibleLeadersNotAvailable;
        (partition.leader.is_none(), code, "Eligible topic partition leaders are not available.")
    };
    if !is_needed {
        let text = "Leader election not needed for topic partition.";
        return Err(RequestError::new(ErrorCode::ElectionNotNeeded, text));
    }
    let election = match requested.logs.get(&(topic.id, index)) {
        None if requested.needs_log => {
            return Err(RequestError::new(code, format!("{name} was deleted and created again: repeat the command")));
        }
        None => requested.election,
        Some(logs) => {
            let current = logs.iter().filter(|log| log.leader_epoch == partition.leader_epoch);
            let best = best_electable(|id| changes.can_be_forced(partition, id), partition, current)
                .ok_or_else(|| RequestError::new(code, text))?
                .broker;
            if partition.placement.eligible.contains(&best) { Election::Complete(best) } else { Election::Best(best) }
        }
    };
    match changes.change(topic, index, &PartitionChange { election, ..PartitionChange::default() }) {
        true => Ok(()),
        false => Err(RequestError::new(code, text)),
    }
}

fn is_led_by_preferred_replica(partition: &PartitionRegistration) -> bool {
    partition.leader.is_some() && partition.leader == partition.replicas.first().copied()
}

/// Moves leaderships back to preferred replicas, at most [`ELECTIONS_MAX`]. Returns their number.
pub(super) fn decide_balance(image: &ClusterImage, settings: &ClusterSettings) -> Decision<usize> {
    elect_where(image, settings, |_, _, partition| {
        (!is_led_by_preferred_replica(partition)).then_some(Election::Preferred)
    })
}

/// Elects leaders for partitions without one, where the topic allows to lose records. At most [`ELECTIONS_MAX`]; returns their number.
pub(super) fn decide_unclean(image: &ClusterImage, settings: &ClusterSettings) -> Decision<usize> {
    elect_where(image, settings, |changes, topic, partition| {
        let election = if partition.leader.is_none() { changes.election(topic) } else { Election::Online };
        (election == Election::Unclean).then_some(election)
    })
}

fn elect_where(
    image: &ClusterImage,
    settings: &ClusterSettings,
    election: impl Fn(&Changes<'_>, &Topic, &PartitionRegistration) -> Option<Election>,
) -> Decision<usize> {
    let mut changes = Changes::new(image, settings);
    let partitions = image.topics().flat_map(|topic| {
        (0..).map(PartitionIndex).zip(&topic.partitions).map(move |(index, partition)| (topic, index, partition))
    });
    for (topic, index, partition) in partitions {
        if changes.len() == ELECTIONS_MAX {
            break;
        }
        if let Some(election) = election(&changes, topic, partition) {
            changes.change(topic, index, &PartitionChange { election, ..PartitionChange::default() });
        }
    }
    let count = changes.len();
    changes.with_reply(count)
}
