//! The metrics that clients push to a broker (KIP-714): their subscriptions, and the latest [`Figures`] of each client.
//!
//! A client asks any one broker what to send, and pushes to that broker for as long as it can reach it.
//!
//! Invariants:
//! * memory is bounded: at most [`CLIENTS_MAX`] clients, each with a fixed set of figures and shortened names;
//! * there is no task and no timer. Requests remove the clients that have expired.
//!
//! Called by `server::api` for the requests, and by `http`, which shows the figures.
//!
//! Source: `ClientMetricsManager`.

mod figures;
mod otlp;
mod patterns;
mod subscriptions;
#[cfg(test)]
mod tests;

pub use figures::{FIGURES, Figures, Unit, metric_names};
pub use patterns::check_patterns;

use crate::metadata::ClusterImage;
use crate::record::Compression;
use crate::types::{TopicId, shortened};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use subscriptions::Subscriptions;
use tokio::time::Instant;
use uuid::Uuid;

/// The maximum number of clients, as in Kafka. Beyond it, the least recently seen ones are dropped.
const CLIENTS_MAX: usize = 16_384;
/// A client is dropped after three intervals without a request, or after this time if that is longer.
const EXPIRY_MIN: Duration = Duration::from_secs(60);
/// The length to which the names of a client are shortened.
const NAME_BYTES_MAX: usize = 256;

/// The clients that send their metrics to this broker.
#[derive(Debug, Default)]
pub struct ClientMetrics(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    subscriptions: Subscriptions,
    clients: HashMap<Uuid, Instance>,
    /// When expired clients were last removed.
    swept_at: Option<Instant>,
}

/// The client that sends a request.
#[derive(Clone, Copy, Debug)]
pub struct Sender<'a> {
    /// The id that a broker has given it.
    pub instance: Uuid,
    /// The `client.id`.
    pub client_id: &'a str,
    /// Its address.
    pub peer: SocketAddr,
    /// The authenticated user.
    pub user: Option<&'a str>,
    /// The name and version of its software.
    pub software: Option<(&'a str, &'a str)>,
}

/// What a client must send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    /// Changes with the other fields.
    pub id: i32,
    /// Prefixes of names, or only `*`. Without any, the client asks again after the interval.
    pub metrics: Arc<[String]>,
    /// The time between two requests.
    pub interval: Duration,
}

/// A PushTelemetry request.
#[derive(Clone, Copy, Debug)]
pub struct Push<'a> {
    /// The subscription that the client follows.
    pub subscription_id: i32,
    /// Whether the client is closing.
    pub is_last: bool,
    /// The codec; `None` if it is unknown.
    pub compression: Option<Compression>,
    /// OpenTelemetry's `MetricsData`.
    pub metrics: &'a [u8],
}

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The interval has not passed.
    #[error("the request came before the end of the interval")]
    TooEarly,
    /// The client has announced its end.
    #[error("the client has sent its last metrics already")]
    Terminated,
    /// The client must ask for its subscription again.
    #[error("the subscription has changed")]
    UnknownSubscription,
    /// The codec is none of Kafka's.
    #[error("the codec is unknown")]
    UnknownCodec,
    /// The metrics exceed the limit, compressed or not.
    #[error("the metrics are larger than telemetry.max.bytes")]
    TooLarge,
    /// The metrics cannot be decoded.
    #[error("the metrics are malformed: {0}")]
    Malformed(String),
}

/// The latest figures of a client. Brokers exchange it as JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientReport {
    /// The client instance id in Kafka's notation.
    pub instance: String,
    /// The `client.id`.
    pub client_id: String,
    /// Its IP address.
    pub address: String,
    /// The authenticated user.
    pub user: Option<String>,
    /// The name and version of its software.
    pub software: Option<String>,
    /// The time since it sent the figures.
    pub age_ms: u64,
    /// What it has measured.
    pub figures: Figures,
}

#[derive(Debug)]
struct Instance {
    subscription: Subscription,
    seen_at: Instant,
    /// The time of the last request that began an interval, and whether that was a push.
    last: Option<(Instant, bool)>,
    is_terminated: bool,
    latest: Option<(Instant, ClientReport)>,
}

impl ClientMetrics {
    /// Handles GetTelemetrySubscriptions.
    ///
    /// # Errors
    /// [`Error::TooEarly`].
    pub fn subscribe(&self, sender: &Sender<'_>, image: &ClusterImage, now: Instant) -> Result<Subscription, Error> {
        let mut state = self.0.lock();
        let client = state.client(sender, image, now);
        if client.last.is_some_and(|(at, _)| now < at + client.subscription.interval) {
            return Err(Error::TooEarly);
        }
        client.last = Some((now, false));
        Ok(client.subscription.clone())
    }

    /// Handles PushTelemetry. `bytes_max` limits the metrics before and after decompression.
    ///
    /// # Errors
    /// The figures of the client have not changed.
    pub fn push(
        &self,
        sender: &Sender<'_>,
        push: &Push<'_>,
        image: &ClusterImage,
        bytes_max: usize,
        now: Instant,
    ) -> Result<(), Error> {
        let compression = self.0.lock().client(sender, image, now).admit(push, now)?;
        if push.metrics.len() > bytes_max {
            return Err(Error::TooLarge);
        }
        let figures = otlp::read(push.metrics, compression, bytes_max)?;
        if let Some(client) = self.0.lock().clients.get_mut(&sender.instance) {
            client.latest = (!push.is_last && !figures.is_empty()).then(|| (now, sender.report(figures)));
        }
        Ok(())
    }

    /// The clients with current figures, ordered by client id.
    pub fn reports(&self, now: Instant) -> Vec<ClientReport> {
        let report = |client: &Instance| {
            let (at, report) = client.latest.as_ref().filter(|(at, _)| now < *at + client.expiry())?;
            Some(ClientReport { age_ms: now.duration_since(*at).as_millis() as u64, ..report.clone() })
        };
        let mut reports: Vec<ClientReport> = self.0.lock().clients.values().filter_map(report).collect();
        reports.sort_unstable_by(|one, other| one.order().cmp(&other.order()));
        reports
    }
}

impl ClientReport {
    /// The key by which lists are sorted.
    pub fn order(&self) -> (&str, &str) {
        (&self.client_id, &self.instance)
    }
}

impl Sender<'_> {
    fn report(&self, figures: Figures) -> ClientReport {
        let short = |name: &str| shortened(name, NAME_BYTES_MAX).replace(char::is_control, "?");
        ClientReport {
            instance: TopicId(self.instance).to_string(),
            client_id: short(self.client_id),
            address: self.peer.ip().to_canonical().to_string(),
            user: self.user.map(short),
            software: self.software.map(|(name, version)| format!("{} {}", short(name), short(version))),
            age_ms: 0,
            figures,
        }
    }
}

impl State {
    /// The sender, with its current subscription. A new subscription begins without an interval.
    fn client(&mut self, sender: &Sender<'_>, image: &ClusterImage, now: Instant) -> &mut Instance {
        if self.swept_at.is_none_or(|at| now >= at + EXPIRY_MIN) {
            self.clients.retain(|_, client| now < client.seen_at + client.expiry());
            self.swept_at = Some(now);
        }
        if self.clients.len() >= CLIENTS_MAX && !self.clients.contains_key(&sender.instance) {
            self.drop_oldest();
        }
        let subscription = self.subscriptions.for_client(sender, image);
        let client = self.clients.entry(sender.instance).or_insert_with(|| Instance {
            subscription: subscription.clone(),
            seen_at: now,
            last: None,
            is_terminated: false,
            latest: None,
        });
        if client.subscription != subscription {
            client.latest.take_if(|_| subscription.metrics.is_empty());
            client.subscription = subscription;
            client.last = None;
        }
        client.seen_at = now;
        client
    }

    /// Drops a sixteenth of the clients, so that not every new client causes a scan of all.
    fn drop_oldest(&mut self) {
        let mut by_age: Vec<(Instant, Uuid)> = self.clients.iter().map(|(id, client)| (client.seen_at, *id)).collect();
        let (oldest, ..) = by_age.select_nth_unstable(CLIENTS_MAX / 16);
        for (_, id) in oldest {
            self.clients.remove(id);
        }
    }
}

impl Instance {
    /// Checks a push in Kafka's order, and returns its codec.
    fn admit(&mut self, push: &Push<'_>, now: Instant) -> Result<Compression, Error> {
        if self.is_terminated {
            return Err(Error::Terminated);
        }
        if push.is_last {
            self.is_terminated = true;
            self.latest = None;
        } else if self.last.is_some_and(|(at, was_push)| was_push && now < at + self.subscription.interval) {
            return Err(Error::TooEarly);
        }
        // After these errors, the client asks for its subscription at once.
        self.last = None;
        if push.subscription_id != self.subscription.id {
            return Err(Error::UnknownSubscription);
        }
        let compression = push.compression.ok_or(Error::UnknownCodec)?;
        self.last = Some((now, true));
        Ok(compression)
    }

    fn expiry(&self) -> Duration {
        EXPIRY_MIN.max(3 * self.subscription.interval)
    }
}
