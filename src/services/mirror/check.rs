//! Tries what a mirror needs from its source, and changes nothing on either side.

use super::batches::Batches;
use super::problem::Problem;
use super::source::{self, SourceImage, client_settings};
use super::{access, plan};
use crate::client::admin::fetch_request;
use crate::client::{Cluster, Destination, Error, Isolation, Partition};
use crate::config::MirrorConfig;
use crate::runtime::on_blocking_pool;
use crate::types::{GroupKind, Offset, TopicName};
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::DescribeUserScramCredentialsRequest;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};

/// How much is read from the start of each partition, to find old message formats.
const PROBE_BYTES: i32 = 16 << 10;
const PROBES_PER_REQUEST: usize = 250;

/// The result of a check.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Check {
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
pub async fn run(config: &MirrorConfig) -> Check {
    let mut check = Check::default();
    if let Err(error) = check.read_source(config).await {
        check.problems.push(Problem::Unreachable(error).to_string());
    }
    check
}

impl Check {
    /// Whether everything can be copied.
    pub fn has_passed(&self) -> bool {
        self.problems.is_empty() && self.topics.values().all(|topic| topic.problem.is_none())
    }

    /// Notes that the target has a topic of its own with this name.
    pub fn add_local_topic(&mut self, name: &str) {
        self.fail(name, &Problem::LocalTopic);
    }

    /// Finds the topics that cannot be created beside these topics of the target.
    pub fn add_collisions<'a>(&mut self, local: impl Iterator<Item = &'a str>) {
        let key = |name: &str| TopicName::new(name).ok().map(|name| name.collision_key());
        let taken: HashMap<String, &str> = local.filter_map(|name| Some((key(name)?, name))).collect();
        for (name, topic) in &mut self.topics {
            if let Some(other) =
                key(name).and_then(|key| taken.get(&key).copied()).filter(|other| *other != name.as_str())
            {
                topic.problem.get_or_insert_with(|| Problem::Collision(other.into()).to_string());
            }
        }
    }

    async fn read_source(&mut self, config: &MirrorConfig) -> Result<(), Error> {
        let owned = config.clone();
        let cluster = Cluster::connect(on_blocking_pool(move || client_settings(&owned)).await?).await?;
        let image = SourceImage::read(&cluster, config).await?;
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
        self.read_settings(&cluster, config, &image).await?;
        for (broker, partitions) in led {
            if let Err(problem) = self.read_partitions(&cluster, broker, &partitions).await {
                partitions.keys().for_each(|(topic, _)| self.fail(topic, &problem));
            }
        }
        self.read_groups(&cluster, config).await;
        self.read_access(&cluster, config).await;
        Ok(())
    }

    async fn read_settings(
        &mut self,
        cluster: &Cluster,
        config: &MirrorConfig,
        image: &SourceImage,
    ) -> Result<(), Error> {
        let names: Vec<&str> = image.topics.keys().map(String::as_str).collect();
        for (name, settings) in cluster.admin().topic_settings(&names).await? {
            let settings = settings.inspect_err(|code| self.fail(&name, &(*code).into()));
            let Some((topic, settings)) = self.topics.get_mut(&name).zip(settings.ok()) else { continue };
            let skipped = plan::wanted_settings(config, &settings, &BTreeMap::new()).skipped;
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
                    let batches =
                        Batches::scan(found.records.as_deref().unwrap_or_default(), Offset(found.log_start_offset));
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

    async fn read_groups(&mut self, cluster: &Cluster, config: &MirrorConfig) {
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
            self.groups.extend(shared.iter().map(|group| group.id.to_string()));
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
        self.groups.sort();
        if let Some(broker) = cluster.brokers().pop()
            && admin.check_group_access(broker).await.is_err_and(|error| error.code().is_some())
        {
            self.notes.push("the user may not describe all groups, so the offsets of the others are not copied".into());
        }
    }

    async fn read_access(&mut self, cluster: &Cluster, config: &MirrorConfig) {
        let router = cluster.router();
        match access::read_acls(&router, "could not read ACLs, which needs Describe on the cluster").await {
            Ok(rules) if !config.copies_acls && !rules.is_empty() => {
                self.notes.push("the source has ACLs. To copy them, set `acls = true`".into());
            }
            Err(error) if config.copies_acls => self.problems.push(error.to_string()),
            Ok(_) | Err(_) => {}
        }
        match access::read_quotas(&router, "could not read quotas, which needs DescribeConfigs on the cluster").await {
            Ok(quotas) if !config.copies_quotas && !quotas.is_empty() => {
                self.notes.push("the source has quotas. To copy them, set `quotas = true`".into());
            }
            Err(error) if config.copies_quotas => self.problems.push(error.to_string()),
            Ok(_) | Err(_) => {}
        }
        let request = DescribeUserScramCredentialsRequest::default().with_users(None);
        let users =
            router.ask(Destination::AnyBroker, |_| request).await.map(|response| response.results).unwrap_or_default();
        let names: Vec<&str> = users.iter().map(|user| user.user.as_str()).collect();
        if !names.is_empty() {
            self.notes.push(format!(
                "passwords cannot be copied. Create these users with `klamm user`: {}",
                names.join(", ")
            ));
        } else if cluster.settings().protocol.has_login {
            self.notes.push("passwords cannot be copied. Create the users of the source with `klamm user`".into());
        }
    }

    fn fail(&mut self, topic: &str, problem: &Problem) {
        if let Some(topic) = self.topics.get_mut(topic) {
            topic.problem.get_or_insert_with(|| problem.to_string());
        }
    }
}
