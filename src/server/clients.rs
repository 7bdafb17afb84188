//! The clients that are currently connected.

use crate::api::Client;
use crate::net::Disconnector;
use klamm_services::applications::query::Origin;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;

type Connected = Arc<Mutex<(u64, HashMap<u64, (Arc<Client>, Disconnector)>)>>;

/// The set of connected clients.
#[derive(Clone, Debug, Default)]
pub(super) struct Clients(Connected);

/// The entry of a client, removed when dropped.
#[derive(Debug)]
pub(super) struct ClientEntry {
    number: u64,
    clients: Clients,
}

impl Clients {
    pub(super) fn add(&self, client: Arc<Client>, disconnector: Disconnector) -> ClientEntry {
        let (last, clients) = &mut *self.0.lock();
        *last += 1;
        clients.insert(*last, (client, disconnector));
        ClientEntry { number: *last, clients: self.clone() }
    }

    /// Disconnects the clients whose records are being appended.
    pub(super) fn disconnect_appending(&self) {
        for (client, disconnector) in self.0.lock().1.values() {
            if client.is_appending.load(Ordering::Relaxed) {
                disconnector.disconnect();
            }
        }
    }

    /// Resets the selected connections. Returns their number.
    pub(super) fn reset_if(&self, is_selected: impl FnMut(&Client) -> bool) -> usize {
        self.end_if(is_selected, Disconnector::reset)
    }

    /// Ends the selected connections once they have responded to their Produce requests. Returns their number.
    pub(super) fn finish_if(&self, is_selected: impl FnMut(&Client) -> bool) -> usize {
        self.end_if(is_selected, Disconnector::end_input)
    }

    fn end_if(&self, mut is_selected: impl FnMut(&Client) -> bool, end: fn(&Disconnector)) -> usize {
        let mut clients: Vec<_> = self.0.lock().1.values().cloned().collect();
        clients.retain(|(client, _)| is_selected(client));
        clients.iter().for_each(|(_, disconnector)| end(disconnector));
        clients.len()
    }

    /// All clients, in the order in which they connected.
    pub(super) fn all(&self) -> Vec<Arc<Client>> {
        let mut clients: Vec<_> =
            self.0.lock().1.iter().map(|(number, (client, _))| (*number, client.clone())).collect();
        clients.sort_unstable_by_key(|(number, _)| *number);
        clients.into_iter().map(|(_, client)| client).collect()
    }
}

impl Drop for ClientEntry {
    fn drop(&mut self) {
        self.clients.0.lock().1.remove(&self.number);
    }
}

/// The origins of these clients with their numbers of connections, the largest first.
pub fn origins(clients: &[Arc<Client>]) -> Vec<(Origin, usize)> {
    let mut connections = BTreeMap::<Origin, usize>::new();
    for client in clients {
        let origin = Origin {
            address: client.host().to_string(),
            client_id: client.first_client_id.get().map(ToString::to_string),
            user: client.user().map(str::to_owned),
            software: client.software_name(),
            listener: client.listener.clone(),
        };
        *connections.entry(origin).or_default() += 1;
    }
    let mut origins = Vec::from_iter(connections);
    origins.sort_by_key(|(_, connections)| Reverse(*connections));
    origins
}
