//! A tagged field of DescribeLogDirs, with which a command or a broker asks a broker about its mirrors. Both directions are JSON.

use super::check::Check;
use super::report::MirrorReport;
use crate::client::{Destination, Error, Router, check};
use crate::types::TopicId;
use kafka_protocol::messages::DescribeLogDirsRequest;
use serde::{Deserialize, Serialize};

/// The tag of the field in the request and in the response.
pub const MIRROR_TAG: i32 = 10_030;

/// The tag of an empty field in CreatePartitions, with which a mirror adds partitions to its own topic. It prevents mistakes, and replaces
/// no permission.
pub const FROM_MIRROR_TAG: i32 = 10_031;

/// The field of the request.
#[derive(Debug, Serialize, Deserialize)]
pub enum Query {
    /// The broker's part of each mirror.
    Reports,
    /// Checks the source of the mirror with this name.
    Check(String),
    /// Which of these topic ids the broker has or had.
    UsedIds(Vec<TopicId>),
}

/// The field of the response.
#[derive(Debug, Serialize, Deserialize)]
pub enum Reply {
    Reports(Vec<MirrorReport>),
    Check(Check),
    UsedIds(Vec<TopicId>),
    /// The broker has no section with that name.
    UnknownMirror,
}

/// Sends a query to a broker.
///
/// # Errors
/// The broker does not respond, refuses the query, or has no mirrors.
pub async fn ask(router: &Router, broker: i32, query: &Query) -> Result<Reply, Error> {
    let query = serde_json::to_vec(query).expect("a query is valid JSON");
    let request = DescribeLogDirsRequest::default()
        .with_topics(Some(Vec::new()))
        .with_unknown_tagged_field(MIRROR_TAG, query.into());
    let response = router.ask(Destination::Broker(broker), |_| request).await?;
    check(response.error_code, None, "could not describe mirrors")?;
    let reply = response.unknown_tagged_fields.get(&MIRROR_TAG).and_then(|reply| serde_json::from_slice(reply).ok());
    reply.ok_or_else(|| {
        Error::Usage(format!(
            "broker {broker} is Apache Kafka or an older Klamm: connect to the cluster that has the mirror"
        ))
    })
}
