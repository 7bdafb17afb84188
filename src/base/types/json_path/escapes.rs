//! The escape sequences of JSON, in bytes that need not be valid JSON.

use std::ops::Range;

const REPLACEMENT: &[u8] = br"\ufffd";

/// The bytes with a character in place of each escape sequence; `None` if they have none.
pub fn unescape(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut unescaped = Vec::new();
    let mut copied = 0;
    for (range, letter) in escapes(bytes) {
        unescaped.extend_from_slice(&bytes[copied..range.start]);
        unescaped.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
        copied = range.end;
    }
    if copied == 0 {
        return None;
    }
    unescaped.extend_from_slice(&bytes[copied..]);
    Some(unescaped)
}

/// A copy of the same length with `\ufffd` in place of each half of a surrogate pair that stands alone; `None` if there is none.
/// JavaScript writes such a half when a text was cut in the middle of an emoji.
pub(super) fn replace_half_pairs(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut copy = None;
    for (range, _) in escapes(bytes).filter(|(_, letter)| *letter == char::REPLACEMENT_CHARACTER) {
        copy.get_or_insert_with(|| bytes.to_vec())[range].copy_from_slice(REPLACEMENT);
    }
    copy
}

/// The position and the character of each valid sequence.
fn escapes(bytes: &[u8]) -> impl Iterator<Item = (Range<usize>, char)> {
    let mut end = 0;
    memchr::memchr_iter(b'\\', bytes).filter_map(move |start| {
        if start < end {
            return None;
        }
        let (letter, length) = first_escape(&bytes[start..])?;
        end = start + length;
        Some((start..end, letter))
    })
}

/// The character and the length of the sequence at the start.
fn first_escape(bytes: &[u8]) -> Option<(char, usize)> {
    let letter = match *bytes.get(1)? {
        same @ (b'"' | b'\\' | b'/') => char::from(same),
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        _ => {
            let units = std::iter::once(code_unit(bytes)?).chain(code_unit(&bytes[REPLACEMENT.len()..]));
            let letter = char::decode_utf16(units).next()?.unwrap_or(char::REPLACEMENT_CHARACTER);
            return Some((letter, REPLACEMENT.len() * letter.len_utf16()));
        }
    };
    Some((letter, 2))
}

fn code_unit(bytes: &[u8]) -> Option<u16> {
    let digits = bytes.strip_prefix(br"\u")?.get(..4)?;
    digits.iter().try_fold(0, |unit: u16, digit| Some(unit * 16 + char::from(*digit).to_digit(16)? as u16))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_sequences_are_replaced_and_others_stay() {
        let unescaped = unescape(br#"\"\u00e9\uD83D\ude00\/\n \\u0041 \ud83d\u0041 \x \u+041 \u00"#).unwrap();
        assert_eq!(String::from_utf8(unescaped).unwrap(), "\"é😀/\n \\u0041 \u{fffd}A \\x \\u+041 \\u00");
        assert_eq!(unescape(br"a\"), None);
    }

    #[test]
    fn only_halves_that_stand_alone_are_replaced() {
        let replaced = replace_half_pairs(br"\ude00\ud83d\ud83d\ude00\\ud83d").unwrap();
        assert_eq!(replaced, br"\ufffd\ufffd\ud83d\ude00\\ud83d");
    }
}
