//! The last producers of each topic, for a day.
//!
//! Invariants:
//! * the table has at most 8 MiB. Topics share its rows by their ids, and in a full row the topic with the most entries loses its oldest;
//! * a write costs one atomic load. Only the first of a connection and topic in ten seconds takes a lock, and only the first in a row
//!   allocates.

use crate::api::Client;
use crate::types::{TimestampMs, TopicId, shortened};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const ROWS: usize = 1024;
const ENTRIES_IN_ROW: usize = 16;
const MARKS: usize = 4096;
/// The precision of the time of the last write.
const PERIOD_MS: i64 = 10_000;
const KEPT_MS: i64 = 24 * 3_600_000;

/// A client that has written to a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecentProducer {
    pub client_id: String,
    pub user: Option<String>,
    pub host: IpAddr,
    pub software: Option<String>,
    pub written_at: TimestampMs,
}

/// The producers of all topics.
pub struct RecentProducers {
    /// Hashes of a topic, a connection and a period that are in the table. One may displace another.
    marks: Box<[AtomicU64]>,
    rows: Box<[Mutex<Vec<Entry>>]>,
}

struct Entry {
    topic: TopicId,
    client_id: Name<127>,
    user: Name<127>,
    host: IpAddr,
    software: (Name<47>, Name<31>),
    written_at: TimestampMs,
}

/// The beginning of a string, without an allocation.
#[derive(PartialEq, Eq)]
struct Name<const BYTES: usize>(u8, [u8; BYTES]);

impl Default for RecentProducers {
    fn default() -> RecentProducers {
        let marks = (0..MARKS).map(|_| AtomicU64::new(0)).collect();
        RecentProducers { marks, rows: (0..ROWS).map(|_| Mutex::default()).collect() }
    }
}

impl RecentProducers {
    /// Notes that a client has written to a topic.
    #[inline]
    pub(crate) fn record(&self, topic: TopicId, client: &Client, client_id: Option<&str>, now: TimestampMs) {
        // A later connection can have the same address in memory, or the same port, but hardly both.
        let connection = std::ptr::from_ref(client).addr() as u64 ^ (u64::from(client.peer.port()) << 48);
        let pair = mix(hash(topic) ^ mix(connection));
        let mark = pair ^ (now.0 / PERIOD_MS) as u64;
        let slot = &self.marks[pair as usize % MARKS];
        if slot.load(Relaxed) != mark {
            slot.store(mark, Relaxed);
            self.insert(topic, client, client_id.unwrap_or_default(), now);
        }
    }

    /// The producers of the last day, the latest first.
    pub fn of_topic(&self, topic: TopicId, now: TimestampMs) -> Vec<RecentProducer> {
        let row = self.row(topic).lock();
        let entries = row.iter().filter(|entry| entry.topic == topic && now.0 - entry.written_at.0 < KEPT_MS);
        let mut producers = Vec::from_iter(entries.map(|entry| RecentProducer {
            client_id: entry.client_id.get().unwrap_or_default(),
            user: entry.user.get(),
            host: entry.host,
            software: entry.software.0.get().zip(entry.software.1.get()).map(|(name, version)| name + " " + &version),
            written_at: entry.written_at,
        }));
        producers.sort_by_key(|producer| Reverse(producer.written_at));
        producers
    }

    #[cold]
    fn insert(&self, topic: TopicId, client: &Client, client_id: &str, now: TimestampMs) {
        let software = match &*client.software.lock() {
            Some(software) => (Name::new(&software.name), Name::new(&software.version)),
            None => (Name::new(""), Name::new("")),
        };
        let user = Name::new(client.user().unwrap_or_default());
        let new =
            Entry { topic, client_id: Name::new(client_id), user, host: client.host(), software, written_at: now };
        let mut row = self.row(topic).lock();
        row.retain(|old| {
            let is_same =
                (old.topic, old.host, &old.client_id, &old.user) == (topic, new.host, &new.client_id, &new.user);
            !is_same && now.0 - old.written_at.0 < KEPT_MS
        });
        if row.len() == ENTRIES_IN_ROW {
            let share = |topic: TopicId| row.iter().filter(|entry| entry.topic == topic).count();
            // The row is ordered by age.
            let surplus = (0..row.len()).min_by_key(|at| Reverse(share(row[*at].topic))).expect("the row is full");
            row.remove(surplus);
        }
        let free = ENTRIES_IN_ROW - row.len();
        row.reserve_exact(free);
        row.push(new);
    }

    fn row(&self, topic: TopicId) -> &Mutex<Vec<Entry>> {
        &self.rows[hash(topic) as usize % ROWS]
    }
}

impl<const BYTES: usize> Name<BYTES> {
    fn new(text: &str) -> Name<BYTES> {
        let (text, mut bytes) = (shortened(text, BYTES), [0; BYTES]);
        bytes[..text.len()].copy_from_slice(text.as_bytes());
        Name(text.len() as u8, bytes)
    }

    /// `None` if it is empty.
    fn get(&self) -> Option<String> {
        (self.0 > 0).then(|| String::from_utf8_lossy(&self.1[..usize::from(self.0)]).into_owned())
    }
}

/// Topic ids are random.
#[inline]
fn hash(topic: TopicId) -> u64 {
    topic.0.as_u128() as u64
}

/// Spreads all bits of a number over the low ones.
#[inline]
fn mix(number: u64) -> u64 {
    let product = u128::from(number) * 0x9e37_79b9_7f4a_7c15;
    product as u64 ^ (product >> 64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::Authorizer;
    use std::sync::Arc;
    use uuid::Uuid;

    #[test]
    fn a_topic_keeps_its_producers_for_a_day_beside_a_crowd_in_its_row() {
        let table = RecentProducers::default();
        let [quiet, crowded] = [1, 1 + ROWS as u128].map(|id| TopicId(Uuid::from_u128(id)));
        let write = |topic, port: u16| {
            let client = Client::new("A", ([10, 0, 0, 1], port).into(), Arc::new(Authorizer::off()));
            table.record(topic, &client, Some(&format!("app-{port}")), TimestampMs(port.into()));
        };
        write(quiet, 0);
        (1..=1000).for_each(|port| write(crowded, port));
        let ids =
            |topic, now| Vec::from_iter(table.of_topic(topic, TimestampMs(now)).into_iter().map(|one| one.client_id));
        assert_eq!(ids(quiet, KEPT_MS - 1), ["app-0"]);
        assert_eq!(ids(quiet, KEPT_MS), [""; 0]);
        assert_eq!((ids(crowded, 1000).len(), ids(crowded, 1000)[0].as_str()), (ENTRIES_IN_ROW - 1, "app-1000"));
        assert!(ROWS * table.row(quiet).lock().capacity() * size_of::<Entry>() <= 8 << 20);
    }
}
