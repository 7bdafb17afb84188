//! `klamm produce --deliver-at`: the header with which share groups delay a record.

use crate::input::position;
use crate::types::{TimestampMs, moment, parse_duration};
use clap::Args;
use klamm_config::Unit;
use std::time::Duration;

/// The options of `klamm produce` for delays.
#[derive(Args, Clone, Debug)]
pub struct DeliveryOptions {
    /// Let share groups deliver the records after a delay such as +10min, or at a time such as 2026-12-24T18:30 (UTC).
    #[arg(long, value_name = "TIME", value_parser = DeliveryTime::parse)]
    deliver_at: Option<DeliveryTime>,
    /// Write the delivery time to this header, which the group's share.delivery.time.header must name.
    #[arg(long, value_name = "NAME", default_value = "deliver-at", requires = "deliver_at")]
    deliver_header: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DeliveryTime {
    /// Milliseconds after each record is written.
    After(i64),
    /// Milliseconds since 1970.
    At(i64),
}

impl DeliveryTime {
    fn parse(text: &str) -> Result<DeliveryTime, &'static str> {
        if let Some(hint) = Unit::Time(Duration::from_millis(1)).ambiguity(text) {
            return Err(hint);
        }
        let delay = parse_duration(text.strip_prefix('+').unwrap_or(text));
        let time = match (delay, text.parse::<i64>()) {
            (Ok(delay), _) => i64::try_from(delay.as_millis()).ok().map(DeliveryTime::After),
            // Smaller numbers are probably seconds, or a delay without a unit.
            (Err(_), Ok(at)) => (at >= 100_000_000_000 && !text.starts_with('+')).then_some(DeliveryTime::At(at)),
            (Err(_), Err(_)) => moment(text, TimestampMs(position::now())).map(|at| DeliveryTime::At(at.0)),
        };
        time.ok_or(
            "expected a delay such as +10min, a time in UTC such as 2026-12-24T18:30, or milliseconds since 1970",
        )
    }

    fn milliseconds(self, now: i64) -> i64 {
        match self {
            DeliveryTime::After(delay) => now.saturating_add(delay),
            DeliveryTime::At(time) => time,
        }
    }
}

impl DeliveryOptions {
    /// The name and the value of the header for a record that is written now.
    pub(crate) fn header(&self) -> Option<(&str, String)> {
        Some((&self.deliver_header, self.deliver_at?.milliseconds(position::now()).to_string()))
    }

    /// The time until a record that is written now is due.
    pub(super) fn delay(&self) -> Duration {
        let now = position::now();
        let delay_ms = self.deliver_at.and_then(|time| u64::try_from(time.milliseconds(now) - now).ok());
        Duration::from_millis(delay_ms.unwrap_or(0))
    }
}
