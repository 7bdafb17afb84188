//! A prefix in a MinIO on loopback. Tests that run at the same time share the server.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use tempfile::TempDir;

use super::proxy::{Proxy, exchange};
use super::waits::{TIMEOUT, wait_until};
use crate::external::conda;
use crate::support::broker::{Broker, program};
use crate::support::cluster::{Node, Process, open_log, reserve_address};
use crate::support::process::run;
use crate::support::requests::Topic;
use crate::support::tiered::with_backup;

const PACKAGE: &str = "minio-server=2025.01.20.14.49.07";
const NAME: &str = "klamm";
const KEY: &str = "test-key";
const SECRET: &str = "test-secret";

pub struct Bucket {
    server: Arc<Minio>,
    prefix: String,
}

struct Minio {
    process: Process,
    address: String,
    directory: TempDir,
}

impl Bucket {
    pub fn create() -> Bucket {
        static RUNNING: Mutex<Weak<Minio>> = Mutex::new(Weak::new());
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        let server = running.upgrade().unwrap_or_else(|| Arc::new(Minio::start()));
        *running = Arc::downgrade(&server);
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
        format!("s3://{NAME}/{}", self.prefix)
    }

    fn run(&self, arguments: &[&str]) {
        run(program().args(arguments).envs(variables(&self.server.address)), b"", TIMEOUT)
            .expect_success(&arguments.join(" "));
    }
}

/// The topic's id as it appears in keys.
pub fn folder_name(topic: &Topic) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(topic.id.as_bytes())
}

impl Minio {
    fn start() -> Minio {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        fs::create_dir_all(data.join(NAME)).unwrap();
        let address = reserve_address();
        let mut command = Command::new(conda::program(PACKAGE, "minio"));
        command.args(["server", "--quiet", "--address", &address]).arg(data).stdout(Stdio::null());
        command.env_clear().env("HOME", directory.path());
        command.envs([("MINIO_ROOT_USER", KEY), ("MINIO_ROOT_PASSWORD", SECRET)]);
        command.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]);
        let process = Process::start(&mut command, open_log(&directory.path().join("log")));
        let server = Minio { process, address, directory };
        wait_until("MinIO is ready", || {
            let response = exchange(&server.address, b"GET /minio/health/cluster HTTP/1.0\r\nhost: minio\r\n\r\n");
            response.is_ok_and(|response| response.starts_with(b"HTTP/1.0 200"))
        });
        server
    }

    fn bucket(&self) -> PathBuf {
        self.directory.path().join("data").join(NAME)
    }
}

impl Drop for Minio {
    fn drop(&mut self) {
        let _ = self.process.end(|| {});
        if std::thread::panicking() {
            let log = fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
            println!("--- MinIO's log\n{log}---");
        }
    }
}

/// Klamm ignores empty variables, which hide another endpoint or session in the environment.
fn variables(address: &str) -> Vec<(&'static str, String)> {
    let unset = ["AWS_ENDPOINT", "AWS_ENDPOINT_URL_S3", "AWS_SESSION_TOKEN"].map(|name| (name, String::new()));
    let set = [
        ("AWS_ENDPOINT_URL", format!("http://{address}")),
        ("AWS_ACCESS_KEY_ID", KEY.into()),
        ("AWS_SECRET_ACCESS_KEY", SECRET.into()),
        ("NO_PROXY", "127.0.0.1".into()),
    ];
    unset.into_iter().chain(set).collect()
}

/// MinIO keeps each object in a directory with its name.
fn objects_in(path: &Path) -> Vec<String> {
    if path.join("xl.meta").exists() {
        return vec![path.file_name().unwrap().to_string_lossy().into_owned()];
    }
    fs::read_dir(path).into_iter().flatten().flatten().flat_map(|entry| objects_in(&entry.path())).collect()
}
