//! Background flushes: when they run, which partitions they include, and the age of the oldest unflushed record.

use super::flush::{partition, until};
use super::*;
use crate::runtime::{Change, Disk, DiskWatcher};
use crate::types::Offset;
use std::sync::atomic::{AtomicU32, Ordering};

async fn start(data: &tempfile::TempDir, delay: Option<Duration>) -> (Broker, Clock) {
    let clock = Clock::manual(Clock::system().now());
    let mut config = config(data);
    config.storage.flush_delay = delay;
    config.storage.sync = config::SyncMode::Background;
    let broker = Broker::start_with(config, clock.clone(), Disk::system()).await.unwrap();
    for topic in ["one", "other"] {
        create(&broker, topic, &[]).await;
    }
    (broker, clock)
}

async fn store(broker: &Broker, topic: &str) {
    let mut stream = connect(broker).await;
    stream.write_all(&produce(1, topic, -1, 20_000, "a")).await.unwrap();
    assert_eq!(produced(answer(&mut stream).await.1).0, NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_flushed_in_the_background_and_only_where_needed() {
    let data = tempfile::tempdir().unwrap();
    let (broker, clock) = start(&data, Some(Duration::from_millis(100))).await;
    let (one, other) = (partition(&broker, "one"), partition(&broker, "other"));
    assert_eq!(broker.maintenance.oldest_unsynced(), None);
    {
        let _held = one.log_in_tests().hold_syncs();
        store(&broker, "one").await;
        assert_eq!(broker.maintenance.oldest_unsynced(), Some(Duration::ZERO), "acknowledged before it was on disk");
        clock.advance(Duration::from_secs(3));
        store(&broker, "one").await;
        assert_eq!(broker.maintenance.oldest_unsynced(), Some(Duration::from_secs(3)), "the oldest counts");
        store(&broker, "other").await;
        clock.advance(Duration::from_secs(2));
        assert_eq!(broker.maintenance.oldest_unsynced(), Some(Duration::from_secs(5)));
    }
    until("they were not flushed", || broker.maintenance.oldest_unsynced().is_none()).await;
    let synced = |partition: &crate::partition::Partition| partition.log_in_tests().synced();
    assert_eq!((synced(&one), synced(&other)), (Offset(2), Offset(1)));
    let syncs = other.log_in_tests().syncs();
    store(&broker, "one").await;
    until("it was not flushed", || synced(&one) == Offset(3)).await;
    assert_eq!(other.log_in_tests().syncs(), syncs, "it had nothing to flush");
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_delay_housekeeping_flushes_and_the_age_is_still_known() {
    let data = tempfile::tempdir().unwrap();
    let (broker, clock) = start(&data, None).await;
    store(&broker, "one").await;
    clock.advance(Duration::from_secs(50));
    store(&broker, "other").await;
    assert_eq!(broker.maintenance.oldest_unsynced(), Some(Duration::from_secs(50)));
    clock.set(crate::types::TimestampMs(clock.now().0 + 3_600_000));
    assert_eq!(broker.maintenance.oldest_unsynced(), Some(Duration::from_secs(50)), "a clock jump is no delay");
    broker.maintenance.move_recovery_points();
    assert_eq!(broker.maintenance.oldest_unsynced(), None);
    store(&broker, "other").await;
    clock.advance(Duration::from_secs(7));
    assert_eq!(broker.maintenance.oldest_unsynced(), Some(Duration::from_secs(7)));
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_partition_is_not_counted_and_others_are_still_flushed() {
    let data = tempfile::tempdir().unwrap();
    let (broker, _) = start(&data, Some(Duration::from_millis(100))).await;
    let one = partition(&broker, "one");
    {
        let _held = one.log_in_tests().hold_syncs();
        store(&broker, "one").await;
        one.log_in_tests().break_syncs();
    }
    until("the failed one is still counted", || broker.maintenance.oldest_unsynced().is_none()).await;
    assert!(one.log_in_tests().is_offline());
    store(&broker, "other").await;
    let other = partition(&broker, "other");
    until("the others are flushed no more", || other.log_in_tests().synced() == Offset(1)).await;
    let _ = broker.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_background_flush_releases_a_deleted_partition() {
    let data = tempfile::tempdir().unwrap();
    let (broker, _clock) = start(&data, None).await;
    store(&broker, "one").await;
    let one = Arc::downgrade(&partition(&broker, "one"));
    let controller = controller(&broker.config, broker.quorum().clone(), &Clock::system());
    let topic = controller::TopicToDelete::Name("one".into());
    controller.delete_topics(vec![topic], &mut MutationQuota::unlimited()).await.unwrap();
    until("something has its files open", || one.upgrade().is_none()).await;
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chore_visits_only_partitions_with_new_records_or_metadata() {
    let data = tempfile::tempdir().unwrap();
    let broker = Broker::start(config(&data)).await.unwrap();
    // A single broker checks no ISR itself.
    let visited = || {
        let partitions = broker.maintenance.partitions().visits(crate::partition::Chore::Isr).partitions;
        Vec::from_iter(partitions.iter().map(|partition| partition.topic_partition().topic.to_string()))
    };
    let mut stream = connect(&broker).await;
    for topic in ["idle", "busy"] {
        create(&broker, topic, &[]).await;
        assert_eq!(visited(), [topic]);
    }
    for _ in 0..2 {
        assert!(visited().is_empty());
        for _ in 0..2 {
            stream.write_all(&produce(1, "busy", -1, 20_000, "a")).await.unwrap();
            assert_eq!(produced(answer(&mut stream).await.1).0, NONE);
        }
        assert_eq!(visited(), ["busy"]);
    }
    broker.shutdown().await.unwrap();
}

/// Refuses to open the directory of partition `one-0` so many times.
#[derive(Debug)]
struct NoDescriptors(AtomicU32);

impl DiskWatcher for NoDescriptors {
    fn before(&self, change: &Change<'_>) -> std::io::Result<()> {
        let is_refused = matches!(change, Change::SyncFolder(path) if path.ends_with("one-0"))
            && self.0.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1)).is_ok();
        if is_refused { Err(rustix::io::Errno::MFILE.into()) } else { Ok(()) }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_awaited_sync_is_repeated_until_there_are_file_descriptors() {
    let data = tempfile::tempdir().unwrap();
    let watcher = Arc::new(NoDescriptors(3.into()));
    let broker = Broker::start_with(config(&data), Clock::system(), Disk::watched(watcher.clone())).await.unwrap();
    create(&broker, "one", &[("flush.messages", "1")]).await;
    store(&broker, "one").await;
    assert_eq!(watcher.0.load(Ordering::SeqCst), 0);
    broker.shutdown().await.unwrap();
}
