//! Checkpoints, metrics and deletions follow what has changed, however many idle partitions a broker has.

use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteTopicsRequest};

use crate::allocations::Counted;
use crate::lock;
use crate::support::nodes::batch;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_at};
use crate::support::wait_until;

const FEW: i32 = 200;
const MANY: i32 = 4000;
const ROUNDS: i64 = 8;

/// The text of the files has a line for each partition, so this counts blocks instead of bytes.
#[test]
fn a_checkpoint_allocates_no_block_for_an_idle_partition() {
    let often = ["log.flush.offset.checkpoint.interval.ms=100"];
    let blocks = per_idle_partition(&often, Counted::allocations, |broker, _, topic, end| {
        let line = format!("{} 0 {end}\n", topic.name.as_str());
        for file in ["recovery-point-offset-checkpoint", "replication-offset-checkpoint"] {
            let read = || std::fs::read_to_string(broker.data.path().join(file)).unwrap_or_default();
            wait_until("the checkpoint has the record", || read().contains(&line));
        }
    });
    assert!(blocks < 0.05, "{blocks}");
}

#[test]
fn metrics_and_health_checks_allocate_nothing_for_an_idle_partition() {
    let bytes = per_idle_partition(&[], Counted::allocated_bytes, |broker, _, topic, end| {
        let (_, metrics) = broker.console().get("/metrics");
        let size = end * batch("kept").len() as i64;
        for (name, value) in [("kafka_log_log_size", size), ("messagesin_total", end)] {
            assert!(metrics.contains(&format!("{name}{{topic=\"{}\"}} {value}\n", topic.name.as_str())), "{name}");
        }
        assert_eq!(broker.console().get("/healthz").0, 200);
    });
    assert!(bytes < 4.0, "{bytes}");
}

#[test]
fn deletions_of_records_and_topics_allocate_nothing_for_an_idle_partition() {
    let bytes = per_idle_partition(
        &["log.segment.delete.delay.ms=0"],
        Counted::allocated_bytes,
        |broker, client, topic, end| {
            let partition = DeleteRecordsPartition::default().with_offset(end);
            let records = DeleteRecordsTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
            let request = DeleteRecordsRequest::default().with_topics(vec![records]).with_timeout_ms(15_000);
            assert_eq!(client.call(&request, 2).topics[0].partitions[0].error_code, 0);

            let name = Topic::create(client, 1, &[]).name;
            let is_in_metrics = || broker.console().get("/metrics").1.contains(&format!("\"{}\"", name.as_str()));
            assert!(is_in_metrics());
            let request = DeleteTopicsRequest::default().with_topic_names(vec![name.clone()]).with_timeout_ms(15_000);
            assert_eq!(client.call(&request, 5).responses[0].error_code, 0);
            wait_until("the folder is removed", || {
                let prefix = format!("{}-0", name.as_str());
                let mut entries = std::fs::read_dir(broker.data.path()).unwrap();
                !entries.any(|entry| entry.unwrap().file_name().to_string_lossy().starts_with(&prefix))
            });
            assert!(!is_in_metrics());
        },
    );
    assert!(bytes < 4.0, "{bytes}");
}

/// What an idle partition adds to the `count` of a record in the same topic and the `work` after it, which gets the log end.
fn per_idle_partition(
    overrides: &[&str],
    count: fn(&Counted) -> u64,
    work: fn(&Counted, &mut Client, &Topic, i64),
) -> f64 {
    let _alone = lock();
    let [few, many] = [FEW, MANY].map(|partitions| {
        let overrides = overrides.iter().map(ToString::to_string).collect();
        let broker = Counted::start_with_admin("[admin]\npartition_metrics = \"never\"\n", overrides, "127.0.0.1:0");
        let mut client = Client::connect(&broker.target.address);
        let topic = Topic::create(&mut client, partitions, &[]);
        let round = |offset| {
            let before = count(&broker);
            produce_at(&mut client, &topic, 0, batch("kept"), offset);
            work(&broker, &mut client, &topic, offset + 1);
            count(&broker) - before
        };
        (0..ROUNDS).map(round).min().unwrap()
    });
    println!("{few} with {FEW} partitions, {many} with {MANY}");
    many.saturating_sub(few) as f64 / f64::from(MANY - FEW)
}
