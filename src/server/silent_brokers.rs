//! Makes clients request metadata after a broker was fenced for silence. They would wait for its responses for up to a minute.
//!
//! A broker cannot send metadata unasked, but clients request it when a connection ends. A broker that nobody reaches resets all its
//! connections when it gives up its partitions, since its own packets may still get out, and again when the network is back.
//!
//! Invariants for the other brokers:
//! * only clients that [then abandon the silent broker](Software::drops_unlisted_brokers) are disconnected, and only if they use a topic
//!   with a replica there;
//! * every Produce request that was read gets its response first, so a producer without idempotence writes nothing twice;
//! * connections of share consumers stay, because their end releases records. Those to coordinators use no topic, and stay too;
//! * brokers take turns, so that a client keeps a working connection for its request.

use super::Server;
use crate::metadata::Topic;
use crate::server::api::{Client, Services, Software};
use crate::types::{BrokerId, TopicName};
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;
use tokio::sync::broadcast::error::RecvError;
use tracing::info;

/// How many of a topic's leaders disconnect its clients. The second helps those that have sent their request to the silent broker.
const TURNS: usize = 2;
const TURN_INTERVAL: Duration = Duration::from_millis(500);

impl Server {
    /// Handles each broker that is fenced for silence. Never returns.
    pub async fn disconnect_clients_of_silent_brokers(self) {
        let services = self.handlers.services();
        let Some(suspects) = services.suspects() else { return std::future::pending().await };
        let mut silent = suspects.subscribe_silent();
        loop {
            let broker = match silent.recv().await {
                Ok(broker) if broker == services.config.node_id => {
                    let count = self.clients.reset_all();
                    info!(
                        count,
                        "reset all connections, so that clients stop waiting for requests that did not reach this broker"
                    );
                    continue;
                }
                Ok(broker) => broker,
                Err(RecvError::Lagged(_)) => continue,
                Err(RecvError::Closed) => unreachable!("the membership holds the sender"),
            };
            for turn in 0..TURNS {
                self.disconnect_in_turn(services, broker, turn);
                tokio::time::sleep(TURN_INTERVAL).await;
            }
        }
    }

    fn disconnect_in_turn(&self, services: &Services, silent: BrokerId, turn: usize) {
        let image = services.image();
        if image.brokers.get(&silent).is_some_and(|broker| !broker.fenced) {
            return;
        }
        let mut is_due = HashMap::<TopicName, bool>::new();
        let mut has_turn = |topic: TopicName| {
            let find = |name: &TopicName| image.topic(name.as_str()).and_then(|topic| in_turn(topic, silent, turn));
            *is_due.entry(topic).or_insert_with_key(|name| find(name) == Some(services.config.node_id))
        };
        let count = self.clients.finish_if(|client: &Client| {
            let is_helped = client.software.lock().as_ref().is_some_and(Software::drops_unlisted_brokers);
            is_helped
                && client.activity.recent().into_iter().any(|used| has_turn(used.topic))
                && !services.shares.has_session_on(client.peer)
        });
        if count > 0 {
            info!(broker = %silent, count, "closed connections, so that clients stop waiting for a silent broker");
        }
    }
}

/// The leader that disconnects the topic's clients in this turn; `None` if the silent broker has no replica of it.
fn in_turn(topic: &Topic, silent: BrokerId, turn: usize) -> Option<BrokerId> {
    topic.partitions.iter().find(|partition| partition.replicas.contains(&silent))?;
    let leaders: BTreeSet<_> = topic.partitions.iter().filter_map(|partition| partition.leader).collect();
    leaders.into_iter().nth(turn)
}
