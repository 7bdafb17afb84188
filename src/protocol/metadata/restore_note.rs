//! Checks that all nodes are restored from the same round of backups. The first node, usually the active controller, records its
//! backup in the metadata. Each later broker is checked against that note.
//!
//! A stopped broker can hold a commit whose records are only on other brokers, so all backups must come from the same stop. A running
//! broker's backup assumes that the other backups contain all transactions older than a week.
//!
//! The metadata has the note as JSON in the setting `last` of the group `__klamm_restore`, which all releases keep and ignore.

use super::ClusterImage;
use super::records::{ConfigRecord, MetadataRecord, resource_type};
use crate::types::{BackupStamp, BrokerId, IsoTime, Offset, TRANSACTIONS_TOPIC, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(super) const RESOURCE: &str = "__klamm_restore";
const KEY: &str = "last";
/// Keeps any two backups less than a week apart.
const DISTANCE_MS_MAX: u64 = 3 * 24 * 3_600_000;

#[derive(Serialize, Deserialize)]
struct Note {
    /// Random, because one backup can be restored twice.
    id: TopicId,
    /// Brokers with a lower epoch have not registered since the restore.
    offset: Offset,
    backup: BackupStamp,
    /// The last process of each broker before the restore.
    incarnations: BTreeMap<BrokerId, TopicId>,
}

impl Note {
    fn mismatch(&self, backup: &BackupStamp) -> Option<&'static str> {
        let first = &self.backup;
        let is_outdated = |one: &BackupStamp| one.incarnation.as_ref() != self.incarnations.get(&one.node_id);
        match (backup.is_cluster_stopped, first.is_cluster_stopped) {
            (true, true) => (is_outdated(backup) || is_outdated(first))
                .then_some("they are not both from the last stop that the controllers know"),
            _ if backup.last_restore != first.last_restore => Some("the cluster was restored between them"),
            (false, true) => Some("the cluster ran during this one, and was stopped during the other"),
            (true, false) => Some("the cluster was stopped during this one, and ran during the other"),
            (false, false) => (backup.taken_at.0.abs_diff(first.taken_at.0) > DISTANCE_MS_MAX)
                .then_some("they are more than three days apart"),
        }
    }
}

impl ClusterImage {
    /// Identifies the last restore that was noted.
    pub fn last_restore(&self) -> Option<TopicId> {
        self.restore_note().map(|note| note.id)
    }

    /// The record for a node that starts from this backup, if it is the first of its restore. Each broker is either noted or compared.
    pub fn note_restore(&self, backup: BackupStamp) -> Option<MetadataRecord> {
        let can_split = self.brokers.len() > 1 && self.topic(TRANSACTIONS_TOPIC).is_some();
        if !can_split || self.awaiting_restore(&backup).is_some() {
            return None;
        }
        let (id, offset) = (TopicId::random(), self.position.offset);
        let note = match self.restore_after(&backup).filter(|note| note.mismatch(&backup).is_none()) {
            // The same round again, perhaps because the first start has ended early.
            Some(note) => Note { id, offset, ..note },
            None => {
                let incarnations =
                    self.brokers.values().map(|broker| (broker.id, TopicId(broker.incarnation))).collect();
                Note { id, offset, backup, incarnations }
            }
        };
        Some(setting(KEY, serde_json::to_string(&note).expect("a note is valid JSON")))
    }

    /// Why a broker must not join the restored cluster with this backup.
    pub fn backup_mismatch(&self, backup: &BackupStamp) -> Option<String> {
        let note = self.awaiting_restore(backup)?;
        let reason = note.mismatch(backup)?;
        let [own, other] = [backup, &note.backup]
            .map(|one| IsoTime::format(i128::from(one.taken_at.0) * 1_000_000, 0).unwrap_or_default());
        Some(format!(
            "this broker's backup from {own}Z does not fit that of node {} from {other}Z: {reason}",
            note.backup.node_id
        ))
    }

    /// A restore that has begun after a backup, and which its node has not joined yet.
    fn awaiting_restore(&self, backup: &BackupStamp) -> Option<Note> {
        let broker = self.brokers.get(&backup.node_id);
        self.restore_after(backup).filter(|note| broker.is_none_or(|broker| broker.epoch.0 < note.offset.0))
    }

    fn restore_after(&self, backup: &BackupStamp) -> Option<Note> {
        self.restore_note().filter(|note| backup.last_restore != Some(note.id))
    }

    fn restore_note(&self) -> Option<Note> {
        serde_json::from_str(self.restore_setting(KEY)?).ok()
    }

    pub(super) fn restore_setting(&self, name: &str) -> Option<&str> {
        Some(self.group_configs.get(RESOURCE)?.get(name)?)
    }
}

/// The record that stores a fact about the last restore.
pub(super) fn setting(name: &str, value: String) -> MetadataRecord {
    let (resource_name, name, value) = (RESOURCE.into(), name.into(), Some(value));
    ConfigRecord { resource_type: resource_type::GROUP, resource_name, name, value }.into()
}
