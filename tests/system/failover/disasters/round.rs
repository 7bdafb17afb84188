//! The steps of each disaster, with those of the operator, and the points at which the cluster must serve.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Signal;

use super::deployment::{Deployment, SYNCED, TOPICS, UNSYNCED};
use super::mishaps;
use super::plan::{Disaster, End, Plan};
use super::records::Records;
use super::site::IDS;
use super::writer::Writer;
use crate::failover::cluster::TIMEOUT;
use crate::failover::ledger::METADATA_LOG;
use crate::failover::network::address;
use crate::failover::nodes::{Node, klamm};
use crate::support::broker;
use crate::support::process::run;

/// The batches and producer epochs that the writers of a copy skip, so that the original cannot take their records for its own.
const SKIPPED_BATCHES: u64 = 1_000_000;
const SKIPPED_EPOCHS: i16 = 1000;

pub fn play(plan: &Plan, cluster: &mut Deployment) {
    let victim = plan.victim;
    if let Some(id) = plan.lagging {
        cluster.end(&[id], End::Kill);
        cluster.expect_writes(&TOPICS);
    }
    if let Some(kept) = plan.trim {
        cluster.trim(kept);
    }
    cluster.mark();
    match plan.disaster {
        Disaster::NodeGone => lose_node(plan, cluster, |cluster| cluster.end(&[victim], plan.end)),
        Disaster::NodeFrozen => lose_node(plan, cluster, |cluster| cluster.node(victim).signal(Signal::STOP)),
        Disaster::NodeCutOff => lose_node(plan, cluster, |cluster| cluster.network.cut_off(cluster.site.host(victim))),
        Disaster::DiskFull => lose_node(plan, cluster, |cluster| cluster.node(victim).disk().fill()),
        Disaster::DiskFails => lose_node(plan, cluster, |cluster| cluster.node(victim).disk().fail()),
        Disaster::DiskHangs => lose_node(plan, cluster, |cluster| cluster.node(victim).disk().freeze()),
        Disaster::Wipe => {
            start_lagging(plan, cluster);
            cluster.end(&[victim], plan.end);
            cluster.node(victim).replace_disk();
            cluster.node(victim).start();
        }
        Disaster::WipeMetadata => {
            start_lagging(plan, cluster);
            cluster.end(&[victim], plan.end);
            start_without_metadata(cluster.node(victim));
        }
        Disaster::RestoreOne => restore_one(plan, cluster),
        Disaster::AllDown => {
            end_all(plan, cluster, &[]);
            start_all(plan, cluster);
        }
        Disaster::AllDownAndWipe => {
            end_all(plan, cluster, &[victim]);
            start_all(plan, cluster);
        }
        Disaster::AllDownAndOneLate => {
            end_all(plan, cluster, &[]);
            serve_with_two(plan, cluster);
            cluster.node(victim).start();
        }
        Disaster::AllDownAndOneGone => {
            end_all(plan, cluster, &[victim]);
            serve_with_two(plan, cluster);
            elect(cluster);
            cluster.expect_writes(&TOPICS);
            cluster.node(victim).start();
        }
        Disaster::MajorityGone => recover(plan, cluster),
        Disaster::Move => {
            end_all(plan, cluster, &[]);
            cluster.move_to(cluster.site.other());
            start_all(plan, cluster);
        }
        Disaster::Restore => restore(plan, cluster),
        Disaster::StartCopy => start_copy(plan, cluster),
        Disaster::DamagedRecord => mishaps::damage_records(plan, cluster, 1),
        Disaster::DamagedEverywhere => mishaps::damage_records(plan, cluster, IDS.len()),
        Disaster::MostMetadataDamaged => mishaps::damage_metadata(plan, cluster, &others(plan)),
        Disaster::AllMetadataDamaged => mishaps::damage_metadata(plan, cluster, &IDS),
        Disaster::MissingVolume => mishaps::miss_volume(plan, cluster),
        Disaster::NeedlessRecovery => mishaps::recover_needlessly(plan, cluster),
        Disaster::OutdatedRecovery => mishaps::recover_outdated(plan, cluster),
        Disaster::EarlyElection => mishaps::elect_too_early(plan, cluster),
        Disaster::WrongClock => mishaps::use_wrong_clock(plan, cluster),
    }
    cluster.operate();
    cluster.check();
}

/// The others must serve while the fault of the victim lasts. Then a new machine replaces it.
fn lose_node(plan: &Plan, cluster: &mut Deployment, fault: impl FnOnce(&mut Deployment)) {
    start_lagging(plan, cluster);
    cluster.ill = Some(plan.victim);
    fault(cluster);
    serve_without_victim(plan, cluster);
    cluster.node(plan.victim).replace_disk();
    if plan.disaster == Disaster::NodeCutOff {
        cluster.network.heal();
    }
    cluster.ill = None;
    cluster.node(plan.victim).start();
}

fn serve_without_victim(plan: &Plan, cluster: &mut Deployment) {
    let victim = i32::from(plan.victim).into();
    cluster.wait_for("the victim leaves the ISRs", |cluster| {
        cluster.find_unless(|topic, partition| !TOPICS.contains(&topic) || !partition.isr_nodes.contains(&victim))
    });
    cluster.expect_writes(&TOPICS);
    cluster.expect_marks();
    cluster.mark();
}

fn start_without_metadata(node: &mut Node) {
    fs::remove_dir_all(node.data().join(METADATA_LOG)).expect("the node has a metadata log");
    node.start();
}

pub fn start_lagging(plan: &Plan, cluster: &mut Deployment) {
    cluster.start(plan.lagging.as_slice(), plan.stagger);
}

/// Ends all nodes at once. These lose their disks.
pub fn end_all(plan: &Plan, cluster: &mut Deployment, wiped: &[u8]) {
    cluster.end(&IDS, plan.end);
    wiped.iter().for_each(|id| cluster.node(*id).replace_disk());
    if plan.end == End::PowerCut {
        cluster.accept_losses(&[UNSYNCED]);
    }
}

/// Starts all nodes, the victim first.
pub fn start_all(plan: &Plan, cluster: &mut Deployment) {
    cluster.start(&[&[plan.victim], &others(plan)[..]].concat(), plan.stagger);
}

pub fn others(plan: &Plan) -> Vec<u8> {
    IDS.into_iter().filter(|id| *id != plan.victim).collect()
}

/// Starts all nodes but the victim. Only a power cut can have taken records from them, and only those that were not synced.
fn serve_with_two(plan: &Plan, cluster: &mut Deployment) {
    cluster.start(&others(plan), plan.stagger);
    cluster.expect_writes(if plan.end == End::PowerCut { &[SYNCED] } else { &TOPICS });
    cluster.expect_marks();
    cluster.mark();
}

/// Gives up the replicas that are down, if a partition waits for them.
fn elect(cluster: &mut Deployment) {
    cluster.wait_for("running nodes lead all partitions", |cluster| {
        let running = cluster.healthy();
        let is_running = |leader: i32| running.iter().any(|id| leader == i32::from(*id));
        cluster.find_unless(|_, partition| is_running(partition.leader_id.0)).map_err(|pending| {
            let finished = klamm(cluster.site.host(running[0]), &["cluster", "elect", "--yes"]);
            (pending, finished.output, finished.errors)
        })
    });
}

/// Makes the victim the only voter, and adds two new nodes.
fn recover(plan: &Plan, cluster: &mut Deployment) {
    end_all(plan, cluster, &others(plan));
    cluster.accept_losses(&TOPICS);
    // Two nodes are enough to acknowledge a mark.
    cluster.marks = cluster.marks.start() - 1..=*cluster.marks.end();
    start_all(plan, cluster);
    cluster.operate();
    cluster.expect_marks();
    cluster.mark();
}

fn back_up(node: &Node, target: &Path) {
    run(broker::program().arg("backup").arg(node.data()).arg(target), b"", TIMEOUT).expect_success("klamm backup");
}

/// Makes backups of the nodes, one after the other. Returns the records that were acknowledged before.
fn back_up_all(cluster: &Deployment, target: impl Fn(&Node) -> PathBuf) -> Vec<Records> {
    let records = cluster.writers.iter().map(|writer| writer.pause().records.clone()).collect();
    cluster.nodes.iter().for_each(|node| back_up(node, &target(node)));
    records
}

/// The place for a backup on the disk of a node.
fn own_backup(node: &Node) -> PathBuf {
    node.data().with_file_name("backup")
}

fn restore_own_backup(node: &Node) {
    fs::remove_dir_all(node.data()).expect("the data can be deleted");
    fs::rename(own_backup(node), node.data()).expect("the backup exists");
}

/// The victim must either catch up, or exit so that the operator can correct the mistake.
fn restore_one(plan: &Plan, cluster: &mut Deployment) {
    let victim = cluster.node(plan.victim);
    back_up(victim, &own_backup(victim));
    start_lagging(plan, cluster);
    cluster.check();
    cluster.mark();
    cluster.end(&[plan.victim], plan.end);
    serve_without_victim(plan, cluster);
    restore_own_backup(cluster.node(plan.victim));
    cluster.node(plan.victim).start();
}

fn restore(plan: &Plan, cluster: &mut Deployment) {
    let saved = back_up_all(cluster, own_backup);
    let marks = cluster.marks.clone();
    cluster.expect_writes(&TOPICS);
    cluster.mark();
    cluster.end(&IDS, plan.end);
    cluster.nodes.iter().for_each(restore_own_backup);
    for (writer, saved) in cluster.writers.iter().zip(saved) {
        writer.pause().records.acknowledged = saved.acknowledged;
    }
    cluster.marks = marks;
    start_all(plan, cluster);
}

/// Runs a copy at the other site, where the original may have been before. Both must work, each with records and marks of its own.
fn start_copy(plan: &Plan, cluster: &mut Deployment) {
    let directory = cluster.directory.join(format!("copy-{}", cluster.marks.end()));
    let mut copy = Deployment::new(cluster.network, &directory, cluster.site.other());
    let saved = back_up_all(cluster, |node| copy.nodes[usize::from(node.id) - 1].data());
    let log_starts: Vec<_> = cluster.nodes.iter().map(|node| node.log().len()).collect();
    copy.marks = cluster.marks.clone();
    for (writer, mut records) in cluster.writers.iter().zip(saved) {
        records.next += SKIPPED_BATCHES;
        let epoch = writer.pause().producer_epoch + SKIPPED_EPOCHS;
        copy.writers.push(Writer::start(copy.site, (writer.topic, writer.index), records, epoch));
    }
    start_all(plan, &mut copy);
    copy.operate();
    copy.check();
    copy.mark();
    start_lagging(plan, cluster);
    cluster.check();
    for (node, start) in cluster.nodes.iter().zip(log_starts) {
        let log = node.log();
        let named = copy.site.hosts().map(address).into_iter().find(|host| log[start..].contains(&format!("{host}:")));
        // A node that starts replays the addresses from before a move.
        assert!(named.is_none() || plan.lagging == Some(node.id), "node {} has had contact with {named:?}", node.id);
    }
}
