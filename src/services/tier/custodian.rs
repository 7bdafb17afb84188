//! The work that one broker does for the whole bucket: it backs up the metadata, and lists the deleted topics.
//!
//! Invariant: metadata that lacks a topic of this generation, which no broker has seen deleted, does not replace the backup.

use super::context::Context;
use super::failure::Failure;
use super::history::Kind;
use super::portable;
use crate::metadata::{ControlRecord, SnapshotWriter};
use crate::remote::{Backup, ClusterRecord, Condition, Cut, Folder, Store, intact};
use crate::runtime::{Watched, on_blocking_pool};
use crate::types::{BrokerId, LeaderEpoch, Offset, TimestampMs, TopicId};
use bytes::Bytes;
use std::collections::HashSet;
use std::time::Duration;
use uuid::Uuid;

const LATE_WRITES_MAX: Duration = Duration::from_secs(3600);

#[derive(Default)]
pub(super) struct Custodian {
    /// The position of the last image that was looked at, and the CRC of its snapshot.
    seen: Option<(Offset, u32)>,
    /// Folders that this generation has never had, and empty ones, which some stores keep.
    pub(super) foreign: HashSet<TopicId>,
    /// The other folders.
    pub(super) with_objects: HashSet<TopicId>,
    /// The time of the last cut that was looked at.
    seen_cut: Option<TimestampMs>,
}

impl Custodian {
    /// Whether there is work before the next interval.
    pub(super) async fn has_work(&mut self, cx: &Context) -> bool {
        let position = cx.local.membership.image().position.offset;
        let Some((seen, crc)) = self.seen else { return true };
        if cx.config.backup && seen != position && snapshot(cx).await.1.crc32c != crc {
            return true;
        }
        self.seen = Some((position, crc));
        cx.cut.peek(|cut| cut.as_ref().map(|(_, cut)| cut.at)).is_some_and(|at| Some(at) != self.seen_cut)
    }

    /// Brings the next `cluster.json` up to date.
    pub(super) async fn prepare(&mut self, cx: &Context, record: &mut ClusterRecord) -> Result<(), Failure> {
        self.seen = Some((Offset::ZERO, 0));
        let listed: HashSet<_> = Folder::topics(&cx.store).await?.into_iter().collect();
        let image = cx.local.membership.image();
        self.foreign.retain(|id| listed.contains(id) && image.topic_by_id(*id).is_none());
        self.with_objects = &listed - &self.foreign;
        // A late write of a former leader can create the folder again.
        let is_recent = |since| super::context::elapsed(since, cx.now()) < cx.config.delete_delay + LATE_WRITES_MAX;
        record.deleted.retain(|id, since| {
            image.topic_by_id(*id).is_none() && (self.with_objects.contains(id) || is_recent(*since))
        });
        let is_new = |id: &TopicId| {
            image.topic_by_id(*id).is_none() && !record.deleted.contains_key(id) && !self.foreign.contains(id)
        };
        for id in listed.into_iter().filter(is_new).collect::<std::collections::BTreeSet<_>>() {
            match Folder::any_manifest(&cx.store, id).await? {
                Some(manifest) if manifest.generation == record.generation => {
                    // A crash can come between the deletion and its entry in `klamm.deleted`.
                    if !cx.local.membership.published().timeline().has_deleted(id) {
                        return Err(Failure::LacksTopic(manifest.topic));
                    }
                    record.deleted.insert(id, cx.now());
                }
                Some(_) | None => drop(self.foreign.insert(id)),
            }
        }
        if cx.config.backup {
            self.back_up(cx, record).await?;
        }
        Ok(())
    }

    async fn back_up(&mut self, cx: &Context, record: &mut ClusterRecord) -> Result<(), Failure> {
        // The metadata must be at least as new.
        let cut = cx.cut.current();
        self.seen_cut = cut.as_ref().map(|(_, cut)| cut.at);
        let (bytes, mut backup) = snapshot(cx).await;
        backup.generation = record.generation;
        self.seen = Some((backup.offset, backup.crc32c));
        let earlier = record.backup.as_ref().filter(|earlier| earlier.generation == record.generation);
        if earlier.is_some_and(|earlier| (earlier.epoch, earlier.offset) > (backup.epoch, backup.offset)) {
            return Err(Failure::OlderMetadata);
        }
        match earlier.filter(|earlier| earlier.crc32c == backup.crc32c) {
            Some(same) if is_intact(cx, same).await? => backup.key.clone_from(&same.key),
            Some(_) | None => drop(cx.store.put(&backup.key, bytes, Condition::Always).await?),
        }
        let own = cut.filter(|(generation, _)| *generation == record.generation).map(|(_, cut)| cut);
        backup.cut = next_cut(&cx.store, own, earlier.and_then(|earlier| earlier.cut.clone())).await?;
        let complete_at = backup.cut.as_ref().map(|cut| cut.at);
        backup.complete_at = complete_at.or(earlier.and_then(|earlier| earlier.complete_at));
        record.backup = Some(backup);
        record.backs_up = true;
        Ok(())
    }
}

/// Chooses between the last cut of this broker and that in `cluster.json`.
async fn next_cut(store: &Store, own: Option<Cut>, published: Option<Cut>) -> Result<Option<Cut>, Failure> {
    let Some(own) = own else { return Ok(published) };
    // While this broker was paused, another one may have replaced and deleted its cut. The times alone could be those of a wrong clock.
    let is_older = published.as_ref().is_some_and(|published| published.at > own.at);
    if is_older && intact(Cut::read(store, &own.key).await)?.is_none() { Ok(published) } else { Ok(Some(own)) }
}

async fn is_intact(cx: &Context, backup: &Backup) -> Result<bool, Failure> {
    Ok(intact(cx.store.get_checked(&backup.key, backup.crc32c).await)?.is_some())
}

/// The current metadata. Elections do not change these bytes.
async fn snapshot(cx: &Context) -> (Bytes, Backup) {
    let checked_at = cx.now();
    let image = cx.local.membership.image();
    let defaults = cx.local.partitions.config().retention_defaults();
    on_blocking_pool(move || {
        let mut single = portable::on_one_node(&image, (BrokerId(0), Uuid::nil()), |_, _| LeaderEpoch(0));
        // The configuration file may be lost with the disks, and Kafka's defaults would then delete records.
        single.default_broker_configs.extend(defaults);
        let header = [ControlRecord::SnapshotHeader(Default::default())];
        let bytes = SnapshotWriter::write(&single, LeaderEpoch(0), TimestampMs(0), &header);
        let crc32c = crc32c::crc32c(&bytes);
        let key = Kind::Snapshot.key(checked_at, crc32c);
        let position = image.position;
        (
            bytes.into(),
            Backup {
                key,
                crc32c,
                generation: 0,
                offset: position.offset,
                epoch: position.epoch,
                checked_at,
                complete_at: None,
                cut: None,
            },
        )
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote::Ends;

    #[tokio::test]
    async fn an_older_cut_replaces_the_published_one_only_while_it_exists() {
        let bucket = tempfile::tempdir().unwrap();
        // Without it, the bucket counts as not mounted.
        std::fs::write(bucket.path().join("cluster.json"), "").unwrap();
        let store = Store::open_for_command(&format!("file://{}", bucket.path().display())).unwrap();
        let [older, newer] =
            [1, 2].map(TimestampMs).map(|at| Some(Cut { key: Kind::Cut.key(at, 0), at, reached_at: at }));
        let next = async |own: &Option<Cut>, published: &Option<Cut>| {
            next_cut(&store, own.clone(), published.clone()).await.unwrap()
        };
        assert_eq!(next(&newer, &older).await, newer);
        assert_eq!(next(&None, &older).await, older);
        assert_eq!(next(&older, &newer).await, newer, "another broker has deleted it");
        let key = &older.as_ref().unwrap().key;
        store.put(key, Cut::encode(&Ends::new()), Condition::Always).await.unwrap();
        assert_eq!(next(&older, &newer).await, older, "the clock was set back");
    }
}
