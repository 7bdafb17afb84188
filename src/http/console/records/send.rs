//! Sends a record: a new one, or an edited copy.

use super::lookup::Lookup;
use super::presenter::Presenter;
use super::record::RecordContent;
use super::send_checks::{FORCE, ORIGIN, PLAIN, admit, origin, place};
use super::subjects::{Subjects, registry_of};
use crate::client::ProduceError;
use crate::config::LogConfig;
use crate::console::address::{Address, Fields, encoded};
use crate::console::brokers::CHANGE_TIMEOUT;
use crate::console::forward::{CLIENT_ID, client};
use crate::console::html::form::Form;
use crate::console::html::layout::Head;
use crate::console::page::Page;
use crate::console::request::PageRequest;
use crate::console::submission::Submission;
use crate::console::topics;
use crate::error::HttpError;
use crate::record::BatchBuilder;
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::tools::schema::{self, Part, SchemaId, Selector, Tagged};
use crate::types::{Offset, PartitionIndex, TimestampMs};
use axum::extract::Path;
use axum::response::Response;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use maud::{Html, html};
use serde::Serialize;

/// Records larger than this cannot be edited in a form.
const EDITED_BYTES_MAX: usize = 256 << 10;

/// Appends one record at the leader of its partition, compressed if it fits only then. The viewer must have the permission. Blocks the calling thread.
fn append(
    request: &PageRequest,
    topic: &str,
    record: &RecordContent,
    partition: PartitionIndex,
    at: TimestampMs,
) -> Result<Offset, String> {
    let headers: Vec<(&[u8], Option<&[u8]>)> =
        record.headers.iter().map(|(key, value)| (key.as_slice(), value.as_deref())).collect();
    let mut batch = BatchBuilder::new(Offset::ZERO);
    batch.append_with_raw_headers(at, record.key.as_deref(), record.value.as_deref(), &headers);
    let services = request.services();
    let found = services.image().topic(topic).cloned().ok_or_else(|| format!("there is no topic {topic}"))?;
    if let Ok(config) = LogConfig::resolve(&found.configs, &services.partitions.config()) {
        // If no codec is enough, the leader refuses the batch.
        batch.compress_to_fit(config.message_bytes_max as usize);
    }
    let router = services.router_for(client(request), CLIENT_ID).with_timeout(CHANGE_TIMEOUT);
    request.wait(router.produce(&found.name, found.id, partition, batch.build())).map_err(|error| match error {
        ProduceError::NoLeader => format!("partition {partition} has no leader"),
        ProduceError::Refused { message, .. } if !message.is_empty() => record_error(&message).to_owned(),
        error => error.to_string(),
    })
}

/// The reason in Kafka's message about a rejected record, which wraps it in a list in Java's notation.
pub(super) fn record_error(message: &str) -> &str {
    let reason = message.split_once("[RecordError(batchIndex=0, message='");
    reason.and_then(|(_, rest)| rest.strip_suffix("')]")).unwrap_or(message)
}

/// How the fields of the form encode bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Coding {
    Text,
    Base64,
}

impl Coding {
    /// Text, if a browser returns all fields unchanged. Base64 otherwise.
    fn for_record(record: &RecordContent) -> Coding {
        let is_text = |bytes: &[u8]| std::str::from_utf8(bytes).is_ok_and(|text| !text.contains(['\r', '\0']));
        let is_line = |bytes: &[u8]| {
            is_text(bytes) && std::str::from_utf8(bytes).is_ok_and(|text| !text.contains('\n') && text.trim() == text)
        };
        let headers = record.headers.iter().all(|(_, value)| value.as_deref().is_some_and(is_line));
        let texts = [&record.key, &record.value].into_iter().flatten().all(|bytes| is_text(bytes));
        if headers && texts { Coding::Text } else { Coding::Base64 }
    }

    fn encode(self, bytes: &[u8]) -> String {
        match self {
            Coding::Text => String::from_utf8_lossy(bytes).into_owned(),
            Coding::Base64 => BASE64_STANDARD.encode(bytes),
        }
    }

    fn decode(self, field: &'static str, text: &str) -> Result<Vec<u8>, HttpError> {
        match self {
            // Browsers submit line breaks as CRLF.
            Coding::Text => Ok(text.replace("\r\n", "\n").into_bytes()),
            Coding::Base64 => BASE64_STANDARD
                .decode(text.split_whitespace().collect::<String>())
                .map_err(|error| HttpError::invalid(field, format!("Enter valid base64: {error}."))),
        }
    }
}

/// The fields of the form, as it starts.
#[derive(Serialize)]
pub(super) struct Draft {
    topic: String,
    coding: Coding,
    key: Option<String>,
    value: Option<String>,
    headers: String,
    /// The id of the schema with which the value, which then is JSON, is encoded.
    schema: Option<u32>,
    /// The subject with which the value of a new record is encoded.
    subject: Option<String>,
    /// The same for the key.
    key_schema: Option<u32>,
    key_subject: Option<String>,
    /// See [`origin`]. Empty for a new record.
    #[serde(skip)]
    origin: String,
}

pub(super) fn build(request: &PageRequest, topic: &str) -> Result<Draft, HttpError> {
    topics::find(request, topic, Operation::Write)?;
    let mut record = RecordContent { value: Some(Vec::new()), ..RecordContent::default() };
    let original = request.param("partition").parse().ok().zip(request.param("offset").parse().ok());
    if let Some((partition, offset)) = original {
        Presenter::new(request, topic).check_unchanged("edit them")?;
        record = Lookup::new(request, topic, partition)?.content(offset)?;
    }
    if record.bytes() > EDITED_BYTES_MAX {
        let sentence =
            "This record is too large to edit here. To copy it unchanged, search for it and use “Copy to a topic”.";
        return Err(HttpError::invalid("offset", sentence));
    }
    if !record.headers.iter().all(|(name, value)| value.is_some() && is_editable_name(name)) {
        let sentence = "The form would change a header of this record, so it cannot be edited. Use “Copy to a topic”.";
        return Err(HttpError::invalid("offset", sentence));
    }
    let origin = original.map(|(partition, _)| origin(partition, record.key.as_deref())).unwrap_or_default();
    let [key, value] = [Part::Key, Part::Value].map(|part| decode(request, topic, &record, part));
    record.key.take_if(|_| key.is_some());
    record.value.take_if(|_| value.is_some());
    let subjects = Subjects::new(request, topic);
    let subject = |part| original.is_none().then(|| subjects.of_topic(part)).flatten();
    let coding = Coding::for_record(&record);
    let header = |(name, value): &(Vec<u8>, Option<Vec<u8>>)| {
        format!("{}: {}\n", String::from_utf8_lossy(name), coding.encode(value.as_deref().unwrap_or_default()))
    };
    Ok(Draft {
        topic: topic.into(),
        coding,
        headers: record.headers.iter().map(header).collect(),
        schema: value.as_ref().map(|(id, _)| id.0),
        subject: subject(Part::Value),
        key_schema: key.as_ref().map(|(id, _)| id.0),
        key_subject: subject(Part::Key),
        key: key.map(|(_, json)| json).or_else(|| record.key.as_deref().map(|key| coding.encode(key))),
        value: value.map(|(_, json)| json).or_else(|| record.value.as_deref().map(|value| coding.encode(value))),
        origin,
    })
}

/// Whether the name of a header survives as the start of a line `NAME: VALUE`.
fn is_editable_name(name: &[u8]) -> bool {
    std::str::from_utf8(name).is_ok_and(|name| name.trim() == name && !name.contains([':', '\r', '\n', '\0']))
}

/// The schema of the key or value and its JSON, if the form can encode it again without a change.
fn decode(request: &PageRequest, topic: &str, record: &RecordContent, part: Part) -> Option<(SchemaId, String)> {
    let registry = registry_of(request);
    let registry = registry.as_deref()?.as_ref().ok()?;
    let value = if part == Part::Key { record.key.as_deref() } else { record.value.as_deref() }?;
    let id = schema::schema_id(value)?;
    let headers = record.headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref()));
    let tagged = Tagged::find(part, value, headers)?;
    let decoded = registry.decode_tagged(&tagged, Some(part.subject(topic))).ok()?;
    let again = registry.encoder(&Selector::Id(id), None).ok()?.encode(decoded.json.as_bytes()).ok()?;
    // The entries of Protobuf's maps have no order, but a key with other bytes is another key. Any other change adds, removes or replaces bytes.
    let sorted = |bytes: &[u8]| {
        let mut bytes = bytes.to_vec();
        bytes.sort_unstable();
        bytes
    };
    let is_reordered = part == Part::Value
        && decoded.format == schema::Format::Protobuf
        && again.get(..6) == value.get(..6)
        && sorted(&again) == sorted(value);
    (again == value || is_reordered).then_some((id, decoded.json))
}

impl Page for Draft {
    fn head(&self, request: &PageRequest) -> Head {
        topics::head(request, &self.topic, "Send a record")
    }

    fn render(&self, request: &PageRequest) -> Html {
        let form = Form::new(request, "send");
        let tick = |is_ticked| if is_ticked { "1" } else { "" };
        let selector = |id: Option<u32>, subject: &Option<String>| {
            id.map(|id| id.to_string()).or_else(|| subject.clone()).unwrap_or_default()
        };
        let schema = selector(self.schema, &self.subject);
        let key_schema = selector(self.key_schema, &self.key_subject);
        let asks_for = |checkbox: &str| {
            let rejection = request.rejection.as_deref();
            rejection.is_some_and(|rejected| rejected.error.field == Some(checkbox) || rejected.fields.has(checkbox))
        };
        let partition_hint = if self.origin.is_empty() { "chosen by key" } else { "as before, or by a new key" };
        let coding = if self.coding == Coding::Base64 { "base64" } else { "text" };
        form.post(&format!("topics/{}/send", self.topic), html! {
            (form.field("key", "Key").value(self.key.as_deref().unwrap_or_default()).hint("none").class("whole code").area(1))
            (form.field("empty_key", "Send an empty key instead of none").value(tick(self.key.as_deref() == Some(""))).checkbox())
            (form.field("value", "Value").value(self.value.as_deref().unwrap_or_default()).class("whole code").area(12))
            (form.field("no_value", "Send no value: a tombstone, which deletes the key").value(tick(self.value.is_none())).checkbox())
            (form.field("headers", "Headers, one NAME: VALUE per line").value(&self.headers).class("whole code").area(3))
            (form.field("partition", "Partition").hint(partition_hint).text())
            (form.previewed(ORIGIN, &self.origin))
            (form.field("coding", "The fields contain").value(coding).select([("text", "text"), ("base64", "base64")]))
            @if registry_of(request).is_some() {
                (form.field("schema", "Encode the JSON value with schema").value(&schema).hint("ID or subject").class("wide").text())
                (form.field("key_schema", "Encode the JSON key with schema").value(&key_schema).hint("ID or subject").class("wide").text())
            }
            @if !request.allows(Operation::Read, Resource::Topic(&self.topic)) {
                p.note.whole { "You may not read this topic's keys, so the form assumes the partitioner murmur2." }
            }
            @if asks_for(PLAIN) { (form.field(PLAIN, "Send without a schema").checkbox()) }
            @if asks_for(FORCE) { (form.field(FORCE, "Send anyway").checkbox()) }
            button { "Send record" }
        })
    }
}

fn parse(fields: &Fields) -> Result<RecordContent, HttpError> {
    let coding = if fields.get("coding") == "base64" { Coding::Base64 } else { Coding::Text };
    let [of_key, of_value] = [Part::Key, Part::Value]
        .map(|part| if fields.get(schema_field(part)).trim().is_empty() { coding } else { Coding::Text });
    let key = fields.get("key");
    let value = fields.get("value");
    let is_tombstone = fields.has("no_value");
    if is_tombstone && !value.is_empty() {
        return Err(HttpError::invalid(
            "value",
            "A tombstone has no value. Clear the value, or untick “Send no value”.",
        ));
    }
    let header = |line: &str| {
        let (name, value) = line
            .split_once(':')
            .ok_or_else(|| HttpError::invalid("headers", "Enter one header per line, as NAME: VALUE."))?;
        Ok((name.trim().as_bytes().to_vec(), Some(coding.decode("headers", value.trim())?)))
    };
    let headers = fields.get("headers").lines().filter(|line| !line.trim().is_empty()).map(header);
    Ok(RecordContent {
        key: (!key.is_empty() || fields.has("empty_key")).then(|| of_key.decode("key", key)).transpose()?,
        value: (!is_tombstone).then(|| of_value.decode("value", value)).transpose()?,
        headers: headers.collect::<Result<_, HttpError>>()?,
    })
}

fn schema_field(part: Part) -> &'static str {
    if part == Part::Key { "key_schema" } else { "schema" }
}

/// Encodes JSON with the schema that has this id, or the latest one of this subject.
fn encode(request: &PageRequest, part: Part, schema: &str, json: &[u8]) -> Result<Vec<u8>, HttpError> {
    let registry = registry_of(request);
    let missing = || HttpError::invalid(schema_field(part), "Set schema_registry under [admin] first.");
    let registry = registry.as_deref().ok_or_else(missing)?;
    let selector = schema.parse().map_or_else(|_| Selector::Subject(schema.into()), |id| Selector::Id(SchemaId(id)));
    let encoder = registry.as_ref().map_err(Clone::clone).and_then(|registry| registry.encoder(&selector, None));
    let failed =
        |field| move |error| HttpError::invalid(field, format!("Could not encode the {}: {error}.", part.name()));
    let encoder = encoder.map_err(failed(schema_field(part)))?;
    // For a schema of a single string, which most keys have, the quotes are optional.
    let quoted = || serde_json::Value::from(String::from_utf8_lossy(json)).to_string();
    let encoded = encoder.encode(json);
    let encoded =
        if encoded.is_err() && encoder.takes_a_string() { encoder.encode(quoted().as_bytes()) } else { encoded };
    encoded.map_err(failed(part.name()))
}

pub(super) async fn send(Path(topic): Path<String>, submission: Submission) -> Response {
    let name = topic.clone();
    let sent = submission.once_blocking(move |submission| try_send(submission, &name)).await;
    let page = Address::new(format!("topics/{}/send", encoded(&topic)));
    submission.respond(sent, page, move |request| build(request, &topic)).await
}

fn try_send(submission: &Submission, topic: &str) -> Result<String, HttpError> {
    let request = &submission.request;
    let partitions = topics::find(request, topic, Operation::Write)?.partitions.len();
    let mut record = parse(&submission.fields)?;
    for (part, bytes) in [(Part::Key, &mut record.key), (Part::Value, &mut record.value)] {
        let schema = submission.text(schema_field(part));
        if let Some(bytes) = bytes.as_mut().filter(|_| !schema.is_empty()) {
            *bytes = encode(request, part, schema, bytes)?;
        }
    }
    let partition = admit(submission, topic, &record, place(submission, record.key.as_deref(), partitions)?)?;
    let is_led = |index: &PartitionIndex| {
        request.services().partitions.find(topic, *index).is_ok_and(|found| found.role().is_elected())
    };
    let any_led = || (0..).take(partitions).map(PartitionIndex).find(is_led).unwrap_or(PartitionIndex(0));
    let partition = partition.map_or_else(any_led, PartitionIndex);
    let offset = append(request, topic, &record, partition, request.now())
        .map_err(|error| HttpError::conflict(format!("Could not send the record: {}.", error.trim_end_matches('.'))))?;
    info!(topic, %partition, %offset, user = request.viewer.user(), "record sent from the console");
    let may_read = request.allows(Operation::Read, Resource::Topic(topic));
    Ok(if may_read { format!("topics/{topic}/{partition}/{offset}") } else { format!("topics/{topic}") })
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::StatusCode;

    #[test]
    fn a_value_that_a_browser_would_change_is_encoded_as_base64() {
        let record = |value: &[u8]| RecordContent { key: None, value: Some(value.to_vec()), headers: Vec::new() };
        for (value, coding) in [(&b"a\n\"b\""[..], Coding::Text), (b"a\r\n", Coding::Base64), (b"\xff", Coding::Base64)]
        {
            assert_eq!(Coding::for_record(&record(value)), coding);
            assert_eq!(coding.decode("value", &coding.encode(value)).unwrap(), value);
        }
        assert_eq!(Coding::Text.decode("value", "a\r\nb").unwrap(), b"a\nb");
    }

    #[test]
    fn form_fields_become_the_record_that_was_typed() {
        let record = |fields: &str| {
            parse(&Fields::parse(fields.as_bytes()))
                .map(|record| (record.key, record.value))
                .map_err(|error| error.status)
        };
        let some = |text: &str| Some(text.as_bytes().to_vec());
        assert_eq!(record("key=k&value=v"), Ok((some("k"), some("v"))));
        assert_eq!(record("key=&value=v"), Ok((None, some("v"))));
        assert_eq!(record("key=&empty_key=1&value="), Ok((some(""), some(""))));
        assert_eq!(record("key=k&empty_key=1&value=v"), Ok((some("k"), some("v"))));
        assert_eq!(record("key=k&value=&no_value=1"), Ok((some("k"), None)));
        assert_eq!(record("key=k&value=v&no_value=1"), Err(StatusCode::BAD_REQUEST));
    }
}
