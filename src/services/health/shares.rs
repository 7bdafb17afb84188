//! Findings about share groups.

use crate::share_partition::{LedSharePartition, SharePartitions};
use crate::types::text::{group_address, name};
use crate::types::{Finding, Harm};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A finding for those who may describe both a share group and a topic.
#[derive(Debug, Serialize, Deserialize)]
pub struct ShareFinding {
    pub group: String,
    pub topic: String,
    pub finding: Finding,
}

/// The findings about the share partitions that this broker leads, once for each group and topic.
pub fn check(shares: &SharePartitions) -> Vec<ShareFinding> {
    let mut findings = BTreeMap::new();
    for LedSharePartition { group, partition, status, .. } in shares.led(None) {
        let Some(status) = status else { continue };
        let id = group.as_str();
        let topic = partition.topic.as_str();
        let mut add = |finding: Finding| {
            let key = (finding.problem.clone(), topic.to_owned());
            findings.insert(key, ShareFinding { group: id.into(), topic: topic.into(), finding });
        };
        if let Some(error) = status.dead_letter_error {
            let problem = format!("Group {} cannot write dead letters: {error}.", name(id));
            let next_step = "Create or repair the topic in errors.deadletterqueue.topic.name.";
            add(Harm::Risk.finding("dead_letter_error", problem, next_step).at(group_address(id)));
        }
        if status.delay_exceeds_retention {
            let problem =
                format!("Retention may delete delayed records of {topic} before group {} gets them.", name(id));
            let next_step = "Raise the topic's retention.ms above the longest delay.";
            add(Harm::Risk
                .finding("delay_exceeds_retention", problem, next_step)
                .at(format!("topics/{topic}/settings")));
        }
    }
    findings.into_values().collect()
}
