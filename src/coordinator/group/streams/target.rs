//! When a heartbeat begins a new group epoch, and when it computes a target assignment.
//!
//! Source: `GroupMetadataManager.maybeUpdateStreamsTargetAssignment`, `TargetAssignmentBuilder`.

use super::assignor::{self, Candidate};
use super::record::{NO_TOPOLOGY_EPOCH, StreamsGroupMetadata, StreamsGroupRecord};
use super::requester::Requester;
use super::tasks::Tasks;
use super::topics::ConfiguredTopology;
use super::topology::Topology;
use super::{StreamsGroup, StreamsGroupContext};
use crate::config::StreamsGroupSettings;
use crate::group::modern::TargetMetadata;
use crate::types::{MemberEpoch, MemberId, TimestampMs};
use klamm_base::runtime::logging::info;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;

/// The target assignment after a heartbeat.
pub(super) struct Target {
    pub epoch: MemberEpoch,
    /// The part of the member; `None` if it has joined since.
    pub own: Option<Arc<Tasks>>,
    /// Whether the group is in a later epoch.
    pub is_outdated: bool,
    /// The end of the initial rebalance delay, while it lasts.
    pub delayed_until: Option<Instant>,
}

impl StreamsGroup {
    /// Increases the group epoch if members, topics or settings have changed, and computes a target assignment for it if that is due.
    pub(super) fn update_target(
        &self,
        from: &Requester<'_>,
        new_topology: Option<&Arc<Topology>>,
        configured: &ConfiguredTopology,
        cx: &StreamsGroupContext<'_>,
        records: &mut Vec<StreamsGroupRecord>,
    ) -> Target {
        let topology_epoch = new_topology.unwrap_or(&self.variant.topology).epoch;
        let mut metadata = StreamsGroupMetadata {
            topics_hash: configured.topics_hash,
            ready_topology_epoch: if configured.obstacle.is_none() { topology_epoch } else { NO_TOPOLOGY_EPOCH },
            assignment_configs: assignment_configs(&cx.settings),
            ..self.variant.stored
        };
        let mut epoch = self.epoch;
        if new_topology.is_some() || has_changed(from) || metadata != self.variant.stored {
            if let Some(obstacle) = &configured.obstacle
                && (self.members.is_empty() || metadata != self.variant.stored)
            {
                info!(group = %self.id, reason = obstacle.detail, "streams group is not ready");
            }
            epoch = epoch.next();
            metadata.epoch = epoch;
            records.push(StreamsGroupRecord::Group(Some(metadata)));
        }
        let now = cx.now.instant;
        let delayed_until =
            if self.members.is_empty() { Some(now + cx.settings.initial_delay) } else { self.variant.delayed_until };
        let delayed_until = delayed_until.filter(|until| *until > now);
        // One assignment covers several changes in a row. A member that is alone need not wait for others.
        let is_due = delayed_until.is_none()
            && (self.is_alone(from) || cx.now.has_passed(cx.settings.assignment_interval, self.target.made_at));
        if epoch <= self.target.epoch || !is_due {
            let own = from.known.and_then(|known| known.target.clone());
            return Target { epoch: self.target.epoch, own, is_outdated: epoch > self.target.epoch, delayed_until };
        }
        let own = self.assign(from, configured, cx, records);
        // A group that becomes ready need not wait for the assignment interval.
        let made_at = if configured.obstacle.is_none() { cx.now.time } else { TimestampMs(0) };
        records.push(StreamsGroupRecord::TargetEpoch(Some(TargetMetadata { epoch, made_at })));
        info!(group = %self.id, group_epoch = %epoch, "computed a new target assignment");
        Target { epoch, own, is_outdated: false, delayed_until }
    }

    /// Adds a record for each member whose target changes. Returns that of the requester.
    fn assign(
        &self,
        from: &Requester<'_>,
        configured: &ConfiguredTopology,
        cx: &StreamsGroupContext<'_>,
        records: &mut Vec<StreamsGroupRecord>,
    ) -> Option<Arc<Tasks>> {
        let former = |process: &str| self.variant.departures.tasks(process, cx.now.instant);
        let others = self.members.iter().filter(|(id, _)| !from.is(id)).map(|(id, member)| {
            let process = &member.metadata.process;
            (
                id,
                Candidate {
                    process,
                    target: member.target.as_deref(),
                    offsets: Some(&member.offsets),
                    former: former(process),
                },
            )
        });
        let requester = Candidate {
            process: &from.metadata.process,
            target: from.known.and_then(|known| known.target.as_deref()),
            offsets: from.request.offsets.as_ref().or(from.known.map(|known| &known.offsets)),
            former: former(&from.metadata.process),
        };
        let (ids, candidates): (Vec<&MemberId>, Vec<Candidate<'_>>) = others.chain([(from.id(), requester)]).unzip();
        let targets = assignor::assign(&configured.subtopologies, &candidates, cx.settings.standby_replicas);
        let mut last = None;
        for ((id, candidate), target) in ids.into_iter().zip(&candidates).zip(targets) {
            let target = Arc::new(target);
            if candidate.target != Some(&target) {
                records.push(StreamsGroupRecord::Target(id.clone(), Some(target.clone())));
            }
            last = Some(target);
        }
        last
    }
}

/// Whether the member is new or has changed. A static member may return with another client id or address without a new epoch.
fn has_changed(from: &Requester<'_>) -> bool {
    match from.known {
        None => true,
        Some(known) if from.request.instance.is_some() => !known.metadata.is_placed_like(&from.metadata),
        Some(known) => !Arc::ptr_eq(&known.metadata, &from.metadata),
    }
}

/// The settings whose change needs a new target assignment, as Kafka stores them.
fn assignment_configs(settings: &StreamsGroupSettings) -> BTreeMap<Arc<str>, Arc<str>> {
    let mut configs = BTreeMap::from([("num.standby.replicas".into(), settings.standby_replicas.to_string().into())]);
    if !settings.rack_aware_tags.is_empty() {
        configs.insert("rack.aware.assignment.tags".into(), settings.rack_aware_tags.join(",").into());
    }
    configs
}
