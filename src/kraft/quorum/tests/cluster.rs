//! The log of a cluster's controller, as other nodes read it.

use super::*;
use crate::metadata::Replay;
use crate::record::BatchView;

fn endpoint(port: u16) -> Vec<VoterEndpoint> {
    vec![VoterEndpoint { name: "CONTROLLER".into(), host: "localhost".into(), port }]
}

async fn open_at(path: &Path, port: u16) -> Quorum {
    Quorum::open_retaining(path, config(), SMALL, PeerSettings { endpoints: endpoint(port), ..PeerSettings::default() })
        .await
        .unwrap()
}

/// Follows the log from a position to its end, as a broker does.
fn follow(quorum: &Quorum, replay: &mut Replay) {
    loop {
        match quorum.fetch(replay.image().position, 1000) {
            Fetched::Batches(batches) if batches.is_empty() => return,
            Fetched::Batches(batches) => replay.batches(&batches).unwrap(),
            Fetched::Snapshot => {
                let (end, mut snapshot) = (quorum.snapshot_end().unwrap(), Vec::new());
                loop {
                    let (part, size) = quorum.read_snapshot(end, snapshot.len() as u64, 100).unwrap().unwrap();
                    snapshot.extend(part);
                    if snapshot.len() as u64 == size {
                        break;
                    }
                }
                *replay = Replay::new(config().cluster_id);
                replay.snapshot(end, &snapshot).unwrap();
            }
            Fetched::Diverging(shared) => panic!("there is only one log, which is the same up to {shared:?}"),
        }
    }
}

#[tokio::test]
async fn nodes_follow_the_log_over_restarts_and_snapshots() {
    let directory = tempfile::tempdir().unwrap();
    let mut slow = Replay::new(config().cluster_id);
    for start in 0..3 {
        let quorum = open_at(directory.path(), 9093).await;
        let mut new = Replay::new(config().cluster_id);
        for number in 0..30 {
            create(&quorum, [start * 100 + number]).await;
            if number % 7 == 0 {
                follow(&quorum, &mut new);
                assert_eq!(new.image(), &*quorum.image());
            }
        }
        follow(&quorum, &mut slow);
        assert_eq!(slow.image(), &*quorum.image());
        assert_eq!(slow.voters(), [BrokerId(1)]);
        quorum.shutdown().await;
    }
    assert_eq!(slow.image().topics().len(), 90);
}

#[tokio::test]
async fn the_voters_record_names_the_endpoint_of_the_last_start() {
    let directory = tempfile::tempdir().unwrap();
    open(directory.path()).await.shutdown().await;
    let mut ends = Vec::new();
    for port in [1, 1, 2] {
        let quorum = open_at(directory.path(), port).await;
        ends.push(quorum.image().position.offset.0);
        quorum.shutdown().await;
    }
    assert_eq!([ends[1] - ends[0], ends[2] - ends[1]], [1, 3], "LeaderChange, and then both records of the voters");
    let log = fs::read(directory.path().join(LOG)).unwrap();
    let (mut rest, mut last) = (&log[..], None);
    while let Ok(batch) = BatchView::parse(rest) {
        last = Some(String::from_utf8_lossy(batch.bytes()).into_owned());
        rest = &rest[batch.bytes().len()..];
    }
    assert!(last.unwrap().contains("localhost"));
}
