//! Reads the frames of responses, if requested into the same memory each time.
//!
//! Invariants:
//! * memory is allocated as bytes arrive, not by the length field;
//! * a large buffer is freed soon after the responses have become small.

use bytes::{BufMut, Bytes, BytesMut};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::Instant;

/// The first allocation for a large frame. Each further one doubles the buffer.
const FIRST_BYTES: usize = 64 << 10;
/// How long a buffer is kept while responses use less than a quarter of it.
const UNUSED_TIME_MAX: Duration = Duration::from_secs(1);

/// The memory for the responses of a connection.
#[derive(Debug, Default)]
pub(super) struct Frames {
    /// Whether the memory of a frame serves for the next one, once the response has been dropped.
    pub(super) is_reused: bool,
    /// The last frame, and when its buffer was last well filled.
    last: Option<(Bytes, Instant)>,
}

impl Frames {
    /// Reads a frame of this length.
    pub(super) async fn read(&mut self, stream: &mut (impl AsyncRead + Unpin), length: usize) -> io::Result<Bytes> {
        let now = Instant::now();
        let (mut frame, filled_at) = self.take_buffer(length, now).unwrap_or((BytesMut::new(), now));
        while frame.len() < length {
            let missing = length - frame.len();
            if frame.len() == frame.capacity() {
                frame.reserve(missing.min(frame.len().max(FIRST_BYTES)));
            }
            if stream.read_buf(&mut (&mut frame).limit(missing)).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let frame = frame.freeze();
        self.last = self.is_reused.then(|| (frame.clone(), filled_at));
        Ok(frame)
    }

    /// The emptied buffer of the last frame, if it is free and worth keeping.
    fn take_buffer(&mut self, length: usize, now: Instant) -> Option<(BytesMut, Instant)> {
        let (last, filled_at) = self.last.take()?;
        let mut buffer = last.try_into_mut().ok()?;
        buffer.clear();
        let filled_at = if length >= buffer.capacity() / 4 { now } else { filled_at };
        (now - filled_at <= UNUSED_TIME_MAX).then_some((buffer, filled_at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(frames: &mut Frames, byte: u8, length: usize) -> Bytes {
        let sent = vec![byte; length + 1];
        let mut stream = &sent[..];
        let frame = frames.read(&mut stream, length).await.unwrap();
        assert_eq!((&frame[..], stream.len()), (&sent[..length], 1));
        frame
    }

    #[tokio::test(start_paused = true)]
    async fn memory_is_reused_when_the_response_is_dropped_and_freed_when_it_is_too_large() {
        let mut frames = Frames { is_reused: true, ..Frames::default() };
        let held = read(&mut frames, 1, 300_000).await;
        let address = read(&mut frames, 2, 300_000).await.as_ptr();
        assert_eq!(held, vec![1; 300_000]);
        for length in [10, 200_000, 300_000] {
            assert_eq!(read(&mut frames, 3, length).await.as_ptr(), address);
        }
        tokio::time::advance(UNUSED_TIME_MAX * 2).await;
        read(&mut frames, 4, 10).await;
        assert!(frames.last.unwrap().0.try_into_mut().unwrap().capacity() < 1000);
    }

    #[tokio::test]
    async fn a_length_without_bytes_is_an_error() {
        let error = Frames::default().read(&mut &[0; 10][..], usize::MAX).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }
}
