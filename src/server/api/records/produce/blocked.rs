//! What a Produce request may have to wait for before the broker can handle it.
//!
//! Invariants:
//! * only the connection waits, as it responds to earlier requests in the meantime;
//! * no request holds a permit while it waits for something else.

use super::recompression::Allowance;
use crate::api::Services;
use crate::contracts::Knowledge;
use crate::coordinator::transaction::TransactionError;
use crate::partition::TransactionRole;
use crate::runtime::{BlockingPermit, DiskCondition};
use crate::types::TopicPartition;
use std::collections::HashMap;
use std::pin::Pin;
use tokio::time::Instant;

/// The response of the transaction coordinator for each partition in which a request begins a transaction.
pub(super) type VerifiedPartitions = HashMap<TopicPartition, Result<TransactionRole, TransactionError>>;

/// Why a request cannot be handled yet.
pub enum Blocked {
    /// The disk is slow, and no permit is free to append on a blocking thread.
    SlowDisk,
    /// No permit is free to recompress on a blocking thread.
    Recompression,
    /// The checks of a contract have been slow, and need its permit.
    SlowContract,
    /// A record breaks its contract, unless `_schemas` has a newer schema. With the deadline for that topic.
    Contract(Instant),
    /// The transaction coordinator has not responded yet.
    Transaction(Pin<Box<dyn Future<Output = VerifiedPartitions> + Send>>),
}

/// What the first request of a run has already waited for.
#[derive(Default)]
pub struct Clearance<'s> {
    pub(super) permit: Option<(BlockingPermit<'s>, Allowance)>,
    pub(super) waited: Waited,
}

/// The results of its waits.
#[derive(Default)]
pub(super) struct Waited {
    pub(super) verified: Option<VerifiedPartitions>,
    pub(super) knowledge: Option<Knowledge>,
}

impl Blocked {
    /// Waits until the request can be handled, and adds the reason to its clearance. A wait that was cancelled can be repeated.
    pub async fn wait<'s>(&mut self, services: &'s Services, clearance: &mut Clearance<'s>) {
        match self {
            Blocked::SlowDisk => {
                let mut conditions = services.partitions.disk().subscribe_condition();
                let is_stuck = async { conditions.wait_for(|disk| *disk == DiskCondition::Stuck).await.is_ok() };
                tokio::select! {
                    permit = services.append_speed.permits().take() => clearance.permit = Some((permit, Allowance::WORKER)),
                    // The permits may never return, and the request is refused without one.
                    true = is_stuck => {}
                }
            }
            Blocked::Recompression => {
                clearance.permit = Some((services.recompression.take().await, Allowance::BlockingThread));
            }
            Blocked::SlowContract => {
                clearance.permit = Some((services.contracts.slow_checks.take().await, Allowance::SlowContract));
            }
            Blocked::Contract(deadline) => {
                clearance.waited.knowledge = Some(services.contracts.refresh(*deadline).await)
            }
            Blocked::Transaction(verification) => clearance.waited.verified = Some(verification.await),
        }
    }
}
