//! Replicas catch up and end up equal: after DeleteRecords, compaction and unclean elections.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, DeleteRecordsRequest, DescribeProducersRequest, TransactionalId,
};
use rustix::process::Signal;

use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster, Node};
use crate::support::files::directory::{EARLIEST, offset, records};
use crate::support::nodes::{create_on, partitions, quick_cluster};
use crate::support::process::run;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, batches, create_request_on, fetch, new_name, new_producer, produce, produce_at, produce_request,
    wait_until_led,
};
use crate::support::transactions::{self, Transactor};
use crate::support::wait_until;

const NOT_LEADER_OR_FOLLOWER: i16 = 6;

/// A controller, and brokers 1 and 2.
struct Pair {
    cluster: Cluster,
    _controller: Broker,
    one: Broker,
    two: Broker,
}

impl Pair {
    fn start() -> Pair {
        let cluster = quick_cluster().on_brokers(["log.cleaner.backoff.ms=100"]);
        // A frozen follower must stay in the ISR for a moment.
        let controller = cluster.node(CONTROLLER).env("KLAMM_CLUSTER_FAST_FAILOVER", "false").start();
        let [one, two] = cluster.start([1, 2]);
        Pair { cluster, _controller: controller, one, two }
    }

    /// A topic with one partition, which broker 1 leads.
    fn create(&self, settings: &[(&str, &str)]) -> Topic {
        let (name, mut client) = (new_name(), connect(&self.one));
        let request = create_request_on(&name, &[&[1, 2]], &[&[("min.insync.replicas", "1")], settings].concat());
        assert_eq!(client.call(&request, 7).topics[0].error_code, 0);
        let id = wait_until_led(&mut client, &name).topic_id;
        Topic { name, id }
    }
}

fn connect(broker: &Broker) -> Client {
    Client::connect(broker.address())
}

fn wait_for(broker: &Broker, topic: &Topic, leader: i32, in_sync: usize) {
    wait_until("the partition has this leader and ISR", || {
        let found = partitions(&mut connect(broker), topic);
        found.first().is_some_and(|found| found.leader_id.0 == leader && found.isr_nodes.len() == in_sync)
    });
}

fn write(leader: &Broker, topic: &Topic, batch: Batch) {
    wait_until("the leader accepts the batch", || {
        produce(&mut connect(leader), 9, topic, 0, batch.build()).error_code == 0
    });
}

/// The records of a partition that this broker leads, or is about to.
fn read(leader: &Broker, topic: &Topic) -> Vec<String> {
    write(leader, topic, Batch::of(&["end"]).with_key("end"));
    let values = records(&mut connect(leader), topic, 0).into_iter().map(|(_, value)| value);
    values.filter(|value| value != "end").collect()
}

/// Writes three records to broker 1, of which broker 2 gets at most the first, and kills broker 1.
fn kill_leader_with_unreplicated_end(pair: &mut Pair, topic: &Topic) {
    pair.two.signal(Signal::STOP);
    // The fetch that is waiting can take only one of the large records.
    let large = "x".repeat(600_000);
    for value in [large.as_str(), large.as_str(), "end"] {
        let request = produce_request(9, topic, &[(0, Batch::of(&[value]).build())]).with_acks(1);
        assert_eq!(connect(&pair.one).call(&request, 9).responses[0].partition_responses[0].error_code, 0);
    }
    pair.one.kill();
    pair.two.signal(Signal::CONT);
}

fn delete_records(leader: &Broker, topic: &Topic, below: i64) {
    let partitions = vec![DeleteRecordsPartition::default().with_offset(below)];
    let topics = vec![DeleteRecordsTopic::default().with_name(topic.name.clone()).with_partitions(partitions)];
    let request = DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(30_000);
    // Metadata names a new leader a moment before it leads.
    wait_until("the broker leads", || {
        let result = connect(leader).call(&request, 2).topics.remove(0).partitions.remove(0);
        let is_leader = result.error_code != NOT_LEADER_OR_FOLLOWER;
        assert!(!is_leader || (result.error_code, result.low_watermark) == (0, below), "{result:?}");
        is_leader
    });
}

/// The output of `klamm log cat` for the folders of a broker whose names begin and end like this.
fn cat(broker: &Broker, topic: &Topic, ending: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    command.args(["log", "cat", "-f", "%p:%o=%s "]);
    for entry in std::fs::read_dir(broker.data()).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        if name.starts_with(topic.name.as_str()) && name.ends_with(ending) {
            command.arg(entry.path());
        }
    }
    run(&mut command, b"", Duration::from_secs(30)).output
}

pub(super) fn metrics(broker: &Broker) -> String {
    // The log begins with earlier processes, which had other addresses.
    let log = broker.log();
    let (_, rest) = log.rsplit_once("/healthz address=").expect("the log has the console's address");
    let mut stream = TcpStream::connect(rest.lines().next().unwrap()).unwrap();
    let mut page = String::new();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_string(&mut page).unwrap();
    page
}

#[test]
fn only_a_leader_whose_whole_isr_is_on_its_machine_waits_for_the_disk() {
    const WRITES: u64 = 40;
    let cluster = Cluster::separate();
    let _controller = cluster.node(CONTROLLER).start();
    let nodes = [cluster.node(1).on_this_machine(), cluster.node(2).on_this_machine(), cluster.node(3)];
    let brokers = nodes.map(Node::with_console).map(Node::start);
    let awaited_syncs = |broker: &Broker| -> u64 {
        let page = metrics(broker);
        let count = page.lines().find_map(|line| line.strip_prefix("klamm_disk_syncs_total{kind=\"awaited\"} "));
        count.expect("the page has the counter").parse().unwrap()
    };
    for (replicas, expected) in [(&[1, 2][..], [true, false, false]), (&[1, 2, 3], [false; 3])] {
        let mut client = connect(&brokers[0]);
        let name = new_name();
        assert_eq!(client.call(&create_request_on(&name, &[replicas], &[]), 7).topics[0].error_code, 0);
        let topic = Topic { id: wait_until_led(&mut client, &name).topic_id, name };
        let before = brokers.each_ref().map(awaited_syncs);
        (0..WRITES).for_each(|_| write(&brokers[0], &topic, Batch::of(&["a"])));
        // The metadata log has awaited syncs too.
        let has_waited = [0, 1, 2].map(|at| awaited_syncs(&brokers[at]) - before[at] > WRITES / 2);
        assert_eq!(has_waited, expected, "{replicas:?}");
    }
}

#[test]
fn deleted_records_stay_deleted_after_a_kill_of_a_single_broker() {
    let mut broker = Broker::start_ours(&[]);
    let topic = Topic::create(&mut connect(&broker), 1, &[]);
    write(&broker, &topic, Batch::of(&["a", "b"]));
    delete_records(&broker, &topic, 1);
    broker.kill_and_restart(&[]);
    assert_eq!(offset(&mut connect(&broker), &topic, 0, EARLIEST), 1);
}

#[test]
fn a_log_that_starts_inside_a_batch_is_copied_and_its_start_survives_kills() {
    let mut pair = Pair::start();
    let topic = pair.create(&[]);
    pair.two.stop();
    write(&pair.one, &topic, Batch::of(&["a", "b", "c", "d"]));
    delete_records(&pair.one, &topic, 1);
    pair.two.restart();
    wait_for(&pair.one, &topic, 1, 2);

    delete_records(&pair.one, &topic, 2);
    let checkpoint = std::fs::read_to_string(pair.two.data().join("log-start-offset-checkpoint")).unwrap();
    assert!(checkpoint.contains(&format!("{} 0 2\n", topic.name.as_str())), "{checkpoint}");
    pair.one.kill();
    wait_for(&pair.two, &topic, 2, 1);
    assert_eq!(read(&pair.two, &topic), ["c", "d"]);
}

#[test]
fn a_former_leader_that_is_elected_for_its_longer_log_repeats_the_deletion_that_it_has_missed() {
    let mut pair = Pair::start();
    let topic = pair.create(&[]);
    write(&pair.one, &topic, Batch::of(&["a", "b"]));
    kill_leader_with_unreplicated_end(&mut pair, &topic);
    wait_for(&pair.two, &topic, 2, 1);
    delete_records(&pair.two, &topic, 1);
    pair.two.kill();
    std::fs::remove_file(pair.two.data().join("klamm.boot")).unwrap();
    pair.two.restart();
    pair.one.restart();
    wait_for(&pair.one, &topic, 1, 2);
    assert_eq!(offset(&mut connect(&pair.one), &topic, 0, EARLIEST), 1);
}

#[test]
fn a_follower_that_retention_has_emptied_before_its_leader_keeps_its_end() {
    let mut pair = Pair::start();
    let topic = pair.create(&[("retention.bytes", "0")]);
    write(&pair.one, &topic, Batch::of(&["a", "b"]));
    pair.two.stop();
    pair.two.restart_with(&["log.retention.check.interval.ms=100"]);
    wait_until("the follower has deleted its records", || pair.two.log().contains("deleted a segment"));
    pair.two.stop();
    wait_for(&pair.one, &topic, 1, 1);
    pair.two.restart();
    wait_for(&pair.one, &topic, 1, 2);
    write(&pair.one, &topic, Batch::of(&["c"]));
    assert_eq!(cat(&pair.one, &topic, "-0"), "0:0=a 0:1=b 0:2=c ");
    assert_eq!(cat(&pair.two, &topic, "-0"), "0:2=c ");
}

#[test]
fn a_follower_deletes_expired_records_after_its_leader() {
    let cluster = quick_cluster().on_brokers(["log.retention.check.interval.ms=100"]);
    let [controller, one, two] = cluster.start([CONTROLLER, 1, 2]);
    let pair = Pair { cluster, _controller: controller, one, two };
    let topic = pair.create(&[("retention.ms", "1")]);
    write(&pair.one, &topic, Batch::of(&["a", "b"]));
    wait_until("the follower has deleted its records", || pair.two.log().contains("deleted a segment"));
    assert_eq!(offset(&mut connect(&pair.one), &topic, 0, EARLIEST), 2);
}

#[test]
fn a_replica_that_has_missed_a_tombstone_copies_the_log_again() {
    let mut pair = Pair::start();
    let topic = pair.create(&[
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "1"),
        ("segment.ms", "1"),
        ("min.cleanable.dirty.ratio", "0"),
    ]);
    write(&pair.one, &topic, Batch::of(&["kept"]).with_key("other"));
    write(&pair.one, &topic, Batch::of(&["deleted"]).with_key("customer"));
    pair.two.stop();
    let mut tombstone = Batch::of(&[""]).with_key("customer");
    tombstone.records[0].value = None;
    write(&pair.one, &topic, tombstone);
    wait_until("the tombstone is removed", || {
        write(&pair.one, &topic, Batch::of(&["end"]).with_key("end"));
        // The files alone can seem to lack the tombstone while the cleaner replaces segments.
        let next = batches(&fetch(&mut pair.one.client(), 12, &topic, 0, 1));
        let log = cat(&pair.one, &topic, "-0");
        next.first().is_some_and(|batch| batch.base_offset > 2)
            && log.starts_with("0:0=kept ")
            && log.ends_with("=end ")
            && !log.contains(":1=")
            && !log.contains(":2=")
    });
    pair.two.restart();
    wait_for(&pair.one, &topic, 1, 2);
    pair.one.stop();
    wait_for(&pair.two, &topic, 2, 1);
    assert_eq!(read(&pair.two, &topic), ["kept"]);
    assert_eq!(cat(&pair.two, &topic, "-stray"), "0:0=kept 0:1=deleted ", "it had the only other copy");
}

#[test]
fn a_replica_that_has_missed_an_abort_marker_does_not_bring_back_the_aborted_record() {
    let cluster = quick_cluster().on_brokers([
        "log.cleaner.backoff.ms=100",
        "transaction.state.log.num.partitions=1",
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
    ]);
    // The first broker becomes the coordinator.
    let [controller, one] = cluster.start([CONTROLLER, 1]);
    let (name, mut client) = (TransactionalId(new_name().0), connect(&one));
    wait_until("there is a coordinator", || client.call(&transactions::find_coordinator(&name), 3).error_code == 0);
    let mut initialized = None;
    wait_until("the producer is initialized", || {
        initialized.insert(client.call(&transactions::init(&name, 60_000), 4)).error_code == 0
    });
    let producer =
        initialized.map(|found| Transactor { name, id: found.producer_id, epoch: found.producer_epoch }).unwrap();
    let two = cluster.node(2).start();
    let mut pair = Pair { cluster, _controller: controller, one, two };
    let topic = pair.create(&[
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "1"),
        ("segment.ms", "1"),
        ("min.cleanable.dirty.ratio", "0"),
    ]);
    let begin = |client: &mut Client, sequence, value: &str| {
        wait_until("the transaction has begun", || {
            let added = client.call(&producer.add(3, vec![transactions::partitions(&topic, &[0])]), 3);
            added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0
        });
        let batch = Batch::of(&[value]).with_key(value).by(producer.id.0, producer.epoch, sequence);
        let mut request = produce_request(9, &topic, &[(0, batch.with_attributes(TRANSACTIONAL).build())]);
        request.transactional_id = Some(producer.name.clone());
        assert_eq!(client.call(&request, 9).responses[0].partition_responses[0].error_code, 0);
    };
    begin(&mut client, 0, "aborted");
    pair.two.stop();
    assert_eq!(cat(&pair.two, &topic, "-0"), "0:0=aborted ");
    assert_eq!(client.call(&producer.end(false), 3).error_code, 0);
    // Without the marker between them, this commit would apply to both records.
    begin(&mut client, 1, "committed");
    assert_eq!(client.call(&producer.end(true), 3).error_code, 0);
    wait_until("the marker is removed", || {
        write(&pair.one, &topic, Batch::of(&["end"]).with_key("end"));
        batches(&fetch(&mut client, 12, &topic, 0, 0)).first().is_some_and(|batch| batch.base_offset == 2)
    });
    pair.two.restart();
    wait_for(&pair.one, &topic, 1, 2);
    let log = cat(&pair.two, &topic, "-0");
    assert!(log.starts_with("0:2=committed "), "{log}");
}

#[test]
fn after_an_unclean_election_the_former_leader_sets_its_records_aside_and_follows() {
    let mut pair = Pair::start();
    let [longer, emptied, overtaken] = [(); 3].map(|()| pair.create(&[("unclean.leader.election.enable", "true")]));
    let all = [&longer, &emptied, &overtaken];
    all.iter().for_each(|topic| write(&pair.one, topic, Batch::of(&["shared"])));
    pair.two.stop();
    all.iter().for_each(|topic| write(&pair.one, topic, Batch::of(&["lost", "too"])));
    delete_records(&pair.one, &emptied, 3);
    delete_records(&pair.one, &overtaken, 3);
    // Its stored high watermark is 0.
    pair.one.kill();
    pair.two.restart();
    all.iter().for_each(|topic| wait_for(&pair.two, topic, 2, 1));
    ["x", "y", "z"].into_iter().for_each(|value| write(&pair.two, &overtaken, Batch::of(&[value])));

    pair.one = pair.cluster.node(1).in_directory(pair.one.into_directory()).with_console().start();
    all.iter().for_each(|topic| wait_for(&pair.two, topic, 2, 2));
    assert_eq!(cat(&pair.one, &longer, "-truncated-stray"), "0:1=lost 0:2=too ");
    assert!(pair.one.log().contains("set aside records that the leader does not have"), "{}", pair.one.log());
    assert!(metrics(&pair.one).contains("\nklamm_set_aside_records_total 2\n"));
    all.iter().for_each(|topic| assert_eq!(cat(&pair.one, topic, "-0"), cat(&pair.two, topic, "-0")));
    assert_eq!(cat(&pair.one, &overtaken, "-0"), "0:0=shared 0:1=x 0:2=y 0:3=z ");
}

#[test]
fn a_broker_that_has_missed_an_unclean_election_keeps_a_replica_that_was_moved_away() {
    let mut pair = Pair::start();
    let [ordinary, missed] = [(); 2].map(|()| pair.create(&[("unclean.leader.election.enable", "true")]));
    [&ordinary, &missed].iter().for_each(|topic| write(&pair.one, topic, Batch::of(&["shared"])));
    let move_to_second = |broker: &Broker, topic: &Topic| {
        let partitions = vec![ReassignablePartition::default().with_replicas(Some(vec![BrokerId(2)]))];
        let topics = vec![ReassignableTopic::default().with_name(topic.name.clone()).with_partitions(partitions)];
        let moved = connect(broker).call(&AlterPartitionReassignmentsRequest::default().with_topics(topics), 0);
        assert_eq!(moved.responses[0].partitions[0].error_code, 0);
    };
    move_to_second(&pair.two, &ordinary);
    wait_until("the first broker deletes its replica", || pair.one.log().contains("deleting the local replica"));

    pair.two.stop();
    write(&pair.one, &missed, Batch::of(&["only here"]));
    pair.one.signal(Signal::STOP);
    pair.two.restart();
    wait_for(&pair.two, &missed, 2, 1);
    move_to_second(&pair.two, &missed);
    pair.one.signal(Signal::CONT);
    wait_until("the first broker keeps its replica", || pair.one.log().contains("set the local replica aside"));
    assert_eq!(cat(&pair.one, &missed, "-stray"), "0:0=shared 0:1=only here ");
}

#[test]
fn the_unreplicated_end_of_a_killed_leader_is_kept_without_an_alert() {
    let mut pair = Pair::start();
    let topic = pair.create(&[]);
    write(&pair.one, &topic, Batch::of(&["shared"]));
    kill_leader_with_unreplicated_end(&mut pair, &topic);
    pair.one.restart();
    wait_for(&pair.two, &topic, 2, 2);
    assert!(cat(&pair.one, &topic, "-uncommitted-stray").ends_with("0:3=end "), "{}", pair.one.log());
    assert_eq!(cat(&pair.one, &topic, "-truncated-stray"), "");
}

#[test]
fn an_empty_follower_without_an_epoch_has_the_leaders_records_when_it_joins_the_isr() {
    let mut pair = Pair::start();
    let topic = pair.create(&[]);
    write(&pair.one, &topic, Batch::of(&["a", "b"]));
    pair.two.stop();
    // As if it had started again at the log start of an earlier leader.
    let folder = pair.two.data().join(format!("{}-0", topic.name.as_str()));
    std::fs::remove_dir_all(&folder).unwrap();
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(folder.join("00000000000000000002.log"), "").unwrap();
    wait_for(&pair.one, &topic, 1, 1);
    pair.two.restart();
    wait_for(&pair.one, &topic, 1, 2);
    pair.one.kill();
    wait_for(&pair.two, &topic, 2, 1);
    assert_eq!(read(&pair.two, &topic), ["a", "b"]);
}

#[test]
fn a_follower_describes_its_producers() {
    let cluster = quick_cluster();
    let (_controller, [leader, follower]) = (cluster.node(CONTROLLER).start(), cluster.start([1, 2]));
    let topic = create_on(&mut leader.client(), new_name(), &[1, 2]);
    let id = new_producer(&mut leader.client());
    produce_at(&mut leader.client(), &topic, 0, Batch::of(&["one"]).by(id, 0, 0).build(), 0);
    let wanted = TopicRequest::default().with_name(topic.name).with_partition_indexes(vec![0]);
    let request = DescribeProducersRequest::default().with_topics(vec![wanted]);
    wait_until("the follower names the producer", || {
        follower.client().call(&request, 0).topics[0].partitions[0]
            .active_producers
            .iter()
            .any(|one| one.producer_id.0 == id)
    });
}

#[test]
fn moves_of_empty_and_idle_partitions_end_on_one_machine() {
    for sync in ["acks", "background"] {
        let cluster = Cluster::separate();
        let _controller = cluster.node(CONTROLLER).start();
        let brokers = [1, 2].map(|id| cluster.node(id).on_this_machine().env("KLAMM_STORAGE_SYNC", sync).start());
        let (name, mut client) = (new_name(), connect(&brokers[0]));
        assert_eq!(client.call(&create_request_on(&name, &[&[1, 2]], &[]), 7).topics[0].error_code, 0);
        let topic = Topic { id: wait_until_led(&mut client, &name).topic_id, name };
        let mut move_to = |id: i32| {
            let moved = vec![ReassignablePartition::default().with_replicas(Some(vec![BrokerId(id)]))];
            let topics = vec![ReassignableTopic::default().with_name(topic.name.clone()).with_partitions(moved)];
            let response = client.call(&AlterPartitionReassignmentsRequest::default().with_topics(topics), 0);
            assert_eq!(response.responses[0].partitions[0].error_code, 0);
            wait_until("the move ends", || partitions(&mut client, &topic)[0].replica_nodes == [BrokerId(id)]);
        };
        move_to(2);
        write(&brokers[1], &topic, Batch::of(&["a"]));
        move_to(1);
        assert_eq!(read(&brokers[0], &topic), ["a"], "{sync}");
    }
}
