//! A group of any kind, whichever broker coordinates it.

use crate::admin::console::visit::Visit;
use crate::admin::problem::Problem;
use crate::coordinator::{DescribedMember, GroupKind};
use crate::handlers::share_positions;
use crate::types::{GroupId, Offset, TopicPartition};
use crate::wire::assigned_partitions;
use axum::http::StatusCode;
use std::fmt::Display;
use tokio::time::{Instant, timeout_at};

/// The members and offsets of a group.
pub(in crate::admin::console) struct Description {
    pub id: GroupId,
    pub kind: GroupKind,
    pub state: &'static str,
    pub assignor: String,
    pub members: Vec<Member>,
    pub positions: Vec<Position>,
}

/// A member of a group, with its assignment.
pub(in crate::admin::console) struct Member {
    pub id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    pub address: String,
    pub partitions: Vec<TopicPartition>,
}

/// How far a group has come in a partition.
pub(in crate::admin::console) struct Position {
    pub partition: TopicPartition,
    /// The committed offset, or the start offset of a share group.
    pub offset: Option<Offset>,
    pub metadata: String,
    /// The unfinished records of a share group.
    pub lag: Option<i64>,
}

impl Member {
    pub(in crate::admin::console) fn new(
        id: &str,
        client_id: &str,
        host: &str,
        partitions: Vec<TopicPartition>,
    ) -> Member {
        let address = host.trim_start_matches('/').to_owned();
        Member { id: id.into(), instance_id: None, client_id: client_id.into(), address, partitions }
    }
}

impl Position {
    pub(in crate::admin::console) fn new(partition: TopicPartition, offset: Option<Offset>) -> Position {
        Position { partition, offset, metadata: String::new(), lag: None }
    }
}

impl Description {
    /// A classic or consumer group that this broker coordinates, without its offsets.
    pub(super) fn of_consumers(visit: &Visit, id: &GroupId) -> Result<Description, Problem> {
        let group = visit.services().groups.describe(id).map_err(|error| unavailable(id, &error))?;
        let group = group.ok_or_else(|| Problem::unknown(&format!("group {id}")))?;
        let member = |of: &DescribedMember| Member {
            instance_id: of.instance_id.as_deref().map(str::to_owned),
            ..Member::new(of.id.as_str(), &of.client_id, &of.client_host, assigned_partitions(&of.assignment))
        };
        let (members, positions) = (group.members.iter().map(member).collect(), Vec::new());
        Ok(Description {
            id: id.clone(),
            kind: group.kind,
            state: group.state,
            assignor: group.protocol,
            members,
            positions,
        })
    }

    /// A share group that this broker coordinates. Start offsets that have not arrived by `deadline` are unknown.
    pub(super) fn of_share_group(visit: &Visit, id: &GroupId, deadline: Instant) -> Result<Description, Problem> {
        let (services, image) = (visit.services(), visit.services().image());
        let group = services.groups.describe_share_group(id).map_err(|error| unavailable(id, &error))?;
        let name =
            |(topic, partition)| Some(TopicPartition { topic: image.topic_by_id(topic)?.name.clone(), partition });
        let members = group.members.iter().map(|of| {
            let assigned = of.assigned.iter().flat_map(|(topic, indexes)| indexes.iter().map(|index| (*topic, *index)));
            let (client_id, host) = (&of.subscription.client_id, &of.subscription.client_host);
            Member::new(of.id.as_str(), client_id, host, assigned.filter_map(name).collect())
        });
        let read = group.partitions.iter().flat_map(|(topic, indexes)| indexes.iter().map(|index| (*topic, *index)));
        let asked = share_positions(services, id, read.clone().collect());
        let stored = visit.wait(async { timeout_at(deadline, asked).await }).unwrap_or_default();
        let positions = read.enumerate().filter_map(|(at, partition)| {
            let stored = stored.get(at).and_then(|position| position.as_ref().ok());
            let position = Position::new(name(partition)?, stored.and_then(|stored| stored.start));
            Some(Position { lag: stored.and_then(|stored| stored.lag), ..position })
        });
        let (members, positions, assignor) = (members.collect(), positions.collect(), String::new());
        Ok(Description { id: id.clone(), kind: GroupKind::Share, state: group.state, assignor, members, positions })
    }
}

fn unavailable(id: &GroupId, error: &dyn Display) -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        format!("Could not describe group {id}: {error}. Try again in a moment."),
    )
}
