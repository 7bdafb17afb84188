//! Parses and formats dates and times. Times are nanoseconds since 1970, in the years 0 to 9999.
//!
//! Invariant: an offset from UTC is applied, or the text is refused.
//!
//! Durations are left to `humantime`. jiff refuses spellings that settings use, such as `1.5d` and `1M`, and its months have no fixed length.

use super::{TimestampMs, parse_duration};
use jiff::SignedDuration;
use jiff::civil::{DateTime, Time};
use jiff::fmt::temporal::Pieces;
use std::time::{SystemTime, UNIX_EPOCH};

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const SECONDS_PER_DAY: i32 = 86_400;
const MILLISECONDS_PER_DAY: i64 = 86_400_000;
const NANOS_PER_MILLISECOND: i128 = 1_000_000;

/// A date or time in ISO 8601.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsoTime {
    /// Nanoseconds since 1970. A time without an offset counts as UTC.
    pub nanos: i128,
    /// Whether the text has a time of day.
    pub has_time: bool,
    /// How far its zone is ahead of UTC, if the text has an offset or `Z`.
    pub offset_seconds: Option<i32>,
}

impl IsoTime {
    /// Parses a text such as `2026-12-24`, `2026-12-24 18:30` or `2026-12-24T18:30:00.000+02:00`.
    pub fn parse(text: &str) -> Option<IsoTime> {
        // Only digits are an offset or milliseconds, rather than a date.
        text.get(..5).filter(|year| year.ends_with('-'))?;
        let pieces = Pieces::parse(text).ok()?;
        let offset_seconds = pieces.to_numeric_offset().map(|offset| offset.seconds());
        if pieces.time_zone_annotation().is_some() && offset_seconds.is_none() {
            return None;
        }
        // jiff accepts up to 25:59, RFC 3339 only 23:59.
        if offset_seconds.is_some_and(|seconds| seconds.abs() >= SECONDS_PER_DAY) {
            return None;
        }
        let local = DateTime::from_parts(pieces.date(), pieces.time().unwrap_or(Time::midnight()));
        let ahead = SignedDuration::new(offset_seconds.unwrap_or(0).into(), 0);
        Some(IsoTime {
            nanos: local.duration_since(EPOCH).as_nanos() - ahead.as_nanos(),
            has_time: pieces.time().is_some(),
            offset_seconds,
        })
    }

    /// Formats a time as `2026-12-24T18:30:00.000`, with this many digits after the point and without an offset.
    pub fn format(nanos: i128, digits: usize) -> Option<String> {
        let time = EPOCH.checked_add(SignedDuration::try_from_nanos_i128(nanos)?).ok()?;
        (time.year() >= 0).then(|| format!("{time:.digits$}"))
    }

    /// Formats a time of the system's clock as `2026-12-24T18:30:00.000Z`, with this many digits after the point.
    pub fn format_utc(time: SystemTime, digits: usize) -> String {
        let nanos = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        IsoTime::format(nanos as i128, digits).unwrap_or_default() + "Z"
    }
}

/// Parses a time such as `2026-12-24 18:30`, which is in UTC unless it has an offset, or an age such as `15min`.
///
/// Times before 1970 become 0, because negative timestamps have special meanings in the protocol.
pub fn moment(text: &str, now: TimestampMs) -> Option<TimestampMs> {
    let milliseconds = match parse_duration(text) {
        Ok(ago) => now.0.saturating_sub(i64::try_from(ago.as_millis()).ok()?),
        Err(_) => i64::try_from(IsoTime::parse(text)?.nanos / NANOS_PER_MILLISECOND).ok()?,
    };
    Some(TimestampMs(milliseconds.max(0)))
}

/// Parses a time such as `10:15` or `9:30:00+02:00` on the date of `day`. Both are in UTC, unless the text has an offset.
pub fn time_of_day(text: &str, day: TimestampMs) -> Option<TimestampMs> {
    let (hour, rest) = text.split_once(':').filter(|(hour, _)| matches!(hour.len(), 1 | 2))?;
    let on_first_day = IsoTime::parse(&format!("1970-01-01T{hour:0>2}:{rest}"))?;
    let utc = i64::try_from(on_first_day.nanos / NANOS_PER_MILLISECOND).ok()?;
    let ahead = i64::from(on_first_day.offset_seconds.unwrap_or(0)) * 1000;
    let days = day.0.checked_add(ahead)? / MILLISECONDS_PER_DAY;
    Some(TimestampMs((days * MILLISECONDS_PER_DAY).checked_add(utc)?.max(0)))
}

/// Like [`time_of_day`], but the first such time from `start` on.
pub fn next_time_of_day(text: &str, start: TimestampMs) -> Option<TimestampMs> {
    let time = time_of_day(text, start)?;
    Some(if time < start { TimestampMs(time.0.saturating_add(MILLISECONDS_PER_DAY)) } else { time })
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_test_kit::caps::{Caps, runs_of};
    use proptest::prelude::*;

    const TOKENS: &[&str] =
        &["2026-12-24", "T18:30:00", ".", "9", "+02", ":", "Z", "[", "]", "é", " ", "1y", "ns", "-"];

    #[test]
    fn times_and_ages_are_parsed() {
        let now = TimestampMs(1_800_000_000_000);
        let at = |text| moment(text, now).map(|at| at.0);
        assert_eq!(at("15min"), Some(now.0 - 900_000));
        assert_eq!(at("2026-12-24"), Some(1_798_070_400_000));
        assert_eq!(at("2026-12-24T18:30"), at("2026-12-24 18:30:00Z"));
        assert_eq!(at("2026-12-24 18:30"), Some(1_798_137_000_000));
        assert_eq!((at(""), at("yesterday")), (None, None));
    }

    #[test]
    fn an_offset_is_applied_or_refused() {
        let at = |text: &str| moment(text, TimestampMs(0)).map(|at| at.0);
        for time in ["20:30:00.000+02:00", "20:30+02", "13:00:00-0530", "19:30:00+01:00[Europe/Berlin]"] {
            assert_eq!(at(&format!("2026-12-24T{time}")), Some(1_798_137_000_000), "{time}");
        }
        for time in ["18:30[Europe/Berlin]", "18:30:00.000 CET", "18:30:00.000+", "25:00", "18:30+25:00", "18:30-24:00"]
        {
            assert_eq!(at(&format!("2026-12-24T{time}")), None, "{time}");
        }
        assert_eq!(at("1969-12-31T23:59:59.999Z"), Some(0), "-1 would be the end of a partition");
    }

    #[test]
    fn a_time_of_day_gets_the_date_of_its_zone() {
        let at = |text| moment(text, TimestampMs(0));
        let late = at("2026-12-24T23:50").unwrap();
        assert_eq!(time_of_day("9:30", late), at("2026-12-24T09:30"));
        assert_eq!(time_of_day("01:00:05+02:00", late), at("2026-12-24T23:00:05"));
        assert_eq!(next_time_of_day("00:10", late), at("2026-12-25T00:10"));
        assert_eq!(["10", ":10", "25:00", "10:00pm"].map(|text| time_of_day(text, late)), [None; 4]);
    }

    #[test]
    fn times_outside_of_iso_8601_or_finer_than_nanoseconds_are_refused() {
        for text in ["2026-12-24Z", "2026-12-24T18:30:00.Z", "2026-12-24T20:30:00.1239999999+02:00"] {
            assert_eq!(IsoTime::parse(text), None, "{text}");
        }
    }

    #[test]
    fn lenient_spellings_are_accepted() {
        let at = |text| moment(text, TimestampMs(1_800_000_000_000)).unwrap().0;
        assert_eq!(at("2026-12-24T20:30:00.123999999+02:00"), at("2026-12-24T18:30") + 123);
        assert_eq!([at("1.5d"), at("1M")], [at("36h"), at("2630016s")]);
    }

    #[test]
    fn the_clock_is_formatted_in_utc() {
        let time = UNIX_EPOCH + std::time::Duration::new(1_798_137_000, 999_999_999);
        assert_eq!(IsoTime::format_utc(time, 0), "2026-12-24T18:30:00Z");
        assert_eq!(IsoTime::format_utc(time, 6), "2026-12-24T18:30:00.999999Z");
    }

    proptest! {
        #[test]
        fn any_time_or_age_stays_within_the_caps(text in runs_of(TOKENS, &[1, 1, 1, 19, 2000])) {
            Caps { stack_kib: 256, memory_mib: 1 }.run(|| assert!(moment(&text, TimestampMs(1)).is_none_or(|at| at.0 >= 0)));
        }

        #[test]
        fn a_formatted_time_is_parsed_again(milliseconds in -62_167_219_200_000_i64..253_402_300_800_000) {
            let nanos = i128::from(milliseconds) * NANOS_PER_MILLISECOND;
            let text = IsoTime::format(nanos, 3).unwrap();
            prop_assert_eq!(IsoTime::parse(&text).map(|time| time.nanos), Some(nanos));
        }
    }
}
