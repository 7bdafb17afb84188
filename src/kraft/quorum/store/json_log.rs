//! The metadata log of releases up to `cc37901`, which had a format of its own: frames of JSON. It is read once, and then replaced.
//!
//! | file | content |
//! |---|---|
//! | `log` | a header, then one frame for each append, with a list of openraft's entries |
//! | `vote` | the last vote, and the last entry that the log had then |
//! | `snapshot-…` | the records that build the image as of an entry |
//!
//! A frame is the marker `FF 4B 4D 4C`, the length of the payload (4 bytes), the CRC-32C of the length and the payload (4), and the payload.
//!
//! Invariants:
//! * the JSON log counts until `log` has another name, which is the last step of the conversion. Before that, everything can be repeated;
//! * the old files stay until the next clean stop.

mod records;

use super::creation::create;
use crate::metadata::{ClusterImage, Inconsistent};
use crate::quorum::QuorumConfig;
use crate::quorum::error::Error;
use crate::runtime::logging::info;
use crate::storage;
use crate::types::{BrokerId, ClusterId, LeaderEpoch, Offset, OffsetAndEpoch};
use records::Record;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

const LOG: &str = "log";
const CONVERTED_LOG: &str = "log.converted";
const VOTE: &str = "vote";
const SNAPSHOT: &str = "snapshot-";
const LOCK: &str = ".lock";
const MARKER: [u8; 4] = [0xff, b'K', b'M', b'L'];
const FRAME_HEADER_BYTES: usize = 12;
/// The newest format of the JSON log.
const FORMAT: i64 = 3;

#[derive(Deserialize)]
struct Header<T> {
    cluster_id: ClusterId,
    node_id: BrokerId,
    content: T,
}

#[derive(Deserialize)]
struct Format {
    format: i64,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct LeaderId {
    term: u64,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct LogId {
    leader_id: LeaderId,
    index: u64,
}

#[derive(Deserialize)]
struct LogContent {
    purged: Option<LogId>,
}

#[derive(Deserialize)]
struct VoteContent {
    leader_id: LeaderId,
    #[serde(default)]
    log_end: Option<u64>,
}

#[derive(Deserialize)]
struct SnapshotContent {
    last_log_id: Option<LogId>,
}

#[derive(Deserialize)]
struct SnapshotData {
    index: u64,
    records: Vec<Record>,
}

#[derive(Deserialize)]
struct Entry {
    log_id: LogId,
    payload: Payload,
}

#[derive(Deserialize)]
enum Payload {
    Blank,
    Membership(IgnoredAny),
    Normal(Change),
}

#[derive(Deserialize)]
struct Change {
    format: i64,
    decided_on: u64,
    records: Vec<Record>,
}

/// A frame whose records may be unknown.
#[derive(Deserialize)]
struct AnyEntry {
    payload: serde_json::Value,
}

/// The state in a JSON log.
struct Contents {
    image: ClusterImage,
    /// The index of the last change.
    index: u64,
    last: LogId,
    /// The newest term that this node has seen.
    term: u64,
}

/// The cluster and the node that the JSON log in this directory belongs to; `None` if there is none.
pub(in crate::quorum) fn owner(directory: &Path) -> Result<Option<(ClusterId, BrokerId)>, Error> {
    let path = directory.join(LOG);
    match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(io_error("read", &path, source)),
        Ok(bytes) => {
            let (header, _) = parse_header::<IgnoredAny>(&path, &bytes)?;
            Ok(Some((header.cluster_id, header.node_id)))
        }
    }
}

/// The image in the JSON log of this directory; `None` if there is none. Changes nothing.
pub(in crate::quorum) fn read(directory: &Path, config: &QuorumConfig) -> Result<Option<ClusterImage>, Error> {
    if owner(directory)?.is_none() { Ok(None) } else { Ok(Some(contents(directory, config)?.image)) }
}

/// Replaces the JSON log in this directory, if there is one, by a log in Kafka's format.
pub(in crate::quorum) fn convert(directory: &Path, config: &QuorumConfig) -> Result<(), Error> {
    if owner(directory)?.is_none() {
        return Ok(());
    }
    let Contents { mut image, last, term, .. } = contents(directory, config)?;
    remove(directory, config, |name| !is_old(name) && name != LOCK)?;
    let epoch = |term: u64| LeaderEpoch(i32::try_from(term).unwrap_or(i32::MAX));
    let offset = Offset(i64::try_from(last.index).unwrap_or(i64::MAX).saturating_add(1));
    image.position = OffsetAndEpoch { offset, epoch: epoch(last.leader_id.term) };
    create(directory, config, &image, last.index, epoch(term))?;
    let (old, converted) = (directory.join(LOG), directory.join(CONVERTED_LOG));
    config.disk.rename(&old, &converted).map_err(|source| io_error("rename", &old, source))?;
    config.disk.sync_folder(directory).map_err(|source| io_error("sync", directory, source))?;
    info!(path = %directory.display(), topics = image.topics().len(), "converted the metadata log to Kafka's format");
    Ok(())
}

/// Removes the files of a converted log.
pub(in crate::quorum) fn remove_converted(directory: &Path, config: &QuorumConfig) -> Result<(), Error> {
    if directory.join(CONVERTED_LOG).exists() { remove(directory, config, is_old) } else { Ok(()) }
}

fn is_old(name: &str) -> bool {
    [LOG, CONVERTED_LOG, VOTE].contains(&name) || name.starts_with(SNAPSHOT)
}

fn remove(directory: &Path, config: &QuorumConfig, is_removed: impl Fn(&str) -> bool) -> Result<(), Error> {
    for name in names(directory)?.iter().filter(|name| is_removed(name)) {
        let path = directory.join(name);
        config.disk.remove_file(&path).map_err(|source| io_error("remove", &path, source))?;
    }
    Ok(())
}

fn names(directory: &Path) -> Result<Vec<String>, Error> {
    let entries = fs::read_dir(directory).and_then(|entries| entries.collect::<io::Result<Vec<_>>>());
    let entries = entries.map_err(|source| io_error("list", directory, source))?;
    Ok(entries.into_iter().filter_map(|entry| entry.file_name().into_string().ok()).collect())
}

fn contents(directory: &Path, config: &QuorumConfig) -> Result<Contents, Error> {
    let (snapshot, mut contents) = newest_snapshot(directory, config)?;
    let path = directory.join(LOG);
    let bytes = fs::read(&path).map_err(|source| io_error("read", &path, source))?;
    let (header, at) = parse_header::<LogContent>(&path, &bytes)?;
    config.check_owner(&path, (&header.cluster_id, header.node_id))?;
    let purged = header.content.purged;
    if purged > snapshot {
        return Err(damaged(&path, 0, "it begins after the newest snapshot ends"));
    }
    let entries = read_entries(&path, &bytes, at, purged)?;
    let last = entries.last().map(|entry| entry.log_id).max(purged).max(snapshot);
    let last = last.ok_or_else(|| damaged(&path, at, "it has no entries"))?;
    for Entry { log_id, payload } in entries {
        if let Payload::Normal(Change { decided_on, records, .. }) = payload
            && Some(log_id) > snapshot
            && decided_on == contents.index
        {
            let applied = apply(&mut contents.image, records, log_id.index, config);
            applied.map_err(|reason| damaged(&path, at, &format!("entry {}: {reason}", log_id.index)))?;
            contents.index = log_id.index;
        }
    }
    (contents.last, contents.term) = (last, last.leader_id.term);
    if let Some(vote) = read_vote(directory, config)? {
        if vote.log_end.is_some_and(|end| last.index < end) {
            let what = format!("it ends with entry {}, but had {}", last.index, vote.log_end.unwrap_or_default());
            return Err(damaged(&path, 0, &what));
        }
        contents.term = contents.term.max(vote.leader_id.term);
    }
    Ok(contents)
}

fn apply(
    image: &mut ClusterImage,
    records: Vec<Record>,
    index: u64,
    config: &QuorumConfig,
) -> Result<(), Inconsistent> {
    records.into_iter().try_for_each(|record| record.apply(image, index, config.directory_id))
}

/// The last entry in the newest snapshot, and its state. Without a snapshot, it is that of a new cluster.
fn newest_snapshot(directory: &Path, config: &QuorumConfig) -> Result<(Option<LogId>, Contents), Error> {
    let last = LogId { leader_id: LeaderId { term: 0 }, index: 0 };
    let mut contents = Contents { image: ClusterImage::new(config.cluster_id.clone()), index: 0, last, term: 0 };
    let mut newest: Option<(Option<LogId>, PathBuf, Vec<u8>, usize)> = None;
    for name in names(directory)?.into_iter().filter(|name| name.starts_with(SNAPSHOT) && !name.ends_with(".tmp")) {
        let path = directory.join(name);
        let bytes = fs::read(&path).map_err(|source| io_error("read", &path, source))?;
        let (header, at) = parse_header::<SnapshotContent>(&path, &bytes)?;
        config.check_owner(&path, (&header.cluster_id, header.node_id))?;
        if newest.as_ref().is_none_or(|(last, ..)| *last < header.content.last_log_id) {
            newest = Some((header.content.last_log_id, path, bytes, at));
        }
    }
    let Some((last, path, bytes, at)) = newest else { return Ok((None, contents)) };
    let (payload, _) = read_frame(&bytes, at).ok_or_else(|| damaged(&path, at, "the snapshot is incomplete"))?;
    let data: SnapshotData = serde_json::from_slice(payload).map_err(|error| damaged(&path, at, &error.to_string()))?;
    let applied = apply(&mut contents.image, data.records, data.index, config);
    applied.map_err(|reason| damaged(&path, at, &reason.to_string()))?;
    contents.index = data.index;
    Ok((last, contents))
}

/// The last vote; `None` also if it is damaged, because the log has the term of the last election.
fn read_vote(directory: &Path, config: &QuorumConfig) -> Result<Option<VoteContent>, Error> {
    let path = directory.join(VOTE);
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.map_err(|source| io_error("read", &path, source))?,
    };
    match parse_header::<VoteContent>(&path, &bytes) {
        Ok((header, _)) => {
            config.check_owner(&path, (&header.cluster_id, header.node_id))?;
            Ok(Some(header.content))
        }
        Err(Error::Storage(storage::Error::MetadataDamaged { .. })) => Ok(None),
        Err(other) => Err(other),
    }
}

/// The entries from byte `at`. An invalid frame at the end was left by a crash.
fn read_entries(path: &Path, bytes: &[u8], mut at: usize, purged: Option<LogId>) -> Result<Vec<Entry>, Error> {
    let mut entries: Vec<Entry> = Vec::new();
    while at < bytes.len() {
        let Some((payload, next)) = read_frame(bytes, at) else {
            if has_frame_after(bytes, at) {
                return Err(damaged(path, at, "a damaged entry is followed by valid ones"));
            }
            break;
        };
        let batch: Vec<Entry> = serde_json::from_slice(payload).map_err(|error| match newest_format(payload) {
            Some(found) if found > FORMAT => newer_format(path, found),
            _ => damaged(path, at, &error.to_string()),
        })?;
        for entry in batch {
            let previous = entries.last().map(|entry| entry.log_id).or(purged);
            if previous.is_some_and(|previous| previous.index + 1 != entry.log_id.index) {
                return Err(damaged(path, at, &format!("entry {} is not the next one", entry.log_id.index)));
            }
            if let Payload::Normal(change) = &entry.payload
                && change.format > FORMAT
            {
                return Err(newer_format(path, change.format));
            }
            entries.push(entry);
        }
        at = next;
    }
    Ok(entries)
}

/// The newest format that the entries name, even if their records are unknown.
fn newest_format(payload: &[u8]) -> Option<i64> {
    let entries: Vec<AnyEntry> = serde_json::from_slice(payload).ok()?;
    entries.iter().filter_map(|entry| entry.payload["Normal"]["format"].as_i64()).max()
}

fn parse_header<T: DeserializeOwned>(path: &Path, bytes: &[u8]) -> Result<(Header<T>, usize), Error> {
    let (payload, next) = read_frame(bytes, 0).ok_or_else(|| damaged(path, 0, "the header is incomplete"))?;
    let malformed = |error: serde_json::Error| damaged(path, 0, &error.to_string());
    let Format { format } = serde_json::from_slice(payload).map_err(malformed)?;
    if format > FORMAT {
        return Err(newer_format(path, format));
    }
    Ok((serde_json::from_slice(payload).map_err(malformed)?, next))
}

/// The payload of the frame at `at` and the position after it; `None` if the frame is invalid.
fn read_frame(bytes: &[u8], at: usize) -> Option<(&[u8], usize)> {
    let (header, rest) = bytes.get(at..)?.split_first_chunk::<FRAME_HEADER_BYTES>()?;
    let [m0, m1, m2, m3, l0, l1, l2, l3, c0, c1, c2, c3] = *header;
    let length = [l0, l1, l2, l3];
    let payload = rest.get(..usize::try_from(u32::from_be_bytes(length)).ok()?)?;
    let crc = crc32c::crc32c_append(crc32c::crc32c(&length), payload);
    let is_valid = [m0, m1, m2, m3] == MARKER && crc == u32::from_be_bytes([c0, c1, c2, c3]);
    is_valid.then_some((payload, at + FRAME_HEADER_BYTES + payload.len()))
}

fn has_frame_after(bytes: &[u8], at: usize) -> bool {
    let markers = bytes.windows(MARKER.len()).enumerate().skip(at + 1).filter(|(_, window)| *window == MARKER);
    markers.map(|(position, _)| position).any(|position| read_frame(bytes, position).is_some())
}

fn damaged(path: &Path, position: usize, what: &str) -> Error {
    let (path, position, what) = (path.to_owned(), position as u64, what.to_owned());
    storage::Error::MetadataDamaged { path, position, what }.into()
}

fn newer_format(path: &Path, found: i64) -> Error {
    storage::Error::NewerFormat { path: path.to_owned(), found, known: FORMAT }.into()
}

fn io_error(operation: &'static str, path: &Path, source: io::Error) -> Error {
    storage::Error::Io { operation, path: path.to_owned(), source }.into()
}
