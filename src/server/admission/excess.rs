//! Connections beyond a limit, on a listener that nodes share with clients.
//!
//! Invariants:
//! * such a connection avoids its penalty only if its first request has the client id of a node, and its login has a node's permission;
//! * few connections beyond the limits on their number are open, and only for a short time. New ones displace old ones, the silent ones
//!   first and quickly, so these can neither keep a node out nor fill the backlog in front of it. Nor can the logins of one
//!   host, because only a few of them get their time.

use crate::api::nodes::is_node_client_id;
use crate::net::Stream;
use klamm_base::system::descriptor_limit;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

/// A node sends its first request at once.
const FIRST_REQUEST_WITHIN: Duration = Duration::from_secs(1);
/// How long a connection that has sent nothing is safe from newer ones.
const SILENT_TIME_MIN: Duration = Duration::from_millis(2);
/// The same for one that may be logging in.
const EXAMINATION_TIME_MIN: Duration = Duration::from_millis(100);
/// Further logins from the same host count as silent. Loopback has no such limit, because it is the address of nodes and clients alike.
const LOGINS_PER_HOST: usize = 4;
const EXAMINATION_TIME_MAX: Duration = Duration::from_secs(5);
/// Examinations may take half of the file descriptors that are reserved for nodes.
const DESCRIPTORS_PER_EXAMINATION: usize = 32;
const EXAMINATIONS_MAX: usize = 64;
/// The position of the client id in a request, after the length, API key, version and correlation id.
const CLIENT_ID_AT: usize = 12;
/// Enough for the header of a node's request.
const PREVIEW_BYTES: usize = 64;

/// What happens to a client's connection beyond a limit.
#[derive(Clone, Copy, Debug)]
pub(super) enum Penalty {
    /// It is served after this time.
    Delay(Duration),
    /// It is closed after this time, which keeps the client from connecting again at once.
    CloseAfter(Duration),
}

/// The penalty that a connection gets unless it comes from a node.
#[derive(Debug)]
pub(crate) struct Excess {
    penalty: Penalty,
    since: Instant,
    /// Ends when a newer connection takes the place. `None` if only a rate is exceeded.
    place: Option<oneshot::Receiver<()>>,
    has_sent: Arc<AtomicBool>,
}

/// The connections beyond the limits on their number that may still turn out to be nodes, oldest first.
#[derive(Default)]
pub(super) struct ExcessPlaces(VecDeque<Place>);

struct Place {
    host: IpAddr,
    since: Instant,
    has_sent: Arc<AtomicBool>,
    holder: oneshot::Sender<()>,
}

impl ExcessPlaces {
    /// Takes a place for another connection.
    pub(super) async fn take(&mut self, host: IpAddr) -> Excess {
        self.make_room((descriptor_limit() / DESCRIPTORS_PER_EXAMINATION).clamp(1, EXAMINATIONS_MAX)).await;
        let (holder, place) = oneshot::channel();
        let since = Instant::now();
        let has_sent = Arc::<AtomicBool>::default();
        self.0.push_back(Place { host, since, has_sent: has_sent.clone(), holder });
        Excess { penalty: Penalty::CloseAfter(Duration::ZERO), since, place: Some(place), has_sent }
    }

    async fn make_room(&mut self, places_max: usize) {
        loop {
            self.0.retain(|place| !place.holder.is_closed());
            if self.0.len() < places_max {
                return;
            }
            let (safe_until, at) = self.safe_times().zip(0..).min().expect("there is a place");
            if safe_until <= Instant::now() {
                self.0.remove(at);
            } else {
                let _ = timeout_at(safe_until, self.0[at].holder.closed()).await;
            }
        }
    }

    /// Until when each place is safe from newer connections.
    fn safe_times(&self) -> impl Iterator<Item = Instant> {
        let mut logins = BTreeMap::<IpAddr, usize>::new();
        self.0.iter().map(move |place| {
            let earlier = logins.entry(place.host).or_default();
            let is_login =
                place.has_sent.load(Ordering::Relaxed) && (*earlier < LOGINS_PER_HOST || place.host.is_loopback());
            *earlier += usize::from(is_login);
            place.since + if is_login { EXAMINATION_TIME_MIN } else { SILENT_TIME_MIN }
        })
    }
}

impl Excess {
    pub(super) fn of_rate(penalty: Penalty) -> Excess {
        Excess { penalty, since: Instant::now(), place: None, has_sent: Arc::default() }
    }

    /// A future that ends when the connection has had its time to log in. Dropping it ends the examination.
    pub(crate) fn take_expiry(&mut self) -> Option<impl Future<Output = ()> + use<>> {
        let place = self.place.take()?;
        Some(async { _ = timeout(EXAMINATION_TIME_MAX, place).await })
    }

    /// Waits for the first bytes. A connection that has sent some keeps its place longer than a silent one.
    pub(crate) async fn wait_for_bytes(&self, socket: &TcpStream) {
        if timeout_at(self.since + FIRST_REQUEST_WITHIN, socket.peek(&mut [0])).await.is_ok() {
            self.has_sent.store(true, Ordering::Relaxed);
        }
    }

    /// Whether the first request, which stays unread, has the client id of a node.
    pub(crate) async fn claims_to_be_node(&self, stream: &mut Stream) -> bool {
        if !self.has_sent.load(Ordering::Relaxed) {
            return false;
        }
        let mut start = [0; PREVIEW_BYTES];
        let Ok(Ok(count)) = timeout(FIRST_REQUEST_WITHIN, stream.preview(&mut start)).await else { return false };
        client_id(&start[..count]).is_some_and(is_node_client_id)
    }

    /// Waits until the penalty is over. Returns whether the client may stay.
    pub(crate) async fn apply_penalty(&self) -> bool {
        let (Penalty::Delay(pause) | Penalty::CloseAfter(pause)) = self.penalty;
        sleep_until(self.since + pause).await;
        matches!(self.penalty, Penalty::Delay(_))
    }
}

fn client_id(request: &[u8]) -> Option<&str> {
    let (length, rest) = request.get(CLIENT_ID_AT..)?.split_first_chunk()?;
    str::from_utf8(rest.get(..usize::from(u16::from_be_bytes(*length)))?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::net::Ipv4Addr;

    const HOST: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

    #[test]
    fn only_a_whole_client_id_is_found() {
        let request = b"\0\0\0\x12\0\x12\0\0\0\0\0\x01\0\x08broker-1";
        assert_eq!(client_id(request), Some("broker-1"));
        assert!((0..request.len()).all(|length| client_id(&request[..length]).is_none()));
    }

    #[tokio::test]
    async fn an_accepted_connection_is_silent_until_it_sends() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (socket, _) = listener.accept().await.unwrap();
        let excess = ExcessPlaces::default().take(HOST).await;
        assert_eq!(excess.wait_for_bytes(&socket).now_or_never(), None);
        std::io::Write::write_all(&mut client, b"x").unwrap();
        excess.wait_for_bytes(&socket).await;
        assert!(excess.has_sent.load(Ordering::Relaxed));
    }

    #[tokio::test(start_paused = true)]
    async fn silent_connections_pass_quickly_and_leave_a_login_its_time() {
        let mut places = ExcessPlaces::default();
        let since = Instant::now();
        let mut login = places.take(HOST).await;
        login.has_sent.store(true, Ordering::Relaxed);
        let mut expiry = Box::pin(login.take_expiry().unwrap());
        let mut silent = Vec::new();
        while (&mut expiry).now_or_never().is_none() {
            silent.push(places.take(HOST).await.take_expiry().unwrap());
        }
        assert!((EXAMINATION_TIME_MIN..2 * EXAMINATION_TIME_MIN).contains(&since.elapsed()));
        assert!(silent.len() > 1000, "{}", silent.len());
        assert_eq!(silent.remove(0).now_or_never(), Some(()));
        assert_eq!(silent.pop().unwrap().now_or_never(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn the_unfinished_logins_of_one_host_do_not_fill_the_backlog() {
        let mut places = ExcessPlaces::default();
        let since = Instant::now();
        let mut logins = Vec::new();
        for _ in 0..1000 {
            let login = places.take(HOST).await;
            login.has_sent.store(true, Ordering::Relaxed);
            logins.push(login);
        }
        assert!(since.elapsed() < 2 * EXAMINATION_TIME_MIN, "{:?}", since.elapsed());
    }
}
