//! All brokers fail, and not all of them return as they were.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use kafka_protocol::messages::{DeleteTopicsRequest, FindCoordinatorRequest, GroupId, OffsetFetchRequest};
use serde_json::{Value, json};

use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, concurrently};
use crate::support::nodes::{batch, partitions, quick_cluster, wait_until_in_sync, write};
use crate::support::process::run;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, commit_request, create_request_on, fetch, metadata_request, new_name, set, topic_name, values,
};
use crate::support::wait_until;

const WAITING: &str = "give up those records with `klamm cluster elect`";
const UNCLEAN: &str = "unclean election";

struct Cluster {
    controller: Broker,
    brokers: [Broker; 3],
}

impl Cluster {
    fn start() -> Cluster {
        let [controller, brokers @ ..] = quick_cluster().start([CONTROLLER, 1, 2, 3]);
        Cluster { controller, brokers }
    }

    fn broker(&self, id: usize) -> &Broker {
        &self.brokers[id - 1]
    }

    /// Creates a topic with one partition that broker 3 leads, and writes the record "first".
    fn create(&self, settings: &[(&str, &str)]) -> Topic {
        let mut client = Client::connect(self.broker(1).address());
        let name = new_name();
        let request = create_request_on(&name, &[&[3, 1, 2]], &[settings, &[("min.insync.replicas", "2")]].concat());
        let created = client.call(&request, 7).topics.remove(0);
        assert_eq!(created.error_code, 0, "{:?}", created.error_message);
        wait_until("the topic is known", || client.call(&metadata_request(&[&name]), 12).topics[0].error_code == 0);
        let topic = Topic { name, id: created.topic_id };
        write(&self.brokers.each_ref(), &topic, "first");
        topic
    }

    /// Kills a broker, and waits until it has left the ISR.
    fn kill(&mut self, id: usize, topic: &Topic, remaining: usize) {
        self.brokers[id - 1].kill();
        wait_until_in_sync(self.broker(3), topic, remaining);
    }

    /// Makes the next start of a killed broker one after a power failure.
    fn reboot(&self, id: usize) {
        fs::remove_file(self.broker(id).data().join("klamm.boot")).unwrap();
    }

    fn start_again(&mut self, id: usize) {
        self.brokers[id - 1].restart();
    }

    fn leader(&self, topic: &Topic) -> i32 {
        partitions(&mut Client::connect(self.broker(1).address()), topic)[0].leader_id.0
    }

    /// Waits until brokers 1 and 2 are in sync and broker 1 or 2 serves exactly these records.
    fn expect_records(&self, topic: &Topic, expected: &[&str]) {
        wait_until("a running leader serves the records", || {
            let Ok(leader @ (1 | 2)) = usize::try_from(self.leader(topic)) else { return false };
            let mut read = values(&fetch(&mut Client::connect(self.broker(leader).address()), 12, topic, 0, 0));
            // A record whose response was lost may exist twice.
            read.dedup();
            read == expected
        });
    }

    /// Whether the checkpoint of a broker's high watermarks lists the topic.
    fn is_in_checkpoint(&self, id: usize, topic: &Topic) -> bool {
        let checkpoint = fs::read_to_string(self.broker(id).data().join("replication-offset-checkpoint"));
        checkpoint.is_ok_and(|text| text.contains(topic.name.as_str()))
    }

    fn wait_for_warning(&self) {
        wait_until("the controller names the command", || self.controller.log().contains(WAITING));
    }

    /// Runs `klamm cluster elect`. Returns its exit code, its table and its messages.
    fn elect(&self, option: &str) -> (Option<i32>, Value, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
        command.args(["cluster", "elect", option, "-o", "json", "-b", self.broker(1).address()]);
        let ended = run(&mut command, b"", Duration::from_secs(20));
        if ended.succeeded && option == "--yes" {
            self.controller.assert_logged_change("elected leaders");
        }
        (ended.code, serde_json::from_str(&ended.output).expect(&ended.errors), ended.errors)
    }
}

#[test]
fn the_longest_log_wins_against_the_last_leader_with_an_empty_disk() {
    let nodes = quick_cluster();
    let controller = nodes.node(CONTROLLER).with_console().start();
    let mut cluster = Cluster { controller, brokers: nodes.start([1, 2, 3]) };
    let topic = cluster.create(&[]);
    cluster.kill(1, &topic, 2);
    write(&[cluster.broker(3)], &topic, "second");
    cluster.kill(2, &topic, 1);
    cluster.brokers[2].kill();
    cluster.reboot(2);
    cluster.broker(3).wipe();
    cluster.start_again(3);
    cluster.start_again(1);
    cluster.wait_for_warning();
    assert_eq!(cluster.leader(&topic), -1, "broker 2 may have more");
    cluster.start_again(2);
    assert_eq!(cluster.leader(&topic), -1, "the old disk of broker 3 may return");
    assert_eq!(cluster.elect("--yes").0, Some(0));
    cluster.expect_records(&topic, &["first", "second"]);
    wait_until_in_sync(cluster.broker(1), &topic, 3);
    assert!(cluster.controller.log().contains(UNCLEAN));
    let page = super::replicas::metrics(&cluster.controller);
    assert!(page.contains("\nkafka_controller_controllerstats_uncleanleaderelections_total 1\n"), "{page}");
}

#[test]
fn a_killed_replica_whose_new_folder_was_deleted_is_not_complete() {
    let mut cluster = Cluster::start();
    let topic = cluster.create(&[]);
    wait_until("the checkpoint lists the new topic", || cluster.is_in_checkpoint(3, &topic));
    cluster.kill(1, &topic, 2);
    cluster.kill(2, &topic, 1);
    cluster.brokers[2].kill();
    fs::remove_dir_all(cluster.broker(3).data().join(format!("{}-0", topic.name.as_str()))).unwrap();
    cluster.start_again(3);
    cluster.wait_for_warning();
    cluster.start_again(2);
    cluster.start_again(1);
    cluster.expect_records(&topic, &["first"]);
}

#[test]
fn a_start_without_a_controller_does_not_make_a_replica_complete() {
    let nodes = quick_cluster();
    let [controller, brokers @ ..] = nodes.start([CONTROLLER, 1, 2, 3]);
    let mut cluster = Cluster { controller, brokers };
    let topic = cluster.create(&[]);
    wait_until("the checkpoint lists the new topic", || cluster.is_in_checkpoint(3, &topic));
    cluster.controller.kill();
    cluster.brokers.iter_mut().for_each(Broker::kill);
    let [intact, unproven, emptied] = cluster.brokers;
    fs::remove_file(unproven.data().join("klamm.registration")).unwrap();
    fs::remove_dir_all(emptied.data().join(format!("{}-0", topic.name.as_str()))).unwrap();
    let emptied = nodes.node(3).in_directory(emptied.into_directory()).spawn();
    let has_epoch = concurrently([intact, unproven], |mut broker| {
        broker.restart();
        broker.stop();
        !fs::read_to_string(broker.data().join(".kafka_cleanshutdown")).unwrap().contains("-1")
    });
    assert_eq!(has_epoch, [true, false]);
    wait_until("the broker without a folder waits", || emptied.log().contains("because the logs may lack records"));
}

#[test]
fn a_replica_that_was_overwritten_with_an_older_copy_is_not_complete() {
    let mut cluster = Cluster::start();
    let topic = cluster.create(&[]);
    let (data, copy) = (cluster.broker(3).data(), cluster.broker(3).directory().join("copy"));
    let copy_all = |from: &Path, to: &Path| Command::new("cp").arg("-a").arg(from.join(".")).arg(to).status().unwrap();
    // The broker may rename a file meanwhile.
    wait_until("the directory is copied", || copy_all(&data, &copy).success());
    write(&cluster.brokers.each_ref(), &topic, "second");
    cluster.kill(1, &topic, 2);
    cluster.kill(2, &topic, 1);
    cluster.brokers[2].stop();
    assert!(!data.join("klamm.registration").exists());
    assert!(copy_all(&copy, &data).success());
    cluster.start_again(3);
    cluster.wait_for_warning();
    cluster.start_again(2);
    cluster.start_again(1);
    cluster.expect_records(&topic, &["first", "second"]);
}

#[test]
fn a_replica_stays_complete_when_its_files_get_another_mode() {
    let mut cluster = Cluster::start();
    let topic = cluster.create(&[]);
    cluster.kill(1, &topic, 2);
    cluster.kill(2, &topic, 1);
    cluster.brokers[2].kill();
    assert!(Command::new("chmod").args(["-R", "g+w"]).arg(cluster.broker(2).data()).status().unwrap().success());
    cluster.start_again(2);
    cluster.start_again(1);
    cluster.expect_records(&topic, &["first"]);
}

#[test]
fn a_replica_whose_volume_has_lost_writes_starts_and_is_not_complete() {
    let nodes = quick_cluster();
    let controller = nodes.node(CONTROLLER).start();
    let brokers = [1, 2, 3].map(|id| nodes.node(id).env("KLAMM_STORAGE_FLUSH_DELAY", "0ms").start());
    let mut cluster = Cluster { controller, brokers };
    let topic = cluster.create(&[]);
    ["second", "third"].into_iter().for_each(|value| write(&cluster.brokers.each_ref(), &topic, value));
    cluster.kill(1, &topic, 2);
    cluster.brokers[2].signal(rustix::process::Signal::STOP);
    cluster.brokers[1..].iter_mut().for_each(Broker::kill);
    let data = cluster.broker(3).data();
    let segment = fs::File::options().write(true).open(data.join(format!("{}-0/{:020}.log", topic.name.as_str(), 0)));
    segment.unwrap().write_all_at(&vec![0; batch("second").len()], batch("first").len() as u64).unwrap();
    crate::support::remove_journal(&data);
    cluster.start_again(3);
    assert!(cluster.broker(3).log().contains("recovering as after a power failure"));
    cluster.wait_for_warning();
    cluster.start_again(2);
    cluster.start_again(1);
    wait_until_in_sync(cluster.broker(1), &topic, 3);
    let leader = cluster.broker(cluster.leader(&topic) as usize);
    // Broker 1 can learn of the ISR before the leader, whose high watermark stays at its checkpoint until then.
    wait_until("the high watermark has advanced", || fetch(&mut leader.client(), 12, &topic, 0, 0).high_watermark >= 3);
    assert_eq!(values(&fetch(&mut leader.client(), 12, &topic, 0, 0)), ["first", "second", "third"]);
}

#[test]
fn a_deleted_topic_does_not_count_as_a_lost_folder() {
    let mut cluster = Cluster::start();
    let deleted = cluster.create(&[]);
    let topic = cluster.create(&[]);
    wait_until("the checkpoint lists the new topic", || cluster.is_in_checkpoint(2, &deleted));
    let request = DeleteTopicsRequest::default().with_topic_names(vec![deleted.name.clone()]).with_timeout_ms(10_000);
    assert_eq!(Client::connect(cluster.broker(1).address()).call(&request, 5).responses[0].error_code, 0);
    wait_until("the checkpoint omits the deleted topic", || !cluster.is_in_checkpoint(2, &deleted));
    cluster.kill(1, &topic, 2);
    cluster.kill(2, &topic, 1);
    cluster.brokers[2].kill();
    cluster.start_again(2);
    cluster.start_again(1);
    cluster.expect_records(&topic, &["first"]);
}

#[test]
fn a_new_coordinator_returns_the_last_commit_although_its_high_watermark_is_behind() {
    let mut cluster = Cluster::start();
    let topic = cluster.create(&[]);
    let group = GroupId(new_name().0);
    let connect = |broker: &Broker| Client::connect(broker.address());
    let find = FindCoordinatorRequest::default().with_key(group.0.clone());
    wait_until("the group has a coordinator", || connect(cluster.broker(1)).call(&find, 3).error_code == 0);
    // The high watermark then stays at its checkpoint while only one broker runs.
    let offsets = Topic { name: topic_name("__consumer_offsets"), id: Default::default() };
    set(&mut connect(cluster.broker(1)), &offsets, "min.insync.replicas", Some("2"));
    let commit = commit_request(&group, &topic, 7);
    let accepts = |broker: &Broker| connect(broker).call(&commit, 8).topics[0].partitions[0].error_code == 0;
    wait_until("the offset is committed", || cluster.brokers.iter().any(accepts));

    cluster.kill(1, &topic, 2);
    cluster.kill(2, &topic, 1);
    cluster.brokers[2].kill();
    cluster.start_again(3);
    let request = OffsetFetchRequest::default().with_group_id(group).with_topics(None);
    let mut client = connect(cluster.broker(3));
    wait_until("broker 3 is the coordinator", || client.call(&request, 7).error_code == 0);
    let found = client.call(&request, 7);
    assert_eq!(found.topics.first().map(|topic| topic.partitions[0].committed_offset), Some(7));
}

#[test]
fn a_replica_that_missed_the_deletion_of_all_records_does_not_bring_them_back() {
    let mut cluster = Cluster::start();
    let topic = cluster.create(&[]);
    cluster.kill(1, &topic, 2);
    write(&[cluster.broker(3)], &topic, "second");
    let mut trim = Command::new(env!("CARGO_BIN_EXE_klamm"));
    trim.args(["topic", "trim", topic.name.as_str(), "--before", "end", "--yes", "-b", cluster.broker(3).address()]);
    let trimmed = run(&mut trim, b"", Duration::from_secs(40));
    assert_eq!(trimmed.code, Some(0), "{}", trimmed.errors);
    cluster.kill(2, &topic, 1);
    cluster.brokers[2].kill();
    cluster.reboot(2);
    cluster.start_again(1);
    cluster.start_again(2);
    cluster.wait_for_warning();
    wait_until("the command prefers broker 2", || cluster.elect("--dry-run").1[0]["best_replicas"] == json!([2]));
    cluster.start_again(3);
    wait_until("the partition has a leader", || cluster.leader(&topic) >= 0);
    assert_ne!(cluster.leader(&topic), 1);
}

#[test]
fn two_of_three_killed_brokers_serve_again() {
    let mut cluster = Cluster::start();
    let topic = cluster.create(&[]);
    cluster.brokers.iter_mut().for_each(Broker::kill);
    cluster.start_again(1);
    cluster.start_again(2);
    cluster.expect_records(&topic, &["first"]);
    assert!(!cluster.controller.log().contains(UNCLEAN));
}

#[test]
fn after_a_power_failure_only_synced_topics_return_without_the_operator() {
    let mut cluster = Cluster::start();
    let synced = cluster.create(&[("flush.messages", "1")]);
    let unsynced = cluster.create(&[("flush.messages", "1")]);
    set(&mut Client::connect(cluster.broker(1).address()), &unsynced, "flush.messages", None);
    cluster.kill(1, &unsynced, 2);
    write(&[cluster.broker(3)], &unsynced, "second");
    cluster.kill(2, &unsynced, 1);
    cluster.brokers[2].kill();
    for id in [1, 2] {
        cluster.reboot(id);
        cluster.start_again(id);
    }
    cluster.expect_records(&synced, &["first"]);
    cluster.wait_for_warning();

    let (code, table, messages) = cluster.elect("--dry-run");
    assert_eq!((code, table.as_array().map(Vec::len)), (Some(0), Some(1)), "{table} {messages}");
    assert_eq!((&table[0]["best_replicas"], &table[0]["missing_replicas"]), (&json!([2]), &json!([3])));
    assert!(messages.contains("lost if only a missing replica has them (broker 3)"), "{messages}");
    assert_eq!(cluster.leader(&unsynced), -1);
    let (code, _, messages) = cluster.elect("--yes");
    assert_eq!(code, Some(0), "{messages}");
    cluster.expect_records(&unsynced, &["first", "second"]);
}

#[test]
fn commands_answer_with_what_is_known_while_a_partition_is_offline() {
    let mut cluster = Cluster::start();
    let mut client = Client::connect(cluster.broker(1).address());
    let name = new_name();
    let request = create_request_on(&name, &[&[3], &[1]], &[]);
    let topic = Topic { name, id: client.call(&request, 7).topics[0].topic_id };
    wait_until("the topic is known", || client.call(&metadata_request(&[&topic.name]), 12).topics[0].error_code == 0);
    cluster.brokers[2].kill();
    wait_until("a partition is offline", || partitions(&mut client, &topic).iter().any(|one| one.leader_id.0 < 0));
    let klamm = |words: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
        command.args(words).args([topic.name.as_str(), "-b", cluster.broker(1).address()]);
        run(&mut command, b"", Duration::from_secs(20))
    };
    let described = klamm(&["topic", "describe", "-o", "json"]);
    assert!(
        described.code == Some(1) && described.errors.contains("no leader for 1 partition"),
        "{}",
        described.errors
    );
    let tables: Value = serde_json::from_str(&described.output).unwrap();
    assert_eq!([0, 1].map(|row: usize| tables["partitions"][row]["end"].as_i64()), [None, Some(0)]);
    let trim = |partition| klamm(&["topic", "trim", "--before", "end", "--dry-run", "-p", partition]).code;
    assert_eq!([trim("0"), trim("1")], [Some(1), Some(0)]);
}
