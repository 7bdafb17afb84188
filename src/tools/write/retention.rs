//! Finds timestamps with which written records are lost, or of no use.

use super::{Note, Objection};
use crate::types::TimestampMs;
use std::mem::{Discriminant, discriminant};
use std::ops::Range;
use std::time::Duration;

/// As seconds, the years 1973 to 2286.
const LIKELY_SECONDS: Range<i64> = 100_000_000..10_000_000_000;
/// The timestamp of a record without one.
pub(super) const NO_TIMESTAMP: i64 = -1;

/// How long a topic keeps records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Retention {
    For(Duration),
    Unlimited,
    /// The user may not see the topic's settings.
    Unknown,
}

/// Checks the timestamps for one topic.
#[derive(Clone)]
pub(super) struct TimestampCheck {
    topic: String,
    /// The retention, and the oldest timestamp that it keeps.
    limit: Option<(Duration, i64)>,
    /// Whether the records come from a topic that keeps them longer.
    is_shorter_than_source: bool,
    noted: Vec<Discriminant<Note>>,
}

impl TimestampCheck {
    pub(super) fn new(topic: &str, retention: Retention, source: Retention, now: TimestampMs) -> TimestampCheck {
        let kept = if let Retention::For(kept) = retention { Some(kept) } else { None };
        let oldest = |kept: Duration| now.0.saturating_sub(i64::try_from(kept.as_millis()).unwrap_or(i64::MAX));
        let is_shorter_than_source = kept.is_some_and(|kept| match source {
            Retention::For(longer) => kept < longer,
            Retention::Unlimited => true,
            Retention::Unknown => false,
        });
        let limit = kept.map(|kept| (kept, oldest(kept)));
        TimestampCheck { topic: topic.to_owned(), limit, is_shorter_than_source, noted: Vec::new() }
    }

    /// Whether [`check`](TimestampCheck::check) can have anything to say.
    pub(super) fn is_suspect(&self, timestamp: i64) -> bool {
        timestamp < LIKELY_SECONDS.end || self.limit.is_some_and(|(_, oldest)| timestamp < oldest)
    }

    pub(super) fn check(&mut self, timestamp: i64, notes: &mut Vec<Note>) -> Result<(), Objection> {
        if LIKELY_SECONDS.contains(&timestamp) {
            self.note_once(Note::Seconds(timestamp), notes);
        } else if timestamp < NO_TIMESTAMP {
            self.note_once(Note::Negative(timestamp), notes);
        }
        let Some((kept, _)) = self.limit.filter(|(_, oldest)| (0..*oldest).contains(&timestamp)) else { return Ok(()) };
        let topic = self.topic.clone();
        if self.is_shorter_than_source {
            return Err(Objection::ShorterRetention { topic, kept });
        }
        self.note_once(Note::Expired { topic, kept }, notes);
        Ok(())
    }

    fn note_once(&mut self, note: Note, notes: &mut Vec<Note>) {
        if !self.noted.contains(&discriminant(&note)) {
            self.noted.push(discriminant(&note));
            notes.push(note);
        }
    }
}
