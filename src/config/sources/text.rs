//! Decodes configuration files in different encodings.
//!
//! Invariants:
//! * the text has no byte order mark, and its lines end with LF or CRLF;
//! * the error for a binary file or a wrong encoding says how to convert the file.

use crate::error::{Error, Place};
use std::path::Path;

const UTF8_MARK: &[u8] = &[0xef, 0xbb, 0xbf];
const UTF16_MARKS: [&[u8]; 2] = [&[0xff, 0xfe], &[0xfe, 0xff]];

/// Reads a file in UTF-8 or Latin-1.
///
/// # Errors
/// The file could not be read, is in UTF-16, or is not a text file.
pub fn read(path: &Path) -> Result<String, Error> {
    let file = path.display().to_string();
    match std::fs::read(path) {
        Ok(bytes) => decode_properties(&file, bytes),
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
        Ok(_) => decode_properties(file, bytes),
        Err(error) => Err(Error::Read { file: file.into(), error }),
    }
}

/// The value without surrounding blanks. `ConfigDef.parseType` trims values of all types, including passwords.
pub(crate) fn trimmed(value: &str) -> &str {
    value.trim_matches(|character| character <= ' ')
}

/// Decodes a TOML file, which is in UTF-8; `file` is its name in messages.
///
/// # Errors
/// The file has another encoding, or is not a text file.
pub(super) fn decode_toml(file: &str, bytes: Vec<u8>) -> Result<String, Error> {
    let bytes = unmarked(file, bytes)?;
    String::from_utf8(bytes).map(with_line_feeds).map_err(|error| {
        let (right, wrong) = error.as_bytes().split_at(error.utf8_error().valid_up_to());
        let message = format!(
            "the byte 0x{:02X} is not UTF-8, and the file seems to be in Latin-1 or Windows-1252: save it as UTF-8, for \
             instance with iconv -f WINDOWS-1252 -t UTF-8",
            wrong.first().copied().unwrap_or_default()
        );
        refused(file, &String::from_utf8_lossy(right), message)
    })
}

/// Decodes a properties file. The format is defined as Latin-1, but many files are in UTF-8.
///
/// # Errors
/// The file is in UTF-16, or is not a text file.
pub(crate) fn decode_properties(file: &str, bytes: Vec<u8>) -> Result<String, Error> {
    let mut text = String::new();
    // Files can mix both: a single Latin-1 byte from another editor does not change the encoding of the rest.
    for chunk in unmarked(file, bytes)?.utf8_chunks() {
        text.push_str(chunk.valid());
        // A Latin-1 byte is the character with the same number.
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    Ok(with_line_feeds(text))
}

fn unmarked(file: &str, mut bytes: Vec<u8>) -> Result<Vec<u8>, Error> {
    if bytes.starts_with(UTF8_MARK) {
        bytes.drain(..UTF8_MARK.len());
    }
    let message = match bytes.iter().filter(|byte| **byte == 0).count() {
        zeros if is_utf16(&bytes, zeros) => {
            "the file is in UTF-16 (\"Unicode\" in Windows): save it as UTF-8, for instance with iconv -f UTF-16 -t UTF-8"
        }
        0 => return Ok(bytes),
        _ => "this is not a text file, because it contains zero bytes",
    };
    Err(refused(file, "", message.into()))
}

/// UTF-16 has a byte order mark, or else zeros in every second byte only, if most characters are ASCII.
fn is_utf16(bytes: &[u8], zeros: usize) -> bool {
    let zeros_from = |start: usize| bytes.iter().skip(start).step_by(2).filter(|byte| **byte == 0).count();
    let is_even = zeros * 3 > bytes.len() && (zeros_from(0) == 0 || zeros_from(1) == 0);
    is_even || UTF16_MARKS.iter().any(|mark| bytes.starts_with(mark))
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
            let marked = [UTF8_MARK, TEXT.as_bytes()].concat();
            assert_eq!(read("f", marked).unwrap(), TEXT);
            assert_eq!(read("f", TEXT.replace('\n', "\r").into_bytes()).unwrap(), TEXT);
            let windows_text = TEXT.replace('\n', "\r\n");
            assert_eq!(read("f", windows_text.clone().into_bytes()).unwrap(), windows_text);
        }
    }

    #[test]
    fn utf_16_and_binary_files_are_rejected() {
        for read in [decode_toml, decode_properties] {
            let marked = [UTF16_MARKS[0], &utf16(TEXT)].concat();
            assert!(message(read("f", marked)).starts_with("f:1:1: the file is in UTF-16"));
            assert!(message(read("f", utf16(TEXT))).contains("UTF-16"));
            assert!(message(read("f", b"PK\x03\x04\0\0\0\0 a sheet\0\0".to_vec())).contains("not a text file"));
        }
    }

    #[test]
    fn latin_1_is_accepted_in_properties_files_only() {
        let latin1: Vec<u8> = TEXT.chars().map(|character| character as u8).collect();
        assert_eq!(decode_properties("f", latin1.clone()).unwrap(), TEXT);
        assert_eq!(decode_properties("f", [&latin1, TEXT.as_bytes()].concat()).unwrap(), TEXT.repeat(2));
        let message = message(decode_toml("f", latin1));
        assert!(message.starts_with("f:1:5: the byte 0xF6 is not UTF-8") && message.contains("Latin-1"), "{message}");
    }
}
