//! Errors of starting and stopping a broker, each with a hint.

use crate::kraft::controller;
use crate::kraft::quorum;
use crate::runtime::Disk;
use crate::security::TlsError;
use crate::types::{BrokerId, ClusterId};
use crate::{partition, storage};
use std::io;
use std::path::PathBuf;

/// If less space than this is free, a failed start is attributed to a full disk.
const START_BYTES: u64 = 512 << 10;

/// Why a broker could not start or stop.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The data directory could not be used.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// The partitions could not be opened.
    #[error(transparent)]
    Partition(#[from] partition::Error),
    /// The metadata log could not be used.
    #[error("metadata log: {0}")]
    Quorum(#[from] quorum::Error),
    /// A metadata change failed.
    #[error("controller: {0}")]
    Controller(#[from] controller::Error),
    /// The broker could not join its cluster.
    #[error("could not join cluster: {0}")]
    Cluster(String),
    /// A listener could not be opened.
    #[error("could not listen on {address}: {source}")]
    Listen {
        /// The configured address.
        address: String,
        /// The error of the system.
        source: io::Error,
    },
    /// The certificates of a listener could not be used.
    #[error("listener {listener}: {source}")]
    Security {
        /// The name of the listener.
        listener: String,
        /// The error.
        source: TlsError,
    },
    /// The file of initial users could not be used.
    #[error("[security] first_users: {0}")]
    Users(String),
    /// The data directory contains partitions, but no metadata.
    #[error(
        "{} has data, but not this broker's metadata log. Nothing was changed. If the directory belongs to a cluster's broker \
         that is no controller, set process.roles=broker and \
         controller.quorum.bootstrap.servers. If Apache Kafka wrote it, restore its meta.properties with version=1, cluster.id and \
         node.id, and use `klamm adopt`. Otherwise, run `klamm cluster recover`",
        path.display()
    )]
    MetadataMissing {
        /// The data directory.
        path: PathBuf,
    },
    /// The data directory belongs to a broker of a cluster, but no controllers are configured.
    #[error(
        "{} belongs to a broker of a cluster. Set process.roles=broker and controller.quorum.bootstrap.servers. Nothing was \
         changed",
        path.display()
    )]
    OfCluster {
        /// The data directory.
        path: PathBuf,
    },
    /// The data directory belongs to a broker, but this node is only a controller.
    #[error(
        "{} belongs to a broker. A controller needs a data directory of its own: set log.dirs. Nothing was changed",
        path.display()
    )]
    OfBroker {
        /// The data directory.
        path: PathBuf,
    },
    /// The data directory belongs to the controller of a cluster, but this node is a single broker.
    #[error(
        "{} belongs to the controller of a cluster. Set process.roles=controller, or choose another data directory",
        path.display()
    )]
    OfController {
        /// The data directory.
        path: PathBuf,
    },
    /// Other brokers belong to this node's cluster, but its controller has no listener.
    #[error(
        "other brokers ({brokers}) belong to the cluster of this node, and cannot reach its controller. Open a listener for them with \
         controller.listener.names and listeners, or unregister them first (klamm cluster unregister)"
    )]
    Unreachable {
        /// Their ids.
        brokers: String,
    },
    /// `meta.properties` and the metadata log belong to different nodes or clusters.
    #[error(
        "{}: the metadata log belongs to node {node_id} of cluster {cluster_id}, but meta.properties does not match. One of them was \
         copied from another directory. Restore the right one. If the metadata log is right, you can also delete meta.properties, and \
         the broker recreates it. Nothing was changed",
        path.display()
    )]
    OtherMetadata {
        /// The data directory.
        path: PathBuf,
        /// The cluster ID in the metadata log.
        cluster_id: ClusterId,
        /// The node ID in the metadata log.
        node_id: BrokerId,
    },
    /// Neither `meta.properties` nor the metadata log has the cluster ID.
    #[error(
        "cannot determine the cluster of {}: meta.properties is unusable ({damage}). Nothing was changed. Restore that file, or delete it \
         if the directory has no other data",
        path.display()
    )]
    UnknownOwner {
        /// The data directory.
        path: PathBuf,
        /// The damage to the file.
        damage: String,
    },
    /// The disk is too full to start.
    #[error(
        "{source}: only {free_bytes} bytes are free for {}; make room on its file system (a few MiB are enough) and start again",
        path.display()
    )]
    NoRoom {
        /// The data directory.
        path: PathBuf,
        /// The free space in bytes.
        free_bytes: u64,
        /// The original error.
        source: Box<Error>,
    },
}

/// Adds a hint to an error if the disk is full.
pub(super) fn add_hint(error: Error, disk: &Disk, path: PathBuf) -> Error {
    let free_bytes = disk.space(&path).map_or(u64::MAX, |space| space.free_bytes);
    match error {
        Error::Listen { .. }
        | Error::Security { .. }
        | Error::Users(_)
        | Error::Cluster(_)
        | Error::MetadataMissing { .. }
        | Error::OfCluster { .. }
        | Error::OfBroker { .. }
        | Error::OfController { .. }
        | Error::Unreachable { .. }
        | Error::OtherMetadata { .. }
        | Error::UnknownOwner { .. } => error,
        _ if free_bytes >= START_BYTES => error,
        _ => Error::NoRoom { path, free_bytes, source: Box::new(error) },
    }
}
