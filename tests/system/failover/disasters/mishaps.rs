//! The disasters that come from damage, or from an operator's mistakes. [`Deployment::operate`] has to end them.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::BrokerId;
use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;

use super::deployment::{Deployment, SYNCED, TOPICS};
use super::plan::{End, Plan};
use super::round::{end_all, others, start_all, start_lagging};
use super::site::IDS;
use crate::failover::ledger::METADATA_LOG;
use crate::support::files::damage::{entries_of, logical_bytes};
use crate::support::process::Finished;
use crate::support::programs::advice::wait_for_finding;
use crate::support::requests::{create_request, topic_name};

const MONTH_SECONDS: i64 = 31 * 24 * 60 * 60;

/// A topic of this round, with one partition and a batch for each of the numbers 1 to 3.
fn scratch_topic(cluster: &mut Deployment, replicas: &[u8]) -> String {
    let name = format!("scratch{}", cluster.marks.end());
    let mut request = create_request(&topic_name(&name), -1, &[("min.insync.replicas", "1"), ("flush.messages", "1")]);
    let replicas = replicas.iter().map(|id| BrokerId((*id).into())).collect();
    request.topics[0].replication_factor = -1;
    request.topics[0].assignments = vec![CreatableReplicaAssignment::default().with_broker_ids(replicas)];
    let exists = ResponseError::TopicAlreadyExists.code();
    cluster.request("a topic is created", &request, 7, |done| [0, exists].contains(&done.topics[0].error_code));
    cluster.shell().output(&format!("for number in 1 2 3; do echo $number | klamm produce {name}; done"));
    name
}

fn expect_values(cluster: &mut Deployment, topics: &[&str], expected: &str) {
    let shell = cluster.shell();
    let read: String = topics.iter().map(|topic| shell.output(&format!("klamm consume {topic} -e"))).collect();
    assert_eq!(read.replace('\n', ""), expected);
    topics.iter().for_each(|topic| drop(shell.output(&format!("klamm topic delete {topic} --yes"))));
}

/// Flips a bit in the first segment of a directory that has records.
fn flip(directory: &Path, at: u64) {
    let has_records = |path: &&std::path::PathBuf| path.extension() == Some("log".as_ref()) && logical_bytes(path) > 0;
    let path = entries_of(directory).iter().filter(has_records).min().expect("there are records").clone();
    let file = fs::File::options().read(true).write(true).open(&path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, at)
        .and_then(|()| file.write_all_at(&[byte[0] ^ 4], at))
        .and_then(|()| file.sync_all())
        .unwrap();
}

fn start_in_sync(plan: &Plan, cluster: &mut Deployment) {
    start_lagging(plan, cluster);
    cluster.operate();
}

/// Damages the second record on these nodes, the victim first. It is repaired unless they are all.
pub fn damage_records(plan: &Plan, cluster: &mut Deployment, count: usize) {
    start_in_sync(plan, cluster);
    let replicas = [&[plan.victim], &others(plan)[..]].concat();
    let topic = scratch_topic(cluster, &replicas);
    cluster.operate();
    // A stop moves the recovery point. Without one, a power failure would explain the damage.
    let stopped = if plan.end == End::Stop || count > 1 { &replicas[..count] } else { &[] };
    cluster.end(stopped, End::Stop);
    let directory = cluster.node(plan.victim).data().join(format!("{topic}-0"));
    let good = crate::failover::ledger::batches(&directory);
    let batch_bytes = logical_bytes(&directory.join(format!("{:020}.log", 0))) / 3;
    let byte = plan.place % batch_bytes;
    for id in &replicas[..count] {
        flip(&cluster.node(*id).data().join(format!("{topic}-0")), batch_bytes + byte);
    }
    cluster.start(stopped, plan.stagger);
    if count < IDS.len() {
        cluster.wait_for("the replica is repaired", |_| {
            (directory.exists() && crate::failover::ledger::batches(&directory) == good).then_some(()).ok_or(())
        });
    } else {
        wait_for_finding(&cluster.shell(), "is damaged");
    }
    cluster.operate();
    // The log's list of leader epochs is a good copy of that field.
    let has_copy = count < IDS.len() || (12..16).contains(&byte);
    expect_values(cluster, &[&topic], if has_copy { "123" } else { "13" });
}

/// Damages the metadata logs of these nodes. If they are all, the settings are lost.
pub fn damage_metadata(plan: &Plan, cluster: &mut Deployment, damaged: &[u8]) {
    end_all(plan, cluster, &[]);
    for id in damaged {
        let log = cluster.node(*id).data().join(METADATA_LOG);
        if plan.place % 3 == u64::from(*id) { fs::remove_dir_all(log).unwrap() } else { flip(&log, 30) }
    }
    start_all(plan, cluster);
    cluster.operate();
    [SYNCED, "__consumer_offsets"].iter().for_each(|topic| cluster.set(topic, "flush.messages", 1));
    cluster.expect_committed_mark();
    cluster.mark();
}

/// The victim starts once without its volume, which has the only replica of a topic.
pub fn miss_volume(plan: &Plan, cluster: &mut Deployment) {
    start_in_sync(plan, cluster);
    let topic = scratch_topic(cluster, &[plan.victim]);
    cluster.end(&[plan.victim], plan.end);
    let data = cluster.node(plan.victim).data();
    fs::rename(&data, data.with_file_name("volume")).unwrap();
    cluster.node(plan.victim).start();
    wait_for_finding(&cluster.shell(), "has another data directory than before");
    cluster.expect_writes(&TOPICS);
    cluster.end(&[plan.victim], End::Stop);
    fs::remove_dir_all(&data).and_then(|()| fs::rename(data.with_file_name("volume"), &data)).unwrap();
    cluster.node(plan.victim).start();
    cluster.operate();
    expect_values(cluster, &[&topic], "123");
}

fn recover(cluster: &mut Deployment, id: u8, options: &str) -> Finished {
    let data = cluster.node(id).data();
    cluster.shell().run(&format!("klamm cluster recover --yes --data-dir {} {options}", data.display()))
}

/// The operator recovers the victim, although the others work.
pub fn recover_needlessly(plan: &Plan, cluster: &mut Deployment) {
    start_in_sync(plan, cluster);
    cluster.end(&[plan.victim], plan.end);
    cluster.mark();
    let refused = recover(cluster, plan.victim, "");
    assert!(refused.code == Some(1) && refused.errors.contains("needs no recovery"), "{}", refused.errors);
    let own = format!("--controllers {}@localhost:1", plan.victim);
    recover(cluster, plan.victim, &own).expect_success("a recovery that does not see the others");
    let processes =
        |cluster: &mut Deployment| Vec::from_iter(others(plan).into_iter().map(|id| cluster.node(id).process_id()));
    let before = processes(cluster);
    cluster.node(plan.victim).start();
    cluster.operate();
    assert_eq!(processes(cluster), before, "the majority has stopped");
}

/// The cluster continues from the victim, which has missed a new topic and a move.
pub fn recover_outdated(plan: &Plan, cluster: &mut Deployment) {
    start_in_sync(plan, cluster);
    let [from, to] = others(plan)[..] else { unreachable!("there are three nodes") };
    let moved = scratch_topic(cluster, &[from]);
    cluster.end(&[plan.victim], End::Stop);
    cluster.mark();
    cluster.reassign(&moved, to);
    let newer = scratch_topic(cluster, &[from, to]);
    end_all(plan, cluster, &[]);
    recover(cluster, plan.victim, "").expect_success("klamm cluster recover");
    cluster.node(plan.victim).start();
    for id in [from, to] {
        wait_for_finding(&cluster.shell(), "log ends of");
        cluster.node(id).start();
        crate::support::wait_until("the former voter exits", || cluster.node(id).has_failed());
    }
    let commands = cluster.operate();
    assert!(commands.iter().all(|command| !command.contains("An unclean election")), "{commands:#?}");
    cluster.expect_committed_mark();
    cluster.mark();
    expect_values(cluster, &[&moved, &newer], "123123");
}

/// The operator gives up the victim, which returns with a record that only it has.
pub fn elect_too_early(plan: &Plan, cluster: &mut Deployment) {
    start_in_sync(plan, cluster);
    let behind = others(plan)[0];
    let topic = scratch_topic(cluster, &[plan.victim, behind]);
    cluster.end(&[behind], End::Stop);
    cluster.shell().output(&format!("echo 4 | klamm produce {topic}"));
    cluster.end(&[plan.victim], plan.end);
    cluster.node(behind).start();
    wait_for_finding(&cluster.shell(), &format!("log ends of {topic}-0: unknown on broker {}, 3 on", plan.victim));
    cluster.shell().output(&format!("klamm cluster elect {topic} --yes"));
    let is_taken = plan.place.is_multiple_of(2);
    if is_taken {
        cluster.shell().output(&format!("echo 5 | klamm produce {topic}"));
    }
    cluster.node(plan.victim).start();
    cluster.operate();
    if is_taken {
        let appended = cluster.shell().output("klamm consume set-aside -e -J");
        assert_eq!(appended.matches(&format!("{topic}-0")).count(), 1, "{appended}");
    }
    expect_values(cluster, &[&topic], if is_taken { "1235" } else { "1234" });
}

/// A new machine has a wrong clock, and gets its leaderships.
pub fn use_wrong_clock(plan: &Plan, cluster: &mut Deployment) {
    start_in_sync(plan, cluster);
    cluster.end(&[plan.victim], plan.end);
    let victim = cluster.node(plan.victim);
    victim.replace_disk();
    victim.add_clock();
    victim.set_clock(if plan.place.is_multiple_of(3) { -MONTH_SECONDS } else { MONTH_SECONDS });
    victim.start();
    wait_for_finding(&cluster.shell(), &format!("the clock of node {} is", plan.victim));
    cluster.check();
    // The fault lasts for two rounds of retention.
    std::thread::sleep(std::time::Duration::from_secs(4));
    cluster.check();
    cluster.node(plan.victim).set_clock(0);
}
