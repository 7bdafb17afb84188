//! `klamm mirror status`, and the lookup of a mirror and its topics for the other commands.

use crate::client::{Cluster, Error, Router};
use crate::output::{Output, Table, cells};
use crate::{FAILED, Failure, usage};
use klamm_config::unknown_name;
use klamm_services::mirror::report::{TopicReport, TopicState};
use klamm_services::mirror::status::{MirrorStatus, gather, gather_fresh};
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

const NO_MIRROR: &str =
    "the cluster has no mirror. Add a section [mirror.NAME] to the configuration of each broker, and restart it";

type Mirrors = BTreeMap<String, MirrorStatus>;

/// The status of one mirror.
pub(super) async fn find(cluster: &Cluster, name: &str) -> Result<MirrorStatus, Failure> {
    take(all(cluster, gather).await?, name)
}

/// The same after a new look at the source.
pub(super) async fn find_fresh(cluster: &Cluster, name: &str) -> Result<MirrorStatus, Failure> {
    take(all(cluster, gather_fresh).await?, name)
}

fn take(mut mirrors: Mirrors, name: &str) -> Result<MirrorStatus, Failure> {
    mirrors.remove(name).ok_or_else(|| usage(unknown_name("mirror", name, mirrors.keys().map(String::as_str))))
}

/// The named topics of a mirror, or without names those in one of the `default` states. All exist in this cluster.
pub(super) fn select<'a>(
    status: &'a MirrorStatus,
    names: &[String],
    default: &[TopicState],
) -> Result<Vec<&'a TopicReport>, Failure> {
    if names.is_empty() {
        return Ok(status.topics.values().filter(|topic| default.contains(&topic.state)).collect());
    }
    let find = |name: &String| match status.topics.get(name) {
        None => Err(usage(unknown_name("mirrored topic", name, status.topics.keys().map(String::as_str)))),
        Some(topic) if topic.state == TopicState::Missing => Err(usage(format!(
            "topic {name} is not mirrored: {}",
            topic.cause().as_deref().unwrap_or("it was not created yet")
        ))),
        Some(topic) => Ok(topic),
    };
    BTreeSet::from_iter(names).into_iter().map(find).collect()
}

pub(super) async fn print(cluster: &Cluster, name: Option<&str>, output: Output) -> Result<ExitCode, Failure> {
    let mirrors = match name {
        Some(name) => BTreeMap::from([(name.to_owned(), find_fresh(cluster, name).await?)]),
        None => all(cluster, gather_fresh).await?,
    };
    let mut topics = Table::new(&["mirror", "topic", "state", "partitions", "lag", "lag seconds", "cause"]);
    let mut groups = Table::new(&["mirror", "group", "state", "cause"]);
    let mut problems = Table::new(&["mirror", "brokers", "problem"]);
    for (mirror, status) in &mirrors {
        for (name, topic) in &status.topics {
            let cause = topic.remarks().join("; ");
            topics.row(cells![
                &**mirror,
                &**name,
                topic.state.name(),
                topic.partitions,
                topic.lag(),
                topic.lag_seconds(),
                cause
            ]);
        }
        for (id, group) in &status.groups {
            groups.row(cells![&**mirror, &**id, group.state_name(), group.remarks.join("; ")]);
        }
        status
            .problems
            .iter()
            .for_each(|(problem, brokers)| problems.row(cells![&**mirror, brokers.clone(), &**problem]));
    }
    let is_healthy = mirrors.values().all(MirrorStatus::is_healthy);
    output.print_all(&[("topics", topics), ("groups", groups), ("problems", problems)])?;
    Ok(if is_healthy { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}

async fn all(cluster: &Cluster, gather: impl AsyncFn(&Router) -> Result<Mirrors, Error>) -> Result<Mirrors, Failure> {
    // Brokers may have left or returned.
    cluster.metadata(Some(Vec::new())).await?;
    Some(gather(&cluster.router()).await?).filter(|mirrors| !mirrors.is_empty()).ok_or_else(|| usage(NO_MIRROR))
}
