//! Parses a `.properties` file like `java.util.Properties.load`.
//!
//! Invariants:
//! * every line of the file is part of one [`Line`], in order;
//! * blanks are spaces, tabs and form feeds, as in Java;
//! * an incomplete or invalid escape stands for itself.

use super::text;
use crate::error::Error;
use std::path::Path;

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// A line, including its continuation lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Line<'a> {
    Blank,
    /// The text after `#` or `!`.
    Comment(&'a str),
    Pair(Property),
}

/// A name with its value and location. Line and column are counted from 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Property {
    /// The name.
    pub name: String,
    /// The value, including trailing blanks.
    pub value: String,
    /// The line.
    pub line: usize,
    /// The column.
    pub column: usize,
}

/// Reads the properties of a file in UTF-8, Latin-1, or UTF-16 with a byte order mark.
///
/// # Errors
/// The file could not be read, or is not a text file.
pub fn read(path: &Path) -> Result<Vec<Property>, Error> {
    let text = text::read(path)?;
    let lines = parse(&text).into_iter();
    Ok(lines.filter_map(|line| if let Line::Pair(property) = line { Some(property) } else { None }).collect())
}

/// All lines of a file.
pub(crate) fn parse(text: &str) -> Vec<Line<'_>> {
    let mut lines = Vec::new();
    let mut numbered = text.lines().enumerate();
    while let Some((index, first)) = numbered.next() {
        let trimmed = first.trim_start_matches(BLANKS);
        if trimmed.is_empty() {
            lines.push(Line::Blank);
        } else if let Some(comment) = trimmed.strip_prefix(['#', '!']) {
            lines.push(Line::Comment(comment));
        } else {
            let mut whole = trimmed.to_owned();
            while is_continued(&whole) {
                whole.pop();
                let Some((_, next)) = numbered.next() else { break };
                whole.push_str(next.trim_start_matches(BLANKS));
            }
            let column = first.chars().count() - trimmed.chars().count() + 1;
            let (name, value) = split(&whole);
            lines.push(Line::Pair(Property { name, value, line: index + 1, column }));
        }
    }
    lines
}

/// Whether the text has sections, which means that it is TOML.
pub(super) fn has_sections(text: &str) -> bool {
    text.lines().any(|line| line.trim_start().starts_with('['))
}

/// Whether the text has no sections and contains a name that `is_known`.
pub(super) fn are_in(text: &str, is_known: impl Fn(&str) -> bool) -> bool {
    !has_sections(text) && parse(text).iter().any(|line| matches!(line, Line::Pair(pair) if is_known(&pair.name)))
}

/// Whether the line ends with an unescaped backslash.
fn is_continued(line: &str) -> bool {
    line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

/// Splits a line at the first `=`, `:` or blank that is not escaped.
fn split(line: &str) -> (String, String) {
    let mut is_escaped = false;
    let end = line.find(|c: char| {
        let ends = !is_escaped && (matches!(c, '=' | ':') || BLANKS.contains(&c));
        is_escaped = !is_escaped && c == '\\';
        ends
    });
    let (name, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS);
    (unescaped(name), unescaped(value))
}

fn unescaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        out.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        let Some(escaped) = rest.chars().next() else { break };
        let unicode = unicode(rest);
        rest = &rest[escaped.len_utf8()..];
        match (escaped, unicode) {
            ('t', _) => out.push('\t'),
            ('n', _) => out.push('\n'),
            ('r', _) => out.push('\r'),
            ('f', _) => out.push('\u{c}'),
            ('u', Some((character, length))) => {
                out.push(character);
                rest = &rest[length - 1..];
            }
            (other, _) => out.push(other),
        }
    }
    out.push_str(rest);
    out
}

/// The character for an escape `uXXXX`, or for two of them if they are a surrogate pair, and the length of its text.
fn unicode(rest: &str) -> Option<(char, usize)> {
    let unit = |at: usize| u16::from_str_radix(rest.get(at..at + 4)?, 16).ok();
    let first = unit(1)?;
    if let Some(character) = char::from_u32(first.into()) {
        return Some((character, 5));
    }
    let second = rest.get(5..7).filter(|escape| *escape == "\\u").and_then(|_| unit(7))?;
    let character = char::decode_utf16([first, second]).next()?.ok()?;
    Some((character, 11))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Vec<(String, String)> {
        let lines = parse(text).into_iter();
        lines
            .filter_map(|line| if let Line::Pair(pair) = line { Some((pair.name, pair.value)) } else { None })
            .collect()
    }

    #[test]
    fn names_end_at_an_equals_sign_a_colon_or_a_blank() {
        for text in ["a.b=c d", "a.b: c d", "  a.b  =  c d", "a.b c d", "a.b\tc d"] {
            assert_eq!(pairs(text), [("a.b".into(), "c d".into())], "{text}");
        }
        assert_eq!(pairs("listeners=PLAINTEXT://:9092"), [("listeners".into(), "PLAINTEXT://:9092".into())]);
        assert_eq!(pairs("a\u{a0}b=c\u{c}d"), [("a\u{a0}b".into(), "c\u{c}d".into())], "no other blank ends a name");
        assert_eq!(pairs("a\na="), [("a".into(), "".into()), ("a".into(), "".into())]);
    }

    #[test]
    fn a_backslash_continues_and_escapes() {
        assert_eq!(pairs("a=b,\\\n   c\nd=e"), [("a".into(), "b,c".into()), ("d".into(), "e".into())]);
        assert_eq!(pairs("a=b\\\\\nc=d"), [("a".into(), "b\\".into()), ("c".into(), "d".into())]);
        assert_eq!(pairs("a\\=b=\\u0041\\t\\q\\u12"), [("a=b".into(), "A\tqu12".into())]);
        assert_eq!(pairs("a=b\\"), [("a".into(), "b".into())]);
        assert_eq!(pairs("a=\\ud83d\\ude00\\ud83dx"), [("a".into(), "😀ud83dx".into())]);
    }

    #[test]
    fn comments_and_locations_are_kept() {
        let lines = parse("# one\n\n  ! two\n  a=\\\n1\nb=2");
        assert_eq!(lines[..3], [Line::Comment(" one"), Line::Blank, Line::Comment(" two")]);
        let places: Vec<_> =
            lines[3..].iter().map(|l| if let Line::Pair(p) = l { (p.line, p.column) } else { (0, 0) }).collect();
        assert_eq!(places, [(4, 3), (6, 1)]);
    }

    proptest::proptest! {
        #[test]
        fn no_text_panics(text in "[\\\\u0-9a-f=:# \n\\PC]{0,60}") {
            parse(&text);
        }
    }
}
