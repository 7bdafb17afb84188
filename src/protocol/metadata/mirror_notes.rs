//! The state of a mirror that outlives its topics. It decides which topics the mirror may create.
//!
//! The metadata has it as the settings of the group `__klamm_mirror.NAME`, which all releases keep and ignore.
//!
//! | key | value |
//! |---|---|
//! | `source` | the id of the source cluster |
//! | `deleted/TOPIC` | empty. It was deleted after its promotion |
//! | `awaited/TOPIC` | empty. It could not be created yet, or was deleted before its promotion |
//! | `missed/TOPIC/PARTITION` | `COUNT END`: so many offsets below that end were deleted before their copy, and nobody has accepted it |

use super::records::{ConfigRecord, MetadataRecord, resource_type};
use super::{ClusterImage, Topic};
use crate::config::Mirrored;
use std::collections::BTreeMap;
use std::ops::Range;

const RESOURCE_PREFIX: &str = "__klamm_mirror.";
static NO_NOTES: BTreeMap<String, String> = BTreeMap::new();

/// The notes of one mirror.
#[derive(Clone, Copy)]
pub struct MirrorNotes<'a> {
    image: &'a ClusterImage,
    name: &'a str,
    notes: &'a BTreeMap<String, String>,
}

impl ClusterImage {
    /// The notes of a mirror, which need not exist.
    pub fn mirror<'a>(&'a self, name: &'a str) -> MirrorNotes<'a> {
        MirrorNotes {
            image: self,
            name,
            notes: self.group_configs.get(&MirrorNotes::resource(name)).unwrap_or(&NO_NOTES),
        }
    }

    /// The mirrors that have notes.
    pub fn noted_mirrors(&self) -> impl Iterator<Item = &str> {
        self.group_configs.range(RESOURCE_PREFIX.to_owned()..).map_while(|(id, _)| id.strip_prefix(RESOURCE_PREFIX))
    }

    /// The records that go with the deletion of a topic.
    pub fn note_deletion(&self, topic: &Topic) -> Vec<MetadataRecord> {
        let of_registry = super::registry_note::note_deletion(topic);
        let Some(mirrored) = Mirrored::from_configs(&topic.configs) else { return Vec::from_iter(of_registry) };
        let name = topic.name.as_str();
        let key = if mirrored.is_read_only() { MirrorNotes::awaited_key(name) } else { format!("deleted/{name}") };
        let record = |name, value| {
            let resource_name = MirrorNotes::resource(&mirrored.mirror);
            ConfigRecord { resource_type: resource_type::GROUP, resource_name, name, value }.into()
        };
        let gaps = self.mirror(&mirrored.mirror).gaps(name);
        let removals = gaps.map(|(partition, _)| record(MirrorNotes::gap_key(name, partition), None));
        removals.chain([record(key, Some(String::new()))]).chain(of_registry).collect()
    }
}

impl<'a> MirrorNotes<'a> {
    /// The key of the source's cluster id.
    pub const SOURCE: &'static str = "source";

    /// The group whose settings they are.
    pub fn resource(mirror: &str) -> String {
        format!("{RESOURCE_PREFIX}{mirror}")
    }

    /// Whether the settings of this group are the notes of a mirror.
    pub fn is_resource(group: &str) -> bool {
        group.starts_with(RESOURCE_PREFIX)
    }

    /// The key that lets a mirror create a topic even after all others were promoted.
    pub fn awaited_key(topic: &str) -> String {
        format!("awaited/{topic}")
    }

    /// The key of a partition's missed offsets. Its removal accepts them.
    pub fn gap_key(topic: &str, partition: i32) -> String {
        format!("missed/{topic}/{partition}")
    }

    /// The id of the cluster that the mirror copies.
    pub fn source(self) -> Option<&'a str> {
        self.notes.get(Self::SOURCE).map(String::as_str)
    }

    /// Whether a topic was deleted after its promotion.
    pub fn is_deleted(self, topic: &str) -> bool {
        self.notes.contains_key(&format!("deleted/{topic}"))
    }

    /// The topics with an [`awaited_key`](Self::awaited_key).
    pub fn awaited(self) -> impl Iterator<Item = &'a str> {
        self.below("awaited/".into()).map(|(topic, _)| topic)
    }

    /// Whether it has had topics, and all were promoted. It then only watches its source.
    pub fn has_ended(self) -> bool {
        let all = self.image.topics().filter_map(|topic| Mirrored::from_configs(&topic.configs));
        let mut own = all.filter(|mirrored| mirrored.mirror == self.name).peekable();
        (own.peek().is_some() || self.below("deleted/".into()).next().is_some()) && own.all(|one| !one.is_read_only())
    }

    /// Tests whether it may create a topic.
    pub fn creatable(self) -> impl Fn(&str) -> bool + use<'a> {
        let has_ended = self.has_ended();
        move |topic| !self.is_deleted(topic) && (!has_ended || self.notes.contains_key(&Self::awaited_key(topic)))
    }

    /// The partitions of a topic that have missed offsets, each with their number.
    pub fn gaps(self, topic: &str) -> impl Iterator<Item = (i32, i64)> + use<'a> {
        self.below(format!("missed/{topic}/"))
            .filter_map(|(index, value)| Some((index.parse().ok()?, parse_gap(value)?.0)))
    }

    /// Whether this [`gap_key`](Self::gap_key) is set.
    pub fn has_gap(self, key: &str) -> bool {
        self.notes.contains_key(key)
    }

    /// The value of a [`gap_key`](Self::gap_key) after these offsets were missed too. None counts twice.
    pub fn with_gaps(self, key: &str, gaps: &[Range<i64>]) -> String {
        let (mut count, mut end) = self.notes.get(key).and_then(|value| parse_gap(value)).unwrap_or_default();
        for gap in gaps {
            count = count.saturating_add((gap.end - gap.start.max(end)).max(0));
            end = end.max(gap.end);
        }
        format!("{count} {end}")
    }

    fn below(self, prefix: String) -> impl Iterator<Item = (&'a str, &'a String)> {
        self.notes.range(prefix.clone()..).map_while(move |(key, value)| Some((key.strip_prefix(&prefix)?, value)))
    }
}

fn parse_gap(value: &str) -> Option<(i64, i64)> {
    let (count, end) = value.split_once(' ')?;
    count.parse().ok().zip(end.parse().ok())
}
