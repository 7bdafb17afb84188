//! The topology of a Kafka Streams application, as its members send it and as the log stores it.

use std::collections::BTreeMap;
use std::sync::Arc;

/// What an application reads, and which internal topics it needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// A version that the application chooses.
    pub epoch: i32,
    /// Its parts, which repartition topics connect.
    pub subtopologies: Vec<Subtopology>,
}

/// A part of a topology. It has a task for each partition of its largest input topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// Its id, usually a number.
    pub id: Arc<str>,
    /// The topics that it reads, other than repartition topics.
    pub sources: Vec<Arc<str>>,
    /// Regular expressions for further sources. Neither Klamm nor Apache Kafka 4.4 accepts any.
    pub source_expressions: Vec<Arc<str>>,
    /// The topics that back up its state stores.
    pub changelogs: Vec<InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sinks: Vec<Arc<str>>,
    /// The repartition topics that it reads.
    pub repartition_sources: Vec<InternalTopic>,
    /// The inputs that it joins.
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// A topic that the broker creates for the application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InternalTopic {
    /// Its name.
    pub name: Arc<str>,
    /// The number of partitions; 0 if it follows from the topology.
    pub partitions: i32,
    /// 0 or −1 for the default.
    pub replication_factor: i16,
    /// The topic's settings.
    pub configs: BTreeMap<Arc<str>, Arc<str>>,
}

/// Input topics that must have the same number of partitions, as indexes into the lists of their subtopology.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopartitionGroup {
    /// Indexes of sources.
    pub sources: Vec<i16>,
    /// Indexes of regular expressions.
    pub source_expressions: Vec<i16>,
    /// Indexes of repartition topics.
    pub repartition_sources: Vec<i16>,
}

impl Topology {
    /// The names of all topics that it uses, some of them more than once.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<str>> {
        self.subtopologies.iter().flat_map(|subtopology| {
            let internal = subtopology.internal_topics().map(|topic| &topic.name);
            subtopology.sources.iter().chain(&subtopology.repartition_sinks).chain(internal)
        })
    }

    /// Whether both are equal, apart from the order of their subtopologies.
    pub(super) fn is_same_as(&self, other: &Topology) -> bool {
        self.epoch == other.epoch && self.sorted() == other.sorted()
    }

    /// The subtopologies in the order of their ids.
    pub(super) fn sorted(&self) -> Vec<&Subtopology> {
        let mut sorted: Vec<&Subtopology> = self.subtopologies.iter().collect();
        sorted.sort_by_key(|subtopology| &subtopology.id);
        sorted
    }
}

impl Subtopology {
    /// The names of the topics that it reads.
    pub(super) fn inputs(&self) -> impl Iterator<Item = &Arc<str>> {
        self.sources.iter().chain(self.repartition_sources.iter().map(|topic| &topic.name))
    }

    pub(super) fn internal_topics(&self) -> impl Iterator<Item = &InternalTopic> {
        self.repartition_sources.iter().chain(&self.changelogs)
    }

    /// The names of the topics in one of its groups; `None` if an index is out of range.
    pub(super) fn copartitioned(&self, group: &CopartitionGroup) -> Option<Vec<&Arc<str>>> {
        let sources = group.sources.iter().map(|at| self.sources.get(usize::try_from(*at).ok()?));
        let repartitioned = group.repartition_sources.iter();
        let repartitioned =
            repartitioned.map(|at| Some(&self.repartition_sources.get(usize::try_from(*at).ok()?)?.name));
        sources.chain(repartitioned).collect()
    }
}
