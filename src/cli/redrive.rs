//! `klamm redrive`: sends dead letters back to where they failed, or to another topic.

use super::connection::offline::{Offline, check_coordinator, partitions_of};
use super::input::position::now;
use super::input::previewed::PreviewedTopics;
use super::input::target::subject_lookup;
use super::output::gaps::report_waiting;
use super::output::{Output, Table, report_done};
use super::{Confirmation, ConnectionOptions, FAILED, Failure, printable, report_retries, usage, with_cluster};
use crate::client::{Cluster, Error, Producer, Refused};
use crate::tools::redrive::{self, Delivery, Entry, GROUP, Obstacle, Options, Outcome, Reason, Redrive, Selection};
use crate::types::text::counted;
use clap::Args;
use std::collections::BTreeMap;
use std::process::ExitCode;

const NOT_STORED: &str =
    "could not store which dead letters were sent; this needs Read on the group, and the group must have no members";
/// The number of dead letters that cannot be sent which the command names.
const SKIPPED_SHOWN_MAX: usize = 10;

/// Arguments of `klamm redrive`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Each new record has the key, value and headers of the record that failed, and the current time as its
timestamp. The header __dlq.redrive.timestamp keeps the timestamp from before the first redrive, and
__dlq.redrive.count counts the redrives. If a dead letter has no copy of the failed record, the command
reads the record from the original topic.

The command skips a dead letter in these cases:

- The failed record no longer exists, and the dead letter has no copy of it.
- The record is too large for the target topic.
- A JSONPath in --where takes too much work to evaluate on the record.
- The dead letter does not name its original topic, and you did not give --to.
- The target topic is compacted, and the key has a newer value there or was deleted. --force sends it.

The command still sends the other dead letters. It lists up to ten skipped ones, and exits with 1.

If several dead letters of one run have the same original, as when two groups have rejected it, the
command sends it once.

If an application writes dead letters in a transaction that is open, the command waits for up to
request.timeout.ms. Then it leaves the rest of that partition for a later run, and exits with 1.

If the command can read the failed record from the original topic, it checks the record's transaction.
After an abort, it skips the dead letter. While the transaction is open, it leaves this dead letter and
the rest of the dead-letter partition for a later run. To turn the check off, add
-X isolation.level=read_uncommitted.

CONDITION has the same syntax as in `klamm consume`, but keys and values are not decoded with a schema.
A condition on a header tests the dead letter's own headers, as in header.__dlq.errors.group=billing.

The command stores its progress in the committed offsets of the group klamm-redrive. Later runs leave out
the dead letters that were already sent, even if you change --where. On Klamm, these offsets do not expire;
on Apache Kafka, they expire after offsets.retention.minutes.

Later runs usually do not retry a skipped dead letter. To retry one, add --again and select it with
--where. A run that sends nothing stores no progress, so the next run tries the same dead letters.

Run only one redrive of a topic at a time. If a run is interrupted, the next one may send up to 1000
dead letters a second time.

To send a dead letter, the command needs up to three partitions: the dead letter's, the failed record's and
the target. If one of them has no leader, the command leaves the rest of the dead-letter partition for a
later run. It finishes the other dead-letter partitions, and exits with 1.

If the original topic was deleted, only dead letters with a copy of the failed record can still be sent.
They need a target, so create the topic again or use --to. Until you do, they stay for a later run, and
the command exits with 1.

Example:
  klamm redrive payments --to orders --where '$.total > 100' --dry-run"
)]
pub(super) struct Arguments {
    /// Topic with the dead letters.
    topic: String,
    /// Send the dead letters to this topic [default: the topic and partition where each failed]
    #[arg(long, value_name = "TOPIC")]
    to: Option<String>,
    /// Send only dead letters that match this condition [repeatable]
    #[arg(long = "where", value_name = "CONDITION")]
    conditions: Vec<String>,
    /// Also send dead letters that an earlier run has sent or skipped.
    #[arg(long)]
    again: bool,
    /// Send records even if they undo newer values, or the target does not expect them.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    output: Output,
}

/// What the command has found.
#[derive(Default)]
struct Report<'a> {
    topic: &'a str,
    /// The number of dead letters for each target.
    targets: BTreeMap<String, usize>,
    /// The same for topics that no longer exist.
    missing: BTreeMap<String, usize>,
    /// The number of dead letters that cannot be sent.
    skipped: usize,
    /// The first of them, with their reasons.
    skip_reasons: Vec<String>,
    /// The number of dead letters whose original is sent for another one.
    duplicates: usize,
    /// Whether dead letters are left for a later run.
    is_incomplete: bool,
}

pub(super) fn run(arguments: &Arguments) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        let topic = arguments.topic.as_str();
        let mut selection = Selection::new(topic, arguments.conditions.clone(), arguments.to.as_deref())?;
        selection.includes_sent = arguments.again;
        selection.is_forced = arguments.force;
        selection.hints().for_each(|hint| eprintln!("klamm: {}", printable(hint)));
        let all = partitions_of(cluster, topic).await?;
        let previewed = PreviewedTopics::look_up(cluster, vec![topic]).await?;
        check_coordinator(cluster, GROUP).await?;
        let offline = Offline::among(cluster, &all).await?;
        offline.report("the dead letters there are left for a later run");
        let commits = cluster.admin().committed_with_metadata(GROUP).await?;
        let mut redrive = Redrive::new(selection, options(cluster), offline.others(&all), &commits).await?;
        let mut report = Report { topic, is_incomplete: !offline.is_empty(), ..Report::default() };
        redrive.preview(None, |entry| report.add(entry)).await?;
        report.print(&arguments.output)?;
        redrive.take_notes().iter().for_each(|note| eprintln!("klamm: {}", printable(note)));
        for origin in redrive.unchecked_topics() {
            eprintln!(
                "klamm: cannot check transactions without Read on topic {}: dead letters of aborted records are sent, too",
                printable(origin)
            );
        }
        for target in report.targets.keys() {
            cluster.current_topic(target).await?;
        }
        let total = counted(report.targets.values().sum::<usize>(), "dead letter");
        if report.targets.is_empty() && report.is_incomplete {
            eprintln!("klamm: nothing can be sent now");
        } else if report.targets.is_empty() {
            eprintln!("klamm: nothing to send; --again includes dead letters that were sent before");
        } else if arguments.confirmation.confirm(&format!("This sends {total} of {topic}."), "Send them?")? {
            previewed.check_unchanged(cluster).await?;
            let sent = send(cluster, &mut redrive, &mut report).await?;
            report_done(format_args!("sent {}", counted(sent, "dead letter")));
        }
        Ok(if report.skipped > 0 || report.is_incomplete { ExitCode::from(FAILED) } else { ExitCode::SUCCESS })
    })
}

fn options(cluster: &Cluster) -> Options<'static> {
    Options {
        router: cluster.router(),
        isolation: cluster.settings().isolation,
        letters_max: usize::MAX,
        weight_max: usize::MAX,
        keys_max: usize::MAX,
        transaction_wait: cluster.settings().timeout,
        on_wait: report_waiting,
        now: now(),
        subjects: Some(subject_lookup(cluster.settings())),
        guard: None,
    }
}

async fn send(cluster: &Cluster, redrive: &mut Redrive<'_>, report: &mut Report<'_>) -> Result<usize, Failure> {
    // Another run may have finished while this one waited for its confirmation.
    redrive.load_progress(&cluster.admin().committed_with_metadata(GROUP).await?).await?;
    let delivery = Delivery { router: cluster.router(), in_flight_max: usize::MAX, now: &now };
    let producer = async |topic: &str| Producer::new(cluster, topic).await.map(|new| new.on_wait(report_retries));
    report.skip_reasons.clear();
    let sent = redrive.send(delivery, producer, |entry| report.add(entry)).await;
    report.print_skip_reasons();
    Ok(sent?)
}

impl Report<'_> {
    fn add(&mut self, Entry { partition, offset, outcome }: Entry) {
        let topic = self.topic;
        let mut leave_rest = |cause: &str| {
            eprintln!(
                "klamm: {cause}: the dead letters of {topic}-{partition} from offset {offset} on are left for a later run"
            );
            self.is_incomplete = true;
        };
        match outcome {
            Outcome::Send(letter) => *self.targets.entry(letter.topic).or_default() += 1,
            Outcome::MissingTopic(missing) => {
                *self.missing.entry(missing).or_default() += 1;
                self.is_incomplete = true;
            }
            Outcome::Skip(Reason::Duplicate) => self.duplicates += 1,
            Outcome::Skip(reason) => {
                self.skipped += 1;
                let hint = match reason {
                    Reason::NoOrigin => "; send it with --to and --again",
                    Reason::Superseded => "; to send it anyway, select it with --where, and add --again and --force",
                    _ => "",
                };
                if self.skip_reasons.len() < SKIPPED_SHOWN_MAX {
                    self.skip_reasons.push(format!("{topic}-{partition} at offset {offset}: {reason}{hint}"));
                }
            }
            Outcome::Wait(Obstacle::OwnTransaction) => {
                leave_rest("a transaction is open among the dead letters (see `klamm txn list`)");
            }
            Outcome::Wait(Obstacle::OriginTransaction) => {
                leave_rest("a transaction is open where a record has failed (see `klamm txn list`)");
            }
            Outcome::Wait(Obstacle::NoLeader((name, index))) => {
                leave_rest(&format!("no leader for {name}-{index} (see `klamm cluster health`)"));
            }
        }
    }

    fn print_skip_reasons(&self) {
        self.skip_reasons.iter().for_each(|reason| eprintln!("klamm: {}", printable(reason)));
    }

    fn print(&self, output: &Output) -> Result<(), Failure> {
        for (topic, count) in &self.missing {
            eprintln!(
                "klamm: topic {}: UNKNOWN_TOPIC_OR_PARTITION: leaving {} for a later run; create the topic again, or use --to",
                printable(topic),
                counted(*count, "dead letter")
            );
        }
        let mut table = Table::new(&["to", "records"]);
        self.targets.iter().for_each(|(topic, count)| table.row([topic.as_str().into(), (*count).into()]));
        output.print(&table)?;
        self.print_skip_reasons();
        if self.duplicates > 0 {
            eprintln!(
                "klamm: leaving out {} whose original is sent for another one",
                counted(self.duplicates, "dead letter")
            );
        }
        if self.skipped > 0 {
            eprintln!("klamm: {} cannot be sent", counted(self.skipped, "dead letter"));
        }
        Ok(())
    }
}

impl From<redrive::Error> for Failure {
    fn from(error: redrive::Error) -> Failure {
        use redrive::Error::*;
        match error {
            CannotStore(Error::Refused(refused)) | NotStored(Error::Refused(refused)) => {
                Error::from(Refused { message: Some(NOT_STORED.into()), ..refused }).into()
            }
            Request(cause) | Read { cause, .. } | NotSent { cause, .. } | CannotStore(cause) | NotStored(cause) => {
                cause.into()
            }
            Objection(objection) => usage(format!("{objection}. To send anyway, add --force")),
            InvalidCondition(_) | OwnTopic | TooManyConditions | TooManyMissing { .. } | Denied(_) => {
                usage(error.to_string())
            }
        }
    }
}
