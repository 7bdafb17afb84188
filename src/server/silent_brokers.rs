//! Makes clients request metadata after a broker was fenced for silence. They would wait for its responses for up to a minute.
//!
//! A broker cannot send metadata unasked, but clients request it when a connection ends. An unreachable broker resets its connections
//! when it gives up its partitions, because its outgoing packets may still arrive. An isolated broker resets them when the network is
//! back, because the clients' TCP retransmissions have backed off. franz-go would try to connect to an unreachable broker again, so the
//! other brokers disconnect it first, as after a fence.
//!
//! Invariants for the other brokers:
//! * only clients that [then abandon the silent broker](Software::drops_unlisted_brokers) are disconnected, and only if they use a topic
//!   with a replica there;
//! * every Produce request that was read gets its response first, so a producer without idempotence writes nothing twice;
//! * connections of share consumers stay, because their end releases records. Those to coordinators use no topic, and stay too;
//! * brokers take turns, so that a client keeps a working connection for its request. A connection stays once it has carried the new
//!   metadata: it may be the last one, and the transactions of librdkafka 2.16 can hang after it has lost all of them.
//!
//! librdkafka may need the second turn, because it can send its first metadata request to the silent broker. There is
//! none if one broker leads all partitions of the topic. Records with `acks=0` in transit are lost.

use super::Server;
use crate::api::{Client, Silence, Software};
use crate::metadata::Topic;
use crate::runtime::logging::info;
use crate::types::{BrokerId, Offset, TopicName};
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::sleep;

/// How many of a topic's leaders disconnect its clients. The second helps those that have sent their request to the silent broker.
const TURNS: u32 = 2;
const TURN_INTERVAL: Duration = Duration::from_millis(500);

impl Server {
    /// Handles each [`Silence`]. Never returns.
    pub async fn disconnect_clients_of_silent_brokers(self) {
        let Some(health) = self.handlers.services().peer_health() else { return std::future::pending().await };
        let mut silent = health.subscribe_silent();
        loop {
            match silent.recv().await {
                Ok(Silence::Fenced(broker, since)) => self.take_turns(broker, since, drops_unlisted_brokers).await,
                Ok(Silence::Unreachable(broker, since)) => {
                    self.take_turns(broker, since, connects_before_it_asks).await
                }
                Ok(Silence::GaveWay) => {
                    self.reset_if(|client| !connects_before_it_asks(client));
                    sleep(TURN_INTERVAL * (TURNS + 1)).await;
                    self.reset_if(connects_before_it_asks);
                }
                // The other brokers have disconnected these clients. This may be their last connection.
                Ok(Silence::Returned) => self.reset_if(|client| !drops_unlisted_brokers(client)),
                // A client requests metadata where it is connected, and may be connected only here.
                Ok(Silence::Unproven(before)) => {
                    let is_due =
                        |client: &Client| client.was_refused.load(Ordering::Relaxed) && client.connected_at <= before;
                    self.clients.finish_if(is_due);
                }
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => unreachable!("the membership holds the sender"),
            }
        }
    }

    fn reset_if(&self, is_selected: impl FnMut(&Client) -> bool) {
        let count = self.clients.reset_if(is_selected);
        if count > 0 {
            info!(count, "reset connections, so that clients stop waiting for requests that did not reach this broker");
        }
    }

    /// Disconnects the clients that benefit, if their metadata is older than `since`.
    async fn take_turns(&self, silent: BrokerId, since: Offset, benefits: fn(&Client) -> bool) {
        let is_selected =
            |client: &Client| benefits(client) && client.metadata_offset.load(Ordering::Relaxed) < since.0;
        for turn in 0..TURNS {
            self.disconnect_in_turn(silent, turn as usize, is_selected);
            sleep(TURN_INTERVAL).await;
        }
    }

    fn disconnect_in_turn(&self, silent: BrokerId, turn: usize, is_selected: impl Fn(&Client) -> bool) {
        let services = self.handlers.services();
        let image = services.image();
        let is_unreachable = services.link_faults().unreachable.contains(&silent);
        if image.brokers.get(&silent).is_some_and(|broker| !broker.fenced && !is_unreachable) {
            return;
        }
        let mut is_due = HashMap::<TopicName, bool>::new();
        let mut has_turn = |topic: TopicName| {
            let find = |name: &TopicName| image.topic(name.as_str()).and_then(|topic| in_turn(topic, silent, turn));
            *is_due.entry(topic).or_insert_with_key(|name| find(name) == Some(services.config.node_id))
        };
        let count = self.clients.finish_if(|client: &Client| {
            is_selected(client)
                && client.activity.recent().into_iter().any(|used| has_turn(used.topic))
                && !services.shares.has_session_on(client.peer)
        });
        if count > 0 {
            info!(broker = %silent, count, "closed connections, so that clients stop waiting for a silent broker");
        }
    }
}

fn drops_unlisted_brokers(client: &Client) -> bool {
    client.software.lock().as_ref().is_some_and(Software::drops_unlisted_brokers)
}

fn connects_before_it_asks(client: &Client) -> bool {
    client.software.lock().as_ref().is_some_and(Software::connects_before_it_asks)
}

/// The leader that disconnects the topic's clients in this turn; `None` if the silent broker has no replica of it.
fn in_turn(topic: &Topic, silent: BrokerId, turn: usize) -> Option<BrokerId> {
    topic.partitions.iter().find(|partition| partition.replicas.contains(&silent))?;
    let leaders: BTreeSet<_> = topic.partitions.iter().filter_map(|partition| partition.leader).collect();
    leaders.into_iter().nth(turn)
}
