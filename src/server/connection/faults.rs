//! Injects faults into requests, for tests of clients.

use super::{CloseReason, Connection, update_client_id};
use crate::api::records::{fetch, produce};
use crate::api::{Call, Fault, respond};
use crate::net::Input;
use crate::wire::{ApiKey, ErrorCode, RequestHeader, parse_header};

impl Connection {
    /// Applies an injected fault to the next request, if there is one. Returns `true` if the request was answered.
    #[cold]
    pub(super) async fn inject_fault(&mut self) -> Result<bool, CloseReason> {
        let Some(range) = self.input.frame(0)? else { return Ok(false) };
        let Ok((header, _)) = parse_header(&self.input.bytes()[range]) else { return Ok(false) };
        if !header.api_key.api().is_served_by(self.handlers.role) {
            return Ok(false);
        }
        match self.handlers.faults.take(header.api_key) {
            None => Ok(false),
            Some(Fault::Disconnect) => Err(CloseReason::Closed),
            Some(Fault::Delay(time)) => {
                self.flush().await?;
                tokio::select! {
                    () = &mut self.stop => Err(CloseReason::Stopped),
                    () = tokio::time::sleep(time) => Ok(false),
                }
            }
            Some(Fault::Refuse(error)) => self.refuse(error).await.map(|()| true),
        }
    }

    async fn refuse(&mut self, error: ErrorCode) -> Result<(), CloseReason> {
        self.answer_waiting().await?;
        let range = self.input.frame(0)?.expect("the request is still in the buffer");
        let (bytes, consumed) = (range.len(), Input::size_bytes(&range));
        let frame = self.input.bytes()[range].to_vec();
        self.input.consume(consumed);
        let (header, body) = parse_header(&frame)?;
        let (api, version) = (header.api_key, header.api_version);
        let refused = |refusal| CloseReason::Refused { api, version, refusal };
        update_client_id(&mut self.client_id, header.client_id);
        let (client, client_id) = (self.client.clone(), self.client_id.clone());
        let header = RequestHeader { client_id: client_id.as_deref(), ..header };
        let call = Call { fault: Some(error), ..Call::new(&client, &header, self.last_activity, bytes) };
        match api {
            ApiKey::Produce => {
                let (out, waiting) = (&mut self.out.bytes, &mut self.waiting);
                produce::handle_blocking(self.handlers.services(), call, body, out, waiting).map_err(refused)?;
            }
            ApiKey::Fetch if self.handlers.broker.is_some() => {
                let request = fetch::parse(version, body).map_err(refused)?;
                fetch::handle(self.handlers.services(), &call, request, &mut self.out).await;
            }
            // These have no handler that could return the error.
            ApiKey::SaslHandshake | ApiKey::SaslAuthenticate | ApiKey::Envelope => return Err(CloseReason::Closed),
            _ => drop(respond(&self.handlers, &call, body, &mut self.out).await.map_err(refused)?),
        }
        Ok(())
    }
}
