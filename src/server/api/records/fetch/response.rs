//! Writes the response to a Fetch request, and updates the session with it.

use super::super::leaders::Leaders;
use super::read::{FetchedPartition, Limits};
use crate::api::{Call, Services, throttle_ms};
use crate::context::fetch_sessions::{Context, Session};
use crate::partition::{Bound, Slice};
use crate::runtime::Outgoing;
use crate::wire::fetch::{Head, PartitionResponse, ResponseWriter};
use crate::wire::{CurrentLeader, ErrorCode, NONE};
use std::time::Duration;

const VERSION_LEADERS: i16 = 16;

pub(super) fn write_empty(
    call: &Call<'_>,
    error_code: i16,
    session_id: i32,
    pause: Option<Duration>,
    out: &mut Outgoing,
) {
    let head = Head {
        correlation_id: call.correlation_id,
        version: call.version,
        throttle_ms: throttle_ms(pause.unwrap_or_default()),
        error_code,
        session_id,
        topic_count: 0,
    };
    ResponseWriter::new(&mut out.bytes, &head).finish(0, &[]);
}

pub(super) fn write(
    services: &Services,
    call: &Call<'_>,
    context: &Context,
    limits: &Limits,
    answers: &[FetchedPartition],
    out: &mut Outgoing,
) {
    let key = |found: &FetchedPartition| context.partition(found.at).0;
    let same_topic = |a: &FetchedPartition, b: &FetchedPartition| key(a).0 == key(b).0;
    let head = Head {
        correlation_id: call.correlation_id,
        version: call.version,
        throttle_ms: 0,
        error_code: 0,
        session_id: context.session_id(),
        topic_count: answers.chunk_by(same_topic).count(),
    };
    let mut leaders = Leaders::default();
    let mut outside = 0;
    let (bytes, mut splices) = out.parts();
    let mut writer = ResponseWriter::new(bytes, &head);
    for topic in answers.chunk_by(same_topic) {
        writer.topic(key(&topic[0]).0.as_ref(), topic.len());
        for found in topic {
            let moved = found.partition.as_ref().filter(|_| call.version >= VERSION_LEADERS && is_moved(found.code));
            let leader = moved.map(|partition| leaders.name(services, call, partition));
            writer.partition(&answer(key(found).1, found, limits, leader), found.bytes());
            match &found.slice {
                Some(Slice::Memory(records)) => writer.out().extend_from_slice(records),
                Some(Slice::File(slice)) => {
                    outside += found.bytes();
                    splices.put(writer.out().len(), slice.clone());
                }
                None => {}
            }
        }
    }
    // Followers get the endpoints of brokers from the metadata.
    let endpoints = if limits.is_follower { Vec::new() } else { leaders.endpoints() };
    writer.finish(outside, &endpoints);
}

/// Removes the partitions that the response leaves out: within an existing session, those without a change.
pub(super) fn retain_changed(context: &Context, found: &mut Vec<FetchedPartition>) {
    let Context::Incremental(session) = context else { return };
    found.retain(|found| has_changed(session, found));
}

/// Removes the idle partitions of an existing session, which are no longer due: they have nothing to read or to report.
pub(super) fn retain_busy(context: &mut Context, limits: &Limits, found: &mut Vec<FetchedPartition>) {
    let Context::Incremental(session) = context else { return };
    found.retain(|found| {
        let is_busy = !found.is_caught_up || has_changed(session, found);
        if !is_busy && limits.is_consumer {
            found.count_read();
        }
        is_busy
    });
    session.due.positions.clear();
    session.due.positions.extend(found.iter().map(|found| found.at));
}

fn has_changed(session: &Session, found: &FetchedPartition) -> bool {
    let (_, known) = session.partitions.get_index(found.at).expect("the index is in range");
    found.bytes() > 0
        || found.is_urgent()
        || known.high_watermark != found.high_watermark
        || known.log_start != found.log_start
}

/// Updates the session with the positions that the response contains. Partitions that it leaves out have not changed.
pub(super) fn update_session(context: Context, answers: &[FetchedPartition]) {
    let mut session = match context {
        Context::Single(..) | Context::Sessionless(_) => return,
        Context::Full(session) | Context::Incremental(session) => session,
    };
    let count = session.partitions.len();
    for found in answers {
        let (_, known) = session.partitions.get_index_mut(found.at).expect("the index is in range");
        // Every response repeats an error until it is resolved. The next one then contains the partition again.
        // The same after a divergence: a follower ignores the positions in that response, and needs the log start to join the ISR.
        let is_delivered = found.code == NONE && found.diverging.is_none();
        known.high_watermark = if is_delivered { found.high_watermark } else { -1 };
        known.log_start = found.log_start;
        if found.bytes() > 0 {
            session.start = (found.at + 1) % count;
        }
    }
}

fn answer<'a>(
    index: i32,
    found: &'a FetchedPartition,
    limits: &Limits,
    current_leader: Option<CurrentLeader>,
) -> PartitionResponse<'a> {
    PartitionResponse {
        index,
        error_code: found.code,
        high_watermark: found.high_watermark,
        last_stable_offset: found.last_stable,
        log_start_offset: found.log_start,
        diverging_epoch: found.diverging,
        current_leader,
        aborted_transactions: match limits.bound {
            // An unknown partition has an empty list, the default of Kafka's schema.
            _ if found.partition.is_none() => Some(&[]),
            Bound::LastStable => Some(&found.aborted),
            Bound::HighWatermark | Bound::LogEnd => None,
        },
        preferred_read_replica: found.preferred_replica.map_or(-1, |replica| replica.0),
    }
}

/// Whether the response must name the current leader and its epoch.
fn is_moved(code: i16) -> bool {
    const MOVED: [i16; 2] = [ErrorCode::NotLeaderOrFollower.code(), ErrorCode::FencedLeaderEpoch.code()];
    MOVED.contains(&code)
}
