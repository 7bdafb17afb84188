//! The positions of all groups in one topic, as of a cut.

use super::catalog::Catalog;
use super::error::Error;
use super::plan::Planner;
use crate::coordinator::RestoredOffsets;
use crate::coordinator::share::RestoredStarts;
use crate::metadata::{ClusterImage, Topic};
use crate::record::{BatchView, Malformed};
use crate::remote::{self, Part, batches};
use crate::types::{GroupId, OFFSETS_TOPIC, Offset, PartitionIndex, SHARE_STATE_TOPIC, TopicId};
use bytes::Bytes;
use std::collections::BTreeMap;

pub type Groups = BTreeMap<GroupId, Positions>;

#[derive(Default)]
pub struct Positions {
    pub is_share_group: bool,
    /// Each with the metadata of its commit.
    pub offsets: BTreeMap<PartitionIndex, (Offset, String)>,
}

impl Catalog {
    pub(super) async fn read_groups(
        &self,
        planner: Planner<'_>,
        image: Option<&ClusterImage>,
        id: TopicId,
    ) -> Result<Groups, Error> {
        let mut groups = Groups::new();
        let Some(image) = image.filter(|_| planner.cut.is_some()) else { return Ok(groups) };
        let name = image.topic_by_id(id).map(|topic| &topic.name);
        let shards =
            self.replay(planner, image.topic(OFFSETS_TOPIC).map(|topic| &**topic), RestoredOffsets::apply).await?;
        for (group, partition, committed) in shards.into_iter().flat_map(RestoredOffsets::into_committed) {
            if Some(&partition.topic) == name && committed.topic_id.is_none_or(|other| other == id) {
                groups
                    .entry(group)
                    .or_default()
                    .offsets
                    .insert(partition.partition, (committed.offset, committed.metadata.into()));
            }
        }
        let shards =
            self.replay(planner, image.topic(SHARE_STATE_TOPIC).map(|topic| &**topic), RestoredStarts::apply).await?;
        for (key, start) in shards.into_iter().flat_map(|shard| shard.0) {
            let Some(start) = start.filter(|_| key.topic == id) else { continue };
            let positions = groups.entry(key.group).or_default();
            positions.is_share_group = true;
            positions.offsets.insert(key.partition, (start, String::new()));
        }
        Ok(groups)
    }

    /// The state of each partition of an internal topic.
    async fn replay<S: Default>(
        &self,
        planner: Planner<'_>,
        topic: Option<&Topic>,
        apply: fn(&mut S, &BatchView<'_>) -> Result<(), Malformed>,
    ) -> Result<Vec<S>, Error> {
        let mut shards = Vec::new();
        let Some(topic) = topic else { return Ok(shards) };
        for plan in self.plan_all(planner, (&topic.name, topic.id), topic.partition_count()).await? {
            let mut shard = S::default();
            let take = async |part: Option<(&Part, Bytes)>| {
                let Some((part, bytes)) = part else { return Ok(()) };
                let applied = batches(&bytes).try_for_each(|batch| apply(&mut shard, &batch?));
                applied.map_err(|error| Error::from(remote::Error::damaged(&plan.folder.key(&part.name), error)))
            };
            plan.read(plan.manifest.log_start, planner.losses, take).await?;
            shards.push(shard);
        }
        Ok(shards)
    }
}
