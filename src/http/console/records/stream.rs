//! Sends a response while its search runs.
//!
//! Invariants:
//! * a search runs on its own thread, which yields to the broker's threads;
//! * it ends when its viewer's right to read does.

use super::permit::Permit;
use super::running_page::unbuffered;
use super::search::{Disconnected, Search, SearchEvent};
use super::searches::SearchSlot;
use crate::error::HttpError;
use crate::system::lower_thread_priority;
use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use axum::response::Response;
use futures_util::stream::poll_fn;
use std::io;
use tokio::sync::mpsc;

/// Chunks of a response that are buffered for a slow browser.
const CHUNKS_MAX: usize = 16;

/// A search whose response has not begun.
pub(super) struct Stream {
    pub(super) slot: SearchSlot,
    pub(super) permit: Permit,
    pub(super) search: Search,
    pub(super) content_type: &'static str,
    /// The text before the first event.
    pub(super) start: String,
}

impl Stream {
    /// Starts the search. `render` returns the text for each event; an error breaks off the response, so that the client sees a failure.
    pub(super) fn respond(
        self,
        mut render: impl FnMut(&SearchEvent) -> io::Result<String> + Send + 'static,
    ) -> Result<Response, HttpError> {
        let Stream { slot, permit, search, content_type, start } = self;
        let (sender, mut chunks) = mpsc::channel::<io::Result<Bytes>>(CHUNKS_MAX);
        sender.try_send(Ok(start.into())).expect("the channel is still empty");
        spawn_search(slot, permit, search, move |event| match render(&event) {
            Ok(text) if text.is_empty() && !sender.is_closed() => Ok(()),
            Ok(text) => sender.blocking_send(Ok(text.into())).map_err(|_| Disconnected),
            Err(error) => sender.blocking_send(Err(error)).map_or(Err(Disconnected), |()| Err(Disconnected)),
        })?;
        Ok(unbuffered(content_type, Body::from_stream(poll_fn(move |context| chunks.poll_recv(context)))))
    }
}

/// Runs a search on its own thread, and calls `send` with each event. `send` is dropped after the slot is free.
pub(super) fn spawn_search(
    slot: SearchSlot,
    mut permit: Permit,
    search: Search,
    mut send: impl FnMut(SearchEvent) -> Result<(), Disconnected> + Send + 'static,
) -> Result<(), HttpError> {
    let work = move || {
        lower_thread_priority();
        let mut emit = |event: SearchEvent| match permit.check() {
            Ok(()) => send(event),
            Err(cause) => send(SearchEvent::Refused(cause)).and(Err(Disconnected)),
        };
        // If the browser has disconnected, nobody needs the result.
        let _ = search.run(slot.stop.clone(), &mut emit);
        // Before the response ends, so that the viewer's next search finds the slot free.
        drop(slot);
    };
    std::thread::Builder::new().name("search".into()).spawn(work).map(drop).map_err(|error| {
        HttpError::new(StatusCode::SERVICE_UNAVAILABLE, format!("Could not start the search: {error}."))
    })
}
