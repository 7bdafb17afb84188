//! The limits and quotas of clients do not apply to nodes.

use std::net::TcpStream;

use kafka_protocol::messages::{ApiVersionsRequest, WriteTxnMarkersRequest};

use crate::support::broker::Broker;
use crate::support::certificates::NodeCertificates;
use crate::support::cluster::{CONTROLLER, Cluster};
use crate::support::nodes::{batch, create_on, klamm, partitions, quick_cluster};
use crate::support::raw::Client;
use crate::support::requests::{metadata_request, new_name, produce};
use crate::support::{acls, wait_until};

fn is_served(client: &mut Client) -> bool {
    client.call_unless_killed(&ApiVersionsRequest::default(), 0).is_some()
}

fn leak(address: &str, count: usize) -> Vec<TcpStream> {
    (0..count).map(|_| TcpStream::connect(address).unwrap()).collect()
}

fn wait_for_warning(broker: &Broker, limit: &str) {
    let is_warning = |line: &str| line.contains("reached a connection limit") && line.contains(limit);
    wait_until("the limit is logged", || broker.log().lines().any(is_warning));
}

/// Restarts a follower while clients hold `count` silent connections to its leader. Returns all connections, so that none frees a place.
fn follower_returns(leader: &Broker, follower: &mut Broker, count: usize, limit: &str) -> (Vec<TcpStream>, Client) {
    let mut client = leader.client();
    let topic = create_on(&mut client, new_name(), &[1, 2]);
    follower.stop();
    wait_until("the follower has left", || partitions(&mut client, &topic)[0].isr_nodes.len() == 1);
    assert_eq!(produce(&mut client, 9, &topic, 0, batch("missed")).error_code, 0);
    let leaked = leak(leader.address(), count);
    wait_for_warning(leader, limit);
    follower.restart();
    wait_until("the follower is in sync", || partitions(&mut client, &topic)[0].isr_nodes.len() == 2);
    (leaked, client)
}

fn with_internal_listener(protocol: &str) -> Cluster {
    let protocols =
        format!("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:{protocol}");
    quick_cluster().on_brokers([&protocols, "inter.broker.listener.name=INTERNAL"])
}

#[test]
fn the_listener_between_brokers_has_no_limits() {
    let cluster = with_internal_listener("PLAINTEXT").on_brokers(["max.connections=8", "max.connections.per.ip=8"]);
    let _controller = cluster.node(CONTROLLER).start();
    let [leader, mut follower] = [1, 2].map(|id| cluster.node(id).with_listener("INTERNAL").start());
    follower_returns(&leader, &mut follower, 20, "max.connections");
}

#[test]
fn a_full_listener_for_both_accepts_brokers_and_disconnects_clients() {
    for limit in ["max.connections", "max.connections.per.ip"] {
        let cluster = quick_cluster().on_brokers([format!("{limit}=8")]);
        let [_controller, leader, mut follower] = cluster.start([CONTROLLER, 1, 2]);
        let leaked = follower_returns(&leader, &mut follower, 100, limit);
        let more = leak(leader.address(), 8);
        assert!(!is_served(&mut leader.client()));
        drop((leaked, more));
        wait_until("clients are served again", || is_served(&mut leader.client()));
    }
}

#[test]
#[cfg(target_os = "linux")]
fn clients_cannot_take_the_last_descriptors_from_brokers() {
    let cluster = quick_cluster();
    let [_controller, mut follower] = cluster.start([CONTROLLER, 2]);
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", "ulimit -n 320 && exec \"$@\"", "sh"]);
    let leader = cluster.node(1).start_under(shell);
    follower_returns(&leader, &mut follower, 320, "file descriptors");
}

#[test]
fn beyond_a_limit_a_broker_is_recognized_under_tls() {
    let certificates = NodeCertificates::new();
    let cluster = with_internal_listener("SSL").on_brokers(certificates.settings()).on_brokers(["max.connections=2"]);
    let _controller = cluster.node(CONTROLLER).start();
    let broker = cluster.node(1).listen("INTERNAL://127.0.0.1:0").start();
    let _leaked = leak(broker.address(), 3);
    wait_for_warning(&broker, "max.connections");
    let lists_topics = |client_id| {
        let settings = [
            "security.protocol=SSL",
            "enable.ssl.certificate.verification=false",
            "request.timeout.ms=3000",
            client_id,
        ];
        let mut arguments = vec!["topic", "list", "-b", broker.address()];
        arguments.extend(settings.into_iter().flat_map(|setting| ["-X", setting]));
        klamm(&arguments).code == Some(0)
    };
    assert!(lists_topics("client.id=broker-2"));
    assert!(!lists_topics("client.id=application"));
}

#[test]
#[cfg(target_os = "linux")]
fn the_client_id_of_a_broker_is_not_enough() {
    let cluster = quick_cluster().on_all(acls::SETTINGS).on_brokers(["max.connections.per.ip=2"]);
    let [_controller, broker] = cluster.start([CONTROLLER, 1]);
    acls::allow_only_localhost(broker.address());
    let request = Client::connect_as(broker.address(), "broker-2").frame(&ApiVersionsRequest::default(), 0);
    let served = |host: [u8; 4]| {
        let connect = |_| {
            let mut client = Client::connect_from(host.into(), broker.address());
            client.send_bytes_that_may_be_refused(&request);
            client.receive_frame().map(|_| client)
        };
        Vec::from_iter((0..5).filter_map(connect)).len()
    };
    wait_until("the limit holds for a host without ClusterAction", || served([127, 0, 0, 2]) == 2);
    assert_eq!(served([127, 0, 0, 1]), 5);
}

#[test]
fn rates_and_quotas_apply_only_to_clients() {
    let [_controller, broker] = quick_cluster().start([CONTROLLER, 1]);
    let set_quota = |entity, quota| {
        let set =
            klamm(&["quota", "set", entity, "<default>", quota, "-b", broker.address(), "-X", "client.id=broker-2"]);
        assert_eq!(set.code, Some(0), "{}", set.errors);
    };
    let is_throttled = |client: &mut Client| client.call(&metadata_request(&[]), 12).throttle_time_ms > 0;
    set_quota("--user", "request_percentage=0.001");
    wait_until("clients are throttled", || is_throttled(&mut broker.client()));
    wait_until("the quota is logged", || broker.log().contains("client reached a quota"));
    // The response has no throttle time, but each would mute the connection for a second.
    let mut coordinator = broker.client();
    let since = std::time::Instant::now();
    (0..20).for_each(|_| drop(coordinator.call(&WriteTxnMarkersRequest::default(), 1)));
    assert!(since.elapsed().as_secs() < 10);

    set_quota("--ip", "connection_creation_rate=1");
    wait_until("clients are disconnected", || !is_served(&mut broker.client()));
    wait_for_warning(&broker, "connection_creation_rate");
    for _ in 0..20 {
        assert!(!is_throttled(&mut Client::connect_as(broker.address(), "broker-2")));
    }
}
