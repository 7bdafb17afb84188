//! The places that may have a good copy of damaged records.

use super::Error;
use crate::client::Router;
use crate::client::admin::partition_key;
use crate::partition::DamagedLog;
use crate::record::BatchView;
use crate::recovery::query::{Batches, Query};
use crate::storage::{Excerpt, ReadCursor, Selection, SourceKind};
use crate::tier::copies::BucketCopy;
use crate::types::{BrokerId, Offset};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use std::ops::Range;

pub(super) enum Source {
    Bucket(Box<BucketCopy>),
    Replica {
        router: Router,
        broker: BrokerId,
        set_aside: Option<String>,
        cursor: Option<ReadCursor>,
    },
    /// It has failed during this attempt.
    Failed(Error),
}

impl Source {
    pub(super) fn kind(&self) -> SourceKind {
        if let Source::Bucket(bucket) = self { bucket.kind } else { SourceKind::Replica }
    }

    pub(super) fn log_start(&self) -> Option<Offset> {
        if let Source::Bucket(bucket) = self { Some(bucket.manifest.log_start) } else { None }
    }

    /// Whether a download up to this offset can succeed.
    pub(super) fn may_reach(&self, end: Offset) -> bool {
        match self {
            Source::Bucket(bucket) => end <= bucket.manifest.end,
            Source::Replica { .. } => true,
            Source::Failed(_) => false,
        }
    }

    /// The batches that a selection needs next, and the offset up to which they are complete.
    pub(super) async fn read(&mut self, log: &DamagedLog, selection: &Selection) -> Option<(Bytes, Offset)> {
        let Excerpt::Batches(batches, end) = self.excerpt(log, selection.next_read()?).await else { return None };
        Some((batches, end))
    }

    /// The first of these offsets at which it has a record that the log lacks.
    pub(super) async fn find(&mut self, log: &DamagedLog, offsets: &Range<Offset>) -> Option<Offset> {
        let mut next = offsets.start;
        while let Some(from) = log.survey.next_damaged(next).filter(|from| *from < offsets.end) {
            next = match self.excerpt(log, from).await {
                Excerpt::Batches(batches, end) => {
                    let lacking = |batch: BatchView<'_>| log.survey.first_lacking(batch.info(), self.kind(), from);
                    if let Some(found) = BatchView::parse_all(&batches).find_map(lacking) {
                        return (found < offsets.end).then_some(found);
                    }
                    end
                }
                Excerpt::MissingUntil(end) => end,
                Excerpt::End => break,
            };
        }
        None
    }

    async fn excerpt(&mut self, log: &DamagedLog, from: Offset) -> Excerpt<Bytes, Offset> {
        match self {
            Source::Bucket(bucket) => match bucket.read(from).await {
                Ok(found) => return found,
                Err(error) => *self = Source::Failed(error.into()),
            },
            Source::Replica { router, broker, set_aside, cursor } => {
                let (partition, set_aside) = (partition_key(&log.name), set_aside.clone());
                let query = Query::Copy { partition, topic_id: log.topic_id, set_aside, from, last: *cursor };
                match ask::<Excerpt<Batches>>(router, *broker, &query).await {
                    Ok(Excerpt::Batches(batches, next)) if next.offset > from => {
                        *cursor = Some(next);
                        return Excerpt::Batches(batches.0.into(), next.offset);
                    }
                    Ok(Excerpt::MissingUntil(end)) if end > from => return Excerpt::MissingUntil(end),
                    Ok(_) => {}
                    Err(error) => *self = Source::Failed(error),
                }
            }
            Source::Failed(_) => {}
        }
        Excerpt::End
    }
}

/// A broker that does not know the query may still have a copy, so that is an error too.
pub(super) async fn ask<T: DeserializeOwned>(router: &Router, broker: BrokerId, query: &Query) -> Result<T, Error> {
    query.ask(router, broker.0).await.map_err(|error| Error::Replica(broker, error))?.ok_or(Error::OlderReplica(broker))
}
