//! Formats records with kcat's format strings, or as JSON with kcat's field names.

use crate::record::{Headers, RecordView};
use crate::terminal;
use crate::tools::record_json::{Content, RecordJson};
use crate::tools::schema::{Decoded, FileContent, Supplement};
use std::collections::BTreeMap;
use std::io::{self, Write};

/// A record with its position, ready to be printed.
#[derive(Clone, Copy, Debug)]
pub struct PrintedRecord<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) timestamp: i64,
    pub record: &'a RecordView<'a>,
}

/// The key and the value of a record, if they were decoded with a schema.
#[derive(Debug, Default)]
pub struct DecodedFields {
    pub(crate) key: Option<Decoded>,
    pub(crate) value: Option<Decoded>,
    /// The key and the value, if their schemas are in files.
    pub(crate) from_files: [Option<FileContent>; 2],
    /// Those of the key and the value. Only JSON has them.
    pub(crate) supplements: [Supplement; 2],
}

/// An output format for records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Format {
    /// Text with placeholders.
    Template(Vec<Piece>),
    /// One JSON object per line.
    Json,
}

/// A part of a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    Text(Vec<u8>),
    Field(Field),
}

/// A placeholder in a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    Value,
    ValueLength,
    /// As a big-endian 32-bit number.
    ValueLengthBinary,
    Key,
    KeyLength,
    Timestamp,
    Headers,
    Topic,
    Partition,
    Offset,
}

impl Format {
    /// Parses one of kcat's format strings, or `json`.
    ///
    /// # Errors
    /// An unknown placeholder or an invalid escape sequence.
    pub fn parse(text: &str) -> Result<Format, String> {
        if text == "json" {
            return Ok(Format::Json);
        }
        let mut pieces = Vec::new();
        let mut plain = Vec::new();
        let mut rest = text;
        while let Some(at) = rest.find(['%', '\\']) {
            plain.extend_from_slice(&rest.as_bytes()[..at]);
            let mut behind = rest[at + 1..].chars();
            let letter = behind.next();
            if rest.as_bytes()[at] == b'\\' {
                match letter {
                    Some('n') => plain.push(b'\n'),
                    Some('r') => plain.push(b'\r'),
                    Some('t') => plain.push(b'\t'),
                    Some('0') => plain.push(0),
                    Some('x') => {
                        let digits: String = behind.clone().take(2).collect();
                        let byte = u8::from_str_radix(&digits, 16)
                            .map_err(|_| "\\x needs two hexadecimal digits, as in \\x1f")?;
                        plain.push(byte);
                        behind.nth(1);
                    }
                    Some(other) => plain.extend_from_slice(other.encode_utf8(&mut [0; 4]).as_bytes()),
                    None => plain.push(b'\\'),
                }
            } else if letter == Some('%') {
                plain.push(b'%');
            } else {
                if !plain.is_empty() {
                    pieces.push(Piece::Text(std::mem::take(&mut plain)));
                }
                pieces.push(Piece::Field(field(letter)?));
            }
            rest = behind.as_str();
        }
        plain.extend_from_slice(rest.as_bytes());
        if !plain.is_empty() {
            pieces.push(Piece::Text(plain));
        }
        Ok(Format::Template(pieces))
    }

    /// Whether the format shows text, and neither JSON nor lengths.
    pub(crate) fn is_plain(&self) -> bool {
        let is_length = |piece: &Piece| {
            matches!(piece, Piece::Field(Field::ValueLength | Field::ValueLengthBinary | Field::KeyLength))
        };
        matches!(self, Format::Template(pieces) if !pieces.iter().any(is_length))
    }

    /// Like [`write`](Format::write), but JSON contains decoded keys and values as JSON instead of as strings, and names their schemas.
    pub(crate) fn write_decoded(
        &self,
        out: &mut impl Write,
        shown: &PrintedRecord<'_>,
        decoded: &DecodedFields,
        null: &str,
    ) -> io::Result<()> {
        let is_decoded =
            decoded.key.is_some() || decoded.value.is_some() || decoded.from_files.iter().any(Option::is_some);
        if !matches!(self, Format::Json) || !is_decoded {
            return self.write(out, shown, null);
        }
        let mut fields: BTreeMap<String, String> =
            to_json(shown).to_map().into_iter().map(|(name, value)| (name, value.to_string())).collect();
        for (name, prefix, decoded) in [("key", "key", &decoded.key), ("payload", "value", &decoded.value)] {
            let Some(Decoded { tag, format, json, .. }) = decoded else { continue };
            // As text, which keeps the order of fields and the digits of numbers.
            fields.insert(name.into(), json.clone());
            let (field, schema) = tag.to_json_field(prefix);
            fields.insert(field, schema.to_string());
            fields.insert(format!("{prefix}_schema_type"), format!("\"{format}\""));
        }
        for ((name, prefix), content) in [("key", "key"), ("payload", "value")].into_iter().zip(&decoded.from_files) {
            let Some(FileContent { format, json, has_unknown_fields, .. }) = content else { continue };
            fields.insert(name.into(), json.clone());
            fields.insert(format!("{prefix}_schema_type"), format!("\"{format}\""));
            fields.extend(has_unknown_fields.then(|| (format!("{prefix}_has_unknown_fields"), "true".into())));
        }
        for (prefix, supplement) in ["key", "value"].into_iter().zip(&decoded.supplements) {
            fields.extend(supplement.to_json_fields(prefix).into_iter().map(|(name, value)| (name, value.to_string())));
        }
        let fields: Vec<String> = fields.iter().map(|(name, json)| format!("\"{name}\":{json}")).collect();
        writeln!(out, "{{{}}}", fields.join(","))
    }

    /// Like [`write_decoded`](Format::write_decoded), for a terminal. Control characters of the format itself keep their effect.
    pub(crate) fn write_escaped(
        &self,
        out: &mut impl Write,
        shown: &PrintedRecord<'_>,
        decoded: &DecodedFields,
        null: &str,
    ) -> io::Result<()> {
        let mut text = Vec::new();
        let Format::Template(pieces) = self else {
            self.write_decoded(&mut text, shown, decoded, null)?;
            return out.write_all(terminal::printable_json(&String::from_utf8_lossy(&text)).as_bytes());
        };
        for piece in pieces {
            if let Piece::Text(own) = piece {
                out.write_all(own)?;
                continue;
            }
            text.clear();
            Format::Template(vec![piece.clone()]).write(&mut text, shown, null)?;
            terminal::write_text(out, &text)?;
        }
        Ok(())
    }

    /// Writes a record, with `null` in place of a missing key or value.
    ///
    /// # Errors
    /// Writing to `out` fails.
    pub(crate) fn write(&self, out: &mut impl Write, shown: &PrintedRecord<'_>, null: &str) -> io::Result<()> {
        let PrintedRecord { record, .. } = shown;
        let Format::Template(pieces) = self else {
            serde_json::to_writer(&mut *out, &to_json(shown))?;
            return out.write_all(b"\n");
        };
        let length = |field: Option<&[u8]>| field.map_or(-1, |bytes| bytes.len() as i64);
        for piece in pieces {
            match piece {
                Piece::Text(text) => out.write_all(text)?,
                Piece::Field(Field::Value) => out.write_all(record.value.unwrap_or(null.as_bytes()))?,
                Piece::Field(Field::Key) => out.write_all(record.key.unwrap_or(null.as_bytes()))?,
                Piece::Field(Field::ValueLength) => write!(out, "{}", length(record.value))?,
                Piece::Field(Field::ValueLengthBinary) => {
                    out.write_all(&(length(record.value) as i32).to_be_bytes())?
                }
                Piece::Field(Field::KeyLength) => write!(out, "{}", length(record.key))?,
                Piece::Field(Field::Timestamp) => write!(out, "{}", shown.timestamp)?,
                Piece::Field(Field::Headers) => write_headers(out, record.headers, null)?,
                Piece::Field(Field::Topic) => out.write_all(shown.topic.as_bytes())?,
                Piece::Field(Field::Partition) => write!(out, "{}", shown.partition)?,
                Piece::Field(Field::Offset) => write!(out, "{}", shown.offset)?,
            }
        }
        Ok(())
    }
}

fn field(letter: Option<char>) -> Result<Field, String> {
    Ok(match letter {
        Some('s' | 'v') => Field::Value,
        Some('S') => Field::ValueLength,
        Some('R') => Field::ValueLengthBinary,
        Some('k') => Field::Key,
        Some('K') => Field::KeyLength,
        Some('T') => Field::Timestamp,
        Some('h') => Field::Headers,
        Some('t') => Field::Topic,
        Some('p') => Field::Partition,
        Some('o') => Field::Offset,
        Some(other) => {
            return Err(format!(
                "unknown placeholder %{other}: use %s %S %R %k %K %T %h %t %p %o, or %% for a percent sign"
            ));
        }
        None => return Err("the format ends with %: use %% for a percent sign".into()),
    })
}

fn write_headers(out: &mut impl Write, headers: Headers<'_>, null: &str) -> io::Result<()> {
    for (at, (name, value)) in headers.enumerate() {
        out.write_all(if at == 0 { b"" } else { b"," })?;
        out.write_all(name)?;
        out.write_all(b"=")?;
        out.write_all(value.unwrap_or(null.as_bytes()))?;
    }
    Ok(())
}

fn to_json<'a>(shown: &PrintedRecord<'a>) -> RecordJson<'a, Headers<'a>> {
    let PrintedRecord { topic, partition, offset, timestamp, record } = *shown;
    let content = Content { key: record.key, value: record.value, headers: record.headers };
    RecordJson { topic, partition, offset, timestamp, content: Some(content) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{BatchBuilder, BatchView};
    use crate::types::{Offset, TimestampMs};
    use serde_json::{Value, json};

    fn written(format: &str, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        let batch =
            BatchBuilder::new(Offset(0)).append(TimestampMs(5), key, value, &[("a", Some(b"1")), ("b", None)]).build();
        let mut records = BatchView::parse(&batch).unwrap().records(1 << 20).unwrap();
        let record = records.next_record().unwrap().unwrap();
        let shown = PrintedRecord { topic: "t", partition: 3, offset: 9, timestamp: 5, record: &record };
        let mut out = Vec::new();
        Format::parse(format).unwrap().write(&mut out, &shown, "NULL").unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn formats_are_those_of_kcat() {
        assert_eq!(written("%t [%p] at %o: %k=%s\\n", Some(b"k"), Some(b"v")), "t [3] at 9: k=v\n");
        assert_eq!(written("%S %K %T %h 100%%\\x41\\t", None, Some(b"four")), "4 -1 5 a=1,b=NULL 100%A\t");
        assert_eq!(written("%R%s", None, Some(b"v")), "\0\0\0\x01v");
        assert!(Format::parse("%z").is_err() && Format::parse("%").is_err() && Format::parse("\\xg").is_err());
    }

    #[test]
    fn binary_keys_and_values_are_written_in_base64() {
        let json: Value = serde_json::from_str(&written("json", Some(b"\xff"), None)).unwrap();
        let expected = json!({"topic": "t", "partition": 3, "offset": 9, "ts": 5, "headers": ["a", "1", "b", null],
                              "key_base64": "/w==", "payload": null});
        assert_eq!(json, expected);
    }

    #[test]
    fn a_terminal_gets_only_the_control_characters_of_the_format() {
        let mut batch = BatchBuilder::new(Offset(0));
        let batch = batch.append(TimestampMs(5), Some(b"\x07"), Some(b"\x1b[2J"), &[("\r", None)]).build();
        let mut records = BatchView::parse(&batch).unwrap().records(1 << 20).unwrap();
        let record = records.next_record().unwrap().unwrap();
        let shown = PrintedRecord { topic: "t", partition: 3, offset: 9, timestamp: 5, record: &record };
        let mut out = Vec::new();
        let format = Format::parse("\\x1b[1m%k %s %h").unwrap();
        format.write_escaped(&mut out, &shown, &DecodedFields::default(), "").unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "\x1b[1m\\u{7} \\u{1b}[2J \\r=");
    }
}
