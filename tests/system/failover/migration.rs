//! The steps of `docs/operations/migration.md`, while clients work and nodes are killed. `KAFKA_VERSION_MVN` selects the release
//! of Apache Kafka.

use std::time::Duration;

use kafka_protocol::messages::add_raft_voter_request::Listener;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{AddRaftVoterRequest, UpdateFeaturesRequest};

use crate::external::apache_kafka::CLUSTER_ID;
use crate::external::commands::METADATA_QUORUM;
use crate::external::java::Tools;
use crate::failover::cluster::{Cluster, RELEASE, SETTINGS, TIMEOUT, WITH_ACLS, ask, controllers, quorum, voters};
use crate::failover::network::address;
use crate::failover::nodes::{Node, klamm};
use crate::failover::{ONE_AT_A_TIME, ledger, streams};
use crate::support::broker;
use crate::support::certificates::NodeCertificates;
use crate::support::cluster::Role;
use crate::support::process::{Finished, run};
use crate::support::random::Random;
use crate::support::requests::text;

const BROKERS: [u8; 3] = [1, 2, 3];
const OF_KLAMM: [u8; 3] = [11, 12, 13];
/// The controllers of Apache Kafka that take the cluster back.
const OF_KAFKA: [u8; 3] = [21, 22, 23];

fn tools() -> Tools {
    Tools::gather_version(&std::env::var("KAFKA_VERSION_MVN").unwrap_or_else(|_| RELEASE.into()))
}

fn with_voters(ids: &[u8]) -> String {
    format!("{SETTINGS}{WITH_ACLS}{}controller.quorum.voters={}\n", streams::SETTINGS, voters(ids))
}

fn with_bootstrap(ids: &[&[u8]]) -> String {
    format!(
        "{SETTINGS}{WITH_ACLS}{}controller.quorum.bootstrap.servers={}\n",
        streams::SETTINGS,
        controllers(&ids.concat())
    )
}

/// Runs `klamm adopt` or `klamm release` on the directory of a stopped node.
fn convert(verb: &str, node: &Node) -> Finished {
    run(broker::program().arg(verb).arg(node.data()), b"", TIMEOUT)
}

fn start_klamms(cluster: &mut Cluster, predecessors: &[u8], settings: &str) {
    for id in OF_KLAMM {
        let node = cluster.add_node(id, Role::Controller, None, &(with_voters(&OF_KLAMM) + settings));
        node.built
            .format_within(TIMEOUT, &["--cluster-id", CLUSTER_ID, "--take-over-from", &controllers(predecessors)]);
        node.start();
    }
}

/// The first step of `klamm cluster take-over` alone.
fn add_klamm_as_voter(cluster: &mut Cluster) {
    let id = i32::from(OF_KLAMM[0]);
    cluster.wait_until("Klamm is a voter", |_| {
        let Some(quorum) = quorum(1) else { return false };
        if let Some(observer) = quorum.observers.iter().find(|observer| observer.replica_id == id) {
            let listener = Listener::default().with_name(text("CONTROLLER")).with_host(text(&address(OF_KLAMM[0])));
            let request = AddRaftVoterRequest::default().with_cluster_id(None).with_timeout_ms(5000).with_voter_id(id);
            let request = request.with_voter_directory_id(observer.replica_directory_id);
            ask(1, &request.with_listeners(vec![listener.with_port(9093)]), 0);
        }
        quorum.current_voters.iter().any(|voter| voter.replica_id == id)
    });
}

/// Runs a command while a node is killed and restarted.
fn run_with_kill(cluster: &mut Cluster, command: &[&str], (victim, after): (u8, Duration)) {
    println!("{command:?}: node {victim} is killed after {after:?}");
    let finished = std::thread::scope(|scope| {
        let running = scope.spawn(|| klamm(1, command));
        std::thread::sleep(after);
        cluster.node(victim).kill_and_restart();
        running.join().expect("the command can be run")
    });
    print!("{}", finished.errors);
    finished.expect_success(command[1]);
}

#[test]
fn a_running_cluster_of_apache_kafka_becomes_klamm_and_returns() {
    let _alone = ONE_AT_A_TIME.lock();
    let (program, tools) = (ledger::program(), tools());
    let application = streams::program();
    let mut cluster = Cluster::without_nodes(&[BROKERS, OF_KLAMM, OF_KAFKA].concat());
    for id in BROKERS {
        cluster.add_node(id, Role::Both, Some(&tools), &with_voters(&BROKERS)).format(&tools, &[]);
    }
    cluster.start_nodes();
    let (clients, mut random) = (ledger::start(program, &cluster), Random::seeded());
    let application = streams::start(&application, &cluster, &["ledger", "instance=state"]);
    application.expect_progress(50, TIMEOUT);

    // On a busy machine, a replica can be out of sync for a moment, which fails the check.
    cluster.wait_until("the cluster can move", |_| {
        let checked = klamm(1, &["migrate", "check"]);
        print!("{}{}", checked.output, checked.errors);
        checked.succeeded
    });
    let dynamic = FeatureUpdateKey::default().with_feature(text("kraft.version")).with_max_version_level(1);
    let upgrade = UpdateFeaturesRequest::default().with_feature_updates(vec![dynamic]);
    cluster.wait_until("the voters can change", |_| ask(1, &upgrade, 2).is_some_and(|done| done.error_code == 0));
    for id in BROKERS {
        cluster.restart(id, |node, _| {
            assert!(convert("adopt", node).errors.contains("is one of several controllers"));
            node.configure(&with_bootstrap(&[&BROKERS, &OF_KLAMM]));
        });
    }
    start_klamms(&mut cluster, &BROKERS, "");
    add_klamm_as_voter(&mut cluster);
    for id in [OF_KLAMM, BROKERS].concat() {
        println!("node {id} is killed while Klamm is a voter of Apache Kafka");
        cluster.node(id).kill_and_restart();
        cluster.wait_until_settled();
        clients.expect_progress(100, TIMEOUT);
    }
    let kill = (*random.pick(&OF_KLAMM), random.milliseconds(500));
    run_with_kill(&mut cluster, &["cluster", "take-over", &voters(&OF_KLAMM)], kill);
    for id in BROKERS {
        println!("broker {id} becomes Klamm");
        cluster.restart(id, |node, network| {
            convert("adopt", node).expect_success("klamm adopt");
            node.role = Role::Broker;
            node.configure(&with_bootstrap(&[&OF_KLAMM, &OF_KAFKA]));
            node.set_program(network, None);
            node.start_and_kill(random.milliseconds(300));
        });
    }
    application.expect_progress(50, TIMEOUT);

    for id in OF_KAFKA {
        let node = cluster.add_node(id, Role::Controller, Some(&tools), &with_bootstrap(&[&OF_KLAMM, &OF_KAFKA]));
        node.format(&tools, &["--no-initial-controllers"]);
        node.start();
    }
    cluster.wait_until("Apache Kafka's controllers follow", |_| {
        quorum(1).is_some_and(|quorum| quorum.observers.len() == 6)
    });
    let kill = (cluster.active_controller(), random.milliseconds(1000));
    run_with_kill(&mut cluster, &["cluster", "hand-over", "21,22,23"], kill);
    cluster.nodes.retain(|node| !OF_KLAMM.contains(&node.host));
    for id in BROKERS {
        println!("broker {id} becomes Apache Kafka");
        cluster.restart(id, |node, network| {
            convert("release", node).expect_success("klamm release");
            node.set_program(network, Some(&tools));
            node.start_and_kill(random.milliseconds(2000));
        });
    }
    application.expect_progress(50, TIMEOUT);
    println!("{}", application.finish());
    clients.expect_progress(100, TIMEOUT);
    ledger::check(clients, &mut cluster);
}

#[test]
fn the_only_controller_changes_sides_in_place_and_its_loss_does_not_end_a_takeover() {
    let _alone = ONE_AT_A_TIME.lock();
    let (program, tools, only) = (ledger::program(), tools(), OF_KAFKA[0]);
    let mut cluster = Cluster::without_nodes(&[&BROKERS[..], &OF_KLAMM, &[only]].concat());
    let of_brokers = with_bootstrap(&[&[only], &OF_KLAMM]);
    cluster.add_node(1, Role::Broker, None, &of_brokers);
    cluster.add_node(2, Role::Broker, None, &of_brokers);
    cluster.add_node(3, Role::Broker, Some(&tools), &of_brokers).format(&tools, &["--no-initial-controllers"]);
    cluster
        .add_node(only, Role::Controller, Some(&tools), &with_bootstrap(&[&[only]]))
        .format(&tools, &["--standalone"]);
    cluster.start_nodes();
    let clients = ledger::start(program, &cluster);

    for (verb, next) in [("adopt", None), ("release", Some(&tools))] {
        let node = cluster.nodes.last_mut().expect("the controller was added last");
        node.stop();
        convert(verb, node).expect_success(verb);
        node.set_program(&cluster.network, next);
        node.start();
        cluster.restart(2, |_, _| {});
    }

    start_klamms(&mut cluster, &[only], "");
    add_klamm_as_voter(&mut cluster);
    let force = || klamm(1, &["cluster", "take-over", "--force", &voters(&OF_KLAMM)]);
    assert!(force().errors.contains("stop all of them first"));
    cluster.nodes.retain(|node| node.host != only);
    cluster.wait_until("Klamm takes over", |_| force().succeeded);
    assert!(OF_KLAMM.contains(&cluster.active_controller()));
    cluster.restart(2, |_, _| {});
    clients.expect_progress(100, TIMEOUT);
    ledger::check(clients, &mut cluster);
}

/// The settings of nodes that connect to controllers with TLS and client certificates.
fn with_tls(certificates: &NodeCertificates) -> String {
    format!(
        "listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT\nssl.client.auth=required\n\
         super.users=User:ANONYMOUS;User:CN=broker\n{}\n",
        certificates.settings().join("\n")
    )
}

fn voter_ids() -> Option<Vec<u8>> {
    let mut ids: Vec<_> = quorum(1)?.current_voters.iter().map(|voter| voter.replica_id.0 as u8).collect();
    ids.sort_unstable();
    Some(ids)
}

#[test]
fn a_takeover_with_tls_is_undone_halfway_and_then_completed() {
    let _alone = ONE_AT_A_TIME.lock();
    let (program, tools) = (ledger::program(), tools());
    let mut cluster = Cluster::without_nodes(&[BROKERS, OF_KLAMM, OF_KAFKA].concat());
    let certificates = NodeCertificates::for_hosts(&[OF_KLAMM.map(address), OF_KAFKA.map(address)].concat());
    let tls = with_tls(&certificates);
    for id in BROKERS {
        cluster.add_node(id, Role::Broker, None, &(with_bootstrap(&[&OF_KAFKA, &OF_KLAMM]) + &tls));
    }
    let initial = OF_KAFKA.map(|id| format!("{}:directory-of-node-{id}-A", voters(&[id])));
    for id in OF_KAFKA {
        let node = cluster.add_node(id, Role::Controller, Some(&tools), &(with_bootstrap(&[&OF_KAFKA]) + &tls));
        node.format(&tools, &["--initial-controllers", &initial.join(",")]);
    }
    cluster.start_nodes();
    let clients = ledger::start(program, &cluster);

    // The last state from which there is a way back: only Apache Kafka's leader and Klamm are left.
    start_klamms(&mut cluster, &OF_KAFKA, &tls);
    add_klamm_as_voter(&mut cluster);
    let active = cluster.active_controller();
    let removed: Vec<_> = OF_KAFKA.into_iter().filter(|id| *id != active).collect();
    let remove = |id: u8| klamm(1, &["cluster", "remove-controller", &id.to_string()]).succeeded;
    removed.iter().for_each(|id| cluster.wait_until("an old controller is removed", |_| remove(*id)));
    assert_eq!(voter_ids(), Some(vec![OF_KLAMM[0], active]));

    for id in removed {
        let (server, file) = (format!("{}:9092", address(1)), cluster.node(id).built.file().display().to_string());
        let add = ["--bootstrap-server", &server, "--command-config", &file, "add-controller"];
        tools.run(METADATA_QUORUM, &add, "").expect_success("add-controller");
    }
    cluster.wait_until("Klamm is removed", |_| remove(OF_KLAMM[0]));
    OF_KLAMM.into_iter().for_each(|id| cluster.node(id).lose_disk());
    cluster.nodes.retain(|node| !OF_KLAMM.contains(&node.host));
    // Apache Kafka's controllers can elect a leader again.
    cluster.node(active).kill();
    cluster.wait_until("another old controller is active", |_| {
        quorum(1).is_some_and(|quorum| quorum.leader_id != i32::from(active))
    });
    assert_eq!(voter_ids(), Some(OF_KAFKA.into()));
    cluster.node(active).start();
    cluster.wait_until_settled();

    start_klamms(&mut cluster, &OF_KAFKA, &tls);
    klamm(1, &["cluster", "take-over", &voters(&OF_KLAMM)]).expect_success("take-over");
    cluster.nodes.retain(|node| !OF_KAFKA.contains(&node.host));
    cluster.restart(2, |_, _| {});
    assert_eq!(voter_ids(), Some(OF_KLAMM.into()));
    clients.expect_progress(100, TIMEOUT);
    ledger::check(clients, &mut cluster);
}
