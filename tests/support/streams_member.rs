//! Topologies, and a member of a streams group (KIP-1071) without I/O: builds heartbeat requests and handles the responses.

use kafka_protocol::messages::streams_group_heartbeat_request::{Subtopology, TaskIds, TopicInfo, Topology};
use kafka_protocol::messages::{
    GroupId, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TopicName, streams_group_heartbeat_response,
};
use kafka_protocol::protocol::StrBytes;
use std::time::Duration;

/// The version of the heartbeat requests.
pub const STREAMS_HEARTBEAT: i16 = 1;

/// The partitions of each subtopology.
pub type TaskLists = Vec<(String, Vec<i32>)>;

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.into())
}

/// An internal topic with default settings.
pub fn internal(name: &TopicName) -> TopicInfo {
    TopicInfo::default().with_name(name.clone())
}

/// A subtopology without state.
pub fn reading(id: &str, sources: &[&TopicName]) -> Subtopology {
    Subtopology::default().with_subtopology_id(text(id)).with_source_topics(sources.iter().copied().cloned().collect())
}

/// A heartbeat that changes nothing.
pub fn beat(group: &GroupId, member: &str, epoch: i32) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_member_id(text(member))
        .with_member_epoch(epoch)
}

/// The first heartbeat of a member that is alone in its process.
pub fn join(group: &GroupId, member: &str, subtopologies: &[Subtopology]) -> StreamsGroupHeartbeatRequest {
    with_tasks(beat(group, member, 0), &[], &[])
        .with_rebalance_timeout_ms(60_000)
        .with_process_id(Some(text(member)))
        .with_topology(Some(Topology::default().with_subtopologies(subtopologies.to_vec())))
}

/// Adds the tasks that the member has.
pub fn with_tasks(
    request: StreamsGroupHeartbeatRequest,
    active: &[(String, Vec<i32>)],
    standby: &[(String, Vec<i32>)],
) -> StreamsGroupHeartbeatRequest {
    let list = |(id, partitions): &(String, Vec<i32>)| {
        TaskIds::default().with_subtopology_id(text(id)).with_partitions(partitions.clone())
    };
    request
        .with_active_tasks(Some(active.iter().map(list).collect()))
        .with_standby_tasks(Some(standby.iter().map(list).collect()))
        .with_warmup_tasks(Some(Vec::new()))
}

pub struct StreamsMember {
    pub id: String,
    pub group: GroupId,
    subtopologies: Vec<Subtopology>,
    /// 0 before the member has joined.
    pub epoch: i32,
    pub active: TaskLists,
    pub standby: TaskLists,
    /// The next heartbeat must list the tasks, because they changed.
    pub must_report: bool,
    /// The time until the next heartbeat.
    pub interval: Duration,
}

impl StreamsMember {
    pub fn new(id: &str, group: &GroupId, subtopologies: &[Subtopology]) -> StreamsMember {
        StreamsMember {
            id: id.into(),
            group: group.clone(),
            subtopologies: subtopologies.to_vec(),
            epoch: 0,
            active: Vec::new(),
            standby: Vec::new(),
            must_report: true,
            interval: Duration::ZERO,
        }
    }

    /// The next heartbeat request, with the fields that changed since the last one.
    pub fn heartbeat(&self) -> StreamsGroupHeartbeatRequest {
        match self.epoch {
            0 => join(&self.group, &self.id, &self.subtopologies),
            epoch if self.must_report => with_tasks(beat(&self.group, &self.id, epoch), &self.active, &self.standby),
            epoch => beat(&self.group, &self.id, epoch),
        }
    }

    /// Applies the response to the last heartbeat.
    ///
    /// # Errors
    /// Its error code, unless the coordinator is only loading.
    pub fn apply(&mut self, answer: &StreamsGroupHeartbeatResponse) -> Result<(), i16> {
        match answer.error_code {
            0 => {}
            14..=16 => return Ok(()),
            code => return Err(code),
        }
        self.epoch = answer.member_epoch;
        self.interval = Duration::from_millis(u64::try_from(answer.heartbeat_interval_ms).unwrap_or(0));
        self.must_report = false;
        if let (Some(active), Some(standby)) = (&answer.active_tasks, &answer.standby_tasks) {
            let active = sorted(active);
            let standby = sorted(standby);
            self.must_report = active != self.active || standby != self.standby;
            self.active = active;
            self.standby = standby;
        }
        Ok(())
    }

    pub fn active_count(&self) -> usize {
        self.active.iter().map(|(_, partitions)| partitions.len()).sum()
    }
}

fn sorted(lists: &[streams_group_heartbeat_response::TaskIds]) -> TaskLists {
    let mut lists: TaskLists =
        lists.iter().map(|list| (list.subtopology_id.to_string(), list.partitions.clone())).collect();
    lists.iter_mut().for_each(|(_, partitions)| partitions.sort_unstable());
    lists.sort_unstable();
    lists
}
