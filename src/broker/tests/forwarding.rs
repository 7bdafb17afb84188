//! Requests that a broker cannot forward to the controller.

use crate::Broker;
use crate::client::{Destination, quorum_request, topic_name};
use crate::kraft::membership::Requester;
use crate::server::api::{ClusterAccess, ControllerRoute, Forwarder, Handlers};
use crate::wire::ErrorCode;
use crate::wire::api::NodeRole;
use bytes::Bytes;
use futures_util::future::{BoxFuture, ready};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, ListPartitionReassignmentsRequest};
use std::sync::Arc;

struct NoController;

impl Forwarder for NoController {
    fn forward<'a>(&'a self, _: Bytes, _: &'a Requester<'_>) -> BoxFuture<'a, Result<Bytes, ErrorCode>> {
        Box::pin(ready(Err(ErrorCode::NotController)))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_controller_a_request_times_out_with_its_reason_and_changes_nothing() {
    let broker = Broker::builder().ephemeral().topic("old", 1).start().await.unwrap();
    let access = ClusterAccess {
        role: NodeRole::Broker,
        membership: broker.services.membership.clone(),
        to_controller: ControllerRoute::Forwarded(Arc::new(NoController)),
    };
    let handlers =
        Handlers::new(broker.config.clone(), broker.services.clock.clone(), broker.partitions.clone(), access);
    let router = &handlers.router;
    let timed_out = ErrorCode::RequestTimedOut.code();

    let topic =
        CreatableTopic::default().with_name(topic_name("new")).with_num_partitions(1).with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]);
    let created = router.ask(Destination::Controller, |_| request).await.unwrap().topics.remove(0);
    assert_eq!(created.error_code, timed_out);
    assert!(created.error_message.as_deref().unwrap().contains("active controller"), "{created:?}");

    let request = DeleteTopicsRequest::default().with_topic_names(vec![topic_name("old")]);
    let deleted = router.ask_in_version(Destination::Controller, 5, request).await.unwrap();
    assert_eq!(deleted.responses[0].error_code, timed_out);

    let listed = router.ask(Destination::Controller, |_| ListPartitionReassignmentsRequest::default()).await;
    assert_eq!(listed.unwrap().error_code, timed_out);
    assert_eq!(router.ask(Destination::Controller, |_| quorum_request()).await.unwrap().error_code, timed_out);

    let image = broker.services.image();
    assert!(image.topic("old").is_some() && image.topic("new").is_none());
}
