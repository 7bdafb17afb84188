//! The refusals whose cause is a topic that does not exist.
//!
//! One such request is ordinary: an administrator looks a topic up, or an application starts before its topic is created. Only a client
//! that persists is worth a finding, and only while it does. So these refusals have their own tables, and displace no others.
//!
//! Invariants:
//! * memory is bounded, whatever clients send;
//! * a request that repeats allocates nothing here.

use crate::types::TimestampMs;
use klamm_services::applications::clients::{NamedClient, UnknownTopic};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher, Hash};
use std::net::SocketAddr;

const ENTRIES_MAX: usize = 256;
/// The time for which a client may wait for a topic without a finding.
const GRACE_MS: i64 = 30_000;
/// A client that lacks a topic asks every second or two, and reaches this number within the grace period.
const REQUESTS_MIN: u32 = 10;
/// If librdkafka has found some of its topics, it asks for the others only when it refreshes its metadata, every five minutes.
/// So fewer requests are enough if they come over one connection, and span this time.
const SLOW_GRACE_MS: i64 = 240_000;
const SLOW_REQUESTS_MIN: u32 = 3;
/// After a longer pause, a request counts as the first again.
const PAUSE_MS_MAX: i64 = 360_000;
/// A client has stopped after this silence, unless it is still connected and has paused as long before.
const SILENCE_MS: i64 = 15_000;

/// The unknown topics that clients have named. All times are steady ones.
#[derive(Debug, Default)]
pub(crate) struct UnknownTopics {
    requests: Table<(String, NamedClient)>,
    /// Topics with their groups. Members of consumer and share groups send their subscription once, and repeat no request.
    subscriptions: Table<(String, String)>,
}

/// The entries by the hash of their subject.
#[derive(Debug)]
struct Table<Subject>(Mutex<HashMap<u64, (Subject, Requests)>>);

/// A series of requests for one topic.
#[derive(Clone, Debug)]
struct Requests {
    first_at: TimestampMs,
    last_at: TimestampMs,
    /// The last two pauses. The longer one tells how often the client asks, because a refresh can take two requests.
    pauses_ms: [i64; 2],
    count: u32,
    /// The connection of the last request, and how many requests in a row it has carried.
    connection: (SocketAddr, u32),
}

impl UnknownTopics {
    pub(crate) fn record_request(&self, topic: &str, client_id: &str, peer: SocketAddr, now: TimestampMs) {
        let host = peer.ip().to_canonical();
        let subject = || (topic.to_owned(), NamedClient::new(client_id, host));
        self.requests.record((topic, client_id, host), subject, peer, now);
    }

    pub(crate) fn record_subscription(&self, topic: &str, group: &str, peer: SocketAddr, now: TimestampMs) {
        self.subscriptions.record((topic, group), || (topic.to_owned(), group.to_owned()), peer, now);
    }

    /// The topics that clients keep asking for. They may have been created since the last request.
    pub(crate) fn requested(&self, is_connected: impl Fn(SocketAddr) -> bool, now: TimestampMs) -> Vec<UnknownTopic> {
        // `is_connected` takes another lock, so this copies the entries first.
        let mut entries =
            Vec::from_iter(self.requests.0.lock().values().filter(|(_, requests)| requests.are_persistent()).cloned());
        entries.retain(|(_, requests)| requests.continue_at(now, &is_connected));
        entries.into_iter().map(|((topic, client), _)| UnknownTopic { topic, client, group: None }).collect()
    }

    /// By group, the topics that were unknown when a member subscribed to them before the grace period. The member may have left since.
    pub(crate) fn subscribed(&self, now: TimestampMs) -> BTreeMap<String, BTreeSet<String>> {
        let mut groups = BTreeMap::<String, BTreeSet<String>>::new();
        for ((topic, group), requests) in self.subscriptions.0.lock().values() {
            if now.0 - requests.first_at.0 >= GRACE_MS {
                groups.entry(group.clone()).or_default().insert(topic.clone());
            }
        }
        groups
    }
}

impl<Subject> Default for Table<Subject> {
    fn default() -> Self {
        Table(Mutex::default())
    }
}

impl<Subject> Table<Subject> {
    fn record(&self, key: impl Hash, subject: impl FnOnce() -> Subject, peer: SocketAddr, now: TimestampMs) {
        let mut entries = self.0.lock();
        let key = entries.hasher().hash_one(key);
        if entries.len() == ENTRIES_MAX && !entries.contains_key(&key) {
            // A client may name thousands of topics, and each would search the table. So this frees half of it at once.
            let mut by_age = Vec::from_iter(entries.iter().map(|(key, (_, requests))| (requests.last_at, *key)));
            by_age.sort_unstable();
            for (_, oldest) in &by_age[..ENTRIES_MAX / 2] {
                entries.remove(oldest);
            }
        }
        let (_, requests) = entries.entry(key).or_insert_with(|| (subject(), Requests::new(peer, now)));
        requests.add(peer, now);
    }
}

impl Requests {
    fn new(peer: SocketAddr, now: TimestampMs) -> Requests {
        Requests { first_at: now, last_at: now, pauses_ms: [0; 2], count: 0, connection: (peer, 0) }
    }

    fn add(&mut self, peer: SocketAddr, now: TimestampMs) {
        if now.0 - self.last_at.0 > PAUSE_MS_MAX {
            *self = Requests::new(peer, now);
        }
        let (last_peer, in_a_row) = self.connection;
        self.connection = (peer, if peer == last_peer { in_a_row.saturating_add(1) } else { 1 });
        self.pauses_ms = [self.pauses_ms[1], now.0 - self.last_at.0];
        self.count = self.count.saturating_add(1);
        self.last_at = now;
    }

    fn are_persistent(&self) -> bool {
        let span_ms = self.last_at.0 - self.first_at.0;
        (span_ms >= GRACE_MS && self.count >= REQUESTS_MIN)
            || (span_ms >= SLOW_GRACE_MS && self.connection.1 >= SLOW_REQUESTS_MIN)
    }

    fn continue_at(&self, now: TimestampMs, is_connected: impl Fn(SocketAddr) -> bool) -> bool {
        let overdue_ms = now.0 - self.last_at.0 - SILENCE_MS;
        overdue_ms <= 0
            || (self.pauses_ms.iter().any(|pause_ms| overdue_ms <= *pause_ms) && is_connected(self.connection.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(port: u16) -> SocketAddr {
        ([10, 0, 0, 1], port).into()
    }

    /// The table after requests at these seconds, each from the port that `port` gives for its second.
    fn after(seconds: impl IntoIterator<Item = u16>, port: fn(u16) -> u16) -> UnknownTopics {
        let topics = UnknownTopics::default();
        for second in seconds {
            topics.record_request("ordrs", "app", peer(port(second)), TimestampMs(i64::from(second) * 1000));
        }
        topics
    }

    /// Whether there is a finding at this second, while only the connection from port 1 is open.
    fn is_reported(topics: &UnknownTopics, second: i64) -> bool {
        !topics.requested(|address| address == peer(1), TimestampMs(second * 1000)).is_empty()
    }

    #[test]
    fn a_client_is_reported_after_the_grace_period_until_it_stops() {
        assert!(!is_reported(&after(0..30, |_| 1), 30));
        let topics = after(0..=30, |_| 1);
        assert_eq!([30, 45, 47].map(|second| is_reported(&topics, second)), [true, true, false]);
        assert!(is_reported(&after((0..=30).step_by(3), |second| second), 30), "it crashes, and is restarted");
    }

    #[test]
    fn look_ups_and_short_waits_are_not_reported() {
        assert!(!is_reported(&after([0], |_| 1), 100));
        assert!(!is_reported(&after([0, 60, 120], |_| 1), 120));
        assert!(!is_reported(&after([0, 100, 200, 300, 400], |second| second), 400));
        assert!(!is_reported(&after((0..20).chain(1000..1020), |_| 1), 1020));
    }

    #[test]
    fn a_client_that_asks_with_each_refresh_is_reported_while_it_is_connected() {
        let refreshes = [0, 1, 4, 300];
        assert_eq!([300, 600, 700].map(|second| is_reported(&after(refreshes, |_| 1), second)), [true, true, false]);
        assert!(!is_reported(&after(refreshes, |_| 2), 320));
    }

    #[test]
    fn a_flood_of_names_is_bounded() {
        let topics = UnknownTopics::default();
        for number in 0..1000 {
            topics.record_subscription(&number.to_string(), "g", peer(1), TimestampMs(number));
        }
        assert!(topics.subscribed(TimestampMs(1000)).is_empty());
        let names = &topics.subscribed(TimestampMs(1000 + GRACE_MS))["g"];
        assert!(names.len() <= ENTRIES_MAX && names.contains("999"), "{names:?}");
    }
}
