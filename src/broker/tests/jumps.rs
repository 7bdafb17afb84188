//! The effect of system clock changes on retention.

use super::flush::partition;
use super::*;
use crate::runtime::Disk;
use crate::types::{Offset, TimestampMs};

const MINUTE: Duration = Duration::from_secs(60);
const YEAR_MS: i64 = 365 * 24 * 60 * 60_000;

#[tokio::test(flavor = "multi_thread")]
async fn a_clock_jump_deletes_nothing_at_once_and_delays_no_deletion() {
    let data = tempfile::tempdir().unwrap();
    let start = Clock::system().now();
    let clock = Clock::manual(start);
    let broker = Broker::start_with(config(&data), clock.clone(), Disk::system()).await.unwrap();
    create(&broker, "t", &[("retention.ms", "600000")]).await;
    let mut stream = connect(&broker).await;
    stream.write_all(&produce(1, "t", -1, 20_000, "a")).await.unwrap();
    assert_eq!(produced(answer(&mut stream).await.1).0, NONE);
    let partition = partition(&broker, "t");
    let log_start = || {
        broker.maintenance.delete_old_segments();
        partition.log_in_tests().positions().log_start
    };
    clock.set(TimestampMs(start.0 + YEAR_MS));
    clock.advance(5 * MINUTE);
    assert_eq!(log_start(), Offset(0), "a year ahead");
    clock.set(TimestampMs(start.0 + 5 * 60_000));
    assert_eq!(log_start(), Offset(0));
    clock.advance(6 * MINUTE);
    assert_eq!(log_start(), Offset(1), "it is old");
    clock.set(TimestampMs(start.0 - YEAR_MS));
    assert_eq!(broker.maintenance.delete_due(), Some(MINUTE), "the files are deleted later");
    clock.advance(MINUTE);
    assert_eq!(broker.maintenance.delete_due(), None);
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_long_after_the_last_stop_deletes_nothing_for_an_hour_or_the_retention_time() {
    let data = tempfile::tempdir().unwrap();
    let broker = Broker::start(config(&data)).await.unwrap();
    let mut stream = connect(&broker).await;
    for (topic, retention) in [("short", "600000"), ("day", "86400000"), ("long", "-1")] {
        create(&broker, topic, &[("retention.ms", retention)]).await;
        stream.write_all(&produce(1, topic, -1, 20_000, "a")).await.unwrap();
        assert_eq!(produced(answer(&mut stream).await.1).0, NONE);
    }
    drop(stream);
    broker.shutdown().await.unwrap();
    // These files are replaced only if they change, so they can keep the time of a clock that was wrong before.
    for name in ["klamm.boot", "replication-offset-checkpoint"] {
        let future = std::time::SystemTime::now() + 2 * Duration::from_millis(YEAR_MS.unsigned_abs());
        std::fs::File::open(data.path().join(name)).unwrap().set_modified(future).unwrap();
    }

    let clock = Clock::manual(TimestampMs(Clock::system().now().0 + YEAR_MS));
    let broker = Broker::start_with(config(&data), clock.clone(), Disk::system()).await.unwrap();
    for (minutes, log_starts) in [(1, [0, 0, 0]), (9, [1, 0, 0]), (49, [1, 0, 0]), (1, [1, 1, 0])] {
        clock.advance(minutes * MINUTE);
        broker.maintenance.delete_old_segments();
        assert_eq!(["short", "day", "long"].map(|topic| partition(&broker, topic).log_start().0), log_starts);
    }
    broker.shutdown().await.unwrap();
}
