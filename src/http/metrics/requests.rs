//! Metrics of connections, clients and requests.
//!
//! Responses without an error are not counted among the errors. The quantiles of request times cover the last four to
//! five minutes, and are accurate to about 12 %.

use super::super::RunningBroker;
use super::{NoLabels, Page};
use crate::server::RequestStatistics;
use crate::server::api::TopicAccess;
use crate::wire::name_of;
use prometheus_client::metrics::MetricType;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// Series per metric, the busiest clients first.
const CLIENTS_MAX: usize = 200;

/// The quantiles of Kafka's histograms.
const QUANTILES: [(&str, f64); 6] =
    [("0.50", 0.5), ("0.75", 0.75), ("0.95", 0.95), ("0.98", 0.98), ("0.99", 0.99), ("0.999", 0.999)];

/// The upper bounds of the buckets, in seconds.
const BOUNDS: [f64; 12] = [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.05, 0.1, 0.5, 1.0, 5.0];

pub(super) fn write(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let server = &running.context.server;
    let configured = &running.context.services.config.listeners;
    let mut listeners: BTreeMap<String, u64> = configured.iter().map(|listener| (listener.name.clone(), 0)).collect();
    let mut software = BTreeMap::<[String; 2], u64>::new();
    let mut rates = BTreeMap::<[String; 5], u64>::new();
    for client in server.clients() {
        *listeners.entry(client.listener.clone()).or_default() += 1;
        let reported =
            client.software.lock().as_ref().map(|reported| [reported.name.clone(), reported.version.clone()]);
        *software.entry(reported.unwrap_or_default()).or_default() += 1;
        for seen in client.activity.recent() {
            let way = match seen.access {
                TopicAccess::Writes => "writes",
                TopicAccess::Reads => "reads",
            };
            let address = client.peer.ip().to_canonical().to_string();
            let user = client.user().unwrap_or_default().to_owned();
            let labels = [seen.topic.to_string(), way.to_owned(), seen.client_id, user, address];
            *rates.entry(labels).or_default() += seen.bytes_per_second;
        }
    }
    let name = "kafka_server_socket_server_metrics_connection_count";
    page.gauges(name, "Open client connections", listeners.into_iter().map(|(name, n)| ([("listener", name)], n)))?;
    let help = "Open connections by client software, as reported by the clients";
    let mut software: Vec<_> = software.into_iter().collect();
    software.sort_by_key(|(_, connections)| std::cmp::Reverse(*connections));
    let software = software.into_iter().take(CLIENTS_MAX);
    let software = software.map(|([name, version], n)| ([("software", name), ("version", version)], n));
    page.gauges("klamm_connections", help, software)?;
    let mut rates: Vec<_> = rates.into_iter().collect();
    rates.sort_by_key(|(_, rate)| std::cmp::Reverse(*rate));
    let rates = rates.into_iter().take(CLIENTS_MAX).map(|([topic, way, client, user, address], rate)| {
        ([("topic", topic), ("way", way), ("client_id", client), ("user", user), ("address", address)], rate)
    });
    page.gauges("klamm_client_bytes_per_second", "Approximate bytes per second that a client writes or reads", rates)?;
    let requests = server.requests();
    let by_version = requests.iter().flat_map(|requests| {
        let labels = |version: i16| [("request", requests.api.name().to_owned()), ("version", version.to_string())];
        requests.versions.iter().map(move |(version, count)| (labels(*version), *count))
    });
    let name = |name| format!("kafka_network_requestmetrics_{name}");
    page.counters(&name("requests"), "Requests since startup", by_version)?;
    let errors = running.context.services.failures.read();
    let errors = errors
        .into_iter()
        .map(|((api, code), count)| ([("request", api.name().to_owned()), ("error", name_of(code))], count));
    page.counters(&name("errors"), "Errors returned to clients since startup", errors)?;
    let recent = running.history.lock().recent(&requests);
    let help = "Milliseconds from receiving a request to sending its response, over the last minutes";
    quantiles(page, &name("totaltimems"), help, &recent, |requests| &requests.total)?;
    let help = "Milliseconds to process a request, without waits for records, replicas, the disk or other clients";
    quantiles(page, &name("localtimems"), help, &recent, |requests| &requests.local_time)?;
    let mut family = page.0.encode_descriptor(
        "klamm_request_seconds",
        "Seconds from receiving a request to sending its response, without waits for records, replicas, the disk or other clients",
        None,
        MetricType::Histogram,
    )?;
    for requests in &requests {
        let mut before = 0;
        let mut buckets: Vec<(f64, u64)> = Vec::with_capacity(BOUNDS.len() + 1);
        for bound in BOUNDS {
            let within = requests.local_time.count_within(Duration::from_secs_f64(bound));
            buckets.push((bound, within - before));
            before = within;
        }
        let count = requests.local_time.count();
        buckets.push((f64::INFINITY, count - before));
        let labels = [("request", requests.api.name())];
        family.encode_family(&labels)?.encode_histogram::<NoLabels>(
            requests.local_time.sum().as_secs_f64(),
            count,
            &buckets,
            None,
        )?;
    }
    Ok(())
}

fn quantiles(
    page: &mut Page<'_>,
    name: &str,
    help: &str,
    recent: &[RequestStatistics],
    field: fn(&RequestStatistics) -> &crate::runtime::metrics::Distribution,
) -> fmt::Result {
    let samples = recent.iter().flat_map(|requests| {
        let time = |share| field(requests).quantile(share).map(|time| time.as_secs_f64() * 1000.0);
        QUANTILES.iter().filter_map(move |(text, share)| {
            Some(([("request", requests.api.name()), ("quantile", *text)], time(*share)?))
        })
    });
    page.untyped(name, help, samples)
}
