//! Allocates producer ids from blocks that the controller assigns durably.
//!
//! Invariant: no id is used twice, even after a restart. The rest of a block is lost when the process ends.
//!
//! Source: `RPCProducerIdManager`.

use crate::kraft::controller::{Error, Membership};
use crate::types::ProducerId;
use std::ops::Range;
use tokio::sync::Mutex;

/// The current block of producer ids.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds {
    block: Mutex<Range<i64>>,
}

impl ProducerIds {
    /// Returns a new id. Requests another block if the current one is used up.
    ///
    /// # Errors
    /// The controller could not assign a block.
    pub(crate) async fn next(&self, membership: &dyn Membership) -> Result<ProducerId, Error> {
        let mut block = self.block.lock().await;
        // The source of a mirror may use the ids of an older block, and those from before a restore cannot commit.
        let (image, next) = (membership.image(), ProducerId(block.start));
        if block.is_empty() || !image.is_own_producer_id(next) || image.is_fenced_by_restore(next) {
            *block = membership.allocate_producer_ids().await?;
        }
        let id = block.start;
        block.start += 1;
        Ok(ProducerId(id))
    }
}
