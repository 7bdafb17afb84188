//! `--from` and `--until` of `klamm consume`, which also accept times of day, and times without `@`.

use super::columns::utc;
use crate::client::OffsetSpec;
use crate::input::position::{Position, now, parse_position};
use crate::types::{TimestampMs, next_time_of_day, time_of_day};
use crate::{Failure, usage};
use std::io::{self, IsTerminal};

/// Where reading starts, and before which position it ends.
pub(super) struct Bounds {
    pub(super) from: Position,
    pub(super) until: Option<Position>,
}

impl Bounds {
    /// On a terminal, also prints what a time of day stands for, because the user may have meant local time.
    pub(super) fn parse(from: &str, until: Option<&str>) -> Result<Bounds, Failure> {
        if from == "json" {
            return Err(usage("-o is the position at which consume starts: for JSON, use -J"));
        }
        let today = |text: &str| time_of_day(text, TimestampMs(now()));
        let from = position(from, today)?;
        let on_its_day = |text: &str| {
            let Position::Spec(OffsetSpec::At(start)) = from else { return today(text) };
            next_time_of_day(text, TimestampMs(start))
        };
        match (from, until.map(|text| position(text, on_its_day)).transpose()?) {
            (_, Some(Position::Committed(_))) => Err(usage("--until takes a time or an offset")),
            (Position::Spec(OffsetSpec::At(start)), Some(Position::Spec(OffsetSpec::At(end))))
            | (Position::Offset(start), Some(Position::Offset(end)))
                if end < start =>
            {
                Err(usage("--until is before --from"))
            }
            (from, until) => Ok(Bounds { from, until }),
        }
    }
}

fn position(text: &str, parse_time_of_day: impl Fn(&str) -> Option<TimestampMs>) -> Result<Position, Failure> {
    let Some(TimestampMs(at)) = parse_time_of_day(text.trim().trim_start_matches('@')) else {
        return parse_position(text).or_else(|error| parse_position(&format!("@{text}")).map_err(|_| usage(error)));
    };
    if io::stderr().is_terminal() {
        eprintln!("klamm: {} is {} (UTC)", text.trim(), utc(at));
    }
    Ok(Position::Spec(OffsetSpec::At(at)))
}
