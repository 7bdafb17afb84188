//! The one list of findings about a cluster, which the console's first page and `klamm cluster health` show.
//!
//! Each of them fills an [`Examination`]: the command from Kafka's responses, the console from the metadata and the brokers' reports.
//! Only [`Examination::investigate`] sends requests.

pub mod causes;
mod data;
mod limits;

pub use data::{DamagedPartition, SET_ASIDE};

use crate::balance::{BrokerFault, Cause, Diagnosis, Impact, QuorumResponse, Survey};
use crate::client::Error;
use crate::client::admin::Admin;
use crate::types::text::{list, plural};
use crate::types::{Finding, Harm};
use klamm_services::recovery::query::{Findings, Obstacle, PartitionName};
use std::collections::BTreeMap;
use std::time::Duration;

/// How many partitions a finding names.
pub const NAMED_MAX: usize = 10;
/// The kind of the finding about partitions without a leader.
pub const NO_LEADER: &str = "no_leader";
const ELECTION: &str = "If a missing broker or data directory will not return, run `klamm cluster elect`. It first shows what would be lost.";

/// What the cluster and its brokers report.
pub struct Examination {
    pub survey: Survey,
    /// By broker; an error if one that serves clients does not answer this question.
    pub reports: BTreeMap<i32, Result<Findings, String>>,
}

/// A finding, with its partition if it is about a single one.
pub struct Located {
    pub finding: Finding,
    pub partition: Option<PartitionName>,
}

/// All findings about a cluster, in three parts.
pub struct Assessment {
    /// The faults of nodes and links, and the partitions that they affect.
    pub diagnosis: Diagnosis,
    /// The findings about these faults.
    pub causes: Vec<Finding>,
    /// The findings about data, disks, certificates and clients.
    pub others: Vec<Located>,
    /// The findings about the affected partitions.
    pub effects: Vec<Finding>,
}

impl Assessment {
    /// The whole list.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.causes.iter().chain(self.others.iter().map(|other| &other.finding)).chain(&self.effects)
    }

    /// Whether all findings are only notes.
    pub fn is_healthy(&self) -> bool {
        self.findings().all(|finding| !finding.fails_health)
    }
}

impl Examination {
    /// Adds the faults in the reports to the survey.
    pub fn new(mut survey: Survey, reports: BTreeMap<i32, Result<Findings, String>>) -> Examination {
        for (id, found) in reports.iter().filter_map(|(id, found)| Some((*id, found.as_ref().ok()?))) {
            let limit = found.room.filter(|room| room.is_max_size);
            let is_full = found.refusing.iter().any(|(_, obstacle)| *obstacle == Obstacle::DiskFull)
                || limit.is_some_and(|limit| limit.is_full);
            let is_at_max_size = found.list.iter().any(|finding| finding.kind == "max_size");
            let full = if is_at_max_size { BrokerFault::AtMaxSize } else { BrokerFault::DiskFull };
            let slow = found.slow_sync_ms.map(|time| BrokerFault::SlowDisk(Duration::from_millis(time)));
            let fault = survey.brokers.entry(id).or_default();
            // Under `max_size`, little free space is normal.
            fault.take_if(|fault| limit.is_some() && *fault == BrokerFault::DiskFull);
            *fault = fault.take().or(is_full.then_some(full)).or(slow);
            survey.failed_links.extend(found.unreachable.iter().map(|to| (id, *to)));
            // The broker's own metadata may be older than that of the survey.
            let leads = |name: &&PartitionName| survey.partitions.get(*name).is_some_and(|one| one.leader == id);
            survey.refused.extend(found.refused_leads.iter().filter(leads).cloned());
        }
        let silences = reports.values().flatten().map(|found| Duration::from_millis(found.without_controller_ms));
        survey.without_controller = silences.min().unwrap_or_default();
        Examination { survey, reports }
    }

    /// The findings that need no further request. Those of brokers other than `here` name their broker.
    pub fn assess(&self, here: Option<i32>) -> Assessment {
        let diagnosis = self.survey.diagnose();
        let causes = diagnosis.causes.iter().map(|cause| {
            let (harm, kind) = causes::classify(cause);
            harm.finding(kind, causes::describe(cause), self.advice(cause)).at("cluster").failing()
        });
        let mut others = self.data_findings();
        others.extend(self.broker_findings(&diagnosis, &others, here));
        let of_limits = self.unequal_limits().into_iter().chain(self.shortened_topics());
        others.extend(of_limits.map(|finding| Located { finding, partition: None }));
        Assessment { causes: causes.collect(), others, effects: self.effects(&diagnosis), diagnosis }
    }

    /// Adds the findings that need requests: hanging transactions, and the state of the bucket.
    ///
    /// # Errors
    /// Why open transactions were not checked. The other findings are added anyway.
    pub async fn investigate(&self, assessment: &mut Assessment, admin: &Admin) -> Result<(), Error> {
        // Without its coordinator, a transaction only seems to hang.
        let has_coordinators = assessment.diagnosis.partitions.iter().all(|ill| ill.impact == Impact::UnderReplicated);
        let mut checked = Ok(());
        if has_coordinators && self.damaged().is_empty() {
            checked = self.hanging_transactions(admin).await.map(|hanging| assessment.others.extend(hanging));
        }
        // Other problems stop uploads too, and come first.
        if assessment.is_healthy()
            && let Some(failure) = self.bucket_failure(admin).await
        {
            assessment.others.retain(|other| other.finding.kind != failure.finding.kind);
            assessment.others.push(failure);
        }
        checked
    }

    /// The brokers' own lists, without what other findings say better. Equal findings of several brokers become one.
    fn broker_findings(&self, diagnosis: &Diagnosis, data: &[Located], here: Option<i32>) -> Vec<Located> {
        let mut distinct: Vec<(&Finding, Vec<i32>)> = Vec::new();
        for (id, finding) in self.each().flat_map(|(id, found)| found.list.iter().map(move |one| (id, one))) {
            let is_same = |cause: &Cause| {
                matches!(cause, Cause::Broker(broker, _) if *broker == id) && causes::classify(cause).1 == finding.kind
            };
            if diagnosis.causes.iter().any(is_same) || data.iter().any(|known| known.finding.kind == finding.kind) {
                continue;
            }
            match distinct.iter_mut().find(|(known, _)| *known == finding) {
                Some((_, brokers)) => brokers.push(id),
                None => distinct.push((finding, vec![id])),
            }
        }
        let attributed = distinct.into_iter().map(|(finding, brokers)| {
            let problem = match brokers[..] {
                [id] if Some(id) == here => finding.problem.clone(),
                [id] => format!("Broker {id} reports: {}", finding.problem),
                _ => format!("Brokers {} report: {}", list(&brokers), finding.problem),
            };
            Located { finding: Finding { problem, ..finding.clone() }, partition: None }
        });
        attributed.collect()
    }

    /// The next step for a cause. The finding about a damaged log has a better one.
    fn advice(&self, cause: &Cause) -> String {
        let is_explained = matches!(cause, Cause::Broker(id, BrokerFault::LogFailed) if self.has_damage(*id));
        if is_explained { String::new() } else { causes::advice(cause, &self.survey) }
    }

    fn effects(&self, diagnosis: &Diagnosis) -> Vec<Finding> {
        let damaged = self.damaged();
        let mut findings = Vec::new();
        for (impact, kind, effect) in [
            (Impact::NoLeader, NO_LEADER, "offline, without a leader"),
            (Impact::LeaderDown, "leader_down", "offline, because the leader is down"),
            (Impact::LeaderRefuses, "leader_refuses", "offline, because the leader refuses to lead"),
            (Impact::NoWrites, "under_min_isr", "taking no writes with acks=all"),
            (Impact::UnderReplicated, "under_replicated", "working, but with replicas out of sync"),
        ] {
            let affected = diagnosis.affected(impact);
            if affected.is_empty() {
                continue;
            }
            let is_intact = |partition: &&PartitionName| damaged.iter().all(|one| one.partition != **partition);
            let needs_election = impact == Impact::NoLeader
                && affected.iter().any(is_intact)
                && self.survey.quorum != QuorumResponse::Missing;
            let next_step = if needs_election { ELECTION } else { "" };
            let problem = format!("{} {effect}", plural(affected.len(), "partition"));
            let finding = match impact {
                Impact::UnderReplicated => Harm::Risk.finding(kind, problem, next_step),
                Impact::NoLeader | Impact::LeaderDown | Impact::LeaderRefuses | Impact::NoWrites => {
                    Harm::Outage.finding(kind, format!("{problem}: {}", names(affected)), next_step)
                }
            };
            findings.push(finding.at("cluster").failing());
        }
        findings
    }
}

fn names(partitions: Vec<&PartitionName>) -> String {
    let shown = list(partitions.iter().take(NAMED_MAX).map(|(topic, index)| format!("{topic}-{index}")));
    match partitions.len().saturating_sub(NAMED_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assess(reports: Vec<Findings>, here: Option<i32>) -> Assessment {
        let brokers = (1..).take(reports.len()).map(|id| (id, None)).collect();
        let survey = Survey { brokers, quorum: QuorumResponse::Hidden, ..Survey::default() };
        Examination::new(survey, (1..).zip(reports.into_iter().map(Ok)).collect()).assess(here)
    }

    fn reporting(list: &[&Finding]) -> Findings {
        Findings { list: list.iter().copied().cloned().collect(), ..Findings::default() }
    }

    #[test]
    fn notes_leave_a_cluster_healthy_and_equal_ones_are_joined() {
        let (common, own) = (Harm::Risk.finding("a", "A.", ""), Harm::Notice.finding("b", "B.", ""));
        let problems = |here| {
            let assessed = assess(vec![reporting(&[&common, &own]), reporting(&[&common])], here);
            assert!(assessed.is_healthy());
            Vec::from_iter(assessed.findings().map(|finding| finding.problem.clone()))
        };
        assert_eq!(problems(None), ["Brokers 1, 2 report: A.", "Broker 1 reports: B."]);
        assert_eq!(problems(Some(1)), ["Brokers 1, 2 report: A.", "B."]);
        assert!(!assess(vec![reporting(&[&own.failing()])], None).is_healthy());
    }

    #[test]
    fn slow_syncs_fail_health_and_replace_only_that_brokers_note() {
        let note = Harm::Risk.finding("slow_disk", "Slow.", "");
        let assessed =
            assess(vec![Findings { slow_sync_ms: Some(700), ..reporting(&[&note]) }, reporting(&[&note])], None);
        let found = Vec::from_iter(assessed.findings().map(|one| (one.problem.as_str(), one.fails_health)));
        let slow = "broker 1 has, or has just had, a slow disk: a sync takes 700 ms";
        assert_eq!(found, [(slow, true), ("Broker 2 reports: Slow.", false)]);
    }
}
