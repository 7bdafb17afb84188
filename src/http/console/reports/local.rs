//! Builds the report of this broker, for its own console and for those of the others.

use super::report::{Load, Query, Report, TopicClient, TopicDetails, TopicFigures, TopicProducer};
use crate::client::admin::GroupLag;
use crate::history::{Growth, History, Sample};
use crate::metadata::Topic;
use crate::partition::{HostedTopic, LookupError, Partition};
use crate::server::api::{Client, Reporter, TopicAccess};
use crate::types::{BrokerId, PartitionIndex};
use crate::{RunningBroker, snapshot};
use klamm_services::applications::query::Origin;
use klamm_services::health::shares;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The limit for the strings that clients have chosen, in each list for another broker. One client ID can have 32 KiB.
const CLIENT_BYTES_MAX: usize = 1 << 20;

impl Reporter for RunningBroker {
    fn report(&self, query: &[u8]) -> Option<Vec<u8>> {
        let query = serde_json::from_slice(query).ok()?;
        serde_json::to_vec(&build(self, &query)).ok()
    }

    fn group_lags(&self) -> Vec<(GroupLag, bool)> {
        let growth = self.history.lock().groups_falling_behind();
        let with_trend = |group: GroupLag| {
            let is_growing = growth.holds_for(&group);
            (group, is_growing)
        };
        snapshot::monitored_groups(self).into_iter().map(with_trend).collect()
    }
}

/// Blocks the calling thread.
pub(super) fn build(running: &RunningBroker, query: &Query) -> Report {
    let mut report = Report::default();
    add_topics(&mut report, running, query);
    add_history(&mut report, &running.history.lock(), query);
    if query.trends {
        add_trends(&mut report, running);
    }
    add_clients(&mut report, &running.context.server.clients(), query);
    add_reporting_clients(&mut report, running, query);
    if query.overview {
        add_findings(&mut report, running);
    }
    if query.restart {
        let services = &running.context.services;
        report.restart_obstacles = match &services.broker {
            Some(broker) => broker.local_data(Vec::new()).restart_obstacles(),
            None => services.checks.restart_obstacles(&services.partitions, &services.clock),
        };
    }
    report
}

fn add_findings(report: &mut Report, running: &RunningBroker) {
    let Some(services) = &running.context.services.broker else { return };
    report.share_findings = shares::check(&services.shares);
    if services.partitions.disk().is_stuck() {
        report.data = Some(Err("its disk hangs".into()));
        return;
    }
    let local = services.local_data(services.service_findings());
    let mut data = local.findings().map_err(|error| error.to_string());
    report.findings = data.as_mut().map_or_else(|_| local.finding_list(), |data| std::mem::take(&mut data.list));
    report.data = Some(data);
}

fn add_topics(report: &mut Report, running: &RunningBroker, query: &Query) {
    let services = &running.context.services;
    let node_id = services.config.node_id;
    let image = services.image();
    let hosted = services.partitions.hosted();
    let history = running.history.lock();
    let named = query.topic.as_deref().and_then(|name| image.topic(name));
    let topics: Vec<&Arc<Topic>> = if query.all_topics { image.topics().collect() } else { Vec::from_iter(named) };
    for topic in topics {
        let Some(replicas) = hosted.topic(topic.name.as_str()) else { continue };
        let rates = history.topic_rate(&topic.name);
        report.topics.insert(topic.name.to_string(), TopicFigures { rates, ..figures(topic, replicas, node_id) });
    }
    if let Some(topic) = named {
        let led = hosted.topic(topic.name.as_str()).into_iter().flat_map(|replicas| led(topic, replicas, node_id));
        let sizes = led.map(|(index, replica)| (index, replica.map(Partition::size_bytes))).collect();
        let shortened = services.partitions.size_report().and_then(|size| size.shortened().get(&topic.name).copied());
        let reach_seconds = shortened.map(|shortened| shortened.reach(services.clock.now()).as_secs());
        let recent =
            services.broker.iter().flat_map(|broker| broker.producers.of_topic(topic.id, services.clock.now()));
        let producers = recent.map(|producer| TopicProducer {
            client_id: producer.client_id,
            user: producer.user,
            address: producer.host.to_string(),
            software: producer.software,
            written_ms: producer.written_at.0,
        });
        let rates = history.topic_rates(&topic.name);
        let breaches = services.broker.iter().flat_map(|broker| broker.recent_breaches(topic.name.as_str())).collect();
        let producers = producers.collect();
        report.topic = TopicDetails { sizes, rates, reach_seconds, clients: Vec::new(), producers, breaches };
    }
}

fn figures(topic: &Topic, replicas: &HostedTopic, broker: BrokerId) -> TopicFigures {
    let mut figures = TopicFigures::default();
    for (_, replica) in led(topic, replicas, broker) {
        let Some(replica) = replica else {
            figures.offline += 1;
            continue;
        };
        let positions = replica.positions();
        figures.online += 1;
        figures.records += positions.high_watermark.offset.0 - positions.log_start.0;
        figures.size_bytes += replica.size_bytes();
        figures.is_compacted = figures.is_compacted || replica.config().compaction.is_some();
    }
    figures
}

/// The partitions of a topic that this broker leads, with their replicas unless those are offline.
fn led<'a>(
    topic: &'a Topic,
    replicas: &'a HostedTopic,
    broker: BrokerId,
) -> impl Iterator<Item = (i32, Option<&'a Partition>)> {
    let led = (0..).zip(&topic.partitions).filter(move |(_, partition)| partition.leader == Some(broker));
    led.filter_map(move |(index, _)| match replicas.partition(PartitionIndex(index)) {
        Ok(replica) => Some((index, Some(&**replica))),
        Err(LookupError::Offline) => Some((index, None)),
        Err(LookupError::NotHosted | LookupError::Unknown) => None,
    })
}

fn add_history(report: &mut Report, history: &History, query: &Query) {
    fn micros(time: Option<Duration>) -> u64 {
        time.map_or(0, |time| time.as_micros() as u64)
    }
    report.sampled_at_ms = history.sampled_at().0;
    if query.overview {
        let series = |value: fn(&Sample) -> u64| history.samples().iter().map(value).collect();
        report.load = Load {
            connections: 0,
            records: series(|sample| sample.rate.records()),
            written_bytes: series(|sample| sample.rate.written_bytes()),
            sent_bytes: series(|sample| sample.rate.sent_bytes()),
            produce_micros: series(|sample| micros(sample.produce_time)),
            fetch_micros: series(|sample| micros(sample.fetch_time)),
        };
    }
    if let Some(lags) = query.group.as_deref().and_then(|id| history.group_lags(&id.into())) {
        report.lags = lags.iter().copied().collect();
    }
}

fn add_trends(report: &mut Report, running: &RunningBroker) {
    let growing = running.history.lock().growing_groups();
    let falling_behind = running.history.lock().groups_falling_behind();
    let groups =
        snapshot::chosen_groups(running, |group| growing.contains(&group.id) || falling_behind.contains(&group.id));
    let names = |growth: &Growth| {
        groups.iter().filter(|group| growth.holds_for(group)).map(|group| group.id.to_string()).collect()
    };
    report.growing_groups = names(&growing);
    report.groups_falling_behind = Some(names(&falling_behind));
}

fn add_clients(report: &mut Report, clients: &[Arc<Client>], query: &Query) {
    report.load.connections = clients.len();
    if let Some(topic) = &query.topic {
        report.topic.clients = topic_clients(clients, topic);
    }
    if let Some(wanted) = &query.clients {
        report.clients = origins(clients, wanted);
    }
    if !query.addresses.is_empty() {
        report.software = software_by_address(clients, &query.addresses);
    }
    if let Some(max) = query.clients_max {
        let length = |software: Option<&String>| software.map_or(0, String::len);
        let lacks_origins = truncate(&mut report.clients, max, |(origin, _)| length(origin.software.as_ref()));
        let lacks_clients =
            truncate(&mut report.topic.clients, max, |row| row.client_id.len() + length(row.software.as_ref()));
        report.is_truncated = lacks_origins || lacks_clients;
    }
}

fn add_reporting_clients(report: &mut Report, running: &RunningBroker, query: &Query) {
    let (Some(wanted), Some(broker)) = (&query.reporting_clients, &running.context.services.broker) else { return };
    report.reporting_clients = broker.client_metrics.reports(Instant::now());
    report.reporting_clients.retain(|client| {
        let mut fields = [&client.instance, &client.client_id, &client.address]
            .into_iter()
            .chain(&client.user)
            .chain(&client.software);
        (query.addresses.is_empty() || query.addresses.contains(&client.address))
            && fields.any(|field| field.to_lowercase().contains(wanted))
    });
    if let Some(max) = query.clients_max {
        report.is_truncated |= truncate(&mut report.reporting_clients, max, |client| client.client_id.len());
    }
}

/// Keeps at most `max` rows, and skips those that exceed [`CLIENT_BYTES_MAX`] together with the earlier ones. Returns whether any is gone.
fn truncate<T>(rows: &mut Vec<T>, max: usize, size_bytes: impl Fn(&T) -> usize) -> bool {
    let count = rows.len();
    let mut free_bytes = CLIENT_BYTES_MAX;
    rows.retain(|row| {
        let Some(rest) = free_bytes.checked_sub(size_bytes(row)) else { return false };
        free_bytes = rest;
        true
    });
    rows.truncate(max);
    rows.len() < count
}

fn topic_clients(clients: &[Arc<Client>], topic: &str) -> Vec<TopicClient> {
    let mut rows = Vec::new();
    for client in clients {
        let seen = client.activity.recent().into_iter().filter(|seen| seen.topic.as_str() == topic);
        rows.extend(seen.map(|seen| TopicClient {
            role: match seen.access {
                TopicAccess::Writes => "producer".into(),
                TopicAccess::Reads => "consumer".into(),
            },
            client_id: seen.client_id,
            address: client.peer.to_string(),
            software: client.software_name(),
            bytes_per_second: seen.bytes_per_second,
        }));
    }
    rows.sort_by_key(|row| Reverse(row.bytes_per_second));
    rows
}

/// The origins that contain `wanted`, with their numbers of connections, the largest first.
fn origins(clients: &[Arc<Client>], wanted: &str) -> Vec<(Origin, usize)> {
    let mut origins = crate::server::origins(clients);
    origins.retain(|(origin, _)| {
        let optional = [&origin.client_id, &origin.user, &origin.software].into_iter().flatten();
        let mut fields = [&origin.address, &origin.listener].into_iter().chain(optional);
        wanted.is_empty() || fields.any(|field| field.to_lowercase().contains(wanted))
    });
    origins
}

/// A member of a group has no link to its connection, so its software is only known if all clients at its address use the same.
fn software_by_address(clients: &[Arc<Client>], addresses: &BTreeSet<String>) -> BTreeMap<String, String> {
    let mut used = BTreeMap::<String, BTreeSet<String>>::new();
    for client in clients {
        used.entry(client.host().to_string()).or_default().extend(client.software_name());
    }
    used.retain(|address, names| names.len() == 1 && addresses.contains(address));
    used.into_iter().filter_map(|(address, mut names)| Some((address, names.pop_first()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::Authorizer;
    use crate::server::api::Software;
    use std::net::SocketAddr;

    #[test]
    fn a_long_list_of_clients_keeps_those_with_the_most_connections_and_a_filter_finds_the_others() {
        let client = |host| Client::new("A", SocketAddr::from(([10, 0, 0, host], 1)), Arc::new(Authorizer::off()));
        let clients = [1, 2, 3, 3].map(client).map(Arc::new);
        let report = |wanted: &str| {
            let mut report = Report::default();
            let query = Query { clients: Some(wanted.into()), clients_max: Some(1), ..Query::default() };
            add_clients(&mut report, &clients, &query);
            let (origin, connections) = report.clients.pop().unwrap();
            (origin.address, connections, report.is_truncated)
        };
        assert_eq!(report(""), ("10.0.0.3".into(), 2, true));
        assert_eq!(report("0.2"), ("10.0.0.2".into(), 1, false));
    }

    #[test]
    fn a_list_of_clients_with_long_names_is_limited_in_bytes() {
        let client = |(host, length): (u8, usize)| {
            let client = Client::new("A", SocketAddr::from(([10, 0, 0, host], 1)), Arc::new(Authorizer::off()));
            *client.software.lock() = Some(Software { name: "a".repeat(length), version: "1".into() });
            Arc::new(client)
        };
        let clients = [(1, CLIENT_BYTES_MAX / 2), (2, CLIENT_BYTES_MAX / 2), (3, 1)].map(client);
        let mut report = Report::default();
        let query = Query { clients: Some(String::new()), clients_max: Some(10), ..Query::default() };
        add_clients(&mut report, &clients, &query);
        let addresses: Vec<&str> = report.clients.iter().map(|(origin, _)| origin.address.as_str()).collect();
        assert_eq!(addresses, ["10.0.0.1", "10.0.0.3"]);
        assert!(report.is_truncated);
    }
}
