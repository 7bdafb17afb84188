//! Detects that the metadata makes this broker the leader in an earlier epoch than that of existing records.
//!
//! Records that it wrote would count as older than those, so a replica that lacks them would win an election and replace them.
//!
//! Invariants:
//! * such a leader serves nothing, keeps the epochs of its log, and changes neither the ISR nor the high watermark;
//! * each change of the partition's metadata repeats the check;
//! * the only replica is exempt, because no other log competes with it.

use crate::hosted::{Partition, Read};
use crate::leadership::Leadership;
use crate::runtime::logging::error;
use crate::types::{BrokerId, LeaderEpoch, TopicPartition};

impl Partition {
    /// Whether this broker is to lead in an earlier epoch than that of its last record. If so, this is logged.
    pub(crate) fn is_behind_own_log(&self, leadership: &Leadership) -> bool {
        let Some(local) = leadership.leader.filter(|_| leadership.is_local && !leadership.is_alone()) else {
            return false;
        };
        let Some(listed) = self.last_record_epoch().filter(|last| *last > leadership.epoch) else { return false };
        // The file with the epochs has no checksum.
        let written = self.log().last_batch().map_or(Some(listed), |last| last.map(|batch| batch.leader_epoch));
        let Some(later) = written.filter(|last| *last > leadership.epoch) else { return false };
        self.report_later_epoch(leadership, local, later);
        true
    }

    /// Stops leading if the fetch of a follower in the ISR shows records of a later epoch. Other followers cannot stop the partition.
    pub(super) fn check_follower_epoch(&self, read: &Read, follower: BrokerId) {
        let Some((current, last)) = read.current_epoch.zip(read.last_fetched_epoch) else { return };
        if last <= current {
            return;
        }
        let _log = self.log().lock();
        let leadership = self.leadership();
        let is_leading = self.role_in(&leadership).lasting_epoch() == Some(current);
        if is_leading && leadership.leader != Some(follower) && leadership.isr.contains(&follower) {
            self.set_leadership(Leadership { is_behind_logs: true, ..Leadership::clone(&leadership) });
            self.report_later_epoch(&leadership, follower, last);
        }
    }

    fn report_later_epoch(&self, leadership: &Leadership, broker: BrokerId, log_epoch: LeaderEpoch) {
        let TopicPartition { topic, partition } = self.topic_partition();
        error!(
            %topic, %partition, leader_epoch = leadership.epoch.0, %broker, log_epoch = log_epoch.0,
            "cannot lead partition: a replica has records of a later leader epoch than the metadata. If this lasts, the \
             controllers have an older metadata log; run `klamm cluster health`"
        );
    }
}
