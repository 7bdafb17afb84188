//! Controllers on the test's thread and clock, which reach each other by address.

use super::*;
use crate::runtime::Watched;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::sleep;

pub(super) const TIMEOUT: Duration = Duration::from_secs(1);

/// The running controllers, and the directories of all. The controller `2` at the site `a` has the address `a2:1`.
pub(super) struct Network {
    pub(super) root: TempDir,
    running: Mutex<BTreeMap<String, Quorum>>,
    /// The addresses of controllers that are waiting for their cluster ID.
    pub(super) without_cluster: Mutex<BTreeSet<String>>,
    /// The senders of all messages, with the addresses that they have used.
    pub(super) calls: Mutex<BTreeSet<(String, String)>>,
    /// Names that lead to another address until their connections are closed.
    pub(super) stale_names: Mutex<BTreeMap<(String, String), String>>,
}

struct Interface {
    network: Arc<Network>,
    name: String,
}

impl Transport for Interface {
    fn send<'a>(&'a self, address: &'a str, message: Bytes) -> BoxFuture<'a, Result<Bytes, String>> {
        Box::pin(async move {
            let call = (self.name.clone(), address.to_owned());
            self.network.calls.lock().insert(call.clone());
            sleep(Duration::from_millis(3)).await;
            if self.network.without_cluster.lock().contains(address) {
                return Ok(without_cluster(address));
            }
            let reached = self.network.stale_names.lock().get(&call).cloned().unwrap_or(call.1);
            let recipient = self.network.running.lock().get(&reached).cloned();
            Ok(recipient.ok_or("connection refused")?.receive(message).await)
        })
    }

    fn disconnect(&self, address: &str) {
        self.network.stale_names.lock().remove(&(self.name.clone(), address.to_owned()));
    }
}

pub(super) fn address(name: &str) -> String {
    format!("{name}:1")
}

fn id_of(name: &str) -> BrokerId {
    BrokerId(name[1..].parse().unwrap())
}

impl Network {
    pub(super) fn new() -> Arc<Network> {
        Arc::new(Network {
            root: tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap(),
            running: Mutex::default(),
            without_cluster: Mutex::default(),
            calls: Mutex::default(),
            stale_names: Mutex::default(),
        })
    }

    /// A network with a new cluster of these controllers, and one topic.
    pub(super) async fn with_cluster(names: &[&str]) -> Arc<Network> {
        let network = Network::new();
        network.start_all(names).await;
        network.expect_agreement(names).await;
        network
    }

    /// The settings of a controller with these others in `controller.quorum.voters`.
    pub(super) fn settings(self: &Arc<Self>, name: &str, voters: &[&str]) -> PeerSettings {
        PeerSettings {
            recover_command: String::new(),
            endpoints: vec![VoterEndpoint { name: "CONTROLLER".into(), host: name.into(), port: 1 }],
            initial_voters: voters.iter().map(|name| (id_of(name), address(name))).collect(),
            joins_as_voter: true,
            timeout: TIMEOUT,
            transport: Some(Arc::new(Interface { network: self.clone(), name: name.into() })),
            ..PeerSettings::default()
        }
    }

    /// The same with the others in `controller.quorum.bootstrap.servers`.
    pub(super) fn bootstrap(self: &Arc<Self>, name: &str, servers: &[&str]) -> PeerSettings {
        PeerSettings { bootstrap: servers.iter().map(|name| address(name)).collect(), ..self.settings(name, &[]) }
    }

    pub(super) fn directory(&self, name: &str) -> std::path::PathBuf {
        self.root.path().join(name)
    }

    /// The identity of a controller. A new directory gets a new directory id.
    pub(super) fn identity(&self, name: &str) -> QuorumConfig {
        let file = self.directory(name).join("id");
        if !file.exists() {
            fs::create_dir_all(self.directory(name)).unwrap();
            fs::write(&file, Uuid::new_v4().as_bytes()).unwrap();
        }
        let directory_id = Uuid::from_slice(&fs::read(file).unwrap()).unwrap();
        QuorumConfig { node_id: id_of(name), directory_id, ..config() }
    }

    pub(super) async fn start(&self, name: &str, settings: PeerSettings) -> Quorum {
        self.start_with_snapshots(name, settings, 20).await
    }

    /// The same, with a snapshot after so many entries.
    pub(super) async fn start_with_snapshots(&self, name: &str, settings: PeerSettings, every: u64) -> Quorum {
        let quorum = Quorum::open_simulated(&self.directory(name), self.identity(name), settings, every).await.unwrap();
        self.running.lock().insert(address(name), quorum.clone());
        quorum
    }

    pub(super) async fn start_all(self: &Arc<Self>, names: &[&str]) {
        for name in names {
            self.start(name, self.settings(name, names)).await;
        }
    }

    pub(super) async fn stop(&self, name: &str) {
        let quorum = self.running.lock().remove(&address(name)).unwrap();
        quorum.shutdown().await;
    }

    pub(super) fn node(&self, name: &str) -> Quorum {
        self.running.lock()[&address(name)].clone()
    }

    pub(super) fn copy(&self, from: &str, to: &str) {
        self.wipe(to);
        fs::create_dir(self.directory(to)).unwrap();
        for file in files(&self.directory(from)) {
            fs::copy(self.directory(from).join(&file), self.directory(to).join(&file)).unwrap();
        }
    }

    pub(super) fn wipe(&self, name: &str) {
        let _ = fs::remove_dir_all(self.directory(name));
    }

    /// Waits until one of these controllers is active, and all have its log with their addresses. Creates a topic, and returns its node.
    pub(super) async fn expect_agreement<'a>(&self, names: &[&'a str]) -> &'a str {
        let active = || names.iter().copied().find(|name| self.node(name).is_active());
        let has_addresses = |node: &Quorum| {
            let members = node.0.node.members();
            let stored = |name: &str| members.membership().get_node(&(id_of(name).0 as u64)).map(Voter::address);
            let is_settled = |name: &&str| {
                let joined = self.node(name);
                stored(name) == Some(address(name)) && joined.0.node.role.has_joined.current()
            };
            names.iter().all(is_settled)
        };
        wait_until("all have joined", || active().is_some_and(|active| has_addresses(&self.node(active)))).await;
        let active = active().unwrap();
        create(&self.node(active), [Uuid::new_v4().as_u128()]).await;
        let is_equal = |name: &&str| self.node(name).image() == self.node(active).image();
        wait_until("all have the same metadata", || names.iter().all(is_equal)).await;
        assert!(names.iter().all(|name| !self.node(name).0.node.failure.has_failed()));
        active
    }

    /// Waits until a controller fails, stops it, and returns the reason.
    pub(super) async fn expect_failure(&self, name: &str) -> Arc<str> {
        let reason = tokio::time::timeout(TIMEOUT * 30, self.node(name).fatal()).await.expect("the node fails");
        self.stop(name).await;
        reason
    }

    /// Stops all controllers, which refer to the network.
    pub(super) async fn finish(&self) {
        let running = std::mem::take(&mut *self.running.lock());
        for quorum in running.values() {
            quorum.shutdown().await;
        }
        fs::remove_dir_all(self.root.path()).unwrap();
    }
}

pub(super) async fn wait_until(what: &str, holds: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT * 60;
    while !holds() {
        assert!(Instant::now() < deadline, "timed out until {what}");
        sleep(TIMEOUT / 10).await;
    }
}
