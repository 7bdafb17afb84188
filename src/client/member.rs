//! A member of a consumer group with the classic protocol.
//!
//! Invariants:
//! * as the leader, it assigns ranges of partitions like Kafka's `RangeAssignor`, so that groups can also contain other clients;
//! * if the coordinator fails, it looks for the next one for at most the client's timeout, and joins the group there.

use super::Partition;
use super::admin::Committer;
use super::{Cluster, Connection, Destination, Error, check, text, topic_name};
use crate::types::TopicName;
use crate::wire::{ErrorCode, assigned_partitions, subscription_topics};
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, GroupId, HeartbeatRequest, JoinGroupRequest,
    LeaveGroupRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::{Encodable, StrBytes};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

const ASSIGNOR: &str = "range";
/// The timeout for a join. It can last as long as the longest rebalance timeout of any member, and Java consumers have five minutes.
const REBALANCE_TIME_MAX: Duration = Duration::from_secs(360);
const OUR_REBALANCE_MS: i32 = 60_000;
const VERSION_REBALANCE_TIMEOUT: i16 = 1;
const VERSION_PROTOCOL: i16 = 5;
const VERSION_MANY_LEAVE: i16 = 3;

/// A member of a group.
#[derive(Debug)]
pub struct Member {
    group: String,
    topics: Vec<String>,
    id: StrBytes,
    generation: i32,
    /// An exclusive connection to the coordinator, because a join can block it for minutes.
    connection: Connection,
}

/// Whether a member still owns its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// It does.
    Stable,
    /// It must join the group again.
    Rebalancing,
}

impl Member {
    /// Connects to the coordinator of the group. The member has no partitions until it has [joined](Member::join).
    ///
    /// # Errors
    /// The group has no available coordinator.
    pub async fn new(cluster: &mut Cluster, group: &str, topics: &[String]) -> Result<Member, Error> {
        let (group, topics) = (group.to_owned(), topics.to_vec());
        let connection = connect(cluster, &group).await?;
        Ok(Member { group, topics, id: StrBytes::default(), generation: -1, connection })
    }

    /// Subscribes to other topics, from the next [`join`](Member::join) on.
    pub fn subscribe(&mut self, topics: Vec<String>) {
        self.topics = topics;
    }

    /// Joins the group, or joins it again after a rebalance. Returns the assigned partitions.
    ///
    /// # Errors
    /// The coordinator refuses the member, or no coordinator is available before the timeout.
    pub async fn join(&mut self, cluster: &mut Cluster) -> Result<Vec<Partition>, Error> {
        let mut lost_since = None;
        loop {
            let joined = self.try_join(cluster).await;
            match joined.as_ref().map_err(Error::code) {
                Err(Some(code)) if code == ErrorCode::UnknownMemberId.code() => self.id = StrBytes::default(),
                Err(Some(code)) if is_transient(code) => {}
                _ if joined.as_ref().is_err_and(Error::is_retriable)
                    && lost_since.get_or_insert_with(Instant::now).elapsed() < cluster.settings().timeout =>
                {
                    match connect(cluster, &self.group).await {
                        Ok(connection) => self.connection = connection,
                        Err(error) if error.is_retriable() => {}
                        Err(error) => return Err(error),
                    }
                }
                _ => return joined,
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn try_join(&mut self, cluster: &mut Cluster) -> Result<Vec<Partition>, Error> {
        let what = format!("group {}", self.group);
        let topics = self.topics.iter().map(|topic| text(topic)).collect();
        let subscription = ConsumerProtocolSubscription::default().with_topics(topics);
        let protocol = JoinGroupRequestProtocol::default().with_name(text(ASSIGNOR));
        let session_ms = i32::try_from(cluster.settings().session_timeout.as_millis()).unwrap_or(i32::MAX);
        let request = JoinGroupRequest::default()
            .with_group_id(GroupId(text(&self.group)))
            .with_session_timeout_ms(session_ms)
            .with_member_id(self.id.clone())
            .with_protocol_type(text("consumer"))
            .with_protocols(vec![protocol.with_metadata(encode_version_0(&subscription))]);
        let request = |version| match version {
            ..VERSION_REBALANCE_TIMEOUT => request,
            _ => request.with_rebalance_timeout_ms(OUR_REBALANCE_MS),
        };
        let joined = self.connection.ask(request).await?;
        if joined.error_code == ErrorCode::MemberIdRequired.code() {
            self.id = joined.member_id.clone();
        }
        check(joined.error_code, None, what.clone())?;
        (self.id, self.generation) = (joined.member_id, joined.generation_id);
        let assignments = if joined.leader == self.id { assign(cluster, &joined.members).await? } else { Vec::new() };
        let request = SyncGroupRequest::default()
            .with_group_id(GroupId(text(&self.group)))
            .with_generation_id(self.generation)
            .with_member_id(self.id.clone())
            .with_assignments(assignments);
        let request = |version| match version {
            ..VERSION_PROTOCOL => request,
            _ => request.with_protocol_type(Some(text("consumer"))).with_protocol_name(Some(text(ASSIGNOR))),
        };
        let synced = self.connection.ask(request).await?;
        check(synced.error_code, None, what)?;
        let partitions = assigned_partitions(&synced.assignment);
        Ok(partitions.into_iter().map(|assigned| (assigned.topic.to_string(), assigned.partition.0)).collect())
    }

    /// Sends a heartbeat.
    ///
    /// # Errors
    /// The coordinator returns an error that joining again cannot resolve.
    pub async fn heartbeat(&mut self) -> Result<MemberState, Error> {
        let request = HeartbeatRequest::default()
            .with_group_id(GroupId(text(&self.group)))
            .with_generation_id(self.generation)
            .with_member_id(self.id.clone());
        let response = match self.connection.ask(|_| request).await {
            Err(Error::Unreachable { .. }) => return Ok(MemberState::Rebalancing),
            response => response?,
        };
        match response.error_code {
            0 => Ok(MemberState::Stable),
            code if is_transient(code)
                || [ErrorCode::UnknownMemberId, ErrorCode::NotCoordinator].map(|e| e.code()).contains(&code) =>
            {
                Ok(MemberState::Rebalancing)
            }
            code => Err(check(code, None, format!("group {}", self.group)).expect_err("it is an error")),
        }
    }

    /// Commits offsets as this member.
    ///
    /// # Errors
    /// The coordinator refuses them, for example after a rebalance without this member.
    pub async fn commit(&self, cluster: &mut Cluster, offsets: &BTreeMap<Partition, i64>) -> Result<(), Error> {
        let claim = Committer { member: &self.id, generation: self.generation };
        cluster.admin().commit(&self.group, claim, offsets).await
    }

    /// Leaves the group, so that its partitions are reassigned without waiting for the session timeout.
    ///
    /// # Errors
    /// The coordinator does not respond.
    pub async fn leave(mut self) -> Result<(), Error> {
        let (request, id) = (LeaveGroupRequest::default().with_group_id(GroupId(text(&self.group))), self.id);
        let request = |version| match version {
            ..VERSION_MANY_LEAVE => request.with_member_id(id),
            _ => request.with_members(vec![MemberIdentity::default().with_member_id(id)]),
        };
        self.connection.ask(request).await.map(drop)
    }
}

async fn connect(cluster: &mut Cluster, group: &str) -> Result<Connection, Error> {
    let coordinator = cluster.find(Destination::Group(group)).await?;
    let mut connection = cluster.take_connection(coordinator).await?;
    connection.set_timeout(REBALANCE_TIME_MAX);
    Ok(connection)
}

/// Whether joining again can resolve an error.
fn is_transient(code: i16) -> bool {
    use ErrorCode::*;
    [RebalanceInProgress, IllegalGeneration, CoordinatorLoadInProgress, CoordinatorNotAvailable, MemberIdRequired]
        .iter()
        .any(|error| error.code() == code)
}

/// Assigns each member a range of the partitions of each topic that it subscribes to.
async fn assign(
    cluster: &mut Cluster,
    members: &[JoinGroupResponseMember],
) -> Result<Vec<SyncGroupRequestAssignment>, Error> {
    let mut wanted: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for member in members {
        for topic in read_subscription(&member.metadata) {
            wanted.entry(topic).or_default().insert(&member.member_id);
        }
    }
    let found = cluster.metadata(Some(wanted.keys().map(String::as_str).collect())).await?.topics;
    let mut assigned: BTreeMap<&str, Vec<TopicPartition>> = BTreeMap::new();
    for topic in found {
        let Some(name) = topic.name else { continue };
        let Some(members) = wanted.get(name.as_str()) else { continue };
        for (member, range) in members.iter().zip(ranges(topic.partitions.len(), members.len())) {
            let partitions = range.map(|index| index as i32).collect();
            let part = TopicPartition::default().with_topic(topic_name(&name)).with_partitions(partitions);
            assigned.entry(member).or_default().push(part);
        }
    }
    let assignment = |member: &JoinGroupResponseMember| {
        let partitions = assigned.remove(member.member_id.as_str()).unwrap_or_default();
        let assignment = ConsumerProtocolAssignment::default().with_assigned_partitions(partitions);
        SyncGroupRequestAssignment::default()
            .with_member_id(member.member_id.clone())
            .with_assignment(encode_version_0(&assignment))
    };
    Ok(members.iter().map(assignment).collect())
}

/// Divides partitions into one range per member. If they do not divide evenly, the first ranges are longer by one.
fn ranges(partitions: usize, members: usize) -> impl Iterator<Item = std::ops::Range<usize>> {
    let (each, longer) = (partitions / members, partitions % members);
    (0..members).map(move |at| {
        let from = at * each + at.min(longer);
        from..from + each + usize::from(at < longer)
    })
}

/// Encodes a subscription or an assignment, which start with their version.
fn encode_version_0(message: &impl Encodable) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    message.encode(&mut bytes, 0).expect("version 0 has these fields");
    bytes.freeze()
}

/// The valid topic names in a member's subscription. A member with a malformed one gets no partitions.
fn read_subscription(metadata: &[u8]) -> Vec<String> {
    subscription_topics(metadata).into_iter().flatten().filter(|name| TopicName::new(name).is_ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_divided_into_ranges() {
        let divided = |partitions, members| ranges(partitions, members).collect::<Vec<_>>();
        assert_eq!(divided(7, 3), [0..3, 3..5, 5..7]);
        assert_eq!(divided(1, 2), [0..1, 1..1]);
    }

    #[test]
    fn a_malformed_subscription_has_no_topics() {
        let valid = encode_version_0(&ConsumerProtocolSubscription::default().with_topics(vec![text("a"), text("")]));
        assert_eq!(read_subscription(&valid), ["a"]);
        for malformed in [&[0, 0, 0x7f, 0xff, 0xff, 0xff][..], &valid[..8], &[]] {
            assert!(read_subscription(malformed).is_empty(), "{malformed:?}");
        }
    }
}
