//! Transactions: requests that begin, write and end them, and requests that describe them.

use std::time::{Duration, Instant};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, DescribeProducersRequest, DescribeTransactionsRequest, GroupId, InitProducerIdRequest,
    ListTransactionsRequest, ProduceRequest, ProduceResponse, ProducerId, TransactionalId, describe_producers_request,
};
use kafka_protocol::messages::{
    OffsetFetchRequest, TxnOffsetCommitRequest, WriteTxnMarkersRequest,
    offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics},
    txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
    write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic},
};

use crate::scenarios::scenario::Run;
use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::requests::{Topic, fetch_request, produce_request, text};
use crate::support::transactions::{self, Transactor, find_coordinator, partitions};

/// 14 November 2023.
const TIME: i64 = 1_700_000_000_000;
const KEEP_RECORDS: &[(&str, &str)] = &[("retention.ms", "-1")];
const MINUTE: i32 = 60_000;

fn wait<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn name(run: &Run, name: &str) -> TransactionalId {
    TransactionalId(run.name(name).0)
}

fn init(name: &TransactionalId) -> InitProducerIdRequest {
    transactions::init(name, MINUTE)
}

/// Waits until the coordinator is available.
fn wait_for_coordinator(run: &mut Run, name: &TransactionalId) {
    wait("a coordinator", || (run.call(&find_coordinator(name), 3).error_code == 0).then_some(()));
}

/// Returns an initialized transactional producer.
pub fn new_writer(run: &mut Run, of: &str) -> Transactor {
    let name = name(run, of);
    wait_for_coordinator(run, &name);
    let request = init(&name);
    wait("a producer", || {
        let initialized = run.call(&request, 4);
        let retried = ResponseError::try_from_code(initialized.error_code).is_some_and(|error| error.is_retriable());
        assert!(initialized.error_code == 0 || retried, "{}", initialized.error_code);
        (initialized.error_code == 0).then(|| Transactor {
            name: name.clone(),
            id: initialized.producer_id,
            epoch: initialized.producer_epoch,
        })
    })
}

/// Waits until all partitions have the end marker of a transaction, which Apache Kafka writes after the response.
fn wait_until_complete(run: &mut Run, writer: &Transactor) {
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![writer.name.clone()]);
    wait("the end of a transaction", || {
        let state = run.call(&request, 0).transaction_states.remove(0);
        state.transaction_state.starts_with("Complete").then_some(())
    });
}

fn batch(writer: &Transactor, sequence: i32) -> Batch {
    Batch::at(&["a", "b"], TIME).with_attributes(TRANSACTIONAL).by(writer.id.0, writer.epoch, sequence)
}

fn write(version: i16, writer: &Transactor, topic: &Topic, sequence: i32) -> ProduceRequest {
    produce_request(version, topic, &[(0, batch(writer, sequence).build())])
        .with_transactional_id(Some(writer.name.clone()))
}

/// Begins a transaction and writes two records.
fn open_transaction(run: &mut Run, of: &str, topic: &Topic) -> Transactor {
    let writer = new_writer(run, of);
    run.add_producer(writer.id.0);
    run.call(&writer.add(3, vec![partitions(topic, &[0])]), 3);
    let written = run.call(&write(9, &writer, topic, 0), 9);
    assert_eq!(written.responses[0].partition_responses[0].error_code, 0);
    writer
}

pub fn init_producer_id(run: &mut Run) {
    let id = name(run, "one");
    wait_for_coordinator(run, &id);
    let first = new_writer(run, "one");
    run.add_producer(first.id.0);
    run.step("the next epoch", &init(&id));
    run.step("no time", &init(&id).with_transaction_timeout_ms(0));
    run.step("a negative timeout", &init(&id).with_transaction_timeout_ms(-1));
    run.step("a timeout above the maximum", &init(&id).with_transaction_timeout_ms(900_001));
    if run.version() >= 3 {
        let named = |id: ProducerId, epoch| init(&first.name).with_producer_id(id).with_producer_epoch(epoch);
        run.step("of the current epoch", &named(first.id, 1));
        run.step("of the same again", &named(first.id, 1));
        run.step("of an earlier epoch", &named(first.id, 0));
        run.step("of another producer", &named(ProducerId(1 << 40), 0));
    }
}

pub fn add_partitions(run: &mut Run) {
    let topic = run.topic("plain", 2, KEEP_RECORDS);
    let (unknown, internal) = (run.unknown(), run.offsets_topic());
    let writer = new_writer(run, "one");
    let other = Transactor { id: ProducerId(1 << 40), ..writer.clone() };
    let newer = Transactor { epoch: writer.epoch + 1, ..writer.clone() };
    let nobody = Transactor { name: name(run, "nobody"), ..writer.clone() };
    let nameless = Transactor { name: TransactionalId(text("")), ..writer.clone() };
    let cases = [
        ("with an unknown transactional id", &nobody, vec![partitions(&topic, &[0])]),
        ("with an empty transactional id", &nameless, vec![partitions(&topic, &[0])]),
        ("of another producer", &other, vec![partitions(&topic, &[0])]),
        ("of another epoch", &newer, vec![partitions(&topic, &[0])]),
        ("an unknown topic beside a known one", &writer, vec![partitions(&topic, &[0]), partitions(&unknown, &[0])]),
        ("an unknown partition", &writer, vec![partitions(&topic, &[0, 7])]),
        ("an internal topic beside another", &writer, vec![partitions(&topic, &[0]), partitions(&internal, &[0])]),
        ("two partitions", &writer, vec![partitions(&topic, &[0, 1])]),
        ("the same again", &writer, vec![partitions(&topic, &[1])]),
    ];
    for (step, writer, topics) in cases {
        let version = run.version();
        let mut request = writer.add(version, topics);
        if let Some(transaction) = request.transactions.first_mut() {
            transaction.verify_only = true;
            run.step(&format!("{step}: only verified"), &request);
            request.transactions[0].verify_only = false;
        }
        run.step(step, &request);
    }
}

pub fn add_offsets(run: &mut Run) {
    run.offsets_topic();
    let writer = new_writer(run, "one");
    let request = |writer: &Transactor, group: &str| {
        AddOffsetsToTxnRequest::default()
            .with_transactional_id(writer.name.clone())
            .with_producer_id(writer.id)
            .with_producer_epoch(writer.epoch)
            .with_group_id(GroupId(text(group)))
    };
    run.step("a group", &request(&writer, "g"));
    run.step("the same again", &request(&writer, "g"));
    run.step("of another epoch", &request(&Transactor { epoch: writer.epoch + 1, ..writer.clone() }, "g"));
    run.step("of another producer", &request(&Transactor { id: ProducerId(1 << 40), ..writer.clone() }, "g"));
    run.step("with an unknown transactional id", &request(&Transactor { name: name(run, "nobody"), ..writer }, "g"));
}

pub fn end_transaction(run: &mut Run) {
    let topic = run.topic("plain", 1, KEEP_RECORDS);
    let empty = new_writer(run, "empty");
    run.add_producer(empty.id.0);
    run.step("commit an empty one", &empty.end(true));
    run.step("of another epoch", &Transactor { epoch: empty.epoch + 1, ..empty.clone() }.end(true));
    run.step("of another producer", &Transactor { id: ProducerId(1 << 40), ..empty.clone() }.end(true));
    run.step("with an unknown transactional id", &Transactor { name: name(run, "nobody"), ..empty.clone() }.end(true));
    run.step("abort an empty one", &empty.end(false));
    for (of, committed) in [("committed", true), ("aborted", false)] {
        let writer = open_transaction(run, of, &topic);
        run.step(of, &writer.end(committed));
        wait_until_complete(run, &writer);
        run.step(&format!("{of}, again"), &writer.end(committed));
        run.step(&format!("{of}, the other way"), &writer.end(!committed));
        let next = Transactor { epoch: writer.epoch + 1, ..writer };
        run.step(&format!("{of}, of the next epoch"), &next.end(committed));
    }
    let fetch = fetch_request(12, &topic, &[(0, 0)]).with_isolation_level(1);
    run.read("the readable records", &fetch, 12);
}

pub fn commit_offsets(run: &mut Run) {
    run.offsets_topic();
    let topic = run.topic("plain", 2, KEEP_RECORDS);
    let unknown = run.unknown();
    let (writer, group) = (new_writer(run, "one"), GroupId(run.name("group").0));
    let request = |writer: &Transactor, topic: &Topic, metadata: &str| {
        let partition = TxnOffsetCommitRequestPartition::default()
            .with_partition_index(0)
            .with_committed_offset(5)
            .with_committed_metadata(Some(text(metadata)));
        let topic = TxnOffsetCommitRequestTopic::default().with_name(topic.name.clone()).with_topic_id(topic.id);
        let topic = topic.with_partitions(vec![partition]);
        TxnOffsetCommitRequest::default()
            .with_transactional_id(writer.name.clone())
            .with_group_id(group.clone())
            .with_producer_id(writer.id)
            .with_producer_epoch(writer.epoch)
            .with_topics(vec![topic])
    };
    run.step_of("not added", &request(&writer, &topic, "m"), |response| {
        unify_versions(&mut response.topics[0].partitions[0].error_code);
    });
    add_group(run, &writer, &group);
    run.step("of another epoch", &request(&Transactor { epoch: writer.epoch + 1, ..writer.clone() }, &topic, "m"));
    run.step("an unknown topic", &request(&writer, &unknown, "m"));
    run.step("too long metadata", &request(&writer, &topic, &"m".repeat(5000)));
    if run.version() >= 3 {
        let unknown_member =
            request(&writer, &topic, "m").with_member_id(text("nobody")).with_generation_id_or_member_epoch(3);
        run.step("of an unknown member", &unknown_member);
        let nowhere = GroupId(run.name("nowhere").0);
        let nowhere = in_group(run, &writer, unknown_member, &nowhere);
        run.step("for an unknown group", &nowhere);
        let (members, _) = super::consumers::with_member(run, "members", None);
        let of_member = request(&writer, &topic, "m").with_member_id(text("a")).with_generation_id_or_member_epoch(3);
        let of_member = in_group(run, &writer, of_member, &members);
        run.step("of a member of the consumer protocol, with a future epoch", &of_member);
    }
    run.step("an offset", &request(&writer, &topic, "m"));
    let asked = OffsetFetchRequestTopics::default().with_name(topic.name.clone()).with_partition_indexes(vec![0, 1]);
    let asked = OffsetFetchRequestGroup::default().with_group_id(group).with_topics(Some(vec![asked]));
    let fetch = OffsetFetchRequest::default().with_groups(vec![asked]);
    run.read("before the end", &fetch, 8);
    run.read("before the end, stable", &fetch.clone().with_require_stable(true), 8);
    assert_eq!(run.call(&writer.end(true), 3).error_code, 0);
    wait_until_complete(run, &writer);
    run.read("after the end", &fetch.with_require_stable(true), 8);
}

/// The request for another group, which is added to the transaction.
fn in_group(
    run: &mut Run,
    writer: &Transactor,
    request: TxnOffsetCommitRequest,
    group: &GroupId,
) -> TxnOffsetCommitRequest {
    run.wait_for_group_coordinator(group);
    add_group(run, writer, group);
    request.with_group_id(group.clone())
}

fn add_group(run: &mut Run, writer: &Transactor, group: &GroupId) {
    let added = AddOffsetsToTxnRequest::default()
        .with_transactional_id(writer.name.clone())
        .with_producer_id(writer.id)
        .with_producer_epoch(writer.epoch)
        .with_group_id(group.clone());
    run.call(&added, 3);
}

pub fn write_markers(run: &mut Run) {
    let topic = run.topic("plain", 2, KEEP_RECORDS);
    let unknown = run.unknown();
    let writer = open_transaction(run, "one", &topic);
    let marker = |topic: &Topic, epoch: i16| {
        let topic = WritableTxnMarkerTopic::default().with_name(topic.name.clone()).with_partition_indexes(vec![0]);
        let marker = WritableTxnMarker::default()
            .with_producer_id(writer.id)
            .with_producer_epoch(epoch)
            .with_transaction_result(false)
            .with_coordinator_epoch(0)
            .with_topics(vec![topic]);
        WriteTxnMarkersRequest::default().with_markers(vec![marker])
    };
    run.step("an unknown topic", &marker(&unknown, writer.epoch));
    let mut in_parts = marker(&unknown, writer.epoch);
    in_parts.markers.push(in_parts.markers[0].clone());
    in_parts.markers[1].topics[0].partition_indexes = vec![1];
    run.step("two entries of a producer", &in_parts);
    let of_level_2 = |epoch: i16| {
        let mut request = marker(&topic, epoch);
        request.markers[0].transaction_version = 2;
        request
    };
    if run.version() >= 2 {
        run.step("of the open transaction's epoch, where a new one is required", &of_level_2(writer.epoch));
    }
    run.step("an abort", &marker(&topic, writer.epoch));
    if run.version() >= 2 {
        run.step("the same, of level 2, after the transaction", &of_level_2(writer.epoch));
        run.step("of a new epoch", &of_level_2(writer.epoch + 1));
    }
    run.step("of an earlier epoch", &marker(&topic, writer.epoch - 1));
    let offsets = run.offsets_topic();
    run.step("for offsets", &marker(&offsets, writer.epoch + 1));
    run.step("for offsets, late", &marker(&offsets, writer.epoch));
    let fetch = fetch_request(12, &topic, &[(0, 0)]).with_isolation_level(1);
    run.read("the readable records", &fetch, 12);
}

pub fn describe_producers(run: &mut Run) {
    let topic = run.topic("plain", 2, KEEP_RECORDS);
    let unknown = run.unknown();
    let writer = open_transaction(run, "one", &topic);
    let request = |topic: &Topic, partitions: &[i32]| {
        let topic = describe_producers_request::TopicRequest::default()
            .with_name(topic.name.clone())
            .with_partition_indexes(partitions.to_vec());
        DescribeProducersRequest::default().with_topics(vec![topic])
    };
    run.step("in a transaction", &request(&topic, &[0, 1, 7]));
    run.step("an unknown topic", &request(&unknown, &[0]));
    run.call(&writer.end(true), 3);
    wait_until_complete(run, &writer);
    run.step_of("after it", &request(&topic, &[0]), |response| {
        // This is the time of the end marker.
        response.topics[0].partitions[0].active_producers[0].last_timestamp = 0;
        response.topics[0].partitions[0].active_producers[0].coordinator_epoch = 0;
    });
}

pub fn describe_transactions(run: &mut Run) {
    let topic = run.topic("plain", 1, KEEP_RECORDS);
    let writer = open_transaction(run, "one", &topic);
    let idle = new_writer(run, "idle");
    run.add_producer(idle.id.0);
    let request = |names: &[&TransactionalId]| {
        let names = names.iter().map(|name| (*name).clone()).collect();
        DescribeTransactionsRequest::default().with_transactional_ids(names)
    };
    let nobody = name(run, "nobody");
    run.step_of(
        "of all kinds",
        &request(&[&writer.name, &idle.name, &nobody, &TransactionalId(text(""))]),
        |response| {
            assert!(response.transaction_states[0].transaction_start_time_ms > 0);
            response.transaction_states[0].transaction_start_time_ms = 0;
        },
    );
}

pub fn list_transactions(run: &mut Run) {
    let topic = run.topic("plain", 1, KEEP_RECORDS);
    let writer = open_transaction(run, "one", &topic);
    let of = |id| ListTransactionsRequest::default().with_producer_id_filters(vec![id]);
    run.step("of a producer", &of(writer.id));
    run.step("with an unknown transactional id", &of(ProducerId(1 << 40)));
    for states in [vec!["Ongoing"], vec!["Empty"], vec!["nope"], vec!["Ongoing", "nope"], vec!["ongoing"]] {
        let filters = states.iter().map(|state| text(state)).collect();
        run.step(&format!("in the states {states:?}"), &of(writer.id).with_state_filters(filters));
    }
    if run.version() >= 1 {
        run.step("open for an hour", &of(writer.id).with_duration_filter(3_600_000));
        run.step("open for any time", &of(writer.id).with_duration_filter(-1));
    }
    if run.version() >= 2 {
        for pattern in ["", ".*one", "one", "list.*", "(", "a**"] {
            let request = of(writer.id).with_transactional_id_pattern(Some(text(pattern)));
            run.step(&format!("named {pattern:?}"), &request);
        }
    }
}

/// Apache Kafka combines requests of several producers to the coordinator, and all of them get the error code that suits the
/// version of one.
fn unify_versions(error_code: &mut i16) {
    if *error_code == ResponseError::TransactionAbortable.code() {
        *error_code = ResponseError::InvalidTxnState.code();
    }
}

fn without_reason(response: &mut ProduceResponse) {
    let partition = &mut response.responses[0].partition_responses[0];
    unify_versions(&mut partition.error_code);
    if partition.error_code != 0 {
        partition.error_message = None;
    }
}

pub fn produce(run: &mut Run) {
    let topic = run.topic("plain", 1, KEEP_RECORDS);
    let version = run.version();
    let writer = new_writer(run, "one");
    run.add_producer(writer.id.0);
    let nobody = Transactor { name: name(run, "nobody"), ..writer.clone() };
    run.step("with an unknown transactional id", &write(version, &nobody, &topic, 0));
    run.step_of("not added", &write(version, &writer, &topic, 0), without_reason);
    run.call(&writer.add(3, vec![partitions(&topic, &[0])]), 3);
    run.step("added", &write(version, &writer, &topic, if version < 12 { 0 } else { 2 }));
    let plain = Batch::at(&["a"], TIME).by(writer.id.0, writer.epoch, if version < 12 { 2 } else { 4 });
    run.step("outside of the transaction", &produce_request(version, &topic, &[(0, plain.build())]));
    run.call(&writer.end(false), 3);
    wait_until_complete(run, &writer);
    let late = write(version, &writer, &topic, if version < 12 { 2 } else { 4 });
    run.step_of("too late", &late, without_reason);
    let newer = Transactor { epoch: writer.epoch + 1, ..writer.clone() };
    run.step("of another epoch", &write(version, &newer, &topic, 0));
    let fetch = fetch_request(12, &topic, &[(0, 0)]).with_isolation_level(1);
    run.read("the readable records", &fetch, 12);
}
