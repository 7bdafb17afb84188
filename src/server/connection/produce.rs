//! Handles the Produce requests at the front of a connection.
//!
//! The connection finds their frames, keeps the responses in order, and waits. `api::records::produce` decides the rest.

use super::waiting::PRODUCE_BYTES_MAX;
use super::{Answered, CloseReason, Connection, keep_parked, update_client_id};
use crate::api::finish::is_limited;
use crate::api::records::produce;
use crate::api::records::produce::{Blocked, Clearance, Handled};
use crate::api::{Call, Services};
use crate::net::Input;
use crate::quota::QuotaKind;
use crate::wire::{ApiKey, parse_header};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The number of requests that are appended together.
const RUN_MAX: usize = 64;

impl Connection {
    /// The API key of the frame at the front, if the frame is complete.
    pub(super) fn next_api(&self) -> Option<i16> {
        let Ok(Some(range)) = self.input.frame(0) else { return None };
        self.input.bytes()[range].first_chunk().map(|key| i16::from_be_bytes(*key))
    }

    /// Handles the Produce requests at the front. Returns `false` if there is none with a valid header.
    pub(super) async fn handle_produce(&mut self) -> Result<bool, CloseReason> {
        let handled = self.handle_produce_run(&mut Clearance::default())?;
        match handled.blocked {
            None => Ok(handled.count > 0),
            // Boxed, because every connection has room for this future.
            Some(blocked) => Box::pin(self.handle_blocked_produce(blocked)).await,
        }
    }

    /// Waits until the request at the front can be handled, and handles it with those behind it.
    async fn handle_blocked_produce(&mut self, mut blocked: Blocked) -> Result<bool, CloseReason> {
        let services = self.handlers.services().clone();
        let mut clearance = Clearance::default();
        loop {
            self.wait_until_cleared(&mut blocked, &services, &mut clearance).await?;
            if !self.waiting.has_room() {
                return Ok(true);
            }
            match self.handle_produce_run(&mut clearance)?.blocked {
                None => return Ok(true),
                Some(next) => blocked = next,
            }
        }
    }

    /// Waits on behalf of the request at the front, and responds to earlier ones in the meantime.
    async fn wait_until_cleared<'s>(
        &mut self,
        blocked: &mut Blocked,
        services: &'s Services,
        clearance: &mut Clearance<'s>,
    ) -> Result<(), CloseReason> {
        loop {
            // Before the wait: a client that does not read its responses must not hold a permit.
            self.flush().await?;
            tokio::select! {
                biased;
                () = &mut self.stop => return Err(CloseReason::Stopped),
                () = blocked.wait(services, clearance) => return Ok(()),
                answer = self.waiting.next(&self.handlers, &self.client) => self.take_answer(answer)?,
                never = keep_parked(&mut self.input, &self.budget) => match never {},
            }
        }
    }

    /// Handles the Produce requests at the front that do not have to wait. A request that counts against a quota is a run of its
    /// own, because the pause of its client begins when it is appended. So is one that may get an injected fault.
    fn handle_produce_run(&mut self, clearance: &mut Clearance<'_>) -> Result<Handled, CloseReason> {
        let mut bytes = 0;
        // Most runs have one request, which needs no allocation.
        let mut first = None;
        let mut frames = Vec::new();
        let mut count = 0;
        let mut is_last = false;
        while !is_last && count < RUN_MAX && bytes < PRODUCE_BYTES_MAX {
            // An invalid length behind valid frames ends the connection once these are handled.
            let Ok(Some(range)) = self.input.frame(bytes) else { break };
            let (frame_bytes, size) = (range.len(), Input::size_bytes(&range));
            let Ok((header, body)) = parse_header(&self.input.bytes()[range]) else { break };
            if header.api_key != ApiKey::Produce {
                break;
            }
            let call = Call::new(&self.client, &header, self.last_activity, frame_bytes);
            is_last = is_limited(&self.handlers, &call, QuotaKind::Produce) || self.handlers.faults.are_any();
            if is_last && count > 0 {
                break;
            }
            match first {
                None => first = Some((call, body)),
                Some(first) if count == 1 => {
                    // Enough for all frames if they are as large as the first.
                    frames = Vec::with_capacity((self.input.unread_bytes() / bytes).clamp(2, RUN_MAX));
                    frames.extend([first, (call, body)]);
                }
                Some(_) => frames.push((call, body)),
            }
            count += 1;
            bytes += size;
        }
        let frames = if count > 1 { frames.as_slice() } else { first.as_slice() };
        let Some((first, _)) = frames.first() else { return Ok(Handled::default()) };
        let (api, version) = (first.api, first.version);
        update_client_id(&mut self.client_id, first.client_id);
        let answered = Answered::new(first, Duration::ZERO);
        let (services, out) = (self.handlers.services(), &mut self.out.bytes);
        self.client.is_appending.store(true, Ordering::Relaxed);
        let (handled, delayed) =
            self.waiting.add_produces(|waiting| produce::handle(services, frames, clearance, out, waiting));
        self.client.is_appending.store(false, Ordering::Relaxed);
        let handled = handled.map_err(|refusal| CloseReason::Refused { api, version, refusal })?;
        if handled.count < frames.len() {
            bytes = frames[..handled.count].iter().map(|(call, _)| Input::size_bytes(&(0..call.bytes))).sum();
        }
        let at_once = handled.count - delayed;
        if at_once > 0 {
            // All requests of a client have the same version.
            self.record_answered(Answered { count: at_once as u64, ..answered });
        }
        self.mute(handled.pause);
        if handled.count > 0 {
            self.input.consume(bytes);
            self.use_share(bytes);
        }
        Ok(handled)
    }
}
