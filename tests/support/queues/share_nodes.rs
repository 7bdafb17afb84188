//! Brokers and topics for share groups in a cluster.

use kafka_protocol::messages::ElectLeadersRequest;

use crate::support::broker::Broker;
use crate::support::cluster::{Cluster, reserve_address};
use crate::support::nodes::{partitions, reassign};
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request, topic_name};
use crate::support::wait_until;

pub const GROUP: &str = "workers";

/// The internal topics have one partition, with a replica on each broker.
pub fn internal_topics(replicas: usize) -> Vec<String> {
    let of = |topic: &str| [format!("{topic}.num.partitions=1"), format!("{topic}.replication.factor={replicas}")];
    let in_sync = format!("share.coordinator.state.topic.min.isr={}", replicas - 1);
    ["offsets.topic", "share.coordinator.state.topic"].into_iter().flat_map(of).chain([in_sync]).collect()
}

/// Starts a broker that keeps its address, because the members of the queue do not look for another one.
pub fn start_broker(cluster: &Cluster, id: i32, replicas: usize) -> Broker {
    cluster.node(id).listen(&reserve_address()).set(internal_topics(replicas)).start()
}

/// The topic of the queue and its dead-letter topic, each with one partition.
pub fn topics(broker: &Broker, replicas: i16) -> [Topic; 2] {
    let (mut client, in_sync) = (Client::connect(broker.address()), (replicas - 1).to_string());
    ["jobs", "dlq.jobs"].map(topic_name).map(|name| {
        let mut request = create_request(
            &name,
            1,
            &[("min.insync.replicas", &in_sync), ("errors.deadletterqueue.group.enable", "true")],
        );
        request.topics[0].replication_factor = replicas;
        let id = client.call(&request, 7).topics[0].topic_id;
        assert!(!id.is_nil());
        Topic { name, id }
    })
}

/// The topic `__share_group_state`, which the helpers find by its name.
pub fn state_topic() -> Topic {
    Topic { name: topic_name("__share_group_state"), id: uuid::Uuid::nil() }
}

/// Makes the first of these replicas the leader of partition 0.
pub fn move_leader(broker: &Broker, topic: &Topic, replicas: [i32; 2]) {
    let mut client = Client::connect(broker.address());
    reassign(&mut client, topic, &replicas);
    wait_until("the leader has moved", || {
        client.call(&ElectLeadersRequest::default().with_topic_partitions(None), 2);
        partitions(&mut client, topic)[0].leader_id.0 == replicas[0]
    });
}
