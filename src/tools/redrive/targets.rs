//! The topics to which a redrive sends: their partitions, their leaders and their limits.
//!
//! Invariant: each topic is looked up once, so the preview and the run stop at the same dead letters.

use super::outcome::{Error, Letter, Obstacle, Outcome, Reason, Step};
use super::progress::except_topics;
use super::{Access, Scanner, SourcePartition};
use crate::client::{self, Partition};
use crate::record::BatchBuilder;
use crate::types::{Offset, TimestampMs};
use crate::wire::ErrorCode;
use crate::write::{self, Place};
use std::collections::{BTreeMap, BTreeSet};

/// The topics that were looked up.
pub(super) type Targets = BTreeMap<String, Target>;

/// A topic to which dead letters go.
#[derive(Default)]
pub(super) struct Target {
    is_missing: bool,
    /// `None` if the topic could not be described.
    pub(super) topic: Option<write::Target>,
    /// The partitions without a leader.
    offline: BTreeSet<i32>,
}

impl Scanner<'_> {
    /// Chooses the partition for each record, and finds those that cannot go there.
    pub(super) async fn check_targets(&mut self, source: &mut SourcePartition, step: &mut Step) -> Result<(), Error> {
        for entry in &mut step.entries {
            let Outcome::Send(letter) = &mut entry.outcome else { continue };
            let offset = entry.offset;
            let topic = letter.topic.clone();
            self.options.check(Access::Write, &topic)?;
            if !self.targets.contains_key(&topic) {
                let target = self.look_up_target(&topic).await?;
                self.targets.insert(topic.clone(), target);
            }
            let target = self.targets.get_mut(&topic).expect("the target was just looked up");
            letter.partition = target.partition_for(letter, self.options.now, self.selection.is_forced).await?;
            if target.is_missing && self.selection.to.is_none() {
                if source.missing.insert(topic.clone())
                    && !source
                        .progress
                        .has_room_for(&except_topics(&self.selection.conditions, &source.missing), source.end)
                {
                    return Err(Error::TooManyMissing { offset });
                }
                entry.outcome = Outcome::MissingTopic(topic);
            } else if !target.accepts_size(letter) {
                entry.outcome = Outcome::Skip(Reason::TooLarge);
            } else if let Some(index) = letter.partition.filter(|index| target.offline.contains(index)) {
                step.wait_at(offset, Obstacle::NoLeader((topic, index)));
                break;
            }
        }
        Ok(())
    }

    async fn look_up_target(&self, name: &str) -> Result<Target, client::Error> {
        let options = write::Options {
            is_forced: self.selection.is_forced,
            is_read_denied: self.options.check(Access::Read, name).is_err(),
            // A record that returns to its origin has been in that topic before, whatever its subject says.
            subjects: self.selection.to.as_ref().and(self.options.subjects.clone()),
            ..write::Options::default()
        };
        let topic = match write::Target::look_up(&self.admin, name, TimestampMs(self.options.now), options).await {
            // The preview counts its dead letters. The producer reports the error, unless the caller does so earlier.
            Err(client::Error::Refused(refused)) => {
                let is_missing = refused.code == ErrorCode::UnknownTopicOrPartition.code();
                return Ok(Target { is_missing, ..Target::default() });
            }
            topic => topic?,
        };
        let partitions: Vec<Partition> = (0..).take(topic.partitions()).map(|index| (name.to_owned(), index)).collect();
        let offline = self.admin.offline(&partitions).await?.into_iter().map(|(_, index)| index).collect();
        Ok(Target { is_missing: false, topic: Some(topic), offline })
    }
}

impl Target {
    /// Its `max.message.bytes`, if that is known.
    pub(super) fn bytes_max(&self) -> Option<usize> {
        self.topic.as_ref()?.bytes_max()
    }

    /// Whether it is known to keep only the latest value of each key.
    pub(super) fn is_compacted(&self) -> bool {
        self.topic.as_ref().and_then(write::Target::is_compacted) == Some(true)
    }

    /// The partition where a record has failed, that of its key, or one with a leader.
    async fn partition_for(&mut self, letter: &Letter, now: i64, is_forced: bool) -> Result<Option<i32>, Error> {
        let Some(topic) = &mut self.topic else { return Ok(letter.partition) };
        if letter.key.is_some() && topic.is_compacted().is_none() && !is_forced {
            return Err(Error::Objection(format!(
                "the dead letters could undo newer values if topic {} is compacted, and you lack DescribeConfigs to find that out",
                letter.topic
            )));
        }
        let record = write::Record {
            key: letter.key.as_deref(),
            value: letter.value.as_deref(),
            headers: &letter.header_slices(),
            timestamp: now,
            place: letter.partition.map_or(Place::ByKey, Place::Origin),
        };
        let chosen = topic.admit(&record).await.map_err(|objection| Error::Objection(objection.to_string()))?;
        let count = i32::try_from(topic.partitions()).unwrap_or(i32::MAX);
        let origin = letter.origin.as_ref().map_or(0, |origin| origin.partition.1);
        Ok(chosen.or_else(|| next_online(origin, count, &self.offline)))
    }

    /// Whether a record fits, compressed if necessary.
    fn accepts_size(&self, letter: &Letter) -> bool {
        self.bytes_max().is_none_or(|bytes_max| {
            let mut batch = BatchBuilder::new(Offset::ZERO);
            batch.append_with_raw_headers(
                TimestampMs(0),
                letter.key.as_deref(),
                letter.value.as_deref(),
                &letter.header_slices(),
            );
            batch.compress_to_fit(bytes_max)
        })
    }
}

/// The partition for a record without a key: the first one with a leader, from the index of its origin on.
fn next_online(origin: i32, count: i32, offline: &BTreeSet<i32>) -> Option<i32> {
    let first = origin.checked_rem(count)?;
    (first..count).chain(0..first).find(|index| !offline.contains(index)).or(Some(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_without_a_key_avoids_offline_partitions() {
        assert_eq!(next_online(4, 3, &[].into()), Some(1));
        assert_eq!(next_online(4, 3, &[1, 2].into()), Some(0));
        assert_eq!(next_online(4, 3, &[0, 1, 2].into()), Some(1));
    }
}
