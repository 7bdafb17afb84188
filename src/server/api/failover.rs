//! Helps clients to find new leaders and coordinators after a broker has failed.
//!
//! Clients request metadata as soon as a connection breaks, which is before the fence. After an outdated response they back off: Java and
//! librdkafka for up to a second, franz-go for five. So the response waits for the fence.

use super::{Call, Services, Software};
use crate::metadata::ClusterImage;
use crate::types::BrokerId;
use crate::wire::ApiKey;
use std::time::Duration;
use tokio::time::{sleep, timeout_at};

/// How long librdkafka finds a dead broker in Metadata, from the time at which its connections broke.
const LISTED_AFTER_DEATH: Duration = Duration::from_secs(3);
/// The first version of librdkafka that ends its connection to a broker that Metadata does not list.
const LIBRDKAFKA_DROPS_BROKERS: (u32, u32) = (2, 10);
/// Clients whose version is that of their librdkafka. Other wrappers append it, as in `2.16.1-rdkafka-2.16.1`.
const LIBRDKAFKA_NAMES: [&str; 3] = ["librdkafka", "confluent-kafka-go", "confluent-kafka-dotnet"];
const FRANZ_GO_NAME: &str = "kgo";
/// A client can see the end of a leader's connections before this broker does. Only for franz-go does that cost more than this delay.
const FRANZ_GO_DELAY: Duration = Duration::from_millis(25);
/// Other nodes must not wait, because their requests may be part of the failover.
const OWN_NAME: &str = "klamm";

/// While this broker suspects a leader, waits until that leader is replaced or has responded; for less than a second.
pub(super) async fn wait_for_new_leaders(services: &Services, call: &Call<'_>) {
    let Some(health) = services.peer_health() else { return };
    if call.api == ApiKey::Metadata && has_name(call, FRANZ_GO_NAME) {
        Box::pin(sleep(FRANZ_GO_DELAY)).await;
    }
    let Some(deadline) = health.verdict_deadline(&services.image()) else { return };
    if has_name(call, OWN_NAME) {
        return;
    }
    // Boxed, because every connection has room for the futures of all handlers.
    Box::pin(async {
        health.wait_for_verdict(services.membership.published(), deadline).await;
        // A client that reaches a new leader too early backs off, too. The other brokers need about as long as this one.
        let _ = timeout_at(deadline, services.partitions.wait_applied(services.image().position.offset)).await;
    })
    .await;
}

/// Whether Metadata lists this fenced broker. If one response moves a partition and omits its former leader, librdkafka's thread for that
/// broker takes the partition from the new leader when it ends. The partition then waits for the next scan, for up to a second.
pub(super) fn is_still_listed(services: &Services, call: &Call<'_>, fenced: BrokerId) -> bool {
    let since = services.peer_health().and_then(|health| health.suspected_since(fenced));
    since.is_some_and(|since| since.elapsed() < LISTED_AFTER_DEATH)
        && call.client.software.lock().as_ref().is_some_and(Software::is_recent_librdkafka)
}

/// Whether Metadata omits this broker, although it is not fenced: it answers no probes, and has given up all its partitions. Java's share
/// consumer keeps a leader until that responds or is no longer listed, and other clients would keep it as a coordinator or ask it for metadata.
pub(super) fn is_omitted(services: &Services, call: &Call<'_>, image: &ClusterImage, broker: BrokerId) -> bool {
    services.peer_health().is_some_and(|health| health.is_unreachable(broker))
        && !has_name(call, OWN_NAME)
        && !image.is_a_leader(broker)
}

fn has_name(call: &Call<'_>, name: &str) -> bool {
    call.client.software.lock().as_ref().is_some_and(|software| software.name == name)
}

impl Software {
    /// Whether the client abandons its requests to a broker that Metadata does not list. Java does not: it waits for
    /// `request.timeout.ms`, and once it has the new leader, the blocked partition stalls its other partitions on that broker, too.
    pub(crate) fn drops_unlisted_brokers(&self) -> bool {
        self.connects_before_it_asks() || self.is_recent_librdkafka()
    }

    /// Whether the client reacts to a broken connection by connecting again, and retries its requests elsewhere only after that has failed.
    /// franz-go waits 10 s for each attempt.
    pub(crate) fn connects_before_it_asks(&self) -> bool {
        self.name == FRANZ_GO_NAME
    }

    /// Whether the client is librdkafka or one of its wrappers, as far as its name and version say so.
    pub(super) fn is_librdkafka(&self) -> bool {
        [&self.name, &self.version].iter().any(|text| text.contains("rdkafka") || text.starts_with("confluent-kafka"))
    }

    fn is_recent_librdkafka(&self) -> bool {
        self.librdkafka_version().is_some_and(|version| version >= LIBRDKAFKA_DROPS_BROKERS)
    }

    fn librdkafka_version(&self) -> Option<(u32, u32)> {
        let appended = self.version.split_once("rdkafka-").map(|(_, version)| version);
        let version = appended.or(LIBRDKAFKA_NAMES.contains(&self.name.as_str()).then_some(&self.version))?;
        let mut numbers = version.trim_start_matches('v').split(['.', '-']).map(|number| number.parse().ok());
        Some((numbers.next()??, numbers.next()??))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_franz_go_and_librdkafka_from_2_10_on_drop_unlisted_brokers() {
        for (name, version, expected) in [
            ("librdkafka", "2.10.0", true),
            ("librdkafka", "v3.0.0-RC1", true),
            ("librdkafka", "2.9.0", false),
            ("librdkafka", "unknown", false),
            ("confluent-kafka-go", "2.11.1", true),
            ("confluent-kafka-python", "2.16.1-rdkafka-2.16.1", true),
            ("confluent-kafka-python", "2.10.0-rdkafka-2.8.0", false),
            ("confluent-kafka-javascript", "1.3.0-librdkafka-2.10.0", true),
            ("kgo", "1.21.7", true),
            ("apache-kafka-java", "4.4.0", false),
            ("kafka-python", "3.0.12", false),
        ] {
            let software = Software { name: name.into(), version: version.into() };
            assert_eq!(software.drops_unlisted_brokers(), expected, "{software:?}");
        }
    }
}
