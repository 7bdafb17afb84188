//! A prefix in a store on loopback. Tests that run at the same time share one MinIO.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};

use super::proxy::Proxy;
use super::server::{Server, variables};
use super::waits::{TIMEOUT, wait_until};
use crate::support::broker::{Broker, program};
use crate::support::cluster::Node;
use crate::support::process::run;
use crate::support::requests::Topic;
use crate::support::tiered::with_backup;

pub struct Bucket {
    server: Arc<Server>,
    prefix: String,
}

impl Bucket {
    pub fn create() -> Bucket {
        static RUNNING: Mutex<Weak<Server>> = Mutex::new(Weak::new());
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        let server = running.upgrade().unwrap_or_else(|| Arc::new(Server::minio(None)));
        *running = Arc::downgrade(&server);
        Bucket::on(server)
    }

    pub fn on(server: Arc<Server>) -> Bucket {
        Bucket { server, prefix: uuid::Uuid::new_v4().simple().to_string() }
    }

    pub fn proxy(&self) -> Proxy {
        Proxy::start(&self.server.address)
    }

    /// Lets a node back up to this bucket through a proxy.
    pub fn connect(&self, node: Node, proxy: &Proxy) -> Node {
        // Each interval and each sweep cost requests.
        let node = with_backup(node, &self.url()).env("KLAMM_TIER_INTERVAL", "500ms");
        let node = node.env("KLAMM_TIER_DELETE_DELAY", "1h");
        variables(proxy.address()).into_iter().fold(node, |node, (name, value)| node.env(name, value))
    }

    /// Like [`Bucket::connect`], with a sweep in each interval.
    pub fn connect_with_sweeps(&self, node: Node, proxy: &Proxy) -> Node {
        self.connect(node, proxy).env("KLAMM_TIER_DELETE_DELAY", "200ms")
    }

    /// Restores a single broker, and starts it.
    pub fn restore(&self, proxy: &Proxy) -> Broker {
        let node = self.connect(Node::new(1), proxy);
        self.run(&["restore", &self.url(), node.data().to_str().unwrap()]);
        node.start()
    }

    pub fn verify(&self) {
        self.run(&["tier", "verify", "--deep", &self.url()]);
    }

    /// The names of all objects below a folder, in order.
    pub fn objects(&self, folder: &str) -> Vec<String> {
        let mut names = objects_in(&self.server.bucket().join(&self.prefix).join(folder));
        names.sort();
        names
    }

    /// Waits until a topic has one part for each of these offsets, and no others.
    pub fn wait_for_parts(&self, topic: &Topic, offsets: Range<i64>) {
        let folder = format!("topics/{}", folder_name(topic));
        wait_until(&format!("{} has only the parts of {offsets:?}", topic.name.as_str()), || {
            let parts = self.objects(&folder).into_iter().filter(|name| name.ends_with(".log"));
            parts.map(|name| name[..20].parse::<i64>().unwrap()).eq(offsets.clone())
        });
    }

    fn url(&self) -> String {
        format!("{}/{}", self.server.url, self.prefix)
    }

    pub fn run(&self, arguments: &[&str]) {
        run(program().args(arguments).envs(variables(&self.server.address)), b"", TIMEOUT)
            .expect_success(&arguments.join(" "));
    }
}

/// The topic's id as it appears in keys.
pub fn folder_name(topic: &Topic) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(topic.id.as_bytes())
}

/// MinIO keeps each object in a directory with its name.
fn objects_in(path: &Path) -> Vec<String> {
    if path.join("xl.meta").exists() {
        return vec![path.file_name().unwrap().to_string_lossy().into_owned()];
    }
    fs::read_dir(path).into_iter().flatten().flatten().flat_map(|entry| objects_in(&entry.path())).collect()
}
