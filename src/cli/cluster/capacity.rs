//! `klamm cluster capacity`: how fast the topics grow, and when the brokers will be full.

use crate::client::Cluster;
use crate::output::{Output, Table, cells};
use crate::tools::capacity::{Capacity, Outlook, TopicCapacity, daily_growth, measure, omission, size_after, topics};
use crate::{FAILED, Failure, printable};
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::ExitCode;

const BAR_WIDTH: usize = 20;
/// A bar also shows the growth of this time.
const BAR_DAYS: f64 = 7.0;

pub(super) async fn run(cluster: &mut Cluster, output: Output) -> Result<ExitCode, Failure> {
    let found = cluster.metadata(None).await?;
    let running = Vec::from_iter(found.brokers.iter().map(|broker| broker.node_id.0));
    let replicas =
        found.topics.iter().flat_map(|topic| &topic.partitions).flat_map(|partition| &partition.replica_nodes);
    let down = BTreeSet::from_iter(replicas.map(|id| id.0).filter(|id| !running.contains(id)));
    let mut measured = measure(&cluster.admin(), running).await;
    if measured.found.is_empty()
        && let Some((_, error)) = measured.errors.pop_first()
    {
        return Err(error.into());
    }
    measured.found.sort_by_key(|(id, _)| *id);
    let topics = topics(measured.found.iter().map(|(_, broker)| broker));
    output
        .print_all(&[("topics", topic_table(&topics, output)), ("brokers", broker_table(&measured.found, output))])?;
    if output.is_for_people() {
        eprintln!("\nA bar shows what is used (█), and what a week will add (▒).");
    }
    omission(&topics).inspect(|sentence| eprintln!("{}", sentence.replace(". ", ".\n")));
    down.iter().for_each(|id| eprintln!("klamm: the figures lack broker {id}, which is down"));
    for (id, error) in &measured.errors {
        eprintln!("klamm: the figures lack broker {id}: {}", printable(error));
    }
    Ok(if down.is_empty() && measured.errors.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}

fn topic_table(topics: &[TopicCapacity], output: Output) -> Table {
    let mut table = Table::new(&["topic", "bytes", "per day bytes", "at full retention bytes", "shortened to seconds"]);
    for topic in topics {
        let daily = or_word(topic.growth.map(|growth| growth.daily_bytes), "unknown", output);
        let word = if topic.growth.is_some() { "unlimited" } else { "unknown" };
        let retained = or_word(topic.growth.and_then(|growth| growth.retained_bytes), word, output);
        table.row(cells![topic.name.as_str(), topic.bytes, daily, retained, topic.reach_seconds]);
    }
    table
}

fn broker_table(brokers: &[(i32, Capacity)], output: Output) -> Table {
    let mut table = Table::new(&["broker", "used bytes", "full at bytes", "limit", "next day bytes"]);
    for (id, broker) in brokers {
        let limit = if broker.has_max_size { "max_size" } else { "disk" };
        let growth = or_word(daily_growth(broker), "unknown", output);
        table.row(cells![*id, broker.used_bytes, broker.full_bytes, limit, growth]);
    }
    let outlooks = || brokers.iter().map(|(_, broker)| Outlook::for_broker(broker));
    if output.is_json() {
        table.column("outlook", outlooks().map(|outlook| outlook.name().into()));
        table.column("days until full", outlooks().map(|outlook| outlook.days().into()));
    } else {
        table.column("full", outlooks().map(|outlook| outlook.to_string().into()));
    }
    if output.is_for_people() {
        table.column("picture", brokers.iter().map(|(_, broker)| bar(broker).into()));
    }
    table
}

/// JSON has `null` instead of the word.
fn or_word(bytes: Option<u64>, word: &str, output: Output) -> Value {
    bytes.map_or_else(|| if output.is_json() { Value::Null } else { word.into() }, Value::from)
}

fn bar(broker: &Capacity) -> Option<String> {
    let full_bytes = broker.full_bytes? as f64;
    let width = |days| ((size_after(broker, days) / full_bytes * BAR_WIDTH as f64).round() as usize).min(BAR_WIDTH);
    let (now, later) = (width(0.0), width(BAR_DAYS));
    Some("█".repeat(now) + &"▒".repeat(later - now) + &"·".repeat(BAR_WIDTH - later))
}
