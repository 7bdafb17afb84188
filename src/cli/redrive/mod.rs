//! `klamm redrive`: sends dead letters back to where they failed, or to another topic.
//!
//! Invariants:
//! * the preview reads the same dead letters as the run, and finds a missing target before anything is sent;
//! * progress is committed after the records were acknowledged, so an interrupted run can repeat a dead letter but never loses one;
//! * progress is an offset, so a partition of dead letters is sent only up to the first one that needs a partition without a leader.

mod progress;
mod scan;
mod select;
mod send;
mod targets;
mod transactions;

use super::connection::offline::{Offline, check_coordinator, partitions_of};
use super::input::position::{Position, offsets_at};
use super::input::previewed::PreviewedTopics;
use super::output::{Output, Table, report_done};
use super::units::counted;
use super::{Confirmation, ConnectionOptions, FAILED, Failure, usage, with_cluster};
use crate::client::admin::LeaderIds;
use crate::client::{Chunk, Cluster, OffsetSpec, Partition};
use crate::tools::filter::Filter;
use crate::tools::redrive::{self, GROUP, Header, Origin, Progress, TOO_MANY_MISSING};
use crate::wire::ErrorCode;
use clap::Args;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::process::ExitCode;
use targets::Targets;

/// The number of dead letters that cannot be sent which the command names.
const SKIPPED_SHOWN_MAX: usize = 10;

/// Arguments of `klamm redrive`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "The new record has the key, value and headers of the one that failed, and the current time. The header
__dlq.redrive.timestamp has its first timestamp, and __dlq.redrive.count the number of rounds. A dead
letter without content gets it from its origin. If that record is gone, if a record is too large for
its target, or if a JSONPath takes too much work on it, the command names the dead letter, sends the
others, and exits with 1.

It does the same if the record's transaction was aborted, unless you add
-X isolation.level=read_uncommitted. If the transaction is open, the dead letter and those after it in
its partition are left for a later run. The command can see this only while the record can be read.

CONDITION is as in `klamm consume`, and applies to the stored bytes and to the headers of the dead
letter, such as header.__dlq.errors.group=billing.

Later runs skip what was sent, whatever their conditions. The group klamm-redrive stores that in its
committed offsets. Klamm keeps them; on Apache Kafka they expire after offsets.retention.minutes.
Run one redrive of a topic at a time. After an interrupted run, up to 1000 may be sent again.

Dead letters that need a partition without a leader are left for a later run, with those after them in
their partition. So are those of a topic that no longer exists. The command sends the others, and
exits with 1.

Example:
  klamm redrive payments --to orders --where '$.total > 100' --dry-run"
)]
pub(super) struct Arguments {
    /// Topic with the dead letters.
    topic: String,
    /// Send them to this topic [default: the topic and partition where each failed]
    #[arg(long, value_name = "TOPIC")]
    to: Option<String>,
    /// Send only dead letters that match this condition [repeatable]
    #[arg(long = "where", value_name = "CONDITION")]
    conditions: Vec<String>,
    /// Also send dead letters that an earlier run has sent.
    #[arg(long)]
    again: bool,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    output: Output,
}

/// A record to send.
struct Letter {
    /// The offset of its dead letter.
    offset: i64,
    origin: Option<Origin>,
    topic: String,
    partition: Option<i32>,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<Header>,
}

/// The dead letters of a topic, up to its end at the start of the command.
struct Redrive<'a> {
    arguments: &'a Arguments,
    filters: Vec<Filter>,
    starts: BTreeMap<Partition, i64>,
    ends: BTreeMap<Partition, i64>,
    /// What earlier runs have sent.
    earlier: BTreeMap<Partition, Progress>,
    /// The `max.message.bytes` of the topics to which dead letters can go, where it is known.
    limits: BTreeMap<String, Option<usize>>,
    /// The last batches that were read from an origin.
    origins: Option<Chunk>,
    /// The leaders of the origins that were looked up. They may have moved since.
    origin_leaders: LeaderIds,
    /// The offsets of the origins in which a record was not found, and of their topics' other partitions on the same leaders.
    origin_offsets: BTreeMap<Partition, Range<i64>>,
    /// The number of dead letters that cannot be sent.
    skipped: usize,
    /// The first of them, with their reasons.
    skip_reasons: Vec<String>,
    /// The offsets of the dead letters whose records were found to be aborted.
    aborted: BTreeMap<Partition, BTreeSet<i64>>,
    targets: Targets,
    /// For each partition, the topics that no longer exist. Their dead letters are left for a later run.
    missing: BTreeMap<Partition, BTreeSet<String>>,
    /// Whether dead letters are left for a later run.
    is_incomplete: bool,
}

pub(super) fn run(arguments: &Arguments) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        let mut redrive = Redrive::new(cluster, arguments).await?;
        let previewed = PreviewedTopics::look_up(cluster, vec![&arguments.topic]).await?;
        let counts = redrive.preview(cluster).await?;
        let mut table = Table::new(&["to", "records"]);
        counts.iter().for_each(|(topic, count)| table.row([topic.as_str().into(), (*count).into()]));
        arguments.output.print(&table)?;
        let skipped = redrive.skipped;
        redrive.skip_reasons.iter().for_each(|reason| eprintln!("klamm: {}", super::printable(reason)));
        if skipped > 0 {
            eprintln!("klamm: {} cannot be sent", counted(skipped, "dead letter"));
        }
        for topic in counts.keys() {
            cluster.current_topic(topic).await?;
        }
        let total = counted(counts.values().sum(), "dead letter");
        if counts.is_empty() && redrive.is_incomplete {
            eprintln!("klamm: nothing can be sent now");
        } else if counts.is_empty() {
            eprintln!("klamm: nothing to send; --again includes dead letters that were sent before");
        } else if arguments
            .confirmation
            .confirm(&format!("This sends {total} of {}.", arguments.topic), "Send them?")?
        {
            previewed.check_unchanged(cluster).await?;
            let sent = redrive.send(cluster).await?;
            report_done(format_args!("sent {}", counted(sent, "dead letter")));
        }
        Ok(if skipped > 0 || redrive.is_incomplete { ExitCode::from(FAILED) } else { ExitCode::SUCCESS })
    })
}

impl<'a> Redrive<'a> {
    async fn new(cluster: &mut Cluster, arguments: &'a Arguments) -> Result<Redrive<'a>, Failure> {
        let filters =
            arguments.conditions.iter().map(|text| Filter::parse(text)).collect::<Result<_, _>>().map_err(usage)?;
        if arguments.to.as_ref() == Some(&arguments.topic) {
            return Err(usage("cannot send dead letters to their own topic"));
        }
        let all = partitions_of(cluster, &arguments.topic).await?;
        check_coordinator(cluster, GROUP).await?;
        let offline = Offline::among(cluster, &all).await?;
        offline.report("the dead letters there are left for a later run");
        let sources = offline.others(&all);
        let starts = offsets_at(cluster, &sources, Position::Spec(OffsetSpec::Start)).await?;
        let ends = offsets_at(cluster, &sources, Position::Spec(OffsetSpec::End)).await?;
        let earlier = progress::load(cluster, &starts, &ends).await?;
        for (partition, end) in &ends {
            if !earlier[partition].has_room_for(&arguments.conditions, *end) {
                return Err(usage("too many different conditions are stored: send the rest without --where"));
            }
        }
        Ok(Redrive {
            arguments,
            filters,
            starts,
            ends,
            earlier,
            limits: BTreeMap::new(),
            origins: None,
            origin_leaders: LeaderIds::new(),
            origin_offsets: BTreeMap::new(),
            skipped: 0,
            skip_reasons: Vec::new(),
            aborted: BTreeMap::new(),
            targets: Targets::default(),
            missing: BTreeMap::new(),
            is_incomplete: !offline.is_empty(),
        })
    }

    /// Counts the dead letters for each target, and reports origins that no longer exist.
    async fn preview(&mut self, cluster: &mut Cluster) -> Result<BTreeMap<String, usize>, Failure> {
        let mut found: BTreeMap<String, BTreeMap<Partition, usize>> = BTreeMap::new();
        let count = async |_: &mut Cluster, letters: Vec<Letter>, source: &Partition, _| {
            for letter in letters {
                *found.entry(letter.topic).or_default().entry(source.clone()).or_default() += 1;
            }
            Ok(())
        };
        self.scan(cluster, count).await?;
        let mut counts = BTreeMap::new();
        for (topic, sources) in found {
            let total: usize = sources.values().sum();
            match cluster.current_topic(&topic).await {
                Err(error)
                    if self.arguments.to.is_none()
                        && error.code() == Some(ErrorCode::UnknownTopicOrPartition.code()) =>
                {
                    let left = counted(total, "dead letter");
                    eprintln!(
                        "klamm: topic {}: UNKNOWN_TOPIC_OR_PARTITION: leaving {left} for a later run; create the topic \
                         again, or use --to",
                        super::printable(&topic)
                    );
                    for source in sources.into_keys() {
                        self.missing.entry(source).or_default().insert(topic.clone());
                    }
                    self.is_incomplete = true;
                }
                // The command reports other errors after the preview.
                Ok(_) | Err(_) => {
                    counts.insert(topic, total);
                }
            }
        }
        for (source, topics) in &self.missing {
            let conditions = redrive::except_topics(&self.arguments.conditions, topics);
            if !self.earlier[source].has_room_for(&conditions, self.ends[source]) {
                return Err(usage(TOO_MANY_MISSING));
            }
        }
        Ok(counts)
    }

    fn skip(&mut self, chunk: &Chunk, offset: i64, reason: &str) {
        let (topic, index) = &chunk.partition;
        self.skipped += 1;
        if self.skip_reasons.len() < SKIPPED_SHOWN_MAX {
            self.skip_reasons.push(format!("{topic}-{index} at offset {offset}: {reason}"));
        }
    }
}
