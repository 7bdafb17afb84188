//! A connection to a broker. Responses arrive in the order of the requests.
//!
//! Invariants:
//! * each request has the highest version that both sides support, according to ApiVersions;
//! * if the broker limits the lifetime of a login, the client logs in again before it expires (KIP-368);
//! * callers drop the connection after an error;
//! * once it is dropped, the kernel does not send a request again that [`Connection::ask`] gave up on.
//!
//! Generic functions only encode and decode, and the others return boxed futures. The compiler copies an `async fn` with all that it awaits
//! for each type of request and into each calling module.

use super::frames::Frames;
use super::settings::Login;
use super::tokens::Tokens;
use super::transport::{self, Header, RawRequest, RawResponse, common_version, versions_with_topic_names};
use super::{Error, Settings, check, scram, text, tls};
use crate::runtime::{ConnectError, connect_by_name};
use crate::wire::{ApiKey, ErrorCode};
use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::{ApiVersionsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use kafka_protocol::protocol::{Message, Request, StrBytes, VersionRange};
use socket2::SockRef;
use std::collections::HashMap;
use std::fmt;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::client::TlsStream;

/// The longest wait for the lookup of a name, and then for the connection.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(10);

/// A length above this limit means that the peer is not a Kafka broker.
const RESPONSE_BYTES_MAX: u32 = 1 << 30;
/// The fraction of a login's lifetime after which the client logs in again. The broker closes the connection if a request is late.
const LOGIN_RENEWAL: f64 = 0.5;
/// With its header, a larger login may exceed the 16 KiB above which Klamm closes the connection by default.
const LARGE_LOGIN_BYTES: usize = 16_000;

/// A TCP or TLS stream.
trait Stream: AsyncRead + AsyncWrite + fmt::Debug + Send + Unpin {
    /// `None` in a simulation.
    fn socket(&self) -> Option<&TcpStream>;
}

impl Stream for TcpStream {
    fn socket(&self) -> Option<&TcpStream> {
        Some(self)
    }
}

impl Stream for TlsStream<TcpStream> {
    fn socket(&self) -> Option<&TcpStream> {
        Some(self.get_ref().0)
    }
}

#[cfg(debug_assertions)]
impl Stream for tokio::io::DuplexStream {
    fn socket(&self) -> Option<&TcpStream> {
        None
    }
}

/// A connection to a broker.
#[derive(Debug)]
pub struct Connection {
    stream: BufReader<Box<dyn Stream>>,
    frames: Frames,
    address: StrBytes,
    client_id: StrBytes,
    timeout: Duration,
    login: Option<Login>,
    /// The time at which the next request needs another login.
    login_due: Option<Instant>,
    versions: HashMap<i16, RangeInclusive<i16>>,
    topics_by: TopicsBy,
    next_id: i32,
    /// Whether an exchange has begun and has no response yet.
    awaits_response: bool,
}

impl Drop for Connection {
    /// Resets the connection if a request was abandoned. After an ordinary close, the kernel retransmits the request for minutes, so it can
    /// arrive after its retry. A late marker would then end the next transaction of its producer.
    fn drop(&mut self) {
        if self.awaits_response
            && let Some(socket) = self.stream.get_ref().socket()
        {
            // This fails only for a socket that is already broken.
            let _ = SockRef::from(socket).set_linger(Some(Duration::ZERO));
        }
    }
}

/// Opens a socket to HOST:PORT. The lookup of the host and the connection each get the time `limit`.
///
/// # Errors
/// The name has no address, or the host does not accept the connection in time.
pub async fn open_socket(address: &str, limit: Duration) -> Result<TcpStream, ConnectError> {
    connect_by_name(address, limit, |all: Vec<SocketAddr>| async move { TcpStream::connect(&all[..]).await }).await
}

/// How requests identify topics, for APIs that support both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TopicsBy {
    Name,
    Id,
}

/// A request in flight, for receiving its response.
#[derive(Debug)]
#[must_use = "the response must be received"]
pub struct Sent<R> {
    id: i32,
    version: i16,
    request: PhantomData<R>,
}

impl Connection {
    /// Connects to a broker, fetches its API versions and logs in.
    ///
    /// # Errors
    /// The broker does not respond, is not a Kafka broker, or refuses the login.
    pub fn open<'a>(address: &'a str, settings: &'a Settings) -> BoxFuture<'a, Result<Connection, Error>> {
        Box::pin(Connection::connect(address, settings))
    }

    async fn connect(address: &str, settings: &Settings) -> Result<Connection, Error> {
        let unreachable = |reason: String| Error::Unreachable { address: address.to_owned(), reason };
        let limit = settings.timeout.min(CONNECT_TIME_MAX);
        #[cfg(debug_assertions)]
        if let Some(simulation) = crate::runtime::simulation::current() {
            let open =
                |at: Vec<SocketAddr>| std::future::ready(Ok(simulation.clone().connect(&settings.client_id, at[0])));
            let stream = connect_by_name(address, limit, open).await.map_err(|error| unreachable(error.to_string()))?;
            return Connection::begin(Box::new(stream), address, settings).await;
        }
        let stream = open_socket(address, limit).await.map_err(|error| unreachable(error.to_string()))?;
        // Send small requests immediately, even while a response is outstanding.
        stream.set_nodelay(true).map_err(|error| unreachable(error.to_string()))?;
        let stream: Box<dyn Stream> = match settings.protocol.is_encrypted {
            false => Box::new(stream),
            true => match timeout(settings.timeout, tls::connect(stream, address, &settings.tls)).await {
                Err(_) => return Err(unreachable("the TLS handshake timed out".into())),
                Ok(connected) => Box::new(connected.map_err(unreachable)?),
            },
        };
        Connection::begin(stream, address, settings).await
    }

    /// Uses a connected socket to a broker in the same process, without TLS or a login. `address` names it in messages.
    ///
    /// # Errors
    /// The broker does not respond.
    pub async fn over(stream: TcpStream, address: &str, settings: &Settings) -> Result<Connection, Error> {
        let mut settings = settings.clone();
        settings.protocol.has_login = false;
        Connection::begin(Box::new(stream), address, &settings).boxed().await
    }

    /// Fetches the API versions and logs in.
    async fn begin(stream: Box<dyn Stream>, address: &str, settings: &Settings) -> Result<Connection, Error> {
        let mut connection = Connection {
            stream: BufReader::new(stream),
            frames: Frames::default(),
            address: text(address),
            client_id: text(&settings.client_id),
            timeout: settings.timeout,
            login: settings.protocol.has_login.then(|| settings.login.clone()),
            login_due: None,
            versions: HashMap::from([(ApiKey::ApiVersions.code(), 0..=3)]),
            topics_by: TopicsBy::Name,
            next_id: 0,
            awaits_response: false,
        };
        let api_versions = |version| match version {
            0..=2 => ApiVersionsRequest::default(),
            _ => ApiVersionsRequest::default()
                .with_client_software_name(text("klamm"))
                .with_client_software_version(text(env!("CARGO_PKG_VERSION"))),
        };
        let mut known = connection.exchange(api_versions).await;
        let is_old = match &known {
            Ok(known) => known.error_code == ErrorCode::UnsupportedVersion.code(),
            Err(error) => !matches!(error, Error::Unreachable { .. }),
        };
        if is_old {
            // Brokers before Kafka 2.4 do not support version 3.
            connection.versions.insert(ApiKey::ApiVersions.code(), 0..=0);
            known = connection.exchange(api_versions).await;
        }
        let known = known?;
        // A controller of Klamm responds like this before it has opened its metadata log.
        let state = match known.error_code.err() {
            Some(ErrorCode::BrokerNotAvailable) => Some("it is waiting for its cluster ID"),
            Some(ErrorCode::KafkaStorageError) => {
                Some("its metadata log is damaged, and it is waiting for the other controllers")
            }
            _ => None,
        };
        if state.is_some() {
            check(known.error_code, state, format!("controller at {address}"))?;
        }
        let known = known.api_keys;
        connection.versions = known.iter().map(|api| (api.api_key, api.min_version..=api.max_version)).collect();
        connection.log_in().await?;
        Ok(connection)
    }

    /// Logs in, if the security protocol requires it.
    async fn log_in(&mut self) -> Result<(), Error> {
        let Some(Login { mechanism, user, password, tokens }) = &self.login.clone() else { return Ok(()) };
        let mechanism = if mechanism.is_empty() { "PLAIN" } else { mechanism };
        let handshake = SaslHandshakeRequest::default().with_mechanism(text(mechanism));
        let agreed = self.exchange(|_| handshake).await?;
        let known: Vec<&str> = agreed.mechanisms.iter().map(|mechanism| mechanism.as_str()).collect();
        check(agreed.error_code, None, format!("mechanism {mechanism} (the broker supports {})", known.join(", ")))?;
        if mechanism == "PLAIN" {
            return self.authenticate(format!("\0{user}\0{password}").into_bytes(), user).await.map(drop);
        }
        if mechanism == "OAUTHBEARER" {
            let accepted = self.present(tokens).await;
            if matches!(accepted, Err(Error::Refused(_))) {
                tokens.renew();
            }
            return accepted;
        }
        let (exchange, first) = scram::Exchange::begin(mechanism, user, password);
        let challenge = self.authenticate(first, user).await?;
        let (proof, expected) = exchange.prove(&challenge).map_err(|reason| self.unreadable(&reason))?;
        let response = self.authenticate(proof, user).await?;
        match expected.matches(&response) {
            true => Ok(()),
            false => {
                Err(self.unreachable("the broker could not prove that it knows the user's password: check its address"))
            }
        }
    }

    async fn present(&mut self, tokens: &Tokens) -> Result<(), Error> {
        let who = "this client with a token";
        let message = tokens.first_message(self.address()).await?;
        let bytes = message.len();
        let response = self.authenticate(message, who).await.map_err(|error| match error {
            Error::Unreachable { .. } if bytes > LARGE_LOGIN_BYTES => self.unreachable(&format!(
                "the connection failed during a login of {bytes} bytes: the token may exceed the broker's sasl.server.max.receive.size"
            )),
            other => other,
        })?;
        if !response.is_empty() {
            // The broker has refused the token, and returns its error after this acknowledgement.
            self.authenticate(vec![1], who).await?;
            return Err(self.unreadable(&"the broker has neither accepted nor refused the token"));
        }
        Ok(())
    }

    async fn authenticate(&mut self, bytes: Vec<u8>, user: &str) -> Result<Bytes, Error> {
        let sent_at = Instant::now();
        let response = self.exchange(|_| SaslAuthenticateRequest::default().with_auth_bytes(bytes.into())).await?;
        check(
            response.error_code,
            response.error_message.as_deref(),
            format!("login of {user} at {}", self.address()),
        )?;
        let lifetime = u64::try_from(response.session_lifetime_ms).ok().filter(|lifetime| *lifetime > 0);
        self.login_due = lifetime.map(|lifetime| sent_at + Duration::from_millis(lifetime).mul_f64(LOGIN_RENEWAL));
        Ok(response.auth_bytes)
    }

    /// Sets the timeout for each later request.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    /// Makes later requests identify topics by ID, as requests between brokers do.
    pub fn use_topic_ids(&mut self) {
        self.topics_by = TopicsBy::Id;
    }

    /// Keeps the memory of a response for the next one. Fresh memory for large responses costs more than their copy from the socket.
    pub fn reuse_memory(&mut self) {
        self.frames.is_reused = true;
    }

    /// The address of the broker.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The versions that the broker supports, by API key.
    pub fn versions(&self) -> &HashMap<i16, RangeInclusive<i16>> {
        &self.versions
    }

    /// Sends a request and waits for its response. `make` builds the request for the negotiated version.
    ///
    /// # Errors
    /// The broker does not support the API or does not respond.
    pub async fn ask<R: Request>(&mut self, make: impl FnOnce(i16) -> R) -> Result<R::Response, Error> {
        if let Some(login) = self.renew_login() {
            login.await?;
        }
        self.exchange(make).await
    }

    /// Like [`ask`](Connection::ask), for a request of any type.
    pub(super) async fn ask_raw(&mut self, request: RawRequest<'_>) -> Result<RawResponse, Error> {
        if let Some(login) = self.renew_login() {
            login.await?;
        }
        let theirs = self.versions.get(&request.api_key);
        let version = common_version(request.api_key, request.versions, theirs, &self.address)?;
        let header = self.next_header(version);
        let correlation_id = header.correlation_id;
        let frame = self.exchange_frames(request.encode(header)?).await?;
        Ok(RawResponse { address: self.address.clone(), version, correlation_id, frame })
    }

    /// Another login, if one is due.
    fn renew_login(&mut self) -> Option<BoxFuture<'_, Result<(), Error>>> {
        self.login_due.filter(|due| *due <= Instant::now())?;
        Some(Box::pin(self.log_in()))
    }

    async fn exchange<R: Request>(&mut self, make: impl FnOnce(i16) -> R) -> Result<R::Response, Error> {
        let version = self.version(R::KEY, <R as Message>::VERSIONS)?;
        let (sent, frame) = self.encode(&make(version), version)?;
        let frame = self.exchange_frames(frame).await?;
        self.decode(sent, frame)
    }

    fn exchange_frames(&mut self, frame: BytesMut) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            self.awaits_response = true;
            self.send_frame(frame).await?;
            let response = self.receive_frame().await?;
            self.awaits_response = false;
            Ok(response)
        })
    }

    /// Sends a request without waiting for its response, so that several can be in flight.
    ///
    /// # Errors
    /// The broker does not support the API, or the connection failed.
    pub async fn send<R: Request>(&mut self, make: impl FnOnce(i16) -> R) -> Result<Sent<R>, Error> {
        let version = self.version(R::KEY, <R as Message>::VERSIONS)?;
        let (sent, frame) = self.encode(&make(version), version)?;
        self.send_frame(frame).await?;
        Ok(sent)
    }

    /// The frame of the next request. It begins with room for its length.
    fn encode<R: Request>(&mut self, request: &R, version: i16) -> Result<(Sent<R>, BytesMut), Error> {
        let header = self.next_header(version);
        let sent = Sent { id: header.correlation_id, version, request: PhantomData };
        Ok((sent, transport::encode(request, header)?))
    }

    fn next_header(&mut self, version: i16) -> Header {
        let correlation_id = self.next_id;
        self.next_id = correlation_id.wrapping_add(1);
        Header { version, correlation_id, client_id: self.client_id.clone() }
    }

    fn send_frame(&mut self, mut frame: BytesMut) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let length = i32::try_from(frame.len() - 4).map_err(|_| Error::Usage("the request is too large".into()))?;
            frame[..4].copy_from_slice(&length.to_be_bytes());
            match timeout(self.timeout, self.stream.write_all(&frame)).await {
                Ok(Ok(())) if self.stream.flush().await.is_err() => Err(self.unreachable("the connection was closed")),
                Ok(Ok(())) => Ok(()),
                Ok(Err(error)) => Err(self.unreachable(&tls::explain(&error))),
                Err(_) => Err(self.unreachable("sending a request timed out")),
            }
        })
    }

    /// Waits until a response starts to arrive or the connection fails. Cancel-safe.
    pub async fn wait_for_response(&mut self) {
        // The next `receive` returns the error.
        let _ = self.stream.fill_buf().await;
    }

    /// Whether an idle connection is still open and can be reused.
    pub fn is_open(&mut self) -> bool {
        self.wait_for_response().now_or_never().is_none()
    }

    /// Receives the response to the oldest request in flight.
    ///
    /// # Errors
    /// No response arrives before the timeout, or it is malformed.
    pub async fn receive<R: Request>(&mut self, sent: Sent<R>) -> Result<R::Response, Error> {
        let frame = self.receive_frame().await?;
        self.decode(sent, frame)
    }

    fn receive_frame(&mut self) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            match timeout(self.timeout, self.read_frame()).await {
                Err(_) => Err(self.unreachable("there was no response before the timeout")),
                Ok(Err(error)) => Err(self.unreachable(&tls::explain(&error))),
                Ok(Ok(frame)) => Ok(frame),
            }
        })
    }

    fn decode<R: Request>(&self, sent: Sent<R>, frame: Bytes) -> Result<R::Response, Error> {
        RawResponse { address: self.address.clone(), version: sent.version, correlation_id: sent.id, frame }
            .decode::<R>()
    }

    /// The highest version of an API that both sides support.
    fn version(&self, key: i16, ours: VersionRange) -> Result<i16, Error> {
        let ours = match self.topics_by {
            TopicsBy::Name => versions_with_topic_names(key, ours),
            TopicsBy::Id => ours,
        };
        common_version(key, ours, self.versions.get(&key), &self.address)
    }

    async fn read_frame(&mut self) -> std::io::Result<Bytes> {
        let length = self.stream.read_u32().await.map_err(|error| match error.kind() {
            std::io::ErrorKind::UnexpectedEof | std::io::ErrorKind::ConnectionReset if self.versions.len() == 1 => std::io::Error::other(
                "the connection was closed immediately: the node may still be starting, the listener may need another security.protocol, \
                 such as SSL, or this client may have reached max.connections.per.ip or another connection limit",
            ),
            _ => error,
        })?;
        if length > RESPONSE_BYTES_MAX {
            return Err(std::io::Error::other(
                "the response is not from a Kafka broker, or the listener needs TLS (security.protocol)",
            ));
        }
        self.frames.read(&mut self.stream, length as usize).await
    }

    fn unreadable(&self, reason: &dyn fmt::Display) -> Error {
        Error::Unreadable { address: self.address.to_string(), reason: reason.to_string() }
    }

    fn unreachable(&self, reason: &str) -> Error {
        Error::Unreachable { address: self.address.to_string(), reason: reason.to_owned() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::ErrorKind;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn a_connection_with_an_abandoned_request_is_reset() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let settings = Settings::default();
        let receive_request = async {
            let (mut peer, _) = listener.accept().await.unwrap();
            peer.read_u32().await.unwrap();
            peer
        };
        let mut peer = tokio::select! {
            opened = Connection::open(&address, &settings) => panic!("nothing has responded: {opened:?}"),
            peer = receive_request => peer,
        };
        let mut rest = Vec::new();
        assert_eq!(peer.read_to_end(&mut rest).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    }
}
