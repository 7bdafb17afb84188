//! `klamm consume --as`: turns binary numbers and UUIDs into text, before conditions and formats apply.

use crate::output::format::PrintedRecord;
use crate::printable;
use crate::record::{BatchBuilder, BatchView, DECOMPRESSED_BYTES_MAX, RecordView};
use crate::tools::primitive::Primitive;
use crate::types::{Offset, TimestampMs};
use std::cell::OnceCell;
use std::str::FromStr;

/// The type of the key, the value or a header.
#[derive(Clone, Debug)]
pub(super) struct FieldType {
    field: String,
    kind: Primitive,
}

impl FromStr for FieldType {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<FieldType, &'static str> {
        let (field, kind) = text.rsplit_once('=').unwrap_or(("value", text));
        if !matches!(field, "key" | "value") && !field.starts_with("header.") {
            return Err("write key, value or header.NAME before the =");
        }
        Ok(FieldType {
            field: field.into(),
            kind: Primitive::from_name(kind).ok_or("the types are int, long, double and uuid")?,
        })
    }
}

/// The types that the user has named. The first field with another length causes a warning.
pub(super) struct FieldTypes {
    types: Vec<FieldType>,
    warned: OnceCell<()>,
}

/// A record with text in these fields. Headers exist only in encoded form, so it is a batch.
pub(super) struct Converted(Vec<u8>);

impl FieldTypes {
    pub(super) fn new(types: &[FieldType]) -> FieldTypes {
        FieldTypes { types: types.to_vec(), warned: OnceCell::new() }
    }

    /// `None` if there are no types.
    pub(super) fn convert(&self, shown: &PrintedRecord<'_>) -> Option<Converted> {
        self.types.first()?;
        let convert = |field: &str, bytes: Option<&[u8]>| {
            bytes.map(|bytes| self.decode(shown, field, bytes).map_or_else(|| bytes.to_vec(), String::into_bytes))
        };
        let RecordView { key, value, headers, .. } = *shown.record;
        let headers: Vec<_> = headers
            .map(|(name, value)| (name, convert(&format!("header.{}", String::from_utf8_lossy(name)), value)))
            .collect();
        let headers: Vec<_> = headers.iter().map(|(name, value)| (*name, value.as_deref())).collect();
        let mut batch = BatchBuilder::new(Offset::ZERO);
        batch.append_with_raw_headers(
            TimestampMs(0),
            convert("key", key).as_deref(),
            convert("value", value).as_deref(),
            &headers,
        );
        Some(Converted(batch.build().into()))
    }

    fn decode(&self, shown: &PrintedRecord<'_>, field: &str, bytes: &[u8]) -> Option<String> {
        let kind = self.types.iter().rfind(|one| one.field == field)?.kind;
        let text = kind.decode(bytes);
        if text.is_none() && self.warned.set(()).is_ok() {
            let PrintedRecord { topic, partition, offset, .. } = shown;
            eprintln!(
                "klamm: {topic}-{partition} at offset {offset}: the {} has {} bytes, so it is no {}; check --as",
                printable(field),
                bytes.len(),
                kind.name()
            );
        }
        text
    }
}

impl Converted {
    pub(super) fn with_record<T>(&self, work: impl FnOnce(&RecordView<'_>) -> T) -> T {
        let mut records = BatchView::parse(&self.0)
            .and_then(|batch| batch.records(DECOMPRESSED_BYTES_MAX))
            .expect("a batch that was just built is valid");
        work(&records.next_record().and_then(Result::ok).expect("the batch has a record"))
    }
}
