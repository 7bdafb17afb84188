//! Logs a client in on a listener with TLS or SASL.
//!
//! Invariants:
//! * before login, the broker only answers ApiVersions and the SASL requests. A [`Connection`](crate::Connection) is created afterwards;
//! * an unauthenticated client has [`AUTHENTICATION_TIME_MAX`] to log in. Its requests are limited to `sasl.server.max.receive.size` and
//!   read one at a time;
//! * after a failed login, the broker delays its response by `connection.failed.authentication.delay.ms` and logs one line.
//!
//! Source: `SaslServerAuthenticator`, `SslTransportLayer`.

use super::session::{self, LoginOutcome, Session};
use crate::Server;
use crate::admission::Excess;
use crate::api::{Call, Client, respond};
use crate::net::{FrameError, HandshakeError, Stream, send};
use crate::requests::Answered;
use crate::runtime::{Outgoing, timeout_at};
use crate::security::sasl::LoginError;
use crate::security::{ListenerSecurity, Principal};
use crate::wire::{self, ApiKey, ErrorCode, HeaderError, RequestHeader, api_versions, parse_header};
use kafka_protocol::messages::{ApiVersionsResponse, SaslAuthenticateRequest, SaslHandshakeRequest};
use kafka_protocol::protocol::{Encodable, HeaderVersion, Message};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::Instant;

/// The time limit from connecting to being logged in.
const AUTHENTICATION_TIME_MAX: Duration = Duration::from_secs(30);
/// The growth step of the read buffer. Memory follows the bytes that arrive, not the announced length.
const PIECE_BYTES: usize = 4 << 10;

/// Why a client could not log in.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AuthenticationError {
    #[error("client closed the connection")]
    Closed,
    #[error("login took longer than {} seconds", AUTHENTICATION_TIME_MAX.as_secs())]
    TooSlow,
    #[error("connection exceeds a limit")]
    BeyondLimit,
    #[error(transparent)]
    Tls(HandshakeError),
    #[error("no rule in ssl.principal.mapping.rules matches the client's certificate")]
    UnknownName,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Frame(FrameError),
    #[error(transparent)]
    Header(#[from] HeaderError),
    #[error(
        "received {0} before login; set security.protocol=SASL_SSL or SASL_PLAINTEXT, and sasl.mechanism, in the client"
    )]
    NotLoggedIn(ApiKey),
    #[error("received {0} in the middle of a login")]
    InLogin(ApiKey),
    #[error("malformed {0} request")]
    Malformed(ApiKey),
    #[error("{}", .0.reason)]
    Refused(LoginError),
}

impl AuthenticationError {
    /// Whether this also happens without a mistake, such as when a port is probed or a client disconnects.
    pub(crate) fn is_expected(&self) -> bool {
        matches!(
            self,
            AuthenticationError::Closed
                | AuthenticationError::BeyondLimit
                | AuthenticationError::Io(_)
                | AuthenticationError::Tls(HandshakeError::Closed | HandshakeError::Io(_))
        )
    }

    /// The user name that the client sent, if any.
    pub(crate) fn user(&self) -> Option<&str> {
        if let AuthenticationError::Refused(refusal) = self { refusal.user.as_deref() } else { None }
    }
}

/// Logs a client in. Returns its stream, the client with its principal, and the session if it uses SASL.
pub(crate) async fn authenticate(
    server: &Server,
    security: Arc<ListenerSecurity>,
    socket: TcpStream,
    client: Client,
    excess: Option<Excess>,
) -> Result<(Stream, Client, Option<Box<Session>>), AuthenticationError> {
    let login = pin!(authenticate_untimed(server, security, socket, client, excess));
    timeout_at(Instant::now() + AUTHENTICATION_TIME_MAX, login).await.unwrap_or(Err(AuthenticationError::TooSlow))
}

async fn authenticate_untimed(
    server: &Server,
    security: Arc<ListenerSecurity>,
    socket: TcpStream,
    mut client: Client,
    excess: Option<Excess>,
) -> Result<(Stream, Client, Option<Box<Session>>), AuthenticationError> {
    if let Some(excess) = &excess {
        excess.wait_for_bytes(&socket).await;
    }
    let mut stream = match &security.tls {
        Some(tls) => {
            let stream = Stream::encrypted(socket, tls.server()).await.map_err(AuthenticationError::Tls)?;
            client.principal = tls.principal(stream.client_certificates()).ok_or(AuthenticationError::UnknownName)?;
            stream
        }
        None => Stream::plain(socket),
    };
    if let Some(excess) = &excess
        && !excess.claims_to_be_node(&mut stream).await
        && !excess.apply_penalty().await
    {
        return Err(AuthenticationError::BeyondLimit);
    }
    let (stream, client, session) = authenticate_by_sasl(server, security, stream, client).await?;
    if let Some(excess) = &excess
        && !client.may_be_node(&server.handlers)
        && !excess.apply_penalty().await
    {
        return Err(AuthenticationError::BeyondLimit);
    }
    Ok((stream, client, session))
}

async fn authenticate_by_sasl(
    server: &Server,
    security: Arc<ListenerSecurity>,
    stream: Stream,
    client: Client,
) -> Result<(Stream, Client, Option<Box<Session>>), AuthenticationError> {
    let Some(sasl) = &security.sasl else { return Ok((stream, client, None)) };
    let request_bytes_max = sasl.config.request_bytes_max as usize;
    let session = Box::new(Session::new(security));
    let mut unauthenticated =
        UnauthenticatedClient { server, stream, client, session, request_bytes_max, out: Outgoing::default() };
    let principal = unauthenticated.log_in().await;
    let UnauthenticatedClient { stream, mut client, session, .. } = unauthenticated;
    match principal {
        Ok(principal) => {
            client.principal = principal;
            Ok((stream, client, Some(session)))
        }
        Err(reason) => {
            if !reason.is_expected() && !matches!(reason, AuthenticationError::Refused(_)) {
                // The delay prevents many clients from reconnecting at once.
                tokio::time::sleep(server.handlers.config.network.failed_login_delay).await;
            }
            stream.close();
            Err(reason)
        }
    }
}

/// A client that has not logged in yet.
struct UnauthenticatedClient<'a> {
    server: &'a Server,
    stream: Stream,
    client: Client,
    session: Box<Session>,
    request_bytes_max: usize,
    out: Outgoing,
}

/// The format of the messages that carry SASL tokens, which depends on the version of SaslHandshake.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TokenFormat {
    /// SaslAuthenticate requests (version 1).
    Requests,
    /// Tokens with a length prefix (version 0).
    Raw,
}

impl UnauthenticatedClient<'_> {
    async fn log_in(&mut self) -> Result<Principal, AuthenticationError> {
        let mut form = TokenFormat::Requests;
        loop {
            let frame = self.read_frame().await?;
            let received_at = Instant::now();
            if form == TokenFormat::Raw {
                match self.session.authenticate(&frame, &self.server.handlers).await {
                    Ok(LoginOutcome::Challenge(token)) => self.send_raw(&token).await?,
                    Ok(LoginOutcome::Done { principal, answer, .. }) => {
                        self.send_raw(&answer).await?;
                        return Ok(principal);
                    }
                    Err(refusal) => {
                        self.pause().await;
                        return Err(AuthenticationError::Refused(refusal));
                    }
                }
                continue;
            }
            let (header, body) = match parse_header(&frame) {
                Ok(parsed) => parsed,
                Err(HeaderError::UnsupportedApiVersions { correlation_id, .. }) => {
                    api_versions::encode_unsupported(&mut self.out.bytes, correlation_id);
                    self.flush().await?;
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            let (api, version) = (header.api_key, header.api_version);
            let malformed = |_| AuthenticationError::Malformed(api);
            let end = match api {
                ApiKey::ApiVersions if self.session.is_logging_in() => {
                    let response = ApiVersionsResponse::default().with_error_code(ErrorCode::IllegalSaslState.code());
                    self.answer(&header, &response)?;
                    Some(Err(AuthenticationError::InLogin(api)))
                }
                ApiKey::ApiVersions => {
                    let call = Call::new(&self.client, &header, received_at, frame.len());
                    let answered = respond(&self.server.handlers, &call, body, &mut self.out).await;
                    answered.map_err(|_| AuthenticationError::Malformed(api))?;
                    None
                }
                ApiKey::SaslHandshake => {
                    let request: SaslHandshakeRequest = wire::decode(version, body).map_err(malformed)?;
                    let (response, started) = self.session.begin(&request);
                    form = if version == 0 { TokenFormat::Raw } else { TokenFormat::Requests };
                    self.answer(&header, &response)?;
                    started.err().map(|refusal| Err(AuthenticationError::Refused(refusal)))
                }
                ApiKey::SaslAuthenticate => {
                    let request: SaslAuthenticateRequest = wire::decode(version, body).map_err(malformed)?;
                    let progress = self.session.authenticate(&request.auth_bytes, &self.server.handlers).await;
                    self.answer(&header, &session::response(&progress))?;
                    match progress {
                        Ok(LoginOutcome::Challenge(_)) => None,
                        Ok(LoginOutcome::Done { principal, .. }) => Some(Ok(principal)),
                        Err(refusal) => Some(Err(AuthenticationError::Refused(refusal))),
                    }
                }
                _ => return Err(AuthenticationError::NotLoggedIn(api)),
            };
            if matches!(end, Some(Err(_))) {
                self.pause().await;
            }
            self.flush().await?;
            let answered = Answered { api, version, received_at, waited: Duration::ZERO, count: 1 };
            self.server.requests.record(&answered, Instant::now());
            if let Some(end) = end {
                return end;
            }
        }
    }

    /// Slows down password guessing.
    async fn pause(&self) {
        tokio::time::sleep(self.server.handlers.config.network.failed_login_delay).await;
    }

    fn answer<T: Encodable + HeaderVersion + Message>(
        &mut self,
        header: &RequestHeader<'_>,
        response: &T,
    ) -> Result<(), AuthenticationError> {
        let RequestHeader { api_key, api_version, correlation_id, .. } = *header;
        wire::encode_response(&mut self.out.bytes, correlation_id, api_version, response)
            .map_err(|_| AuthenticationError::Malformed(api_key))
    }

    async fn send_raw(&mut self, token: &[u8]) -> Result<(), AuthenticationError> {
        let length = u32::try_from(token.len()).expect("SASL tokens are short");
        self.out.bytes.extend_from_slice(&length.to_be_bytes());
        self.out.bytes.extend_from_slice(token);
        self.flush().await
    }

    async fn flush(&mut self) -> Result<(), AuthenticationError> {
        Ok(send(&mut self.stream, &mut self.out, None, &self.server.handlers.cold_reads).await?)
    }

    /// Reads exactly one request and no byte beyond it.
    async fn read_frame(&mut self) -> Result<Vec<u8>, AuthenticationError> {
        let length = self.read_exactly(4).await?;
        let length = i32::from_be_bytes(length[..].try_into().expect("four bytes were read"));
        match usize::try_from(length) {
            Ok(bytes) if bytes > 0 && bytes <= self.request_bytes_max => self.read_exactly(bytes).await,
            _ => Err(AuthenticationError::Frame(FrameError {
                length,
                length_max: self.request_bytes_max,
                setting: "sasl.server.max.receive.size",
            })),
        }
    }

    async fn read_exactly(&mut self, count: usize) -> Result<Vec<u8>, AuthenticationError> {
        let (mut bytes, mut read) = (Vec::new(), 0);
        while read < count {
            if bytes.len() == read {
                bytes.resize(count.min(read + PIECE_BYTES), 0);
            }
            match self.stream.receive(&mut bytes[read..]) {
                Ok(0) => return Err(AuthenticationError::Closed),
                Ok(received) => read += received,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.stream.readable().await?,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(bytes)
    }
}
