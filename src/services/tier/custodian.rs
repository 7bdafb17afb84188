//! The work that one broker does for the whole bucket: it backs up the metadata, and removes deleted topics.
//!
//! Invariants:
//! * deletions follow a write of `cluster.json`, which shows that this cluster still owns the bucket;
//! * metadata that lacks a topic of this generation, which no broker has seen deleted, does not replace the backup.

use super::context::Context;
use super::failure::Failure;
use super::{portable, query};
use crate::metadata::{ControlRecord, SnapshotWriter};
use crate::remote::{Backup, ClusterRecord, Condition, Folder};
use crate::runtime::logging::info;
use crate::runtime::on_blocking_pool;
use crate::types::{BrokerId, LeaderEpoch, Offset, TimestampMs, TopicId};
use bytes::Bytes;
use std::collections::HashSet;
use std::time::Duration;
use tokio::time::timeout;
use uuid::Uuid;

const METADATA: &str = "metadata";
/// Between so many deletions, the metadata is backed up.
const DELETIONS_PER_ROUND: usize = 2000;
const LATE_WRITES_MAX: Duration = Duration::from_secs(3600);
const REPORTS_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Custodian {
    /// The position of the last image that was looked at, and the CRC of its snapshot.
    seen: Option<(Offset, u32)>,
    /// Folders that this generation has never had, and empty ones, which some stores keep.
    foreign: HashSet<TopicId>,
    /// The other folders.
    with_objects: HashSet<TopicId>,
    pruned_at: Option<TimestampMs>,
    /// A deleted topic has more objects.
    is_deleting: bool,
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
        self.is_deleting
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
        let report = timeout(REPORTS_TIMEOUT, query::gather(&cx.local.router)).await.ok().and_then(Result::ok);
        let complete_at =
            report.and_then(|report| report.records_age_ms()).map(|age| TimestampMs(backup.checked_at.0 - age as i64));
        backup.complete_at = complete_at.or(earlier.and_then(|earlier| earlier.complete_at));
        record.backup = Some(backup);
        Ok(())
    }

    /// Deletes what is due according to the `cluster.json` that was just written.
    pub(super) async fn delete_due(&mut self, cx: &Context, record: &ClusterRecord) -> Result<(), Failure> {
        if record.backup.is_some() && self.pruned_at.is_none_or(|at| cx.is_delay_over(at)) {
            cx.store.delete(outdated_snapshots(cx, record).await?).await?;
            self.pruned_at = Some(cx.now());
        }
        let mut room = DELETIONS_PER_ROUND;
        self.is_deleting = true;
        for (id, since) in &record.deleted {
            if !self.with_objects.contains(id)
                || !cx.is_delay_over(*since)
                || cx.local.membership.image().topic_by_id(*id).is_some()
            {
                continue;
            }
            let room_before = room;
            for folder in Folder::of_topic(&cx.store, *id).await? {
                let keys: Vec<_> = folder.list().await?.keys().take(room).map(|name| folder.key(name)).collect();
                room -= keys.len();
                cx.store.delete(keys).await?;
                if room == 0 {
                    return Ok(());
                }
            }
            if room == room_before {
                self.foreign.insert(*id);
            } else {
                info!(topic_id = %id, "removed a deleted topic from the bucket");
            }
        }
        self.is_deleting = false;
        Ok(())
    }
}

async fn is_intact(cx: &Context, backup: &Backup) -> Result<bool, Failure> {
    match cx.store.get_checked(&backup.key, backup.crc32c).await {
        Err(error) if error.is_damage() => Ok(false),
        other => Ok(other.map(|_| true)?),
    }
}

/// The snapshots that were replaced before the delay, except those that `cluster.json` names.
async fn outdated_snapshots(cx: &Context, record: &ClusterRecord) -> Result<Vec<String>, Failure> {
    let parse = |(name, _): (String, u64)| {
        let (time, _) = name.strip_suffix(".checkpoint")?.split_once('-').filter(|(_, crc)| crc.len() == 8)?;
        Some((TimestampMs(time.parse().ok()?), format!("{METADATA}/{name}")))
    };
    let mut all: Vec<_> = cx.store.list(METADATA).await?.objects.into_iter().filter_map(parse).collect();
    all.sort_unstable();
    let replaced = all
        .windows(2)
        .filter(|pair| pair[1].0 <= record.written_at && cx.is_delay_over(pair[1].0))
        .map(|pair| pair[0].1.clone());
    Ok(replaced
        .filter(|key| record.backup.iter().chain(&record.before_claims).all(|backup| backup.key != *key))
        .collect())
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
        let key = format!("{METADATA}/{checked_at}-{crc32c:08x}.checkpoint");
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
