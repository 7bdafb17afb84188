//! One client connection: reads requests, handles them in order and sends the responses.
//!
//! Invariants:
//! * consecutive Produce requests are appended as one run. Each is validated and appended before the next; only their waits for replicas
//!   and the disk overlap. So do those of consecutive commits. Any other request is a barrier: it starts after all earlier responses and
//!   ends before the next request (like the muted channel in Kafka);
//! * reading stops while too many bytes are [unanswered](waiting);
//! * no finished response waits while a later request does;
//! * a connection that waits (long poll, replicas, full socket, memory budget, controller) holds no lock and no worker thread, and the
//!   wait ends when the broker stops;
//! * a client that exceeds its quota is muted after the response that reports the throttle time. Until then, nothing is read or handled,
//!   and the connection does not count as idle;
//! * a client that never pauses yields to other connections, and its responses are sent before too many accumulate.

pub(super) mod authentication;
mod commit;
mod end_txn;
mod faults;
mod login;
mod produce;
pub(super) mod session;
mod waiting;

use super::admission::Admission;
use super::requests::{Answered, Requests};
use super::{LoginWarnings, Server};
use crate::api::finish::finish_sending;
use crate::api::records::fetch;
use crate::api::{
    Call, Client, Handlers, RequestError, envelope, forward, is_forwarded, respond, respond_and_report_wait,
    waits_for_others,
};
use crate::context::response_memory::{FREE_BYTES, ResponseBudget, ResponseKind};
use crate::net::{Budget, Expects, FrameError, Input, Sent, Stream, send, send_at_once};
use crate::quota::QuotaKind;
use crate::runtime::logging::{debug, info, warn};
use crate::runtime::{Outgoing, overdue_by, polled, sleep_until, timeout_at};
use crate::security::sasl;
use crate::wire::api::NodeRole;
use crate::wire::{ApiKey, HeaderError, RequestHeader, api_versions, parse_header};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use session::Session;
use std::convert::Infallible;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::{Instant, Sleep};
use tokio_util::sync::WaitForCancellationFutureOwned;
use waiting::Waiting;

/// Responses are sent when they exceed this size, because a request of twenty bytes may have a response of a megabyte.
const UNSENT_BYTES_MAX: u64 = 256 << 10;
/// Bytes of requests that one connection handles before it yields its worker thread.
const SHARE_BYTES: usize = 1 << 20;
/// The minimum that each request counts towards [`SHARE_BYTES`], and towards the unanswered bytes.
const REQUEST_COST_BYTES: usize = 4 << 10;
/// The interval for checking whether other connections need the memory reserved for a stalled request.
const CONTENTION_PAUSE: Duration = Duration::from_secs(1);
/// After this time without a byte, an incomplete request holds only the memory for what has arrived.
const STALL_PAUSE: Duration = Duration::from_millis(200);
/// While other responses wait for memory, a client must take its own within this time, plus a second for each MiB.
const TAKES_RESPONSE_WITHIN: Duration = Duration::from_secs(5);
/// Stands for "no time limit".
const FOREVER: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// A client's connection and its state.
pub(super) struct Connection {
    stream: Stream,
    client: Arc<Client>,
    /// The SASL session, on listeners with SASL.
    session: Option<Box<Session>>,
    handlers: Handlers,
    /// Present while the connection counts towards the limits for clients.
    admission: Option<Admission>,
    budget: Budget,
    /// Replaces `budget` if the connection turns out to come from a node.
    node_budget: Budget,
    warnings: Arc<LoginWarnings>,
    input: Input,
    out: Outgoing,
    /// The budget to which `out` is charged while the socket is full.
    out_kind: ResponseKind,
    waiting: Waiting,
    requests: Arc<Requests>,
    /// Requests whose responses are in `out`.
    unsent: Vec<Answered>,
    idle_time_max: Duration,
    last_activity: Instant,
    /// While muted, nothing is read or handled, because the client exceeded its quota.
    muted_until: Option<Instant>,
    /// The client ID of the last request.
    client_id: Option<Arc<str>>,
    /// Bytes handled since the connection last yielded its worker thread.
    share_used: usize,
    idle: Pin<Box<Sleep>>,
    stop: Pin<Box<WaitForCancellationFutureOwned>>,
}

/// Whether the read buffer is prepared for a wait.
#[derive(PartialEq, Eq)]
enum Prepared {
    /// Its content, and the rest of an incomplete request, are charged to the memory budget.
    Yes,
    /// A response became ready before there was enough memory.
    NotYet,
}

/// Why a connection is closed.
#[derive(Debug, thiserror::Error)]
enum CloseReason {
    #[error("client closed the connection")]
    Closed,
    #[error("idle for longer than connections.max.idle.ms")]
    Idle,
    #[error("request arrives too slowly while others wait for memory (queued.max.request.bytes)")]
    TooSlow,
    #[error("client takes a large response too slowly while others wait for memory (max_memory)")]
    ReadsTooSlowly,
    #[error("connection continues on another thread")]
    Moves(Handle),
    #[error("broker is stopping")]
    Stopped,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Header(#[from] HeaderError),
    #[error("{api} version {version}: {refusal}")]
    Refused { api: ApiKey, version: i16, refusal: RequestError },
    #[error("client did not log in again in time (connections.max.reauth.ms, or its token expired)")]
    SessionOver,
    #[error("could not log in again: {}", .0.reason)]
    Login(sasl::LoginError),
}

impl Connection {
    pub(super) fn new(
        stream: Stream,
        client: Arc<Client>,
        session: Option<Box<Session>>,
        admission: Option<Admission>,
        server: &Server,
    ) -> Connection {
        let Server { handlers, budget, node_budget, login_warnings, requests, stop, .. } = server;
        let network = &handlers.config.network;
        let idle_time_max = network.idle_time_max.unwrap_or(FOREVER);
        Connection {
            input: Input::new(network.request_bytes_max as usize),
            out: Outgoing::default(),
            out_kind: ResponseKind::Other,
            waiting: Waiting::default(),
            requests: requests.clone(),
            unsent: Vec::new(),
            idle_time_max,
            last_activity: Instant::now(),
            muted_until: None,
            client_id: None,
            share_used: 0,
            idle: Box::pin(tokio::time::sleep(idle_time_max)),
            stop: Box::pin(stop.clone().cancelled_owned()),
            stream,
            client,
            session,
            handlers: handlers.clone(),
            budget: if admission.is_some() { budget } else { node_budget }.clone(),
            node_budget: node_budget.clone(),
            warnings: login_warnings.clone(),
            admission,
        }
    }

    /// Serves the connection until it is closed.
    pub(super) async fn run(mut self) {
        match self.serve().await {
            CloseReason::Moves(thread) => self.continue_on(&thread).await,
            end => self.close(end).await,
        }
    }

    async fn serve(&mut self) -> CloseReason {
        loop {
            if let Err(end) = self.serve_next().await {
                return end;
            }
        }
    }

    /// Serves a connection with pings on their own thread, where no append can delay it.
    fn continue_on(mut self, thread: &Handle) -> BoxFuture<'static, ()> {
        let task = thread.spawn(async move {
            let end = match self.stream.register_again() {
                Ok(()) => Box::pin(self.serve()).await,
                Err(error) => error.into(),
            };
            self.close(end).await;
        });
        Box::pin(async move { drop(task.await) })
    }

    async fn close(mut self, end: CloseReason) {
        // A stop of the broker is not the fault of the records, so it does not count as a failed delivery.
        if let Some(services) = &self.handlers.broker
            && !matches!(end, CloseReason::Stopped)
        {
            services.shares.disconnect(self.client.peer);
        }
        // Responses to earlier requests are still sent, if the client reads them. They may be waiting for the disk or for replicas.
        if matches!(end, CloseReason::Refused { .. } | CloseReason::Frame(_) | CloseReason::SessionOver) {
            let _ = Box::pin(tokio::time::timeout(self.idle_time_max, self.answer_waiting())).await;
        }
        let cold_reads = &self.handlers.cold_reads;
        let _ =
            tokio::time::timeout(Duration::from_secs(1), send(&mut self.stream, &mut self.out, None, cold_reads)).await;
        let peer = self.client.peer;
        let software = self.client.software.lock().as_ref().map(|s| format!("{} {}", s.name, s.version));
        match end {
            CloseReason::Closed | CloseReason::Idle | CloseReason::Stopped | CloseReason::Moves(_) => {
                debug!(%peer, error = %end, "connection closed")
            }
            CloseReason::Io(error) => debug!(%peer, %error, "connection lost"),
            CloseReason::Header(HeaderError::UnknownApi { .. } | HeaderError::UnsupportedVersion { .. }) => {
                info!(%peer, software, error = %end, "closed connection");
            }
            CloseReason::Refused { refusal: RequestError::UnansweredError(_), .. } => {
                debug!(%peer, software, error = %end, "closed connection");
            }
            CloseReason::SessionOver => info!(%peer, software, error = %end, "closed connection"),
            CloseReason::TooSlow
            | CloseReason::ReadsTooSlowly
            | CloseReason::Frame(_)
            | CloseReason::Header(_)
            | CloseReason::Refused { .. }
            | CloseReason::Login(_) => {
                warn!(%peer, software, error = %end, "closed connection");
            }
        }
        self.stream.close();
    }

    /// Handles the requests that have arrived, sends the responses and waits for more.
    async fn serve_next(&mut self) -> Result<(), CloseReason> {
        while self.input.unread_bytes() > 0
            && self.waiting.has_room()
            && self.muted_until.is_none()
            && self.handle_next().await?
        {
            if self.out.waiting_bytes() >= UNSENT_BYTES_MAX {
                self.flush().await?;
            }
            self.yield_worker().await?;
        }
        let had_room = self.waiting.has_room();
        // A client that keeps sending would otherwise get these responses only at the limit.
        self.take_ready_answers()?;
        self.flush().await?;
        if !had_room && self.waiting.has_room() {
            return Ok(());
        }
        if !had_room || self.muted_until.is_some() {
            return self.wait().await;
        }
        if self.input.must_be_charged(&self.budget) && self.park(Expects::More).await? == Prepared::NotYet {
            return Ok(());
        }
        match self.input.fill(&mut self.stream, &self.budget) {
            Ok(0) => {
                // The client may have closed only its sending side. Like Kafka, finish its requests first.
                let patience = self.last_activity + self.idle_time_max;
                timeout_at(patience, pin!(self.answer_waiting())).await.unwrap_or(Err(CloseReason::Idle))?;
                Err(CloseReason::Closed)
            }
            Ok(_) => {
                self.last_activity = Instant::now();
                self.use_share(0);
                self.yield_worker().await
            }
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => self.wait().await,
            Err(e) => Err(e.into()),
        }
    }

    fn use_share(&mut self, bytes: usize) {
        self.share_used += bytes + REQUEST_COST_BYTES;
    }

    /// Yields the worker thread after a fair share of work. A connection whose socket is always ready would otherwise never suspend.
    async fn yield_worker(&mut self) -> Result<(), CloseReason> {
        if self.share_used < SHARE_BYTES {
            return Ok(());
        }
        self.share_used = 0;
        self.input.free_own_buffer();
        tokio::select! {
            biased;
            () = &mut self.stop => Err(CloseReason::Stopped),
            () = tokio::task::yield_now() => Ok(()),
        }
    }

    /// Waits for input, for the response to an earlier request, or for a reason to close the connection.
    async fn wait(&mut self) -> Result<(), CloseReason> {
        self.share_used = 0;
        if self.waiting.is_empty() && self.muted_until.is_none() && self.input.unread_bytes() == 0 {
            self.input.park(Expects::More, &self.budget).await;
            return self.wait_for_request().await;
        }
        let may_read = self.waiting.has_room() && self.muted_until.is_none();
        let muted_until = self.muted_until;
        let may_hang_up = muted_until.is_some() && self.input.bytes().is_empty();
        let unmuted = async {
            match muted_until {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        let expects = if may_read { Expects::More } else { Expects::Nothing };
        if self.park(expects).await? == Prepared::NotYet {
            return Ok(());
        }
        // A stalled request is checked at most once per `CONTENTION_PAUSE`.
        let more_due_at = self.input.more_due_at().map(|at| at.max(Instant::now() + CONTENTION_PAUSE));
        let more_due_at = more_due_at.filter(|_| may_read);
        let (input, budget) = (&mut self.input, &self.budget);
        let more_due = async {
            let Some(at) = more_due_at else { return std::future::pending().await };
            tokio::time::sleep(STALL_PAUSE).await;
            if input.hold_only_arrived(budget) {
                std::future::pending().await
            } else {
                tokio::time::sleep_until(at).await
            }
        };
        let stream = &mut self.stream;
        let ready = async {
            if may_read {
                return stream.readable().await.map_err(CloseReason::from);
            }
            // If a muted client disconnects, free its connection at once, unless it left requests to handle.
            if may_hang_up {
                stream.hung_up(Instant::now() + FOREVER).await;
                return Err(CloseReason::Closed);
            }
            std::future::pending().await
        };
        let waited = tokio::select! {
            biased;
            answer = self.waiting.next(&self.handlers, &self.client) => self.take_answer(answer),
            ready = ready => ready,
            () = &mut self.stop => Err(CloseReason::Stopped),
            () = unmuted => {
                self.muted_until = None;
                // A muted client does not count as idle.
                self.last_activity = Instant::now();
                Ok(())
            }
            () = more_due => if self.budget.is_contended() { Err(CloseReason::TooSlow) } else { Ok(()) },
            () = &mut self.idle => self.check_idle(),
        };
        if more_due_at.and_then(overdue_by).is_none() {
            return waited;
        }
        // After a pause of the whole process, the missing bytes may have arrived already.
        self.input.begin_arrival();
        match waited {
            Err(CloseReason::TooSlow) => Ok(()),
            other => other,
        }
    }

    /// The most common wait: no part of the next request has arrived, and no response is pending.
    async fn wait_for_request(&mut self) -> Result<(), CloseReason> {
        tokio::select! {
            biased;
            ready = self.stream.readable() => Ok(ready?),
            () = &mut self.stop => Err(CloseReason::Stopped),
            () = &mut self.idle => self.check_idle(),
        }
    }

    /// Returns [`CloseReason::Idle`] if there was no activity for the maximum idle time. Otherwise restarts the timer.
    fn check_idle(&mut self) -> Result<(), CloseReason> {
        let ends_at = self.muted_until.unwrap_or(self.last_activity) + self.idle_time_max;
        if ends_at > Instant::now() {
            self.idle.as_mut().reset(ends_at);
            return Ok(());
        }
        // After a pause of the whole process, timers may fire before the runtime sees new input.
        if !self.stream.has_arrived() {
            return Err(CloseReason::Idle);
        }
        self.last_activity = Instant::now();
        self.idle.as_mut().reset(self.last_activity + self.idle_time_max);
        Ok(())
    }

    /// Prepares the read buffer for a wait. This may itself wait for the memory budget.
    async fn park(&mut self, expects: Expects) -> Result<Prepared, CloseReason> {
        tokio::select! {
            biased;
            () = self.input.park(expects, &self.budget) => Ok(Prepared::Yes),
            answer = self.waiting.next(&self.handlers, &self.client) => {
                self.take_answer(answer).map(|()| Prepared::NotYet)
            }
            () = &mut self.stop => Err(CloseReason::Stopped),
            () = sleep_until(self.last_activity + self.idle_time_max), if expects == Expects::More => Err(CloseReason::Idle),
        }
    }

    async fn flush(&mut self) -> Result<(), CloseReason> {
        if self.out.is_empty() {
            // Requests without a response, such as Produce with acks=0.
            if !self.unsent.is_empty() {
                record_sent(&mut self.unsent, &self.requests, Instant::now());
            }
            return Ok(());
        }
        let is_timed = self.handlers.quotas.has(QuotaKind::Request);
        let (sent, spent) = polled(is_timed, pin!(self.send())).await;
        if is_timed {
            finish_sending(&self.handlers, self.client.identity(self.client_id.as_deref()), spent);
        }
        sent
    }

    async fn send(&mut self) -> Result<(), CloseReason> {
        let kind = std::mem::replace(&mut self.out_kind, ResponseKind::Other);
        if send_at_once(&mut self.stream, &mut self.out)? != Sent::All {
            let (budget, bytes) = (self.handlers.response_memory.budget(kind), self.out.bytes.len());
            let charge = (bytes > FREE_BYTES).then(|| budget.charge(bytes));
            tokio::select! {
                biased;
                sent = send(&mut self.stream, &mut self.out, Some(self.idle_time_max), &self.handlers.cold_reads) => sent?,
                () = &mut self.stop => return Err(CloseReason::Stopped),
                never = keep_parked(&mut self.input, &self.budget) => match never {},
                () = blocks_others(budget, bytes), if charge.is_some() && kind == ResponseKind::Other => {
                    return Err(CloseReason::ReadsTooSlowly);
                }
            }
        }
        // Like Kafka, count the time of the response as activity.
        self.last_activity = Instant::now();
        record_sent(&mut self.unsent, &self.requests, self.last_activity);
        Ok(())
    }

    /// Handles a run of Produce requests or one other request. Returns `false` if no complete request has arrived.
    async fn handle_next(&mut self) -> Result<bool, CloseReason> {
        if self.is_session_over() {
            return Err(CloseReason::SessionOver);
        }
        if self.handlers.faults.are_any() && Box::pin(self.inject_fault()).await? {
            return Ok(true);
        }
        let role = self.handlers.role;
        if let Some(api) = self.next_api().and_then(ApiKey::from_code).filter(|_| role == NodeRole::Broker) {
            if !self.waiting.admits(api) {
                self.answer_waiting().await?;
            }
            if api == ApiKey::Produce && self.handle_produce().await?
                || commit::is_commit(api) && self.handle_commit().await?
            {
                return Ok(true);
            }
        }
        let Some(range) = self.input.frame(0)? else { return Ok(false) };
        self.answer_waiting().await?;
        let (bytes, consumed) = (range.len(), Input::size_bytes(&range));
        self.use_share(consumed);
        let (header, body) = match parse_header(&self.input.bytes()[range.clone()]) {
            Ok(parsed) => parsed,
            Err(HeaderError::UnsupportedApiVersions { correlation_id, .. }) => {
                api_versions::encode_unsupported(&mut self.out.bytes, correlation_id);
                self.input.consume(consumed);
                return Ok(true);
            }
            Err(e) => return Err(e.into()),
        };
        let (api, version) = (header.api_key, header.api_version);
        if !api.api().is_served_by(role) {
            let (api_key, api_version, correlation_id) = (api.code(), version, header.correlation_id);
            return Err(HeaderError::UnknownApi { api_key, api_version, correlation_id }.into());
        }
        let refused = |refusal| CloseReason::Refused { api, version, refusal };
        update_client_id(&mut self.client_id, header.client_id);
        let (client, client_id) = (self.client.clone(), self.client_id.clone());
        let header = RequestHeader { client_id: client_id.as_deref(), ..header };
        let call = Call::new(&client, &header, self.last_activity, bytes);
        if self.admission.is_some() && call.is_from_node(&self.handlers) {
            self.admission = None;
            self.budget = self.node_budget.clone();
        }
        if api == ApiKey::Fetch && role == NodeRole::Broker {
            let request = fetch::parse(version, body).map_err(refused)?;
            self.input.consume(consumed);
            self.fetch(&call, request).await?;
        } else if is_forwarded(&self.handlers, &call, body) {
            let frame = Bytes::copy_from_slice(&self.input.bytes()[range]);
            self.input.consume(consumed);
            self.forward(&call, frame).await?;
        } else if matches!(api, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) {
            let body = body.to_vec();
            self.input.consume(consumed);
            self.log_in(&call, &body).await?;
        } else if api == ApiKey::Envelope {
            let had_pinged = client.has_pinged.load(Ordering::Relaxed);
            let opened = tokio::select! {
                biased;
                opened = envelope::open(&self.handlers, &call, body, &mut self.out) => opened,
                () = self.stream.hung_up(call.received_at + FOREVER), if had_pinged => return Err(CloseReason::Closed),
                () = &mut self.stop => return Err(CloseReason::Stopped),
            };
            opened.map_err(refused)?;
            self.input.consume(consumed);
            let waited = if had_pinged { call.received_at.elapsed() } else { Duration::ZERO };
            self.record_answered(Answered::new(&call, waited));
            if client.has_pinged.load(Ordering::Relaxed) != had_pinged
                && let Some(thread) = self.handlers.controller().ok().and_then(|own| own.liveness()?.thread())
            {
                return Err(CloseReason::Moves(thread.clone()));
            }
        } else if api == ApiKey::EndTxn {
            let body = body.to_vec();
            self.input.consume(consumed);
            self.end_transaction(&call, &body).await?;
        } else if waits_for_others(api) {
            let body = body.to_vec();
            self.input.consume(consumed);
            self.answer_after_wait(&call, &body).await?;
        } else {
            let send_earlier = |out: &mut Outgoing| {
                // The next attempt gets the same error.
                if send_at_once(&mut self.stream, out).is_ok_and(|sent| sent == Sent::All) {
                    record_sent(&mut self.unsent, &self.requests, Instant::now());
                }
            };
            let handled = tokio::select! {
                biased;
                handled = respond_and_report_wait(&self.handlers, &call, body, &mut self.out, send_earlier) => handled,
                // A change that the controller has started is completed without this connection.
                () = &mut self.stop => return Err(CloseReason::Stopped),
            };
            let pause = handled.map_err(refused)?;
            self.input.consume(consumed);
            self.record_answered(Answered::new(&call, Duration::ZERO));
            self.mute(pause);
        }
        Ok(true)
    }

    /// Handles a fetch. It may wait for records, so earlier responses are sent and the read buffer is released first.
    async fn fetch(&mut self, call: &Call<'_>, request: fetch::Request) -> Result<(), CloseReason> {
        self.flush().await?;
        let patience = self.last_activity + self.idle_time_max;
        let handled = tokio::select! {
            biased;
            handled = fetch::handle(self.handlers.services(), call, request, &mut self.out) => handled,
            () = self.stream.hung_up(patience) => return Err(CloseReason::Closed),
            () = &mut self.stop => return Err(CloseReason::Stopped),
            never = keep_parked(&mut self.input, &self.budget) => match never {},
        };
        self.record_answered(Answered::new(call, handled.waited));
        self.mute(handled.pause);
        self.out_kind = handled.kind;
        self.flush().await
    }

    /// Handles a request whose response depends on other clients and may take minutes, such as JoinGroup.
    async fn answer_after_wait(&mut self, call: &Call<'_>, body: &[u8]) -> Result<(), CloseReason> {
        self.flush().await?;
        let since = Instant::now();
        let handled = tokio::select! {
            biased;
            handled = respond(&self.handlers, call, body, &mut self.out) => handled,
            () = self.stream.hung_up(Instant::now() + FOREVER) => return Err(CloseReason::Closed),
            () = &mut self.stop => return Err(CloseReason::Stopped),
            never = keep_parked(&mut self.input, &self.budget) => match never {},
        };
        self.send_answer(call, since, handled).await
    }

    /// Forwards a request to a controller of the cluster and waits for its response.
    async fn forward(&mut self, call: &Call<'_>, frame: Bytes) -> Result<(), CloseReason> {
        self.flush().await?;
        let since = Instant::now();
        let handled = tokio::select! {
            biased;
            handled = forward(&self.handlers, call, frame, &mut self.out) => handled,
            () = &mut self.stop => return Err(CloseReason::Stopped),
            never = keep_parked(&mut self.input, &self.budget) => match never {},
        };
        self.send_answer(call, since, handled).await
    }

    /// Sends the response to a request that waited since `since`.
    async fn send_answer(
        &mut self,
        call: &Call<'_>,
        since: Instant,
        handled: Result<Option<Duration>, RequestError>,
    ) -> Result<(), CloseReason> {
        let pause =
            handled.map_err(|refusal| CloseReason::Refused { api: call.api, version: call.version, refusal })?;
        self.record_answered(Answered::new(call, since.elapsed()));
        self.mute(pause);
        if call.api == ApiKey::ShareFetch {
            self.out_kind = ResponseKind::ForConsumer;
        }
        self.flush().await
    }

    /// Stops reading and handling requests for the time of `pause`.
    fn mute(&mut self, pause: Option<Duration>) {
        if let Some(pause) = pause {
            self.muted_until = Some(Instant::now() + pause);
            let user = self.client.user();
            if self.warnings.is_new(self.client.host(), &format!("quota {user:?}")) {
                let client_id = self.client_id.as_deref();
                info!(peer = %self.client.peer, user, client_id, milliseconds = pause.as_millis(), "client reached a quota; throttled it");
            }
        }
    }

    /// Records that the response to these requests is in `out`.
    #[inline]
    fn record_answered(&mut self, answered: Answered) {
        if !self.unsent.last_mut().is_some_and(|last| last.merge(&answered)) {
            self.unsent.push(answered);
        }
    }
}

#[inline]
fn record_sent(unsent: &mut Vec<Answered>, requests: &Requests, sent: Instant) {
    unsent.drain(..).for_each(|answered| requests.record(&answered, sent));
}

/// Updates the client ID if it has changed.
fn update_client_id(known: &mut Option<Arc<str>>, client_id: Option<&str>) {
    if known.as_deref() != client_id {
        *known = client_id.map(Arc::from);
    }
}

/// Returns when a response of this size is overdue, and others wait for its memory.
async fn blocks_others(budget: &ResponseBudget, bytes: usize) {
    tokio::time::sleep(TAKES_RESPONSE_WITHIN + Duration::from_secs(bytes as u64 >> 20)).await;
    while !budget.is_contended() {
        tokio::time::sleep(CONTENTION_PAUSE).await;
    }
}

/// Keeps the read buffer released, or its content charged, while the connection waits for something else. Later requests may have to wait
/// for the memory budget; the current request and its response do not.
async fn keep_parked(input: &mut Input, budget: &Budget) -> Infallible {
    input.park(Expects::Nothing, budget).await;
    std::future::pending().await
}
