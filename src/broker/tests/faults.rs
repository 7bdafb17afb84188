//! Injected faults, as seen by a client.

use super::*;
use crate::client::{
    Cluster, Destination, Error as ClientError, Isolation, Message, OffsetSpec, Producer, Settings, text, topic_name,
};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{
    CreateTopicsRequest, HeartbeatRequest, ListGroupsRequest, MetadataRequest, OffsetCommitRequest,
};

async fn broker_and_client() -> (Broker, Cluster) {
    let broker = Broker::builder().ephemeral().topic("orders", 1).start().await.unwrap();
    let settings = Settings { brokers: vec![broker.address()], ..Settings::default() };
    (broker, Cluster::connect(settings).await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_writes_each_record_once_despite_errors_and_disconnects() {
    let (broker, cluster) = broker_and_client().await;
    let mut producer = Producer::new(&cluster, "orders").await.unwrap();
    broker.fail_next(ApiKey::Produce, Fault::Refuse(ErrorCode::NotLeaderOrFollower));
    broker.fail_next(ApiKey::Produce, Fault::Disconnect);
    broker.fail_next(ApiKey::Produce, Fault::Delay(Duration::from_millis(20)));
    let since = Instant::now();
    for value in [b"a", b"b"] {
        let message = Message { value: Some(value), ..Message::default() };
        producer.write(&message).await.unwrap();
        producer.flush().await.unwrap();
    }
    assert!(since.elapsed() >= Duration::from_millis(20));
    let partition = ("orders".to_owned(), 0);
    let ends = cluster.offsets([(partition.clone(), OffsetSpec::End)], Isolation::ReadUncommitted).await.unwrap();
    assert_eq!((producer.sent(), ends[&partition]), (2, 2));
    let failures = broker.services.failures.read();
    assert_eq!(failures.get(&(ApiKey::Produce, ErrorCode::NotLeaderOrFollower.code())), Some(&1), "{failures:?}");
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_continues_when_the_broker_has_lost_its_sequence_numbers() {
    let (broker, cluster) = broker_and_client().await;
    let mut producer = Producer::new(&cluster, "orders").await.unwrap();
    for lost in [false, true, false] {
        if lost {
            broker.fail_next(ApiKey::Produce, Fault::Refuse(ErrorCode::OutOfOrderSequenceNumber));
        }
        producer.write(&Message { value: Some(b"a"), ..Message::default() }).await.unwrap();
        producer.flush().await.unwrap();
    }
    let partition = ("orders".to_owned(), 0);
    let ends = cluster.offsets([(partition.clone(), OffsetSpec::End)], Isolation::ReadUncommitted).await.unwrap();
    assert_eq!((producer.sent(), ends[&partition]), (3, 3));
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_request_changes_nothing_and_returns_the_error() {
    let (broker, cluster) = broker_and_client().await;
    let busy = ErrorCode::CoordinatorLoadInProgress;
    let refuse = |api| broker.fail_next(api, Fault::Refuse(busy));

    refuse(ApiKey::CreateTopics);
    let topic =
        CreatableTopic::default().with_name(topic_name("new")).with_num_partitions(1).with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]);
    let created = cluster.ask(Destination::AnyBroker, |_| request).await.unwrap();
    assert_eq!(created.topics[0].error_code, busy.code());
    assert!(broker.services.image().topics().all(|topic| topic.name.as_str() != "new"));

    refuse(ApiKey::Heartbeat);
    let beat =
        cluster.ask(Destination::AnyBroker, |_| HeartbeatRequest::default().with_member_id(text("m"))).await.unwrap();
    assert_eq!(beat.error_code, busy.code());
    refuse(ApiKey::ListGroups);
    assert_eq!(
        cluster.ask(Destination::AnyBroker, |_| ListGroupsRequest::default()).await.unwrap().error_code,
        busy.code()
    );
    refuse(ApiKey::Metadata);
    let seen = cluster.ask(Destination::AnyBroker, |_| MetadataRequest::default().with_topics(None)).await.unwrap();
    assert!(seen.error_code == busy.code() || seen.topics.iter().all(|topic| topic.error_code == busy.code()));
    refuse(ApiKey::OffsetCommit);
    let offsets = std::collections::BTreeMap::from([(("orders".to_owned(), 0), 0)]);
    let refused = cluster.admin().commit("g", crate::client::admin::Committer::ADMINISTRATOR, &offsets).await;
    assert!(matches!(&refused, Err(ClientError::Refused(refused)) if refused.code == busy.code()), "{refused:?}");

    // Later requests succeed.
    assert_eq!(cluster.ask(Destination::AnyBroker, |_| OffsetCommitRequest::default()).await.unwrap().topics.len(), 0);
    assert_eq!(cluster.ask(Destination::AnyBroker, |_| ListGroupsRequest::default()).await.unwrap().error_code, 0);
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_ephemeral_broker_accepts_valid_faults_over_http() {
    let post = async |broker: &Broker, query: &str, header: &str| {
        let head = format!("Host: localhost\r\n{header}Connection: close\r\n\r\n");
        let (code, _, body) =
            admin::ask(broker, &format!("POST /api/v1/dev/fail-next?{query} HTTP/1.1\r\n{head}")).await;
        (code, body)
    };
    let header = "X-Requested-By: a test\r\n";
    let broker = Broker::builder().ephemeral().start().await.unwrap();
    for (query, cause) in [("api=Prod&fault=1s", "api=\"Prod\""), ("api=Fetch&fault=NONE", "fault="), ("", "api=")] {
        let (code, reason) = post(&broker, query, header).await;
        assert!(code == 400 && reason.contains(cause), "{query}: {code} {reason}");
    }
    assert_eq!(post(&broker, "api=Fetch&fault=disconnect", "").await.0, 403);
    assert!(!broker.services.faults.are_any());
    for (text, fault) in [
        ("disconnect", Fault::Disconnect),
        ("250ms", Fault::Delay(Duration::from_millis(250))),
        ("NOT_COORDINATOR", Fault::Refuse(ErrorCode::NotCoordinator)),
        ("UnknownServerError", Fault::Refuse(ErrorCode::UnknownServerError)),
    ] {
        assert_eq!(post(&broker, &format!("api=OFFSET_COMMIT&fault={text}"), header).await.0, 204);
        assert_eq!(broker.services.faults.take(|_| true), Some(FaultRule::new(ApiKey::OffsetCommit, fault)));
    }
    broker.shutdown().await.unwrap();

    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(admin::config_with_admin(&folder, "127.0.0.1:0")).await.unwrap();
    assert_eq!(post(&broker, "api=Fetch&fault=disconnect", header).await.0, 409);
    broker.shutdown().await.unwrap();
}
