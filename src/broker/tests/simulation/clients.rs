//! Clients that use every node which takes itself for a leader, including one that has been replaced.

use super::process::Process;
use super::world::{TIMEOUT, World};
use crate::kraft::controller::{ConfigChanges, ConfigOperation, ConfiguredResource, Mode, OtherOverrides};
use crate::kraft::quorum::{Fetched, Quorum};
use crate::metadata::Replay;
use crate::partition::{Acks, LeaderBatch};
use crate::record::{BatchBuilder, BatchInfo};
use crate::types::{Offset, TimestampMs};
use std::sync::Arc;
use tokio::time::{Instant, sleep};

pub(super) async fn run(world: Arc<World>) {
    let mut broker = Replay::new(world.running()[0].quorum.get().unwrap().image().cluster_id.clone());
    loop {
        for process in world.running() {
            let killed = process.killed.clone();
            tokio::spawn(killed.clone().run_until_cancelled_owned(produce(world.clone(), process.clone())));
            if let Some(quorum) = process.quorum.get().filter(|quorum| quorum.is_active()) {
                follow_metadata(&world, quorum, &mut broker);
                tokio::spawn(killed.run_until_cancelled_owned(command(world.clone(), process.clone())));
            }
        }
        sleep(world.pause("clients", TIMEOUT * 2 / 3)).await;
    }
}

/// Writes a record with `acks=all`. `None` unless it was acknowledged.
pub(super) async fn produce(world: Arc<World>, process: Arc<Process>) -> Option<()> {
    let partition = process.partition().filter(|partition| partition.leadership().is_local)?;
    world.ledger.lock().check_partition(process.id, &partition);
    let record = TimestampMs(world.now_ms() * 10 + i64::from(process.id.0));
    let bytes = BatchBuilder::new(Offset::ZERO).append(record, None, Some(b"x"), &[]).build();
    let batch = LeaderBatch::new(&bytes[..], BatchInfo::parse_header(&bytes).unwrap());
    let offset = partition.positions().log_end.offset;
    partition.append_as_leader(&mut [batch], Acks::All, process.clock.now()).ok()?;
    partition.wait_until_acknowledged(offset.plus(1), Acks::All, Instant::now() + TIMEOUT * 2).await.ok()?;
    world.record(format_args!("node {} acknowledged offset {offset}", process.id));
    world.ledger.lock().acknowledge(offset, partition.leadership().epoch, record);
    Some(())
}

/// Changes the metadata, or only reads it.
async fn command(world: Arc<World>, process: Arc<Process>) -> Option<()> {
    let name = format!("{}-{}", process.id, world.now_ms());
    let change = ConfigChanges {
        of: ConfiguredResource::ClientMetrics(name.clone()),
        operations: vec![("metrics".into(), ConfigOperation::Set(Some("*".into())))],
        others: OtherOverrides::Keep,
    };
    let mode = world.pick(("mode", process.id), &[Mode::Apply, Mode::Validate]);
    let finished_before = world.ledger.lock().metadata_end;
    let end = process.serving()?.controller.alter_configs(vec![change], mode, None).await.ok()?.end;
    world.record(format_args!("node {} finished {mode:?} of {name} at {end}", process.id));
    let mut ledger = world.ledger.lock();
    ledger.finish_command(finished_before, end);
    ledger.settings.extend((mode == Mode::Apply).then_some(name));
    Some(())
}

/// Fetches the metadata log as a broker without a controller of its own.
fn follow_metadata(world: &World, quorum: &Quorum, broker: &mut Replay) {
    let from = broker.image().position;
    if quorum.state().epoch < from.epoch {
        return;
    }
    let mut ledger = world.ledger.lock();
    let applied = match quorum.fetch(from, 1 << 20) {
        Fetched::Batches(batches) => broker.batches(&batches),
        Fetched::Diverging(shared) => {
            return ledger.violations.push(format!("a broker must truncate {from:?} to {shared:?}"));
        }
        Fetched::Snapshot => {
            let end = quorum.snapshot_end().unwrap();
            *broker = Replay::new(broker.image().cluster_id.clone());
            broker.snapshot(end, &quorum.read_snapshot(end, 0, 1 << 20).unwrap().unwrap().0)
        }
    };
    ledger.expect(applied.is_ok(), || format!("a broker cannot follow: {applied:?}"));
    ledger.check_image(&Arc::new(broker.image().clone()));
}
