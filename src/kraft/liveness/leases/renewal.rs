//! Requests leases from the voters, on the thread for pings. The requests to other brokers go with the probes.
//!
//! Invariant: a process that has not reached a controller asks nobody. Its stored addresses may be those of another cluster.

use super::holder::Leases;
use crate::client::{Connection, Error, Settings, address};
use crate::liveness::thread::OwnedTask;
use crate::liveness::timings::{CONNECT_PAUSE, LEASE_POLL_MAX, LEASE_TIME, RENEWAL_INTERVAL};
use crate::metadata::Endpoint;
use crate::runtime::logging::debug;
use crate::wire::api::LEASE_MESSAGE;
use kafka_protocol::messages::EnvelopeRequest;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::{Instant, sleep, timeout, timeout_at};

impl Leases {
    /// Renews the leases of all voters. Never returns.
    pub async fn renew(self: Arc<Self>) {
        let mut tasks = BTreeMap::<String, OwnedTask>::new();
        loop {
            let due = self.voters_due.notified();
            let addresses = self.member.time_since_heartbeat().map(|_| self.voter_addresses()).unwrap_or_default();
            tasks.retain(|address, _| addresses.contains(address));
            for address in addresses {
                let start = |address: &String| self.grantor().liveness.spawn(self.clone().renew_at(address.clone()));
                tasks.entry(address).or_insert_with_key(start);
            }
            self.renew_locally();
            let _ = timeout(RENEWAL_INTERVAL, due).await;
        }
    }

    /// The addresses of the other voters that grant leases.
    fn voter_addresses(&self) -> Vec<String> {
        let image = self.member.image();
        let is_asked = |id| id != self.member.membership().node_id && image.grants_leases(id);
        if let Some(quorum) = &self.grantor().quorum {
            let voters = quorum.members().into_iter().filter(|member| member.is_voter && is_asked(member.id));
            return voters.map(|member| member.voter.address()).filter(|address| !address.is_empty()).collect();
        }
        // Of several listeners, this broker has the settings for the one through which it has found the controllers.
        let address_of = |endpoint: &Endpoint| address(&endpoint.host, endpoint.port);
        let mut used = self.member.membership().controllers.clone();
        used.extend(self.member.active_controller().map(|active| active.address));
        let mut all = image.controllers.values().flat_map(|controller| &controller.endpoints);
        let listener = all.find(|endpoint| used.contains(&address_of(endpoint))).map(|endpoint| &endpoint.name);
        let best = |id| image.controllers.get(&id)?.endpoints.iter().min_by_key(|one| Some(&one.name) != listener);
        self.member
            .published()
            .voters()
            .into_iter()
            .filter(|id| is_asked(*id))
            .filter_map(best)
            .map(address_of)
            .collect()
    }

    async fn renew_at(self: Arc<Self>, address: String) {
        // A later response is worth nothing.
        let settings = Settings { timeout: LEASE_TIME, ..self.member.membership().to_controllers.clone() };
        loop {
            let Err(error) = self.renew_on_connection(&address, &settings).await;
            debug!(peer = address, %error, "could not renew a lease");
            sleep(CONNECT_PAUSE).await;
        }
    }

    async fn renew_on_connection(&self, address: &str, settings: &Settings) -> Result<std::convert::Infallible, Error> {
        let mut connection = Connection::open(address, settings).await?;
        loop {
            let due = self.voters_due.notified();
            let began = Instant::now();
            let (request, sent_at) = self.encode_request(LEASE_MESSAGE);
            let response = connection.ask(|_| EnvelopeRequest::default().with_request_data(request)).await?;
            crate::client::check(response.error_code, None, "lease")?;
            let is_granted = self.record(&response.response_data.unwrap_or_default(), sent_at);
            let _ = timeout_at(began + if is_granted { RENEWAL_INTERVAL } else { LEASE_POLL_MAX }, due).await;
        }
    }
}
