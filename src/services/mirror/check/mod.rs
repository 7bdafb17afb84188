//! Tries what a mirror needs from its source, and changes nothing on either side.

mod access;
mod entries;
mod share_groups;

use super::batches::Batches;
use super::problem::Problem;
use super::replicas::Safety;
use super::report::{TopicState, invalid_setting};
use super::source::{self, SourceImage, client_settings};
use super::status::MirrorStatus;
use super::{plan, source_health};
use crate::client::admin::fetch_request;
use crate::client::{Cluster, Error, Isolation, Partition};
use crate::config::{BrokerConfig, MirrorConfig};
use crate::runtime::on_blocking_pool;
use crate::types::{GroupKind, LeaderEpoch, Offset, TopicName};
use kafka_protocol::error::ParseResponseErrorCode;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};

/// How much is read from the start of each partition, to try the permission and the format.
const PROBE_BYTES: i32 = 16 << 10;
const PROBES_PER_REQUEST: usize = 250;
const OFFSET_RETENTION: &str = "offsets.retention.minutes";

/// The cluster into which a mirror would copy.
#[derive(Clone, Copy)]
pub struct Target<'a> {
    /// That of one of its brokers.
    pub config: &'a BrokerConfig,
    /// Their number; `None` if it is unknown.
    pub brokers: Option<usize>,
}

/// The result of a check.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Check {
    /// The cluster id of the source.
    pub source_id: String,
    pub topics: BTreeMap<String, CheckedTopic>,
    /// The groups whose offsets would be copied.
    pub groups: Vec<String>,
    /// What fails apart from single topics.
    pub problems: Vec<String>,
    /// What an operator may have to prepare.
    pub notes: Vec<String>,
}

/// A topic that the mirror selects.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckedTopic {
    pub partitions: usize,
    /// The number of its offsets at the source.
    pub offsets: i64,
    /// Why it cannot be copied.
    pub problem: Option<String>,
    pub notes: Vec<String>,
}

/// Checks the source of a mirror.
pub async fn run(config: &MirrorConfig, target: Target<'_>) -> Check {
    let mut check = Check::default();
    if let Err(error) = check.read_source(config, target).await {
        check.problems.push(Problem::from(error).to_string());
    }
    check
}

impl Check {
    /// Whether everything can be copied.
    pub fn has_passed(&self) -> bool {
        self.problems.is_empty() && self.topics.values().all(|topic| topic.problem.is_none())
    }

    /// Adds what the running target reports, and the conflicts with its `local` topics.
    pub fn add_target(&mut self, status: &MirrorStatus, local: &[&str]) {
        if status.has_ended {
            self.notes =
                vec!["the mirror has ended with its last promotion, and copies no more topics, ACLs or quotas".into()];
        }
        for name in &status.deleted {
            self.topics.remove(name);
            self.notes.push(format!("{name} was deleted after its promotion, and is not copied again"));
        }
        for (name, topic) in &mut self.topics {
            let Some(known) = status.topics.get(name) else {
                topic.problem = status.has_ended.then(|| Problem::Ended.to_string()).or(topic.problem.take());
                continue;
            };
            let lasting = known.problem.clone().filter(|_| !known.state.is_copying());
            topic.problem = topic.problem.take().or(lasting).or_else(|| known.risk.clone()).or_else(|| known.loss());
        }
        for name in local {
            if status.topics.get(*name).is_none_or(|known| known.state == TopicState::Missing) {
                self.fail(name, &Problem::LocalTopic);
            }
        }
        self.add_collisions(local.iter().copied());
    }

    /// Finds the topics that cannot be created beside these topics of the target.
    fn add_collisions<'a>(&mut self, local: impl Iterator<Item = &'a str>) {
        let key = |name: &str| TopicName::new(name).ok().map(|name| name.collision_key());
        let taken: HashMap<String, &str> = local.filter_map(|name| Some((key(name)?, name))).collect();
        for (name, topic) in &mut self.topics {
            if let Some(other) =
                key(name).and_then(|key| taken.get(&key).copied()).filter(|other| *other != name.as_str())
            {
                topic.problem = Some(Problem::Collision(other.into()).to_string());
            }
        }
    }

    async fn read_source(&mut self, config: &MirrorConfig, target: Target<'_>) -> Result<(), Error> {
        let owned = config.clone();
        let cluster = Cluster::connect(on_blocking_pool(move || client_settings(&owned)).await?).await?;
        let image = SourceImage::read(&cluster, config).await?;
        self.source_id.clone_from(&image.cluster_id);
        if image.topics.is_empty() {
            self.problems
                .push("no topic matches. Check the mirror's `topics`, and that its user may describe them".into());
        }
        let mut led = BTreeMap::<i32, HashMap<Partition, i32>>::new();
        for (name, topic) in &image.topics {
            self.topics
                .insert(name.clone(), CheckedTopic { partitions: topic.partitions.len(), ..CheckedTopic::default() });
            for (index, leader) in &topic.partitions {
                led.entry(leader.broker).or_default().insert((name.clone(), *index), leader.broker);
            }
        }
        self.account_for_entries(&cluster, config).await?;
        self.read_settings(&cluster, config, &image, target).await?;
        for (broker, partitions) in led {
            if let Err(problem) = self.read_partitions(&cluster, broker, &partitions).await {
                partitions.keys().for_each(|(topic, _)| self.fail(topic, &problem));
            }
        }
        self.read_groups(&cluster, config, target).await;
        if image.coordinators.is_none() && !self.groups.is_empty() {
            self.problems
                .extend(source_health::probe_coordinators(&cluster).await.err().map(|error| error.to_string()));
        }
        self.problems.extend(source_health::check_coordinators(&image).err().map(|error| error.to_string()));
        self.compare_offset_retention(&cluster, config, target).await;
        self.read_access(&cluster, config, target).await;
        Ok(())
    }

    async fn read_settings(
        &mut self,
        cluster: &Cluster,
        config: &MirrorConfig,
        image: &SourceImage,
        target: Target<'_>,
    ) -> Result<(), Error> {
        let names: Vec<&str> = image.topics.keys().map(String::as_str).collect();
        for (name, settings) in cluster.admin().topic_settings(&names).await? {
            let settings = settings.inspect_err(|code| self.fail(&name, &(*code).into()));
            let Some((topic, settings)) = self.topics.get_mut(&name).zip(settings.ok()) else { continue };
            let skipped = plan::wanted_settings(config, &settings, &BTreeMap::new()).skipped;
            let original = &image.topics[&name];
            let safety = Safety::at_source(original, &settings);
            match target.brokers.map(|brokers| safety.needed_replicas(config, brokers)) {
                Some(Err(problem)) => topic.problem = Some(problem),
                Some(Ok(count)) if count < safety.replicas => {
                    topic.notes.push(format!("it has {} replicas at the source, and gets {count}", safety.replicas));
                }
                None if safety.replicas > 1 => {
                    topic.notes.push(format!("its replicas need {} brokers", safety.replicas))
                }
                Some(Ok(_)) | None => {}
            }
            let limit =
                skipped.iter().find(|name| plan::LIMITS.iter().chain(&plan::WITH_DEFAULTS).any(|one| one == name));
            let limit = limit.map(|name| invalid_setting(name));
            topic.problem =
                topic.problem.take().or(limit).or(source_health::below_min_isr(&name, original, safety.min_isr));
            if !skipped.is_empty() {
                topic.notes.push(format!("settings not copied: {}", skipped.join(", ")));
            }
            if settings.iter().any(|setting| setting.name == "remote.storage.enable" && setting.value == "true") {
                topic.notes.push("its tiered records are copied to the disks too".into());
            }
        }
        Ok(())
    }

    async fn read_partitions(
        &mut self,
        cluster: &Cluster,
        broker: i32,
        partitions: &HashMap<Partition, i32>,
    ) -> Result<(), Problem> {
        if broker < 0 {
            return Err(Problem::NoLeader);
        }
        let mut connection = source::connect(cluster, broker).await?;
        let ranges = cluster.admin().offset_ranges(partitions).await;
        self.problems.extend(ranges.errors.values().map(Error::to_string));
        let mut starts = Vec::new();
        for (partition, offsets) in &ranges.found {
            starts.push((partition, offsets.start));
            if let Some(topic) = self.topics.get_mut(&partition.0) {
                topic.offsets = topic.offsets.saturating_add(offsets.end - offsets.start);
            }
        }
        for some in starts.chunks(PROBES_PER_REQUEST) {
            let request = fetch_request(some.iter().copied(), PROBE_BYTES, Isolation::ReadUncommitted);
            let response =
                connection.ask(|_| request).await.map_err(|error| Problem::BrokerUnreachable(broker, error))?;
            for topic in &response.responses {
                for found in &topic.partitions {
                    let batches = Batches::read(
                        found.records.as_deref().unwrap_or_default(),
                        Offset(found.log_start_offset),
                        LeaderEpoch(0),
                    );
                    // A batch may be larger than the probe.
                    let unusable = batches.err().filter(|problem| !matches!(problem, Problem::Incomplete(_)));
                    if let Some(problem) = found.error_code.err().map(Problem::from).or(unusable) {
                        self.fail(&topic.topic, &problem);
                    }
                }
            }
        }
        Ok(())
    }

    async fn read_groups(&mut self, cluster: &Cluster, config: &MirrorConfig, target: Target<'_>) {
        let admin = cluster.admin();
        for broker in cluster.brokers() {
            let listed = match admin.list_groups(broker).await {
                Ok(listed) => listed,
                Err(error) => {
                    self.problems.push(format!("could not list the groups of broker {broker}: {error}"));
                    continue;
                }
            };
            let selected = listed.into_iter().filter(|group| config.groups.contains(group.id.as_str()));
            let (shared, others): (Vec<_>, Vec<_>) = selected.partition(|group| group.kind == Some(GroupKind::Share));
            for group in shared {
                self.read_share_group(&admin, config, group.id.as_str(), target).await;
                self.groups.push(group.id.to_string());
            }
            let ids: Vec<_> = others.into_iter().map(|group| group.id).collect();
            for (id, offsets) in admin.commits_of_each(broker, &ids).await {
                match offsets {
                    Ok(offsets) if offsets.keys().any(|(topic, _)| self.topics.contains_key(topic)) => {
                        self.groups.push(id.to_string())
                    }
                    Ok(_) => {}
                    Err(error) => self.problems.push(error.to_string()),
                }
            }
        }
        self.groups.sort_unstable();
        let unmatched = config.groups.included.unmatched(self.groups.iter().map(String::as_str));
        let unmatched = unmatched.into_iter().filter(|entry| *entry != ".*");
        self.notes.extend(
            unmatched
                .map(|entry| format!("the entry {entry} of `groups` matches no group with offsets in these topics")),
        );
        if let Some(broker) = cluster.brokers().pop()
            && admin.check_group_access(broker).await.is_err_and(|error| error.code().is_some())
        {
            self.notes.push("the user may not describe all groups, so the offsets of the others are not copied".into());
        }
    }

    /// It is a setting of the brokers, so no copy can have its own.
    async fn compare_offset_retention(&mut self, cluster: &Cluster, config: &MirrorConfig, target: Target<'_>) {
        let Some(broker) = cluster.brokers().pop().filter(|_| !config.excluded_settings.matches(OFFSET_RETENTION))
        else {
            return;
        };
        let here = target.config.groups.offset_retention.as_secs() / 60;
        match cluster.admin().broker_setting(broker, OFFSET_RETENTION).await.and_then(|value| value.parse::<u64>().ok()) {
            Some(there) if there > here => self.problems.push(format!(
                "{OFFSET_RETENTION} is {there} at the source, and {here} here. Raise it here, or add it to `exclude_settings`"
            )),
            Some(_) => {}
            None => self.notes.push(format!("could not read the source's {OFFSET_RETENTION}; it is {here} here")),
        }
    }

    fn fail(&mut self, topic: &str, problem: &Problem) {
        if let Some(topic) = self.topics.get_mut(topic) {
            topic.problem.get_or_insert_with(|| problem.to_string());
        }
    }
}
