//! Formats numbers, times and record data for people.

pub(in crate::console) use crate::types::text::{bytes, count, counted, duration, list, name};
use crate::types::text::{is_hidden, visible};
use crate::types::{IsoTime, TimestampMs};
use serde::de::IgnoredAny;
use std::fmt::Write;

/// The bytes in a hex dump, at most.
const DUMPED_BYTES: usize = 4096;

/// A number with one decimal if it is small, and none otherwise.
pub(super) fn rounded(number: f64) -> String {
    if number < 10.0 && number.fract() != 0.0 { format!("{number:.1}") } else { count(number.round() as i64) }
}

/// A sum, marked as a lower bound if it is partial.
pub(in crate::console) fn at_least(sum: String, is_partial: bool) -> String {
    if is_partial { format!("at least {sum}") } else { sum }
}

/// A time in UTC: `2026-12-21 08:15:30.250`.
pub(in crate::console) fn time(at: TimestampMs) -> String {
    match iso_time(at) {
        Some(iso) => iso.replace('T', " ").replace('Z', ""),
        None if at.0 < 0 => "no time".into(),
        None => format!("{} ms", at.0),
    }
}

/// A time as `2026-12-21T08:15:30.250Z`; `None` for negative timestamps, which mean no time, and after 9999.
pub(in crate::console) fn iso_time(at: TimestampMs) -> Option<String> {
    let milliseconds = u64::try_from(at.0).ok()?;
    IsoTime::format(i128::from(milliseconds) * 1_000_000, 3).map(|time| time + "Z")
}

/// Record data, formatted by what it contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::console) enum FormattedBytes {
    /// Valid JSON, indented.
    Json(String),
    Text(String),
    /// A hex dump: offset, hexadecimal digits and ASCII characters.
    Binary(String),
}

impl FormattedBytes {
    pub(in crate::console) fn new(bytes: &[u8]) -> FormattedBytes {
        match std::str::from_utf8(bytes) {
            Ok(json) if json.starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(json).is_ok() => {
                FormattedBytes::Json(visible(&unescaped(&indented(json))))
            }
            Ok(text) => FormattedBytes::Text(visible(text)),
            Err(_) => FormattedBytes::binary(bytes),
        }
    }

    /// A hex dump of the first bytes, whatever they contain.
    pub(in crate::console) fn binary(bytes: &[u8]) -> FormattedBytes {
        let rest = if bytes.len() > DUMPED_BYTES { "\n…" } else { "" };
        FormattedBytes::Binary(hexadecimal(&bytes[..bytes.len().min(DUMPED_BYTES)]) + rest)
    }

    pub(in crate::console) fn text(&self) -> &str {
        match self {
            FormattedBytes::Json(text) | FormattedBytes::Text(text) | FormattedBytes::Binary(text) => text,
        }
    }
}

/// The beginning of the data on a single line.
pub(in crate::console) fn line(bytes: &[u8], letters_max: usize) -> String {
    let cut = &bytes[..bytes.len().min(4 * letters_max)];
    let readable = |text: &str| if text.starts_with(['{', '[']) { visible(&unescaped(text)) } else { visible(text) };
    let text = match std::str::from_utf8(cut) {
        Ok(text) => readable(text),
        Err(error) if error.error_len().is_none() => readable(&String::from_utf8_lossy(&cut[..error.valid_up_to()])),
        Err(_) => cut.iter().take(letters_max / 3).map(|byte| format!("{byte:02x} ")).collect(),
    };
    let mut letters = text.chars().map(|letter| if letter.is_whitespace() { ' ' } else { letter });
    let mut line: String = letters.by_ref().take(letters_max).collect();
    if letters.next().is_some() || cut.len() < bytes.len() {
        line.push('…');
    }
    line
}

/// Replaces the escapes of visible letters beyond ASCII in JSON, which Python writes by default: `\u00ed` becomes `í`.
fn unescaped(json: &str) -> String {
    let mut written = String::with_capacity(json.len());
    let mut rest = json;
    while let Some(at) = rest.find('\\') {
        written.push_str(&rest[..at]);
        rest = &rest[at..];
        if let Some(letter) = escaped_letter(rest) {
            written.push(letter);
            rest = &rest[r"\u0000".len() * letter.len_utf16()..];
        } else {
            let length = if rest.starts_with(r"\\") { 2 } else { 1 };
            written.push_str(&rest[..length]);
            rest = &rest[length..];
        }
    }
    written + rest
}

/// The letter whose escape, or pair of escapes, begins this text.
fn escaped_letter(text: &str) -> Option<char> {
    let unit = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix(r"\u").filter(|digits| !digits.starts_with('+'))?;
        u16::from_str_radix(digits, 16).ok()
    };
    let letter = char::decode_utf16([Some(unit(0)?), unit(6)].into_iter().flatten()).next()?.ok()?;
    Some(letter).filter(|letter| !letter.is_ascii() && !letter.is_whitespace() && !is_hidden(*letter))
}

/// Indents JSON. Keeps the order of names and the notation of numbers, which a parser would not.
fn indented(json: &str) -> String {
    let mut written = String::with_capacity(2 * json.len());
    let mut depth = 0_usize;
    let mut letters = json.chars().peekable();
    // With very deep nesting, the indentation would otherwise dwarf the text.
    let line = |written: &mut String, depth: usize| {
        written.push('\n');
        (0..depth.min(64)).for_each(|_| written.push_str("  "));
    };
    while let Some(letter) = letters.next() {
        match letter {
            '"' => {
                written.push(letter);
                while let Some(letter) = letters.next() {
                    written.push(letter);
                    match letter {
                        '\\' => written.extend(letters.next()),
                        '"' => break,
                        _ => {}
                    }
                }
            }
            '{' | '[' => {
                written.push(letter);
                while letters.next_if(char::is_ascii_whitespace).is_some() {}
                match letters.next_if(|next| matches!(next, '}' | ']')) {
                    Some(end) => written.push(end),
                    None => {
                        depth += 1;
                        line(&mut written, depth);
                    }
                }
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                line(&mut written, depth);
                written.push(letter);
            }
            ',' => {
                written.push(letter);
                line(&mut written, depth);
            }
            ':' => written.push_str(": "),
            letter if letter.is_ascii_whitespace() => {}
            letter => written.push(letter),
        }
    }
    written
}

fn hexadecimal(bytes: &[u8]) -> String {
    let mut lines = String::new();
    for (at, row) in bytes.chunks(16).enumerate() {
        let digits: Vec<String> = row.iter().map(|byte| format!("{byte:02x}")).collect();
        let letters: String = row
            .iter()
            .map(|byte| if byte.is_ascii_graphic() || *byte == b' ' { char::from(*byte) } else { '.' })
            .collect();
        writeln!(lines, "{:06x}  {:47}  {letters}", at * 16, digits.join(" "))
            .expect("writing to a String cannot fail");
    }
    lines.trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn numbers_and_times_are_formatted_for_people() {
        assert_eq!((count(0), count(-1_234_567), count(999)), ("0".into(), "−1,234,567".into(), "999".into()));
        assert_eq!(duration(Duration::from_secs(119)), "119 s");
        assert_eq!(duration(Duration::from_secs(7300)), "2 h");
        assert_eq!(duration(Duration::from_micros(1540)), "1.5 ms");
        assert_eq!(time(TimestampMs(1_766_300_000_123)), "2025-12-21 06:53:20.123");
        assert_eq!(time(TimestampMs(-1)), "no time");
        assert_eq!(time(TimestampMs(i64::MAX)), format!("{} ms", i64::MAX));
    }

    #[test]
    fn bytes_are_formatted_by_their_content() {
        let json = br#"{"b" :[1.10, {} ,[ ]], "a": "x,\"{y"}"#;
        let shown = "{\n  \"b\": [\n    1.10,\n    {},\n    []\n  ],\n  \"a\": \"x,\\\"{y\"\n}";
        assert_eq!(FormattedBytes::new(json), FormattedBytes::Json(shown.into()));
        assert_eq!(FormattedBytes::new(b"[1"), FormattedBytes::Text("[1".into()));
        assert_eq!(FormattedBytes::new("a\u{202e}b\0".as_bytes()), FormattedBytes::Text("a\\u{202e}b\\u{0}".into()));
        assert!(matches!(FormattedBytes::new(&[0xff, b'a']), FormattedBytes::Binary(text) if text.ends_with(".a")));
        assert_eq!(line(b"a\nb", 9), "a b");
        assert_eq!(line("äöü".as_bytes(), 2), "äö…");
    }

    #[test]
    fn json_shows_escaped_letters_but_keeps_all_other_escapes() {
        let json = br#"["Mar\u00eda \ud83d\ude00","\\u00ed \u0022 \u202e \ud83d \n"]"#;
        let (first, second) = (r#""María 😀""#, r#""\\u00ed \u0022 \u202e \ud83d \n""#);
        assert_eq!(FormattedBytes::new(json).text(), format!("[\n  {first},\n  {second}\n]"));
        assert_eq!(line(json, 99), format!("[{first},{second}]"));
        assert_eq!(line(br"Mar\u00eda", 99), r"Mar\u00eda");
    }
}
