//! Metadata logs of earlier releases are converted to Kafka's format.

use super::directory::{contents, expect_damaged};
use super::*;

/// Releases with their number of users and their `metadata.version`.
const RELEASES: [(&str, usize, i16); 2] = [("aced647", 0, 27), ("cc37901", 1, 29)];

/// A copy of the metadata log of a release.
fn released(release: &str) -> (TempDir, QuorumConfig) {
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/released").join(release);
    let directory = tempfile::tempdir().unwrap();
    let old = data.join("__cluster_metadata-0");
    for name in files(&old) {
        fs::copy(old.join(&name), directory.path().join(name)).unwrap();
    }
    let Found::Log(Some((cluster_id, node_id))) = Quorum::find(directory.path()).unwrap() else { panic!("{release}") };
    (directory, QuorumConfig { cluster_id, node_id, ..config() })
}

fn check(image: &ClusterImage, (release, users, metadata_version): (&str, usize, i16)) {
    assert_eq!(image.topic("orders").unwrap().partitions.len(), 3, "{release}");
    assert_eq!(image.topic("orders").unwrap().configs["max.message.bytes"], "300000", "{release}");
    assert!(image.topic("orders").unwrap().created_at.0 > 1_000_000, "{release}");
    assert_eq!((image.client_quotas.len(), image.scram_users.len()), (1, users), "{release}");
    assert_eq!((image.next_producer_id.0, image.features["metadata.version"]), (1000, metadata_version), "{release}");
    let partition = &image.topic("orders").unwrap().partitions[0];
    assert_eq!(partition.placement.directories, [config().directory_id], "{release}");
}

#[tokio::test]
async fn the_old_files_stay_until_the_next_clean_stop() {
    for release in RELEASES {
        let (directory, config) = released(release.0);
        let before = Quorum::read(directory.path(), &config).unwrap();
        check(&before, release);
        let quorum = Quorum::open(directory.path(), config.clone()).await.unwrap();
        check(&quorum.image(), release);
        assert!(quorum.image().brokers.values().all(|broker| broker.epoch.0 < quorum.image().position.offset.0));
        let has = |name: &str| files(directory.path()).contains(&name.to_owned());
        assert!(has("log.converted") && !has("log"), "an earlier version does not start with the old log");
        create(&quorum, [1]).await;
        quorum.shutdown().await;
        let left = files(directory.path());
        assert!(!has("vote") && !has("log.converted") && left.len() == 5, "{left:?}");
        let quorum = Quorum::open(directory.path(), config).await.unwrap();
        check(&quorum.image(), release);
        assert!(quorum.image().topic("topic-1").is_some());
    }
}

/// A disk that fails from a change on.
#[derive(Debug)]
struct FailsAfter(AtomicI64);

impl DiskWatcher for FailsAfter {
    fn before(&self, _: &runtime::Change<'_>) -> std::io::Result<()> {
        if self.0.fetch_sub(1, Ordering::Relaxed) > 0 { Ok(()) } else { Err(std::io::Error::other("it has failed")) }
    }
}

#[tokio::test]
async fn a_conversion_that_was_interrupted_at_any_change_is_completed_by_the_next_start() {
    for release in RELEASES {
        for changes in 0.. {
            let (directory, config) = released(release.0);
            let disk = Disk::watched(Arc::new(FailsAfter(AtomicI64::new(changes))));
            let first = Quorum::open(directory.path(), QuorumConfig { disk, ..config.clone() }).await;
            let is_complete = first.is_ok();
            drop(first);
            let quorum = Quorum::open(directory.path(), config).await.unwrap();
            check(&quorum.image(), release);
            quorum.shutdown().await;
            if is_complete {
                assert!(changes > 10);
                break;
            }
        }
    }
}

#[tokio::test]
async fn a_damaged_log_of_an_earlier_release_is_refused_and_not_changed() {
    let (directory, config) = released("cc37901");
    let path = directory.path().join("log");
    let good = fs::read(&path).unwrap();
    for at in [4, good.len() / 2] {
        let mut bad = good.clone();
        bad[at] ^= 1;
        fs::write(&path, bad).unwrap();
        expect_damaged(directory.path(), config.clone()).await;
    }
    fs::write(&path, &good[..good.len() / 2]).unwrap();
    let refused = expect_damaged(directory.path(), config.clone()).await;
    assert!(refused.contains("it ends with entry"), "{refused}");
    let newer = String::from_utf8_lossy(&good[12..]).contains(r#""format":"#);
    assert!(newer && contents(directory.path()).len() > 1);
}
