//! Klamm's own requests. Each is a [tagged field](crate::wire::extensions) of DescribeLogDirs, with JSON in both directions.
//!
//! [`Router::query`](crate::Router::query) sends a query. `server/api/cluster/queries.rs` checks its [`Permission`] and answers it.

use crate::security::{Operation, Resource};
use crate::wire::extensions::schemas::{Appended, ConditionalAppend, RestRequest};
use crate::wire::extensions::{REGISTRY_TAG, SCHEMA_APPEND_TAG, json};
use crate::{Error, check};
use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A kind of request that only Klamm's brokers answer.
pub trait Query: Serialize + DeserializeOwned + Sync {
    /// The tag of the field in the request and in the response.
    const TAG: i32;
    /// What each query of this kind needs on the cluster. The broker checks it before it parses the query.
    const PREREQUISITE: Option<Operation> = None;
    /// The field of the response. It has a [`Value`] if the type depends on the variant; see [`typed_reply`].
    type Reply: DeserializeOwned;

    /// What this query needs besides the prerequisite.
    fn permission(&self) -> Permission<'_>;

    /// The request that carries the query.
    fn to_request(&self) -> DescribeLogDirsRequest {
        let request = DescribeLogDirsRequest::default().with_topics(Some(Vec::new()));
        request.with_unknown_tagged_field(Self::TAG, json::encode(self))
    }

    /// The reply in a response of `peer`. `None` if there is none, because the broker is Apache Kafka or lacks the service.
    ///
    /// # Errors
    /// The broker has refused the query, and the message then begins with `failure`; or the reply is malformed.
    fn read_reply(response: &DescribeLogDirsResponse, peer: &str, failure: &str) -> Result<Option<Self::Reply>, Error> {
        check(response.error_code, None, failure)?;
        let reply = response.unknown_tagged_fields.get(&Self::TAG).map(|field| serde_json::from_slice(field));
        reply.transpose().map_err(|error| unreadable(peer, &error))
    }
}

/// What the sender of a [`Query`] must be allowed to do.
#[derive(Clone, Copy, Debug)]
pub enum Permission<'a> {
    /// Nothing. The reply leaves out what the sender may not see, or the service has its own rules.
    None,
    /// An operation on a resource.
    On(Operation, Resource<'a>),
    /// Describe on the cluster, as operators have it, or ClusterAction, as brokers do.
    DescribeOrClusterAction,
    /// Alter on the cluster, and an operation on this topic.
    AlterWithTopic(Operation, &'a str),
    /// Alter on the cluster, and an operation on the topic of the set-aside records with this name.
    AlterWithSetAside(Operation, &'a str),
}

/// Converts a reply of `peer` to the type that its query names.
///
/// # Errors
/// The reply has another type.
pub fn typed_reply<T: DeserializeOwned>(reply: Value, peer: &str) -> Result<T, Error> {
    serde_json::from_value(reply).map_err(|error| unreadable(peer, &error))
}

fn unreadable(peer: &str, error: &serde_json::Error) -> Error {
    let reason = format!("{error}. Use the same version of Klamm on both sides");
    Error::Unreadable { address: peer.to_owned(), reason }
}

impl Query for RestRequest {
    const TAG: i32 = REGISTRY_TAG;
    /// The status and the body.
    type Reply = (u16, String);

    fn permission(&self) -> Permission<'_> {
        Permission::None
    }
}

impl Query for ConditionalAppend {
    const TAG: i32 = SCHEMA_APPEND_TAG;
    const PREREQUISITE: Option<Operation> = Some(Operation::ClusterAction);
    type Reply = Appended;

    fn permission(&self) -> Permission<'_> {
        Permission::None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_reply_is_an_error_and_a_missing_one_is_not() {
        let read = |tag, field: &'static str| {
            let response = DescribeLogDirsResponse::default().with_unknown_tagged_field(tag, field.into());
            RestRequest::read_reply(&response, "broker 2", "could not ask")
        };
        assert_eq!(read(REGISTRY_TAG, r#"[200, "{}"]"#), Ok(Some((200, "{}".to_owned()))));
        assert_eq!(read(SCHEMA_APPEND_TAG, "1"), Ok(None));
        let errors = [read(REGISTRY_TAG, "[200]").unwrap_err(), typed_reply::<u8>("x".into(), "broker 2").unwrap_err()];
        for error in errors {
            assert!(error.to_string().starts_with("could not read the response of broker 2: "), "{error}");
        }
    }
}
