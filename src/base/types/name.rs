//! Names and IDs of topics, partitions and clusters.
//!
//! Invariants: a [`TopicName`] is valid by Kafka's rules (`org.apache.kafka.common.internals.Topic`). IDs are formatted like Kafka's, as 22
//! characters of URL-safe base64 (`org.apache.kafka.common.Uuid`).

use super::PartitionIndex;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;
use uuid::Uuid;

/// The folder of the cluster's metadata log, which is not a partition of a topic.
pub const METADATA_FOLDER: &str = "__cluster_metadata-0";

/// The internal topic that stores groups and committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The internal topic that stores transactions.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// The internal topic that stores the state of share partitions.
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";

/// The name of a topic: 1 to 249 characters of `[a-zA-Z0-9._-]`, neither `.` nor `..`. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TopicName(Arc<str>);

/// Why a topic name is invalid. The messages are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTopicName {
    /// The empty string.
    #[error("Topic name is invalid: the empty string is not allowed")]
    Empty,
    /// `.` or `..`.
    #[error("Topic name is invalid: '{0}' is not allowed")]
    Dots(String),
    /// Longer than 249 characters.
    #[error("Topic name is invalid: the length of '{0}' is longer than the max allowed length 249")]
    TooLong(String),
    /// A character outside `[a-zA-Z0-9._-]`.
    #[error(
        "Topic name is invalid: '{0}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
    )]
    Character(String),
}

impl TopicName {
    /// The maximum length in bytes. It leaves room for the directory name `NAME-PARTITION.UNIQUE-delete`, which is limited to 255.
    pub const LENGTH_MAX: usize = 249;

    /// Validates and copies a name.
    ///
    /// # Errors
    /// The rule that the name violates.
    pub fn new(name: &str) -> Result<TopicName, InvalidTopicName> {
        let legal = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
        match name {
            "" => Err(InvalidTopicName::Empty),
            "." | ".." => Err(InvalidTopicName::Dots(name.into())),
            _ if name.len() > Self::LENGTH_MAX => Err(InvalidTopicName::TooLong(name.into())),
            _ if !name.bytes().all(legal) => Err(InvalidTopicName::Character(name.into())),
            _ => Ok(TopicName(name.into())),
        }
    }

    /// The name as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether only the broker may write to the topic.
    pub fn is_internal(&self) -> bool {
        is_internal(self.as_str())
    }

    /// The name as it appears in metrics. Two topics must not share it (`Topic.unifyCollisionChars`).
    pub fn collision_key(&self) -> String {
        self.0.replace('.', "_")
    }
}

/// Whether this is the name of a topic that coordinators create and write (`Topic.INTERNAL_TOPICS`), even if it does not exist.
pub fn is_internal(topic: &str) -> bool {
    matches!(topic, OFFSETS_TOPIC | TRANSACTIONS_TOPIC | SHARE_STATE_TOPIC)
}

impl TryFrom<String> for TopicName {
    type Error = InvalidTopicName;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        TopicName::new(&name)
    }
}

impl From<TopicName> for String {
    fn from(name: TopicName) -> Self {
        name.0.as_ref().into()
    }
}

impl Borrow<str> for TopicName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for TopicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The ID of a topic. A topic that is recreated under the same name gets a new ID (KIP-516).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TopicId(pub Uuid);

impl TopicId {
    /// The protocol's value for "no topic ID".
    pub const NONE: TopicId = TopicId(Uuid::nil());

    /// A new random ID. It never starts with `-`, because Kafka's tools would take it for an option.
    pub fn random() -> TopicId {
        #[cfg(debug_assertions)]
        if let Some(simulation) = crate::runtime::simulation::current() {
            return TopicId(simulation.new_id());
        }
        loop {
            let id = TopicId(Uuid::new_v4());
            if !id.to_string().starts_with('-') {
                return id;
            }
        }
    }
}

impl fmt::Display for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&URL_SAFE_NO_PAD.encode(self.0.as_bytes()))
    }
}

/// A text is not a valid topic ID.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not 22 characters of URL-safe base64")]
pub struct InvalidTopicId(String);

impl std::str::FromStr for TopicId {
    type Err = InvalidTopicId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok().and_then(|b| <[u8; 16]>::try_from(b).ok());
        bytes.map(|b| TopicId(Uuid::from_bytes(b))).ok_or_else(|| InvalidTopicId(text.into()))
    }
}

impl TryFrom<String> for TopicId {
    type Error = InvalidTopicId;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<TopicId> for String {
    fn from(id: TopicId) -> Self {
        id.to_string()
    }
}

/// A partition of a topic. Its text form is the name of its directory: `topic-0`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic.
    pub topic: TopicName,
    /// The partition's index in the topic.
    pub partition: PartitionIndex,
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// The ID of a cluster, 22 characters of URL-safe base64. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterId(pub Arc<str>);

impl ClusterId {
    /// Parses an id that `meta.properties` can store. Kafka's tools generate 22 characters of URL-safe base64.
    pub fn parse(text: &str) -> Option<ClusterId> {
        let fits_in_requests = (1..=i16::MAX as usize).contains(&text.len());
        let is_valid = fits_in_requests && text.chars().all(|c| c.is_ascii_graphic() && c != '\\');
        is_valid.then(|| ClusterId(text.into()))
    }

    /// A new random ID.
    pub fn random() -> ClusterId {
        ClusterId(TopicId::random().to_string().into())
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The maximum length of an unknown name in an error message that a response repeats for each partition.
pub const QUOTED_BYTES_MAX: usize = 256;

/// Truncates a text to at most `bytes_max` bytes, at a character boundary.
pub fn shortened(text: &str, bytes_max: usize) -> &str {
    let end = (0..=bytes_max.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_names_follow_kafkas_rules() {
        assert!(TopicName::new("a.b_c-D9").is_ok());
        assert!(TopicName::new(&"x".repeat(249)).is_ok());
        assert_eq!(TopicName::new(""), Err(InvalidTopicName::Empty));
        assert!(matches!(TopicName::new(".."), Err(InvalidTopicName::Dots(_))));
        assert!(matches!(TopicName::new(&"x".repeat(250)), Err(InvalidTopicName::TooLong(_))));
        assert!(matches!(TopicName::new("a/b"), Err(InvalidTopicName::Character(_))));
        assert!(matches!(TopicName::new("größe"), Err(InvalidTopicName::Character(_))));
    }

    #[test]
    fn a_topic_id_is_formatted_like_kafkas_and_can_be_parsed() {
        let id = TopicId(Uuid::from_bytes([0xff; 16]));
        assert_eq!(id.to_string(), "_____________________w");
        assert_eq!(id.to_string().parse(), Ok(id));
        assert!("short".parse::<TopicId>().is_err());
    }
}
