//! The procedures of docs/operations/recovery.md, and first starts that must not found a second cluster.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use crate::support::broker::{Broker, DATA, command};
use crate::support::cluster::{CONTROLLER, Cluster, Node, concurrently, reserve_address};
use crate::support::files::directory;
use crate::support::nodes::{
    CONTROLLER_SETTINGS, id_of, membership, partitions, quick_cluster, replicated, start_broker, start_controller,
    wait_until_in_sync, write,
};
use crate::support::process::{Finished, run};
use crate::support::programs::advice::{follow, follow_last_line, wait_for_finding};
use crate::support::programs::shell::Shell;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, new_producer, set, values};
use crate::support::wait_until;

const QUICK: [&str; 3] =
    ["broker.session.timeout.ms=1500", "broker.heartbeat.interval.ms=200", "controller.quorum.fetch.timeout.ms=800"];
const METADATA: &str = "data/__cluster_metadata-0";
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// Three combined nodes at addresses of their own.
fn new_site() -> Cluster {
    Cluster::combined().on_all(QUICK)
}

/// Starts nodes in these directories at once, and waits until all are ready.
fn start_in<const N: usize>(site: &Cluster, nodes: [(i32, TempDir); N]) -> [Broker; N] {
    concurrently(nodes, |(id, directory)| site.node(id).in_directory(directory).start())
}

/// A new cluster with a topic that has a record in each partition.
fn found(site: &Cluster) -> ([Broker; 3], Topic) {
    let nodes = site.start([1, 2, 3]);
    let topic = replicated(&[&nodes[0]], 3);
    nodes.iter().for_each(|node| wait_until_in_sync(node, &topic, 3));
    write(&nodes.each_ref(), &topic, "first");
    (nodes, topic)
}

fn empty() -> TempDir {
    tempfile::tempdir().unwrap()
}

fn klamm(arguments: &[&str]) -> Finished {
    run(Command::new(env!("CARGO_BIN_EXE_klamm")).args(arguments), b"", COMMAND_TIMEOUT)
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Writes a last record to each partition, and checks all records.
fn expect_records(nodes: &[&Broker], topic: &Topic, earlier: &[&str]) {
    nodes.iter().for_each(|node| wait_until_in_sync(node, topic, 3));
    write(nodes, topic, "last");
    for partition in partitions(&mut Client::connect(nodes[0].address()), topic) {
        let leader = nodes.iter().find(|node| id_of(node) == partition.leader_id.0).expect("it runs");
        let mut read = values(&fetch(&mut Client::connect(leader.address()), 12, topic, partition.partition_index, 0));
        // A record whose response was lost may exist twice.
        read.dedup();
        assert_eq!(read, [earlier, &["last"]].concat());
    }
}

#[test]
fn the_only_voter_skips_leader_epochs_each_time_that_it_is_recovered() {
    let site = new_site();
    let ([one, two, three], topic) = found(&site);
    let data = two.data();
    let [_, survivor, _] = [one, two, three].map(Broker::into_directory);
    let recover = |more: &[&str]| klamm(&[&["cluster", "recover", "--data-dir", text(&data)][..], more].concat());
    recover(&["--yes"]).expect_success("recover");
    assert_eq!(recover(&[]).code, Some(2), "it asks first");
    for _ in 0..2 {
        recover(&["--yes"]).expect_success("recover");
    }
    let [two] = start_in(&site, [(2, survivor)]);
    let epochs: Vec<i32> =
        partitions(&mut Client::connect(two.address()), &topic).iter().map(|one| one.leader_epoch).collect();
    // The second of three voters skips 20,000 epochs, and an only one 10,000. Each recovery adds up to 5,000.
    assert!(!epochs.is_empty() && epochs.iter().all(|epoch| (40_000..56_000).contains(epoch)), "{epochs:?}");
}

#[test]
fn after_a_recovery_a_replica_that_was_in_sync_waits_for_the_others_even_if_unclean_elections_are_allowed() {
    let site = &new_site().on_all(["unclean.leader.election.enable=true"]);
    let ([one, two, three], topic) = found(site);
    let data = three.data();
    let outdated = three.into_directory();
    wait_until_in_sync(&one, &topic, 2);
    set(&mut one.client(), &topic, "min.insync.replicas", Some("2"));
    write(&[&one, &two], &topic, "second");
    let [one, two] = [one, two].map(Broker::into_directory);
    for directory in [&one, &two] {
        std::fs::remove_dir_all(directory.path().join(METADATA)).unwrap();
    }
    klamm(&["cluster", "recover", "--yes", "--data-dir", text(&data)]).expect_success("recover");

    let [three] = start_in(site, [(3, outdated)]);
    wait_until("the partitions wait", || three.log().contains("partitions stay without a leader"));
    assert!(partitions(&mut three.client(), &topic).iter().all(|one| one.leader_id.0 == -1));
    let [one, two] = start_in(site, [(1, one), (2, two)]);
    expect_records(&[&one, &two, &three], &topic, &["first", "second"]);
}

#[test]
fn a_data_directory_can_be_named_beside_a_file_with_the_metadata_directory() {
    let metadata = empty();
    let setting = format!("metadata.log.dir={}", text(metadata.path()));
    let controller = start_controller(empty(), "127.0.0.1:0", &[&setting]);
    let data = controller.data();
    let directory = controller.into_directory();
    let file = directory.path().join("recover.properties");
    std::fs::write(&file, setting).unwrap();
    let recover = |more: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
        command.current_dir(directory.path()).args(["cluster", "recover", "--yes"]).args(more);
        run(&mut command, b"", COMMAND_TIMEOUT)
    };
    let refused = recover(&["--config", text(&file)]);
    assert!(refused.code == Some(1) && refused.errors.contains("--data-dir"), "{}", refused.errors);
    assert!(recover(&["--data-dir", text(&data)]).errors.contains("This continues from offset"));
    recover(&["--config", text(&file), "--data-dir", text(&data)]).expect_success("recover");
}

#[test]
fn a_cluster_continues_from_one_survivor_and_a_former_voter_stops() {
    let site = new_site();
    let ([one, two, three], topic) = found(&site);
    klamm(&["topic", "create", "single", "-p", "3", "-r", "1", "-b", two.address()]).expect_success("topic create");
    let data = two.data();
    let recover = |more: &[&str]| klamm(&[&["cluster", "recover", "--data-dir", text(&data)][..], more].concat());
    assert_eq!(recover(&["--yes"]).code, Some(1), "the node is running");
    let [former, survivor, _] = [one, two, three].map(Broker::into_directory);
    let unconfirmed = recover(&[]);
    assert_eq!(unconfirmed.code, Some(2));
    assert!(unconfirmed.errors.contains("removes these voters: 1, 3"), "{}", unconfirmed.errors);
    let lost = unconfirmed.errors.lines().find(|line| line.contains("only the removed nodes have"));
    assert_eq!(lost.map(|line| line.matches("single-").count()), Some(2), "{}", unconfirmed.errors);
    let advice = recover(&["--yes"]).expect_success("recover");
    assert!(advice.contains("node 2 is the only voter. Start it"), "{advice}");
    let [two] = start_in(&site, [(2, survivor)]);
    let epochs: Vec<i32> =
        partitions(&mut Client::connect(two.address()), &topic).iter().map(|one| one.leader_epoch).collect();
    assert!(epochs.iter().all(|epoch| *epoch > 1000), "the former voters may have used {epochs:?}");

    let former = site.node(1).in_directory(former);
    let returned = run(&mut former.command(), b"", COMMAND_TIMEOUT);
    assert_eq!(returned.code, Some(1));
    assert!(returned.errors.contains("`klamm cluster recover` has continued without it"), "{}", returned.errors);
    follow_last_line(&returned.errors);
    let [one, three] = concurrently([former, site.node(3)], Node::start);
    let shell = Shell::new(three.address());
    let report = wait_for_finding(&shell, "broker 3 has another data directory");
    let elected = follow(&shell, report.lines().last().unwrap()).expect_success("the election");
    assert!(elected.contains("unknown"), "{elected}");
    expect_records(&[&one, &two, &three], &topic, &["first"]);
}

#[test]
fn a_node_with_a_damaged_metadata_log_joins_again_with_its_partitions() {
    let site = new_site();
    let ([one, two, mut three], topic) = found(&site);
    let create = [
        "topic",
        "create",
        "single",
        "--partitions",
        "3",
        "-r",
        "1",
        "-c",
        "min.insync.replicas=1",
        "-b",
        one.address(),
    ];
    klamm(&create).expect_success("topic create");
    for index in ["0", "1", "2"] {
        let mut produce = Command::new(env!("CARGO_BIN_EXE_klamm"));
        produce.args(["produce", "single", "-p", index, "-b", one.address()]);
        run(&mut produce, b"only copy\n", COMMAND_TIMEOUT).expect_success("produce");
    }
    assert!(three.stop().0.success());
    let directory = three.into_directory();
    let identity = std::fs::read(directory.path().join("data/meta.properties")).unwrap();
    let segment = directory.path().join(METADATA).join("00000000000000000000.log");
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[100] ^= 1;
    std::fs::write(segment, bytes).unwrap();

    let [mut three] = start_in(&site, [(3, directory)]);
    assert!(three.log().contains("set the damaged metadata log aside"), "{}", three.log());
    expect_records(&[&one, &two, &three], &topic, &["first"]);
    let read = klamm(&["consume", "single", "-n", "3", "-b", three.address()]);
    assert_eq!(read.expect_success("consume").matches("only copy").count(), 3);
    // While there is a journal, the file has another format version.
    assert!(three.stop().0.success());
    assert_eq!(std::fs::read(three.data().join("meta.properties")).unwrap(), identity);
}

#[test]
fn backups_run_as_a_second_cluster_beside_the_first() {
    let [site, staging] = [new_site(), new_site()];
    let (nodes, topic) = found(&site);
    let backups = nodes.each_ref().map(|node| {
        let backup = empty();
        klamm(&["backup", text(&node.data()), text(&backup.path().join(DATA))]).expect_success("backup");
        (id_of(node), backup)
    });
    write(&nodes.each_ref(), &topic, "only in the original");
    let later = new_producer(&mut Client::connect(nodes[0].address()));
    let copies = start_in(&staging, backups);
    assert!(new_producer(&mut Client::connect(copies[0].address())) > later, "a producer ID is given out again");
    expect_records(&copies.each_ref(), &topic, &["first"]);
    expect_records(&nodes.each_ref(), &topic, &["first", "only in the original"]);
    for node in &nodes {
        assert!((1..=3).all(|id| !node.log().contains(staging.controller_address(id))), "{}", node.log());
    }
}

#[test]
fn a_voter_that_has_just_stopped_does_not_count_for_the_removal_of_another() {
    let site = new_site();
    let mut nodes = site.start([1, 2, 3]);
    let quorum = klamm(&["cluster", "quorum", "-b", nodes[0].address()]).expect_success("quorum");
    let leader = quorum.lines().find(|line| line.contains("leader")).and_then(|line| line.split_whitespace().next());
    let leader: usize = leader.expect("a controller is active").parse().unwrap();
    nodes.rotate_left(leader - 1);
    let [active, other, mut stopped] = nodes;
    let id = id_of(&other).to_string();
    stopped.stop();
    wait_until("the removal is refused", || {
        let removal = klamm(&["cluster", "remove-controller", &id, "-b", active.address()]);
        removal.errors.contains("too few of the other voters respond")
    });
}

#[test]
fn the_first_node_takes_the_cluster_id_of_the_others() {
    let site = new_site();
    let (nodes, topic) = found(&site);
    let [_, second, third] = nodes.map(Broker::into_directory);
    // An earlier version has chosen an ID while the others were down.
    let alone = site.node(1).env("CLUSTER_ID", "invented").spawn();
    wait_until("the ID is stored", || alone.directory().join(METADATA).join("partition.metadata").exists());
    let first = alone.into_directory();
    let [two, three] = start_in(&site, [(2, second), (3, third)]);
    let [one] = start_in(&site, [(1, first)]);
    assert!(one.log().contains("taking the ID of the other controllers"), "{}", one.log());
    expect_records(&[&one, &two, &three], &topic, &["first"]);
}

#[test]
fn a_node_reports_that_a_controller_is_waiting_for_its_cluster_id() {
    let site = new_site();
    let nodes = [site.node(1), site.node(2)];
    let log = nodes[0].directory().join("broker.log");
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| concurrently(nodes, Node::start));
        let expected = format!("the controller at {} is waiting for its cluster ID", site.controller_address(2));
        wait_until("node 1 names the cause", || std::fs::read_to_string(&log).is_ok_and(|log| log.contains(&expected)));
        assert!(!log.with_file_name("data/meta.properties").exists(), "node 3 may belong to a cluster");
        let _three = site.node(3).start();
        waiting.join().unwrap();
    });
}

#[test]
fn a_controller_with_one_bootstrap_address_joins_the_controller_there() {
    let addresses = [reserve_address(), reserve_address()];
    let bootstrap = format!("controller.quorum.bootstrap.servers={}", addresses[0]);
    let controllers = [(100, &addresses[0]), (101, &addresses[1])].map(|(id, address)| {
        let node = Node::controller(id, address).set(CONTROLLER_SETTINGS);
        node.set([bootstrap.as_str(), "controller.quorum.auto.join.enable=true"]).start()
    });
    let broker = start_broker(1, controllers[1].address());
    wait_until("both controllers vote", || {
        let quorum = klamm(&["cluster", "quorum", "-b", broker.address()]).output;
        quorum.contains("leader") && quorum.contains("voter")
    });
}

#[test]
fn a_node_with_an_unprotected_listener_founds_no_cluster_beside_its_bootstrap_server() {
    let controller = start_controller(empty(), "127.0.0.1:0", &[]);
    let bootstrap = format!("controller.quorum.bootstrap.servers={}", controller.address());
    let directory = empty();
    let settings = ["process.roles=broker,controller", "controller.listener.names=CONTROLLER", &bootstrap];
    let mut command = command(&directory.path().join(DATA), &settings);
    let refused = run(command.args(["--listen", "CONTROLLER://:0"]), b"", COMMAND_TIMEOUT);
    assert!(refused.errors.contains("this node would found another cluster"), "{}", refused.errors);
    assert!(!directory.path().join(METADATA).exists());
}

#[test]
fn a_new_node_with_both_roles_waits_for_a_silent_bootstrap_server() {
    let address = reserve_address();
    let start_waiting = |listener: &str, expected: &str| {
        let node = Node::new(1)
            .listen(&format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{listener}"))
            .set(["process.roles=broker,controller", "controller.listener.names=CONTROLLER", QUICK[2]])
            .set([format!("controller.quorum.bootstrap.servers={address}")])
            .spawn();
        wait_until("the node says why it waits", || node.log().contains(expected));
        assert!(!node.directory().join(METADATA).exists());
        node
    };
    let joining = start_waiting(&reserve_address(), "put only its own address there");
    // This listener is unprotected, and stays closed.
    let mut refused = start_waiting(":0", "the bootstrap address is not this node's");
    let (status, _) = start_waiting(":0", "the bootstrap address is not this node's").stop();
    assert!(status.success(), "a signal ends the wait");
    let controller = start_controller(empty(), &address, &[]);
    wait_until("the node with a listener joins", || joining.log().contains("the controllers unfenced this broker"));
    let cluster_of = |node: &Broker| {
        let properties = std::fs::read_to_string(node.data().join("meta.properties")).unwrap();
        properties.lines().find(|line| line.starts_with("cluster.id=")).unwrap().to_owned()
    };
    assert_eq!(cluster_of(&joining), cluster_of(&controller));
    wait_until("the node without one exits", || !refused.is_running());
    assert!(refused.log().contains("this node would found another cluster"), "{}", refused.log());
}

#[test]
fn the_only_controller_takes_the_metadata_of_a_broker_after_the_loss_of_its_disk() {
    let address = reserve_address();
    let mut lost = start_controller(empty(), &address, &[]);
    let mut broker = Broker::start_in(empty(), &Vec::from_iter(membership(1, &address).iter().map(String::as_str)));
    let shell = Shell::new(broker.address());
    shell.output("seq 3 | klamm produce orders");
    broker.stop();
    lost.kill();
    let mut mistaken = start_controller(empty(), &address, &[]);
    mistaken.stop();
    let new = empty();
    let data = new.path().join(DATA);
    std::fs::create_dir(&data).unwrap();
    let recover =
        |data: &Path| format!("klamm cluster recover -y --data-dir {} --from {}", text(data), text(&broker.data()));
    shell.fails(&recover(&mistaken.data()), 1, "with an empty data directory");
    shell.fails(&recover(&data), 1, "--node-id");
    shell.output(&format!("{} --node-id {CONTROLLER}", recover(&data)));
    let _controller = start_controller(new, &address, &[]);
    shell.output(&format!("klamm cluster rejoin -y --data-dir {} --controllers {address}", text(&broker.data())));
    broker.restart();
    let shell = Shell::new(broker.address());
    wait_until("the records are back", || shell.run("klamm consume orders --exit").output == "1\n2\n3\n");
}

#[test]
fn the_only_controller_advertises_its_address_in_the_voters() {
    let voters = "controller.quorum.voters=100@controller.invalid:9093";
    let controller = start_controller(empty(), "127.0.0.1:0", &[voters]);
    let request = kafka_protocol::messages::DescribeClusterRequest::default().with_endpoint_type(2);
    let described = Client::connect(controller.address()).call(&request, 1).brokers.remove(0);
    assert_eq!((described.host.as_str(), described.port), ("controller.invalid", 9093));
}

#[test]
fn a_broker_that_has_never_joined_takes_the_cluster_id_of_its_controllers_unless_it_was_formatted() {
    let controller = start_controller(empty(), "127.0.0.1:0", &[]);
    let settings = membership(1, controller.address());
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let expect_refusal = |command: &mut Command| {
        let refused = run(command, b"", COMMAND_TIMEOUT);
        assert!(refused.errors.contains("belong to another cluster"), "{}", refused.errors);
    };
    let (formatted, mistaken) = (empty(), empty());
    let data = formatted.path().join(DATA);
    klamm(&["format", "--cluster-id", "chosen", "--data-dir", text(&data)]).expect_success("format");
    for _ in 0..2 {
        expect_refusal(&mut command(&data, &settings));
    }
    expect_refusal(command(&mistaken.path().join(DATA), &settings).env("CLUSTER_ID", "mistaken"));
    assert!(Broker::start_in(mistaken, &settings).log().contains("taking the ID of the controllers"));
}

#[test]
fn a_follower_closes_a_connection_if_the_name_of_its_leader_leads_to_another_broker() {
    let cluster = quick_cluster();
    let [_controller, one] = cluster.start([CONTROLLER, 1]);
    let advertised = format!("advertised.listeners=PLAINTEXT://{}", one.address().replace("127.0.0.1", "localhost"));
    let _two = cluster.node(2).set([advertised]).start();
    replicated(&[&one], 2);
    wait_until("broker 1 detects it", || one.log().contains("another node than broker 2 is there"));
}

#[test]
fn a_cluster_that_is_founded_again_is_named_by_both_sides_and_keeps_its_records() {
    let site = Cluster::dynamic().on_all(QUICK).on_all(["controller.quorum.auto.join.enable=true"]);
    let standalone = || site.node(1).format(&["-t", "ours", "--standalone"]);
    let one = standalone().start();
    let [two, three] = site.start([2, 3]);
    let topic = replicated(&[&one], 3);
    write(&[&one, &two, &three], &topic, "first");
    wait_until("all vote", || klamm(&["cluster", "quorum", "-b", one.address()]).output.matches("voter").count() >= 2);
    wait_until_in_sync(&one, &topic, 3);
    let [_, two, three] = [one, two, three].map(Broker::into_directory);

    let second = standalone().start();
    let [two, three] = start_in(&site, [(2, two), (3, three)]);
    for node in [&second, &two] {
        wait_until("health names the cause", || {
            let health = klamm(&["cluster", "health", "-b", node.address()]);
            health.code == Some(1) && health.output.starts_with("two clusters have this ID")
        });
    }
    assert!(second.log().contains("belongs to a second cluster with the same ID"), "{}", second.log());
    drop(second);
    let one = standalone().start();
    expect_records(&[&one, &two, &three], &topic, &["first"]);
}

#[test]
fn a_broker_stops_instead_of_following_a_controller_that_has_founded_its_cluster_again() {
    let cluster = quick_cluster();
    let found = || cluster.node(CONTROLLER).env("CLUSTER_ID", "ours").start();
    let controller = found();
    let mut one = cluster.node(1).start();
    klamm(&["topic", "create", "kept", "-b", one.address()]).expect_success("topic create");
    let folder = one.data().join("kept-0");
    wait_until("the replica exists", || folder.exists());
    assert!(one.stop().0.success());
    drop(controller);
    // The new log has the same epoch, and grows beyond the broker's.
    let _controller = found();
    let two = cluster.node(2).start();
    klamm(&["topic", "create", "other", "-p", "40", "-b", two.address()]).expect_success("topic create");

    let state = one.directory().join(METADATA).join("quorum-state");
    let current = std::fs::read_to_string(&state).unwrap();
    let of_earlier_version = current.replace("origin", "unknown");
    assert_ne!(current, of_earlier_version);
    let mut directory = one.into_directory();
    for content in [current, of_earlier_version] {
        std::fs::write(&state, content).unwrap();
        let log;
        (directory, log) = cluster.node(1).in_directory(directory).expect_failure();
        assert!(log.contains("they have founded a second cluster with the same ID"), "{log}");
        assert!(folder.exists());
    }
}

#[test]
fn two_recovered_nodes_change_no_records_of_each_other() {
    let site = new_site();
    let (nodes, topic) = found(&site);
    let [one, two, _] = nodes.map(Broker::into_directory);
    let [mut earlier, mut later] = [(1, one), (2, two)]
        .map(|(id, directory)| {
            let data = directory.path().join(DATA);
            klamm(&["cluster", "recover", "--yes", "--data-dir", text(&data)]).expect_success("recover");
            site.node(id).in_directory(directory)
        })
        .map(|node| {
            let mut node = node.start();
            wait_until("the node leads all partitions", || {
                klamm(&["cluster", "elect", "--yes", "-b", node.address()]);
                partitions(&mut node.client(), &topic).iter().all(|one| one.leader_id.0 == id_of(&node))
            });
            set(&mut node.client(), &topic, "min.insync.replicas", Some("1"));
            write(&[&node], &topic, &format!("at node {}", id_of(&node)));
            assert!(node.stop().0.success());
            node
        });
    let logs = |node: &Broker| [0, 1, 2].map(|index| directory::log(&node.data(), &topic, index));
    let before = [logs(&earlier), logs(&later)];
    earlier.restart();
    later.restart();
    wait_until("the earlier one stops", || !earlier.is_running());
    assert!(earlier.log().contains("has continued this cluster twice"), "{}", earlier.log());
    assert_eq!([logs(&earlier), logs(&later)], before);
    follow_last_line(&earlier.log());
    let [one, three] = start_in(&site, [(1, earlier.into_directory()), (3, empty())]);
    expect_records(&[&one, &later, &three], &topic, &["first", "at node 2"]);
    let shell = Shell::new(later.address());
    follow(&shell, wait_for_finding(&shell, "were set aside").lines().last().unwrap()).expect_success("put back");
    let appended = shell.output("klamm consume set-aside -e");
    assert!(appended.lines().count() >= 3 && appended.lines().all(|value| value == "at node 1"), "{appended}");
}
