//! Sends dead letters back to where they failed, or to another topic. The command line and the console render its results.
//!
//! Invariants:
//! * a run ends where its preview ended, so it sends nothing that the preview did not count;
//! * progress is committed after the records were acknowledged, so an interrupted run can repeat a dead letter but never loses one;
//! * progress is an offset, so a partition is sent only up to the first dead letter that must wait for a leader or a transaction;
//! * a failed read stops the run. It never counts as a record that is gone or committed;
//! * a run sends each original once, and none that would undo a newer value in a compacted topic, unless it is forced.

mod dead_letter;
mod newer;
mod originals;
mod origins;
mod outcome;
mod progress;
mod scan;
mod select;
mod send;
mod targets;
mod transactions;

pub use outcome::{Entry, Error, Obstacle, Outcome, Reason};
pub use select::Selection;
pub use send::Delivery;

use crate::client::admin::{Admin, Commits};
use crate::client::{Isolation, OffsetSpec, Partition, Router};
use crate::scan::Wait;
use crate::wire::dead_letter_headers::REDRIVE_GROUP;
use crate::write::{Note, SubjectLookup};
use newer::LatestValues;
use originals::Originals;
use origins::Origins;
use progress::Progress;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;
use targets::Targets;

/// The consumer group whose committed offsets store the progress in each partition of dead letters.
pub const GROUP: &str = REDRIVE_GROUP;

/// How a redrive reads, and for whom.
pub struct Options<'a> {
    pub router: Router,
    /// With [`Isolation::ReadUncommitted`], records of aborted and open transactions are sent, too.
    pub isolation: Isolation,
    /// The dead letters of one preview or run, without those of missing topics.
    pub letters_max: usize,
    /// Of the conditions of all partitions together.
    pub weight_max: usize,
    /// The keys of compacted targets, among which newer values are found. Each takes about 60 bytes.
    pub keys_max: usize,
    /// How long the preview waits for open transactions among the dead letters.
    pub transaction_wait: Duration,
    /// Called once for each reason why a read waits.
    pub on_wait: fn(Wait<'_>),
    /// The time of the start, in milliseconds since 1970.
    pub now: i64,
    /// Finds the subjects of a topic that dead letters are sent to instead of their origin.
    pub subjects: Option<SubjectLookup>,
    /// Checks the user's permissions, if the router has other ones. Its error is an [`Error::Denied`].
    pub guard: Option<&'a Guard<'a>>,
}

/// Checks that the user has an access to a topic.
pub type Guard<'a> = dyn Fn(Access, &str) -> Result<(), Error> + 'a;

/// What a redrive does with a topic that a dead letter names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It applies the selection to a record that has failed there.
    Select,
    Read,
    Write,
}

/// The dead letters of a topic, up to its end at the start of the redrive.
pub struct Redrive<'a> {
    scanner: Scanner<'a>,
    sources: Vec<SourcePartition>,
}

/// Reads dead letters, and finds out what becomes of each.
struct Scanner<'a> {
    selection: Selection,
    options: Options<'a>,
    admin: Admin,
    origins: Origins,
    targets: Targets,
    /// Only of the current preview or run, like `originals`.
    latest: LatestValues,
    originals: Originals,
    /// The topics of origins that the user may not read.
    unchecked: BTreeSet<String>,
}

/// A partition of dead letters.
struct SourcePartition {
    partition: Partition,
    /// From the first offset to the high watermark.
    offsets: Range<i64>,
    /// Where the redrive ends.
    end: i64,
    progress: Progress,
    /// The offsets of the dead letters whose records were found to be aborted. Their origins may be gone by the time of the run.
    aborted: BTreeSet<i64>,
    /// The offsets of those that a preview has shown to have newer values.
    superseded: BTreeSet<i64>,
    /// The topics that no longer exist. Their dead letters are left for a later run.
    missing: BTreeSet<String>,
}

impl<'a> Redrive<'a> {
    /// Finds the ends of these partitions of dead letters. `commits` are those of [`GROUP`].
    pub async fn new(
        selection: Selection,
        options: Options<'a>,
        partitions: Vec<Partition>,
        commits: &Commits,
    ) -> Result<Redrive<'a>, Error> {
        let admin = Admin::new(options.router.clone());
        let offsets =
            |spec| admin.offsets(partitions.iter().map(|key| (key.clone(), spec)), Isolation::ReadUncommitted);
        let starts = offsets(OffsetSpec::Start).await?;
        let ends: BTreeMap<Partition, i64> = offsets(OffsetSpec::End).await?.into_iter().collect();
        let sources = ends.into_iter().map(|(partition, end)| SourcePartition {
            offsets: starts.get(&partition).copied().unwrap_or(0)..end,
            end,
            partition,
            progress: Progress::default(),
            aborted: BTreeSet::new(),
            superseded: BTreeSet::new(),
            missing: BTreeSet::new(),
        });
        let scanner = Scanner {
            selection,
            options,
            admin,
            origins: Origins::default(),
            targets: Targets::default(),
            latest: LatestValues::default(),
            originals: Originals::default(),
            unchecked: BTreeSet::new(),
        };
        let mut redrive = Redrive { scanner, sources: sources.collect() };
        redrive.load_progress(commits).await?;
        Ok(redrive)
    }

    /// Takes the progress from the commits of [`GROUP`]. Dead letters that the logs have lost do not count.
    pub async fn load_progress(&mut self, commits: &Commits) -> Result<(), Error> {
        let Scanner { selection, options, admin, .. } = &self.scanner;
        admin.clear_unreachable();
        let mut weight = 0;
        for source in &mut self.sources {
            let partition = &source.partition;
            let stored = commits.get(partition);
            let mut progress = stored.map(|(offset, metadata)| Progress::load(*offset, metadata)).unwrap_or_default();
            let epoch_at = async |offset| {
                let read = admin.fetch_at(origins::at(partition, offset, Isolation::ReadUncommitted)).await;
                read.map(|read| read.and_then(|chunk| chunk.leader_epoch())).map_err(Error::at(partition, offset))
            };
            progress.fit_to_log(source.offsets.clone(), epoch_at).await?;
            // Drops runs whose dead letters were deleted.
            progress.add(&[], source.offsets.start);
            let mut after = progress.clone();
            after.add(&progress::except_topics(&selection.conditions, &source.missing), source.end);
            weight += after.weight();
            if !after.fits() || weight > options.weight_max {
                return Err(Error::TooManyConditions);
            }
            source.progress = progress;
        }
        Ok(())
    }

    /// The topics in which transactions were not checked, because the user may not read them. Aborted records from there are sent, too.
    pub fn unchecked_topics(&self) -> &BTreeSet<String> {
        &self.scanner.unchecked
    }

    /// What the targets have noted since the last call.
    pub fn take_notes(&mut self) -> Vec<Note> {
        self.scanner
            .targets
            .values_mut()
            .filter_map(|target| target.topic.as_mut())
            .flat_map(|topic| topic.take_notes())
            .collect()
    }

    /// For each partition, the offset at which the redrive ends.
    pub fn ends(&self) -> Vec<i64> {
        self.sources.iter().map(|source| source.end).collect()
    }

    /// Ends the redrive at the [`ends`](Redrive::ends) of an earlier preview.
    pub fn end_at(&mut self, ends: &[i64]) {
        for (at, source) in self.sources.iter_mut().enumerate() {
            source.end = source.end.min(ends.get(at).copied().unwrap_or(0));
        }
    }
}

impl Options<'_> {
    fn check(&self, access: Access, topic: &str) -> Result<(), Error> {
        self.guard.map_or(Ok(()), |guard| guard(access, topic))
    }
}
