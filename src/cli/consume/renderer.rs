//! Turns the records of `klamm consume` into output: decodes them with their schemas, filters and formats them.
//!
//! Invariants:
//! * conditions apply to decoded keys and values;
//! * without a registry, a schema file or `--as`, only a terminal gets anything but the original bytes;
//! * a record that does not match its schema is printed as it is, with a warning. If a condition needs its content, it is a gap
//!   instead. An unavailable registry is an error.

use super::columns::Columns;
use super::field_types::FieldTypes;
use crate::client::Settings;
use crate::output::format::{DecodedFields, Format, PrintedRecord};
use crate::record::RecordView;
use crate::schema::built_in_registry;
use crate::tools::filter::{Filter, Mismatch, MissingFields};
use crate::tools::primitive::guess;
use crate::tools::scan::{Cause, Examined};
use crate::tools::schema::{
    self, Decoded, FileContent, Part, Registry, SchemaFile, Sieve, Supplement, Tag, Tagged, schema_id,
};
use crate::{Failure, printable, usage};
use std::collections::HashSet;
use std::io::Write;

/// Binary keys can look like arbitrary schema ids.
const WARNINGS_MAX: usize = 10;

/// What to do with keys and values in Confluent's format.
pub enum Schemas {
    Keep,
    /// Keep the bytes, although the user has not asked for them.
    NoRegistry,
    /// Print the id instead of the bytes.
    Label,
    Decode(Box<Registry>),
}

pub struct Renderer {
    pub format: Format,
    /// Replaces the format.
    pub(super) columns: Option<Columns>,
    pub(super) types: FieldTypes,
    pub(crate) filters: Vec<Filter>,
    pub(super) missing_fields: MissingFields,
    pub(super) sieve: Option<Sieve>,
    pub(super) has_seen_invalid_json: bool,
    /// The schemas of keys and of values. They take precedence over a registry.
    pub(super) files: [Option<SchemaFile>; 2],
    /// The keys and values that did not match them.
    pub(super) mismatches: usize,
    /// Why a part of the current record that a condition needs could not be decoded.
    pub(super) undecoded: Option<Cause>,
    pub(crate) null: &'static str,
    pub schemas: Schemas,
    /// The cluster whose registry the first record with a schema looks for.
    pub(super) cluster: Option<Box<Settings>>,
    /// Whether control characters in records are escaped.
    pub(super) escapes: bool,
    /// The schemas that a warning has named.
    pub(super) warned: HashSet<Tag>,
}

impl Renderer {
    /// Writes a record if it matches all conditions.
    pub(crate) fn write(&mut self, out: &mut impl Write, shown: &PrintedRecord<'_>) -> Result<Examined<()>, Failure> {
        match self.types.convert(shown) {
            Some(converted) => {
                converted.with_record(|record| self.decode_and_write(out, &PrintedRecord { record, ..*shown }))
            }
            None => self.decode_and_write(out, shown),
        }
    }

    fn decode_and_write(&mut self, out: &mut impl Write, shown: &PrintedRecord<'_>) -> Result<Examined<()>, Failure> {
        let original = shown.record;
        let registry = if let Schemas::Decode(registry) = &self.schemas { Some::<&Registry>(registry) } else { None };
        if let (Some(sieve), None) = (&mut self.sieve, &self.files[1])
            && !self.missing_fields.needs_records()
            && sieve.rules_out(registry, shown.topic, original)
        {
            return Ok(Examined::NoMatch);
        }
        let mut decoded = DecodedFields {
            key: self.decode(shown, Part::Key, original.key.filter(|_| self.files[0].is_none()))?,
            value: self.decode(shown, Part::Value, original.value.filter(|_| self.files[1].is_none()))?,
            from_files: self.decode_with_files(shown),
            supplements: Default::default(),
        };
        if let Some(cause) = self.undecoded.take() {
            return Ok(Examined::Gap(cause));
        }
        let [key, searched_key] = texts(decoded.key.as_ref(), decoded.from_files[0].as_ref(), original.key);
        let [value, searched_value] = texts(decoded.value.as_ref(), decoded.from_files[1].as_ref(), original.value);
        let record = RecordView { key, value, ..*original };
        let searched = RecordView { key: searched_key, value: searched_value, ..record };
        self.missing_fields.add_record(&searched);
        let mismatch = Filter::first_mismatch(&self.filters, &searched).map_err(|error| {
            usage(format!("{}-{} at offset {}: {error}", shown.topic, shown.partition, shown.offset))
        })?;
        if mismatch == Some(Mismatch::InvalidJson) && !std::mem::replace(&mut self.has_seen_invalid_json, true) {
            eprintln!(
                "klamm: {}-{} at offset {} is not valid JSON, so no field of it matches; search such records with value~TEXT",
                shown.topic, shown.partition, shown.offset
            );
        }
        if mismatch.is_some() {
            if matches!(self.schemas, Schemas::NoRegistry | Schemas::Label)
                && self.warned.is_empty()
                && let Some(id) = value.and_then(schema_id)
            {
                self.warned.insert(Tag::Id(id));
                eprintln!(
                    "klamm: conditions apply to the bytes of records with a schema; to decode them, add --registry URL"
                );
            }
            return Ok(Examined::NoMatch);
        }
        if self.format == Format::Json {
            decoded.supplements = [
                self.supplement(shown, Part::Key, original.key, decoded.key.as_ref()).unwrap_or_default(),
                self.supplement(shown, Part::Value, original.value, decoded.value.as_ref()).unwrap_or_default(),
            ];
        }
        let [key_label, value_label] = [key, value].map(|field| self.label(field));
        let record = RecordView {
            key: key_label.as_ref().map(String::as_bytes).or(key),
            value: value_label.as_ref().map(String::as_bytes).or(value),
            ..record
        };
        let shown = PrintedRecord { record: &record, ..*shown };
        if let Some(columns) = &mut self.columns {
            columns.write(out, &shown, self.null)?;
        } else if self.escapes {
            self.format.write_escaped(out, &shown, &decoded, self.null)?;
        } else {
            self.format.write_decoded(out, &shown, &decoded, self.null)?;
        }
        Ok(Examined::Match(()))
    }

    /// Names the fields of conditions that no record has had, once.
    pub(super) fn report_missing_fields(&mut self) {
        for hint in self.missing_fields.hints() {
            eprintln!("klamm: {}", printable(hint));
            self.missing_fields = MissingFields::default();
        }
    }

    fn decode_with_files(&mut self, shown: &PrintedRecord<'_>) -> [Option<FileContent>; 2] {
        let fields = [shown.record.key, shown.record.value];
        std::array::from_fn(|at| {
            let decoded = self.files[at].as_ref()?.decode(fields[at]?);
            if let Err(error) = &decoded
                && !self.note_if_needed([Part::Key, Part::Value][at], error)
                && self.mismatches < WARNINGS_MAX
            {
                self.mismatches += 1;
                report_undecoded(shown, error);
            }
            decoded.ok()
        })
    }

    fn decode(
        &mut self,
        shown: &PrintedRecord<'_>,
        part: Part,
        field: Option<&[u8]>,
    ) -> Result<Option<Decoded>, Failure> {
        let tagged = field.and_then(|bytes| Tagged::find(part, bytes, shown.record.headers));
        let Some(tagged) = tagged else { return Ok(None) };
        if let Some(settings) = self.cluster.take()
            && let Some(registry) = built_in_registry(&settings)?
            // Without subjects, the records are those of another registry, or only look as if they had a schema.
            && registry.call("GET", "/subjects?deleted=true&limit=1", "")?.get(0).is_some()
        {
            self.schemas = Schemas::Decode(Box::new(registry));
        }
        let Schemas::Decode(registry) = &self.schemas else {
            self.note_missing_registry(part, field.unwrap_or_default());
            return Ok(None);
        };
        match registry.decode_tagged(&tagged, Some(part.subject(shown.topic))) {
            Ok(decoded) => Ok(Some(decoded)),
            Err(error @ schema::Error::Unavailable { .. }) => Err(error.into()),
            Err(error) => {
                if !self.note_if_needed(part, &error)
                    && self.warned.len() < WARNINGS_MAX
                    && self.warned.insert(tagged.tag)
                {
                    report_undecoded(shown, &error);
                }
                Ok(None)
            }
        }
    }

    /// Without a registry, a condition on fields would find none in a value with a schema. A large number only looks like such a value.
    fn note_missing_registry(&mut self, part: Part, bytes: &[u8]) {
        let is_encoded = part == Part::Value && schema_id(bytes).is_some() && guess(bytes).is_none();
        if is_encoded && !matches!(self.schemas, Schemas::Keep) && self.filters.iter().any(Filter::reads_fields) {
            self.undecoded = Some(Cause::NotDecoded("it has a schema; add --registry URL, or --raw to skip it".into()));
        }
    }

    /// Returns whether a condition needs a part that could not be decoded, and notes the error if so.
    fn note_if_needed(&mut self, part: Part, error: &schema::Error) -> bool {
        let is_needed =
            self.filters.iter().any(if part == Part::Key { Filter::reads_key } else { Filter::reads_value });
        if is_needed {
            self.undecoded = Some(error.into());
        }
        is_needed
    }

    fn supplement(
        &self,
        shown: &PrintedRecord<'_>,
        part: Part,
        field: Option<&[u8]>,
        decoded: Option<&Decoded>,
    ) -> Option<Supplement> {
        let Schemas::Decode(registry) = &self.schemas else { return None };
        let json = decoded?.json.as_bytes();
        let tagged = Tagged::find(part, field?, shown.record.headers)?;
        Some(registry.supplement(&tagged, Some(part.subject(shown.topic)), json))
    }

    fn label(&mut self, field: Option<&[u8]>) -> Option<String> {
        let bytes = field.filter(|_| matches!(self.schemas, Schemas::Label))?;
        let id = schema_id(bytes)?;
        if self.warned.is_empty() {
            self.warned.insert(Tag::Id(id));
            eprintln!("klamm: to decode records with a schema, add --registry URL; for their bytes, add --raw");
        }
        // Large longs, such as times, begin like that format.
        let number = guess(bytes).map(|number| number + " or ").unwrap_or_default();
        schema::label(bytes).map(|label| format!("{number}({label})"))
    }
}

fn report_undecoded(PrintedRecord { topic, partition, offset, .. }: &PrintedRecord<'_>, error: &schema::Error) {
    eprintln!("klamm: {topic}-{partition} at offset {offset} is not decoded: {}", printable(error));
}

/// A key or value as it is printed, and as conditions see it.
fn texts<'a>(
    decoded: Option<&'a Decoded>,
    from_file: Option<&'a FileContent>,
    original: Option<&'a [u8]>,
) -> [Option<&'a [u8]>; 2] {
    match (decoded, from_file) {
        (Some(Decoded { json, bare_json, .. }), _) | (_, Some(FileContent { json, bare_json, .. })) => {
            [json, bare_json.as_ref().unwrap_or(json)].map(|text| Some(text.as_bytes()))
        }
        (None, None) => [original; 2],
    }
}
