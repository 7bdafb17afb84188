//! A bucket in a temporary directory, and its brokers. It reads objects as `docs/internals/bucket-format.md` describes them.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::Value;
use tempfile::TempDir;

use crate::support::broker::{Broker, DATA};
use crate::support::cluster::Node;
use crate::support::files::memory_directory;
use crate::support::nodes::klamm;
use crate::support::process::Finished;
use crate::support::requests::Topic;
use crate::support::tiered::{tier, with_backup, with_bucket};
use crate::support::wait_until;

/// Its methods for a topic concern partition 0.
pub struct Bucket(TempDir);

impl Bucket {
    pub fn new() -> Bucket {
        Bucket(memory_directory::make())
    }

    pub fn path(&self) -> PathBuf {
        self.0.path().join("bucket")
    }

    pub fn url(&self) -> String {
        format!("file://{}", self.path().display())
    }

    /// A single broker without a backup.
    pub fn node(&self) -> Node {
        with_bucket(in_memory(Node::new(1)), &self.url())
    }

    pub fn backup_node(&self) -> Node {
        with_backup(in_memory(Node::new(1)), &self.url())
    }

    /// Runs `klamm restore`, and returns the directory for a node.
    pub fn restore(&self, options: &[&str]) -> (TempDir, Finished) {
        let directory = memory_directory::make();
        let data = directory.path().join(DATA);
        let finished = klamm(&[&["restore", &self.url(), data.to_str().unwrap()], options].concat());
        (directory, finished)
    }

    pub fn restored_node(&self) -> Node {
        let (directory, finished) = self.restore(&[]);
        finished.expect_success("klamm restore");
        self.backup_node().in_directory(directory)
    }

    pub fn start_restored(&self) -> Broker {
        self.restored_node().start()
    }

    pub fn verify(&self, options: &[&str]) -> Finished {
        klamm(&[&["tier", "verify", &self.url()], options].concat())
    }

    /// The key of the object or folder at this path.
    pub fn key(&self, path: &Path) -> String {
        path.strip_prefix(self.path()).unwrap().to_str().unwrap().to_owned()
    }

    pub fn discard(&self, broker: &Broker, path: &Path, answer: &str) -> Finished {
        tier(broker, &["discard", &self.key(path), answer])
    }

    pub fn assert_intact(&self) {
        self.verify(&["--deep"]).expect_success("klamm tier verify");
    }

    pub fn folder(&self, topic: &Topic) -> PathBuf {
        self.path().join("topics").join(BASE64_URL_SAFE_NO_PAD.encode(topic.id)).join("0")
    }

    pub fn manifest_path(&self, topic: &Topic) -> PathBuf {
        self.folder(topic).join("manifest.json")
    }

    pub fn manifest(&self, topic: &Topic) -> Value {
        document(&self.manifest_path(topic))
    }

    /// The names of all objects but the manifest.
    pub fn objects(&self, topic: &Topic) -> BTreeSet<String> {
        let entries = fs::read_dir(self.folder(topic)).unwrap();
        let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name != ".lock" && !name.starts_with("manifest.json")).collect()
    }

    /// The part that begins at this offset.
    pub fn part(&self, topic: &Topic, offset: i64) -> PathBuf {
        let is_wanted = |name: &String| name.starts_with(&format!("{offset:020}-")) && name.ends_with(".log");
        self.folder(topic).join(self.objects(topic).into_iter().find(is_wanted).expect("the part exists"))
    }

    pub fn has_set_aside(&self, topic: &Topic) -> bool {
        self.objects(topic).iter().any(|name| name.ends_with(".set-aside.json"))
    }

    pub fn wait_for_upload(&self, topic: &Topic, end: i64) {
        wait_until(&format!("the manifest ends at {end}"), || self.manifest(topic)["end"] == end);
    }

    /// Waits until the leader has applied retention, and has deleted all that is deletable now.
    pub fn wait_for_sweeps(&self, topic: &Topic) {
        // One sweep begins the delay. The next one writes the manifest before it deletes.
        for _ in 0..3 {
            let before = self.manifest(topic)["sweep"]["at"].as_i64();
            wait_until("the leader sweeps", || self.manifest(topic)["sweep"]["at"].as_i64() > before);
        }
    }

    /// Waits until the manifest starts at this offset, and the folder has exactly its objects.
    pub fn wait_until_swept(&self, topic: &Topic, start: i64) {
        wait_until(&format!("the listing equals a manifest that starts at {start}"), || {
            let manifest = self.manifest(topic);
            manifest["start"] == start && self.objects(topic) == self.names_in(topic, &manifest)
        });
    }

    fn names_in(&self, topic: &Topic, manifest: &Value) -> BTreeSet<String> {
        let list = |list: &Value| list.as_array().cloned().unwrap_or_default();
        let name = |object: &Value| object["name"].as_str().unwrap().to_owned();
        let mut objects = list(&manifest["tail"]);
        for run in list(&manifest["runs"]) {
            objects.extend(list(&document(&self.folder(topic).join(name(&run)))["parts"]));
            objects.push(run);
        }
        objects.iter().filter(|object| object["end"].as_i64() > manifest["start"].as_i64()).map(name).collect()
    }
}

/// Each record of these tests costs several syncs.
pub fn in_memory(node: Node) -> Node {
    node.in_directory(memory_directory::make()).env("KLAMM_STORAGE_RESERVE", "1MiB")
}

/// The contents of a JSON object; null if it is missing.
pub fn document(path: &Path) -> Value {
    let Ok(text) = fs::read_to_string(path) else { return Value::Null };
    serde_json::from_str(text.lines().nth(1).unwrap()).unwrap()
}

/// Replaces an object at once, as a store does.
pub fn put(path: &Path, bytes: &[u8]) {
    let temporary = path.with_file_name("upload");
    fs::write(&temporary, bytes).unwrap();
    fs::rename(temporary, path).unwrap();
}

/// Changes a bit of an object, and returns its earlier contents.
pub fn flip_bit(path: &Path) -> Vec<u8> {
    let intact = fs::read(path).unwrap();
    let mut damaged = intact.clone();
    damaged[intact.len() / 2] ^= 1;
    put(path, &damaged);
    intact
}
