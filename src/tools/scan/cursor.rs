//! How far a scan has come.

use crate::client::Partition;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::Range;
use uuid::Uuid;

/// The offsets that a scan has not examined yet. With the same selection, another scan continues there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// A new topic with the same name reuses the offsets.
    pub(super) topic_ids: BTreeMap<String, Uuid>,
    /// `None` for a partition whose offsets are unknown, because its leader has not responded.
    pub(super) spans: BTreeMap<Partition, Option<Span>>,
}

/// The offsets of one partition. A live scan has `i64::MAX` as its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Span {
    /// A forward scan raises its start, and a backward scan lowers its end.
    pub(super) left: Range<i64>,
    /// The end of the selection, up to which a record can replace an earlier one with its key.
    pub(super) end: i64,
}

impl Cursor {
    /// The offsets that are left in each partition, where they are known. A forward scan continues at their start.
    pub fn ranges(&self) -> impl Iterator<Item = (&Partition, Range<i64>)> {
        self.spans.iter().filter_map(|(partition, span)| Some((partition, span.as_ref()?.left.clone())))
    }

    /// The number of offsets that are left. It is 0 for a live scan.
    pub fn offsets_left(&self) -> u64 {
        let bounded = self.ranges().filter(|(_, left)| left.end != i64::MAX && !left.is_empty());
        bounded.fold(0, |sum, (_, left)| sum.saturating_add(left.end.abs_diff(left.start)))
    }

    /// Whether nothing is left.
    pub fn is_at_end(&self) -> bool {
        self.unfinished().next().is_none()
    }

    /// The cursor of a scan of one topic, in characters that a URL need not escape.
    pub fn to_text(&self) -> String {
        let mut text = self.topic_ids.values().next().copied().unwrap_or_default().simple().to_string();
        for ((_, index), span) in &self.spans {
            let _ = match span {
                None => write!(text, "_{index}"),
                Some(Span { left, end }) if *end == i64::MAX => write!(text, "_{index}.{}", left.start),
                Some(Span { left, end }) if left.end == *end => write!(text, "_{index}.{}.{end}", left.start),
                Some(Span { left, end }) => write!(text, "_{index}.{}.{}.{end}", left.start, left.end),
            };
        }
        text
    }

    /// Reads the result of [`to_text`](Cursor::to_text); `None` if it is malformed.
    pub fn parse(topic: &str, text: &str) -> Option<Cursor> {
        let mut parts = text.split('_');
        let id = Uuid::try_parse(parts.next()?).ok()?;
        let spans = parts.map(|part| {
            let numbers = part.split('.').map(|number| number.parse().ok().filter(|number| *number >= 0));
            let numbers: Vec<i64> = numbers.collect::<Option<_>>()?;
            let span = match numbers[1..] {
                [] => None,
                [start] => Some(Span::new(start..i64::MAX)),
                [start, end] => Some(Span::new(start..end)),
                [start, left_end, end] if left_end <= end => Some(Span { left: start..left_end, end }),
                _ => return None,
            };
            Some(((topic.to_owned(), i32::try_from(numbers[0]).ok()?), span))
        });
        Some(Cursor { topic_ids: [(topic.to_owned(), id)].into(), spans: spans.collect::<Option<_>>()? })
    }

    pub(super) fn unfinished(&self) -> impl Iterator<Item = &Partition> {
        let spans = self.spans.iter().filter(|(_, span)| span.as_ref().is_none_or(|span| !span.left.is_empty()));
        spans.map(|(partition, _)| partition)
    }

    /// All offsets if they are unknown.
    pub(super) fn left(&self, partition: &Partition) -> Range<i64> {
        self.spans.get(partition).and_then(Option::as_ref).map_or(0..i64::MAX, |span| span.left.clone())
    }

    pub(super) fn set_start(&mut self, partition: &Partition, start: i64) {
        if let Some(Some(span)) = self.spans.get_mut(partition) {
            span.left.start = start;
        }
    }

    pub(super) fn set_end(&mut self, partition: &Partition, end: i64) {
        if let Some(Some(span)) = self.spans.get_mut(partition) {
            span.left.end = end;
        }
    }
}

impl Span {
    pub(super) fn new(offsets: Range<i64>) -> Span {
        Span { end: offsets.end, left: offsets }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_survives_its_text() {
        let text = "0000000000000000000000000000002a_0_1.5_2.5.9_3.5.7.9";
        let cursor = Cursor::parse("t", text).unwrap();
        assert_eq!((cursor.to_text().as_str(), cursor.offsets_left()), (text, 6));
        for malformed in ["_", "_0.-1", "_0.1.9.5", "_0.1.2.3.4", "_4294967296", "x"] {
            assert_eq!(Cursor::parse("t", &format!("{text}{malformed}")), None, "{malformed}");
        }
    }
}
