//! A token that a thread renews before it expires.
//!
//! Invariants:
//! * a login waits for the source only if there is no valid token;
//! * one fetch runs at a time, and its result is kept even if the login that needed it was cancelled;
//! * the thread belongs to no runtime, so a hanging source delays no shutdown.
//!
//! Source: `ExpiringCredentialRefreshingLogin`.

use super::source::Failure;
use crate::runtime::logging::{info, warn};
use crate::runtime::{RepeatedErrors, Watched};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// A token is renewed after this part of the time that it has left. Connections log in again after half of it.
const RENEWED_AFTER_PART: u32 = 3;
/// A source may return the same token until it expires.
const PAUSE_MIN: Duration = Duration::from_millis(250);
/// The longest pause after a fetch that brought no valid token.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A token and its lifetime.
type Fetched = Result<(String, Duration), Failure>;

/// The current token of a source. Its thread ends when this is dropped.
pub(super) struct RenewedToken {
    state: watch::Receiver<State>,
    requests: SyncSender<()>,
}

#[derive(Default)]
struct State {
    token: String,
    /// `None` before the first token.
    expires_at: Option<Instant>,
    /// Why the last fetch failed.
    failure: Option<Failure>,
}

impl RenewedToken {
    /// Starts the thread. It first calls `fetch` when a token is needed.
    pub(super) fn start(fetch: impl FnMut() -> Fetched + Send + 'static) -> Result<RenewedToken, Failure> {
        let (published, state) = watch::channel(State::default());
        let (requests, requested) = sync_channel(1);
        let thread = std::thread::Builder::new().name("klamm-tokens".into());
        let started = thread.spawn(move || run(fetch, &published, &requested));
        started.map_err(|error| Failure::Passing(format!("could not start a thread: {error}")))?;
        Ok(RenewedToken { state, requests })
    }

    /// The valid token, or else the result of the next fetch. That may be a token which only this machine's clock takes for expired.
    pub(super) async fn get(&self) -> Result<String, Failure> {
        let mut states = self.state.clone();
        {
            #[expect(clippy::disallowed_methods, reason = "the request is sent under the lock")]
            let state = states.borrow_and_update();
            if !state.time_left().is_zero() {
                return Ok(state.token.clone());
            }
            self.renew();
        }
        states.changed().await.expect("the thread runs until the token is dropped");
        states.peek(|state| state.failure.clone().map_or_else(|| Ok(state.token.clone()), Err))
    }

    /// Starts a fetch, unless one is running.
    pub(super) fn renew(&self) {
        // A full channel has a request already.
        let _ = self.requests.try_send(());
    }
}

impl State {
    fn time_left(&self) -> Duration {
        self.expires_at.map_or(Duration::ZERO, |at| at.saturating_duration_since(Instant::now()))
    }

    /// The time until the next fetch.
    fn pause(&self) -> Duration {
        let left = self.time_left();
        let pause = if left.is_zero() { RETRY_PAUSE } else { (left / RENEWED_AFTER_PART).max(PAUSE_MIN) };
        if self.failure.is_some() { pause.min(RETRY_PAUSE) } else { pause }
    }

    /// Applies the result of a fetch that began at `since`.
    fn apply(&mut self, fetched: Fetched, since: Instant) {
        match fetched {
            Ok((token, lifetime)) => *self = State { token, expires_at: Some(since + lifetime), failure: None },
            Err(failure) => self.failure = Some(failure),
        }
    }
}

fn run(mut fetch: impl FnMut() -> Fetched, state: &watch::Sender<State>, requested: &Receiver<()>) {
    let mut pause = Duration::MAX;
    let mut failures = RepeatedErrors::every(WARNING_INTERVAL);
    while requested.recv_timeout(pause) != Err(RecvTimeoutError::Disconnected) {
        let since = Instant::now();
        let fetched = fetch();
        if let Err(Failure::Lasting(error) | Failure::Passing(error)) = &fetched {
            if failures.is_due() {
                let seconds = state.peek(State::time_left).as_secs();
                warn!(error, seconds, "could not fetch a token; logins fail once the last one has expired");
            }
        } else if failures.has_logged() {
            failures.end();
            info!("fetched a token again");
        }
        state.send_modify(|state| {
            // This result also serves the logins that arrived meanwhile. They send their requests under the same lock.
            let _ = requested.try_recv();
            state.apply(fetched, since);
            pause = state.pause();
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::sync::mpsc::{Sender, channel};

    const HOUR: Duration = Duration::from_secs(3600);

    /// An identity provider that responds when the test does.
    struct Provider(Receiver<Sender<Fetched>>);

    impl Provider {
        fn start() -> (Provider, RenewedToken) {
            let (requests, received) = channel();
            let fetch = move || {
                let (reply, response) = channel();
                let _ = requests.send(reply);
                response.recv().unwrap_or(Err(down()))
            };
            (Provider(received), RenewedToken::start(fetch).unwrap())
        }

        fn next_request(&self) -> Sender<Fetched> {
            self.0.recv_timeout(Duration::from_secs(30)).expect("a token is requested")
        }
    }

    fn down() -> Failure {
        Failure::Passing("down".into())
    }

    #[tokio::test]
    async fn no_login_waits_for_a_hanging_or_failing_provider_while_the_token_is_valid() {
        let (provider, token) = Provider::start();
        assert_eq!(token.get().now_or_never(), None, "this login is cancelled");
        provider.next_request().send(Ok(("first".into(), HOUR))).unwrap();
        assert_eq!(token.get().await.unwrap(), "first");
        token.renew();
        let hanging = provider.next_request();
        assert_eq!(token.get().now_or_never(), Some(Ok("first".into())));
        drop(hanging);
        token.state.clone().wait_for(|state| state.failure.is_some()).await.unwrap();
        assert_eq!(token.get().now_or_never(), Some(Ok("first".into())));
        assert_eq!(token.state.peek(State::pause), RETRY_PAUSE);
    }

    #[tokio::test]
    async fn a_token_is_renewed_without_a_login_until_it_is_dropped() {
        let (provider, token) = Provider::start();
        token.renew();
        provider.next_request().send(Ok(("first".into(), Duration::from_secs(1)))).unwrap();
        provider.next_request().send(Ok(("second".into(), HOUR))).unwrap();
        token.state.clone().wait_for(|state| state.token == "second").await.unwrap();
        drop(token);
        assert_eq!(provider.0.recv_timeout(Duration::from_secs(30)).err(), Some(RecvTimeoutError::Disconnected));
    }

    #[tokio::test]
    async fn after_the_expiry_a_login_gets_the_error_of_the_provider() {
        let mut tokens = [("short".to_owned(), Duration::ZERO)].into_iter();
        let token = RenewedToken::start(move || tokens.next().ok_or_else(down)).unwrap();
        assert_eq!(token.get().await.unwrap(), "short");
        assert_eq!(token.get().await, Err(down()));
    }
}
