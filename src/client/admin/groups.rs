//! Lists, describes and deletes groups of all kinds.

use super::{ANY_NAME, Admin, ask_each, is_transient, topic_partitions};
use crate::types::{GroupId, GroupKind, TopicPartition};
use crate::wire::{ErrorCode, assigned_partitions};
use crate::{Destination, Error, check, text};
use kafka_protocol::messages::{
    self, ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest,
    ShareGroupDescribeRequest, consumer_group_describe_response, describe_groups_response,
    share_group_describe_response,
};
use std::collections::BTreeMap;

/// The state that old brokers return for a group that does not exist or does not use the classic protocol.
pub(super) const DEAD: &str = "Dead";

/// A group in a list.
pub struct ListedGroup {
    pub id: GroupId,
    /// The broker that has listed it.
    pub coordinator: i32,
    /// `None` for other kinds, and if the broker is too old to return it.
    pub kind: Option<GroupKind>,
    pub state: String,
    pub protocol_type: String,
}

/// A group of any kind, with its members.
pub struct Group {
    pub id: GroupId,
    /// The broker that has described it; `None` if none could.
    pub coordinator: Option<i32>,
    pub kind: GroupKind,
    pub state: String,
    pub assignor: String,
    pub members: Vec<Member>,
    /// The tasks of a streams group.
    pub tasks: Vec<Task>,
    /// The topics in its topology.
    pub topics: Vec<String>,
    /// Why a streams group is not ready.
    pub obstacle: Option<String>,
}

/// A task of a streams group. Members are indexes into [`Group::members`].
pub struct Task {
    /// Its name in Kafka Streams: subtopology and partition, such as `0_3`.
    pub id: String,
    /// The partitions that it reads.
    pub partitions: Vec<TopicPartition>,
    /// The member that runs it; `None` while it moves.
    pub active: Option<usize>,
    /// The members that keep a copy of its state.
    pub standbys: Vec<usize>,
}

/// A member of a group, with its assignment.
pub struct Member {
    pub id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    pub address: String,
    pub partitions: Vec<TopicPartition>,
}

impl Group {
    /// Whether the description stands for a group that does not exist.
    pub fn is_dead(&self) -> bool {
        self.state == DEAD
    }

    fn dead(id: &str) -> Group {
        Group::new(id.into(), GroupKind::Classic, DEAD, "", Vec::new())
    }

    /// A group without tasks.
    fn new(id: GroupId, kind: GroupKind, state: &str, assignor: &str, members: Vec<Member>) -> Group {
        Group {
            id,
            coordinator: None,
            kind,
            state: state.into(),
            assignor: assignor.into(),
            members,
            tasks: Vec::new(),
            topics: Vec::new(),
            obstacle: None,
        }
    }
}

impl Admin {
    /// The groups that a broker coordinates.
    pub async fn list_groups(&self, broker: i32) -> Result<Vec<ListedGroup>, Error> {
        let response = self.ask(Destination::Broker(broker), |_| ListGroupsRequest::default()).await?;
        check(response.error_code, None, format!("could not list groups of broker {broker}"))?;
        let groups = response.groups.iter().map(|group| ListedGroup {
            id: group.group_id.as_str().into(),
            coordinator: broker,
            kind: GroupKind::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(&group.group_type)),
            state: group.group_state.to_string(),
            protocol_type: group.protocol_type.to_string(),
        });
        Ok(groups.collect())
    }

    /// The groups of all brokers, by name.
    pub async fn all_groups(&self) -> Result<BTreeMap<String, ListedGroup>, Error> {
        let groups = ask_each(self.router.brokers(), |broker| self.list_groups(broker)).await.complete()?;
        Ok(groups.into_iter().map(|group| (group.id.to_string(), group)).collect())
    }

    /// Checks that a broker's list of groups is complete, because the user may describe any group.
    pub async fn check_group_access(&self, broker: i32) -> Result<(), Error> {
        match self.describe_groups(broker, GroupKind::Classic, &[ANY_NAME.into()]).await?.pop() {
            Some(Err(error)) if error.error_code() == Some(ErrorCode::GroupAuthorizationFailed) => Err(error),
            _ => Ok(()),
        }
    }

    /// A group of any kind. For one that does not exist, old brokers return a dead group instead of an error.
    pub async fn describe_group(&self, id: &str) -> Result<Group, Error> {
        let coordinator = self.router.find(Destination::Group(id)).await?;
        let ids = [GroupId::from(id)];
        let classic = self.describe_groups(coordinator, GroupKind::Classic, &ids).await?.pop();
        let classic =
            classic.ok_or_else(|| Error::Usage(format!("the broker returned no description of group {id}")))?;
        if classic.as_ref().is_ok_and(|group| !group.is_dead()) {
            return classic;
        }
        for kind in [GroupKind::Consumer, GroupKind::Share, GroupKind::Streams] {
            let found = match self.describe_groups(coordinator, kind, &ids).await {
                Err(Error::Unsupported { .. }) => continue,
                found => found?.pop(),
            };
            match found {
                Some(Ok(group)) => return Ok(group),
                Some(Err(error))
                    if error.is_retriable() || error.error_code() == Some(ErrorCode::TopicAuthorizationFailed) =>
                {
                    return Err(error);
                }
                _ => {}
            }
        }
        classic
    }

    /// The group whose offsets an operation needs. One that does not exist or cannot be described is dead, and may still have offsets.
    /// Waits for a coordinator that is starting or moving.
    pub async fn find_group(&self, id: &str) -> Result<Group, Error> {
        match self.router.retry(|| self.describe_group(id), is_transient).await {
            Err(error @ Error::Refused(_)) if !error.is_retriable() => Ok(Group::dead(id)),
            found => found,
        }
    }

    /// Describes groups of one kind at their coordinator, with one request.
    pub(super) async fn describe_groups(
        &self,
        coordinator: i32,
        kind: GroupKind,
        ids: &[GroupId],
    ) -> Result<Vec<Result<Group, Error>>, Error> {
        let to = Destination::Broker(coordinator);
        let ids = ids.iter().map(|id| messages::GroupId(text(id.as_str()))).collect();
        let mut groups: Vec<Result<Group, Error>> = match kind {
            GroupKind::Classic => {
                let request = DescribeGroupsRequest::default().with_groups(ids);
                self.ask(to, |_| request).await?.groups.iter().map(classic_group).collect()
            }
            GroupKind::Consumer => {
                let request = ConsumerGroupDescribeRequest::default().with_group_ids(ids);
                self.ask(to, |_| request).await?.groups.iter().map(consumer_group).collect()
            }
            GroupKind::Share => {
                let request = ShareGroupDescribeRequest::default().with_group_ids(ids);
                self.ask(to, |_| request).await?.groups.iter().map(share_group).collect()
            }
            GroupKind::Streams => self.describe_streams_groups(to, ids).await?,
        };
        groups.iter_mut().flatten().for_each(|group| group.coordinator = Some(coordinator));
        Ok(groups)
    }

    /// Deletes a group without members, with its offsets.
    pub async fn delete_group(&self, id: &str) -> Result<(), Error> {
        let request = DeleteGroupsRequest::default().with_groups_names(vec![messages::GroupId(text(id))]);
        let response = self.ask(Destination::Group(id), |_| request).await?;
        response.results.iter().try_for_each(|result| check(result.error_code, None, format!("group {id}")))
    }
}

fn classic_group(found: &describe_groups_response::DescribedGroup) -> Result<Group, Error> {
    let id = GroupId::from(found.group_id.as_str());
    check(found.error_code, found.error_message.as_deref(), format!("group {id}"))?;
    let members = found.members.iter().map(|member| Member {
        id: member.member_id.to_string(),
        instance_id: member.group_instance_id.as_deref().map(str::to_owned),
        client_id: member.client_id.to_string(),
        address: address(&member.client_host),
        partitions: assigned_partitions(&member.member_assignment),
    });
    Ok(Group::new(id, GroupKind::Classic, &found.group_state, &found.protocol_data, members.collect()))
}

fn consumer_group(found: &consumer_group_describe_response::DescribedGroup) -> Result<Group, Error> {
    let id = GroupId::from(found.group_id.as_str());
    check(found.error_code, found.error_message.as_deref(), format!("group {id}"))?;
    let members = found.members.iter().map(|member| {
        let topics = member.assignment.topic_partitions.iter();
        Member {
            id: member.member_id.to_string(),
            instance_id: member.instance_id.as_deref().map(str::to_owned),
            client_id: member.client_id.to_string(),
            address: address(&member.client_host),
            partitions: topics.flat_map(|topic| topic_partitions(&topic.topic_name, &topic.partitions)).collect(),
        }
    });
    Ok(Group::new(id, GroupKind::Consumer, &found.group_state, &found.assignor_name, members.collect()))
}

fn share_group(found: &share_group_describe_response::DescribedGroup) -> Result<Group, Error> {
    let id = GroupId::from(found.group_id.as_str());
    check(found.error_code, found.error_message.as_deref(), format!("group {id}"))?;
    let members = found.members.iter().map(|member| {
        let topics = member.assignment.topic_partitions.iter();
        Member {
            id: member.member_id.to_string(),
            instance_id: None,
            client_id: member.client_id.to_string(),
            address: address(&member.client_host),
            partitions: topics.flat_map(|topic| topic_partitions(&topic.topic_name, &topic.partitions)).collect(),
        }
    });
    Ok(Group::new(id, GroupKind::Share, &found.group_state, &found.assignor_name, members.collect()))
}

/// A client's address without the slash of Java's notation.
pub(super) fn address(host: &str) -> String {
    host.trim_start_matches('/').to_owned()
}
