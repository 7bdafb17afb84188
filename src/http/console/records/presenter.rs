//! Turns stored records into those that viewers see: decoded with their schemas, then masked.
//!
//! Invariant: if a rule masks fields of a value that cannot be parsed, and the value could have fields, all of it is masked.

use super::subjects::{SubjectVersion, Subjects, registry_of};
use crate::config::MaskedField;
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::record::{BatchBuilder, BatchView, DECOMPRESSED_BYTES_MAX, RecordView};
use crate::tools::filter::{Document, JsonPath, NodeSet, ParsedValue};
use crate::tools::primitive::guess;
use crate::tools::scan::Cause;
use crate::tools::schema::{self, Part, Registry, Supplement, Tag, Tagged};
use crate::types::{Offset, TimestampMs, is_internal};
use std::borrow::Cow;
use std::sync::Arc;

/// Replaces what is masked.
const MASK: &str = "***";

/// How a key or value in Confluent's format was decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Encoding {
    pub(super) tag: Tag,
    has_opaque_parts: bool,
    /// `None` without a registry.
    pub(super) decoded: Option<Result<schema::Format, schema::Error>>,
    /// Set only for a record on a page.
    pub(super) version: Option<SubjectVersion>,
}

impl Encoding {
    pub(super) fn is_decoded(&self) -> bool {
        matches!(self.decoded, Some(Ok(_)))
    }

    /// Such as `Avro, schema 42`.
    pub(super) fn label(&self) -> String {
        match &self.decoded {
            Some(Ok(format)) => format!("{format}, schema {}", self.tag),
            Some(Err(_)) | None => format!("Confluent format, schema {}", self.tag),
        }
    }
}

/// A record as viewers see it.
pub(super) struct Shown<'a> {
    pub(super) record: RecordView<'a>,
    /// The same without the names of the branches of unions, for conditions and columns.
    pub(super) searched: RecordView<'a>,
    /// The searched value, which is parsed once for masks, conditions and columns.
    pub(super) json: &'a ParsedValue<'a>,
    /// Why the key and the value were not decoded, if they name a schema.
    pub(super) undecoded: [Option<Cause>; 2],
    pub(super) key_encoding: Option<Encoding>,
    pub(super) value_encoding: Option<Encoding>,
    pub(super) stored: &'a RecordView<'a>,
    /// Whether viewers see nothing but the size.
    pub(super) is_hidden: bool,
}

/// A key or a value.
#[derive(Default)]
struct Field<'a> {
    bytes: Option<Cow<'a, [u8]>>,
    /// The bytes without the names of the branches of unions, if they have any.
    bare_json: Option<String>,
    encoding: Option<Encoding>,
}

impl Field<'_> {
    fn searched(&self) -> Option<&[u8]> {
        self.bare_json.as_deref().map(str::as_bytes).or(self.bytes.as_deref())
    }
}

/// Presents the records of one topic.
#[derive(Debug, Default)]
pub(super) struct Presenter {
    registry: Option<Arc<Result<Registry, schema::Error>>>,
    topic: String,
    /// Whether the records are the broker's own. They start with a version, which looks like the start of Confluent's format.
    is_internal: bool,
    masks: Vec<MaskedField>,
    pub(super) hides_records: bool,
    pub(super) subjects: Subjects,
}

impl Presenter {
    pub(super) fn new(request: &PageRequest, topic: &str) -> Presenter {
        let admin = &request.services().config.admin;
        Presenter {
            registry: registry_of(request).filter(|_| admin.shows_records),
            topic: topic.to_owned(),
            is_internal: is_internal(topic),
            masks: admin.masks.iter().filter(|mask| mask.applies_to(topic)).map(|mask| mask.field.clone()).collect(),
            hides_records: !admin.shows_records,
            subjects: Subjects::new(request, topic),
        }
    }

    /// For records whose content nobody looks at.
    pub(super) fn without_registry(self) -> Presenter {
        Presenter { registry: None, ..self }
    }

    /// Whether viewers see each value as it is stored, or as the registry decodes it.
    pub(super) fn shows_values_whole(&self) -> bool {
        !self.has_masks() && !self.is_internal
    }

    pub(super) fn usable_registry(&self) -> Option<&Registry> {
        self.registry.as_deref()?.as_ref().ok()
    }

    pub(super) fn has_masks(&self) -> bool {
        !self.masks.is_empty()
    }

    /// Rejects an action that needs the content of records, if that is hidden. `action` completes “you cannot …”.
    pub(super) fn check_visible(&self, action: &str) -> Result<(), HttpError> {
        if self.hides_records {
            let sentence = format!("Records are hidden (records = false under [admin]), so you cannot {action}.");
            return Err(HttpError::forbidden(sentence));
        }
        Ok(())
    }

    /// Rejects an action that needs the stored bytes, if parts of them are masked.
    pub(super) fn check_unmasked(&self, action: &str) -> Result<(), HttpError> {
        if self.has_masks() {
            let sentence = format!("These records have masked fields (mask under [admin]), so you cannot {action}.");
            return Err(HttpError::forbidden(sentence));
        }
        Ok(())
    }

    /// Rejects an action that would show the stored bytes, unless viewers may see all of them.
    pub(super) fn check_unchanged(&self, action: &str) -> Result<(), HttpError> {
        self.check_visible(action).and_then(|()| self.check_unmasked(action))
    }

    /// Calls `work` with the record as viewers see it. May wait for the schema registry.
    pub(super) fn present<T>(&self, stored: &RecordView<'_>, work: impl FnOnce(&Shown<'_>) -> T) -> T {
        let mut key = self.decode(stored, Part::Key, stored.key);
        let value = self.decode(stored, Part::Value, stored.value);
        if self.masks.contains(&MaskedField::Key) {
            key = Field { bytes: stored.key.and(Some(MASK.as_bytes().into())), ..Field::default() };
        }
        let undecoded =
            [self.failure(&key), self.failure(&value).filter(|_| !self.masks.contains(&MaskedField::Value))];
        let json = ParsedValue::new(value.searched().unwrap_or_default());
        let masked_value = if self.paths().next().is_some() && self.escapes_paths(stored, &value) {
            Some(Field { bytes: Some(MASK.as_bytes().into()), ..Field::default() })
        } else {
            value.searched().and_then(|bytes| self.mask_value(bytes, &json)).map(|masked| {
                // The error of a value that could not be decoded may quote it.
                let encoding = value.encoding.clone().filter(Encoding::is_decoded);
                Field { bytes: Some(masked.into()), bare_json: None, encoding }
            })
        };
        // Conditions must not see what a mask has replaced, so a value that has changed is parsed again.
        let masked_json = masked_value.as_ref().map(|value| ParsedValue::new(value.searched().unwrap_or_default()));
        let json = masked_json.as_ref().unwrap_or(&json);
        let value = masked_value.as_ref().unwrap_or(&value);
        let batch = self.mask_headers(stored);
        let records =
            batch.as_deref().map(|batch| BatchView::parse(batch).and_then(|view| view.records(DECOMPRESSED_BYTES_MAX)));
        let mut records = records.map(|records| records.expect("a batch that was just built is valid"));
        let masked =
            records.as_mut().map(|records| records.next_record().and_then(Result::ok).expect("the batch has a record"));
        let headers = masked.map_or(stored.headers, |masked| masked.headers);
        let key_encoding = key.encoding.take();
        let value_encoding = value.encoding.clone();
        let record = RecordView { key: key.bytes.as_deref(), value: value.bytes.as_deref(), headers, ..*stored };
        let searched = RecordView { key: key.searched(), value: value.searched(), ..record };
        let is_hidden = self.hides_records;
        work(&Shown { record, searched, json, undecoded, key_encoding, value_encoding, stored, is_hidden })
    }

    /// What `klamm produce` needs beside the JSON of a decoded key or value. The stored bytes of a masked value are left out.
    pub(super) fn supplement(&self, shown: &Shown<'_>, part: Part) -> Option<Supplement> {
        let (encoding, stored, json) = match part {
            Part::Key => (&shown.key_encoding, shown.stored.key?, shown.record.key?),
            Part::Value if self.masks.contains(&MaskedField::Value) => return None,
            Part::Value => (&shown.value_encoding, shown.stored.value?, shown.record.value?),
        };
        encoding.as_ref().filter(|encoding| encoding.is_decoded())?;
        let registry = self.registry.as_deref()?.as_ref().ok()?;
        let tagged = Tagged::find(part, stored, shown.stored.headers)?;
        let mut supplement = registry.supplement(&tagged, Some(part.subject(&self.topic)), json);
        if part == Part::Value && self.paths().next().is_some() {
            supplement.original = None;
        }
        Some(supplement)
    }

    fn decode<'a>(&self, record: &RecordView<'_>, part: Part, stored: Option<&'a [u8]>) -> Field<'a> {
        let unchanged = Field { bytes: stored.map(Cow::from), ..Field::default() };
        let tagged = stored.filter(|_| !self.is_internal).and_then(|bytes| Tagged::find(part, bytes, record.headers));
        // With its schema in a header, a value can be readable as it is.
        let has_prefix = stored.and_then(schema::schema_id).is_some();
        let Some(tagged) = tagged.filter(|_| has_prefix || self.registry.is_some()) else {
            return unchanged;
        };
        let decoded = self.registry.as_deref().map(|registry| {
            registry.as_ref().map_err(Clone::clone)?.decode_tagged(&tagged, Some(part.subject(&self.topic)))
        });
        let has_opaque_parts = matches!(&decoded, Some(Ok(decoded)) if decoded.has_opaque_parts);
        let (field, decoded) = match decoded {
            Some(Ok(schema::Decoded { json, bare_json, format, .. })) => {
                (Field { bytes: Some(json.into_bytes().into()), bare_json, encoding: None }, Some(Ok(format)))
            }
            Some(Err(error)) => (unchanged, Some(Err(error))),
            None => (unchanged, None),
        };
        Field { encoding: Some(Encoding { tag: tagged.tag, has_opaque_parts, decoded, version: None }), ..field }
    }

    /// Why a key or value that names a schema was not decoded.
    fn failure(&self, field: &Field<'_>) -> Option<Cause> {
        // The eight bytes of a large number can begin like Confluent's format.
        let is_number = || field.bytes.as_deref().and_then(guess).is_some();
        match &field.encoding.as_ref()?.decoded {
            Some(Ok(_)) => None,
            None | Some(Err(schema::Error::NotFound(_))) if is_number() => None,
            None => Some(Cause::NotDecoded("it has a schema; set schema_registry under [admin]".into())),
            Some(Err(error)) => Some(match Cause::from(error) {
                // The error may quote the value.
                Cause::NotDecoded(_) if self.has_masks() => {
                    Cause::NotDecoded("its schema is unknown, or does not match it".into())
                }
                cause => cause,
            }),
        }
    }

    fn paths(&self) -> impl Iterator<Item = &JsonPath> {
        self.masks.iter().filter_map(|mask| if let MaskedField::Path(path) = mask { Some(path) } else { None })
    }

    /// Whether a value with a schema could have fields that the paths mean, but do not select.
    fn escapes_paths(&self, stored: &RecordView<'_>, value: &Field<'_>) -> bool {
        let Some(bytes) = value.bytes.as_deref() else { return false };
        let Some(encoding) = &value.encoding else {
            // Without an id in front, Avro and Protobuf can look like plain text.
            return Tagged::find(Part::Value, bytes, stored.headers).is_some() && parse(bytes).is_none();
        };
        // A path that was copied from a page can contain the name of a branch.
        let names_branch = |bare: &str| {
            parse(bytes).zip(parse(bare.as_bytes())).is_none_or(|(named, bare)| {
                self.paths().any(|path| match (path.select(&named), path.select(&bare)) {
                    (Ok(named), Ok(bare)) => named.len() > bare.len(),
                    _ => true,
                })
            })
        };
        encoding.has_opaque_parts || !encoding.is_decoded() || value.bare_json.as_deref().is_some_and(names_branch)
    }

    /// The masked value; `None` if no rule changes it.
    fn mask_value(&self, value: &[u8], parsed: &ParsedValue<'_>) -> Option<Vec<u8>> {
        if self.masks.contains(&MaskedField::Value) {
            return Some(MASK.into());
        }
        let paths: Vec<&JsonPath> = self.paths().collect();
        if paths.is_empty() {
            return None;
        }
        let Ok(parsed) = parsed.get() else { return Some(MASK.into()) };
        let Some(json) = parsed else {
            let is_plain =
                |letter: char| !matches!(letter, '{' | '[' | '<') && (letter.is_whitespace() || !letter.is_control());
            return (!std::str::from_utf8(value).is_ok_and(|text| text.chars().all(is_plain))).then(|| MASK.into());
        };
        // All paths select before any replaces, because one may depend on a field that another masks.
        let mut selected = NodeSet::default();
        for path in paths {
            let Ok(nodes) = path.select(json) else { return Some(MASK.into()) };
            selected.add(&nodes);
        }
        (!selected.is_empty()).then(|| json.replace(&selected, &format!("\"{MASK}\"")).into_bytes())
    }

    /// A batch with one record that has the masked headers; `None` if no rule changes them.
    fn mask_headers(&self, stored: &RecordView<'_>) -> Option<Vec<u8>> {
        let is_masked = |name: &[u8]| {
            self.masks
                .iter()
                .any(|mask| matches!(mask, MaskedField::Header(masked) if name.eq_ignore_ascii_case(masked.as_bytes())))
        };
        if !self.has_masks() || !{ stored.headers }.any(|(name, _)| is_masked(name)) {
            return None;
        }
        let masked = stored.headers.map(|(name, value)| {
            (String::from_utf8_lossy(name), if is_masked(name) { Some(MASK.as_bytes()) } else { value })
        });
        let masked: Vec<_> = masked.collect();
        let headers: Vec<(&str, Option<&[u8]>)> = masked.iter().map(|(name, value)| (&**name, *value)).collect();
        Some(BatchBuilder::new(Offset::ZERO).append(TimestampMs(0), None, None, &headers).build().to_vec())
    }
}

/// `None` if the bytes are not JSON, or are too large.
fn parse(json: &[u8]) -> Option<Document<'_>> {
    Document::parse(json).ok().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_test_kit::caps::{Caps, hostile_json};

    const CAPS: Caps = Caps { stack_kib: 2048, memory_mib: 16 };

    fn masked(paths: &[&str], value: &[u8]) -> String {
        let masks = paths.iter().map(|path| MaskedField::Path(JsonPath::parse(path).unwrap())).collect();
        let masked = Presenter { masks, ..Presenter::default() }.mask_value(value, &ParsedValue::new(value));
        String::from_utf8(masked.unwrap_or_else(|| value.to_vec())).unwrap()
    }

    #[test]
    fn paths_mask_what_they_select() {
        assert_eq!(
            masked(&["$..pin"], br#"{"a":[{"pin":1}],"a/~":{"pin":{"pin":2}}}"#),
            r#"{"a":[{"pin":"***"}],"a/~":{"pin":"***"}}"#
        );
        assert_eq!(masked(&["$[*].k", "$[?@.k=='pin'].v"], br#"[{"k":"pin","v":1}]"#), r#"[{"k":"***","v":"***"}]"#);
        assert_eq!(masked(&["$"], b"[1]"), r#""***""#);
        assert_eq!(masked(&["$[0][0]"], b"[[1,2],3]"), r#"[["***",2],3]"#);
        assert_eq!(masked(&["$.pin"], br#"{"z": 1.10, "a": 2}"#), r#"{"z": 1.10, "a": 2}"#);
    }

    #[test]
    fn a_mask_leaves_all_other_bytes_alone() {
        let value = |pin| {
            format!("\u{feff}{{\"z\": 19.90, \"pin\" : {pin},\n\"a\": [12345678901234567890123, NaN, \"\\ud83d\"]}} ")
        };
        assert_eq!(masked(&["$.pin"], value("1234").as_bytes()), value("\"***\""));
    }

    #[test]
    fn a_mask_covers_all_fields_with_its_name() {
        for path in ["$..card", "$.pay.card"] {
            assert_eq!(
                masked(&[path], br#"{"pay":{"card":"X"},"pay":{"n":1}}"#),
                r#"{"pay":{"card":"***"},"pay":{"n":1}}"#
            );
        }
        assert_eq!(masked(&["$.pin"], br#"{"pin":1,"p\u0069n":2}"#), r#"{"pin":"***","p\u0069n":"***"}"#);
        assert_eq!(masked(&["$[?@.k=='pin'].v"], br#"[{"k":"pin","v":1,"k":0}]"#), r#"[{"k":"pin","v":"***","k":0}]"#);
    }

    #[test]
    fn a_value_that_could_have_fields_but_cannot_be_parsed_is_masked_as_a_whole() {
        for value in [
            &br#"{"pin": 1234"#[..],
            b"\0\0\0\0\x071234",
            b"\xef\xbb\xbf{\"pin\":1234",
            b"<pin>1234</pin>",
            b"\xff1234",
        ] {
            assert_eq!(masked(&["$.pin"], value), MASK);
        }
        assert!(masked(&["$.pin"], format!("[{}0]", "{},".repeat(1_000_000)).as_bytes()) == MASK);
        assert_eq!(masked(&["$.pin"], b"plain text\n"), "plain text\n");
    }

    #[test]
    fn a_path_that_takes_too_much_work_masks_the_whole_value() {
        let deep = format!("{}1{}", "[".repeat(100), "]".repeat(100));
        assert_eq!(masked(&["$..*..*..*..*.pin"], deep.as_bytes()), MASK);
    }

    #[test]
    fn a_long_name_is_not_copied_for_each_masked_node_below_it() {
        let value = format!(r#"{{"{}":{:?}}}"#, "n".repeat(200_000), [7; 2000]);
        CAPS.run(|| assert_eq!(masked(&["$.*[*]"], value.as_bytes()).matches(MASK).count(), 2000));
    }

    proptest::proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig::with_cases(64))]

        #[test]
        fn masking_any_value_stays_within_the_caps(value in hostile_json()) {
            CAPS.run(|| drop(masked(&["$..a", "$..[*]"], value.as_bytes())));
        }
    }
}
