//! The body of a response that is sent while its search runs.

use super::search::Halted;
use crate::error::HttpError;
use axum::body::{Body, Bytes};
use futures_util::StreamExt;
use futures_util::stream::{iter, poll_fn};
use std::io;
use tokio::sync::mpsc;

/// Chunks of a response that are buffered for a slow browser.
const CHUNKS_MAX: usize = 16;

type Chunk = Result<Bytes, HttpError>;

/// The end of a body to which a search writes.
pub(super) struct BodySender(mpsc::Sender<Chunk>);

/// The end from which the response reads.
pub(super) struct BodyReceiver(mpsc::Receiver<Chunk>);

pub(super) fn channel() -> (BodySender, BodyReceiver) {
    let (sender, receiver) = mpsc::channel(CHUNKS_MAX);
    (BodySender(sender), BodyReceiver(receiver))
}

impl BodySender {
    /// Blocks while the browser is behind. Fails if it has closed the connection, also for an empty text.
    pub(super) fn send(&self, text: impl Into<Bytes>) -> Result<(), Halted> {
        let text = text.into();
        if text.is_empty() && !self.0.is_closed() {
            return Ok(());
        }
        self.0.blocking_send(Ok(text)).map_err(|_| Halted)
    }

    /// Breaks off the response, so that the client sees a failure.
    pub(super) fn fail(&self, error: HttpError) -> Halted {
        // If the browser has disconnected, nobody needs the error.
        let _ = self.0.blocking_send(Err(error));
        Halted
    }
}

impl Drop for BodySender {
    /// A body that simply ended would look complete.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.fail(HttpError::conflict("The search has failed. See the broker's log."));
        }
    }
}

impl BodyReceiver {
    /// The body, with a text before the first chunk.
    pub(super) fn after(mut self, start: impl Into<Bytes>) -> Body {
        let chunks = iter([Ok(start.into())]).chain(poll_fn(move |context| self.0.poll_recv(context)));
        Body::from_stream(chunks.map(|chunk| chunk.map_err(|error| io::Error::other(error.message))))
    }

    /// Waits for the first chunk, so that a failure before it gets a status and a message.
    pub(super) async fn begun(mut self) -> Result<Body, HttpError> {
        let first = self.0.recv().await.transpose()?;
        Ok(self.after(first.unwrap_or_default()))
    }
}
