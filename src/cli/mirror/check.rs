//! `klamm mirror check`.

use super::status;
use crate::client::{Cluster, Destination, Error};
use crate::connection::options::ConnectionOptions;
use crate::output::{Output, Table, cells};
use crate::{FAILED, Failure, usage};
use klamm_config::BrokerConfig;
use klamm_services::mirror::check::{self, Check};
use klamm_services::mirror::query::{self, Query, Reply};
use klamm_services::mirror::report::TopicState;
use klamm_services::mirror::status::gather;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

/// A broker may wait for several unreachable brokers of the source in turn.
const CHECK_TIME_MAX: Duration = Duration::from_secs(300);

pub(super) async fn at_broker(cluster: &Cluster, name: &str, output: Output) -> Result<ExitCode, Failure> {
    status::find(cluster, name).await?;
    let broker = cluster.find(Destination::Controller).await?;
    let router = cluster.router().with_timeout(CHECK_TIME_MAX);
    let Reply::Check(mut check) = query::ask(&router, broker, &Query::Check(name.to_owned())).await? else {
        return Err(usage(format!("the configuration of broker {broker} has no section [mirror.{name}]")));
    };
    add_local_topics(&mut check, cluster, name).await?;
    print(&check, output)
}

pub(super) async fn from_file(
    name: &str,
    file: &Path,
    target: &ConnectionOptions,
    output: Output,
) -> Result<ExitCode, Failure> {
    let config = BrokerConfig::check(file).map_err(|errors| usage(errors[0].to_string()))?;
    let mirror = config.mirrors.iter().find(|mirror| mirror.name == name);
    let mirror = mirror.ok_or_else(|| usage(format!("{} has no section [mirror.{name}]", file.display())))?;
    let mut check = check::run(mirror).await;
    let compared = async { add_local_topics(&mut check, &Cluster::connect(target.settings()?).await?, name).await };
    if let Err(error) = compared.await {
        check.notes.push(format!("did not look for topics with the same names in the target: {error}"));
    }
    print(&check, output)
}

async fn add_local_topics(check: &mut Check, cluster: &Cluster, name: &str) -> Result<(), Error> {
    let local = cluster.metadata(None).await?.topics;
    let mirrored = gather(&cluster.router()).await?.remove(name).unwrap_or_default().topics;
    check.add_collisions(local.iter().filter_map(|topic| Some(topic.name.as_ref()?.as_str())));
    for topic in local.into_iter().filter_map(|topic| topic.name) {
        if mirrored.get(topic.as_str()).is_none_or(|known| known.state == TopicState::Missing) {
            check.add_local_topic(&topic);
        }
    }
    Ok(())
}

fn print(check: &Check, output: Output) -> Result<ExitCode, Failure> {
    let mut topics = Table::new(&["topic", "partitions", "offsets", "result", "cause"]);
    for (name, topic) in &check.topics {
        let result = if topic.problem.is_some() { "fails" } else { "ok" };
        let remarks: Vec<&str> = topic.problem.iter().chain(&topic.notes).map(String::as_str).collect();
        topics.row(cells![&**name, topic.partitions, topic.offsets, result, remarks.join("; ")]);
    }
    let list = |column, texts: &[String]| {
        let mut table = Table::new(column);
        texts.iter().for_each(|text| table.row(cells![&**text]));
        table
    };
    output.print_all(&[
        ("topics", topics),
        ("groups", list(&["group"], &check.groups)),
        ("notes", list(&["note"], &check.notes)),
        ("problems", list(&["problem"], &check.problems)),
    ])?;
    Ok(if check.has_passed() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}
