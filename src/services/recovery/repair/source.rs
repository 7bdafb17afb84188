//! The places that may have a good copy of damaged records.

use crate::client::Router;
use crate::client::admin::partition_key;
use crate::partition::DamagedLog;
use crate::recovery::query::{Batches, Query};
use crate::remote;
use crate::runtime::logging::debug;
use crate::storage::{ReadCursor, Selection, SourceKind};
use crate::tier::copies::BucketCopy;
use crate::types::{BrokerId, Offset};
use bytes::Bytes;

pub(super) enum Source {
    Bucket(Box<BucketCopy>),
    Replica {
        router: Router,
        broker: BrokerId,
        cursor: Option<ReadCursor>,
    },
    /// It has failed during this attempt.
    Failed(Option<remote::Error>),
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
        let from = selection.next_read()?;
        match self {
            Source::Bucket(bucket) => match bucket.read(from).await {
                Ok(found) => return found,
                Err(error) if error.is_damage() => debug!(%error, "the copy in the bucket is damaged too"),
                Err(error) => *self = Source::Failed(Some(error)),
            },
            Source::Replica { router, broker, cursor } => {
                let query =
                    Query::Copy { partition: partition_key(&log.name), topic_id: log.topic_id, from, last: *cursor };
                match query.ask::<Option<(Batches, ReadCursor)>>(router, broker.0).await {
                    Ok(reply) => {
                        let (batches, next) = reply.flatten().filter(|(_, next)| next.offset > from)?;
                        *cursor = Some(next);
                        return Some((batches.0.into(), next.offset));
                    }
                    Err(error) => {
                        // Health names the brokers that are down.
                        debug!(%broker, %error, "could not get a copy of damaged records");
                        *self = Source::Failed(None);
                    }
                }
            }
            Source::Failed(_) => {}
        }
        None
    }
}
