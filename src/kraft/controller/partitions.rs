//! Adds partitions to existing topics.
//!
//! The checks, their order and their messages are those of Kafka's `ReplicationControlManager.createPartitions`.

use super::error::quota_exceeded;
use super::placement::{led, place, set_first_epoch};
use super::topic::check_assignment;
use super::{Decision, TopicError, limits, mirrors};
use crate::metadata::records::MetadataRecord;
use crate::metadata::{ClusterImage, PartitionRegistration, Topic};
use crate::quota::MutationQuota;
use crate::types::{BrokerId, PartitionIndex};
use std::collections::HashMap;

/// A request for more partitions of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewPartitions {
    /// The topic.
    pub topic: String,
    /// The new number of partitions.
    pub count: i32,
    /// The replicas of each new partition; `None` lets the controller choose.
    pub assignments: Option<Vec<Vec<i32>>>,
    /// Whether a mirror asks for them, because its source has them.
    pub is_from_mirror: bool,
}

/// One result per topic, in the order of the request.
pub type CreatedPartitions = Vec<(String, Result<(), TopicError>)>;

/// Decides which topics get more partitions.
pub(super) fn decide_new_partitions(
    image: &ClusterImage,
    topics: &[NewPartitions],
    quota: &mut MutationQuota<'_>,
) -> Decision<CreatedPartitions> {
    let mut counts = HashMap::<&str, usize>::new();
    topics.iter().for_each(|topic| *counts.entry(&topic.topic).or_default() += 1);
    let mut records = Vec::new();
    let mut reply = Vec::new();
    for wanted in topics {
        if records.len() > limits::RECORDS_MAX {
            // The request fails as a whole. A few bytes of it can ask for millions of further records.
            break;
        }
        let result = match counts.remove(wanted.topic.as_str()) {
            None => continue,
            Some(1) => decide_topic(image, wanted, quota).map(|grown| records.extend(grown)),
            Some(_) => Err(TopicError::InvalidRequest("Duplicate topic name.".into())),
        };
        reply.push((wanted.topic.clone(), result));
    }
    (records, reply)
}

fn decide_topic(
    image: &ClusterImage,
    wanted: &NewPartitions,
    quota: &mut MutationQuota<'_>,
) -> Result<Vec<MetadataRecord>, TopicError> {
    let topic = image
        .topic(&wanted.topic)
        .ok_or_else(|| TopicError::UnknownTopic("This server does not host this topic-partition.".into()))?;
    let present = topic.partitions.len();
    let count = usize::try_from(wanted.count).unwrap_or(0);
    if count == present {
        return Err(TopicError::InvalidPartitions(format!("Topic already has {present} partition(s).")));
    }
    if count < present {
        let text = format!(
            "The topic {} currently has {present} partition(s); {} would not be an increase.",
            topic.name, wanted.count
        );
        return Err(TopicError::InvalidPartitions(text));
    }
    if count > super::PARTITIONS_PER_REQUEST_MAX {
        return Err(TopicError::PolicyViolation("Excessively large number of partitions per request.".into()));
    }
    if !wanted.is_from_mirror {
        mirrors::check_new_partitions(&topic.configs)?;
    }
    let added = count - present;
    if let Some(assignments) = &wanted.assignments {
        check_count(assignments, added)?;
    }
    quota.take(added).map_err(quota_exceeded)?;
    let mut added = match &wanted.assignments {
        Some(assignments) => assigned(image, topic, assignments)?,
        None => chosen(image, topic, count)?,
    };
    set_first_epoch(&topic.configs, &mut added);
    let numbered = (present..).zip(added).map(|(index, partition)| {
        let index = PartitionIndex(i32::try_from(index).expect("the count was an i32"));
        partition.to_record(topic.id, index).into()
    });
    Ok(numbered.collect())
}

/// Continues the placement of the existing partitions.
fn chosen(image: &ClusterImage, topic: &Topic, count: usize) -> Result<Vec<PartitionRegistration>, TopicError> {
    let count = i32::try_from(count).expect("the count was an i32");
    let factor = i16::try_from(topic.replication_factor()).expect("a partition has fewer than 2^15 replicas");
    let placed = place(image, count, factor, topic.id.0.as_u128())?;
    Ok(placed.into_iter().skip(topic.partitions.len()).collect())
}

fn check_count(assignments: &[Vec<i32>], added: usize) -> Result<(), TopicError> {
    if assignments.len() == added {
        return Ok(());
    }
    let text = format!(
        "Attempted to add {added} additional partition(s), but only {} assignment(s) were specified.",
        assignments.len()
    );
    Err(TopicError::InvalidReplicaAssignment(text))
}

fn assigned(
    image: &ClusterImage,
    topic: &Topic,
    assignments: &[Vec<i32>],
) -> Result<Vec<PartitionRegistration>, TopicError> {
    let partition = |brokers: &Vec<i32>| {
        check_assignment(image, brokers, topic.replication_factor())?;
        let partition = led(image, brokers.iter().copied().map(BrokerId).collect());
        if partition.isr.is_empty() {
            let text = "All brokers specified in the manual partition assignment are fenced or in controlled shutdown.";
            return Err(TopicError::InvalidReplicaAssignment(text.into()));
        }
        Ok(partition)
    };
    assignments.iter().map(partition).collect()
}
