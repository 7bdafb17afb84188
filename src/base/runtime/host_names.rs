//! Connects to hosts by name, and keeps doing so while the name server is slow or missing.
//!
//! Invariants:
//! * each connection asks for a lookup, so a host that has moved is found. At most one lookup of a name runs at a time;
//! * a lookup runs on a thread of its own and outlives the connection that asked for it, so a slow one helps the next attempt;
//! * once a name has had addresses, no connection waits longer than [`FRESH_WITHIN`] for newer ones. The callers check who answers there.

use crate::runtime::logging::{info, warn};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};

/// A healthy name server answers within this time. It is part of a failover without one.
const FRESH_WITHIN: Duration = Duration::from_millis(20);
/// A lookup that takes this long is logged.
const SLOW: Duration = Duration::from_secs(1);

static NAMES: LazyLock<Arc<HostNames>> = LazyLock::new(Arc::default);

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The name has never had an address.
    #[error(transparent)]
    Lookup(LookupError),
    /// The host has refused the connection, or has not responded.
    #[error("{error}{}", .lookup.as_ref().map(|lookup| format!(" at its last address; {lookup}")).unwrap_or_default())]
    Socket {
        /// The error of the last address.
        error: io::Error,
        /// Why the addresses may be outdated.
        lookup: Option<LookupError>,
    },
}

/// Why a lookup has found no address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// The host may exist.
    #[error("the lookup of its name got no answer from the name server")]
    Unanswered,
    /// The name is unknown or invalid.
    #[error("the lookup of its name failed: {0}")]
    Failed(String),
}

/// The hosts to which a process has connected.
#[derive(Debug, Default)]
pub(super) struct HostNames(Mutex<HashMap<String, Arc<Host>>>);

#[derive(Debug)]
struct Host {
    name: String,
    state: Mutex<State>,
    looked_up: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// From the last lookup that found any.
    addresses: Vec<SocketAddr>,
    running_since: Option<Instant>,
    /// That of the last lookup.
    error: Option<LookupError>,
    is_slow: bool,
}

/// Calls `open` with the addresses of HOST:PORT, and again if they change meanwhile. The lookup and `open` each get the time `limit`.
///
/// # Errors
/// The name has no address, or `open` fails or takes too long.
pub async fn connect_by_name<T, F: Future<Output = io::Result<T>>>(
    address: &str,
    limit: Duration,
    open: impl Fn(Vec<SocketAddr>) -> F,
) -> Result<T, ConnectError> {
    let open = |addresses| {
        let opened = timeout(limit, open(addresses));
        async {
            opened.await.unwrap_or_else(|_| Err(io::Error::new(io::ErrorKind::TimedOut, "the connection timed out")))
        }
    };
    if let Ok(literal) = address.parse() {
        return open(vec![literal]).await.map_err(|error| ConnectError::Socket { error, lookup: None });
    }
    let (name, port) =
        address.rsplit_once(':').and_then(|(name, port)| Some((name, port.parse().ok()?))).ok_or_else(|| {
            ConnectError::Socket { error: io::Error::other("the address is not HOST:PORT"), lookup: None }
        })?;
    let host = HostNames::current().host(name);
    host.refresh(limit).await.map_err(ConnectError::Lookup)?;
    loop {
        let mut addresses = host.state.lock().addresses.clone();
        let first = addresses[0];
        addresses.iter_mut().for_each(|address| address.set_port(port));
        tokio::select! {
            biased;
            opened = open(addresses) => {
                return opened.map_err(|error| ConnectError::Socket { error, lookup: host.state.lock().error.clone() });
            }
            () = host.wait_until(|state| !state.addresses.contains(&first)) => {}
        }
    }
}

impl HostNames {
    fn current() -> Arc<HostNames> {
        #[cfg(debug_assertions)]
        if let Some(names) = super::simulation::host_names() {
            return names;
        }
        NAMES.clone()
    }

    fn host(&self, name: &str) -> Arc<Host> {
        let new =
            |name: &String| Arc::new(Host { name: name.clone(), state: Mutex::default(), looked_up: Notify::new() });
        self.0.lock().entry(name.to_owned()).or_insert_with_key(new).clone()
    }
}

impl Host {
    /// Returns when there are addresses that are worth trying.
    async fn refresh(self: &Arc<Self>, limit: Duration) -> Result<(), LookupError> {
        let now = Instant::now();
        let (is_known, running_since) = {
            let mut state = self.state.lock();
            let before = state.running_since;
            state.running_since.get_or_insert(now);
            (!state.addresses.is_empty(), before)
        };
        if running_since.is_none() {
            self.begin_lookup();
        }
        let deadline = if is_known { running_since.unwrap_or(now) + FRESH_WITHIN } else { now + limit };
        let has_ended =
            timeout_at(deadline, self.wait_until(|state| state.running_since.is_none_or(|since| since > now))).await;
        let state = self.state.lock();
        if state.addresses.is_empty() {
            return Err(state.error.clone().filter(|_| has_ended.is_ok()).unwrap_or(LookupError::Unanswered));
        }
        Ok(())
    }

    fn begin_lookup(self: &Arc<Self>) {
        let host = self.clone();
        #[cfg(debug_assertions)]
        if let Some(simulation) = super::simulation::current() {
            super::spawn(async move { host.complete_lookup(simulation.look_up(&host.name).await) });
            return;
        }
        // Not on the blocking pool, whose threads delay the end of the process.
        let look_up = move || {
            let found = (host.name.as_str(), 0).to_socket_addrs();
            host.complete_lookup(found.map(Iterator::collect).map_err(|error| LookupError::from_system(&error)));
        };
        if let Err(error) = std::thread::Builder::new().name("lookup".into()).spawn(look_up) {
            self.complete_lookup(Err(LookupError::from_system(&error)));
        }
    }

    fn complete_lookup(&self, found: Result<Vec<SocketAddr>, LookupError>) {
        let mut state = self.state.lock();
        let duration = state.running_since.take().map(|since| since.elapsed()).unwrap_or_default();
        state.error = match found {
            Ok(addresses) if addresses.is_empty() => Some(LookupError::Failed("it has no address".into())),
            Ok(addresses) => {
                state.addresses = addresses;
                None
            }
            Err(error) => Some(error),
        };
        // An unknown name is ordinary: that of a pod vanishes during its restart.
        let is_slow = duration >= SLOW || state.error == Some(LookupError::Unanswered);
        let was_slow = std::mem::replace(&mut state.is_slow, is_slow);
        drop(state);
        self.looked_up.notify_waiters();
        let host = &self.name;
        if is_slow && !was_slow {
            let milliseconds = duration.as_millis();
            warn!(
                host,
                milliseconds,
                "the lookup of a name is slow or gets no answer; using its last address, if any. Check the name server"
            );
        } else if was_slow && !is_slow {
            info!(host, "the lookup of a name works again");
        }
    }

    async fn wait_until(&self, holds: impl Fn(&State) -> bool) {
        loop {
            let looked_up = self.looked_up.notified();
            if holds(&self.state.lock()) {
                return;
            }
            looked_up.await;
        }
    }
}

impl LookupError {
    fn from_system(error: &io::Error) -> LookupError {
        /// The standard library reports `EAI_AGAIN` only as the text of glibc, musl or Windows.
        const UNANSWERED: [&str; 3] = ["Temporary failure", "Try again", "(os error 11002)"];
        let text = error.to_string();
        if UNANSWERED.iter().any(|words| text.contains(words)) {
            return LookupError::Unanswered;
        }
        LookupError::Failed(text.trim_start_matches("failed to lookup address information: ").to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    const LIMIT: Duration = Duration::from_secs(3);

    /// A host whose lookup does not end by itself.
    fn unanswered(name: &str, last: &[&str]) -> Arc<Host> {
        let host = HostNames::current().host(name);
        let addresses = last.iter().map(|address| address.parse().unwrap()).collect();
        *host.state.lock() = State { addresses, running_since: Some(Instant::now()), ..State::default() };
        host
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_name_server_the_last_address_is_used_at_once() {
        unanswered("known.invalid", &["192.0.2.1:0"]);
        let began = Instant::now();
        let used = connect_by_name("known.invalid:9092", LIMIT, |addresses| ready(Ok(addresses))).await.unwrap();
        assert_eq!((used[0].to_string().as_str(), began.elapsed()), ("192.0.2.1:9092", FRESH_WITHIN));
    }

    #[tokio::test(start_paused = true)]
    async fn a_lookup_that_is_too_late_for_one_attempt_serves_the_next() {
        let host = unanswered("late.invalid", &[]);
        let connect = || connect_by_name("late.invalid:9092", LIMIT, |addresses| ready(Ok(addresses)));
        assert!(matches!(connect().await, Err(ConnectError::Lookup(LookupError::Unanswered))));
        host.complete_lookup(Ok(vec!["192.0.2.1:0".parse().unwrap()]));
        host.state.lock().running_since = Some(Instant::now());
        assert!(connect().await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_at_an_old_address_ends_when_the_new_one_is_known() {
        let host = unanswered("moved.invalid", &["192.0.2.1:0"]);
        let new: SocketAddr = "192.0.2.2:9092".parse().unwrap();
        let open =
            |addresses: Vec<SocketAddr>| async move { if addresses == [new] { Ok(()) } else { pending().await } };
        let answer = async {
            tokio::time::sleep(LIMIT / 2).await;
            host.complete_lookup(Ok(vec![new]));
        };
        tokio::join!(connect_by_name("moved.invalid:9092", LIMIT, open), answer).0.unwrap();
    }

    #[test]
    fn a_temporary_failure_does_not_show_that_a_name_is_unknown() {
        let error =
            |text| LookupError::from_system(&io::Error::other(format!("failed to lookup address information: {text}")));
        assert_eq!(error("Temporary failure in name resolution"), LookupError::Unanswered);
        assert_eq!(error("Name or service not known"), LookupError::Failed("Name or service not known".into()));
    }
}
