//! Findings about a broker's part of the bucket and of mirrors.

use crate::mirror::report::{MirrorReport, TopicState};
use crate::tier::report::Report;
use crate::types::{Finding, Harm};

pub fn check_bucket(report: &Report) -> Option<Finding> {
    let is_failing = !report.problems.is_empty() || report.topics.values().any(|topic| topic.problem.is_some());
    let problem = "Uploads to the bucket, or reads from it, fail.";
    is_failing.then(|| {
        Harm::Risk
            .finding("bucket_failing", problem, "Run `klamm tier status`, or see the page of the bucket.")
            .at("bucket")
    })
}

pub fn check_mirror(MirrorReport { name, problems, topics, groups, .. }: MirrorReport) -> Vec<Finding> {
    let mut findings = Vec::new();
    let (stopped, running): (Vec<_>, Vec<_>) = topics.iter().partition(|topic| topic.state == TopicState::Stopped);
    if let Some(topic) = stopped.first() {
        let others = if stopped.len() > 1 { format!(" and {} more", stopped.len() - 1) } else { String::new() };
        let problem = format!("Mirror {name} has stopped copying topic {}{others}.", topic.name);
        let next_step = "Run `klamm mirror status` for the cause.";
        findings.push(Harm::Risk.finding("mirror_failing", problem, next_step).failing());
    }
    let (late, failing): (Vec<_>, Vec<_>) =
        running.into_iter().filter(|topic| topic.cause().is_some()).partition(|topic| topic.late_records > 0);
    if let Some(topic) = late.first() {
        let problem = format!("The source of mirror {name} has records that the promoted topic {} lacks.", topic.name);
        findings.push(Harm::Risk.finding("mirror_late_records", problem, "Move the producers that still write there."));
    }
    if let Some(topic) = topics.iter().find(|topic| topic.loss().is_some()) {
        let problem =
            format!("The source of mirror {name} has deleted records of {} before they were copied.", topic.name);
        findings.push(Harm::Risk.finding(
            "mirror_missed_records",
            problem,
            "To accept that, run `klamm mirror approve`.",
        ));
    }
    if groups.iter().any(|group| group.is_left_behind) {
        let problem = format!("Consumers were left behind at the source of mirror {name}.");
        findings.push(Harm::Risk.finding(
            "mirror_left_behind",
            problem,
            "Look them up with `klamm mirror status`, and move them.",
        ));
    }
    if let Some(topic) = topics.iter().find(|topic| topic.is_forced) {
        let problem = format!("Topic {} keeps growing since the forced promotion of mirror {name}.", topic.name);
        let advice = "Check its retention and cleanup policy, then run `klamm mirror approve`.";
        findings.push(Harm::Risk.finding("mirror_cleanup_paused", problem, advice));
    }
    if !failing.is_empty() || !problems.is_empty() {
        let what = failing.first().map_or("everything".into(), |topic| format!("topic {}", topic.name));
        let problem = format!("Mirror {name} cannot copy {what}.");
        findings.push(Harm::Risk.finding(
            "mirror_failing",
            problem,
            "Run `klamm mirror status`, or see the page of mirrors.",
        ));
    }
    findings.into_iter().map(|finding| finding.at("mirrors")).collect()
}
