//! Replication in a cluster: this broker copies partitions that others lead, and maintains the ISRs of those that it leads.
//!
//! Invariants:
//! * a follower's log is truncated by leader epochs (KIP-101, KIP-279, KIP-595), never to the high watermark;
//! * a follower appends the leader's batches byte for byte;
//! * only the controllers change an ISR ([`Partition::isr_change`](crate::partition::Partition::isr_change)).
//!
//! `broker` runs the tasks of this module. The leader's view of its followers is in `partition`, its side of their fetches in
//! `server/api/records/fetch`.
//!
//! Source: `ReplicaManager`, `ReplicaFetcherManager`, `AlterPartitionManager`, `AssignmentsManager`.

mod backups;
mod directories;
mod disk;
mod fetcher;
mod isr;
mod leader_offsets;
mod leaderless;
mod links;
mod moves;
mod outdated;
mod paused_followers;
mod repairs;
mod session;
mod slow_disk;
mod stalls;
mod unproven;

pub use leader_offsets::{OffsetQuery, list_offsets};
pub use outdated::await_confirmation;
pub use session::{FetchSession, Key};

use crate::config::ClusterConfig;
use crate::kraft::liveness::Prober;
use crate::kraft::membership::ClusterMembership;
use crate::partition::{HostedTopic, Partition, PartitionManager, TopicCursor};
use crate::quota::ReplicationTraffic;
use crate::runtime::logging::warn;
use crate::runtime::{RepeatedErrors, Task, on_blocking_pool};
use crate::types::{BrokerId, LeaderEpoch, Offset};
use fetcher::Fetcher;
use indexmap::IndexMap;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

/// The replication tasks of this broker.
#[derive(Debug)]
pub struct Replication {
    member: ClusterMembership,
    prober: Arc<Prober>,
    partitions: Arc<PartitionManager>,
    cluster: ClusterConfig,
    traffic: Arc<ReplicationTraffic>,
    /// A follower has a log start offset to save.
    log_start_moved: Notify,
    exits: Mutex<disk::Exits>,
    /// While it is held, no failed log is reported.
    assignments: tokio::sync::Mutex<()>,
}

/// One fetcher: the leader that it copies from, and its number among the fetchers for this leader (`num.replica.fetchers`).
type FetcherId = (BrokerId, u32);

impl Replication {
    /// Creates the tasks without running them. `traffic` counts the copied bytes of throttled replicas.
    pub fn new(
        prober: Arc<Prober>,
        partitions: Arc<PartitionManager>,
        cluster: ClusterConfig,
        traffic: Arc<ReplicationTraffic>,
    ) -> Arc<Replication> {
        Arc::new(Replication {
            member: prober.member().clone(),
            prober,
            partitions,
            cluster,
            traffic,
            log_start_moved: Notify::new(),
            exits: Mutex::default(),
            assignments: tokio::sync::Mutex::default(),
        })
    }

    /// The tasks that fetch from leaders, change ISRs, and let this broker give way to others.
    pub fn tasks(self: &Arc<Self>) -> Vec<Task> {
        vec![
            Box::pin(self.clone().follow_leaders()),
            Box::pin(self.prober.clone().watch_suspects()),
            Box::pin(self.clone().keep_in_sync()),
            Box::pin(self.clone().end_moves()),
            Box::pin(self.clone().watch_disk()),
            Box::pin(self.clone().watch_leaders()),
            Box::pin(self.clone().watch_links()),
            Box::pin(self.clone().watch_proof()),
            Box::pin(self.clone().repair_damage()),
            Box::pin(self.clone().confirm_metadata_to_backups()),
        ]
    }

    /// The tasks that report logs and the data directory to the controllers. They start after
    /// [`assign_replicas`](Replication::assign_replicas).
    pub fn reporting_tasks(self: &Arc<Self>) -> Vec<Task> {
        vec![
            Box::pin(self.clone().follow_logs()),
            Box::pin(self.clone().report_leaderless_logs()),
            Box::pin(self.clone().watch_directory()),
        ]
    }

    /// Runs the fetchers, `num.replica.fetchers` for each leader.
    async fn follow_leaders(self: Arc<Self>) {
        tokio::select! {
            () = self.run_fetchers() => {}
            () = self.save_log_starts() => {}
            () = self.trim_paused_followers() => {}
        }
    }

    /// Saves the log start offsets of followers, while their fetchers continue. Never returns.
    async fn save_log_starts(&self) {
        let mut repeated_errors = RepeatedErrors::default();
        loop {
            self.log_start_moved.notified().await;
            let partitions = self.partitions.clone();
            let Err(error) = on_blocking_pool(move || partitions.save_log_starts()).await else {
                repeated_errors.end();
                continue;
            };
            if repeated_errors.is_new(&error) {
                warn!(%error, "could not save log start offsets; retrying");
            }
            tokio::time::sleep(self.cluster.replicas.backoff).await;
        }
    }

    async fn run_fetchers(self: &Arc<Self>) {
        let mut applied = self.partitions.subscribe_applied();
        let (mut fetchers, mut cursor) = (Fetchers::default(), TopicCursor::default());
        loop {
            applied.mark_unchanged();
            for id in self.needed_fetchers(&mut cursor) {
                let begin = || crate::runtime::spawn(Fetcher::new(self.clone(), id).run());
                fetchers.0.entry(id).or_insert_with(begin);
            }
            if applied.changed().await.is_err() {
                return;
            }
        }
    }

    /// The fetchers that have something to copy from the topics that have changed.
    fn needed_fetchers(&self, cursor: &mut TopicCursor) -> HashSet<FetcherId> {
        let topics = self.partitions.changed_topics(cursor).topics;
        topics.iter().flat_map(|topic| topic.online_partitions()).filter_map(|one| self.fetcher_for(one)).collect()
    }

    /// The partitions of these topics that a fetcher copies.
    fn copied_partitions(&self, id: FetcherId, topics: &[Arc<HostedTopic>]) -> IndexMap<Key, Arc<Partition>> {
        let all = topics.iter().flat_map(|topic| topic.online_partitions());
        all.filter(|one| self.fetcher_for(one) == Some(id)).map(|one| (key(one), one.clone())).collect()
    }

    /// Waits until a fetcher has a partition beyond the `known` ones that had another leader before. New topics do not count: creating
    /// many of them would cost a connection each.
    async fn wait_for_moved_partition(
        &self,
        id: FetcherId,
        known: &IndexMap<Key, Arc<Partition>>,
        mut cursor: TopicCursor,
        mut applied: watch::Receiver<Offset>,
    ) {
        while applied.changed().await.is_ok() {
            let topics = self.partitions.changed_topics(&mut cursor).topics;
            let mut copied = topics
                .iter()
                .flat_map(|topic| topic.online_partitions())
                .filter(|one| self.fetcher_for(one) == Some(id));
            if copied.any(|one| !known.contains_key(&key(one)) && one.leadership().epoch > LeaderEpoch(0)) {
                return;
            }
        }
        std::future::pending().await
    }

    /// The fetcher that copies a partition; `None` if this broker leads it, none does, or it waits for disk space.
    fn fetcher_for(&self, partition: &Partition) -> Option<FetcherId> {
        if partition.waits_for_space(self.member.membership().node_id) {
            return None;
        }
        let (leadership, (topic, index)) = (partition.leadership(), key(partition));
        let number = (topic.0.as_u128() as u32).wrapping_add(index.0.unsigned_abs()) % self.cluster.replicas.fetchers;
        Some((leadership.remote_leader()?, number))
    }
}

fn key(partition: &Partition) -> Key {
    (partition.topic_id(), partition.topic_partition().partition)
}

/// The running fetchers. They are aborted when this is dropped.
#[derive(Default)]
struct Fetchers(HashMap<FetcherId, JoinHandle<()>>);

impl Drop for Fetchers {
    fn drop(&mut self) {
        self.0.values().for_each(JoinHandle::abort);
    }
}
