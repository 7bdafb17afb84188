//! Lets followers that wait for disk space, and so do not fetch, delete the records that their leaders have deleted. They also learn
//! which transactions have ended, so that `max_size` no longer spares the records behind them.
//!
//! Invariant: as after a fetch, the log start moves at most to the follower's own high watermark.

use super::{Replication, leader_offsets};
use crate::client::{Error, check};
use crate::partition::Partition;
use crate::runtime::logging::warn;
use crate::runtime::{RepeatedErrors, on_blocking_pool};
use crate::types::{BrokerId, LeaderEpoch};
use crate::wire::ErrorCode;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const ROUND_PAUSE: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Followers, each with the epoch of its leader.
type Followers = Vec<(Arc<Partition>, LeaderEpoch)>;

impl Replication {
    /// Asks the leaders for their log starts while the disk is full. Never returns.
    pub(super) async fn trim_paused_followers(&self) {
        let mut repeated_errors = RepeatedErrors::default();
        loop {
            sleep(ROUND_PAUSE).await;
            if !self.partitions.is_disk_full() {
                repeated_errors.end();
                continue;
            }
            let paused = self.paused_followers().into_iter();
            let trims = paused.map(|(leader, followers)| async move { (leader, self.trim(leader, followers).await) });
            for (leader, result) in join_all(trims).await {
                if let Err(error) = result
                    && repeated_errors.is_new(&format!("broker {leader}"))
                {
                    warn!(broker = %leader, %error, "could not ask a leader which records were deleted; retrying");
                }
            }
        }
    }

    /// The followers that wait for space, by their leader.
    fn paused_followers(&self) -> BTreeMap<BrokerId, Followers> {
        let local = self.member.membership().node_id;
        let mut paused: BTreeMap<BrokerId, Followers> = BTreeMap::new();
        for partition in self.partitions.online().into_iter().filter(|one| one.waits_for_space(local)) {
            let leadership = partition.leadership();
            if let Some(leader) = leadership.remote_leader() {
                paused.entry(leader).or_default().push((Arc::clone(&partition), leadership.epoch));
            }
        }
        paused
    }

    async fn trim(&self, leader: BrokerId, followers: Followers) -> Result<(), Error> {
        let mut connection = self.member.connect(leader, RESPONSE_TIMEOUT).await?;
        let names: Vec<_> = followers.iter().map(|(one, epoch)| (one.topic_partition(), *epoch)).collect();
        let starts = leader_offsets::starts(&mut connection, self.member.membership().node_id, &names).await?;
        if self.partitions.size_report().is_some() {
            for ((partition, _), end) in
                followers.iter().zip(leader_offsets::stable_ends(&mut connection, &names).await?)
            {
                end.into_iter().for_each(|end| partition.follow_stable_end(end));
            }
        }
        let is_denied = starts.contains(&Err(ErrorCode::TopicAuthorizationFailed));
        let advance = move || {
            for ((partition, epoch), start) in followers.into_iter().zip(starts) {
                if let Ok(start) = start
                    && partition.leadership().epoch == epoch
                {
                    partition.follow_log_start(start);
                }
            }
        };
        on_blocking_pool(advance).await;
        self.log_start_moved.notify_one();
        if is_denied {
            return check(ErrorCode::TopicAuthorizationFailed.code(), None, "Describe on topics");
        }
        Ok(())
    }
}
