//! The state of brokers that is not in the metadata log: the time of their last heartbeat, and the position that they have applied.
//!
//! Invariants:
//! * a session belongs to one broker epoch. A new process of the same broker has none until its first heartbeat;
//! * a new active controller gives every unfenced broker a whole session, because it has not received their heartbeats. The exception is
//!   the broker in the process of the previous one, which has been silent since that controller's last message;
//! * what is missing here is replaced by a later offset, so that a broker waits longer rather than too short.
//!
//! Source: `BrokerHeartbeatManager`, `BrokerHeartbeatTracker`.

use crate::metadata::{Broker, ClusterImage};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, TimestampMs};
use std::collections::BTreeMap;
use std::time::Duration;

/// The sessions of all brokers.
#[derive(Debug)]
pub(super) struct Sessions {
    timeout_ms: i64,
    /// This node. Its own broker needs no session, as it lives and dies with the controller.
    local: BrokerId,
    /// The epoch in which this node became the active controller.
    active_in: Option<LeaderEpoch>,
    brokers: BTreeMap<BrokerId, Session>,
}

#[derive(Debug)]
struct Session {
    epoch: BrokerEpoch,
    /// When the last heartbeat arrived; `None` before the first one, and after the broker has stopped.
    last_heartbeat: Option<TimestampMs>,
    /// The offset of the last metadata record that the broker has applied.
    applied: Offset,
    /// The offset of its registration.
    registered_at: Offset,
    /// The offset that all others must have applied before the broker may stop.
    shutdown_at: Option<Offset>,
}

impl Session {
    fn new(epoch: BrokerEpoch, registered_at: Offset) -> Session {
        Session { epoch, last_heartbeat: None, applied: Offset(-1), registered_at, shutdown_at: None }
    }
}

impl Sessions {
    pub(super) fn new(timeout: Duration, local: BrokerId) -> Sessions {
        let timeout_ms = i64::try_from(timeout.as_millis()).unwrap_or(i64::MAX);
        Sessions { timeout_ms, local, active_in: None, brokers: BTreeMap::new() }
    }

    /// Begins new sessions if this node has become the active controller. `previous` is its predecessor, and how long that has been silent.
    pub(super) fn activate(&mut self, image: &ClusterImage, now: TimestampMs, previous: Option<(BrokerId, Duration)>) {
        if self.active_in >= Some(image.position.epoch) {
            return;
        }
        self.active_in = Some(image.position.epoch);
        let start = |id: BrokerId| {
            let silent_ms = previous.filter(|(previous, _)| *previous == id).map_or(0, |(_, time)| time.as_millis());
            // If it is running, it needs a moment to find this controller.
            TimestampMs(now.0 - i64::try_from(silent_ms).unwrap_or(i64::MAX).min(self.timeout_ms / 4 * 3))
        };
        let session = |broker: &Broker| {
            let mut session = Session::new(broker.epoch, last_offset(image));
            session.last_heartbeat = (!broker.fenced && broker.id != self.local).then(|| start(broker.id));
            (broker.id, session)
        };
        self.brokers = image.brokers.values().map(session).collect();
    }

    /// Extends all sessions, because this process could not receive heartbeats for a while.
    pub(super) fn restart(&mut self, now: TimestampMs) {
        for last in self.brokers.values_mut().filter_map(|session| session.last_heartbeat.as_mut()) {
            *last = now;
        }
    }

    /// Stores where a new registration is in the log.
    pub(super) fn register(&mut self, id: BrokerId, epoch: BrokerEpoch, registered_at: Offset) {
        let session = self.brokers.entry(id).or_insert_with(|| Session::new(epoch, registered_at));
        if session.epoch != epoch {
            *session = Session::new(epoch, registered_at);
        }
        session.registered_at = registered_at;
    }

    /// Extends the session of a registered broker.
    pub(super) fn touch(&mut self, image: &ClusterImage, id: BrokerId, applied: Offset, now: TimestampMs) {
        let Some(broker) = image.brokers.get(&id) else { return };
        let session = self.session(image, broker);
        (session.last_heartbeat, session.applied) = (Some(now), applied);
    }

    fn session(&mut self, image: &ClusterImage, broker: &Broker) -> &mut Session {
        let session = self.brokers.entry(broker.id).or_insert_with(|| Session::new(broker.epoch, last_offset(image)));
        if session.epoch != broker.epoch {
            *session = Session::new(broker.epoch, last_offset(image));
        }
        session
    }

    /// Whether a process with this registration is running, as far as the controller knows.
    pub(super) fn is_live(&self, broker: &Broker, now: TimestampMs) -> bool {
        let session = self.brokers.get(&broker.id).filter(|session| session.epoch == broker.epoch);
        session.and_then(|session| session.last_heartbeat).is_some_and(|last| now.0 - last.0 <= self.timeout_ms)
    }

    /// Whether this controller has received a heartbeat of this registration since it became active.
    pub(super) fn has_heartbeat(&self, broker: &Broker) -> bool {
        self.brokers.get(&broker.id).is_some_and(|session| session.epoch == broker.epoch && session.applied.0 >= 0)
    }

    /// The offset of the broker's registration, or a later one.
    pub(super) fn registered_at(&mut self, image: &ClusterImage, broker: &Broker) -> Offset {
        self.session(image, broker).registered_at
    }

    /// The offset at which the broker's controlled shutdown is complete.
    pub(super) fn shutdown_at(&mut self, image: &ClusterImage, broker: &Broker) -> Offset {
        *self.session(image, broker).shutdown_at.get_or_insert(last_offset(image))
    }

    pub(super) fn begin_shutdown(&mut self, id: BrokerId, at: Offset) {
        if let Some(session) = self.brokers.get_mut(&id) {
            session.shutdown_at = Some(at);
        }
    }

    /// Ends the session of a broker that may stop, so that its next process can register at once. Kafka 4.3 lets it wait.
    pub(super) fn end(&mut self, id: BrokerId) {
        if let Some(session) = self.brokers.get_mut(&id) {
            (session.last_heartbeat, session.shutdown_at) = (None, None);
        }
    }

    /// The offset that all active brokers have applied; `None` if there are none. The broker of this node applies records at once.
    pub(super) fn lowest_applied(&self, image: &ClusterImage) -> Option<Offset> {
        let active = image.brokers.values().filter(|broker| broker.is_active() && broker.id != self.local);
        let applied = active.map(|broker| match self.brokers.get(&broker.id) {
            Some(session) if session.epoch == broker.epoch => session.applied,
            Some(_) | None => Offset(-1),
        });
        applied.min()
    }

    /// The unfenced broker that has been silent for longest, if its session has ended.
    pub(super) fn expired(&self, image: &ClusterImage, now: TimestampMs) -> Option<BrokerId> {
        let silent = |broker: &&Broker| !broker.fenced && !self.is_live(broker, now) && self.needs_session(broker);
        let last = |broker: &&Broker| self.brokers.get(&broker.id).and_then(|session| session.last_heartbeat);
        image.brokers.values().filter(silent).min_by_key(last).map(|broker| broker.id)
    }

    /// The time since a broker's last heartbeat.
    pub(super) fn silence(&self, id: BrokerId, now: TimestampMs) -> Duration {
        let last = self.brokers.get(&id).and_then(|session| session.last_heartbeat).unwrap_or(now);
        Duration::from_millis(u64::try_from(now.0 - last.0).unwrap_or(0))
    }

    /// The time until the next session ends, unless a heartbeat extends it.
    pub(super) fn until_next_expiry(&self, now: TimestampMs) -> Option<Duration> {
        let heartbeats = self.brokers.values().filter_map(|session| session.last_heartbeat);
        let left_ms = heartbeats.filter_map(|last| u64::try_from(self.timeout_ms - (now.0 - last.0)).ok()).min()?;
        Some(Duration::from_millis(left_ms + 1))
    }

    /// The broker of this node has a session only if it sends heartbeats like the others.
    fn needs_session(&self, broker: &Broker) -> bool {
        broker.id != self.local || self.brokers.get(&broker.id).is_some_and(|session| session.last_heartbeat.is_some())
    }
}

/// The offset of the last record in the image.
fn last_offset(image: &ClusterImage) -> Offset {
    Offset(image.position.offset.0 - 1)
}
