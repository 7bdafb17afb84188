//! Apache Kafka's tool for the quorum, with controllers of Klamm.

use crate::external::commands::METADATA_QUORUM;
use crate::external::java::Tools;
use crate::support::cluster::{Cluster, Node, concurrently};
use crate::support::nodes::{COMBINED_SETTINGS, klamm, replicated, wait_until_in_sync, write};
use crate::support::wait_until;

#[test]
fn kafka_metadata_quorum_adds_and_removes_voters_of_a_formatted_cluster() {
    let tools = Tools::gather();
    let cluster = Cluster::dynamic().on_all(COMBINED_SETTINGS);
    let first =
        format!("1@{},2@{}:MvDxzVmcRsaTz33bUuRU6A", cluster.controller_address(1), cluster.controller_address(2));
    let formatted = |id| cluster.node(id).format(&["--cluster-id", "ours", "--initial-controllers", &first]);
    let [mut one, two, three] = concurrently([formatted(1), formatted(2), cluster.node(3).with_file()], Node::start);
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
    let at_controller = [&["--bootstrap-controller", cluster.controller_address(3)], &remove[..]].concat();
    session.run_as_given(METADATA_QUORUM, &at_controller).expect_success("remove-controller");
    wait_until("the founder is an observer", || votes() == [false, true, true]);

    // A broker that has stopped cleanly still gets replicas, as in Kafka.
    wait_until_in_sync(&two, &replicated(&[&two], 3), 3);
    assert!(one.stop().0.success());
    write(&[&two, &three], &replicated(&[&two], 3), "two of three");
    let refused = klamm(&["release", one.data().to_str().unwrap()]);
    assert!(refused.errors.contains("is one of several controllers"), "{}", refused.errors);
}
