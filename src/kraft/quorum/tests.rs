mod cluster;
mod conversion;
mod directory;
mod distorted;
mod elections;
mod identity;
mod messages;
mod network;

use super::engine::Engine;
use super::store::files::open_files;
use super::store::log_store::LogStore;
use super::store::state_machine::StateMachine;
use super::supervision::Failure;
use super::*;
use crate::metadata::records::{ConfigRecord, RemoveTopicRecord, TopicRecord, resource_type};
use crate::runtime::{self, DiskWatcher, take_current};
use crate::types::{OffsetAndEpoch, TopicId, TopicName};
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use std::fs;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::time::Duration;
use tempfile::TempDir;

const LOG: &str = "00000000000000000000.log";
const SMALL: Retention =
    Retention { snapshot_every: 20, snapshot_bytes: u64::MAX, entries_kept: 5, is_in_background: true };

fn config() -> QuorumConfig {
    let (node_id, cluster_id) = (BrokerId(1), ClusterId("cluster".into()));
    QuorumConfig { node_id, cluster_id, directory_id: Uuid::from_u128(7), disk: Disk::system() }
}

fn topic(number: u128) -> MetadataRecord {
    let name = TopicName::new(&format!("topic-{number}")).unwrap();
    TopicRecord { name, topic_id: TopicId(Uuid::from_u128(number)) }.into()
}

fn change(decided_on: Offset, records: Vec<MetadataRecord>) -> Change {
    Change { decided_on, time: TimestampMs(5), records }
}

/// Decides the records on the newest image.
async fn propose(quorum: &Quorum, records: Vec<MetadataRecord>) -> Result<Offset, ProposeError> {
    quorum.propose(change(quorum.image().position.offset, records)).await
}

async fn open(path: &Path) -> Quorum {
    Quorum::open(path, config()).await.unwrap()
}

async fn refusal(path: &Path, config: QuorumConfig) -> Error {
    match Quorum::open(path, config).await {
        Ok(_) => panic!("the quorum opened"),
        Err(e) => e,
    }
}

async fn create(quorum: &Quorum, numbers: impl IntoIterator<Item = u128>) {
    for number in numbers {
        propose(quorum, vec![topic(number)]).await.unwrap();
    }
}

fn names(quorum: &Quorum) -> usize {
    quorum.image().topics().len()
}

/// The names of the files, sorted.
fn files(path: &Path) -> Vec<String> {
    let mut names: Vec<_> =
        fs::read_dir(path).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

struct Stores;

impl StoreBuilder<Engine, LogStore, StateMachine, (TempDir, Failure)> for Stores {
    async fn build(&self) -> Result<((TempDir, Failure), LogStore, StateMachine), StorageError<Engine>> {
        let (directory, failure) = (tempfile::tempdir().unwrap(), Failure::new());
        let (state_machine, log, _) =
            open_files(directory.path(), &config(), (SMALL, &PeerSettings::default()), &failure).unwrap();
        Ok(((directory, failure), log, state_machine))
    }
}

#[tokio::test(start_paused = true)]
async fn the_stores_pass_the_suite_of_the_engine() {
    Suite::test_all(Stores).await.unwrap();
}

#[tokio::test]
async fn everything_is_there_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let quorum = open(directory.path()).await;
    create(&quorum, 1..=10).await;
    let before = quorum.image();
    quorum.shutdown().await;
    let quorum = open(directory.path()).await;
    let mut expected = ClusterImage::clone(&before);
    expected.position = OffsetAndEpoch { offset: before.position.offset.plus(1), epoch: LeaderEpoch(2) };
    assert_eq!(*quorum.image(), expected, "the same in a new leader epoch");
    create(&quorum, [11]).await;
    assert_eq!(names(&quorum), 11);
    assert_eq!(
        files(directory.path()),
        ["00000000000000000000.log", "klamm.synced", "partition.metadata", "quorum-state"]
    );
}

#[tokio::test]
async fn a_change_is_published_before_its_proposal_is_answered() {
    let directory = tempfile::tempdir().unwrap();
    let quorum = open(directory.path()).await;
    let mut images = quorum.subscribe();
    images.mark_unchanged();
    let end = propose(&quorum, vec![topic(1)]).await.unwrap();
    assert_eq!(quorum.image().position.offset, end);
    assert!(images.has_changed().unwrap());
    assert_eq!(take_current(&mut images).position.offset, end);
}

#[tokio::test]
async fn the_state_includes_each_change_and_each_start_begins_an_epoch() {
    let directory = tempfile::tempdir().unwrap();
    for start in 0..3 {
        let quorum = open(directory.path()).await;
        for number in 0..20 {
            create(&quorum, [start * 100 + number]).await;
            let state = quorum.state();
            let end = quorum.image().position.offset;
            assert_eq!((state.leader, state.epoch.0), (Some(BrokerId(1)), start as i32 + 1));
            assert_eq!((state.high_watermark, state.log_end), (end, end));
        }
        quorum.shutdown().await;
    }
}

#[tokio::test]
async fn a_stale_decision_changes_nothing_and_may_be_decided_again() {
    let directory = tempfile::tempdir().unwrap();
    let quorum = open(directory.path()).await;
    let outdated = quorum.image().position.offset;
    create(&quorum, [1]).await;
    assert_eq!(quorum.propose(change(outdated, vec![topic(2)])).await, Err(ProposeError::Stale));
    create(&quorum, [2]).await;
    assert_eq!(names(&quorum), 2);
}

#[tokio::test]
async fn of_two_decisions_on_one_image_only_one_takes_effect() {
    let directory = tempfile::tempdir().unwrap();
    let quorum = open(directory.path()).await;
    let decided_on = quorum.image().position.offset;
    let proposal = || quorum.propose(change(decided_on, vec![topic(1)]));
    // Unless the quorum's thread is very fast, both pass the first check, and the second one is rejected only at its place in the log.
    let (first, second) = tokio::join!(proposal(), proposal());
    let stale = [&first, &second].into_iter().filter(|outcome| **outcome == Err(ProposeError::Stale)).count();
    assert_eq!((stale, names(&quorum)), (1, 1));
    quorum.shutdown().await;
    assert_eq!(names(&open(directory.path()).await), 1);
}

#[tokio::test]
async fn records_that_do_not_fit_never_reach_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let quorum = open(directory.path()).await;
    create(&quorum, [1]).await;
    let before = fs::read(directory.path().join(LOG)).unwrap();
    let refused = propose(&quorum, vec![topic(2), topic(1)]).await;
    assert!(matches!(refused, Err(ProposeError::Inconsistent(_))));
    assert_eq!(fs::read(directory.path().join(LOG)).unwrap(), before);
    create(&quorum, [2]).await;
}

#[tokio::test]
async fn several_quorums_live_in_one_process() {
    let directories = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let mut quorums = Vec::new();
    for (directory, number) in directories.iter().zip(1..) {
        let config = QuorumConfig { node_id: BrokerId(number), cluster_id: ClusterId::random(), ..config() };
        quorums.push(Quorum::open(directory.path(), config).await.unwrap());
    }
    for (quorum, count) in quorums.iter().zip(1..) {
        create(quorum, 1..=count).await;
    }
    assert_eq!(quorums.iter().map(names).collect::<Vec<_>>(), [1, 2, 3]);
}

#[tokio::test]
async fn an_entry_that_cannot_be_applied_is_fatal_and_proposals_say_so() {
    let directory = tempfile::tempdir().unwrap();
    let quorum = open(directory.path()).await;
    let missing: MetadataRecord = RemoveTopicRecord { topic_id: TopicId(Uuid::from_u128(1)) }.into();
    let decided_on = quorum.image().position.offset;
    let mut batch = BatchBuilder::new(decided_on);
    batch.append(TimestampMs(0), None, Some(&missing.encode(29)), &[]);
    let (raft, proposal) = (quorum.0.node.raft.clone(), Proposal { decided_on, batch: batch.build() });
    let written = tokio::spawn(async move { raft.client_write(proposal).await.is_err() });
    let reason = tokio::time::timeout(Duration::from_secs(10), quorum.fatal()).await.unwrap();
    assert!(!reason.is_empty());
    assert!(written.await.unwrap());
    assert!(matches!(propose(&quorum, vec![topic(1)]).await, Err(ProposeError::Failed(_))));
    quorum.shutdown().await;
}

#[tokio::test]
async fn a_panic_in_a_part_of_the_engine_is_a_failure() {
    let failure = Failure::new();
    let lifeline = failure.lifeline("part");
    let task = tokio::spawn(async move {
        let _lifeline = lifeline;
        panic!("planned");
    });
    assert!(task.await.is_err());
    assert_eq!(&*failure.wait().await, "the part panicked");
}

#[tokio::test]
async fn a_shutdown_is_no_failure() {
    let directory = tempfile::tempdir().unwrap();
    let quorum = open(directory.path()).await;
    let failed = Arc::new(AtomicBool::new(false));
    let watch = tokio::spawn({
        let (fatal, failed) = (quorum.fatal(), failed.clone());
        async move {
            fatal.await;
            failed.store(true, Ordering::SeqCst);
        }
    });
    quorum.shutdown().await;
    quorum.shutdown().await;
    tokio::task::yield_now().await;
    assert!(!failed.load(Ordering::SeqCst));
    assert!(matches!(propose(&quorum, vec![topic(1)]).await, Err(ProposeError::Failed(_))));
    watch.abort();
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn an_idle_quorum_sleeps() {
    let directory = tempfile::tempdir().unwrap();
    let quorum = open(directory.path()).await;
    create(&quorum, 1..=3).await;
    let thread = quorum.0.node.raft.with_raft_state(|_| fs::read_link("/proc/thread-self").unwrap()).await.unwrap();
    let status = || fs::read_to_string(Path::new("/proc").join(&thread).join("status")).unwrap();
    let wakes = || {
        let status = status();
        let line = status.lines().find(|line| line.starts_with("voluntary_ctxt_switches")).unwrap();
        line.rsplit('\t').next().unwrap().parse::<u64>().unwrap()
    };
    let last = std::cell::Cell::new(None);
    network::wait_until("the thread has finished its work", || {
        let now = status().contains("S (sleeping)").then(wakes);
        last.replace(now) == now && now.is_some()
    })
    .await;
    let before = wakes();
    std::thread::sleep(Duration::from_secs(2));
    assert_eq!(wakes(), before);
}

/// A disk that refuses so many more allocations.
#[derive(Debug, Default)]
struct Full(AtomicI64);

impl DiskWatcher for Full {
    fn before(&self, change: &runtime::Change<'_>) -> std::io::Result<()> {
        let is_refused =
            matches!(change, runtime::Change::Reserve { .. }) && self.0.fetch_sub(1, Ordering::Relaxed) > 0;
        if is_refused { Err(std::io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

#[tokio::test]
async fn a_full_disk_rejects_only_the_change_that_does_not_fit() {
    let directory = tempfile::tempdir().unwrap();
    let full = Arc::new(Full::default());
    let config = QuorumConfig { disk: Disk::watched(full.clone()), ..config() };
    let quorum = Quorum::open(directory.path(), config).await.unwrap();
    full.0.store(1, Ordering::Relaxed);
    create(&quorum, [1]).await;
    full.0.store(2, Ordering::Relaxed);
    let refused = propose(&quorum, vec![topic(2)]).await;
    assert!(matches!(refused, Err(ProposeError::NoRoom(_))), "{refused:?}");
    full.0.store(0, Ordering::Relaxed);
    create(&quorum, [3]).await;
    assert_eq!(names(&quorum), 2);
    quorum.shutdown().await;
}
