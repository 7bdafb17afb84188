//! The outcomes of the transactions among records that were set aside.

use super::Found;
use crate::client::{Cluster, Destination, Error, Router};
use crate::record::{BatchInfo, BatchView, EndMarker, TransactionEnd};
use crate::storage::SetAsideKind;
use crate::types::{Offset, ProducerEpoch, ProducerId};
use klamm_services::recovery::query::Selection;
use std::collections::BTreeMap;
use std::ops::Range;

/// The markers in one directory.
#[derive(Default)]
pub(super) struct Markers {
    intact: BTreeMap<(ProducerId, Offset), (TransactionEnd, ProducerEpoch)>,
    /// Ordered by their ends.
    damaged: Vec<Range<Offset>>,
}

impl Markers {
    pub(super) async fn read(router: &Router, found: &Found) -> Result<Markers, Error> {
        let (mut markers, mut next) = (Markers::default(), Some((0, 0)));
        while let Some(from) = next {
            let chunk = found.read(router, from, Selection::Markers).await?;
            for batch in BatchView::parse_all(&chunk.batches.0) {
                // The cleaner empties a marker only after the records of its transaction.
                let end = EndMarker::read(&batch).ok().flatten().map_or(TransactionEnd::Abort, |marker| marker.end);
                let info = batch.info();
                markers.intact.insert((info.producer_id, info.base_offset), (end, info.producer_epoch));
            }
            markers.damaged.extend(chunk.damaged);
            next = chunk.next;
        }
        Ok(markers)
    }

    /// `None` if the outcome of its transaction is unknown.
    pub(super) fn end_of(&self, batch: &BatchInfo) -> Option<TransactionEnd> {
        if !batch.attributes.is_transactional() {
            return Some(TransactionEnd::Commit);
        }
        self.next(batch.producer_id, batch.base_offset).map(|(end, _)| end)
    }

    /// Whether damage may have taken the beginning of the transaction at an offset, or have cut it off from the rest.
    pub(super) fn may_lack_beginning(&self, producer: ProducerId, offset: Offset) -> bool {
        let before = self.damaged[..self.damaged.partition_point(|damage| damage.end <= offset)].last();
        let has_no_marker =
            |damage: &Range<Offset>| self.intact.range((producer, damage.end)..=(producer, offset)).next().is_none();
        before.is_some_and(has_no_marker)
    }

    /// Ends the transactions that hang in the partition because their markers are here.
    pub(super) async fn end_hanging(&self, cluster: &Cluster, Found { listed, .. }: &Found) -> Result<(), Error> {
        if self.intact.is_empty() || listed.kind != SetAsideKind::Missing {
            return Ok(());
        }
        let (admin, (topic, index)) = (cluster.admin(), &listed.partition);
        let leader = cluster.router().find(Destination::Leader(topic, *index)).await?;
        for open in admin.open_transactions(leader, &listed.partition).await? {
            let (producer, from) = (ProducerId(open.producer_id), Offset(open.first_offset));
            // An abort counts even behind damage: otherwise the producer's next commit would include these records.
            let abort =
                self.first(producer, from).map(|(_, marker)| marker).filter(|(end, _)| *end == TransactionEnd::Abort);
            if let Some((end, epoch)) = self.next(producer, from).or(abort)
                && (0..=1).contains(&(i32::from(epoch.0) - open.producer_epoch))
            {
                admin.coordinated_transactions().await.complete()?;
                if admin.is_hanging(leader, &listed.partition, &open).await? {
                    admin.end_hanging(leader, &listed.partition, &open, end).await?;
                }
            }
        }
        Ok(())
    }

    /// The producer's first marker after an offset, unless damage may hide an earlier one.
    fn next(&self, producer: ProducerId, from: Offset) -> Option<(TransactionEnd, ProducerEpoch)> {
        let (offset, marker) = self.first(producer, from)?;
        let damage = self.damaged.get(self.damaged.partition_point(|damage| damage.end <= from));
        damage.is_none_or(|damage| damage.start > offset).then_some(marker)
    }

    fn first(&self, producer: ProducerId, from: Offset) -> Option<(Offset, (TransactionEnd, ProducerEpoch))> {
        let ((_, offset), marker) = self.intact.range((producer, from)..=(producer, Offset(i64::MAX))).next()?;
        Some((*offset, *marker))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_behind_damage_decides_nothing() {
        let commit = (TransactionEnd::Commit, ProducerEpoch(0));
        let intact = [1, 6].map(|offset| ((ProducerId(7), Offset(offset)), commit)).into();
        let markers = Markers { intact, damaged: vec![Offset(3)..Offset(4)] };
        assert_eq!(
            [0, 2, 4, 7].map(|from| markers.next(ProducerId(7), Offset(from))),
            [Some(commit), None, Some(commit), None]
        );
        assert_eq!(
            [0, 2, 4, 7].map(|at| markers.may_lack_beginning(ProducerId(7), Offset(at))),
            [false, false, true, false]
        );
    }
}
