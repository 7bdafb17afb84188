//! The part of each broker in a cut.

use super::{Led, Progress, Step, Uploaded};
use crate::partition::Partition;
use crate::tier::context::{Context, Target, key_of};
use crate::tier::failure::Failure;
use crate::types::LeaderEpoch;

pub(in crate::tier) fn answer(cx: &Context, step: Step) -> Result<Progress, Failure> {
    let transactions = &cx.local.transactions;
    let quiet = match step {
        Step::Hold(id) => {
            transactions.hold_commits(id);
            transactions.quiet_shards(id)
        }
        Step::Release(id) => {
            let quiet = transactions.quiet_shards(id);
            transactions.release_commits(id);
            quiet
        }
        Step::Inspect | Step::FixInternal | Step::FixOthers => return Ok(describe_led(cx, step)),
    };
    Ok(Progress { quiet: quiet.ok_or(Failure::NoCut("the brokers respond too slowly".into()))?, led: Vec::new() })
}

fn describe_led(cx: &Context, step: Step) -> Progress {
    let now = cx.now();
    let mut progress = Progress::default();
    for partition in cx.local.partitions.online() {
        let (topic, role) = (&partition.topic_partition().topic, partition.role());
        let Some(epoch) = role.elected_epoch().filter(|_| role.is_acting() && cx.backs_up(topic)) else { continue };
        // Not the high watermark: an application can commit its offset after `acks=1`.
        let mut led =
            Led { epoch, start: partition.log_start(), end: partition.positions().log_end.offset, uploaded: None };
        if step == Step::Inspect {
            led.uploaded = uploaded(cx, &partition, epoch);
        } else if topic.is_internal() == (step == Step::FixInternal) {
            let target = Target { epoch, end: led.end, at: now, round: cx.round() };
            cx.statuses.lock().entry(key_of(&partition)).or_default().target = Some(target);
            partition.limit_compaction(Some(led.end));
        } else {
            continue;
        }
        progress.led.push((key_of(&partition), led));
    }
    if step == Step::FixOthers {
        cx.ends_fixed.notify_one();
    }
    progress
}

fn uploaded(cx: &Context, partition: &Partition, epoch: LeaderEpoch) -> Option<Uploaded> {
    let (manifest, _) = partition.remote_log()?.manifest()?;
    let is_own = (Some(manifest.generation), manifest.leader_epoch) == (cx.access().generation(), epoch);
    is_own.then(|| Uploaded { start: manifest.whole_start(), compacted_to: manifest.compacted_to, end: manifest.end })
}
