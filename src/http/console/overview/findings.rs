//! What needs attention: the findings on the first page, each with its next step.
//!
//! They come from `tools::health` and `tools::diagnosis`, as for `klamm cluster health`. This file gathers their input, and leaves out
//! what the viewer may not see.

use super::examination::examine;
use crate::console::reports::Reports;
use crate::console::request::PageRequest;
use crate::console::{brokers, groups};
use crate::security::Resource;
use crate::snapshot::Snapshot;
use crate::tools::diagnosis::{Applications, application_findings};
use crate::types::{Finding, GroupId, Harm, OFFSETS_TOPIC};
use klamm_services::applications::dead_letter_topics;
use klamm_services::applications::query::Backlog;
use std::collections::BTreeMap;

/// All findings, in the order of their harm. `snapshot` has only the groups that the viewer may see.
pub(super) fn find(request: &PageRequest, snapshot: &Snapshot, reports: &Reports) -> Vec<Finding> {
    let mut findings = Vec::new();
    if request.may_describe(Resource::Cluster) {
        findings.extend(check_cluster(request, snapshot, reports));
    } else {
        findings.extend(check_visible_topics(request, snapshot, reports));
    }
    // Each of these leaves out what the viewer may not see.
    findings.extend(check_share_groups(request, reports));
    findings.extend(check_applications(request, snapshot, reports));
    // A node that is only a controller has no page of brokers.
    for finding in findings.iter_mut().filter(|_| request.services().broker.is_none()) {
        finding.link.take_if(|link| link.as_str() == "cluster");
    }
    // Nothing else can be repaired without a controller.
    findings.sort_by_key(|finding| (finding.harm, finding.kind != "no_controller"));
    findings
}

fn check_cluster(request: &PageRequest, snapshot: &Snapshot, reports: &Reports) -> Vec<Finding> {
    let examined = examine(request, &snapshot.image, reports);
    let mut assessment = examined.assess(Some(snapshot.node_id.0));
    let checked = request.wait(examined.investigate(&mut assessment, &request.admin));
    let unchecked = checked.err().map(|error| {
        let problem = format!("Open transactions were not checked: {error}");
        Harm::Notice.finding("unchecked_transactions", problem, "Run `klamm txn hanging`.")
    });
    let others = assessment.others.into_iter().map(|other| other.finding);
    let all = assessment.causes.into_iter().chain(assessment.effects).chain(others).chain(unchecked);
    all.map(|finding| Finding { problem: sentence(&finding.problem), ..finding }).collect()
}

/// What the faults of the cluster mean for the viewer's topics, without their causes. Any client learns as much from Metadata.
fn check_visible_topics(request: &PageRequest, snapshot: &Snapshot, reports: &Reports) -> Vec<Finding> {
    let mut examined = examine(request, &snapshot.image, reports);
    examined.survey.partitions.retain(|(topic, _), _| request.may_describe(Resource::Topic(topic)));
    let effects = examined.assess(None).effects.into_iter().map(|finding| {
        let next_step = "Tell an administrator of the cluster.".to_owned();
        Finding { problem: sentence(&finding.problem), next_step, ..finding }.at("topics")
    });
    effects.collect()
}

/// A phrase of `klamm cluster health` as a sentence. One that begins with the name of a partition keeps its case.
fn sentence(phrase: &str) -> String {
    let mut sentence = format!("{}.", phrase.trim_end_matches('.'));
    let begins_with_word =
        phrase.split(' ').next().is_some_and(|word| word.bytes().all(|byte| byte.is_ascii_lowercase()));
    if begins_with_word {
        sentence[..1].make_ascii_uppercase();
    }
    sentence
}

fn check_share_groups(request: &PageRequest, reports: &Reports) -> Vec<Finding> {
    let visible = reports.all().flat_map(|report| &report.share_findings).filter(|found| {
        request.may_describe(Resource::Group(&found.group)) && request.may_describe(Resource::Topic(&found.topic))
    });
    let distinct: BTreeMap<&String, &Finding> = visible.map(|found| (&found.finding.problem, &found.finding)).collect();
    distinct.into_values().cloned().collect()
}

fn check_applications(request: &PageRequest, snapshot: &Snapshot, reports: &Reports) -> Vec<Finding> {
    let is_visible = |resource: Resource<'_>| request.may_describe(resource);
    let is_growing = |id: &GroupId| {
        let coordinator = groups::coordinator(request, id.as_str()).ok()??;
        let report = reports.get(coordinator)?;
        Some(report.groups_falling_behind.as_ref().is_some_and(|groups| groups.contains(id.as_str())))
    };
    let backlogs = snapshot.groups.iter().filter_map(|group| Backlog::new(group, is_growing(&group.id), request.now()));
    let topics = dead_letter_topics(&snapshot.image).filter(|topic| is_visible(Resource::Topic(topic)));
    let applications = Applications {
        coordinators: brokers::coordinators(request, OFFSETS_TOPIC).into_iter().collect(),
        backlogs: backlogs.collect(),
        dead_letter_topics: topics.map(str::to_owned).collect(),
    };
    request.wait(application_findings(&request.admin, applications, &is_visible))
}
