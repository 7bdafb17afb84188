//! `klamm cluster set-aside`: lists the records that brokers have set aside, puts them back, or discards them.
//!
//! Invariant: without `--discard`, a directory is removed only after topics have acknowledged all its records.

mod markers;
pub(crate) mod put_back;

use crate::client::{Cluster, Error, Router};
use crate::output::{Output, Table, cells};
use crate::storage::SetAsideKind;
use crate::types::text::plural;
use crate::{Confirmation, FAILED, Failure, usage};
use clap::Args;
use klamm_services::recovery::query::{Chunk, Listed, Query, Selection};
use serde::de::DeserializeOwned;
use std::collections::HashSet;
use std::process::ExitCode;

#[derive(Args, Clone, Debug)]
pub struct Arguments {
    /// Select these topics, or these names from the list [default for --put-back: the kind "missing"]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Put the records back at their offsets, where those are free.
    #[arg(long)]
    put_back: bool,
    /// Append the other records to this topic, which is created if necessary.
    #[arg(long, value_name = "TOPIC", requires = "put_back")]
    to: Option<String>,
    /// Delete the selected records.
    #[arg(long, requires = "names", conflicts_with = "put_back")]
    discard: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// Records that a broker has set aside.
struct Found {
    broker: i32,
    listed: Listed,
}

pub async fn run(cluster: &mut Cluster, arguments: &Arguments, output: Output) -> Result<ExitCode, Failure> {
    let found = find(cluster, arguments).await?;
    if !found.is_empty() || output.is_json() {
        output.print(&table(&found))?;
    }
    let count = plural(found.len(), "replica");
    if found.is_empty() {
        eprintln!("no running broker has such records");
    } else if arguments.discard {
        if arguments.confirmation.confirm(&format!("This deletes the listed records of {count}."), "Delete them?")? {
            for one in &found {
                one.remove(&cluster.router()).await?;
            }
        }
    } else if arguments.put_back {
        let others =
            arguments.to.as_ref().map_or_else(|| "stay aside".into(), |topic| format!("are appended to {topic}"));
        let preview = format!(
            "This puts back the listed records of {count}, and creates missing topics with unlimited retention and without committed \
             offsets. Records of transactions without a marker, and those whose offsets are taken, {others}."
        );
        if arguments.confirmation.confirm(&preview, "Put them back?")?
            && !put_back::run(cluster, &found, arguments.to.as_deref()).await?
        {
            return Ok(ExitCode::from(FAILED));
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// The selected records, by partition and offset. Of those with one start, the longest comes first.
async fn find(cluster: &Cluster, arguments: &Arguments) -> Result<Vec<Found>, Failure> {
    let mut all = Vec::new();
    for broker in cluster.brokers() {
        match Query::List.ask::<Vec<Listed>>(&cluster.router(), broker).await? {
            Some(listed) => all.extend(listed.into_iter().map(|listed| Found { broker, listed })),
            None => {
                eprintln!("klamm: the records of broker {broker} are unknown: it is Apache Kafka or an older Klamm")
            }
        }
    }
    let selects = |name: &String, one: &Found| *name == one.listed.name || *name == one.listed.partition.0;
    if let Some(name) = arguments.names.iter().find(|name| !all.iter().any(|one| selects(name, one))) {
        return Err(usage(format!("no running broker has set aside {name}; see `klamm cluster set-aside`")));
    }
    let is_missing = |one: &Found| one.listed.kind == SetAsideKind::Missing;
    let topics: HashSet<_> = all.iter().filter(|one| is_missing(one)).map(|one| one.listed.topic_id).collect();
    all.retain(|one| match &arguments.names[..] {
        // Empty partitions count for the size of their topic.
        [] => {
            !arguments.put_back || is_missing(one) || (one.listed.bytes == 0 && topics.contains(&one.listed.topic_id))
        }
        names => names.iter().any(|name| selects(name, one)),
    });
    all.sort_by_cached_key(|Found { listed, .. }| {
        (listed.partition.clone(), listed.offsets.start, -listed.offsets.end.0)
    });
    Ok(all)
}

fn table(found: &[Found]) -> Table {
    let mut table = Table::new(&["topic", "partition", "start", "end", "bytes", "kind", "broker", "name"]);
    for Found { broker, listed: Listed { name, partition: (topic, index), kind, offsets, bytes, .. } } in found {
        let kind = format!("{kind:?}").to_lowercase();
        // Damaged bytes have no readable offsets.
        let [start, end] = [offsets.start, offsets.end].map(|offset| (!offsets.is_empty()).then_some(offset.0));
        table.row(cells![topic.clone(), *index, start, end, *bytes, kind, *broker, name.clone()]);
    }
    table
}

impl Found {
    async fn read(&self, router: &Router, from: (usize, u64), selection: Selection) -> Result<Chunk, Error> {
        ask(router, self.broker, &Query::Read { name: self.listed.name.clone(), from, selection }).await
    }

    async fn remove(&self, router: &Router) -> Result<(), Error> {
        ask(router, self.broker, &Query::Remove(self.listed.name.clone())).await
    }
}

async fn ask<T: DeserializeOwned>(router: &Router, broker: i32, query: &Query) -> Result<T, Error> {
    let unsupported =
        || Error::Usage(format!("broker {broker} cannot put records back: it is Apache Kafka or an older Klamm"));
    query.ask(router, broker).await?.ok_or_else(unsupported)
}
