//! Data directories of Apache Kafka that `klamm adopt` takes over.
//!
//! * `tests/data/kafka-directory` was written by Apache Kafka 4.3 and stopped cleanly. Its README has the commands.
//! * Each test works on a copy.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::files::directory::{
    EARLIEST, OF_ALL_BROKERS, OF_BROKER, OF_CLIENT_METRICS, OF_TOPIC, config, config_of, contents, copy, offset,
    records, topic,
};
use crate::support::raw::Client;
use crate::support::requests::{self, Topic, text, topic_name};
use crate::support::wait_until;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    DeleteTopicsRequest, DescribeClientQuotasRequest, GroupId, ListGroupsRequest, OffsetFetchRequest,
};
use tempfile::TempDir;

/// The records have fixed timestamps. Without this setting, topics that have no retention setting would become empty one day.
const KEEP_RECORDS: &[&str] = &["log.retention.ms=-1"];

/// Copies Kafka's directory to the place where [`Broker::start_in`] expects the data.
fn copy_of_kafkas_directory() -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    copy(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/kafka-directory"), &data);
    (folder, data)
}

fn adopt(data: &Path, more: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_klamm")).arg("adopt").arg(data).args(more).output().unwrap()
}

fn errors(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn topics_records_settings_and_identity_of_kafkas_directory_are_preserved() {
    let (folder, data) = copy_of_kafkas_directory();
    let meta = std::fs::read_to_string(data.join("meta.properties")).unwrap();
    let cluster_id = meta.lines().find_map(|line| line.strip_prefix("cluster.id=")).unwrap();
    let adopted = adopt(&data, &[]);
    assert_eq!(adopted.status.code(), Some(0), "{}", errors(&adopted));
    let summary = String::from_utf8(adopted.stdout.clone()).unwrap();
    assert!(summary.contains(&format!("node 1 of cluster {cluster_id}, 8 topics with 12 partitions")), "{summary}");

    let mut broker = Broker::start_in(folder, KEEP_RECORDS);
    let is_bad = |line: &&str| line.contains("WARN") || line.contains("ERROR");
    let log = broker.log();
    let bad: Vec<_> = log.lines().filter(is_bad).filter(|line| !line.contains("topic=transactions")).collect();
    assert_eq!(bad, [""; 0]);
    let mut client = Client::connect(broker.address());
    let plain = topic(&mut client, "plain");
    let all: Vec<_> = [0, 1].into_iter().flat_map(|index| records(&mut client, &plain, index)).collect();
    assert_eq!(all.len(), 60);
    let codecs = topic(&mut client, "codecs");
    let expected: Vec<_> = ["none", "gzip", "snappy", "lz4", "zstd"]
        .iter()
        .flat_map(|codec| (0..30).map(move |i| format!("codecs {codec} {i}")))
        .collect();
    let found: Vec<_> = records(&mut client, &codecs, 0).into_iter().map(|(_, value)| value).collect();
    assert_eq!(found, expected);
    let segments = topic(&mut client, "segments");
    assert_eq!(records(&mut client, &segments, 0).len(), 20, "four segments");
    let trimmed = topic(&mut client, "trimmed");
    assert_eq!(records(&mut client, &trimmed, 0)[0].0, 12, "DeleteRecords moved the log start offset");
    let compacted = topic(&mut client, "compacted");
    assert_eq!(records(&mut client, &compacted, 0).len(), 50);

    assert_eq!(config(&mut client, &plain, "retention.ms"), (Some("999999999999".into()), OF_TOPIC));
    assert_eq!(config(&mut client, &plain, "max.message.bytes"), (Some("200000".into()), OF_TOPIC));

    requests::produce_at(&mut client, &trimmed, 0, Batch::of(&["new"]).build(), 30);
    broker.kill_and_restart(KEEP_RECORDS);
    let mut client = Client::connect(broker.address());
    assert_eq!(records(&mut client, &trimmed, 0).last().unwrap(), &(30, "new".into()));
    // Kafka allocates producer ids in blocks of a thousand. One block was allocated.
    assert!(requests::new_producer(&mut client) >= 1000, "ids that Kafka allocated are not reused");
}

#[test]
fn groups_continue_at_their_committed_offsets() {
    let (folder, data) = copy_of_kafkas_directory();
    assert_eq!(adopt(&data, &[]).status.code(), Some(0));
    let broker = Broker::start_in(folder, &[KEEP_RECORDS, &["offsets.retention.minutes=2147483647"]].concat());
    let mut client = Client::connect(broker.address());
    let request = OffsetFetchRequest::default().with_group_id(GroupId(text("g"))).with_topics(None);
    let loading = ResponseError::CoordinatorLoadInProgress.code();
    let answer =
        std::iter::repeat_with(|| client.call(&request, 7)).find(|answer| answer.error_code != loading).unwrap();
    let [topic] = &answer.topics[..] else { panic!("{answer:?}") };
    let committed =
        topic.partitions.iter().map(|each| (each.partition_index, each.committed_offset)).collect::<Vec<_>>();
    assert_eq!((topic.name.as_str(), &committed[..]), ("codecs", &[(0, 150)][..]));
    let listed = client.call(&ListGroupsRequest::default(), 4).groups;
    let [group] = &listed[..] else { panic!("{listed:?}") };
    assert_eq!((group.protocol_type.as_str(), group.group_state.as_str()), ("consumer", "Empty"));
}

#[test]
fn broker_settings_quotas_and_client_metrics_subscriptions_are_preserved() {
    let (folder, data) = copy_of_kafkas_directory();
    assert_eq!(adopt(&data, &[]).status.code(), Some(0));
    let broker = Broker::start_in(folder, KEEP_RECORDS);
    let mut client = Client::connect(broker.address());
    let mut setting = |name: &str| config_of(&mut client, 4, "1", name);
    assert_eq!(setting("log.segment.bytes"), (Some("2000000".into()), OF_BROKER));
    assert_eq!(setting("num.io.threads"), (Some("4".into()), OF_BROKER));
    assert_eq!(setting("log.retention.ms"), (Some("88888888888".into()), OF_ALL_BROKERS));
    assert_eq!(config_of(&mut client, 16, "m", "interval.ms"), (Some("30000".into()), OF_CLIENT_METRICS));
    let quotas = client.call(&DescribeClientQuotasRequest::default(), 1).entries.unwrap();
    let [quota] = &quotas[..] else { panic!("the quota for addresses was deleted: {quotas:?}") };
    let named = |kind: &str| quota.entity.iter().find(|part| part.entity_type.as_str() == kind).unwrap();
    assert_eq!((named("user").entity_name.as_deref(), named("client-id").entity_name.as_deref()), (Some("me"), None));
    assert_eq!((quota.values[0].key.as_str(), quota.values[0].value), ("producer_byte_rate", 5000.0));
}

/// Waits until every transaction of the partition has ended, and returns the records that a `read_committed` consumer gets.
fn committed(client: &mut Client, topic: &Topic, partition: i32) -> Vec<String> {
    let (mut values, mut next) = (Vec::new(), 0);
    wait_until("every transaction has ended", || {
        let request = requests::fetch_request(12, topic, &[(partition, next)]).with_isolation_level(1);
        let read = requests::the_partition(client.call(&request, 12), 12, topic);
        assert_eq!(read.error_code, 0);
        values.extend(requests::committed_values(&read));
        next = requests::batches(&read)
            .last()
            .map_or(next, |last| last.base_offset + i64::from(last.last_offset_delta) + 1);
        next == read.high_watermark
    });
    values
}

#[test]
fn transactions_keep_their_result_and_the_open_one_is_aborted() {
    let (folder, data) = copy_of_kafkas_directory();
    let notes = errors(&adopt(&data, &[]));
    assert!(!notes.contains("stays offline"), "{notes}");
    let mut broker = Broker::start_in(folder, KEEP_RECORDS);
    for round in 0..3 {
        let mut client = Client::connect(broker.address());
        let transactions = topic(&mut client, "transactions");
        let more = vec!["more"; round];
        for (partition, before) in [
            (0, &["committed 0", "committed 1", "committed 2", "plain"][..]),
            (1, &["plain"]),
            (2, &["plain"]),
            (3, &["plain"]),
        ] {
            assert_eq!(committed(&mut client, &transactions, partition), [before, &more].concat(), "{partition}");
            let produced = requests::produce(&mut client, 9, &transactions, partition, Batch::of(&["more"]).build());
            assert_eq!(produced.error_code, 0);
        }
        let all = records(&mut client, &transactions, 1).into_iter().map(|(_, value)| value).collect::<Vec<_>>();
        assert_eq!(all[..3], ["aborted 0", "aborted 1", "aborted 2"], "read_uncommitted returns these too");
        if round == 0 {
            broker.stop();
            broker.start_again(KEEP_RECORDS);
        } else {
            broker.kill_and_restart(KEEP_RECORDS);
        }
    }
}

#[test]
fn an_offline_partition_keeps_its_log_start_offset_and_is_deleted_with_its_topic() {
    let (folder, data) = copy_of_kafkas_directory();
    let lines = "0\n2\ntransactions 2 1\ntrimmed 0 12\n";
    std::fs::write(data.join("log-start-offset-checkpoint"), lines).unwrap();
    adopt(&data, &[]);
    let segment = data.join("transactions-2/00000000000000000000.log");
    std::fs::remove_file(&segment).unwrap();
    std::fs::create_dir(&segment).unwrap();
    let mut broker = Broker::start_in(folder, KEEP_RECORDS);
    broker.stop();
    let checkpoint = std::fs::read_to_string(data.join("log-start-offset-checkpoint")).unwrap();
    assert!(checkpoint.contains("transactions 2 1\n") && checkpoint.contains("trimmed 0 12\n"), "{checkpoint}");
    let points = std::fs::read_to_string(data.join("recovery-point-offset-checkpoint")).unwrap();
    assert!(points.contains("transactions 2 4\n"), "{points}");

    broker.start_again(&[KEEP_RECORDS[0], "log.segment.delete.delay.ms=0"]);
    let mut client = Client::connect(broker.address());
    let request = DeleteTopicsRequest::default().with_topic_names(vec![topic_name("transactions")]);
    assert_eq!(client.call(&request, 5).responses[0].error_code, 0);
    broker.stop();
    broker.start_again(KEEP_RECORDS);
    assert!((0..4).all(|partition| !data.join(format!("transactions-{partition}")).exists()));
}

#[test]
fn a_compacted_topic_stays_compacted() {
    let (folder, data) = copy_of_kafkas_directory();
    let adopted = adopt(&data, &[]);
    let notes = errors(&adopted);
    assert!(!notes.contains("topic compacted"), "{notes}");
    let broker = Broker::start_in(folder, &["log.retention.ms=1"]);
    let mut client = Client::connect(broker.address());
    let compacted = topic(&mut client, "compacted");
    assert_eq!(config(&mut client, &compacted, "cleanup.policy"), (Some("compact".into()), OF_TOPIC));
}

#[test]
fn a_topic_with_unreadable_records_keeps_all_records() {
    let (folder, data) = copy_of_kafkas_directory();
    // Changes the magic byte to that of a message format before v2.
    for segment in ["segments-0/00000000000000000005.log", "plain-1/00000000000000000000.log"] {
        let mut bytes = std::fs::read(data.join(segment)).unwrap();
        bytes[16] = 1;
        std::fs::write(data.join(segment), bytes).unwrap();
    }
    let notes = errors(&adopt(&data, &[]));
    let why = "in the segment at offset 5: record batch has magic 1 instead of 2";
    assert!(notes.contains(&format!("note: segments-0 has records that cannot be read, {why}\n")), "{notes}");
    let until = "keeps all records until its retention.ms and retention.bytes are set or deleted";
    assert!(notes.contains(&format!("note: topic segments {until}\n")), "{notes}");
    assert!(notes.contains(&format!("note: topic plain {until}; retention.ms was 999999999999\n")), "{notes}");
    let broker = Broker::start_in(folder, KEEP_RECORDS);
    let mut client = Client::connect(broker.address());
    let segments = topic(&mut client, "segments");
    assert_eq!(offset(&mut client, &segments, 0, EARLIEST), 0);
    assert_eq!(config(&mut client, &segments, "retention.ms"), (Some("-1".into()), OF_TOPIC));
    for (from, error) in [(0, 0), (5, ResponseError::CorruptMessage.code()), (10, 0)] {
        let fetched = requests::fetch(&mut client, 13, &segments, 0, from);
        assert_eq!(fetched.error_code, error, "from {from}");
        assert_eq!(requests::batches(&fetched).is_empty(), error != 0, "from {from}");
    }
}

#[test]
fn log_verify_accepts_kafkas_directory_before_and_after_the_adoption() {
    let (_folder, data) = copy_of_kafkas_directory();
    let verify = || {
        let before = contents(&data);
        let output = Command::new(env!("CARGO_BIN_EXE_klamm")).args(["log", "verify"]).arg(&data).output().unwrap();
        assert!(before == contents(&data), "log verify changes nothing");
        let printed = String::from_utf8(output.stdout.clone()).unwrap();
        assert_eq!((output.status.code(), errors(&output)), (Some(0), String::new()), "{printed}");
        printed
    };
    let kafkas = verify();
    for topic in ["__cluster_metadata", "__consumer_offsets", "codecs", "compacted", "segments", "trimmed"] {
        assert!(kafkas.lines().any(|line| line.starts_with(&format!("{topic} "))), "{kafkas}");
    }
    assert!(adopt(&data, &[]).status.success());
    assert!(verify().contains("segments "));
}

#[test]
fn a_dry_run_changes_nothing() {
    let (_folder, data) = copy_of_kafkas_directory();
    let before = contents(&data);
    let checked = adopt(&data, &["--dry-run"]);
    assert_eq!(checked.status.code(), Some(0), "{}", errors(&checked));
    assert!(String::from_utf8(checked.stdout).unwrap().contains("can be taken over: node 1"));
    assert!(contents(&data) == before);
}

#[test]
fn an_interrupted_adoption_can_be_repeated() {
    let (folder, data) = copy_of_kafkas_directory();
    let before = std::fs::read(data.join("meta.properties")).unwrap();
    assert_eq!(adopt(&data, &[]).status.code(), Some(0));
    // The state after a crash before the last step.
    std::fs::write(data.join("meta.properties"), before).unwrap();
    let again = adopt(&data, &[]);
    assert_eq!(again.status.code(), Some(0), "{}", errors(&again));
    let broker = Broker::start_in(folder, KEEP_RECORDS);
    let mut client = Client::connect(broker.address());
    let codecs = topic(&mut client, "codecs");
    assert_eq!(records(&mut client, &codecs, 0).len(), 150);
}

/// Asserts that the directory is rejected with this message and left unchanged.
#[track_caller]
fn assert_rejected(data: &Path, sentence: &str) {
    let contents = || {
        let mut all = contents(data);
        all.remove(&data.join(".lock"));
        all
    };
    let before = contents();
    let refused = adopt(data, &[]);
    assert_eq!(refused.status.code(), Some(1), "{sentence}");
    assert!(errors(&refused).contains(sentence), "{}", errors(&refused));
    assert!(contents() == before, "{sentence}");
}

#[test]
fn invalid_directories_are_rejected_and_left_unchanged() {
    let (_folder, data) = copy_of_kafkas_directory();
    std::fs::remove_dir_all(data.join("codecs-0")).unwrap();
    assert_rejected(&data, "codecs-0 has no directory here");

    let (_folder, data) = copy_of_kafkas_directory();
    std::fs::create_dir(data.join("other-0")).unwrap();
    assert_rejected(&data, "other-0 belongs to no topic of the metadata");

    let (_folder, data) = copy_of_kafkas_directory();
    std::fs::remove_file(data.join(".kafka_cleanshutdown")).unwrap();
    assert_rejected(&data, "was not stopped cleanly");

    let (_folder, data) = copy_of_kafkas_directory();
    std::fs::remove_dir_all(data.join("__cluster_metadata-0")).unwrap();
    assert_rejected(&data, "it has no metadata log");

    let (_folder, data) = copy_of_kafkas_directory();
    let log = data.join("__cluster_metadata-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&log).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(&log, bytes).unwrap();
    assert_rejected(&data, "it ends with an invalid record batch");

    let (_folder, data) = copy_of_kafkas_directory();
    assert_eq!(adopt(&data, &[]).status.code(), Some(0));
    assert_rejected(&data, "it already belongs to Klamm");
}
