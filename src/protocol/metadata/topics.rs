//! The topics of an image, in a persistent map.
//!
//! Invariant: a clone, a change, and the comparison with an earlier clone take time only for what has changed.

use super::model::Topic;
use crate::types::{TopicId, TopicName};
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use std::sync::Arc;

/// The names of topics by their id.
pub type TopicNames = OrdMap<TopicId, TopicName>;

/// The topics of an image, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topics(pub(super) OrdMap<TopicName, Arc<Topic>>);

/// How the topics of two images differ.
#[derive(Debug, Default)]
pub struct TopicChanges<'a> {
    /// A new topic may have the name of one.
    pub deleted: Vec<&'a Arc<Topic>>,
    /// The topics that are new or have changed, as they are now, sorted by name.
    pub changed: Vec<&'a Arc<Topic>>,
}

impl Topics {
    /// What has changed since `before`.
    pub fn changes_since<'a>(&'a self, before: &'a Topics) -> TopicChanges<'a> {
        let mut changes = TopicChanges::default();
        for difference in before.0.diff(&self.0) {
            match difference {
                DiffItem::Add(_, new) => changes.changed.push(new),
                DiffItem::Remove(_, old) => changes.deleted.push(old),
                DiffItem::Update { old: (_, old), new: (_, new) } => {
                    changes.deleted.extend((old.id != new.id).then_some(old));
                    changes.changed.push(new);
                }
            }
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::TimestampMs;
    use proptest::prelude::*;
    use uuid::Uuid;

    /// `kind` 0 deletes the topic, 1 and 2 choose its id, and 3 changes it in place.
    fn change(topics: &mut Topics, number: u16, kind: u8) {
        let name = TopicName::new(&format!("t{number}")).unwrap();
        let id = TopicId(Uuid::from_u64_pair(number.into(), kind.into()));
        let (partitions, configs) = Default::default();
        match kind {
            0 => drop(topics.0.remove(&name)),
            3 => topics.0.get_mut(&name).into_iter().for_each(|topic| Arc::make_mut(topic).created_at.0 += 1),
            _ => drop(
                topics
                    .0
                    .insert(name.clone(), Topic { name, id, created_at: TimestampMs(0), partitions, configs }.into()),
            ),
        }
    }

    proptest! {
        #[test]
        fn the_changes_equal_those_of_a_comparison_of_all_topics(
            count in 0..700u16,
            steps in prop::collection::vec((0..800u16, 0..4u8), 0..60),
        ) {
            let mut before = Topics::default();
            (0..count).for_each(|number| change(&mut before, number, 1));
            let mut after = before.clone();
            steps.into_iter().for_each(|(number, kind)| change(&mut after, number, kind));
            let is_deleted = |old: &&Arc<Topic>| after.0.get(&old.name).is_none_or(|new| new.id != old.id);
            let has_changed = |new: &&Arc<Topic>| before.0.get(&new.name) != Some(*new);
            let changes = after.changes_since(&before);
            prop_assert_eq!(changes.deleted, Vec::from_iter(before.0.values().filter(is_deleted)));
            prop_assert_eq!(changes.changed, Vec::from_iter(after.0.values().filter(has_changed)));
        }
    }
}
