//! `kill -9` while topics are created and deleted. Each topic is complete or gone, the cluster ID stays the same, and no producer ID is
//! issued twice.

use crate::support::programs::shell::Shell;
use std::collections::{BTreeMap, BTreeSet};
use std::process::Stdio;

use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{DeleteTopicsRequest, DescribeConfigsRequest, MetadataRequest, TopicName};
use uuid::Uuid;

use super::verify::expect_no_problem;
use super::{entries_of, kill_while_starting, rounds};
use crate::support::batch::Batch;
use crate::support::broker::{self, Broker};
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{self, Topic, create_request, init_producer_request, new_name, text};

const ROUNDS: usize = 6;
const TOPICS_MAX: usize = 12;
const UNKNOWN_TOPIC: i16 = 3;

/// The expected state of a topic.
#[derive(Debug)]
struct ExpectedTopic {
    partitions: i32,
    retention_ms: u64,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Creating,
    Created(Uuid),
    Deleting(Uuid),
    Deleted,
}

/// A client that creates and deletes topics and requests producer IDs.
struct Churn {
    random: Random,
    topics: BTreeMap<TopicName, ExpectedTopic>,
    producer_ids: BTreeSet<i64>,
}

impl Churn {
    /// Runs until the broker is killed.
    fn run(&mut self, address: &str) {
        let Some(mut client) = Client::connect_unless_killed(address) else { return };
        while self.create(&mut client).is_some()
            && self.take_producer_id(&mut client).is_some()
            && (self.existing().len() < TOPICS_MAX || self.delete_one(&mut client).is_some())
        {}
    }

    fn existing(&self) -> Vec<(TopicName, Uuid)> {
        let id = |expected: &ExpectedTopic| if let State::Created(id) = expected.state { Some(id) } else { None };
        self.topics.iter().filter_map(|(name, expected)| Some((name.clone(), id(expected)?))).collect()
    }

    fn create(&mut self, client: &mut Client) -> Option<()> {
        let (name, partitions) = (new_name(), 1 + self.random.below(8));
        let retention_ms = 1_000_000 + self.random.below(1_000_000);
        let expected = ExpectedTopic { partitions, retention_ms, state: State::Creating };
        self.topics.insert(name.clone(), expected);
        let request = create_request(&name, partitions, &[("retention.ms", &retention_ms.to_string())]);
        let response = client.call_unless_killed(&request, 7)?;
        assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0]);
        self.set(&name, State::Created(response.topics[0].topic_id));
        Some(())
    }

    fn delete_one(&mut self, client: &mut Client) -> Option<()> {
        let existing = self.existing();
        let (name, id) = existing[self.random.below(existing.len() as u64) as usize].clone();
        self.set(&name, State::Deleting(id));
        let state = DeleteTopicState::default().with_name(None).with_topic_id(id);
        let request = DeleteTopicsRequest::default().with_timeout_ms(15000).with_topics(vec![state]);
        let response = client.call_unless_killed(&request, 6)?;
        assert_eq!(response.responses[0].error_code, 0, "{:?}", response.responses[0]);
        self.set(&name, State::Deleted);
        Some(())
    }

    fn take_producer_id(&mut self, client: &mut Client) -> Option<()> {
        let response = client.call_unless_killed(&init_producer_request(), 4)?;
        assert_eq!(response.error_code, 0);
        assert!(self.producer_ids.insert(response.producer_id.0), "{:?} was issued twice", response.producer_id);
        Some(())
    }

    fn set(&mut self, name: &TopicName, state: State) {
        self.topics.get_mut(name).expect("the client created this topic").state = state;
    }

    /// Checks that each topic is complete or gone, as the client's responses require.
    fn check(&mut self, broker: &Broker) {
        let mut client = Client::connect(broker.address());
        let response = client.call(&MetadataRequest::default().with_topics(None), 12);
        let mut found: BTreeMap<TopicName, _> =
            response.topics.into_iter().map(|topic| (topic.name.clone().expect("a topic has a name"), topic)).collect();
        let mut folders = BTreeSet::from(["__cluster_metadata-0".to_owned()]);
        for (name, expected) in &mut self.topics {
            let topic = match (found.remove(name), expected.state) {
                (None, State::Creating | State::Deleting(_) | State::Deleted) => {
                    expected.state = State::Deleted;
                    continue;
                }
                (None, State::Created(_)) => panic!("{name:?} was created, but does not exist"),
                (Some(_), State::Deleted) => panic!("{name:?} was deleted, but exists"),
                (Some(topic), State::Creating) => topic,
                (Some(topic), State::Created(id) | State::Deleting(id)) => {
                    assert_eq!(topic.topic_id, id, "{name:?} has another id");
                    topic
                }
            };
            assert_eq!((topic.error_code, topic.partitions.len() as i32), (0, expected.partitions));
            expected.state = State::Created(topic.topic_id);
            let topic = Topic { name: name.clone(), id: topic.topic_id };
            assert_eq!(retention_ms(&mut client, name), expected.retention_ms.to_string());
            for partition in 0..expected.partitions {
                let answer = requests::produce(&mut client, 9, &topic, partition, Batch::of(&["whole"]).build());
                assert_eq!(answer.error_code, 0, "{name:?}-{partition} does not accept records immediately");
                folders.insert(format!("{}-{partition}", name.as_str()));
            }
        }
        assert!(found.is_empty(), "unexpected topics: {found:?}");
        let folder = |path: std::path::PathBuf| path.is_dir().then(|| path.file_name().map(|name| name.to_owned()));
        let there = entries_of(&broker.data()).into_iter().filter_map(folder).flatten();
        let there = there.map(|name| name.to_string_lossy().into_owned());
        // An interrupted deletion leaves strays, as in Apache Kafka.
        let (strays, there): (BTreeSet<String>, BTreeSet<String>) = there.partition(|name| name.ends_with("-stray"));
        assert_eq!(there, folders, "directories do not match the topics");
        let is_gone = |topic: &str| {
            self.topics.iter().all(|(name, expected)| name.as_str() != topic || expected.state == State::Deleted)
        };
        let topic_of = |stray: &str| stray.split('.').next().and_then(|name| Some(name.rsplit_once('-')?.0.to_owned()));
        assert!(strays.iter().all(|stray| topic_of(stray).is_some_and(|topic| is_gone(&topic))), "{strays:?}");
    }
}

fn retention_ms(client: &mut Client, name: &TopicName) -> String {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text(name.as_str()))
        .with_configuration_keys(Some(vec![text("retention.ms")]));
    let mut response = client.call(&DescribeConfigsRequest::default().with_resources(vec![resource]), 4);
    response.results[0].configs.remove(0).value.expect("the setting has a value").to_string()
}

fn cluster_id(broker: &Broker) -> String {
    let response = Client::connect(broker.address()).call(&MetadataRequest::default().with_topics(None), 12);
    response.cluster_id.expect("a cluster has an id").to_string()
}

#[test]
fn topics_are_complete_or_gone_after_a_kill_and_producer_ids_are_unique() {
    let rounds = rounds(ROUNDS);
    let random = Random::seeded();
    let mut moments = random.clone();
    let mut churn = Churn { random, topics: BTreeMap::new(), producer_ids: BTreeSet::new() };
    let mut broker = Broker::start();
    let cluster = cluster_id(&broker);
    let mut states = BTreeMap::<String, usize>::new();
    for _ in 0..rounds {
        let moment = moments.milliseconds(200);
        let address = broker.address().to_owned();
        std::thread::scope(|scope| {
            scope.spawn(|| churn.run(&address));
            std::thread::sleep(moment);
            broker.kill();
        });
        // Count interrupted requests, to show that the kills had an effect.
        for expected in
            churn.topics.values().filter(|expected| !matches!(expected.state, State::Created(_) | State::Deleted))
        {
            *states
                .entry(format!("{:?}", expected.state).split('(').next().expect("a name").to_owned())
                .or_default() += 1;
        }
        for _ in 0..moments.below(3) {
            kill_while_starting(&broker, &["num.partitions=4"], moments.milliseconds(60));
        }
        expect_no_problem(&broker.data());
        broker.start_again(&["num.partitions=4"]);
        assert_eq!(cluster_id(&broker), cluster);
        churn.check(&broker);
    }
    let (topics, ids) = (churn.topics.len(), churn.producer_ids.len());
    println!("{rounds} rounds, {topics} topics, {ids} producer ids; interrupted: {states:?}");
}

#[test]
fn a_broker_starts_after_its_first_start_was_killed_at_any_moment() {
    let mut random = Random::seeded();
    for _ in 0..6 {
        let directory = tempfile::tempdir().expect("a temporary directory can be made");
        let data = directory.path().join("data");
        let mut command = broker::command(&data, &[]);
        let started = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let mut process = started.expect("the broker can be started");
        let moment = random.milliseconds(40);
        std::thread::sleep(moment);
        process.kill().expect("the broker can be killed");
        process.wait().expect("the broker can be awaited");
        println!("killed after {moment:?}, with {:?}", data.exists().then(|| entries_of(&data).len()));
        let broker = Broker::start_in(directory, &[]);
        let mut client = Client::connect(broker.address());
        Topic::create(&mut client, 1, &[]);
    }
}

#[test]
fn a_topic_with_many_partitions_is_complete_or_gone_after_a_kill() {
    let mut random = Random::seeded();
    let mut broker = Broker::start();
    let partitions = 300;
    let mut outcomes = Vec::new();
    for _ in 0..rounds(4) {
        let name = new_name();
        let request = create_request(&name, partitions, &[]);
        let mut client = Client::connect(broker.address());
        let frame = client.frame(&request, 7);
        client.send_bytes(&frame);
        std::thread::sleep(random.milliseconds(120));
        broker.kill_and_restart(&["num.partitions=4"]);
        let mut client = Client::connect(broker.address());
        let found = client.call(&requests::metadata_request(&[&name]), 12).topics.remove(0);
        outcomes.push(found.error_code);
        let folders = entries_of(&broker.data())
            .into_iter()
            .filter(|path| path.file_name().is_some_and(|folder| folder.to_string_lossy().starts_with(name.as_str())));
        let folders = folders.count() as i32;
        if found.error_code == UNKNOWN_TOPIC {
            assert_eq!(folders, 0, "directories of an unknown topic remain");
            continue;
        }
        assert_eq!(
            (found.error_code, found.partitions.len() as i32, folders),
            (0, partitions, 1),
            "only the last one has a directory"
        );
        let topic = Topic { name, id: found.topic_id };
        let all: Vec<_> = (0..partitions).map(|partition| (partition, Batch::of(&["whole"]).build())).collect();
        let response = client.call(&requests::produce_request(9, &topic, &all), 9);
        assert!(response.responses[0].partition_responses.iter().all(|answer| answer.error_code == 0), "{response:?}");
    }
    println!("error codes of Metadata: {outcomes:?}");
}

#[test]
fn a_directory_that_is_lost_after_its_first_record_is_damage_unless_its_topic_was_deleted() {
    let mut broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("for t in lost again; do klamm topic create $t -p 3; echo a | klamm produce $t -p 0; done");
    shell.output("klamm topic delete again -y; klamm topic create again -p 3");
    broker.kill();
    std::fs::remove_dir_all(broker.data().join("lost-0")).unwrap();
    broker.start_again(&[]);
    let shell = Shell::new(broker.address());
    let health = shell.run("klamm cluster health").output;
    assert!(health.contains("lost-0") && !health.contains("again-0") && !health.contains("lost-1"), "{health}");
    shell.output("klamm topic delete lost -y");
    broker.stop();
    shell.output(&format!("klamm release {0} && klamm log verify {0}", broker.data().display()));
    assert!(broker.data().join("again-0/partition.metadata").exists());
}
