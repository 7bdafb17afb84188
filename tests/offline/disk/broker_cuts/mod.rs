//! Power failures, failed volumes and kills of a complete broker. Records acknowledged with `acks=all` survive, and so do records that a consumer
//! has read. Topics survive, and deleted topics stay deleted.
//!
//! One broker runs on a recorded disk, including its metadata log. Other brokers start on what a crash might have left.

mod conversion;

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use kafka_protocol::messages::DeleteTopicsRequest;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;

use super::broker::{InProcess, config};
use super::image::{self, Crash};
use super::recorder::{Event, Recorder};
use super::{memory_directory, rounds};
use crate::support::StopOnDrop;
use crate::support::batch::Batch;
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{Topic, batches, fetch, metadata_request, new_producer, produce, wait_until_led};

/// Crashes tested in each round.
const POINTS: usize = 200;
const STEPS: usize = 120;
/// Frequent checkpoints.
const SETTINGS: [&str; 1] = ["log.flush.offset.checkpoint.interval.ms=100"];
const UNKNOWN_TOPIC: i16 = 3;

/// A topic with one partition, and the responses that clients received about it.
struct TopicHistory {
    topic: Topic,
    /// The number of events when the creation was acknowledged.
    created: usize,
    /// The numbers of events when the deletion was requested and when it was acknowledged.
    deletion: Option<(usize, usize)>,
    /// The value of each record, one per batch, with the number of events when it was acknowledged.
    acknowledged: Vec<(String, usize)>,
    /// High watermarks that a consumer received, with the number of events then.
    readable: Vec<(usize, i64)>,
}

impl TopicHistory {
    fn guaranteed_at(&self, at: usize) -> i64 {
        let acknowledged = self.acknowledged.iter().take_while(|(_, since)| *since <= at).count() as i64;
        let read = self.readable.iter().filter(|(since, _)| *since <= at).map(|(_, end)| *end).max();
        acknowledged.max(read.unwrap_or(0))
    }
}

fn batch(value: &str, producer: i64, sequence: usize) -> bytes::Bytes {
    Batch::of(&[value]).by(producer, 0, sequence as i32).build()
}

/// Runs a broker while clients create and delete topics, produce and consume. Restarts it once.
fn run_workload(
    recorder: &std::sync::Arc<Recorder>,
    root: &std::path::Path,
    random: &mut Random,
) -> (Vec<TopicHistory>, i64) {
    let mut topics: Vec<TopicHistory> = Vec::new();
    let mut broker = InProcess::start(config(root, &SETTINGS), recorder.disk());
    let mut client = Client::connect(broker.address());
    let producer = new_producer(&mut client);
    for step in 0..STEPS {
        let existing: Vec<usize> = (0..topics.len()).filter(|i| topics[*i].deletion.is_none()).collect();
        if step == STEPS / 2 {
            broker.stop();
            broker = InProcess::start(config(root, &SETTINGS), recorder.disk());
            client = Client::connect(broker.address());
        }
        if existing.is_empty() || (existing.len() < 4 && random.one_in(15)) {
            let topic = Topic::create(&mut client, 1, &[]);
            let (acknowledged, readable) = (Vec::new(), Vec::new());
            topics.push(TopicHistory { topic, created: recorder.count(), deletion: None, acknowledged, readable });
            continue;
        }
        let history = &mut topics[*random.pick(&existing)];
        if existing.len() > 2 && random.one_in(20) {
            let began = recorder.count();
            let state = DeleteTopicState::default().with_name(Some(history.topic.name.clone()));
            let request = DeleteTopicsRequest::default().with_topics(vec![state]).with_timeout_ms(10_000);
            assert_eq!(client.call(&request, 6).responses[0].error_code, 0);
            history.deletion = Some((began, recorder.count()));
            continue;
        }
        // A concurrent consumer: records that it receives must survive.
        let (is_over, seen) = (AtomicBool::new(false), AtomicI64::new(0));
        std::thread::scope(|scope| {
            let running = StopOnDrop(&is_over);
            let reader = scope.spawn(|| {
                let mut reader = Client::connect(broker.address());
                let mut readable = Vec::new();
                while !is_over.load(Ordering::Relaxed) {
                    let end = fetch(&mut reader, 12, &history.topic, 0, 0).high_watermark;
                    if seen.swap(end, Ordering::Relaxed) != end {
                        readable.push((recorder.count(), end));
                    }
                }
                readable
            });
            for _ in 0..3 {
                let offset = history.acknowledged.len();
                let value = format!("{}/{offset}/{}", history.topic.id, "x".repeat(random.below(3000)));
                let answer = produce(&mut client, 9, &history.topic, 0, batch(&value, producer, offset));
                assert_eq!((answer.error_code, answer.base_offset), (0, offset as i64));
                history.acknowledged.push((value, recorder.count()));
            }
            drop(running);
            history.readable.extend(reader.join().expect("the consumer does not fail"));
        });
    }
    broker.stop();
    (topics, producer)
}

/// Starts a broker on the files of a crash and checks its responses.
fn check(topics: &[TopicHistory], producer: i64, at: usize, image: &std::path::Path) {
    let broker = InProcess::start(config(image, &SETTINGS), klamm::internal::runtime::Disk::system());
    let mut client = Client::connect(broker.address());
    for history in topics {
        let (is_created, name) = (history.created <= at, &history.topic.name);
        let found = client.call(&metadata_request(&[name]), 12).topics.remove(0);
        match history.deletion {
            Some((_, answered)) if answered <= at => {
                assert_eq!(found.error_code, UNKNOWN_TOPIC, "{} was deleted", name.as_str())
            }
            Some((began, _)) if began <= at => {}
            _ if is_created => assert_eq!(found.error_code, 0, "{} was created", name.as_str()),
            _ => {}
        }
        if found.error_code != 0 {
            continue;
        }
        assert!(!is_created || found.topic_id == history.topic.id, "the topic ID has changed");
        let found = wait_until_led(&mut client, name);
        let topic = Topic { name: name.clone(), id: found.topic_id };
        let mut values = Vec::new();
        loop {
            let read = batches(&fetch(&mut client, 12, &topic, 0, values.len() as i64));
            if read.is_empty() {
                break;
            }
            values.extend(read.into_iter().flat_map(|batch| batch.values).map(|(_, value)| value));
        }
        assert!(values.len() as i64 >= history.guaranteed_at(at), "{} of {}", values.len(), history.guaranteed_at(at));
        let produced: Vec<&String> = history.acknowledged.iter().map(|(value, _)| value).collect();
        assert!(
            values.len() <= produced.len() && values.iter().zip(&produced).all(|(a, b)| a == *b),
            "unexpected records"
        );
        // The producer retries its last batch, as after a lost response, and continues.
        for (again, value) in produced.iter().enumerate().skip(values.len().saturating_sub(1)).take(2) {
            let answer = produce(&mut client, 9, &topic, 0, batch(value, producer, again));
            assert_eq!((answer.error_code, answer.base_offset), (0, again as i64), "{:?}", answer.error_message);
        }
    }
    broker.stop();
}

#[test]
fn acknowledged_records_and_topics_survive_power_failures() {
    let seed = seed();
    let root = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
    let recorder = Recorder::new(root.path());
    let (topics, producer) = run_workload(&recorder, root.path(), &mut Random::new(seed, 0));
    let events = recorder.take();
    let count = rounds(1) * POINTS;
    for attempt in 0..count {
        let random = &mut Random::new(seed, 1 + attempt as u64);
        let at = random.below(events.len() + 1);
        let crash = *random.pick(&[Crash::Kill, Crash::Remount, Crash::PowerCut, Crash::PowerCut]);
        let image = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
        image::make(&events[..at], events.get(at), crash, random, image.path());
        let checked = std::panic::catch_unwind(|| check(&topics, producer, at, image.path()));
        if let Err(panic) = checked {
            println!("crash {attempt}, {crash:?} after event {at}; files in {}", image.keep().display());
            std::panic::resume_unwind(panic);
        }
    }
    let records: usize = topics.iter().map(|history| history.acknowledged.len()).sum();
    let syncs = events.iter().filter(|event| matches!(event, Event::Sync { .. })).count();
    println!(
        "{} events, {syncs} of them syncs; {} topics, {records} records; {count} crashes",
        events.len(),
        topics.len()
    );
}
