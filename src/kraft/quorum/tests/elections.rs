//! Elections and changes of the voters, where Klamm departs from openraft's own rules.

use super::network::{Network, TIMEOUT, wait_until};
use super::*;
use crate::quorum::peers::messages::{Header, Request, decode};
use crate::quorum::store::batches::to_entry;
use crate::record::BatchView;
use openraft::entry::RaftEntry;
use std::collections::BTreeSet;
use tokio::time::{sleep, timeout};

const A: [&str; 3] = ["a1", "a2", "a3"];

#[tokio::test(start_paused = true)]
async fn a_hand_over_takes_one_election_and_no_timeout() {
    let network = Network::with_cluster(&A).await;
    let former = network.node(network.expect_agreement(&A).await);
    let (before, start) = (former.leader().unwrap(), Instant::now());
    former.resign().await;
    assert!(start.elapsed() < TIMEOUT / 10, "{:?}", start.elapsed());
    let after = former.0.node.leader().unwrap();
    assert_ne!(after.id, before.id);
    assert_eq!(after.epoch.0, before.epoch.0 + 1);
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_a_majority_enters_the_next_term_without_a_vote() {
    let network = Network::with_cluster(&A).await;
    let name = network.expect_agreement(&A).await;
    let leader = network.node(name);
    let image = leader.image();
    for other in A.into_iter().filter(|other| *other != name) {
        network.stop(other).await;
    }
    assert_eq!(timeout(TIMEOUT * 2, leader.confirm(&image)).await, Ok(Err(ProposeError::NotLeader)));
    wait_until("the leader has resigned", || !leader.0.node.vote().committed).await;
    let state = read_state(&network.directory(name)).unwrap().unwrap();
    assert_eq!((state.leader_epoch, state.voted_id), (image.position.epoch.0 + 1, -1));
    network.finish().await;
}

/// Loses the messages with entries while it is set, as a link does that drops large packets.
struct OnlyHeartbeats(Arc<dyn Transport>, Arc<AtomicBool>);

impl Transport for OnlyHeartbeats {
    fn send<'a>(&'a self, address: &'a str, message: Bytes) -> BoxFuture<'a, Result<Bytes, String>> {
        let (header, body) = decode::<Header>(&message).unwrap();
        if self.1.load(Ordering::Relaxed) && matches!(header.request, Request::Append { .. }) && !body.is_empty() {
            return Box::pin(std::future::pending());
        }
        self.0.send(address, message)
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_resigns_if_only_its_heartbeats_arrive() {
    let network = Network::new();
    let faults = A.map(|_| Arc::new(AtomicBool::new(false)));
    for (name, fault) in A.into_iter().zip(&faults) {
        let mut settings = network.settings(name, &A);
        settings.transport = Some(Arc::new(OnlyHeartbeats(settings.transport.take().unwrap(), fault.clone())));
        network.start(name, settings).await;
    }
    let name = network.expect_agreement(&A).await;
    let fault = &faults[A.iter().position(|other| *other == name).unwrap()];
    fault.store(true, Ordering::Relaxed);
    let proposed = timeout(TIMEOUT * 3, propose(&network.node(name), vec![topic(1)])).await;
    assert_eq!(proposed, Ok(Err(ProposeError::NotLeader)));
    fault.store(false, Ordering::Relaxed);
    sleep(TIMEOUT).await;
    network.expect_agreement(&A).await;
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_voter_first_appears_beside_the_old_ones() {
    let network = Network::with_cluster(&["a1"]).await;
    network.start("a2", network.bootstrap("a2", &["a1"])).await;
    network.expect_agreement(&["a1", "a2"]).await;
    let log = fs::read(network.directory("a1").join(LOG)).unwrap();
    let (mut rest, mut voters) = (&log[..], Vec::new());
    while let Ok(batch) = BatchView::parse(rest) {
        voters.extend(to_entry(&batch, 0).unwrap().get_membership().map(|members| members.get_joint_config().clone()));
        rest = &rest[batch.bytes().len()..];
    }
    voters.dedup();
    let (old, new) = (BTreeSet::from([1]), BTreeSet::from([1, 2]));
    assert_eq!(voters, [vec![old.clone()], vec![old, new.clone()], vec![new]]);
    network.finish().await;
}

/// The first node has been the only voter for more entries than one message has. It returns with its directory id and an empty log, as
/// after a time as a broker, and so reads again that it is alone.
#[tokio::test(start_paused = true)]
async fn a_node_that_copies_the_log_does_not_lead_because_it_once_was_alone() {
    for is_restarted in [false, true] {
        let network = Network::new();
        let start = |name, voters| network.start_with_snapshots(name, network.settings(name, voters), 1000);
        let first = start("a1", &["a1"]).await;
        for number in 1..100 {
            create(&first, [number]).await;
        }
        for name in ["a2", "a3"] {
            start(name, &A).await;
        }
        network.expect_agreement(&A).await;
        let directory_id = network.identity("a1").directory_id;
        first.0.node.remove_voter(BrokerId(1), directory_id).await.unwrap();
        network.stop("a1").await;
        drop(first);
        network.wipe("a1");
        fs::create_dir(network.directory("a1")).unwrap();
        fs::write(network.directory("a1").join("id"), directory_id.as_bytes()).unwrap();

        let mut returned = start("a1", &A).await;
        let copying = async {
            while returned.0.node.peers.log.state().last.is_none() {
                sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(TIMEOUT * 10, copying).await.unwrap();
        if is_restarted {
            network.stop("a1").await;
            drop(returned);
            returned = start("a1", &A).await;
        }
        assert_eq!(Vec::from_iter(returned.0.node.members().membership().voter_ids()), [1]);
        assert_ne!(network.expect_agreement(&A).await, "a1");
        network.finish().await;
    }
}
