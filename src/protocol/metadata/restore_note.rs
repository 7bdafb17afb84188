//! Remembers the first backup of a restore, usually that of the active controller, and compares those of the brokers with it.
//!
//! A stopped broker can have a commit whose records only other brokers have, so its copy needs theirs from the same stop. The copy of a
//! running one relies on the others for transactions that are older than a week.
//!
//! The metadata has the note as JSON in the setting `last` of the group `__klamm_restore`, which all releases keep and ignore.

use super::ClusterImage;
use super::records::{ConfigRecord, MetadataRecord, resource_type};
use crate::types::{BackupStamp, IsoTime, Offset, TRANSACTIONS_TOPIC, TopicId};
use serde::{Deserialize, Serialize};

pub(super) const RESOURCE: &str = "__klamm_restore";
const KEY: &str = "last";
/// So any two backups are less than a week apart.
const DISTANCE_MS_MAX: u64 = 3 * 24 * 3_600_000;

#[derive(Serialize, Deserialize)]
struct Note {
    /// Random, because one backup can be restored twice.
    id: TopicId,
    /// Brokers with a lower epoch have not registered since the restore.
    offset: Offset,
    backup: BackupStamp,
    is_from_last_process: bool,
}

impl ClusterImage {
    /// Identifies the last restore that was noted.
    pub fn last_restore(&self) -> Option<TopicId> {
        self.restore_note().map(|note| note.id)
    }

    /// The record for a node that starts from this backup, unless a restore was noted since the backup was taken.
    pub fn note_restore(&self, backup: BackupStamp) -> Option<MetadataRecord> {
        let can_split = self.brokers.len() > 1 && self.topic(TRANSACTIONS_TOPIC).is_some();
        (can_split && backup.last_restore == self.last_restore()).then(|| {
            let note = Note {
                id: TopicId::random(),
                offset: self.position.offset,
                backup,
                is_from_last_process: self.is_from_last_process(&backup),
            };
            let value = Some(serde_json::to_string(&note).expect("a note is valid JSON"));
            ConfigRecord {
                resource_type: resource_type::GROUP,
                resource_name: RESOURCE.into(),
                name: KEY.into(),
                value,
            }
            .into()
        })
    }

    /// Why a broker must not join the restored cluster with this backup.
    pub fn backup_mismatch(&self, backup: &BackupStamp) -> Option<String> {
        let epoch = self.brokers.get(&backup.node_id)?.epoch;
        let note =
            self.restore_note().filter(|note| epoch.0 < note.offset.0 && backup.last_restore != Some(note.id))?;
        let first = &note.backup;
        let reason = match (backup.is_cluster_stopped, first.is_cluster_stopped) {
            _ if backup.last_restore != first.last_restore => "the cluster was restored between them",
            (false, true) => "the cluster ran during this one, and was stopped during the other",
            (true, false) => "the cluster was stopped during this one, and ran during the other",
            (true, true) if !(note.is_from_last_process && self.is_from_last_process(backup)) => {
                "they are not both from the last stop that the metadata knows"
            }
            (false, false) if backup.taken_at.0.abs_diff(first.taken_at.0) > DISTANCE_MS_MAX => {
                "they are more than three days apart"
            }
            (true, true) | (false, false) => return None,
        };
        let [own, other] =
            [backup, first].map(|one| IsoTime::format(i128::from(one.taken_at.0) * 1_000_000, 0).unwrap_or_default());
        Some(format!(
            "this broker's backup from {own} does not fit that of node {} from {other}: {reason}",
            first.node_id
        ))
    }

    fn is_from_last_process(&self, backup: &BackupStamp) -> bool {
        backup.broker_epoch == self.brokers.get(&backup.node_id).map(|broker| broker.epoch)
    }

    fn restore_note(&self) -> Option<Note> {
        serde_json::from_str(self.group_configs.get(RESOURCE)?.get(KEY)?).ok()
    }
}
