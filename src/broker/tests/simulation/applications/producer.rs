//! A producer with `acks=1`. A failover may lose its records, but not those that it sends after the failover.

use super::requests::{self, Outcome};
use super::{OUTPUT, errors};
use crate::client::Destination;
use crate::record::BatchBuilder;
use crate::tests::simulation::process::Process;
use crate::tests::simulation::world::World;
use crate::types::{BrokerId, LeaderEpoch, Offset, TimestampMs};
use crate::wire::ApiKey;
use parking_lot::Mutex;
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Producer {
    /// The latest leader that has acknowledged a record.
    latest: Mutex<Option<(LeaderEpoch, BrokerId)>>,
}

impl Producer {
    pub(super) async fn send(self: Arc<Self>, world: Arc<World>, process: Arc<Process>) -> Option<()> {
        let id = process.id;
        let leadership = process.replica(OUTPUT)?.leadership();
        let epoch = (leadership.leader == Some(id)).then_some(leadership.epoch)?;
        let successor = self.latest.lock().filter(|(later, leader)| *later > epoch && *leader != id);
        let mut batch = BatchBuilder::new(Offset::ZERO);
        batch.append(TimestampMs(world.now_ms()), None, None, &[]);
        let request = requests::produce(batch.build()).with_acks(1);
        let response = process.serving()?.router.ask(Destination::Broker(id.0), |_| request).await.ok()?;
        errors::check(&world, id, ApiKey::Produce, response.error_code())?;
        world.record(format_args!("node {id} acknowledged acks=1 in epoch {epoch}"));
        world.ledger.lock().expect_response(successor.is_none(), || {
            format!("the replaced leader {id} acknowledged acks=1 in epoch {epoch}, after {successor:?}")
        });
        let mut latest = self.latest.lock();
        *latest = latest.max(Some((epoch, id)));
        Some(())
    }
}
