//! Decodes text files: settings, schemas, tables, certificates and tokens. The bytes of records never come here.
//!
//! Invariants:
//! * text is UTF-8, unless its byte order mark says UTF-16. The mark is not a part of the text;
//! * malformed text is an error, and no character is replaced.

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use std::collections::VecDeque;
use std::io::{self, BufRead, ErrorKind, Read};
use std::path::Path;

/// Why bytes are not text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// No text has the character zero.
    #[error("the input has zero bytes, so it is not text, or is UTF-16 without a byte order mark: save it as UTF-8")]
    Zeros,
    /// The bytes are not valid UTF-8.
    #[error("the input is not UTF-8, and may be in Latin-1 or Windows-1252: save it as UTF-8")]
    MalformedUtf8,
    /// The bytes after a mark of UTF-16 are not valid.
    #[error("the input begins as UTF-16, but is cut off or damaged: save it again")]
    MalformedUtf16,
}

impl NotText {
    fn malformed(encoding: &'static Encoding) -> NotText {
        if encoding == UTF_8 { NotText::MalformedUtf8 } else { NotText::MalformedUtf16 }
    }
}

impl From<NotText> for io::Error {
    fn from(cause: NotText) -> io::Error {
        io::Error::new(ErrorKind::InvalidData, cause)
    }
}

/// The text in `bytes`.
///
/// # Errors
/// It is malformed, or has the character zero.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    match UTF_8.decode(bytes) {
        (text, ..) if text.contains('\0') => Err(NotText::Zeros),
        (_, encoding, true) => Err(NotText::malformed(encoding)),
        (text, ..) => Ok(text.into_owned()),
    }
}

/// Like [`decode`], for Java's properties and for PEM, where each byte that is not UTF-8 is a character of Latin-1.
///
/// # Errors
/// The text is malformed UTF-16, or has the character zero.
pub fn decode_with_latin_1(bytes: &[u8]) -> Result<String, NotText> {
    let decoded = decode(bytes);
    if decoded != Err(NotText::MalformedUtf8) {
        return decoded;
    }
    let mut text = String::new();
    // A single byte from another editor does not change the encoding of the rest.
    for chunk in bytes[Encoding::for_bom(bytes).map_or(0, |(_, length)| length)..].utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    Ok(text)
}

/// The text of a file.
///
/// # Errors
/// The file could not be read, or [`decode`] fails.
pub fn read(path: &Path) -> io::Result<String> {
    Ok(decode(&std::fs::read(path)?)?)
}

/// Decodes a stream to UTF-8 as it arrives. It passes on the text before a malformed place, and then always fails with [`NotText`].
///
/// Unlike [`decode`], it passes on the character zero, which a cell of a table may have.
pub struct TextReader<R> {
    source: R,
    decoder: Decoder,
    decoded: VecDeque<u8>,
    /// What follows `decoded`, if that is the last text.
    end: Option<Result<(), NotText>>,
}

impl<R: BufRead> TextReader<R> {
    /// Reads `source`, which is at the start of its text.
    pub fn new(source: R) -> TextReader<R> {
        TextReader { source, decoder: UTF_8.new_decoder(), decoded: VecDeque::new(), end: None }
    }
}

impl<R: BufRead> Read for TextReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.decoded.is_empty() {
            if let Some(end) = self.end {
                return Ok(end.map(|()| 0)?);
            }
            let bytes = self.source.fill_buf()?;
            let mut text = [0; 8192];
            let (result, read, written) =
                self.decoder.decode_to_utf8_without_replacement(bytes, &mut text, bytes.is_empty());
            self.end = match result {
                DecoderResult::Malformed(..) => Some(Err(NotText::malformed(self.decoder.encoding()))),
                DecoderResult::InputEmpty | DecoderResult::OutputFull => bytes.is_empty().then_some(Ok(())),
            };
            self.source.consume(read);
            self.decoded.extend(&text[..written]);
        }
        self.decoded.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(order).collect()
    }

    fn streamed(bytes: &[u8], piece_bytes: usize) -> (String, Option<NotText>) {
        let mut text = String::new();
        let result = TextReader::new(io::BufReader::with_capacity(piece_bytes, bytes)).read_to_string(&mut text);
        (text, result.err().map(|error| error.downcast().unwrap()))
    }

    #[test]
    fn the_mark_selects_the_encoding() {
        for text in [String::new(), "Größe 😀 表\r\n".repeat(2000)] {
            let marked = format!("\u{feff}{text}");
            let (little, big) = (utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes));
            for bytes in [text.as_bytes(), marked.as_bytes(), &little, &big] {
                assert_eq!(decode(bytes).unwrap(), text);
                assert_eq!(decode_with_latin_1(bytes).unwrap(), text);
                for piece_bytes in [1, 7, 1 << 16] {
                    assert_eq!(streamed(bytes, piece_bytes), (text.clone(), None));
                }
            }
        }
    }

    #[test]
    fn malformed_text_is_an_error_with_its_cause() {
        for (bytes, cause) in [
            (&b"a\xf6b"[..], NotText::MalformedUtf8),
            (b"a\xc3", NotText::MalformedUtf8),
            (b"\xff\xfea\0b", NotText::MalformedUtf16),
            (b"\xfe\xff\0a\xd8\x3d\0b", NotText::MalformedUtf16),
        ] {
            assert_eq!(decode(bytes), Err(cause));
            assert_eq!(
                [streamed(bytes, 1), streamed(bytes, 64)],
                [("a".to_owned(), Some(cause)), ("a".to_owned(), Some(cause))]
            );
        }
        // UTF-16 without a mark, UTF-32, and a picture.
        for bytes in [&b"a\0\xf6\0"[..], b"\xff\xfe\0\0a\0\0\0", b"\x89PNG\0"] {
            assert_eq!([decode(bytes), decode_with_latin_1(bytes)], [Err(NotText::Zeros), Err(NotText::Zeros)]);
        }
    }

    #[test]
    fn latin_1_can_be_mixed_with_utf_8_only() {
        assert_eq!(decode_with_latin_1(b"\xef\xbb\xbf\xf6 \xc3\xb6").unwrap(), "ö ö");
        assert_eq!(decode_with_latin_1(b"\xff\xfea\0b"), Err(NotText::MalformedUtf16));
    }
}
