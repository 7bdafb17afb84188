//! Compares the window with a model that has an entry for each offset, in random histories with crashes.

use super::*;
use crate::config::BrokerConfig;
use proptest::prelude::*;
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

const BATCH: i64 = 4;
const LOCK: Duration = Duration::from_secs(30);

fn settings(own: &[(&str, &str)]) -> Arc<ShareGroupSettings> {
    let own = own.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    Arc::new(BrokerConfig::default().share_group(Some(&own)))
}

fn offsets(from: i64, to: i64) -> Range<Offset> {
    Offset(from)..Offset(to)
}

/// A window with its log, its clock and its stored state.
struct World {
    window: Window,
    /// Batches of [`BATCH`] offsets. `None`: compaction has removed the record.
    log: Vec<Option<Candidate>>,
    log_start: Offset,
    now: Now,
    stored_start: Offset,
    stored: BTreeMap<Offset, Delivery>,
}

impl World {
    fn new(settings: Arc<ShareGroupSettings>) -> World {
        let window = Window::new(Offset::ZERO, Vec::new(), settings, Arc::default());
        let now = Now { instant: Instant::now(), time: TimestampMs(0) };
        World {
            window,
            log: Vec::new(),
            log_start: Offset::ZERO,
            now,
            stored_start: Offset::ZERO,
            stored: BTreeMap::new(),
        }
    }

    /// Appends records, each with a key and a delay.
    fn produce(&mut self, records: impl IntoIterator<Item = Option<(Option<u64>, i64)>>) {
        let selection = self.window.settings.selection.clone();
        for record in records {
            let offset = self.end();
            self.log.push(record.map(|(key, delay)| Candidate {
                offset,
                key: key.filter(|_| selection.orders_by_key),
                due: TimestampMs(if selection.time_header.is_some() { self.now.time.0 + delay } else { 0 }),
            }));
        }
    }

    fn end(&self) -> Offset {
        Offset(self.log.len() as i64)
    }

    fn pass(&mut self, time: Duration) {
        self.now =
            Now { instant: self.now.instant + time, time: TimestampMs(self.now.time.0 + time.as_millis() as i64) };
        self.window.expire(self.now);
    }

    /// Acquires as a fetch does, and returns each offset with its delivery count.
    fn fetch(&mut self, member: &str, records: i64, mode: AcquireMode) -> Vec<(Offset, i16)> {
        let member = MemberId::from(member);
        let mut demand = Demand { member: &member, mode, records, acquired: Vec::new(), company: Company::Alone };
        let mut floor = Offset::ZERO;
        self.window.skip_deleted(self.log_start);
        self.window.wake_due(self.now.time);
        while demand.records > 0
            && let Some(wanted) = self.window.wanted(floor, self.end())
        {
            let first = wanted.start.0 / BATCH * BATCH;
            let batch = offsets(first, (first + BATCH).min(self.end().0));
            let records = self.log[batch.start.0 as usize..batch.end.0 as usize].iter().flatten().copied();
            match self.window.settings.selection.setting() {
                Some(_) => self.window.admit(records, batch.end, self.now.time),
                None => self.window.admit_all(batch.end, self.now.time),
            }
            self.window.acquire(batch.clone(), &mut demand, self.now);
            floor = batch.end;
        }
        let each = |range: AcquiredRange| {
            (range.offsets.start.0..range.offsets.end.0).map(move |at| (Offset(at), range.deliveries))
        };
        demand.acquired.into_iter().flat_map(each).collect()
    }

    fn acknowledge(&mut self, member: &str, offsets: Range<Offset>, kind: AckType) -> Result<(), AckError> {
        self.window.acknowledge(&member.into(), &[(offsets, kind)], self.now)
    }

    fn store(&mut self) {
        let changes = self.window.changes();
        for (range, delivery) in &changes {
            for offset in range.start.0..range.end.0 {
                let known = self.stored.entry(Offset(offset)).or_insert(*delivery);
                *known = (*known).max(*delivery);
            }
        }
        self.window.mark_stored(changes.len());
        self.stored_start = self.window.start();
        self.stored = self.stored.split_off(&self.stored_start);
    }

    fn crash(&mut self) {
        let ranges = self.stored.iter().map(|(offset, delivery)| (*offset..offset.plus(1), *delivery)).collect();
        self.window = Window::new(self.stored_start, ranges, self.window.settings.clone(), Arc::default());
    }
}

#[derive(Clone, Debug)]
enum Step {
    Produce([Option<(Option<u64>, i64)>; BATCH as usize]),
    Fetch(usize, i64, bool),
    /// The member, the position among all offsets that were delivered, and how many offsets.
    Acknowledge(usize, usize, i64, AckType),
    Pass(u64),
    Disconnect(usize),
    WriteDeadLetters,
    DeleteRecords(i64),
    Store,
    /// Also stands for a change of leaders.
    Crash,
}

const MEMBERS: [&str; 3] = ["a", "b", "c"];

fn step() -> impl Strategy<Value = Step> {
    let record =
        prop::option::weighted(0.9, (prop::option::weighted(0.8, 0..4u64), prop_oneof![Just(0), 0..60_000i64]));
    let kind =
        prop::sample::select(vec![AckType::Accept, AckType::Accept, AckType::Release, AckType::Reject, AckType::Renew]);
    prop_oneof![
        4 => prop::array::uniform4(record).prop_map(Step::Produce),
        6 => (0..3usize, 1..9i64, any::<bool>()).prop_map(|(member, records, is_exact)| Step::Fetch(member, records, is_exact)),
        12 => (0..3usize, 0..6usize, 1..3i64, kind).prop_map(|(member, at, count, kind)| Step::Acknowledge(member, at, count, kind)),
        3 => (0..40_000u64).prop_map(Step::Pass),
        1 => (0..3usize).prop_map(Step::Disconnect),
        1 => Just(Step::WriteDeadLetters),
        1 => (0..3i64).prop_map(Step::DeleteRecords),
        4 => Just(Step::Store),
        1 => Just(Step::Crash),
    ]
}

/// What members have seen.
#[derive(Clone, Default)]
struct Model {
    /// The member that holds an offset, and when its lock expires.
    held: BTreeMap<Offset, (usize, Instant)>,
    deliveries: BTreeMap<Offset, i16>,
    /// Accepted, rejected, or given up.
    decided: HashSet<Offset>,
}

struct History {
    world: World,
    model: Model,
    /// What must survive a crash.
    durable: Model,
}

impl History {
    fn store(&mut self) {
        self.world.store();
        self.durable = self.model.clone();
        // The delivery that is under way is not stored.
        std::mem::take(&mut self.durable.held)
            .keys()
            .for_each(|offset| *self.durable.deliveries.get_mut(offset).unwrap() -= 1);
    }

    fn release(&mut self, is_released: impl Fn(Offset, usize, Instant) -> bool) {
        let Model { held, deliveries, decided } = &mut self.model;
        let limit = self.world.window.settings.deliveries_max;
        held.retain(|offset, (member, until)| {
            let is_released = is_released(*offset, *member, *until);
            decided.extend((is_released && deliveries[offset] >= limit).then_some(*offset));
            !is_released
        });
    }

    fn fetch(&mut self, member: usize, records: i64, mode: AcquireMode) -> Vec<Offset> {
        let fetched = self.world.fetch(MEMBERS[member], records, mode);
        assert!(mode == AcquireMode::WholeBatches || fetched.len() as i64 <= records);
        for &(offset, deliveries) in &fetched {
            let world = &self.world;
            let model = &mut self.model;
            assert!(!model.decided.contains(&offset), "{offset} is finished");
            assert_eq!(model.held.insert(offset, (member, world.now.instant + LOCK)), None, "{offset} has two owners");
            let before = model.deliveries.insert(offset, deliveries).unwrap_or(0);
            assert!(
                deliveries == before + 1 && deliveries <= world.window.settings.deliveries_max,
                "{offset}: {deliveries} after {before}"
            );
            let Some(record) = world.log[offset.0 as usize] else { continue };
            assert!(record.due <= world.now.time, "{offset} is early");
            let earlier = world.log[..offset.0 as usize]
                .iter()
                .flatten()
                .filter(|other| other.key.is_some() && other.key == record.key);
            for Candidate { offset: other, .. } in earlier {
                let is_deleted = *other < world.log_start && !model.held.contains_key(other);
                assert!(model.decided.contains(other) || is_deleted, "{offset} overtakes {other}");
            }
        }
        if self.world.window.settings.selection.orders_by_key || fetched.iter().any(|(_, deliveries)| *deliveries > 1) {
            self.store();
        }
        fetched.into_iter().map(|(offset, _)| offset).collect()
    }

    fn acknowledge(&mut self, member: usize, range: Range<Offset>, kind: AckType) {
        let current: Vec<Offset> = (range.start.max(self.world.window.start()).0..range.end.0).map(Offset).collect();
        let holds_all =
            current.iter().all(|offset| self.model.held.get(offset).is_some_and(|(owner, _)| *owner == member));
        assert_eq!(self.world.acknowledge(MEMBERS[member], range, kind).is_ok(), holds_all);
        for offset in current.into_iter().filter(|_| holds_all) {
            match kind {
                AckType::Renew => {
                    self.model.held.insert(offset, (member, self.world.now.instant + LOCK));
                }
                AckType::Release => self.release(|other, _, _| other == offset),
                AckType::Accept | AckType::Reject | AckType::Gap => {
                    self.model.held.remove(&offset);
                    self.model.decided.insert(offset);
                }
            }
        }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Produce(records) => self.world.produce(records),
            Step::Fetch(member, records, true) => drop(self.fetch(member, records, AcquireMode::RecordLimit)),
            Step::Fetch(member, records, false) => drop(self.fetch(member, records, AcquireMode::WholeBatches)),
            Step::Acknowledge(stranger, at, count, kind) => {
                let (first, member) = self
                    .model
                    .held
                    .iter()
                    .nth(at)
                    .map_or((Offset(at as i64), stranger), |(at, (owner, _))| (*at, *owner));
                self.acknowledge(if at == 5 { stranger } else { member }, first..first.plus(count), kind);
            }
            Step::Pass(milliseconds) => {
                self.world.pass(Duration::from_millis(milliseconds));
                let now = self.world.now.instant;
                self.release(|_, _, until| until <= now);
            }
            Step::Disconnect(member) => {
                self.world.window.release_member(&MEMBERS[member].into(), self.world.now.time);
                self.release(|_, owner, _| owner == member);
            }
            Step::WriteDeadLetters => {
                self.world.window.failed(i64::MAX).into_iter().for_each(|(failed, _)| self.world.window.archive(failed))
            }
            Step::DeleteRecords(count) => self.world.log_start = self.world.log_start.plus(count).min(self.world.end()),
            Step::Store => self.store(),
            Step::Crash => {
                self.world.crash();
                self.model = self.durable.clone();
            }
        }
        let window = &self.world.window;
        assert!(window.start() <= window.next && window.next <= self.world.end());
        assert_eq!(window.acquired.count(), self.model.held.len() as i64);
        assert!((0..=length(&(window.start()..self.world.end()))).contains(&window.finished()));
    }
}

proptest! {
    #[test]
    fn random_histories_finish_every_record_once_in_order_and_never_early(
        chosen in prop::sample::subsequence(vec![
            ("share.record.order", "key"),
            ("share.delivery.time.header", "at"),
            ("share.release.backoff.mode", "exponential"),
            ("errors.deadletterqueue.topic.name", "dlq.t"),
            ("share.delivery.count.limit", "2"),
        ], 0..=5),
        steps in prop::collection::vec(step(), 0..200),
    ) {
        let mut history = History { world: World::new(settings(&chosen)), model: Model::default(), durable: Model::default() };
        steps.into_iter().for_each(|step| history.take(step));
        for _ in 0..=history.world.log.len() * 2 + 2 {
            [Step::Pass(70_000), Step::Pass(70_000), Step::WriteDeadLetters].into_iter().for_each(|step| history.take(step));
            for offset in history.fetch(0, 100, AcquireMode::WholeBatches) {
                history.acknowledge(0, offset..offset.plus(1), AckType::Accept);
            }
        }
        let History { world, model, .. } = history;
        prop_assert_eq!((world.window.start(), world.window.finished()), (world.end(), 0));
        let skipped = world.log.iter().flatten().find(|record| record.offset >= world.log_start && !model.decided.contains(&record.offset));
        prop_assert_eq!(skipped, None);
    }
}

#[test]
fn a_record_that_nobody_finishes_does_not_stop_the_partition() {
    let mut world = World::new(settings(&[("share.partition.max.record.locks", "100")]));
    world.produce(vec![Some((None, 0)); 10_000]);
    assert_eq!(world.fetch("stuck", 1, AcquireMode::RecordLimit), [(Offset(0), 1)]);
    for round in 0..101 {
        assert_eq!(world.fetch("busy", 500, AcquireMode::RecordLimit).len(), 99);
        assert_eq!(world.fetch("third", 500, AcquireMode::WholeBatches), [], "all locks are in use");
        world.acknowledge("busy", offsets(1 + 99 * round, 100 + 99 * round), AckType::Accept).unwrap();
    }
    let status = world.window.status(world.end(), world.end(), world.now);
    assert_eq!((status.start_offset, status.lag, status.in_flight), (0, 1, 1));
    assert_eq!(
        status.oldest,
        Some(Unfinished::InFlight { member: "stuck".into(), deliveries: 1, lock_left_ms: 30_000 })
    );
}

#[test]
fn records_that_keep_failing_are_delivered_in_smaller_parts() {
    let mut world = World::new(settings(&[]));
    world.produce([Some((None, 0)); 4]);
    let mut sizes = Vec::new();
    while let fetched @ [(first, _), ..] = &world.fetch("a", 500, AcquireMode::WholeBatches)[..] {
        sizes.push(fetched.len());
        world.acknowledge("a", *first..first.plus(fetched.len() as i64), AckType::Release).unwrap();
    }
    assert_eq!(sizes, [4, 4, 4, 2, 1, 1, 2, 1, 1]);
    assert_eq!((world.window.start(), world.window.totals.dropped), (Offset(4), 4));
}

#[test]
fn a_backoff_is_never_cut_short_and_holds_back_only_its_key() {
    let mut world = World::new(settings(&[("share.release.backoff.mode", "fixed"), ("share.record.order", "key")]));
    world.produce([1, 1, 2, 2].map(|key| Some((Some(key), 0))));
    assert_eq!(world.fetch("a", 9, AcquireMode::WholeBatches), [(Offset(0), 1), (Offset(2), 1)]);
    world.acknowledge("a", offsets(0, 1), AckType::Release).unwrap();
    world.acknowledge("a", offsets(2, 3), AckType::Accept).unwrap();
    assert_eq!(world.fetch("a", 9, AcquireMode::WholeBatches), [(Offset(3), 1)]);
    world.acknowledge("a", offsets(3, 4), AckType::Accept).unwrap();
    world.store();
    world.crash();
    assert_eq!(world.fetch("a", 9, AcquireMode::WholeBatches), []);
    world.pass(Duration::from_millis(2000));
    assert_eq!(world.fetch("a", 9, AcquireMode::WholeBatches), []);
    world.pass(Duration::from_millis(1));
    assert_eq!(world.fetch("a", 9, AcquireMode::WholeBatches), [(Offset(0), 2)]);
}

#[test]
fn an_acquisition_that_is_undone_does_not_count() {
    let mut world = World::new(settings(&[]));
    world.produce([Some((None, 0)); 4]);
    world.fetch("a", 4, AcquireMode::RecordLimit);
    world.window.undo(&"a".into(), &[AcquiredRange { offsets: offsets(0, 4), deliveries: 1 }]);
    assert_eq!(world.fetch("b", 1, AcquireMode::RecordLimit), [(Offset(0), 1)]);
}

#[test]
fn a_backoff_ends_on_time_however_often_the_state_is_read_again() {
    let mut world = World::new(settings(&[("share.release.backoff.mode", "fixed")]));
    world.produce([Some((None, 0))]);
    world.fetch("a", 1, AcquireMode::WholeBatches);
    world.acknowledge("a", offsets(0, 1), AckType::Release).unwrap();
    world.store();
    for _ in 0..3 {
        world.crash();
        assert_eq!(world.fetch("a", 1, AcquireMode::WholeBatches), []);
        world.pass(Duration::from_millis(700));
    }
    world.crash();
    assert_eq!(world.fetch("a", 1, AcquireMode::WholeBatches), [(Offset(0), 2)]);
}

#[test]
fn partitions_share_the_memory_for_waiting_records_but_each_has_a_minimum() {
    let memory = Arc::new(WaitingMemory::new(300_000));
    let with_backlog = || {
        let mut world = World::new(settings(&[("share.delivery.time.header", "at")]));
        world.window = Window::new(Offset::ZERO, Vec::new(), world.window.settings.clone(), memory.clone());
        world.produce([Some((None, 0)); 4]);
        world.produce(vec![Some((None, 1000)); 12_000]);
        assert_eq!(world.fetch("a", 9, AcquireMode::RecordLimit).len(), 4);
        world
    };
    let first = with_backlog();
    let mut second = with_backlog();
    assert!((9000..10_000).contains(&first.window.waiting.records.count()));
    assert!((4000..5000).contains(&second.window.waiting.records.count()));
    drop(first);
    second.fetch("a", 9, AcquireMode::RecordLimit);
    assert!((9000..10_000).contains(&second.window.waiting.records.count()));
    drop(second);
    assert_eq!(memory.used_bytes(), 0);
}
