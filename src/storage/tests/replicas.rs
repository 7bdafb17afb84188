//! Replicas that lead, follow, diverge and restart in random order. Each must detect duplicates of its producers' latest batches.

use super::*;
use crate::producer::producers::{PendingProducers, Verdict};
use proptest::prelude::*;

const REPLICAS: usize = 3;

#[derive(Clone, Debug)]
enum Step {
    /// The leader appends this many batches of a producer.
    Produce(i64, usize),
    /// A replica truncates its log where it differs from the leader's, and then copies this many bytes.
    Follow(usize, usize),
    Lead(usize),
    /// Moves the recovery point of a replica to the log end.
    Flush(usize),
    Stop(usize),
    Kill(usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let replica = || 0..REPLICAS;
    let step = prop_oneof![
        8 => (0..3_i64, 1..8_usize).prop_map(|(producer, count)| Step::Produce(producer, count)),
        8 => (replica(), 100..3_000_usize).prop_map(|(replica, bytes)| Step::Follow(replica, bytes)),
        2 => replica().prop_map(Step::Lead),
        2 => replica().prop_map(Step::Flush),
        1 => replica().prop_map(Step::Stop),
        2 => replica().prop_map(Step::Kill),
    ];
    prop::collection::vec(step, 1..120)
}

/// All batches of a log.
fn batches(log: &Log) -> Vec<BatchInfo> {
    let (mut all, mut next) = (Vec::new(), Offset(0));
    while next < log.positions().log_end.offset {
        let read = log.read(next, 64 << 10, Bound::LogEnd, Minimum::OneBatch).unwrap();
        all.extend(whole_batches(&bytes_of(read.slice.as_ref().expect("there is more"))));
        next = all.last().expect("there is more").next_offset();
    }
    all
}

/// The batches that a producer may send again.
fn latest(batches: &[BatchInfo], producer: i64) -> Vec<BatchInfo> {
    let mut latest: Vec<_> = batches.iter().filter(|batch| batch.producer_id.0 == producer).copied().collect();
    latest.split_off(latest.len().saturating_sub(5))
}

struct Replica {
    disk: Disk,
    opened: Option<(DataDirectory, Arc<Log>)>,
}

impl Replica {
    fn new(segment_bytes: u32) -> Replica {
        let disk = Disk::new(segment_bytes);
        let opened = Some(disk.open());
        Replica { disk, opened }
    }

    fn log(&self) -> &Arc<Log> {
        &self.opened.as_ref().expect("it is open").1
    }

    fn produce(&self, producer: i64) {
        let last = latest(&batches(self.log()), producer).last().map_or(-1, |batch| batch.last_sequence().0);
        let sent = produced_sized(producer, 0, last + 1, 1 + (last + 1) as usize * 89 % 700);
        assert!(matches!(append(self.log(), &[sent])[0], Outcome::Appended { .. }));
    }

    fn follow(&mut self, leader: &Log, bytes_max: usize) {
        let (own, theirs) = (batches(self.log()), batches(leader));
        let identity = |batch: &BatchInfo| (batch.base_offset, batch.leader_epoch);
        let shared = own.iter().zip(&theirs).take_while(|(own, theirs)| identity(own) == identity(theirs)).count();
        if shared < own.len() {
            let (directory, log) = self.opened.take().expect("it is open");
            let cut = self.disk.truncate(&directory, &log, to(own[shared].base_offset.0)).log;
            self.opened = Some((directory, Arc::new(cut)));
        }
        let from = self.log().positions().log_end.offset;
        let read = leader.read(from, bytes_max, Bound::LogEnd, Minimum::OneBatch).unwrap();
        let records = read.slice.as_ref().map_or(Vec::new(), bytes_of);
        self.log().lock().append_as_follower(&records, NOW).unwrap();
        assert_eq!(batches(self.log()), theirs[..batches(self.log()).len()]);
    }

    fn flush(&self) {
        let (directory, log) = self.opened.as_ref().expect("it is open");
        log.flush_and_move_recovery_point().unwrap();
        directory.checkpoint(std::slice::from_ref(log)).unwrap();
    }

    fn restart(&mut self, is_clean: bool) {
        let (directory, log) = self.opened.take().expect("it is open");
        if is_clean {
            directory.close(&[log]).unwrap();
        } else {
            drop((directory, log));
        }
        self.opened = Some(self.disk.open());
    }

    fn assert_duplicates_are_detected(&self) {
        let all = batches(self.log());
        for batch in (0..3).flat_map(|producer| latest(&all, producer)) {
            let verdict = self.log().lock().state().producers.check(&PendingProducers::default(), &batch, None);
            assert!(
                matches!(verdict, Verdict::Duplicate(stored) if stored.base_offset == batch.base_offset),
                "{batch:?}"
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn a_replica_detects_duplicates_whatever_happened_to_it(
        steps in steps(),
        segment_bytes in prop_oneof![Just(2_000_u32), Just(10_000), Just(1 << 20)],
    ) {
        let mut replicas: Vec<Replica> = (0..REPLICAS).map(|_| Replica::new(segment_bytes)).collect();
        let (mut leader, mut leader_epoch) = (0, 0);
        replicas[leader].log().lock().assign_epoch(epoch(0)).unwrap();
        for step in steps {
            let touched = match step {
                Step::Produce(producer, count) => {
                    (0..count).for_each(|_| replicas[leader].produce(producer));
                    leader
                }
                Step::Follow(replica, bytes) if replica != leader => {
                    let from = replicas[leader].log().clone();
                    replicas[replica].follow(&from, bytes);
                    replica
                }
                Step::Lead(replica) => {
                    (leader, leader_epoch) = (replica, leader_epoch + 1);
                    replicas[leader].log().lock().assign_epoch(epoch(leader_epoch)).unwrap();
                    replica
                }
                Step::Flush(replica) => {
                    replicas[replica].flush();
                    replica
                }
                Step::Stop(replica) | Step::Kill(replica) => {
                    replicas[replica].restart(matches!(step, Step::Stop(_)));
                    if replica == leader {
                        leader_epoch += 1;
                        replicas[leader].log().lock().assign_epoch(epoch(leader_epoch)).unwrap();
                    }
                    replica
                }
                Step::Follow(..) => continue,
            };
            replicas[touched].assert_duplicates_are_detected();
        }
    }
}
