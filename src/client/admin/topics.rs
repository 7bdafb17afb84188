//! The leaders of partitions, and the settings of topics.

use super::{Admin, LeaderIds, topics_of};
use crate::wire::ErrorCode;
use crate::{Error, Partition};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time that an election, or the first leader of a new partition, may take.
const ELECTION_TIME: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl Admin {
    /// The leaders of all partitions in the topics of these. Fails if a topic does not exist.
    pub async fn leaders(&self, partitions: impl Iterator<Item = &Partition>) -> Result<LeaderIds, Error> {
        let topics = topics_of(partitions);
        let leaders = self.router.leaders(&topics).await?;
        self.last_leaders.lock().extend(leaders.clone());
        Ok(leaders)
    }

    /// The leaders of these partitions, looked up only if none is known. Omits missing and forbidden topics.
    pub async fn last_leaders(&self, partitions: Vec<&Partition>) -> Result<LeaderIds, Error> {
        let known = |partition: &Partition| self.last_leaders.lock().get(partition).copied();
        let topics = topics_of(partitions.iter().copied().filter(|partition| known(partition).is_none_or(|id| id < 0)));
        if !topics.is_empty() {
            let found = self.router.known_leaders(&topics).await?;
            self.last_leaders.lock().extend(found);
        }
        Ok(partitions.into_iter().filter_map(|partition| Some((partition.clone(), known(partition)?))).collect())
    }

    /// The leader of a partition; `None` if the partition does not exist. Fails if it has no leader.
    pub(super) async fn leader(&self, partition: &Partition) -> Result<Option<i32>, Error> {
        let leader = match self.leaders([partition].into_iter()).await {
            Err(error) if error.error_code() == Some(ErrorCode::UnknownTopicOrPartition) => None,
            leaders => leaders?.get(partition).copied(),
        };
        if leader.is_some_and(|id| id < 0) { Err(Error::no_leader(&partition.0, partition.1)) } else { Ok(leader) }
    }

    /// Those of these partitions that have no leader, even after the time of an election.
    pub async fn offline(&self, partitions: &[Partition]) -> Result<BTreeSet<Partition>, Error> {
        let deadline = Instant::now() + ELECTION_TIME;
        loop {
            let leaders = self.leaders(partitions.iter()).await?;
            let is_offline = |partition: &&Partition| leaders.get(*partition).is_some_and(|leader| *leader < 0);
            let offline: BTreeSet<Partition> = partitions.iter().filter(is_offline).cloned().collect();
            if offline.is_empty() || Instant::now() >= deadline {
                return Ok(offline);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// The value of a topic's setting; `None` if the topic does not exist, or the user may not see its settings.
    pub async fn topic_setting(&self, topic: &str, name: &str) -> Option<String> {
        let settings = self.topic_settings(&[topic]).await.ok()?.remove(topic)?.ok()?;
        settings.into_iter().find(|setting| setting.name == name).map(|setting| setting.value)
    }
}
