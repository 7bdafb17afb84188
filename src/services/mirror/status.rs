//! The status of the mirrors in a cluster, merged from the reports of its brokers.
//!
//! Invariant: a partition that no broker has measured makes the lag of its topic unknown, not zero.

use super::query::{self, Query, Reply};
use super::report::{GroupReport, MirrorReport, TopicReport, TopicState};
use crate::client::admin::{Partial, ask_each};
use crate::client::{Error, Router};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// A mirror in the whole cluster.
#[derive(Clone, Debug, Default)]
pub struct MirrorStatus {
    /// The checksum of its section on the first broker that has one.
    pub section: Option<u32>,
    /// The cluster id that its source must have.
    pub source_id: Option<String>,
    /// The topics of the source that were deleted here after their promotion.
    pub deleted: BTreeSet<String>,
    /// All its topics were promoted.
    pub has_ended: bool,
    /// A plain name in its `topics` that the source does not list.
    pub unmatched: Option<String>,
    /// What fails apart from single topics, with the brokers on which it does.
    pub problems: BTreeMap<String, Vec<i32>>,
    pub topics: BTreeMap<String, TopicReport>,
    pub groups: BTreeMap<String, GroupReport>,
    /// The age of the last complete copy of the offsets of all groups.
    pub groups_age_ms: Option<i64>,
}

/// The mirrors by name.
///
/// # Errors
/// No broker has reported.
pub async fn gather(router: &Router) -> Result<BTreeMap<String, MirrorStatus>, Error> {
    gather_with(router, &Query::Reports).await
}

/// Like [`gather`], after each broker has read the source's topics and compared its groups once more.
///
/// # Errors
/// No broker has reported.
pub async fn gather_fresh(router: &Router) -> Result<BTreeMap<String, MirrorStatus>, Error> {
    gather_with(router, &Query::FreshReports).await
}

async fn gather_with(router: &Router, query: &Query) -> Result<BTreeMap<String, MirrorStatus>, Error> {
    let ask = |broker| async move {
        Ok(match query::ask(router, broker, query).await? {
            Reply::Reports(reports) => vec![(broker, reports)],
            Reply::Check(_) | Reply::UsedIds(_) | Reply::UnknownMirror => Vec::new(),
        })
    };
    let Partial { found, errors } = ask_each(router.brokers(), ask).await;
    if let Some(error) = errors.values().next().filter(|_| found.is_empty()) {
        return Err(error.clone());
    }
    let names = found.iter().flat_map(|(_, reports)| reports).map(|report| report.name.clone());
    let mut mirrors: BTreeMap<String, MirrorStatus> =
        names.map(|name| (name, MirrorStatus { groups_age_ms: Some(0), ..MirrorStatus::default() })).collect();
    let failed = |problem| MirrorReport { problems: vec![problem], ..MirrorReport::default() };
    for (name, status) in &mut mirrors {
        for (broker, reports) in &found {
            let report = reports.iter().find(|report| report.name == *name).cloned();
            let missing =
                || failed(format!("the configuration has no section [mirror.{name}]. Add it on every broker"));
            status.add(*broker, report.unwrap_or_else(missing));
        }
        errors.iter().for_each(|(broker, error)| status.add(*broker, failed(error.to_string())));
        for topic in
            status.topics.values_mut().filter(|topic| topic.state.is_copying() && topic.led < topic.local_partitions)
        {
            topic
                .progress
                .problem
                .get_or_insert_with(|| "a partition has no leader here. Run `klamm cluster health`".into());
        }
    }
    Ok(mirrors)
}

impl MirrorStatus {
    /// Whether nothing fails, no promotion is unfinished, nothing was lost or left behind, and each lag and group is known.
    pub fn is_healthy(&self) -> bool {
        let is_known = |topic: &TopicReport| {
            (topic.state == TopicState::Copying && topic.lag().is_some()) || topic.state == TopicState::Promoted
        };
        self.problems.is_empty()
            && self.groups.values().all(|group| !group.is_unknown && !group.is_left_behind)
            && self.topics.values().all(|topic| topic.gaps.is_empty())
            && self.topics.values().all(|topic| topic.cause().is_none() && !topic.is_forced && is_known(topic))
    }

    fn add(&mut self, broker: i32, report: MirrorReport) {
        self.section = self.section.or(report.section);
        if report.section.is_some() && report.section != self.section {
            let problem = "the section differs from that of the first broker. Make it the same on all";
            self.problems.entry(problem.into()).or_default().push(broker);
        }
        report.problems.into_iter().for_each(|problem| self.problems.entry(problem).or_default().push(broker));
        self.groups.extend(report.groups.into_iter().map(|group| (group.id.clone(), group)));
        self.source_id = self.source_id.take().or(report.source_id);
        self.deleted.extend(report.deleted);
        self.has_ended |= report.has_ended;
        self.unmatched = self.unmatched.take().or(report.unmatched);
        self.groups_age_ms = self.groups_age_ms.zip(report.groups_age_ms).map(|(one, other)| one.max(other));
        for topic in report.topics {
            match self.topics.entry(topic.name.clone()) {
                Entry::Occupied(known) => known.into_mut().merge(topic),
                Entry::Vacant(place) => drop(place.insert(TopicReport { mirror: report.name.clone(), ..topic })),
            }
        }
    }
}
