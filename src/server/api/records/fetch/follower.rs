//! The wait of a follower's fetch around an election.
//!
//! Apache Kafka's followers add a partition only to their next fetch, and pause it for a second after an error. Meanwhile its high
//! watermark cannot move. So an election here ends the wait of a fetch, and a fetch that is ahead of this broker's metadata waits for that.
//!
//! Invariant: no fetch waits longer than it has asked for. If the metadata does not arrive in time, no further fetch waits for it.

use super::read::{FetchedPartition, Limits};
use super::wait::read_enough;
use crate::api::{Call, Services};
use crate::context::fetch_sessions::Context;
use crate::partition::Partition;
use crate::runtime::Watched;
use crate::types::{BrokerId, LeaderEpoch};
use crate::wire::ErrorCode;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long a fetch waits for the leader epochs that it names. Its other partitions wait too.
const METADATA_WAIT_MAX: Duration = Duration::from_millis(250);

/// As [`read_enough`], for a follower that asks to `wait` this long.
pub(super) async fn read(
    services: &Services,
    call: &Call<'_>,
    limits: &mut Limits,
    context: &mut Context,
    (follower, wait): (BrokerId, Duration),
) -> (Vec<FetchedPartition>, Duration) {
    let fetches = services.partitions.follower_fetches();
    if matches!(context, Context::Incremental(_)) && services.image().brokers.contains_key(&follower) {
        fetches.record_session(follower);
    }
    let mut has_waited_for_metadata = false;
    let mut election = fetches.next_election();
    limits.deadline -= wait - fetches.record(follower, wait);
    loop {
        let read = tokio::select! {
            biased;
            read = read_enough(services, call, limits, context) => Some(read),
            () = election => None,
        };
        election = fetches.next_election();
        if let Some(read) = read {
            let ahead = unknown_epochs(context, &read.0);
            if ahead.is_empty()
                || std::mem::replace(&mut has_waited_for_metadata, true)
                || !Box::pin(wait_for_epochs(services, &ahead, limits.deadline)).await
            {
                return read;
            }
        }
        limits.deadline = Instant::now();
    }
}

/// The partitions whose leader epoch in the fetch is newer than here.
fn unknown_epochs(context: &Context, found: &[FetchedPartition]) -> Vec<(Arc<Partition>, LeaderEpoch)> {
    let with_epoch = |found: &FetchedPartition| {
        let (_, known) = context.partition(found.at);
        Some((found.partition.clone()?, LeaderEpoch(known.wanted.current_leader_epoch)))
    };
    found.iter().filter(|found| found.code == ErrorCode::UnknownLeaderEpoch.code()).filter_map(with_epoch).collect()
}

/// Returns whether the partitions have got these leader epochs in time.
async fn wait_for_epochs(services: &Services, ahead: &[(Arc<Partition>, LeaderEpoch)], deadline: Instant) -> bool {
    let mut applied = services.partitions.subscribe_applied();
    let stalled_at = &services.sessions.metadata_stalled_at;
    if stalled_at.load(Ordering::Relaxed) == applied.current().0 {
        return false;
    }
    let has_epochs = || ahead.iter().all(|(partition, epoch)| partition.leadership().epoch >= *epoch);
    let limit = Instant::now() + METADATA_WAIT_MAX;
    let has_arrived = timeout_at(limit.min(deadline), applied.wait_for(|_| has_epochs())).await.is_ok();
    if !has_arrived && limit <= deadline {
        stalled_at.store(applied.current().0, Ordering::Relaxed);
    }
    has_arrived
}
