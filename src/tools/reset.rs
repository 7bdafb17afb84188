//! Selects the partitions for a reset of a group's offsets, for `klamm group seek` and the console.

use crate::client::Partition;
use crate::client::admin::Position;
use std::collections::BTreeSet;

/// The partitions to reset if the user names none. `known` are those in which the group has a position.
///
/// A consumer commits only where it has read something. In the other partitions of its topics, it would follow `auto.offset.reset`
/// instead of the reset, so they are included. A distance from the commit has no meaning there, and applies only to `known`.
pub fn partitions(
    known: &BTreeSet<Partition>,
    position: Position,
    partition_count: impl Fn(&str) -> usize,
) -> BTreeSet<Partition> {
    let mut selected = known.clone();
    if !matches!(position, Position::Committed(_)) {
        for topic in BTreeSet::from_iter(known.iter().map(|(topic, _)| topic)) {
            selected.extend((0..).take(partition_count(topic)).map(|index| (topic.clone(), index)));
        }
    }
    selected
}
