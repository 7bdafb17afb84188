//! Heartbeats: members join, bring the topology, and reconcile their assignments.
//!
//! A client reports its tasks when they have changed, and after a request has failed. So a report that differs from the member's
//! assignment gets that assignment again: the last response may have been lost.
//!
//! Source: `GroupMetadataManager.streamsGroupHeartbeat`.

use super::assignment::{CurrentAssignment, Reconciliation, Role};
use super::member::StreamsMember;
use super::message::{StreamsCompletion, StreamsGroupResult, StreamsHeartbeat, StreamsReply};
use super::record::{StreamsGroupRecord, member_tombstones};
use super::requester::Requester;
use super::status::{Status, StatusCode};
use super::target::Target;
use super::tasks::{TaskId, Tasks};
use super::topics::{self, ConfiguredTopology, InvalidTopology};
use super::topology::Topology;
use super::{StreamsGroup, StreamsGroupContext};
use crate::group::error::{DetailedGroupError, GroupError};
use crate::group::modern::{HeartbeatAction, WAITING_HEARTBEATS, check_instance, unreleased_instance_error};
use crate::runtime::result::CoordinatorResult;
use crate::types::MemberEpoch;
use klamm_base::runtime::logging::{debug, info};
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

/// The time until the next heartbeat of a member whose request creates the internal topics.
const CREATION_INTERVAL: Duration = Duration::from_millis(100);

impl StreamsGroup {
    /// Decides what a heartbeat changes.
    ///
    /// # Errors
    /// The member is not, or no longer, in the group, or its topology is refused.
    pub fn heartbeat(
        &self,
        request: &StreamsHeartbeat,
        cx: &StreamsGroupContext<'_>,
    ) -> Result<StreamsGroupResult, DetailedGroupError> {
        match request.action {
            HeartbeatAction::Join => self.update_member(&self.find_joining(request, cx)?, cx),
            HeartbeatAction::Stay(epoch) => self.update_member(&self.find_staying(request, epoch)?, cx),
            HeartbeatAction::Leave | HeartbeatAction::LeaveForNow => self.leave(request),
        }
    }

    fn find_joining<'a>(
        &'a self,
        request: &'a StreamsHeartbeat,
        cx: &StreamsGroupContext<'_>,
    ) -> Result<Requester<'a>, DetailedGroupError> {
        let id = &request.member_id;
        let owner = request.instance.as_ref().and_then(|instance| self.variant.static_members.get(instance));
        let Some((former, known)) = owner.filter(|owner| *owner != id).and_then(|id| self.members.get_key_value(id))
        else {
            return Ok(Requester::new(request, MemberEpoch::FIRST, self.admit_member(id, cx.settings.size_max)?));
        };
        // A member that is in the group under its new id would lose its tasks without having revoked them.
        if known.current.epoch != MemberEpoch::AWAY || self.members.contains_key(id) {
            return Err(unreleased_instance_error(id, request.instance.as_deref().unwrap_or_default(), former));
        }
        info!(group = %self.id, member = %id, previous_member = %former, "static member returned");
        Ok(Requester { former: Some(former), ..Requester::new(request, MemberEpoch::FIRST, Some(known)) })
    }

    fn find_staying<'a>(
        &'a self,
        request: &'a StreamsHeartbeat,
        epoch: MemberEpoch,
    ) -> Result<Requester<'a>, DetailedGroupError> {
        let member = self.find(request)?;
        let current = &member.current;
        // The response with the current epoch may have been lost.
        let holds_all = |owned: &Tasks| owned.iter().all(|task| current.holds(task));
        let is_previous = epoch == current.previous && request.owned.as_ref().is_some_and(holds_all);
        if epoch > current.epoch || (epoch < current.epoch && !is_previous) {
            return Err(Self::fenced_epoch_error(epoch, current.epoch, ""));
        }
        Ok(Requester::new(request, epoch, Some(member)))
    }

    /// The member with the request's id and, if it is static, its instance id.
    pub(super) fn find(&self, request: &StreamsHeartbeat) -> Result<&StreamsMember, DetailedGroupError> {
        check_instance(&self.variant.static_members, &request.member_id, request.instance.as_ref())?;
        self.find_member(&request.member_id)
    }

    /// Updates the member's metadata, the topology and the target assignment if necessary, and the member's current assignment.
    fn update_member(
        &self,
        from: &Requester<'_>,
        cx: &StreamsGroupContext<'_>,
    ) -> Result<StreamsGroupResult, DetailedGroupError> {
        let Requester { request, known, .. } = *from;
        let new_topology = self.new_topology(from)?;
        let configured = match new_topology {
            Some(topology) => Arc::new(topics::configure(topology, cx.image)?),
            None => self.configured(cx.image)?,
        };
        check_owned(from, &configured)?;
        let mut records = member_records(from);
        records.extend(new_topology.map(|topology| StreamsGroupRecord::Topology(Some(topology.clone()))));
        let target = self.update_target(from, new_topology, &configured, cx, &mut records);
        let current = self.next_assignment(from, &target);

        let is_new = known.is_none() || from.former.is_some();
        let has_changed = matches!(current, Cow::Owned(_)) && known.is_none_or(|known| known.current != *current);
        let sends_tasks = from.joins()
            || (has_changed && known.is_some_and(|known| known.current.assigned != current.assigned))
            || request.owned.as_ref().is_some_and(|owned| *owned != current.assigned);
        let endpoints_epoch = self.endpoints_epoch(from, &current.assigned, &configured);
        let sends_endpoints = endpoints_epoch != request.endpoints_epoch;
        let reply = StreamsReply {
            epoch: current.epoch,
            interval: interval(from, &target, &current, &configured, cx),
            statuses: self.statuses(from, new_topology.unwrap_or(&self.variant.topology), &target, &configured, cx),
            tasks: sends_tasks.then(|| current.assigned.clone()),
            endpoints_epoch,
            endpoints: sends_endpoints.then(|| self.endpoints(from, &current.assigned, &configured)),
            missing_topics: configured.missing.clone(),
        };
        if is_new || has_changed {
            debug!(group = %self.id, member = %from.id(), member_epoch = %current.epoch, state = ?current.state, "updated member assignment");
            records.push(StreamsGroupRecord::Current(from.id().clone(), Some(current.into_owned())));
        }
        let completion = StreamsCompletion {
            member: from.id().clone(),
            has_joined: from.joins(),
            offsets: request.offsets.clone(),
            end_offsets: request.end_offsets.clone(),
            configured: Some(configured),
            delayed_until: target.delayed_until,
            shuts_down: request.shuts_down,
        };
        Ok(CoordinatorResult { records, reply, completion })
    }

    /// The topology of the request if it replaces that of the group. Only a member without others can bring a new one.
    fn new_topology<'a>(&self, from: &Requester<'a>) -> Result<Option<&'a Arc<Topology>>, DetailedGroupError> {
        let stored = &self.variant.topology;
        match &from.request.topology {
            None => Ok(None),
            Some(topology) if self.members.is_empty() && stored.subtopologies.is_empty() => Ok(Some(topology)),
            Some(topology) if topology.is_same_as(stored) => Ok(None),
            Some(topology) if self.is_alone(from) => {
                info!(group = %self.id, member = %from.id(), "member brought a new topology");
                Ok(Some(topology))
            }
            Some(topology) if topology.epoch < stored.epoch => Ok(None),
            Some(_) => {
                info!(group = %self.id, client_id = %from.request.client_id, members = self.members.len(),
                    "refused a member with another topology; stop all instances of the application before you start its new version");
                let message = "Topology updates are not supported yet.".to_owned();
                Err(DetailedGroupError::new(GroupError::InvalidRequest, message))
            }
        }
    }

    /// Whether the group has no other member.
    pub(super) fn is_alone(&self, from: &Requester<'_>) -> bool {
        self.members.len() == usize::from(from.known.is_some())
    }

    /// The member's assignment after its next step towards the target.
    fn next_assignment<'a>(&self, from: &Requester<'a>, target: &Target) -> Cow<'a, CurrentAssignment> {
        let current = match from.known.map(|known| &known.current) {
            // A returning member keeps its tasks, but has not confirmed any epoch.
            Some(current) if current.epoch == MemberEpoch::AWAY => {
                let epoch = MemberEpoch::FIRST;
                Cow::Owned(CurrentAssignment { epoch, previous: epoch, ..current.clone() })
            }
            Some(current) => Cow::Borrowed(current),
            None => Cow::Owned(CurrentAssignment::default()),
        };
        if current.is_reconciled(target.epoch) {
            return current;
        }
        let is_free = |task: &TaskId, role| {
            let others = self.variant.holders.get(task).into_iter().flatten().filter(|holder| !from.is(holder));
            others.filter_map(|holder| self.members.get(holder)).all(|other| {
                other.metadata.process != from.metadata.process && !(role == Role::Active && other.current.runs(task))
            })
        };
        let owned = from.request.owned.as_ref();
        let none = Tasks::default();
        let tasks = target.own.as_deref().unwrap_or(&none);
        let to = Reconciliation { epoch: target.epoch, target: tasks, owned, confirmed: from.epoch };
        Cow::Owned(current.reconcile(&to, is_free))
    }

    /// The statuses of a reply, in Kafka's order.
    fn statuses(
        &self,
        from: &Requester<'_>,
        topology: &Topology,
        target: &Target,
        configured: &ConfiguredTopology,
        cx: &StreamsGroupContext<'_>,
    ) -> Vec<Status> {
        let mut statuses = Vec::new();
        let own_epoch = from.metadata.topology_epoch;
        if own_epoch < topology.epoch {
            let detail = format!(
                "The member's topology epoch {own_epoch} is behind the group's topology epoch {}.",
                topology.epoch
            );
            statuses.push(Status { code: StatusCode::StaleTopology, detail });
        }
        // Kafka also sends this status to members that have tasks, whose threads then stop counting as running.
        if target.is_outdated && target.own.as_ref().is_none_or(|own| own.is_empty()) {
            let setting =
                if target.delayed_until.is_some() { "initial rebalance delay" } else { "assignment interval" };
            let detail = format!("Assignment delayed due to the configured {setting}.");
            statuses.push(Status { code: StatusCode::AssignmentDelayed, detail });
        }
        statuses.extend(configured.obstacle.clone());
        if let Some(member) = self.variant.shutdown_by.as_ref().or(from.request.shuts_down.then_some(from.id())) {
            let detail = format!(
                "Streams group member {member} encountered a fatal error and requested a shutdown for the entire application."
            );
            statuses.push(Status { code: StatusCode::ShutdownApplication, detail });
        }
        let tags = cx.settings.rack_aware_tags.iter().map(String::as_str);
        let missing: Vec<&str> = tags.filter(|tag| !from.metadata.tags.contains_key(*tag)).collect();
        if !missing.is_empty() {
            let detail = format!(
                "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via \
                 'client.tag.<tagKey>' in your Streams config.",
                missing.join(", ")
            );
            statuses.push(Status { code: StatusCode::MissingClientTags, detail });
        }
        statuses
    }
}

impl From<InvalidTopology> for DetailedGroupError {
    fn from(error: InvalidTopology) -> DetailedGroupError {
        DetailedGroupError::new(GroupError::InvalidTopology, error.to_string())
    }
}

/// The records that add the member, change its metadata, or give it a new id.
fn member_records(from: &Requester<'_>) -> Vec<StreamsGroupRecord> {
    let mut records: Vec<StreamsGroupRecord> = from.former.into_iter().flat_map(member_tombstones).collect();
    if from.former.is_some() || from.known.is_none_or(|known| !Arc::ptr_eq(&known.metadata, &from.metadata)) {
        records.push(StreamsGroupRecord::Member(from.id().clone(), Some(from.metadata.clone())));
    }
    if let Some(target) = from.former.and(from.known).and_then(|known| known.target.clone()) {
        records.push(StreamsGroupRecord::Target(from.id().clone(), Some(target)));
    }
    records
}

/// Refuses tasks that do not exist, unless the member got them before their topic was replaced by a smaller one.
fn check_owned(from: &Requester<'_>, configured: &ConfiguredTopology) -> Result<(), DetailedGroupError> {
    let mut owned = from.request.owned.iter().flat_map(Tasks::iter).filter(|_| configured.obstacle.is_none());
    let is_valid = |task| configured.has_task(task) || from.known.is_some_and(|known| known.current.holds(task));
    let Some(TaskId { subtopology, partition }) = owned.find(|task| !is_valid(*task)) else { return Ok(()) };
    let message = match configured.subtopologies.get(subtopology) {
        None => format!("Subtopology {subtopology} does not exist in the topology."),
        Some(found) => format!(
            "Task {partition} for subtopology {subtopology} is invalid. Number of tasks for this subtopology: {}",
            found.task_count
        ),
    };
    Err(DetailedGroupError::new(GroupError::InvalidRequest, message))
}

/// The time until the member's next heartbeat. It is short while the member is likely to get or lose tasks.
fn interval(
    from: &Requester<'_>,
    target: &Target,
    current: &CurrentAssignment,
    configured: &ConfiguredTopology,
    cx: &StreamsGroupContext<'_>,
) -> Duration {
    let now = cx.now.instant;
    let usual = cx.settings.heartbeat_interval;
    // The threads of an application start together, and the first ones must soon share their tasks.
    let is_new = from.joins() || from.known.and_then(|known| known.joined_at).is_some_and(|at| now < at + usual);
    let shorter = match (configured.obstacle.as_ref().map(|status| status.code), target.delayed_until) {
        (None | Some(StatusCode::MissingInternalTopics), Some(until)) => until - now + Duration::from_millis(1),
        (Some(StatusCode::MissingInternalTopics), None) => CREATION_INTERVAL,
        (None, None) if is_new || target.own.is_none() || !current.is_reconciled(target.epoch) => {
            usual / WAITING_HEARTBEATS
        }
        // A client waits only two intervals for a missing source topic.
        _ => usual,
    };
    shorter.min(usual)
}
