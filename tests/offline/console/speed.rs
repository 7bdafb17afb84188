//! How long pages take on a large broker.

use crate::console::start;
use crate::support::batch::Batch;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, commit_request, create_request, new_group, produce, text, topic_name, wait_until_led,
};
use kafka_protocol::messages::GroupId;
use serde_json::json;
use std::time::{Duration, Instant};

const TOPICS: usize = 1000;
const PARTITIONS: i32 = 10;
const PAGE_TIME_MAX: Duration = Duration::from_millis(20);
const REQUESTS: usize = 21;

#[test]
#[ignore = "measures time: run it with a release build on a quiet machine"]
fn pages_take_less_than_20_ms_with_1000_topics_and_groups() {
    let (broker, console) = start("");
    let mut client = Client::connect(broker.address());
    new_group(&mut client);
    let now = Batch::of(&[""]).records[0].timestamp;
    let order = json!({"id": 123_456, "customer": {"name": "Ada Lovelace", "city": "London"}, "total": 99.5, "note": "n".repeat(100)}).to_string();
    for number in 0..TOPICS {
        let name = topic_name(&format!("topic-{number}"));
        assert_eq!(client.call(&create_request(&name, PARTITIONS, &[]), 7).topics[0].error_code, 0);
        let topic = Topic { id: wait_until_led(&mut client, &name).topic_id, name };
        // The first topic has 200,000 records of the last hour. Each other one has one in its first partition.
        let (batches, records) = if number == 0 { (4000, 50) } else { (1, 1) };
        for batch in 0..batches {
            let records = Batch::at(&vec![order.as_str(); records], now - 3_600_000 + i64::from(batch) * 900).build();
            assert_eq!(produce(&mut client, 9, &topic, batch % PARTITIONS, records).error_code, 0);
        }
        let mut commit = commit_request(&GroupId(text(&format!("group-{number}"))), &topic, 0);
        let first = commit.topics[0].partitions[0].clone();
        commit.topics[0].partitions = (0..PARTITIONS).map(|index| first.clone().with_partition_index(index)).collect();
        assert_eq!(client.call(&commit, 8).topics[0].partitions[0].error_code, 0);
    }
    let of_topic = ["", "/messages", "/messages?from=time&at=30min&columns=id,total", "/0/9", "/settings", "/send"];
    let others = [
        "/",
        "/topics",
        "/topics?sort=-size",
        "/groups",
        "/group?id=group-0",
        "/search?q=7",
        "/transactions",
        "/clients",
    ];
    let others =
        others.into_iter().chain(["/cluster", "/acls", "/users", "/quotas", "/settings?all=1"]).map(str::to_owned);
    let mut slow = Vec::new();
    println!("| page | median, ms | slowest, ms |\n|---|---|---|");
    for path in others.chain(of_topic.map(|page| format!("/topics/topic-0{page}"))) {
        let mut times = [(); REQUESTS].map(|()| {
            let began = Instant::now();
            assert_eq!(console.get(&path).0, 200, "{path}");
            began.elapsed()
        });
        times.sort();
        let [median, slowest] = [times[REQUESTS / 2], times[REQUESTS - 1]];
        println!("| `{path}` | {:.1} | {:.1} |", median.as_secs_f64() * 1000.0, slowest.as_secs_f64() * 1000.0);
        slow.extend((median > PAGE_TIME_MAX).then_some(path));
    }
    assert!(slow.is_empty(), "slower than {PAGE_TIME_MAX:?}: {slow:?}");
}
