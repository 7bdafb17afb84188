//! `klamm txn`: lists transactions, and finds and aborts hanging ones, which block consumers that read committed records.

use super::connection::offline::{Offline, await_transaction_coordinators, missing_transactions};
use super::input::position;
use super::output::{Output, Table, cells, report_done};
use super::{ClusterCommand, Confirmation, Failure, usage, with_cluster};
use crate::client::admin::Suspects;
use crate::client::{Cluster, Error, check};
use crate::types::{TimestampMs, parse_duration};
use clap::Subcommand;
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

/// The subcommands of `klamm txn`.
#[derive(Subcommand, Clone, Debug)]
pub(super) enum Command {
    /// List transactional IDs with the state of their transactions.
    #[command(visible_alias = "ls")]
    List,
    /// Show the transaction of a transactional ID, with its age and partitions.
    #[command(visible_alias = "show", aliases = ["info", "get"])]
    Describe {
        /// Transactional ID.
        id: String,
    },
    /// Find open transactions that no coordinator will complete.
    #[command(
        after_help = "A hanging transaction blocks consumers that read only committed records. Set --older to at least
transaction.max.timeout.ms: a younger transaction may still be in use."
    )]
    Hanging {
        /// Search only this topic.
        #[arg(short, long)]
        topic: Option<String>,
        /// Show only transactions whose last record is at least this old.
        #[arg(long, value_name = "TIME", default_value = "15min", value_parser = parse_duration)]
        older: Duration,
    },
    /// Abort a hanging transaction in one partition.
    Abort {
        /// Topic of the partition.
        topic: String,
        /// Partition with the transaction.
        partition: i32,
        /// Abort the transaction of this producer, as shown by `klamm txn hanging`.
        #[arg(long, value_name = "ID")]
        producer_id: i64,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

pub(super) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    let output = arguments.output;
    with_cluster(&arguments.connection, async |cluster| {
        match &arguments.command {
            Command::List => {
                list(cluster, output).await?;
                return Ok(missing_transactions(cluster).await?.exit_code());
            }
            Command::Describe { id } => describe(cluster, output, id).await?,
            Command::Hanging { topic, older } => return hanging(cluster, output, topic.as_deref(), *older).await,
            Command::Abort { topic, partition, producer_id, confirmation } => {
                abort(cluster, topic, *partition, *producer_id, *confirmation).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn list(cluster: &mut Cluster, output: Output) -> Result<(), Failure> {
    let admin = cluster.admin();
    await_transaction_coordinators(cluster, &admin).await?;
    let mut table = Table::new(&["transactional id", "producer id", "state"]);
    for listed in admin.all_transactions().await? {
        table.row(cells![listed.id.as_str(), listed.producer_id.0, listed.state]);
    }
    output.print(&table)
}

async fn describe(cluster: &mut Cluster, output: Output, id: &str) -> Result<(), Failure> {
    let found = cluster.admin().describe_transaction(id).await?;
    let mut table = Table::new(&[
        "transactional id",
        "producer id",
        "epoch",
        "state",
        "open seconds",
        "timeout seconds",
        "partitions",
    ]);
    let open = found.open_for(TimestampMs(position::now())).map(|time| time.as_secs());
    table.row(cells![
        id,
        found.producer_id.0,
        found.producer_epoch.0,
        found.state,
        open,
        found.timeout_ms / 1000,
        found.partitions.iter().map(ToString::to_string).collect::<Vec<_>>()
    ]);
    output.print(&table)
}

async fn hanging(
    cluster: &mut Cluster,
    output: Output,
    topic: Option<&str>,
    older: Duration,
) -> Result<ExitCode, Failure> {
    let admin = cluster.admin();
    await_transaction_coordinators(cluster, &admin).await?;
    let missing = missing_transactions(cluster).await?;
    let coordinated = admin.coordinated_transactions().await.complete()?;
    let mut skipped = Vec::new();
    let mut by_leader: BTreeMap<i32, Vec<_>> = BTreeMap::new();
    for found in cluster.metadata(topic.map(|topic| vec![topic])).await?.topics {
        let name = found.name.map(|name| name.to_string()).unwrap_or_default();
        check(found.error_code, None, format!("topic {name}"))?;
        for partition in &found.partitions {
            let key = (name.clone(), partition.partition_index);
            match partition.leader_id.0 {
                ..0 => skipped.push(key),
                leader => by_leader.entry(leader).or_default().push(key),
            }
        }
    }
    let mut suspects = Vec::new();
    for (leader, partitions) in by_leader {
        suspects.extend(admin.suspects(leader, &partitions).await?);
    }
    suspects.retain_mut(|Suspects { partition, open, .. }| {
        open.retain(|one| {
            let is_old = u128::try_from(one.idle_ms(position::now())).is_ok_and(|idle| idle >= older.as_millis());
            is_old && !coordinated.iter().any(|known| known.covers(one.producer_id, one.producer_epoch, partition))
        });
        !open.is_empty()
    });
    suspects.sort_by(|one, other| one.partition.cmp(&other.partition));
    admin.retain_hanging(&mut suspects).await?;
    let mut table = Table::new(&["topic", "partition", "producer id", "epoch", "first offset", "idle seconds"]);
    for Suspects { partition: (name, index), open, .. } in suspects {
        for one in open {
            table.row(cells![
                name.clone(),
                index,
                one.producer_id,
                one.producer_epoch,
                one.first_offset,
                one.idle_ms(position::now()) / 1000
            ]);
        }
    }
    output.print(&table)?;
    if !may_describe_all(cluster).await {
        eprintln!("klamm: transactions whose ID you may not describe look hanging, but may still be committed");
    }
    let skipped = Offline::from_iter(skipped);
    skipped.report("hanging transactions there are missing");
    if missing.is_empty() {
        return Ok(skipped.exit_code());
    }
    eprintln!("klamm: transactions without a coordinator look hanging, but may still be committed");
    Ok(missing.exit_code())
}

/// Whether the user may describe any transactional ID. Coordinators omit the others from their lists, without an error.
async fn may_describe_all(cluster: &Cluster) -> bool {
    let Some(broker) = cluster.router().brokers().first().copied() else { return true };
    let checked = cluster.admin().check_transaction_access(broker).await;
    !matches!(checked, Err(Error::Refused(_)))
}

async fn abort(
    cluster: &mut Cluster,
    topic: &str,
    index: i32,
    producer_id: i64,
    confirmation: Confirmation,
) -> Result<(), Failure> {
    let found = cluster.current_topic(topic).await?;
    let leader = found.partitions.iter().find(|partition| partition.partition_index == index);
    let leader = leader.ok_or_else(|| usage(format!("{topic} has no partition {index}")))?.leader_id.0;
    if leader < 0 {
        return Err(Error::no_leader(topic, index).into());
    }
    let admin = cluster.admin();
    await_transaction_coordinators(cluster, &admin).await?;
    let partition = (topic.to_owned(), index);
    let open =
        admin.open_transactions(leader, &partition).await?.into_iter().find(|open| open.producer_id == producer_id);
    let open =
        open.ok_or_else(|| usage(format!("producer {producer_id} has no open transaction in {topic}-{index}")))?;
    let coordinated = admin.coordinated_transactions().await;
    if let Some(known) =
        coordinated.found.iter().find(|known| known.covers(producer_id, open.producer_epoch, &partition))
    {
        return Err(usage(format!(
            "the transaction of producer {producer_id} is not hanging: its coordinator will end it, and a commit would lack the \
             aborted records. To end it in all partitions, restart the producer with the transactional ID {}, or abort it in the console",
            known.id
        )));
    }
    let is_certain = coordinated.errors.is_empty() && missing_transactions(cluster).await?.is_empty();
    let from = open.first_offset;
    let mut preview = format!(
        "This aborts the transaction of producer {producer_id} in partition {index} of {topic}, open since offset {from}."
    );
    if !is_certain {
        preview += " A coordinator is unavailable, so the transaction may still be committed, and would then lack these records.";
    } else if !may_describe_all(cluster).await {
        preview += " You may not describe all transactional IDs, so the transaction may still be committed, and would then lack these records.";
    }
    if !confirmation.confirm(&preview, "Abort this transaction?")? {
        return Ok(());
    }
    // The marker would abort whichever transaction the producer has open by now.
    if !admin.is_hanging(leader, &partition, &open).await? {
        return Err(usage(format!(
            "the transaction of producer {producer_id} is not hanging: it has ended or continued meanwhile"
        )));
    }
    admin.abort_hanging(leader, &partition, &open).await?;
    report_done(format_args!("aborted the transaction of producer {producer_id} in {topic}-{index}"));
    Ok(())
}
