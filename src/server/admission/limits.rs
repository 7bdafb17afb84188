//! Connection limits: `max.connections`, `max.connections.per.ip` and its overrides, and `max.connection.creation.rate`.
//!
//! Invariant: changed limits apply to new connections; existing ones stay open.
//!
//! Source: `kafka.network.ConnectionQuotas`.

use crate::config::BrokerConfig;
use crate::runtime::Watched;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The longest wait for `max.connection.creation.rate`. Clients give up on a connection after about this time.
const PACE_WAIT_MAX: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Limits {
    config: watch::Receiver<Arc<BrokerConfig>>,
    /// The number of connections, including one that is about to be accepted.
    open: Arc<watch::Sender<u32>>,
    addresses: Arc<Mutex<HashMap<IpAddr, u32>>>,
    /// When the last connections would have been accepted at an even pace.
    paced_until: Mutex<Instant>,
}

/// A reserved connection within the overall limit, released on drop.
#[derive(Debug)]
pub(super) struct Reservation {
    open: Arc<watch::Sender<u32>>,
}

/// A connection that counts towards the limits until dropped.
#[derive(Debug)]
pub(crate) struct Admission {
    address: IpAddr,
    addresses: Arc<Mutex<HashMap<IpAddr, u32>>>,
    _reservation: Reservation,
}

impl Limits {
    pub(crate) fn new(config: watch::Receiver<Arc<BrokerConfig>>) -> Limits {
        Limits {
            config,
            open: Arc::new(watch::Sender::new(0)),
            addresses: Arc::default(),
            paced_until: Mutex::new(Instant::now()),
        }
    }

    /// Reserves a connection, unless the overall limit is reached.
    pub(super) fn try_reserve(&self) -> Option<Reservation> {
        let max = self.config.current().network.connections_max;
        let is_taken = self.open.send_if_modified(|open| {
            let is_free = *open < max;
            *open += u32::from(is_free);
            is_free
        });
        is_taken.then(|| Reservation { open: self.open.clone() })
    }

    /// Waits until the overall limit allows another connection.
    pub(super) async fn reserve(&self) -> Reservation {
        // Subscribe before checking the count, so that a connection that closes in between is not missed.
        let (mut config, mut open) = (self.config.clone(), self.open.subscribe());
        loop {
            config.mark_unchanged();
            open.mark_unchanged();
            if let Some(reservation) = self.try_reserve() {
                return reservation;
            }
            tokio::select! {
                closed = open.changed() => closed.expect("the sender is a field of self"),
                // If the configuration can no longer change, only a closed connection can make room.
                Ok(()) = config.changed() => {}
            }
        }
    }

    /// How long a new connection must wait for the rate; `None` if too many wait already. Those of one second may come at once.
    pub(super) fn pace(&self) -> Option<Duration> {
        const SECOND: Duration = Duration::from_secs(1);
        let rate = self.config.current().network.connections_per_second_max;
        if rate == i32::MAX.unsigned_abs() {
            return Some(Duration::ZERO);
        }
        let now = Instant::now();
        let mut until = self.paced_until.lock();
        let next = now.max(*until) + SECOND / rate.max(1);
        let wait = Some((next - now).saturating_sub(SECOND)).filter(|wait| *wait <= PACE_WAIT_MAX)?;
        *until = next;
        Some(wait)
    }

    /// The number of connections that an address may have.
    pub(super) fn address_max(&self, address: IpAddr) -> u32 {
        let network = &self.config.current().network;
        network.connections_per_address_overrides.get(&address).copied().unwrap_or(network.connections_per_address_max)
    }

    /// Admits a connection from `address`, unless that address has reached its limit.
    pub(super) fn admit(&self, address: IpAddr, reservation: Reservation) -> Option<Admission> {
        let max = self.address_max(address);
        let mut addresses = self.addresses.lock();
        let count = addresses.entry(address).or_default();
        if *count >= max {
            if *count == 0 {
                addresses.remove(&address);
            }
            return None;
        }
        *count += 1;
        Some(Admission { address, addresses: self.addresses.clone(), _reservation: reservation })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.open.send_modify(|open| *open -= 1);
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        let mut addresses = self.addresses.lock();
        if let Some(count) = addresses.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                addresses.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerConfig;

    type Changes = watch::Sender<Arc<BrokerConfig>>;

    fn config(all: u32, per_address: u32, overrides: &[(&str, u32)]) -> Arc<BrokerConfig> {
        let mut config = BrokerConfig::default();
        let network = &mut config.network;
        (network.connections_max, network.connections_per_address_max) = (all, per_address);
        network.connections_per_address_overrides =
            overrides.iter().map(|(address, max)| (address.parse().unwrap(), *max)).collect();
        Arc::new(config)
    }

    fn limits(all: u32, per_address: u32, overrides: &[(&str, u32)]) -> (Limits, Changes) {
        let changes = watch::Sender::new(config(all, per_address, overrides));
        (Limits::new(changes.subscribe()), changes)
    }

    #[tokio::test(start_paused = true)]
    async fn new_connections_are_paced_after_those_of_a_second() {
        let mut config = BrokerConfig::default();
        config.network.connections_per_second_max = 10;
        let changes = watch::Sender::new(Arc::new(config));
        let (limits, start) = (Limits::new(changes.subscribe()), Instant::now());
        for (count, seconds) in [(10, 0), (30, 3)] {
            for _ in 0..count {
                tokio::time::sleep(limits.pace().unwrap()).await;
            }
            assert_eq!(start.elapsed().as_secs(), seconds);
        }
        assert_eq!((0..1000).filter_map(|_| limits.pace()).max(), Some(PACE_WAIT_MAX));
    }

    #[tokio::test]
    async fn connections_from_an_address_are_limited() {
        let (limits, _changes) = limits(100, 2, &[("10.0.0.1", 0), ("10.0.0.2", 3)]);
        let mut kept = Vec::new();
        for (address, admitted) in [("10.0.0.1", 0), ("10.0.0.2", 3), ("10.0.0.3", 2)] {
            let address: IpAddr = address.parse().unwrap();
            for attempt in 0..5 {
                let admission = limits.admit(address, limits.reserve().await);
                assert_eq!(admission.is_some(), attempt < admitted, "{address} {attempt}");
                kept.extend(admission);
            }
        }
        kept.clear();
        assert!(limits.addresses.lock().is_empty());
        assert!(limits.admit("10.0.0.3".parse().unwrap(), limits.reserve().await).is_some());
    }

    #[tokio::test]
    async fn a_closed_connection_makes_room_at_the_overall_limit() {
        let (limits, changes) = limits(1, 10, &[]);
        let admission = limits.admit("::1".parse().unwrap(), limits.reserve().await).unwrap();
        assert!(limits.reserve().now_or_never().is_none());
        drop(admission);
        assert!(limits.reserve().now_or_never().is_some());
        drop(changes);
    }

    #[tokio::test]
    async fn changed_limits_apply_at_once_and_wake_waiting_connections() {
        let (limits, changes) = limits(1, 10, &[]);
        let first = limits.admit("::1".parse().unwrap(), limits.reserve().await).unwrap();
        let mut waiting = Box::pin(limits.reserve());
        assert!((&mut waiting).now_or_never().is_none());
        changes.send_replace(config(2, 1, &[]));
        let reservation = waiting.await;
        assert!(limits.admit("::1".parse().unwrap(), reservation).is_none(), "the new limit is one per address");
        changes.send_replace(config(1, 1, &[]));
        assert!(limits.reserve().now_or_never().is_none(), "the open connection still counts");
        drop(first);
        assert!(limits.reserve().now_or_never().is_some());
    }

    use futures_util::FutureExt;
}
