//! The topics to which a redrive sends: their partitions, their leaders and their limits.
//!
//! Invariant: each topic is looked up once, so the preview and the run stop at the same dead letters.

use super::outcome::{Error, Letter, Obstacle, Outcome, Reason, Step};
use super::progress::except_topics;
use super::{Access, Scanner, SourcePartition};
use crate::client::admin::Admin;
use crate::client::{self, Partition};
use crate::record::{BatchBuilder, partition_of};
use crate::types::{Offset, TimestampMs};
use crate::wire::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};

/// The topics that were looked up.
pub(super) type Targets = BTreeMap<String, Target>;

/// A topic to which dead letters go.
#[derive(Default)]
pub(super) struct Target {
    is_missing: bool,
    /// 0 if the topic could not be described.
    partitions: usize,
    /// The partitions without a leader.
    offline: BTreeSet<i32>,
    /// Its `max.message.bytes`, if that is known.
    pub(super) bytes_max: Option<usize>,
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
                self.targets.insert(topic.clone(), Target::look_up(&self.admin, &topic).await?);
            }
            let target = &self.targets[&topic];
            letter.partition = target.partition_for(letter);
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
}

impl Target {
    async fn look_up(admin: &Admin, topic: &str) -> Result<Target, client::Error> {
        let partitions: Vec<Partition> = match admin.leaders([&(topic.to_owned(), 0)].into_iter()).await {
            // The preview counts its dead letters. The producer reports the error, unless the caller does so earlier.
            Err(client::Error::Refused(refused)) => {
                let is_missing = refused.code == ErrorCode::UnknownTopicOrPartition.code();
                return Ok(Target { is_missing, ..Target::default() });
            }
            leaders => leaders?.into_keys().collect(),
        };
        let offline = admin.offline(&partitions).await?.into_iter().map(|(_, index)| index).collect();
        let bytes_max = admin.message_bytes_max(topic).await;
        Ok(Target { is_missing: false, partitions: partitions.len(), offline, bytes_max })
    }

    /// The partition where a record has failed, that of its key, or one with a leader.
    fn partition_for(&self, letter: &Letter) -> Option<i32> {
        let count = i32::try_from(self.partitions).unwrap_or(i32::MAX);
        // A new topic with the old name can have fewer partitions.
        if count == 0 || letter.partition.is_some_and(|index| index < count) {
            return letter.partition;
        }
        if let Some(key) = &letter.key {
            return Some(partition_of(key, self.partitions).0);
        }
        let first = letter.origin.as_ref().map_or(0, |origin| origin.partition.1) % count;
        (first..count).chain(0..first).find(|index| !self.offline.contains(index)).or(Some(first))
    }

    /// Whether a record fits, compressed if necessary.
    fn accepts_size(&self, letter: &Letter) -> bool {
        self.bytes_max.is_none_or(|bytes_max| {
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

#[cfg(test)]
mod tests {
    use super::super::dead_letter::Origin;
    use super::*;

    #[test]
    fn a_record_goes_to_its_origin_or_by_its_key_and_otherwise_avoids_offline_partitions() {
        let target = Target { partitions: 3, offline: [1, 2].into(), ..Target::default() };
        let by_key = partition_of(b"k", 3).0;
        for (partition, key, expected) in
            [(Some(1), Some(b"k"), 1), (Some(4), Some(b"k"), by_key), (None, Some(b"k"), by_key), (Some(4), None, 0)]
        {
            let origin = Some(Origin { partition: ("t".into(), 4), offset: 0 });
            let key = key.map(|key| key.to_vec());
            let letter =
                Letter { origin, failure: None, topic: "t".into(), partition, key, value: None, headers: Vec::new() };
            assert_eq!(target.partition_for(&letter), Some(expected), "{partition:?}");
        }
    }
}
