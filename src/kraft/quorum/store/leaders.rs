//! The leader of each term. It is in Kafka's log (LeaderChange), but not in openraft's entries.

use super::batches::leader_in;
use crate::quorum::engine::LogId;
use crate::record::BatchView;
use crate::types::BrokerId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The known leaders, by term. Clones share them.
#[derive(Clone, Debug, Default)]
pub(in crate::quorum) struct TermLeaders(Arc<Mutex<BTreeMap<u64, BrokerId>>>);

impl TermLeaders {
    /// Sets the winner of an election.
    pub(in crate::quorum) fn insert(&self, term: u64, leader: BrokerId) {
        self.0.lock().insert(term, leader);
    }

    /// Sets the leader that a batch announces, if it does.
    pub(in crate::quorum) fn insert_announced(&self, batch: &BatchView<'_>) {
        if let (Some(leader), Ok(term)) = (leader_in(batch), u64::try_from(batch.info().leader_epoch.0)) {
            self.insert(term, leader);
        }
    }

    /// The leader that has appended this entry; −1 if it is unknown.
    pub(in crate::quorum) fn appender(&self, entry: &LogId) -> BrokerId {
        self.0.lock().get(&entry.leader_id.term).copied().unwrap_or(BrokerId(-1))
    }
}
