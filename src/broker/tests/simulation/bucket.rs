//! The simulated store: a directory that the nodes reach through a link, and that the checks read directly, also during an outage.

use crate::remote::{ClusterRecord, Manifest, Part};
use serde::de::DeserializeOwned;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const OBJECTS: &str = "objects";
const LINK: &str = "link";

thread_local! {
    static ROOT: TempDir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
}

#[derive(serde::Deserialize)]
struct Index {
    parts: Vec<Part>,
}

/// Replaces the bucket of this thread by an empty one.
pub(super) fn create() {
    let _ = fs::remove_dir_all(path(OBJECTS));
    fs::create_dir(path(OBJECTS)).unwrap();
    repair();
}

pub(super) fn url() -> String {
    format!("file://{}", path(LINK).display())
}

/// Lets all requests fail.
pub(super) fn fail() {
    link_to("/dev/null");
}

pub(super) fn repair() {
    link_to(OBJECTS);
}

/// The number of brokers that may write.
pub(super) fn members() -> usize {
    read::<ClusterRecord>(&path(OBJECTS).join("cluster.json")).map_or(0, |record| record.members.len())
}

/// The manifest of the only partition.
pub(super) fn manifest() -> Option<Manifest> {
    read(&folder()?.join("manifest.json"))
}

/// The batches of all parts in the manifest.
pub(super) fn batches() -> Vec<u8> {
    let Some((folder, manifest)) = folder().zip(manifest()) else { return Vec::new() };
    let sealed = manifest.runs.iter().flat_map(|run| read::<Index>(&folder.join(&run.name)).unwrap().parts);
    let parts = sealed.chain(manifest.tail.clone()).filter(|part| part.end > manifest.start);
    let load = |part: Part| fs::read(folder.join(part.name)).expect("each part of the manifest exists");
    parts.map(load).collect::<Vec<_>>().concat()
}

fn path(name: &str) -> PathBuf {
    ROOT.with(|root| root.path().join(name))
}

fn link_to(target: &str) {
    let _ = fs::remove_file(path(LINK));
    std::os::unix::fs::symlink(target, path(LINK)).unwrap();
}

fn folder() -> Option<PathBuf> {
    Some(fs::read_dir(path(OBJECTS).join("topics")).ok()?.next()?.unwrap().path().join("0"))
}

fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    Some(serde_json::from_str(fs::read_to_string(path).ok()?.lines().nth(1).unwrap()).unwrap())
}
