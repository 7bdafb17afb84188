//! Resetting a test broker while it runs.

use super::admin::{ask, commit};
use super::*;
use crate::coordinator::{
    Claim, GroupError, HeartbeatAction, HeartbeatRequest, JoinRequest, Protocol, Stability, Unavailable,
};
use crate::types::{Generation, OFFSETS_TOPIC, PartitionIndex, TRANSACTIONS_TOPIC, TopicName, TopicPartition};

async fn reset(broker: &Broker, host: &str, header: &str) -> (u16, String) {
    let request = format!("POST /api/v1/dev/reset HTTP/1.1\r\nHost: {host}\r\n{header}Connection: close\r\n\r\n");
    let (code, _, body) = ask(broker, &request).await;
    (code, body)
}

const WANTED: &str = "X-Requested-By: a test\r\n";

async fn offset_in(broker: &Broker, topic: &str) -> (i16, i64) {
    let mut stream = connect(broker).await;
    stream.write_all(&produce(1, topic, 1, 1000, "a")).await.unwrap();
    produced(answer(&mut stream).await.1)
}

/// Joins a group that waits for other members.
async fn join(broker: &Broker) -> Option<GroupError> {
    let request = JoinRequest {
        member_id: "".into(),
        instance_id: None,
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
        rebalance_timeout: Duration::from_secs(60),
        session_timeout: Duration::from_secs(60),
        protocol_type: "consumer".into(),
        protocols: vec![Protocol { name: "range".into(), metadata: Bytes::new() }],
        takes_id_first: false,
        may_skip_assignment: false,
        reason: None,
    };
    broker.broker_services().groups.join(&"g".into(), request).await.error
}

/// A heartbeat of the new consumer protocol.
fn heartbeat(action: HeartbeatAction) -> HeartbeatRequest {
    let joins = action == HeartbeatAction::Join;
    HeartbeatRequest {
        member_id: "m".into(),
        action,
        instance: None,
        rack: None,
        rebalance_timeout: joins.then_some(Duration::from_secs(60)),
        topics: joins.then(|| ["orders".into()].into()),
        expression: None,
        assignor: None,
        owned: joins.then(Default::default),
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_broker_has_its_initial_topics_and_clients_continue() {
    let builder = Broker::builder().ephemeral().setting("group.initial.rebalance.delay.ms", 60_000);
    let broker = builder.topic("orders", 3).topic("payments", None).start().await.unwrap();
    let (groups, transactions) = (&broker.broker_services().groups, &broker.broker_services().transactions);
    let orders = TopicPartition { topic: TopicName::new("orders").unwrap(), partition: PartitionIndex(0) };
    broker.create_topic(TRANSACTIONS_TOPIC, Some(1)).await.unwrap();
    transactions.host().await;
    let producer = transactions.begin(&"t".into(), 60_000, None, Some(crate::types::ProducerId(7))).await.unwrap();
    for round in 0..20 {
        broker.create_topic("other", None).await.unwrap();
        broker.create_topic(OFFSETS_TOPIC, Some(1)).await.unwrap();
        commit(&broker, "g", "orders", 1).await;
        let joined = groups
            .consumer_group_heartbeat(&"consumers".into(), heartbeat(HeartbeatAction::Join), |_| true)
            .await
            .unwrap();
        transactions.add_partitions(&"t".into(), producer, std::slice::from_ref(&orders)).await.unwrap();
        assert_eq!(offset_in(&broker, "orders").await, (NONE, 0), "in round {round}");
        let (refusal, ()) = tokio::join!(join(&broker), async {
            let is_there = || groups.describe(&"g".into()).unwrap().is_some_and(|group| !group.members.is_empty());
            flush::until("nobody joined", is_there).await;
            broker.reset().await.unwrap();
        });
        assert_eq!(refusal, Some(GroupError::Unavailable(Unavailable::NotCoordinator)), "waiting members get an error");
        let image = broker.services.image();
        let topics: Vec<_> = image.topics().map(|topic| (topic.name.as_str(), topic.partitions.len())).collect();
        assert_eq!(topics, [(TRANSACTIONS_TOPIC, 1), ("orders", 3), ("payments", 1)]);
        let transaction = transactions.describe(&"t".into()).unwrap().unwrap();
        assert_eq!((transaction.producer, transaction.partitions.len()), (producer, 0));
        assert_eq!(groups.describe(&"g".into()), Err(GroupError::Unavailable(Unavailable::NotCoordinator)));
        // The member looks up the coordinator again, which creates the topic.
        broker.create_topic(OFFSETS_TOPIC, Some(1)).await.unwrap();
        groups.host();
        let refusal = groups
            .consumer_group_heartbeat(&"consumers".into(), heartbeat(HeartbeatAction::Stay(joined.epoch)), |_| true)
            .await
            .unwrap_err();
        assert_eq!(refusal.error, GroupError::UnknownMember);
        let claim = Claim { member_id: "m".into(), instance_id: None, generation: Generation(joined.epoch.0) };
        assert_eq!(
            groups.commit(&"consumers".into(), &claim, crate::coordinator::Committers::All, Vec::new(), || {}).await,
            Err(GroupError::UnknownMember)
        );
        broker.reset().await.unwrap();
    }
    // Offsets committed after the reset survive the deletion of the old topics.
    broker.create_topic(OFFSETS_TOPIC, Some(1)).await.unwrap();
    commit(&broker, "g", "orders", 1).await;
    let known = groups.offsets(&"g".into(), &[orders], Stability::AsIs).await.unwrap();
    assert!(matches!(&known[..], [Ok(Some(_))]), "{known:?}");
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn only_ephemeral_brokers_can_be_reset_and_not_by_other_sites() {
    let broker = Broker::builder().ephemeral().topic("t", 1).start().await.unwrap();
    assert_eq!(offset_in(&broker, "t").await, (NONE, 0));
    assert_eq!(reset(&broker, "localhost", "").await.0, 403, "a browser sends such a request for any site");
    assert_eq!(reset(&broker, "example.com", WANTED).await.0, 403, "the host name may belong to an attacker");
    let preflight = "OPTIONS /api/v1/dev/reset HTTP/1.1\r\nHost: localhost\r\nOrigin: http://example.com\r\n\
                     Access-Control-Request-Method: POST\r\nAccess-Control-Request-Headers: x-requested-by\r\n\
                     Connection: close\r\n\r\n";
    let (code, head, _) = ask(&broker, preflight).await;
    assert!(code == 405 && !head.to_lowercase().contains("access-control"), "{code} {head}");
    assert_eq!(offset_in(&broker, "t").await, (NONE, 1));
    assert_eq!(reset(&broker, "localhost", WANTED).await, (204, String::new()));
    assert_eq!(offset_in(&broker, "t").await, (NONE, 0));
    broker.shutdown().await.unwrap();

    let data = tempfile::tempdir().unwrap();
    let broker = Broker::start(admin::config_with_admin(&data, "127.0.0.1:0")).await.unwrap();
    create(&broker, "t", &[]).await;
    let refused = (409, "only a single ephemeral broker can be reset\n".to_owned());
    assert_eq!(reset(&broker, "localhost", WANTED).await, refused);
    assert!(broker.reset().await.is_err());
    assert_eq!(offset_in(&broker, "t").await, (NONE, 0));
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_temporary_broker_with_the_voter_of_a_compose_file_can_be_reset() {
    let builder = Broker::builder()
        .ephemeral()
        .listen("PLAINTEXT://0.0.0.0:0,CONTROLLER://:0")
        .advertise("127.0.0.1")
        .setting("controller.listener.names", "CONTROLLER")
        .setting("controller.quorum.voters", "1@kafka.invalid:9093");
    let broker = builder.topic("orders", 1).start().await.unwrap();
    assert_eq!(broker.bound().len(), 1, "the controller's listener is closed");
    broker.reset().await.unwrap();
    broker.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_coordinator_sends_no_client_away_while_it_opens_its_new_topic() {
    let broker = Broker::builder().ephemeral().start().await.unwrap();
    let is_loaded = || {
        let is_named = broker.services.image().topic(OFFSETS_TOPIC).is_some();
        let described = broker.broker_services().groups.describe(&"g".into());
        assert!(!is_named || described != Err(GroupError::Unavailable(Unavailable::NotCoordinator)));
        described.is_ok()
    };
    let (created, ()) =
        tokio::join!(broker.create_topic(OFFSETS_TOPIC, Some(200)), flush::until("no group is loaded", is_loaded));
    created.unwrap();
}
