//! Compares the topics of both clusters: creates topics and partitions, copies settings, and watches the source after a promotion.
//!
//! Invariants:
//! * it deletes nothing, and never changes a topic that its mirror has not created;
//! * a round can be repeated, or continued by another broker, at any point.

mod postponed;
mod promotions;

use super::link::{Duty, Link, Source, TopicFindings};
use super::local::{CoordinatorKind, LocalTopic};
use super::plan::{self, Configs};
use super::problem::{Problem, StopCause};
use super::replicas::{MIN_ISR, Safety};
use super::source::SourceImage;
use super::{access, stored_times, used_ids};
use crate::client::admin::SettingChanges;
use crate::client::{Destination, Error, Partition, check, topic_name};
use crate::config::{MirrorState, Mirrored};
use crate::kraft::controller::{Creator, NewTopic};
use crate::metadata::MirrorNotes;
use crate::runtime::logging::{info, warn};
use crate::types::{TimestampMs, TopicId};
use crate::wire::ErrorCode;
use crate::wire::extensions::FROM_MIRROR_TAG;
use bytes::Bytes;
use kafka_protocol::messages::CreatePartitionsRequest;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The existing topics whose settings a round compares. The others follow in the next rounds.
const COMPARED_TOPICS_MAX: usize = 500;
/// The partitions and settings in one request for new topics, well below the controller's limit.
const CREATED_RECORDS_MAX: usize = 2000;
/// A broker of the source may have old metadata for a moment.
const ROUNDS_BEFORE_STOP: u32 = 3;
/// How long new topics wait for a broker that is down. Afterwards they get new ids.
const BROKER_WAIT_MAX: Duration = Duration::from_secs(15);

type Topics = BTreeMap<String, LocalTopic>;

struct Planner {
    link: Arc<Link>,
    since: Instant,
    findings: BTreeMap<String, TopicFindings>,
    /// The position of the next topic whose settings are compared.
    next_compared: usize,
    /// Since when new topics wait for a broker.
    waiting_since: Option<Instant>,
    /// For how many rounds the source has lacked the original of a topic.
    absences: HashMap<TopicId, u32>,
    /// The source's end offsets that the promoted partitions have, as far as this broker can tell.
    promoted_ends: HashMap<Partition, i64>,
    /// The changes that wait for a topic to catch up, and when they were first seen.
    postponed: HashMap<String, (SettingChanges, TimestampMs)>,
}

/// Never returns.
pub(super) async fn run(link: Arc<Link>) {
    let mut planner = Planner::new(&link);
    let _ = tokio::time::timeout(link.config.interval, link.wait_for_contact()).await;
    loop {
        let began = Instant::now();
        if link.local.is_planner() {
            planner.run_round().await;
        } else {
            planner = Planner::new(&link);
            link.state.lock().problems.retain(|duty, _| !matches!(duty, Duty::Topics | Duty::Acls | Duty::Quotas));
        }
        link.state.lock().findings.clone_from(&planner.findings);
        link.planned_at.send_replace(Some(began));
        link.pause(&link.needs_planning).await;
    }
}

impl Planner {
    fn new(link: &Arc<Link>) -> Planner {
        Planner {
            link: link.clone(),
            since: Instant::now(),
            findings: BTreeMap::new(),
            next_compared: 0,
            waiting_since: None,
            absences: HashMap::new(),
            promoted_ends: HashMap::new(),
            postponed: HashMap::new(),
        }
    }

    async fn run_round(&mut self) {
        let link = self.link.clone();
        let topics = link.topics();
        if topics.values().any(|local| !local.mirrored.is_read_only()) {
            // Without it, the source's transactional producers would time out instead of failing. The handler logs an error.
            let _ = link.local.create_coordinators(CoordinatorKind::Transaction).await;
        }
        for (name, _) in topics.iter().filter(|(_, local)| !local.mirrored.state.is_copying()) {
            // Resuming a stopped topic must not make its old settings current.
            self.findings.entry(name.clone()).and_modify(|findings| findings.settings_copied_at = None);
        }
        self.findings.values_mut().for_each(|findings| findings.completeness = None);
        let Some(source) = link.reachable_source() else { return };
        self.findings.retain(|name, _| source.image.topics.contains_key(name));
        if let Err(error) = self.identify(&source.image, &topics).await {
            return link.record_result(Duty::Topics, Err(error));
        }
        let copied = self.copy_topics(&source, &topics).await;
        let noted = self.note_awaited(&source.image).await;
        let checked = Box::pin(self.check_completeness(&topics)).await;
        let stopped = self.stop_absent_topics(&source, &topics).await;
        let renewed = stored_times::renew_synced(&link, &topics, &self.findings).await;
        let begun = stored_times::remove_starts(&link, &topics).await;
        self.count_late_records(&source, &topics).await;
        link.record_result(Duty::Topics, copied.and(noted).and(checked).and(stopped).and(renewed).and(begun));
        if link.local.membership.image().mirror(&link.config.name).has_ended() {
            return link.state.lock().problems.retain(|duty, _| !matches!(duty, Duty::Acls | Duty::Quotas));
        }
        let from = source.cluster.router();
        if link.config.copies_acls {
            link.record_result(Duty::Acls, access::copy_acls(&from, &link.local.router).await);
        }
        if link.config.copies_quotas {
            link.record_result(Duty::Quotas, access::copy_quotas(&from, &link.local.router).await);
        }
        // The last promotion would give them up.
        if link.state.lock().problems.keys().any(|duty| matches!(duty, Duty::Acls | Duty::Quotas)) {
            let waiting = self.findings.values_mut().filter_map(|findings| findings.completeness.as_mut());
            waiting.for_each(|completeness| *completeness = Err("ACLs or quotas are not copied yet".into()));
        }
    }

    /// Stores the id of the source before anything is taken from it. The copies of an earlier release identify it by their originals.
    async fn identify(&self, source: &SourceImage, topics: &Topics) -> Result<(), Error> {
        let has_original = || topics.iter().any(|(name, local)| source.original(name, &local.mirrored).is_some());
        let id = &source.cluster_id;
        let is_selected = |name: &String| self.link.config.selects_topic(name);
        if !self
            .link
            .source_id()
            .map_or_else(|| !topics.keys().any(is_selected) || has_original(), |known| known == *id)
        {
            return Err(Error::Usage(format!(
                "the cluster {id} has none of the mirrored topics. If it is the source, set the mirror's `cluster_id` to that id"
            )));
        }
        let takes_nothing =
            source.topics.is_empty() && !self.link.config.copies_acls && !self.link.config.copies_quotas;
        if takes_nothing || self.link.local.membership.image().mirror(&self.link.config.name).source() == Some(id) {
            return Ok(());
        }
        self.note([(MirrorNotes::SOURCE.into(), Some(id.clone()))].into()).await
    }

    /// Stores which topics are still missing, so that the promotion of all others does not give them up.
    async fn note_awaited(&self, source: &SourceImage) -> Result<(), Error> {
        let image = self.link.local.membership.image();
        let notes = image.mirror(&self.link.config.name);
        let topics = self.link.topics();
        let is_creatable = notes.creatable();
        let names = source.topics.keys().map(String::as_str);
        let missing: HashSet<&str> = names.filter(|name| !topics.contains_key(*name) && is_creatable(name)).collect();
        let noted: HashSet<&str> = notes.awaited().collect();
        let change = |name: &&str| (MirrorNotes::awaited_key(name), missing.contains(name).then(String::new));
        let changes = missing.symmetric_difference(&noted).map(change).collect();
        self.note(changes).await
    }

    async fn note(&self, changes: SettingChanges) -> Result<(), Error> {
        match self.link.local.admin().alter_mirror_notes(&self.link.config.name, changes).await {
            // The controller has not been upgraded yet.
            Err(error) if error.error_code() == Some(ErrorCode::InvalidConfig) => Ok(()),
            other => other,
        }
    }

    async fn copy_topics(&mut self, source: &Source, topics: &Topics) -> Result<(), Error> {
        let link = self.link.clone();
        let began = link.local.now();
        let names = self.topics_to_compare(&source.image, topics);
        let described = source.cluster.admin().topic_settings(&names).await?;
        let defaults = plan::defaults(&link.local.partitions.config());
        let mut problems = BTreeMap::new();
        let mut new = Vec::new();
        let mut changed = Vec::new();
        for (name, settings) in described {
            let Some(original) = source.image.topics.get(&name) else { continue };
            let settings = match settings {
                Ok(settings) => settings,
                Err(code) => {
                    problems.insert(name, format!("could not read its settings: {}", Problem::from(code)));
                    continue;
                }
            };
            let mut wanted = plan::wanted_settings(&link.config, &settings, &defaults);
            let safety = Safety::at_source(original, &settings);
            let findings = self.findings.entry(name.clone()).or_default();
            findings.source_safety = safety;
            findings.skipped_settings = wanted.skipped;
            findings.is_source_compacted = wanted.is_source_compacted;
            let Some(local) = topics.get(&name) else {
                wanted.configs.extend(plan::first_state(&link.config, &source.image, original, link.local.now()));
                wanted.configs.extend([plan::start(wanted.since, began)]);
                match self.new_topic(&name, original.partitions.len(), safety, wanted.configs) {
                    Ok(topic) => new.push(topic),
                    Err(problem) => drop(problems.insert(name, problem)),
                }
                continue;
            };
            if original.partitions.len() > local.topic.partitions.len()
                && let Err(error) = self.add_partitions(&name, original.partitions.len()).await
            {
                problems.insert(name.clone(), error.to_string());
            }
            let mut changes = plan::changes(&link.config, &local.topic.configs, &wanted.configs, &defaults);
            let min_isr = self.higher_min_isr(safety, local.replicas(), &local.topic.configs);
            changes.extend(min_isr.map(|value| (MIN_ISR.to_owned(), Some(value))));
            changed.push((name, changes));
        }
        if self.choose_ids(&source.image, &mut new).await {
            problems.extend(self.create(new).await);
        }
        let waiting = self.postpone(&mut changed, topics).await?;
        let compared =
            Vec::from_iter(changed.iter().map(|(name, _)| name.clone()).filter(|name| !waiting.contains(name)));
        changed.retain(|(_, changes)| !changes.is_empty());
        problems.extend(self.alter(source, changed).await?);
        for name in compared.into_iter().filter(|name| !problems.contains_key(name)) {
            self.findings.entry(name).or_default().settings_copied_at = Some(began);
        }
        names.iter().for_each(|name| self.set_problem(name, problems.remove(*name)));
        Ok(())
    }

    /// The new topics, those with new partitions or a waiting promotion, and the next existing ones.
    fn topics_to_compare<'a>(&mut self, source: &'a SourceImage, topics: &Topics) -> Vec<&'a str> {
        let image = self.link.local.membership.image();
        let mirror = self.link.config.name.clone();
        let is_creatable = image.mirror(&mirror).creatable();
        let mut names = Vec::new();
        let mut existing = Vec::new();
        for (name, original) in &source.topics {
            match topics.get(name) {
                None if image.mirror(&mirror).is_deleted(name) => {}
                None if !is_creatable(name) => self.set_problem(name, Some(Problem::Ended.to_string())),
                None if image.topic(name).is_some() => {
                    let owner = image.topic(name).and_then(|topic| topic.configs.get(Mirrored::NAME).cloned());
                    self.set_problem(name, Some(owner.map_or(Problem::LocalTopic, Problem::OtherMirror).to_string()));
                }
                Some(local) if !is_copied(source, name, local) => self.set_problem(name, None),
                Some(local) if local.mirrored.state == MirrorState::Promoting => names.push(name.as_str()),
                Some(local) if local.topic.partitions.len() >= original.partitions.len() => {
                    existing.push(name.as_str())
                }
                Some(_) | None => names.push(name.as_str()),
            }
        }
        let first = if self.next_compared < existing.len() { self.next_compared } else { 0 };
        self.next_compared = first + COMPARED_TOPICS_MAX;
        names.extend(existing.into_iter().skip(first).take(COMPARED_TOPICS_MAX));
        names
    }

    /// It has at least the replicas of its original, and those of other topics here.
    fn new_topic(
        &self,
        name: &str,
        partitions: usize,
        source: Safety,
        mut configs: Configs,
    ) -> Result<NewTopic, String> {
        let config = self.link.local.partitions.config();
        let brokers = self.link.local.membership.image().brokers.len();
        if brokers < source.replicas && config.cluster.is_some() && self.since.elapsed() < BROKER_WAIT_MAX {
            return Err(format!("it has {} replicas at the source; waiting for more brokers here", source.replicas));
        }
        let needed = source.needed_replicas(&self.link.config, brokers)?;
        configs.extend(self.higher_min_isr(source, needed, &configs).map(|value| (MIN_ISR.to_owned(), value)));
        let automatic = NewTopic::automatic(name, &config);
        Ok(NewTopic {
            partitions: Some(i32::try_from(partitions).unwrap_or(i32::MAX)),
            replication_factor: automatic.replication_factor.max(i16::try_from(needed).ok().filter(|count| *count > 1)),
            configs: configs.into_iter().map(|(name, value)| (name, Some(value))).collect(),
            creator: Creator::Broker,
            ..automatic
        })
    }

    /// The minimum ISR that a copy with these settings lacks. None is ever lowered.
    fn higher_min_isr(&self, source: Safety, replicas: usize, configs: &Configs) -> Option<String> {
        let needed = source.needed_min_isr(&self.link.config, replicas);
        let is_lacking = match configs.get(MIN_ISR) {
            Some(own) => own.trim().parse().is_ok_and(|own: usize| own < needed),
            None => needed > 1 && needed >= self.link.local.partitions.config().log.insync_replicas_min as usize,
        };
        is_lacking.then(|| needed.to_string())
    }

    /// Lets new topics keep the ids of their originals where that is safe. Returns whether to create them now.
    async fn choose_ids(&mut self, source: &SourceImage, topics: &mut [NewTopic]) -> bool {
        let waiting_since = self.waiting_since.take().unwrap_or_else(Instant::now);
        if topics.is_empty() {
            return false;
        }
        let ids: Vec<TopicId> = topics.iter().map(|topic| TopicId(source.topics[&topic.name].id)).collect();
        let used: HashSet<TopicId> = match used_ids::in_cluster(&self.link.local, ids.clone()).await {
            Ok(used) => used.into_iter().chain([TopicId::NONE]).collect(),
            Err(error) => {
                self.waiting_since = Some(waiting_since);
                let is_over = waiting_since.elapsed() >= BROKER_WAIT_MAX;
                if is_over
                    && !topics
                        .iter()
                        .all(|topic| self.findings.get(&topic.name).is_some_and(|known| known.problem.is_some()))
                {
                    warn!(name = self.link.config.name, %error, "could not ask all brokers and their bucket; mirrored topics get new ids");
                }
                return is_over;
            }
        };
        for (topic, _) in topics.iter_mut().zip(ids).filter(|(_, id)| !used.contains(id)) {
            topic.configs.push((Mirrored::KEEPS_ID.into(), Some("true".into())));
        }
        true
    }

    /// Returns the problem of each topic that was not created.
    async fn create(&self, mut topics: Vec<NewTopic>) -> Vec<(String, String)> {
        let mut problems = Vec::new();
        while !topics.is_empty() {
            let mut records = 0;
            let fits = |topic: &&NewTopic| {
                records += topic.partitions.unwrap_or(1).unsigned_abs() as usize + topic.configs.len();
                records <= CREATED_RECORDS_MAX
            };
            let count = topics.iter().take_while(fits).count().max(1);
            let some: Vec<NewTopic> = topics.drain(..count).collect();
            let results: Vec<_> = match self.link.local.membership.create_topics(some.clone()).await {
                Ok(created) => {
                    self.link.local.partitions.wait_applied(created.end).await;
                    created
                        .reply
                        .into_iter()
                        .map(|(name, made)| (name, made.err().map(|error| error.to_string())))
                        .collect()
                }
                Err(error) => some.into_iter().map(|topic| (topic.name, Some(error.to_string()))).collect(),
            };
            for (topic, error) in results {
                match error {
                    None => info!(name = self.link.config.name, topic, "mirror created topic"),
                    Some(error) => problems.push((topic, format!("could not create it here: {error}"))),
                }
            }
        }
        problems
    }

    async fn add_partitions(&self, name: &str, count: usize) -> Result<(), Error> {
        let count = i32::try_from(count).unwrap_or(i32::MAX);
        let topic = CreatePartitionsTopic::default()
            .with_name(topic_name(name))
            .with_count(count)
            .with_assignments(None)
            .with_unknown_tagged_field(FROM_MIRROR_TAG, Bytes::new());
        let request = CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
        let results = self.link.local.router.ask(Destination::Controller, |_| request).await?.results;
        results
            .iter()
            .try_for_each(|one| check(one.error_code, one.error_message.as_deref(), "could not add partitions"))
    }

    /// Returns the problem of each topic whose settings were not changed.
    async fn alter(
        &self,
        source: &Source,
        mut changed: Vec<(String, SettingChanges)>,
    ) -> Result<Vec<(String, String)>, Error> {
        if changed.is_empty() {
            return Ok(Vec::new());
        }
        // Settings are requested by name. Those of a topic that was created again must not compact the old records.
        let image = SourceImage::read(&source.cluster, &self.link.config).await?;
        let topics = self.link.topics();
        changed.retain(|(name, _)| topics.get(name).is_some_and(|local| local.mirrored.state.is_copying()));
        let (changed, absent): (Vec<_>, Vec<_>) =
            changed.into_iter().partition(|(name, _)| is_copied(&image, name, &topics[name]));
        let absent = absent.into_iter().map(|(name, _)| (name, Problem::Missing.to_string()));
        let failed = self.link.local.admin().alter_topics(&changed).await?;
        Ok(failed.into_iter().map(|(name, error)| (name, error.to_string())).chain(absent).collect())
    }

    /// Stops the topics that were deleted at the source, or created again.
    async fn stop_absent_topics(&mut self, source: &Source, topics: &Topics) -> Result<(), Error> {
        let is_absent = |(name, local): &(&String, &LocalTopic)| {
            let is_wanted = local.mirrored.state.is_copying() && self.link.config.selects_topic(name);
            is_wanted && source.image.original(name, &local.mirrored).is_none()
        };
        let names: Vec<&str> = topics.iter().filter(is_absent).map(|(name, _)| name.as_str()).collect();
        let before = std::mem::take(&mut self.absences);
        if names.is_empty() {
            return Ok(());
        }
        // The list of all topics also omits those that the user may not describe.
        for found in source.cluster.metadata(Some(names)).await?.topics {
            let Some((name, local)) = found.name.and_then(|name| topics.get_key_value(name.as_str())) else { continue };
            let cause = match found.error_code {
                0 if source.image.topics.contains_key(name) => StopCause::Recreated,
                code if code == ErrorCode::UnknownTopicOrPartition.code() => StopCause::Deleted,
                _ => continue,
            };
            let rounds = before.get(&local.topic.id).map_or(1, |rounds| rounds + 1);
            self.absences.insert(local.topic.id, rounds);
            if rounds >= ROUNDS_BEFORE_STOP {
                self.link.stop(local.topic.id, cause.to_string());
            }
        }
        Ok(())
    }

    fn set_problem(&mut self, topic: &str, problem: Option<String>) {
        let findings = self.findings.entry(topic.to_owned()).or_default();
        if let Some(error) = problem.as_ref().filter(|_| findings.problem != problem) {
            warn!(name = self.link.config.name, topic, error, "could not mirror topic");
        }
        findings.problem = problem;
    }
}

/// Whether a topic follows its original.
fn is_copied(source: &SourceImage, name: &str, local: &LocalTopic) -> bool {
    local.mirrored.state.is_copying() && source.original(name, &local.mirrored).is_some()
}
