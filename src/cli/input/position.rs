//! Positions in partitions, as users write them on the command line.

pub use crate::client::admin::Position;
use crate::client::{Cluster, Error, Isolation, OffsetSpec, Partition};
use crate::types::{TimestampMs, moment};
use crate::{Failure, usage};
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::time::{SystemTime, UNIX_EPOCH};

/// Milliseconds since 1970.
pub fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

/// Parses `start`, `end`, an offset, `-N` from the end, `@TIME`, and kcat's aliases for these.
///
/// # Errors
/// The text has none of these forms.
pub(crate) fn parse_position(text: &str) -> Result<Position, String> {
    let time = text.strip_prefix("s@").or_else(|| text.strip_prefix('@'));
    Ok(match text.trim() {
        "start" | "beginning" | "earliest" => Position::Spec(OffsetSpec::Start),
        "end" | "latest" => Position::Spec(OffsetSpec::End),
        "stored" | "committed" => Position::Committed(0),
        // The time that stands for the end in the protocol, and in Kafka's tools.
        _ if time.is_some_and(|time| time.trim() == "-1") => Position::Spec(OffsetSpec::End),
        _ if time.is_some() => Position::Spec(OffsetSpec::At(parse_time(time.unwrap_or_default())?)),
        number => match number.parse::<i64>() {
            Ok(back) if back < 0 => Position::BeforeEnd(back.saturating_neg()),
            Ok(offset) => Position::Offset(offset),
            Err(_) => {
                return Err(format!(
                    "invalid position '{text}': use start, end, an offset, -10 for the last ten, @2026-12-24T18:30 or '@15min ago'"
                ));
            }
        },
    })
}

/// Resolves a position to an offset in each partition.
///
/// # Errors
/// The position is relative to a committed offset, or a partition has no leader.
pub(crate) async fn offsets_at(
    cluster: &mut Cluster,
    partitions: &[Partition],
    position: Position,
) -> Result<BTreeMap<Partition, i64>, Failure> {
    if let Position::Committed(_) = position {
        return Err(usage("only a group has committed offsets: add --group"));
    }
    Ok(cluster.admin().offsets_at(partitions, position, &BTreeMap::new(), cluster.settings().isolation).await?)
}

/// The start offsets of partitions, and their end offsets.
pub(crate) async fn starts_and_ends(
    cluster: &Cluster,
    partitions: &[Partition],
    isolation: Isolation,
) -> Result<(HashMap<Partition, i64>, HashMap<Partition, i64>), Error> {
    let offsets = |spec| cluster.offsets(partitions.iter().map(move |partition| (partition.clone(), spec)), isolation);
    Ok((offsets(OffsetSpec::Start).await?, offsets(OffsetSpec::End).await?))
}

/// Parses milliseconds since 1970, a time, or an age such as `15min`.
pub(crate) fn parse_time(text: &str) -> Result<i64, String> {
    let text = text.trim().trim_end_matches("ago").trim_end();
    if let Ok(milliseconds) = text.parse::<i64>() {
        if let Some(meaning) = other_meaning(milliseconds) {
            return Err(format!(
                "time '{text}' looks like {meaning}: use milliseconds since 1970, or a time such as 2026-12-24T18:30"
            ));
        }
        // Negative times have other meanings in the protocol.
        return Ok(milliseconds.max(0));
    }
    let read = moment(text, TimestampMs(now())).map(|at| at.0);
    read.ok_or_else(|| {
        format!("invalid time '{text}': use a time in UTC such as 2026-12-24T18:30, one with an offset such as 2026-12-24T18:30+02:00, milliseconds since 1970, or an age such as 15min")
    })
}

/// What a number probably is, if it is a time in this century in another notation. As milliseconds, it would select all records or none.
fn other_meaning(number: i64) -> Option<&'static str> {
    const CENTURY_SECONDS: Range<i64> = 946_684_800..4_102_444_800;
    if (20_000_101..21_000_101).contains(&number) {
        return Some("a date");
    }
    let units = [(1, "seconds"), (1_000_000, "microseconds"), (1_000_000_000, "nanoseconds")];
    units.into_iter().find(|(per_second, _)| CENTURY_SECONDS.contains(&(number / per_second))).map(|(_, unit)| unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_in_another_unit_is_refused() {
        for (text, meaning) in [
            ("@20261224", "a date"),
            ("@1798137000", "seconds"),
            ("s@1798137000000000", "microseconds"),
            ("@1798137000000000000", "nanoseconds"),
        ] {
            assert!(parse_position(text).unwrap_err().contains(&format!("like {meaning}")), "{text}");
        }
    }

    #[test]
    fn positions_have_several_forms() {
        for (text, position) in [
            ("beginning", Position::Spec(OffsetSpec::Start)),
            ("end", Position::Spec(OffsetSpec::End)),
            ("7", Position::Offset(7)),
            ("-7", Position::BeforeEnd(7)),
            ("-9223372036854775808", Position::BeforeEnd(i64::MAX)),
            ("@1798137000000", Position::Spec(OffsetSpec::At(1_798_137_000_000))),
            ("stored", Position::Committed(0)),
            ("s@1500", Position::Spec(OffsetSpec::At(1500))),
            ("@-1", Position::Spec(OffsetSpec::End)),
            ("@-3", Position::Spec(OffsetSpec::At(0))),
            ("@1970-01-02", Position::Spec(OffsetSpec::At(86_400_000))),
        ] {
            assert_eq!(parse_position(text), Ok(position), "{text}");
        }
        assert!(matches!(parse_position("@15min ago"), Ok(Position::Spec(OffsetSpec::At(at))) if at < now() - 899_000));
        assert!(parse_position("yesterday").is_err() && parse_position("@yesterday").is_err());
    }
}
