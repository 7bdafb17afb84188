//! The topics that a client writes to and reads from, with approximate rates. The console shows them.
//!
//! Invariant: most requests cost two relaxed atomic operations. Only one request a second takes the lock.

use crate::types::TopicName;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::Instant;

/// The time between two samples.
const INTERVAL: Duration = Duration::from_secs(1);
/// How many requests pass, at most, before the time is compared again.
const SKIPS_MAX: u32 = 15;
/// How long a topic is listed after its last sample.
const RECENT: Duration = Duration::from_secs(60);
/// How many topics are listed for one connection.
const TOPICS_MAX: usize = 32;

/// Whether a client writes to a topic or reads from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicAccess {
    /// The client produces.
    Writes,
    /// The client fetches.
    Reads,
}

/// A topic that a client used recently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicActivity {
    /// The topic.
    pub topic: TopicName,
    /// Whether the client writes or reads.
    pub access: TopicAccess,
    /// The approximate rate.
    pub bytes_per_second: u64,
    /// The client id of the sampled request.
    pub client_id: String,
    at: Instant,
}

/// The topics that one connection uses.
#[derive(Debug)]
pub struct Activity {
    /// The bytes since the last sample.
    bytes: AtomicU64,
    /// How many requests pass before the time is compared again.
    skips: AtomicU32,
    seen: Mutex<(Instant, Vec<TopicActivity>)>,
}

impl Default for Activity {
    fn default() -> Self {
        Activity { bytes: AtomicU64::new(0), skips: AtomicU32::new(0), seen: Mutex::new((Instant::now(), Vec::new())) }
    }
}

impl Activity {
    /// Counts bytes that are written or read. `by_topic` returns the bytes of each topic; it is called only for a sample.
    #[inline]
    pub(crate) fn record<'a, T: Iterator<Item = (&'a TopicName, u64)>>(
        &self,
        access: TopicAccess,
        now: Instant,
        client_id: Option<&str>,
        bytes: u64,
        by_topic: impl FnOnce() -> T,
    ) {
        // A connection handles one request after the other.
        self.bytes.store(self.bytes.load(Relaxed) + bytes, Relaxed);
        match self.skips.load(Relaxed) {
            0 => self.sample(access, now, client_id, bytes, by_topic()),
            skips => self.skips.store(skips - 1, Relaxed),
        }
    }

    #[cold]
    fn sample<'a>(
        &self,
        access: TopicAccess,
        now: Instant,
        client_id: Option<&str>,
        bytes: u64,
        by_topic: impl Iterator<Item = (&'a TopicName, u64)>,
    ) {
        let (last, seen) = &mut *self.seen.lock();
        let time = now.saturating_duration_since(*last);
        if time < INTERVAL && !seen.is_empty() {
            // With many requests, it is enough that some of them compare the time.
            return self.skips.store(SKIPS_MAX, Relaxed);
        }
        *last = now;
        let time = time.max(INTERVAL);
        // Assumes that all bytes since the last sample are distributed like those of this request.
        let share = self.bytes.swap(0, Relaxed) as f64 / bytes.max(1) as f64 / time.as_secs_f64();
        seen.retain(|seen| now.saturating_duration_since(seen.at) < RECENT);
        let mut topics: Vec<(&TopicName, u64)> = by_topic.collect();
        topics.sort_unstable();
        let by_topic: Vec<_> = topics.chunk_by(|a, b| a.0 == b.0).collect();
        // Earlier topics would be dropped below, after each of them had been compared with all others.
        for of_topic in &by_topic[by_topic.len().saturating_sub(TOPICS_MAX)..] {
            let bytes: u64 = of_topic.iter().map(|(_, bytes)| bytes).sum();
            let topic = of_topic[0].0;
            seen.retain(|seen| seen.topic != *topic || seen.access != access);
            let (topic, client_id) = (topic.clone(), client_id.unwrap_or_default().to_owned());
            seen.push(TopicActivity {
                topic,
                access,
                bytes_per_second: (bytes as f64 * share) as u64,
                client_id,
                at: now,
            });
        }
        let surplus = seen.len().saturating_sub(TOPICS_MAX);
        seen.drain(..surplus);
    }

    /// The topics that the client used in the last minute.
    pub fn recent(&self) -> Vec<TopicActivity> {
        let now = Instant::now();
        let is_recent = |seen: &&TopicActivity| now.saturating_duration_since(seen.at) < RECENT;
        self.seen.lock().1.iter().filter(is_recent).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::thread_time;

    #[test]
    fn a_sample_of_many_topics_costs_about_as_much_as_their_names() {
        let start = thread_time();
        let topics: Vec<_> = (10_000..20_000).map(|number| TopicName::new(&format!("t{number}")).unwrap()).collect();
        let named = thread_time();
        let activity = Activity::default();
        activity.record(TopicAccess::Reads, Instant::now(), None, 10_000, || topics.iter().map(|topic| (topic, 1)));
        assert!(thread_time() - named < 10 * (named - start));
        assert_eq!(activity.recent().len(), TOPICS_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn rates_include_requests_that_were_not_sampled() {
        let (activity, a, b) = (Activity::default(), TopicName::new("a").unwrap(), TopicName::new("b").unwrap());
        for _ in 0..50 {
            activity
                .record(TopicAccess::Writes, Instant::now(), Some("me"), 400, || [(&a, 300), (&b, 100)].into_iter());
            tokio::time::advance(Duration::from_millis(100)).await;
        }
        let rates: Vec<_> =
            activity.recent().iter().map(|seen| (seen.topic.to_string(), seen.bytes_per_second)).collect();
        assert_eq!(rates, [("a".to_owned(), 3000), ("b".to_owned(), 1000)]);
        tokio::time::advance(RECENT).await;
        assert_eq!(activity.recent(), []);
    }
}
