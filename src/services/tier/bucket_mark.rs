//! `klamm.bucket`: the proof that a data directory is the one that has last written to a bucket.
//!
//! Invariants:
//! * the file has its own inode number, which a copy of the files lacks, and a token that changes with each renewal, which a snapshot of
//!   the disk lacks;
//! * a new token is on disk before it is in the bucket;
//! * the file is one sector that is overwritten in place, so that a full disk can still offload segments.

use crate::runtime::Disk;
use crate::system::FileStatus;
use crate::types::TopicId;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

pub(super) const FILE_NAME: &str = "klamm.bucket";
const FILE_BYTES: usize = 512;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BucketMark {
    pub(super) bucket_id: TopicId,
    pub(super) stage: Stage,
    /// The token that the bucket had last, and the one that replaces it. `None` in a copy.
    pub(super) tokens: Option<[TopicId; 2]>,
    /// The tokens of the stopped directory that was moved here. They allow no write, but show that it has not run since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) tokens_before_move: Option<[TopicId; 2]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Stage {
    /// The bucket may not exist yet.
    Founding,
    Member,
    Restoring,
    Restored,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    inode: u64,
    #[serde(rename = "lease")]
    mark: BucketMark,
}

impl Stored {
    fn read(directory: &Path) -> io::Result<Option<Stored>> {
        match fs::read(directory.join(FILE_NAME)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            other => Ok(serde_json::from_slice(&other?).ok()),
        }
    }
}

impl BucketMark {
    pub(super) fn new(bucket_id: TopicId, stage: Stage, tokens: Option<[TopicId; 2]>) -> BucketMark {
        BucketMark { bucket_id, stage, tokens, tokens_before_move: None }
    }

    /// `None` if the file is missing or damaged.
    pub(super) fn read(directory: &Path) -> io::Result<Option<BucketMark>> {
        let Some(Stored { inode, mark }) = Stored::read(directory)? else { return Ok(None) };
        let is_original = FileStatus::at(&directory.join(FILE_NAME))?.number == inode;
        Ok(Some(if is_original { mark } else { BucketMark::new(mark.bucket_id, mark.stage, None) }))
    }

    /// Keeps the tokens of a moved directory. Later starts could not tell it from the copy of a running broker.
    pub(super) fn record_move(disk: &Disk, directory: &Path) -> io::Result<()> {
        let Some(Stored { inode, mark }) = Stored::read(directory)? else { return Ok(()) };
        if FileStatus::at(&directory.join(FILE_NAME))?.number == inode {
            return Ok(());
        }
        let tokens_before_move = mark.tokens.or(mark.tokens_before_move);
        BucketMark { tokens: None, tokens_before_move, ..mark }.write(disk, directory)
    }

    pub(super) fn write(&self, disk: &Disk, directory: &Path) -> io::Result<()> {
        let path = directory.join(FILE_NAME);
        let is_new = !path.try_exists()?;
        let file = if is_new { disk.create(&path)? } else { disk.open(&path)? };
        let mut bytes = serde_json::to_vec(&Stored { inode: FileStatus::of(&file)?.number, mark: self.clone() })?;
        bytes.resize(FILE_BYTES.max(file.metadata()?.len() as usize), b' ');
        disk.write_at(&file, &bytes, 0)?;
        disk.sync_data(&file)?;
        if is_new { disk.sync_folder(directory) } else { Ok(()) }
    }
}
