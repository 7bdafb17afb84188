//! All nodes lose power after groups have committed records that were not on disk yet.

use super::Applications;
use super::connections::Connections;
use super::position::Position;
use super::requests::{self, OFFSET_FETCH_VERSION};
use crate::tests::simulation::cluster::Cluster;
use crate::tests::simulation::executor::simulate;
use crate::tests::simulation::plan::Plan;
use crate::tests::simulation::world::NODES;
use crate::types::{LeaderEpoch, OFFSETS_TOPIC};

/// Each with the version and the retention time of its commit.
const GROUPS: [(&str, i16, i64); 2] = [("current", 8, -1), ("with-retention", 2, 3_600_000)];

#[test]
fn groups_continue_at_the_end_of_the_surviving_records() {
    simulate(async {
        let mut cluster = Cluster::start(Plan::plain()).await;
        let world = cluster.world.clone();
        let [_, mut offsets, _] = Applications::topics(&world);
        offsets.configs.extend([("flush.messages".into(), Some("1".into()))]);
        world.active().unwrap().0.create_topics(vec![offsets]).await;
        let end = || world.ledger.lock().acknowledged_end().0.0;
        // Each recovery writes records.
        while end() < 10 {
            cluster.recover().await;
        }
        let committed = end();
        let mut connections = Connections::new(world.clone());
        for (group, version, retention_ms) in GROUPS {
            let position = Position { epoch: LeaderEpoch::NONE, ..Position::with_number(&world, 0) };
            let commit = requests::commit_offset(group, position).with_retention_time_ms(retention_ms);
            assert!(connections.ask(OFFSETS_TOPIC, version, commit).await.is_ok());
        }

        cluster.cut_power(&NODES).await;
        let surviving = end();
        assert!(surviving < committed);
        while end() <= committed {
            cluster.recover().await;
        }
        for (group, ..) in GROUPS {
            let response = connections.ask(OFFSETS_TOPIC, OFFSET_FETCH_VERSION, requests::fetch_offset(group)).await;
            assert_eq!(response.ok().unwrap().topics[0].partitions[0].committed_offset, surviving, "{group}");
        }
    });
}
