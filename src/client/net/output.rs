//! Sends responses, which consist of bytes and slices of log files.
//!
//! Invariants:
//! * everything is sent in the order of the queue, and a header shares a packet with the slice that follows it;
//! * a full socket suspends the task instead of spinning;
//! * a slice that is not in memory is read by a blocking thread, which needs a permit. The permit is returned before waiting for the
//!   socket.

use super::Stream;
use crate::runtime::{BlockingPermits, Outgoing, timeout_at};
use std::io;
use std::time::Duration;
use tokio::time::Instant;

/// How much of the output was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// Everything.
    All,
    /// As much as the socket accepted.
    UpToFullSocket,
    /// Everything before a slice that is not in memory.
    UpToColdSlice,
}

/// Sends as much as possible without waiting for the socket or the disk.
///
/// # Errors
/// Errors of the socket, or `UnexpectedEof` if a file is shorter than its slice.
pub fn send_at_once(stream: &mut Stream, out: &mut Outgoing) -> io::Result<Sent> {
    while !out.is_empty() || stream.holds_output() {
        if !out.prepare() && !stream.holds_output() {
            return Ok(Sent::UpToColdSlice);
        }
        match stream.send_some(out) {
            Ok(()) => {}
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(Sent::UpToFullSocket),
            Err(e) => return Err(e),
        }
    }
    Ok(Sent::All)
}

/// Sends all of `out`. Gives up if the client accepts nothing for `stall_max`. Slices that are not in memory wait for a permit from
/// `cold_reads`.
///
/// # Errors
/// As [`send_at_once`], or `TimedOut`.
pub async fn send(
    stream: &mut Stream,
    out: &mut Outgoing,
    stall_max: Option<Duration>,
    cold_reads: &BlockingPermits,
) -> io::Result<()> {
    loop {
        match send_at_once(stream, out)? {
            Sent::All => return Ok(()),
            Sent::UpToColdSlice => cold_reads.take().await.run_blocking(|| out.bring_in())?,
            Sent::UpToFullSocket => {
                match stall_max {
                    Some(stall_max) => timeout_at(Instant::now() + stall_max, stream.writable()).await??,
                    None => stream.writable().await?,
                }
                out.invalidate_presence();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::{Disk, FileSlice, Presence};
    use std::io::Write;
    use std::sync::Arc;
    use tokio::io::AsyncReadExt;
    use tokio::net::{TcpListener, TcpStream};

    #[tokio::test]
    async fn bytes_and_slices_arrive_in_order_through_a_full_socket() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut server = Stream::plain(listener.accept().await.unwrap().0);
        let mut file = tempfile::tempfile().unwrap();
        let content: Vec<u8> = (0..20_000_000u32).map(|i| (i % 251) as u8).collect();
        file.write_all(&content).unwrap();
        let mut out = Outgoing::default();
        out.bytes.extend_from_slice(b"head");
        let (disk, presence) = (Disk::system(), Presence::Unknown);
        out.splice(FileSlice {
            file: Arc::new(file),
            position: 1000,
            length: 18_000_000,
            disk,
            presence,
            count: Default::default(),
        });
        out.bytes.extend_from_slice(b"tail");
        let sender = tokio::spawn(async move { send(&mut server, &mut out, None, &BlockingPermits::new(1)).await });
        let mut received = Vec::new();
        client.read_to_end(&mut received).await.unwrap();
        sender.await.unwrap().unwrap();
        assert_eq!(&received[..4], b"head");
        assert_eq!(&received[4..18_000_004], &content[1000..18_001_000]);
        assert_eq!(&received[18_000_004..], b"tail");
    }
}
