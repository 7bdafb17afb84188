//! Compares this broker's disk with those of the others, and leaves the ISRs that it would slow down.
//!
//! Transactions wait for the disk of each replica in the ISR, so one slow disk would set the pace of the cluster.
//!
//! Invariants:
//! * brokers compare the time of a small sync. They measure it only while one of them is slow, and then all do, so an idle disk does not
//!   pass for a fast one;
//! * a broker leaves only if requests wait for its syncs, and only ISRs in which two faster replicas and `min.insync.replicas` remain;
//! * it keeps copying, and its leaders take it back at once where an ISR needs it.

use super::{Replication, key};
use crate::kraft::liveness::timings::PROBE_INTERVAL;
use crate::kraft::membership::IsrExit;
use crate::metadata::{ClusterImage, PartitionRegistration};
use crate::peers::LinkFaults;
use crate::runtime::logging::{info, warn};
use crate::runtime::{DiskCondition, HealthyPeers};
use crate::types::BrokerId;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A disk is slow if its syncs take longer than this.
const SLOW: Duration = Duration::from_millis(150);
/// Another disk is better if it is at least this many times as fast.
const FACTOR: u32 = 4;
/// How long a disk must be slower than most others before its broker gives way.
const SLOW_FOR: Duration = Duration::from_secs(10);
/// How long the broker then stays away, at least.
const AWAY_MIN: Duration = Duration::from_secs(60);
/// A disk that takes this long is no better than one that hangs.
const UNRESPONSIVE: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const PROBE_PAUSE: Duration = Duration::from_secs(1);

/// Decides when a broker gives way, and when it returns. Pure.
#[derive(Debug, Default)]
struct Pace {
    slower_since: Option<Instant>,
    gave_way_at: Option<Instant>,
}

/// What a broker knows about its own disk.
#[derive(Clone, Copy, Debug)]
struct Comparison {
    /// It is slow, and most others are better.
    is_slower: bool,
    /// Requests wait long for it.
    is_awaited: bool,
}

impl Replication {
    /// Measures the disk while it, or that of another broker, is slow. Never returns.
    pub(super) async fn probe_disk(&self) {
        let disk = self.partitions.disk();
        loop {
            sleep(CHECK_INTERVAL).await;
            let faults = self.prober.health().link_faults();
            let mut delays = faults.disk_delays.values().copied().chain([disk.delay(), disk.sync_times().awaited()]);
            if delays.any(|delay| delay > SLOW) || disk.condition() != DiskCondition::Responsive {
                let directory = self.partitions.config().data_dir.clone();
                disk.probe(&directory).await;
                sleep(PROBE_PAUSE - CHECK_INTERVAL).await;
            }
        }
    }

    /// Acts on the comparison of the disks. Never returns.
    pub(super) async fn compare_disks(&self) {
        let (disk, health) = (self.partitions.disk(), self.prober.health());
        let local = self.member.membership().node_id;
        let mut pace = Pace::default();
        loop {
            sleep(CHECK_INTERVAL).await;
            let (image, faults, delay) = (self.member.image(), health.link_faults(), disk.delay());
            disk.set_healthy_peers(healthy_peers(&image, &faults, local));
            let faster = faults.disk_delays.iter().filter(|(_, other)| **other * FACTOR <= delay);
            let faster: BTreeSet<BrokerId> = faster.map(|(id, _)| *id).collect();
            // Apache Kafka's controllers cannot take a broker out of single ISRs.
            let can_leave = image.controllers.keys().all(|id| image.answers_pings(*id));
            let comparison = Comparison {
                is_slower: delay > SLOW && faster.len() > faults.disk_delays.len() / 2 && can_leave,
                // A sync that never ends has no duration.
                is_awaited: disk.sync_times().awaited() > SLOW || delay >= SLOW_FOR,
            };
            let had_given_way = pace.gave_way_at.is_some();
            pace.advance(comparison, Instant::now());
            health.set_given_way(pace.gave_way_at.is_some());
            match (had_given_way, pace.gave_way_at) {
                (false, None) => continue,
                (false, Some(_)) => warn!(
                    milliseconds = delay.as_millis(),
                    "disk syncs are far slower than on the other brokers; giving up leaderships and leaving the ISRs that have enough \
                     other replicas. Check the disk"
                ),
                (true, None) => {
                    info!("disk syncs are no longer far slower than on the other brokers; returning to the ISRs")
                }
                (true, Some(_)) => {}
            }
            // The leaders must have seen the status first. They would take this broker back at once.
            let is_announced = pace.gave_way_at.is_some_and(|at| at.elapsed() >= 2 * PROBE_INTERVAL);
            let exits = if is_announced { self.exits_to(&faster, &image) } else { Vec::new() };
            self.report_exits(|all| all.for_slowness = exits);
        }
    }

    /// The ISRs that the `faster` brokers can keep up without this one. The image is ahead of the partitions, which wait for the disk.
    fn exits_to(&self, faster: &BTreeSet<BrokerId>, image: &ClusterImage) -> Vec<IsrExit> {
        let local = self.member.membership().node_id;
        let exits = self.partitions.online().into_iter().filter_map(|partition| {
            let (topic, index) = key(&partition);
            let registered = image.topic_by_id(topic)?.partition(index)?;
            let required = partition.config().insync_replicas_min as usize;
            let exit = IsrExit { topic, index, partition_epoch: registered.partition_epoch };
            may_leave(registered, required, local, faster).then_some(exit)
        });
        exits.collect()
    }
}

impl Pace {
    fn advance(&mut self, Comparison { is_slower, is_awaited }: Comparison, now: Instant) {
        self.slower_since = is_slower.then(|| self.slower_since.unwrap_or(now));
        self.gave_way_at = match self.gave_way_at {
            Some(at) => (is_slower || now < at + AWAY_MIN).then_some(at),
            None => self.slower_since.filter(|since| is_awaited && now >= *since + SLOW_FOR).map(|_| now),
        };
    }
}

/// Whether a partition that needs `required` replicas in sync gains if the broker `local` leaves its ISR.
fn may_leave(partition: &PartitionRegistration, required: usize, local: BrokerId, faster: &BTreeSet<BrokerId>) -> bool {
    // Another leader might not report its disk, and then would not keep this broker out either.
    partition.isr.contains(&local)
        && !partition.placement.adding.contains(&local)
        && partition.leader.is_some_and(|leader| leader == local || faster.contains(&leader))
        && partition.isr.iter().filter(|id| faster.contains(id)).count() >= required.max(2)
}

/// A broker that reports no disk counts as healthy. A fenced one counts against the others, because it may be a missing voter.
fn healthy_peers(image: &ClusterImage, faults: &LinkFaults, local: BrokerId) -> HealthyPeers {
    let others = || image.brokers.values().filter(|broker| broker.id != local);
    let responds =
        |id| !faults.unreachable.contains(id) && faults.disk_delays.get(id).is_none_or(|delay| *delay < UNRESPONSIVE);
    match others().filter(|broker| broker.is_active() && responds(&broker.id)).count() {
        0 => HealthyPeers::None,
        count if count > others().count() / 2 => HealthyPeers::Most,
        _ => HealthyPeers::Few,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOWER: Comparison = Comparison { is_slower: true, is_awaited: true };
    const EQUAL: Comparison = Comparison { is_slower: false, is_awaited: true };
    const UNUSED: Comparison = Comparison { is_slower: true, is_awaited: false };

    #[test]
    fn a_broker_gives_way_after_ten_slow_seconds_and_stays_away_for_a_minute() {
        let (mut pace, start) = (Pace::default(), Instant::now());
        for (seconds, comparison, is_away) in [
            (0, SLOWER, false),
            (9, EQUAL, false),
            (10, SLOWER, false),
            (19, SLOWER, false),
            (20, UNUSED, false),
            (21, SLOWER, true),
            (80, EQUAL, true),
            (500, UNUSED, true),
            (501, EQUAL, false),
            (502, SLOWER, false),
        ] {
            pace.advance(comparison, start + Duration::from_secs(seconds));
            assert_eq!(pace.gave_way_at.is_some(), is_away, "after {seconds} s");
        }
    }

    #[test]
    fn two_faster_replicas_and_the_minimum_must_remain() {
        for (isr, faster, required, expected) in [
            (&[1, 2, 3][..], &[2, 3][..], 2, true),
            (&[2, 1, 3], &[2, 3], 1, true),
            (&[1, 2, 3], &[2, 3], 3, false),
            (&[1, 2], &[2, 3], 1, false),
            (&[1, 2, 3], &[2], 1, false),
            (&[4, 1, 2, 3], &[2, 3], 2, false),
            (&[2, 3], &[2, 3], 2, false),
        ] {
            let isr: Vec<_> = isr.iter().copied().map(BrokerId).collect();
            let partition = PartitionRegistration { isr: isr.clone().into(), ..PartitionRegistration::on(isr[0]) };
            let faster = faster.iter().copied().map(BrokerId).collect();
            assert_eq!(
                may_leave(&partition, required, BrokerId(1), &faster),
                expected,
                "{isr:?} {faster:?} {required}"
            );
        }
    }
}
