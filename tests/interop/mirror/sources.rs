//! Three nodes of Klamm mirror two brokers of Apache Kafka, under load and while leaders on both sides are killed.
//!
//! A cluster of Apache Kafka is expensive to start, so each release has one test with several steps.

use std::collections::BTreeMap;
use std::ops::Range;

use kafka_protocol::messages::ListOffsetsRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};

use super::clients::Library;
use super::side::{SMALL, Side, TIMEOUT, named, read_log, section, wait_for};
use crate::external::apache_kafka::{ApacheKafka, NewController};
use crate::external::python::program_in;
use crate::external::worker::Worker;
use crate::external::zookeeper::ZooKeeper;
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::certificates::NodeCertificates;
use crate::support::cluster::{Cluster, concurrently, reserve_address};
use crate::support::files::memory_directory;
use crate::support::raw::Client;
use crate::support::requests::{produce, topic_name};

/// One broker suffices for all partitions.
const REPLICATION: [&str; 5] = [
    "default.replication.factor=2",
    "offsets.topic.replication.factor=2",
    "transaction.state.log.replication.factor=2",
    "transaction.state.log.min.isr=1",
    "log.initial.task.delay.ms=0",
];
const CLEANUP: [&str; 3] =
    ["log.retention.check.interval.ms=500", "log.cleaner.backoff.ms=500", "log.cleaner.dedupe.buffer.size=4194304"];
const ZOOKEEPER_SESSION: &str = "zookeeper.session.timeout.ms=6000";
/// The transactions between two faults.
const TRANSACTIONS: u64 = 15;

#[test]
fn kafka_2_8_is_mirrored_with_its_old_formats_but_not_its_recreated_topics() {
    let zookeeper = ZooKeeper::start("2.8.2");
    let settings = settings(&[ZOOKEEPER_SESSION]);
    let sources = concurrently([1, 2], |id| ApacheKafka::join_zookeeper(&zookeeper, id, &[], &settings));
    let section = section(&side_of(&sources).servers);
    let mut pair = Pair::start(sources, &section);
    pair.check_old_formats();
    pair.check_recreated_topic();
    // The targets have restarted, and compared their converted batches.
    pair.here.wait_for_topic("old-0.9.0-lz4", "copying", "");
    pair.check_load_and_kills();
    pair.check_late_copy();
    pair.check_unclean_election();
}

#[test]
fn kafka_3_9_is_mirrored_over_sasl_ssl_by_a_user_that_may_only_read_and_describe() {
    let zookeeper = ZooKeeper::start("3.9.1");
    let certificates = NodeCertificates::new();
    let stores = certificates.settings();
    let mut settings = settings(&[
        ZOOKEEPER_SESSION,
        "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
        "super.users=User:ANONYMOUS",
        "sasl.enabled.mechanisms=SCRAM-SHA-512",
        "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
    ]);
    settings.extend(stores.iter().map(String::as_str));
    let secured = [reserve_address(), reserve_address()];
    let sources = concurrently([(1, &secured[0]), (2, &secured[1])], |(id, address)| {
        ApacheKafka::join_zookeeper(&zookeeper, id, &[&format!("SASL_SSL://{address}")], &settings)
    });
    side_of(&sources).shell.output(
        "echo mirror-secret | klamm user set mirror
         klamm acl create --user mirror --operation read,describe,describe-configs --topic '*'
         klamm acl create --user mirror --operation describe --group '*'
         klamm acl create --user mirror --operation read --topic denied --deny",
    );
    let login = format!(
        "[mirror.prod.client]\n'security.protocol' = 'SASL_SSL'\n'ssl.ca.location' = '{}/authority.pem'\n\
         'sasl.mechanism' = 'SCRAM-SHA-512'\n'sasl.username' = 'mirror'\n'sasl.password' = 'mirror-secret'\n",
        certificates.path().display()
    );
    let mut pair = Pair::start(sources, &(section(&secured.join(",")) + &login));
    pair.create("denied", "");
    pair.there.write("denied", 0..3);
    pair.here.wait_for_topic("denied", "copying", "the source denies access");
    pair.there.shell.output("klamm acl delete --user mirror --topic denied -y");
    pair.here.wait_for_values("denied", 0..3);
    pair.here.shell.output("klamm mirror check prod");
    pair.check_group_continues("denied");
    pair.check_load_and_kills();
    pair.check_late_copy();
    pair.check_unclean_election();
}

#[test]
fn kafka_4_is_mirrored() {
    let controller = NewController::format(&[]).start();
    let settings = settings(&["broker.heartbeat.interval.ms=500"]);
    let sources = concurrently([1, 2], |id| {
        ApacheKafka::join_at(controller.controller(), id, memory_directory::make(), &settings)
    });
    let section = section(&side_of(&sources).servers);
    let mut pair = Pair::start(sources, &section);
    pair.check_load_and_kills();
    pair.check_late_copy();
    pair.check_unclean_election();
}

struct Pair {
    sources: [ApacheKafka; 2],
    targets: [Broker; 3],
    there: Side,
    here: Side,
}

impl Pair {
    fn start(sources: [ApacheKafka; 2], section: &str) -> Pair {
        let cluster = Cluster::combined().on_all(SMALL).on_all(CLEANUP);
        let cluster = cluster.on_all(["default.replication.factor=3", "min.insync.replicas=2"]);
        let targets = concurrently([1, 2, 3], |id| {
            cluster.node(id).in_directory(memory_directory::make()).with_toml(section).start()
        });
        let here = Side::new(&targets.each_ref().map(Broker::address));
        let pair = Pair { there: side_of(&sources), here, sources, targets };
        pair.create("unclean", "unclean.leader.election.enable=true");
        pair.there.write("unclean", 0..3);
        pair
    }

    fn create(&self, topic: &str, options: &str) {
        self.there.shell.output(&format!("klamm topic create {topic} -r 2 {options}"));
        self.there.leader(topic);
        self.there.wait_for_brokers(2);
    }

    /// The source writes both old formats with each codec.
    fn check_old_formats(&self) {
        for version in ["0.9.0", "0.10.2"] {
            for codec in ["uncompressed", "gzip", "snappy", "lz4"] {
                let topic = format!("old-{version}-{codec}");
                self.create(&topic, &format!("message.format.version={version} compression.type={codec}"));
                // `klamm produce` is idempotent, which these formats cannot store.
                let mut leader = Client::connect(self.sources[self.there.leader(&topic)].address());
                for values in [["0", "1"], ["2", "3"]] {
                    let write = || produce(&mut leader, 8, &named(&topic), 0, Batch::of(&values).build()).error_code;
                    wait_for(write, |code| *code == 0);
                }
                self.here.wait_for_values(&topic, 0..4);
                assert_eq!(self.here.shell.output(&format!("klamm consume {topic} --exit -f %o")), "0123");
            }
        }
    }

    /// Moves a group to the target, across the promotion of a topic that has the numbers 0 to 2.
    fn check_group_continues(&self, topic: &str) {
        let clients = Library::Librdkafka.launch();
        let read = |side: &Side, expected: Range<i64>| {
            clients.clear_events();
            clients.start("classic", "shipping", &side.servers, topic);
            clients.wait_for_event("shipping", "read", expected.end - 1);
            assert_eq!(clients.finish("shipping"), Ok(()));
            assert_eq!(clients.numbers("shipping", "read"), Vec::from_iter(expected));
        };
        read(&self.there, 0..3);
        self.there.write(topic, 3..6);
        self.here.shell.output(&format!("klamm mirror promote prod {topic}"));
        self.here.write(topic, 6..9);
        read(&self.here, 3..9);
    }

    /// Kafka 2.8 fetches by name, and the new topic has the same leader epoch as the old one.
    fn check_recreated_topic(&mut self) {
        self.create("recreated", "");
        self.there.write("recreated", 0..3);
        self.here.wait_for_values("recreated", 0..3);
        self.recreate(10..16);
        // The cause depends on whether the mirror has compared the topics between the deletion and the creation.
        self.here.wait_for_topic("recreated", "stopped", "the source");
        self.here.wait_for_values("recreated", 0..3);
        self.here.shell.output("klamm mirror reset prod recreated -y");
        self.here.wait_for_values("recreated", 10..16);

        concurrently(self.targets.each_mut(), Broker::kill);
        self.recreate(20..30);
        concurrently(self.targets.each_mut(), Broker::restart);
        self.here.wait_for_topic("recreated", "stopped", "created again");
        self.here.wait_for_values("recreated", 10..16);
    }

    fn recreate(&self, numbers: Range<i64>) {
        self.there.shell.output("klamm topic delete recreated -y");
        // The deletion ends in the background.
        wait_for(|| self.there.shell.run("klamm topic create recreated").succeeded, |is_created| *is_created);
        self.there.leader("recreated");
        self.there.write("recreated", numbers);
    }

    /// The second broker of the source stays down.
    fn check_load_and_kills(&mut self) {
        self.create("ledger", "-p 2");
        self.create("trimmed", "-p 2");
        self.create("expiring", "-p 2 segment.ms=1000 retention.bytes=2000");
        self.create("compacted", "-p 2 segment.ms=1000 cleanup.policy=compact min.cleanable.dirty.ratio=0.01");
        let mut program = program_in("confluent-kafka", "confluent_kafka_mirror");
        let load = Worker::start(program.args([&self.there.servers, &self.here.servers]));
        load.expect_progress(TRANSACTIONS, TIMEOUT);
        self.here.wait_for_group("billing", "copied");
        self.kill_leaders(0, &load);
        self.sources[0].restart();
        self.kill_leaders(1, &load);
        println!("{}", load.finish());
        for topic in ["ledger", "trimmed", "expiring", "compacted"] {
            self.here.wait_for_topic(topic, "copying", "");
        }
        for partition in 0..2 {
            for topic in ["ledger", "trimmed", "expiring"] {
                wait_for(|| self.compare_bytes(topic, partition), Result::is_ok).unwrap();
            }
            let (_, batches) = read_log(self.targets[0].address(), "ledger", partition, 0).unwrap();
            assert!(batches[0].leader_epoch < batches.last().unwrap().leader_epoch, "the source has elected a leader");
        }
    }

    /// Kills a leader of the mirror while it copies, and then this broker of the source. Restarts only the former.
    fn kill_leaders(&mut self, source: usize, load: &Worker) {
        self.here.wait_for_brokers(3);
        let target = self.here.leader("ledger");
        self.targets[target].kill();
        load.expect_progress(TRANSACTIONS, TIMEOUT);
        self.there.wait_for_brokers(2);
        self.sources[source].kill();
        self.there.wait_for_brokers(1);
        load.expect_progress(TRANSACTIONS, TIMEOUT);
        self.targets[target].restart();
    }

    /// Compares the log start and the batches of each replica with those of the source.
    fn compare_bytes(&self, topic: &str, partition: i32) -> Result<(), String> {
        let source = self.sources[0].address();
        let from = log_start(source, topic, partition);
        let read = |address: &str| {
            let (start, batches) = read_log(address, topic, partition, from)
                .map_err(|code| format!("{topic}-{partition} at {address}: error {code} at offset {from}"))?;
            Ok::<_, String>((start, batches.into_iter().map(|batch| batch.bytes).collect::<Vec<_>>()))
        };
        let expected = read(source)?;
        assert!(!expected.1.is_empty(), "{topic}-{partition} has records");
        for target in &self.targets {
            let found = read(target.address())?;
            if found != expected {
                let [found, expected] = [&found, &expected].map(|(start, batches)| (start, batches.len()));
                return Err(format!("{topic}-{partition} differs; start and batches: {found:?}, source {expected:?}"));
            }
        }
        Ok(())
    }

    /// A new copy meets the gaps and empty batches of Kafka's compaction, and a log start above 0.
    fn check_late_copy(&self) {
        self.here.wait_for_brokers(3);
        self.here.shell.output("klamm mirror reset prod compacted trimmed -y");
        let last_values = |side: &Side| -> BTreeMap<String, String> {
            let lines = side.shell.run(r"klamm consume compacted --exit -f '%p/%k %o:%s\n'").output;
            lines.lines().filter_map(|line| line.split_once(' ')).map(|(key, last)| (key.into(), last.into())).collect()
        };
        wait_for(|| [&self.there, &self.here].map(last_values), |[there, here]| !there.is_empty() && here == there);
        for partition in 0..2 {
            wait_for(|| self.compare_bytes("trimmed", partition), Result::is_ok).unwrap();
        }
    }

    /// The second broker of the source is down, and returns as the leader without the last records.
    fn check_unclean_election(&mut self) {
        self.there.write("unclean", 3..6);
        self.here.wait_for_values("unclean", 0..6);
        self.sources[0].kill();
        self.sources[1].restart();
        assert_eq!(self.there.leader("unclean"), 1);
        self.there.write("unclean", 10..20);
        self.there.wait_for_values("unclean", (0..3).chain(10..20));
        self.here.wait_for_topic("unclean", "stopped", "lost or replaced records below offset 6");
        self.here.wait_for_values("unclean", 0..6);
        self.here.wait_for_topic("ledger", "copying", "no leader");
    }
}

fn settings<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [&SMALL[..], &REPLICATION, &CLEANUP, more].concat()
}

/// Waits until both brokers have joined.
fn side_of(sources: &[ApacheKafka; 2]) -> Side {
    let side = Side::new(&sources.each_ref().map(ApacheKafka::address));
    side.wait_for_brokers(2);
    side
}

fn log_start(leader: &str, topic: &str, partition: i32) -> i64 {
    const EARLIEST: i64 = -2;
    let partition = ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(EARLIEST);
    let topic = ListOffsetsTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
    Client::connect(leader).call(&request, 5).topics[0].partitions[0].offset
}
