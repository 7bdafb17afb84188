//! Escapes text from users, so that it can neither control a terminal nor begin a line of the log.

use std::fmt::Display;
use std::io::{self, Write};

/// The columns of standard output, if it is a terminal that has a size.
pub(super) fn width() -> Option<usize> {
    terminal_size::terminal_size_of(io::stdout()).map(|(width, _)| width.0.into())
}

/// The text on one line.
pub(super) fn printable(message: impl Display) -> String {
    let text = message.to_string();
    text.chars().map(|c| if is_control(c) { c.escape_default().to_string() } else { c.into() }).collect()
}

/// Writes a key, value or header. Line breaks and tabs stay.
pub(super) fn write_text(out: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            if is_control(letter) && !matches!(letter, '\n' | '\t') {
                write!(out, "{}", letter.escape_default())?;
            } else {
                write!(out, "{letter}")?;
            }
        }
        write!(out, "{}", chunk.invalid().escape_ascii())?;
    }
    Ok(())
}

/// The same JSON, with escape sequences also for the control characters that JSON allows in strings.
pub(super) fn printable_json(json: &str) -> String {
    let escaped = |c: char| if c > '~' && is_control(c) { format!("\\u{:04x}", u32::from(c)) } else { c.into() };
    json.chars().map(escaped).collect()
}

/// Includes Unicode's line separators, and the characters that change the direction of text.
fn is_control(letter: char) -> bool {
    letter.is_control() || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_become_text() {
        let mut out = Vec::new();
        write_text(&mut out, b"\xc3\xb6\x1b[2J\r\n\t\x9b\xc2\x9b").unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "ö\\u{1b}[2J\\r\n\t\\x9b\\u{9b}");
        assert_eq!(printable("a\u{202e}\n"), "a\\u{202e}\\n");
        assert_eq!(printable_json("\"ö\u{9b}\"\n"), "\"ö\\u009b\"\n");
    }
}
