//! Compares empty logs that have no epoch with the log starts of their leader.
//!
//! Invariants:
//! * such a log is not fetched before. The fetch could bring it into the ISR, where it must not start again at a lower offset;
//! * no empty log is compared before the partitions know the registration of this process. Until then, a fetch of the previous process can
//!   have brought it into the ISR unnoticed.

use super::{Fetcher, RETRY_PAUSE};
use crate::client::{Connection, Error};
use crate::kraft::membership::BrokerState;
use crate::partition::{FollowerTruncation, Partition, Truncation};
use crate::replication::leader_offsets;
use crate::replication::stalls::Cause;
use crate::types::{LeaderEpoch, Offset};
use std::sync::Arc;
use tokio::time::Instant;

impl Fetcher {
    /// Delays the logs that may lose their ends, unless the metadata before `applied` has the registration of this process.
    pub(super) fn delay_empty_logs(&mut self, applied: Offset) {
        let member = &self.replication.member;
        // The epoch of a broker is the offset of its registration.
        if member.state() != BrokerState::Alone && applied.0 > member.epoch().0 {
            return;
        }
        let until = Instant::now() + RETRY_PAUSE;
        for key in &self.changed {
            if self.partitions.get(key).is_some_and(|partition| partition.may_lose_its_end()) {
                self.delayed.insert(*key, until);
            }
        }
    }

    /// The changed partitions that wait for the comparison, each with the epoch of this leader.
    pub(super) fn uncompared_logs(&self) -> Vec<(Arc<Partition>, LeaderEpoch)> {
        let due = self.changed.iter().filter(|key| !self.delayed.contains_key(*key));
        let waiting = due.filter_map(|key| self.partitions.get(key)).filter(|partition| partition.needs_leader_start());
        let with_epoch = waiting.filter_map(|partition| {
            let leadership = partition.leadership();
            (leadership.leader == Some(self.id.0)).then(|| (partition.clone(), leadership.epoch))
        });
        with_epoch.collect()
    }

    /// Lets each log fetch, or starts it again at the leader's log start.
    pub(super) async fn compare_starts(
        &mut self,
        connection: &mut Connection,
        logs: Vec<(Arc<Partition>, LeaderEpoch)>,
    ) -> Result<(), Error> {
        let names: Vec<_> = logs.iter().map(|(partition, epoch)| (partition.topic_partition(), *epoch)).collect();
        let starts = leader_offsets::starts(connection, self.replication.member.membership().node_id, &names).await?;
        let mut truncations = Vec::new();
        for ((partition, epoch), start) in logs.into_iter().zip(starts) {
            match start {
                Ok(start) if partition.accept_leader_start(epoch, start) => {}
                Ok(start) => {
                    let truncation = Truncation::FullyAndStartAt(start);
                    truncations.push(FollowerTruncation { partition, epoch, truncation });
                }
                Err(code) => self.stall(&partition, Cause::Refused(code)),
            }
        }
        self.truncate(truncations).await;
        self.stalls.report(self.id.0);
        Ok(())
    }
}
