//! A Fetch whose last record is from an epoch that has no records left in the log (KIP-595). Both brokers must restart twice,
//! which a recorded scenario cannot do.

use kafka_protocol::messages::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

use crate::support::batch::Batch;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch_request, produce_at, the_partition, wait_until_led};

/// The last version without topic ids.
const FETCH: i16 = 12;

/// The error code, the diverging epoch and its end offset.
pub type FetchResult = (i16, i32, i64);

/// Apache Kafka's results of [`fetch_after_deletion`]: out of range below the start of the log, and no diverging epoch.
pub const EXPECTED: [FetchResult; 2] = [(1, -1, -1), (0, 0, 3)];

pub fn prepare(address: &str) -> Topic {
    let mut client = Client::connect(address);
    let topic = Topic::create(&mut client, 1, &[]);
    produce_at(&mut client, &topic, 0, Batch::of(&["a", "b", "c"]).build(), 0);
    topic
}

/// Appends offset 3, deletes the records below 2, and fetches at 1 and 2 with the previous epoch as the last fetched one.
pub fn fetch_after_deletion(address: &str, topic: &Topic) -> Vec<FetchResult> {
    let mut client = Client::connect(address);
    let epoch = wait_until_led(&mut client, &topic.name).partitions[0].leader_epoch;
    assert!(epoch >= 2, "each start begins a new epoch");
    produce_at(&mut client, topic, 0, Batch::of(&["d"]).build(), 3);
    let partition = DeleteRecordsPartition::default().with_partition_index(0).with_offset(2);
    let of_topic = DeleteRecordsTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![of_topic]).with_timeout_ms(15000);
    assert_eq!(client.call(&request, 2).topics[0].partitions[0].error_code, 0);
    let mut read = |offset| {
        let mut request = fetch_request(FETCH, topic, &[(0, offset)]);
        request.topics[0].partitions[0].last_fetched_epoch = epoch - 1;
        let answer = the_partition(client.call(&request, FETCH), FETCH, topic);
        (answer.error_code, answer.diverging_epoch.epoch, answer.diverging_epoch.end_offset)
    };
    vec![read(1), read(2)]
}
