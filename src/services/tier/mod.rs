//! Tiering and backup: what a broker writes to its bucket, and what it deletes there and on its disk.
//!
//! Invariants:
//! * only the cluster that has claimed a bucket writes to it, and offloads segments;
//! * a segment leaves a disk only after that replica has found its records in the bucket;
//! * an object is deleted only if its offsets are below the log start, or if objects that exist have them too.
//!
//! | work | runs on | file |
//! |---|---|---|
//! | get and renew the right to write | every broker | `ownership.rs` |
//! | back up the metadata, take cuts, remove deleted topics | the unfenced broker with the lowest id | `custodian.rs`, `cut/`, `removals.rs` |
//! | upload, apply retention, sweep | the leader of each partition | `replica/` |
//! | offload segments; start a new replica | each replica | `replica/` |
//! | restore, verify | the command line | `restore/`, `verify.rs` |
//!
//! Choices:
//! * An aborted transaction is listed with the part that contains its marker. A part can be uploaded before its
//!   transactions end. A read checks later parts only if a transaction continues into them.
//! * A file in a partition's directory marks the partition as tiered. Otherwise a broker with outdated settings would
//!   report its first local offset as the log start, and followers would adopt it.
//! * A broker without a current token can write once a broker with write access confirms it as a cluster member. A
//!   repaired node can rejoin without a command.
//! * If compaction removes records before their upload, the whole log is uploaded again. Otherwise the bucket could
//!   miss a tombstone, and a restore would bring the deleted key back. Checking `delete.retention.ms` instead is
//!   unsafe, because the setting may have changed while uploads were failing.
//!
//! Before a broker deletes a local segment, it checks only the sizes of the segment's objects. Checksums are verified
//! at each download. After its first download, a restore retries each failed HTTP request for up to two minutes.

mod bucket_mark;
mod context;
pub(crate) mod copies;
mod custodian;
mod cut;
mod deletions;
mod failure;
mod history;
mod manifests;
mod memory;
mod ownership;
mod parts;
mod portable;
pub mod query;
mod rates;
mod removals;
mod replica;
pub mod report;
pub mod restore;
mod scheduler;
pub mod verify;

pub use context::LocalBroker;
pub use failure::Failure;

use crate::config::BrokerConfig;
use crate::remote::{Folder, Store};
use crate::runtime::Task;
use crate::types::TopicId;
use bucket_mark::{BucketMark, Stage};
use context::Context;
use ownership::Ownership;
use query::{Query, Reply};
use report::Report;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The bucket of a broker.
#[derive(Clone)]
pub struct Tier {
    cx: Arc<Context>,
    ownership: Arc<Ownership>,
}

/// Opens the store of a broker that is starting, if it has one. Sends no request.
///
/// # Errors
/// The settings of the store are invalid, or the data directory is an unfinished restore.
pub fn open_store(config: &BrokerConfig) -> Result<Option<Arc<Store>>, Failure> {
    // A directory that cannot be read is reported when it is opened.
    if BucketMark::read(&config.data_dir).is_ok_and(|mark| mark.is_some_and(|mark| mark.stage == Stage::Restoring)) {
        return Err(Failure::UnfinishedRestore);
    }
    let url = config.tier.url.as_deref().filter(|_| config.roles().contains(&"broker"));
    Ok(url.map(|url| Store::open(url, &config.data_dir)).transpose()?)
}

/// Whether a broker with a bucket has run in this data directory.
pub(crate) fn has_used_bucket(data: &std::path::Path) -> bool {
    data.join(bucket_mark::FILE_NAME).exists()
}

impl Tier {
    /// `None` without a store. To be called before retention runs.
    ///
    /// # Errors
    /// The data directory needs a bucket.
    pub fn new(store: Option<Arc<Store>>, local: LocalBroker) -> Result<Option<Tier>, Failure> {
        let data = &local.partitions.config().data_dir;
        if local.partitions.was_moved() {
            BucketMark::record_move(local.partitions.disk(), data).map_err(Failure::BucketMark)?;
        }
        let mark = BucketMark::read(data).map_err(Failure::BucketMark)?;
        let is_restored = mark.as_ref().is_some_and(|mark| mark.stage == Stage::Restored);
        let Some(store) = store else {
            if let Some(partition) = local.partitions.online().iter().find(|one| one.stored_log().has_offloaded()) {
                return Err(Failure::NoBucket(partition.topic_partition().clone()));
            }
            return if is_restored { Err(Failure::RestoredWithoutBucket) } else { Ok(None) };
        };
        local.partitions.holds_retention.store(is_restored, Ordering::Relaxed);
        let cx = Arc::new(Context::new(store, local));
        Ok(Some(Tier { ownership: Arc::new(Ownership::new(cx.clone(), mark)), cx }))
    }

    pub fn tasks(&self) -> Vec<Task> {
        vec![
            Box::pin(self.ownership.clone().run()),
            Box::pin(scheduler::run(self.cx.clone())),
            Box::pin(cut::rounds::run(self.cx.clone())),
        ]
    }

    pub fn store(&self) -> &Store {
        &self.cx.store
    }

    /// The topics that have objects; `None` if the store does not say so quickly.
    pub async fn topics(&self) -> Option<HashSet<TopicId>> {
        let listed = tokio::time::timeout(Duration::from_secs(5), Folder::topics(&self.cx.store)).await;
        Some(listed.ok()?.ok()?.into_iter().collect())
    }

    /// This broker's part of the work. Takes no lock of a log.
    pub fn report(&self) -> Report {
        self.cx.report()
    }

    /// Answers the query of a command or of another broker.
    pub async fn answer(&self, query: Query) -> Reply {
        let reply = match query {
            Query::Report => Ok(Reply::Report(self.report())),
            Query::Flush => {
                self.cx.flushes.send_modify(|count| *count += 1);
                Ok(Reply::Done)
            }
            Query::Replace { topic_id, partition, offset } => {
                if let Some(status) = self.cx.statuses.lock().get_mut(&(topic_id, partition)) {
                    status.discarded = Some(offset);
                }
                self.cx.flushes.send_modify(|count| *count += 1);
                Ok(Reply::Done)
            }
            Query::Vouch { broker, incarnation } => Ok(self.ownership.vouch(broker, incarnation)),
            Query::Cut(step) => cut::leader::answer(&self.cx, step).map(Reply::Cut),
            Query::PreviewClaim => self.ownership.preview_claim().await.map(Reply::Warnings),
            Query::Claim => self.ownership.claim().await.map(|()| Reply::Done),
        };
        reply.unwrap_or_else(|failure| Reply::Failed(failure.to_string()))
    }
}
