//! Why a restore has failed, and what it may leave out.

use crate::kraft::quorum;
use crate::{remote, storage};
use std::cell::RefCell;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Bucket(#[from] remote::Error),
    #[error(transparent)]
    Storage(#[from] storage::Error),
    #[error(transparent)]
    Append(#[from] storage::FollowError),
    #[error(transparent)]
    Read(#[from] storage::LogReadError),
    #[error("could not create the metadata log: {0}")]
    Quorum(#[from] quorum::Error),
    #[error("could not use {}: {}", .0.display(), .1)]
    Directory(PathBuf, std::io::Error),
    #[error("{} is not empty. A restore needs a new directory", .0.display())]
    NotEmpty(PathBuf),
    #[error(
        "the restore needs {} MiB more, but the disk has {} MiB. --tiered leaves all but compacted topics in the bucket, and \
         --without TOPIC leaves one out", .needed.div_ceil(1 << 20), .free >> 20
    )]
    NoSpace { needed: u64, free: u64 },
    #[error("the running cluster has replaced objects during the restore. Repeat the command")]
    Outdated,
    #[error("{0}")]
    Selection(String),
    #[error("the bucket has no backup from before that claim")]
    NoClaim,
    #[error("{0}. To restore the rest, add --partial")]
    Incomplete(String),
}

/// What a restore could not get.
pub(super) struct Losses {
    pub(super) are_allowed: bool,
    /// Whether objects that a running cluster has removed lead to another attempt.
    pub(super) may_retry: bool,
    pub(super) found: RefCell<Vec<String>>,
}

impl Losses {
    pub(super) fn add(&self, loss: String) -> Result<(), Error> {
        if !self.are_allowed {
            return Err(Error::Incomplete(loss));
        }
        self.found.borrow_mut().push(loss);
        Ok(())
    }

    /// Counts damage as a loss of `what`. A store that does not respond is always an error.
    pub(super) fn unless_damaged<T>(
        &self,
        what: impl FnOnce() -> String,
        result: Result<T, remote::Error>,
    ) -> Result<Option<T>, Error> {
        match result {
            Err(error) if error.is_damage() => self.add(format!("cannot restore {}: {error}", what())).map(|()| None),
            other => Ok(Some(other?)),
        }
    }
}
