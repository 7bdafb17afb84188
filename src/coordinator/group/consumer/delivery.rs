//! How far a member's current assignment has got: sent, received or adopted. This decides when a revocation may begin.
//!
//! Clients report their partitions only after a change. If the coordinator revokes a partition that the client has not adopted yet, the
//! client sees no change, and never confirms the revocation. So a revocation waits for some heartbeats if the member may lack a partition.
//!
//! The state is not stored in the log. After a load, it is [`Delivery::default`].

use super::assignment::CurrentAssignment;
use crate::group::modern::Partitions;
use crate::types::MemberEpoch;

/// How many heartbeats a revocation waits for a receipt. A member sends none if it had its assignment before the group was loaded.
const WAITS_FOR_RECEIPT: u8 = 4;
/// How many heartbeats a revocation waits for an adoption. A member may never adopt a partition, such as one of a deleted topic.
const WAITS_FOR_ADOPTION: u8 = 16;

/// The state of a member's current assignment. Each heartbeat response repeats the assignment until it is received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// The response with the assignment may have been lost.
    Sent(Receipt),
    /// The member has the assignment, but may not read all its partitions yet.
    Received,
    /// The member has reported that it owns all its partitions.
    Adopted,
    /// Like `Sent`, but the member owns all its partitions already, as when the new assignment only takes some away.
    SentToOwner(Receipt),
}

/// The heartbeat that proves that a member has received its assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receipt {
    /// One with exactly these partitions. The assignment has changed within an epoch, or was loaded from the log.
    Partitions,
    /// One with the epoch that came with the assignment.
    Epoch,
}

/// What changes a [`Delivery`].
#[derive(Clone, Copy, Debug)]
pub(super) enum DeliveryEvent {
    /// The coordinator sends a different set of partitions.
    Changed(Receipt),
    /// The expected receipt has arrived.
    Acknowledged,
    /// The member reports all its partitions as owned.
    OwnsAll,
    /// The member is assigned a partition that it may not own.
    MayLackOne,
}

/// What a heartbeat says about the member's assignment.
#[derive(Clone, Copy)]
pub(super) struct MemberReport<'a> {
    /// The epoch that the member has confirmed.
    pub(super) epoch: MemberEpoch,
    /// `None` if the member's partitions have not changed since its last report.
    pub(super) owned: Option<&'a Partitions>,
}

impl Default for Delivery {
    fn default() -> Delivery {
        Delivery::Sent(Receipt::Partitions)
    }
}

impl Delivery {
    /// The table of transitions.
    pub(super) fn after(self, event: DeliveryEvent) -> Delivery {
        use Delivery::{Adopted, Received, Sent, SentToOwner};
        use DeliveryEvent::{Acknowledged, Changed, MayLackOne, OwnsAll};
        match (event, self) {
            (Changed(receipt), Sent(_) | Received) => Sent(receipt),
            (Changed(receipt), SentToOwner(_) | Adopted) => SentToOwner(receipt),
            (Acknowledged, Sent(_) | Received) => Received,
            (Acknowledged, SentToOwner(_) | Adopted) => Adopted,
            (OwnsAll, Sent(receipt) | SentToOwner(receipt)) => SentToOwner(receipt),
            (OwnsAll, Received | Adopted) => Adopted,
            (MayLackOne, Sent(receipt) | SentToOwner(receipt)) => Sent(receipt),
            (MayLackOne, Received | Adopted) => Received,
        }
    }

    /// The state after a heartbeat that moves the member from the assignment `before` to `next`. A new member had none.
    pub(super) fn after_step(
        self,
        report: MemberReport<'_>,
        before: Option<&CurrentAssignment>,
        next: &CurrentAssignment,
    ) -> Delivery {
        match before.filter(|before| *before == next || before.partitions() == next.partitions()) {
            None if report.epoch == next.epoch => self.after(DeliveryEvent::Changed(Receipt::Partitions)),
            None => self.after(DeliveryEvent::Changed(Receipt::Epoch)),
            Some(before) if self.is_received(report, before, next) => self.after(DeliveryEvent::Acknowledged),
            Some(_) => self,
        }
    }

    /// Whether the revocation `next` may replace the assignment `current`, after it has waited for `waits` heartbeats.
    pub(super) fn may_revoke(
        self,
        report: MemberReport<'_>,
        (current, next): (&CurrentAssignment, &CurrentAssignment),
        waits: u8,
    ) -> bool {
        if self.owns_all() {
            return true;
        }
        // Receiving the assignment is not enough here: librdkafka adopts an assignment only after it has reported the previous one.
        let would_see_no_change = report.owned == Some(&next.partitions());
        // Without a new epoch, a report from before the adoption would look like the confirmation of the revocation.
        if would_see_no_change || next.epoch == current.epoch {
            return waits >= WAITS_FOR_ADOPTION;
        }
        self.is_received(report, current, current) || waits >= WAITS_FOR_RECEIPT
    }

    /// Whether the member has reported all its partitions, and has got no others since.
    pub(super) fn owns_all(self) -> bool {
        matches!(self, Delivery::Adopted | Delivery::SentToOwner(_))
    }

    /// The receipt that is still missing.
    pub(super) fn awaited(self) -> Option<Receipt> {
        match self {
            Delivery::Sent(receipt) | Delivery::SentToOwner(receipt) => Some(receipt),
            Delivery::Received | Delivery::Adopted => None,
        }
    }

    /// Whether the member has received its partitions, which are the same in `before` and `next`.
    fn is_received(self, report: MemberReport<'_>, before: &CurrentAssignment, next: &CurrentAssignment) -> bool {
        match self.awaited() {
            Some(Receipt::Partitions) => report.epoch == before.epoch && report.owned == Some(&next.partitions()),
            Some(Receipt::Epoch) => report.epoch == next.epoch,
            None => true,
        }
    }
}
