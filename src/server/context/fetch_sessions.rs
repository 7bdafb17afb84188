//! Incremental fetch sessions (KIP-227): the broker stores the partitions that a client fetches, and the client sends only changes.
//!
//! Invariants:
//! * only one request uses a session at a time;
//! * there are at most `max.incremental.fetch.session.cache.slots` sessions. If all slots are taken, a new session replaces one that
//!   was not used for two minutes, or a smaller one that is at least two minutes old; otherwise the client gets no session. A follower's
//!   session replaces any consumer's, and no consumer's replaces one that a follower uses;
//! * all sessions together store at most a million partitions, whatever clients request. At that limit, sessions that were not used for
//!   two minutes are removed. If that is not enough, no new session is created, and one that grows is removed: the client continues without
//!   a session, or with a new one;
//! * the epoch of a session determines which request is next. A request with another epoch is rejected.
//!
//! Source: `kafka.server.FetchSession`, `FetchManager`.

use super::due_partitions::{Conditions, Due};
use crate::types::TimestampMs;
use crate::wire::ErrorCode;
use crate::wire::fetch::{self, Request, TopicKey};
use indexmap::IndexMap;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};

const EPOCH_INITIAL: i32 = 0;
const EPOCH_FINAL: i32 = -1;
/// The age or idle time from which on a session may be replaced.
const REPLACEABLE_AFTER_MS: i64 = 120_000;
const VERSION_TOPIC_IDS: i16 = 13;
/// The partitions of all sessions, about 150 MiB. Kafka limits only the number of sessions.
const PARTITIONS_MAX: usize = 1_000_000;
/// A session of up to this many partitions keeps the memory of removed ones. Consumers remove and add some with each request.
const SMALL_SESSION: usize = 64;

/// A partition, by the name or id that the client uses for its topic.
pub(crate) type Key = (TopicKey, i32);

/// The kind of client that has a session, in ascending priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    Consumer,
    /// Without a session, each of its fetches would read all partitions, and delay `acks=all`.
    Follower,
}

/// A partition of a session.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionPartition {
    /// The client's position and limits.
    pub(crate) wanted: fetch::Partition,
    /// The high watermark of the last response; −1 includes the partition in the next one.
    pub(crate) high_watermark: i64,
    /// The log start offset of the last response.
    pub(crate) log_start: i64,
}

impl SessionPartition {
    fn new(wanted: fetch::Partition) -> SessionPartition {
        SessionPartition { wanted, high_watermark: -1, log_start: -1 }
    }
}

/// The partitions that one client fetches.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) id: i32,
    next_epoch: i32,
    uses_topic_ids: bool,
    pub(crate) partitions: IndexMap<Key, SessionPartition>,
    /// The partition with which the next response begins. It rotates, so that the first partitions do not starve the others.
    pub(crate) start: usize,
    /// The most partitions that it has had since it last released memory.
    size_max: usize,
    pub(crate) due: Due,
}

/// A cached session, with the data that can be read without its lock.
#[derive(Debug)]
struct Slot {
    session: Arc<tokio::sync::Mutex<Session>>,
    size: Arc<AtomicUsize>,
    owner: Owner,
    created: TimestampMs,
    last_used: TimestampMs,
}

/// The session of a request, and which partitions the response contains.
#[derive(Debug)]
pub(crate) enum Context {
    /// No session, and one partition. This saves hashing it, and the allocations of a map.
    Single(Key, SessionPartition),
    /// No session: all requested partitions.
    Sessionless(IndexMap<Key, SessionPartition>),
    /// A new session: all requested partitions, and the id of the session.
    Full(tokio::sync::OwnedMutexGuard<Session>),
    /// An existing session: only partitions that have changed.
    Incremental(tokio::sync::OwnedMutexGuard<Session>),
}

impl Context {
    pub(crate) fn session_id(&self) -> i32 {
        match self {
            Context::Single(..) | Context::Sessionless(_) => 0,
            Context::Full(session) | Context::Incremental(session) => session.id,
        }
    }

    pub(crate) fn partition_count(&self) -> usize {
        match self {
            Context::Single(..) => 1,
            Context::Sessionless(partitions) => partitions.len(),
            Context::Full(session) | Context::Incremental(session) => session.partitions.len(),
        }
    }

    /// The partition at a position below [`partition_count`](Context::partition_count).
    #[inline]
    pub(crate) fn partition(&self, at: usize) -> (&Key, &SessionPartition) {
        let partitions = match self {
            Context::Single(key, partition) => return (key, partition),
            Context::Sessionless(partitions) => partitions,
            Context::Full(session) | Context::Incremental(session) => &session.partitions,
        };
        partitions.get_index(at).expect("the index is in range")
    }

    /// The partitions to read, if that is not all of them.
    pub(crate) fn due(&self) -> Option<&Due> {
        match self {
            Context::Single(..) | Context::Sessionless(_) | Context::Full(_) => None,
            Context::Incremental(session) => Some(&session.due),
        }
    }

    /// Determines the partitions that are [due](Context::due) in the next round of a fetch that needs `bytes`.
    pub(crate) fn begin_round(&mut self, conditions: Conditions, bytes: u32) {
        let Context::Incremental(session) = self else { return };
        let Session { partitions, due, start, .. } = &mut **session;
        due.add_unmarked(conditions, partitions.len());
        due.begin_round(bytes, *start, partitions.len());
    }
}

/// The sessions of this broker.
#[derive(Debug)]
pub(crate) struct FetchSessions {
    slots_max: usize,
    slots: Mutex<HashMap<i32, Slot>>,
    /// The position of the applied metadata when a follower last waited in vain for more.
    pub(crate) metadata_stalled_at: AtomicI64,
}

impl FetchSessions {
    pub(crate) fn new(slots_max: usize) -> FetchSessions {
        FetchSessions { slots_max, slots: Mutex::default(), metadata_stalled_at: AtomicI64::new(-1) }
    }

    /// The topics of a session, each once for each partition.
    pub(crate) async fn topics(&self, id: i32) -> Vec<TopicKey> {
        let session = self.slots.lock().get(&id).map(|slot| slot.session.clone());
        let Some(session) = session else { return Vec::new() };
        session.lock().await.partitions.keys().map(|(topic, _)| topic.clone()).collect()
    }

    /// Opens, creates or ends the session that a request names.
    ///
    /// # Errors
    /// FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH, FETCH_SESSION_TOPIC_ID_ERROR.
    pub(crate) async fn open(&self, request: Request, owner: Owner, now: TimestampMs) -> Result<Context, ErrorCode> {
        if request.session_epoch == EPOCH_INITIAL || request.session_epoch == EPOCH_FINAL {
            if request.session_id != 0 {
                self.slots.lock().remove(&request.session_id);
            }
            if request.session_epoch == EPOCH_FINAL
                && let [topic] = request.topics.as_slice()
                && let [partition] = topic.partitions.as_slice()
            {
                return Ok(Context::Single((topic.topic.clone(), partition.index), SessionPartition::new(*partition)));
            }
            let (epoch, uses_topic_ids) = (request.session_epoch, request.version >= VERSION_TOPIC_IDS);
            let partitions: IndexMap<_, _> = wanted(request).map(|(key, p)| (key, SessionPartition::new(p))).collect();
            if epoch == EPOCH_FINAL {
                return Ok(Context::Sessionless(partitions));
            }
            return Ok(self.create(partitions, uses_topic_ids, owner, now));
        }
        let (session, size) = {
            let mut slots = self.slots.lock();
            let slot = slots.get_mut(&request.session_id).ok_or(ErrorCode::FetchSessionIdNotFound)?;
            slot.last_used = now;
            (slot.session.clone(), slot.size.clone())
        };
        let mut session = session.lock_owned().await;
        session.advance(&request)?;
        session.update(request);
        let size_before = size.swap(session.partitions.len(), Ordering::Relaxed);
        if session.partitions.len() > size_before && !make_room_for_partitions(&mut self.slots.lock(), 0, now) {
            self.slots.lock().remove(&session.id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        if session.partitions.is_empty() {
            self.slots.lock().remove(&session.id);
            return Ok(Context::Sessionless(IndexMap::new()));
        }
        Ok(Context::Incremental(session))
    }

    /// The session id for a response without partitions. A session that this request created is removed, because the client does not
    /// learn its id.
    pub(crate) fn withdraw(&self, context: Context) -> i32 {
        match context {
            Context::Single(..) | Context::Sessionless(_) => 0,
            Context::Full(session) => {
                self.slots.lock().remove(&session.id);
                0
            }
            Context::Incremental(session) => session.id,
        }
    }

    fn create(
        &self,
        partitions: IndexMap<Key, SessionPartition>,
        uses_topic_ids: bool,
        owner: Owner,
        now: TimestampMs,
    ) -> Context {
        let mut slots = self.slots.lock();
        let has_slot = slots.len() < self.slots_max || make_room(&mut slots, owner, partitions.len(), now);
        if !has_slot || !make_room_for_partitions(&mut slots, partitions.len(), now) {
            return Context::Sessionless(partitions);
        }
        let id = loop {
            // A random positive number, so that clients cannot guess the ids of others.
            let id = (uuid::Uuid::new_v4().as_u128() as i32) & i32::MAX;
            if id != 0 && !slots.contains_key(&id) {
                break id;
            }
        };
        let size = Arc::new(AtomicUsize::new(partitions.len()));
        let session = Session {
            id,
            next_epoch: EPOCH_INITIAL + 1,
            uses_topic_ids,
            size_max: partitions.len(),
            partitions,
            start: 0,
            due: Due::default(),
        };
        let session = Arc::new(tokio::sync::Mutex::new(session));
        let opened = session.clone().try_lock_owned().expect("the new session has no other user");
        slots.insert(id, Slot { session, size, owner, created: now, last_used: now });
        Context::Full(opened)
    }
}

/// Returns whether `more` partitions fit into the limit of all sessions. Removes the abandoned sessions if they do not.
fn make_room_for_partitions(slots: &mut HashMap<i32, Slot>, more: usize, now: TimestampMs) -> bool {
    if partition_count(slots) + more <= PARTITIONS_MAX {
        return true;
    }
    slots.retain(|_, slot| now.0 - slot.last_used.0 <= REPLACEABLE_AFTER_MS);
    partition_count(slots) + more <= PARTITIONS_MAX
}

fn partition_count(slots: &HashMap<i32, Slot>) -> usize {
    slots.values().map(|slot| slot.size.load(Ordering::Relaxed)).sum()
}

/// Removes a session to make room for one with `size` partitions. Returns whether one could be removed.
fn make_room(slots: &mut HashMap<i32, Slot>, owner: Owner, size: usize, now: TimestampMs) -> bool {
    let oldest = slots.iter().min_by_key(|(id, slot)| (slot.last_used, **id)).map(|(id, slot)| (*id, slot.last_used));
    if let Some((id, last_used)) = oldest
        && now.0 - last_used.0 > REPLACEABLE_AFTER_MS
    {
        slots.remove(&id);
        return true;
    }
    let replaceable =
        slots.iter().filter(|(_, slot)| slot.owner < owner || now.0 - slot.created.0 > REPLACEABLE_AFTER_MS);
    let ranked = replaceable.map(|(id, slot)| ((slot.owner, slot.size.load(Ordering::Relaxed)), *id));
    match ranked.min() {
        Some((lowest, id)) if lowest < (owner, size) => slots.remove(&id).is_some(),
        _ => false,
    }
}

impl Session {
    fn advance(&mut self, request: &Request) -> Result<(), ErrorCode> {
        if request.session_epoch != self.next_epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if self.uses_topic_ids != (request.version >= VERSION_TOPIC_IDS) {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        self.next_epoch = if self.next_epoch == i32::MAX { EPOCH_INITIAL + 1 } else { self.next_epoch + 1 };
        Ok(())
    }

    fn update(&mut self, mut request: Request) {
        let forgotten = std::mem::take(&mut request.forgotten_topics);
        for (key, wanted) in wanted(request) {
            let entry = self.partitions.entry(key);
            self.due.positions.push(entry.index());
            entry.and_modify(|known| known.wanted = wanted).or_insert_with(|| SessionPartition::new(wanted));
        }
        self.size_max = self.size_max.max(self.partitions.len());
        forgotten.into_iter().for_each(|topic| self.remove(topic));
        if self.size_max > SMALL_SESSION.max(2 * self.partitions.len()) {
            self.release_memory();
        }
        self.due.remove_repetitions(self.partitions.len());
        self.start = if self.partitions.is_empty() { 0 } else { self.start % self.partitions.len() };
    }

    /// Removes partitions, each in constant time: the last one of the session takes its position.
    fn remove(&mut self, topic: fetch::ForgottenTopic) {
        let mut key = (topic.topic, 0);
        for index in topic.partitions {
            key.1 = index;
            if let Some((at, ..)) = self.partitions.swap_remove_full(&key) {
                // The moved partition marks its former position until it is read again.
                self.due.positions.push(at);
            }
        }
    }

    /// Frees the space of removed partitions, which [`PARTITIONS_MAX`] does not count. The next round reads all others.
    fn release_memory(&mut self) {
        self.partitions.shrink_to_fit();
        self.size_max = self.partitions.len();
        self.due = Due::default();
    }
}

fn wanted(request: Request) -> impl Iterator<Item = (Key, fetch::Partition)> {
    request.topics.into_iter().flat_map(|fetch::Topic { topic, partitions }| {
        partitions.into_iter().map(move |partition| ((topic.clone(), partition.index), partition))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::thread_time;
    use crate::types::TopicId;

    fn request(session_id: i32, session_epoch: i32, first: i32, count: i32) -> Request {
        let mut body = vec![0; 4 + 4 + 4 + 1];
        body.extend(session_id.to_be_bytes());
        body.extend(session_epoch.to_be_bytes());
        body.extend([1, 1, 1, 0]);
        let mut request = Request::parse(15, &body).unwrap();
        let partition = |index| fetch::Partition {
            index,
            current_leader_epoch: -1,
            fetch_offset: 0,
            last_fetched_epoch: -1,
            log_start_offset: -1,
            max_bytes: 1,
            replica_directory_id: uuid::Uuid::nil(),
            high_watermark: i64::MAX,
        };
        let topic = TopicKey::Id(TopicId(uuid::Uuid::from_u128(7)));
        request.topics = vec![fetch::Topic { topic, partitions: (first..first + count).map(partition).collect() }];
        request
    }

    #[tokio::test]
    async fn forgetting_partitions_costs_about_as_much_as_adding_them_and_frees_their_memory() {
        const COUNT: i32 = 30_000;
        let (sessions, now) = (FetchSessions::new(1), TimestampMs(0));
        let start = thread_time();
        let id = sessions.open(request(0, EPOCH_INITIAL, 0, COUNT), Owner::Consumer, now).await.unwrap().session_id();
        let added = thread_time();
        let mut forgetting = request(id, 1, 0, 0);
        let partitions = (0..=COUNT).filter(|index| index % 10_000 != 7).collect();
        let topic = forgetting.topics[0].topic.clone();
        forgetting.forgotten_topics = vec![fetch::ForgottenTopic { topic, partitions }];
        let context = sessions.open(forgetting, Owner::Consumer, now).await.unwrap();
        assert!(thread_time() - added < 10 * (added - start));
        let Context::Incremental(session) = &context else { panic!("the session continues") };
        let mut left: Vec<_> = session.partitions.keys().map(|key| key.1).collect();
        left.sort_unstable();
        assert_eq!(left, [7, 10_007, 20_007]);
        assert!(session.partitions.capacity() <= SMALL_SESSION);
    }

    #[tokio::test]
    async fn forgetting_a_partition_costs_no_more_in_a_large_session() {
        const REQUESTS: i32 = 500;
        let mut costs = Vec::new();
        for size in [REQUESTS + 1, 100 * REQUESTS] {
            let (sessions, now) = (FetchSessions::new(1), TimestampMs(0));
            let id =
                sessions.open(request(0, EPOCH_INITIAL, 0, size), Owner::Consumer, now).await.unwrap().session_id();
            let start = thread_time();
            for index in 0..REQUESTS {
                let mut forgetting = request(id, 1 + index, 0, 0);
                let topic = forgetting.topics[0].topic.clone();
                forgetting.forgotten_topics = vec![fetch::ForgottenTopic { topic, partitions: vec![index] }];
                let context = sessions.open(forgetting, Owner::Consumer, now).await.unwrap();
                assert_eq!(context.partition_count(), (size - 1 - index) as usize);
            }
            costs.push(thread_time() - start);
        }
        assert!(costs[1] < 20 * costs[0], "{costs:?}");
    }

    #[tokio::test]
    async fn in_a_full_cache_a_follower_replaces_a_consumer_and_keeps_its_session() {
        let sessions = FetchSessions::new(1);
        let open = async |request, owner, now| {
            sessions.open(request, owner, TimestampMs(now)).await.map(|context| context.session_id())
        };
        let consumer = open(request(0, EPOCH_INITIAL, 0, 9), Owner::Consumer, 0).await.unwrap();
        let follower = open(request(0, EPOCH_INITIAL, 0, 1), Owner::Follower, 0).await.unwrap();
        assert_ne!(follower, 0);
        assert_eq!(open(request(consumer, 1, 0, 0), Owner::Consumer, 0).await, Err(ErrorCode::FetchSessionIdNotFound));
        let later = REPLACEABLE_AFTER_MS + 1;
        assert_eq!(open(request(follower, 1, 0, 0), Owner::Follower, later).await, Ok(follower));
        assert_eq!(open(request(0, EPOCH_INITIAL, 0, 9), Owner::Consumer, later).await, Ok(0));
        assert_ne!(open(request(0, EPOCH_INITIAL, 0, 9), Owner::Consumer, 2 * later).await, Ok(0), "it is unused");
    }

    #[tokio::test]
    async fn a_session_keeps_no_memory_for_a_partition_that_a_request_repeats() {
        let (sessions, now) = (FetchSessions::new(1), TimestampMs(0));
        let id = sessions.open(request(0, EPOCH_INITIAL, 0, 2), Owner::Consumer, now).await.unwrap().session_id();
        let mut repeating = request(id, 1, 1, 1);
        repeating.topics[0].partitions = vec![repeating.topics[0].partitions[0]; 1000];
        let context = sessions.open(repeating, Owner::Consumer, now).await.unwrap();
        let positions = &context.due().unwrap().positions;
        assert!(*positions == [1] && positions.capacity() < 100);
    }

    #[tokio::test]
    async fn abandoned_sessions_do_not_keep_others_from_starting_or_growing() {
        let sessions = FetchSessions::new(1000);
        let start = async |at: i64| {
            sessions.open(request(0, EPOCH_INITIAL, 0, 1), Owner::Consumer, TimestampMs(at)).await.unwrap().session_id()
        };
        let fill = |id: i32| sessions.slots.lock()[&id].size.store(PARTITIONS_MAX - 1, Ordering::Relaxed);
        let later = REPLACEABLE_AFTER_MS + 1;
        let abandoned = start(0).await;
        let used = start(1).await;
        fill(abandoned);
        assert_eq!(start(later - 1).await, 0);
        let next = start(later).await;
        assert!(next != 0 && sessions.slots.lock().contains_key(&used));
        fill(next);
        assert!(sessions.open(request(used, 1, 1, 1), Owner::Consumer, TimestampMs(2 * later)).await.is_ok());
    }

    #[tokio::test]
    async fn sessions_store_at_most_a_million_partitions() {
        let (sessions, now, share) = (FetchSessions::new(1000), TimestampMs(0), 100_000);
        let mut ids = Vec::new();
        for _ in 0..PARTITIONS_MAX / share {
            ids.push(
                sessions
                    .open(request(0, EPOCH_INITIAL, 0, share as i32), Owner::Consumer, now)
                    .await
                    .unwrap()
                    .session_id(),
            );
        }
        assert!(ids.iter().all(|id| *id != 0));
        let without = sessions.open(request(0, EPOCH_INITIAL, 0, 1), Owner::Consumer, now).await.unwrap();
        assert_eq!((without.session_id(), without.partition_count()), (0, 1));
        // A session may change its partitions. One more partition removes the session, which makes room for others.
        assert!(sessions.open(request(ids[0], 1, 5, 1), Owner::Consumer, now).await.is_ok());
        let grown = sessions.open(request(ids[0], 2, share as i32, 1), Owner::Consumer, now).await;
        assert!(matches!(grown, Err(ErrorCode::FetchSessionIdNotFound)));
        assert_ne!(sessions.open(request(0, EPOCH_INITIAL, 0, 1), Owner::Consumer, now).await.unwrap().session_id(), 0);
    }
}
