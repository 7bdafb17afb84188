//! The directories of partitions in a data directory: their names, and the topic id in them.
//!
//! Invariants: only directories with the exact name of a partition count. The topic id is written atomically, and is durable after the log's
//! first sync.
//! Source: Kafka's `UnifiedLog.parseTopicPartitionName`, `PartitionMetadataFile`.
//!
//! If the power fails before that sync, and the topic is recreated while the broker is down, the old records can appear in the new topic.

use crate::parallel_reads::read_each;
use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::types::{METADATA_FOLDER, PartitionIndex, TopicId, TopicName, TopicPartition};
use crate::{Error, checkpoint};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The file with the topic id.
pub(crate) const METADATA: &str = "partition.metadata";
/// The file with the start of a log that has offloaded records.
pub(crate) const TIERED: &str = "klamm.tiered";
/// The directory of the cluster's metadata log.
pub(crate) const CLUSTER_METADATA: &str = METADATA_FOLDER;
/// Ends the names of directories that will be deleted.
pub(crate) const DELETE: &str = "-delete";
/// Ends the names of directories whose partition the metadata does not assign to this broker.
pub(crate) const STRAY: &str = "-stray";
/// Ends the names of directories with acknowledged records that their partition may lack. Kafka starts only if it knows the ending of each directory.
pub(crate) const TRUNCATED: &str = "-truncated-stray";
/// Ends the names of such directories after a clean election, which shows that the records were never committed.
pub(crate) const UNCOMMITTED: &str = "-uncommitted-stray";
/// Ends the name of a replica that was set aside, until its partition has all replicas again.
pub(crate) const PENDING: &str = "-pending-stray";

/// A directory of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundPartition {
    /// The partition according to the directory's name.
    pub topic_partition: TopicPartition,
    /// The topic id; `None` if a crash came before it was written.
    pub topic_id: Option<TopicId>,
    /// The path of the directory.
    pub path: PathBuf,
}

impl FoundPartition {
    /// Whether the directory holds the records of this topic. One without a topic id belongs to the topic of its name.
    pub fn belongs_to(&self, topic_id: TopicId) -> bool {
        self.topic_id.is_none_or(|found| means(found, topic_id))
    }

    /// Whether its log may have offloaded records.
    pub fn is_tiered(&self) -> bool {
        self.path.join(TIERED).exists()
    }
}

/// The partitions in a data directory.
pub(crate) fn partitions(directory: &Path) -> Result<Vec<FoundPartition>, Error> {
    let find = |name: &String| {
        let topic_partition = parse_directory_name(name).filter(|_| name != CLUSTER_METADATA)?;
        let path = directory.join(name);
        Some(known_topic_id(&path).map(|topic_id| FoundPartition { topic_partition, topic_id, path }))
    };
    read_each(&directories(directory)?, find).into_iter().flatten().collect()
}

/// The names of the subdirectories, sorted.
pub(crate) fn directories(directory: &Path) -> Result<Vec<String>, Error> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory).map_err(Error::io("list", directory))? {
        let entry = entry.map_err(Error::io("list", directory))?;
        // An operator may have moved a partition to another disk, and left a link.
        let is_partition =
            || entry.file_name().to_str().and_then(parse_directory_name).is_some() && entry.path().is_dir();
        if entry.file_type().is_ok_and(|kind| kind.is_dir() || (kind.is_symlink() && is_partition())) {
            names.extend(entry.file_name().into_string());
        }
    }
    names.sort_unstable();
    Ok(names)
}

/// The directories and links of deleted partitions.
pub(crate) fn deleted(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let names = sorted_names(directory)?.into_iter().filter(|name| name.ends_with(DELETE));
    Ok(names.map(|name| directory.join(name)).filter(|path| path.is_symlink() || path.is_dir()).collect())
}

/// The names of all files in a directory, in no order; `None` if there is no directory.
pub(crate) fn names(directory: &Path) -> Result<Option<Vec<String>>, Error> {
    match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        entries => entry_names(entries).map(Some).map_err(Error::io("list", directory)),
    }
}

/// The names of all files in a directory that must exist, sorted.
pub(crate) fn sorted_names(directory: &Path) -> Result<Vec<String>, Error> {
    let mut names = entry_names(fs::read_dir(directory)).map_err(Error::io("list", directory))?;
    names.sort_unstable();
    Ok(names)
}

fn entry_names(entries: io::Result<fs::ReadDir>) -> io::Result<Vec<String>> {
    entries?.filter_map(|entry| entry.map(|entry| entry.file_name().into_string().ok()).transpose()).collect()
}

/// The partition whose directory has this name.
pub(crate) fn parse_directory_name(name: &str) -> Option<TopicPartition> {
    let (topic, partition) = name.rsplit_once('-')?;
    let partition = partition.parse().ok().filter(|p: &i32| *p >= 0)?;
    let parsed = TopicPartition { topic: TopicName::new(topic).ok()?, partition: PartitionIndex(partition) };
    // Rejects `topic-007` and `topic-+7`.
    (parsed.to_string() == name).then_some(parsed)
}

/// Whether the id in a directory is this topic's. The file has no checksum, but ids are random: one that differs in a single character
/// is damaged.
pub(crate) fn means(found: TopicId, topic_id: TopicId) -> bool {
    let differences = || found.to_string().bytes().zip(topic_id.to_string().bytes()).filter(|(a, b)| a != b).count();
    found == topic_id || differences() == 1
}

/// The topic id in a partition's directory. A damaged file counts as missing: the metadata identifies the directory by its name.
pub(crate) fn known_topic_id(directory: &Path) -> Result<Option<TopicId>, Error> {
    match read_topic_id(directory) {
        Err(error @ Error::Corrupt { .. }) => {
            warn!(%error, "ignoring a damaged topic id");
            Ok(None)
        }
        other => other,
    }
}

/// The topic id in a partition's directory. An empty file counts as missing, because a power cut may leave one.
pub(crate) fn read_topic_id(directory: &Path) -> Result<Option<TopicId>, Error> {
    let path = directory.join(METADATA);
    let Some(text) = checkpoint::read_text(&path)? else { return Ok(None) };
    let value = |key: &str| text.lines().find_map(|line| line.split_once(':').filter(|(k, _)| *k == key)).map(|l| l.1);
    match value("version").map(|v| v.trim().parse::<i64>()) {
        None if text.trim_matches(['\0', '\n']).is_empty() => return Ok(None),
        Some(Ok(0)) => {}
        Some(Ok(found)) => return Err(Error::NewerFormat { path, found, known: 0 }),
        Some(Err(_)) | None => return Err(Error::Corrupt { path, what: "no version".into() }),
    }
    let id = value("topic_id").and_then(|id| id.trim().parse().ok());
    id.map(Some).ok_or(Error::Corrupt { path, what: "no topic_id".into() })
}

/// Writes the topic id, without a sync.
pub(crate) fn write_topic_id(disk: &Disk, directory: &Path, topic_id: TopicId) -> Result<(), Error> {
    let text = format!("version: 0\ntopic_id: {topic_id}\n");
    checkpoint::replace_unsynced(disk, &directory.join(METADATA), text.as_bytes())
}

/// `topic-partition.UNIQUE` with the given suffix. The topic is cut if the name would be too long (`LocalLog.logDirNameWithSuffixCap`).
pub(crate) fn unique_name(topic_partition: &TopicPartition, suffix: &str) -> String {
    const FILE_NAME_BYTES_MAX: usize = 255;
    let tail = format!("-{}.{}{suffix}", topic_partition.partition, uuid::Uuid::new_v4().simple());
    let topic = topic_partition.topic.as_str();
    let growth = if suffix == PENDING { TRUNCATED.len() - PENDING.len() } else { 0 };
    format!("{}{tail}", &topic[..topic.len().min(FILE_NAME_BYTES_MAX - tail.len() - growth)])
}
