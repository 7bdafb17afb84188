use super::*;
use crate::metadata::{Operation, PatternType, Permission, ResourceType, SecurityProtocol};
use crate::record::{BatchView, DECOMPRESSED_BYTES_MAX};
use klamm_test_kit::golden::damage_checksum;
use proptest::prelude::*;

/// The log of one controller and two brokers of Apache Kafka 4.3, with 18 types of records.
const LOG: &[u8] = include_bytes!("../../../../tests/data/kafka-4.3-cluster-metadata.log");
const LOG_METADATA_VERSION: i16 = 30;
/// A sample of each record in each version, printed by `tests/data/kafka-metadata-records.java`.
const KAFKA_SAMPLES: &str = include_str!("../../../../tests/data/kafka-4.4-metadata-records.txt");
/// Levels of `metadata.version`, and the versions in which Kafka writes RegisterBroker, Partition and PartitionChange there.
const VERSIONS: &[(i16, u8, u8)] =
    &[(7, 1, 0), (8, 2, 0), (16, 2, 0), (17, 3, 1), (22, 3, 1), (23, 3, 2), (29, 3, 2), (30, 4, 2), (33, 4, 2)];

fn kafka_samples() -> impl Iterator<Item = (&'static str, u8, Vec<u8>)> {
    KAFKA_SAMPLES.lines().map(|line| {
        let [name, version, bytes] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let byte = |index: usize| u8::from_str_radix(&bytes[index..index + 2], 16).unwrap();
        (name, version.parse().unwrap(), (0..bytes.len()).step_by(2).map(byte).collect())
    })
}

fn kafka_sample(name: &str, version: u8) -> MetadataRecord {
    let (_, _, bytes) = kafka_samples().find(|sample| (sample.0, sample.1) == (name, version)).unwrap();
    MetadataRecord::decode(&bytes).unwrap()
}

#[test]
fn each_record_of_kafka_is_decoded_and_encoded_to_the_same_bytes() {
    let mut names = std::collections::BTreeSet::new();
    for (name, version, bytes) in kafka_samples() {
        let record = MetadataRecord::decode(&bytes).unwrap_or_else(|error| panic!("{name} {version}: {error}"));
        // No metadata.version of Kafka 4 has version 0 of RegisterBroker.
        let encoded = (6..=33).map(|level| record.encode(level)).find(|encoded| encoded[2] == version);
        assert_eq!(encoded, Some(bytes), "{name} {version}: {record:?}");
        names.insert(name);
    }
    assert_eq!(names.len(), SAMPLES.len());
}

#[test]
fn the_fields_of_partitions_are_in_the_order_of_kafka() {
    let brokers = |id| vec![BrokerId(id)];
    let uuid = Uuid::from_u128;
    let partition = PartitionRecord {
        unclean_epoch: 0,
        partition: PartitionIndex(1),
        topic_id: TopicId(uuid(2)),
        replicas: brokers(4),
        isr: brokers(6),
        removing_replicas: brokers(8),
        adding_replicas: brokers(10),
        leader: Some(BrokerId(11)),
        leader_recovery_state: LeaderRecoveryState::Recovering,
        leader_epoch: LeaderEpoch(13),
        partition_epoch: PartitionEpoch(14),
        directories: vec![uuid(16)],
        eligible_leader_replicas: Some(brokers(18)),
        last_known_elr: Some(brokers(20)),
    };
    assert_eq!(kafka_sample("PartitionRecord", 2), partition.into());
    let change = PartitionChangeRecord {
        partition: PartitionIndex(1),
        topic_id: TopicId(uuid(2)),
        isr: Some(brokers(4)),
        leader: NewLeader::Elected(Some(BrokerId(5))),
        replicas: Some(brokers(7)),
        removing_replicas: Some(brokers(9)),
        adding_replicas: Some(brokers(11)),
        leader_recovery_state: Some(LeaderRecoveryState::Recovering),
        directories: Some(vec![uuid(14)]),
        eligible_leader_replicas: Some(brokers(16)),
        last_known_elr: Some(brokers(18)),
    };
    assert_eq!(kafka_sample("PartitionChangeRecord", 2), change.into());
}

#[test]
fn the_log_of_a_real_cluster_is_decoded_and_encoded_to_the_same_bytes() {
    let (mut rest, mut count) = (LOG, 0);
    while !rest.is_empty() {
        let batch = BatchView::parse(rest).unwrap();
        rest = &rest[batch.bytes().len()..];
        let mut records = batch.records(DECOMPRESSED_BYTES_MAX).unwrap();
        while let Some(record) = records.next_record()
            && !batch.info().attributes.is_control()
        {
            let value = record.unwrap().value.unwrap();
            let decoded = MetadataRecord::decode(value).unwrap();
            assert_eq!(decoded.encode(LOG_METADATA_VERSION), value, "{decoded:?}");
            count += 1;
        }
    }
    assert_eq!(count, 175);
}

#[test]
fn record_versions_follow_the_metadata_version_of_kafka() {
    let version = |name, level| kafka_sample(name, 2).encode(level)[2];
    for (level, broker, partition) in VERSIONS {
        assert_eq!(version("RegisterBrokerRecord", *level), *broker, "{level}");
        assert_eq!(version("PartitionRecord", *level), *partition, "{level}");
        assert_eq!(version("PartitionChangeRecord", *level), *partition, "{level}");
    }
}

#[test]
fn unknown_types_versions_and_codes_are_errors() {
    let decode = |value: &[u8]| MetadataRecord::decode(value).unwrap_err();
    assert_eq!(decode(&[2, 2, 0]), InvalidRecord::UnknownFrameVersion(2));
    assert_eq!(decode(&[1, 30, 0, 0]), InvalidRecord::UnknownKey(30));
    for sample in SAMPLES {
        let mut value = sample(&mut Entropy::default()).encode(33);
        let key = value[1].into();
        value[2] = 5;
        assert_eq!(decode(&value), InvalidRecord::UnknownVersion { key, version: 5 });
    }
    let (_, _, mut acl) = kafka_samples().find(|sample| sample.0 == "AccessControlEntryRecord").unwrap();
    acl[19] = 99;
    assert_eq!(decode(&acl), InvalidRecord::UnknownCode { name: "ACL resource type", code: 99 });
}

#[test]
fn a_record_of_wrong_length_is_an_error() {
    for (name, _, mut bytes) in kafka_samples() {
        for length in 0..bytes.len() {
            assert_eq!(MetadataRecord::decode(&bytes[..length]), Err(InvalidRecord::Malformed), "{name} {length}");
        }
        bytes.push(0);
        assert_eq!(MetadataRecord::decode(&bytes), Err(InvalidRecord::Malformed), "{name}");
    }
    // A topic whose name has 4 GiB.
    assert_eq!(MetadataRecord::decode(&[1, 2, 0, 0xff, 0xff, 0xff, 0xff, 0x0f]), Err(InvalidRecord::Malformed));
}

#[test]
fn damaged_records_are_read_as_by_released_versions() {
    let describe = |value: &[u8]| match MetadataRecord::decode(value) {
        Ok(record) => format!("{:?}", record.encode(33)),
        Err(error) => error.to_string(),
    };
    let checksums = kafka_samples().map(|(_, _, bytes)| damage_checksum(&bytes, describe));
    assert_eq!(checksums.fold(0, u32::wrapping_add), 1_806_676_631);
}

fn any_record() -> impl Strategy<Value = MetadataRecord> {
    let entropy = prop::collection::vec(any::<u8>(), 0..400);
    (prop::sample::select(SAMPLES), entropy).prop_map(|(sample, bytes)| sample(&mut Entropy(bytes)))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn an_encoded_record_is_decoded_to_the_same_record(record in any_record(), level in 7_i16..=33) {
        prop_assert_eq!(MetadataRecord::decode(&record.encode(33)), Ok(record.clone()));
        // Older levels leave out some fields.
        let older = MetadataRecord::decode(&record.encode(level)).unwrap();
        prop_assert_eq!(MetadataRecord::decode(&older.encode(level)), Ok(older));
    }

    #[test]
    fn no_bytes_panic(key in 0_u8..31, version in 0_u8..5, rest: Vec<u8>) {
        let _ = MetadataRecord::decode(&[&[1, key, version][..], &rest].concat());
    }

    #[test]
    fn no_changed_byte_panics(record in any_record(), index: prop::sample::Index, byte: u8) {
        let mut value = record.encode(33);
        let index = index.index(value.len());
        value[index] = byte;
        let _ = MetadataRecord::decode(&value);
    }
}

/// Bytes from which a sample is made. Zeros follow the last one.
#[derive(Default)]
pub(super) struct Entropy(Vec<u8>);

impl Entropy {
    fn byte(&mut self) -> u8 {
        self.0.pop().unwrap_or(0)
    }

    fn select<T: Copy>(&mut self, values: &[T]) -> T {
        values[usize::from(self.byte()) % values.len()]
    }
}

/// A type with samples that can be encoded without a loss.
pub(super) trait Sample {
    fn sample(entropy: &mut Entropy) -> Self;
}

macro_rules! samples {
    ($($type:ty: |$entropy:ident| $sample:expr;)+) => {$(
        impl Sample for $type {
            fn sample($entropy: &mut Entropy) -> $type {
                $sample
            }
        }
    )+};
}

samples! {
    bool: |entropy| entropy.byte() % 2 == 1;
    i8: |entropy| entropy.byte().cast_signed();
    u8: |entropy| entropy.byte();
    i16: |entropy| i16::from_be_bytes([entropy.byte(), entropy.byte()]);
    i32: |entropy| i32::from_be_bytes([0; 4].map(|_: u8| entropy.byte()));
    i64: |entropy| i64::from_be_bytes([0; 8].map(|_: u8| entropy.byte()));
    Uuid: |entropy| Uuid::from_bytes([0; 16].map(|_: u8| entropy.byte()));
    String: |entropy| "aü".repeat(entropy.byte().into());
    BrokerEpoch: |entropy| BrokerEpoch(Sample::sample(entropy));
    BrokerId: |entropy| BrokerId(i32::sample(entropy) & i32::MAX);
    LeaderEpoch: |entropy| LeaderEpoch(Sample::sample(entropy));
    PartitionEpoch: |entropy| PartitionEpoch(Sample::sample(entropy));
    PartitionIndex: |entropy| PartitionIndex(Sample::sample(entropy));
    ProducerId: |entropy| ProducerId(Sample::sample(entropy));
    TimestampMs: |entropy| TimestampMs(Sample::sample(entropy));
    TopicId: |entropy| TopicId(Sample::sample(entropy));
    TopicName: |entropy| TopicName::new(&"t".repeat(usize::from(entropy.byte()) % 249 + 1)).unwrap();
    QuotaValue: |entropy| QuotaValue(f64::from_bits(i64::sample(entropy).cast_unsigned()));
    EntityName: |entropy| Option::sample(entropy).map_or(EntityName::Default, EntityName::Named);
    (String, EntityName): |entropy| (Sample::sample(entropy), Sample::sample(entropy));
    LeaderRecoveryState: |entropy| entropy.select(&[LeaderRecoveryState::Recovered, LeaderRecoveryState::Recovering]);
    NewLeader: |entropy| Option::sample(entropy).map_or(NewLeader::Unchanged, NewLeader::Elected);
    Acl: |entropy| Acl {
        resource_type: entropy.select(ResourceType::ALL),
        resource_name: Sample::sample(entropy),
        pattern_type: entropy.select(PatternType::ALL),
        principal: Sample::sample(entropy),
        host: Sample::sample(entropy),
        operation: entropy.select(Operation::ALL),
        permission: entropy.select(Permission::ALL),
    };
    Endpoint: |entropy| Endpoint {
        name: Sample::sample(entropy),
        host: Sample::sample(entropy),
        port: i16::sample(entropy).cast_unsigned(),
        protocol: entropy.select(&[SecurityProtocol::Plaintext, SecurityProtocol::SaslSsl]),
    };
    ScramCredential: |entropy| ScramCredential {
        salt: Sample::sample(entropy),
        iterations: (i32::sample(entropy) & i32::MAX).cast_unsigned(),
        stored_key: Sample::sample(entropy),
        server_key: Sample::sample(entropy),
    };
    SupportedFeature: |entropy| SupportedFeature {
        name: Sample::sample(entropy),
        min_level: Sample::sample(entropy),
        max_level: Sample::sample(entropy),
    };
}

impl<T: Sample> Sample for Vec<T> {
    fn sample(entropy: &mut Entropy) -> Vec<T> {
        (0..entropy.byte() % 4).map(|_| T::sample(entropy)).collect()
    }
}

impl<T: Sample> Sample for Option<T> {
    fn sample(entropy: &mut Entropy) -> Option<T> {
        bool::sample(entropy).then(|| T::sample(entropy))
    }
}
