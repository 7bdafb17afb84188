//! Pings the active controller, examines the brokers that it suspects, and detects its loss.
//!
//! Invariants:
//! * a refused connection counts only after this controller has responded at the same address, and while no connection is open;
//! * a pause of this process does not count as silence of the controller.
//!
//! Choices:
//! * The controller normally holds its response to a ping until the next ping is due. It can then reach the node at any
//!   time without opening a connection: an early response asks the node to test a suspected broker's port (a *probe*).
//! * Each node alternates between two connections. Three lost packets in a row stop one TCP connection for 1.4 s. At
//!   1 % loss, that happens within hours.
//! * A controller announces support for pings in its registration. A broker announces it by sending its first ping.
//!   Apache Kafka and older versions of Klamm do not support pings. Their controllers must not be pinged, and their
//!   brokers must not be fenced for missing pings.

use super::messages::{Ping, Pong, decode, encode};
use super::prober::Examinations;
use super::thread::{Liveness, OwnedTask};
use crate::client::{Connection, Probe, Settings, address, probe};
use crate::liveness::timings::{
    CONNECT_PAUSE, ELECTION_WITHIN, LANES, LATENESS_MAX, PING_CHECK_INTERVAL, PING_TIMEOUT, PORT_TIMEOUT,
    QUICK_ATTEMPTS, QUICK_PAUSE, SILENCE_MAX, SUSPICIOUS_SILENCE,
};
use crate::metadata::Published;
use crate::runtime::{DiskCondition, Watched, take_current};
use crate::types::{BrokerId, TopicId};
use crate::wire::api::PING_MESSAGE;
use futures_util::future::{BoxFuture, join, join_all};
use kafka_protocol::messages::EnvelopeRequest;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until};
use uuid::Uuid;

/// The active controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Its node id.
    pub id: BrokerId,
    /// The epoch of its election.
    pub epoch: i32,
    /// Its address, as HOST:PORT.
    pub address: String,
}

/// How a controller was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Its connections are closed, and it refuses new ones.
    Died,
    /// Another process responds in its place.
    Restarted,
    /// It does not respond.
    Silent,
}

/// The broker of this process, as a witness for the controller.
#[derive(Clone, Debug)]
pub struct Witness {
    /// Its incarnation.
    pub incarnation: Uuid,
    /// The name of the listener for connections between brokers.
    pub listener: String,
    /// The settings for these connections.
    pub to_brokers: Settings,
}

/// The broker in the process of a lost controller.
#[derive(Clone, Copy, Debug)]
pub struct Predecessor {
    /// Its node id.
    pub id: BrokerId,
    /// Its incarnation.
    pub incarnation: Uuid,
    /// How it was lost.
    pub loss: Loss,
    /// The time of the controller's last response.
    pub last_sign: Instant,
    /// When its last connection closed, if none is open.
    pub closed_at: Option<Instant>,
}

/// Receives news of the active controller: its loss, or `None` with each response.
type Listener = Box<dyn Fn(&Target, Option<Loss>, DiskCondition) + Send + Sync>;

/// A node as the sender of pings.
pub struct Pinger {
    node: BrokerId,
    to_controllers: Settings,
    published: Arc<Published>,
    disk: watch::Receiver<DiskCondition>,
    listener: Listener,
    witness: OnceLock<Witness>,
    contact: Mutex<Option<Arc<Contact>>>,
}

/// The contact with one controller in one epoch.
struct Contact {
    target: Target,
    began_at: Instant,
    state: Mutex<ContactState>,
    closed: Notify,
    examinations: Mutex<Option<Examinations>>,
}

#[derive(Clone, Copy, Default)]
struct ContactState {
    process: Option<u64>,
    last_sign: Option<Instant>,
    open_lanes: u8,
    closed_at: Option<Instant>,
    loss: Option<Loss>,
}

impl Pinger {
    /// `listener` is called on the thread for pings, and must not block. It also gets the condition of the controller's disk.
    pub fn new(
        node: BrokerId,
        to_controllers: Settings,
        (published, disk): (Arc<Published>, watch::Receiver<DiskCondition>),
        listener: Listener,
    ) -> Arc<Pinger> {
        let to_controllers = Settings { timeout: PING_TIMEOUT, ..to_controllers };
        let witness = OnceLock::new();
        Arc::new(Pinger { node, to_controllers, published, disk, listener, witness, contact: Mutex::default() })
    }

    /// Lets the pings speak for the broker of this process, too.
    pub fn set_witness(&self, witness: Witness) {
        let _ = self.witness.set(witness);
    }

    /// The broker of this process, if it has one.
    pub fn witness(&self) -> Option<&Witness> {
        self.witness.get()
    }

    /// Whether the disk of this node is slow, but not stuck.
    pub fn has_slow_disk(&self) -> bool {
        self.disk.current() == DiskCondition::Slow
    }

    /// Returns, once, the broker of the previous controller if that was lost a moment ago.
    pub fn take_predecessor(&self) -> Option<Predecessor> {
        let contact = self.contact.lock().take()?;
        // Only an active controller registers brokers, so this is still the process that was lost.
        let image = self.published.image();
        let broker = image.brokers.get(&contact.target.id)?;
        let ContactState { last_sign, closed_at, loss, .. } = *contact.state.lock();
        // It may have failed before its first response.
        let is_overdue = last_sign.is_none() && broker.sends_probes() && contact.began_at.elapsed() >= SILENCE_MAX;
        let loss = loss.or(is_overdue.then_some(Loss::Silent))?;
        let last_sign = last_sign.unwrap_or(contact.began_at);
        let predecessor = Predecessor { id: broker.id, incarnation: broker.incarnation, loss, last_sign, closed_at };
        (last_sign.elapsed() < ELECTION_WITHIN).then_some(predecessor)
    }

    /// Pings each active controller until another one is elected. Never returns.
    pub async fn run<T: Clone + Send + Sync>(
        self: Arc<Self>,
        liveness: Arc<Liveness>,
        mut active: watch::Receiver<Option<T>>,
        target_of: fn(&T) -> Target,
    ) {
        let mut current: Option<(Target, Option<OwnedTask>)> = None;
        loop {
            let target = take_current(&mut active).as_ref().map(target_of);
            if let Some(target) = target
                && current.as_ref().is_none_or(|(known, _)| *known != target)
            {
                let task = (target.id != self.node).then(|| self.clone().start(&liveness, target.clone()));
                current = Some((target, task));
            }
            if active.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    fn start(self: Arc<Self>, liveness: &Liveness, target: Target) -> OwnedTask {
        let contact = Arc::new(Contact {
            target,
            began_at: Instant::now(),
            state: Mutex::default(),
            closed: Notify::new(),
            examinations: Mutex::default(),
        });
        *self.contact.lock() = Some(contact.clone());
        liveness.spawn(self.follow(contact))
    }

    fn follow(self: Arc<Self>, contact: Arc<Contact>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let _examining = Examining(&contact);
            let mut images = self.published.subscribe();
            while !take_current(&mut images).answers_pings(contact.target.id) {
                if images.changed().await.is_err() {
                    return;
                }
            }
            drop(images);
            join(join_all((0..LANES).map(|lane| self.run_lane(&contact, lane))), self.watch(&contact)).await;
        })
    }

    async fn run_lane(&self, contact: &Contact, lane: u8) {
        let mut failures = 0;
        while contact.state.lock().loss != Some(Loss::Restarted) {
            // Apache Kafka can replace the controller in place, and logs an error for each ping.
            if self.published.image().answers_pings(contact.target.id)
                && let Ok(mut connection) = Connection::open(&contact.target.address, &self.to_controllers).await
                && self.ping(contact, &mut connection, lane).await.is_some()
            {
                contact.count_lane(1);
                while self.ping(contact, &mut connection, lane).await.is_some() {
                    failures = 0;
                }
                contact.count_lane(-1);
            }
            sleep(if failures < QUICK_ATTEMPTS { QUICK_PAUSE } else { CONNECT_PAUSE }).await;
            failures = failures.saturating_add(1);
        }
    }

    /// Sends a ping and handles its response. `None` if the connection is of no further use.
    async fn ping(&self, contact: &Contact, connection: &mut Connection, lane: u8) -> Option<()> {
        let ping = Ping {
            node: self.node,
            incarnation: self.witness().map(|witness| TopicId(witness.incarnation)),
            lane,
            findings: contact.examinations.lock().as_ref().map(Examinations::findings).unwrap_or_default(),
            has_slow_disk: self.has_slow_disk(),
        };
        let request = EnvelopeRequest::default().with_request_data(encode(PING_MESSAGE, &ping));
        let response = connection.ask(|_| request).await.ok()?;
        let pong = decode::<Pong>(&response.response_data?).filter(|pong| pong.node == contact.target.id)?;
        if *contact.state.lock().process.get_or_insert(pong.process) != pong.process {
            self.report(contact, Loss::Restarted);
            return None;
        }
        {
            let mut state = contact.state.lock();
            state.last_sign = Some(Instant::now());
            state.loss = None;
        }
        let disk = if pong.has_slow_disk { DiskCondition::Slow } else { DiskCondition::Responsive };
        (self.listener)(&contact.target, None, disk);
        if let Some(Witness { listener, to_brokers, .. }) = self.witness() {
            let image = self.published.image();
            let address_of = |id| {
                let endpoint = image.brokers.get(&id)?.endpoints.iter().find(|endpoint| endpoint.name == *listener)?;
                Some(address(&endpoint.host, endpoint.port))
            };
            let mut examinations = contact.examinations.lock();
            let examinations = examinations.get_or_insert_with(|| Examinations::by_requests(to_brokers.clone()));
            examinations.update(&pong.cases, address_of);
        }
        Some(())
    }

    /// Reports the death or the silence of the controller.
    async fn watch(&self, contact: &Contact) {
        let mut attentive_since = Instant::now();
        let mut probes = 0;
        let mut previous = Probe::Unknown;
        loop {
            let ContactState { last_sign, closed_at, loss, .. } = *contact.state.lock();
            if loss == Some(Loss::Restarted) {
                return;
            }
            let now = Instant::now();
            let silent_since = last_sign.map_or(now, |time| time.max(attentive_since));
            if now >= silent_since + SILENCE_MAX {
                self.report(contact, Loss::Silent);
            }
            let mut next = (silent_since + SUSPICIOUS_SILENCE).max(now + PING_CHECK_INTERVAL);
            if closed_at.is_none() {
                probes = 0;
                previous = Probe::Unknown;
            } else if probes < QUICK_ATTEMPTS {
                probes += 1;
                let probed = probe(&self.to_controllers.client_id, &contact.target.address, PORT_TIMEOUT).await;
                if std::mem::replace(&mut previous, probed) == Probe::Refused && probed == Probe::Refused {
                    // Repeated, because the quorum may handle a last message of the controller after the first report.
                    self.report(contact, Loss::Died);
                }
                next = now + QUICK_PAUSE;
            }
            tokio::select! {
                biased;
                () = contact.closed.notified() => {}
                () = sleep_until(next) => {}
            }
            if Instant::now() > next + LATENESS_MAX {
                attentive_since = Instant::now();
            }
        }
    }

    fn report(&self, contact: &Contact, loss: Loss) {
        {
            let known = &mut contact.state.lock().loss;
            if loss != Loss::Silent || known.is_none() {
                *known = Some(loss);
            }
        }
        (self.listener)(&contact.target, Some(loss), DiskCondition::Responsive);
    }
}

impl Contact {
    fn count_lane(&self, change: i8) {
        let mut state = self.state.lock();
        state.open_lanes = state.open_lanes.saturating_add_signed(change);
        state.closed_at = (state.open_lanes == 0).then(Instant::now);
        if state.closed_at.is_some() {
            self.closed.notify_one();
        }
    }
}

/// Ends the examinations for a controller together with the pings to it.
struct Examining<'a>(&'a Contact);

impl Drop for Examining<'_> {
    fn drop(&mut self) {
        self.0.examinations.lock().take();
    }
}
