//! Power failures while a share group works. Finished records stay finished, and no other record is skipped.

use std::collections::BTreeSet;

use super::broker::{InProcess, config};
use super::image::{self, Crash};
use super::recorder::Recorder;
use super::{memory_directory, rounds};
use crate::support::queues::queue::{RELEASE, create_group, timed_batch};
use crate::support::queues::share_session::{ACCEPT, Acquired, ShareSession, VERSION, acquired};
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_at};

const POINTS: usize = 30;
const RECORDS: i64 = 80;
const GROUP: &str = "workers";
const SETTINGS: [&str; 5] = [
    "offsets.topic.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
    "share.coordinator.snapshot.update.records.per.snapshot=7",
    "share.coordinator.state.topic.prune.interval.ms=5",
    "log.flush.offset.checkpoint.interval.ms=100",
];

/// The offsets that the group gets, up to a new record at the end.
fn unfinished(address: &str, topic: &Topic) -> BTreeSet<i64> {
    let (mut client, mut session) = (Client::connect(address), ShareSession::new(GROUP, topic.id, [0]));
    produce_at(&mut client, topic, 0, timed_batch(&[(0, 0)]).build(), RECORDS);
    let mut offsets = BTreeSet::new();
    while !offsets.remove(&RECORDS) {
        let ranges = acquired(&client.call(&session.fetch(500, 10_000), VERSION)).expect("the fetch succeeds");
        assert!(!ranges.is_empty(), "the last record is missing");
        offsets.extend(ranges.iter().flat_map(|range| range.first..=range.last));
    }
    offsets
}

#[test]
fn acknowledgements_survive_power_failures() {
    let seed = seed();
    let root = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
    let recorder = Recorder::new(root.path());
    let broker = InProcess::start(config(root.path(), &SETTINGS), recorder.disk());
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    (0..RECORDS).step_by(4).for_each(|at| produce_at(&mut client, &topic, 0, timed_batch(&[(0, 0); 4]).build(), at));
    create_group(&[broker.address().to_owned()], GROUP, &topic, &[]);

    let (mut session, random) = (ShareSession::new(GROUP, topic.id, [0]), &mut Random::new(seed, 0));
    let all = acquired(&client.call(&session.fetch(500, 10_000), VERSION)).expect("the fetch succeeds");
    assert_eq!(all, [Acquired { partition: 0, first: 0, last: RECORDS - 1, deliveries: 1 }]);
    let (first, mut held) = (recorder.count(), (0..RECORDS).collect::<Vec<_>>());
    // For each accepted offset, the number of events before the request and after its response.
    let mut accepted = Vec::new();
    while !held.is_empty() {
        let (offset, kind) =
            (held.remove(random.below(held.len().min(8))), if random.one_in(8) { RELEASE } else { ACCEPT });
        session.acknowledge(Acquired { first: offset, last: offset, ..all[0] }, kind);
        let before = recorder.count();
        assert_eq!(acquired(&client.call(&session.fetch(0, 0), VERSION)), Ok(Vec::new()));
        accepted.extend((kind == ACCEPT).then_some((offset, before, recorder.count())));
    }
    broker.stop();

    let events = recorder.take();
    for attempt in 0..rounds(1) * POINTS {
        let random = &mut Random::new(seed, 1 + attempt as u64);
        let at = first + random.below(events.len() + 1 - first);
        let image = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
        image::make(&events[..at], events.get(at), Crash::PowerCut, random, image.path());
        let broker = InProcess::start(config(image.path(), &SETTINGS), klamm::internal::runtime::Disk::system());
        let unfinished = unfinished(broker.address(), &topic);
        for offset in 0..RECORDS {
            let (asked, answered) =
                accepted.iter().find(|one| one.0 == offset).map_or((usize::MAX, usize::MAX), |one| (one.1, one.2));
            assert!(
                answered > at || !unfinished.contains(&offset),
                "crash {attempt} after event {at}: {offset} came back"
            );
            assert!(
                asked <= at || unfinished.contains(&offset),
                "crash {attempt} after event {at}: {offset} was skipped"
            );
        }
        broker.stop();
    }
}
