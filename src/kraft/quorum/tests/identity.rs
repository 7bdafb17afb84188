//! Controllers that are moved, copied, replaced, restored and recovered.

use super::network::{Network, TIMEOUT, address, wait_until};
use super::*;
use std::sync::atomic::Ordering;
use tokio::time::{sleep, timeout};

const A: [&str; 3] = ["a1", "a2", "a3"];
const B: [&str; 3] = ["b1", "b2", "b3"];

fn other_than(active: &str) -> usize {
    A.iter().position(|name| *name != active).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_copy_of_a_cluster_runs_at_its_own_addresses_and_never_calls_the_original() {
    for has_ids in [true, false] {
        let network = Network::with_cluster(&A).await;
        // Only the log has the address of this observer.
        network.start("a4", PeerSettings { joins_as_voter: false, ..network.bootstrap("a4", &A) }).await;
        network.expect_agreement(&["a1", "a2", "a3", "a4"]).await;
        let original = network.node("a1").image();
        for (from, to) in A.into_iter().zip(B) {
            network.copy(from, to);
        }
        let settings = |name| if has_ids { network.settings(name, &B) } else { network.bootstrap(name, &B) };
        let names_original = |member: &QuorumMember| member.voter.address().starts_with('a');
        for name in &B[..2] {
            assert!(!network.start(name, settings(name)).await.members().iter().any(names_original));
        }
        network.expect_agreement(&B[..2]).await;
        network.start("b3", settings("b3")).await;
        let active = network.expect_agreement(&B).await;
        network.stop(active).await;
        sleep(TIMEOUT * 5).await;
        network.start(active, settings(active)).await;
        network.expect_agreement(&B).await;
        assert_eq!(names(&network.node("b1")), original.topics().len() + 3);
        let crossing: Vec<_> = network.calls.lock().iter().filter(|(from, to)| from[..1] != to[..1]).cloned().collect();
        assert_eq!(crossing, []);
        assert_eq!(network.node("a1").image(), original);
        network.finish().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_whose_settings_name_a_node_of_the_original_does_not_change_it() {
    let network = Network::with_cluster(&A).await;
    let mixed = ["b1", "b2", "a3"];
    network.copy("a1", "b1");
    network.copy("a2", "b2");
    let before = network.node("a3").image();
    for name in &mixed[..2] {
        network.start(name, network.settings(name, &mixed)).await;
    }
    for name in &mixed[..2] {
        let reason = network.expect_failure(name).await;
        assert!(reason.contains("two controllers have node.id"), "{reason}");
    }
    assert_eq!(network.node("a3").image(), before);
    network.expect_agreement(&A).await;
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_responds_keeps_its_address() {
    let network = Network::with_cluster(&A).await;
    for at in 0..3 {
        let mut voters = A;
        voters[at] = B[at];
        network.copy(A[at], B[at]);
        network.start(B[at], network.settings(B[at], &voters)).await;
        let reason = network.expect_failure(B[at]).await;
        assert!(reason.contains(&format!("the cluster uses the one at {}", address(A[at]))), "{reason}");
        network.expect_agreement(&A).await;
    }
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn nodes_move_one_at_a_time_before_the_settings_of_the_others_change() {
    let network = Network::with_cluster(&A).await;
    let mut voters = A;
    for at in 0..3 {
        network.stop(A[at]).await;
        network.copy(A[at], B[at]);
        voters[at] = B[at];
        network.start(B[at], network.settings(B[at], &voters)).await;
        network.expect_agreement(&voters).await;
    }
    network.stop("b3").await;
    network.expect_agreement(&B[..2]).await;
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn connections_to_the_wrong_node_are_closed() {
    let network = Network::with_cluster(&A).await;
    network.stop("a1").await;
    network.expect_agreement(&A[1..]).await;
    for (name, reached) in [("a2", "a3"), ("a3", "a2")] {
        network.stale_names.lock().insert(("a1".into(), address(name)), address(reached));
    }
    network.start("a1", network.settings("a1", &A)).await;
    network.expect_agreement(&A).await;
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_was_replaced_stops_when_it_returns() {
    let network = Network::with_cluster(&A).await;
    let replaced = ["a1", "a2", "b3"];
    network.stop("a3").await;
    network.start("b3", network.settings("b3", &replaced)).await;
    network.expect_agreement(&replaced).await;
    // Also while its replacement restarts.
    network.stop("b3").await;
    network.start("a3", network.settings("a3", &A)).await;
    let reason = network.expect_failure("a3").await;
    assert!(reason.contains("this node was replaced"), "{reason}");
    network.start("b3", network.settings("b3", &replaced)).await;
    network.expect_agreement(&replaced).await;
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_was_restored_alone_stops() {
    let network = Network::with_cluster(&A).await;
    let name = A[other_than(network.expect_agreement(&A).await)];
    network.copy(name, "backup");
    network.expect_agreement(&A).await;
    network.stop(name).await;
    network.copy("backup", name);
    network.start(name, network.settings(name, &A)).await;
    let reason = network.expect_failure(name).await;
    assert!(reason.contains("lacks metadata that it had acknowledged"), "{reason}");
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_with_metadata_that_restored_voters_lack_reports_it_and_keeps_it() {
    let network = Network::with_cluster(&A).await;
    let ahead = network.expect_agreement(&A).await;
    let others: Vec<&str> = A.into_iter().filter(|name| *name != ahead).collect();
    network.copy(others[0], "backup");
    network.stop(others[1]).await;
    for _ in 0..3 {
        network.expect_agreement(&[ahead, others[0]]).await;
    }
    let newest = network.node(ahead).image();
    network.stop(others[0]).await;
    network.stop(ahead).await;
    network.copy("backup", others[0]);
    for name in &others {
        network.start(name, network.settings(name, &A)).await;
    }
    for _ in 0..5 {
        network.expect_agreement(&others).await;
    }
    let leader = network.node(network.expect_agreement(&others).await);
    let returned = network.start(ahead, network.settings(ahead, &A)).await;
    let leader = &leader.0.node;
    let node = &returned.0.node;
    let has_error = || {
        let contact = leader.peers.contact(&node.voter, leader.vote().leader_id.term);
        contact.error.is_some_and(|error| error.contains("restored from a backup"))
    };
    wait_until("the leader has the error", has_error).await;
    assert!(node.role.was_contradicted.load(Ordering::Relaxed));
    // The leader would log the error again each time that it had forgotten it.
    for _ in 0..200 {
        sleep(TIMEOUT / 100).await;
        assert!(has_error());
    }
    assert!(returned.image().position.offset <= newest.position.offset);
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_survivor_becomes_the_only_voter_and_the_former_voters_stop() {
    let network = Network::with_cluster(&A).await;
    let before = network.node("a2").image();
    network.stop("a2").await;
    network.expect_agreement(&["a1", "a3"]).await;
    for name in ["a1", "a3"] {
        network.stop(name).await;
        network.copy(name, &name.replace('a', "x"));
    }
    fs::remove_file(network.directory("a2").join("quorum-state")).unwrap();
    let recovery = Recovery::read(&network.directory("a2"), network.identity("a2")).unwrap();
    assert_eq!(recovery.other_voters(), [BrokerId(1), BrokerId(3)]);
    recovery.apply(TimestampMs(1)).unwrap();
    let survivor = network.start("a2", network.settings("a2", &A)).await;
    assert!(survivor.is_active() && names(&survivor) == before.topics().len());
    assert!(survivor.image().next_producer_id.0 > before.next_producer_id.0 + 1_000_000);

    // Together, they are a majority of the former voters.
    for name in ["a1", "a3"] {
        network.start(name, network.settings(name, &A)).await;
    }
    let end = survivor.image().position;
    for name in ["a1", "a3"] {
        let reason = network.expect_failure(name).await;
        assert!(reason.contains("`klamm cluster recover` has continued without it"), "{reason}");
        assert!(reason.contains("Run `klamm cluster rejoin`"), "{reason}");
        network.wipe(name);
    }
    assert_eq!(survivor.image().position, end);

    for name in ["a1", "a3"] {
        network.start(name, network.settings(name, &A)).await;
    }
    network.expect_agreement(&A).await;
    network.stop("a2").await;
    network.expect_agreement(&["a1", "a3"]).await;
    // The new voters keep the former ones out, too.
    network.stop("a1").await;
    network.copy("x1", "a1");
    network.start("a1", network.settings("a1", &A)).await;
    assert!(network.expect_failure("a1").await.contains("klamm cluster recover"));
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn the_founder_chooses_a_cluster_id_only_if_all_others_have_none() {
    let network = Network::new();
    let settings = network.settings("a1", &A);
    let find = || timeout(TIMEOUT * 10, find_cluster_id(BrokerId(1), &settings));
    network.without_cluster.lock().insert(address("a2"));
    assert!(find().await.is_err(), "node 3 may have a cluster");
    network.without_cluster.lock().insert(address("a3"));
    assert_eq!(find().await, Ok(None));

    network.without_cluster.lock().clear();
    network.start_all(&A).await;
    network.expect_agreement(&A).await;
    network.stop("a2").await;
    assert_eq!(find().await, Ok(Some(config().cluster_id)));
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_was_formatted_as_the_only_voter_joins_a_cluster_that_exists() {
    let network = Network::new();
    let first =
        || PeerSettings { initial_voters: [(BrokerId(1), String::new())].into(), ..network.bootstrap("a1", &A) };
    let founder = network.start("a1", first()).await;
    wait_until("it founds a cluster", || founder.is_active()).await;
    for name in &A[1..] {
        network.start(name, network.bootstrap(name, &A)).await;
    }
    network.expect_agreement(&A).await;
    network.stop("a1").await;
    network.wipe("a1");
    network.start("a1", first()).await;
    network.expect_agreement(&A).await;
    assert_eq!(names(&network.node("a1")), 2);
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn of_two_recovered_nodes_the_earlier_one_stops_when_they_meet_and_their_epochs_differ() {
    for [earlier, later] in [["a1", "a2"], ["a2", "a1"]] {
        let network = Network::with_cluster(&A).await;
        for name in A {
            network.stop(name).await;
        }
        for (name, time) in [(earlier, 1), (later, 2)] {
            Recovery::read(&network.directory(name), network.identity(name)).unwrap().apply(TimestampMs(time)).unwrap();
        }
        let first = network.start(earlier, network.settings(earlier, &A)).await;
        sleep(TIMEOUT * 5).await;
        assert!(first.is_active());
        let of_first = first.image();
        let header = first.0.node.peers.header(crate::quorum::peers::messages::Request::Status);
        let second = network.start(later, network.settings(later, &A)).await;
        let of_second = second.image();
        assert!(of_first.position.epoch.0.abs_diff(of_second.position.epoch.0) > 9000);
        assert_ne!(of_first.next_producer_id, of_second.next_producer_id);
        let reason = network.expect_failure(earlier).await;
        assert!(reason.contains("has continued this cluster twice") && reason.contains(&address(later)), "{reason}");
        assert!(timeout(TIMEOUT * 5, second.fatal()).await.is_err());
        assert_eq!((first.image(), second.image()), (of_first, of_second));
        // A controller that has joined the earlier cluster calls the others by itself.
        let advice = second.0.node.check_header(&header).await.unwrap_err();
        assert!(advice.is_final() && advice.to_string().contains("Run `klamm cluster rejoin`"), "{advice}");
        network.finish().await;
    }
}

/// Removes the origin from the log of a stopped controller, as if an earlier version had written it.
fn remove_origin(network: &Network, name: &str) {
    let mut state = QuorumStateFile::read(&network.directory(name)).unwrap().unwrap();
    state.klamm.as_mut().unwrap().origin = Default::default();
    state.write(&Disk::system(), &network.directory(name)).unwrap();
}

#[tokio::test(start_paused = true)]
async fn controllers_never_follow_a_node_that_has_founded_their_cluster_again() {
    for is_of_earlier_version in [false, true] {
        let network = Network::new();
        let first =
            || PeerSettings { initial_voters: [(BrokerId(1), String::new())].into(), ..network.bootstrap("a1", &A) };
        network.start("a1", first()).await;
        network.expect_agreement(&["a1"]).await;
        for name in &A[1..] {
            network.start(name, network.bootstrap(name, &A)).await;
        }
        network.expect_agreement(&A).await;
        let topics = names(&network.node("a2"));
        for name in ["a3", "a2", "a1"] {
            network.stop(name).await;
            if is_of_earlier_version {
                remove_origin(&network, name);
            }
        }
        network.wipe("a1");
        let second = network.start("a1", first()).await;
        for _ in 0..8 {
            network.expect_agreement(&["a1"]).await;
        }
        let of_second = second.image();

        // Alone, this node has no other leader to turn to.
        let two = network.start("a2", network.bootstrap("a2", &A)).await;
        sleep(TIMEOUT * 20).await;
        assert_eq!(two.leader(), None);
        assert_eq!((second.namesakes(), two.namesakes()), (vec![address("a2")], vec![address("a1")]));

        network.start("a3", network.bootstrap("a3", &A)).await;
        network.expect_agreement(&A[1..]).await;
        sleep(TIMEOUT * 20).await;
        let active = network.node(network.expect_agreement(&A[1..]).await);
        assert_eq!(names(&active), topics + 2);
        assert!(active.namesakes() == [address("a1")] && !second.namesakes().is_empty());
        assert_eq!(second.image(), of_second);

        // The steps in the manual.
        network.stop("a1").await;
        network.wipe("a1");
        network.start("a1", first()).await;
        network.expect_agreement(&A).await;
        assert_eq!(names(&network.node("a1")), topics + 3);
        sleep(TIMEOUT * 6).await;
        assert!(A.iter().all(|name| network.node(name).namesakes().is_empty()));
        network.finish().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_controller_whose_log_an_earlier_version_has_copied_stays_a_member_and_gets_the_origin() {
    let network = Network::with_cluster(&A).await;
    network.stop("a2").await;
    remove_origin(&network, "a2");
    let two = network.start("a2", network.settings("a2", &A)).await;
    network.expect_agreement(&A).await;
    assert!(two.founded_at().is_some() && two.founded_at() == network.node("a1").founded_at());
    assert!(A.iter().all(|name| network.node(name).namesakes().is_empty()));
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_broker_with_metadata_that_a_recovery_gave_up_gets_no_snapshot() {
    let network = Network::with_cluster(&A).await;
    let shared = network.node("a2").image().position;
    network.stop("a2").await;
    let of_former_voters = network.node(network.expect_agreement(&["a1", "a3"]).await).image().position;
    for name in ["a1", "a3"] {
        network.stop(name).await;
    }
    for (name, time) in [("a1", 1), ("a2", 2)] {
        Recovery::read(&network.directory(name), network.identity(name)).unwrap().apply(TimestampMs(time)).unwrap();
    }
    let of_other_recovery = network.start("a1", network.settings("a1", &A)).await.image().position;
    network.stop("a1").await;
    let recovered = network.start("a2", network.settings("a2", &A)).await.image().position;
    network.wipe("a3");
    network.start("a3", network.settings("a3", &A)).await;
    for _ in 0..60 {
        network.expect_agreement(&["a2", "a3"]).await;
    }
    for node in ["a2", "a3"].map(|name| network.node(name)) {
        for behind in [shared, recovered] {
            assert_eq!(node.fetch(behind, 1000), Fetched::Snapshot);
        }
        for foreign in [of_former_voters, of_other_recovery] {
            assert_eq!(node.fetch(foreign, 1000), Fetched::Diverging(shared));
        }
    }
    network.finish().await;
}
