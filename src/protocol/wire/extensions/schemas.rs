//! The queries of the schema registry, which travel in DescribeLogDirs as JSON.

use crate::types::{Offset, TopicId};
use serde::{Deserialize, Serialize};

/// The topic with all state of the registry.
pub const SCHEMAS_TOPIC: &str = "_schemas";

/// A request of the REST API. The reply is the status and the body of the response.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestRequest {
    pub method: String,
    /// The path and the query.
    pub target: String,
    pub body: String,
}

/// Asks the leader of [`SCHEMAS_TOPIC`] to append one batch.
#[derive(Debug, Serialize, Deserialize)]
pub struct ConditionalAppend {
    pub topic_id: TopicId,
    /// Where the log must end.
    pub end: Offset,
    /// Keys and values.
    pub records: Vec<(String, Option<String>)>,
}

/// The reply to a [`ConditionalAppend`].
#[derive(Debug, Serialize, Deserialize)]
pub enum Appended {
    /// As with `acks=all`.
    Committed,
    /// The log has another end or another leader.
    Outdated,
    /// The leader takes no records, for this reason.
    Refused(String),
    /// The batch was appended, and may yet be committed.
    Unknown,
}
