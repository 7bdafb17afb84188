//! Finds the dead letters that would undo a newer value of their key in a compacted topic.
//!
//! Invariants:
//! * in the partition of its original, offsets say which value is newer. Elsewhere, the timestamps from before any redrive do;
//! * each step first reads what the targets have got since the last one. Only a value that is written during a step can be missed.

use super::outcome::{Error, Letter, Obstacle, Outcome, Reason, Step};
use super::{Access, Scanner, dead_letter};
use crate::client::Partition;
use crate::scan::{self, Cause, Examined, Limits, Record, Scan, Selection, Source, Transactions, Visitor};
use crate::wire::ErrorCode;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

/// The latest record of each key in the compacted targets.
#[derive(Default)]
pub(super) struct LatestValues {
    hashers: [RandomState; 2],
    by_key: HashMap<[u64; 2], Latest>,
    /// The offsets that were read.
    read: BTreeMap<Partition, Range<i64>>,
    keys_max: usize,
}

#[derive(Clone, Copy)]
struct Latest {
    offset: i64,
    timestamp: i64,
    value_hash: u64,
    /// Whether its transaction may still be aborted.
    is_pending: bool,
}

impl Scanner<'_> {
    /// Skips the dead letters whose keys have newer values, and ends the step at the first one for which that is not known yet.
    pub(super) async fn check_newer_values(&mut self, step: &mut Step) -> Result<(), Error> {
        let targets = step.letters().filter_map(|(_, letter)| self.compacted_target(letter)).collect();
        self.read_latest(targets).await?;
        for entry in &mut step.entries {
            let Outcome::Send(letter) = &entry.outcome else { continue };
            let Some(target) = self.compacted_target(letter) else { continue };
            match self.latest.check(&target, letter) {
                None => {}
                Some(Outcome::Wait(obstacle)) => {
                    let offset = entry.offset;
                    step.wait_at(offset, obstacle);
                    break;
                }
                Some(outcome) => entry.outcome = outcome,
            }
        }
        Ok(())
    }

    /// The partition in which a record could replace another one.
    fn compacted_target(&self, letter: &Letter) -> Option<Partition> {
        let replaces = letter.key.is_some() && !self.selection.is_forced && self.targets[&letter.topic].is_compacted();
        letter.partition.filter(|_| replaces).map(|index| (letter.topic.clone(), index))
    }

    async fn read_latest(&mut self, partitions: BTreeSet<Partition>) -> Result<(), Error> {
        if partitions.is_empty() {
            return Ok(());
        }
        if let Some((topic, _)) = partitions.iter().find(|(topic, _)| self.options.check(Access::Read, topic).is_err())
        {
            return Err(unchecked(topic, "you may not read it"));
        }
        let starts = self.latest.read.iter().map(|(partition, read)| (partition.clone(), read.end)).collect();
        let selection =
            Selection { starts, transactions: Transactions::Marked, ..Selection::new(Source::Partitions(partitions)) };
        let mut scan = Scan::new(self.options.router.clone(), selection, None).await?;
        for (partition, range) in scan.cursor().ranges() {
            self.latest.read.entry(partition.clone()).or_insert(range.clone()).end = range.end;
        }
        self.latest.keys_max = self.options.keys_max;
        let verdict = scan.run(Limits::default(), &mut self.latest).await?;
        // Retention deletes the oldest records first, so it leaves no older value in place of a newer one.
        let Some(gap) = verdict.gaps().iter().find(|gap| gap.cause != Cause::Deleted) else { return Ok(()) };
        Err(match &gap.cause {
            Cause::TooManyKeys => {
                unchecked(&gap.partition.0, "it has too many keys for the console; use klamm redrive")
            }
            Cause::Failed(error) if error.error_code() == Some(ErrorCode::TopicAuthorizationFailed) => {
                unchecked(&gap.partition.0, "you may not read it")
            }
            _ => gap.into(),
        })
    }
}

impl LatestValues {
    /// What becomes of a dead letter instead of being sent. If it is sent, it is the latest value of its key from now on.
    fn check(&mut self, target: &Partition, letter: &Letter) -> Option<Outcome> {
        let key = self.hash_key(target, letter.key.as_deref()?);
        let value_hash = self.hashers[0].hash_one(letter.value.as_deref());
        let original = letter.origin.as_ref().filter(|origin| origin.partition == *target).map(|origin| origin.offset);
        let latest = self.by_key.get(&key).copied();
        let undoes = match (latest, original) {
            (Some(latest), _) if latest.value_hash == value_hash => return None,
            (Some(latest), Some(original)) => latest.offset > original,
            (Some(latest), None) => latest.timestamp > letter.timestamp,
            // Compaction has removed the original, and later the tombstone that replaced it.
            (None, Some(original)) => letter.value.is_some() && self.read[target].contains(&original),
            (None, None) => false,
        };
        if !undoes {
            let offset = original.unwrap_or(i64::MAX);
            self.by_key.insert(key, Latest { offset, timestamp: letter.timestamp, value_hash, is_pending: false });
            None
        } else if latest.is_some_and(|latest| latest.is_pending) {
            Some(Outcome::Wait(Obstacle::OriginTransaction))
        } else {
            Some(Outcome::Skip(Reason::Superseded))
        }
    }

    fn hash_key(&self, partition: &Partition, key: &[u8]) -> [u64; 2] {
        self.hashers.each_ref().map(|hasher| hasher.hash_one((partition, key)))
    }
}

impl Visitor for LatestValues {
    type Item = ();
    type Error = Error;

    fn examine(&mut self, record: &Record<'_>) -> Result<Examined<()>, Error> {
        let Some(key) = record.stored.key.filter(|_| record.outcome != Some(scan::Outcome::Aborted)) else {
            return Ok(Examined::NoMatch);
        };
        let latest = Latest {
            offset: record.offset,
            timestamp: dead_letter::first_timestamp(record.stored).unwrap_or(record.timestamp),
            value_hash: self.hashers[0].hash_one(record.stored.value),
            is_pending: record.outcome == Some(scan::Outcome::Pending),
        };
        self.by_key.insert(self.hash_key(record.partition, key), latest);
        Ok(if self.by_key.len() > self.keys_max { Examined::Gap(Cause::TooManyKeys) } else { Examined::NoMatch })
    }

    fn take(&mut self, (): ()) -> Result<(), Error> {
        Ok(())
    }
}

fn unchecked(topic: &str, reason: &str) -> Error {
    Error::Objection(format!("the dead letters could undo newer values in the compacted topic {topic}, and {reason}"))
}
