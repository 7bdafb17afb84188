//! Leaders that are paused or killed while they use the bucket.

use rustix::process::Signal;

use super::bucket::{Bucket, folder_name};
use super::proxy::{Fault, Held, Moment, Operation};
use super::steps::{self, EARLIEST, Expected};
use super::waits::{TIMEOUT, wait_until};
use crate::external::python::program_in;
use crate::external::worker::Worker;
use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, reserve_address};
use crate::support::nodes::{partitions, quick_cluster, wait_until_in_sync};
use crate::support::requests::{Topic, create_request_on, new_name, wait_until_led};
use crate::support::tiered::{EARLIEST_LOCAL, list_offset};

const LATEST: i64 = -1;

#[test]
fn a_former_leader_that_resumes_before_any_request_cannot_harm_the_bucket() {
    let bucket = Bucket::create();
    let proxies = [bucket.proxy(), bucket.proxy()];
    let cluster = quick_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let former = bucket.connect_with_sweeps(cluster.node(1), &proxies[0]).start();
    let mut successor = bucket.connect_with_sweeps(cluster.node(2), &proxies[1]).start();
    let (mut topics, mut held) = steps::hold_each(&mut former.client(), &[1, 2], &proxies[0], Moment::BeforeStore);
    let renewal = proxies[0].hold("", &[Operation::WriteCluster], Moment::BeforeStore);
    renewal.wait();
    held.push(renewal);
    topics.iter().for_each(|one| wait_until_in_sync(&former, &one.topic, 2));

    former.signal(Signal::STOP);
    take_over(&successor, &mut topics);
    topics.iter().for_each(|one| one.wait_until_tiered(&mut successor.client(), &bucket));
    held.into_iter().for_each(Held::release);
    former.signal(Signal::CONT);
    topics.iter().for_each(|one| wait_until_in_sync(&successor, &one.topic, 2));
    topics.iter().for_each(|one| one.check(&mut successor.client(), &bucket));

    successor.kill();
    take_over(&former, &mut topics);
    topics.iter().for_each(|one| one.check(&mut former.client(), &bucket));
    drop(former);
    bucket.verify();
    assert!(!bucket.objects("topics").iter().any(|name| name.contains("set-aside")));
}

/// Waits until this broker leads, and writes a record to each topic.
fn take_over(broker: &Broker, topics: &mut [Expected]) {
    let mut client = broker.client();
    for one in topics {
        wait_until("the broker leads", || list_offset(&mut client, &one.topic, 0, LATEST).is_ok());
        one.append(&mut client, 1);
    }
}

#[test]
fn the_ledger_holds_when_leaders_die_during_uploads_to_an_unreliable_store() {
    let mut program = program_in("confluent-kafka", "confluent_kafka_faults");
    let bucket = Bucket::create();
    let proxies = [(); 3].map(|()| bucket.proxy());
    let cluster = quick_cluster().on_all([
        "offsets.topic.replication.factor=3",
        "default.replication.factor=3",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS",
    ]);
    let controller = cluster.node(CONTROLLER).start();
    let mut brokers = [0, 1, 2].map(|at| {
        let node = bucket.connect(cluster.node(at as i32 + 1).listen(&reserve_address()), &proxies[at]);
        node.env("KLAMM_TIER_INTERVAL", "1s").start()
    });
    let topic = create_replicated(&brokers[0]);
    program.args([&brokers.each_ref().map(Broker::address).join(","), topic.name.as_str(), "2"]);
    let clients = Worker::start(program.env("NODES", controller.directory()));
    clients.expect_progress(50, TIMEOUT);
    wait_for_offloading(&brokers, &topic);
    for proxy in &proxies {
        let faults = [Fault::LostResponse, Fault::Throttling, Fault::Error];
        let mut faults = faults.into_iter().cycle().flat_map(|fault| [None; 10].into_iter().chain([Some(fault)]));
        proxy.inject(move |_| faults.next().flatten());
    }
    for moment in [Moment::BeforeStore, Moment::AfterStore] {
        let at = partitions(&mut brokers[0].client(), &topic)[0].leader_id.0 as usize - 1;
        let held = proxies[at].hold(&folder_name(&topic), &[Operation::WritePart, Operation::WriteManifest], moment);
        held.wait();
        brokers[at].kill();
        if moment == Moment::BeforeStore {
            brokers[at].wipe();
        }
        clients.expect_progress(50, TIMEOUT);
        held.release();
        brokers[at].restart();
        wait_until_in_sync(&brokers[at], &topic, 3);
    }
    proxies.iter().for_each(|proxy| proxy.repair());
    wait_for_offloading(&brokers, &topic);
    println!("{}", clients.finish());
    bucket.verify();
}

/// Broker 1 is the preferred leader, so it can take over again after it has lost its disk.
fn create_replicated(leader: &Broker) -> Topic {
    let mut client = leader.client();
    let name = new_name();
    let settings = [("remote.storage.enable", "true"), ("local.retention.bytes", "0"), ("segment.ms", "1000")];
    let created = client.call(&create_request_on(&name, &[&[1, 2, 3], &[1, 2, 3]], &settings), 7).topics.remove(0);
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
    Topic { id: wait_until_led(&mut client, &name).topic_id, name }
}

/// Waits until only the bucket has the records that partition 0 has now.
fn wait_for_offloading(brokers: &[Broker], topic: &Topic) {
    let mut clients: Vec<_> = brokers.iter().map(Broker::client).collect();
    let mut offset = |which| clients.iter_mut().find_map(|client| list_offset(client, topic, 0, which).ok());
    let mut end = None;
    wait_until("the records are offloaded", || {
        end = end.or_else(|| offset(LATEST).filter(|end| *end > 0));
        end.is_some() && offset(EARLIEST_LOCAL) >= end && offset(EARLIEST) == Some(0)
    });
}
