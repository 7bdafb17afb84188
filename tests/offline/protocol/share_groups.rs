//! Share groups (KIP-932) where Klamm does more than Apache Kafka: fetches that wake, settings that are refused, dead letters that wait.

use kafka_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{
    CreatePartitionsRequest, DescribeShareGroupOffsetsRequest, GroupId, ShareFetchRequest, ShareGroupHeartbeatRequest,
};
use klamm::internal::wire::extensions::SHARE_STATUS_TAG;
use klamm::internal::wire::share_status::{ShareStatus, Unfinished};

use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::files::damage::{files_in, logical_bytes};
use crate::support::programs::shell::Shell;
use crate::support::queues::queue::{REJECT, RELEASE, SELECTING, create_group, now_ms, timed_batch};
use crate::support::queues::share_requests::{StateKeys, describe_offsets};
use crate::support::queues::share_session::{
    ACCEPT, Acquired, ShareSession, VERSION, acquired, settings_request, start_request,
};
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, fetch, new_group, produce_at, set, text, values, wait_for_effect, wait_until_led,
};
use crate::support::wait_until;

const SETTINGS: [&str; 3] = [
    "log.cleaner.backoff.ms=100",
    "group.share.min.record.lock.duration.ms=1000",
    "errors.deadletterqueue.topic.name.prefix=t",
];
const GROUP: &str = "workers";
/// Longer than a client waits for a response, so a fetch that is not woken fails its test.
const LONG_MS: i32 = 60_000;
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const TAKES_DEAD_LETTERS: &str = "errors.deadletterqueue.group.enable";

struct Fixture {
    broker: Broker,
    client: Client,
    topic: Topic,
}

struct Member {
    client: Client,
    session: ShareSession,
}

impl Fixture {
    fn start(settings: &[(&str, &str)]) -> Fixture {
        let broker = Broker::start_ours(&SETTINGS);
        let mut client = Client::connect(broker.address());
        let topic = Topic::create(&mut client, 1, &[]);
        create_group(&[broker.address().to_owned()], GROUP, &topic, settings);
        Fixture { broker, client, topic }
    }

    fn member(&self) -> Member {
        Member { client: Client::connect(self.broker.address()), session: ShareSession::new(GROUP, self.topic.id, [0]) }
    }

    fn produce(&mut self, batch: &Batch, base_offset: i64) {
        produce_at(&mut self.client, &self.topic, 0, batch.build(), base_offset);
    }

    /// Changes a setting of the group. Returns the error message.
    fn configure(&mut self, name: &str, value: &str) -> Option<String> {
        let response = self.client.call(&settings_request(GROUP, &[(name, value)]), 1).responses.remove(0);
        response.error_message.filter(|_| response.error_code != 0).map(|message| message.to_string())
    }

    fn status(&mut self) -> ShareStatus {
        let group = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(GroupId(text(GROUP)));
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![group]);
        let response = self.client.call(&request.with_unknown_tagged_field(SHARE_STATUS_TAG, Default::default()), 1);
        serde_json::from_slice(&response.groups[0].topics[0].partitions[0].unknown_tagged_fields[&SHARE_STATUS_TAG])
            .unwrap()
    }
}

impl Member {
    fn fetch(&mut self, records: i32, wait_ms: i32) -> Vec<Acquired> {
        acquired(&self.client.call(&self.session.fetch(records, wait_ms), VERSION)).unwrap()
    }

    /// Sends an acknowledgement, and fetches nothing.
    fn acknowledge(&mut self, records: Acquired, kind: i8) {
        self.session.acknowledge(records, kind);
        assert_eq!(self.fetch(0, 0), []);
    }

    /// Returns what a fetch gets that waits while `event` happens.
    fn fetch_during(&mut self, event: impl FnOnce()) -> Vec<Acquired> {
        assert_eq!(self.fetch(9, 0), []);
        self.client.send(&self.session.fetch(9, LONG_MS), VERSION);
        event();
        acquired(&self.client.receive::<ShareFetchRequest>(VERSION)).unwrap()
    }
}

fn one(offset: i64, deliveries: i16) -> Acquired {
    Acquired { partition: 0, first: offset, last: offset, deliveries }
}

#[test]
fn kip_932_the_first_heartbeat_assigns_partitions() {
    let Fixture { broker: _broker, mut client, topic } = Fixture::start(&[]);
    let join = ShareGroupHeartbeatRequest::default().with_group_id(new_group(&mut client)).with_member_id(text("a"));
    let response = client.call(&join.with_subscribed_topic_names(Some(vec![topic.name])), 1);
    assert_eq!(response.assignment.unwrap().topic_partitions[0].partitions, [0]);
}

#[test]
fn a_record_a_release_a_lost_connection_and_an_expired_lock_wake_a_waiting_fetch() {
    let mut fixture = Fixture::start(&[]);
    let (mut a, mut b, mut c) = (fixture.member(), fixture.member(), fixture.member());
    assert_eq!(a.fetch_during(|| fixture.produce(&Batch::of(&["job"]), 0)), [one(0, 1)]);
    assert_eq!(b.fetch_during(|| a.acknowledge(one(0, 1), RELEASE)), [one(0, 2)]);
    assert_eq!(fixture.configure("share.record.lock.duration.ms", "1000"), None);
    assert_eq!(c.fetch_during(|| drop(b)), [one(0, 3)]);
    assert_eq!(a.fetch(9, LONG_MS), [one(0, 4)]);
    c.session.acknowledge(one(0, 3), ACCEPT);
    assert_eq!(acquired(&c.client.call(&c.session.fetch(0, 0), VERSION)), Err(121));
}

#[test]
fn a_fetch_waits_for_its_minimum_of_bytes() {
    let mut fixture = Fixture::start(&[]);
    let mut member = fixture.member();
    fixture.produce(&Batch::of(&["first"]), 0);
    assert_eq!(member.fetch(9, LONG_MS), [one(0, 1)]);
    fixture.produce(&Batch::of(&["small"]), 1);
    member.client.send(&member.session.fetch(9, LONG_MS).with_min_bytes(1000), VERSION);
    fixture.produce(&Batch::of(&[&"large".repeat(200)]), 2);
    assert_eq!(
        acquired(&member.client.receive::<ShareFetchRequest>(VERSION)),
        Ok(vec![Acquired { last: 2, ..one(1, 1) }])
    );
}

#[test]
fn a_timer_wakes_a_fetch_for_a_delayed_record_and_an_acknowledgement_for_the_next_with_its_key() {
    let mut fixture = Fixture::start(&SELECTING);
    let (mut a, mut b, due) = (fixture.member(), fixture.member(), now_ms() + 300);
    fixture.produce(&timed_batch(&[(1, i64::MAX), (2, due), (2, 0), (2, 0)]), 0);
    assert_eq!(a.fetch(9, LONG_MS), [one(1, 1)]);
    assert!(now_ms() >= due);
    let status = fixture.status();
    assert_eq!(
        (status.lag, status.waiting, status.oldest, status.delay_exceeds_retention),
        (4, 3, Some(Unfinished::Delayed), true)
    );
    assert_eq!(b.fetch_during(|| a.acknowledge(one(1, 1), ACCEPT)), [one(2, 1)]);
    b.session.acknowledge(one(2, 1), REJECT);
    assert_eq!(b.fetch(9, 0), [one(3, 1)], "acknowledgements apply before the fetch");
}

#[test]
fn retention_is_reported_when_a_group_gets_delays() {
    let mut fixture = Fixture::start(&[]);
    assert_eq!(fixture.configure(SELECTING[0].0, SELECTING[0].1), None);
    let reported =
        format!("are deleted before their delivery group={GROUP} topic={} seconds=604800", *fixture.topic.name);
    wait_until("the log names the topic and its retention", || fixture.broker.log().contains(&reported));
}

#[test]
fn kip_1191_a_dead_letter_that_cannot_be_written_holds_its_record() {
    let mut fixture = Fixture::start(&[("errors.deadletterqueue.copy.record.enable", "true")]);
    let dead_letters = Topic::create(&mut fixture.client, 1, &[]);
    let source = fixture.topic.name.to_string();
    let wrong = [
        ("__x", "internal"),
        ("dlq.x", "must start with 't'"),
        ("typo", "does not exist"),
        (&dead_letters.name, TAKES_DEAD_LETTERS),
        (&source, "the group reads this topic"),
    ];
    for (name, reason) in wrong {
        assert!(fixture.configure(DEAD_LETTER_TOPIC, name).is_some_and(|message| message.contains(reason)), "{name}");
    }
    set(&mut fixture.client, &dead_letters, TAKES_DEAD_LETTERS, Some("true"));
    assert_eq!(fixture.configure(DEAD_LETTER_TOPIC, &dead_letters.name), None);
    set(&mut fixture.client, &dead_letters, TAKES_DEAD_LETTERS, None);

    let mut member = fixture.member();
    fixture.produce(&Batch::of(&["poison"]), 0);
    assert_eq!(member.fetch(9, LONG_MS), [one(0, 1)]);
    member.acknowledge(one(0, 1), REJECT);
    wait_until("the reason is known", || {
        fixture.status().dead_letter_error.is_some_and(|error| error.contains(TAKES_DEAD_LETTERS))
    });
    let metrics = ureq::get(format!("http://{}/metrics", fixture.broker.console()))
        .call()
        .unwrap()
        .into_body()
        .read_to_string()
        .unwrap();
    for (name, value) in [("held", 1), ("rejected_total", 1), ("deleted_total", 0)] {
        let line = format!("klamm_share_{name}{{group=\"{GROUP}\",topic=\"{}\"}} {value}\n", *fixture.topic.name);
        assert!(metrics.contains(&line), "{line}");
    }
    fixture.broker.kill();
    fixture.broker.start_again_in_place_with(&SETTINGS);
    fixture.client = Client::connect(fixture.broker.address());
    let mut member = fixture.member();
    assert_eq!(member.fetch(9, 0), []);
    wait_until("the record is still held", || fixture.status().oldest == Some(Unfinished::DeadLetter));
    set(&mut fixture.client, &dead_letters, TAKES_DEAD_LETTERS, Some("true"));
    wait_until("the record is finished", || fixture.status().lag == 0);
    assert_eq!(values(&fetch(&mut fixture.client, 12, &dead_letters, 0, 0)), ["poison"]);
}

#[test]
fn a_group_whose_offsets_were_set_while_it_was_empty_reads_from_there() {
    let mut fixture = Fixture::start(&[]);
    let mut member = fixture.member();
    fixture.produce(&Batch::of(&["job"]), 0);
    assert_eq!(member.fetch(9, LONG_MS), [one(0, 1)]);
    member.session.acknowledge(one(0, 1), ACCEPT);
    assert_eq!(
        acquired(&member.client.call(&member.session.fetch(0, 0).with_share_session_epoch(-1), VERSION)),
        Ok(Vec::new())
    );
    create_group(&[fixture.broker.address().to_owned()], GROUP, &fixture.topic, &[]);
    assert_eq!(fixture.member().fetch(9, LONG_MS), [one(0, 1)]);
}

#[test]
fn a_partition_that_is_added_is_read_from_its_first_record() {
    let Fixture { broker: _broker, mut client, topic } = Fixture::start(&[]);
    let replicas = wait_until_led(&mut client, &topic.name).partitions.remove(0).replica_nodes;
    let assignments = Some(vec![CreatePartitionsAssignment::default().with_broker_ids(replicas)]);
    let more =
        CreatePartitionsTopic::default().with_name(topic.name.clone()).with_count(2).with_assignments(assignments);
    let request = CreatePartitionsRequest::default().with_topics(vec![more]).with_timeout_ms(LONG_MS);
    assert_eq!(client.call(&request, 3).results[0].error_code, 0);
    wait_until_led(&mut client, &topic.name);
    produce_at(&mut client, &topic, 1, Batch::of(&["job"]).build(), 0);
    let group = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(GroupId(text(GROUP))).with_topics(None);
    let described = client.call(&DescribeShareGroupOffsetsRequest::default().with_groups(vec![group]), 1);
    let lags: Vec<_> = described.groups[0].topics[0].partitions.iter().map(|partition| partition.lag).collect();
    assert_eq!(lags, [0, 1], "a group without members has a lag there");
    let join = ShareGroupHeartbeatRequest::default().with_group_id(GroupId(text(GROUP))).with_member_id(text("a"));
    client.call(&join.with_subscribed_topic_names(Some(vec![topic.name.clone()])), 1);
    let response = client.call(&ShareSession::new(GROUP, topic.id, [1]).fetch(9, LONG_MS), VERSION);
    assert_eq!(acquired(&response), Ok(vec![Acquired { partition: 1, ..one(0, 1) }]));
}

#[test]
fn a_topic_that_is_created_again_is_read_from_its_first_record_by_a_new_coordinator() {
    let mut fixture = Fixture::start(&[]);
    let name = fixture.topic.name.clone();
    let heartbeat = ShareGroupHeartbeatRequest::default().with_group_id(GroupId(text(GROUP))).with_member_id(text("a"));
    let join = heartbeat.clone().with_subscribed_topic_names(Some(vec![name.clone()]));
    let heartbeat = heartbeat.with_member_epoch(fixture.client.call(&join, 1).member_epoch);
    let shell = Shell::new(fixture.broker.address());
    shell.output(&format!("klamm topic delete {} -y", *name));
    wait_for_effect(&mut fixture.client);
    fixture.topic = Topic::create_named(&mut fixture.client, name, 1, &[]);
    fixture.produce(&Batch::of(&["job"]), 0);
    fixture.broker.kill();
    fixture.broker.start_again_in_place_with(&SETTINGS);
    fixture.client = Client::connect(fixture.broker.address());
    wait_until("the member has the new topic", || {
        let assignment = fixture.client.call(&heartbeat, 1).assignment;
        assignment.is_some_and(|all| all.topic_partitions.iter().any(|topic| topic.topic_id == fixture.topic.id))
    });
    assert_eq!(fixture.member().fetch(9, LONG_MS), [one(0, 1)]);
}

#[test]
fn new_records_at_the_offsets_of_lost_ones_are_delivered() {
    let mut fixture = Fixture::start(&[]);
    let kept = Batch::of(&["unfinished", "finished"]);
    fixture.produce(&kept, 0);
    fixture.produce(&Batch::of(&["lost", "lost"]), 2);
    let mut member = fixture.member();
    assert_eq!(member.fetch(9, LONG_MS), [Acquired { last: 3, ..one(0, 1) }]);
    member.acknowledge(Acquired { last: 3, ..one(1, 1) }, ACCEPT);
    fixture.broker.kill();
    let segment = fixture.broker.data().join(format!("{}-0/{:020}.log", *fixture.topic.name, 0));
    std::fs::File::options().write(true).open(segment).unwrap().set_len(kept.build().len() as u64).unwrap();
    crate::support::remove_journal(&fixture.broker.data());
    // The second start shows that the stored state was corrected.
    for is_first in [true, false] {
        fixture.broker.start_again_in_place_with(&SETTINGS);
        fixture.client = Client::connect(fixture.broker.address());
        if is_first {
            fixture.produce(&Batch::of(&["new", "new", "new"]), 2);
        }
        let request = describe_offsets(&[&GroupId(text(GROUP))], Some(&[&fixture.topic]), &[0]);
        wait_until("the lag has the new records before any fetch", || {
            let described = fixture.client.call(&request, 1).groups.remove(0);
            described.topics.first().is_some_and(|topic| topic.partitions[0].lag == 4)
        });
        let mut member = fixture.member();
        assert_eq!(member.fetch(9, LONG_MS), [one(0, 1), Acquired { last: 4, ..one(2, 1) }]);
        fixture.broker.kill();
    }
}

#[test]
fn no_size_or_timestamp_of_a_record_holds_up_dead_letters() {
    const GZIP: i16 = 1;
    let mut fixture = Fixture::start(&[("errors.deadletterqueue.copy.record.enable", "true")]);
    let limits =
        [(TAKES_DEAD_LETTERS, "true"), ("max.message.bytes", "2000"), ("message.timestamp.before.max.ms", "60000")];
    let dead_letters = Topic::create(&mut fixture.client, 1, &limits);
    assert_eq!(fixture.configure(DEAD_LETTER_TOPIC, &dead_letters.name), None);
    let large = "large".repeat(1000);
    fixture.produce(&Batch::of(&[&large]).with_attributes(GZIP), 0);
    fixture.produce(&Batch::of(&[&large, "small"]), 1);
    fixture.produce(&Batch::at(&["old"], now_ms() - 600_000), 3);
    let mut member = fixture.member();
    let all = Acquired { last: 3, ..one(0, 1) };
    assert_eq!(member.fetch(9, LONG_MS), [all]);
    member.acknowledge(all, REJECT);
    wait_until("all have a dead letter", || fixture.status().totals.dead_letters == 4);
    assert_eq!(values(&fetch(&mut fixture.client, 12, &dead_letters, 0, 0)), [large.as_str(), "", "small", "old"]);
}

#[test]
fn the_last_delivery_of_a_record_is_alone_in_its_fetch() {
    let mut fixture = Fixture::start(&[("share.delivery.count.limit", "3")]);
    let topic = Topic::create(&mut fixture.client, 2, &[]);
    assert_eq!(fixture.client.call(&start_request(GROUP, &topic.name, 2), 0).error_code, 0);
    let mut member = Member { session: ShareSession::new(GROUP, topic.id, [0, 1]), ..fixture.member() };
    // An open session keeps the states of both partitions loaded.
    assert_eq!(member.fetch(0, 0), []);
    for partition in 0..2 {
        produce_at(&mut fixture.client, &topic, partition, Batch::of(&["poison"]).build(), 0);
        for deliveries in 1..3 {
            let mut alone = Member { session: ShareSession::new(GROUP, topic.id, [partition]), ..fixture.member() };
            let record = Acquired { partition, ..one(0, deliveries) };
            assert_eq!(alone.fetch(9, LONG_MS), [record]);
            alone.acknowledge(record, RELEASE);
        }
    }
    let mut fetched = [member.fetch(9, LONG_MS), member.fetch(9, LONG_MS)];
    fetched.sort_by_key(|records| records[0].partition);
    assert_eq!(fetched, [[one(0, 3)], [Acquired { partition: 1, ..one(0, 3) }]]);
}

#[test]
fn invalid_delivery_times_are_counted_and_reported_once() {
    let mut fixture = Fixture::start(&SELECTING);
    let seconds = now_ms() / 1000 + 3600;
    fixture.produce(&timed_batch(&[(1, seconds), (2, 0), (3, seconds)]), 0);
    let mut member = fixture.member();
    assert_eq!(member.fetch(9, LONG_MS), [Acquired { last: 2, ..one(0, 1) }]);
    assert_eq!(fixture.status().totals.invalid_times, 2);
    wait_until("the log has one warning", || fixture.broker.log().matches("invalid delivery time").count() == 1);
}

#[test]
fn records_that_compaction_removes_while_they_wait_are_not_delivered() {
    let mut fixture = Fixture::start(&SELECTING);
    let dead_letters = Topic::create(&mut fixture.client, 1, &[(TAKES_DEAD_LETTERS, "true")]);
    assert_eq!(fixture.configure(DEAD_LETTER_TOPIC, &dead_letters.name), None);
    fixture.produce(&timed_batch(&[(1, 0); 5]), 0);
    let mut member = fixture.member();
    assert_eq!(member.fetch(9, LONG_MS), [one(0, 1)]);
    for (name, value) in [("min.cleanable.dirty.ratio", "0"), ("segment.ms", "1"), ("cleanup.policy", "compact")] {
        set(&mut fixture.client, &fixture.topic, name, Some(value));
    }
    fixture.produce(&Batch::at(&["starts a segment"], now_ms() + 1000).with_key("2"), 5);
    wait_until("the batch is compacted", || values(&fetch(&mut fixture.client, 12, &fixture.topic, 0, 0)).len() < 5);
    member.acknowledge(one(0, 1), RELEASE);
    let offsets: Vec<i64> = member.fetch(9, LONG_MS).iter().flat_map(|records| records.first..=records.last).collect();
    assert_eq!(offsets, [4, 5]);
    member.acknowledge(Acquired { last: 5, ..one(4, 1) }, ACCEPT);
    wait_until("the removed records are finished too", || fixture.status().lag == 0);
    assert_eq!(fixture.status().totals.dead_letters, 0);
}

#[test]
fn a_large_batch_with_one_key_is_delivered_record_by_record() {
    let mut fixture = Fixture::start(&SELECTING);
    let expected: Vec<String> = (0..40).map(|number| number.to_string()).collect();
    fixture.produce(&Batch::of(&expected.iter().map(String::as_str).collect::<Vec<_>>()).with_key("hot"), 0);
    let mut member = fixture.member();
    for (offset, value) in (0..).zip(&expected) {
        let response = member.client.call(&member.session.fetch(9, LONG_MS), VERSION);
        assert_eq!(acquired(&response), Ok(vec![one(offset, 1)]));
        let records = PartitionData::default().with_records(response.responses[0].partitions[0].records.clone());
        assert_eq!(values(&records), [value.as_str()]);
        member.session.acknowledge(one(offset, 1), ACCEPT);
    }
}

#[test]
fn a_member_that_acknowledges_between_its_fetches_gets_records_of_all_partitions() {
    let mut fixture = Fixture::start(&[]);
    let topic = Topic::create(&mut fixture.client, 2, &[]);
    assert_eq!(fixture.client.call(&start_request(GROUP, &topic.name, 2), 0).error_code, 0);
    for partition in 0..2 {
        for offset in 0..20 {
            produce_at(&mut fixture.client, &topic, partition, Batch::of(&["job"]).build(), offset);
        }
    }
    let mut member = Member { session: ShareSession::new(GROUP, topic.id, [0, 1]), ..fixture.member() };
    assert_eq!(member.fetch(0, 0), []);
    wait_until("both states are loaded", || {
        let group = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(GroupId(text(GROUP)));
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![group]);
        let response = fixture.client.call(&request.with_unknown_tagged_field(SHARE_STATUS_TAG, Default::default()), 1);
        response.groups[0].topics[0].partitions.iter().all(|partition| partition.start_offset == 0)
    });
    let mut counts = [0, 0];
    for _ in 0..8 {
        let records = member.fetch(1, LONG_MS)[0];
        counts[records.partition as usize] += 1;
        member.acknowledge(records, ACCEPT);
    }
    assert_eq!(counts, [4, 4]);
}

#[test]
fn a_record_without_a_key_gets_a_dead_letter_in_a_compacted_topic() {
    let mut fixture = Fixture::start(&[("errors.deadletterqueue.copy.record.enable", "true")]);
    let dead_letters =
        Topic::create(&mut fixture.client, 1, &[(TAKES_DEAD_LETTERS, "true"), ("cleanup.policy", "compact")]);
    assert_eq!(fixture.configure(DEAD_LETTER_TOPIC, &dead_letters.name), None);
    fixture.produce(&Batch::of(&["job"]), 0);
    let mut member = fixture.member();
    assert_eq!(member.fetch(9, LONG_MS), [one(0, 1)]);
    member.acknowledge(one(0, 1), REJECT);
    wait_until("it has a dead letter", || fixture.status().totals.dead_letters == 1);
    let shell = Shell::new(fixture.broker.address());
    shell.output(&format!("klamm redrive {} -y", *dead_letters.name));
    assert_eq!(shell.output(&format!("klamm consume {} -e -f '[%k]%s'", *fixture.topic.name)), "[]job[]job");
}

#[test]
fn a_dead_letter_without_content_is_sent_back_only_with_its_own_record() {
    let mut fixture = Fixture::start(&[]);
    let dead_letters = Topic::create(&mut fixture.client, 1, &[(TAKES_DEAD_LETTERS, "true")]);
    assert_eq!(fixture.configure(DEAD_LETTER_TOPIC, &dead_letters.name), None);
    fixture.produce(&Batch::at(&["ahead of the clock"], now_ms() + 600_000), 0);
    let mut member = fixture.member();
    assert_eq!(member.fetch(9, LONG_MS), [one(0, 1)]);
    member.acknowledge(one(0, 1), REJECT);
    wait_until("it has a dead letter", || fixture.status().totals.dead_letters == 1);
    let shell = Shell::new(fixture.broker.address());
    let redrive = format!("klamm redrive {} --dry-run", *dead_letters.name);
    assert_eq!(shell.json(&redrive)[0]["records"], 1);
    let name = &*fixture.topic.name;
    shell.output(&format!(
        "klamm topic delete {name} -y; klamm topic create {name} -p 1; echo other | klamm produce {name}"
    ));
    shell.fails(&redrive, 1, "its record no longer exists");
}

#[test]
fn a_request_with_several_writes_of_a_state_stores_all_or_fails() {
    const ACKNOWLEDGED: i8 = 2;
    let (random, Fixture { mut client, topic, broker: _broker }) = (&mut Random::new(seed(), 0), Fixture::start(&[]));
    for round in 0..20 {
        let keys = StateKeys::new(&GroupId(text(&format!("group-{round}"))), &topic, &[0]);
        let mut read = keys.read(0);
        read.topics.extend(keys.read(1).topics);
        client.call(&keys.find_coordinator(), 6);
        wait_until("the state exists", || {
            client.call(&keys.initialize(5, 0), 0).results[0].partitions[0].error_code == 0
        });
        client.call(&read, 0);

        // The leader with epoch 0 is fenced.
        let epochs: Vec<i32> = (0..=random.below(12)).map(|_: i32| i32::from(!random.one_in(10))).collect();
        let writes = (0..).step_by(2).zip(&epochs);
        let mut request = keys.write((5, 1), 0, &[]);
        request.topics[0].partitions = writes
            .clone()
            .map(|(at, epoch)| keys.write((5, *epoch), 0, &[(at, at, ACKNOWLEDGED, 1)]).topics[0].partitions.remove(0))
            .collect();
        let results = client.call(&request, 1).results.remove(0).partitions;
        assert_eq!(Vec::from_iter(results.iter().map(|one| one.error_code != 0)), [epochs.contains(&0)], "{epochs:?}");
        let stored = client.call(&keys.read(1), 0).results[0].partitions.remove(0).state_batches;
        let expected = writes.filter(|_| !epochs.contains(&0)).map(|(at, _)| at);
        assert_eq!(Vec::from_iter(stored.iter().map(|batch| batch.first_offset)), Vec::from_iter(expected));
    }
}

#[test]
fn overlapping_writes_of_a_state_take_no_more_time_and_space_than_their_request() {
    const RANGES: i64 = 5000;
    let Fixture { mut client, topic, broker } = Fixture::start(&[]);
    let keys = StateKeys::new(&GroupId(text(&"g".repeat(10_000))), &topic, &[0]);
    wait_until("the state exists", || client.call(&keys.initialize(5, 0), 0).results[0].partitions[0].error_code == 0);
    let apart = Vec::from_iter((0..RANGES).map(|at| (2 * at, 2 * at, 0, 2)));
    let mut overlapping = keys.write((5, 0), 0, &[(0, 2 * RANGES, 0, 1)]);
    overlapping.topics[0].partitions = vec![overlapping.topics[0].partitions[0].clone(); apart.len()];
    // If each entry visited all ranges, the client would not wait for the response.
    for request in [keys.write((5, 0), 0, &apart), overlapping] {
        assert_eq!(client.call(&request, 1).results[0].partitions[0].error_code, 0);
    }
    assert_eq!(client.call(&keys.read(0), 0).results[0].partitions[0].state_batches.len(), 2 * apart.len());
    let stored_bytes: u64 = files_in(&broker.data(), ".log").iter().map(|file| logical_bytes(file)).sum();
    assert!((200_000..1_000_000).contains(&stored_bytes), "{stored_bytes}");
}
