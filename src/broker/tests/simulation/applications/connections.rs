//! A client on the simulated network. It reaches all nodes, and takes each leader from the metadata of any of them, however old that is.

use super::errors::is_retried;
use super::requests::Outcome;
use crate::tests::simulation::network;
use crate::tests::simulation::world::{NODES, TIMEOUT, World};
use crate::types::BrokerId;
use crate::wire::{ApiKey, ErrorCode};
use bytes::Bytes;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{sleep, timeout};

pub(super) struct Connections {
    world: Arc<World>,
    idle: BTreeMap<BrokerId, DuplexStream>,
    /// The number of requests without a response. A node may still handle them.
    pub(super) abandoned: usize,
}

/// An error after which clients do not repeat the request.
pub(super) struct Failure {
    pub(super) node: BrokerId,
    pub(super) api: ApiKey,
    pub(super) error: ErrorCode,
}

impl Connections {
    pub(super) fn new(world: Arc<World>) -> Connections {
        Connections { world, idle: BTreeMap::new(), abandoned: 0 }
    }

    /// Sends a request to the leader of a topic, and repeats it as long as a client would.
    pub(super) async fn ask<R: Request<Response: Outcome>>(
        &mut self,
        topic: &str,
        version: i16,
        request: R,
    ) -> Result<R::Response, Failure> {
        let api = ApiKey::from_code(R::KEY).unwrap();
        let mut frame = Vec::new();
        let header = RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
        header.encode(&mut frame, R::header_version(version)).unwrap();
        request.encode(&mut frame, version).unwrap();
        loop {
            if let Some(node) = self.leader(topic)
                && let Some(mut bytes) = self.exchange(node, api, &frame).await
            {
                ResponseHeader::decode(&mut bytes, R::Response::header_version(version)).unwrap();
                let response = R::Response::decode(&mut bytes, version).unwrap();
                let error = response.error_code().err();
                self.world.record(format_args!("node {node} responds to {api:?}, error: {error:?}"));
                match error {
                    None => return Ok(response),
                    Some(error) if is_retried(api, error) => {}
                    Some(error) => return Err(Failure { node, api, error }),
                }
            }
            sleep(self.world.pause("backoff", TIMEOUT / 4)).await;
        }
    }

    fn leader(&self, topic: &str) -> Option<BrokerId> {
        let leader_at = |id| self.world.process(id)?.replica(topic)?.leadership().leader;
        let named: Vec<BrokerId> = NODES.into_iter().filter_map(leader_at).collect();
        (!named.is_empty()).then(|| self.world.pick("metadata", &named))
    }

    /// Closes the connection if there is no response in time, or if the caller gives up.
    async fn exchange(&mut self, node: BrokerId, api: ApiKey, frame: &[u8]) -> Option<Bytes> {
        self.world.record(format_args!("the client sends {api:?} to node {node}"));
        let mut stream = self.idle.remove(&node).unwrap_or_else(|| network::connect_client(self.world.clone(), node));
        let exchange = async {
            stream.write_u32(frame.len().try_into().unwrap()).await.ok()?;
            stream.write_all(frame).await.ok()?;
            let mut response = vec![0; stream.read_u32().await.ok()? as usize];
            stream.read_exact(&mut response).await.ok()?;
            Some(response)
        };
        let response = timeout(TIMEOUT * 5 / 4, exchange).await.inspect_err(|_| self.abandoned += 1).ok()??;
        self.idle.insert(node, stream);
        Some(response.into())
    }
}
