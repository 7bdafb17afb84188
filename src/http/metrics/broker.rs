//! Metrics of the broker: controller, metadata quorum, disk, load, logins and process.

use super::super::RunningBroker;
use super::super::snapshot::Snapshot;
use super::super::summary::Figure;
use super::{NoLabels, Page};
use crate::kraft::membership::BrokerState;
use crate::security::{CertificateRole, ListenerSecurity};
use crate::system;
use prometheus_client::metrics::MetricType;
use std::cmp::min_by_key;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// An application with a random group id leaves a group behind at each start.
const MISSED_SERIES_MAX: usize = 200;

pub(super) fn write(page: &mut Page<'_>, running: &RunningBroker, snapshot: &Snapshot) -> fmt::Result {
    cluster(page, running, snapshot)?;
    quorum(page, running, snapshot)?;
    disk(page, running, snapshot)?;
    max_size(page, running)?;
    load(page, running)?;
    listener_security(page, running)?;
    // Without /proc there are no process metrics.
    system::process_usage().map_or(Ok(()), |usage| process_usage(page, &usage))
}

fn cluster(page: &mut Page<'_>, running: &RunningBroker, snapshot: &Snapshot) -> fmt::Result {
    let (image, node_id) = (&snapshot.image, running.context.services.config.node_id);
    let name = |name| format!("kafka_controller_kafkacontroller_{name}");
    let is_controller = snapshot.quorum_state.leader == Some(node_id);
    page.gauge(
        &name("activecontrollercount"),
        "1 on the active controller, 0 on other nodes",
        u32::from(is_controller),
    )?;
    page.gauge(&name("globaltopiccount"), "Topics in the cluster", image.topics().len())?;
    page.gauge(&name("globalpartitioncount"), "Partitions in the cluster", snapshot.cluster.partitions)?;
    page.gauge(&name("offlinepartitionscount"), "Partitions without a leader", snapshot.leaderless())?;
    let (metric, help) = ("preferredreplicaimbalancecount", "Partitions that are not led by their preferred replica");
    page.gauge(&name(metric), help, snapshot.cluster.imbalanced)?;
    let fenced = image.brokers.values().filter(|broker| broker.fenced).count();
    page.gauge(&name("activebrokercount"), "Brokers that are not fenced", image.brokers.len() - fenced)?;
    page.gauge(&name("fencedbrokercount"), "Fenced brokers", fenced)?;
    // Other nodes do not know why a leader was elected.
    if let Some(controller) = &running.context.controller {
        let (metric, help) =
            ("kafka_controller_controllerstats_uncleanleaderelections", "Elections of leaders that were not in sync");
        page.counter(metric, help, controller.unclean_elections())?;
        let help = "Elections of the best of all replicas, of which none was known to have all acknowledged records";
        page.counter("klamm_unproven_elections", help, controller.unproven_elections())?;
        let failovers = controller.failover_counts().map(|(cause, count)| ([("cause", cause.label())], count));
        page.counters("klamm_failovers", "Failovers from a broker that this controller has decided", failovers)?;
        let help = "Failovers after which the same process returned within its session";
        page.counter("klamm_false_failovers", help, controller.false_failovers())?;
    }
    page.gauge("kafka_brokers", "Brokers in the cluster", image.brokers.len())?;
    let addresses = image.brokers.values().flat_map(|broker| {
        let address = |endpoint: &crate::metadata::Endpoint| format!("{}:{}", endpoint.host, endpoint.port);
        broker.endpoints.iter().map(move |endpoint| [("id", broker.id.to_string()), ("address", address(endpoint))])
    });
    page.gauges("kafka_broker_info", "The addresses of each broker", addresses.map(|labels| (labels, 1)))
}

fn quorum(page: &mut Page<'_>, running: &RunningBroker, snapshot: &Snapshot) -> fmt::Result {
    let (quorum_state, node_id) = (&snapshot.quorum_state, running.context.services.config.node_id);
    let name = |name| format!("kafka_server_raftmetrics_{name}");
    let leader = quorum_state.leader.map_or(-1, |leader| leader.0);
    let quorum = running.context.controller.as_ref().map(|controller| controller.quorum());
    let members = quorum.map(|quorum| quorum.members()).unwrap_or_default();
    let is_observer = !members.iter().any(|member| member.id == node_id && member.is_voter);
    let is_leader = quorum_state.leader == Some(node_id);
    page.gauge(&name("current_leader"), "The leader of the metadata quorum, or -1", leader)?;
    let vote = if is_observer { -1 } else { leader };
    page.gauge(&name("current_vote"), "The node for which this node voted, or -1", vote)?;
    let state = match quorum_state.leader {
        _ if is_leader => "leader",
        _ if is_observer => "observer",
        Some(_) => "follower",
        None => "candidate",
    };
    page.gauges(
        &name("current_state"),
        "The role of this node in the metadata quorum",
        [([("current_state", state)], 1)],
    )?;
    page.gauge(&name("current_epoch"), "The epoch of the metadata quorum", quorum_state.epoch.0)?;
    page.gauge(&name("high_watermark"), "The high watermark of the metadata log", quorum_state.high_watermark.0)?;
    page.gauge(&name("log_end_offset"), "The log end offset of the metadata log", quorum_state.log_end.0)?;
    let rate = running.history.lock().metadata_rate();
    let (appended, fetched) = if is_leader { (rate, 0.0) } else { (0.0, rate) };
    let help = "Records per second that this node appended to the metadata log";
    page.gauge(&name("append_records_rate"), help, appended)?;
    let help = "Records per second of the metadata log fetched from another node";
    page.gauge(&name("fetch_records_rate"), help, fetched)?;
    let Some(quorum) = quorum.filter(|_| !is_observer) else { return Ok(()) };
    let commits = quorum.commit_times();
    let average = commits.sum().as_secs_f64() * 1000.0 / commits.count() as f64;
    page.gauge(
        &name("commit_latency_avg"),
        "Average milliseconds to commit a metadata change, since startup",
        average,
    )?;
    let voters = members.iter().filter(|member| member.is_voter);
    page.gauge(&name("number_of_voters"), "The voters of the metadata quorum", voters.clone().count())?;
    let silent = voters.filter(|voter| is_leader && !voter.is_responding).count();
    page.gauge("klamm_silent_voters", "Voters that do not respond to this node as the active controller", silent)?;
    if members.len() > 1 {
        return Ok(());
    }
    // A quorum of one node has no traffic.
    for (metric, help) in [
        ("incoming_byte", "Bytes received from other nodes of the metadata quorum"),
        ("outgoing_byte", "Bytes sent to other nodes of the metadata quorum"),
        ("request", "Requests sent to other nodes of the metadata quorum"),
        ("response", "Responses received from other nodes of the metadata quorum"),
    ] {
        page.counter(&format!("kafka_server_raftchannelmetrics_{metric}"), help, 0)?;
    }
    Ok(())
}

fn disk(page: &mut Page<'_>, running: &RunningBroker, snapshot: &Snapshot) -> fmt::Result {
    let offline = u32::from(snapshot.space.is_none());
    page.gauge("kafka_log_logmanager_offlinelogdirectorycount", "Data directories that do not respond", offline)?;
    let (free, total) = snapshot.space.map_or((0, 0), |space| (space.free_bytes, space.total_bytes));
    page.gauge("klamm_disk_free_bytes", "Free bytes on the file system of the data directory", free)?;
    page.gauge("klamm_disk_size_bytes", "Size of the file system of the data directory", total)?;
    let data = snapshot.replicas.figures[Figure::SizeBytes];
    if running.context.services.broker.is_some() {
        let labels = [("cluster_id", &*snapshot.image.cluster_id.0)];
        page.gauges("klamm_replica_bytes", "The size of all replicas on this broker", [(labels, data)])?;
    }
    let age = running.context.maintenance.oldest_unsynced().map_or(0.0, |age| age.as_secs_f64());
    page.gauge("klamm_oldest_unsynced_seconds", "The age of the oldest record that is not flushed to disk", age)?;
    syncs(page, running)?;
    let name = "kafka_log_logcleanermanager_uncleanable_partitions_count";
    let help = "Compacted logs that cannot be cleaned and keep growing";
    // OpenMetrics reserves the suffix `_count`, so this is not declared as a gauge.
    let mut family = page.0.encode_descriptor(name, help, None, MetricType::Unknown)?;
    family.encode_gauge(&running.context.maintenance.uncleanable_count())?;
    let help = "Idempotent producers, counted in each replica until producer.id.expiration.ms after their last record";
    page.gauge("klamm_producers", help, snapshot.replicas.figures[Figure::Producers])?;
    let held_up = snapshot.replicas.figures[Figure::RetentionBlocked];
    page.gauge(
        "klamm_retention_held_up",
        "Partitions in which a record with a timestamp in the future stops retention by time",
        held_up,
    )?;
    let leftovers = running.history.lock().leftovers();
    page.gauge(
        "klamm_stray_folders",
        "Directories of partitions that are not assigned here, or of uncommitted records",
        leftovers.strays,
    )?;
    page.gauge("klamm_lost_files", "Files with data cut from damaged logs", leftovers.lost_files)
}

fn max_size(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let services = &running.context.services;
    let (Some(report), now) = (services.partitions.size_report(), services.clock.now()) else { return Ok(()) };
    page.gauge("klamm_max_size_bytes", "The most that the data directory may take", report.max_bytes)?;
    let help = "The part of the data directory that max_size may not remove. Above four fifths, records are refused";
    page.gauge("klamm_max_size_spared_bytes", help, report.spared_bytes)?;
    let reaches = report.shortened().iter().map(|(topic, one)| ([("topic", topic.as_str())], one.reach(now).as_secs()));
    page.gauges("klamm_max_size_reach_seconds", "How far back a topic reaches that max_size has shortened", reaches)?;
    let missed = services.checks.missed_records.recent(now);
    let missed = missed.iter().take(MISSED_SERIES_MAX);
    let missed = missed.map(|loss| ([("group", loss.group.as_str()), ("topic", loss.topic.as_str())], 1));
    let help = "1 if a group was seen in the last hour to have missed records that were deleted";
    page.gauges("klamm_max_size_missed_records", help, missed)
}

fn syncs(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let [awaited, background] = running.context.services.partitions.disk().sync_times().totals();
    let totals = [([("kind", "awaited")], awaited), ([("kind", "background")], background)];
    let help = "Syncs of the disk that requests have waited for, and others";
    page.counters("klamm_disk_syncs", help, totals.map(|(labels, total)| (labels, total.count)))?;
    let help = "The sum of the durations of these syncs";
    let mut family = page.0.encode_descriptor("klamm_disk_sync_seconds", help, None, MetricType::Counter)?;
    totals.iter().try_for_each(|(labels, total)| {
        family.encode_family(labels)?.encode_counter::<NoLabels, _, u64>(&total.time.as_secs_f64(), None)
    })
}

fn load(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let idle = 1.0 - running.history.lock().samples().back().map_or(0.0, |sample| sample.busy);
    let help = "The share of time in which worker threads were idle";
    page.gauge("kafka_network_socketserver_networkprocessoravgidle_percent", help, idle)?;
    page.gauge("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent", help, idle)?;
    let state = match running.context.services.membership.state() {
        BrokerState::Serving | BrokerState::Alone => 3_u32,
        BrokerState::Unknown | BrokerState::CatchingUp | BrokerState::Fenced => 2,
        BrokerState::Free => 6,
    };
    let help = "The state of the broker: 3 is running, 2 is fenced or catching up, 6 has moved its leaderships before shutdown";
    page.gauge("kafka_server_kafkaserver_brokerstate", help, state)
}

fn listener_security(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let listener_security = || running.context.listener_security.iter().filter(|security| !security.is_open());
    let name = |name| format!("kafka_server_socket_server_metrics_{name}_authentication");
    let let_in = listener_security().map(|security| (security, &security.entries.0));
    let refused = listener_security().map(|security| (security, &security.entries.1));
    let labelled = |(security, count): (&Arc<ListenerSecurity>, &AtomicU64)| {
        ([("listener", security.name.clone())], count.load(Ordering::Relaxed))
    };
    page.counters(&name("successful"), "Successful logins", let_in.map(labelled))?;
    page.counters(&name("failed"), "Failed logins", refused.map(labelled))?;
    certificates(page, &running.context.listener_security)
}

fn certificates(page: &mut Page<'_>, listeners: &[Arc<ListenerSecurity>]) -> fmt::Result {
    let mut chains = BTreeMap::new();
    for security in listeners {
        let Some(tls) = &security.tls else { continue };
        for one in tls.certificates().iter().filter(|one| one.role != CertificateRole::Spare) {
            // Two certificates of a chain can have the same subject, but two series cannot have the same labels.
            let labels = [("listener", security.name.clone()), ("subject", one.subject.clone())];
            let first = chains.entry(labels).or_insert(one.expiry);
            *first = min_by_key(*first, one.expiry, |expiry| expiry.end);
        }
    }
    page.gauges(
        "klamm_certificate_expiry_seconds",
        "When a certificate in the chain of a listener expires, in seconds since 1970",
        chains.iter().map(|(labels, expiry)| (labels.clone(), expiry.end.0 / 1000)),
    )?;
    page.gauges(
        "klamm_certificate_notice_seconds",
        "How long before its expiry a certificate should have been renewed",
        chains.iter().map(|(labels, expiry)| (labels.clone(), expiry.notice.as_secs())),
    )
}

fn process_usage(page: &mut Page<'_>, usage: &system::Usage) -> fmt::Result {
    let name = |name| format!("kafka_server_kafkaserver_linux_disk_{name}_bytes");
    page.gauge(&name("read"), "Bytes that the process read from disk", usage.disk_read_bytes)?;
    page.gauge(&name("write"), "Bytes that the process wrote to disk", usage.disk_written_bytes)?;
    page.gauge("process_open_fds", "Open file descriptors", usage.open_files)?;
    if let Some(max) = usage.open_files_max {
        page.gauge("process_max_fds", "The limit of open file descriptors", max)?;
    }
    page.gauge("process_resident_memory_bytes", "Resident memory", usage.resident_bytes)?;
    page.gauge(
        "process_start_time_seconds",
        "When the process started, in seconds since 1970",
        usage.started_at_seconds,
    )?;
    let mut family = page.0.encode_descriptor(
        "process_cpu_seconds",
        "Processor time used since startup",
        None,
        MetricType::Counter,
    )?;
    family.encode_counter::<super::NoLabels, _, u64>(&usage.processor_seconds, None)
}
