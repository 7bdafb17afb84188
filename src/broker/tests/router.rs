//! The router of a broker, beside that of a client.

use super::*;
use crate::client::admin::{Admin, BatchRead};
use crate::client::{Cluster, Destination, Error as ClientError, Isolation, Router, Settings, text, topic_name};
use crate::record::BatchBuilder;
use crate::server::api::Client;
use crate::types::{Offset, PartitionIndex, TimestampMs};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, FindCoordinatorRequest, MetadataRequest, SaslHandshakeRequest};

/// The broker's own router, and that of a client which is connected to it.
async fn routers(broker: &Broker) -> [Router; 2] {
    let settings = Settings { brokers: vec![broker.address()], ..Settings::default() };
    [broker.services.router.clone(), Cluster::connect(settings).await.unwrap().router()]
}

fn code(result: Result<impl std::fmt::Debug, ClientError>) -> i16 {
    result.unwrap_err().code().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_and_a_client_find_and_reach_the_same_destinations() {
    let broker = Broker::builder().ephemeral().topic("orders", 2).start().await.unwrap();
    let id = broker.services.config.node_id.0;
    let unknown = ErrorCode::UnknownTopicOrPartition.code();
    for router in routers(&broker).await {
        assert_eq!(router.brokers(), [id]);
        for destination in [Destination::Controller, Destination::Broker(id), Destination::Leader("orders", 1)] {
            assert_eq!(router.find(destination).await, Ok(id));
            let metadata = router.ask(destination, |_| MetadataRequest::default().with_topics(None)).await.unwrap();
            assert_eq!(metadata.brokers.len(), 1);
            assert_eq!(metadata.topics[0].partitions[1].leader_id.0, id);
        }
        assert_eq!(code(router.find(Destination::Leader("orders", 2)).await), unknown);
        assert_eq!(code(router.leaders(&["orders", "missing"]).await), unknown);
        let leaders = router.known_leaders(&["orders", "missing"]).await.unwrap();
        assert_eq!(leaders, [(("orders".to_owned(), 0), id), (("orders".to_owned(), 1), id)].into());
        let response = router.ask(Destination::Broker(id + 1), |_| MetadataRequest::default()).await;
        assert_eq!(response.unwrap_err(), ClientError::no_broker(id + 1));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_client_creates_the_topic_of_a_coordinator_by_looking_for_it() {
    let broker = Broker::builder().ephemeral().start().await.unwrap();
    let [own, client] = routers(&broker).await;
    for coordinator in [Destination::Group("g"), Destination::Transaction("t")] {
        assert_eq!(code(own.find(coordinator).await), ErrorCode::CoordinatorNotAvailable.code());
        let found = client.find(coordinator).await.unwrap();
        assert_eq!(own.retry(|| own.find(coordinator), ClientError::is_retriable).await, Ok(found));
        assert!(!own.is_remote(coordinator));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_in_process_has_the_permissions_of_its_client() {
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let broker = Broker::builder().ephemeral().setting("authorizer.class.name", authorizer).start().await.unwrap();
    let services = &broker.services;
    let anonymous = Client::new("test", "127.0.0.1:1".parse().unwrap(), services.authorizer.clone());
    let create = async |router: &Router| {
        let topic = CreatableTopic::default().with_name(topic_name("orders"));
        let topics = vec![topic.with_num_partitions(1).with_replication_factor(1)];
        let response = router.ask(Destination::Controller, |_| CreateTopicsRequest::default().with_topics(topics));
        response.await.unwrap().topics[0].error_code
    };
    let anonymous = services.router_for(anonymous, "test");
    let denied = ErrorCode::TopicAuthorizationFailed.code();
    assert_eq!(create(&anonymous).await, denied);
    assert_eq!(create(&services.router).await, 0);

    let topic = services.image().topic("orders").unwrap().clone();
    let batch = BatchBuilder::new(Offset::ZERO).append(TimestampMs(1), None, Some(b"value"), &[]).build();
    let refusal = anonymous.produce(&topic.name, topic.id, PartitionIndex(0), batch).await.unwrap_err();
    assert!(refusal.to_string().contains("TOPIC_AUTHORIZATION_FAILED"), "{refusal}");
    assert_eq!(code(read_orders(&broker, anonymous).await), denied);
    let refusal = services.router.ask(Destination::AnyBroker, |_| ProduceRequest::default().with_acks(0)).await;
    assert!(refusal.unwrap_err().to_string().contains("acks=0"));
}

/// The batches of `orders-0`.
async fn read_orders(broker: &Broker, router: Router) -> Result<Vec<u8>, ClientError> {
    let partition = &("orders".to_owned(), 0);
    let read = BatchRead { partition, offset: 0, bytes_max: 1 << 20, isolation: Isolation::ReadCommitted };
    Ok(Admin::new(router).fetch_batches(broker.services.config.node_id.0, read).await?.bytes.to_vec())
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_written_and_read_in_process_as_over_a_socket() {
    let broker = Broker::builder().ephemeral().topic("orders", 1).start().await.unwrap();
    let topic = broker.services.image().topic("orders").unwrap().clone();
    let [own, client] = routers(&broker).await;
    // A large response has a slice of the segment in place of its records.
    for (offset, value) in (0..).zip([vec![1; 10], vec![2; 400_000]]) {
        let batch = BatchBuilder::new(Offset::ZERO).append(TimestampMs(1), None, Some(&value), &[]).build();
        assert_eq!(own.produce(&topic.name, topic.id, PartitionIndex(0), batch).await.unwrap(), Offset(offset));
        let read = read_orders(&broker, own.clone()).await.unwrap();
        assert!(read.len() > value.len());
        assert!(read == read_orders(&broker, client.clone()).await.unwrap());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_need_a_connection_or_another_version_are_not_supported_in_process() {
    let broker = Broker::builder().ephemeral().start().await.unwrap();
    let router = &broker.services.router;
    let here = Destination::AnyBroker;
    let errors = [
        router.ask(here, |_| SaslHandshakeRequest::default()).await.unwrap_err(),
        router.ask_in_version(here, 99, FindCoordinatorRequest::default().with_key(text("g"))).await.unwrap_err(),
    ];
    assert!(errors.iter().all(|error| matches!(error, ClientError::Unsupported { .. })), "{errors:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_router_does_not_keep_a_stopped_broker_alive() {
    let broker = Broker::builder().ephemeral().start().await.unwrap();
    let router = broker.services.router.clone();
    let ask = || router.ask(Destination::AnyBroker, |_| MetadataRequest::default());
    ask().await.unwrap();
    broker.shutdown().await.unwrap();
    // The last tasks of the broker end soon after the shutdown.
    let error = router.retry(|| async { ask().await.err().ok_or(()) }, |()| true).await.unwrap();
    assert!(error.to_string().ends_with("the broker has stopped"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_broker_has_coordinators_whatever_its_default_replication_factor() {
    let broker = Broker::builder().ephemeral().setting("default.replication.factor", "3").start().await.unwrap();
    let [_, client] = routers(&broker).await;
    for coordinator in [Destination::Group("g"), Destination::Transaction("t")] {
        assert_eq!(client.find(coordinator).await, Ok(broker.config().node_id.0));
    }
}
