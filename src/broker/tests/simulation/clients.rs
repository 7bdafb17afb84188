//! Clients that use every node which takes itself for a leader, including one that has been replaced.

use super::process::Process;
use super::records::{Record, Records};
use super::world::{TIMEOUT, World};
use crate::kraft::controller::{ConfigChanges, ConfigOperation, ConfiguredResource, Mode, OtherOverrides};
use crate::kraft::quorum::{Fetched, Quorum};
use crate::metadata::Replay;
use crate::partition::{Acks, LeaderBatch};
use crate::record::{BatchBuilder, BatchInfo};
use crate::runtime::on_blocking_pool;
use crate::types::{Offset, TimestampMs};
use std::sync::Arc;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Few enough that compaction finds work, and enough that some are not written for a while.
const KEYS: u64 = 8;

pub(super) async fn run(world: Arc<World>) {
    let mut broker = Replay::new(world.running()[0].quorum.get().unwrap().image().cluster_id.clone());
    loop {
        for process in world.running() {
            process.spawn(produce(world.clone(), process.clone()));
            if world.plan.has_trims && world.below("trim", 4) == 0 {
                process.spawn(trim(world.clone(), process.clone()));
            }
            if let Some(quorum) = process.quorum.get().filter(|quorum| quorum.is_active())
                && world.below("command", 3) == 0
            {
                follow_metadata(&world, quorum, &mut broker);
                let mode = world.pick(("mode", process.id), &[Mode::Apply, Mode::Validate]);
                process.spawn(command(world.clone(), process.clone(), mode));
            }
        }
        sleep(world.pause("clients", TIMEOUT / 2)).await;
    }
}

/// Sends a request to all nodes again and again, until one has succeeded.
pub(super) async fn until_success<F>(world: Arc<World>, request: impl Fn(Arc<World>, Arc<Process>) -> F)
where
    F: Future<Output = Option<()>> + Send + 'static,
{
    let succeeded = CancellationToken::new();
    while !succeeded.is_cancelled() {
        for process in world.running() {
            let (request, succeeded) = (request(world.clone(), process.clone()), succeeded.clone());
            process.spawn(async move { request.await.map(|()| succeeded.cancel()) });
        }
        let _ = timeout(TIMEOUT / 4, succeeded.cancelled()).await;
    }
}

/// Writes a batch with `acks=all`. `None` unless it was acknowledged.
pub(super) async fn produce(world: Arc<World>, process: Arc<Process>) -> Option<()> {
    let partition = process.partition().filter(|partition| partition.role().is_elected())?;
    world.ledger.lock().check_partition(process.id, &partition);
    let first = partition.positions().log_end.offset;
    let end = first.plus(world.pick("records", &[1, 2, 3]));
    let mut builder = BatchBuilder::new(Offset::ZERO);
    let mut records = Records::new();
    for offset in first.0..end.0 {
        let key = world.below(("key", offset), KEYS) as u8;
        let is_tombstone = world.plan.is_compacted && world.below(("tombstone", offset), 3) == 0;
        let value = (!is_tombstone).then(|| world.now_ms() * 10 + i64::from(process.id.0));
        let bytes = value.map(i64::to_be_bytes);
        builder.append(TimestampMs(world.now_ms()), Some(&[key]), bytes.as_ref().map(|bytes| &bytes[..]), &[]);
        records.insert(Offset(offset), Record { key, value });
    }
    let bytes = builder.build();
    let batch = LeaderBatch::new(&bytes[..], BatchInfo::parse_header(&bytes).unwrap());
    partition.append_as_leader(&mut [batch], Acks::All, process.clock.now()).ok()?;
    world.ledger.lock().append(&records);
    partition.wait_until_acknowledged(end, Acks::All, Instant::now() + TIMEOUT * 2).await.ok()?;
    world.record(format_args!("node {} acknowledged offsets {first}..{end}", process.id));
    world.ledger.lock().acknowledge(&records, partition.leadership().epoch);
    Some(())
}

/// Takes the steps of DeleteRecords. The new log start may lie inside a batch, or at the end of the log.
async fn trim(world: Arc<World>, process: Arc<Process>) -> Option<()> {
    let partition = process.partition().filter(|partition| partition.role().is_elected())?;
    let partitions = process.serving()?.partitions.clone();
    let positions = partition.positions();
    let committed = positions.high_watermark.offset.0 - positions.log_start.0;
    let wanted = positions.log_start.plus(world.below("start", committed.unsigned_abs() + 1) as i64);
    world.ledger.lock().request_deletion(wanted);
    let leader = partition.clone();
    let start = on_blocking_pool(move || leader.delete_records(Some(wanted))).await.ok()?;
    world.record(format_args!("node {} deletes the records below {start}", process.id));
    on_blocking_pool(move || partitions.save_log_starts()).await.ok()?;
    partition.wait_until_deleted(start, Instant::now() + TIMEOUT * 2).await.ok()?;
    world.record(format_args!("node {} acknowledged the deletion below {start}", process.id));
    world.ledger.lock().acknowledge_deletion(start, partition.leadership().epoch);
    Some(())
}

pub(super) async fn change_metadata(world: Arc<World>, process: Arc<Process>) -> Option<()> {
    process.quorum.get().filter(|quorum| quorum.is_active())?;
    command(world, process, Mode::Apply).await
}

/// Changes the metadata, or only reads it.
async fn command(world: Arc<World>, process: Arc<Process>, mode: Mode) -> Option<()> {
    let name = format!("{}-{}", process.id, world.now_ms());
    let change = ConfigChanges {
        of: ConfiguredResource::ClientMetrics(name.clone()),
        operations: vec![("metrics".into(), ConfigOperation::Set(Some("*".into())))],
        others: OtherOverrides::Keep,
    };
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
