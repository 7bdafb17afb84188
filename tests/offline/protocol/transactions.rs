//! Transactions from start to end, and their effect on consumers, at every version of the APIs involved.
//!
//! `tests/offline/differential` compares single responses with those of Apache Kafka.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, DeleteRecordsRequest, DescribeTransactionsRequest, GroupId, TransactionalId,
};
use kafka_protocol::messages::{
    OffsetFetchRequest, TxnOffsetCommitRequest,
    offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics},
    txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
};

use crate::protocol::connect;
use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::broker::Broker;
use crate::support::cluster::routing::TRANSACTION_COORDINATOR;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, commit_request, committed_values, fetch_request, new_group, new_name, produce_request, the_partition,
};
use crate::support::transactions::{
    self, COMMIT_ADDS, END_BUMPS, PRODUCE_ADDS, Transactor, find_coordinator, partitions,
};
use crate::support::wait_until;

const MINUTE: i32 = 60_000;

/// A transactional producer that counts its sequence numbers.
struct Writer {
    is: Transactor,
    sequence: i32,
}

impl Writer {
    fn new(client: &mut Client, timeout_ms: i32) -> Writer {
        Writer::named(client, TransactionalId(new_name().0), timeout_ms)
    }

    /// Initializes a producer with this transactional id, which fences earlier ones.
    fn named(client: &mut Client, name: TransactionalId, timeout_ms: i32) -> Writer {
        wait_until("the coordinator is available", || client.call(&find_coordinator(&name), 3).error_code == 0);
        let init = transactions::init(&name, timeout_ms);
        let waits = [ResponseError::ConcurrentTransactions, ResponseError::CoordinatorLoadInProgress];
        let mut initialized = client.call(&init, 4);
        wait_until("the producer is initialized", || {
            let is_over = waits.iter().all(|error| error.code() != initialized.error_code);
            if !is_over {
                initialized = client.call(&init, 4);
            }
            is_over
        });
        assert_eq!(initialized.error_code, 0);
        Writer { is: Transactor { name, id: initialized.producer_id, epoch: initialized.producer_epoch }, sequence: 0 }
    }

    /// A request that commits this offset with the transaction.
    fn commit(&self, group: &GroupId, topic: &Topic, offset: i64) -> TxnOffsetCommitRequest {
        let partition =
            TxnOffsetCommitRequestPartition::default().with_partition_index(0).with_committed_offset(offset);
        let committed = TxnOffsetCommitRequestTopic::default().with_name(topic.name.clone()).with_topic_id(topic.id);
        TxnOffsetCommitRequest::default()
            .with_transactional_id(self.is.name.clone())
            .with_group_id(group.clone())
            .with_producer_id(self.is.id)
            .with_producer_epoch(self.is.epoch)
            .with_topics(vec![committed.with_partitions(vec![partition])])
    }

    fn add_partition(&self, client: &mut Client, version: i16, topic: &Topic, partition: i32) -> i16 {
        let added = client.call(&self.is.add(version, vec![partitions(topic, &[partition])]), version);
        let mut topics = added.results_by_topic_v3_and_below.iter();
        let mut several = added.results_by_transaction.iter().flat_map(|it| &it.topic_results);
        let topic = topics.next().or_else(|| several.next()).expect("the response has the topic");
        topic.results_by_partition[0].partition_error_code
    }

    fn write(&mut self, client: &mut Client, version: i16, topic: &Topic, partition: i32, value: &str) -> i16 {
        let batch =
            Batch::of(&[value]).with_attributes(TRANSACTIONAL).by(self.is.id.0, self.is.epoch, self.sequence).build();
        let request =
            produce_request(version, topic, &[(partition, batch)]).with_transactional_id(Some(self.is.name.clone()));
        let code = client.call(&request, version).responses[0].partition_responses[0].error_code;
        self.sequence += i32::from(code == 0);
        code
    }

    fn end_transaction(&mut self, client: &mut Client, version: i16, committed: bool) -> i16 {
        let ended = client.call(&self.is.end(committed), version);
        if version >= END_BUMPS && ended.error_code == 0 {
            assert_ne!(
                (ended.producer_id, ended.producer_epoch),
                (self.is.id, self.is.epoch),
                "each transaction has its own epoch"
            );
            (self.is.id, self.is.epoch, self.sequence) = (ended.producer_id, ended.producer_epoch, 0);
        }
        ended.error_code
    }

    /// The state of the transaction at the coordinator.
    fn state(&self, client: &mut Client) -> String {
        let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![self.is.name.clone()]);
        client.call(&request, 0).transaction_states[0].transaction_state.to_string()
    }

    fn wait_until_complete(&self, client: &mut Client) {
        wait_until("the transaction has ended", || self.state(client).starts_with("Complete"));
    }
}

/// Returns the records of partition 0 that a `read_committed` consumer gets, and whether undecided records follow.
fn committed(client: &mut Client, version: i16, topic: &Topic) -> (Vec<String>, bool) {
    let request = fetch_request(version, topic, &[(0, 0)]).with_isolation_level(1);
    let read = the_partition(client.call(&request, version), version, topic);
    assert_eq!(read.error_code, 0);
    (committed_values(&read), read.last_stable_offset < read.high_watermark)
}

#[test]
fn kip_98_committed_records_are_read_and_aborted_ones_are_not_at_every_version() {
    let (_broker, mut client) = connect();
    for produce in 3..=13 {
        let topic = Topic::create(&mut client, 1, &[]);
        let mut writer = Writer::new(&mut client, MINUTE);
        // Clients of one generation use all APIs at versions of the same time.
        let (add, end) = ((produce - 3).min(5), (produce - 3).min(if produce < PRODUCE_ADDS { 4 } else { 5 }));
        let mut expected = Vec::new();
        for (value, committed_in_the_end) in [("a", true), ("b", false), ("c", true), ("d", false)] {
            if produce < PRODUCE_ADDS {
                assert_eq!(writer.add_partition(&mut client, add, &topic, 0), 0, "version {add}");
            }
            assert_eq!(writer.write(&mut client, produce, &topic, 0, value), 0, "version {produce}");
            let fetch = 4 + produce;
            assert_eq!(committed(&mut client, fetch, &topic), (expected.clone(), true), "before the end of {value}");
            assert_eq!(writer.end_transaction(&mut client, end, committed_in_the_end), 0, "version {end}");
            writer.wait_until_complete(&mut client);
            expected.extend(committed_in_the_end.then(|| value.to_owned()));
            assert_eq!(committed(&mut client, fetch, &topic), (expected.clone(), false), "after the end of {value}");
        }
    }
}

#[test]
fn kip_890_a_write_after_the_end_of_the_transaction_is_rejected() {
    let (_broker, mut client) = connect();
    let topic = Topic::create(&mut client, 1, &[]);
    for version in [11, 13] {
        let mut writer = Writer::new(&mut client, MINUTE);
        if version < PRODUCE_ADDS {
            writer.add_partition(&mut client, 3, &topic, 0);
        }
        assert_eq!(writer.write(&mut client, version, &topic, 0, "aborted"), 0);
        let mut late = Writer { is: writer.is.clone(), sequence: writer.sequence };
        assert_eq!(writer.end_transaction(&mut client, if version < PRODUCE_ADDS { 4 } else { 5 }, false), 0);
        writer.wait_until_complete(&mut client);
        assert_ne!(late.write(&mut client, version, &topic, 0, "late"), 0, "version {version}");
        assert_eq!(committed(&mut client, 12, &topic), (vec![], false), "nothing hangs");
    }
}

#[test]
fn a_late_end_on_an_abandoned_connection_leaves_the_next_transaction_open() {
    let broker = Broker::start();
    for (version, commits) in (0..END_BUMPS).zip([true, false].into_iter().cycle()) {
        let mut abandoned = Client::connect(broker.address());
        let topic = Topic::create(&mut abandoned, 1, &[]);
        let mut writer = Writer::new(&mut abandoned, MINUTE);
        assert_eq!(writer.add_partition(&mut abandoned, 3, &topic, 0), 0);
        let late = [(); 2].map(|()| abandoned.frame(&writer.is.end(commits), version)).concat();

        let mut client = Client::connect(broker.address());
        assert_eq!(writer.end_transaction(&mut client, version, commits), 0);
        writer.wait_until_complete(&mut client);
        assert_eq!(writer.add_partition(&mut client, 3, &topic, 0), 0);
        assert_eq!(writer.write(&mut client, 9, &topic, 0, "next"), 0);

        let abandoned = abandoned.at_node(TRANSACTION_COORDINATOR);
        abandoned.send_bytes(&late);
        abandoned.finish_sending();
        abandoned.expect_close();
        assert_eq!(committed(&mut client, 12, &topic), (vec![], true));
        assert_eq!(writer.end_transaction(&mut client, version, !commits), 0);
    }
}

#[test]
fn a_producer_with_a_pool_of_connections_ends_its_transactions_without_a_retry() {
    let (broker, mut ending) = connect();
    let topic = Topic::create(&mut ending, 1, &[]);
    let mut adding = Client::connect(broker.address());
    let mut writer = Writer::new(&mut adding, MINUTE);
    for value in ["a", "b"] {
        assert_eq!(writer.add_partition(&mut adding, 3, &topic, 0), 0);
        assert_eq!(writer.write(&mut adding, 9, &topic, 0, value), 0);
        assert_eq!(writer.end_transaction(&mut ending, 3, true), 0);
        writer.wait_until_complete(&mut adding);
    }
    assert_eq!(committed(&mut adding, 12, &topic).0, ["a", "b"]);
}

#[test]
fn a_new_producer_with_the_same_id_aborts_the_open_transaction_and_fences_the_old_one() {
    let (_broker, mut client) = connect();
    let topic = Topic::create(&mut client, 1, &[]);
    let mut first = Writer::new(&mut client, MINUTE);
    assert_eq!(first.write(&mut client, 13, &topic, 0, "of the first"), 0);
    let mut second = Writer::named(&mut client, first.is.name.clone(), MINUTE);
    assert_eq!(second.is.id, first.is.id);
    assert!(second.is.epoch > first.is.epoch);
    assert_eq!(committed(&mut client, 12, &topic), (vec![], false));
    assert_eq!(first.write(&mut client, 13, &topic, 0, "again"), ResponseError::InvalidProducerEpoch.code());
    assert_eq!(first.end_transaction(&mut client, 5, true), ResponseError::ProducerFenced.code());
    assert_eq!(second.write(&mut client, 13, &topic, 0, "of the second"), 0);
    assert_eq!(second.end_transaction(&mut client, 5, true), 0);
    second.wait_until_complete(&mut client);
    assert_eq!(committed(&mut client, 12, &topic), (vec!["of the second".into()], false));
}

#[test]
fn a_transaction_is_aborted_after_its_timeout() {
    let broker = Broker::start_ours(&["transaction.abort.timed.out.transaction.cleanup.interval.ms=100"]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let mut writer = Writer::new(&mut client, 200);
    assert_eq!(writer.write(&mut client, 13, &topic, 0, "forgotten"), 0);
    wait_until("the transaction is aborted", || committed(&mut client, 12, &topic) == (vec![], false));
    assert_ne!(writer.write(&mut client, 13, &topic, 0, "too late"), 0);
    assert_ne!(writer.end_transaction(&mut client, 5, true), 0);
    assert_eq!(committed(&mut client, 12, &topic), (vec![], false));
}

#[test]
fn transactions_keep_their_state_after_a_kill() {
    let mut broker = Broker::start_ours(&[]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let mut writers: Vec<Writer> = (0..3).map(|_| Writer::new(&mut client, MINUTE)).collect();
    for (writer, value) in writers.iter_mut().zip(["committed", "aborted", "open"]) {
        assert_eq!(writer.write(&mut client, 13, &topic, 0, value), 0);
    }
    assert_eq!(writers[0].end_transaction(&mut client, 5, true), 0);
    assert_eq!(writers[1].end_transaction(&mut client, 5, false), 0);
    broker.kill_and_restart(&[]);
    let mut client = Client::connect(broker.address());
    wait_until("the coordinator is available again", || writers[2].state(&mut client) == "Ongoing");
    assert_eq!(committed(&mut client, 12, &topic), (vec!["committed".into()], true), "the open transaction continues");
    let open = &mut writers[2];
    assert_eq!(open.write(&mut client, 13, &topic, 0, "went on"), 0);
    assert_eq!(open.end_transaction(&mut client, 5, true), 0);
    open.wait_until_complete(&mut client);
    let expected = ["committed", "open", "went on"].map(str::to_owned).to_vec();
    assert_eq!(committed(&mut client, 12, &topic), (expected, false));
}

#[test]
fn records_can_be_deleted_during_an_open_transaction() {
    let (_broker, mut client) = connect();
    let topic = Topic::create(&mut client, 1, &[]);
    let mut writer = Writer::new(&mut client, MINUTE);
    for value in ["a", "b", "c"] {
        assert_eq!(writer.write(&mut client, 13, &topic, 0, value), 0);
    }
    let partition = DeleteRecordsPartition::default().with_partition_index(0).with_offset(2);
    let deleted = DeleteRecordsTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![deleted]).with_timeout_ms(MINUTE);
    assert_eq!(client.call(&request, 2).topics[0].partitions[0].error_code, 0);
    assert_eq!(writer.end_transaction(&mut client, 5, true), 0);
    writer.wait_until_complete(&mut client);
    let request = fetch_request(12, &topic, &[(0, 2)]).with_isolation_level(1);
    assert_eq!(committed_values(&the_partition(client.call(&request, 12), 12, &topic)), ["c"]);
}

/// Returns the committed offset of partition 0 for a request with `require_stable`.
fn stable_offset(client: &mut Client, group: &GroupId, topic: &Topic) -> Result<i64, i16> {
    let asked = OffsetFetchRequestTopics::default().with_name(topic.name.clone()).with_partition_indexes(vec![0]);
    let asked = OffsetFetchRequestGroup::default().with_group_id(group.clone()).with_topics(Some(vec![asked]));
    let request = OffsetFetchRequest::default().with_groups(vec![asked]).with_require_stable(true);
    let fetched = &client.call(&request, 8).groups[0].topics[0].partitions[0];
    if fetched.error_code == 0 { Ok(fetched.committed_offset) } else { Err(fetched.error_code) }
}

/// Apache Kafka responds in the same way, except to several concurrent requests.
#[test]
fn offsets_of_a_group_outside_the_transaction_are_rejected_with_an_error_of_the_version() {
    let broker = Broker::start_ours(&[]);
    let mut client = Client::connect(broker.address());
    let (topic, group) = (Topic::create(&mut client, 1, &[]), new_group(&mut client));
    let commit = Writer::new(&mut client, MINUTE).commit(&group, &topic, 5);
    for (version, error) in [(3, ResponseError::InvalidTxnState), (4, ResponseError::TransactionAbortable)] {
        assert_eq!(client.call(&commit, version).topics[0].partitions[0].error_code, error.code(), "version {version}");
    }
}

#[test]
fn offsets_take_effect_when_their_transaction_commits_at_every_version() {
    let (_broker, mut client) = connect();
    let topic = Topic::create(&mut client, 1, &[]);
    let unstable = Err(ResponseError::UnstableOffsetCommit.code());
    for version in 0..=6 {
        let group = new_group(&mut client);
        let mut writer = Writer::new(&mut client, MINUTE);
        let end = if version < COMMIT_ADDS { version } else { END_BUMPS };
        let mut before = -1;
        for (offset, is_committed) in [(5, true), (6, false), (7, true)] {
            if version < COMMIT_ADDS {
                let add = AddOffsetsToTxnRequest::default()
                    .with_transactional_id(writer.is.name.clone())
                    .with_producer_id(writer.is.id)
                    .with_producer_epoch(writer.is.epoch)
                    .with_group_id(group.clone());
                assert_eq!(client.call(&add, version.min(4)).error_code, 0, "version {version}");
            }
            let commit = writer.commit(&group, &topic, offset);
            assert_eq!(client.call(&commit, version).topics[0].partitions[0].error_code, 0, "version {version}");
            assert_eq!(stable_offset(&mut client, &group, &topic), unstable, "version {version}");
            assert_eq!(writer.end_transaction(&mut client, end, is_committed), 0);
            writer.wait_until_complete(&mut client);
            before = if is_committed { offset } else { before };
            assert_eq!(stable_offset(&mut client, &group, &topic), Ok(before), "version {version}");
        }
        // A commit without a transaction, such as that of a plain consumer that continues.
        assert_eq!(client.call(&commit_request(&group, &topic, 9), 8).topics[0].partitions[0].error_code, 0);
        assert_eq!(stable_offset(&mut client, &group, &topic), Ok(9));
    }
}

#[test]
fn a_transaction_ends_in_all_of_its_partitions() {
    let (_broker, mut client) = connect();
    let topic = Topic::create(&mut client, 50, &[]);
    let mut writer = Writer::new(&mut client, MINUTE);
    for partition in 0..50 {
        writer.sequence = 0;
        assert_eq!(writer.write(&mut client, 13, &topic, partition, "x"), 0);
    }
    assert_eq!(writer.end_transaction(&mut client, 5, true), 0);
    writer.wait_until_complete(&mut client);
    let all: Vec<(i32, i64)> = (0..50).map(|partition| (partition, 0)).collect();
    let request = fetch_request(12, &topic, &all).with_isolation_level(1);
    for partition in &client.call(&request, 12).responses[0].partitions {
        assert_eq!((partition.last_stable_offset, committed_values(partition)), (2, vec!["x".to_owned()]));
    }
}
