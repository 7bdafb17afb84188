//! Decides whether the backup of one node fits those that the other nodes take at other moments.
//!
//! After a restore, each partition continues from its longest copy. So a commit in any backup needs its records in some backup:
//! * if all partitions are on the same brokers, one that stays in all ISRs has them itself. No transaction is decided without it;
//! * while all nodes are stopped, their backups are of one moment. No node can tell whether the others are copied then too, so
//!   the restore compares their [stamps](BackupStamp).
//!
//! Any other node is refused if it has a part of a recent transaction. Outside a transaction, nothing links a group's offset to records
//! that its application has written, so that only gets a warning. A separate controller has no records, but its assignments decide which
//! copies count. It cannot see when the last transaction was.
//!
//! If a stopped broker's last start has failed or used another directory, or it has not run since a restore, its backup looks like one from
//! another round. The restore refuses it, unless `klamm backup --force` has copied it.

use super::files::OpenFiles;
use super::partitions::Topics;
use super::signals::BackupSignal;
use crate::Error;
use crate::directory_files::properties::MetaProperties;
use crate::layout::lock;
use crate::log::segment_limits::milliseconds;
use crate::record::BatchInfo;
use crate::types::{BackupStamp, BrokerId, ClusterId, TimestampMs, TopicId, TopicPartition};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The other backups are expected to have older transactions. It is the default of `transactional.id.expiration.ms`.
const RECENT: Duration = Duration::from_secs(7 * 24 * 3600);
/// A broker raises its signal a moment after its start, or after the first transaction.
const SIGNAL_WAIT_MAX: Duration = Duration::from_secs(2);
const SAFE_WAYS: &str = "while each broker has all partitions in sync, while all nodes are stopped, or to a bucket (backup = true in [tier])";

/// The functions with which a backup inspects the cluster.
#[derive(Clone, Copy, Debug)]
pub struct ClusterAccess {
    /// Reads the metadata log in a directory.
    pub read_metadata: fn(&Path, ClusterId, BrokerId) -> Result<NodeMetadata, Error>,
    /// Returns one of these addresses at which a process listens.
    pub find_listener: fn(&[String]) -> Option<String>,
}

/// What a node's metadata log says about it and its cluster.
#[derive(Clone, Debug, Default)]
pub struct NodeMetadata {
    /// `None` if it is only a controller.
    pub incarnation: Option<TopicId>,
    /// See [`BackupStamp::last_restore`].
    pub last_restore: Option<TopicId>,
    /// The ids of all topics.
    pub topic_ids: BTreeSet<TopicId>,
    /// Whether any broker is unfenced.
    pub has_unfenced_broker: bool,
    /// The addresses of the other brokers.
    pub other_brokers: Vec<String>,
    /// Whether a transactional producer has ever started.
    pub has_transactions: bool,
    /// Whether a group has ever started.
    pub has_groups: bool,
    /// A broker that has replicas, but none of this partition. Or this broker, and a partition whose ISR lacks it.
    pub missing_replica: Option<(BrokerId, TopicPartition)>,
    /// The sum of the partition epochs, which grows with each change of an ISR.
    pub changes: i64,
}

/// Where the cluster shows that it runs.
#[derive(PartialEq, Eq)]
enum Activity {
    Here,
    Elsewhere(String),
    Stopped,
}

#[derive(Default, PartialEq, Eq)]
pub(super) struct Judgement {
    pub(super) verdict: Verdict,
    pub(super) stamp: Option<BackupStamp>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Verdict {
    #[default]
    Fits,
    /// It fits if the metadata has this many changes before and after the last pass.
    FitsAt(i64),
    /// It fits only the backups from the same stop of the cluster.
    FitsThisStop,
    Warning(Obstacle),
    Refusal(Obstacle),
}

/// Why the records of a commit may be in no backup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("broker {} has no in-sync replica of {}", .0.0, .0.1)]
    MissingReplica((BrokerId, TopicPartition)),
    #[error("this node cannot confirm that it is in sync: it lacks the controllers or disk space")]
    Unconfirmed,
    #[error("this node is stopped, but another broker's address {0} accepts connections")]
    OthersRun(String),
    #[error("leaders or in-sync replicas keep changing")]
    Changes,
}

pub(super) struct Node<'a> {
    pub(super) directory: &'a Path,
    pub(super) metadata_log: &'a Path,
    pub(super) meta: &'a MetaProperties,
    pub(super) access: ClusterAccess,
    pub(super) now: SystemTime,
}

impl Node<'_> {
    pub(super) fn is_running(&self) -> bool {
        lock::shared(self.directory).is_err()
    }

    /// Looks for transactions only in these topics.
    pub(super) fn judge(&self, searched: &[Topics]) -> Result<Judgement, Error> {
        let is_running = self.is_running();
        let metadata = match self.read_metadata() {
            // A damaged directory is often copied before its repair.
            Err(_) if !is_running || !self.has_recent_transactions(searched)? => return Ok(Judgement::default()),
            read => read?,
        };
        let NodeMetadata { incarnation, last_restore, .. } = metadata;
        let is_running_broker = is_running && incarnation.is_some();
        let other = if is_running_broker { None } else { (self.access.find_listener)(&metadata.other_brokers) };
        // The brokers of this controller have just died, or it cannot reach them. So its copy has to fit in both cases.
        let is_unknown = is_running && !is_running_broker && other.is_none() && metadata.has_unfenced_broker;
        let activity = if is_running_broker || is_unknown {
            Activity::Here
        } else {
            other.map_or(Activity::Stopped, Activity::Elsewhere)
        };
        let taken_at = TimestampMs(milliseconds(self.now.duration_since(UNIX_EPOCH).unwrap_or_default()));
        let stamp = BackupStamp {
            node_id: self.meta.node_id,
            taken_at,
            is_cluster_stopped: activity == Activity::Stopped,
            incarnation,
            last_restore,
        };
        Ok(Judgement { verdict: self.verdict(metadata, activity, searched)?, stamp: (!is_unknown).then_some(stamp) })
    }

    fn verdict(&self, mut metadata: NodeMetadata, activity: Activity, searched: &[Topics]) -> Result<Verdict, Error> {
        if metadata.other_brokers.is_empty() || !(metadata.has_transactions || metadata.has_groups) {
            return Ok(Verdict::Fits);
        }
        if activity == Activity::Stopped {
            return Ok(if metadata.has_transactions { Verdict::FitsThisStop } else { Verdict::Fits });
        }
        if metadata.incarnation.is_none() {
            let missing = metadata.missing_replica.filter(|_| metadata.has_transactions);
            return Ok(missing.map(Obstacle::MissingReplica).map_or(Verdict::Fits, Verdict::Refusal));
        }
        let obstacle = if let Activity::Elsewhere(address) = activity {
            Some(Obstacle::OthersRun(address))
        } else if !metadata.has_transactions || metadata.missing_replica.is_some() {
            metadata.missing_replica.map(Obstacle::MissingReplica)
        } else if self.wait_for_signal() {
            // The signal does not cover the first read.
            metadata = self.read_metadata()?;
            let Some(missing) = metadata.missing_replica else { return Ok(Verdict::FitsAt(metadata.changes)) };
            Some(Obstacle::MissingReplica(missing))
        } else {
            Some(Obstacle::Unconfirmed)
        };
        Ok(match obstacle {
            Some(found) if metadata.has_transactions && self.has_recent_transactions(searched)? => {
                Verdict::Refusal(found)
            }
            Some(found) if metadata.has_groups => Verdict::Warning(found),
            Some(_) | None => Verdict::Fits,
        })
    }

    fn read_metadata(&self) -> Result<NodeMetadata, Error> {
        let read = || (self.access.read_metadata)(self.metadata_log, self.meta.cluster_id.clone(), self.meta.node_id);
        // A new snapshot can replace the files during the read.
        read().or_else(|_| read())
    }

    fn wait_for_signal(&self) -> bool {
        let since = Instant::now();
        while !BackupSignal::is_raised(self.metadata_log) {
            if since.elapsed() > SIGNAL_WAIT_MAX {
                return false;
            }
            std::thread::sleep(super::PAUSE);
        }
        true
    }

    fn has_recent_transactions(&self, searched: &[Topics]) -> Result<bool, Error> {
        let since = TimestampMs(milliseconds(self.now.duration_since(UNIX_EPOCH + RECENT).unwrap_or_default()));
        for topics in searched {
            let is_part = |batch: &BatchInfo| *topics == Topics::Transactions || batch.attributes.is_transactional();
            for partition in topics.list(self.directory)? {
                let files = OpenFiles::open(&self.directory.join(partition.to_string()), || Ok(()))?;
                if files.is_some_and(|files| files.has_batch(since, is_part)) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

impl Obstacle {
    pub(super) fn refusal(&self) -> String {
        format!(
            "{self}, so the backups of the nodes could split a transaction. Back up every node again, also those that have succeeded: \
             {SAFE_WAYS}. To accept the risk, add --force"
        )
    }

    pub(super) fn warning(&self) -> String {
        format!(
            "{self}, so the backups of the nodes can have a group's offset without the records that its application wrote before. To \
             rule that out, back up {SAFE_WAYS}"
        )
    }
}
