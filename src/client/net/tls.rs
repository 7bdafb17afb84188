//! The TLS layer of a [`Stream`](super::Stream), which connects rustls with a socket.
//!
//! Invariants:
//! * memory per client is bounded: [`RECEIVED_BYTES`] of encrypted input, one decrypted record, and slightly more than [`ENCRYPTED_BYTES`]
//!   of output;
//! * slices of files are encrypted in pieces, each after the socket has accepted the previous ones;
//! * a waiting connection holds no buffers except a few KiB in rustls.

use super::handshake::HandshakeError;
use crate::runtime::{Next, Outgoing};
use crate::system::{FileExt, receive, send_vectored};
use rustls::pki_types::CertificateDer;
use rustls::{ServerConfig, ServerConnection};
use std::cell::RefCell;
use std::io::{self, IoSlice, Read, Write};
use std::sync::Arc;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// The maximum to receive from a socket at once. rustls alone would only read 4 KiB at a time.
const RECEIVED_BYTES: usize = 64 << 10;
/// The minimum to receive from a socket at once.
const RECEIVED_BYTES_MIN: usize = 4 << 10;
/// Bytes that are encrypted before they are sent.
const ENCRYPTED_BYTES: usize = 128 << 10;
/// Full reads in a row without any data, after which the connection fails. A record has at most 16 KiB, so a correct client never causes
/// that many.
const EMPTY_RECEIPTS_MAX: u32 = 16;

thread_local! {
    /// A buffer for bytes on their way between a socket or file and rustls.
    static SCRATCH: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// The state of an encrypted connection.
#[derive(Debug)]
pub(super) struct Tls {
    connection: ServerConnection,
    /// Received bytes that are not decrypted yet, because the reader had no room.
    backlog: Vec<u8>,
    /// Decrypted bytes that have not been read.
    decrypted_bytes: usize,
    /// Bytes encrypted since the socket last accepted everything.
    encrypted_bytes: usize,
    empty_receipts: u32,
    is_closed: bool,
}

impl Tls {
    /// Performs the handshake.
    pub(super) async fn accept(socket: &TcpStream, config: Arc<ServerConfig>) -> Result<Tls, HandshakeError> {
        let mut connection = ServerConnection::new(config).map_err(HandshakeError::Refused)?;
        // `ENCRYPTED_BYTES` limits the output instead.
        connection.set_buffer_limit(None);
        let mut tls = Tls {
            connection,
            backlog: Vec::new(),
            decrypted_bytes: 0,
            encrypted_bytes: 0,
            empty_receipts: 0,
            is_closed: false,
        };
        let mut is_first = true;
        loop {
            while tls.connection.wants_write() {
                match socket.try_io(Interest::WRITABLE, || tls.flush(socket)) {
                    Err(e) if e.kind() == io::ErrorKind::WouldBlock => socket.writable().await?,
                    flushed => flushed?,
                }
            }
            if !tls.connection.is_handshaking() {
                return Ok(tls);
            }
            socket.readable().await?;
            let mut bytes = [0; RECEIVED_BYTES_MIN];
            let received = match receive(socket, &mut bytes) {
                Ok(0) => return Err(HandshakeError::Closed),
                Ok(count) => &bytes[..count],
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => continue,
                Err(e) => return Err(e.into()),
            };
            if std::mem::take(&mut is_first) {
                HandshakeError::check_first(received)?;
            }
            if let Err(error) = tls.decrypt(received, &mut []) {
                // Send the alert that explains the error.
                let _ = tls.flush(socket);
                return Err(HandshakeError::from_io(error));
            }
        }
    }

    pub(super) fn client_certificates(&self) -> &[CertificateDer<'static>] {
        self.connection.peer_certificates().unwrap_or_default()
    }

    /// Whether data can be read without receiving more from the socket.
    pub(super) fn holds_input(&self) -> bool {
        self.decrypted_bytes > 0 || !self.backlog.is_empty() || self.is_closed
    }

    /// See [`Stream::receive`](super::Stream::receive). A missing close notification is accepted: requests have lengths, so truncation is
    /// detected anyway.
    pub(super) fn receive(&mut self, socket: &TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
        let read = if self.holds_input() {
            let backlog = std::mem::take(&mut self.backlog);
            self.decrypt(&backlog, buffer)
        } else {
            SCRATCH.with_borrow_mut(|scratch| {
                scratch.resize(ENCRYPTED_BYTES, 0);
                let most = buffer.len().clamp(RECEIVED_BYTES_MIN, RECEIVED_BYTES);
                let received = receive(socket, &mut scratch[..most])?;
                self.is_closed = received == 0;
                self.empty_receipts = if received == most { self.empty_receipts + 1 } else { 0 };
                self.decrypt(&scratch[..received], buffer)
            })
        };
        match read {
            Ok(0) if self.is_closed => Ok(0),
            Ok(0) if self.empty_receipts > EMPTY_RECEIPTS_MAX => {
                Err(io::Error::new(io::ErrorKind::InvalidData, "client sends empty TLS records"))
            }
            Ok(0) => Err(io::ErrorKind::WouldBlock.into()),
            Ok(count) => {
                self.empty_receipts = 0;
                Ok(count)
            }
            Err(error) => {
                if error.kind() != io::ErrorKind::WouldBlock {
                    let _ = self.flush(socket);
                }
                Err(error)
            }
        }
    }

    /// Returns a positive number if a request has arrived and 0 at the end of the stream, without consuming input.
    pub(super) fn peek(&mut self, socket: &TcpStream) -> io::Result<usize> {
        let seen = self.receive(socket, &mut []);
        if self.decrypted_bytes > 0 { Ok(self.decrypted_bytes) } else { seen }
    }

    /// See [`Stream::preview`](super::Stream::preview).
    pub(super) fn preview(&mut self, socket: &TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
        if self.peek(socket)? == 0 {
            return Ok(0);
        }
        self.connection.reader().into_first_chunk()?.read(buffer)
    }

    /// Decrypts records in `bytes` until `buffer` is full, and keeps the rest.
    fn decrypt(&mut self, mut bytes: &[u8], buffer: &mut [u8]) -> io::Result<usize> {
        let mut read = self.take(buffer)?;
        while !bytes.is_empty() && self.decrypted_bytes == 0 && !self.is_closed {
            self.connection.read_tls(&mut bytes)?;
            let state = self.connection.process_new_packets();
            let state = state.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            self.decrypted_bytes = state.plaintext_bytes_to_read();
            self.is_closed = state.peer_has_closed();
            read += self.take(&mut buffer[read..])?;
        }
        self.backlog = bytes.to_vec();
        Ok(read)
    }

    fn take(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.decrypted_bytes == 0 || buffer.is_empty() {
            return Ok(0);
        }
        let read = self.connection.reader().read(buffer)?;
        self.decrypted_bytes -= read;
        Ok(read)
    }

    pub(super) fn holds_output(&self) -> bool {
        self.connection.wants_write()
    }

    /// Encrypts the next piece of `out`. Sends instead if there is enough encrypted output, or nothing left to encrypt.
    pub(super) fn send_some(&mut self, socket: &TcpStream, out: &mut Outgoing) -> io::Result<()> {
        let is_enough = self.encrypted_bytes >= ENCRYPTED_BYTES || out.is_empty() || !out.prepare();
        if is_enough && self.connection.wants_write() {
            return self.flush(socket);
        }
        let most = ENCRYPTED_BYTES.saturating_sub(self.encrypted_bytes).max(1);
        let count = match out.next() {
            Next::Bytes { bytes, .. } => self.connection.writer().write(&bytes[..bytes.len().min(most)])?,
            Next::File { slice, present_bytes } => SCRATCH.with_borrow_mut(|scratch| {
                scratch.resize(ENCRYPTED_BYTES, 0);
                let length = usize::try_from(present_bytes).map_or(most, |present| present.min(most));
                match slice.file.read_at(&mut scratch[..length], slice.position)? {
                    0 => Err(io::Error::from(io::ErrorKind::UnexpectedEof)),
                    read => self.connection.writer().write(&scratch[..read]),
                }
            })?,
            Next::Nothing => 0,
        };
        self.encrypted_bytes += count;
        out.advance(count);
        Ok(())
    }

    fn flush(&mut self, socket: &TcpStream) -> io::Result<()> {
        self.connection.write_tls(&mut Socket(socket))?;
        if !self.connection.wants_write() {
            self.encrypted_bytes = 0;
        }
        Ok(())
    }

    pub(super) fn close(&mut self, socket: &TcpStream) {
        self.connection.send_close_notify();
        // Do not wait for a client that does not read.
        let _ = self.flush(socket);
    }
}

/// Writes several records with one system call.
struct Socket<'a>(&'a TcpStream);

impl Write for Socket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        send_vectored(self.0, slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::net::{Stream, send};
    use crate::runtime::{BlockingPermits, Disk, FileSlice, Outgoing, Presence};
    use rustls::crypto::aws_lc_rs::default_provider;
    use rustls::pki_types::ServerName;
    use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, StreamOwned};
    use std::io::{ErrorKind, Read, Write};
    use std::net::TcpStream;
    use std::sync::Arc;
    use std::time::Duration;
    use tokio::net::TcpListener;
    use tokio::time::Instant;

    type Client = StreamOwned<ClientConnection, TcpStream>;

    /// A stream, and its client on a thread of its own.
    async fn served<T: Send + 'static>(
        client: impl FnOnce(Client) -> T + Send + 'static,
    ) -> (Stream, tokio::task::JoinHandle<T>) {
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap().self_signed(&key).unwrap();
        let (own, provider) = (certificate.der().clone(), Arc::new(default_provider()));
        let server =
            ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions().unwrap();
        let key = rustls::pki_types::PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let server = server.with_no_client_auth().with_single_cert(vec![own.clone()], key).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let client = tokio::task::spawn_blocking(move || {
            let mut roots = RootCertStore::empty();
            roots.add(own).unwrap();
            let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
            let config = Arc::new(config.with_root_certificates(roots).with_no_client_auth());
            let connection = ClientConnection::new(config, ServerName::try_from("localhost").unwrap()).unwrap();
            client(StreamOwned::new(connection, TcpStream::connect(address).unwrap()))
        });
        let socket = listener.accept().await.unwrap().0;
        (Stream::encrypted(socket, Arc::new(server)).await.unwrap(), client)
    }

    fn pattern(length: usize) -> Vec<u8> {
        (0..length).map(|at| (at % 251) as u8).collect()
    }

    #[tokio::test]
    async fn bytes_and_slices_are_encrypted_in_order_through_a_full_socket() {
        let (mut stream, client) = served(|mut client| {
            client.flush().unwrap();
            let mut received = Vec::new();
            // The test does not check how the stream ends.
            let _ = client.read_to_end(&mut received);
            received
        })
        .await;
        let (mut file, content) = (tempfile::tempfile().unwrap(), pattern(9_000_000));
        file.write_all(&content).unwrap();
        let mut out = Outgoing::default();
        out.bytes.extend_from_slice(b"head");
        let (disk, presence) = (Disk::system(), Presence::Unknown);
        out.splice(FileSlice {
            file: Arc::new(file),
            position: 1000,
            length: 8_000_000,
            disk,
            presence,
            count: Default::default(),
        });
        out.bytes.extend_from_slice(b"tail");
        send(&mut stream, &mut out, None, &BlockingPermits::new(1)).await.unwrap();
        stream.close();
        let received = client.await.unwrap();
        assert!(received == [b"head", &content[1000..8_001_000], b"tail"].concat(), "{} bytes", received.len());
    }

    #[tokio::test]
    async fn received_bytes_keep_their_order_however_small_the_reads() {
        let (mut stream, client) = served(|mut client| {
            client.write_all(&pattern(300_000)).unwrap();
            client
        })
        .await;
        let (mut received, mut rooms) = (Vec::new(), [1, 7, 5000, 100_000, 16384, 3].iter().cycle());
        while received.len() < 300_000 {
            let mut buffer = vec![0; *rooms.next().unwrap()];
            match stream.receive(&mut buffer) {
                Ok(count) => received.extend_from_slice(&buffer[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => stream.readable().await.unwrap(),
                Err(error) => panic!("{error}"),
            }
        }
        assert!(received == pattern(300_000));
        drop(client.await.unwrap());
    }

    #[tokio::test]
    async fn a_disconnect_is_distinguished_from_another_request() {
        let (mut stream, client) = served(|mut client| {
            client.write_all(b"more").unwrap();
            client
        })
        .await;
        let client = client.await.unwrap();
        let (since, patience) = (Instant::now(), Duration::from_millis(50));
        stream.hung_up(since + patience).await;
        assert!(since.elapsed() >= patience, "its request waits");
        assert!(!stream.has_hung_up());
        let mut buffer = [0; 9];
        assert_eq!(stream.receive(&mut buffer).unwrap(), 4);
        let gone = tokio::task::spawn_blocking(move || {
            let mut client = client;
            client.conn.send_close_notify();
            client.flush().unwrap();
            client
        });
        stream.hung_up(Instant::now() + Duration::from_secs(20)).await;
        assert!(since.elapsed() < Duration::from_secs(10));
        assert!(stream.has_hung_up(), "TLS has ended, although the socket is open");
        drop(gone.await.unwrap());
    }
}
