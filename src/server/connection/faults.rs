//! Injects faults into requests, for tests of clients.

use super::{CloseReason, Connection, update_client_id};
use crate::api::in_process::{NEED_CONNECTION, dispatch};
use crate::api::{Call, Fault, Handlers};
use crate::context::fault_rule::Effect;
use crate::net::Input;
use crate::runtime::Outgoing;
use crate::wire::{ApiKey, ErrorCode, RequestHeader, TopicRef, fetch, parse_header, produce};
use bytes::Bytes;

impl Connection {
    /// Applies an injected fault to the next request, if there is one. Returns `true` if the request was answered.
    #[cold]
    pub(super) async fn inject_fault(&mut self) -> Result<bool, CloseReason> {
        let Some(range) = self.input.frame(0)? else { return Ok(false) };
        let Ok((header, body)) = parse_header(&self.input.bytes()[range]) else { return Ok(false) };
        let handlers = &self.handlers;
        if !header.api_key.api().is_served_by(handlers.role) || handlers.config.is_only_for_nodes(&self.client.listener)
        {
            return Ok(false);
        }
        let topics = topics(handlers, &header, body).await.unwrap_or_default();
        let rule = handlers.faults.take(|rule| {
            rule.api == header.api_key
                && rule.client_id.as_deref().is_none_or(|id| header.client_id == Some(id))
                && rule.topic.as_ref().is_none_or(|topic| topics.contains(topic))
        });
        let Some(rule) = rule else { return Ok(false) };
        match rule.effect {
            Effect::Before(Fault::Disconnect) => Err(CloseReason::Closed),
            Effect::Before(Fault::Delay(time)) => {
                self.flush().await?;
                tokio::select! {
                    () = &mut self.stop => Err(CloseReason::Stopped),
                    () = tokio::time::sleep(time) => Ok(false),
                }
            }
            Effect::Before(Fault::Refuse(error)) => {
                self.out = self.handle_alone(Some(error), rule.topic.as_deref()).await?;
                Ok(true)
            }
            Effect::LoseResponse => self.handle_alone(None, None).await.and(Err(CloseReason::Closed)),
        }
    }

    /// Sends all earlier responses, handles the next request, and returns its response.
    async fn handle_alone(
        &mut self,
        fault: Option<ErrorCode>,
        fault_topic: Option<&str>,
    ) -> Result<Outgoing, CloseReason> {
        let range = self.input.frame(0)?.expect("the request is still in the buffer");
        let consumed = Input::size_bytes(&range);
        let frame = Bytes::copy_from_slice(&self.input.bytes()[range]);
        self.input.consume(consumed);
        self.answer_waiting().await?;
        self.flush().await?;
        let (header, body) = parse_header(&frame)?;
        // These have no handler that could return the error.
        if NEED_CONNECTION.contains(&header.api_key) {
            return Err(CloseReason::Closed);
        }
        update_client_id(&mut self.client_id, header.client_id);
        let call = Call { fault, fault_topic, ..Call::new(&self.client, &header, self.last_activity, frame.len()) };
        let mut out = Outgoing::default();
        let handled = tokio::select! {
            handled = dispatch(&self.handlers, call, &frame, body, &mut out) => handled,
            () = &mut self.stop => return Err(CloseReason::Stopped),
        };
        handled.map_err(|refusal| CloseReason::Refused { api: call.api, version: call.version, refusal })?;
        Ok(out)
    }
}

/// The topics of a valid Produce or Fetch request, with those of its fetch session.
async fn topics(handlers: &Handlers, header: &RequestHeader<'_>, body: &[u8]) -> Option<Vec<String>> {
    let name = |topic: TopicRef<'_>| match topic {
        TopicRef::Name(name) => Some(name.to_owned()),
        TopicRef::Id(id) => handlers.image().topic_by_id(id).map(|topic| topic.name.to_string()),
    };
    match header.api_key {
        ApiKey::Produce => {
            let mut partitions = Vec::new();
            produce::Request::parse(header.api_version, body, &mut partitions).ok()?;
            Some(partitions.iter().filter_map(|partition| name(partition.topic)).collect())
        }
        ApiKey::Fetch => {
            let request = fetch::Request::parse(header.api_version, body).ok()?;
            let mut topics = handlers.broker.as_ref()?.sessions.topics(request.session_id).await;
            topics.extend(request.topics.into_iter().map(|topic| topic.topic));
            Some(topics.iter().filter_map(|topic| name(topic.as_ref())).collect())
        }
        _ => None,
    }
}
