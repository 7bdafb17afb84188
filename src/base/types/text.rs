//! Formats numbers, times and names for sentences, links and commands that people read.

use super::TopicPartition;
use bytesize::ByteSize;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::time::Duration;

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

/// A size in binary units: `1.2 MiB`.
pub fn bytes(number: u64) -> String {
    ByteSize(number).display().iec().to_string()
}

/// A duration in its largest suitable unit: `5 min`.
pub fn duration(time: Duration) -> String {
    const UNITS: [(u64, &str); 4] = [(86_400, "d"), (3600, "h"), (60, "min"), (1, "s")];
    if (1..10).contains(&time.as_secs()) {
        return format!("{:.1} s", time.as_secs_f64());
    }
    match UNITS.iter().find(|(seconds, _)| time.as_secs() >= 2 * seconds) {
        Some((seconds, unit)) => format!("{} {unit}", time.as_secs() / seconds),
        None if time.as_millis() >= 10 => format!("{} ms", time.as_millis()),
        None => format!("{:.1} ms", time.as_secs_f64() * 1000.0),
    }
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
    fn only_letters_digits_and_three_signs_stay_in_a_url() {
        assert_eq!(encoded("aZ9._- ~*+/%&ö"), "aZ9._-%20%7E%2A%2B%2F%25%26%C3%B6");
    }
}
