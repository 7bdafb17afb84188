//! Creates the topics that the configuration lists.
//!
//! Invariants:
//! * an existing topic is never changed. If it differs from the configuration, the broker warns;
//! * a topic that cannot be created does not stop the broker, because it may only need more brokers.

use super::Broker;
use crate::config::{BrokerConfig, StartTopic, topic_entries};
use crate::kraft::controller::NewTopic;
use crate::metadata::Topic;
use crate::runtime::logging::warn;
use crate::server::api::Handlers;
use crate::types::text::{argument, quoted};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time that the other brokers of a cluster get to start, before a missing topic causes a warning.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// A topic that could not be created, with the reason.
type Missing = (NewTopic, String);

impl Broker {
    /// Tries once. In a cluster and with a mirror, further attempts follow in the background.
    pub(super) async fn create_start_topics(&self) {
        if self.services.broker.is_none() {
            return;
        }
        self.compare_start_topics(&self.config.start_topics);
        let topics = self.config.start_topics.iter().map(|topic| NewTopic::configured(topic, &self.config));
        let mut missing = create(&self.services, topics.collect()).await;
        if missing.is_empty() || (self.config.cluster.is_none() && self.config.mirrors.is_empty()) {
            return report(&missing);
        }
        let services = self.services.clone();
        self.supervisor.run(async move {
            let since = Instant::now();
            while !missing.is_empty() {
                sleep((since.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX)).await;
                missing = create(&services, missing.into_iter().map(|(topic, _)| topic).collect()).await;
                if since.elapsed() > PATIENCE {
                    report(&missing);
                }
            }
            std::future::pending().await
        });
    }

    /// Warns about each value in which an existing topic differs from its configuration.
    pub(super) fn compare_start_topics(&self, configured: &[StartTopic]) {
        let (image, config) = (self.services.image(), self.partitions.config());
        for wanted in configured {
            let Some(topic) = image.topic(&wanted.name) else { continue };
            for Difference { name, configured, actual, remedy } in differences(wanted, topic, &config) {
                let reason = format!("{name} is {actual}, but the configuration has {configured}");
                warn!(
                    topic = wanted.name,
                    reason, remedy, "topic differs from its configuration, which only creates it"
                );
            }
        }
    }
}

struct Difference<'a> {
    name: &'a str,
    configured: String,
    actual: String,
    remedy: String,
}

fn differences<'a>(wanted: &'a StartTopic, topic: &Topic, config: &BrokerConfig) -> Vec<Difference<'a>> {
    let argument = argument(&wanted.name);
    let mut differences = Vec::new();
    let mut compare = |name: &'a str, configured: String, actual: String, command: String| {
        let remedy = match &*command {
            "" => "correct the configuration, because partitions cannot be removed".into(),
            _ => format!("run `klamm topic {command}`, or correct the configuration"),
        };
        differences.extend((configured != actual).then_some(Difference { name, configured, actual, remedy }));
    };
    if let Some(count) = wanted.partitions {
        let can_grow = usize::try_from(count).is_ok_and(|count| count > topic.partitions.len());
        let command = if can_grow { format!("add-partitions -p {count} {argument}") } else { String::new() };
        compare("partitions", count.to_string(), topic.partitions.len().to_string(), command);
    }
    if let Some((count, first)) = wanted.replication_factor.zip(topic.partitions.first()) {
        let replicas = first.replicas.len() - first.placement.removing.len();
        compare("replication", count.to_string(), replicas.to_string(), format!("set-replicas -r {count} {argument}"));
    }
    // Both sides pass through the same description, which adds the defaults and unifies the spelling.
    let (configured, actual) = (topic_entries(&wanted.settings, config), topic_entries(&topic.configs, config));
    for (configured, actual) in configured.into_iter().zip(actual) {
        if let Some((name, text)) = wanted.settings.get_key_value(configured.name) {
            let command = format!("alter {argument} {name}={}", quoted(text));
            compare(name, configured.value.unwrap_or_default(), actual.value.unwrap_or_default(), command);
        }
    }
    differences
}

async fn create(context: &Handlers, topics: Vec<NewTopic>) -> Vec<Missing> {
    let mut missing = Vec::new();
    for topic in topics {
        if context.image().topic(&topic.name).is_some() {
            continue;
        }
        if context.broker.as_ref().is_some_and(|services| services.mirrors.may_create(&topic.name)) {
            missing.push((topic, "a mirror may copy it from its source".into()));
        } else if let Err(error) = context.create_topic(topic.clone()).await {
            missing.push((topic, error));
        }
    }
    missing
}

fn report(missing: &[Missing]) {
    for (topic, error) in missing {
        warn!(topic = topic.name, error, "could not create a topic; correct it in [topic.NAME] or KAFKA_CREATE_TOPICS");
    }
}
