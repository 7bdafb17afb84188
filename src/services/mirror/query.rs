//! A tagged field of DescribeLogDirs, with which a command or a broker asks a broker about its mirrors. Both directions are JSON.

use super::check::Check;
use super::report::MirrorReport;
use crate::client::query::{self, Permission};
use crate::client::security::{Operation, Resource};
use crate::client::{Error, Router};
use crate::types::TopicId;
use crate::wire::extensions::MIRROR_TAG;
use serde::{Deserialize, Serialize};

/// The field of the request.
#[derive(Debug, Serialize, Deserialize)]
pub enum Query {
    /// The broker's part of each mirror.
    Reports,
    /// The same after a new comparison of topics and groups.
    FreshReports,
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

impl query::Query for Query {
    const TAG: i32 = MIRROR_TAG;
    const PREREQUISITE: Option<Operation> = Some(Operation::Describe);
    type Reply = Reply;

    fn permission(&self) -> Permission<'_> {
        match self {
            Query::Reports | Query::FreshReports | Query::UsedIds(_) => Permission::None,
            // It uses the mirror's login at the source.
            Query::Check(_) => Permission::On(Operation::Alter, Resource::Cluster),
        }
    }
}

/// Sends a query to a broker.
///
/// # Errors
/// The broker does not respond, refuses the query, or has no mirrors.
pub async fn ask(router: &Router, broker: i32, query: &Query) -> Result<Reply, Error> {
    router.query(broker, query, "could not describe mirrors").await?.ok_or_else(|| {
        Error::Usage(format!(
            "broker {broker} is Apache Kafka or an older Klamm: connect to the cluster that has the mirror"
        ))
    })
}
