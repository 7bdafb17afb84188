//! Finds out what has become of the transactions of records that have dead letters.
//!
//! Invariant: a record counts as the origin of a dead letter only if it has its key and value, because a new topic reuses offsets.

use super::outcomes::{Outcome, Outcomes};
use super::read::{find_partition, read_header, with_record};
use crate::http::console::brokers;
use crate::http::console::partition::AnyPartition;
use crate::http::console::request::PageRequest;
use crate::http::error::HttpError;
use crate::record::{BatchInfo, HEADER_BYTES, RecordView};
use crate::tools::redrive::Origin;
use crate::types::{Offset, PartitionIndex};
use std::collections::HashMap;
use std::collections::hash_map::Entry;

/// The partitions in which records have failed; `None` for those that the viewer cannot read.
#[derive(Default)]
pub(super) struct Origins(HashMap<(String, i32), Option<Readable>>);

struct Readable {
    partition: AnyPartition,
    /// The batch that was read last, with the outcome of its transaction.
    last: Option<(BatchInfo, Option<Outcome>)>,
}

impl Origins {
    /// `None` if the record with this content has no transaction, or can no longer be read.
    pub(super) fn outcome(
        &mut self,
        request: &PageRequest,
        origin: &Origin,
        content: &RecordView<'_>,
    ) -> Result<Option<Outcome>, HttpError> {
        let found = match self.0.entry((origin.topic.clone(), origin.partition)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(Readable::find(request, origin)?),
        };
        found.as_mut().map_or(Ok(None), |readable| readable.outcome(Offset(origin.offset), content))
    }
}

impl Readable {
    /// Fails if the partition has a leader that does not name its end, because the record may be hidden.
    fn find(request: &PageRequest, origin: &Origin) -> Result<Option<Readable>, HttpError> {
        let found = find_partition(request, &origin.topic, origin.partition)
            .and_then(|partition| partition.try_reaching(request, Offset(origin.offset)));
        let has_leader = || brokers::leader(request, &origin.topic, PartitionIndex(origin.partition)).is_some();
        match found {
            Ok(partition) => Ok(Some(Readable { partition, last: None })),
            Err(error) if error.status.is_server_error() && has_leader() => Err(error),
            Err(_) => Ok(None),
        }
    }

    fn outcome(&mut self, offset: Offset, content: &RecordView<'_>) -> Result<Option<Outcome>, HttpError> {
        let offsets = self.partition.offsets();
        if offset >= offsets.end {
            self.partition.check_end()?;
        }
        if !offsets.contains(&offset) {
            return Ok(None);
        }
        if self.last.is_none_or(|(batch, _)| !(batch.base_offset..batch.next_offset()).contains(&offset)) {
            let Some(batch) = read_header(&self.partition, offset)? else { return Ok(None) };
            self.last = Some((batch, Outcomes::default().find(&self.partition, &batch, HEADER_BYTES)?));
        }
        let outcome = self.last.and_then(|(_, outcome)| outcome);
        if matches!(outcome, None | Some(Outcome::Committed)) {
            return Ok(outcome);
        }
        let is_origin = with_record(&self.partition, offset, |batch, record| {
            batch.base_offset.plus(record.offset_delta.into()) == offset
                && (record.key, record.value) == (content.key, content.value)
        });
        match is_origin {
            Ok(is_origin) => Ok(outcome.filter(|_| is_origin)),
            Err(error) if error.status.is_server_error() => Err(error),
            Err(_) => Ok(None),
        }
    }
}
