//! Decodes configuration files in different encodings.
//!
//! Invariants:
//! * the text has no byte order mark, and its lines end with LF or CRLF;
//! * the error for a binary file or a wrong encoding says how to convert the file.

use crate::error::{Error, Place};
use crate::types::encoding::{self, NotText};
use std::path::Path;

/// Reads a file in UTF-8, Latin-1, or UTF-16 with a byte order mark.
///
/// # Errors
/// The file could not be read, or is not a text file.
pub fn read(path: &Path) -> Result<String, Error> {
    let file = path.display().to_string();
    match std::fs::read(path) {
        Ok(bytes) => decode_properties(&file, &bytes),
        Err(error) => Err(Error::Read { file, error }),
    }
}

/// Like [`read`], for standard input.
///
/// # Errors
/// As [`read`].
pub fn read_standard_input() -> Result<String, Error> {
    let (file, mut bytes) = ("standard input", Vec::new());
    match std::io::copy(&mut std::io::stdin(), &mut bytes) {
        Ok(_) => decode_properties(file, &bytes),
        Err(error) => Err(Error::Read { file: file.into(), error }),
    }
}

/// The value without surrounding blanks. `ConfigDef.parseType` trims values of all types, including passwords.
pub(crate) fn trimmed(value: &str) -> &str {
    value.trim_matches(|character| character <= ' ')
}

/// Decodes a TOML file; `file` is its name in messages.
///
/// # Errors
/// The file has another encoding, or is not a text file.
pub(super) fn decode_toml(file: &str, bytes: &[u8]) -> Result<String, Error> {
    encoding::decode(bytes).map(with_line_feeds).map_err(|cause| {
        let valid = bytes.utf8_chunks().next().filter(|_| cause == NotText::MalformedUtf8);
        let before = valid.and_then(|chunk| encoding::decode(chunk.valid().as_bytes()).ok());
        refused(file, &before.unwrap_or_default(), cause.to_string())
    })
}

/// Decodes a properties file. The format is defined as Latin-1, but many files are in UTF-8.
///
/// # Errors
/// The file is not a text file.
pub(crate) fn decode_properties(file: &str, bytes: &[u8]) -> Result<String, Error> {
    encoding::decode_with_latin_1(bytes).map(with_line_feeds).map_err(|cause| refused(file, "", cause.to_string()))
}

/// An error at the end of the text `before`.
fn refused(file: &str, before: &str, message: String) -> Error {
    let before = with_line_feeds(before.to_owned());
    let line = before.rsplit('\n').next().unwrap_or_default();
    let line_number = before.matches('\n').count() + 1;
    let column = line.chars().count() + 1;
    Error::At { place: Place::File { file: file.into(), line: line_number, column, key: String::new() }, message }
}

/// Replaces a CR without LF, which old programs use as a line end.
fn with_line_feeds(text: String) -> String {
    if !text.contains('\r') {
        return text;
    }
    let mut characters = text.chars().peekable();
    let mut out = String::with_capacity(text.len());
    while let Some(character) = characters.next() {
        let is_alone = character == '\r' && characters.peek() != Some(&'\n');
        out.push(if is_alone { '\n' } else { character });
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# Größe\n[node]\nrack = \"ö\"\n";

    fn utf16(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    fn message(result: Result<String, Error>) -> String {
        result.unwrap_err().to_string()
    }

    #[test]
    fn byte_order_marks_and_line_ends_make_no_difference() {
        for read in [decode_toml, decode_properties] {
            let marked = format!("\u{feff}{TEXT}");
            assert_eq!(read("f", marked.as_bytes()).unwrap(), TEXT);
            assert_eq!(read("f", &utf16(&marked)).unwrap(), TEXT);
            assert_eq!(read("f", TEXT.replace('\n', "\r").as_bytes()).unwrap(), TEXT);
            let windows_text = TEXT.replace('\n', "\r\n");
            assert_eq!(read("f", windows_text.as_bytes()).unwrap(), windows_text);
        }
    }

    #[test]
    fn utf_16_without_a_mark_and_binary_files_are_rejected() {
        for read in [decode_toml, decode_properties] {
            assert!(message(read("f", &utf16(TEXT))).contains("UTF-16 without a byte order mark"));
            assert!(
                message(read("f", b"PK\x03\x04\0\0\0\0 a sheet\0\0")).starts_with("f:1:1: the input has zero bytes")
            );
        }
    }

    #[test]
    fn latin_1_is_accepted_in_properties_files_only() {
        let latin1: Vec<u8> = TEXT.chars().map(|character| character as u8).collect();
        assert_eq!(decode_properties("f", &latin1).unwrap(), TEXT);
        assert_eq!(decode_properties("f", &[&latin1, TEXT.as_bytes()].concat()).unwrap(), TEXT.repeat(2));
        let message = message(decode_toml("f", &latin1));
        assert!(message.starts_with("f:1:5: the input is not UTF-8") && message.contains("Latin-1"), "{message}");
    }
}
