//! Creates the topics that the configuration lists.
//!
//! Invariants:
//! * an existing topic is never changed;
//! * a topic that cannot be created does not stop the broker, because it may only need more brokers.

use super::Broker;
use crate::kraft::controller::NewTopic;
use crate::runtime::logging::warn;
use crate::server::api::Handlers;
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
