//! A partition leader whose transaction coordinator is on another broker. The test implements the controller and that broker.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use crate::support::batch::{Batch, Record, TRANSACTIONAL};
use crate::support::broker::Broker;
use crate::support::cluster::Node;
use crate::support::controller::Controller;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, produce_request, text, topic_name, wait_until_led};
use crate::support::wait_until;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTransaction;
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, ApiKey, ApiVersionsRequest, ApiVersionsResponse, GroupId,
    ProducerId, RequestHeader, ResponseHeader, TransactionalId,
};
use kafka_protocol::messages::{
    TxnOffsetCommitRequest,
    txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
};
use kafka_protocol::protocol::{Decodable, Encodable, Message, Request};
use klamm::internal::record::BatchView;
use uuid::Uuid;

/// The metadata of a cluster whose broker 1 was registered with epoch 15 (see `tests/offline/recorded_cluster.rs`).
const LOG: &[u8] = include_bytes!("../data/kafka-4.3-cluster-metadata.log");
const BROKER_EPOCH: i64 = 15;
/// A broker contacts others only if the metadata has its advertised address. Nothing connects to this port.
const ADVERTISED_PORT: u16 = 9;
const NONE: i16 = 0;

/// Broker 2, which coordinates all transactions.
#[derive(Clone, Default)]
struct Coordinator {
    asked: Arc<Mutex<Vec<AddPartitionsToTxnTransaction>>>,
    /// The error code for each partition.
    answer: Arc<Mutex<i16>>,
}

impl Coordinator {
    /// Starts listening, and returns the port.
    fn start(&self) -> u16 {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let port = listener.local_addr().expect("the listener is bound").port();
        let coordinator = self.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let coordinator = coordinator.clone();
                std::thread::spawn(move || while coordinator.answer_next(&stream).is_some() {});
            }
        });
        port
    }

    fn answer_next(&self, mut stream: &TcpStream) -> Option<()> {
        let mut length = [0; 4];
        stream.read_exact(&mut length).ok()?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        stream.read_exact(&mut frame).ok()?;
        let mut frame = Bytes::from(frame);
        let (key, version) = ((&frame[..]).get_i16(), (&frame[2..]).get_i16());
        let key = ApiKey::try_from(key).ok()?;
        let header = RequestHeader::decode(&mut frame, key.request_header_version(version)).ok()?;
        let header = ResponseHeader::default().with_correlation_id(header.correlation_id);
        let mut answer = BytesMut::new();
        header.encode(&mut answer, key.response_header_version(version)).ok()?;
        match key {
            ApiKey::ApiVersions => versions().encode(&mut answer, version).ok()?,
            ApiKey::AddPartitionsToTxn => {
                let request = AddPartitionsToTxnRequest::decode(&mut frame, version).ok()?;
                self.decide(request).encode(&mut answer, version).ok()?;
            }
            _ => return None,
        }
        let length = u32::try_from(answer.len()).expect("the response is small").to_be_bytes();
        stream.write_all(&[&length[..], &answer].concat()).ok()
    }

    fn decide(&self, request: AddPartitionsToTxnRequest) -> AddPartitionsToTxnResponse {
        let code = *self.answer.lock().unwrap();
        let partition = |index: &i32| {
            AddPartitionsToTxnPartitionResult::default().with_partition_index(*index).with_partition_error_code(code)
        };
        let transaction = |transaction: &AddPartitionsToTxnTransaction| {
            let topics = transaction.topics.iter().map(|topic| {
                AddPartitionsToTxnTopicResult::default()
                    .with_name(topic.name.clone())
                    .with_results_by_partition(topic.partitions.iter().map(partition).collect())
            });
            AddPartitionsToTxnResult::default()
                .with_transactional_id(transaction.transactional_id.clone())
                .with_topic_results(topics.collect())
        };
        let results = request.transactions.iter().map(transaction).collect();
        self.asked.lock().unwrap().extend(request.transactions);
        AddPartitionsToTxnResponse::default().with_results_by_transaction(results)
    }

    fn respond_with(&self, error: Option<ResponseError>) {
        *self.answer.lock().unwrap() = error.map_or(NONE, |error| error.code());
    }

    /// The requests since the last call: the topic, and whether the partition was only to be verified.
    fn take_requests(&self) -> Vec<(String, bool)> {
        let asked = std::mem::take(&mut *self.asked.lock().unwrap());
        asked.iter().map(|asked| (asked.topics[0].name.to_string(), asked.verify_only)).collect()
    }
}

fn versions() -> ApiVersionsResponse {
    let served = [
        (ApiVersionsRequest::KEY, ApiVersionsRequest::VERSIONS),
        (AddPartitionsToTxnRequest::KEY, AddPartitionsToTxnRequest::VERSIONS),
    ];
    let served = served.map(|(key, versions)| {
        ApiVersion::default().with_api_key(key).with_min_version(versions.min).with_max_version(versions.max)
    });
    ApiVersionsResponse::default().with_api_keys(served.to_vec())
}

/// A `RegisterBrokerRecord`, version 1, of a broker that is not fenced.
fn registration(id: i32, epoch: i64, port: u16) -> Vec<u8> {
    let mut record = vec![1, 0, 1];
    record.put_i32(id);
    record.put_slice(Uuid::new_v4().as_bytes());
    record.put_i64(epoch);
    record.put_u8(2); // one endpoint
    put_text(&mut record, "PLAINTEXT");
    put_text(&mut record, "127.0.0.1");
    record.put_u16(port);
    record.put_i16(0);
    record.put_slice(&[0, 1, 0, 0, 0, 0]); // no tags, no features, no rack, not fenced, not leaving, no tags
    record
}

/// A `TopicRecord` and the `PartitionRecord` of its only partition, whose only replica is `broker`.
fn topic(topic: &Topic, broker: i32) -> [Vec<u8>; 2] {
    let mut name = vec![1, 2, 0];
    put_text(&mut name, &topic.name);
    name.put_slice(topic.id.as_bytes());
    name.put_u8(0);
    let mut partition = vec![1, 3, 0];
    partition.put_i32(0);
    partition.put_slice(topic.id.as_bytes());
    for _replicas_and_isr in 0..2 {
        partition.put_u8(2);
        partition.put_i32(broker);
    }
    partition.put_slice(&[1, 1]); // no removed and no added replicas
    partition.put_i32(broker);
    partition.put_slice(&[0; 9]); // epochs, and no tags
    [name, partition]
}

/// An `AccessControlEntryRecord`: all users may write with the transactional id `mine`.
fn acl() -> Vec<u8> {
    let mut record = vec![1, 18, 0];
    record.put_slice(Uuid::new_v4().as_bytes());
    record.put_i8(5); // type: transactional id
    put_text(&mut record, "mine");
    record.put_i8(3); // pattern type: literal
    put_text(&mut record, "User:*");
    put_text(&mut record, "*");
    record.put_slice(&[4, 3, 0]); // write, allow, no tags
    record
}

fn put_text(out: &mut Vec<u8>, text: &str) {
    out.put_u8(u8::try_from(text.len() + 1).expect("the text is short"));
    out.put_slice(text.as_bytes());
}

/// Returns the recorded log followed by these records, and its next offset.
fn metadata(records: Vec<Vec<u8>>) -> (Bytes, i64) {
    let (mut end, mut rest) = (0, LOG);
    while let Ok(batch) = BatchView::parse(rest) {
        (end, rest) = (batch.info().next_offset().0, &rest[batch.bytes().len()..]);
    }
    let count = i64::try_from(records.len()).expect("there are few records");
    let records = records.into_iter().map(|value| Record { value: Some(value), ..Record::default() }).collect();
    let batch = Batch { base_offset: end, records, ..Batch::of(&[]) }.build();
    ([LOG, &batch].concat().into(), end + count)
}

/// A broker that leads the topic `t` and the offsets topic, and producer 7 with its transactional id.
struct Fixture {
    id: &'static str,
    coordinator: Coordinator,
    broker: Broker,
    client: Client,
    topic: Topic,
}

impl Fixture {
    fn start(settings: &[&str]) -> Fixture {
        let coordinator = Coordinator::default();
        let new = |name: &str| Topic { name: topic_name(name), id: Uuid::new_v4() };
        let t = new("t");
        let topics = [(&t, 1), (&new("__consumer_offsets"), 1), (&new("__transaction_state"), 2)];
        let mut records =
            vec![registration(1, BROKER_EPOCH, ADVERTISED_PORT), registration(2, 100, coordinator.start()), acl()];
        records.extend(topics.iter().flat_map(|(name, broker)| topic(name, *broker)));
        let controller = Controller::start("recorded", metadata(records), BROKER_EPOCH);
        let advertised = format!("advertised.listeners=PLAINTEXT://127.0.0.1:{ADVERTISED_PORT}");
        let broker = Node::broker(1, controller.address()).set([advertised]).set(settings).start();
        let client = Client::connect(broker.address());
        Fixture { id: "one", coordinator, broker, client, topic: t }
    }

    fn write(&mut self, version: i16, sequence: i32) -> i16 {
        let batch = Batch::of(&["x"]).with_attributes(TRANSACTIONAL).by(7, 0, sequence).build();
        let request = produce_request(version, &self.topic, &[(0, batch)])
            .with_transactional_id(Some(TransactionalId(text(self.id))));
        self.client.call(&request, version).responses[0].partition_responses[0].error_code
    }

    fn commit_offset(&mut self, version: i16) -> i16 {
        let partition = TxnOffsetCommitRequestPartition::default().with_partition_index(0).with_committed_offset(5);
        let topic = TxnOffsetCommitRequestTopic::default().with_name(self.topic.name.clone());
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(TransactionalId(text(self.id)))
            .with_group_id(GroupId(text("g")))
            .with_producer_id(ProducerId(7))
            .with_producer_epoch(0)
            .with_topics(vec![topic.with_partitions(vec![partition])]);
        self.client.call(&request, version).topics[0].partitions[0].error_code
    }
}

#[test]
fn the_coordinator_verifies_the_first_batch_of_older_clients_kip_890() {
    let mut cluster = Fixture::start(&[]);
    wait_until_led(&mut cluster.client, &cluster.topic.name);
    cluster.coordinator.respond_with(Some(ResponseError::TransactionAbortable));
    for (version, error) in [(7, ResponseError::InvalidTxnState), (11, ResponseError::TransactionAbortable)] {
        assert_eq!(cluster.write(version, 0), error.code(), "version {version}");
        assert_eq!(cluster.coordinator.take_requests(), [("t".to_owned(), true)]);
    }
    for (version, error) in [(3, ResponseError::InvalidTxnState), (4, ResponseError::TransactionAbortable)] {
        assert_eq!(cluster.commit_offset(version), error.code(), "version {version}");
        assert_eq!(cluster.coordinator.take_requests(), [("__consumer_offsets".to_owned(), true)]);
    }
    assert_eq!(fetch(&mut cluster.client, 12, &cluster.topic, 0, 0).high_watermark, 0);
    cluster.coordinator.respond_with(None);
    assert_eq!((cluster.write(7, 0), cluster.commit_offset(3)), (NONE, NONE));
    assert_eq!(cluster.coordinator.take_requests().len(), 2);
    assert_eq!((cluster.write(7, 1), cluster.commit_offset(3)), (NONE, NONE));
    assert!(cluster.coordinator.take_requests().is_empty(), "the partition was verified before");
    cluster.broker.stop();
}

#[test]
fn the_coordinator_adds_the_partition_of_the_first_batch_kip_890() {
    let mut cluster = Fixture::start(&["transaction.partition.verification.enable=false"]);
    wait_until_led(&mut cluster.client, &cluster.topic.name);
    for (answer, error) in [
        (ResponseError::ProducerFenced, ResponseError::InvalidProducerEpoch),
        (ResponseError::InvalidProducerIdMapping, ResponseError::InvalidProducerIdMapping),
        (ResponseError::CoordinatorLoadInProgress, ResponseError::NotEnoughReplicas),
    ] {
        cluster.coordinator.respond_with(Some(answer));
        assert_eq!(cluster.write(12, 0), error.code(), "{answer:?}");
        let mut requests = cluster.coordinator.take_requests();
        if answer == ResponseError::CoordinatorLoadInProgress {
            // The broker asks again for a second, to spare the producer its back-off.
            requests.dedup();
        }
        assert_eq!(requests, [("t".to_owned(), false)]);
    }
    cluster.coordinator.respond_with(None);
    assert_eq!((cluster.write(12, 0), cluster.write(12, 1)), (NONE, NONE));
    assert_eq!(cluster.coordinator.take_requests().len(), 1);
    cluster.broker.stop();
}

#[test]
fn requests_of_an_unauthorized_client_are_not_sent_to_the_coordinator() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let mut cluster = Fixture::start(&[authorizer, "super.users=User:admin"]);
    // Once the broker has applied the ACL, it has all of its metadata.
    wait_until("the client may use its transactional id", || {
        cluster.id = "mine";
        cluster.write(7, 0) == ResponseError::TopicAuthorizationFailed.code()
    });
    for version in [7, 12] {
        for (id, error) in [
            ("mine", ResponseError::TopicAuthorizationFailed),
            ("one", ResponseError::TransactionalIdAuthorizationFailed),
        ] {
            cluster.id = id;
            assert_eq!(cluster.write(version, 0), error.code(), "{id}, version {version}");
        }
    }
    assert!(cluster.coordinator.take_requests().is_empty());
    cluster.broker.stop();
}
