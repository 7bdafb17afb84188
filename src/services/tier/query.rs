//! A tagged field of DescribeLogDirs, with which a command or a broker asks a broker about its bucket. Both directions are JSON.

use super::cut::{Progress, Step};
use super::report::Report;
use crate::client::query::{self, Permission};
use crate::client::security::{Operation, Resource};
use crate::client::{Error, Router};
use crate::types::{BrokerId, Offset, PartitionIndex, TopicId};
use crate::wire::extensions::TIER_TAG;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Query {
    Report,
    /// Begins the work of the next interval now.
    Flush,
    /// Whether this process of a broker belongs to a cluster that may write.
    Vouch {
        broker: BrokerId,
        incarnation: TopicId,
    },
    PreviewClaim,
    Claim,
    Cut(Step),
    /// The part or the index with this offset was discarded. Its leader writes it again now, and not only in the next sweep.
    Replace {
        topic_id: TopicId,
        partition: PartitionIndex,
        offset: Offset,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Reply {
    Report(Report),
    Done,
    /// The bucket's id and generation if the answer is yes, and whether the responding broker has ever used a bucket.
    Vouch {
        access: Option<(TopicId, u32)>,
        has_lease: bool,
        is_restored: bool,
    },
    Warnings(Vec<String>),
    Cut(Progress),
    Failed(String),
}

impl query::Query for Query {
    const TAG: i32 = TIER_TAG;
    type Reply = Reply;

    fn permission(&self) -> Permission<'_> {
        match self {
            Query::Report => Permission::DescribeOrClusterAction,
            Query::Vouch { .. } | Query::Cut(_) => Permission::On(Operation::ClusterAction, Resource::Cluster),
            Query::Flush | Query::PreviewClaim | Query::Claim | Query::Replace { .. } => {
                Permission::On(Operation::Alter, Resource::Cluster)
            }
        }
    }
}

/// Sends a query to a broker.
///
/// # Errors
/// The broker does not respond, refuses the query, has no bucket, or has failed.
pub async fn ask(router: &Router, broker: i32, query: Query) -> Result<Reply, Error> {
    match router.query(broker, &query, "could not access the bucket").await? {
        Some(Reply::Failed(cause)) => Err(Error::Usage(cause)),
        Some(reply) => Ok(reply),
        None => {
            Err(Error::Usage(format!("broker {broker} has no url in [tier], or is Apache Kafka or an older Klamm")))
        }
    }
}

/// Sends a query to all brokers.
pub async fn ask_all(router: &Router, query: Query) -> Vec<(i32, Result<Reply, Error>)> {
    join_all(router.brokers().into_iter().map(|broker| async move { (broker, ask(router, broker, query).await) })).await
}

/// The sum of the reports of all brokers. One that fails is among its problems.
///
/// # Errors
/// No broker has a report.
pub async fn gather(router: &Router) -> Result<Report, Error> {
    let mut sum: Option<Report> = None;
    let mut errors = Vec::new();
    for (broker, reply) in ask_all(router, Query::Report).await {
        match (reply, &mut sum) {
            (Ok(Reply::Report(report)), Some(sum)) => sum.add(broker, report),
            (Ok(Reply::Report(report)), None) => sum = Some(report),
            (other, _) => errors.extend(other.err().map(|error| (broker, error))),
        }
    }
    let Some(mut sum) = sum else {
        return Err(errors.pop().map_or_else(|| Error::Usage("no broker is running".into()), |(_, error)| error));
    };
    sum.problems.extend(errors.into_iter().map(|(broker, error)| (broker, error.to_string())));
    Ok(sum)
}
