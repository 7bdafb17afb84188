//! `klamm mirror check`.

use super::status;
use crate::client::{Cluster, Destination, Error};
use crate::connection::options::ConnectionOptions;
use crate::output::{Output, Table, cells};
use crate::{FAILED, Failure, usage};
use klamm_config::{BrokerConfig, MirrorConfig};
use klamm_services::mirror::check::{self, Check, Target};
use klamm_services::mirror::query::{self, Query, Reply};
use klamm_services::mirror::status::{MirrorStatus, gather};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

/// A broker may wait for several unreachable brokers of the source in turn.
const CHECK_TIME_MAX: Duration = Duration::from_secs(300);

pub(super) async fn at_broker(cluster: &Cluster, name: &str, output: Output) -> Result<ExitCode, Failure> {
    let status = status::find(cluster, name).await?;
    let broker = cluster.find(Destination::Controller).await?;
    let router = cluster.router().with_timeout(CHECK_TIME_MAX);
    let Reply::Check(mut check) = query::ask(&router, broker, &Query::Check(name.to_owned())).await? else {
        return Err(usage(format!("the configuration of broker {broker} has no section [mirror.{name}]")));
    };
    add_target(&mut check, cluster, &status).await?;
    if check.problems.is_empty() {
        // Only one broker has checked.
        let of_others = status.problems.iter().filter(|(_, brokers)| !brokers.contains(&broker));
        check.problems.extend(of_others.map(|(problem, brokers)| format!("brokers {brokers:?}: {problem}")));
    }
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
    let running = async {
        let cluster = Cluster::connect(target.settings()?).await?;
        Ok::<_, Error>((gather(&cluster.router()).await?.remove(name).unwrap_or_default(), cluster))
    };
    let running = running.await;
    let known = running.as_ref().ok();
    let cluster_id = mirror.cluster_id.clone().or_else(|| known?.0.source_id.clone());
    let brokers = known.map(|(_, cluster)| cluster.brokers().len()).or(config.cluster.is_none().then_some(1));
    let mut check =
        check::run(&MirrorConfig { cluster_id, ..mirror.clone() }, Target { config: &config, brokers }).await;
    match running {
        Ok((status, cluster)) => add_target(&mut check, &cluster, &status).await?,
        Err(error) => check.notes.push(format!("did not look at the brokers and topics of the target: {error}")),
    }
    print(&check, output)
}

async fn add_target(check: &mut Check, cluster: &Cluster, status: &MirrorStatus) -> Result<(), Error> {
    let metadata = cluster.metadata(None).await?;
    if status.section.is_none() && metadata.cluster_id.is_some_and(|id| id.as_str() == check.source_id) {
        check.notes.push(
            "did not look at the target, because the address leads to the source's cluster id. Set it with -b".into(),
        );
        return Ok(());
    }
    let local = metadata.topics;
    check.add_target(status, &Vec::from_iter(local.iter().filter_map(|topic| Some(topic.name.as_ref()?.as_str()))));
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
