//! Formats numbers, times and names for sentences, links and commands that people read.

use super::TopicPartition;
use bytesize::ByteSize;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::time::Duration;

/// With their milliseconds.
const TIME_UNITS: [(u128, &str); 5] = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s"), (1, "ms")];

/// A number with thousands separators: `12,345`.
pub fn count(number: impl TryInto<i64>) -> String {
    let number = number.try_into().unwrap_or(i64::MAX);
    let digits = number.unsigned_abs().to_string();
    let groups: Vec<&str> =
        digits.as_bytes().rchunks(3).rev().map(|group| std::str::from_utf8(group).unwrap_or("")).collect();
    let sign = if number < 0 { "−" } else { "" };
    format!("{sign}{}", groups.join(","))
}

/// A number with its noun: `1 partition`, `1,200 partitions`.
pub fn counted(number: impl TryInto<i64>, noun: &str) -> String {
    plural(count(number), noun)
}

/// Like [`counted`] without separators, for messages that scripts may read.
pub fn plural(number: impl ToString, noun: &str) -> String {
    let number = number.to_string();
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}

/// A number of partitions and the first names. Those of internal topics come last.
pub fn partitions(all: &[TopicPartition]) -> String {
    const NAMED_MAX: usize = 10;
    let (internal, others): (Vec<_>, Vec<_>) = all.iter().partition(|name| name.topic.is_internal());
    let named = list(others.iter().chain(&internal).take(NAMED_MAX));
    format!("{} ({named}{})", counted(all.len(), "partition"), if all.len() > NAMED_MAX { ", …" } else { "" })
}

/// A name that a client chose. It may be empty, or contain invisible characters.
pub fn name(name: &str) -> String {
    if name.trim().is_empty() { "(empty name)".into() } else { visible(name) }
}

/// A size in binary units: `1.2 MiB`, `67 GiB`.
pub fn bytes(number: u64) -> String {
    ByteSize(number).display().iec().to_string().replace(".0 ", " ")
}

/// A size in decimal units, which are usual for rates: `50 MB`.
pub fn decimal_bytes(number: u64) -> String {
    ByteSize(number).display().si().to_string().replace(".0 ", " ")
}

/// A duration in its two largest units, as flags and settings take it: `2h 5min`.
///
/// `humantime` would write `7days`, and longer times in months of an average length.
pub fn compact_duration(time: Duration) -> String {
    let mut rest = time.as_millis();
    let parts = TIME_UNITS.into_iter().map(|(length, unit)| {
        let number = rest / length;
        rest %= length;
        (number > 0).then(|| format!("{number}{unit}"))
    });
    let largest = Vec::from_iter(parts.skip_while(Option::is_none).take(2).flatten());
    if largest.is_empty() { "0s".into() } else { largest.join(" ") }
}

/// A rough duration for a sentence, in its largest suitable unit: `5 min`.
pub fn duration(time: Duration) -> String {
    if (1..10).contains(&time.as_secs()) {
        return format!("{:.1} s", time.as_secs_f64());
    }
    if time.as_millis() < 10 {
        return format!("{:.1} ms", time.as_secs_f64() * 1000.0);
    }
    let suitable = TIME_UNITS.into_iter().find(|(length, _)| time.as_millis() >= 2 * length);
    let (length, unit) = suitable.expect("the time has at least 10 ms");
    format!("{} {unit}", time.as_millis() / length)
}

/// The items of a list, separated by commas.
pub fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

/// Whether a character is invisible, or changes the direction of text.
pub fn is_hidden(letter: char) -> bool {
    (letter.is_control() && !matches!(letter, '\n' | '\t'))
        || matches!(letter, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// Escapes invisible characters and those that change the direction of text.
pub fn visible(text: &str) -> String {
    let mut written = String::with_capacity(text.len());
    for letter in text.chars() {
        if is_hidden(letter) {
            written.extend(letter.escape_unicode());
        } else {
            written.push(letter);
        }
    }
    written
}

/// The value of a setting. If its name is that of a URL, the login and the query are hidden, because both can hold a password.
pub fn without_login(name: &str, value: &str) -> String {
    if !name.contains("url") || value.trim_start().starts_with("file:") {
        return value.to_owned();
    }
    let (scheme, rest) = value.split_at(value.find("://").map_or(0, |at| at + "://".len()));
    let (login, rest) = match rest.rsplit_once('@') {
        // Either the password has a question mark, or the query has an at sign.
        Some((before, _)) if before.contains('?') => return format!("{scheme}[hidden]"),
        Some((_, rest)) => ("[hidden]@", rest),
        None => ("", rest),
    };
    let (location, query) = rest.split_once('?').map_or((rest, ""), |(location, _)| (location, "?[hidden]"));
    format!("{scheme}{login}{location}{query}")
}

/// Percent-encodes text for use in a URL.
pub fn encoded(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'-');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// The address of a group's page. The name is not a part of the path, because it may be empty or `..`.
pub fn group_address(id: &str) -> String {
    format!("group?id={}", encoded(id))
}

/// One word for a shell.
pub fn quoted(word: &str) -> String {
    let is_plain = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "/._-:@,".contains(c));
    if is_plain { word.into() } else { format!("'{}'", word.replace('\'', "'\\''")) }
}

/// A name as the first positional argument of a command, after all options.
pub fn argument(name: &str) -> String {
    format!("{}{}", if name.starts_with('-') { "-- " } else { "" }, quoted(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_have_separators_unless_scripts_read_them() {
        assert_eq!([count(999), count(1000), count(1_234_567)], ["999", "1,000", "1,234,567"]);
        assert_eq!([0, 1, 1200].map(|number| counted(number, "record")), ["0 records", "1 record", "1,200 records"]);
        assert_eq!([1, 1200].map(|number| plural(number, "record")), ["1 record", "1200 records"]);
    }

    #[test]
    fn sizes_and_times_have_no_needless_zeros() {
        assert_eq!([0, 1536, 67 << 30, (1 << 20) - 1].map(bytes), ["0 B", "1.5 KiB", "67 GiB", "1 MiB"]);
        let times = [0, 250, 1500, 7_500_000, 86_460_000].map(Duration::from_millis);
        assert_eq!(times.map(compact_duration), ["0s", "250ms", "1s 500ms", "2h 5min", "1d"]);
    }

    #[test]
    fn only_letters_digits_and_three_signs_stay_in_a_url() {
        assert_eq!(encoded("aZ9._- ~*+/%&ö"), "aZ9._-%20%7E%2A%2B%2F%25%26%C3%B6");
    }
}
