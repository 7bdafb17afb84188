//! Logs that have lost files, or parts of them, and get their records back from the bucket or from each other.

use std::fs;
use std::path::PathBuf;

use super::bucket::{Bucket, flip_bit, in_memory};
use super::cluster::create_on;
use super::{assert_log, create, shell};
use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, concurrently};
use crate::support::files::damage::simulate_machine_crash;
use crate::support::nodes::{partitions, quick_cluster, wait_until_in_sync};
use crate::support::programs::advice::{follow, wait_for_finding};
use crate::support::requests::Topic;
use crate::support::tiered::{SMALL_SEGMENTS, flush, write};
use crate::support::wait_until;

/// Each segment has one record.
fn segment(broker: &Broker, topic: &Topic, offset: i64) -> PathBuf {
    broker.data().join(format!("{}-0/{offset:020}.log", topic.name.as_str()))
}

fn cut(path: PathBuf) {
    fs::File::options().write(true).open(path).unwrap().set_len(100).unwrap();
}

fn wait_for_segments(broker: &Broker, topic: &Topic, end: i64) {
    let is_whole = |offset| segment(broker, topic, offset).metadata().is_ok_and(|file| file.len() > 100);
    wait_until(&format!("{} has all segments", topic.name.as_str()), || (0..end).all(is_whole));
}

fn wait_for_health(broker: &Broker) {
    wait_until("the cluster is healthy", || shell(broker).output("klamm cluster health >&2 || echo ill").is_empty());
}

#[test]
fn the_bucket_replaces_cut_and_missing_segments_and_a_missing_directory() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().env("KLAMM_STORAGE_CHECK_INTERVAL", "1s").start();
    let topics = Vec::from_iter((0..7).map(|number| create(&broker, &format!("t{number}"), &[SMALL_SEGMENTS])));
    topics.iter().for_each(|topic| write(&mut broker.client(), topic, 0, 0..3));
    flush(&broker);
    broker.stop();
    for (pair, offset) in topics.chunks(2).zip(0..3) {
        fs::remove_file(segment(&broker, &pair[0], offset)).unwrap();
        cut(segment(&broker, &pair[1], offset));
    }
    fs::remove_dir_all(broker.data().join("t6-0")).unwrap();
    broker.restart();
    topics.iter().for_each(|topic| wait_for_segments(&broker, topic, 3));
    wait_for_health(&broker);
    topics.iter().for_each(|topic| write(&mut broker.client(), topic, 0, 3..4));
    flush(&broker);
    for topic in &topics {
        assert_log(&broker, topic, 0..4);
        assert!(!bucket.has_set_aside(topic));
    }
}

#[test]
fn a_skip_gives_up_only_the_records_that_the_bucket_lacks() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    let topic = create(&broker, "plain", &[SMALL_SEGMENTS]);
    write(&mut broker.client(), &topic, 0, 0..4);
    flush(&broker);
    broker.stop();
    flip_bit(&bucket.part(&topic, 2));
    let mut broker = bucket.node().in_directory(broker.into_directory()).start();
    write(&mut broker.client(), &topic, 0, 4..5);
    broker.stop();
    (1..5).for_each(|offset| fs::remove_file(segment(&broker, &topic, offset)).unwrap());
    broker.restart();
    super::wait_until_healthy(&broker);
    let shell = shell(&broker);
    follow(&shell, &wait_for_finding(&shell, "plain-0 is damaged")).expect_success("skip-damage");
    write(&mut broker.client(), &topic, 0, 5..6);
    assert_eq!(shell.output("klamm consume plain -e -f '%o '"), "0 1 3 5 ");
}

/// A controller, and two stopped brokers without a bucket that have four records.
fn stopped_replicas() -> (Broker, [Broker; 2], Topic) {
    let cluster = quick_cluster().on_brokers(["replica.fetch.backoff.ms=50"]);
    let controller = in_memory(cluster.node(CONTROLLER)).start();
    let start = |id| in_memory(cluster.node(id)).env("KLAMM_STORAGE_CHECK_INTERVAL", "1s").start();
    let mut brokers = concurrently([1, 2], start);
    let topic = create_on(&brokers[0], "plain", &[1, 2], &[SMALL_SEGMENTS]);
    write(&mut brokers[0].client(), &topic, 0, 0..4);
    brokers.iter_mut().for_each(|broker| _ = broker.stop());
    (controller, brokers, topic)
}

#[test]
fn replicas_that_do_not_open_repair_each_other() {
    let (_controller, mut brokers, topic) = stopped_replicas();
    fs::remove_file(segment(&brokers[0], &topic, 0)).unwrap();
    cut(segment(&brokers[1], &topic, 3));
    flip_bit(&segment(&brokers[1], &topic, 1));
    brokers.iter_mut().for_each(|broker| broker.restart());
    brokers.iter().for_each(|broker| wait_for_segments(broker, &topic, 4));
    wait_for_health(&brokers[0]);
    let leader = partitions(&mut brokers[0].client(), &topic)[0].leader_id.0;
    assert_log(&brokers[leader as usize - 1], &topic, 0..4);
}

#[test]
fn a_damaged_replica_is_not_missing_if_an_unclean_election_has_lost_nothing() {
    let (_controller, [mut one, mut two], topic) = stopped_replicas();
    one.restart();
    shell(&one).output("klamm cluster elect --yes");
    cut(segment(&two, &topic, 3));
    simulate_machine_crash(&two.data());
    let epoch = || partitions(&mut one.client(), &topic)[0].leader_epoch;
    let epoch_before = epoch();
    two.restart();
    wait_until_in_sync(&one, &topic, 2);
    assert!(epoch() > epoch_before, "the fetches of the failed log are fenced");
    wait_for_health(&one);
    assert!(two.log().contains("they are spare"), "{}", two.log());
}

#[test]
fn a_damaged_replica_becomes_missing_if_its_leader_is_lost_before_the_copy() {
    let (_controller, mut brokers, topic) = stopped_replicas();
    brokers.iter_mut().for_each(|broker| broker.restart());
    let [one, two] = &mut brokers;
    wait_until_in_sync(one, &topic, 2);
    two.stop();
    write(&mut one.client(), &topic, 0, 4..5);
    cut(segment(two, &topic, 3));
    shell(one).output("klamm config set topic plain 'leader.replication.throttled.replicas=*'");
    shell(one).output("klamm config set broker 1 leader.replication.throttled.rate=1");
    two.restart();
    wait_until("the replica is set aside", || two.log().contains("set a damaged replica aside"));
    one.stop();
    let shell = shell(two);
    wait_until("the only copy is not listed as spare", || {
        shell.output("klamm cluster set-aside || true").contains("missing")
    });
    shell.output("klamm cluster elect --yes");
    follow(&shell, &wait_for_finding(&shell, "were set aside from plain-0")).expect_success("put-back");
    assert_log(two, &topic, 0..3);
}

#[test]
fn a_skip_gives_up_nothing_while_a_running_replica_cannot_be_read() {
    let (_controller, mut brokers, topic) = stopped_replicas();
    fs::remove_file(segment(&brokers[0], &topic, 1)).unwrap();
    let (path, moved) = (segment(&brokers[1], &topic, 1), brokers[1].directory().join("moved"));
    fs::rename(&path, &moved).unwrap();
    std::os::unix::fs::symlink(&path, &path).unwrap();
    brokers.iter_mut().for_each(|broker| broker.restart());
    let shell = shell(&brokers[0]);
    wait_for_finding(&shell, "plain-0 is damaged");
    shell.fails("klamm cluster skip-damage --yes", 1, "could not read the replica on broker 2");
    fs::rename(moved, path).unwrap();
    wait_for_segments(&brokers[0], &topic, 4);
}

#[test]
fn records_are_missing_only_if_the_leader_lacks_them_wherever_they_were_set_aside() {
    let (_controller, mut brokers, _) = stopped_replicas();
    brokers.iter_mut().for_each(|broker| broker.restart());
    let [one, two] = &mut brokers;
    let topic = create_on(one, "moved", &[1], &[SMALL_SEGMENTS]);
    write(&mut one.client(), &topic, 0, 0..5);
    let checksums = two.data().join("plain-0/klamm.checksums");
    two.stop();
    // The last bytes of a batch's offset and of its leader epoch. Offset 0 will be deleted.
    let (missing, spare) = (
        [("a", 2, Some(7), "0 0"), ("b", 0, Some(15), "1 0"), ("c", 0, None, "1 0"), ("d", 2, Some(7), "0 4")],
        [("e", 2, Some(15), "0 0"), ("f", 0, None, "0 0"), ("g", 2, None, "0 0")],
    );
    for (name, offset, flipped, epochs) in missing.into_iter().chain(spare) {
        let (aside, original) =
            (two.data().join(format!("moved-0.{name}-truncated-stray")), segment(one, &topic, offset));
        let mut bytes = fs::read(&original).unwrap();
        flipped.iter().for_each(|at| bytes[*at] ^= 1);
        fs::create_dir(&aside).unwrap();
        fs::write(aside.join(original.file_name().unwrap()), bytes).unwrap();
        fs::copy(original.with_file_name("partition.metadata"), aside.join("partition.metadata")).unwrap();
        fs::copy(&checksums, aside.join("klamm.checksums")).unwrap();
        fs::write(aside.join("leader-epoch-checkpoint"), format!("0\n1\n{epochs}\n")).unwrap();
    }
    shell(one).output("klamm topic trim moved --before 2 -y");
    two.restart();
    let is_spare = |name| two.data().join(format!("moved-0.{name}-stray")).exists();
    wait_until("the copies are spare", || spare.iter().all(|(name, ..)| is_spare(*name)));
    assert!(!missing.iter().any(|(name, ..)| is_spare(*name)));
}

#[test]
fn records_are_set_aside_even_if_an_uncleanly_elected_leader_has_deleted_their_offsets() {
    let (_controller, [mut one, mut two], topic) = stopped_replicas();
    one.restart();
    shell(&one)
        .output("klamm cluster elect --yes; seq 3 | klamm produce plain; klamm topic trim plain --before end -y");
    two.restart();
    wait_until_in_sync(&one, &topic, 2);
    wait_for_finding(&shell(&one), "were set aside from plain-0");
}
