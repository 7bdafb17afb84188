//! The settings that apply to one streams group: its own, within the broker's limits, or else the broker's.

use super::groups::StreamsGroupSettings;
use crate::BrokerConfig;
use std::collections::BTreeMap;
use std::time::Duration;

impl BrokerConfig {
    /// The settings of a streams group that has chosen `own`.
    pub fn streams_group(&self, own: Option<&BTreeMap<String, String>>) -> StreamsGroupSettings {
        let defaults = self.groups.streams.clone();
        let Some(own) = own else { return defaults };
        let time = |name, default| self.chosen_number(own, name).map_or(default, Duration::from_millis);
        let standbys = self.chosen_number(own, "streams.num.standby.replicas").and_then(|count| count.try_into().ok());
        let list =
            |text: &String| text.split(',').map(str::trim).filter(|tag| !tag.is_empty()).map(str::to_owned).collect();
        StreamsGroupSettings {
            session_timeout: time("streams.session.timeout.ms", defaults.session_timeout),
            heartbeat_interval: time("streams.heartbeat.interval.ms", defaults.heartbeat_interval),
            assignment_interval: time("streams.assignment.interval.ms", defaults.assignment_interval),
            initial_delay: time("streams.initial.rebalance.delay.ms", defaults.initial_delay),
            task_offset_interval: time("streams.task.offset.interval.ms", defaults.task_offset_interval),
            standby_replicas: standbys.unwrap_or(defaults.standby_replicas),
            rack_aware_tags: own.get("streams.rack.aware.assignment.tags").map_or(defaults.rack_aware_tags, list),
            size_max: defaults.size_max,
        }
    }
}
