//! A record that was read for a page, a download or a copy, and its forms as HTML and JSON.

use super::columns::{self, Cell};
use super::presenter::{Encoding, Presenter, Shown};
use super::subjects::Subjects;
use crate::console::html::layout::{Tone, badge};
use crate::console::html::text::{FormattedBytes, bytes, count, line};
use crate::record::RecordView;
use crate::tools::filter::{JsonPath, TooExpensive};
use crate::tools::primitive::guess;
use crate::tools::record_json::{Content, RecordJson};
use crate::tools::scan::{self, Outcome};
use crate::tools::schema::Part;
use crate::types::TimestampMs;
use crate::wire::dead_letter_headers;
use maud::{Html, html};
use serde_json::{Map, Value};

/// Headers that are kept when many records are listed.
const HEADERS_MAX: usize = 50;
/// Bytes of each field that are kept when many records are listed.
const PREVIEW_BYTES: usize = 16 << 10;

/// How much of a record is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Detail {
    /// The first 16 KiB of each field, enough for a list.
    Preview,
    /// The first MiB of each field, for the page of one record.
    Page,
    /// Everything that viewers may see.
    Whole,
    /// The stored bytes, neither decoded nor masked.
    Stored,
}

/// The content of a record, without its position and timestamp.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RecordContent {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl RecordContent {
    pub(super) fn copy_from(record: &RecordView<'_>) -> RecordContent {
        RecordContent::cut(record, usize::MAX, usize::MAX)
    }

    fn cut(record: &RecordView<'_>, bytes_max: usize, headers_max: usize) -> RecordContent {
        let cut = |bytes: &[u8]| {
            let Some(start) = bytes.get(..bytes_max).filter(|start| start.len() < bytes.len()) else {
                return bytes.to_vec();
            };
            match std::str::from_utf8(start) {
                // Text stays text if the limit is in the middle of a character.
                Err(error) if error.error_len().is_none() => start[..error.valid_up_to()].to_vec(),
                Ok(_) | Err(_) => start.to_vec(),
            }
        };
        let header = |(name, value): (&[u8], Option<&[u8]>)| (cut(name), value.map(cut));
        RecordContent {
            key: record.key.map(cut),
            value: record.value.map(cut),
            headers: record.headers.take(headers_max).map(header).collect(),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        let length = |field: &Option<Vec<u8>>| field.as_ref().map_or(0, Vec::len);
        let headers = self.headers.iter().map(|(key, value)| key.len() + length(value));
        length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }
}

/// A record and its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) time: TimestampMs,
    /// `None` without a transaction.
    pub(super) outcome: Option<Outcome>,
    /// The size of the stored value.
    pub(super) value_bytes: usize,
    /// `None` if records are hidden.
    pub(super) content: Option<RecordContent>,
    /// What the chosen columns select in the value.
    pub(super) cells: Vec<Option<Cell>>,
    is_truncated: bool,
    header_count: usize,
    key_encoding: Option<Box<Encoding>>,
    value_encoding: Option<Box<Encoding>>,
    /// Whether its key and its value name no schema, although the topic has a subject for them.
    lacks_schema: [bool; 2],
    /// The fields with which a download becomes the stored bytes again.
    supplements: Vec<(String, Value)>,
}

impl Record {
    pub(super) fn new(scanned: &scan::Record<'_>, shown: &Shown<'_>, detail: Detail) -> Record {
        let (record, bytes_max, headers_max) = match detail {
            Detail::Preview => (&shown.record, PREVIEW_BYTES, HEADERS_MAX),
            Detail::Page => (&shown.record, 1 << 20, 20 * HEADERS_MAX),
            Detail::Whole => (&shown.record, usize::MAX, usize::MAX),
            Detail::Stored => (shown.stored, usize::MAX, usize::MAX),
        };
        let is_kept = !shown.is_hidden || detail == Detail::Stored;
        let headers = record.headers.flat_map(|(name, value)| [Some(name), value]);
        let mut fields = [record.key, record.value].into_iter().chain(headers).flatten();
        Record {
            partition: scanned.partition.1,
            offset: scanned.offset,
            time: TimestampMs(scanned.timestamp),
            outcome: scanned.outcome,
            value_bytes: shown.stored.value.map_or(0, <[u8]>::len),
            content: is_kept.then(|| RecordContent::cut(record, bytes_max, headers_max)),
            cells: Vec::new(),
            is_truncated: record.headers.len() > headers_max || fields.any(|field| field.len() > bytes_max),
            header_count: record.headers.len(),
            key_encoding: shown.key_encoding.clone().map(Box::new),
            value_encoding: shown.value_encoding.clone().map(Box::new),
            lacks_schema: [false; 2],
            supplements: Vec::new(),
        }
    }

    pub(super) fn with_supplements(mut self, shown: &Shown<'_>, presenter: &Presenter) -> Record {
        for (part, name) in [(Part::Key, "key"), (Part::Value, "value")] {
            self.supplements.extend(presenter.supplement(shown, part).unwrap_or_default().to_json_fields(name));
        }
        self
    }

    /// Adds what a page shows about its subjects. May wait for the schema registry.
    pub(super) fn with_subjects(mut self, shown: &Shown<'_>, subjects: &Subjects) -> Record {
        let stored = shown.stored;
        let parts =
            [(Part::Key, stored.key, &mut self.key_encoding), (Part::Value, stored.value, &mut self.value_encoding)];
        for (part, bytes, encoding) in parts.into_iter().filter(|_| !shown.is_hidden) {
            self.lacks_schema[part as usize] = subjects.ignored_by(part, bytes, stored.headers).is_some();
            if let Some(encoding) = encoding.as_mut().filter(|encoding| encoding.is_decoded()) {
                encoding.version = subjects.version(part, encoding.tag);
            }
        }
        self
    }

    pub(super) fn with_columns(
        self,
        shown: &Shown<'_>,
        paths: &[JsonPath],
        detail: Detail,
    ) -> Result<Record, TooExpensive> {
        if shown.is_hidden {
            return Ok(Record { cells: vec![None; paths.len()], ..self });
        }
        let bytes_max = if detail == Detail::Preview { PREVIEW_BYTES } else { usize::MAX };
        Ok(Record { cells: columns::cells(paths, shown.json, bytes_max)?, ..self })
    }

    /// Appends the record in the format of `klamm consume -J`, which `klamm produce -J` reads.
    pub(super) fn write_json(&self, topic: &str, out: &mut Vec<u8>) {
        let written = match self.schema_fields().next() {
            None => serde_json::to_writer(out, &self.plain_json(topic)),
            Some(_) => serde_json::to_writer(out, &self.to_json(topic)),
        };
        written.expect("a record can be written to memory");
    }

    fn to_json(&self, topic: &str) -> Map<String, Value> {
        let mut object = self.plain_json(topic).to_map();
        object.extend(self.schema_fields());
        object
    }

    fn plain_json<'a>(
        &'a self,
        topic: &'a str,
    ) -> RecordJson<'a, impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone> {
        let content = self.content.as_ref().map(|RecordContent { key, value, headers }| Content {
            key: key.as_deref(),
            value: value.as_deref(),
            headers: headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref())),
        });
        RecordJson { topic, partition: self.partition, offset: self.offset, timestamp: self.time.0, content }
    }

    fn schema_fields(&self) -> impl Iterator<Item = (String, Value)> {
        let encodings = [("key", &self.key_encoding), ("value", &self.value_encoding)].into_iter();
        let tags = encodings.filter_map(|(name, encoding)| {
            Some(encoding.as_ref().filter(|encoding| encoding.is_decoded())?.tag.to_json_field(name))
        });
        tags.chain(self.supplements.iter().cloned()).filter(|_| self.content.is_some())
    }

    /// The record in the JSON of its own page, which has no columns.
    pub(super) fn to_page_json(&self, topic: &str) -> Value {
        let mut object = self.page_fields(topic);
        object.insert("columns".into(), Value::Array(Vec::new()));
        object.into()
    }

    /// The record in the JSON of a list. It is a text, because a `Value` would round the numbers in its columns.
    pub(super) fn to_list_json(&self, topic: &str) -> String {
        let cells: Vec<String> =
            self.cells.iter().map(|cell| cell.as_ref().map_or_else(|| "null".into(), Cell::to_json)).collect();
        let object = Value::from(self.page_fields(topic)).to_string();
        let fields = object.strip_prefix('{').expect("an object starts with a brace");
        format!("{{\"columns\":[{}],{fields}", cells.join(","))
    }

    fn page_fields(&self, topic: &str) -> Map<String, Value> {
        let mut object = self.to_json(topic);
        let encoding = self.value_encoding.as_deref().filter(|_| self.content.is_some());
        let error = encoding.and_then(|encoding| encoding.decoded.as_ref()?.as_ref().err());
        let version = encoding.and_then(|encoding| encoding.version.as_ref());
        object.extend([
            ("value_bytes".into(), self.value_bytes.into()),
            ("is_truncated".into(), self.is_truncated.into()),
            ("encoding".into(), encoding.map(Encoding::label).into()),
            ("subject".into(), version.map(|found| found.subject.as_str()).into()),
            ("subject_version".into(), version.map(|found| found.version).into()),
            ("lacks_schema".into(), self.lacks_schema.contains(&true).into()),
            ("decoding_error".into(), error.map(ToString::to_string).into()),
            ("transaction".into(), self.outcome.map(Outcome::name).into()),
        ]);
        object
    }

    /// A label for a record that `read_committed` consumers do not get.
    pub(super) fn outcome_badge(&self) -> Html {
        match self.outcome {
            Some(outcome @ (Outcome::Aborted | Outcome::Pending)) => {
                html! { (badge(Tone::Warning, outcome.name())) " " }
            }
            Some(Outcome::Committed) | None => html! {},
        }
    }

    /// A label with the reason, if the record is a dead letter.
    pub(super) fn failure_badge(&self) -> Html {
        html! { @if let Some(reason) = self.failure() { (badge(Tone::Warning, &line(reason, 60))) " " } }
    }

    /// A label for a record that consumers with the topic's schemas cannot read.
    pub(super) fn schema_badge(&self) -> Html {
        match self.lacks_schema {
            [_, true] => html! { (badge(Tone::Warning, "no schema")) " " },
            [true, false] => html! { (badge(Tone::Warning, "key without a schema")) " " },
            [false, false] => html! {},
        }
    }

    fn failure(&self) -> Option<&[u8]> {
        let mut headers = self.content.as_ref()?.headers.iter();
        headers.rfind(|(name, _)| name == dead_letter_headers::MESSAGE.as_bytes())?.1.as_deref()
    }

    /// The beginning of the key on one line.
    pub(super) fn key_line(&self) -> Html {
        one_line(self.content.as_ref().and_then(|content| content.key.as_deref()), self.key_encoding.as_deref(), "–")
    }

    /// The beginning of the value on one line.
    pub(super) fn value_line(&self) -> Html {
        match &self.content {
            Some(RecordContent { key: None, value: None, .. }) if self.failure().is_some() => {
                one_line(None, None, "no content")
            }
            Some(content) => one_line(content.value.as_deref(), self.value_encoding.as_deref(), "tombstone"),
            None => html! { span.note { (bytes(self.value_bytes as u64)) } },
        }
    }

    /// The value, the key and the headers.
    pub(super) fn render_content(&self) -> Html {
        let Some(content) = &self.content else {
            return html! { p.note { "Keys and values are hidden (records = false under [admin])." } };
        };
        html! {
            dl.content {
                (part("Value", content.value.as_deref(), self.value_encoding.as_deref(), "none: this record is a tombstone, which deletes its key"))
                (part("Key", content.key.as_deref(), self.key_encoding.as_deref(), "none"))
                @if self.header_count > 0 {
                    dt { "Headers" }
                    dd { dl.headers { @for (name, value) in &content.headers {
                        dt { (FormattedBytes::new(name).text()) }
                        dd { @match value { Some(value) => { @if let Some(meaning) = guess(value) { (meaning) br; } (formatted(value).text()) }, None => span.note { "none" } } }
                    } } }
                }
            }
            @if self.is_truncated {
                p.note { "This is only the beginning. The value has " (bytes(self.value_bytes as u64)) ", and there are " (count(self.header_count)) " headers." }
            }
        }
    }
}

fn one_line(field: Option<&[u8]>, encoding: Option<&Encoding>, absent: &str) -> Html {
    if let Some(meaning) = field.and_then(guess) {
        return html! { (meaning) @if let Some(encoding) = encoding { span.note { " or " (encoding.label()) } } };
    }
    html! {
        @match (field, encoding) {
            (None, _) => span.note { (absent) },
            (Some([]), _) => span.note { "empty" },
            (Some(_), Some(encoding)) if !encoding.is_decoded() => span.note { (encoding.label()) },
            (Some(bytes), _) => { @let text = line(bytes, 300); @if text.trim().is_empty() { span.note { "blank" } } @else { (text) } }
        }
    }
}

fn part(name: &str, field: Option<&[u8]>, encoding: Option<&Encoding>, absent: &str) -> Html {
    let formatted = field.map(|bytes| match encoding {
        Some(encoding) if !encoding.is_decoded() => FormattedBytes::binary(bytes),
        Some(_) | None => formatted(bytes),
    });
    html! {
        dt { (name) @if let Some(encoding) = encoding { " " (badge(Tone::Neutral, &encoding.label())) } }
        dd {
            @if let Some(version) = encoding.and_then(|encoding| encoding.version.as_ref()) { p { (version.render()) } }
            @match encoding.map(|encoding| &encoding.decoded) {
                Some(Some(Err(error))) => p.error { "Not decoded: " (error) "." },
                Some(None) => p.note { "To decode it, set schema_registry under [admin]." },
                Some(Some(Ok(_))) | None => {}
            }
            @if let Some(meaning) = field.and_then(guess) { p { (meaning) } }
            @match formatted {
                Some(formatted) => pre.json[matches!(formatted, FormattedBytes::Json(_))] { (formatted.text()) },
                None => p.note { (absent) },
            }
        }
    }
}

/// The bytes of a small number are valid UTF-8, but no text.
fn formatted(bytes: &[u8]) -> FormattedBytes {
    if guess(bytes).is_some() { FormattedBytes::binary(bytes) } else { FormattedBytes::new(bytes) }
}
