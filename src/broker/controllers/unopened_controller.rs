//! Responds on the listeners of a controller that cannot open its metadata log yet, so that other nodes can report the cause.
//!
//! The first request of a connection is ApiVersions, which needs no login. Its response has only an error code.

use crate::listeners::Opened;
use crate::net::{Stream, send_at_once};
use crate::runtime::Outgoing;
use crate::wire::{self, ApiKey, ErrorCode};
use bytes::Buf;
use futures_util::StreamExt;
use kafka_protocol::messages::ApiVersionsResponse;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::net::TcpStream;

const CONNECTIONS_MAX: usize = 64;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(2);
/// The length, the API key, the version and the correlation id of a request.
const START_BYTES: usize = 12;

/// Why the metadata log is not open.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Delay {
    /// The node has no cluster ID.
    NoClusterId,
    /// The log is damaged.
    Damaged,
    /// The node asks the others once. It closes connections, so that two such nodes do not wait for each other.
    Asking,
}

/// Responds to other nodes until `work` is done.
pub(super) async fn respond_during<T>(listeners: &[Opened], delay: Delay, work: impl Future<Output = T>) -> T {
    let responding = futures_util::future::join_all(listeners.iter().map(|listener| serve(listener, delay)));
    let responding = async {
        responding.await;
        std::future::pending().await
    };
    tokio::select! {
        done = work => done,
        never = responding => never,
    }
}

async fn serve(listener: &Opened, delay: Delay) {
    let sockets = futures_util::stream::unfold((), |()| async { Some((listener.socket.accept().await.0, ())) });
    let handle = |socket| async move {
        let _ = tokio::time::timeout(CONNECTION_TIMEOUT, respond(listener, socket, delay)).await;
    };
    sockets.for_each_concurrent(CONNECTIONS_MAX, handle).await;
}

async fn respond(listener: &Opened, socket: TcpStream, delay: Delay) -> Option<()> {
    let code = match delay {
        Delay::NoClusterId => ErrorCode::BrokerNotAvailable,
        Delay::Damaged => ErrorCode::KafkaStorageError,
        Delay::Asking => return None,
    };
    let mut stream = match &listener.security.tls {
        Some(tls) => Stream::encrypted(socket, tls.server()).await.ok()?,
        None => Stream::plain(socket),
    };
    let (mut start, mut filled) = ([0; START_BYTES], 0);
    while filled < START_BYTES {
        filled += receive(&mut stream, &mut start[filled..]).await?;
    }
    let mut header = &start[size_of::<i32>()..];
    if header.get_i16() != ApiKey::ApiVersions.code() {
        return None;
    }
    let version = header.get_i16().max(0);
    let response = ApiVersionsResponse::default().with_error_code(code.code());
    let mut out = Outgoing::default();
    wire::encode_response(&mut out.bytes, header.get_i32(), version, &response).ok()?;
    send_at_once(&mut stream, &mut out).ok()?;
    // Closing a socket with unread input would reset the connection, and could discard the response.
    loop {
        receive(&mut stream, &mut [0; 256]).await?;
    }
}

/// Receives at least one byte. `None` if the connection has ended.
async fn receive(stream: &mut Stream, buffer: &mut [u8]) -> Option<usize> {
    loop {
        stream.readable().await.ok()?;
        tokio::task::yield_now().await;
        match stream.receive(buffer) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            received => return received.ok().filter(|bytes| *bytes > 0),
        }
    }
}
