//! Requests that only the active controller can handle.

use super::controllers::ControllerUnavailable;
use super::{ClusterMembership, REQUEST_TIMEOUT};
use crate::client::{Error, Refused, check, quorum_request, text};
use crate::types::{PartitionIndex, TopicId};
use crate::wire::ErrorCode;
use crate::wire::guard::check_response;
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
use kafka_protocol::messages::{
    self, AllocateProducerIdsRequest, AlterPartitionRequest, AlterPartitionResponse, AssignReplicasToDirsRequest,
    CreateTopicsRequest, CreateTopicsResponse, DefaultPrincipalData, EnvelopeRequest, RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;
use uuid::Uuid;

/// The client on whose behalf a controller handles a request. Its permissions and quotas apply, not those of this broker (KIP-590).
#[derive(Clone, Copy, Debug)]
pub struct Requester<'a> {
    /// The type of its principal, such as `User`.
    pub kind: &'a str,
    /// The name of its principal.
    pub name: &'a str,
    /// Its address.
    pub host: IpAddr,
    /// Its client id.
    pub client_id: Option<&'a str>,
}

impl ClusterMembership {
    /// Allocates a block of producer ids.
    ///
    /// # Errors
    /// No controller responds, or it rejects the request.
    pub async fn allocate_producer_ids(&self) -> Result<Range<i64>, Error> {
        let id = messages::BrokerId(self.membership().node_id.0);
        let epoch = self.epoch().0;
        let request = |_| AllocateProducerIdsRequest::default().with_broker_id(id).with_broker_epoch(epoch);
        let block = self.0.controllers.send(REQUEST_TIMEOUT, request).await.map_err(unavailable)?;
        check(block.error_code, None, "allocating producer ids")?;
        let first = block.producer_id_start.0;
        Ok(first..first.saturating_add(block.producer_id_len.into()))
    }

    /// Creates topics that this broker needs.
    ///
    /// # Errors
    /// No controller responds.
    pub async fn create_topics(&self, request: CreateTopicsRequest) -> Result<CreateTopicsResponse, Error> {
        self.0.controllers.send_patiently(REQUEST_TIMEOUT, &request).await.map_err(unavailable)
    }

    /// Creates topics on behalf of a client.
    ///
    /// # Errors
    /// No controller responds, or this broker may not forward requests.
    pub async fn create_topics_for(
        &self,
        requester: &Requester<'_>,
        request: &CreateTopicsRequest,
    ) -> Result<CreateTopicsResponse, Error> {
        /// The version of CreateTopics. All controllers that Klamm works with support it.
        const VERSION: i16 = 7;
        let header = RequestHeader::default()
            .with_request_api_key(CreateTopicsRequest::KEY)
            .with_request_api_version(VERSION)
            .with_client_id(requester.client_id.map(text));
        let mut frame = BytesMut::new();
        let encoded = header.encode(&mut frame, CreateTopicsRequest::header_version(VERSION));
        encoded.and_then(|()| request.encode(&mut frame, VERSION)).map_err(|error| Error::Usage(error.to_string()))?;
        let mut response = match self.forward(frame.freeze(), requester).await {
            Ok(response) => response,
            Err(code) => {
                return Err(Refused { what: "creating topics".into(), code: code.code(), message: None }.into());
            }
        };
        let decoded = ResponseHeader::decode(&mut response, CreateTopicsResponse::header_version(VERSION))
            .and_then(|_| Ok(check_response(CreateTopicsRequest::KEY, VERSION, &response)?))
            .and_then(|()| CreateTopicsResponse::decode(&mut response, VERSION));
        decoded
            .map_err(|error| Error::Unreadable { address: "the active controller".into(), reason: error.to_string() })
    }

    /// The metadata quorum; `None` if no controller describes it in time.
    pub async fn describe_quorum(
        &self,
        timeout: Duration,
    ) -> Option<messages::describe_quorum_response::PartitionData> {
        let mut response = self.0.controllers.send(timeout, |_| quorum_request()).await.ok()?;
        response.topics.pop()?.partitions.pop().filter(|quorum| quorum.error_code == 0)
    }

    /// Proposes changes of ISRs.
    ///
    /// # Errors
    /// No controller responds. The changes may have been applied.
    pub async fn alter_partitions(
        &self,
        request: AlterPartitionRequest,
    ) -> Result<AlterPartitionResponse, ControllerUnavailable> {
        let id = messages::BrokerId(self.membership().node_id.0);
        let epoch = self.epoch().0;
        let request = request.with_broker_id(id).with_broker_epoch(epoch);
        self.0.controllers.send(REQUEST_TIMEOUT, |_| request.clone()).await
    }

    /// Assigns this broker's replicas of these partitions to a directory.
    ///
    /// # Errors
    /// No controller responds, or it rejects the request.
    pub async fn assign_to_directory(
        &self,
        directory: Uuid,
        partitions: &[(TopicId, PartitionIndex)],
    ) -> Result<(), Error> {
        let mut topics: BTreeMap<TopicId, Vec<PartitionData>> = BTreeMap::new();
        for (topic, index) in partitions {
            topics.entry(*topic).or_default().push(PartitionData::default().with_partition_index(index.0));
        }
        let topics = topics
            .into_iter()
            .map(|(id, partitions)| TopicData::default().with_topic_id(id.0).with_partitions(partitions));
        let directory = DirectoryData::default().with_id(directory).with_topics(topics.collect());
        let request = AssignReplicasToDirsRequest::default()
            .with_broker_id(messages::BrokerId(self.membership().node_id.0))
            .with_broker_epoch(self.epoch().0)
            .with_directories(vec![directory]);
        let response = self.0.controllers.send(REQUEST_TIMEOUT, |_| request.clone()).await.map_err(unavailable)?;
        check(response.error_code, None, "assigning replicas to a directory")
    }

    /// Forwards a client's request, unchanged, to the active controller (KIP-590). Returns the response, complete except for its length
    /// prefix.
    ///
    /// # Errors
    /// Kafka's error code, if there is no response.
    pub async fn forward(&self, frame: Bytes, requester: &Requester<'_>) -> Result<Bytes, ErrorCode> {
        const PRINCIPAL_VERSION: i16 = 0;
        let principal = DefaultPrincipalData::default()
            .with_type(StrBytes::from_string(requester.kind.to_owned()))
            .with_name(StrBytes::from_string(requester.name.to_owned()));
        let mut encoded = BytesMut::new();
        encoded.put_i16(PRINCIPAL_VERSION);
        principal.encode(&mut encoded, PRINCIPAL_VERSION).map_err(|_| ErrorCode::UnknownServerError)?;
        let address = match requester.host.to_canonical() {
            IpAddr::V4(address) => Bytes::copy_from_slice(&address.octets()),
            IpAddr::V6(address) => Bytes::copy_from_slice(&address.octets()),
        };
        let request = EnvelopeRequest::default()
            .with_request_data(frame)
            .with_request_principal(Some(encoded.freeze()))
            .with_client_host_address(address);
        let response = self.0.controllers.send_patiently(REQUEST_TIMEOUT, &request).await;
        let response = response.map_err(|_| ErrorCode::NotController)?;
        match response.response_data {
            Some(response) if !response.is_empty() => Ok(response),
            _ => Err(ErrorCode::UnknownServerError),
        }
    }
}

fn unavailable(ControllerUnavailable(reason): ControllerUnavailable) -> Error {
    Error::Unreachable { address: "the active controller's address".into(), reason }
}
