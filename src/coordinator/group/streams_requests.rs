//! Requests to streams groups (KIP-1071).

use super::GroupContext;
use super::classic::ClassicGroupContext;
use super::shard::Groups;
use super::streams::{DescribedStreamsGroup, StreamsHeartbeat, StreamsReply};
use crate::types::{GroupId, TopicPartition};
use crate::{DetailedGroupError, GroupCoordinator};
use klamm_base::runtime::logging::warn;

impl GroupCoordinator {
    /// Handles a StreamsGroupHeartbeat.
    ///
    /// # Errors
    /// The member is not, or no longer, in the group, or its topology is refused.
    pub async fn streams_group_heartbeat(
        &self,
        group: &GroupId,
        request: &StreamsHeartbeat,
    ) -> Result<StreamsReply, DetailedGroupError> {
        self.wait_until_loaded(group).await;
        let image = self.images.load_full();
        let decide = |shard: &mut Groups, cx: &GroupContext<'_>, _: &mut ClassicGroupContext<'_>| {
            shard.streams_group_heartbeat(group, request, &cx.streams(group))
        };
        let reply = self.update(group, &image, decide).await;
        if reply.is_ok() {
            self.history.record_heartbeat(
                group,
                &request.member_id,
                request.action,
                (&request.client_id, request.rebalance_timeout),
            );
        }
        reply.map_err(|detailed| DetailedGroupError { error: self.unknown_group(detailed.error), ..detailed })
    }

    /// Notes why the internal topics of a streams group could not be created, and logs each reason once.
    pub fn report_creation_error(&self, group: &GroupId, error: &str) {
        let note =
            |shard: &mut Groups| shard.streams_group_mut(group).is_some_and(|found| found.set_creation_error(error));
        let noted = self.runtime.slot(group).and_then(|slot| self.runtime.run(&slot, None, |shard, _, _| note(shard)));
        if noted.is_ok_and(|done| done.value) {
            warn!(%group, error,
                "could not create the internal topics of a streams group; correct the application's settings or permissions, or create them");
        }
    }

    /// Describes a streams group.
    ///
    /// # Errors
    /// There is none with this id, this broker is not the coordinator, or it is loading the group.
    pub fn describe_streams_group(&self, group: &GroupId) -> Result<DescribedStreamsGroup, DetailedGroupError> {
        let image = self.images.load();
        self.read(group, |shard, _| Ok(shard.streams_group(group)?.describe(&image)))?
    }

    /// The partitions that the active tasks of a streams group read; none for another group.
    pub fn partitions_of_tasks(&self, group: &GroupId) -> Vec<TopicPartition> {
        let image = self.images.load();
        let found = self.read(group, |shard, _| Some(shard.streams_group(group).ok()?.assigned_partitions(&image)));
        found.ok().flatten().unwrap_or_default()
    }
}
