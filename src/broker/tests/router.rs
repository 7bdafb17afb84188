//! The router of a broker, beside that of a client.

use super::*;
use crate::client::{Cluster, Destination, Error as ClientError, Router, Settings, text, topic_name};
use crate::server::api::Client;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, FindCoordinatorRequest, MetadataRequest};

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
    assert_eq!(create(&services.router_for(anonymous, "test")).await, ErrorCode::TopicAuthorizationFailed.code());
    assert_eq!(create(&services.router).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_need_a_connection_or_another_version_are_not_supported_in_process() {
    let broker = Broker::builder().ephemeral().start().await.unwrap();
    let router = &broker.services.router;
    let here = Destination::AnyBroker;
    let errors = [
        router.ask(here, |_| ProduceRequest::default()).await.unwrap_err(),
        router.ask(here, |_| FetchRequest::default()).await.unwrap_err(),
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
