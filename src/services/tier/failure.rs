//! Why work on a bucket has stopped. Each message has a next step.

use crate::partition::ReadError;
use crate::types::{ClusterId, Offset, TopicPartition};
use crate::{remote, storage};

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error(transparent)]
    Bucket(#[from] remote::Error),
    #[error(transparent)]
    Storage(#[from] storage::Error),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("could not access klamm.bucket in the data directory: {0}")]
    BucketMark(std::io::Error),
    #[error("`klamm restore` was interrupted here. Run it again, so that it continues")]
    UnfinishedRestore,
    #[error("the old records of {0} are only in a bucket. Set its url in [tier], or KLAMM_TIER_URL")]
    NoBucket(TopicPartition),
    #[error(
        "it was restored from a bucket. Set its url in [tier], or KLAMM_TIER_URL. To run without one, and to apply retention at once, \
         delete the file klamm.bucket"
    )]
    RestoredWithoutBucket,
    #[error("the bucket is not used: {0}")]
    MixedCluster(String),
    #[error("the broker waits for the others of its cluster before it writes to the bucket")]
    Waiting,
    #[error(
        "the bucket belongs to the cluster {0}. Give this one another prefix, or get that one back with `klamm restore`"
    )]
    OtherCluster(ClusterId),
    #[error(
        "the bucket has no cluster.json, although it has other objects or this cluster has used a bucket. Check the URL and the \
         mount. If they are right, run `klamm tier claim --force`"
    )]
    NoRecord,
    #[error("the broker only reads the bucket, because {0}. If this is the cluster in use, run `klamm tier claim`")]
    ReadOnly(&'static str),
    #[error(
        "the broker only reads the bucket until one that may write confirms it. If there is none, run `klamm tier claim`"
    )]
    Unconfirmed,
    #[error(
        "the bucket has topic {0}, which this cluster lacks but has not deleted, so its metadata may be outdated and is not backed up. \
         Get the topic back with `klamm restore --topic {0}`. Then, or to give it up, run `klamm tier claim --force`"
    )]
    LacksTopic(crate::types::TopicName),
    #[error(
        "the backup has newer metadata than this broker. If that stays so, use `klamm restore`, or `klamm tier claim` to replace it"
    )]
    OlderMetadata,
    #[error("a broker of `klamm dev --from` never writes to the bucket. Use `klamm restore` for one that can")]
    NeverWrites,
    #[error(
        "a later leader or cluster has written the manifest. If that stays so, and this is the cluster in use, run `klamm tier claim`"
    )]
    Fenced,
    #[error("the backup has no new consistent cut: {0}")]
    NoCut(String),
    #[error("the new replica waits until its leader has written the manifest")]
    Unclaimed,
    #[error(
        "offsets {0} to {1} are neither on the disk nor in the manifest. Another replica may have them, so elect it first. \
         Then see \"A damaged bucket\" in docs/operations/object-storage.md"
    )]
    Gap(Offset, Offset),
    #[error("the local batch at offset {0} is damaged. Run `klamm cluster health`")]
    DamagedBatch(Offset),
}

impl From<storage::LogReadError> for Failure {
    fn from(error: storage::LogReadError) -> Failure {
        Failure::Read(error.into())
    }
}

impl Failure {
    /// Whether an election or a race explains it, so that only its repetition is a problem.
    pub(super) fn is_transient(&self) -> bool {
        matches!(
            self,
            Failure::Bucket(remote::Error::Conflict(_))
                | Failure::Storage(storage::Error::Offline(_))
                | Failure::Read(_)
                | Failure::Waiting
                | Failure::LacksTopic(_)
                | Failure::OlderMetadata
                | Failure::Unconfirmed
                | Failure::Fenced
                | Failure::Unclaimed
        )
    }
}
