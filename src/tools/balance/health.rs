//! What is wrong with a cluster, from what its brokers and controllers report.
//!
//! Invariant: a broker counts as working only if it has said so itself. The metadata of another broker may be old.

use super::overview::{PartitionState, is_caught_up};
use crate::types::is_internal;
use kafka_protocol::messages::describe_quorum_response::PartitionData;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What the nodes of a cluster report.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// The registered brokers, each with its fault if it has one.
    pub brokers: BTreeMap<i32, Option<BrokerFault>>,
    /// The partitions, by topic and number. Sizes and rates are not needed.
    pub partitions: BTreeMap<(String, i32), PartitionState>,
    /// The metadata quorum.
    pub quorum: QuorumResponse,
    /// The addresses of controllers that belong to another cluster with the same ID.
    pub namesakes: Vec<String>,
    /// The partitions whose leaders serve nothing, because the logs have later leader epochs than the metadata.
    pub refused: BTreeSet<(String, i32)>,
    /// Pairs of brokers of which the first gets no response from the second.
    pub failed_links: BTreeSet<(i32, i32)>,
    /// How long no broker has reached a controller, as far as they say.
    pub without_controller: Duration,
}

/// The response to a request for the active controller.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum QuorumResponse {
    /// The active controller has described the quorum.
    Described(Box<PartitionData>),
    /// A controller is active, but the client may not see the quorum, or the cluster has none.
    Hidden,
    /// No controller has responded.
    #[default]
    Missing,
}

/// What is wrong with a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BrokerFault {
    /// It does not respond, for this reason.
    Down(String),
    /// It accepts connections but does not respond, while no controller is active.
    Waiting,
    /// Its address belongs to a broker of the cluster with this id.
    OtherCluster(String),
    /// It responds, but the controllers have fenced it.
    Fenced,
    /// It is fenced, and its disk fails or does not respond.
    FencedWithFailedDisk,
    /// It cannot use its data directory, or its disk does not respond.
    DiskFailed,
    /// It cannot use some of its logs.
    LogFailed,
    /// It has no space for records.
    DiskFull,
    /// The records that it must keep leave no room within `max_size`.
    AtMaxSize,
    /// Its syncs take this long, or did so a moment ago.
    SlowDisk(Duration),
    /// It does not reach the active controller, although other brokers do.
    CutOff,
    /// It works, but some of its replicas are not in sync.
    Behind,
}

/// A reason why a cluster is not healthy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A broker has a fault.
    Broker(i32, BrokerFault),
    /// Both brokers serve clients, but the first gets no response from the second.
    FailedLink(i32, i32),
    /// No controller is active.
    NoController,
    /// This voter does not follow the active controller.
    Voter(i32),
    /// The controller at this address belongs to another cluster with the same ID.
    SecondCluster(String),
    /// Logs have later leader epochs than the metadata.
    OlderMetadata,
}

/// What clients notice of a partition's problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impact {
    /// It has no leader.
    NoLeader,
    /// Its leader does not serve clients, and has not been replaced.
    LeaderDown,
    /// Its leader runs, but serves nothing because of [`Cause::OlderMetadata`].
    LeaderRefuses,
    /// It rejects writes, at least those with `acks=all`.
    NoWrites,
    /// None, but it has fewer copies than it should.
    UnderReplicated,
}

/// A partition with a problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IllPartition {
    /// The topic and the number.
    pub partition: (String, i32),
    /// The effect on clients.
    pub impact: Impact,
    /// The replicas that are not in sync, or whose brokers are down.
    pub missing: Vec<i32>,
    /// The brokers whose faults may be the cause.
    pub suspects: Vec<i32>,
}

/// Everything that is wrong with a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diagnosis {
    /// A second cluster or older metadata, failed links, the faults of brokers by id, then those of controllers.
    pub causes: Vec<Cause>,
    /// The partitions with problems, by topic and number.
    pub partitions: Vec<IllPartition>,
}

impl Diagnosis {
    /// Whether nothing is wrong.
    pub fn is_healthy(&self) -> bool {
        self.causes.is_empty() && self.partitions.is_empty()
    }

    /// The partitions with this impact. The many internal ones come last.
    pub fn affected(&self, impact: Impact) -> Vec<&(String, i32)> {
        let with_impact = self.partitions.iter().filter(|ill| ill.impact == impact);
        let mut affected = Vec::from_iter(with_impact.map(|ill| &ill.partition));
        affected.sort_by_key(|(topic, _)| topic.starts_with("__"));
        affected
    }
}

impl Survey {
    /// Finds the problems and their causes.
    pub fn diagnose(&self) -> Diagnosis {
        let faulty = self.brokers.iter().filter_map(|(id, fault)| Some((*id, fault.clone()?)));
        let mut faults: BTreeMap<i32, BrokerFault> = faulty.collect();
        let mut partitions = Vec::new();
        for (name, state) in &self.partitions {
            let Some(ill) = self.examine(name, state) else { continue };
            for id in &ill.missing {
                if !self.brokers.contains_key(id) {
                    faults.entry(*id).or_insert_with(|| BrokerFault::Down("the cluster does not list it".into()));
                } else if self.is_serving(state.leader) && ill.impact != Impact::LeaderRefuses {
                    // Without a leader, a follower cannot catch up, and is not to blame.
                    faults.entry(*id).or_insert(BrokerFault::Behind);
                }
            }
            partitions.push(ill);
        }
        let mut causes: Vec<Cause> = self.namesakes.iter().cloned().map(Cause::SecondCluster).collect();
        if partitions.iter().any(|ill| ill.impact == Impact::LeaderRefuses) {
            causes.push(Cause::OlderMetadata);
        }
        let links = self.failed_links.iter().filter(|(from, to)| self.is_serving(*from) && self.is_serving(*to));
        causes.extend(links.map(|(from, to)| Cause::FailedLink(*from, *to)));
        causes.extend(faults.into_iter().map(|(id, fault)| Cause::Broker(id, fault)));
        causes.extend(self.quorum_causes());
        Diagnosis { causes, partitions }
    }

    fn examine(&self, name: &(String, i32), state: &PartitionState) -> Option<IllPartition> {
        let is_missing = |id: &i32| !state.isr.contains(id) || !self.is_serving(*id);
        let missing: Vec<i32> = state.replicas.iter().copied().filter(is_missing).collect();
        // Internal topics continue in the reserve.
        let is_full = !is_internal(&name.0)
            && matches!(self.brokers.get(&state.leader), Some(Some(BrokerFault::DiskFull | BrokerFault::AtMaxSize)));
        // Only a controller can remove a follower from the ISR. Until then, the leader waits for it.
        let is_blocked = self.quorum == QuorumResponse::Missing && state.isr.iter().any(|id| !self.is_serving(*id));
        let has_too_few = state.replicas.len() - missing.len() < state.min_isr.min(state.replicas.len());
        let impact = if state.leader < 0 {
            Impact::NoLeader
        } else if !self.is_serving(state.leader) {
            Impact::LeaderDown
        } else if self.refused.contains(name) {
            Impact::LeaderRefuses
        } else if is_full || is_blocked || has_too_few {
            Impact::NoWrites
        } else if !missing.is_empty() {
            Impact::UnderReplicated
        } else {
            return None;
        };
        let is_suspect = |id: &i32| match impact {
            Impact::NoLeader => self.brokers.get(id) != Some(&None),
            Impact::LeaderDown => !self.is_serving(*id),
            Impact::LeaderRefuses => false,
            Impact::NoWrites | Impact::UnderReplicated => missing.contains(id) || (is_full && *id == state.leader),
        };
        let suspects = state.replicas.iter().copied().filter(is_suspect).collect();
        Some(IllPartition { partition: name.clone(), impact, missing, suspects })
    }

    /// Whether a broker responds to clients.
    pub fn is_serving(&self, broker: i32) -> bool {
        use BrokerFault as Fault;
        self.brokers.get(&broker).is_some_and(|fault| match fault {
            None
            | Some(
                Fault::LogFailed
                | Fault::DiskFull
                | Fault::AtMaxSize
                | Fault::SlowDisk(_)
                | Fault::CutOff
                | Fault::Behind,
            ) => true,
            Some(Fault::Down(_) | Fault::Waiting | Fault::OtherCluster(_)) => false,
            Some(Fault::Fenced | Fault::FencedWithFailedDisk | Fault::DiskFailed) => false,
        })
    }

    fn quorum_causes(&self) -> Vec<Cause> {
        let quorum = match &self.quorum {
            QuorumResponse::Described(quorum) => quorum,
            QuorumResponse::Hidden => return Vec::new(),
            QuorumResponse::Missing => return vec![Cause::NoController],
        };
        let behind = quorum.current_voters.iter().filter(|voter| !is_caught_up(quorum, voter));
        let behind: BTreeSet<i32> = behind.map(|voter| voter.replica_id.0).collect();
        // A node with both roles that is down is one cause.
        let is_down = |id: &i32| matches!(self.brokers.get(id), Some(Some(BrokerFault::Down(_))));
        behind.into_iter().filter(|id| !is_down(id)).map(Cause::Voter).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::describe_quorum_response::ReplicaState;

    /// Three working brokers, and partitions with these leaders and ISRs on all of them.
    fn survey(partitions: &[(i32, &[i32])]) -> Survey {
        let partitions = (0..).zip(partitions).map(|(index, (leader, isr))| {
            let replicas = vec![1, 2, 3];
            let state =
                PartitionState { leader: *leader, replicas, isr: isr.to_vec(), min_isr: 2, ..Default::default() };
            (("t".into(), index), state)
        });
        let brokers = (1..=3).map(|id| (id, None)).collect();
        Survey { brokers, partitions: partitions.collect(), quorum: QuorumResponse::Hidden, ..Survey::default() }
    }

    fn impacts(survey: &Survey) -> Vec<Impact> {
        survey.diagnose().partitions.iter().map(|ill| ill.impact).collect()
    }

    fn down() -> BrokerFault {
        BrokerFault::Down("no response".into())
    }

    #[test]
    fn brokers_that_do_not_respond_count_even_if_the_metadata_has_them_in_sync() {
        let mut survey = survey(&[(1, &[1, 2, 3]), (2, &[1, 2, 3])]);
        assert!(survey.diagnose().is_healthy());
        survey.brokers.insert(2, Some(down()));
        assert_eq!(survey.diagnose().causes, [Cause::Broker(2, down())]);
        assert_eq!(impacts(&survey), [Impact::UnderReplicated, Impact::LeaderDown]);
        survey.brokers.insert(3, Some(BrokerFault::Fenced));
        assert_eq!(impacts(&survey), [Impact::NoWrites, Impact::LeaderDown]);
    }

    #[test]
    fn without_a_controller_a_dead_member_of_the_isr_stops_writes() {
        let mut survey = Survey { quorum: QuorumResponse::Missing, ..survey(&[(1, &[1, 2, 3]), (1, &[1, 2])]) };
        survey.brokers.insert(3, Some(down()));
        assert_eq!(impacts(&survey), [Impact::NoWrites, Impact::UnderReplicated]);
    }

    #[test]
    fn a_hanging_disk_stops_all_partitions_of_its_broker_and_a_failed_log_does_not() {
        let mut survey = Survey { quorum: QuorumResponse::Missing, ..survey(&[(1, &[1, 2, 3]), (3, &[1, 2, 3])]) };
        survey.brokers.extend([1, 2].map(|id| (id, Some(BrokerFault::DiskFailed))));
        assert_eq!(impacts(&survey), [Impact::LeaderDown, Impact::NoWrites]);
        survey.brokers.extend([1, 2].map(|id| (id, Some(BrokerFault::LogFailed))));
        assert_eq!(impacts(&survey), []);
    }

    #[test]
    fn a_follower_is_blamed_only_if_it_has_a_leader() {
        assert_eq!(survey(&[(1, &[1, 2])]).diagnose().causes, [Cause::Broker(3, BrokerFault::Behind)]);
        let mut leaderless = survey(&[(-1, &[1])]);
        leaderless.brokers.remove(&1);
        let diagnosis = leaderless.diagnose();
        assert!(matches!(diagnosis.causes[..], [Cause::Broker(1, BrokerFault::Down(_))]), "{diagnosis:?}");
        let ill = &diagnosis.partitions[0];
        assert_eq!((ill.impact, &ill.missing[..], &ill.suspects[..]), (Impact::NoLeader, &[1, 2, 3][..], &[1][..]));
    }

    #[test]
    fn a_leader_that_refuses_to_lead_is_offline_with_any_isr_and_its_followers_are_not_blamed() {
        let mut survey = survey(&[(1, &[1]), (1, &[1, 2, 3]), (1, &[1, 2, 3])]);
        survey.refused.extend([0, 1].map(|index| ("t".to_owned(), index)));
        assert_eq!(survey.diagnose().causes, [Cause::OlderMetadata]);
        assert_eq!(impacts(&survey), [Impact::LeaderRefuses; 2]);
    }

    #[test]
    fn a_leader_with_a_full_disk_takes_no_writes_and_few_replicas_need_not_reach_the_minimum() {
        let mut survey = survey(&[(1, &[1, 2, 3]), (2, &[1, 2, 3])]);
        survey.partitions.values_mut().for_each(|partition| partition.min_isr = 5);
        assert!(survey.diagnose().is_healthy());
        survey.brokers.insert(1, Some(BrokerFault::DiskFull));
        assert_eq!(impacts(&survey), [Impact::NoWrites]);
        let (_, led_by_full) = survey.partitions.pop_first().unwrap();
        survey.partitions.insert(("__consumer_offsets".into(), 0), led_by_full);
        assert_eq!(impacts(&survey), [], "internal topics continue in the reserve");
    }

    #[test]
    fn faults_of_nodes_count_without_any_partition() {
        let mut survey = Survey { quorum: QuorumResponse::Missing, ..survey(&[]) };
        assert_eq!(survey.diagnose().causes, [Cause::NoController]);
        let voter =
            |(id, at): (i32, i64)| ReplicaState::default().with_replica_id(id.into()).with_last_caught_up_timestamp(at);
        let voters = [(1, 60_000), (2, 59_500), (3, 1_000), (100, -1)].map(voter);
        survey.quorum =
            QuorumResponse::Described(Box::new(PartitionData::default().with_current_voters(voters.into())));
        survey.brokers.insert(3, Some(down()));
        assert_eq!(survey.diagnose().causes, [Cause::Broker(3, down()), Cause::Voter(100)]);
    }
}
