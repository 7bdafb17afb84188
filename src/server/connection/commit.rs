//! Handles OffsetCommit and ShareAcknowledge, so that those in flight on one connection share their syncs.
//!
//! Invariant: a request takes effect before the next one begins. Only their waits overlap.

use super::waiting::{Answer, DelayedCommit};
use super::{Answered, CloseReason, Connection, update_client_id};
use crate::api::finish::is_limited;
use crate::api::{Call, Client, Handlers, respond};
use crate::config::SyncMode;
use crate::net::Input;
use crate::quota::QuotaKind;
use crate::runtime::{Outgoing, spawn};
use crate::wire::{ApiKey, parse_header};
use futures_util::future::poll_immediate;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

impl Connection {
    /// Handles the request at the front. Returns `false` if it must be handled alone: its header is invalid, or a quota may pause its
    /// client when it ends. That is also cheaper if commits wait neither for replicas nor for the disk.
    pub(super) async fn handle_commit(&mut self) -> Result<bool, CloseReason> {
        let config = &self.handlers.config;
        if config.cluster.is_none() && config.storage.sync == SyncMode::Background {
            return Ok(false);
        }
        let Some(range) = self.input.frame(0)? else { return Ok(false) };
        let (request_bytes, consumed) = (range.len(), Input::size_bytes(&range));
        let frame = &self.input.bytes()[range];
        let Ok((header, _)) = parse_header(frame) else { return Ok(false) };
        let call = Call::new(&self.client, &header, self.last_activity, request_bytes);
        if is_limited(&self.handlers, &call, QuotaKind::Request) {
            return Ok(false);
        }
        let api = call.api;
        update_client_id(&mut self.client_id, header.client_id);
        let mut answer =
            Box::pin(answer(self.handlers.clone(), self.client.clone(), frame.to_vec(), self.last_activity));
        self.input.consume(consumed);
        self.use_share(consumed);
        self.client.has_taken_effect.store(false, Ordering::Relaxed);
        let mut begun = poll_immediate(answer.as_mut()).await;
        if begun.is_none() && !self.client.has_taken_effect.load(Ordering::Relaxed) {
            // Its coordinator is loading.
            Box::pin(self.answer_waiting()).await?;
            self.flush().await?;
            begun = tokio::select! {
                biased;
                begun = take_effect(answer.as_mut(), &self.client) => begun,
                () = &mut self.stop => return Err(CloseReason::Stopped),
            };
        }
        let task = match begun {
            Some(Err(refusal)) => return Err(refusal),
            Some(answer) if self.waiting.is_empty() => return self.take_answer(answer).map(|()| true),
            Some(answer) => spawn(async { answer }),
            None => spawn(answer),
        };
        self.waiting.add_commit(DelayedCommit { api, request_bytes, task: AbortOnDropHandle::new(task) });
        Ok(true)
    }
}

/// Whether the handler of this API reports when its request has taken effect.
pub(super) fn is_commit(api: ApiKey) -> bool {
    matches!(api, ApiKey::OffsetCommit | ApiKey::ShareAcknowledge)
}

async fn answer(handlers: Handlers, client: Arc<Client>, frame: Vec<u8>, received_at: Instant) -> Answer {
    let (header, body) = parse_header(&frame)?;
    let call = Call::new(&client, &header, received_at, frame.len());
    let mut out = Outgoing::default();
    let handled = respond(&handlers, &call, body, &mut out).await;
    handled.map_err(|refusal| CloseReason::Refused { api: call.api, version: call.version, refusal })?;
    Ok((out.bytes, Answered::new(&call, Duration::ZERO)))
}

/// Runs a request until it has taken effect. Returns its answer if it has ended too.
async fn take_effect(mut answer: Pin<&mut impl Future<Output = Answer>>, client: &Client) -> Option<Answer> {
    poll_fn(|cx| match answer.as_mut().poll(cx) {
        Poll::Ready(answer) => Poll::Ready(Some(answer)),
        Poll::Pending if client.has_taken_effect.load(Ordering::Relaxed) => Poll::Ready(None),
        Poll::Pending => Poll::Pending,
    })
    .await
}
