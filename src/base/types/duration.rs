//! Parses durations such as `1h 30min`.

use humantime::DurationError;
use std::time::Duration;

/// Like `humantime::parse_duration`, which panics if the parts add up to exactly 2⁶⁴ seconds.
///
/// # Errors
/// The text is not a duration, or the duration is too long.
pub fn parse_duration(text: &str) -> Result<Duration, DurationError> {
    let mut total = Duration::ZERO;
    let mut rest = text;
    loop {
        let unit = rest.find(char::is_alphabetic).unwrap_or(rest.len());
        let end = rest[unit..].find(|letter: char| letter.is_ascii_digit()).map_or(rest.len(), |at| unit + at);
        let (part, after) = rest.split_at(end);
        total = total.checked_add(humantime::parse_duration(part)?).ok_or(DurationError::NumberOverflow)?;
        if after.is_empty() {
            return Ok(total);
        }
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_those_of_humantime_without_its_panic() {
        for text in ["0", "1h30min", " 1.5h 20 s ", "3µs", "", "7", "h1", "1h30", "1x2s", "2026-12-24T18:30"] {
            assert_eq!(parse_duration(text).ok(), humantime::parse_duration(text).ok(), "{text}");
        }
        assert!(parse_duration("18446744073709551615s 1000000000ns").is_err());
    }
}
