//! Copies the records of the mirrored partitions that this broker leads.
//!
//! Invariants:
//! * one task appends for all brokers of the source, so a partition whose leader changes there never has two writers;
//! * each broker of the source has at most one fetch, and a slow one delays only its own partitions;
//! * a partition waits for its followers, so that a fast source cannot push them out of the ISR.

pub(super) mod markers;
mod partition_copy;
mod requests;
mod responses;
mod source_broker;

use super::link::{Link, Source};
use super::problem::Problem;
use super::report::Progress;
use crate::client::Connection;
use crate::config::MirrorState;
use crate::replication::Key;
use crate::runtime::logging::warn;
use crate::runtime::{Watched, on_blocking_pool};
use crate::types::{TimestampMs, TopicId, TopicPartition};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use kafka_protocol::messages::FetchRequest;
use partition_copy::{Origin, PartitionCopy};
use requests::{ListedEnds, Request, Response, Route, Wanted};
use source_broker::SourceBroker;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// How long the source may hold a fetch, and how often the progress is published.
const TICK: Duration = Duration::from_millis(500);
const FETCH_BYTES_MAX: u64 = 10 << 20;
/// With more bytes above its high watermark, a partition pauses.
const UNCOMMITTED_BYTES_MAX: u64 = 16 << 20;
const FOLLOWER_PAUSE: Duration = Duration::from_millis(10);

struct Copier {
    link: Arc<Link>,
    source: Option<Arc<Source>>,
    copies: BTreeMap<Key, PartitionCopy>,
    brokers: BTreeMap<i32, SourceBroker>,
    /// The partitions that are not requested before a point in time.
    delayed: BTreeMap<Key, Instant>,
    /// When the mirror's `rate` allows the next request.
    paced_until: Instant,
    /// The latest end of a pause for that rate or a quota.
    throttled_until: Option<Instant>,
    copied_bytes: u64,
}

/// The result of a request.
struct Exchange {
    broker: i32,
    sent_at: TimestampMs,
    result: Result<(Connection, Response), Problem>,
}

/// Runs until the partitions are closed.
pub(super) async fn run(link: Arc<Link>) {
    let mut applied = link.local.partitions.subscribe_applied();
    let mut sources = link.source.subscribe();
    let mut copier = Copier::new(link);
    let mut requests = FuturesUnordered::new();
    let mut listings = FuturesUnordered::new();
    let mut next_tick = Instant::now();
    copier.assign();
    loop {
        if Instant::now() >= next_tick {
            copier.publish_progress();
            copier.follow_log_starts().await;
            if listings.is_empty() {
                listings.extend(copier.start_listing());
            }
            next_tick = Instant::now() + TICK;
        }
        let now = Instant::now();
        requests.extend(copier.start_requests(now));
        let wake_at = copier.next_delay_end(now).map_or(next_tick, |end| end.min(next_tick));
        tokio::select! {
            biased;
            changed = applied.changed() => if changed.is_ok() { copier.assign() } else { return },
            _ = sources.changed() => copier.assign(),
            Some(listed) = listings.next() => copier.handle_listing(listed),
            Some(exchange) = requests.next() => copier.handle_exchange(exchange).await,
            () = sleep_until(wake_at) => {}
        }
    }
}

impl Copier {
    fn new(link: Arc<Link>) -> Copier {
        Copier {
            link,
            source: None,
            copies: BTreeMap::new(),
            brokers: BTreeMap::new(),
            delayed: BTreeMap::new(),
            paced_until: Instant::now(),
            throttled_until: None,
            copied_bytes: 0,
        }
    }

    /// Finds the partitions to copy, and their leaders at the source.
    fn assign(&mut self) {
        self.source = self.link.source.current();
        let hosted = Arc::clone(&self.link.local.partitions.hosted());
        let now = self.link.local.now();
        let mut before = std::mem::take(&mut self.copies);
        for topic in hosted.topics() {
            let mirrored = topic.online_partitions().next().and_then(|partition| partition.config().mirrored.clone());
            let Some(mut mirrored) =
                mirrored.filter(|one| one.mirror == self.link.config.name && one.state.is_copying())
            else {
                continue;
            };
            if self.link.config.retention_ms.is_some() && !mirrored.keeps_records {
                // The planner is about to set it.
                Arc::make_mut(&mut mirrored).keeps_records = true;
            }
            let source = self.source.clone();
            let original = match &source {
                _ if !self.link.config.selects_topic(topic.name.as_str()) => Err(Problem::Deselected),
                None => Err(Problem::NoContact),
                Some(source) => source.image.original(topic.name.as_str(), &mirrored).ok_or(Problem::Missing),
            };
            for partition in topic.online_partitions().filter(|partition| partition.leads_mirror()) {
                let key = (topic.id, partition.topic_partition().partition);
                let is_current = |copy: &PartitionCopy| {
                    Arc::ptr_eq(&copy.partition, partition) && copy.epoch == partition.leadership().epoch
                };
                let known = if before.get(&key).is_some_and(is_current) { before.remove(&key) } else { None };
                let mut copy = known.unwrap_or_else(|| PartitionCopy::new(partition.clone(), mirrored.clone()));
                copy.mirrored = mirrored.clone();
                copy.is_fresh = mirrored.is_new()
                    && copy.epoch == mirrored.first_epoch
                    && !self.link.earlier_topics.contains(&topic.id);
                let origin = original.clone().and_then(|original| {
                    let leader = *original.partitions.get(&key.1.0).ok_or(Problem::Missing)?;
                    copy.admit(Origin { topic_id: original.id, leader })
                });
                self.set_origin(key, &mut copy, origin, now);
                self.copies.insert(key, copy);
            }
        }
        before.iter().for_each(|(key, copy)| self.mark_due(*key, copy.broker()));
        let used: BTreeSet<i32> = self.copies.values().filter_map(PartitionCopy::broker).collect();
        self.brokers.retain(|id, broker| broker.is_busy || used.contains(id));
    }

    fn set_origin(&mut self, key: Key, copy: &mut PartitionCopy, origin: Result<Origin, Problem>, now: TimestampMs) {
        if let Err(problem) = &origin {
            copy.set_problem(problem.clone(), now);
        }
        if origin != copy.origin {
            self.mark_due(key, copy.broker());
            copy.origin = origin;
            copy.reset();
            self.delayed.remove(&key);
            self.mark_due(key, copy.broker());
        }
    }

    /// Makes the next request to a broker look at a partition.
    fn mark_due(&mut self, key: Key, broker: Option<i32>) {
        if let Some(broker) = broker {
            self.brokers.entry(broker).or_default().due.insert(key);
        }
    }

    fn next_delay_end(&self, now: Instant) -> Option<Instant> {
        let muted = self.brokers.values().filter_map(|broker| broker.muted_until);
        self.delayed.values().copied().chain(muted).chain([self.paced_until]).filter(|end| *end > now).min()
    }

    /// A request for each idle broker with partitions.
    fn start_requests(&mut self, now: Instant) -> Vec<BoxFuture<'static, Exchange>> {
        let ended: Vec<Key> = self.delayed.iter().filter(|(_, end)| **end <= now).map(|(key, _)| *key).collect();
        for key in ended {
            self.delayed.remove(&key);
            self.mark_due(key, self.copies.get(&key).and_then(PartitionCopy::broker));
        }
        let mut started: Vec<BoxFuture<'static, Exchange>> = Vec::new();
        let Some(source) = self.source.clone().filter(|_| self.paced_until <= now) else { return started };
        let mut brokers = std::mem::take(&mut self.brokers);
        for (&id, broker) in brokers.iter_mut().filter(|(_, broker)| !broker.is_busy && broker.muted_until <= Some(now))
        {
            let Some(request) = self.next_request(id, broker, now) else { continue };
            broker.is_busy = true;
            let connection = broker.connection.take();
            let route = Route { source: source.clone(), broker: id, connection, has_topic_ids: broker.has_topic_ids() };
            let sent_at = self.link.local.now();
            started.push(Box::pin(async move {
                Exchange { broker: id, sent_at, result: requests::send(route, request).await }
            }));
        }
        self.brokers = brokers;
        started
    }

    fn next_request(&mut self, id: i32, broker: &mut SourceBroker, now: Instant) -> Option<Request> {
        // Partitions that fail again and again must not keep the others from being fetched.
        let may_locate = !std::mem::take(&mut broker.has_located);
        let mut wanted = Vec::new();
        for key in std::mem::take(&mut broker.due) {
            let copy = self.copies.get_mut(&key).filter(|copy| copy.broker() == Some(id));
            let Some((Ok(origin), copy)) = copy.map(|copy| (copy.origin.clone(), copy)) else {
                broker.session.set(key, None);
                continue;
            };
            let positions = copy.partition.positions();
            if !copy.partition.can_commit() {
                copy.reset();
                copy.set_problem(Problem::TooFewReplicas, self.link.local.now());
                self.delayed.insert(key, now + TICK);
            } else if positions.log_end.bytes - positions.high_watermark.bytes > UNCOMMITTED_BYTES_MAX {
                self.delayed.insert(key, now + FOLLOWER_PAUSE);
            }
            copy.is_requested = !self.delayed.contains_key(&key);
            let fetch = copy.fetch_partition().filter(|_| copy.is_requested);
            if copy.is_requested && fetch.is_none() {
                wanted.push(Wanted::new(key, copy, origin));
            }
            broker.add_topic(key.0, copy.partition.topic_partition().topic.as_str(), origin.topic_id);
            broker.session.set(key, fetch);
        }
        if !wanted.is_empty() && (may_locate || broker.session.is_empty()) {
            broker.has_located = true;
            return Some(Request::Locate(wanted));
        }
        broker.due.extend(wanted.iter().map(|one| one.key));
        (!broker.session.is_empty()).then(|| Request::Fetch(Box::new(broker.build_fetch(self.fetch_request(now)))))
    }

    fn fetch_request(&self, now: Instant) -> FetchRequest {
        let wait = self.delayed.values().map(|end| end.duration_since(now)).fold(TICK, Duration::min);
        let rate_max = self.link.config.bytes_per_second_max;
        let bytes_max = rate_max.map_or(FETCH_BYTES_MAX, |rate| (rate / 4).clamp(1, FETCH_BYTES_MAX));
        FetchRequest::default()
            .with_max_wait_ms(wait.as_millis() as i32 + 1)
            .with_min_bytes(1)
            .with_max_bytes(bytes_max as i32)
    }

    /// Asks for the source's ends of the partitions whose fetches a throttle delays, so that their lag stays current.
    fn start_listing(&self) -> Option<BoxFuture<'static, ListedEnds>> {
        let source = self.source.clone().filter(|_| self.throttled_until.is_some())?;
        let now = self.link.local.now();
        let due = self.copies.iter().filter(|(_, copy)| copy.needs_listed_end(now));
        let wanted: Vec<_> =
            due.filter_map(|(key, copy)| Some(Wanted::new(*key, copy, copy.origin.clone().ok()?))).collect();
        if wanted.is_empty() { None } else { Some(Box::pin(requests::list_ends(source, wanted, now))) }
    }

    /// Measures all partitions, and logs new problems once for each topic.
    fn publish_progress(&mut self) {
        let now = self.link.local.now();
        self.throttled_until.take_if(|end| end.elapsed() > 2 * TICK);
        let mut progress = BTreeMap::<TopicId, Progress>::new();
        let mut logged = BTreeSet::new();
        for ((id, _), copy) in &mut self.copies {
            // A response omits the partitions that have not changed.
            let broker = copy.broker().and_then(|broker| self.brokers.get(&broker)).filter(|_| copy.is_requested);
            if let Some(problem) = broker.and_then(SourceBroker::quota_problem) {
                copy.set_problem(problem, now);
            } else if let Some(sent_at) = broker.and_then(|broker| broker.confirmed_at) {
                copy.confirm(sent_at);
            }
            let problem = copy.lasting_problem(now).filter(|problem| **problem != Problem::NoContact);
            if let Some(error) = problem.filter(|_| !copy.is_problem_logged && logged.insert(*id)) {
                let TopicPartition { topic, partition } = copy.partition.topic_partition();
                warn!(name = self.link.config.name, %topic, %partition, %error, "could not mirror partition; retrying");
            }
            copy.is_problem_logged = problem.is_some();
            progress.entry(*id).or_default().merge(copy.progress(now, self.throttled_until));
        }
        let mut state = self.link.state.lock();
        state.progress = progress;
        state.measured_at = Some(now);
        state.copied_bytes = self.copied_bytes;
    }

    /// Deletes the committed records that the source has deleted. A promotion keeps all that the source had when it began.
    async fn follow_log_starts(&mut self) {
        let is_behind = |copy: &&PartitionCopy| {
            let positions = copy.partition.positions();
            let follows = !copy.mirrored.keeps_records && copy.mirrored.state != MirrorState::Promoting;
            follows && copy.source_start.min(positions.high_watermark.offset) > positions.log_start
        };
        let starts: Vec<_> =
            self.copies.values().filter(is_behind).map(|copy| (copy.partition.clone(), copy.source_start)).collect();
        if starts.is_empty() {
            return;
        }
        let partitions = self.link.local.partitions.clone();
        let saved = on_blocking_pool(move || {
            let mirrored = starts.iter().filter(|(partition, _)| partition.leads_mirror());
            mirrored.for_each(|(partition, start)| partition.follow_log_start(*start));
            partitions.save_log_starts()
        });
        if let Err(error) = saved.await {
            warn!(%error, "could not save log start offsets; the next checkpoint will");
        }
    }
}
