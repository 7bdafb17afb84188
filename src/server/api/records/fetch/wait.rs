//! Makes a Fetch request wait for `min_bytes`, without polling.

use super::read::{FetchedPartition, Limits, read_once};
use super::response::retain_busy;
use crate::api::{Call, Services};
use crate::context::due_partitions::{AclsVersion, Conditions};
use crate::context::fetch_sessions::Context;
use crate::partition::FetchWait;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Reads until there are enough bytes, something that the client must get at once, or the deadline has passed. Also returns the time
/// that it waited.
pub(super) async fn read_enough(
    services: &Services,
    call: &Call<'_>,
    limits: &Limits,
    context: &mut Context,
) -> (Vec<FetchedPartition>, Duration) {
    if matches!(context, Context::Incremental(_)) {
        return read_changes(services, call, limits, context).await;
    }
    let found = read_once(services, call, limits, context).await;
    if found.is_empty() || is_enough(&found, limits) || Instant::now() >= limits.deadline {
        return (found, Duration::ZERO);
    }
    let partitions = found.iter().filter_map(|found| found.partition.clone()).collect();
    // Release the slices of segments during the wait, so that the segments can be deleted.
    drop(found);
    let since = Instant::now();
    let wait = FetchWait::register(partitions, limits.bound);
    loop {
        wait.begin_round(limits.bytes_min);
        let found = read_once(services, call, limits, context).await;
        if is_enough(&found, limits) {
            return (found, since.elapsed());
        }
        let bytes = available(&found);
        drop(found);
        if !wait.wait_for_rest(bytes as u64, limits.deadline).await {
            return (read_once(services, call, limits, context).await, since.elapsed());
        }
    }
}

/// As [`read_enough`], in an existing session: reads only the partitions that are due, and returns none that is idle.
async fn read_changes(
    services: &Services,
    call: &Call<'_>,
    limits: &Limits,
    context: &mut Context,
) -> (Vec<FetchedPartition>, Duration) {
    let mut since: Option<Instant> = None;
    loop {
        context.begin_round(conditions(services, call, limits), limits.bytes_min);
        let mut found = read_once(services, call, limits, context).await;
        retain_busy(context, limits, &mut found);
        let wait = &context.due().expect("the session exists").wait;
        if is_enough(&found, limits) || Instant::now() >= limits.deadline {
            wait.end_fetch();
            return (found, since.map_or(Duration::ZERO, |since| since.elapsed()));
        }
        let bytes = available(&found);
        drop(found);
        since.get_or_insert_with(Instant::now);
        wait.wait_for_rest(bytes as u64, limits.deadline).await;
    }
}

fn conditions(services: &Services, call: &Call<'_>, limits: &Limits) -> Conditions {
    let image = (limits.is_follower || limits.rack.is_some() || services.authorizer.is_on()).then(|| services.image());
    let image = image.as_deref();
    Conditions {
        peer: call.client.peer,
        version: limits.version,
        bound: limits.bound,
        follower: limits.follower,
        registration: limits.follower.and_then(|follower| Some(image?.brokers.get(&follower.id)?.epoch)),
        rack: limits.rack.clone(),
        acls: image.map(|image| AclsVersion(Arc::downgrade(&image.acls))),
        metadata: image.filter(|_| limits.rack.is_some()).map(|image| image.position.offset),
        is_failing: call.fault.is_some() || services.partitions.disk().is_stuck(),
    }
}

fn is_enough(found: &[FetchedPartition], limits: &Limits) -> bool {
    available(found) >= limits.bytes_min as usize || found.iter().any(FetchedPartition::is_urgent)
}

fn available(found: &[FetchedPartition]) -> usize {
    found.iter().map(|found| found.available).fold(0, usize::saturating_add)
}
