//! The tasks that abort transactions after their timeouts, and delete unused transactional ids.

use super::schema::TransactionRecord;
use super::{TransactionCoordinator, TransactionError, result};
use crate::runtime::Done;
use crate::runtime::result::CoordinatorResult;
use crate::runtime::timers::Wake;
use klamm_base::runtime::logging::debug;
use klamm_base::runtime::logging::info;
use klamm_base::runtime::spawn;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause after an abort could not be appended, for example for lack of replicas.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl TransactionCoordinator {
    /// Aborts transactions that have not ended within their timeouts, or that a restore has left open. Never returns.
    pub(super) async fn expire(self: Arc<Self>) {
        loop {
            let Wake::Due(id) = self.runtime.timers.next().await else { continue };
            let Ok(slot) = self.runtime.hosted_slot(&id) else { continue };
            let protocol = self.protocol();
            let expired = self.runtime.update(&slot, Some(&id), |shard, now| {
                let expired = shard.expired(&id, now.instant, |producer| self.is_fenced_by_restore(producer));
                let fenced = expired.map(|known| known.fenced(protocol, now.time));
                let is_fenced = fenced.is_some();
                Ok::<_, TransactionError>(result(shard, &id, fenced, is_fenced))
            });
            match expired {
                Ok(Done { value: true, end }) => {
                    info!(transactional_id = %id, "transaction timed out; aborting it");
                    spawn(self.clone().complete_when_replicated(id, slot, end));
                }
                // A deadline is reported only once.
                Err(_) if slot.is_current() => self.runtime.timers.add(Instant::now() + RETRY_PAUSE, id),
                Ok(_) | Err(_) => {}
            }
        }
    }

    /// Deletes transactional ids that have been unused for `transactional.id.expiration.ms`. Never returns.
    pub(super) async fn expire_unused_ids(self: Arc<Self>) {
        loop {
            sleep(self.config.expiry_check_interval).await;
            let unused_since = self.runtime.clock().settled().0.saturating_sub(self.config.id_expiry_ms);
            let mut count = 0;
            for slot in self.runtime.slots().iter().flatten() {
                for id in slot.read(|shard, _| shard.unused(unused_since)).unwrap_or_default() {
                    let deleted = self.runtime.update(slot, Some(&id), |shard, _| {
                        let is_unused = shard.is_unused(&id, unused_since);
                        let tombstone = is_unused.then(|| TransactionRecord { id: id.clone(), transaction: None });
                        Ok::<_, TransactionError>(CoordinatorResult::new(tombstone.into_iter().collect(), is_unused))
                    });
                    if deleted.is_ok_and(|done| done.value) {
                        debug!(transactional_id = %id, "deleted an unused transactional id");
                        count += 1;
                    }
                }
            }
            if count > 0 {
                info!(count, "deleted unused transactional ids");
            }
        }
    }
}
