//! `klamm mirror approve`, `resume`, `reset` and `remove`.

use super::status::{find, select};
use crate::client::admin::SettingChanges;
use crate::client::{Cluster, Destination, Error, check};
use crate::output::{named, report_done};
use crate::runtime::Clock;
use crate::topic::create::deletion_request;
use crate::wire::ErrorCode;
use crate::{Confirmation, Failure, usage};
use klamm_config::{MirrorState, Mirrored};
use klamm_protocol::metadata::MirrorNotes;
use klamm_services::mirror::report::{LIMITS, TopicReport, TopicState};
use klamm_services::tier;
use std::process::ExitCode;

/// The states of the topics that a mirror has created.
pub(super) const EXISTING: [TopicState; 4] =
    [TopicState::Copying, TopicState::Stopped, TopicState::Promoting, TopicState::Promoted];

pub(super) async fn approve(
    cluster: &Cluster,
    mirror: &str,
    topics: &[String],
    confirmation: Confirmation,
) -> Result<ExitCode, Failure> {
    let status = find(cluster, mirror).await?;
    let mut topics = select(&status, topics, &EXISTING)?;
    topics.retain(|topic| topic.is_forced || !topic.gaps.is_empty());
    if topics.is_empty() {
        report_done("no topic waits for an approval");
        return Ok(ExitCode::SUCCESS);
    }
    let forced: Vec<&str> = topics.iter().filter(|topic| topic.is_forced).map(|topic| topic.name.as_str()).collect();
    let mut lines = Vec::new();
    let mut accepted = SettingChanges::new();
    for TopicReport { name, gaps, .. } in &topics {
        lines.extend(gaps.iter().map(|(index, count)| format!("{name}-{index}: {count} offsets were never copied")));
        accepted.extend(gaps.keys().map(|index| (MirrorNotes::gap_key(name, *index), None)));
    }
    for (topic, settings) in cluster.admin().topic_settings(&forced).await? {
        if let Err(code) = &settings {
            check(code.code(), None, "could not read the settings of a topic")?;
        }
        let limits = settings.iter().flatten().filter(|setting| LIMITS.contains(&setting.name.as_str()));
        let limits: Vec<_> = limits.map(|setting| format!("{}={}", setting.name, setting.value)).collect();
        lines.push(format!("{topic}: {}", limits.join(" ")));
    }
    if !forced.is_empty() {
        lines.push(
            "Records beyond these limits are deleted at once. To change a limit, run `klamm topic alter` first.".into(),
        );
    }
    if confirmation.confirm(&lines.join("\n"), "Accept this?")? {
        let removal = SettingChanges::from([(Mirrored::FORCED.into(), None)]);
        let changes: Vec<_> = forced.iter().map(|topic| ((*topic).to_owned(), removal.clone())).collect();
        cluster.admin().alter_all_topics(&changes).await?;
        cluster.admin().alter_mirror_notes(mirror, accepted).await?;
        report_done(format_args!("approved {}", named("topic", &names(&topics))));
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn resume(
    cluster: &Cluster,
    mirror: &str,
    topics: &[String],
    confirmation: Confirmation,
) -> Result<ExitCode, Failure> {
    let status = find(cluster, mirror).await?;
    let mut topics = select(&status, topics, &[TopicState::Stopped, TopicState::Promoting])?;
    refuse_promoted(&topics)?;
    topics.retain(|topic| topic.state != TopicState::Copying);
    if topics.is_empty() {
        report_done("no topic is stopped or being promoted");
        return Ok(ExitCode::SUCCESS);
    }
    let warning = "Topics that still differ from the source stop again. Compacted ones keep the keys whose tombstones they have missed.";
    if confirmation.confirm(&preview(&topics, warning), "Resume them?")? {
        let resumed = |topic: &&TopicReport| {
            let mut changes = new_state(MirrorState::Copying);
            if topic.state == TopicState::Stopped {
                changes.insert(Mirrored::STOP_CAUSE.into(), None);
                changes.insert(Mirrored::SYNCED_AT.into(), Some(Clock::system().now().0.to_string()));
            }
            (topic.name.clone(), changes)
        };
        cluster.admin().alter_all_topics(&topics.iter().map(resumed).collect::<Vec<_>>()).await?;
        report_done(format_args!("resumed {}", named("topic", &names(&topics))));
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn reset(
    cluster: &Cluster,
    mirror: &str,
    topics: &[String],
    confirmation: Confirmation,
) -> Result<ExitCode, Failure> {
    let status = find(cluster, mirror).await?;
    let topics = select(&status, topics, &[TopicState::Stopped])?;
    refuse_promoted(&topics)?;
    if topics.is_empty() {
        return Err(usage("no topic is stopped: name the topics to reset"));
    }
    if let Some(topic) = topics.iter().find(|topic| !topic.is_at_source) {
        return Err(usage(format!(
            "cannot copy {} again: the source is unreachable or lacks it, so this may be the only copy. To discard it, run \
             `klamm topic delete`",
            topic.name
        )));
    }
    let bucket = match tier::query::gather(&cluster.router()).await {
        // The cluster has no bucket.
        Err(Error::Usage(_)) => tier::report::Report::default(),
        other => other?,
    };
    let may_have_more = |topic: &tier::report::TopicReport| topic.set_aside > 0 || topic.compared < topic.partitions;
    if let Some(topic) = topics.iter().find(|topic| bucket.topics.get(&topic.name).is_some_and(may_have_more)) {
        return Err(usage(format!(
            "cannot reset {}: the bucket may have records that the copy has lost; see `klamm tier status`. To discard them, \
             run `klamm topic delete`",
            topic.name
        )));
    }
    let warning =
        "Their records and group offsets are deleted here and in a bucket, also those that the source no longer has.";
    if confirmation.confirm(&preview(&topics, warning), "Delete and copy them again?")? {
        let request = |version| deletion_request(topics.iter().map(|topic| topic.name.as_str()), version);
        for result in cluster.ask(Destination::Controller, request).await?.responses {
            check(result.error_code, result.error_message.as_deref(), "could not delete a topic")?;
        }
        report_done(format_args!("reset {}", named("topic", &names(&topics))));
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn remove(cluster: &Cluster, mirror: &str) -> Result<ExitCode, Failure> {
    let status = find(cluster, mirror).await?;
    if status.section.is_some() {
        return Err(usage(format!(
            "remove [mirror.{mirror}] from the configuration of each broker first, and restart it"
        )));
    }
    if let Some(topic) = status.topics.values().find(|topic| !topic.is_writable()) {
        return Err(usage(format!(
            "topic {} is not promoted, or lacks a leader: promote or delete it first",
            topic.name
        )));
    }
    if let Some(topic) = status.topics.values().find(|topic| topic.is_forced) {
        return Err(usage(format!(
            "topic {} was promoted by force: run `klamm mirror approve {mirror}` first",
            topic.name
        )));
    }
    let removals: SettingChanges = Mirrored::SETTINGS.iter().map(|name| ((*name).to_owned(), None)).collect();
    let changes: Vec<_> = status.topics.into_keys().map(|topic| (topic, removals.clone())).collect();
    cluster.admin().alter_all_topics(&changes).await?;
    match cluster.admin().remove_mirror_notes(mirror).await {
        Err(error) if error.error_code() == Some(ErrorCode::GroupAuthorizationFailed) => {
            eprintln!(
                "klamm: the name of the mirror stays in use until a user with AlterConfigs on the cluster removes it"
            );
        }
        other => other?,
    }
    report_done(format_args!("removed mirror {mirror}"));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn new_state(state: MirrorState) -> SettingChanges {
    SettingChanges::from([(Mirrored::STATE.into(), Some(state.name().into()))])
}

pub(super) fn names(topics: &[&TopicReport]) -> Vec<String> {
    topics.iter().map(|topic| topic.name.clone()).collect()
}

fn refuse_promoted(topics: &[&TopicReport]) -> Result<(), Failure> {
    match topics.iter().find(|topic| topic.state == TopicState::Promoted) {
        Some(topic) => Err(usage(format!("topic {} was promoted, and may have records of its own", topic.name))),
        None => Ok(()),
    }
}

fn preview(topics: &[&TopicReport], warning: &str) -> String {
    let lines = topics.iter().map(|topic| {
        let missed = topic.loss().map(|_| format!(", {} offsets were never copied", topic.missed()));
        format!("{}: {}{}\n", topic.name, topic.state.name(), missed.unwrap_or_default())
    });
    lines.chain([warning.to_owned()]).collect()
}
