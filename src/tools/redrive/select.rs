//! Selects dead letters, and builds the records to send for them.

use super::dead_letter::{self, Origin};
use super::outcome::{Error, Letter, Outcome, Reason};
use super::progress::Progress;
use super::{Access, Scanner};
use crate::filter::Filter;
use crate::record::RecordView;

/// Which dead letters to send, and where to.
pub struct Selection {
    pub(super) conditions: Vec<String>,
    filters: Vec<Filter>,
    /// `None` for the partition where each failed.
    pub(super) to: Option<String>,
    /// Whether those that an earlier run has sent are sent again.
    pub includes_sent: bool,
    /// Whether the user has overridden all objections, also that to undoing newer values.
    pub is_forced: bool,
}

/// The result of a selection for one dead letter.
pub(super) enum Selected {
    No,
    Yes(Outcome),
    /// It has no content, and its record must be read first.
    Unknown(Origin),
}

impl Selection {
    /// Selects the dead letters in `topic` that match all conditions. These apply to the stored bytes.
    pub fn new(topic: &str, conditions: Vec<String>, to: Option<&str>) -> Result<Selection, Error> {
        let filters = conditions.iter().map(|text| Filter::parse(text)).collect::<Result<_, _>>();
        let filters = filters.map_err(Error::InvalidCondition)?;
        if to == Some(topic) {
            return Err(Error::OwnTopic);
        }
        Ok(Selection { conditions, filters, to: to.map(str::to_owned), includes_sent: false, is_forced: false })
    }

    /// The [hints](Filter::hint) of its conditions.
    pub fn hints(&self) -> impl Iterator<Item = &str> {
        self.filters.iter().filter_map(Filter::hint)
    }

    /// Whether a condition on headers alone rules out a dead letter. Its origin, which may be gone, need not be read then.
    fn excludes_by_headers(&self, letter: &RecordView<'_>) -> bool {
        let mut on_headers = self.filters.iter().filter(|filter| filter.reads_only_headers());
        on_headers.any(|filter| Filter::all_match(std::slice::from_ref(filter), letter) == Ok(false))
    }

    /// The outcome for the content of a dead letter, and its first timestamp.
    fn outcome(
        &self,
        letter: &RecordView<'_>,
        content: &RecordView<'_>,
        timestamp: i64,
        origin: Option<&Origin>,
    ) -> Outcome {
        let (topic, partition) = match (&self.to, origin) {
            (Some(topic), _) => (topic.clone(), None),
            (None, Some(Origin { partition: (topic, index), .. })) => (topic.clone(), Some(*index)),
            (None, None) => return Outcome::Skip(Reason::NoOrigin),
        };
        let key = content.key.map(<[u8]>::to_vec);
        let value = content.value.map(<[u8]>::to_vec);
        let headers = dead_letter::headers_to_send(content, timestamp);
        Outcome::Send(Letter {
            origin: origin.cloned(),
            failure: dead_letter::failure(letter),
            topic,
            partition,
            key,
            value,
            headers,
            timestamp: dead_letter::first_timestamp(content)
                .or(dead_letter::original_timestamp(letter))
                .unwrap_or(timestamp),
        })
    }
}

impl Scanner<'_> {
    /// Applies the selection to the dead letter with this offset and timestamp.
    pub(super) fn select(
        &self,
        progress: &Progress,
        offset: i64,
        letter: &RecordView<'_>,
        timestamp: i64,
    ) -> Result<Selected, Error> {
        let selection = &self.selection;
        let letter = &dead_letter::without_placeholders(letter);
        let origin = Origin::from_headers(letter);
        if let Some(origin) = &origin {
            self.options.check(Access::Select, &origin.partition.0)?;
        }
        let with_content = |content: &RecordView<'_>, timestamp| {
            let whole = RecordView { headers: letter.headers, ..*content };
            if !selection.includes_sent && progress.is_sent(offset, &whole) {
                return Selected::No;
            }
            match Filter::all_match(&selection.filters, &whole) {
                Ok(true) => Selected::Yes(selection.outcome(letter, content, timestamp, origin.as_ref())),
                Ok(false) => Selected::No,
                Err(_) => Selected::Yes(Outcome::Skip(Reason::TooExpensive)),
            }
        };
        let Some(origin) = origin.as_ref().filter(|_| dead_letter::lacks_content(letter)) else {
            return Ok(with_content(letter, timestamp));
        };
        let is_sent = !selection.includes_sent && progress.is_sent_by_headers(offset, letter);
        if is_sent || selection.excludes_by_headers(letter) {
            return Ok(Selected::No);
        }
        self.options.check(Access::Read, &origin.partition.0)?;
        let Some(found) = self.origins.get(origin) else { return Ok(Selected::Unknown(origin.clone())) };
        Ok(match found.filter(|(_, original)| dead_letter::can_be_origin(*original, letter, timestamp)) {
            Some((record, original)) => with_content(&record, original),
            None => Selected::Yes(Outcome::Skip(Reason::Gone)),
        })
    }
}
