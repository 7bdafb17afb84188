//! A cluster of simulated hosts, with a replicated topic and the waits for it. `support::cluster` builds its nodes and its quorum.

use std::time::{Duration, Instant};

use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{BrokerId, ElectLeadersRequest, describe_quorum_response};
use kafka_protocol::protocol::Request;
use tempfile::TempDir;

use crate::external::java::Tools;
use crate::failover::network::{Network, address, place};
use crate::failover::nodes::{Node, Program, klamm};
use crate::failover::proxy::{self, Proxy};
use crate::support::cluster::{self as builder, Role};
use crate::support::files::memory_directory;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request, metadata_request, new_name};
use crate::support::wait_until_within;

/// The release of Apache Kafka.
pub const RELEASE: &str = "4.4.0";
pub const PARTITIONS: i32 = 6;
/// The host of the clients.
pub const OUTSIDE: u8 = 20;
/// The session timeout of brokers.
pub const SESSION_TIMEOUT: Duration = Duration::from_secs(3);
/// Generous, because a cluster with several Java processes runs on two busy cores.
pub const TIMEOUT: Duration = Duration::from_secs(90);

pub const SETTINGS: &str = "\
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
broker.session.timeout.ms=3000
broker.heartbeat.interval.ms=500
replica.lag.time.max.ms=3000
default.replication.factor=3
min.insync.replicas=2
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
transaction.state.log.min.isr=2
group.initial.rebalance.delay.ms=0
group.consumer.min.session.timeout.ms=6000
group.consumer.session.timeout.ms=6000
group.consumer.min.heartbeat.interval.ms=1000
group.consumer.heartbeat.interval.ms=1000
";
/// Like [`SETTINGS`], but leaves all timeouts at their defaults.
const WITH_DEFAULT_TIMEOUTS: &str = "\
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
default.replication.factor=3
min.insync.replicas=2
group.initial.rebalance.delay.ms=0
";
pub const WITH_ACLS: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS\n";

/// The nodes of a cluster, the brokers first. The id of a node is also its host.
#[derive(Clone, Default)]
pub struct Layout {
    pub nodes: Vec<(u8, Role, Program)>,
    /// Further lines of `server.properties`.
    pub settings: String,
    /// Whether each node has a file system and a clock of its own, for faults.
    pub has_machines: bool,
    /// Whether the nodes have the timeouts of production, instead of short ones.
    pub has_default_timeouts: bool,
    /// The nodes that others reach only through a proxy.
    pub proxied: Vec<u8>,
}

impl Layout {
    /// Three nodes that are brokers and controllers.
    pub fn combined(program: Program) -> Layout {
        Layout { nodes: [1, 2, 3].map(|id| (id, Role::Both, program)).into(), ..Layout::default() }
    }

    /// Three brokers, and three controllers of Apache Kafka.
    pub fn separate(brokers: [Program; 3]) -> Layout {
        let brokers = (1..).zip(brokers).map(|(id, program)| (id, Role::Broker, program));
        let controllers = [11, 12, 13].map(|id| (id, Role::Controller, Program::Kafka));
        Layout { nodes: brokers.chain(controllers).collect(), ..Layout::default() }
    }
}

/// A cluster. If a test fails, its files are kept.
pub struct Cluster {
    pub nodes: Vec<Node>,
    proxies: Vec<Proxy>,
    pub network: Network,
    pub topic: Topic,
    /// From the start of the processes until all replicas of the topic were in sync.
    pub start_time: Duration,
    pub directory: TempDir,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            println!("data and logs of the nodes: {}", self.directory.path().display());
        }
    }
}

/// These voters, each on the host with its ID.
fn quorum_of(ids: &[u8]) -> builder::Cluster {
    builder::Cluster::at(ids.iter().map(|id| (i32::from(*id), place(*id))))
}

/// The value of `controller.quorum.voters`.
pub fn voters(ids: &[u8]) -> String {
    quorum_of(ids).voters()
}

/// The value of `controller.quorum.bootstrap.servers`.
pub fn controllers(ids: &[u8]) -> String {
    quorum_of(ids).bootstrap_servers()
}

/// Sends a request to a broker. `None` if it is down.
pub fn ask<R: Request>(broker: u8, request: &R, version: i16) -> Option<R::Response> {
    Client::connect_unless_killed(&format!("{}:9092", address(broker)))?.call_unless_killed(request, version)
}

/// The topic's partitions in a broker's metadata.
pub fn partitions(broker: u8, topic: &Topic) -> Option<Vec<MetadataResponsePartition>> {
    Some(ask(broker, &metadata_request(&[&topic.name]), 12)?.topics.remove(0).partitions)
}

/// The metadata quorum, if it has a leader.
pub fn quorum(broker: u8) -> Option<describe_quorum_response::PartitionData> {
    ask(broker, &klamm::internal::client::quorum_request(), 2)?
        .topics
        .pop()?
        .partitions
        .pop()
        .filter(|quorum| quorum.error_code == 0)
}

impl Cluster {
    /// Starts a new cluster, and moves this thread to the host of the clients.
    pub fn start(layout: &Layout) -> Cluster {
        let has_kafka = layout.nodes.iter().any(|(.., program)| *program == Program::Kafka);
        let tools = has_kafka.then(|| Tools::gather_version(RELEASE));
        let mut cluster = Cluster::without_nodes(&layout.nodes.iter().map(|(id, ..)| *id).collect::<Vec<_>>());
        let ids: Vec<_> =
            layout.nodes.iter().filter(|(_, role, _)| *role != Role::Broker).map(|(id, ..)| *id).collect();
        let common = if layout.has_default_timeouts { WITH_DEFAULT_TIMEOUTS } else { SETTINGS };
        let settings = format!("{common}{}controller.quorum.voters={}\n", layout.settings, voters(&ids));
        for (id, role, program) in layout.nodes.iter().copied() {
            let mut node = Node::new(id, role, cluster.directory.path(), &settings);
            if layout.proxied.contains(&id) {
                node.configure(&format!("{settings}{}", proxy::settings(id)));
                cluster.proxies.push(Proxy::start(&cluster.network, id));
            }
            node.set_program(&cluster.network, tools.as_ref().filter(|_| program == Program::Kafka));
            if layout.has_machines {
                node.add_machine();
            }
            // Only the directory of a controller has the features of the cluster.
            match (&tools, cluster.nodes.iter().find(|node| node.program == Program::Kafka && node.role == role)) {
                (Some(_), _) if program == Program::Klamm => node.set_cluster_id(),
                (Some(_), Some(formatted)) => node.built.copy_format(&formatted.data()),
                (Some(tools), None) => node.format(tools, &[]),
                (None, _) => {}
            }
            cluster.nodes.push(node);
        }
        cluster.start_nodes();
        cluster
    }

    /// Creates these hosts, and moves this thread to that of the clients, which has no access to a package index.
    pub fn without_nodes(hosts: &[u8]) -> Cluster {
        let network = Network::build(&[hosts, &[OUTSIDE]].concat());
        network.enter(OUTSIDE);
        let topic = Topic { name: new_name(), id: Default::default() };
        let directory = memory_directory::make();
        Cluster { nodes: Vec::new(), proxies: Vec::new(), network, topic, start_time: Duration::ZERO, directory }
    }

    /// Adds a node of this release of Apache Kafka, or else of Klamm, without starting it.
    pub fn add_node(&mut self, id: u8, role: Role, kafka: Option<&Tools>, settings: &str) -> &mut Node {
        let mut node = Node::new(id, role, self.directory.path(), settings);
        node.set_program(&self.network, kafka);
        self.nodes.push(node);
        self.node(id)
    }

    /// One step of a rolling restart, with a change while the node is down.
    pub fn restart(&mut self, id: u8, change: impl FnOnce(&mut Node, &Network)) {
        klamm(1, &["cluster", "ready-to-restart", &id.to_string(), "--wait", "90s"]).expect_success("ready-to-restart");
        let node = self.nodes.iter_mut().find(|node| node.host == id).expect("a node has this ID");
        node.stop();
        change(node, &self.network);
        node.start();
        self.wait_until_settled();
    }

    /// Waits until all brokers are unfenced, all voters have the metadata, and all replicas are in sync.
    pub fn wait_until_settled(&mut self) {
        let brokers = self.brokers();
        let has_joined =
            |id: &u8| ask(*id, &metadata_request(&[]), 12).is_some_and(|found| found.brokers.len() == brokers.len());
        self.wait_until("all brokers have joined", |_| brokers.iter().all(has_joined));
        self.wait_until("all voters have the metadata", |_| {
            quorum(1).is_some_and(|quorum| {
                quorum.current_voters.iter().all(|voter| voter.log_end_offset >= quorum.high_watermark)
            })
        });
        self.wait_until_in_sync();
    }

    /// Starts all nodes, and creates the topic.
    pub fn start_nodes(&mut self) {
        let since = Instant::now();
        self.nodes.iter_mut().for_each(Node::start);
        let brokers = self.brokers();
        self.wait_until("all brokers have joined", |_| {
            ask(brokers[0], &metadata_request(&[]), 12).is_some_and(|found| found.brokers.len() == brokers.len())
        });
        let mut request = create_request(&self.topic.name, PARTITIONS, &[]);
        let replicas = |index: i32| {
            let ids = brokers.iter().cycle().skip(index as usize).take(brokers.len().min(3));
            let ids = ids.map(|id| BrokerId((*id).into())).collect();
            CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(ids)
        };
        request.topics[0].assignments = (0..PARTITIONS).map(replicas).collect();
        (request.topics[0].num_partitions, request.topics[0].replication_factor) = (-1, -1);
        self.wait_until("the topic is created", |cluster| {
            ask(brokers[0], &request, 7);
            let found = ask(brokers[0], &metadata_request(&[&cluster.topic.name]), 12);
            cluster.topic.id = found.map(|found| found.topics[0].topic_id).unwrap_or_default();
            !cluster.topic.id.is_nil()
        });
        self.wait_until_in_sync();
        self.start_time = since.elapsed();
    }

    pub fn brokers(&self) -> Vec<u8> {
        self.nodes.iter().filter(|node| node.role != Role::Controller).map(|node| node.host).collect()
    }

    /// The value of `bootstrap.servers`.
    pub fn bootstrap_servers(&self) -> String {
        self.brokers().into_iter().map(|id| format!("{}:9092", address(id))).collect::<Vec<_>>().join(",")
    }

    pub fn node(&mut self, id: u8) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.host == id).expect("a node has this ID")
    }

    pub fn active_controller(&mut self) -> u8 {
        let mut leader = None;
        self.wait_until("a controller is active", |cluster| {
            leader = quorum(cluster.brokers()[0]).and_then(|quorum| u8::try_from(quorum.leader_id.0).ok());
            leader.is_some()
        });
        leader.expect("the wait has ended")
    }

    #[track_caller]
    pub fn wait_until(&mut self, what: &str, mut holds: impl FnMut(&mut Cluster) -> bool) {
        wait_until_within(TIMEOUT, what, || {
            for node in &mut self.nodes {
                assert!(!node.has_failed(), "node {} has stopped unexpectedly", node.host);
            }
            let is_done = holds(self);
            if !is_done {
                // Each check opens several connections.
                std::thread::sleep(Duration::from_millis(25));
            }
            is_done
        });
    }

    /// Waits until all replicas of all topics are in sync, and moves the leaders back to their preferred brokers.
    pub fn wait_until_in_sync(&mut self) {
        self.wait_until("all replicas are in sync, and the preferred ones lead", |cluster| {
            cluster.brokers().into_iter().all(|id| {
                let Some(found) = ask(id, &metadata_request(&[]).with_topics(None), 12) else { return false };
                let all: Vec<_> = found.topics.iter().flat_map(|topic| &topic.partitions).collect();
                let is_in_sync =
                    !all.is_empty() && all.iter().all(|one| one.isr_nodes.len() == one.replica_nodes.len());
                let is_balanced = all.iter().all(|one| one.leader_id == one.replica_nodes[0]);
                if is_in_sync && !is_balanced {
                    ask(id, &ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(5_000), 2);
                }
                is_in_sync && is_balanced
            })
        });
    }
}
