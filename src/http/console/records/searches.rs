//! The running searches, of which only a few are allowed at a time.
//!
//! Invariant: a request takes its slot before it compiles a condition. Otherwise such requests could occupy the blocking threads, which
//! syncs and health checks need too.

use super::copies::Copies;
use crate::console::address::Fields;
use crate::console::request::PageRequest;
use crate::error::HttpError;
use axum::body::Bytes;
use axum::http::StatusCode;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// Concurrent searches of one viewer.
const OWN_SEARCHES_MAX: usize = 4;

/// The running searches. Their ids are random, so that only its viewer can stop one.
#[derive(Debug, Default)]
pub(crate) struct Searches {
    running: Mutex<HashMap<Uuid, RunningSearch>>,
    /// The searches that copy records, also for a while after their end.
    pub(super) copies: Copies,
}

#[derive(Debug)]
struct RunningSearch {
    /// The name of the user, or the address of a viewer without one.
    viewer: String,
    stop: CancellationToken,
}

/// The registration of a running search, removed on drop.
pub(super) struct SearchSlot {
    pub(super) id: Uuid,
    /// Cancelled when the search must end.
    pub(super) stop: CancellationToken,
    searches: Arc<Searches>,
}

impl SearchSlot {
    /// Registers a new search, unless too many are running.
    pub(super) fn take(request: &PageRequest) -> Result<SearchSlot, HttpError> {
        let searches = request.running.searches.clone();
        let mut running = request.running.searches.running.lock();
        let viewer = request.viewer.user().map_or_else(|| request.viewer.peer.ip().to_string(), str::to_owned);
        let own = running.values().filter(|search| search.viewer == viewer).count();
        if running.len() >= request.services().config.max_memory.searches() || own >= OWN_SEARCHES_MAX {
            let sentence = "Too many searches are running. Stop one of them, or try again in a moment.";
            return Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, sentence));
        }
        let id = Uuid::new_v4();
        let stop = request.state.stop.child_token();
        running.insert(id, RunningSearch { viewer, stop: stop.clone() });
        Ok(SearchSlot { id, stop, searches })
    }
}

impl Drop for SearchSlot {
    fn drop(&mut self) {
        self.searches.running.lock().remove(&self.id);
    }
}

/// Stops a search if it is still running. Its page stays open and is completed.
pub(super) async fn stop(request: PageRequest, form: Bytes) -> StatusCode {
    let id = Fields::parse(&form).get("search").parse().unwrap_or_default();
    if let Some(search) = request.running.searches.running.lock().get(&id) {
        search.stop.cancel();
    }
    StatusCode::NO_CONTENT
}
