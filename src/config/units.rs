//! Parses the sizes and durations of Klamm's own keys.

use std::time::Duration;

/// Milliseconds of a duration such as `"7d"`, `"12h"` or `"1h 30m"`.
///
/// # Errors
/// The text is not a duration. The message shows valid ones.
pub(super) fn milliseconds(text: &str) -> Result<i64, String> {
    let duration: Duration = humantime::parse_duration(text).map_err(|_| {
        format!("'{text}' is not a duration: write a number and a unit, such as \"250ms\", \"12h\" or \"7d\"")
    })?;
    i64::try_from(duration.as_millis()).map_err(|_| format!("'{text}' is too long"))
}

/// Bytes of a size such as `"64KiB"`, `"1GiB"` or `"10MB"`.
///
/// # Errors
/// The text is not a size. The message shows valid ones.
pub(super) fn bytes(text: &str) -> Result<i64, String> {
    let size: bytesize::ByteSize = text.parse().map_err(|_| {
        format!("'{text}' is not a size: write a number and a unit, such as \"64KiB\", \"1GiB\" or \"10MB\"")
    })?;
    i64::try_from(size.as_u64()).map_err(|_| format!("'{text}' is too large"))
}

/// The value of one of Kafka's settings as a plain number, if it is a time or size with a unit: `7d` for `retention.ms` is `604800000`.
/// Other values stay as they are.
///
/// # Errors
/// The setting is a time or size, and the value is neither a number nor one with a unit.
pub fn without_unit(name: &str, value: &str) -> Result<String, String> {
    match name.rsplit('.').next() {
        _ if value.parse::<f64>().is_ok() => Ok(value.to_owned()),
        Some("ms") => milliseconds(value).map(|number| number.to_string()),
        Some("bytes") => bytes(value).map(|number| number.to_string()),
        _ => Ok(value.to_owned()),
    }
}
