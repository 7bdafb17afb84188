//! A member of a consumer group (KIP-848) without I/O: builds heartbeat requests and handles the responses.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, GroupId, TopicName};
use kafka_protocol::protocol::StrBytes;
use std::collections::BTreeSet;
use std::time::Duration;
use uuid::Uuid;

/// The version of the heartbeat requests.
pub const HEARTBEAT: i16 = 1;

pub struct GroupMember {
    pub id: StrBytes,
    group: GroupId,
    topics: Vec<TopicName>,
    rebalance_timeout: Duration,
    /// 0 before the member has joined.
    pub epoch: i32,
    pub partitions: BTreeSet<(Uuid, i32)>,
    /// The next heartbeat must list the owned partitions, because they changed.
    pub must_report: bool,
    /// The time until the next heartbeat.
    pub interval: Duration,
}

impl GroupMember {
    pub fn new(id: &str, group: &GroupId, topics: &[TopicName]) -> GroupMember {
        GroupMember {
            id: StrBytes::from_string(id.into()),
            group: group.clone(),
            topics: topics.to_vec(),
            rebalance_timeout: Duration::from_secs(60),
            epoch: 0,
            partitions: BTreeSet::new(),
            must_report: true,
            interval: Duration::ZERO,
        }
    }

    /// The next heartbeat request, with the fields that changed since the last one.
    pub fn heartbeat(&self) -> ConsumerGroupHeartbeatRequest {
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(self.id.clone())
            .with_member_epoch(self.epoch);
        let request = match self.epoch {
            0 => request
                .with_rebalance_timeout_ms(i32::try_from(self.rebalance_timeout.as_millis()).unwrap_or(i32::MAX))
                .with_subscribed_topic_names(Some(self.topics.clone())),
            _ => request,
        };
        request.with_topic_partitions(self.must_report.then(|| self.owned()))
    }

    /// The request that leaves the group.
    pub fn leave_request(&self) -> ConsumerGroupHeartbeatRequest {
        GroupMember { epoch: -1, must_report: false, ..GroupMember::new(&self.id, &self.group, &[]) }.heartbeat()
    }

    fn owned(&self) -> Vec<TopicPartitions> {
        let mut owned: Vec<TopicPartitions> = Vec::new();
        for (topic, partition) in &self.partitions {
            match owned.last_mut().filter(|last| last.topic_id == *topic) {
                Some(last) => last.partitions.push(*partition),
                None => {
                    owned.push(TopicPartitions::default().with_topic_id(*topic).with_partitions(vec![*partition]));
                }
            }
        }
        owned
    }

    /// Applies the response to the last heartbeat.
    ///
    /// # Errors
    /// The error code, if a consumer would not expect it.
    pub fn apply(&mut self, answer: &ConsumerGroupHeartbeatResponse) -> Result<(), i16> {
        const LOST: [ResponseError; 2] = [ResponseError::FencedMemberEpoch, ResponseError::UnknownMemberId];
        const LATER: [ResponseError; 3] = [
            ResponseError::CoordinatorLoadInProgress,
            ResponseError::CoordinatorNotAvailable,
            ResponseError::NotCoordinator,
        ];
        let code = answer.error_code;
        if LATER.iter().any(|error| error.code() == code) {
            return Ok(());
        }
        if LOST.iter().any(|error| error.code() == code) {
            self.partitions.clear();
            (self.epoch, self.must_report, self.interval) = (0, true, Duration::ZERO);
            return Ok(());
        }
        if code != 0 {
            return Err(code);
        }
        self.epoch = answer.member_epoch;
        self.interval = Duration::from_millis(u64::try_from(answer.heartbeat_interval_ms).unwrap_or(0));
        self.must_report = false;
        if let Some(assignment) = &answer.assignment {
            let partitions = assignment.topic_partitions.iter();
            let partitions: BTreeSet<(Uuid, i32)> = partitions
                .flat_map(|topic| topic.partitions.iter().map(|partition| (topic.topic_id, *partition)))
                .collect();
            self.must_report = partitions != self.partitions;
            self.partitions = partitions;
        }
        Ok(())
    }
}
