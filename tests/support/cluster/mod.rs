//! Builds clusters of Klamm, on loopback or at other places.
//!
//! ```ignore
//! let cluster = Cluster::separate().on_brokers(["num.partitions=3"]);
//! let [controller, one, mut two] = cluster.start([CONTROLLER, 1, 2]);
//! let three = cluster.node(3).set(["broker.rack=b"]).with_console().start();
//! two.kill();
//! two.restart();
//! ```
//!
//! * A [`Cluster`] has the addresses and the common settings, and owns no process. A [`Node`] is one node before its start, and a
//!   [`Broker`] is its process, whichever roles it has.
//! * Controllers and combined nodes keep their addresses across restarts. Other brokers get a new port at each start.
//! * [`Node::broker`] joins any other cluster, such as one of Apache Kafka.
//! * [`Cluster::at`] and [`Node::at`] take each node's [`Place`], and [`Node::command_under`] a wrapper, such as one that enters a network
//!   namespace. Every node runs as a [`Process`].

mod node;
mod place;
mod ports;
mod process;
mod role;
pub mod routing;
pub mod three_nodes;

pub use node::Node;
pub use place::{Place, under};
pub use ports::reserve_port;
pub use process::{Process, open_log};
pub use role::Role;

use super::broker::Broker;

/// The ID of the controller of [`Cluster::separate`].
pub const CONTROLLER: i32 = 100;

pub struct Cluster {
    quorum: Quorum,
    voters: Vec<Voter>,
    controller_settings: Vec<String>,
    broker_settings: Vec<String>,
}

enum Quorum {
    /// One controller in a process of its own.
    Separate,
    /// Combined nodes with `--controllers`.
    Static,
    /// Combined nodes with `controller.quorum.bootstrap.servers`.
    Dynamic,
}

struct Voter {
    id: i32,
    place: Place,
}

impl Cluster {
    /// The node [`CONTROLLER`] is only a controller, and all others are only brokers.
    pub fn separate() -> Cluster {
        Cluster::new(Quorum::Separate, &[CONTROLLER])
    }

    /// Nodes 1, 2 and 3 have both roles and form a static quorum. All others are only brokers.
    pub fn combined() -> Cluster {
        Cluster::new(Quorum::Static, &[1, 2, 3])
    }

    /// Like [`Cluster::combined`], but [`Node::format`] chooses the first voters.
    pub fn dynamic() -> Cluster {
        Cluster::new(Quorum::Dynamic, &[1, 2, 3])
    }

    /// Like [`Cluster::combined`], with these voters at these places.
    pub fn at(voters: impl IntoIterator<Item = (i32, Place)>) -> Cluster {
        Cluster::with_voters(Quorum::Static, voters)
    }

    fn new(quorum: Quorum, ids: &[i32]) -> Cluster {
        Cluster::with_voters(quorum, ids.iter().map(|id| (*id, Place::on_loopback())))
    }

    fn with_voters(quorum: Quorum, voters: impl IntoIterator<Item = (i32, Place)>) -> Cluster {
        let voters = voters.into_iter().map(|(id, place)| Voter { id, place }).collect();
        Cluster { quorum, voters, controller_settings: Vec::new(), broker_settings: Vec::new() }
    }

    /// Adds settings, each as `name=value`, to all nodes.
    pub fn on_all(self, settings: impl IntoIterator<Item = impl ToString> + Clone) -> Cluster {
        self.on_controllers(settings.clone()).on_brokers(settings)
    }

    /// Adds settings to the controllers, including combined nodes.
    pub fn on_controllers(mut self, settings: impl IntoIterator<Item = impl ToString>) -> Cluster {
        self.controller_settings.extend(settings.into_iter().map(|setting| setting.to_string()));
        self
    }

    /// Adds settings to the nodes that are only brokers.
    pub fn on_brokers(mut self, settings: impl IntoIterator<Item = impl ToString>) -> Cluster {
        self.broker_settings.extend(settings.into_iter().map(|setting| setting.to_string()));
        self
    }

    /// The node with this ID and an empty directory.
    pub fn node(&self, id: i32) -> Node {
        let Some(Voter { place, .. }) = self.voters.iter().find(|voter| voter.id == id) else {
            return Node::broker(id, &self.bootstrap_servers()).set(&self.broker_settings);
        };
        let node = match self.quorum {
            Quorum::Separate => Node::controller(id, &place.controller_address),
            Quorum::Static => {
                let voters = format!("controller.quorum.voters={}", self.voters());
                Node::new(id).listen(&place.client_address).set([voters])
            }
            Quorum::Dynamic => {
                let servers = format!("controller.quorum.bootstrap.servers={}", self.bootstrap_servers());
                let node =
                    Node::new(id).listen(&Role::Both.listeners(&place.client_address, &place.controller_address));
                node.set([Role::Both.setting(), "controller.listener.names=CONTROLLER", &servers])
            }
        };
        node.set(&self.controller_settings)
    }

    /// Starts these nodes, and waits until they are ready. Name a separate controller first.
    pub fn start<const N: usize>(&self, ids: [i32; N]) -> [Broker; N] {
        let nodes = ids.map(|id| self.node(id));
        match self.quorum {
            Quorum::Separate => nodes.map(Node::start),
            Quorum::Static | Quorum::Dynamic => concurrently(nodes, Node::start),
        }
    }

    /// `host:port` of a node's controller listener.
    pub fn controller_address(&self, id: i32) -> &str {
        &self.voters.iter().find(|voter| voter.id == id).expect("the node is a controller").place.controller_address
    }

    /// The value of `controller.quorum.voters`.
    pub fn voters(&self) -> String {
        let voters = self.voters.iter().map(|voter| format!("{}@{}", voter.id, voter.place.controller_address));
        voters.collect::<Vec<_>>().join(",")
    }

    /// The value of `controller.quorum.bootstrap.servers`.
    pub fn bootstrap_servers(&self) -> String {
        self.voters.iter().map(|voter| voter.place.controller_address.as_str()).collect::<Vec<_>>().join(",")
    }
}

/// Starts nodes at the same time, because no voter is ready without a majority.
pub fn concurrently<T: Send, U: Send, const N: usize>(nodes: [T; N], start: impl Fn(T) -> U + Sync) -> [U; N] {
    let start = &start;
    std::thread::scope(|scope| {
        nodes.map(|node| scope.spawn(move || start(node))).map(|thread| thread.join().expect("the node starts"))
    })
}

/// `host:port` on loopback with a port from [`reserve_port`].
pub fn reserve_address() -> String {
    format!("127.0.0.1:{}", reserve_port())
}
