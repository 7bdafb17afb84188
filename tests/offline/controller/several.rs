//! Several controllers on loopback: how they are formatted and secured, and Apache Kafka's tool for their quorum.

use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use crate::controller::secured::{certificates, secured};
use crate::controller::{listen, replicated, wait_until_in_sync, write};
use crate::support::broker::{Broker, command};
use crate::support::commands::METADATA_QUORUM;
use crate::support::java::Tools;
use crate::support::process::{Finished, run};
use crate::support::wait_until;

const QUICK: [&str; 3] =
    ["broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=300", "controller.quorum.fetch.timeout.ms=1000"];

/// Free addresses for three controllers. Their ports are below those that the system gives to other tests.
pub fn addresses(first_port: u16) -> [String; 3] {
    let mut free = (first_port..).map(|port| format!("127.0.0.1:{port}")).filter(|at| TcpListener::bind(at).is_ok());
    [(); 3].map(|()| free.next().expect("a port is free"))
}

pub fn voters(addresses: &[String]) -> String {
    addresses.iter().zip(1..).map(|(address, id)| format!("{id}@{address}")).collect::<Vec<_>>().join(",")
}

pub fn klamm(arguments: &[&str]) -> Finished {
    run(Command::new(env!("CARGO_BIN_EXE_klamm")).args(arguments), b"", Duration::from_secs(30))
}

/// Starts three nodes at once, because none is ready without the others.
pub fn start_all(prepare: impl Fn(usize, &TempDir, &mut Command) + Sync) -> [Broker; 3] {
    let start = |id: usize| {
        let directory = tempfile::tempdir().unwrap();
        let mut command = command(&directory.path().join("data"), &QUICK);
        prepare(id, &directory, command.args(["--node-id", &id.to_string()]));
        Broker::start_by(directory, command).0
    };
    std::thread::scope(|scope| [1, 2, 3].map(|id| scope.spawn(move || start(id))).map(|node| node.join().unwrap()))
}

#[test]
fn three_nodes_with_tls_logins_and_acls_survive_the_loss_of_the_first() {
    let (folder, list) = (certificates(), voters(&addresses(21_000)));
    let [mut one, two, three] = start_all(|_, _, command| {
        command.args(["--controllers", &list, "--override", "super.users=User:broker;User:ANONYMOUS"]);
        command.args(secured(folder.path()).iter().flat_map(|setting| ["--override", setting]));
    });
    let topic = replicated(&[&one], -1);
    wait_until_in_sync(&one, &topic, 3);
    one.kill();
    wait_until_in_sync(&two, &topic, 2);
    write(&[&two, &three], &topic, "without the founder");
    write(&[&two, &three], &replicated(&[&two], -1), "a new topic");

    let (directory, message) = Broker::try_start_in(one.into_directory(), &[]).err().expect("it does not start alone");
    assert!(message.contains("one of the controllers 1, 2, 3"), "{message}");
    let as_broker = ["process.roles=broker", &format!("controller.quorum.voters={list}")];
    let (_, message) = Broker::try_start_in(directory, &as_broker).err().expect("a voter keeps its log");
    assert!(message.contains("klamm cluster remove-controller 1"), "{message}");
}

#[test]
fn kafka_metadata_quorum_adds_and_removes_voters_of_a_formatted_cluster() {
    let Some(tools) = Tools::gather("kafka-metadata-quorum") else { return };
    let addresses = addresses(22_000);
    let [mut one, two, three] = start_all(|id, directory, command| {
        let (data, file) = (directory.path().join("data"), directory.path().join("server.properties"));
        let listeners = format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{}", addresses[id - 1]);
        let settings = format!(
            "node.id={id}\nprocess.roles=broker,controller\nlisteners={listeners}\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers={}\nlog.dirs={}\n",
            addresses.join(","),
            data.display()
        );
        std::fs::write(&file, settings).unwrap();
        if id < 3 {
            let first = format!("{}:MvDxzVmcRsaTz33bUuRU6A", voters(&addresses[..2]));
            let format = ["format", "--cluster-id", "ours", "--initial-controllers", &first, "--config"];
            klamm(&[&format[..], &[file.to_str().unwrap()]].concat()).expect_success("klamm format");
        }
        listen(command.arg("--config").arg(file), &listeners);
    });
    let session = tools.session(&two);
    let roles = || {
        let described = session.output(METADATA_QUORUM, &["describe", "--replication"]);
        let rows = described.lines().skip(1).map(|line| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>());
        let mut rows: Vec<_> =
            rows.map(|row| (row[0].clone(), row[1].clone(), row[row.len() - 1] != "Observer")).collect();
        rows.sort();
        rows
    };
    let votes = || roles().into_iter().map(|(.., is_voter)| is_voter).collect::<Vec<_>>();
    assert_eq!(votes(), [true, true, false]);
    let file = three.directory().join("server.properties");
    let add = ["--command-config", file.to_str().unwrap(), "add-controller"];
    session.output(METADATA_QUORUM, &add);
    assert!(session.expect_failure(METADATA_QUORUM, &add).contains("DuplicateVoterException"));
    let remove = ["remove-controller", "--controller-id", "1", "--controller-directory-id", &roles()[0].1];
    let at_controller = [&["--bootstrap-controller", &addresses[2]], &remove[..]].concat();
    session.run_as_given(METADATA_QUORUM, &at_controller).expect_success("remove-controller");
    wait_until("the founder is an observer", || votes() == [false, true, true]);

    // A broker that has stopped cleanly still gets replicas, as in Kafka.
    wait_until_in_sync(&two, &replicated(&[&two], 3), 3);
    assert!(one.stop().0.success());
    write(&[&two, &three], &replicated(&[&two], 3), "two of three");
    let refused = klamm(&["release", one.data().to_str().unwrap()]);
    assert!(refused.errors.contains("is one of several controllers"), "{}", refused.errors);
}
