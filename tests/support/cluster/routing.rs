//! What the raw client does if it is connected to the first of [three nodes](super::three_nodes).
//!
//! * It sends the requests for the coordinators of transactions and of share states to their nodes.
//! * A single broker applies a change of metadata before it responds, and the brokers of a cluster shortly afterwards. So after each
//!   request for the controller, the client waits until all brokers have the controller's metadata.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Mutex;

use kafka_protocol::messages::{ApiKey, ApiVersionsRequest};
use klamm::internal::wire::api::HandledBy;

use crate::support::raw::Client;
use crate::support::requests::text;
use crate::support::wait_until;

pub const ADDRESSED_NODE: i32 = 1;
pub const TRANSACTION_COORDINATOR: i32 = 2;
pub const SHARE_COORDINATOR: i32 = 3;

/// The addresses of nodes that another process has started for all tests with default settings.
pub const SHARED_VARIABLE: &str = "KLAMM_TEST_SHARED_NODES";

/// The connections of [`MetadataWatch`] must not count towards the limits that tests set for their own address.
const WATCH_HOST: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 99));

/// The clusters of this process. Their ports are reserved, so no later broker has one of these addresses.
static STARTED: Mutex<Vec<Addresses>> = Mutex::new(Vec::new());

/// `host:port` of each listener.
#[derive(Clone)]
pub struct Addresses {
    /// Nodes 1 to 3.
    pub brokers: [String; 3],
    pub controllers: [String; 2],
}

impl Addresses {
    /// The cluster whose node 1 has this address.
    pub fn find(address: &str) -> Option<Addresses> {
        let started = STARTED.lock().expect("no thread panics with the lock");
        started.iter().cloned().chain(Addresses::shared()).find(|each| each.broker(ADDRESSED_NODE) == address)
    }

    /// The cluster in [`SHARED_VARIABLE`].
    pub fn shared() -> Option<Addresses> {
        let value = std::env::var(SHARED_VARIABLE).ok()?;
        let mut addresses = value.split(',').map(str::to_owned);
        let mut next = |_| addresses.next().expect("the variable has five addresses");
        Some(Addresses { brokers: std::array::from_fn(&mut next), controllers: std::array::from_fn(&mut next) })
    }

    /// The value for [`SHARED_VARIABLE`].
    pub fn to_variable(&self) -> String {
        format!("{},{}", self.brokers.join(","), self.controllers.join(","))
    }

    pub fn broker(&self, id: i32) -> &str {
        &self.brokers[id as usize - 1]
    }

    pub(super) fn register(&self) {
        STARTED.lock().expect("no thread panics with the lock").push(self.clone());
    }
}

/// The node for requests of this API.
pub fn destination(key: i16) -> i32 {
    match ApiKey::try_from(key) {
        Ok(
            ApiKey::InitProducerId
            | ApiKey::AddPartitionsToTxn
            | ApiKey::AddOffsetsToTxn
            | ApiKey::EndTxn
            | ApiKey::DescribeTransactions
            | ApiKey::ListTransactions,
        ) => TRANSACTION_COORDINATOR,
        Ok(
            ApiKey::InitializeShareGroupState
            | ApiKey::ReadShareGroupState
            | ApiKey::WriteShareGroupState
            | ApiKey::DeleteShareGroupState
            | ApiKey::ReadShareGroupStateSummary,
        ) => SHARE_COORDINATOR,
        _ => ADDRESSED_NODE,
    }
}

/// Whether brokers forward requests of this API to the active controller.
pub fn is_forwarded(key: i16) -> bool {
    klamm::internal::wire::ApiKey::from_code(key).is_some_and(|key| key.api().handled_by == HandledBy::Controller)
}

/// Connections to all listeners, to read how much of the metadata log each has applied.
pub struct MetadataWatch {
    controllers: Vec<Client>,
    brokers: Vec<Client>,
}

impl MetadataWatch {
    pub fn connect(addresses: &Addresses) -> MetadataWatch {
        let connect = |address: &String| Client::connect_from(WATCH_HOST, address);
        MetadataWatch {
            controllers: addresses.controllers.iter().map(connect).collect(),
            brokers: addresses.brokers.iter().map(connect).collect(),
        }
    }

    /// Waits until each broker has applied all changes that the controllers have made so far.
    pub fn wait(&mut self) {
        let committed = self.controllers.iter_mut().map(applied_offset).max().expect("there are controllers");
        for broker in &mut self.brokers {
            wait_until("the broker has the controller's metadata", || applied_offset(broker) >= committed);
        }
    }
}

/// The epoch of the features is the position in the metadata log.
fn applied_offset(client: &mut Client) -> i64 {
    let request =
        ApiVersionsRequest::default().with_client_software_name(text("tests")).with_client_software_version(text("1"));
    client.call(&request, 3).finalized_features_epoch
}
