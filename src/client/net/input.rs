//! The read buffer of a connection, divided into frames.
//!
//! Invariants:
//! * `start..end` is the range of unhandled bytes; frames are parsed in place, without copying;
//! * a connection only holds a pooled buffer while it has unhandled bytes. Before it waits, a small rest moves to a buffer of its exact size;
//! * a connection that gets no pooled buffer has one of its own, which exceeds its charge by at most [`SCARCE_BYTES`] while it reads;
//! * for a frame larger than the buffer, the buffer grows with the bytes that arrived, to about double their size.

use super::buffer_pool::{self, BUFFER_BYTES, KEPT_BUFFER_BYTES, Ticket};
use super::other_protocol::OtherProtocol;
use super::{Budget, Charge, Stream};
use std::fmt;
use std::io;
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// Bytes per read without a charge while the budget is exhausted. Any number of connections may hold that much until there is room.
const SCARCE_BYTES: usize = 8 << 10;
/// How fast a charged frame must arrive while other connections wait for memory.
const ARRIVAL_BYTES_PER_SECOND: u64 = 64 << 10;
/// The grace period before [`ARRIVAL_BYTES_PER_SECOND`] applies.
const ARRIVAL_BEGINS_WITHIN: Duration = Duration::from_secs(5);
/// The length field before each frame.
const LENGTH_BYTES: usize = 4;

/// A frame with an invalid length, often because the client uses another protocol.
#[derive(Debug, thiserror::Error)]
pub struct FrameError {
    /// The value of the length field.
    pub length: i32,
    /// The maximum length.
    pub length_max: usize,
    /// The setting that has this maximum.
    pub setting: &'static str,
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FrameError { length, length_max, setting } = self;
        match OtherProtocol::detect(&length.to_be_bytes()) {
            Some(OtherProtocol::Tls) => f.write_str(
                "client speaks TLS, but this listener does not; set security.protocol=PLAINTEXT or SASL_PLAINTEXT in the client",
            ),
            Some(OtherProtocol::Http) => f.write_str(
                "client speaks HTTP; point browsers, health checks and scrapers at the admin port, not at a Kafka listener",
            ),
            None => write!(f, "invalid request size {length}; allowed are 1 to {length_max} bytes ({setting})"),
        }
    }
}

/// Whether a waiting connection will read more input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expects {
    /// It reads as soon as input arrives.
    More,
    /// It does not read until something else has happened.
    Nothing,
}

/// Bytes that were read from a connection but not handled yet.
#[derive(Debug)]
pub struct Input {
    buffer: Vec<u8>,
    /// `Some` if the buffer is a pooled one.
    ticket: Option<Ticket>,
    start: usize,
    end: usize,
    frame_bytes_max: usize,
    /// The memory charge of the incomplete frame, and its size in bytes.
    charge: Option<(Charge, usize)>,
    /// Takes its place while the frame is stalled.
    stalled: Option<Charge>,
    charged_at: Instant,
}

impl Input {
    /// An empty buffer for frames of up to `frame_bytes_max` bytes.
    pub fn new(frame_bytes_max: usize) -> Input {
        Input {
            buffer: Vec::new(),
            ticket: None,
            start: 0,
            end: 0,
            frame_bytes_max,
            charge: None,
            stalled: None,
            charged_at: Instant::now(),
        }
    }

    /// The range of the frame that starts `skip` bytes after the first unhandled one, as an index into [`bytes`](Input::bytes) and without
    /// the length field. `None` if the frame is incomplete.
    ///
    /// # Errors
    /// [`FrameError`] if the length is invalid.
    pub fn frame(&self, skip: usize) -> Result<Option<Range<usize>>, FrameError> {
        let from = self.start + skip;
        let Some(length) = self.length_at(from)? else { return Ok(None) };
        let body = from + LENGTH_BYTES;
        Ok((self.end - body >= length).then_some(body..body + length))
    }

    fn length_at(&self, from: usize) -> Result<Option<usize>, FrameError> {
        let Some(field) = self.buffer[from.min(self.end)..self.end].first_chunk::<LENGTH_BYTES>() else {
            return Ok(None);
        };
        let length = i32::from_be_bytes(*field);
        match usize::try_from(length) {
            Ok(bytes) if bytes > 0 && bytes <= self.frame_bytes_max => Ok(Some(bytes)),
            _ => Err(FrameError { length, length_max: self.frame_bytes_max, setting: "socket.request.max.bytes" }),
        }
    }

    /// The buffer into which the ranges of [`frame`](Input::frame) point.
    pub fn bytes(&self) -> &[u8] {
        &self.buffer[..self.end]
    }

    /// The number of unhandled bytes.
    pub fn unread_bytes(&self) -> usize {
        self.end - self.start
    }

    /// The size of the frame at `range` including its length field.
    pub fn size_bytes(range: &Range<usize>) -> usize {
        range.len() + LENGTH_BYTES
    }

    /// Removes the first `bytes` bytes after they were handled.
    #[inline(always)]
    pub fn consume(&mut self, bytes: usize) {
        self.start += bytes;
        assert!(self.start <= self.end, "consumed more than was read");
        (self.charge, self.stalled) = (None, None);
        if self.start == self.end {
            (self.start, self.end) = (0, 0);
        }
    }

    /// Whether the incomplete frame is too large to be read without a charge, and has none. If so, call [`park`](Input::park) before
    /// reading more.
    pub fn must_be_charged(&self, budget: &Budget) -> bool {
        let announced = self.length_at(self.start).ok().flatten().unwrap_or(0);
        let is_large = || announced >= BUFFER_BYTES.min(self.buffer.len()) || budget.is_exhausted();
        announced > self.charged_bytes().max(SCARCE_BYTES) && is_large()
    }

    fn charged_bytes(&self) -> usize {
        self.charge.as_ref().map_or(0, |(_, bytes)| *bytes)
    }

    /// Reads once from the socket, and only a little if `budget` is exhausted and this connection has no charge. `Ok(0)` is the end of the
    /// stream.
    ///
    /// # Errors
    /// `WouldBlock` if nothing has arrived, or an error of the socket.
    pub fn fill(&mut self, stream: &mut Stream, budget: &Budget) -> io::Result<usize> {
        self.make_room(budget);
        let mut free = &mut self.buffer[self.end..];
        if self.charge.is_none() && budget.is_exhausted() {
            let most = free.len().min(SCARCE_BYTES);
            free = &mut free[..most];
        }
        let received = stream.receive(free)?;
        self.end += received;
        Ok(received)
    }

    fn make_room(&mut self, budget: &Budget) {
        let held = self.end - self.start;
        // A buffer that grew for a large frame is released together with the charge of that frame.
        let has_outgrown = self.buffer.len() > KEPT_BUFFER_BYTES && self.charge.is_none() && held < BUFFER_BYTES / 4;
        if self.ticket.is_none() || has_outgrown {
            // The buffer is empty, or fits only the rest of a frame that waited: continue in a pooled buffer.
            let taken = (held < BUFFER_BYTES).then(|| buffer_pool::take(budget.buffers_max())).flatten();
            let Some((mut buffer, ticket)) = taken else { return self.make_own_room() };
            buffer[..held].copy_from_slice(&self.buffer[self.start..self.end]);
            self.replace_buffer(buffer, Some(ticket));
        } else if self.end == self.buffer.len() || self.start > 0 && self.buffer.len() - self.end < BUFFER_BYTES / 2 {
            self.buffer.copy_within(self.start..self.end, 0);
        } else {
            return;
        }
        (self.start, self.end) = (0, held);
        if held == self.buffer.len() {
            let length = self.length_at(0).ok().flatten().unwrap_or(0) + LENGTH_BYTES;
            let size = (2 * held).min(length.max(held + BUFFER_BYTES));
            self.buffer.resize(size, 0);
        }
    }

    /// Makes room for the charged frame, or for a little more.
    #[cold]
    fn make_own_room(&mut self) {
        let (held, charged) = (self.unread_bytes(), self.charged_bytes() + LENGTH_BYTES);
        if self.end == self.buffer.len() || self.buffer.len() > charged + SCARCE_BYTES {
            let mut buffer = vec![0; charged.min(2 * held + BUFFER_BYTES).max(held + SCARCE_BYTES)];
            buffer[..held].copy_from_slice(&self.buffer[self.start..self.end]);
            self.replace_buffer(buffer, None);
        }
    }

    /// Continues in a buffer that begins with the unhandled bytes.
    fn replace_buffer(&mut self, buffer: Vec<u8>, ticket: Option<Ticket>) {
        let earlier = std::mem::replace(&mut self.buffer, buffer);
        if let Some(ticket) = std::mem::replace(&mut self.ticket, ticket) {
            buffer_pool::keep(earlier, ticket);
        }
        (self.start, self.end) = (0, self.unread_bytes());
    }

    /// Prepares for a turn of other connections: frees a buffer that is neither pooled nor charged.
    pub fn free_own_buffer(&mut self) {
        if self.ticket.is_none() && self.charge.is_none() && self.buffer.len() > 2 * self.unread_bytes() {
            self.replace_buffer(self.buffer[self.start..self.end].to_vec(), None);
        }
    }

    /// Prepares for a wait: shrinks the buffer to the unhandled bytes and charges them to the budget, which may wait until there is room.
    /// With [`Expects::More`], the charge covers the whole incomplete frame.
    pub async fn park(&mut self, expects: Expects, budget: &Budget) {
        self.release(budget);
        let held = self.unread_bytes();
        let wanted = match expects {
            Expects::More => self.length_at(self.start).ok().flatten().unwrap_or(0).max(held),
            Expects::Nothing => held,
        };
        match &mut self.charge {
            None if wanted == 0 => {}
            Some((_, charged)) if expects == Expects::More && wanted > 0 && *charged >= wanted => {}
            // A frame that has arrived keeps its charge. Otherwise all connections could read one, and then queue for the budget.
            Some((charge, charged)) if held > 0 && wanted == held && *charged + LENGTH_BYTES + SCARCE_BYTES >= held => {
                *charged = held.min(*charged);
                charge.shrink_to(held);
            }
            _ => {
                // Return the old charge first, so that no connection waits for the budget while holding a part of it.
                self.charge = None;
                if wanted > 0 {
                    self.charge = Some((budget.charge(wanted).await, wanted));
                    self.stalled = None;
                    self.begin_arrival();
                }
            }
        }
    }

    /// Returns the charge for the part of a parked frame that has not arrived, and whether that was possible. The frame is charged again
    /// before more of it is read.
    pub fn hold_only_arrived(&mut self, budget: &Budget) -> bool {
        self.stalled = budget.try_charge_stalled(self.buffer.len());
        self.charge.take_if(|_| self.stalled.is_some());
        self.stalled.is_some()
    }

    /// Returns an empty buffer to the pool, or moves a small rest to a buffer of its exact size.
    fn release(&mut self, budget: &Budget) {
        let held = self.unread_bytes();
        let is_small = held < BUFFER_BYTES / 4 || (held < self.buffer.len() / 2 && budget.is_scarce());
        if is_small && self.ticket.is_some() {
            self.replace_buffer(self.buffer[self.start..self.end].to_vec(), None);
        } else {
            self.free_own_buffer();
        }
    }

    /// Restarts the time limit for the rest of the incomplete frame.
    pub fn begin_arrival(&mut self) {
        self.charged_at = Instant::now();
    }

    /// The deadline for more bytes of the incomplete frame, which applies if other connections wait for the budget. `None` if no frame is
    /// incomplete. Bytes that arrived early do not postpone it, because a client that then stalls would keep their memory.
    pub fn more_due_at(&self) -> Option<Instant> {
        let is_arriving = self.charge.is_some() && matches!(self.frame(0), Ok(None));
        let held = (self.end - self.start) as u64;
        let earned = Duration::from_millis(held * 1000 / ARRIVAL_BYTES_PER_SECOND);
        is_arriving.then(|| (self.charged_at + earned).min(Instant::now()) + ARRIVAL_BEGINS_WITHIN)
    }
}

impl Drop for Input {
    fn drop(&mut self) {
        self.replace_buffer(Vec::new(), None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream};

    async fn pair() -> (TcpStream, Stream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (client, Stream::plain(listener.accept().await.unwrap().0))
    }

    async fn read_frame(input: &mut Input, stream: &mut Stream, budget: &Budget) -> Vec<u8> {
        loop {
            if let Some(range) = input.frame(0).unwrap() {
                let frame = input.bytes()[range.clone()].to_vec();
                input.consume(Input::size_bytes(&range));
                return frame;
            }
            input.park(Expects::More, budget).await;
            stream.readable().await.unwrap();
            match input.fill(stream, budget) {
                Ok(count) => assert!(count > 0),
                Err(e) => assert_eq!(e.kind(), io::ErrorKind::WouldBlock),
            }
        }
    }

    #[tokio::test]
    async fn frames_are_read_intact_however_they_arrive() {
        let (mut client, mut server) = pair().await;
        let sizes = [1usize, 3, 100, 600_000, 5, 2_000_000, 17, 512 << 10, (512 << 10) - 4, 9];
        let writer = tokio::spawn(async move {
            for (i, size) in sizes.iter().enumerate() {
                let mut frame = (*size as u32).to_be_bytes().to_vec();
                frame.resize(4 + size, i as u8);
                for part in frame.chunks(300_001) {
                    client.write_all(part).await.unwrap();
                    tokio::task::yield_now().await;
                }
            }
        });
        let budget = Budget::new(4 << 20);
        let mut input = Input::new(4 << 20);
        for (i, size) in sizes.iter().enumerate() {
            let frame = read_frame(&mut input, &mut server, &budget).await;
            assert!(frame.len() == *size && frame.iter().all(|b| *b == i as u8), "frame {i}");
        }
        writer.await.unwrap();
    }

    #[tokio::test]
    async fn an_announced_length_allocates_no_memory_before_its_bytes_arrive() {
        let (mut client, mut server) = pair().await;
        client.write_all(&100_000_000u32.to_be_bytes()).await.unwrap();
        let mut input = Input::new(100 << 20);
        server.readable().await.unwrap();
        let budget = Budget::new(100 << 20);
        assert_eq!(input.fill(&mut server, &budget).unwrap(), 4);
        assert!(input.frame(0).unwrap().is_none() && input.must_be_charged(&budget));
        input.park(Expects::More, &budget).await;
        assert_eq!(input.buffer.capacity(), 4);
    }

    #[tokio::test]
    async fn an_exhausted_budget_limits_reads_until_there_is_room() {
        let (mut client, mut server) = pair().await;
        client.write_all(&[&(300u32 << 10).to_be_bytes()[..], &[7; 100 << 10]].concat()).await.unwrap();
        let budget = Budget::new(1 << 20);
        let all = budget.charge(1 << 20).await;
        let mut input = Input::new(1 << 20);
        server.readable().await.unwrap();
        assert_eq!(input.fill(&mut server, &budget).unwrap(), SCARCE_BYTES);
        assert!(input.must_be_charged(&budget), "small reads must not add up to the whole frame");
        let waited =
            tokio::time::timeout(std::time::Duration::from_millis(20), input.park(Expects::More, &budget)).await;
        assert!(waited.is_err() && input.buffer.capacity() <= SCARCE_BYTES);
        drop(all);
        input.park(Expects::More, &budget).await;
        assert!(input.fill(&mut server, &budget).unwrap() > SCARCE_BYTES);
    }

    #[tokio::test]
    async fn a_frame_that_waits_for_its_turn_keeps_its_charge() {
        let (mut client, mut server) = pair().await;
        let (budget, mut input) = (Budget::new(1 << 20), Input::new(1 << 20));
        let frame = [&1_000_000u32.to_be_bytes()[..], &vec![7; 1_000_000]].concat();
        let writer = tokio::spawn(async move { client.write_all(&frame).await.map(|()| client) });
        while input.frame(0).unwrap().is_none() {
            input.park(Expects::More, &budget).await;
            server.readable().await.unwrap();
            let _ = input.fill(&mut server, &budget);
        }
        tokio::select! {
            biased;
            _ = budget.charge(1_000_000) => panic!("the next connection got the memory"),
            () = input.park(Expects::Nothing, &budget) => {}
        }
        writer.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn suspended_connections_hold_few_pooled_buffers_and_the_others_read_without() {
        let (budget, mut suspended) = (Budget::new(4 << 20), Vec::new());
        let (mut client, mut server) = pair().await;
        for _ in 0..3 * budget.buffers_max() {
            client.write_all(&[0, 0, 0, 1, 7]).await.unwrap();
            let mut input = Input::new(4 << 20);
            assert_eq!(read_frame(&mut input, &mut server, &budget).await, [7]);
            suspended.push(input);
        }
        assert!(suspended.iter().filter(|input| input.buffer.len() > SCARCE_BYTES).count() <= budget.buffers_max());
        let frames = [5, 2_000_000, SCARCE_BYTES - 4, 9, 200_000, BUFFER_BYTES].map(|size| vec![size as u8; size]);
        let sent = frames.each_ref().map(|frame| [&(frame.len() as u32).to_be_bytes()[..], frame].concat()).concat();
        let writer = tokio::spawn(async move { client.write_all(&sent).await.unwrap() });
        let mut input = Input::new(4 << 20);
        for frame in frames {
            assert!(read_frame(&mut input, &mut server, &budget).await == frame);
            input.free_own_buffer();
            assert!(input.ticket.is_some() || input.buffer.len() <= 4 * SCARCE_BYTES);
        }
        writer.await.unwrap();
    }

    #[test]
    fn an_invalid_frame_length_is_rejected() {
        for length in [0, -1, i32::MIN, 1001, i32::MAX] {
            let mut input = Input::new(1000);
            input.buffer = length.to_be_bytes().to_vec();
            input.end = 4;
            assert_eq!(input.frame(0).unwrap_err().length, length);
        }
    }
}
