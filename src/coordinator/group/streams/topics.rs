//! What follows from a topology and the metadata: the partitions of internal topics, the tasks, and whether the group is ready.
//!
//! A repartition topic gets as many partitions as the largest topic upstream, unless the topology fixes the number or a join requires
//! another. A changelog gets one for each task.
//!
//! If the topics upstream differ, the number that Apache Kafka chooses depends on the order of a hash table, and Kafka Streams with the
//! classic protocol has a rule of its own. So an existing topic may have any number between the smallest and the largest.
//!
//! Invariant: the time is linear in the size of the topology, apart from sorting.
//!
//! Source: `InternalTopicManager`, `RepartitionTopics`, `CopartitionedTopicsEnforcer`.

use super::status::{Status, StatusCode};
use super::tasks::{TASKS_MAX, TaskId};
use super::topology::{InternalTopic, Subtopology, Topology};
use crate::group::modern::hash_topics;
use crate::metadata::ClusterImage;
use crate::types::{Offset, PartitionIndex};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// The number of topics that a status names.
const NAMED_TOPICS_MAX: usize = 3;
/// How many partitions a topology may read again in further subtopologies. Kafka Streams reads each topic in only one. Without a limit, a few
/// kilobytes would give each of many groups the largest number of tasks, and lists of endpoints with many times as many partitions.
const REPEATED_INPUTS_MAX: usize = 1000;

/// A topology at one position of the metadata log.
#[derive(Debug)]
pub struct ConfiguredTopology {
    pub metadata_offset: Offset,
    /// The hash of the existing topics.
    pub topics_hash: i64,
    /// The id of the subtopology that reads each topic.
    pub readers: HashMap<Arc<str>, Arc<str>>,
    /// By id. Empty unless the group is ready.
    pub subtopologies: BTreeMap<Arc<str>, ConfiguredSubtopology>,
    /// The internal topics that must be created, with their numbers of partitions.
    pub missing: Vec<InternalTopic>,
    /// Why the group is not ready.
    pub obstacle: Option<Status>,
}

/// A subtopology whose topics exist.
#[derive(Debug)]
pub struct ConfiguredSubtopology {
    pub task_count: i32,
    pub has_state: bool,
    /// The topics that it reads, with their numbers of partitions.
    pub inputs: BTreeMap<Arc<str>, i32>,
}

/// Why a topology cannot work with any metadata.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTopology {
    #[error("The topology epoch must not be negative.")]
    NegativeEpoch,
    #[error("Subtopology {0} is defined twice.")]
    RepeatedId(Arc<str>),
    #[error("No source topics found for subtopology {0}")]
    NoSources(Arc<str>),
    #[error("A copartition group of subtopology {0} refers to a topic that it does not read.")]
    CopartitionIndex(Arc<str>),
    #[error("Repartition topic {0} has a negative partition count.")]
    NegativePartitions(Arc<str>),
    #[error(
        "Failed to compute number of partitions for all repartition topics. There may be loops in the topology that cannot be \
         resolved."
    )]
    Loop,
    #[error(
        "Failed to compute number of partitions for all repartition topics, because a repartition source topic is never used as a \
         sink topic."
    )]
    NeverWritten,
}

/// Numbers of partitions by topic.
type Counts<'a> = HashMap<&'a str, i32>;

/// Combines a topology with the metadata.
pub(super) fn configure(topology: &Topology, image: &ClusterImage) -> Result<ConfiguredTopology, InvalidTopology> {
    check(topology)?;
    let existing = topology.topics().filter_map(|name| image.topic(name));
    let readers = topology
        .subtopologies
        .iter()
        .flat_map(|subtopology| subtopology.inputs().map(|topic| (topic.clone(), subtopology.id.clone())));
    let mut configured = ConfiguredTopology {
        metadata_offset: image.position.offset,
        topics_hash: hash_topics(&existing.map(|topic| (topic.id, topic.partition_count())).collect()),
        readers: readers.collect(),
        subtopologies: BTreeMap::new(),
        missing: Vec::new(),
        obstacle: None,
    };
    let sources = topology.subtopologies.iter().flat_map(|subtopology| &subtopology.sources);
    let absent: BTreeSet<&Arc<str>> = sources.filter(|name| image.topic(name).is_none()).collect();
    if !absent.is_empty() {
        let detail = format!("Source topics {} are missing.", summary(absent.into_iter()));
        configured.obstacle = Some(Status { code: StatusCode::MissingSourceTopics, detail });
        return Ok(configured);
    }
    let mut planner = Planner { topology, image, planned: derive_counts(topology, image)? };
    match planner.plan() {
        Err(detail) => configured.obstacle = Some(Status { code: StatusCode::IncorrectlyPartitionedTopics, detail }),
        Ok(missing) if missing.is_empty() => configured.subtopologies = planner.subtopologies(),
        Ok(missing) => {
            let detail = format!("Internal topics are missing: {}", summary(missing.iter().map(|topic| &topic.name)));
            configured.obstacle = Some(Status { code: StatusCode::MissingInternalTopics, detail });
            configured.missing = missing;
        }
    }
    Ok(configured)
}

impl ConfiguredTopology {
    pub(super) fn has_task(&self, task: &TaskId) -> bool {
        self.subtopologies.get(&task.subtopology).is_some_and(|found| (0..found.task_count).contains(&task.partition.0))
    }

    /// The partitions that these tasks read, by topic.
    pub(super) fn partitions(&self, tasks: &BTreeSet<TaskId>) -> BTreeMap<Arc<str>, Vec<PartitionIndex>> {
        let mut partitions: BTreeMap<Arc<str>, Vec<PartitionIndex>> = BTreeMap::new();
        for task in tasks {
            let inputs = self.subtopologies.get(&task.subtopology).into_iter().flat_map(|found| &found.inputs);
            for (topic, _) in inputs.filter(|(_, count)| task.partition.0 < **count) {
                partitions.entry(topic.clone()).or_default().push(task.partition);
            }
        }
        partitions
    }
}

/// The checks that need no metadata.
fn check(topology: &Topology) -> Result<(), InvalidTopology> {
    if topology.epoch < 0 {
        return Err(InvalidTopology::NegativeEpoch);
    }
    let mut ids = HashSet::new();
    for subtopology in &topology.subtopologies {
        let id = &subtopology.id;
        if !ids.insert(id) {
            return Err(InvalidTopology::RepeatedId(id.clone()));
        }
        if subtopology.inputs().next().is_none() {
            return Err(InvalidTopology::NoSources(id.clone()));
        }
        if subtopology.copartition_groups.iter().any(|group| subtopology.copartitioned(group).is_none()) {
            return Err(InvalidTopology::CopartitionIndex(id.clone()));
        }
        if let Some(topic) = subtopology.repartition_sources.iter().find(|topic| topic.partitions < 0) {
            return Err(InvalidTopology::NegativePartitions(topic.name.clone()));
        }
    }
    Ok(())
}

/// The numbers of partitions of repartition topics, regardless of joins.
fn derive_counts<'a>(topology: &'a Topology, image: &ClusterImage) -> Result<Counts<'a>, InvalidTopology> {
    let subtopologies = &topology.subtopologies;
    let fixed: Counts<'a> = fixed_topics(topology).map(|topic| (&*topic.name, topic.partitions)).collect();
    let sources = subtopologies.iter().flat_map(|subtopology| &subtopology.sources);
    let sources = sources.filter_map(|name| Some((image.topic(name)?.partition_count(), &**name)));
    let mut origins: Vec<(i32, &str)> = sources.chain(fixed.iter().map(|(name, count)| (*count, *name))).collect();
    origins.sort_unstable();
    let least = spread(topology, &fixed, &origins);
    origins.reverse();
    let mut counts = spread(topology, &fixed, &origins);
    for (name, count) in &mut counts {
        let existing = image.topic(name).map(|topic| topic.partition_count());
        *count = existing.filter(|existing| (least[name]..=*count).contains(existing)).unwrap_or(*count);
    }
    counts.extend(fixed);
    let is_unknown = |name: &Arc<str>| !counts.contains_key(&**name);
    if subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_sinks).any(is_unknown) {
        return Err(InvalidTopology::Loop);
    }
    let mut read = subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_sources);
    if read.any(|topic| is_unknown(&topic.name)) { Err(InvalidTopology::NeverWritten) } else { Ok(counts) }
}

/// Gives each repartition topic that is not fixed the count of the first origin upstream of it.
fn spread<'a>(topology: &'a Topology, fixed: &Counts<'a>, origins: &[(i32, &'a str)]) -> Counts<'a> {
    let mut readers: HashMap<&str, Vec<&Subtopology>> = HashMap::new();
    for subtopology in &topology.subtopologies {
        subtopology.inputs().for_each(|topic| readers.entry(topic).or_default().push(subtopology));
    }
    let mut counts = Counts::new();
    let mut visited = HashSet::new();
    for (count, origin) in origins {
        let mut reached = vec![*origin];
        while let Some(topic) = reached.pop() {
            let new = readers.remove(topic).into_iter().flatten().filter(|reader| visited.insert(&reader.id));
            for sink in new.flat_map(|reader| &reader.repartition_sinks) {
                if !fixed.contains_key(&**sink) {
                    counts.entry(sink).or_insert(*count);
                    reached.push(sink);
                }
            }
        }
    }
    counts
}

fn fixed_topics(topology: &Topology) -> impl Iterator<Item = &InternalTopic> {
    let read = topology.subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_sources);
    read.filter(|topic| topic.partitions > 0)
}

/// Decides the partitions of the internal topics of a valid topology whose sources exist.
struct Planner<'a> {
    topology: &'a Topology,
    image: &'a ClusterImage,
    planned: Counts<'a>,
}

impl<'a> Planner<'a> {
    /// Returns the topics to create.
    ///
    /// # Errors
    /// The detail of a status that says which numbers of partitions do not fit.
    fn plan(&mut self) -> Result<Vec<InternalTopic>, String> {
        let subtopologies = &self.topology.subtopologies;
        let fixed: HashSet<&str> = fixed_topics(self.topology).map(|topic| &*topic.name).collect();
        for subtopology in subtopologies {
            for group in &subtopology.copartition_groups {
                self.align(&subtopology.copartitioned(group).unwrap_or_default(), &fixed)?;
            }
        }
        let mut task_total = 0;
        for subtopology in subtopologies {
            let task_count = self.task_count(subtopology);
            task_total += task_count as usize;
            self.planned.extend(subtopology.changelogs.iter().map(|topic| (&*topic.name, task_count)));
        }
        if task_total > TASKS_MAX {
            return Err(format!("The topology has {task_total} tasks, but a group can have at most {TASKS_MAX}."));
        }
        self.check_repeated_inputs()?;
        let mut missing = BTreeMap::new();
        for topic in subtopologies.iter().flat_map(Subtopology::internal_topics) {
            let name = &topic.name;
            let partitions = if topic.partitions > 0 { topic.partitions } else { self.planned[&**name] };
            match self.image.topic(name).map(|topic| topic.partition_count()) {
                None => drop(missing.insert(name, InternalTopic { partitions, ..topic.clone() })),
                Some(found) if found == partitions => {}
                Some(found) => {
                    return Err(format!(
                        "Existing topic {name} has different number of partitions: expected {partitions}, found {found}"
                    ));
                }
            }
        }
        Ok(missing.into_values().collect())
    }

    fn check_repeated_inputs(&self) -> Result<(), String> {
        let mut read = HashSet::new();
        let inputs = self.topology.subtopologies.iter().flat_map(Subtopology::inputs);
        let repeated: usize = inputs.filter(|topic| !read.insert(*topic)).map(|topic| self.count(topic) as usize).sum();
        if repeated <= REPEATED_INPUTS_MAX {
            return Ok(());
        }
        Err(format!(
            "Several subtopologies read the same topics. They repeat {repeated} partitions, but may repeat at most \
             {REPEATED_INPUTS_MAX}."
        ))
    }

    /// Gives the repartition topics of a join the number of partitions of its other topics.
    fn align(&mut self, topics: &[&'a Arc<str>], fixed: &HashSet<&str>) -> Result<(), String> {
        let counts = topics.iter().map(|name| (&***name, self.count(name)));
        let (internal, sources): (BTreeMap<&str, i32>, BTreeMap<&str, i32>) =
            counts.partition(|(name, _)| self.planned.contains_key(name));
        let of_fixed = internal.iter().filter(|(name, _)| fixed.contains(*name));
        let (binding, named): (BTreeSet<i32>, _) = if sources.is_empty() {
            (of_fixed.map(|(_, count)| *count).collect(), &internal)
        } else {
            (sources.values().copied().collect(), &sources)
        };
        if binding.len() > 1 {
            let list: Vec<String> = named.iter().map(|(name, count)| format!("{name}={count}")).collect();
            return Err(format!(
                "Following topics do not have the same number of partitions: [{{{}}}]",
                list.join(", ")
            ));
        }
        let Some(&wanted) = binding.first().or(internal.values().max()) else { return Ok(()) };
        for (name, count) in internal {
            if fixed.contains(name) && count != wanted {
                return Err(format!(
                    "Number of partitions [{count}] of repartition topic [{name}] doesn't match number of partitions [{wanted}] of \
                     the source topic."
                ));
            }
            self.planned.insert(name, wanted);
        }
        Ok(())
    }

    /// The partitions that an input topic has, or will have.
    fn count(&self, topic: &str) -> i32 {
        self.image.topic(topic).map_or_else(|| self.planned[topic], |topic| topic.partition_count())
    }

    fn task_count(&self, subtopology: &Subtopology) -> i32 {
        subtopology.inputs().map(|topic| self.count(topic)).max().unwrap_or(0)
    }

    fn subtopologies(&self) -> BTreeMap<Arc<str>, ConfiguredSubtopology> {
        let configured = |subtopology: &Subtopology| ConfiguredSubtopology {
            task_count: self.task_count(subtopology),
            has_state: !subtopology.changelogs.is_empty(),
            inputs: subtopology.inputs().map(|topic| (topic.clone(), self.count(topic))).collect(),
        };
        self.topology
            .subtopologies
            .iter()
            .map(|subtopology| (subtopology.id.clone(), configured(subtopology)))
            .collect()
    }
}

/// The first names, and the number of the others.
fn summary<'a>(names: impl ExactSizeIterator<Item = &'a Arc<str>>) -> String {
    let more = names.len().saturating_sub(NAMED_TOPICS_MAX);
    let first = names.take(NAMED_TOPICS_MAX).map(|name| &**name).collect::<Vec<_>>().join(", ");
    if more == 0 { first } else { format!("{first} and {more} additional topics") }
}
