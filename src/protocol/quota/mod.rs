//! Client quotas: measures what clients use and computes their throttle times.
//!
//! `request_percentage` counts the time to handle a request and send its response, including appends and reads that
//! block on the disk. It excludes receiving the request, and waiting for records, replicas or a sync.
//!
//! Invariants:
//! * callers pass the current time; this module has no clock and no tasks;
//! * if no quota of a kind is configured, a check costs one atomic load;
//! * memory is bounded: counters without recent events no longer matter and are dropped.
//!
//! Called by `server` and `server::api`. Modelled on Kafka's `ClientQuotaManager` and `QuotaUtils`.

mod bucket;
mod mutations;
mod rate;
mod replication;
mod rules;

pub use mutations::{Exceeded, MutationQuota, QuotaStrictness};
pub use replication::ReplicationTraffic;

use crate::metadata::ClusterImage;
use crate::types::TimestampMs;
use arc_swap::ArcSwap;
use bucket::Bucket;
use parking_lot::Mutex;
use rate::Rate;
use rules::{QuotaTable, Share};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

/// The maximum number of counters. Beyond it, the least recently used ones are dropped.
const COUNTERS_MAX: usize = 8192;

/// A quota for users and client IDs, measured as a rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum QuotaKind {
    /// `producer_byte_rate`: bytes per second in Produce requests.
    Produce = 0,
    /// `consumer_byte_rate`: bytes per second in Fetch responses.
    Fetch = 1,
    /// `request_percentage`: processing time, as a percentage of one worker thread.
    Request = 2,
}

impl QuotaKind {
    const ALL: [QuotaKind; 3] = [QuotaKind::Produce, QuotaKind::Fetch, QuotaKind::Request];

    /// The name of the quota in Kafka.
    fn key(self) -> &'static str {
        match self {
            QuotaKind::Produce => "producer_byte_rate",
            QuotaKind::Fetch => "consumer_byte_rate",
            QuotaKind::Request => "request_percentage",
        }
    }

    fn bit(self) -> u8 {
        1 << self as u8
    }
}

const MUTATIONS_BIT: u8 = 1 << 6;
const CONNECTIONS_BIT: u8 = 1 << 7;

/// The time over which rates are measured, divided into windows.
#[derive(Clone, Copy, Debug)]
pub struct Windows {
    /// The number of windows, including the current one.
    pub count: u32,
    /// The length of a window.
    pub length: Duration,
}

impl Default for Windows {
    /// Kafka's default: eleven windows of a second.
    fn default() -> Windows {
        Windows { count: 11, length: Duration::from_secs(1) }
    }
}

/// The quotas of all clients, and their usage.
#[derive(Debug)]
pub struct ClientQuotas {
    /// A bit for each kind with at least one quota.
    present: AtomicU8,
    rules: ArcSwap<QuotaTable>,
    windows: Windows,
    mutation_windows: Windows,
    counters: Mutex<HashMap<(QuotaKind, Share), Rate>>,
    connections: Mutex<HashMap<IpAddr, Rate>>,
    mutations: Mutex<HashMap<Share, Bucket>>,
    exempt_nanos: AtomicU64,
}

impl ClientQuotas {
    /// Creates an instance without quotas. Metadata changes are measured over `mutation_windows`, everything else over `windows`.
    pub fn new(windows: Windows, mutation_windows: Windows) -> ClientQuotas {
        ClientQuotas {
            present: AtomicU8::new(0),
            rules: ArcSwap::default(),
            windows,
            mutation_windows,
            counters: Mutex::default(),
            connections: Mutex::default(),
            mutations: Mutex::default(),
            exempt_nanos: AtomicU64::new(0),
        }
    }

    /// Applies the quotas of a metadata image. `resolve` looks up the host names in connection quotas.
    pub fn apply(&self, image: &ClusterImage, resolve: impl Fn(&str) -> Option<IpAddr>) {
        if self.rules.load().is_built_from(&image.client_quotas) {
            return;
        }
        let rules = QuotaTable::new(image.client_quotas.clone(), resolve);
        let kinds =
            QuotaKind::ALL.iter().filter(|kind| rules.has_any(kind.key())).fold(0, |bits, kind| bits | kind.bit());
        let connections = if rules.has_any(rules::CONNECTION_RATE) { CONNECTIONS_BIT } else { 0 };
        let mutations = if rules.has_any(rules::MUTATION_RATE) { MUTATIONS_BIT } else { 0 };
        self.rules.store(Arc::new(rules));
        self.present.store(kinds | connections | mutations, Ordering::Release);
    }

    /// Applies only the quotas on metadata changes, for the controller in a broker's process. The broker enforces the others.
    pub fn apply_mutation_rates(&self, image: &ClusterImage) {
        if self.rules.load().is_built_from(&image.client_quotas) {
            return;
        }
        let rules = QuotaTable::new(image.client_quotas.clone(), |_| None);
        let mutations = if rules.has_any(rules::MUTATION_RATE) { MUTATIONS_BIT } else { 0 };
        self.rules.store(Arc::new(rules));
        self.present.store(mutations, Ordering::Release);
    }

    /// Whether any client has a quota of this kind.
    #[inline]
    pub fn has(&self, kind: QuotaKind) -> bool {
        self.present.load(Ordering::Acquire) & kind.bit() != 0
    }

    /// Whether any client has a quota on its requests.
    #[inline]
    pub fn are_any(&self) -> bool {
        let kinds = QuotaKind::ALL.iter().fold(0, |bits, kind| bits | kind.bit());
        self.present.load(Ordering::Acquire) & kinds != 0
    }

    /// Records `bytes` and returns the throttle time; `None` if the client is within its quota.
    pub fn record(
        &self,
        kind: QuotaKind,
        client: ClientIdentity<'_>,
        bytes: u64,
        now: TimestampMs,
    ) -> Option<Duration> {
        // Byte counts are far below 2^53, so the cast is exact.
        self.record_amount(kind, client, bytes as f64, now)
    }

    /// Records the processing time of a request and returns the throttle time. Like in Kafka, this is at most one window
    /// (`ClientRequestQuotaManager`).
    pub fn record_time(&self, client: ClientIdentity<'_>, spent: Duration, now: TimestampMs) -> Option<Duration> {
        let pause = self.record_amount(QuotaKind::Request, client, percent_seconds(spent), now)?;
        Some(pause.min(self.windows.length))
    }

    /// Records the time to encode or send a response. It only affects the throttle time of later requests.
    pub fn record_sending(&self, client: ClientIdentity<'_>, spent: Duration, now: TimestampMs) {
        self.record_amount(QuotaKind::Request, client, percent_seconds(spent), now);
    }

    /// Records the time of a request that is exempt from throttling: one without a response, or from another broker.
    pub fn record_exempt(&self, spent: Duration) {
        if self.has(QuotaKind::Request) {
            let nanos = u64::try_from(spent.as_nanos()).unwrap_or(u64::MAX);
            self.exempt_nanos.fetch_add(nanos, Ordering::Relaxed);
        }
    }

    /// The total time of exempt requests, recorded while any client had a quota for request time.
    pub fn exempt_time(&self) -> Duration {
        Duration::from_nanos(self.exempt_nanos.load(Ordering::Relaxed))
    }

    fn record_amount(
        &self,
        kind: QuotaKind,
        client: ClientIdentity<'_>,
        amount: f64,
        now: TimestampMs,
    ) -> Option<Duration> {
        let (share, limit) = self.limit(kind, client)?;
        let mut counters = self.counters.lock();
        make_room(&mut counters, now);
        let rate = counters.entry((kind, share)).or_insert_with(|| Rate::new(self.windows, now));
        rate.record(amount, now);
        rate.throttle_time(limit, now)
    }

    /// Subtracts an amount that was recorded for a response that was not sent.
    pub fn unrecord(&self, kind: QuotaKind, client: ClientIdentity<'_>, amount: u64, now: TimestampMs) {
        let Some((share, _)) = self.limit(kind, client) else { return };
        if let Some(rate) = self.counters.lock().get_mut(&(kind, share)) {
            rate.record(-(amount as f64), now);
        }
    }

    /// The most that a client may use over all complete windows, if it has a quota. A larger response would never fit into the quota.
    pub fn most_in_windows(&self, kind: QuotaKind, client: ClientIdentity<'_>) -> Option<u64> {
        let (_, limit) = self.limit(kind, client)?;
        let seconds = self.windows.length.as_secs_f64() * f64::from(self.windows.count.saturating_sub(1));
        // Casts of floats saturate.
        Some((limit * seconds) as u64)
    }

    /// Records a new connection. If its address exceeds the rate, returns how long to delay the connection before closing it.
    pub fn record_connection(&self, address: IpAddr, now: TimestampMs) -> Option<Duration> {
        if self.present.load(Ordering::Acquire) & CONNECTIONS_BIT == 0 {
            return None;
        }
        let limit = self.rules.load().connection_rate(address)?;
        let mut connections = self.connections.lock();
        make_room(&mut connections, now);
        let rate = connections.entry(address).or_insert_with(|| Rate::new(self.windows, now));
        rate.record(1.0, now);
        let pause = rate.throttle_time(limit, now)?;
        // Rejected connections do not count.
        rate.record(-1.0, now);
        Some(pause.min(self.windows.length))
    }

    /// Whether this client has a quota of this kind.
    pub fn limits(&self, kind: QuotaKind, client: ClientIdentity<'_>) -> bool {
        self.limit(kind, client).is_some()
    }

    /// The quota for the metadata changes of one request (KIP-599).
    pub fn mutations(
        &self,
        client: ClientIdentity<'_>,
        strictness: QuotaStrictness,
        now: TimestampMs,
    ) -> MutationQuota<'_> {
        if self.present.load(Ordering::Acquire) & MUTATIONS_BIT == 0 {
            return MutationQuota::unlimited();
        }
        match self.rules.load().limit(rules::MUTATION_RATE, client) {
            Some((share, limit)) => MutationQuota::new(self, share, limit, strictness, now),
            None => MutationQuota::unlimited(),
        }
    }

    fn limit(&self, kind: QuotaKind, client: ClientIdentity<'_>) -> Option<(Share, f64)> {
        if !self.has(kind) {
            return None;
        }
        self.rules.load().limit(kind.key(), client)
    }
}

/// The identity of a client for quotas.
#[derive(Clone, Copy, Debug)]
pub struct ClientIdentity<'a> {
    /// The authenticated user.
    pub user: &'a str,
    /// The client ID, or an empty string.
    pub client_id: &'a str,
}

/// A counter that can be dropped when it no longer matters.
trait Counter {
    fn last_event_ms(&self) -> i64;

    /// Whether all recorded events are too old to matter.
    fn is_over(&self, now: TimestampMs) -> bool;
}

/// Makes room for another counter: drops those that no longer matter, then the oldest.
fn make_room<K: Clone + Eq + std::hash::Hash, C: Counter>(counters: &mut HashMap<K, C>, now: TimestampMs) {
    if counters.len() < COUNTERS_MAX {
        return;
    }
    counters.retain(|_, counter| !counter.is_over(now));
    if counters.len() < COUNTERS_MAX {
        return;
    }
    // Drop half of them at once, to spread the cost of the search over many later calls.
    let mut times: Vec<i64> = counters.values().map(Counter::last_event_ms).collect();
    let (_, middle, _) = times.select_nth_unstable(COUNTERS_MAX / 2);
    let middle = *middle;
    let mut to_drop = COUNTERS_MAX / 2;
    counters.retain(|_, counter| {
        let is_dropped = counter.last_event_ms() <= middle && to_drop > 0;
        to_drop -= usize::from(is_dropped);
        !is_dropped
    });
}

/// Converts to the unit of `request_percentage`: a second of one thread's time is 100 %.
fn percent_seconds(spent: Duration) -> f64 {
    spent.as_secs_f64() * 100.0
}

#[cfg(test)]
mod tests;
