//! EndTxn, which is dropped if its handler holds it as possibly late and the client has left.

use super::{Answered, CloseReason, Connection};
use crate::api::{Call, Client, respond};
use crate::net::Stream;
use crate::runtime::logging::info;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

impl Connection {
    /// Handles EndTxn.
    pub(super) async fn end_transaction(&mut self, call: &Call<'_>, body: &[u8]) -> Result<(), CloseReason> {
        self.flush().await?;
        let handled = tokio::select! {
            biased;
            () = abandoned(call.client, &mut self.stream) => return Err(CloseReason::Closed),
            handled = respond(&self.handlers, call, body, &mut self.out) => handled,
            () = &mut self.stop => return Err(CloseReason::Stopped),
        };
        let pause =
            handled.map_err(|refusal| CloseReason::Refused { api: call.api, version: call.version, refusal })?;
        self.record_answered(Answered::new(call, Duration::ZERO));
        self.mute(pause);
        Ok(())
    }
}

/// Returns if a request is held and its client has left. It needs no waker, because it is polled before the request whenever that wakes up.
async fn abandoned(client: &Client, stream: &mut Stream) {
    poll_fn(
        move |_| if client.presence.is_in_doubt() && stream.has_hung_up() { Poll::Ready(()) } else { Poll::Pending },
    )
    .await;
    info!(peer = %client.peer, "dropped an EndTxn request: its connection is closed, and it may belong to an earlier transaction");
}
