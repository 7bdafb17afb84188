//! The directory of a quorum: with snapshots, after damage, and that of another node or version.

use super::*;
use crate::runtime::Watched;
use openraft::rt::WatchReceiver;

#[tokio::test]
async fn snapshots_limit_the_log_and_a_restart_begins_with_the_newest_one() {
    let directory = tempfile::tempdir().unwrap();
    let mut created = 0;
    for _ in 0..3 {
        let quorum = Quorum::open_retaining(directory.path(), config(), SMALL, PeerSettings::default()).await.unwrap();
        assert_eq!(names(&quorum), created);
        let metrics = quorum.0.node.raft.metrics();
        let entries = || {
            let metrics = metrics.current();
            metrics.last_log_index.unwrap() - metrics.purged.map_or(0, |purged| purged.index)
        };
        // A snapshot is written while proposals continue, and only a further entry triggers the next one.
        let enough = created + 40;
        while created < enough || entries() > SMALL.snapshot_every + SMALL.entries_kept {
            assert!(created < enough + 1000, "{} entries are kept", entries());
            created += 1;
            create(&quorum, [created as u128]).await;
        }
        quorum.shutdown().await;
        let files = files(directory.path());
        assert_eq!(files.iter().filter(|name| name.ends_with(".checkpoint")).count(), 1, "{files:?}");
        assert!(files.iter().filter(|name| name.ends_with(".log")).count() <= 2, "{files:?}");
    }
}

#[tokio::test]
async fn a_deletion_is_known_after_a_snapshot_has_replaced_its_record() {
    let directory = tempfile::tempdir().unwrap();
    let quorum = Quorum::open_retaining(directory.path(), config(), SMALL, PeerSettings::default()).await.unwrap();
    let topic_id = TopicId(Uuid::from_u128(1));
    create(&quorum, [1]).await;
    propose(&quorum, vec![RemoveTopicRecord { topic_id }.into()]).await.unwrap();
    create(&quorum, 2..40).await;
    let mut metrics = quorum.0.node.raft.metrics();
    let replaced = metrics.wait_until(|metrics| metrics.purged.is_some());
    tokio::time::timeout(Duration::from_secs(10), replaced).await.unwrap().unwrap();
    quorum.shutdown().await;
    assert!(open(directory.path()).await.published().timeline().has_deleted(topic_id));
}

#[tokio::test]
async fn a_few_large_entries_trigger_a_snapshot_too() {
    let directory = tempfile::tempdir().unwrap();
    let retention = Retention { snapshot_every: 1_000_000, snapshot_bytes: 10_000, entries_kept: 0, ..SMALL };
    let quorum = Quorum::open_retaining(directory.path(), config(), retention, PeerSettings::default()).await.unwrap();
    let large = |round: u32| {
        let resource_name = String::new();
        let name = "large".into();
        let value = Some(format!("{round}{}", "x".repeat(6_000)));
        vec![ConfigRecord { resource_type: resource_type::BROKER, resource_name, name, value }.into()]
    };
    let mut metrics = quorum.0.node.raft.metrics();
    for round in 1..=3 {
        propose(&quorum, large(round)).await.unwrap();
        let purged = metrics.peek(|metrics| metrics.purged);
        propose(&quorum, large(round)).await.unwrap();
        let shortened = metrics.wait_until(|metrics| metrics.purged > purged);
        tokio::time::timeout(Duration::from_secs(10), shortened).await.unwrap().unwrap();
    }
    let before = quorum.image();
    quorum.shutdown().await;
    assert_eq!(open(directory.path()).await.image().default_broker_configs, before.default_broker_configs);
    let logs = files(directory.path()).into_iter().filter(|name| name.ends_with(".log"));
    let bytes: u64 = logs.map(|name| fs::metadata(directory.path().join(name)).unwrap().len()).sum();
    assert!(bytes < 20_000, "{bytes} bytes of log");
}

#[tokio::test]
async fn a_log_of_another_cluster_another_node_or_a_newer_format_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let quorum = open(directory.path()).await;
    create(&quorum, [1]).await;
    quorum.shutdown().await;
    let other_cluster = QuorumConfig { cluster_id: ClusterId("other".into()), ..config() };
    assert!(matches!(refusal(directory.path(), other_cluster).await, Error::OtherCluster { .. }));
    let other_node = QuorumConfig { node_id: BrokerId(2), ..config() };
    assert!(matches!(refusal(directory.path(), other_node).await, Error::OtherNode { .. }));
    let state = directory.path().join("quorum-state");
    let good = fs::read_to_string(&state).unwrap();
    fs::write(&state, good.replace(r#""format":4"#, r#""format":5"#)).unwrap();
    let refused = refusal(directory.path(), config()).await;
    assert!(matches!(refused, Error::Storage(storage::Error::NewerFormat { found: 5, .. })), "{refused}");
    fs::write(&state, good).unwrap();
    let negative = QuorumConfig { node_id: BrokerId(-1), ..config() };
    assert!(matches!(refusal(directory.path(), negative).await, Error::NodeId(_)));
    open(directory.path()).await;
}

/// All files with their contents.
pub(super) fn contents(directory: &Path) -> Vec<(String, Vec<u8>)> {
    files(directory).into_iter().map(|name| (name.clone(), fs::read(directory.join(name)).unwrap())).collect()
}

/// Expects that a directory is refused as damaged, and not changed.
pub(super) async fn expect_damaged(directory: &Path, config: QuorumConfig) -> String {
    let before = contents(directory);
    let refused = refusal(directory, config).await;
    assert!(matches!(refused, Error::Storage(storage::Error::MetadataDamaged { .. })), "{refused}");
    assert!(contents(directory) == before, "{refused}");
    refused.to_string()
}

#[tokio::test]
async fn if_the_vote_is_lost_or_damaged_the_log_has_the_last_epoch() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("quorum-state");
    let mut number = 0;
    let damages: [&dyn Fn(); 3] =
        [&|| fs::remove_file(&path).unwrap(), &|| fs::write(&path, b"").unwrap(), &|| fs::write(&path, b"{").unwrap()];
    for damage in damages {
        let quorum = open(directory.path()).await;
        let epoch = quorum.state().epoch;
        number += 1;
        create(&quorum, [number]).await;
        quorum.shutdown().await;
        damage();
        assert_eq!(Quorum::find(directory.path()).unwrap(), Found::Log(None));
        let quorum = open(directory.path()).await;
        assert_eq!(names(&quorum) as u128, number);
        assert!(quorum.state().epoch > epoch, "no offset is used twice in one epoch");
        quorum.shutdown().await;
    }
}

#[tokio::test]
async fn a_log_that_is_shorter_than_at_the_last_stop_or_start_is_refused_and_not_changed() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(LOG);
    let quorum = open(directory.path()).await;
    create(&quorum, 1..=3).await;
    quorum.shutdown().await;
    let log = fs::read(&path).unwrap();
    for cut in [0, 100, log.len() - 1] {
        fs::write(&path, &log[..cut]).unwrap();
        let refused = expect_damaged(directory.path(), config()).await;
        assert!(refused.contains("but it had reached offset"), "{refused}");
    }
    fs::remove_file(&path).unwrap();
    expect_damaged(directory.path(), config()).await;
    fs::write(&path, &log).unwrap();
    let quorum = open(directory.path()).await;
    create(&quorum, [4]).await;
    // Also after a kill: the file has the position at the start.
    let killed = tempfile::tempdir().unwrap();
    fs::copy(directory.path().join("quorum-state"), killed.path().join("quorum-state")).unwrap();
    fs::write(killed.path().join(LOG), &log).unwrap();
    expect_damaged(killed.path(), config()).await;
}
