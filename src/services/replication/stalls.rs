//! Warns about followers that make no progress.
//!
//! Invariants:
//! * every cause is reported: at once, or after [`GRACE`] if it is normal while new metadata spreads;
//! * partitions with the same cause share one log line, which is repeated every [`REPORT_INTERVAL`].

use super::session::Key;
use crate::partition::FollowError;
use crate::runtime::logging::warn;
use crate::types::{BrokerId, Offset, TopicPartition};
use crate::wire::{ErrorCode, name_of};
use std::collections::{BTreeMap, HashMap};
use std::mem::Discriminant;
use std::time::Duration;
use tokio::time::Instant;

const GRACE: Duration = Duration::from_secs(5);
const REPORT_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Why a follower could not copy records.
#[derive(Debug, thiserror::Error)]
pub(super) enum Cause {
    #[error("the leader returned {}{}", name_of(.0.code()), hint(.0))]
    Refused(ErrorCode),
    #[error(transparent)]
    Append(FollowError),
    #[error("could not change the log: {0}")]
    Storage(Box<dyn std::error::Error + Send + Sync>),
    #[error("the leader's responses contain no whole batch")]
    IncompleteBatch,
    #[error("the leader reports a divergence at the end of the log")]
    NothingToTruncate,
    #[error(
        "the log has records of a later leader epoch than the metadata; the controllers may have an older metadata log"
    )]
    LaterEpoch,
    #[error(
        "the leader sent records of a later leader epoch than its own; it was replaced, or the controllers have an older metadata log"
    )]
    LaterBatch,
}

impl Cause {
    /// Whether this usually ends within a moment.
    pub(super) fn is_transient(&self) -> bool {
        use ErrorCode::*;
        matches!(
            self,
            Cause::IncompleteBatch
                | Cause::LaterEpoch
                | Cause::Refused(
                    NotLeaderOrFollower
                        | FencedLeaderEpoch
                        | UnknownLeaderEpoch
                        | UnknownTopicOrPartition
                        | UnknownTopicId
                        | InconsistentTopicId
                        | OffsetOutOfRange
                )
        )
    }

    /// What partitions with the same log line have in common.
    fn kind(&self) -> (Discriminant<Cause>, i16) {
        (std::mem::discriminant(self), if let Cause::Refused(code) = self { code.code() } else { 0 })
    }
}

fn hint(code: &ErrorCode) -> &'static str {
    match code {
        ErrorCode::TopicAuthorizationFailed => {
            ": this broker's user needs ClusterAction on the cluster, or must be in super.users"
        }
        ErrorCode::OffsetMovedToTieredStorage => {
            ": Klamm cannot copy from tiered storage. Keep the replicas of this topic on Apache Kafka's brokers"
        }
        _ => "",
    }
}

#[derive(Debug)]
struct Stall {
    name: TopicPartition,
    offset: Offset,
    cause: Cause,
    since: Instant,
    reported_at: Option<Instant>,
}

impl Stall {
    fn is_due(&self, now: Instant) -> bool {
        match self.reported_at {
            Some(at) => now >= at + REPORT_INTERVAL,
            None => !self.cause.is_transient() || now >= self.since + GRACE,
        }
    }
}

/// The partitions of one fetcher whose last fetch has failed.
#[derive(Debug, Default)]
pub(super) struct Stalls(BTreeMap<Key, Stall>);

impl Stalls {
    /// Records that a partition could not copy the records from `offset` on.
    pub(super) fn record(&mut self, key: Key, name: &TopicPartition, offset: Offset, cause: Cause) {
        let before = self.0.remove(&key);
        let since = before.as_ref().map_or_else(Instant::now, |stall| stall.since);
        let is_reported = |stall: &Stall| cause.is_transient() || stall.cause.kind() == cause.kind();
        let reported_at = before.filter(is_reported).and_then(|stall| stall.reported_at);
        self.0.insert(key, Stall { name: name.clone(), offset, cause, since, reported_at });
    }

    /// Records that a partition has made progress.
    pub(super) fn end(&mut self, key: &Key) {
        self.0.remove(key);
    }

    /// Removes the partitions for which `is_retained` returns `false`.
    pub(super) fn retain(&mut self, is_retained: impl Fn(&Key) -> bool) {
        self.0.retain(|key, _| is_retained(key));
    }

    /// Logs the stalls that are due.
    pub(super) fn report(&mut self, leader: BrokerId) {
        for (stall, partitions) in self.take_due() {
            let TopicPartition { topic, partition } = &stall.name;
            warn!(
                %topic, %partition, offset = %stall.offset, partitions, broker = %leader, error = %stall.cause,
                seconds = stall.since.elapsed().as_secs(), "could not copy from a leader; retrying"
            );
        }
    }

    /// One of the due stalls of each kind, and their number.
    fn take_due(&mut self) -> Vec<(&Stall, usize)> {
        let now = Instant::now();
        let mut kinds = HashMap::new();
        for stall in self.0.values_mut().filter(|stall| stall.is_due(now)) {
            stall.reported_at = Some(now);
            let stall = &*stall;
            kinds.entry(stall.cause.kind()).or_insert((stall, 0)).1 += 1;
        }
        kinds.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{PartitionIndex, TopicId, TopicName};
    use tokio::time::advance;

    fn key(index: i32) -> Key {
        (TopicId(uuid::Uuid::from_u128(7)), PartitionIndex(index))
    }

    /// Lets three partitions fail, and returns the errors that are logged then.
    fn refuse(stalls: &mut Stalls, code: ErrorCode) -> Vec<(String, usize)> {
        for key in (0..3).map(key) {
            let name = TopicPartition { topic: TopicName::new("orders").unwrap(), partition: key.1 };
            stalls.record(key, &name, Offset(5), Cause::Refused(code));
        }
        stalls.take_due().into_iter().map(|(stall, count)| (stall.cause.to_string(), count)).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn an_unexpected_error_is_reported_at_once_in_one_line_and_repeated_rarely() {
        let mut stalls = Stalls::default();
        let tiered = ErrorCode::OffsetMovedToTieredStorage;
        let [(error, 3)] = &refuse(&mut stalls, tiered)[..] else { panic!("one line for three partitions") };
        assert!(error.contains("OFFSET_MOVED_TO_TIERED_STORAGE: Klamm cannot copy"), "{error}");
        assert_eq!(refuse(&mut stalls, tiered), []);
        advance(REPORT_INTERVAL).await;
        assert_eq!(refuse(&mut stalls, tiered).len(), 1);
        assert_eq!(refuse(&mut stalls, ErrorCode::CorruptMessage).len(), 1, "another cause");
    }

    #[tokio::test(start_paused = true)]
    async fn an_error_that_is_normal_after_an_election_is_reported_if_it_lasts() {
        let mut stalls = Stalls::default();
        assert_eq!(refuse(&mut stalls, ErrorCode::NotLeaderOrFollower), []);
        advance(GRACE).await;
        stalls.end(&key(0));
        let reported = refuse(&mut stalls, ErrorCode::UnknownLeaderEpoch);
        assert_eq!(reported, [("the leader returned UNKNOWN_LEADER_EPOCH".to_owned(), 2)]);
    }
}
