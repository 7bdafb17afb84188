//! The definition of a row, and what it needs to run. The rows themselves are in [`wire`], [`encryption`], [`process`],
//! [`controller`], [`disk`], [`cleaning`], [`queues`], [`tools`], [`aged`] and [`limits`].

use crate::Result;
use crate::admin::Admin;
use crate::memory;
use crate::peer::{self, Peer, Recipe};
use crate::report::Better::Lower;
use crate::report::Compared::{Best, Median};
use crate::report::{Better, Bound, Compared, Figure};
use crate::{aged, cleaning, controller, disk, encryption, limits, process, queues, tools, wire};
use std::path::{Path, PathBuf};

/// A row: the figures of one measurement.
pub struct Row {
    pub key: &'static str,
    pub title: &'static str,
    pub figures: &'static [Figure],
    /// False for long measurements that run only once.
    pub is_repeated: bool,
    /// The row uses Apache Kafka's Java clients.
    pub needs_tools: bool,
    /// The row's clients use TLS.
    pub needs_tls: bool,
    /// The row measures a controller instead of a broker.
    pub needs_controller: bool,
    /// Returns the figures, or none if the row does not apply to this broker.
    pub measure: fn(&mut Bench, &Peer) -> Result<Vec<f64>>,
}

/// Shared state of all rows.
pub struct Bench {
    root: PathBuf,
    binary: PathBuf,
    tools: Option<PathBuf>,
    topics: u32,
    /// Another binary of Klamm.
    pub earlier: Option<PathBuf>,
    /// For the row `controller`.
    pub controllers: Vec<Recipe>,
    /// The directory with the jars of MirrorMaker 2.
    pub mirror_maker: Option<PathBuf>,
    /// The server of MinIO.
    pub minio: Option<PathBuf>,
}

/// All rows in the order of the table.
pub fn all() -> impl Iterator<Item = &'static Row> {
    let files = [process::ROWS, controller::ROWS, disk::ROWS, cleaning::ROWS, queues::ROWS, tools::ROWS];
    [wire::ROWS, encryption::ROWS].into_iter().chain(files).chain([aged::ROWS, limits::ROWS]).flatten()
}

pub const CPU_PER_GB: &str = "CPU-s/GB";
pub const CPU_PER_REQUEST: &str = "CPU µs/request";

pub const fn cost(unit: &'static str, bounds: &'static [Bound]) -> Figure {
    figure("broker CPU", unit, Lower, Best, bounds)
}

pub const fn latency(name: &'static str, bounds: &'static [Bound]) -> Figure {
    figure(name, "µs", Lower, Median, bounds)
}

pub const fn figure(
    name: &'static str,
    unit: &'static str,
    better: Better,
    compared: Compared,
    bounds: &'static [Bound],
) -> Figure {
    Figure { name, unit, better, compared, bounds }
}

pub const fn row(
    key: &'static str,
    title: &'static str,
    figures: &'static [Figure],
    measure: fn(&mut Bench, &Peer) -> Result<Vec<f64>>,
) -> Row {
    Row {
        key,
        title,
        figures,
        is_repeated: true,
        needs_tools: false,
        needs_tls: false,
        needs_controller: false,
        measure,
    }
}

impl Bench {
    pub fn new(root: &Path, binary: PathBuf, tools: Option<PathBuf>) -> Bench {
        Bench {
            root: root.into(),
            binary,
            tools,
            topics: 0,
            earlier: None,
            controllers: Vec::new(),
            mirror_maker: None,
            minio: None,
        }
    }

    /// How to start the controller with this name.
    pub fn controller(&self, name: &str) -> Option<&Recipe> {
        self.controllers.iter().find(|recipe| recipe.name == name)
    }

    /// The directory for data of temporary brokers.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The binary of Klamm.
    pub fn binary(&self) -> &Path {
        &self.binary
    }

    /// The class path with Apache Kafka's jars.
    pub fn jars(&self) -> Result<String> {
        let folder = self.tools.as_ref().ok_or("the row needs --tools")?;
        Ok(folder.join("*").to_string_lossy().into())
    }

    /// Runs `action` with a new topic, after warming up memory for `bytes` of records.
    pub fn with_topic<T>(
        &mut self,
        peer: &Peer,
        bytes: u64,
        partitions: usize,
        settings: &[(&str, &str)],
        action: impl FnOnce(&str) -> Result<T>,
    ) -> Result<T> {
        memory::warm(&self.root, bytes as usize * (1 + peer.others.len()) + WARM_BYTES)?;
        self.topics += 1;
        let topic = format!("bench-{}", self.topics);
        let topic = topic.as_str();
        with_named_topic(peer, topic, partitions, settings, || action(topic))
    }

    /// Runs `action` with the broker and the generator on the first core, which leaves out the cost of waking up another one.
    pub fn pinned(&mut self, peer: &Peer, action: impl FnOnce(&mut Bench) -> Result<Vec<f64>>) -> Result<Vec<f64>> {
        let every: Vec<usize> = (0..std::thread::available_parallelism()?.get()).collect();
        peer.pin(&[0])?;
        peer::pin(std::process::id(), &[0])?;
        let done = action(self);
        peer.pin(&every)?;
        peer::pin(std::process::id(), &every)?;
        done
    }
}

/// Runs `action` while a topic with this name exists, and waits until its files are deleted.
pub fn with_named_topic<T>(
    peer: &Peer,
    name: &str,
    partitions: usize,
    settings: &[(&str, &str)],
    action: impl FnOnce() -> Result<T>,
) -> Result<T> {
    let settings: Vec<(&str, &str)> = [("file.delete.delay.ms", "0")].iter().chain(settings).copied().collect();
    Admin::connect(peer.address)?.create_replicated(name, partitions, 1 + peer.others.len(), &settings)?;
    let done = action();
    // A new connection, because brokers close those that are idle for ten minutes.
    Admin::connect(peer.address)?.delete_topic(name)?;
    peer.wait_until_gone(name)?;
    done
}

/// Warmed up in addition to the page cache for records.
const WARM_BYTES: usize = 64 << 20;
