//! `klamm consume --group`: one scan for each generation of the group, with heartbeats and commits at its checkpoints.
//!
//! Invariant: an offset is committed only after the records before it were written to standard output.

use super::printer::Printer;
use crate::Failure;
use crate::client::{Cluster, Error, Member, MemberState, Partition};
use crate::connection::offline::check_coordinator;
use crate::input::subscription::Subscription;
use crate::tools::scan::{
    Cause, Cursor, Examined, Flow, Gap, Progress, Record, Scan, Selection, Source, Visitor, Wait,
};
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::{Duration, Instant};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);

/// A member of a group that prints records.
struct Consumer<'a> {
    cluster: &'a mut Cluster,
    group: &'a str,
    member: Member,
    topics: Subscription,
    /// The partitions that `--from` applies to. Later ones are read from their start.
    first: BTreeSet<Partition>,
    printer: &'a mut Printer,
    /// The offsets at which this generation has begun, where `--from` does not apply.
    starts: BTreeMap<Partition, i64>,
    committed: BTreeMap<Partition, i64>,
    heartbeat_at: Instant,
    commit_at: Instant,
    must_rejoin: bool,
    /// Whether a topic was deleted or replaced. Its offsets must not be committed for a new topic with the same name.
    has_lost_topic: bool,
    /// The gaps that decide the exit code.
    gaps: Vec<Gap>,
}

/// Reads until the selection or the count is exhausted, or the user interrupts the command.
pub(super) async fn read(
    cluster: &mut Cluster,
    group: &str,
    topics: Subscription,
    selection: &Selection,
    printer: &mut Printer,
) -> Result<ExitCode, Failure> {
    check_coordinator(cluster, group).await?;
    let mut consumer = Consumer {
        member: Member::new(cluster, group, &topics.topics()).await?,
        first: topics.partitions().clone(),
        cluster,
        group,
        topics,
        printer,
        starts: BTreeMap::new(),
        committed: BTreeMap::new(),
        heartbeat_at: Instant::now(),
        commit_at: Instant::now(),
        must_rejoin: true,
        has_lost_topic: false,
        gaps: Vec::new(),
    };
    let read = consumer.read_generations(selection).await;
    if !read.as_ref().is_err_and(is_outage) {
        consumer.member.leave().await?;
    }
    read?;
    consumer.printer.finish(&consumer.gaps)
}

impl Consumer<'_> {
    async fn read_generations(&mut self, selection: &Selection) -> Result<(), Failure> {
        let mut is_interrupted = std::pin::pin!(tokio::signal::ctrl_c());
        while self.must_rejoin && !self.printer.has_printed_count() {
            let mut scan = tokio::select! {
                scan = self.join(selection) => scan?,
                _ = &mut is_interrupted => break,
            };
            let limits = self.printer.begin(&scan);
            // The gaps reach `self.gaps` one by one, because an interrupted scan has no verdict.
            let read = tokio::select! {
                verdict = scan.run(limits, &mut *self) => verdict.map(drop),
                _ = &mut is_interrupted => {
                    self.must_rejoin = false;
                    Ok(())
                }
            };
            if read.as_ref().is_err_and(|failure| matches!(failure, Failure::System(_)) || is_outage(failure)) {
                return read;
            }
            self.printer.flush()?;
            if std::mem::take(&mut self.has_lost_topic) {
                continue;
            }
            // Also after a failure, so that the group does not get the printed records again.
            let committed = self.commit(scan.cursor()).await;
            read?;
            // After a rebalance, records whose offsets could not be committed are read again.
            if !self.must_rejoin || self.printer.has_printed_count() {
                committed?;
            }
        }
        Ok(())
    }

    /// Joins the next generation, and prepares the scan of the assigned partitions.
    async fn join(&mut self, selection: &Selection) -> Result<Scan, Failure> {
        if self.topics.source().has_patterns() && selection.until.is_none() {
            self.refresh_topics().await?;
        }
        let partitions = self.member.join(self.cluster).await?;
        self.must_rejoin = false;
        self.heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
        self.commit_at = Instant::now() + COMMIT_INTERVAL;
        self.gaps.retain(|gap| gap.cause.is_final());
        self.committed.clear();
        if !partitions.is_empty() {
            self.committed = self.cluster.admin().starts_of_group(self.group, &partitions).await?;
        }
        let is_later = |partition: &&Partition| !self.first.contains(*partition);
        let later = partitions.iter().filter(is_later).map(|partition| (partition.clone(), 0));
        self.starts = later.chain(self.committed.clone()).collect();
        let source = Source::Partitions(partitions.into_iter().collect());
        let selection = Selection { source, starts: self.starts.clone(), ..selection.clone() };
        Ok(Scan::new(self.cluster.router(), selection, None).await?)
    }

    async fn refresh_topics(&mut self) -> Result<(), Failure> {
        if self.topics.refresh(self.cluster).await? {
            self.member.subscribe(self.topics.topics());
            self.must_rejoin = true;
        }
        Ok(())
    }

    /// Commits the positions that changed since the last commit.
    async fn commit(&mut self, cursor: &Cursor) -> Result<(), Failure> {
        let moved = cursor.ranges().filter(|(partition, left)| self.committed.get(*partition) != Some(&left.start));
        let moved: BTreeMap<Partition, i64> = moved.map(|(partition, left)| (partition.clone(), left.start)).collect();
        if !moved.is_empty() {
            self.member.commit(self.cluster, &moved).await?;
            self.committed.extend(moved);
        }
        Ok(())
    }
}

impl Visitor for Consumer<'_> {
    type Item = <Printer as Visitor>::Item;
    type Error = Failure;

    fn examine(&mut self, record: &Record<'_>) -> Result<Examined<Self::Item>, Failure> {
        self.printer.examine(record)
    }

    fn take(&mut self, item: Self::Item) -> Result<(), Failure> {
        self.printer.take(item)
    }

    async fn checkpoint(&mut self, progress: Progress, cursor: &Cursor) -> Result<Flow, Failure> {
        self.printer.checkpoint(progress, cursor).await?;
        if Instant::now() >= self.heartbeat_at {
            self.must_rejoin |= self.member.heartbeat().await? != MemberState::Stable;
            self.heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
        }
        if self.printer.is_live() && self.topics.is_due() {
            self.refresh_topics().await?;
        }
        if Instant::now() >= self.commit_at {
            match self.commit(cursor).await {
                // The next commit includes these offsets.
                Err(Failure::Client(error)) if error.is_retriable() => {}
                committed => committed?,
            }
            self.commit_at = Instant::now() + COMMIT_INTERVAL;
        }
        Ok(if self.must_rejoin { Flow::Stop } else { Flow::Continue })
    }

    fn gap(&mut self, gap: &Gap) -> Result<Flow, Failure> {
        let (topic, index) = &gap.partition;
        self.has_lost_topic |= gap.cause == Cause::TopicReplaced;
        match gap.cause {
            // Such records were gone before the command began, so its output is complete without them.
            Cause::Deleted if self.starts.get(&gap.partition) == Some(&gap.offsets.start) => eprintln!(
                "klamm: {topic}-{index} starts at offset {}; the group has not read the deleted records from {} on",
                gap.offsets.end, gap.offsets.start
            ),
            // Topics that match a pattern may come and go.
            Cause::TopicReplaced if self.topics.source().has_patterns() && self.printer.is_live() => {
                self.must_rejoin = true
            }
            _ => {
                self.gaps.push(gap.clone());
                return self.printer.gap(gap);
            }
        }
        Ok(Flow::Continue)
    }

    fn waits(&mut self, wait: Wait<'_>) {
        self.printer.waits(wait);
    }
}

/// Whether a further request would only wait for its timeout.
fn is_outage(failure: &Failure) -> bool {
    matches!(failure, Failure::Client(Error::Unreachable { .. }))
}
