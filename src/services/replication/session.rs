//! The follower's side of a fetch session (KIP-227): the leader stores the list of partitions, and each request contains only the changes.

use crate::client::topic_name;
use crate::types::{LeaderEpoch, PartitionIndex, TopicId};
use indexmap::{IndexMap, IndexSet};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use std::collections::BTreeMap;

/// The identity of a partition in a session.
pub type Key = (TopicId, PartitionIndex);

/// A fetch session with one leader.
#[derive(Debug, Default)]
pub struct FetchSession {
    id: i32,
    epoch: i32,
    /// The partitions of the session, as the next request would name them.
    partitions: IndexMap<Key, FetchPartition>,
    /// The partitions that were added, changed or removed since the last request.
    changed: IndexSet<Key>,
    /// The number of responses without a session.
    sessionless: usize,
}

impl FetchSession {
    /// Adds or changes a partition; `None` removes it.
    pub fn set(&mut self, key: Key, partition: Option<FetchPartition>) {
        let is_news = match partition {
            Some(partition) if self.partitions.get(&key) == Some(&partition) => false,
            Some(partition) => {
                self.partitions.insert(key, partition);
                true
            }
            None => self.partitions.swap_remove(&key).is_some(),
        };
        if is_news {
            self.changed.insert(key);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Adds the session and its changed partitions to a request; a new session names all partitions.
    pub fn build_request(&mut self, request: FetchRequest) -> FetchRequest {
        let changed = std::mem::take(&mut self.changed);
        let named: Vec<Key> = match self.epoch {
            0 => self.partitions.keys().copied().collect(),
            _ => changed.into_iter().collect(),
        };
        let mut topics: BTreeMap<TopicId, Vec<FetchPartition>> = BTreeMap::new();
        let mut forgotten: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
        for key in named {
            match self.partitions.get(&key) {
                Some(partition) => topics.entry(key.0).or_default().push(partition.clone()),
                None => forgotten.entry(key.0).or_default().push(key.1.0),
            }
        }
        let topics = topics.into_iter().map(|(id, partitions)| {
            FetchTopic::default().with_topic(topic_name("")).with_topic_id(id.0).with_partitions(partitions)
        });
        // The first partitions may fill each response. Only within a session does the leader take turns.
        let mut topics: Vec<FetchTopic> = topics.collect();
        let round = rotate(&mut topics, self.sessionless);
        for topic in &mut topics {
            rotate(&mut topic.partitions, round);
        }
        let forgotten = forgotten.into_iter().map(|(id, partitions)| {
            ForgottenTopic::default().with_topic(topic_name("")).with_topic_id(id.0).with_partitions(partitions)
        });
        request
            .with_session_id(self.id)
            .with_session_epoch(self.epoch)
            .with_topics(topics)
            .with_forgotten_topics_data(forgotten.collect())
    }

    /// The leader epoch with which a partition was fetched last.
    pub fn requested_epoch(&self, key: &Key) -> Option<LeaderEpoch> {
        self.partitions.get(key).map(|requested| LeaderEpoch(requested.current_leader_epoch))
    }

    /// Notes a successful response with the id of the session.
    pub fn complete(&mut self, id: i32) {
        self.epoch = match id {
            // The leader has no session for this follower, so that each request names all partitions.
            0 => 0,
            _ if self.epoch == i32::MAX => 1,
            _ => self.epoch + 1,
        };
        self.id = id;
        self.sessionless += usize::from(id == 0);
    }

    /// Lets the next request close this session at the leader, and start a new one.
    pub fn replace(&mut self) {
        self.epoch = 0;
    }

    /// Starts a new session after an error.
    pub fn reset(&mut self) {
        self.id = 0;
        self.epoch = 0;
    }
}

/// Moves the first item to the end this many times. Returns the number of full rounds.
fn rotate<T>(items: &mut [T], turns: usize) -> usize {
    let count = items.len().max(1);
    items.rotate_left(turns % count);
    turns / count
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    fn key(index: i32) -> Key {
        (TopicId(Uuid::from_u128(7)), PartitionIndex(index))
    }

    fn from(index: i32, offset: i64) -> Option<FetchPartition> {
        Some(FetchPartition::default().with_partition(index).with_fetch_offset(offset))
    }

    #[test]
    fn without_a_session_each_partition_comes_first_in_turn() {
        let mut session = FetchSession::default();
        (0..4).for_each(|index| {
            session.set((TopicId(Uuid::from_u128(index as u128 / 2)), PartitionIndex(index)), from(index, 0))
        });
        let firsts = (0..4).map(|_| {
            session.complete(0);
            session.build_request(FetchRequest::default()).topics[0].partitions[0].partition
        });
        assert_eq!(firsts.collect::<IndexSet<_>>().len(), 4);
    }

    #[test]
    fn a_request_names_only_changed_partitions_kip_227() {
        let mut session = FetchSession::default();
        let requested =
            |request: &FetchRequest| request.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>();
        session.set(key(0), from(0, 5));
        session.set(key(1), from(1, 9));
        let first = session.build_request(FetchRequest::default());
        assert_eq!((first.session_id, first.session_epoch, requested(&first)), (0, 0, 2));
        session.complete(44);
        session.set(key(0), from(0, 6));
        session.set(key(1), from(1, 9));
        let second = session.build_request(FetchRequest::default());
        assert_eq!((second.session_id, second.session_epoch, requested(&second)), (44, 1, 1));
        session.complete(44);
        session.set(key(0), None);
        let third = session.build_request(FetchRequest::default());
        assert_eq!((third.session_epoch, requested(&third), third.forgotten_topics_data[0].partitions[0]), (2, 0, 0));
        session.reset();
        assert_eq!(requested(&session.build_request(FetchRequest::default())), 1);
    }
}
