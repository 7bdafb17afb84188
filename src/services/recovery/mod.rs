//! Answers the [queries](query) of `klamm cluster health`, `capacity`, `set-aside` and `skip-damage`. The server has authorized them.
//! [`repair`] and `spares` work without a command.

pub mod capacity;
mod findings;
pub mod query;
pub mod repair;
mod spares;

use crate::client::admin::partition_key;
use crate::client::security::Expiry;
use crate::health::Checks;
use crate::metadata::{Broker, ClusterImage, PartitionRegistration};
use crate::partition::{Acks, AppendError, Partition, PartitionManager, PutBack};
use crate::record::BatchView;
use crate::runtime::logging::info;
use crate::runtime::{Clock, on_blocking_pool, spawn};
use crate::storage::{self, Excerpt, LogFiles, SetAside, SetAsideKind};
use crate::types::{BrokerId, Finding, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use crate::wire::ErrorCode;
use crate::wire::extensions::json;
use bytes::Bytes;
use query::{Batches, Chunk, Listed, PartitionName, Query, Selection};
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const REPLICATION_TIMEOUT: Duration = Duration::from_secs(10);
const NEW_DIRECTORY: &str = "it has another data directory than before";

/// The data of this broker.
pub struct LocalData {
    pub partitions: Arc<PartitionManager>,
    pub image: Arc<ClusterImage>,
    pub clock: Clock,
    pub repairs: repair::Repairs,
    /// How long no controller has responded.
    pub without_controller: Duration,
    /// Whether it stays out of ISRs, because its disk is far slower than those of the others.
    pub has_given_way: bool,
    /// The brokers that do not answer its probes.
    pub unreachable: Vec<i32>,
    pub checks: Arc<Checks>,
    /// When the certificates of the nodes that are only controllers expire.
    pub controller_certificates: Vec<(BrokerId, Expiry)>,
    /// The findings of its other services, such as mirrors.
    pub of_services: Vec<Finding>,
}

impl LocalData {
    /// The reply to a query.
    ///
    /// # Errors
    /// The query is invalid, or this broker cannot answer it now.
    pub async fn answer(self, query: Query) -> Result<Bytes, ErrorCode> {
        if self.partitions.disk().is_stuck() {
            return Err(ErrorCode::KafkaStorageError);
        }
        Ok(match query {
            Query::Findings => reply_from_disk(move || self.findings()).await,
            Query::Capacity => reply_from_disk(move || Ok(self.capacity())).await,
            Query::List => reply_from_disk(move || self.list()).await,
            Query::Check(name, offset) => {
                self.find(&name)?.suspect(offset..Offset(offset.0.saturating_add(1)));
                json::encode(&Ok::<(), ()>(()))
            }
            Query::EarlierReplicas(partition, topic_id) => {
                let name = parse_name(&partition)?;
                if self.find(&partition).is_ok_and(|replica| self.has_new_directory(&replica)) {
                    return Ok(json::encode(&Err::<(), _>(NEW_DIRECTORY)));
                }
                reply_from_disk(move || self.earlier_replicas(&name, topic_id)).await
            }
            Query::Copy { partition, topic_id, set_aside, from, last } => {
                let (name, aside) = (parse_name(&partition)?, set_aside.map(|name| self.set_aside(&name)).transpose()?);
                reply_from_disk(move || {
                    let Some(files) = self.partitions.log_files(&name, topic_id) else { return Ok(Excerpt::End) };
                    Ok(match aside.iter().fold(files, LogFiles::of_set_aside).read_intact(from, last)? {
                        Excerpt::Batches(batches, next) => Excerpt::Batches(Batches(batches), next),
                        Excerpt::MissingUntil(end) => Excerpt::MissingUntil(end),
                        Excerpt::End => Excerpt::End,
                    })
                })
                .await
            }
            Query::Compare { partition, topic_id, outline, batches } => {
                let leader = Some(self.find(&partition)?)
                    .filter(|one| one.topic_id() == topic_id)
                    .ok_or(ErrorCode::UnknownTopicId)?;
                reply_from_disk(move || Ok(leader.compare_set_aside(&outline, &batches.0))).await
            }
            Query::SkipDamage(partition, unknown) => {
                let name = parse_name(&partition)?;
                // The schedule must stay locked until the files are written, even if the client disconnects.
                let skipped = spawn(async move { self.repairs.skip(&name, unknown).await }).await;
                json::encode(&skipped.map_err(|_| ErrorCode::BrokerNotAvailable)?.map_err(|error| error.to_string()))
            }
            Query::Read { name, from, selection } => {
                let aside = self.set_aside(&name)?;
                reply_from_disk(move || {
                    let read =
                        aside.read(from, |batch| batch.attributes.is_control() == (selection == Selection::Markers))?;
                    Ok(Chunk { batches: Batches(read.batches), damaged: read.damaged, next: read.next })
                })
                .await
            }
            Query::PutBack { partition, topic_id, batches } => {
                json::encode(&Ok::<_, ()>(self.put_back(self.find(&partition)?, topic_id, batches.0).await?))
            }
            Query::KeepAsSpare(name) => {
                let aside = self.set_aside(&name)?;
                reply_from_disk(move || aside.keep_as_spare(self.partitions.disk())).await
            }
            Query::Remove(name) => {
                let aside = self.set_aside(&name)?;
                info!(path = name, "removing records that were set aside");
                reply_from_disk(move || aside.remove(self.partitions.disk())).await
            }
        })
    }

    /// The records with this name, and the whole name of their topic.
    ///
    /// # Errors
    /// Klamm gives no such names.
    pub fn set_aside(&self, name: &str) -> Result<SetAside, ErrorCode> {
        SetAside::parse(&self.partitions.config().data_dir, name)
            .map(|one| self.with_whole_name(one.current()))
            .ok_or(ErrorCode::InvalidRequest)
    }

    fn with_whole_name(&self, mut aside: SetAside) -> SetAside {
        if let Some(topic) = aside.topic_id().and_then(|id| self.image.topic_by_id(id)) {
            aside.partition.topic = topic.name.clone();
        }
        aside
    }

    fn earlier_replicas(&self, name: &TopicPartition, topic_id: TopicId) -> Result<Vec<String>, storage::Error> {
        let mut all = SetAside::directories(&self.partitions.config().data_dir)?;
        all.retain(|one| {
            one.kind != SetAsideKind::Uncommitted && one.partition == *name && one.topic_id() == Some(topic_id)
        });
        Ok(all.into_iter().map(|one| one.name).collect())
    }

    fn list(&self) -> Result<Vec<Listed>, storage::Error> {
        let describe = |one: SetAside| {
            let (offsets, bytes) = one.extent()?;
            let topic_id = one.topic_id();
            let partition = topic_id.and_then(|id| self.image.topic_by_id(id)?.partition(one.partition.partition));
            let may_be_last_copy = one.is_pending() && partition.is_some_and(|partition| partition.leader.is_none());
            Ok(Listed {
                partition: partition_key(&one.partition),
                topic_id,
                kind: if may_be_last_copy { SetAsideKind::Missing } else { one.kind },
                name: one.name,
                offsets,
                bytes,
            })
        };
        SetAside::all(&self.partitions.config().data_dir)?
            .into_iter()
            .map(|one| describe(self.with_whole_name(one)))
            .collect()
    }

    async fn put_back(
        &self,
        partition: Arc<Partition>,
        topic_id: Option<TopicId>,
        batches: Vec<u8>,
    ) -> Result<Vec<Offset>, ErrorCode> {
        let is_valid = |batch: &BatchView<'_>| {
            let info = batch.info();
            batch.verify_crc()
                && !info.attributes.is_control()
                && info.base_offset >= Offset::ZERO
                && info.last_offset_delta >= 0
        };
        if BatchView::parse_all(&batches).filter(is_valid).map(|batch| batch.bytes().len()).sum::<usize>()
            != batches.len()
        {
            return Err(ErrorCode::InvalidRecord);
        }
        let known = self.registration(&partition).ok_or(ErrorCode::NotLeaderOrFollower)?;
        let clean_since = (topic_id == Some(partition.topic_id()))
            .then(|| known.complete_since(self.partitions.config().node_id).unwrap_or(LeaderEpoch::NONE));
        // Releases before the leases would take a gap for compaction, and copy the whole log again while they are in the ISR.
        let accepts_gaps =
            |id: &BrokerId| Some(*id) == known.leader || self.image.brokers.get(id).is_none_or(Broker::uses_leases);
        let allows_gaps = known.replicas.iter().all(accepts_gaps);
        let leader = partition.clone();
        let lacking =
            on_blocking_pool(move || leader.put_back(&PutBack { batches: &batches, clean_since, allows_gaps })).await;
        let lacking = lacking.map_err(|error| match error {
            // The command repeats its request after this code.
            AppendError::NotLeader
            | AppendError::EndsElsewhere
            | AppendError::Mirrored { .. }
            | AppendError::Promoting => ErrorCode::NotLeaderOrFollower,
            AppendError::NotEnoughReplicas { .. } => ErrorCode::NotEnoughReplicas,
            AppendError::LargerThanSegment { .. } => ErrorCode::RecordListTooLarge,
            AppendError::Offline | AppendError::DiskFull(_) | AppendError::NoDescriptors => {
                ErrorCode::KafkaStorageError
            }
        })?;
        let end = partition.positions().log_end.offset;
        let replicated = partition.wait_until_acknowledged(end, Acks::All, Instant::now() + REPLICATION_TIMEOUT).await;
        replicated.map(|()| lacking).map_err(|_| ErrorCode::NotEnoughReplicasAfterAppend)
    }

    fn find(&self, (topic, index): &PartitionName) -> Result<Arc<Partition>, ErrorCode> {
        self.partitions.find(topic, PartitionIndex(*index)).map_err(|_| ErrorCode::NotLeaderOrFollower)
    }

    /// Whether this replica was last in sync in another data directory.
    fn has_new_directory(&self, partition: &Partition) -> bool {
        let known = self.registration(partition).zip(self.image.brokers.get(&self.partitions.config().node_id));
        known.is_some_and(|(one, broker)| one.has_replaced_directory(broker))
    }

    fn registration(&self, partition: &Partition) -> Option<&PartitionRegistration> {
        self.image.topic_by_id(partition.topic_id())?.partition(partition.topic_partition().partition)
    }
}

fn parse_name((topic, index): &PartitionName) -> Result<TopicPartition, ErrorCode> {
    let topic = TopicName::new(topic).map_err(|_| ErrorCode::InvalidTopicException)?;
    Ok(TopicPartition { topic, partition: PartitionIndex(*index) })
}

async fn reply_from_disk<T: Serialize>(work: impl FnOnce() -> Result<T, storage::Error> + Send + 'static) -> Bytes {
    on_blocking_pool(move || json::encode(&work().map_err(|error| error.to_string()))).await
}
