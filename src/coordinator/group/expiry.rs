//! The tasks that remove expired members and offsets.

use super::shard::Groups;
use crate::runtime::Done;
use crate::runtime::grace::GracePeriod;
use crate::runtime::shard::Shard as _;
use crate::runtime::timers::Wake;
use crate::system::release_free_memory;
use crate::{GroupCoordinator, GroupError, Unavailable};
use klamm_base::runtime::logging::{debug, info, warn};
use klamm_base::runtime::spawn_blocking;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// How much later a deadline applies while the coordinator is suspended.
const SUSPENDED_PAUSE: Duration = Duration::from_secs(1);

/// The groups that the log line of an expiry names.
const NAMED_MAX: usize = 10;

impl GroupCoordinator {
    /// Removes members whose sessions have ended, and continues rebalances after their timeouts. Never returns.
    pub(super) async fn expire_groups(self: Arc<Self>) {
        let mut grace = GracePeriod::ended(Instant::now());
        loop {
            let group = match self.runtime.timers.next().await {
                Wake::Due(group) => group,
                Wake::Paused(late) => {
                    if grace.begin(late, Instant::now()) {
                        warn!(
                            seconds = late.as_secs(),
                            "process was paused or got no CPU time; extended the sessions of group members"
                        );
                    }
                    continue;
                }
            };
            let image = self.images.load_full();
            // If the append fails, the group is due again. If the broker is no longer the coordinator, the next one removes the members.
            let expired = self.start(&group, &image, |shard, cx, classic_cx| {
                shard.expire(&group, grace.ends_after(cx.now.instant), cx, classic_cx)
            });
            if matches!(expired, Err(GroupError::Unavailable(Unavailable::NotCoordinator)))
                && self.runtime.hosted_slot(&group).is_ok()
            {
                self.runtime.timers.add(Instant::now() + SUSPENDED_PAUSE, group);
            }
        }
    }

    /// Deletes offsets that have been unused for `offsets.retention.minutes`, or whose topic is gone. Never returns.
    pub(super) async fn expire_offsets(self: Arc<Self>) {
        loop {
            tokio::time::sleep(self.config.offset_expiry_check_interval).await;
            let coordinator = self.clone();
            let expired = spawn_blocking(move || coordinator.expire_offsets_now()).await;
            expired.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()));
        }
    }

    fn expire_offsets_now(&self) {
        if self.runtime.partitions().holds_retention.load(Ordering::Relaxed) {
            return;
        }
        // A restore can have stored it.
        let retention = self.runtime.partitions().config().groups.offset_retention.max(self.config.offset_retention);
        let now = self.runtime.clock().settled();
        let (mut groups, mut offsets, mut named) = (0, 0, Vec::new());
        for slot in self.runtime.slots().iter().flatten() {
            let Ok(ids) = slot.read(|shard, _| shard.ids()) else { continue };
            // One operation for each group, so that requests to others need not wait.
            for group in ids {
                // After a failure, the next check tries again.
                let _ = self.append_each(slot, |shard| shard.reconcile_topics(&group, &self.images.load()));
                let expire = |shard: &mut Groups, current| {
                    shard.expire_last_topics(&group, current, || self.lost_member(&group).is_some());
                    shard.expire_offsets(&group, now, retention)
                };
                let expired = self.runtime.update(slot, None, expire);
                if let Ok(Done { value: count @ 1.., .. }) = expired {
                    debug!(%group, offsets = count, "deleted the expired offsets of a group");
                    (groups, offsets) = (groups + 1, offsets + count);
                    named.extend((groups <= NAMED_MAX).then(|| group.to_string()));
                }
            }
        }
        if groups > 0 {
            info!(count = groups, offsets, groups = named.join(", "), "deleted expired offsets");
            release_free_memory();
        }
    }
}
