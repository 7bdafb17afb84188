//! The commands that change the cluster's metadata.
//!
//! Invariants:
//! * a pure function of the image, the command and the time decides each command, and returns the records and the reply. The records are
//!   applied only to the image that they were decided on; if it has changed, the command is decided again;
//! * only one command is decided at a time;
//! * the commands of users are within the limits of `limits.rs`;
//! * each reply carries the index of an image that shows the change, so that the caller can wait for its effects.
//!
//! A [`Controller`] exists only on a node with the metadata log. A broker reaches the active one through its [`Membership`].
//!
//! The handlers of the administration APIs and the start of the broker call this module. Source: Kafka's `QuorumController`.

mod acls;
mod broker;
mod cluster;
mod configs;
mod contracts;
mod error;
mod features;
mod initial_metadata;
mod limits;
mod membership;
mod mirrors;
mod partitions;
mod placement;
mod quotas;
mod risky_elections;
mod scram;
mod share_settings;
mod takeover;
mod tiering;
mod topic;

#[cfg(test)]
mod tests;

pub use crate::quorum::{
    Fetched, Leader, ProposeError, Quorum, QuorumMember, QuorumState, Voter, VoterEndpoint, VoterError,
};
pub use acls::{AclFilter, DeletedAcls, PatternFilter};
pub use broker::BrokerRegistration;
pub use cluster::ClusterSettings;
pub use configs::{Changed, ConfigChanges, ConfigOperation, ConfiguredResource, OtherOverrides};
pub use error::{Error, TopicError};
pub use features::{Direction, FeatureUpdate, InvalidUpdate, check_finalized};
pub use initial_metadata::{InitialMetadata, InitialUser};
pub use membership::Membership;
pub use partitions::{CreatedPartitions, NewPartitions};
pub use quotas::{AlteredQuotas, QuotaChanges};
pub use scram::{AlteredScram, InvalidScramChange, ScramChange};
pub use takeover::Takeover;
pub use topic::{Created, Creator, Deleted, DeletedTopic, NewTopic, PARTITIONS_PER_REQUEST_MAX, TopicToDelete};

use crate::config::{DynamicConfigError, DynamicLevel, DynamicSettings};
use crate::metadata::records::{MetadataRecord, NoOpRecord, RemoveTopicRecord};
use crate::metadata::{Acl, ClusterImage};
use crate::quorum::Change;
use crate::quota::MutationQuota;
use crate::runtime::Clock;
use crate::storage::CopyKind;
use crate::types::{BackupStamp, BrokerEpoch, BrokerId, Offset, TimestampMs, TopicId};
use cluster::ClusterState;
use risky_elections::{RiskyElection, RiskyElections};
use std::collections::{BTreeMap, HashSet};
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use uuid::Uuid;

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// Checks the settings of a topic or a group. The error is a message for the client.
pub type ConfigCheck<'a> = dyn Fn(&BTreeMap<String, String>) -> Result<(), String> + Send + Sync + 'a;

/// Checks a dead-letter topic by its name and its settings, if it exists, with these dynamic broker settings. The error is a message for
/// the client.
pub type DeadLetterCheck =
    dyn Fn(&str, Option<&BTreeMap<String, String>>, &DynamicSettings) -> Result<(), String> + Send + Sync;
/// Checks the settings of a tiered topic on a broker with these dynamic settings.
pub type TieringCheck = dyn Fn(&BTreeMap<String, String>, &DynamicSettings) -> Result<(), String> + Send + Sync;

/// The default of a topic setting of type LIST, with these dynamic broker settings; `None` for settings of other types.
pub type ListDefault = dyn Fn(&str, &DynamicSettings) -> Option<String> + Send + Sync;

/// Checks a change of dynamic broker settings: its level, the settings before, the settings after.
pub type BrokerConfigCheck =
    dyn Fn(DynamicLevel, &DynamicSettings, &DynamicSettings) -> Result<(), DynamicConfigError> + Send + Sync;

/// The checks of settings, which `config` provides.
#[derive(Clone)]
pub struct ConfigRules {
    /// The broker whose own settings are checked together with a change of the defaults.
    pub local: BrokerId,
    /// Checks the settings of a topic.
    pub topic: Arc<ConfigCheck<'static>>,
    /// Checks those of a tiered topic, together with the defaults.
    pub tiering: Arc<TieringCheck>,
    /// Checks the settings of a group.
    pub group: Arc<ConfigCheck<'static>>,
    /// Checks whether share groups may write dead letters to a topic.
    pub dead_letter_topic: Arc<DeadLetterCheck>,
    /// The default of a topic setting of type LIST.
    pub list_default: Arc<ListDefault>,
    /// Checks dynamic broker settings.
    pub broker: Arc<BrokerConfigCheck>,
}

/// The defaults for new topics.
#[derive(Clone, Copy, Debug)]
pub struct Defaults {
    /// `num.partitions`.
    pub partitions: i32,
    /// `default.replication.factor`.
    pub replication_factor: i16,
    /// Whether the file system of this node takes `Orders-0` and `orders-0` for the same directory.
    pub ignores_case: bool,
}

/// Whether a command takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The change is applied.
    Apply,
    /// The command is only checked.
    Validate,
}

/// A reply, and the first image that shows its effects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decided<T> {
    /// The reply to the command.
    pub reply: T,
    /// The end of the metadata log with the change. All images from this position on show it.
    pub end: Offset,
}

/// The records and the reply of a command.
type Decision<T> = (Vec<MetadataRecord>, T);

/// Decides commands, one at a time, and commits their records.
pub struct Controller {
    quorum: Quorum,
    clock: Clock,
    defaults: Defaults,
    config_rules: ConfigRules,
    deciding: tokio::sync::Mutex<()>,
    cluster: ClusterState,
    risky_elections: RiskyElections,
    takeover: Option<Takeover>,
    initial: InitialMetadata,
}

impl Controller {
    /// The newest image of the cluster. Takes no lock.
    pub fn image(&self) -> Arc<ClusterImage> {
        self.quorum.image()
    }

    /// How many leaders this process has elected that were not in sync.
    pub fn unclean_elections(&self) -> u64 {
        self.risky_elections.unclean.get()
    }

    /// How many leaders it has elected as the best of all replicas, of which none was known to be complete.
    pub fn unproven_elections(&self) -> u64 {
        self.risky_elections.unproven.get()
    }

    /// The metadata quorum.
    pub fn quorum(&self) -> &Quorum {
        &self.quorum
    }

    /// Creates a controller that commits its decisions with `kraft::quorum`.
    pub fn new(quorum: Quorum, clock: Clock, defaults: Defaults, config_rules: ConfigRules) -> Controller {
        let deciding = tokio::sync::Mutex::new(());
        let cluster = ClusterState::new(ClusterSettings::default(), config_rules.local);
        Controller {
            quorum,
            clock,
            defaults,
            config_rules,
            deciding,
            cluster,
            risky_elections: RiskyElections::default(),
            takeover: None,
            initial: InitialMetadata::default(),
        }
    }

    /// Sets how this node controls the other brokers of a cluster. Must be called before the first request of a broker.
    #[must_use]
    pub fn with_cluster_settings(mut self, settings: ClusterSettings) -> Controller {
        self.cluster = ClusterState::new(settings, self.config_rules.local);
        self
    }

    /// Sets how this controller gets its first metadata from Apache Kafka.
    #[must_use]
    pub fn with_takeover(self, takeover: Option<Takeover>) -> Controller {
        Controller { takeover, ..self }
    }

    /// Sets what the metadata begins with if the cluster is new.
    #[must_use]
    pub fn with_initial_metadata(self, initial: InitialMetadata) -> Controller {
        Controller { initial, ..self }
    }

    /// The takeover with which this process has started.
    pub fn takeover(&self) -> Option<&Takeover> {
        self.takeover.as_ref()
    }

    /// Registers a broker and returns its broker epoch. The registration replaces an earlier one with the same id. If that has the same
    /// incarnation, the epoch stays the same.
    ///
    /// # Errors
    /// The quorum could not commit the change.
    pub async fn register_broker(&self, registration: BrokerRegistration) -> Result<Decided<BrokerEpoch>, Error> {
        self.decide(|image| Ok(broker::decide_registration(image, &registration))).await
    }

    /// Creates topics as far as `quota` admits, independently of each other but in a single change. Returns one result per name, in the
    /// order of the request.
    ///
    /// # Errors
    /// The quorum could not commit the change. Errors of a single topic are in its result.
    pub async fn create_topics(
        &self,
        topics: Vec<NewTopic>,
        mode: Mode,
        quota: &mut MutationQuota<'_>,
    ) -> Result<Decided<Created>, Error> {
        let now = self.clock.now();
        let decide = |image: &ClusterImage| {
            let check = |configs: &BTreeMap<String, String>| {
                (self.config_rules.topic)(configs)?;
                tiering::check(image, &BTreeMap::new(), configs, &self.config_rules)
            };
            let rules = topic::TopicRules { defaults: self.defaults, config_check: &check, now };
            quota.begin();
            let decision = topic::decide_creation(image, &topics, &rules, quota, TopicId::random);
            Ok(in_mode(mode, limits::check_new_topics(image, self.config_rules.local, decision)?))
        };
        self.decide_at(now, decide).await.inspect_err(|error| refund(quota, error))
    }

    /// Deletes topics as far as `quota` admits, independently of each other. Returns one result per reference, in the order of the request.
    ///
    /// # Errors
    /// The quorum could not commit the change. Errors of a single topic are in its result.
    pub async fn delete_topics(
        &self,
        topics: Vec<TopicToDelete>,
        quota: &mut MutationQuota<'_>,
    ) -> Result<Decided<Deleted>, Error> {
        let decide = |image: &ClusterImage| {
            quota.begin();
            topic::decide_deletion(image, &topics, quota)
        };
        self.decide_for_user(Mode::Apply, decide).await.inspect_err(|error| refund(quota, error))
    }

    /// Replaces all topics except `kept` by these, in a single change. Returns one result per name, in the order of the request.
    ///
    /// # Errors
    /// The quorum could not commit the change. Errors of a single topic are in its result.
    pub async fn replace_topics(&self, topics: &[NewTopic], kept: &[&str]) -> Result<Decided<Created>, Error> {
        let now = self.clock.now();
        let rules = topic::TopicRules { defaults: self.defaults, config_check: &*self.config_rules.topic, now };
        let decide = |image: &ClusterImage| {
            let replaced = image.topics().filter(|topic| !kept.contains(&topic.name.as_str()));
            let mut records: Vec<MetadataRecord> =
                replaced.map(|topic| RemoveTopicRecord { topic_id: topic.id }.into()).collect();
            let mut emptied = image.clone();
            emptied.apply(now, &records).expect("a topic of an image can be removed from it");
            let quota = &mut MutationQuota::unlimited();
            let (created, reply) = topic::decide_creation(&emptied, topics, &rules, quota, TopicId::random);
            records.extend(created);
            Ok((records, reply))
        };
        self.decide_at(now, decide).await
    }

    /// Adds partitions to topics as far as `quota` admits, independently of each other. Returns one result per name, in the order of the
    /// request.
    ///
    /// # Errors
    /// The quorum could not commit the change. Errors of a single topic are in its result.
    pub async fn create_partitions(
        &self,
        topics: Vec<NewPartitions>,
        mode: Mode,
        quota: &mut MutationQuota<'_>,
    ) -> Result<Decided<CreatedPartitions>, Error> {
        let decide = |image: &ClusterImage| {
            quota.begin();
            partitions::decide_new_partitions(image, &topics, quota)
        };
        self.decide_for_user(mode, decide).await.inspect_err(|error| refund(quota, error))
    }

    /// Changes settings. For each resource, either all changes apply or none. Returns one result per resource, in the order of the request.
    /// `author` is stored with the changes.
    ///
    /// # Errors
    /// The quorum could not commit the change. Errors of a single resource are in its result.
    pub async fn alter_configs(
        &self,
        changes: Vec<ConfigChanges>,
        mode: Mode,
        author: Option<NoOpRecord>,
    ) -> Result<Decided<Changed>, Error> {
        let now = self.clock.now();
        let decide = |image: &ClusterImage| {
            let decision = configs::decide_changes(image, &changes, &self.config_rules);
            let (mut records, reply) = limits::check_size(image, decision)?;
            records.extend(self.cluster.update_eligible_replicas(image, now, &records));
            if !records.is_empty() {
                records.extend(author.clone().map(MetadataRecord::from));
            }
            Ok(in_mode(mode, (records, reply)))
        };
        self.decide_at(now, decide).await
    }

    /// Changes the levels of finalized features, either all or none. Messages name `controller`, the id of this node.
    ///
    /// # Errors
    /// The quorum could not commit the change. Errors of a feature are in the reply.
    pub async fn update_features(
        &self,
        updates: Vec<FeatureUpdate>,
        controller: BrokerId,
        mode: Mode,
    ) -> Result<Decided<Result<(), InvalidUpdate>>, Error> {
        self.decide_for_user(mode, |image| {
            let ClusterSettings { features: supported, min_insync_replicas, .. } = self.cluster.settings;
            let members = self.quorum.members();
            // An observer that has not registered may be one that never returns.
            let counts = |member: &&QuorumMember| member.is_voter || image.controllers.contains_key(&member.id);
            let controllers: Vec<BrokerId> = members.iter().filter(counts).map(|member| member.id).collect();
            let rules =
                features::FeatureRules { controller, controllers: &controllers, supported, min_insync_replicas };
            features::decide_updates(image, &updates, &rules)
        })
        .await
    }

    /// Prepares a hand-over to `successors`: afterwards, no other controller prevents an upgrade of a feature.
    ///
    /// # Errors
    /// The quorum could not commit the change.
    pub async fn retire_controllers(&self, successors: &[BrokerId]) -> Result<Decided<()>, Error> {
        self.decide(|image| Ok(features::decide_retirements(image, successors))).await
    }

    /// Finalizes the features that the metadata does not mention, in a new cluster or in one that an older version created.
    ///
    /// # Errors
    /// The quorum could not commit the change; [`Error::UnsupportedFeature`].
    pub async fn finalize_initial_features(&self) -> Result<Decided<()>, Error> {
        self.decide(|image| {
            let supported = self.cluster.settings.features;
            if image.features.is_empty() {
                return Ok((self.initial.records_for_all(supported, self.cluster.settings.min_insync_replicas), ()));
            }
            features::decide_initial_levels(image, supported)
        })
        .await
    }

    /// Changes client quotas. For each entity, either all changes apply or none. Returns one result per entity, in the order of the
    /// request.
    ///
    /// # Errors
    /// The quorum could not commit the change. Errors of a single entity are in its result.
    pub async fn alter_client_quotas(
        &self,
        changes: Vec<QuotaChanges>,
        mode: Mode,
    ) -> Result<Decided<AlteredQuotas>, Error> {
        let mut unresolved = HashSet::new();
        for host in changes.iter().flat_map(QuotaChanges::hosts) {
            let is_known = host.parse::<IpAddr>().is_ok() || unresolved.contains(host);
            // An empty host is rejected later, with a message of its own.
            if !is_known && !host.is_empty() && tokio::net::lookup_host((host, 0)).await.is_err() {
                unresolved.insert(host.to_owned());
            }
        }
        let resolves = |host: &str| !unresolved.contains(host);
        self.decide_for_user(mode, |image| quotas::decide_quotas(image, &changes, &resolves)).await
    }

    /// Creates ACLs that do not exist yet.
    ///
    /// # Errors
    /// The quorum could not commit the change.
    pub async fn create_acls(&self, acls: &[Acl]) -> Result<Decided<()>, Error> {
        self.decide_for_user(Mode::Apply, |image| acls::decide_creation(image, acls, Uuid::new_v4)).await
    }

    /// Deletes the ACLs that match a filter. Returns them for each filter, in the order of the request.
    ///
    /// # Errors
    /// The quorum could not commit the change.
    pub async fn delete_acls(&self, filters: &[AclFilter]) -> Result<Decided<DeletedAcls>, Error> {
        self.decide_for_user(Mode::Apply, |image| acls::decide_deletion(image, filters)).await
    }

    /// Allocates a block of producer ids to `broker`. No id is ever allocated twice.
    ///
    /// # Errors
    /// The quorum could not commit the change; [`Error::ProducerIdsExhausted`].
    pub async fn allocate_producer_ids(&self, broker: BrokerId) -> Result<Range<i64>, Error> {
        Ok(self.decide(|image| broker::decide_producer_ids(image, broker)).await?.reply)
    }

    /// Skips the producer ids that may have been allocated after the metadata was copied. Producers may still use them, and the
    /// partitions of a later backup may contain them. A restore also fences the producers, and records the stamp of its backup, so that
    /// brokers can be checked against it.
    ///
    /// # Errors
    /// The quorum could not commit the change.
    pub async fn record_copy(
        &self,
        node: BrokerId,
        kind: CopyKind,
        backup: Option<BackupStamp>,
    ) -> Result<Decided<()>, Error> {
        self.decide(|image| {
            let mut records = Vec::from_iter(backup.and_then(|backup| image.note_restore(backup)));
            match kind {
                CopyKind::Move => records.push(image.skip_producer_ids(node, 1, self.clock.now())),
                CopyKind::Restore => records.extend(image.skip_and_fence_producer_ids(node, 1, self.clock.now())),
            }
            Ok((records, ()))
        })
        .await
    }

    /// Increments the leader epoch of all partitions that `broker` leads. Must be called after an unclean shutdown, before the broker
    /// serves any of them.
    ///
    /// # Errors
    /// The quorum could not commit the change.
    pub async fn bump_leader_epochs(&self, broker: BrokerId) -> Result<Decided<()>, Error> {
        self.decide(|image| Ok(broker::decide_next_leader_epochs(image, broker))).await
    }

    /// Raises them by `count`, after a start from a copy, whose original may have had many elections.
    ///
    /// # Errors
    /// The quorum could not commit the change.
    pub async fn skip_used_epochs(&self, broker: BrokerId, count: i32) -> Result<Decided<()>, Error> {
        self.decide(|image| Ok((cluster::registration::skip_used_epochs(image, broker, |_| false, count), ()))).await
    }

    /// Decides a user's request, within the limits for one.
    async fn decide_for_user<T>(
        &self,
        mode: Mode,
        mut decide: impl FnMut(&ClusterImage) -> Decision<T>,
    ) -> Result<Decided<T>, Error> {
        self.decide(|image| Ok(in_mode(mode, limits::check_size(image, decide(image))?))).await
    }

    async fn decide<T>(
        &self,
        decide: impl FnMut(&ClusterImage) -> Result<Decision<T>, Error>,
    ) -> Result<Decided<T>, Error> {
        self.decide_at(self.clock.now(), decide).await
    }

    /// Decides a command, and commits its records with this time.
    async fn decide_at<T>(
        &self,
        now: TimestampMs,
        mut decide: impl FnMut(&ClusterImage) -> Result<Decision<T>, Error>,
    ) -> Result<Decided<T>, Error> {
        let quorum = &self.quorum;
        let one_at_a_time = self.deciding.lock().await;
        loop {
            if !quorum.is_active() {
                return Err(ProposeError::NotLeader.into());
            }
            let image = quorum.image();
            let (records, reply) = decide(&image)?;
            let decided_on = image.position.offset;
            if records.is_empty() {
                drop(one_at_a_time);
                quorum.confirm(&image).await?;
                return Ok(Decided { reply, end: decided_on });
            }
            let risky: Vec<_> = records.iter().filter_map(RiskyElection::find).collect();
            match quorum.propose(Change { decided_on, time: now, records }).await {
                Ok(end) => {
                    risky.into_iter().for_each(|election| self.risky_elections.record(&image, election));
                    return Ok(Decided { reply, end });
                }
                // Another change was committed meanwhile, for example one whose caller has stopped waiting.
                Err(ProposeError::Stale) => {}
                Err(e) => return Err(e.into()),
            }
        }
    }
}

/// Returns the tokens of a request that was too large, so that its parts are not throttled.
fn refund(quota: &mut MutationQuota<'_>, error: &Error) {
    if *error == Error::RequestTooLarge {
        quota.begin();
    }
}

fn in_mode<T>(mode: Mode, (records, reply): Decision<T>) -> Decision<T> {
    match mode {
        Mode::Apply => (records, reply),
        Mode::Validate => (Vec::new(), reply),
    }
}
