//! Metrics of replicas: leaders, in-sync replicas and replication traffic.

use super::super::RunningBroker;
use super::super::snapshot::Snapshot;
use super::super::summary::Figure;
use super::Page;
use std::fmt;

pub(super) fn write(page: &mut Page<'_>, running: &RunningBroker, snapshot: &Snapshot) -> fmt::Result {
    replica_states(page, snapshot)?;
    faults(page, running)?;
    links(page, running)?;
    traffic(page, running, snapshot)
}

fn replica_states(page: &mut Page<'_>, snapshot: &Snapshot) -> fmt::Result {
    let figures = &snapshot.replicas.figures;
    let offline = snapshot.replicas.offline.len() as u64;
    let name = |name| format!("kafka_server_replicamanager_{name}");
    page.gauge(
        &name("partitioncount"),
        "Partitions with a replica on this broker, including offline ones",
        figures[Figure::Online] + offline,
    )?;
    page.gauge(&name("leadercount"), "Partitions that this broker leads", figures[Figure::Led])?;
    page.gauge(&name("offlinereplicacount"), "Replicas on this broker that are offline", offline)?;
    page.gauge(
        &name("underreplicatedpartitions"),
        "Partitions led by this broker with replicas that are not in sync",
        figures[Figure::UnderReplicated],
    )?;
    page.gauge(
        &name("underminisrpartitioncount"),
        "Partitions led by this broker with fewer in-sync replicas than min.insync.replicas",
        figures[Figure::UnderMinIsr],
    )?;
    page.gauge(
        &name("atminisrpartitioncount"),
        "Partitions led by this broker with exactly min.insync.replicas in-sync replicas",
        figures[Figure::AtMinIsr],
    )
}

fn faults(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let help =
        "Records that this broker has set aside when it truncated a follower's log or removed a reassigned replica";
    page.counter("klamm_set_aside_records", help, running.context.services.partitions.set_aside_count())?;
    let folders = running.history.lock().leftovers().truncated;
    page.gauge(
        "klamm_set_aside_folders",
        "Directories with acknowledged records that their partitions may lack",
        folders,
    )?;
    let services = &running.context.services;
    page.gauge(
        "klamm_damaged_replicas",
        "Replicas on this broker with damaged or missing records",
        services.partitions.damaged().len(),
    )?;
    page.counter("klamm_damage_repairs", "Repairs of damage from another replica", services.partitions.repair_count())?;
    page.gauge(
        "klamm_clock_untrusted",
        "1 if no majority confirms this broker's clock, so that nothing expires",
        u64::from(!services.clock.is_trusted()),
    )
}

fn links(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let partitions = &running.context.services.partitions;
    let help = "Failovers that this broker has asked for because of a failed link";
    page.counter("klamm_link_failovers", help, partitions.isr_changes().link_failovers.get())?;
    let faults = running.context.services.link_faults();
    let incoming = faults.silent.keys().map(|id| (id, "in"));
    let failed = incoming.chain(faults.unreachable.iter().map(|id| (id, "out")));
    let failed = failed.map(|(id, direction)| ([("broker", id.to_string()), ("direction", direction.to_owned())], 1));
    page.gauges("klamm_failed_links", "Failed links between this broker and other active ones", failed)
}

/// Replication between brokers. All values are 0 on a single broker.
fn traffic(page: &mut Page<'_>, running: &RunningBroker, snapshot: &Snapshot) -> fmt::Result {
    let services = &running.context.services;
    let changes = services.partitions.isr_changes();
    let traffic = services.broker.as_ref().map(|broker| &broker.replication);
    for (name, help, count) in [
        (
            "replicamanager_isrshrinks",
            "Replicas removed from the ISR of partitions led by this broker",
            changes.shrinks.get(),
        ),
        (
            "replicamanager_isrexpands",
            "Replicas added to the ISR of partitions led by this broker",
            changes.expands.get(),
        ),
        ("replicamanager_failedisrupdates", "ISR changes that the controllers did not make", changes.failures.get()),
        (
            "brokertopicmetrics_replicationbytesin",
            "Bytes replicated from leaders",
            traffic.map_or(0, |traffic| traffic.copied.bytes()),
        ),
        (
            "brokertopicmetrics_replicationbytesout",
            "Bytes sent to followers",
            traffic.map_or(0, |traffic| traffic.sent.bytes()),
        ),
    ] {
        page.counter(&format!("kafka_server_{name}"), help, count)?;
    }
    let help = "Partitions led by this broker that are being reassigned";
    page.gauge("kafka_server_replicamanager_reassigningpartitions", help, snapshot.cluster.reassigning)?;
    let lag = snapshot.replicas.lag_max;
    let help = "The largest lag of a follower on this broker, in records";
    page.gauges("kafka_server_replicafetchermanager_maxlag", help, [([("clientId", "Replica")], lag)])
}
