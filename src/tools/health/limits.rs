//! The findings about `max_size` that need the reports of all brokers. None of them fails `klamm cluster health`.

use super::{Examination, NAMED_MAX};
use crate::types::text::{bytes, count, duration};
use crate::types::{Finding, Harm};
use std::collections::BTreeMap;
use std::time::Duration;

impl Examination {
    /// One finding for each topic that `max_size` has shortened, the shortest first.
    pub(super) fn shortened_topics(&self) -> Vec<Finding> {
        let mut reaches = BTreeMap::<&str, u64>::new();
        for (topic, seconds) in self.each().flat_map(|(_, found)| &found.shortened) {
            reaches.entry(topic).and_modify(|least| *least = (*least).min(*seconds)).or_insert(*seconds);
        }
        let mut reaches = Vec::from_iter(reaches);
        reaches.sort_by_key(|(_, seconds)| *seconds);
        let mut findings = Vec::from_iter(reaches.iter().take(NAMED_MAX).map(|(topic, seconds)| {
            let reach = if *seconds == 0 { "less than 1 s".into() } else { duration(Duration::from_secs(*seconds)) };
            let problem =
                format!("max_size has shortened topic {topic}: it reaches back {reach}, less than its retention.");
            let next_step = "To keep more, raise max_size. `klamm cluster capacity` shows what each topic needs.";
            Harm::Notice.finding("topic_shortened", problem, next_step).at("capacity")
        }));
        if let others @ 1.. = reaches.len().saturating_sub(NAMED_MAX) {
            let problem = format!("More topics that max_size has shortened: {}.", count(others));
            findings
                .push(Harm::Notice.finding("topic_shortened", problem, "Run `klamm cluster capacity`.").at("capacity"));
        }
        findings
    }

    /// Names the broker whose `max_size` leaves it less than two thirds of the room of another.
    pub(super) fn unequal_limits(&self) -> Option<Finding> {
        let rooms = || self.each().filter_map(|(id, found)| Some((id, found.room?)));
        let (small, least) = rooms().filter(|(_, room)| room.is_max_size).min_by_key(|(_, room)| room.bytes)?;
        let (large, most) = rooms().max_by_key(|(_, room)| room.bytes)?;
        (least.bytes / 2 < most.bytes / 3).then(|| {
            let problem = format!(
                "Broker {small} has room for {} under max_size, and broker {large} for {}, so it shortens the partitions that it leads.",
                bytes(least.bytes),
                bytes(most.bytes)
            );
            Harm::Risk.finding("unequal_limits", problem, "Give all brokers the same max_size and free space.").at("capacity")
        })
    }
}
