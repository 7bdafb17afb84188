//! Projects the [measurements](Capacity) of the brokers into the future, for `klamm cluster capacity` and the console.
//!
//! The forecast keeps a topic of unknown growth at its present size. If such topics are large, it says unknown instead of never.

use crate::client::Error;
use crate::client::admin::{Admin, Partial, ask_each};
use crate::types::is_internal;
use crate::types::text::{bytes, counted};
pub use klamm_services::recovery::capacity::{Capacity, Growth, TopicCapacity};
use klamm_services::recovery::query::Query;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

/// No forecast reaches further.
const DAYS_MAX: f64 = 3650.0;
/// With a larger part of unknown growth, room for the other topics proves nothing.
const UNKNOWN_PART_MAX: u64 = 10;

/// When a broker reaches `max_size`, or fills its disk.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Outlook {
    Full,
    InDays(f64),
    /// Or sooner, because much of the growth is unknown.
    WithinDays(f64),
    /// Not within ten years.
    Never,
    Unknown,
}

/// Asks these brokers.
pub async fn measure(admin: &Admin, brokers: Vec<i32>) -> Partial<Vec<(i32, Capacity)>> {
    let ask = async |broker: i32| {
        let capacity = Query::Capacity.ask(admin.router(), broker).await?;
        let lacks_query =
            || Error::Usage(format!("broker {broker} cannot measure its growth, because it is not Klamm"));
        Ok(vec![(broker, capacity.ok_or_else(lacks_query)?)])
    };
    ask_each(brokers, ask).await
}

/// What a broker will take after so many days, if nothing limits it but retention.
pub fn size_after(broker: &Capacity, days: f64) -> f64 {
    let added = broker.topics.iter().filter_map(|topic| {
        let Growth { daily_bytes, retained_bytes } = topic.growth?;
        let room = retained_bytes.map_or(f64::INFINITY, |retained| retained.saturating_sub(topic.bytes) as f64);
        Some(room.min(daily_bytes as f64 * days))
    });
    broker.used_bytes as f64 + added.sum::<f64>()
}

/// By how much a broker grows in the next day; `None` if too much of it is unknown.
pub fn daily_growth(broker: &Capacity) -> Option<u64> {
    is_known(broker).then(|| (size_after(broker, 1.0) - broker.used_bytes as f64) as u64)
}

/// The topics with all their replicas, the largest first.
pub fn topics<'a>(brokers: impl IntoIterator<Item = &'a Capacity>) -> Vec<TopicCapacity> {
    let mut all = BTreeMap::<&str, TopicCapacity>::new();
    for topic in brokers.into_iter().flat_map(|broker| &broker.topics) {
        all.entry(&topic.name).and_modify(|sum| add(sum, topic)).or_insert_with(|| topic.clone());
    }
    let mut all = Vec::from_iter(all.into_values());
    all.sort_by_key(|topic| Reverse(topic.bytes));
    all
}

/// Says which topics the forecast lacks, if there are any.
pub fn omission(topics: &[TopicCapacity]) -> Option<String> {
    let unknown = Vec::from_iter(topics.iter().filter(|topic| is_unknown(topic)));
    let size = bytes(unknown.iter().map(|topic| topic.bytes).sum());
    (!unknown.is_empty()).then(|| {
        format!(
            "The forecast counts {} with today's size, {size}. Growth is known after an hour of steady writes or after a day, but not for \
             compacted and tiered topics.",
            counted(unknown.len(), "topic")
        )
    })
}

impl Outlook {
    pub fn for_broker(broker: &Capacity) -> Outlook {
        let Some(full_bytes) = broker.full_bytes.map(|bytes| bytes as f64) else { return Outlook::Unknown };
        if broker.is_full || broker.used_bytes as f64 >= full_bytes {
            return Outlook::Full;
        }
        if size_after(broker, DAYS_MAX) < full_bytes {
            return if is_known(broker) { Outlook::Never } else { Outlook::Unknown };
        }
        let (mut before, mut after) = (0.0, DAYS_MAX);
        while after - before > 0.001 {
            let middle = f64::midpoint(before, after);
            *(if size_after(broker, middle) < full_bytes { &mut before } else { &mut after }) = middle;
        }
        let days = (after * 100.0).round() / 100.0;
        if is_known(broker) { Outlook::InDays(days) } else { Outlook::WithinDays(days) }
    }

    /// The name of the variant, for JSON.
    pub fn name(self) -> &'static str {
        match self {
            Outlook::Full => "full",
            Outlook::InDays(_) | Outlook::WithinDays(_) => "filling",
            Outlook::Never => "never",
            Outlook::Unknown => "unknown",
        }
    }

    pub fn days(self) -> Option<f64> {
        match self {
            Outlook::Full => Some(0.0),
            Outlook::InDays(days) | Outlook::WithinDays(days) => Some(days),
            Outlook::Never | Outlook::Unknown => None,
        }
    }
}

/// The answer to "When is it full?".
impl fmt::Display for Outlook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Outlook::Full => f.write_str("now"),
            Outlook::InDays(days) if days < 2.0 => write!(f, "in {}", counted(((days * 24.0) as u64).max(1), "hour")),
            Outlook::InDays(days) => write!(f, "in {}", counted(days as u64, "day")),
            Outlook::WithinDays(days) => write!(f, "within {}", counted(days.ceil() as u64, "day")),
            Outlook::Never | Outlook::Unknown => f.write_str(self.name()),
        }
    }
}

fn is_unknown(topic: &TopicCapacity) -> bool {
    topic.growth.is_none() && topic.bytes > 0 && !is_internal(&topic.name)
}

fn is_known(broker: &Capacity) -> bool {
    let unknown: u64 = broker.topics.iter().filter(|topic| is_unknown(topic)).map(|topic| topic.bytes).sum();
    unknown * UNKNOWN_PART_MAX <= broker.topics.iter().map(|topic| topic.bytes).sum()
}

fn add(sum: &mut TopicCapacity, other: &TopicCapacity) {
    sum.bytes += other.bytes;
    sum.reach_seconds = sum.reach_seconds.into_iter().chain(other.reach_seconds).min();
    sum.growth = sum.growth.zip(other.growth).map(|(one, other)| Growth {
        daily_bytes: one.daily_bytes + other.daily_bytes,
        retained_bytes: one.retained_bytes.zip(other.retained_bytes).map(|(one, other)| one.saturating_add(other)),
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(name: &str, bytes: u64, growth: Option<(u64, Option<u64>)>) -> TopicCapacity {
        let growth = growth.map(|(daily_bytes, retained_bytes)| Growth { daily_bytes, retained_bytes });
        TopicCapacity { name: name.into(), bytes, growth, reach_seconds: None }
    }

    fn broker(topics: &[TopicCapacity]) -> Capacity {
        let used_bytes = topics.iter().map(|topic| topic.bytes).sum();
        Capacity { used_bytes, full_bytes: Some(1000), topics: topics.to_vec(), ..Capacity::default() }
    }

    #[test]
    fn a_topic_grows_until_its_retention_is_reached() {
        let (weekly, endless) = (topic("a", 100, Some((100, Some(700)))), topic("b", 100, Some((10, None))));
        assert_eq!(Outlook::for_broker(&broker(std::slice::from_ref(&weekly))), Outlook::Never);
        let both = broker(&[weekly, endless]);
        assert_eq!((Outlook::for_broker(&both), daily_growth(&both)), (Outlook::InDays(20.0), Some(110)));
        assert_eq!(Outlook::for_broker(&Capacity { is_full: true, ..both }), Outlook::Full);
        assert_eq!(
            [0.01, 1.5, 20.7].map(|days| Outlook::InDays(days).to_string()),
            ["in 1 hour", "in 36 hours", "in 20 days"]
        );
    }

    #[test]
    fn unknown_growth_never_counts_as_enough_room() {
        let (young, idle) = (topic("young", 100, None), topic("idle", 100, Some((0, Some(0)))));
        let unknown = broker(&[young.clone(), idle.clone()]);
        assert_eq!((Outlook::for_broker(&unknown), daily_growth(&unknown)), (Outlook::Unknown, None));
        assert_eq!(Outlook::for_broker(&broker(&[topic("__consumer_offsets", 100, None), idle])), Outlook::Never);
        assert_eq!(
            Outlook::for_broker(&broker(&[young, topic("b", 100, Some((400, None)))])),
            Outlook::WithinDays(2.0)
        );
    }

    #[test]
    fn a_topic_is_the_sum_of_its_replicas() {
        let known = topic("a", 5, Some((1, Some(7))));
        let brokers = [broker(&[known.clone(), topic("b", 9, None)]), broker(&[known, topic("b", 9, Some((1, None)))])];
        let sums = topics(&brokers).into_iter().map(|topic| (topic.name, topic.bytes, topic.growth));
        let of_a = Growth { daily_bytes: 2, retained_bytes: Some(14) };
        assert_eq!(Vec::from_iter(sums), [("b".into(), 18, None), ("a".into(), 10, Some(of_a))]);
    }
}
