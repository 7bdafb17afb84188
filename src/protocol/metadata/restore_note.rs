//! Remembers the backup from which the metadata was restored, and compares the backups of the brokers with it.
//!
//! A stopped broker can have a commit whose records only other brokers have, so its copy needs theirs from the same stop. The copy of a
//! running one relies on the others for transactions that are older than a week.
//!
//! The metadata has the note as JSON in the setting `last` of the group `__klamm_restore`, which all releases keep and ignore.

use super::ClusterImage;
use super::records::{ConfigRecord, MetadataRecord, resource_type};
use crate::types::{BackupStamp, BrokerId, Offset, TRANSACTIONS_TOPIC};
use serde::{Deserialize, Serialize};

pub(super) const RESOURCE: &str = "__klamm_restore";
const KEY: &str = "last";
/// So any two backups are less than a week apart.
const DISTANCE_MS_MAX: u64 = 3 * 24 * 3_600_000;

#[derive(Serialize, Deserialize)]
struct Note {
    /// Brokers with a lower epoch have not registered since the restore.
    offset: Offset,
    backup: BackupStamp,
}

impl ClusterImage {
    /// Identifies the last restore that was noted.
    pub fn last_restore(&self) -> Option<Offset> {
        self.restore_note().map(|note| note.offset)
    }

    /// The record for a controller that has started from this backup. Only the first controller of a restore gets one.
    pub fn note_restore(&self, backup: BackupStamp) -> Option<MetadataRecord> {
        let can_split = self.brokers.len() > 1 && self.topic(TRANSACTIONS_TOPIC).is_some();
        (can_split && backup.last_restore == self.last_restore()).then(|| {
            let note = Note { offset: self.position.offset, backup };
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
    pub fn backup_mismatch(&self, broker: BrokerId, backup: &BackupStamp) -> Option<&'static str> {
        let epoch = self.brokers.get(&broker)?.epoch;
        let restored = self.restore_note().filter(|note| epoch.0 < note.offset.0)?.backup;
        match (backup.is_cluster_stopped, restored.is_cluster_stopped) {
            (false, true) => {
                Some("this broker was backed up while the cluster ran, and the controller while it was stopped")
            }
            (true, false) => {
                Some("this broker was backed up while the cluster was stopped, and the controller while it ran")
            }
            (true, true) => (backup.broker_epoch != Some(epoch))
                .then_some("this broker and the controller were backed up during different stops of the cluster"),
            (false, false) => (backup.taken_at.0.abs_diff(restored.taken_at.0) > DISTANCE_MS_MAX)
                .then_some("this broker and the controller were backed up more than three days apart"),
        }
    }

    fn restore_note(&self) -> Option<Note> {
        serde_json::from_str(self.group_configs.get(RESOURCE)?.get(KEY)?).ok()
    }
}
