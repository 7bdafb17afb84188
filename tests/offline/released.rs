//! Data directories of earlier releases: this version reads all of their data and writes to them.
//!
//! `tests/data/released` has one directory for each release. That release wrote it and stopped cleanly.
//! `aced647` has format 1 of the directory and 2 of the metadata log, `cc37901` format 3 of the metadata log, and `401efa2` format 4.
//! `f1ea16c8` is the last one without checksums for its small files. Those that end in `-killed` were killed instead, and have format 2
//! of the directory, with a journal. `disk::broker_cuts::conversion` interrupts their first start. To add one:
//!
//! ```sh
//! KLAMM_TEST_RELEASE=cc37901 KLAMM_TEST_BINARY=/path/to/klamm cargo test --test offline released:: -- --ignored
//! ```

use std::path::{Path, PathBuf};

use crate::support::batch::{Batch, Record, ZSTD};
use crate::support::broker::{Broker, program};
use crate::support::files::cleaner::wait_until_cleaned;
use crate::support::files::damage::{FileDamage, logical_bytes, simulate_machine_crash};
use crate::support::files::directory::{EARLIEST, OF_TOPIC, config, contents, copy, offset, records, topic};
use crate::support::raw::Client;
use crate::support::requests::{self, Topic, text, topic_name};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, DeleteRecordsRequest, DescribeClientQuotasRequest,
    DescribeUserScramCredentialsRequest, GroupId, OffsetFetchRequest,
};
use tempfile::TempDir;

/// The records have fixed timestamps, so retention must not delete them.
pub const SETTINGS: &[&str] = &[
    "log.retention.ms=-1",
    "offsets.retention.minutes=2147483647",
    "offsets.topic.num.partitions=1",
    "log.cleaner.backoff.ms=20",
];
const FIRST: &str = "aced647";
const KILLED: &str = "-killed";
const SCRAM_SHA_256: i8 = 1;
const TIME: i64 = 1_795_500_000_000;
const HOUR_MS: i64 = 3_600_000;
const ORDERS: i32 = 3;
const PRICES: i64 = 8;
const PRODUCER_BATCHES: i32 = 3;
const DELETED_BELOW: i64 = 2;
const COMMITTED: i64 = 4;

fn directory_of(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/released").join(release)
}

/// A batch of two records with keys and headers.
fn order(partition: i32, number: i64) -> Batch {
    let record = |part: i64| Record {
        timestamp: TIME + number,
        key: Some(format!("k{part}").into_bytes()),
        value: Some(format!("order {partition} {}", 2 * number + part).into_bytes()),
        headers: vec![("source".into(), Some(b"web".to_vec())), ("empty".into(), None)],
    };
    Batch { records: vec![record(0), record(1)], ..Batch::of(&[]) }
}

/// The price of one of two items, an hour after the previous price.
fn price(number: i64) -> Batch {
    Batch::at(&[&format!("price {number}")], TIME + number * HOUR_MS).with_key(&format!("thing {}", number % 2))
}

fn group() -> GroupId {
    GroupId(text("billing"))
}

#[test]
#[ignore = "writes a directory in tests/data/released, by KLAMM_TEST_BINARY"]
fn write_the_directory() {
    let release = std::env::var("KLAMM_TEST_RELEASE").expect("KLAMM_TEST_RELEASE is the commit of the release");
    let mut broker = Broker::start_ours(SETTINGS);
    let mut client = Client::connect(broker.address());
    let create = |client: &mut Client, name: &str, partitions: i32, configs: &[(&str, &str)]| -> Topic {
        let request = requests::create_request(&topic_name(name), partitions, configs);
        assert_eq!(client.call(&request, 7).topics[0].error_code, 0);
        topic(client, name)
    };
    let orders = create(&mut client, "orders", ORDERS, &[("max.message.bytes", "200000")]);
    let compacted = [("cleanup.policy", "compact"), ("segment.ms", "5000000"), ("min.cleanable.dirty.ratio", "0.01")];
    let prices = create(&mut client, "prices", 1, &compacted);
    for partition in 0..ORDERS {
        for number in 0..3 {
            let attributes = if number == 1 { ZSTD } else { 0 };
            let batch = order(partition, number).with_attributes(attributes);
            requests::produce_at(&mut client, &orders, partition, batch.build(), 2 * number);
        }
    }
    requests::set(&mut client, &orders, "max.message.bytes", Some("300000"));
    requests::set(&mut client, &orders, "retention.ms", Some("999999999999"));
    let producer = requests::new_producer(&mut client);
    assert_eq!(producer, 0, "the test retries a batch with this id");
    for number in 0..PRODUCER_BATCHES {
        let batch = Batch::at(&["idempotent"], TIME).by(producer, 0, number);
        requests::produce_at(&mut client, &orders, 0, batch.build(), 6 + i64::from(number));
    }
    for number in 0..PRICES {
        requests::produce_at(&mut client, &prices, 0, price(number).build(), number);
    }
    wait_until_cleaned(&broker.data(), &prices);

    let until = DeleteRecordsPartition::default().with_partition_index(1).with_offset(DELETED_BELOW);
    let of_topic = DeleteRecordsTopic::default().with_name(orders.name.clone()).with_partitions(vec![until]);
    let request = DeleteRecordsRequest::default().with_topics(vec![of_topic]).with_timeout_ms(15_000);
    assert_eq!(client.call(&request, 2).topics[0].partitions[0].error_code, 0);

    requests::new_group(&mut client);
    // Only the second goes through a journal.
    for offset in [COMMITTED - 1, COMMITTED] {
        let committed = client.call(&requests::commit_request(&group(), &orders, offset), 7);
        assert_eq!(committed.topics[0].partitions[0].error_code, 0);
    }

    let entity = EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text("loader")));
    let quota = OpData::default().with_key(text("consumer_byte_rate")).with_value(5000.0);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![quota]);
    assert_eq!(client.call(&AlterClientQuotasRequest::default().with_entries(vec![entry]), 1).entries[0].error_code, 0);

    if release != FIRST {
        let user = ScramCredentialUpsertion::default().with_name(text("alice")).with_mechanism(SCRAM_SHA_256);
        let user = user.with_iterations(4096).with_salt(vec![7; 16].into()).with_salted_password(vec![7; 32].into());
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![user]);
        assert_eq!(client.call(&request, 0).results[0].error_code, 0);
    }

    if release.ends_with(KILLED) {
        broker.kill();
    } else {
        assert!(broker.stop().0.success());
    }
    let _ = std::fs::remove_dir_all(directory_of(&release));
    copy(&broker.data(), &directory_of(&release));
    // The reserve file has a megabyte of zeros, and each start creates the lock files.
    for name in [".ballast", ".lock", "__cluster_metadata-0/.lock"] {
        let _ = std::fs::remove_file(directory_of(&release).join(name));
    }
    // Preallocated zeros take no space in Git.
    let bytes = contents(&directory_of(&release)).values().flatten().filter(|byte| **byte != 0).count();
    assert!(bytes < 100_000, "{bytes} bytes are too many for the repository");
}

/// Fills `data` with the directory of a release.
pub fn copy_release(release: &str, data: &Path) {
    copy(&directory_of(release), data);
    if release.ends_with(KILLED) {
        // After this power failure, only the journal has the last commit.
        simulate_machine_crash(data);
        let segment = data.join(format!("__consumer_offsets-0/{:020}.log", 0));
        FileDamage::CutTo(logical_bytes(&segment) as usize - 20).apply(&segment);
    }
}

fn start_with_copy(release: &str) -> Broker {
    let folder: TempDir = tempfile::tempdir().unwrap();
    copy_release(release, &folder.path().join("data"));
    Broker::start_in(folder, SETTINGS)
}

fn committed(client: &mut Client) -> i64 {
    let request = OffsetFetchRequest::default().with_group_id(group()).with_topics(None);
    let loading = ResponseError::CoordinatorLoadInProgress.code();
    let answer = std::iter::repeat_with(|| client.call(&request, 7)).find(|answer| answer.error_code != loading);
    let answer = answer.unwrap();
    assert_eq!((answer.error_code, answer.topics[0].name.as_str()), (0, "orders"));
    answer.topics[0].partitions[0].committed_offset
}

/// Expects all written data, and `more` additional records in the first partition of `orders`.
pub fn expect_all(client: &mut Client, more: usize) {
    let orders = topic(client, "orders");
    for partition in 0..ORDERS {
        let first = if partition == 1 { DELETED_BELOW } else { 0 };
        assert_eq!(offset(client, &orders, partition, EARLIEST), first);
        let found = records(client, &orders, partition);
        let written: Vec<_> = (first..6).map(|at| (at, format!("order {partition} {at}"))).collect();
        assert_eq!(found[..written.len()], written);
        let behind = if partition == 0 { PRODUCER_BATCHES as usize + more } else { 0 };
        assert_eq!(found.len() - written.len(), behind);
    }
    let stored = requests::batches(&requests::fetch(client, 13, &orders, 2, 0));
    assert_eq!(stored[0].plain_records, order(2, 0).plain_records(), "with keys and headers");
    assert_eq!(stored[1].attributes & 7, ZSTD);
    let prices = topic(client, "prices");
    let newest: Vec<_> = records(client, &prices, 0).into_iter().map(|(at, _)| at).collect();
    assert_eq!(
        newest,
        (PRICES - 4..PRICES).collect::<Vec<_>>(),
        "the records left by compaction, and the active segment"
    );
    assert_eq!(config(client, &orders, "max.message.bytes"), (Some("300000".into()), OF_TOPIC));
    assert_eq!(config(client, &orders, "retention.ms"), (Some("999999999999".into()), OF_TOPIC));
    assert_eq!(config(client, &prices, "cleanup.policy"), (Some("compact".into()), OF_TOPIC));
    assert_eq!(committed(client), COMMITTED);
    let quotas = client.call(&DescribeClientQuotasRequest::default(), 1).entries.unwrap();
    assert_eq!((quotas.len(), quotas[0].values[0].value), (1, 5000.0));
}

fn users(client: &mut Client) -> Vec<String> {
    let described = client.call(&DescribeUserScramCredentialsRequest::default().with_users(None), 0).results;
    described.iter().map(|user| user.user.to_string()).collect()
}

#[test]
fn the_directory_of_the_first_release_is_complete_and_survives_restarts_and_kills() {
    open_stop_and_kill(FIRST, 27, &[]);
}

#[test]
fn the_directory_of_the_second_release_is_complete_and_survives_restarts_and_kills() {
    open_stop_and_kill("cc37901", 29, &["alice"]);
}

#[test]
fn the_directory_of_the_third_release_is_complete_and_survives_restarts_and_kills() {
    open_stop_and_kill("401efa2", 29, &["alice"]);
}

#[test]
fn the_directory_of_the_fourth_release_is_complete_and_survives_restarts_and_kills() {
    open_stop_and_kill("f1ea16c8", 33, &["alice"]);
}

#[test]
fn the_directory_of_the_fifth_release_is_complete_and_survives_restarts_and_kills() {
    open_stop_and_kill("bc0de13f", 33, &["alice"]);
}

#[test]
fn the_directory_of_the_killed_fifth_release_is_complete_by_its_journal() {
    open_stop_and_kill("bc0de13f-killed", 33, &["alice"]);
}

#[test]
fn the_directory_of_the_sixth_release_is_complete_and_survives_restarts_and_kills() {
    open_stop_and_kill("786935e6", 33, &["alice"]);
}

#[test]
fn the_directory_of_the_killed_sixth_release_is_complete_by_its_journal() {
    open_stop_and_kill("786935e6-killed", 33, &["alice"]);
}

#[test]
fn offline_commands_read_each_directory_without_a_change_and_its_backup_is_complete() {
    for release in std::fs::read_dir(directory_of("")).unwrap().map(|entry| entry.unwrap().file_name()) {
        let [original, restored] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let data = original.path().join("data");
        copy_release(release.to_str().unwrap(), &data);
        let before = contents(&data);
        let (backup, partition) = (restored.path().join("data"), data.join("orders-2"));
        for (command, paths) in
            [("log verify", &[&data][..]), ("log cat", &[&partition]), ("backup", &[&data, &backup])]
        {
            let output = program().args(command.split(' ')).args(paths).output().unwrap();
            assert!(output.status.success(), "{command} of {release:?}: {output:?}");
        }
        assert!(contents(&data) == before, "{release:?} has changed");
        let broker = Broker::start_in(restored, SETTINGS);
        expect_all(&mut broker.client(), 0);
    }
}

fn open_stop_and_kill(release: &str, metadata_version: i16, expected_users: &[&str]) {
    let mut broker = start_with_copy(release);
    let log = broker.log();
    assert!(!log.contains("WARN") && !log.contains("ERROR"), "{log}");
    let mut client = Client::connect(broker.address());
    expect_all(&mut client, 0);
    assert_eq!(users(&mut client), expected_users);
    let orders = topic(&mut client, "orders");
    let again = Batch::at(&["idempotent"], TIME).by(0, 0, PRODUCER_BATCHES - 1).build();
    requests::produce_at(&mut client, &orders, 0, again, 5 + i64::from(PRODUCER_BATCHES));
    assert!(requests::new_producer(&mut client) > 0, "allocated ids are not reused");
    for more in 0..3 {
        let end = 6 + i64::from(PRODUCER_BATCHES) + more;
        requests::produce_at(&mut client, &orders, 0, Batch::at(&["more"], TIME).build(), end);
        if more == 1 {
            broker.kill();
        } else {
            assert!(broker.stop().0.success());
        }
        broker.start_again(SETTINGS);
        client = Client::connect(broker.address());
        expect_all(&mut client, more as usize + 1);
        let levels = requests::feature_levels(&mut client, ["metadata.version", "streams.version"]);
        assert_eq!(levels, [metadata_version, 1], "the directory keeps its levels, and gets those that it lacks");
    }
}
