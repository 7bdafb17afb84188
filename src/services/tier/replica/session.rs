//! What a replica keeps between its jobs, and how a leader replaces the manifest.
//!
//! Invariant: after a failed write, the manifest is read again, and objects that were uploaded for that write are not used for another.

use super::scan::RunningSweep;
use crate::partition::{Partition, ReadError};
use crate::remote::{Condition, Description, Folder, Manifest, RemoteLog, Version};
use crate::runtime::on_blocking_pool;
use crate::storage::Log;
use crate::tier::context::{Access, Context, Status, Target, key_of};
use crate::tier::failure::Failure;
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;

/// An idle leader reads its manifest once in so many rounds.
pub(super) const CHECK_ROUNDS: u64 = 10;

pub(in crate::tier) struct Session {
    pub(super) cx: Arc<Context>,
    pub(in crate::tier) partition: Arc<Partition>,
    pub(super) remote: Arc<RemoteLog>,
    /// That of the last job.
    pub(super) role: Role,
    /// The manifest that this leader has last written.
    pub(super) claimed: Option<(Arc<Manifest>, Version)>,
    /// The topic does not use the bucket, and nothing there waits for its deletion.
    pub(super) is_dormant: bool,
    /// All records that were committed before this time are in the bucket.
    pub(super) complete_at: Option<TimestampMs>,
    /// The start of the active segment when tiering began. The cleaner has not reached it.
    pub(super) uncompacted_from: Option<Offset>,
    /// When a follower has last read the manifest, or a leader has checked its parts for a new replica.
    pub(super) read_at: Option<Instant>,
    /// How often in a row a follower has found nothing to offload there.
    pub(super) vain_reads: u32,
    /// Whether a part has the batch with a CRC.
    pub(super) compared_parts: parking_lot::Mutex<std::collections::HashMap<(String, u32), bool>>,
    /// The number of flushes and the round at which a leader has last found its manifest in the bucket.
    pub(super) checked: (i64, i64),
    /// Whether the operator has deleted all set-aside manifests and lists of kept parts; `None` until the next listing.
    pub(super) is_given_up: Option<bool>,
    /// One of them.
    pub(super) protector: Option<String>,
    /// A manifest that the bucket lacks, and the round in which it was built.
    pub(super) rebuilt: Option<(i64, Manifest)>,
    pub(super) sweep: Option<RunningSweep>,
    pub(super) tried_round: i64,
    pub(super) done_round: Option<i64>,
    pub(super) is_changed: bool,
    /// The last job has left records for the next one, so that other partitions get their turn.
    pub(super) has_more: bool,
    pub(super) needs_reload: bool,
    /// When the failures began, and when to try again.
    pub(super) failing: Option<(Instant, Instant)>,
    pub(super) problem: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Role {
    pub(super) epoch: LeaderEpoch,
    pub(super) is_leader: bool,
    pub(super) access: Access,
}

/// Why a job runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    Change,
    Interval,
}

impl Session {
    pub(in crate::tier) fn new(cx: Arc<Context>, partition: Arc<Partition>) -> Session {
        let reset = |status: &mut Status| *status = Status { target: status.target, ..Status::default() };
        cx.statuses.lock().entry(key_of(&partition)).and_modify(reset).or_default();
        Session {
            remote: partition.attach_bucket(&cx.store, &cx.cache),
            cx,
            partition,
            role: Role { epoch: LeaderEpoch::NONE, is_leader: false, access: Access::Unknown },
            claimed: None,
            is_dormant: false,
            complete_at: None,
            read_at: None,
            vain_reads: 0,
            uncompacted_from: None,
            compared_parts: parking_lot::Mutex::default(),
            checked: (0, 0),
            is_given_up: None,
            protector: None,
            rebuilt: None,
            sweep: None,
            tried_round: 0,
            done_round: None,
            is_changed: false,
            has_more: false,
            needs_reload: false,
            failing: None,
            problem: None,
        }
    }

    pub(super) fn current_role(&self) -> Role {
        let leadership = self.partition.leadership();
        let is_leader = self.partition.role().lasting_epoch() == Some(leadership.epoch);
        Role { epoch: leadership.epoch, is_leader, access: self.cx.access() }
    }

    pub(super) fn log(&self) -> &Log {
        self.partition.stored_log()
    }

    pub(super) fn folder(&self) -> &Folder {
        &self.remote.folder
    }

    pub(super) fn backs_up(&self) -> bool {
        self.cx.backs_up(&self.partition.topic_partition().topic)
    }

    pub(super) fn update_status<T>(&self, update: impl FnOnce(&mut Status) -> T) -> T {
        update(self.cx.statuses.lock().entry(key_of(&self.partition)).or_default())
    }

    /// The end of this leader in the last cut.
    pub(super) fn target(&self) -> Option<Target> {
        self.update_status(|status| status.target).filter(|target| target.epoch == self.role.epoch)
    }

    /// Runs work that blocks on the disk.
    pub(super) async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Arc<Partition>) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let _permit = self.cx.disk_permits.acquire().await;
        let partition = self.partition.clone();
        // With a box, tokio's code for tasks is compiled once for each type of result.
        let work: Box<dyn FnOnce() -> Result<T, Failure> + Send> = Box::new(move || work(&partition));
        on_blocking_pool(work).await
    }

    /// The manifest of a leader that has claimed it.
    pub(super) fn manifest(&self) -> Arc<Manifest> {
        self.claimed.as_ref().expect("a job ends when it loses the manifest").0.clone()
    }

    /// Whether replicas may offload the records of a manifest, or may have done so.
    pub(super) fn is_tiered(&self, manifest: &Manifest) -> bool {
        if self.log().has_offloaded() {
            true
        } else if self.partition.config().tiering.is_enabled() {
            // The backup of a log that was compacted may have records whose tombstones are gone. It is uploaded again first.
            manifest.is_tiered || !self.log().was_compacted()
        } else {
            // Until its records are removed, unless they are a backup now.
            manifest.is_tiered && !self.backs_up() && manifest.start < manifest.end
        }
    }

    /// `None` if the topic is deleted.
    pub(super) fn description(&self) -> Option<Description> {
        let image = self.cx.local.membership.image();
        let topic = image.topic_by_id(self.partition.topic_id())?;
        let mut settings = BTreeMap::clone(&topic.configs);
        settings.retain(|name, _| crate::tier::portable::is_portable(name));
        Some(Description {
            partitions: topic.partition_count(),
            replicas: self.partition.leadership().replicas.len(),
            settings,
        })
    }

    /// Replaces the claimed manifest.
    pub(super) async fn commit(&mut self, next: Manifest) -> Result<(), Failure> {
        let (_, version) = self.claimed.take().expect("a job ends when it loses the manifest");
        self.write(next, Condition::Unchanged(version)).await
    }

    pub(super) async fn write(&mut self, mut next: Manifest, condition: Condition) -> Result<(), Failure> {
        let generation = self.role.access.generation().filter(|_| self.role == self.current_role());
        next.generation = generation.ok_or(ReadError::NotLeader)?;
        next.leader_epoch = self.role.epoch;
        next.sequence += 1;
        next.has_ended &= !self.partition.config().tiering.is_enabled();
        next.is_tiered = self.is_tiered(&next);
        next.set_log_start(self.log().log_start());
        next.record_log_start(self.cx.now());
        next.description = self.description().or(next.description);
        let version = self.folder().write_manifest(&next, condition).await?;
        self.rebuilt = None;
        let next = Arc::new(next);
        self.remote.set_manifest(next.clone(), next.end);
        self.claimed = Some((next, version));
        Ok(())
    }
}
