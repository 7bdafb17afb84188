//! The rules for one dead letter: its origin, its content and its new headers.

use crate::client::Partition;
use crate::record::RecordView;
use crate::types::TopicName;
use crate::wire::dead_letter_headers as header;

/// How far the clock of a producer may be ahead of the broker's.
const CLOCK_SKEW_MAX_MS: i64 = 60_000;

/// The name and value of a header.
pub type Header = (Vec<u8>, Option<Vec<u8>>);

/// Where a record has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    pub partition: Partition,
    pub offset: i64,
}

impl Origin {
    /// `None` if the record lacks the headers of a dead letter, or if they are invalid.
    pub fn from_headers(letter: &RecordView<'_>) -> Option<Origin> {
        let topic = text(letter, header::TOPIC).filter(|name| TopicName::new(name).is_ok())?;
        let index = text(letter, header::PARTITION)?.parse().ok().filter(|index| *index >= 0)?;
        let offset = text(letter, header::OFFSET)?.parse().ok().filter(|offset| *offset >= 0)?;
        Some(Origin { partition: (topic.to_owned(), index), offset })
    }
}

/// A dead letter without the key and value that it has only because its topic is compacted.
pub fn without_placeholders<'a>(letter: &RecordView<'a>) -> RecordView<'a> {
    if !letter.key.is_some_and(|key| key.starts_with(header::PLACEHOLDER.as_bytes())) {
        return *letter;
    }
    RecordView { key: None, value: letter.value.filter(|value| Some(*value) != letter.key), ..*letter }
}

/// Whether a dead letter only points to its record (`errors.deadletterqueue.copy.record.enable=false`).
pub fn lacks_content(letter: &RecordView<'_>) -> bool {
    letter.key.is_none()
        && letter.value.is_none()
        && letter.headers.into_iter().all(|(name, _)| describes_failure(name))
}

/// Whether the record at the origin of a dead letter without content can be the one that failed. Another one belongs to a new topic with
/// the same name, or replaces a lost record. If the dead letter lacks the timestamp of its record, only later records are ruled out.
pub fn can_be_origin(record_timestamp_ms: i64, letter: &RecordView<'_>, letter_timestamp_ms: i64) -> bool {
    match original_timestamp(letter) {
        Some(original) => record_timestamp_ms == original,
        None => record_timestamp_ms <= letter_timestamp_ms.saturating_add(CLOCK_SKEW_MAX_MS),
    }
}

/// The headers of the new record: its own ones, the number of this round, and its first timestamp.
///
/// The new record itself gets the current time. With the old one, retention could delete it before it is delivered.
pub fn headers_to_send(record: &RecordView<'_>, timestamp_ms: i64) -> Vec<Header> {
    let rounds: u64 = text(record, header::REDRIVE_COUNT).and_then(|count| count.parse().ok()).unwrap_or(0);
    let first_timestamp = first_timestamp(record).unwrap_or(timestamp_ms);
    let added = [
        (header::REDRIVE_COUNT, rounds.saturating_add(1).to_string()),
        (header::REDRIVE_TIMESTAMP, first_timestamp.to_string()),
    ];
    let is_added =
        |name: &[u8]| name == header::REDRIVE_COUNT.as_bytes() || name == header::REDRIVE_TIMESTAMP.as_bytes();
    let own = record.headers.filter(|(name, _)| !describes_failure(name) && !is_added(name));
    let own = own.map(|(name, value)| (name.to_vec(), value.map(<[u8]>::to_vec)));
    own.chain(added.map(|(name, value)| (name.as_bytes().to_vec(), Some(value.into_bytes())))).collect()
}

/// The timestamp of the record of a dead letter, if the dead letter has it.
pub fn original_timestamp(letter: &RecordView<'_>) -> Option<i64> {
    text(letter, header::TIMESTAMP)?.parse().ok()
}

/// The timestamp that a record had before its first redrive; `None` if it was never sent again.
pub fn first_timestamp(record: &RecordView<'_>) -> Option<i64> {
    text(record, header::REDRIVE_TIMESTAMP)?.parse().ok()
}

/// Why the record of a dead letter has failed.
pub fn failure(letter: &RecordView<'_>) -> Option<String> {
    text(letter, header::MESSAGE).map(str::to_owned)
}

fn describes_failure(name: &[u8]) -> bool {
    name.starts_with(header::PREFIX.as_bytes())
}

fn text<'a>(record: &RecordView<'a>, name: &str) -> Option<&'a str> {
    let (_, value) = record.headers.filter(|(found, _)| *found == name.as_bytes()).last()?;
    std::str::from_utf8(value?).ok()
}
