//! A broker that cannot reach the controller or another broker, while the others can.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kafka_protocol::messages::{BrokerId, DescribeClusterRequest, TransactionalId};

use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Node, reserve_address};
use crate::support::nodes::{
    BROKER_SETTINGS, back_up, batch, create_on, klamm, partitions, quick_cluster, replicated, wait_until_in_sync, write,
};
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, metadata_request, new_name, produce_request};
use crate::support::transactions::{find_coordinator, init};
use crate::support::{readiness, wait_until};

const OFFSET_OUT_OF_RANGE: i16 = 1;
const NOT_LEADER: i16 = 6;

/// A controller behind a proxy, which can close all connections of broker 1.
struct Proxied {
    controller: Broker,
    address: String,
    is_cut: Arc<AtomicBool>,
}

impl Proxied {
    fn start() -> Proxied {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = listener.local_addr().expect("the listener is bound").to_string();
        let advertised = format!("advertised.listeners=CONTROLLER://{address}");
        let controller = quick_cluster().node(CONTROLLER).set([advertised]).start();
        let is_cut = proxy(listener, controller.address().to_owned());
        Proxied { controller, address, is_cut }
    }

    fn broker(&self, id: i32) -> Node {
        Node::broker(id, &self.address).set(BROKER_SETTINGS)
    }
}

/// Forwards connections to `target`. Returns the switch that cuts broker 1 off.
fn proxy(listener: TcpListener, target: String) -> Arc<AtomicBool> {
    let is_cut = Arc::new(AtomicBool::new(false));
    let cut = is_cut.clone();
    std::thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let Ok(server) = TcpStream::connect(&target) else { continue };
            let back = (server.try_clone().unwrap(), client.try_clone().unwrap());
            for (from, to) in [(client, server), back] {
                let cut = cut.clone();
                std::thread::spawn(move || copy(from, to, &cut));
            }
        }
    });
    is_cut
}

/// Copies bytes until a request has the client id of broker 1 during a cut.
fn copy(mut from: TcpStream, mut to: TcpStream, is_cut: &AtomicBool) {
    let mut buffer = [0; 16 << 10];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        let is_of_first = buffer[..count].windows(8).any(|bytes| bytes == b"broker-1");
        if (is_of_first && is_cut.load(Ordering::Relaxed)) || to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}

/// A partition that broker 1 leads.
fn led_by_first(first: &Broker, topic: &Topic) -> i32 {
    let partitions = partitions(&mut Client::connect(first.address()), topic);
    partitions.iter().find(|partition| partition.leader_id.0 == 1).expect("leaders are spread").partition_index
}

fn write_to_leader_alone(broker: &Broker, topic: &Topic, index: i32) -> i16 {
    let request = produce_request(9, topic, &[(index, batch("acks=1"))]).with_acks(1);
    Client::connect(broker.address()).call(&request, 9).responses[0].partition_responses[0].error_code
}

#[test]
fn a_replaced_leader_learns_from_other_brokers_and_sends_clients_on() {
    let mut proxied = Proxied::start();
    let brokers = [1, 2, 3].map(|id| proxied.broker(id).with_console().start());
    let [one, two, three] = &brokers;
    let topic = replicated(&[one], 3);
    wait_until_in_sync(one, &topic, 3);
    write(&[one, two, three], &topic, "first");
    let index = led_by_first(one, &topic);

    proxied.is_cut.store(true, Ordering::Relaxed);
    let leader =
        |broker: &Broker| partitions(&mut Client::connect(broker.address()), &topic)[index as usize].leader_id.0;
    wait_until("another leader is elected", || leader(two) != 1);
    wait_until("the former leader refuses records", || write_to_leader_alone(one, &topic, index) == NOT_LEADER);
    // Its lease can end before it has found the successor.
    wait_until("it sends consumers on", || fetch(&mut one.client(), 12, &topic, index, 0).error_code == NOT_LEADER);
    assert_eq!(leader(one), leader(two));
    assert!(readiness(&one.console()).contains("503"));

    proxied.is_cut.store(false, Ordering::Relaxed);
    wait_until("the broker is ready", || readiness(&one.console()).contains("is ready"));
    wait_until_in_sync(one, &topic, 3);

    proxied.controller.kill();
    for broker in [two, three] {
        wait_until("heartbeats fail", || broker.log().contains("could not send a heartbeat"));
    }
    write(&[one, two, three], &topic, "without any controller");
    assert!(brokers.iter().all(|broker| readiness(&broker.console()).contains("is ready")));
}

#[test]
fn a_backup_does_not_trust_the_isrs_of_a_broker_that_is_cut_off() {
    let proxied = Proxied::start();
    let brokers = [1, 2, 3].map(|id| proxied.broker(id).set(["transaction.state.log.num.partitions=1"]).start());
    let topic = replicated(&[&brokers[0]], 3);
    let name = TransactionalId("pay".into());
    wait_until("the producer is initialized", || {
        brokers[0].client().call(&find_coordinator(&name), 3);
        brokers.iter().any(|broker| broker.client().call(&init(&name, 60_000), 4).error_code == 0)
    });
    let is_backed_up = || back_up(&brokers[0], &[]).1.succeeded;
    wait_until("the broker is backed up", is_backed_up);

    proxied.is_cut.store(true, Ordering::Relaxed);
    wait_until_in_sync(&brokers[1], &topic, 2);
    let (_, refused) = back_up(&brokers[0], &[]);
    assert!(!refused.succeeded && refused.errors.contains("cannot confirm"), "{}", refused.errors);
    proxied.is_cut.store(false, Ordering::Relaxed);
    wait_until("the broker is backed up again", is_backed_up);

    back_up(&proxied.controller, &[]).1.expect_success("all partitions are on the same brokers");
    create_on(&mut brokers[0].client(), new_name(), &[1]);
    assert!(back_up(&brokers[0], &[]).1.errors.contains("broker 2 has no in-sync replica"));
}

#[test]
fn a_broker_that_starts_without_a_controller_takes_records_only_if_it_is_the_only_replica() {
    let proxied = Proxied::start();
    let [mut one, two, three] = [1, 2, 3].map(|id| proxied.broker(id).start());
    let [shared, own] = [3, 1].map(|replicas| replicated(&[&one], replicas));
    wait_until_in_sync(&one, &shared, 3);
    let [shared_index, own_index] = [&shared, &own].map(|topic| led_by_first(&one, topic));
    proxied.is_cut.store(true, Ordering::Relaxed);
    one.kill();
    one.restart();
    assert_eq!(led_by_first(&one, &shared), shared_index, "the stored metadata is old");
    assert_eq!(write_to_leader_alone(&one, &shared, shared_index), NOT_LEADER);
    assert_eq!(write_to_leader_alone(&one, &own, own_index), 0);

    proxied.is_cut.store(false, Ordering::Relaxed);
    wait_until("the broker follows the controller", || {
        partitions(&mut Client::connect(one.address()), &shared)[shared_index as usize].leader_id.0 != 1
    });
    let later = replicated(&[&two], 3);
    write(&[&two, &one, &three], &later, "confirmed");
}

#[test]
fn a_leader_that_may_have_been_replaced_does_not_make_consumers_reset_their_offsets() {
    let mut proxied = Proxied::start();
    let brokers = [1, 2, 3].map(|id| proxied.broker(id).start());
    let one = &brokers[0];
    let [shared, own] = [3, 1].map(|replicas| replicated(&[one], replicas));
    wait_until_in_sync(one, &shared, 3);
    let [shared_index, own_index] = [&shared, &own].map(|topic| led_by_first(one, topic));
    let error_at =
        |topic, index, offset| fetch(&mut Client::connect(one.address()), 12, topic, index, offset).error_code;
    wait_until("the offset is out of range", || error_at(&shared, shared_index, 100) == OFFSET_OUT_OF_RANGE);

    // Broker 1 cannot tell this from a cut, behind which another leader appends records.
    proxied.controller.kill();
    wait_until("the consumer must retry", || error_at(&shared, shared_index, 100) == NOT_LEADER);
    assert_eq!(error_at(&shared, shared_index, 0), 0);
    assert_eq!(error_at(&own, own_index, 100), OFFSET_OUT_OF_RANGE, "no other broker can have the offset");
}

#[test]
fn a_fenced_broker_lists_itself_in_metadata() {
    let proxied = Proxied::start();
    // After it was fenced, its next heartbeat comes too late for this test.
    let broker = proxied.broker(1).set(["broker.heartbeat.interval.ms=600000"]).start();
    let mut client = Client::connect(broker.address());
    wait_until("the broker is fenced", || client.call(&DescribeClusterRequest::default(), 1).brokers.is_empty());
    let listed = client.call(&metadata_request(&[]), 12).brokers;
    assert_eq!(listed.iter().map(|broker| broker.node_id).collect::<Vec<_>>(), [BrokerId(1)]);
}

#[test]
fn cluster_health_names_a_failed_link_until_it_is_repaired() {
    let cluster = quick_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let advertised = format!("advertised.listeners=PLAINTEXT://{}", listener.local_addr().unwrap());
    let address = reserve_address();
    let is_cut = proxy(listener, address.clone());
    let one = cluster.node(1).start();
    let _two = cluster.node(2).listen(&format!("PLAINTEXT://{address}")).set([advertised]).start();
    let health = || klamm(&["cluster", "health", "-b", one.address()]);
    is_cut.store(true, Ordering::Relaxed);
    wait_until("only the failed direction is named", || {
        let found = health();
        let is_named = found.output.contains("broker 1 does not reach broker 2");
        is_named && found.code == Some(1) && !found.output.contains("broker 2 does not reach")
    });
    is_cut.store(false, Ordering::Relaxed);
    wait_until("the cluster is healthy", || health().succeeded);
}
