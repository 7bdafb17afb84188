//! Share consumers: sessions, acquisition and acknowledgements.
//!
//! * Leaders do not check who is a member, so the groups only have a state. Each case has its own group.
//! * A fetch that expects records waits for them. One that expects none follows an earlier fetch, which has loaded the state.
//! * No step looks at what a ShareFetch acquires while it releases records: in Apache Kafka, the two race.

use kafka_protocol::messages::share_fetch_request::ForgottenTopic;
use kafka_protocol::messages::{GroupId, ShareFetchRequest, ShareFetchResponse};

use super::share_groups::set;
use super::share_states::{initialized, queue};
use super::transactions::new_writer;
use crate::scenarios::scenario::Run;
use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::queues::share_requests::{ACCEPT, Ack, CLOSING, GAP, REJECT, RELEASE, RENEW, ShareSession};
use crate::support::requests::{Topic, fetch_request, produce_request, text};
use crate::support::transactions::{END_BUMPS, PRODUCE_ADDS};

/// 14 November 2023.
const TIME: i64 = 1_700_000_000_000;
/// The first version with acquire modes and renewals.
const RENEWS: i16 = 2;
const RECORD_LIMIT: i8 = 1;

/// Creates a topic with two partitions. The first has the batches 0–2 and 3–5.
pub fn filled(run: &mut Run) -> Topic {
    let topic = queue(run, "queue", 2);
    append(run, &topic, &["a", "b", "c"]);
    append(run, &topic, &["d", "e", "f"]);
    topic
}

fn append(run: &mut Run, topic: &Topic, values: &[&str]) {
    let answer = run.call(&produce_request(9, topic, &[(0, Batch::at(values, TIME).build())]), 9);
    assert_eq!(answer.responses[0].partition_responses[0].error_code, 0);
}

/// Returns the session of member "a" in a new group that starts at offset 0.
fn session(run: &mut Run, name: &str, topic: &Topic) -> ShareSession {
    ShareSession::new(&initialized(run, name, topic, 0).group, "a", topic)
}

/// Like [`session`], but the group has these settings and no start offset. It reads from the earliest offset unless they say otherwise.
fn configured(run: &mut Run, name: &str, topic: &Topic, settings: &[(&str, &str)]) -> ShareSession {
    let group = initialized(run, name, topic, -1).group;
    for settings in [&[("share.auto.offset.reset", "earliest")][..], settings] {
        assert_eq!(run.call(&set(&group, settings), 1).responses[0].error_code, 0);
    }
    run.wait_for_changes();
    ShareSession::new(&group, "a", topic)
}

/// Like [`session`], but the member holds all records.
fn holding(run: &mut Run, name: &str, topic: &Topic) -> ShareSession {
    let mut session = session(run, name, topic);
    assert!(has_records(&run.call(&session.wait(), RENEWS)));
    session
}

fn has_records(response: &ShareFetchResponse) -> bool {
    response.responses.iter().flat_map(|topic| &topic.partitions).any(|found| !found.acquired_records.is_empty())
}

/// Leaves the acquired offsets.
fn without_batches(response: &mut ShareFetchResponse) {
    response
        .responses
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions)
        .flat_map(|found| &mut found.records)
        .for_each(bytes::Bytes::clear);
}

fn renewing(request: ShareFetchRequest) -> ShareFetchRequest {
    request.with_is_renew_ack(true).with_min_bytes(0).with_max_bytes(0).with_max_records(0)
}

pub fn sessions(run: &mut Run) {
    let (topic, unknown) = (filled(run), run.unknown());
    let mut a = session(run, "first", &topic);
    let mut b = ShareSession::new(&a.group, "b", &topic);
    run.step("an unknown session", &a.at(1).fetch(&[]));
    run.step("closing an unknown session", &a.at(CLOSING).fetch(&[]));
    run.step("opening with acknowledgements", &a.at(0).fetch(&[(0, 0, &[ACCEPT])]));
    run.step("opening", &a.wait());
    run.step("no news", &a.fetch(&[]));
    run.step("the previous epoch", &a.at(1).fetch(&[]));
    run.step("a future epoch", &a.at(9).fetch(&[]));
    run.step("a negative epoch", &a.at(-2).fetch(&[]));
    run.step("opening without records", &b.fetch(&[]));
    append(run, &topic, &["g"]);
    run.step("a partition that only the session names", &a.wait().with_topics(vec![]));
    append(run, &topic, &["h"]);
    let forgotten = ForgottenTopic::default().with_topic_id(topic.id).with_partitions(vec![0]);
    run.step("a forgotten partition", &a.fetch(&[]).with_topics(vec![]).with_forgotten_topics_data(vec![forgotten]));
    // Apache Kafka releases only records of partitions that the session has when it closes.
    run.step_of("the partition again", &a.wait(), without_batches);
    run.step("closing with acknowledgements", &a.at(CLOSING).fetch(&[(0, 5, &[ACCEPT])]));
    run.step("after closing", &a.fetch(&[]));
    // Apache Kafka releases the records after its response, and does not wake a fetch for them.
    let again = || b.fetch(&[]).with_max_wait_ms(20);
    run.step_until("the records of the closed session", again, has_records, without_batches);

    let mut lost = session(run, "lost", &topic);
    let mut next = ShareSession::new(&lost.group, "b", &topic);
    // Apache Kafka may drop the delivery counts with the last session of a group, so another one is open.
    run.call(&next.fetch(&[]).with_topics(vec![]), RENEWS);
    assert!(has_records(&run.another_client().call(&lost.wait(), RENEWS)));
    let again = || next.fetch(&[]).with_max_wait_ms(20);
    run.step_until("the records of a closed connection", again, has_records, without_batches);

    let fresh = ShareSession::new(&GroupId(run.name("fresh").0), "a", &topic);
    let has_error = |response: &ShareFetchResponse| {
        response.responses.iter().flat_map(|topic| &topic.partitions).any(|found| found.error_code != 0)
    };
    run.step_until("a partition without a state", || fresh.at(0).fetch(&[]).with_max_wait_ms(100), has_error, |_| {});
    let mut astray = ShareSession { partition: 7, ..fresh.at(0) };
    run.step("an unknown partition", &astray.fetch(&[]));
    run.step("the unknown partition again", &astray.fetch(&[]));
    run.step("an unknown topic", &ShareSession { topic: unknown.id, ..fresh.at(0) }.fetch(&[]));
    let empty = || fresh.at(0).fetch(&[]).with_topics(vec![]);
    run.step("no partitions", &empty());
    run.step("no group", &empty().with_group_id(None));
    run.step("a group without a name", &empty().with_group_id(Some(GroupId(text("")))));
    run.step("no member", &empty().with_member_id(None));
    run.step("a member without a name", &empty().with_member_id(Some(text(""))));
    run.step("a member with a long name", &empty().with_member_id(Some(text(&"a".repeat(37)))));
}

pub fn fetch(run: &mut Run) {
    let topic = filled(run);
    let first = |run: &mut Run, step: &str, change: fn(ShareFetchRequest) -> ShareFetchRequest| {
        let mut session = session(run, &step.replace(' ', "-"), &topic);
        run.step(step, &change(session.wait()));
        session
    };
    first(run, "fewer records than a batch", |request| request.with_max_records(2));
    first(run, "one record more than a batch", |request| request.with_max_records(4));
    first(run, "fewer bytes than a batch", |request| request.with_max_bytes(1));
    first(run, "no bytes", |request| request.with_max_bytes(0).with_max_wait_ms(300));
    first(run, "a small batch size", |request| request.with_batch_size(2));
    if run.version() >= RENEWS {
        let mut exact =
            first(run, "an exact limit", |request| request.with_share_acquire_mode(RECORD_LIMIT).with_max_records(2));
        run.step(
            "an exact limit across batches",
            &exact.wait().with_share_acquire_mode(RECORD_LIMIT).with_max_records(2),
        );
        run.step_of("whole batches after an exact limit", &exact.wait().with_max_records(1), without_batches);
        run.step("an unknown mode", &exact.fetch(&[]).with_share_acquire_mode(7));
    }
    let mut inside = ShareSession::new(&initialized(run, "inside", &topic, 4).group, "a", &topic);
    run.step("a start offset inside a batch", &inside.wait());

    let mut a = holding(run, "acknowledging", &topic);
    run.step("accepting", &a.fetch(&[(1, 1, &[ACCEPT])]));
    run.step("accepting again", &a.fetch(&[(1, 1, &[ACCEPT])]));
    run.step("overlapping ranges", &a.fetch(&[(2, 3, &[ACCEPT]), (3, 4, &[ACCEPT])]));
    run.step("renewing without the flag", &a.fetch(&[(2, 2, &[RENEW])]));
    if run.version() >= RENEWS {
        run.step("renewing", &renewing(a.fetch(&[(2, 2, &[RENEW]), (3, 3, &[REJECT])])));
        run.step("renewing with limits", &a.fetch(&[(2, 2, &[RENEW])]).with_is_renew_ack(true).with_max_wait_ms(1));
        run.step("the epoch after that", &a.fetch(&[]));
    }

    let mut recent = configured(run, "recent", &topic, &[("share.auto.offset.reset", "by_duration:P36500D")]);
    run.step_of("by a duration", &recent.wait(), without_batches);
    let mut slow = configured(run, "slow", &topic, &[("share.record.lock.duration.ms", "1000")]);
    run.step_of("a short lock", &slow.wait(), without_batches);
    run.step_of("after the lock has expired", &slow.wait(), without_batches);
    window(run);
    transactions(run);
}

fn window(run: &mut Run) {
    let topic = queue(run, "long", 1);
    (0..12).for_each(|_| append(run, &topic, &["x"; 10]));
    let mut a = configured(run, "window", &topic, &[("share.partition.max.record.locks", "100")]);
    run.step_of("a full window", &a.wait(), without_batches);
    run.call(&a.acknowledge(&[(0, 9, &[ACCEPT])]), RENEWS);
    run.step_of("its first records are finished", &a.wait(), without_batches);
    run.call(&a.acknowledge(&[(50, 59, &[ACCEPT])]), RENEWS);
    run.step_of("records in its middle are finished", &a.fetch(&[]), without_batches);
}

/// Offset 0 has a record, 1 and 2 an aborted transaction, 3 its marker, and 4 a record.
fn transactions(run: &mut Run) {
    let (topic, producer) = (queue(run, "aborted", 1), new_writer(run, "producer"));
    append(run, &topic, &["before"]);
    let batch = Batch::at(&["a", "b"], TIME).with_attributes(TRANSACTIONAL).by(producer.id.0, producer.epoch, 0);
    let request =
        produce_request(PRODUCE_ADDS, &topic, &[(0, batch.build())]).with_transactional_id(Some(producer.name.clone()));
    run.call_until(&request, PRODUCE_ADDS, |answer| answer.responses[0].partition_responses[0].error_code == 0);
    let mut committed = configured(run, "committed", &topic, &[("share.isolation.level", "read_committed")]);
    run.step_of("read_committed: an open transaction", &committed.wait(), without_batches);
    assert_eq!(run.call(&producer.end(false), END_BUMPS).error_code, 0);
    let is_stable_at = |run: &mut Run, end: i64| {
        let request = fetch_request(12, &topic, &[(0, 0)]);
        run.call_until(&request, 12, |answer| answer.responses[0].partitions[0].last_stable_offset == end);
    };
    is_stable_at(run, 4);
    append(run, &topic, &["after"]);
    is_stable_at(run, 5);
    run.step_of("read_committed: an aborted transaction", &committed.wait(), without_batches);
    let mut uncommitted = session(run, "uncommitted", &topic);
    run.step_of("read_uncommitted: an aborted transaction", &uncommitted.wait(), without_batches);
}

/// Acknowledgements of a member that holds the offsets 0 to 5.
const INVALID: &[(&str, &[Ack])] = &[
    ("overlapping ranges", &[(0, 2, &[ACCEPT]), (2, 3, &[ACCEPT])]),
    ("descending ranges", &[(3, 4, &[ACCEPT]), (0, 1, &[ACCEPT])]),
    ("a range that ends before its start", &[(2, 1, &[ACCEPT])]),
    ("a negative offset", &[(-2, 1, &[ACCEPT])]),
    ("no type", &[(0, 2, &[])]),
    ("too few types", &[(0, 2, &[ACCEPT, ACCEPT])]),
    ("an unknown type", &[(0, 2, &[5])]),
    ("a negative type", &[(0, 2, &[-1])]),
    ("renewing without the flag", &[(0, 2, &[RENEW])]),
    ("a range that ends after the acquired records", &[(3, 9, &[ACCEPT])]),
    ("a range after the acquired records", &[(8, 9, &[ACCEPT])]),
    ("a valid range before an invalid one", &[(0, 2, &[ACCEPT]), (8, 9, &[ACCEPT])]),
];

pub fn acknowledge(run: &mut Run) {
    let (topic, unknown) = (filled(run), run.unknown());
    let mut a = holding(run, "first", &topic);
    let mut b = ShareSession::new(&a.group, "b", &topic);
    for (step, acks) in INVALID {
        run.step(step, &a.acknowledge(acks));
    }
    run.step("an unknown session", &b.at(1).acknowledge(&[]));
    run.step("closing an unknown session", &b.at(CLOSING).acknowledge(&[]));
    run.step("opening", &b.at(0).acknowledge(&[]));
    run.step("a future epoch", &a.at(99).acknowledge(&[]));
    run.step("no group", &a.at(99).acknowledge(&[]).with_group_id(None));
    run.step("a member without a name", &a.at(99).acknowledge(&[]).with_member_id(Some(text(""))));
    run.step("no ranges", &a.acknowledge(&[]));
    run.step("no partitions", &a.acknowledge(&[]).with_topics(vec![]));
    for (step, id, index) in [
        ("a partition that was not fetched", topic.id, 1),
        ("an unknown partition", topic.id, 7),
        ("an unknown topic", unknown.id, 0),
    ] {
        let mut request = a.acknowledge(&[(0, 0, &[ACCEPT])]);
        (request.topics[0].topic_id, request.topics[0].partitions[0].partition_index) = (id, index);
        run.step(step, &request);
    }
    run.call(&b.fetch(&[]), RENEWS);
    run.step("the records of another member", &b.acknowledge(&[(0, 5, &[ACCEPT])]));
    if run.version() >= RENEWS {
        run.step("renewing", &a.acknowledge(&[(0, 5, &[RENEW])]).with_is_renew_ack(true));
        let mut fixed = configured(run, "fixed", &topic, &[("share.renew.acknowledge.enable", "false")]);
        run.call(&fixed.wait(), RENEWS);
        run.step("renewing where it is disabled", &fixed.acknowledge(&[(0, 5, &[RENEW])]).with_is_renew_ack(true));
    }
    run.step("a type for each offset", &a.acknowledge(&[(0, 4, &[ACCEPT, RELEASE, REJECT, GAP, RELEASE])]));
    run.step("a record below the start offset", &a.acknowledge(&[(0, 0, &[RELEASE])]));
    run.step("a released record", &a.acknowledge(&[(1, 1, &[ACCEPT])]));
    run.step("a rejected record", &a.acknowledge(&[(2, 2, &[ACCEPT])]));
    run.read("the released records", &b.wait(), RENEWS);
    run.step("closing with acknowledgements", &a.at(CLOSING).acknowledge(&[(5, 5, &[ACCEPT])]));
    run.step("after closing", &a.acknowledge(&[]));

    let mut limited = configured(run, "limited", &topic, &[("share.delivery.count.limit", "2")]);
    for delivery in ["first", "last"] {
        let mut fetched = run.call(&limited.wait(), RENEWS);
        without_batches(&mut fetched);
        run.record(&format!("the {delivery} delivery"), &fetched);
        run.step(&format!("releasing the {delivery} delivery"), &limited.acknowledge(&[(0, 5, &[RELEASE])]));
    }
    run.read("after the last delivery", &limited.fetch(&[]), RENEWS);
}
