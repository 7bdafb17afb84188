//! `quorum-state`: the last election that a node has taken part in or seen, in Kafka's format.
//!
//! Klamm adds an object that says whose metadata log it is. Kafka ignores it.
//!
//! Invariant: the file exists before the log has its first batch. Source: `FileQuorumStateStore`, `QuorumStateData.json`.

use crate::runtime::Disk;
use crate::types::{BrokerId, ClusterId, Offset, TopicId};
use crate::{Error, checkpoint};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;

const FILE_NAME: &str = "quorum-state";
/// The newest format of the metadata log that this version knows. Formats up to 3 were Klamm's own, and this one is Kafka's.
const FORMAT: u32 = 4;
/// Version 1 of the file has the directory of the vote (KIP-853).
const DATA_VERSION: i16 = 1;
const NONE: i32 = -1;

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QuorumStateFile {
    /// The leader; −1 if it is unknown.
    #[serde(default = "none")]
    pub leader_id: i32,
    /// The epoch of the election.
    #[serde(default)]
    pub leader_epoch: i32,
    /// The node that this one has voted for; −1 if it has not voted.
    #[serde(default = "none")]
    pub voted_id: i32,
    /// The directory of that node.
    #[serde(default = "no_directory")]
    pub voted_directory_id: TopicId,
    /// The voters of a static quorum.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub current_voters: Vec<StaticVoter>,
    #[serde(rename = "data_version")]
    data_version: i16,
    /// The owner of the log; `None` if Kafka has written the file.
    #[serde(default)]
    pub klamm: Option<MetadataOwner>,
}

/// A voter of a static quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StaticVoter {
    /// Its node id.
    pub voter_id: i32,
}

/// The node and the cluster that a metadata log belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MetadataOwner {
    format: u32,
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The node.
    pub node_id: BrokerId,
    /// Whether the node is a voter. Otherwise it has a copy of what the controllers have committed.
    pub is_voter: bool,
    /// The end of the log when the file was written: the log is damaged if it ends before.
    pub log_end: Offset,
    /// The voters that found the cluster, with their addresses, if `klamm format` has named them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub initial_voters: BTreeMap<BrokerId, String>,
    /// The controllers of Apache Kafka with whose metadata the log begins, if `klamm format` has named them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub predecessors: Vec<String>,
    /// Whether `klamm format` has ruled out that this node founds a cluster.
    #[serde(default, skip_serializing_if = "is_default")]
    pub only_joins: bool,
    /// Whether the data directory had its cluster ID before the first start, so that the node takes no other one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub was_formatted: bool,
    /// The directory id of the voter, if this log has replaced a lost one. The broker keeps the id in `meta.properties`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voter_directory: Option<TopicId>,
    /// When `klamm cluster recover` last continued the log, in milliseconds since 1970; 0 if never.
    #[serde(default, skip_serializing_if = "is_default")]
    pub recovered_at: i64,
    /// What distinguishes the log from others with the same cluster ID.
    #[serde(default, skip_serializing_if = "is_default")]
    pub origin: LogOrigin,
}

/// Where a metadata log comes from. All its copies have the same origin, unless an earlier version has made them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LogOrigin {
    /// When the cluster was founded, in milliseconds since 1970; 0 if that is unknown.
    pub founded_at: i64,
    /// Each run of `klamm cluster recover`, the oldest first. Only controllers store them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub recoveries: Vec<RecoveryPoint>,
}

/// The place at which `klamm cluster recover` has continued a log. Other copies may have other records from there on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryPoint {
    /// The end of the log before.
    pub end: Offset,
    /// The epoch of its last record.
    pub last_epoch: i32,
    /// The epoch with which it continues.
    pub next_epoch: i32,
}

impl QuorumStateFile {
    /// The state of a node that has not voted yet.
    pub fn new(owner: MetadataOwner) -> QuorumStateFile {
        QuorumStateFile {
            leader_id: NONE,
            leader_epoch: 0,
            voted_id: NONE,
            voted_directory_id: no_directory(),
            current_voters: Vec::new(),
            data_version: DATA_VERSION,
            klamm: Some(owner),
        }
    }

    /// Sets the epoch of an election, and the node that this one has voted for.
    pub fn vote(&mut self, epoch: i32, voted: Option<BrokerId>) {
        (self.leader_id, self.leader_epoch, self.voted_id) = (NONE, epoch, voted.map_or(NONE, |id| id.0));
    }

    /// Sets the position that the log must have reached when it is opened again.
    pub fn set_log_end(&mut self, end: Offset) {
        if let Some(owner) = &mut self.klamm {
            owner.log_end = end;
        }
    }

    /// Reads the file in the directory of a metadata log; `None` if it does not exist.
    ///
    /// # Errors
    /// The file is damaged, has a newer format, or cannot be read.
    pub fn read(directory: &Path) -> Result<Option<QuorumStateFile>, Error> {
        let path = directory.join(FILE_NAME);
        let Some(text) = checkpoint::read_text(&path)? else { return Ok(None) };
        let newest = |text: &str| serde_json::from_str::<serde_json::Value>(text).ok()?["klamm"]["format"].as_i64();
        if let Some(found) = newest(&text).filter(|found| *found > i64::from(FORMAT)) {
            return Err(Error::NewerFormat { path, found, known: FORMAT.into() });
        }
        let state = serde_json::from_str(&text);
        state.map(Some).map_err(|error| Error::Corrupt { path, what: error.to_string() })
    }

    /// Replaces the file durably.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, disk: &Disk, directory: &Path) -> Result<(), Error> {
        let text = serde_json::to_string(self).expect("the file has only numbers and texts");
        checkpoint::replace(disk, &directory.join(FILE_NAME), text.as_bytes())
    }
}

impl MetadataOwner {
    /// The owner of a new log.
    pub fn new(cluster_id: ClusterId, node_id: BrokerId, is_voter: bool) -> MetadataOwner {
        MetadataOwner {
            format: FORMAT,
            cluster_id,
            node_id,
            is_voter,
            log_end: Offset::ZERO,
            initial_voters: BTreeMap::new(),
            predecessors: Vec::new(),
            only_joins: false,
            was_formatted: false,
            voter_directory: None,
            recovered_at: 0,
            origin: LogOrigin::default(),
        }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn none() -> i32 {
    NONE
}

fn no_directory() -> TopicId {
    TopicId::NONE
}
