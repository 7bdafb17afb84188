//! Topics that a broker creates at its start, unless they exist.

use super::topic::check_topic_configs;
use crate::tables::names::unknown_name;
use crate::tables::topic_table;
use crate::tables::units::without_unit;
use crate::types::TopicName;
use std::collections::BTreeMap;

const POLICY: &str = "cleanup.policy";
const POLICIES: [&str; 2] = ["compact", "delete"];
/// The fields that need no name, in their order.
const FIELDS: [&str; 3] = ["partitions", "replication", POLICY];

/// A topic to create. The broker's defaults apply to what is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StartTopic {
    /// Its name.
    pub name: String,
    /// The number of partitions.
    pub partitions: Option<i32>,
    /// The replication factor.
    pub replication_factor: Option<i16>,
    /// Its settings, without units.
    pub settings: BTreeMap<String, String>,
}

impl StartTopic {
    /// Parses `NAME[:PARTITIONS[:REPLICAS[:POLICY]]][:SETTING=VALUE…]`, several of them separated by commas or line breaks.
    ///
    /// # Errors
    /// The topic, and what to write instead.
    pub fn parse_list(text: &str) -> Result<Vec<StartTopic>, String> {
        let mut items: Vec<String> = Vec::new();
        for item in text.split([',', '\n']).map(str::trim).filter(|item| !item.is_empty()) {
            match items.last_mut() {
                Some(last) if continues_policy(last, item) => last.extend([",", item]),
                _ => items.push(item.to_owned()),
            }
        }
        items.iter().map(|item| StartTopic::parse(item)).collect()
    }

    fn parse(text: &str) -> Result<StartTopic, String> {
        let mut fields = text.split(':').map(str::trim);
        let mut topic = StartTopic { name: fields.next().unwrap_or_default().into(), ..StartTopic::default() };
        for (at, field) in fields.enumerate().filter(|(_, field)| !field.is_empty()) {
            let set = match field.split_once('=').or_else(|| Some((*FIELDS.get(at)?, field))) {
                Some((key, value)) => topic.set(key.trim(), value.trim()),
                None => Err(format!("'{field}' is not SETTING=VALUE")),
            };
            set.map_err(|reason| format!("topic {}: {reason} (example: orders:3:retention.ms=1d)", topic.name))?;
        }
        Ok(topic)
    }

    /// Sets `partitions`, `replication` or a topic setting.
    pub(crate) fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        let no_number = |_| format!("{key} must be a whole number, not '{value}'");
        match key {
            "partitions" => self.partitions = Some(value.parse().map_err(no_number)?),
            "replication" => self.replication_factor = Some(value.parse().map_err(no_number)?),
            _ if topic_table::find(key).is_some() => _ = self.settings.insert(key.into(), without_unit(key, value)?),
            _ => {
                let known = topic_table::SETTINGS.iter().map(|setting| setting.name).chain(FIELDS);
                return Err(unknown_name("topic setting", key, known));
            }
        }
        Ok(())
    }

    /// Finds the mistakes for which every cluster would refuse the topic.
    pub(crate) fn check(&self) -> Result<(), String> {
        let invalid = |reason: String| format!("topic {}: {reason}", self.name);
        if TopicName::new(&self.name).map_err(|error| invalid(error.to_string()))?.is_internal() {
            return Err(invalid("it is internal, and its coordinator creates it. Remove it from the list".into()));
        }
        if self.partitions.into_iter().chain(self.replication_factor.map(i32::from)).any(|count| count < 1) {
            return Err(invalid("partitions and replication must be at least 1".into()));
        }
        check_topic_configs(&self.settings).and_then(|()| crate::Contract::check(&self.settings)).map_err(invalid)
    }
}

/// Whether the comma between two items is that of `compact,delete`.
fn continues_policy(before: &str, after: &str) -> bool {
    before.rsplit_once([':', '=']).is_some_and(|(_, last)| POLICIES.contains(&last))
        && after.split(':').next().is_some_and(|first| POLICIES.contains(&first))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{configs, environment};
    use crate::{BrokerConfig, Flags};

    fn from_variable(text: &str) -> Result<Vec<StartTopic>, String> {
        let config = BrokerConfig::load_in(&environment(&[("KAFKA_CREATE_TOPICS", text)]), None, &Flags::default());
        config.map(|config| config.start_topics).map_err(|error| error.to_string())
    }

    #[test]
    fn the_file_and_the_variable_describe_the_same_topics() {
        let text = "[topic.'a.b']\npartitions = 3\nreplication = 1\ncleanup.policy = 'compact,delete'\n'retention.ms' = '1h'\n[topic.c]";
        let topics = BrokerConfig::parse("", text, &Flags::default()).unwrap().start_topics;
        assert_eq!((topics[0].partitions, topics[0].replication_factor), (Some(3), Some(1)));
        assert_eq!(topics[0].settings, configs(&[(POLICY, "compact,delete"), ("retention.ms", "3600000")]));
        assert_eq!(from_variable("a.b:3:1:compact,delete:retention.ms=1h, c,"), Ok(topics));
    }

    #[test]
    fn mistakes_are_errors_with_their_cause() {
        for (text, cause) in [
            ("a:many", "whole number"),
            ("a:0", "at least 1"),
            ("__consumer_offsets:1:1", "internal"),
            ("a/b", "topic a/b"),
            ("a:1:1:tidy", POLICY),
            ("a:1:1:compact:x", "SETTING=VALUE"),
            ("a:retention.m=1", "did you mean 'retention.ms'"),
        ] {
            let error = from_variable(text).unwrap_err();
            assert!(error.starts_with("KAFKA_CREATE_TOPICS") && error.contains(cause), "{error}");
        }
    }
}
