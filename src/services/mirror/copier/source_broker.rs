//! The connection and the fetch session with one broker of the source.

use crate::client::{Connection, topic_name};
use crate::mirror::problem::Problem;
use crate::replication::{FetchSession, Key};
use crate::types::{TimestampMs, TopicId};
use kafka_protocol::messages::fetch_response::FetchableTopicResponse;
use kafka_protocol::messages::{FetchRequest, TopicName};
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// About three of Kafka's default quota windows. A batch that fits the quota passes within one.
const WITHHELD_TIME_MAX: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct SourceBroker {
    /// `None` also while a request uses it.
    pub(super) connection: Option<Connection>,
    pub(super) is_busy: bool,
    /// Whether the last request was no fetch.
    pub(super) has_located: bool,
    /// Its partitions have the ids of the local topics.
    pub(super) session: FetchSession,
    /// The partitions whose state may differ from the last request.
    pub(super) due: BTreeSet<Key>,
    /// When the last successful fetch was sent.
    pub(super) confirmed_at: Option<TimestampMs>,
    /// The end of a pause for a quota of the source, or after a small response.
    pub(super) muted_until: Option<Instant>,
    /// Since when that quota has emptied every response.
    pub(super) withheld_since: Option<Instant>,
    /// The name and the source's id of each local topic that the session has had.
    topics: HashMap<TopicId, (TopicName, Uuid)>,
    by_name: HashMap<TopicName, TopicId>,
    by_source_id: HashMap<Uuid, TopicId>,
}

impl SourceBroker {
    /// Must be called before a partition of this topic enters the session.
    pub(super) fn add_topic(&mut self, local: TopicId, name: &str, source_id: Uuid) {
        if self.topics.get(&local).is_some_and(|(_, known)| *known == source_id) {
            return;
        }
        let name = topic_name(name);
        if let Some(replaced) = self.by_name.insert(name.clone(), local) {
            // After a reset, one request would both add and forget the partitions.
            self.session.replace();
            self.topics.remove(&replaced).and_then(|(_, id)| self.by_source_id.remove(&id));
        }
        if source_id.is_nil() && self.has_topic_ids() {
            self.connection = None;
            self.session.reset();
        }
        self.by_source_id.insert(source_id, local);
        self.topics.insert(local, (name, source_id));
    }

    /// The problem if a quota stalls the copy instead of slowing it.
    pub(super) fn quota_problem(&self) -> Option<Problem> {
        let next_fetch = self.muted_until?;
        let is_stalled = next_fetch.duration_since(self.withheld_since?) >= WITHHELD_TIME_MAX;
        is_stalled.then(|| Problem::Quota(next_fetch.duration_since(Instant::now())))
    }

    /// Whether fetches can name topics by their ids.
    pub(super) fn has_topic_ids(&self) -> bool {
        !self.by_source_id.contains_key(&Uuid::nil())
    }

    /// Adds the changed partitions of the session, as the source names them.
    pub(super) fn build_fetch(&mut self, request: FetchRequest) -> FetchRequest {
        let mut request = self.session.build_request(request);
        let at_source = |id| self.topics.get(&TopicId(id)).cloned().unwrap_or_default();
        request.topics.iter_mut().for_each(|one| (one.topic, one.topic_id) = at_source(one.topic_id));
        request.forgotten_topics_data.iter_mut().for_each(|one| (one.topic, one.topic_id) = at_source(one.topic_id));
        request
    }

    /// The local topic for one in a response.
    pub(super) fn local_topic(&self, found: &FetchableTopicResponse) -> Option<TopicId> {
        if found.topic_id.is_nil() { self.by_name.get(&found.topic) } else { self.by_source_id.get(&found.topic_id) }
            .copied()
    }
}
