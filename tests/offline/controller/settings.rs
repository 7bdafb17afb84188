//! Clusters with settings that are common with Apache Kafka, and with common mistakes.

use std::fs;

use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{TopicName, UpdateFeaturesRequest};

use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster, Node, concurrently};
use crate::support::nodes::{COMBINED_SETTINGS, klamm, quick_cluster, replicated, wait_until_in_sync, write};
use crate::support::raw::Client;
use crate::support::requests::{feature_levels, metadata_request, new_name, topic_name};
use crate::support::wait_until;

/// The numbers of partitions and replicas of a topic that this broker creates automatically.
fn automatic_topic(broker: &Broker, name: &TopicName) -> (usize, usize) {
    let mut client = Client::connect(broker.address());
    let request = metadata_request(&[name]).with_allow_auto_topic_creation(true);
    wait_until("the topic exists", || client.call(&request, 12).topics[0].error_code == 0);
    let partitions = client.call(&request, 12).topics.remove(0).partitions;
    (partitions.len(), partitions[0].replica_nodes.len())
}

#[test]
fn an_automatic_topic_gets_the_defaults_of_the_broker_that_sets_them() {
    let cluster = quick_cluster().on_controllers(["num.partitions=2"]);
    let [_controller, without] = cluster.start([CONTROLLER, 1]);
    let with =
        cluster.node(2).set(["num.partitions=3", "default.replication.factor=2", "min.insync.replicas=2"]).start();
    assert_eq!(automatic_topic(&with, &new_name()), (3, 2));
    assert_eq!(automatic_topic(&without, &new_name()), (2, 1));
    assert!(with.log().contains("min.insync.replicas=2 has no effect, because the cluster has the value 1"));
}

#[test]
fn metadata_creates_an_internal_topic_with_its_own_settings() {
    let cluster = quick_cluster().on_brokers(["offsets.topic.num.partitions=3", "offsets.topic.replication.factor=2"]);
    let [_controller, broker, _other] = cluster.start([CONTROLLER, 1, 2]);
    assert_eq!(automatic_topic(&broker, &topic_name("__consumer_offsets")), (3, 2));
}

#[test]
fn the_log_names_a_shared_address_and_a_shared_id() {
    let cluster = quick_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let brokers = [1, 2].map(|id| cluster.node(id).set(["advertised.listeners=PLAINTEXT://localhost:1"]).start());
    for broker in &brokers {
        wait_until("both warn", || broker.log().contains("another broker advertises the same address"));
    }

    let twin = cluster.node(1).spawn();
    wait_until("the second broker 1 warns", || twin.log().contains("another broker has registered with this node.id"));
}

#[test]
fn the_log_names_a_controller_that_has_the_id_of_another_one() {
    let cluster = Cluster::combined().on_all(COMBINED_SETTINGS);
    let first = cluster.node(1).env("CLUSTER_ID", "ours").spawn();
    // Its settings were copied from node 2.
    let voters =
        format!("controller.quorum.voters=1@{},2@{}", cluster.controller_address(1), cluster.controller_address(3));
    let _third = Node::new(2).set(COMBINED_SETTINGS).set([voters]).env("CLUSTER_ID", "ours").spawn();
    wait_until("node 1 names the cause", || first.log().contains("has node.id 2 instead of 3"));
}

#[test]
fn initial_controllers_with_two_replicas_and_separate_metadata_take_writes_while_one_is_down() {
    // The nodes take only their addresses from the cluster, and their roles from the environment.
    let cluster = Cluster::dynamic();
    let nodes = [1, 2, 3].map(|id| {
        let node = Node::new(id).set(COMBINED_SETTINGS);
        let metadata = node.directory().join("metadata");
        node.env("KAFKA_METADATA_LOG_DIR", metadata)
            .env("KAFKA_PROCESS_ROLES", "controller,broker")
            .env("KAFKA_INITIAL_CONTROLLERS", cluster.voters().replace(',', ":MvDxzVmcRsaTz33bUuRU6A,"))
            .env("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", cluster.bootstrap_servers())
            .env("KAFKA_DEFAULT_REPLICATION_FACTOR", "2")
            .env("KAFKA_KRAFT_CLUSTER_ID", "ours")
    });
    let [mut one, two, three] = concurrently(nodes, Node::start);
    assert!(fs::read_to_string(three.data().join("meta.properties")).unwrap().contains("cluster.id=ours\n"));
    assert!(one.directory().join("metadata/__cluster_metadata-0/quorum-state").exists());
    assert!(!one.data().join("__cluster_metadata-0").exists());
    let topic = replicated(&[&two], -1);
    wait_until_in_sync(&two, &topic, 2);
    let inherit = ["config", "set", "topic", topic.name.as_str(), "min.insync.replicas=", "-b", two.address()];
    klamm(&inherit).expect_success("klamm config set");
    assert!(one.stop().0.success());
    write(&[&two, &three], &topic, "one replica is enough");

    let file = one.directory().join("server.properties");
    let running = two.directory().join("metadata");
    fs::write(&file, format!("log.dirs={}\nmetadata.log.dir={}", one.data().display(), running.display())).unwrap();
    let refused = klamm(&["cluster", "recover", "--yes", "--config", file.to_str().unwrap()]);
    assert!(refused.errors.contains("is in use by another process"), "{}", refused.errors);
}

#[test]
fn a_separate_metadata_log_is_verified_and_backed_up_with_its_data_directory() {
    let directory = tempfile::tempdir().unwrap();
    let setting = format!("metadata.log.dir={}", directory.path().join("metadata").display());
    let mut broker = Broker::start_in(directory, &[&setting]);
    let topic = replicated(&[&broker], 1);
    broker.kill_and_restart(&[&setting]);
    write(&[&broker], &topic, "after a restart");
    assert!(broker.stop().0.success());

    let (data, copy) = (broker.data().display().to_string(), tempfile::tempdir().unwrap());
    klamm(&["backup", &data, copy.path().join("data").to_str().unwrap()]).expect_success("klamm backup");
    write(&[&Broker::start_in(copy, &[])], &topic, "in the backup");
    assert!(klamm(&["release", &data]).errors.contains("its metadata log is elsewhere"));
    klamm(&["log", "verify", "--data-dir", &data]).expect_success("klamm log verify");
    let (directory, log) = Broker::try_start_in(broker.into_directory(), &[]).err().expect("the setting is missing");
    assert!(log.contains("Correct metadata.log.dir"), "{log}");
    fs::remove_dir_all(directory.path().join("metadata")).unwrap();
    assert_eq!(klamm(&["log", "verify", "--data-dir", &data]).code, Some(1));
}

#[test]
fn the_options_of_kafka_storage_give_a_new_cluster_its_users_and_features() {
    for roles in [
        &[][..],
        &["controller.listener.names=CONTROLLER", "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"],
    ] {
        let directory = tempfile::tempdir().unwrap();
        let (data, file) = (directory.path().join("data"), directory.path().join("server.properties"));
        let settings =
            format!("listeners=PLAINTEXT://127.0.0.1:0\n{}\nlog.dirs={}\n", roles.join("\n"), data.display());
        fs::write(&file, settings).unwrap();
        let file = file.to_str().unwrap();
        let user = "SCRAM-SHA-512=[name=alice,password=alice-secret]";
        let options = ["-c", file, "-g", "-s", "-r", "4.1", "-f", "transaction.version=1", "--add-scram", user];
        klamm(&[&["format", "-t", "first"], &options[..]].concat()).expect_success("klamm format");
        let again = klamm(&[&["format", "-t", "second"], &options[..]].concat());
        assert!(again.code == Some(0) && again.output.contains("cluster first already"), "{}", again.errors);

        let mut serve = std::process::Command::new(env!("CARGO_BIN_EXE_klamm"));
        serve.args(["serve", "--config", file]);
        let (broker, _) = Broker::start_by(directory, serve);
        let mut client = Client::connect(broker.address());
        let features = ["metadata.version", "share.version", "transaction.version", "group.version"];
        assert_eq!(feature_levels(&mut client, features), [27, 0, 1, 1]);
        assert!(klamm(&["user", "list", "-b", broker.address()]).output.contains("alice"));
    }
}

#[test]
fn a_directory_for_kafka_4_3_keeps_its_metadata_version_until_it_is_raised() {
    const FEATURE: &str = "metadata.version";
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("server.properties");
    fs::write(&file, format!("log.dirs={}/data\n", directory.path().display())).unwrap();
    klamm(&["format", "-c", file.to_str().unwrap(), "-r", "4.3"]).expect_success("klamm format");
    let mut broker = Broker::start_in(directory, &[]);
    broker.kill_and_restart(&[]);
    assert_eq!(feature_levels(&mut broker.client(), [FEATURE]), [30]);

    let update = FeatureUpdateKey::default().with_feature(FEATURE.into()).with_max_version_level(33);
    let request = UpdateFeaturesRequest::default().with_feature_updates(vec![update]);
    assert_eq!(broker.client().call(&request, 2).error_code, 0);
    wait_until("the level is raised", || feature_levels(&mut broker.client(), [FEATURE]) == [33]);
    broker.assert_logged_change("changed feature");
    broker.kill_and_restart(&[]);
    assert_eq!(feature_levels(&mut broker.client(), [FEATURE]), [33]);
}

#[test]
fn a_node_without_initial_controllers_waits_for_the_standalone_one() {
    let cluster = Cluster::dynamic().on_all(["controller.quorum.fetch.timeout.ms=500"]);
    let bootstrap = format!("controller.quorum.bootstrap.servers={}", cluster.controller_address(1));
    let formatted = |id, option| cluster.node(id).set([&bootstrap]).format(&["-t", "ours", option]);
    let two = formatted(2, "--no-initial-controllers");
    let log = two.directory().join("broker.log");
    let two = std::thread::spawn(move || two.start());
    wait_until("node 2 waits", || {
        fs::read_to_string(&log).is_ok_and(|log| log.contains("waiting for other controllers"))
    });
    let one = formatted(1, "--standalone").start();
    let two = two.join().unwrap();
    write(&[&one, &two], &replicated(&[&two], 2), "in one cluster");
}

/// The variable stays set, so the first node cannot tell its first start from one with a new disk.
#[test]
fn a_node_that_is_standalone_by_a_variable_founds_no_cluster_while_a_bootstrap_server_is_silent() {
    for cluster_id in [None, Some("ours")] {
        let cluster = Cluster::dynamic().on_all(["controller.quorum.fetch.timeout.ms=500"]);
        let spawn = |id, option: &str| {
            let node = cluster.node(id).env("STORAGE_FORMAT_ARGS", option);
            cluster_id.into_iter().fold(node, |node, cluster_id| node.env("CLUSTER_ID", cluster_id)).spawn()
        };
        let one = spawn(1, "--standalone");
        let two = spawn(2, "--no-initial-controllers");
        wait_until("node 1 waits", || one.log().contains("may belong to an existing cluster"));
        let three = spawn(3, "--no-initial-controllers");
        for node in [&one, &two, &three] {
            wait_until("the node joins", || node.log().contains("listening; clients connect"));
        }
    }
}

#[test]
fn a_single_broker_stores_min_insync_replicas_with_eligible_leader_replicas() {
    const ELR: &str = "eligible.leader.replicas.version";
    for level in [0, 1] {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("server.properties");
        fs::write(&file, format!("log.dirs={}/data\n", directory.path().display())).unwrap();
        klamm(&["format", "-c", file.to_str().unwrap(), "-f", &format!("{ELR}={level}")]).expect_success("format");
        let mut broker = Broker::start_in(directory, &["min.insync.replicas=2"]);
        let stored = |broker: &Broker| {
            let shown = klamm(&["config", "show", "broker", "", "-b", broker.address()]).expect_success("config show");
            let line = shown.lines().find(|line| line.contains("min.insync.replicas"));
            line.and_then(|line| line.chars().find(char::is_ascii_digit))
        };
        if level == 0 {
            assert_eq!(stored(&broker), None);
            let update = FeatureUpdateKey::default().with_feature(ELR.into()).with_max_version_level(1);
            let request = UpdateFeaturesRequest::default().with_feature_updates(vec![update]);
            assert_eq!(broker.client().call(&request, 2).error_code, 0);
        }
        broker.kill_and_restart(&[]);
        assert_eq!(stored(&broker), Some('2'), "formatted with level {level}");
        assert_eq!(feature_levels(&mut broker.client(), [ELR]), [1]);
    }
}

#[test]
fn a_single_broker_whose_data_volume_is_missing_starts_only_after_a_recovery() {
    let directory = tempfile::tempdir().unwrap();
    let setting = format!("metadata.log.dir={}", directory.path().join("metadata").display());
    let mut broker = Broker::start_in(directory, &[&setting]);
    klamm(&["topic", "create", "orders", "-b", broker.address()]).expect_success("create");
    broker.stop();
    let (data, file) = (broker.data(), broker.directory().join("server.properties"));
    fs::remove_dir_all(&data).unwrap();
    let (directory, log) = Broker::try_start_in(broker.into_directory(), &[&setting]).err().expect("it refuses");
    assert!(log.contains("Mount the data volume"), "{log}");
    fs::write(&file, format!("log.dirs={}\n{setting}", data.display())).unwrap();
    klamm(&["cluster", "recover", "--yes", "--config", file.to_str().unwrap()]).expect_success("recover");
    let broker = Broker::start_in(directory, &[&setting]);
    klamm(&["topic", "describe", "orders", "-b", broker.address()]).expect_success("describe");
}
