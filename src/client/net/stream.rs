//! A client connection with or without TLS: receives bytes, sends responses and detects disconnects.
//!
//! Invariants:
//! * a plain stream makes no system calls beyond those of its socket;
//! * an encrypted stream is readable while it holds received data.
//!
//! `server` owns the streams, `input` reads from them, and `output` writes to them.

use super::handshake::HandshakeError;
use super::tls::Tls;
use crate::runtime::{Next, Outgoing, sleep_until};
use crate::system::{self, receive};
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use socket2::SockRef;
use std::io;
use std::mem::MaybeUninit;
use std::net::Shutdown;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::time::Instant;

/// A connection to a client.
#[derive(Debug)]
pub struct Stream {
    socket: Arc<TcpStream>,
    tls: Option<Box<Tls>>,
}

/// Ends a connection whose task is blocked. It does not keep the socket open.
#[derive(Clone, Debug)]
pub struct Disconnector(Weak<TcpStream>);

impl Disconnector {
    /// Lets the client see the end of the connection.
    pub fn disconnect(&self) {
        if let Some(socket) = self.0.upgrade() {
            // It fails if the client has left already.
            let _ = SockRef::from(&*socket).shutdown(Shutdown::Both);
        }
    }

    /// Ends the connection with a reset, which also reaches a client whose acknowledgements are lost. Unsent responses are dropped.
    pub fn reset(&self) {
        if let Some(socket) = self.0.upgrade() {
            let _ = SockRef::from(&*socket).set_linger(Some(Duration::ZERO));
        }
        self.disconnect();
    }

    /// Lets the connection's task see the end of the input, after the bytes that have arrived. It can still respond. Only Linux
    /// keeps these bytes; elsewhere, the client repeats their requests.
    pub fn end_input(&self) {
        if let Some(socket) = self.0.upgrade() {
            let _ = SockRef::from(&*socket).shutdown(Shutdown::Read);
        }
    }
}

/// The result of a look at unread input.
enum NextInput {
    /// The client has sent another request.
    More,
    /// The client closed its side, or the connection failed.
    End,
    /// The client has sent nothing.
    Nothing,
}

impl Stream {
    /// A connection without TLS.
    pub fn plain(socket: TcpStream) -> Stream {
        Stream { socket: Arc::new(socket), tls: None }
    }

    /// Performs a TLS handshake. The caller must limit the time.
    ///
    /// # Errors
    /// Why the handshake failed. The client has received an alert if it speaks TLS.
    pub async fn encrypted(socket: TcpStream, config: Arc<ServerConfig>) -> Result<Stream, HandshakeError> {
        let tls = Tls::accept(&socket, config).await?;
        Ok(Stream { socket: Arc::new(socket), tls: Some(Box::new(tls)) })
    }

    /// Lets the current runtime wait for the socket, in place of the one that accepted it. Earlier [`Disconnector`]s have no effect then.
    ///
    /// # Errors
    /// The process has no free file descriptors.
    pub fn register_again(&mut self) -> io::Result<()> {
        let duplicate = SockRef::from(&*self.socket).try_clone()?;
        self.socket = Arc::new(TcpStream::from_std(duplicate.into())?);
        Ok(())
    }

    /// The means to end this connection from another task.
    pub fn disconnector(&self) -> Disconnector {
        Disconnector(Arc::downgrade(&self.socket))
    }

    /// The certificate chain of the client, its own certificate first. Empty if it sent none.
    pub fn client_certificates(&self) -> &[CertificateDer<'static>] {
        self.tls.as_ref().map_or(&[], |tls| tls.client_certificates())
    }

    /// Receives once from the client. `Ok(0)` is the end of the stream.
    ///
    /// # Errors
    /// `WouldBlock` if nothing has arrived, or an error of the socket or of TLS.
    pub fn receive(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.tls {
            None => receive(&self.socket, buffer),
            Some(tls) => tls.receive(&self.socket, buffer),
        }
    }

    /// Waits for input, and copies the start of its first packet or TLS record without consuming it. `Ok(0)` is the end of the stream.
    ///
    /// # Errors
    /// Errors of the socket or of TLS.
    pub async fn preview(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return self.socket.peek(buffer).await };
        loop {
            if !tls.holds_input() {
                self.socket.readable().await?;
            }
            match tls.preview(&self.socket, buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return result,
            }
        }
    }

    /// Waits until there is input.
    ///
    /// # Errors
    /// Errors of the socket.
    pub async fn readable(&self) -> io::Result<()> {
        match &self.tls {
            Some(tls) if tls.holds_input() => Ok(()),
            _ => self.socket.readable().await,
        }
    }

    pub(super) async fn writable(&self) -> io::Result<()> {
        self.socket.writable().await
    }

    /// Whether there is input or the end of the stream, according to the system. The runtime may report input later than expired timers.
    pub fn has_arrived(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.holds_input())
            || !peek(&self.socket).is_err_and(|e| e.kind() == io::ErrorKind::WouldBlock)
    }

    /// Returns when the client has closed its side. That cannot be detected while another request is unread. In this case, returns at
    /// `patience`, just as Kafka closes an idle connection with a request in progress.
    pub async fn hung_up(&mut self, patience: Instant) {
        while self.readable().await.is_ok() {
            match self.peek() {
                NextInput::End => return,
                // Another request has arrived. It is read after the current one was answered.
                NextInput::More => return sleep_until(patience).await,
                NextInput::Nothing => {}
            }
        }
    }

    /// Whether the client has closed its side, even if some of its input is unread. The end of TLS alone counts only if nothing is unread.
    pub fn has_hung_up(&mut self) -> bool {
        system::is_read_closed(&self.socket) || matches!(self.peek(), NextInput::End)
    }

    fn peek(&mut self) -> NextInput {
        let seen = match &mut self.tls {
            Some(tls) => tls.peek(&self.socket),
            None => self.socket.try_io(Interest::READABLE, || peek(&self.socket)),
        };
        match seen {
            Ok(0) => NextInput::End,
            Ok(_) => NextInput::More,
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => NextInput::Nothing,
            Err(_) => NextInput::End,
        }
    }

    /// Whether output was taken from the queue that the socket has not accepted yet.
    pub(super) fn holds_output(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.holds_output())
    }

    /// Sends the next part of `out`, or of the output that was taken from it.
    pub(super) fn send_some(&mut self, out: &mut Outgoing) -> io::Result<()> {
        let Stream { socket, tls } = self;
        let sent = socket.try_io(Interest::WRITABLE, || match tls {
            None => send_some(socket, out),
            Some(tls) => tls.send_some(socket, out),
        });
        match sent {
            Err(e) if e.kind() == io::ErrorKind::Interrupted => Ok(()),
            sent => sent,
        }
    }

    /// Closes the connection, on TLS with a close notification.
    pub fn close(mut self) {
        if let Some(tls) = &mut self.tls {
            tls.close(&self.socket);
        }
    }
}

fn peek(socket: &TcpStream) -> io::Result<usize> {
    SockRef::from(socket).peek(&mut [MaybeUninit::uninit()])
}

fn send_some(socket: &TcpStream, out: &mut Outgoing) -> io::Result<()> {
    let count = match out.next() {
        Next::Bytes { bytes, more } => system::send(socket, bytes, more)?,
        Next::File { slice, present_bytes } => {
            match system::send_file(socket, &slice.file, slice.position, present_bytes)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                sent => sent,
            }
        }
        Next::Nothing => return Ok(()),
    };
    out.advance(count);
    Ok(())
}
