//! Connections beyond a limit, on a listener that nodes share with clients.
//!
//! Invariants:
//! * such a connection avoids its penalty only if its first request has the client id of a node, and its login has a node's permission;
//! * few connections beyond the limits on their number are open, and only for a short time. New ones displace old ones, so silent clients
//!   cannot keep a node out.

use crate::api::nodes::is_node_client_id;
use crate::net::Stream;
use klamm_base::system::descriptor_limit;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

/// A node sends its first request at once.
const FIRST_REQUEST_WITHIN: Duration = Duration::from_secs(1);
/// How long an examination is safe from newer ones.
const EXAMINATION_TIME_MIN: Duration = Duration::from_millis(100);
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
}

/// The connections beyond the limits on their number that may still turn out to be nodes, oldest first.
#[derive(Default)]
pub(super) struct Examinations(VecDeque<(Instant, oneshot::Sender<()>)>);

impl Examinations {
    /// Makes room for another connection.
    pub(super) async fn begin(&mut self) -> Excess {
        self.0.retain(|(_, place)| !place.is_closed());
        if self.0.len() >= (descriptor_limit() / DESCRIPTORS_PER_EXAMINATION).min(EXAMINATIONS_MAX)
            && let Some((since, mut oldest)) = self.0.pop_front()
        {
            let _ = timeout_at(since + EXAMINATION_TIME_MIN, oldest.closed()).await;
        }
        let (holder, place) = oneshot::channel();
        let since = Instant::now();
        self.0.push_back((since, holder));
        Excess { penalty: Penalty::CloseAfter(Duration::ZERO), since, place: Some(place) }
    }
}

impl Excess {
    pub(super) fn of_rate(penalty: Penalty) -> Excess {
        Excess { penalty, since: Instant::now(), place: None }
    }

    /// A future that ends when the connection has had its time to log in. Dropping it ends the examination.
    pub(crate) fn take_expiry(&mut self) -> Option<impl Future<Output = ()> + use<>> {
        let place = self.place.take()?;
        Some(async { _ = timeout(EXAMINATION_TIME_MAX, place).await })
    }

    /// Whether the first request, which stays unread, has the client id of a node.
    pub(crate) async fn claims_to_be_node(stream: &mut Stream) -> bool {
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

    #[test]
    fn only_a_whole_client_id_is_found() {
        let request = b"\0\0\0\x12\0\x12\0\0\0\0\0\x01\0\x08broker-1";
        assert_eq!(client_id(request), Some("broker-1"));
        assert!((0..request.len()).all(|length| client_id(&request[..length]).is_none()));
    }

    #[tokio::test(start_paused = true)]
    async fn new_connections_displace_silent_ones_that_have_had_their_time() {
        let mut examinations = Examinations::default();
        let since = Instant::now();
        let mut expiries = Vec::new();
        for _ in 0..=EXAMINATIONS_MAX {
            expiries.push(examinations.begin().await.take_expiry().unwrap());
        }
        assert!((EXAMINATION_TIME_MIN..EXAMINATION_TIME_MAX).contains(&since.elapsed()));
        assert_eq!(expiries.remove(0).now_or_never(), Some(()));
        assert_eq!(expiries.pop().unwrap().now_or_never(), None);
    }
}
