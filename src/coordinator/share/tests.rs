//! Tests of the stored states: fencing, replay, snapshots.

use super::schema::{StateContent, StateRecord};
use super::shard::ShareStates;
use super::*;
use crate::runtime::golden::Golden;
use crate::runtime::result::CoordinatorResult;
use crate::runtime::shard::{LogRecord, Now, Shard};
use crate::types::{ClusterId, TimestampMs, TopicId};
use proptest::prelude::*;
use std::collections::BTreeMap;

fn key() -> ShareKey {
    ShareKey { group: "a:b".into(), topic: TopicId(uuid::Uuid::from_u128(7)), partition: PartitionIndex(3) }
}

fn now() -> Now {
    Now { instant: tokio::time::Instant::now(), time: TimestampMs(5) }
}

fn change(leader_epoch: i32, start: i64, ranges: Vec<StateRange>) -> ShareState {
    ShareState {
        state_epoch: 1,
        leader_epoch: LeaderEpoch(leader_epoch),
        start: Some(Offset(start)),
        finished: 0,
        ranges,
        log_epoch: None,
    }
}

/// A shard and its log.
#[derive(Default)]
struct World {
    shard: ShareStates,
    log: Vec<StateRecord>,
}

impl World {
    fn initialized() -> World {
        let mut world = World::default();
        world.run(|shard| shard.initialize(&key(), 1, None, now())).unwrap();
        world
    }

    fn run<T>(
        &mut self,
        decide: impl FnOnce(&ShareStates) -> Result<CoordinatorResult<StateRecord, T>, StateError>,
    ) -> Result<T, StateError> {
        let CoordinatorResult { records, reply, .. } = decide(&self.shard)?;
        for record in records {
            assert_eq!(
                StateRecord::read(&record.key(), record.value().as_deref()).unwrap().map(|read| read.value()),
                Some(record.value())
            );
            self.log.push(record.clone());
            self.shard.apply(record, None, now());
        }
        Ok(reply)
    }

    fn write(&mut self, change: ShareState) -> Result<(), StateError> {
        self.run(|shard| shard.write(&key(), change, 3, now()))
    }
}

#[test]
fn a_key_is_parsed_from_its_text() {
    assert_eq!(ShareKey::parse(&key().to_string()), Some(key()));
    for text in ["", "g", "g:3", "g:topic:3", ":AAAAAAAAAAAAAAAAAAAABw:3", "g:AAAAAAAAAAAAAAAAAAAABw:x"] {
        assert_eq!(ShareKey::parse(text), None, "{text}");
    }
}

#[test]
fn states_have_their_golden_bytes() {
    let mut golden = Golden::new(StateRecord::read);
    let record = |content| StateRecord { key: key(), content };
    let snapshot_key = "0000 0003613a62 00000000000000000000000000000007 00000003";
    let update_key = "0001 0003613a62 00000000000000000000000000000007 00000003";
    golden.assert_written(record(StateContent::Deletion), snapshot_key, "");
    golden.assert_read(record(StateContent::Deletion), update_key, "");

    let mut ranges = vec![state_range(6, 7, 0, 2).unwrap()];
    ranges[0].1.backoff_ends = Some(TimestampMs(10));
    let state = ShareState { finished: 11, log_epoch: Some(LeaderEpoch(3)), ..change(4, 5, ranges) };
    let snapshot =
        StateContent::Snapshot { snapshot_epoch: 2, created_at: TimestampMs(8), written_at: TimestampMs(9), state };
    let head = "0000 00000002 00000001 00000004 0000000000000005 0000000000000008 0000000000000009";
    let ranges = "02 0000000000000006 0000000000000007 00 0002 00";
    let tags = "02 00 04 0000000b 904e 0c 00000003 000000000000000a";
    golden.assert_written(record(snapshot), snapshot_key, &format!("{head} {ranges} {tags}"));

    let change = ShareState { state_epoch: -1, start: None, finished: -1, ..change(4, 0, Vec::new()) };
    let update = StateContent::Update { snapshot_epoch: 2, change };
    golden.assert_written(record(update), update_key, "0000 00000002 00000004 ffffffffffffffff 01 00");
    assert_eq!(golden.checksum, 2_047_507_789);
}

#[test]
fn old_leaders_and_old_states_are_fenced() {
    assert_eq!(World::default().write(change(0, 0, Vec::new())), Err(StateError::Uninitialized));
    let mut world = World::initialized();
    world.write(change(0, 5, Vec::new())).unwrap();
    assert_eq!(world.run(|shard| shard.read_as_leader(&key(), LeaderEpoch(2))).unwrap().start, Some(Offset(5)));
    assert_eq!(world.write(change(1, 9, Vec::new())), Err(StateError::FencedLeaderEpoch));
    assert_eq!(world.run(|shard| shard.read_as_leader(&key(), LeaderEpoch(1))), Err(StateError::FencedLeaderEpoch));
    world.run(|shard| shard.initialize(&key(), 2, Some(Offset(1)), now())).unwrap();
    assert_eq!(world.write(change(2, 9, Vec::new())), Err(StateError::FencedStateEpoch));
    assert_eq!(world.run(|shard| shard.initialize(&key(), 1, None, now())), Err(StateError::FencedStateEpoch));
    assert_eq!(world.shard.summary(&key()).unwrap().start, Some(Offset(1)));
}

#[test]
fn a_late_write_does_not_put_its_start_offset_into_the_log() {
    let mut world = World::initialized();
    world.write(ShareState { finished: 2, ..change(0, 9, Vec::new()) }).unwrap();
    let ranges = vec![state_range(10, 10, 2, 1).unwrap()];
    world.write(change(0, 5, ranges.clone())).unwrap();
    let StateContent::Update { change, .. } = &world.log[2].content else { panic!("{:?}", world.log) };
    assert_eq!((change.start, change.finished, &change.ranges), (Some(Offset(9)), 2, &ranges));
}

#[test]
fn backoffs_and_the_log_epoch_survive_snapshots_and_requests_but_not_a_reset() {
    let mut world = World::initialized();
    let mut ranges = vec![state_range(0, 1, 0, 1).unwrap(), state_range(2, 2, 2, 1).unwrap()];
    ranges[0].1.backoff_ends = Some(TimestampMs(9000));
    let written = ShareState { log_epoch: Some(LeaderEpoch(4)), ..change(4, 0, ranges) };
    let without_extension = change(4, 0, vec![state_range(0, 1, 0, 1).unwrap(), state_range(2, 2, 2, 1).unwrap()]);
    assert!(without_extension.extension().is_empty());
    assert_eq!(without_extension.with_extension(&written.extension()), written);
    for epoch in 4..9 {
        let leader_epoch = LeaderEpoch(epoch);
        world.write(ShareState { leader_epoch, ..written.clone() }).unwrap();
        let read = world.run(|shard| shard.read_as_leader(&key(), LeaderEpoch(epoch + 1))).unwrap();
        assert_eq!((read.log_epoch, &read.ranges), (written.log_epoch, &written.ranges));
    }
    world.run(|shard| shard.initialize(&key(), 2, Some(Offset(1)), now())).unwrap();
    assert_eq!(world.shard.summary(&key()).unwrap().log_epoch, None);
}

#[test]
fn pruning_deletes_the_states_of_deleted_topics() {
    let records = World::initialized().shard.snapshots(&ClusterImage::new(ClusterId("c".into())), now());
    assert_eq!(records, Some(vec![StateRecord { key: key(), content: StateContent::Deletion }]));
}

proptest! {
    #[test]
    fn the_last_snapshot_and_its_updates_restore_what_was_written(
        writes in prop::collection::vec((0..10i64, 0..40i64, 0..8i64, prop::sample::select(vec![0i8, 2, 3, 4]), 1..4i16), 1..30),
    ) {
        let (mut world, mut expected, mut start) = (World::initialized(), BTreeMap::<i64, Delivery>::new(), 0);
        for (written_start, first, more, code, count) in writes {
            // A leader writes nothing for finished records.
            if (first..=first + more).any(|offset| expected.get(&offset).is_some_and(|known| known.state.is_finished())) {
                continue;
            }
            let (offsets, delivery) = state_range(first, first + more, code, count).unwrap();
            for offset in first..=first + more {
                expected.entry(offset).and_modify(|known| *known = delivery.max(*known)).or_insert(delivery);
            }
            start = start.max(written_start);
            world.write(change(0, written_start, vec![(offsets, delivery)])).unwrap();
        }
        let last_snapshot = world.log.iter().rposition(|record| matches!(record.content, StateContent::Snapshot { .. })).unwrap();
        prop_assert!(world.log.len() - last_snapshot <= 4);
        let mut replayed = ShareStates::default();
        for record in &world.log[last_snapshot..] {
            replayed.apply(StateRecord::read(&record.key(), record.value().as_deref()).unwrap().unwrap(), None, now());
        }
        let state = replayed.read_as_leader(&key(), LeaderEpoch(0)).unwrap().reply;
        let unless_finished = |delivery: &Delivery| (!delivery.state.is_finished()).then_some(*delivery);
        let found = state.ranges.iter().flat_map(|(offsets, delivery)| (offsets.start.0..offsets.end.0).map(|at| (at, unless_finished(delivery))));
        let expected = expected.range(start..).map(|(at, delivery)| (*at, unless_finished(delivery)));
        prop_assert_eq!((state.start, found.collect::<Vec<_>>()), (Some(Offset(start)), expected.collect()));
    }

    #[test]
    fn no_bytes_cause_a_panic(kind in 0..2u8, value in prop::collection::vec(prop_oneof![Just(0), any::<u8>()], 0..90)) {
        let mut key = StateRecord { key: key(), content: StateContent::Deletion }.key();
        key[1] = kind;
        if let Ok(Some(record)) = StateRecord::read(&key, Some(&value)) {
            World::initialized().shard.apply(record, None, now());
        }
    }
}
