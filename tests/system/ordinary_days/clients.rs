//! The clients of a run. The programs check their own records and commits; this file checks their progress.

use kafka_protocol::messages::GroupId;
use std::collections::BTreeMap;
use std::process::Command;

use super::site::{PATIENCE, Site, until};
use crate::external::python::program_in;
use crate::external::worker::Worker;
use crate::support::process::run;
use crate::support::random::Random;
use crate::support::requests::{Topic, commit_request, text};

const LIBRDKAFKA: (&str, &str) = ("confluent-kafka", "confluent_kafka_days");
const KAFKA_PYTHON: (&str, &str) = ("kafka-python-3", "kafka_python_days");
/// The groups that read both topics. The group `copy` reads only the orders.
const GROUPS: [&str; 4] = ["librdkafka-member", "librdkafka-job", "kafka-python-member", "kafka-python-job"];
/// Its client names leader epoch 0 in each commit, as sarama 1.41 does.
const OLD_GROUP: &str = "epoch-0";

pub struct Clients {
    writers: [Worker; 2],
    /// They join their groups again and again.
    jobs: [Worker; 2],
    members: [Worker; 3],
    /// The acknowledged commits of [`OLD_GROUP`] for partition 0, by topic.
    old_commits: BTreeMap<String, i64>,
}

impl Clients {
    pub fn start(site: &Site) -> Clients {
        let start = |library, role| Worker::start(&mut command(library, role, site));
        Clients {
            writers: [start(LIBRDKAFKA, "write"), start(KAFKA_PYTHON, "write")],
            jobs: [start(LIBRDKAFKA, "job"), start(KAFKA_PYTHON, "job")],
            members: [start(LIBRDKAFKA, "member"), start(KAFKA_PYTHON, "member"), start(LIBRDKAFKA, "copy")],
            old_commits: BTreeMap::new(),
        }
    }

    pub fn expect_progress(&mut self, site: &Site, random: &mut Random) {
        for (topic, _, end) in site.ends().into_iter().filter(|(_, index, _)| *index == 0) {
            self.commit_in_epoch_0(site, topic, random.below(end as usize + 1) as i64);
        }
        self.expect_new_commits(site);
    }

    /// Waits until all groups have committed a new record of each available partition.
    pub fn expect_new_commits(&mut self, site: &Site) {
        for (topic, index, end) in site.ends() {
            self.wait_for_groups(site, topic, index, end + 1);
        }
    }

    /// Waits until a new consumer of each library has read records.
    pub fn expect_new_consumers(&self) {
        self.jobs.iter().for_each(|job| job.expect_progress(1, PATIENCE));
    }

    /// Ends the clients when they have read all records, and checks the copy.
    pub fn finish(self, site: &Site) {
        self.writers.into_iter().for_each(|writer| drop(writer.finish()));
        for (topic, index, end) in site.ends() {
            wait_for_groups(site, topic, index, end, || {});
        }
        for reader in self.jobs.into_iter().chain(self.members) {
            print!("{}", reader.finish());
        }
        print!(
            "{}",
            run(&mut command(LIBRDKAFKA, "check", site), b"", PATIENCE).expect_success("the check of the copy")
        );
    }

    fn wait_for_groups(&mut self, site: &Site, topic: &Topic, index: i32, offset: i64) {
        wait_for_groups(site, topic, index, offset, || {
            let mut all = self.writers.iter_mut().chain(&mut self.jobs).chain(&mut self.members);
            assert!(all.all(Worker::is_running), "a client has ended");
        });
    }

    /// Checks the previous commit, and replaces it by one that may be lower or higher.
    fn commit_in_epoch_0(&mut self, site: &Site, topic: &Topic, offset: i64) {
        let committed = || until("the offset is returned", || site.committed(OLD_GROUP, topic, 0));
        assert_eq!(committed(), self.old_commits.insert(topic.name.to_string(), offset).unwrap_or(-1));
        let mut request = commit_request(&GroupId(text(OLD_GROUP)), topic, offset);
        request.topics[0].partitions[0].committed_leader_epoch = 0;
        until("the commit is acknowledged", || {
            (site.coordinator(OLD_GROUP)?.call(&request, 7).topics[0].partitions[0].error_code == 0).then_some(())
        });
        assert_eq!(committed(), offset);
    }
}

fn command((environment, program): (&str, &str), role: &str, site: &Site) -> Command {
    let mut command = program_in(environment, program);
    command.args([role, &site.servers()]);
    command
}

fn wait_for_groups(site: &Site, topic: &Topic, index: i32, offset: i64, mut check: impl FnMut()) {
    for group in GROUPS.into_iter().chain((topic.id == site.orders.id).then_some("copy")) {
        until(&format!("group {group} reaches offset {offset} of {}-{index}", topic.name.as_str()), || {
            check();
            site.committed(group, topic, index).filter(|committed| *committed >= offset)
        });
    }
}
