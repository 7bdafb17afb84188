//! A request without its body, and the client that sent it.

use super::Activity;
use super::presence::Presence;
use crate::kraft::controller::Controller;
use crate::kraft::liveness::OpenConnection;
use crate::kraft::membership::Requester;
use crate::metadata::Endpoint;
use crate::partition::Partition;
use crate::quota::ClientIdentity;
use crate::record::Sampler;
use crate::refusals::{Cause, Refusal, Refusals};
use crate::runtime::logging::{debug, info};
use crate::security::{Authorizer, Operation, Principal, Resource};
use crate::types::{QUOTED_BYTES_MAX, shortened};
use crate::wire::{ApiKey, ErrorCode, NONE, RequestHeader};
use parking_lot::Mutex;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::time::Instant;

/// The client of a connection.
#[derive(Debug)]
pub struct Client {
    /// The name of the listener that accepted the connection.
    pub listener: String,
    /// The client's address.
    pub peer: SocketAddr,
    /// When the connection was accepted.
    pub connected_at: tokio::time::Instant,
    /// The authenticated user, or the anonymous one.
    pub principal: Principal,
    /// Authorizes the client's requests.
    pub authorizer: Arc<Authorizer>,
    /// Whether quotas apply. They do not to the broker's own requests.
    pub has_quotas: bool,
    /// Whether a broker has forwarded the request of this client.
    pub is_forwarded: bool,
    /// The client software from ApiVersions (KIP-511).
    pub software: Mutex<Option<Software>>,
    /// The client id of the first request that had one, shortened.
    pub first_client_id: OnceLock<Box<str>>,
    /// Records the requests that are refused. Only the clients of a listener have it.
    pub refusals: Option<Arc<Refusals>>,
    /// The topics that the client reads and writes.
    pub activity: Activity,
    /// Whether a Produce request of the client is being handled at this moment.
    pub is_appending: AtomicBool,
    /// Set by the handler of a commit when only its wait remains, so that the next one can begin.
    pub has_taken_effect: AtomicBool,
    /// Chooses the compressed batches of the client that are checked in full.
    pub sampler: Sampler,
    /// The position in the metadata log of the last Metadata response.
    pub metadata_offset: AtomicI64,
    /// Present if the connection carries heartbeats or pings. The controller notices when it is dropped.
    pub link: OnceLock<Arc<OpenConnection>>,
    /// Whether the connection has carried a ping.
    pub has_pinged: AtomicBool,
    /// Whether a request was refused because this broker has no proof that it still leads.
    pub was_refused: AtomicBool,
    /// Tells a late EndTxn request from a current one.
    pub presence: Presence,
}

impl Client {
    /// A client that has not authenticated.
    pub fn new(listener: &str, peer: SocketAddr, authorizer: Arc<Authorizer>) -> Client {
        Client {
            listener: listener.to_owned(),
            peer,
            connected_at: tokio::time::Instant::now(),
            principal: Principal::anonymous(),
            authorizer,
            has_quotas: true,
            is_forwarded: false,
            software: Mutex::default(),
            first_client_id: OnceLock::new(),
            refusals: None,
            activity: Activity::default(),
            metadata_offset: AtomicI64::new(-1),
            is_appending: AtomicBool::new(false),
            has_taken_effect: AtomicBool::new(false),
            sampler: Sampler::default(),
            link: OnceLock::new(),
            has_pinged: AtomicBool::new(false),
            was_refused: AtomicBool::new(false),
            presence: Presence::new(),
        }
    }

    /// The connection as a link between a broker and this controller.
    pub fn link(&self, controller: &Controller) -> &Arc<OpenConnection> {
        self.link.get_or_init(|| controller.new_link(self.host()))
    }

    /// Whether this broker lacks proof for a partition that the client needs. If that lasts, the client is disconnected.
    pub(crate) fn refuse_without_proof(&self, partition: &Partition) -> bool {
        let lacks_proof = partition.role().lacks_proof();
        self.was_refused.fetch_or(lacks_proof, Ordering::Relaxed);
        lacks_proof
    }
}

/// The client software that an ApiVersions request states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Software {
    /// For example `apache-kafka-java`.
    pub name: String,
    /// For example `4.3.0`.
    pub version: String,
}

/// A request without its body.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// The client that sent the request.
    pub client: &'a Client,
    /// The API.
    pub api: ApiKey,
    /// The version of the API.
    pub version: i16,
    /// The number that the response repeats.
    pub correlation_id: i32,
    /// The client id from the request header.
    pub client_id: Option<&'a str>,
    /// When the last byte was read.
    pub received_at: Instant,
    /// The size of the frame without its length field.
    pub bytes: usize,
    /// The error with which the request must fail. It is injected for tests of clients.
    pub fault: Option<ErrorCode>,
    /// The only topic that gets this error.
    pub fault_topic: Option<&'a str>,
}

impl Client {
    /// The name of an authenticated user, for the log.
    pub fn user(&self) -> Option<&str> {
        (!self.principal.is_anonymous()).then_some(self.principal.name())
    }

    /// The name and version of the client's software, if it has stated them.
    pub fn software_name(&self) -> Option<String> {
        self.software.lock().as_ref().map(|software| format!("{} {}", software.name, software.version))
    }

    /// The client's IP address in the form that ACLs and quotas use.
    pub fn host(&self) -> IpAddr {
        self.peer.ip().to_canonical()
    }

    /// The user and client id that quotas apply to.
    pub fn identity<'a>(&'a self, client_id: Option<&'a str>) -> ClientIdentity<'a> {
        ClientIdentity { user: self.principal.name(), client_id: client_id.unwrap_or_default() }
    }
}

impl<'a> Call<'a> {
    /// The request with this header, in a frame of so many bytes.
    pub fn new(client: &'a Client, header: &RequestHeader<'a>, received_at: Instant, bytes: usize) -> Call<'a> {
        let RequestHeader { api_key: api, api_version: version, correlation_id, client_id } = *header;
        if let Some(id) = client_id {
            client.first_client_id.get_or_init(|| shortened(id, QUOTED_BYTES_MAX).into());
        }
        Call { client, api, version, correlation_id, client_id, received_at, bytes, fault: None, fault_topic: None }
    }

    fn fault_for(&self, resource: Resource<'_>) -> Option<ErrorCode> {
        self.fault
            .filter(|_| self.fault_topic.is_none_or(|aim| matches!(resource, Resource::Topic(name) if name == aim)))
    }

    /// Whether the client has an optional permission: one that only adds to the response, or that replaces several narrower ones.
    pub fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.fault_for(resource).is_none()
            && self.client.authorizer.allows(&self.client.principal, self.client.host(), operation, resource)
    }

    /// Authorizes the client for an operation that the request needs.
    ///
    /// # Errors
    /// Kafka's authorization error for this type of resource.
    pub fn authorize(&self, operation: Operation, resource: Resource<'_>) -> Result<(), ErrorCode> {
        if let Some(error) = self.fault_for(resource) {
            return Err(error);
        }
        if self.allows(operation, resource) {
            return Ok(());
        }
        debug!(principal = %self.client.principal, peer = %self.client.peer, api = %self.api, ?operation, ?resource, "not authorized");
        let Client { authorizer, principal, .. } = self.client;
        if is_needed(self.api, operation, resource)
            && let Some(cause) = Cause::for_access(authorizer, principal, self.client.host(), operation, resource)
        {
            self.record_refusal(resource, cause, "");
        }
        Err(match resource {
            Resource::Topic(_) => ErrorCode::TopicAuthorizationFailed,
            Resource::Group(_) => ErrorCode::GroupAuthorizationFailed,
            Resource::TransactionalId(_) => ErrorCode::TransactionalIdAuthorizationFailed,
            Resource::Cluster => ErrorCode::ClusterAuthorizationFailed,
        })
    }

    /// Leaves a trace of a refusal in the log and the findings. `detail` is the message for the client.
    #[cold]
    pub(super) fn record_refusal(&self, resource: Resource<'_>, cause: Cause, detail: &str) {
        let Client { refusals: Some(refusals), principal, .. } = self.client else { return };
        let client_id = self.client_id.unwrap_or_default();
        refusals.record(&Refusal { resource, cause, detail, client_id, principal, host: self.client.host() });
    }

    /// Logs an administrative change that has succeeded. `change` completes "client …".
    pub(super) fn log_change(&self, change: &str, resource: impl Display) {
        let Client { principal, peer, .. } = self.client;
        let resource = resource.to_string();
        info!(resource, client_id = self.client_id, %peer, %principal, user = self.client.user(), "client {change}");
    }

    /// Logs such a change of a topic's partitions, each given with its error code.
    pub(super) fn log_partition_changes(&self, change: &str, topic: &str, results: impl Iterator<Item = (i32, i16)>) {
        let changed: Vec<i32> = results.filter(|(_, code)| *code == NONE).map(|(index, _)| index).collect();
        if !changed.is_empty() {
            self.log_change(change, format_args!("{topic} {changed:?}"));
        }
    }

    /// Whether the client may write to any topic, existing or not.
    pub fn allows_some_writes(&self) -> bool {
        self.client.authorizer.allows_some_writes(&self.client.principal, self.client.host())
    }

    /// The operations on the cluster that the client is authorized for; none without Describe.
    pub fn operations_on_cluster(&self) -> i32 {
        match self.authorize(Operation::Describe, Resource::Cluster) {
            Ok(()) => self.authorized_operations(Resource::Cluster),
            Err(_) => 0,
        }
    }

    /// The operations on a resource that the client is authorized for, as the bit field of Metadata and DescribeCluster.
    pub fn authorized_operations(&self, resource: Resource<'_>) -> i32 {
        self.client.authorizer.allowed(&self.client.principal, self.client.host(), resource)
    }

    /// The user and client id that quotas apply to.
    pub fn identity(&self) -> ClientIdentity<'a> {
        self.client.identity(self.client_id)
    }

    /// The client in the form that controllers expect.
    pub(super) fn requester(&self) -> Requester<'a> {
        let principal = &self.client.principal;
        Requester {
            kind: principal.kind(),
            name: principal.name(),
            host: self.client.host(),
            client_id: self.client_id,
        }
    }

    /// The endpoint on which the client reaches a broker: the listener with the same name as the one that it uses here.
    pub fn endpoint<'b>(&self, broker: &'b crate::metadata::Broker) -> Option<&'b Endpoint> {
        broker.endpoints.iter().find(|endpoint| endpoint.name == self.client.listener)
    }
}

/// Whether a client fails without a permission. Lists leave out what it may not describe, and tools try what they may do in the cluster.
fn is_needed(api: ApiKey, operation: Operation, resource: Resource<'_>) -> bool {
    if resource == Resource::Cluster {
        return operation == Operation::IdempotentWrite;
    }
    // Producers and consumers fail at these requests, before they ask for Write or Read.
    const FIRST_REQUESTS: [ApiKey; 6] = [
        ApiKey::Metadata,
        ApiKey::FindCoordinator,
        ApiKey::ListOffsets,
        ApiKey::ConsumerGroupHeartbeat,
        ApiKey::ShareGroupHeartbeat,
        ApiKey::StreamsGroupHeartbeat,
    ];
    FIRST_REQUESTS.contains(&api) || ![Operation::Describe, Operation::DescribeConfigs].contains(&operation)
}
