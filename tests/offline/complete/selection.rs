//! What a user asks for, and the plain filter that gives the right answer.

use super::scene::{KEYS, Scene, Written};
use super::values::{ID_START, IDS, NAMES, TOTAL_END};
use crate::support::random::Random;
use std::collections::HashMap;
use std::ops::Range;

#[derive(Clone, Debug, Default)]
pub struct Selection {
    pub partition: Option<i32>,
    pub span: Option<Span>,
    pub condition: Option<Condition>,
    pub is_latest_only: bool,
    /// Only so many of the newest matches.
    pub last: Option<usize>,
    /// Whether conditions see the bytes of a value with a schema, instead of its fields.
    pub is_raw: bool,
    /// The size of a page, and the number for `--last`.
    pub count: usize,
}

#[derive(Clone, Debug)]
pub enum Span {
    Offsets(Range<i64>),
    Times(Range<i64>),
}

#[derive(Clone, Copy, Debug)]
pub enum Condition {
    TotalAbove(u8),
    Name(&'static str),
    Id(u8),
    Key(usize),
}

impl Selection {
    pub fn new(random: &mut Random, scene: &Scene) -> Selection {
        let mut range = |of: fn(&Written) -> i64| {
            let [one, other] = [(); 2].map(|()| of(random.pick(&scene.written)));
            one.min(other)..one.max(other) + 1
        };
        let (offsets, times) = (range(|record| record.offset), range(|record| record.timestamp));
        let span = match random.below(4_usize) {
            0 => Some(Span::Offsets(offsets)),
            1 => Some(Span::Times(times.start..times.end + 999)),
            _ => None,
        };
        let conditions = [
            Condition::TotalAbove(random.below(TOTAL_END)),
            Condition::Name(random.pick(&NAMES).0),
            Condition::Id(random.below(IDS)),
            Condition::Key(random.below(KEYS)),
        ];
        Selection {
            partition: random.one_in(4).then(|| random.below(scene.partitions)),
            condition: conditions.get(random.below(conditions.len() + 2)).copied(),
            is_latest_only: span.is_none() && random.one_in(4),
            span,
            count: 3 + random.below(40_usize),
            ..Selection::default()
        }
    }

    /// `stored` has the committed records, in the order in which they were written.
    pub fn apply<'a>(&self, stored: &[&'a Written]) -> Vec<&'a Written> {
        let latest = HashMap::<_, _>::from_iter(stored.iter().map(|one| ((one.partition, one.key), one.number)));
        let mut selected = stored.to_vec();
        selected.retain(|record| {
            self.partition.is_none_or(|partition| record.partition == partition)
                && self.span.as_ref().is_none_or(|span| span.contains(record))
                && (!self.is_latest_only || latest[&(record.partition, record.key)] == record.number)
                && self.condition.is_none_or(|condition| condition.matches(record, self.is_raw))
        });
        selected.split_off(self.last.map_or(0, |last| selected.len().saturating_sub(last)))
    }
}

impl Span {
    fn contains(&self, record: &Written) -> bool {
        match self {
            Span::Offsets(offsets) => offsets.contains(&record.offset),
            Span::Times(times) => times.contains(&record.timestamp),
        }
    }
}

impl Condition {
    pub fn text(self) -> String {
        match self {
            Condition::TotalAbove(total) => format!("total > {total}"),
            Condition::Name(name) => format!("name=\"{name}\""),
            Condition::Id(id) => format!("id={ID_START}{id}"),
            Condition::Key(key) => format!("key=k{key}"),
        }
    }

    fn matches(self, Written { key, value, .. }: &Written, is_raw: bool) -> bool {
        match self {
            Condition::Key(wanted) => *key == wanted,
            _ if is_raw && value.is_avro => false,
            Condition::TotalAbove(least) => value.totals.iter().any(|total| *total > least),
            Condition::Name(name) => value.name == Some(name),
            Condition::Id(id) => value.id == Some(id),
        }
    }
}
