//! SASL requests on an established connection: re-authentication (KIP-368), or a login where none is needed.

use super::{Answered, CloseReason, Connection};
use crate::api::{Call, RequestError};
use crate::connection::session::{refuse_handshake, refuse_message, response};
use crate::wire::{self, ApiKey, Malformed};
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use std::time::Duration;

impl Connection {
    /// Whether the client sends another request while it must log in: its session has expired, or a login is in progress.
    pub(super) fn is_session_over(&self) -> bool {
        let Some(session) = &self.session else { return false };
        let expected = match (session.is_logging_in(), session.is_over(self.last_activity)) {
            (true, _) => ApiKey::SaslAuthenticate,
            (false, true) => ApiKey::SaslHandshake,
            (false, false) => return false,
        };
        self.next_api().is_some_and(|api| api != expected.code())
    }

    /// Handles SaslHandshake and SaslAuthenticate.
    pub(super) async fn log_in(&mut self, call: &Call<'_>, body: &[u8]) -> Result<(), CloseReason> {
        let (api, version, id) = (call.api, call.version, call.correlation_id);
        let refused = |refusal| CloseReason::Refused { api, version, refusal };
        let malformed = |error: Malformed| refused(RequestError::Malformed(error));
        let mut failed = None;
        let encoded = if api == ApiKey::SaslHandshake {
            let request: SaslHandshakeRequest = wire::decode(version, body).map_err(malformed)?;
            let answer = match &mut self.session {
                None => refuse_handshake(),
                Some(session) => {
                    let (answer, started) = session.begin(&request);
                    failed = started.err();
                    answer
                }
            };
            self.handlers.failures.record(api, answer.error_code);
            wire::encode_response(&mut self.out.bytes, id, version, &answer)
        } else {
            let request: SaslAuthenticateRequest = wire::decode(version, body).map_err(malformed)?;
            let answer = match &mut self.session {
                None => refuse_message(),
                Some(session) => {
                    let progress = session.authenticate(&request.auth_bytes, &self.handlers).await;
                    let answer = response(&progress);
                    failed = progress.err();
                    answer
                }
            };
            self.handlers.failures.record(api, answer.error_code);
            wire::encode_response(&mut self.out.bytes, id, version, &answer)
        };
        encoded.map_err(|error| refused(RequestError::Encoding(error)))?;
        self.record_answered(Answered::new(call, Duration::ZERO));
        match failed {
            None => Ok(()),
            Some(refusal) => {
                tokio::time::sleep(self.handlers.config.network.failed_login_delay).await;
                Err(CloseReason::Login(refusal))
            }
        }
    }
}
