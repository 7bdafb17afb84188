//! The topics and partitions of a selection, and their lookup.
//!
//! Invariant: no pattern matches an internal topic.

use crate::client::{Destination, Error, Partition, Router, check, topic_name};
use crate::wire::ErrorCode;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use regex::Regex;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// The partitions that a scan reads.
#[derive(Clone, Debug)]
pub enum Source {
    Topics {
        names: Vec<String>,
        /// Topics that match may come and go during a live scan.
        patterns: Vec<Regex>,
        /// The partitions of each topic, or none for all.
        indexes: Vec<i32>,
    },
    /// Exactly these.
    Partitions(BTreeSet<Partition>),
}

/// The partitions of a source that exist.
#[derive(Debug, Default)]
pub(super) struct Found {
    /// Nil for brokers that have no topic IDs.
    pub(super) topic_ids: BTreeMap<String, Uuid>,
    pub(super) partitions: BTreeSet<Partition>,
}

impl Source {
    /// These partitions of one topic, or all if `indexes` is empty.
    pub fn topic(name: &str, indexes: &[i32]) -> Source {
        Source::Topics { names: vec![name.to_owned()], patterns: Vec::new(), indexes: indexes.to_vec() }
    }

    /// The partitions that it selects now.
    ///
    /// # Errors
    /// No broker responds, or a named topic or partition does not exist.
    pub async fn partitions(&self, router: &Router) -> Result<BTreeSet<Partition>, Error> {
        let found = self.look_up(router).await?;
        self.check_exists(&found)?;
        Ok(found.partitions)
    }

    pub fn has_patterns(&self) -> bool {
        !self.patterns().is_empty()
    }

    /// The topics that must exist.
    pub(super) fn names(&self) -> BTreeSet<&str> {
        match self {
            Source::Topics { names, .. } => names.iter().map(String::as_str).collect(),
            Source::Partitions(partitions) => partitions.iter().map(|(topic, _)| topic.as_str()).collect(),
        }
    }

    /// Omits topics that do not exist.
    pub(super) async fn look_up(&self, router: &Router) -> Result<Found, Error> {
        let names = self.names();
        let mut topics = describe(router, Some(&names)).await?;
        if self.has_patterns() {
            topics.extend(describe(router, None).await?);
        }
        let mut found = Found::default();
        for topic in topics {
            let name = topic.name.as_ref().map(|name| name.to_string()).unwrap_or_default();
            let matches = !topic.is_internal && self.patterns().iter().any(|pattern| pattern.is_match(&name));
            let is_missing = topic.error_code == ErrorCode::UnknownTopicOrPartition.code();
            if is_missing || !(matches || names.contains(name.as_str())) {
                continue;
            }
            check(topic.error_code, None, format!("topic {name}"))?;
            let partitions = topic.partitions.iter().map(|partition| (name.clone(), partition.partition_index));
            found.partitions.extend(partitions.filter(|partition| self.selects(partition)));
            found.topic_ids.insert(name, topic.topic_id);
        }
        Ok(found)
    }

    pub(super) fn check_exists(&self, found: &Found) -> Result<(), Error> {
        if let Some(name) = self.names().into_iter().find(|name| !found.topic_ids.contains_key(*name)) {
            return check(ErrorCode::UnknownTopicOrPartition.code(), None, format!("topic {name}"));
        }
        let named: BTreeSet<Partition> = match self {
            Source::Topics { names, indexes, .. } => {
                names.iter().flat_map(|name| indexes.iter().map(|index| (name.clone(), *index))).collect()
            }
            Source::Partitions(partitions) => partitions.clone(),
        };
        match named.difference(&found.partitions).next() {
            Some((topic, index)) => Err(Error::Usage(format!("topic {topic} has no partition {index}"))),
            None => Ok(()),
        }
    }

    fn patterns(&self) -> &[Regex] {
        match self {
            Source::Topics { patterns, .. } => patterns,
            Source::Partitions(_) => &[],
        }
    }

    fn selects(&self, partition: &Partition) -> bool {
        match self {
            Source::Topics { indexes, .. } => indexes.is_empty() || indexes.contains(&partition.1),
            Source::Partitions(partitions) => partitions.contains(partition),
        }
    }
}

/// The metadata of these topics, or of all.
async fn describe(router: &Router, names: Option<&BTreeSet<&str>>) -> Result<Vec<MetadataResponseTopic>, Error> {
    if names.is_some_and(BTreeSet::is_empty) {
        return Ok(Vec::new());
    }
    let topic = |name: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let request = |version| {
        let topics = names.map(|names| names.iter().map(topic).collect());
        // Older versions cannot forbid the creation.
        MetadataRequest::default().with_topics(topics).with_allow_auto_topic_creation(version < 4)
    };
    let response = match router.ask(Destination::AnyBroker, request).await {
        // The connection may have led to a broker that has stopped since. The second attempt opens a new one.
        Err(Error::Unreachable { .. }) => router.ask(Destination::AnyBroker, request).await,
        response => response,
    };
    Ok(response?.topics)
}
