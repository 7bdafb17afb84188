//! Chooses the partitioner for a write from what the latest keys of its topics show.

use super::Note;
use crate::record::Partitioner;

const NO_FIT: &str = "no known partitioner fits the topic's latest keys, as happens after partitions were added";

/// What the latest keys of a topic show about its writers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fit {
    /// There are no keys.
    Empty,
    /// These partitioners explain the keys equally well. There is at least one.
    Known(Vec<Partitioner>),
    /// No partitioner explains them, as after added partitions or with several writers.
    Unknown {
        /// The one that clearly explains the most, or else the default.
        closest: Partitioner,
    },
    /// The user may not read the topic.
    Denied,
    /// No keys could be read, for this reason.
    Unreadable(String),
}

/// How a write places keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Placement {
    pub(super) partitioner: Partitioner,
    /// Whether copied records keep their partitions.
    pub(super) keeps_partitions: bool,
    /// Why the keys that the topic already has may be in other partitions.
    pub(super) doubt: Option<String>,
}

impl Fit {
    /// A partitioner that explains the keys of both topics.
    pub(super) fn common_with(&self, other: &Fit) -> Option<Partitioner> {
        let (Fit::Known(ours), Fit::Known(theirs)) = (self, other) else { return None };
        ours.iter().copied().find(|partitioner| theirs.contains(partitioner))
    }
}

impl Placement {
    pub(super) const KEPT: Placement =
        Placement { partitioner: Partitioner::Murmur2, keeps_partitions: true, doubt: None };

    pub(super) fn by(partitioner: Partitioner) -> Placement {
        Placement { partitioner, keeps_partitions: false, doubt: None }
    }

    /// The placement for records that come from no other topic.
    pub(super) fn for_new_records(target: &Fit) -> (Placement, Option<Note>) {
        match target {
            Fit::Known(all) if all[0] == Partitioner::default() => (Placement::by(all[0]), None),
            _ => Placement::for_target(target, Partitioner::default()),
        }
    }

    /// The placement for copies that cannot keep their partitions.
    pub(super) fn for_copies(target: &Fit, source: &Fit) -> (Placement, Option<Note>) {
        let of_source = match source {
            Fit::Known(all) => all[0],
            Fit::Unknown { closest } => *closest,
            Fit::Empty | Fit::Denied | Fit::Unreadable(_) => Partitioner::default(),
        };
        if *target != Fit::Empty {
            return Placement::for_target(target, target.common_with(source).unwrap_or(of_source));
        }
        let (reason, is_doubtful) = match source {
            Fit::Known(all) if all.len() == 1 => ("which fits the original", false),
            Fit::Unknown { .. } => {
                ("but no known one fits the original, so its producers may choose other partitions", true)
            }
            Fit::Known(_) | Fit::Empty | Fit::Denied | Fit::Unreadable(_) => {
                ("but the original does not show which one its producers use", true)
            }
        };
        (Placement::by(of_source), Some(Note::Placement { partitioner: of_source, reason: reason.into(), is_doubtful }))
    }

    /// Follows the keys of the target, and takes the `preferred` partitioner if they permit it or show nothing.
    fn for_target(target: &Fit, preferred: Partitioner) -> (Placement, Option<Note>) {
        let (partitioner, reason, doubt) = match target {
            Fit::Empty => return (Placement::by(preferred), None),
            Fit::Known(all) => {
                let partitioner = if all.contains(&preferred) { preferred } else { all[0] };
                (partitioner, "which fits the topic's latest keys".to_owned(), None)
            }
            // A user who may only write can never find out more, so this stops no tombstone.
            Fit::Denied => (preferred, "which is assumed, because you may not read the topic's keys".to_owned(), None),
            Fit::Unknown { closest } if *closest != Partitioner::default() => {
                (*closest, format!("which is the closest, but {NO_FIT}"), Some(NO_FIT.to_owned()))
            }
            Fit::Unknown { .. } => (preferred, format!("but {NO_FIT}"), Some(NO_FIT.to_owned())),
            Fit::Unreadable(cause) => {
                let doubt = format!("the topic's keys could not be read ({cause})");
                (preferred, format!("which is assumed, because {doubt}"), Some(doubt))
            }
        };
        let note = Note::Placement { partitioner, reason, is_doubtful: !matches!(target, Fit::Known(_)) };
        (Placement { partitioner, keeps_partitions: false, doubt }, Some(note))
    }
}
