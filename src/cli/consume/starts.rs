//! Where `klamm consume` starts in each partition, including those that have no leader yet.

use crate::Failure;
use crate::client::{Cluster, Isolation, OffsetSpec, Partition};
use crate::connection::offline::Offline;
use crate::input::position::{Position, offsets_at};
use crate::input::subscription::Subscription;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const START: Position = Position::Spec(OffsetSpec::Start);

pub struct Starts {
    from: Position,
    /// With patterns, the partitions that `from` applies to, sorted. Later ones are read from their start.
    first: Option<Vec<Partition>>,
    group: Option<String>,
    /// The partitions whose start is unknown, because they have no leader.
    pending: Vec<Partition>,
    check_at: Instant,
}

impl Starts {
    pub fn new(from: Position, source: &Subscription) -> Starts {
        let first = source.has_patterns().then(|| source.partitions().to_vec());
        Starts { from, first, group: None, pending: Vec::new(), check_at: Instant::now() }
    }

    /// Begins a generation of a group, whose committed offsets take precedence.
    pub(super) fn rejoin(&mut self, group: &str) {
        self.group = Some(group.to_owned());
        self.pending.clear();
    }

    /// The starts of those partitions that have a leader. Reports the others with `consequence`, and keeps them for later.
    pub(crate) async fn find(
        &mut self,
        cluster: &mut Cluster,
        partitions: &[Partition],
        consequence: &str,
    ) -> Result<BTreeMap<Partition, i64>, Failure> {
        let offline = Offline::among(cluster, partitions).await?;
        offline.report(consequence);
        self.pending.extend(offline.iter().cloned());
        self.resolve(cluster, offline.others(partitions)).await
    }

    /// Whether a partition still lacks its start.
    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(super) fn check_at(&self) -> Instant {
        self.check_at
    }

    /// Forgets partitions that no longer exist. A new topic with the same name is read from its start.
    pub(crate) fn retain(&mut self, exists: impl Fn(&Partition) -> bool) {
        self.pending.retain(&exists);
        if let Some(first) = &mut self.first {
            first.retain(exists);
        }
    }

    /// If a check is due, the starts of the partitions that have got a leader.
    pub(crate) async fn returned(&mut self, cluster: &mut Cluster) -> Result<BTreeMap<Partition, i64>, Failure> {
        if self.pending.is_empty() || Instant::now() < self.check_at {
            return Ok(BTreeMap::new());
        }
        let found = async {
            let leaders = cluster.admin().leaders(self.pending.iter()).await?;
            let is_led = |partition: &&Partition| leaders.get(*partition).is_some_and(|leader| *leader >= 0);
            self.resolve(cluster, self.pending.iter().filter(is_led).cloned().collect()).await
        };
        let starts = match found.await {
            Err(Failure::Client(error)) if error.is_retriable() => BTreeMap::new(),
            found => found?,
        };
        self.pending.retain(|partition| !starts.contains_key(partition));
        self.check_at = Instant::now() + CHECK_INTERVAL;
        Ok(starts)
    }

    async fn resolve(
        &self,
        cluster: &mut Cluster,
        partitions: Vec<Partition>,
    ) -> Result<BTreeMap<Partition, i64>, Failure> {
        let commits = match self.group.as_ref().filter(|_| !partitions.is_empty()) {
            Some(group) => cluster.admin().starts_of_group(group, &partitions).await?,
            None => BTreeMap::new(),
        };
        let starts_at_from = |partition: &Partition| {
            !commits.contains_key(partition)
                && self.first.as_ref().is_none_or(|first| first.binary_search(partition).is_ok())
        };
        let (at_from, others): (Vec<_>, Vec<_>) = partitions.into_iter().partition(starts_at_from);
        let mut starts = match self.from {
            // Otherwise an open transaction would move the start back to its first record.
            Position::Spec(OffsetSpec::At(_)) => {
                cluster.admin().offsets_at(&at_from, self.from, &BTreeMap::new(), Isolation::ReadUncommitted).await?
            }
            _ => offsets_at(cluster, &at_from, self.from).await?,
        };
        for (partition, first) in offsets_at(cluster, &others, START).await? {
            let committed = commits.get(&partition).copied().unwrap_or(first);
            if committed < first {
                let (topic, index) = &partition;
                eprintln!(
                    "klamm: {topic}-{index} starts at offset {first}; the group has not read the deleted records from {committed} on"
                );
            }
            starts.insert(partition, committed.max(first));
        }
        Ok(starts)
    }
}
