//! The rules for sending dead letters back: their origin, their new headers, and which of them were sent already. `cli` and `admin` use it.
//!
//! Invariant: a run with conditions neither repeats dead letters of earlier runs, nor hides the others from later ones.

use crate::filter::Filter;
use crate::record::RecordView;
use crate::wire::dead_letter_headers as header;
use serde::{Deserialize, Serialize};

/// The consumer group whose committed offsets store the [`Progress`] of each dead-letter partition.
pub const GROUP: &str = header::REDRIVE_GROUP;
/// The default of `offset.metadata.max.bytes`, less room for offsets that grow during a run.
const METADATA_BYTES_MAX: usize = 4000;
/// Of the conditions of all runs. Any client of the group can write the metadata.
const WEIGHT_MAX: usize = 2 * Filter::WEIGHT_MAX;
/// How far the clock of a producer may be ahead of the broker's.
const CLOCK_SKEW_MAX_MS: i64 = 60_000;

/// Where a record has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// Its topic.
    pub topic: String,
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
}

impl Origin {
    /// `None` if the record lacks the headers of a dead letter.
    pub fn of(letter: &RecordView<'_>) -> Option<Origin> {
        Some(Origin {
            topic: text(letter, header::TOPIC)?.to_owned(),
            partition: text(letter, header::PARTITION)?.parse().ok().filter(|index| *index >= 0)?,
            offset: text(letter, header::OFFSET)?.parse().ok().filter(|offset| *offset >= 0)?,
        })
    }
}

/// Whether a dead letter only points to its record (`errors.deadletterqueue.copy.record.enable=false`).
pub fn lacks_content(letter: &RecordView<'_>) -> bool {
    letter.key.is_none() && letter.value.is_none() && letter.headers.into_iter().all(|(name, _)| is_of_failure(name))
}

/// Whether the record at the origin of a dead letter without content can be the one that failed. A later one belongs to a new topic with
/// the same name.
pub fn can_be_origin(record_timestamp_ms: i64, letter_timestamp_ms: i64) -> bool {
    record_timestamp_ms <= letter_timestamp_ms.saturating_add(CLOCK_SKEW_MAX_MS)
}

/// The headers of the new record: its own ones, the number of this round, and its first timestamp.
///
/// The new record itself gets the current time. With the old one, retention could delete it before it is delivered.
pub fn headers_to_send(record: &RecordView<'_>, timestamp_ms: i64) -> Vec<(String, Option<Vec<u8>>)> {
    let rounds: u64 = text(record, header::REDRIVE_COUNT).and_then(|count| count.parse().ok()).unwrap_or(0);
    let first_timestamp =
        text(record, header::REDRIVE_TIMESTAMP).and_then(|time| time.parse().ok()).unwrap_or(timestamp_ms);
    let added = [
        (header::REDRIVE_COUNT, rounds.saturating_add(1).to_string()),
        (header::REDRIVE_TIMESTAMP, first_timestamp.to_string()),
    ];
    let is_added =
        |name: &[u8]| name == header::REDRIVE_COUNT.as_bytes() || name == header::REDRIVE_TIMESTAMP.as_bytes();
    let own = record.headers.filter(|(name, _)| !is_of_failure(name) && !is_added(name));
    let own = own.map(|(name, value)| (String::from_utf8_lossy(name).into_owned(), value.map(<[u8]>::to_vec)));
    own.chain(added.map(|(name, value)| (name.to_owned(), Some(value.into_bytes())))).collect()
}

fn is_of_failure(name: &[u8]) -> bool {
    name.starts_with(header::PREFIX.as_bytes())
}

fn text<'a>(record: &RecordView<'a>, name: &str) -> Option<&'a str> {
    let (_, value) = record.headers.filter(|(found, _)| *found == name.as_bytes()).last()?;
    std::str::from_utf8(value?).ok()
}

/// The dead letters of one partition that were sent: all before an offset, and those that runs with conditions have selected.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    next_offset: i64,
    runs: Vec<Run>,
    /// Of all conditions that were parsed.
    weight: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Run {
    #[serde(rename = "where")]
    conditions: Vec<String>,
    until: i64,
    #[serde(skip)]
    filters: Vec<Filter>,
}

impl Progress {
    /// The progress from a committed offset and its metadata. Metadata of other programs is ignored.
    pub fn load(offset: i64, metadata: &str) -> Progress {
        let mut progress = Progress { next_offset: offset, ..Progress::default() };
        for Run { conditions, until, .. } in serde_json::from_str::<Vec<Run>>(metadata).unwrap_or_default() {
            progress.add(&conditions, until);
        }
        progress
    }

    /// The offset to commit. All dead letters before it were sent.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// The metadata to commit.
    pub fn metadata(&self) -> String {
        serde_json::to_string(&self.runs).expect("runs have only numbers and text")
    }

    /// Whether brokers accept the metadata. Check it before sending, with the run added.
    pub fn fits(&self) -> bool {
        self.metadata().len() <= METADATA_BYTES_MAX && self.weight <= WEIGHT_MAX
    }

    /// Whether the dead letter at this offset was sent.
    pub fn is_sent(&self, offset: i64, letter: &RecordView<'_>) -> bool {
        let selects = |run: &Run| offset < run.until && run.filters.iter().all(|filter| filter.matches(letter));
        offset < self.next_offset || self.runs.iter().any(selects)
    }

    /// Records that all dead letters before `until` that match these conditions were sent.
    pub fn add(&mut self, conditions: &[String], until: i64) {
        if conditions.is_empty() {
            self.next_offset = self.next_offset.max(until);
        } else if let Some(run) = self.runs.iter_mut().find(|run| run.conditions == conditions) {
            run.until = run.until.max(until);
        } else if until > self.next_offset
            && let Some(filters) = conditions.iter().map(|text| self.parse(text)).collect()
        {
            self.runs.push(Run { conditions: conditions.to_vec(), until, filters });
        }
        self.runs.retain(|run| run.until > self.next_offset);
        if conditions.is_empty() && self.runs.is_empty() {
            self.weight = 0;
        }
    }

    /// The [weight](Filter::weight) of the conditions.
    pub fn weight(&self) -> usize {
        self.weight
    }

    /// `None` if the condition is invalid, or earlier ones have exceeded the limit.
    fn parse(&mut self, condition: &str) -> Option<Filter> {
        if self.weight > WEIGHT_MAX {
            return None;
        }
        let filter = Filter::parse(condition).ok();
        // Refusing a condition takes time, too.
        self.weight += filter.as_ref().map_or(Filter::WEIGHT_MAX / 10, Filter::weight);
        filter
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_cannot_make_a_reader_compile_many_large_expressions() {
        let run = |index: usize| serde_json::json!({"where": [format!("key~{index}\\w{{100}}")], "until": 9});
        let progress = Progress::load(0, &(0..100).map(run).collect::<serde_json::Value>().to_string());
        assert!(progress.runs.len() <= 3 && !progress.fits(), "{}", progress.runs.len());
    }
}
