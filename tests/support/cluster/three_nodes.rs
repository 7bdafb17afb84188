//! Three nodes in place of a single broker, for tests that connect to one address.
//!
//! * Tests connect to node 1, which is only a broker and so forwards to the controllers. Nodes 2 and 3 have both roles.
//! * Node 1 leads the topics of `Topic::create` and coordinates groups. Node 2 coordinates transactions, and node 3 has the state of
//!   share groups. All of these topics have three replicas.
//! * The raw client recognizes the address of node 1; see `routing.rs`.

use std::path::{Path, PathBuf};
use std::process::Command;

use kafka_protocol::messages::{ElectLeadersRequest, MetadataRequest};
use tempfile::TempDir;

use super::routing::{ADDRESSED_NODE, Addresses, SHARE_COORDINATOR, TRANSACTION_COORDINATOR};
use super::{Cluster, Place, concurrently, reserve_address};
use crate::support::broker::Broker;
use crate::support::files::memory_directory;
use crate::support::raw::Client;
use crate::support::requests::{create_request_on, new_group, new_producer, topic_name, wait_until_led};
use crate::support::wait_until;

/// With the value 3, each broker that a test starts with its settings is three nodes.
pub const NODES_VARIABLE: &str = "KLAMM_TEST_NODES";
/// The panic message of a test that starts a broker although it may only use shared nodes.
pub const NEEDS_OWN_NODES: &str = "the test needs nodes of its own";

const SETTINGS: [&str; 3] = [
    // A follower may learn of a new partition before its leader does.
    "replica.fetch.backoff.ms=10",
    "replica.fetch.wait.max.ms=100",
    // A busy machine must not cause elections.
    "controller.quorum.fetch.timeout.ms=10000",
];

struct InternalTopic {
    name: &'static str,
    leader: i32,
    cleanup_policy: &'static str,
    partitions_setting: &'static str,
}

const INTERNAL_TOPICS: [InternalTopic; 3] = [
    InternalTopic {
        name: "__consumer_offsets",
        leader: ADDRESSED_NODE,
        cleanup_policy: "compact",
        partitions_setting: "offsets.topic.num.partitions=",
    },
    InternalTopic {
        name: "__transaction_state",
        leader: TRANSACTION_COORDINATOR,
        cleanup_policy: "compact",
        partitions_setting: "transaction.state.log.num.partitions=",
    },
    InternalTopic {
        name: "__share_group_state",
        leader: SHARE_COORDINATOR,
        cleanup_policy: "delete",
        partitions_setting: "share.coordinator.state.topic.num.partitions=",
    },
];
/// The partitions of each internal topic, unless the test sets another number.
const INTERNAL_PARTITIONS: usize = 5;

/// Nodes 2 and 3, which the [`Broker`] of node 1 owns.
pub struct Peers {
    layout: Layout,
    nodes: [Broker; 2],
}

/// What stays the same when a node restarts.
struct Layout {
    cluster: Cluster,
    addresses: Addresses,
    /// The names of the listeners, which include PLAINTEXT.
    listeners: Vec<String>,
    /// The configuration file of all nodes.
    file: Option<PathBuf>,
}

/// Whether [`NODES_VARIABLE`] asks for three nodes.
pub fn is_requested() -> bool {
    let Ok(nodes) = std::env::var(NODES_VARIABLE) else { return false };
    assert_eq!(nodes, "3", "{NODES_VARIABLE} has no other value");
    true
}

/// Whether a broker that a test starts must be three nodes. Ends a test that may only use shared ones.
pub fn replaces_broker() -> bool {
    assert!(is_requested() || Addresses::shared().is_none(), "{NEEDS_OWN_NODES}");
    is_requested()
}

/// Starts three nodes with these settings. Returns node 1, whose data is in this directory.
pub fn start(directory: TempDir, settings: &[&str]) -> Broker {
    start_listening(directory, &["PLAINTEXT"], None, settings)
}

/// Like [`start`], with these listeners and this configuration file.
pub fn start_listening(directory: TempDir, listeners: &[&str], file: Option<&Path>, settings: &[&str]) -> Broker {
    let places = [Place::on_loopback(), Place::on_loopback()];
    let addresses = Addresses {
        brokers: [reserve_address(), places[0].client_address.clone(), places[1].client_address.clone()],
        controllers: places.each_ref().map(|place| place.controller_address.clone()),
    };
    addresses.register();
    let layout = Layout {
        cluster: Cluster::at([2, 3].into_iter().zip(places)).on_all(SETTINGS),
        addresses,
        listeners: listeners.iter().map(ToString::to_string).collect(),
        file: file.map(Path::to_owned),
    };
    let directories = [(1, directory), (2, memory_directory::make()), (3, memory_directory::make())];
    let [first, second, third] = concurrently(directories, |(id, directory)| {
        let command = layout.command(id, directory.path(), settings);
        Broker::start_by(directory, command).0
    });
    let mut client = layout.client();
    let broker = first.with_peers(Peers { layout, nodes: [second, third] });
    start_coordinators(&mut client, settings);
    broker
}

impl Peers {
    pub fn addresses(&self) -> &Addresses {
        &self.layout.addresses
    }

    /// The logs of both nodes.
    pub fn log(&self) -> String {
        self.nodes.iter().map(Broker::log).collect()
    }

    /// The command that starts node 1 again in this directory.
    pub fn restart_command(&self, directory: &Path, settings: &[&str]) -> Command {
        self.layout.command(ADDRESSED_NODE, directory, settings)
    }

    /// Returns to node 1 the partitions that it led before its restart.
    pub fn restore_leaders(&self) {
        let mut client = self.layout.client();
        let election = ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(15_000);
        wait_until("each partition is led by its first replica", || {
            client.call(&election, 2);
            let topics = client.call(&MetadataRequest::default().with_topics(None), 12).topics;
            topics.iter().flat_map(|topic| &topic.partitions).all(|each| each.leader_id == each.replica_nodes[0])
        });
        for topic in client.call(&MetadataRequest::default().with_topics(None), 12).topics {
            wait_until_led(&mut client, &topic.name.expect("a listed topic has a name"));
        }
    }
}

impl Layout {
    fn client(&self) -> Client {
        Client::connect(self.addresses.broker(ADDRESSED_NODE))
    }

    fn command(&self, id: i32, directory: &Path, settings: &[&str]) -> Command {
        let listener = |name: &String| {
            let address = if name == "PLAINTEXT" { self.addresses.broker(id) } else { "127.0.0.1:0" };
            format!("{name}://{address}")
        };
        let listeners: Vec<String> = self.listeners.iter().map(listener).collect();
        let node = self.cluster.node(id).listen(&listeners.join(",")).with_console().set(settings);
        let mut command = node.at_path(directory).command();
        if let Some(file) = &self.file {
            command.arg("--config").arg(file).args(["--override", "inter.broker.listener.name=PLAINTEXT"]);
        }
        command
    }
}

/// Creates the internal topics with their leaders, before a coordinator creates them with random ones.
fn start_coordinators(client: &mut Client, settings: &[&str]) {
    client.wait_for_metadata();
    for topic in INTERNAL_TOPICS {
        let configured = settings.iter().find_map(|setting| setting.strip_prefix(topic.partitions_setting));
        let partitions = configured.map_or(INTERNAL_PARTITIONS, |count| count.parse().expect("it is a number"));
        let replicas = [0, 1, 2].map(|step| (topic.leader - 1 + step) % 3 + 1);
        let configs = [("cleanup.policy", topic.cleanup_policy), ("min.insync.replicas", "2")];
        let name = topic_name(topic.name);
        let created = client.call(&create_request_on(&name, &vec![&replicas[..]; partitions], &configs), 7);
        assert_eq!(created.topics[0].error_code, 0, "{created:?}");
        wait_until_led(client, &name);
    }
    new_group(client);
    new_producer(client);
    // The block of producer IDs is a record in the metadata log.
    client.wait_for_metadata();
}
