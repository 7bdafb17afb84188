//! Why a group does not read, for the console, `klamm lag`, `klamm group describe` and `klamm cluster health`.
//!
//! [`Facts::gather`] sends the requests, and [`diagnose`] is pure. With Apache Kafka as the coordinator, the diagnosis lacks what only
//! Klamm observes: stalls, rebalances and first commits.

mod facts;
mod remarks;
#[cfg(test)]
mod tests;

pub use facts::{Facts, IsVisible};
pub use remarks::diagnose;

use crate::client::admin::{Admin, ask_each};
use crate::client::security::Resource;
use crate::client::{Error, Partition};
use crate::types::text::{count, group_address, name};
use crate::types::{Finding, Harm};
use klamm_services::applications::query::Query;
use std::collections::BTreeSet;

/// The groups that a list of findings names.
const NAMED_MAX: usize = 5;

/// A part of a diagnosis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    pub weight: Weight,
    /// What is known, as the rest of a sentence that begins with the group.
    pub fact: String,
    /// What that can mean, or what to do, in whole sentences. It can be empty.
    pub advice: String,
    /// The record at which the group is stuck.
    pub record: Option<(Partition, i64)>,
}

/// How important a remark is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weight {
    /// Also reported as a finding of this kind.
    Alarm(&'static str),
    /// Affects how the group's lag should be read.
    Warning,
    /// May explain a problem, but can also be intended.
    Hint,
    /// Describes the group's figures in words.
    Summary,
}

impl Remark {
    /// The whole text, with a subject such as `The group`.
    pub fn text(&self, subject: &str) -> String {
        format!("{subject} {}. {}", self.fact, self.advice).trim_end().to_owned()
    }
}

/// The findings about the groups of these coordinators. One that does not respond is left out.
pub async fn group_findings(admin: &Admin, coordinators: Vec<i32>, is_visible: IsVisible<'_>) -> Vec<Finding> {
    let ask = |broker: i32| async move { Ok(Query::TroubledGroups.ask(admin, broker).await?.unwrap_or_default()) };
    let ids: Vec<String> = ask_each(coordinators, ask).await.found;
    let ids = BTreeSet::from_iter(ids.into_iter().filter(|id| is_visible(Resource::Group(id))));
    let mut findings = Vec::new();
    for id in ids.iter().take(NAMED_MAX) {
        findings.extend(alarms(admin, id, is_visible).await.unwrap_or_default());
    }
    if let more @ 1.. = ids.len().saturating_sub(NAMED_MAX) {
        let problem = format!("More groups that make no progress: {}.", count(more));
        findings.push(Harm::Delay.finding("more_stuck_groups", problem, "Run `klamm lag`.").at("groups"));
    }
    findings
}

async fn alarms(admin: &Admin, id: &str, is_visible: IsVisible<'_>) -> Result<Vec<Finding>, Error> {
    let group = admin.describe_group(id).await?;
    let coordinator = admin.router().find(crate::client::Destination::Group(id)).await?;
    let mut lags = admin.positions_at(coordinator, std::slice::from_ref(&group)).await?;
    // A partition without a leader must not hide the others.
    let _ = admin.add_ends(&mut lags).await;
    let Some(mut lag) = lags.pop() else { return Ok(Vec::new()) };
    lag.partitions.retain(|lag| is_visible(Resource::Topic(lag.partition.topic.as_str())));
    let remarks = diagnose(&Facts::gather(admin, &group, &lag, is_visible).await);
    let findings = remarks.into_iter().filter_map(|remark| {
        let Weight::Alarm(kind) = remark.weight else { return None };
        let problem = format!("Group {} {}.", name(id), remark.fact);
        Some(Harm::Delay.finding(kind, problem, remark.advice).at(group_address(id)))
    });
    Ok(findings.collect())
}
