//! Why a topic or partition is not copied, each with the next step.

use crate::client::Error;
use crate::types::{LeaderEpoch, Offset};
use crate::wire::ErrorCode;
use std::time::Duration;

/// A cause that may end by itself. The mirror keeps trying.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Problem {
    #[error("{0}. Check the mirror's `brokers` and client settings")]
    Unreachable(Error),
    #[error("the source is this cluster itself. Give `brokers` an address of the real source")]
    OwnCluster,
    #[error(
        "{0}. Check the mirror's `brokers` and the DNS. If the source has a new id, set the mirror's `cluster_id` to it"
    )]
    OtherCluster(Error),
    #[error("{1}. Broker {0} of the source advertises this address; it must be running and reachable from here")]
    BrokerUnreachable(i32, Error),
    #[error("the source has not responded since the start of this broker")]
    NoContact,
    #[error("the source denies access. Allow the mirror's user Read, Describe and DescribeConfigs on the topic")]
    Forbidden,
    #[error("the source responds with {}; retrying", crate::wire::name_of(.0.code()))]
    Refused(ErrorCode),
    #[error(
        "a quota of the source withholds all records; the next attempt is in {} s. Raise the mirror's quota there: \
         `consumer_byte_rate` must exceed a tenth of the largest batch",
        .0.as_secs()
    )]
    Quota(Duration),
    #[error("the source is older than Apache Kafka 2.8. Upgrade it first")]
    OldBroker,
    #[error("the source sent a damaged batch at offset {0}. Check its log with kafka-dump-log")]
    Damaged(Offset),
    #[error("the source sent only a part of the batch at offset {0}. Check its log with kafka-dump-log, and any proxy")]
    Incomplete(Offset),
    #[error(
        "the source does not list this topic or partition. Check that it exists there, and that the user may describe it"
    )]
    Missing,
    #[error("the source has no leader for the partition; waiting for one")]
    NoLeader,
    #[error(
        "the source has the leader epoch {0}, which is lower than before. If it was restored from a backup, promote or reset the topic. \
         If this cluster's metadata was restored after a promotion, promote with --force: a reset would delete the newer records"
    )]
    OldEpoch(LeaderEpoch),
    #[error("the mirror's `topics` no longer include it. Promote or delete the topic")]
    Deselected,
    #[error("a topic with this name exists here. Add it to `exclude_topics`, or delete it if nobody needs its records")]
    LocalTopic,
    #[error(
        "its name collides with the topic {0} here, because '.' and '_' count as equal. Delete that topic, or add this one to \
         `exclude_topics`"
    )]
    Collision(String),
    #[error("the topic belongs to the mirror {0}. Give the section that name, or add the topic to `exclude_topics`")]
    OtherMirror(String),
    #[error(
        "it is not copied, because the mirror has ended with its last promotion. Add it to `exclude_topics`, and if you need it, to a \
         mirror with a new name"
    )]
    Ended,
    #[error(
        "the source has deleted records that were not copied. Copying continues when the controller has stored that"
    )]
    UnstoredGap,
    #[error("too few replicas are in sync here. Run `klamm cluster health`")]
    TooFewReplicas,
    #[error("it waits until the bucket shows that its log has lost no records. Run `klamm tier status`")]
    BucketUnread,
    #[error("could not store the records: {0}")]
    Storage(String),
}

/// A cause for which a topic stops until an operator decides.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum StopCause {
    #[error("the topic was deleted at the source")]
    Deleted,
    #[error("the source has another topic with this name: it was created again, or this is another cluster")]
    Recreated,
    #[error("the source has lost or replaced records below offset {0}, for example in an unclean election")]
    Diverged(Offset),
    #[error(
        "the copy was behind for longer than delete.retention.ms, so it may lack tombstones or markers after offset {0}"
    )]
    MissedTombstones(Offset),
    #[error("the source may have deleted the end of a transaction after offset {0} before it was copied")]
    MissedMarker(Offset),
    #[error(
        "the log here has lost the records from offset {0} on. The bucket has them: replace this cluster with \
         `klamm restore --set-aside`, then run `klamm mirror resume`"
    )]
    BehindBucket(Offset),
    #[error("the leader epoch {0} of the source has reached those of this cluster")]
    EpochsExhausted(LeaderEpoch),
}

impl From<ErrorCode> for Problem {
    fn from(code: ErrorCode) -> Problem {
        match code {
            ErrorCode::TopicAuthorizationFailed => Problem::Forbidden,
            ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId | ErrorCode::InconsistentTopicId => {
                Problem::Missing
            }
            other => Problem::Refused(other),
        }
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Problem {
        if let Error::OtherCluster { .. } = error { Problem::OtherCluster(error) } else { Problem::Unreachable(error) }
    }
}
