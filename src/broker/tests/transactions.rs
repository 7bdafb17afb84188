//! Transactions whose coordinator has a follower. It only fetches when a test lets it.

use super::flush::{partition, until};
use super::*;
use crate::coordinator::Unavailable;
use crate::coordinator::transaction::{ProducerIdAndEpoch, TransactionError, TransactionProtocol};
use crate::partition::{Bound, Fetcher, Partition, Read};
use crate::record::TransactionEnd;
use crate::types::{Offset, ProducerId, Sequence, TRANSACTIONS_TOPIC, TransactionalId};

/// The first version of Produce that adds partitions to transactions.
const PRODUCE_ADDS: (i16, i16) = (0, 12);
const ID: &str = "one";

/// A broker, and a producer that may start a transaction in the topic `orders`.
async fn start_transactional(data: &tempfile::TempDir, log_timeout: Duration) -> (Broker, ProducerIdAndEpoch) {
    let mut config = config(data);
    config.transactions.log_timeout = log_timeout;
    let broker = start_with_a_silent_replica(config, &[("orders", &[1]), (TRANSACTIONS_TOPIC, &[1, 2])]).await;
    let (transactions, id) = (broker.broker_services().transactions.clone(), TransactionalId::from(ID));
    until("there is a coordinator", || transactions.describe(&id).is_ok()).await;
    let begin = transactions.begin(&id, 60_000, None, Some(ProducerId(7)));
    let producer = replicated(&broker, begin).await.unwrap();
    (broker, producer)
}

fn end_of(partition: &Partition) -> Offset {
    partition.positions().log_end.offset
}

/// Makes the follower fetch until `work` is done.
async fn replicated<T>(broker: &Broker, work: impl Future<Output = T>) -> T {
    let log = partition(broker, TRANSACTIONS_TOPIC);
    let fetcher = Fetcher { id: BrokerId(2), epoch: None };
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            biased;
            done = &mut work => return done,
            () = tokio::time::sleep(Duration::from_millis(1)) => {}
        }
        let read = Read { bound: Bound::LogEnd, ..Read::own(end_of(&log), 1) };
        log.read_for_follower(&read, fetcher, Offset::ZERO).unwrap();
    }
}

fn first_batch(producer: ProducerIdAndEpoch) -> Vec<u8> {
    let mut batch = BatchBuilder::new(Offset::ZERO).producer(producer.id, producer.epoch, Sequence(0)).transactional();
    batch.append(Clock::system().now(), None, Some(b"x"), &[]);
    let data = PartitionProduceData::default().with_index(0).with_records(Some(batch.build()));
    let topic = TopicProduceData::default()
        .with_name(WireName(StrBytes::from_static_str("orders")))
        .with_partition_data(vec![data]);
    let request = ProduceRequest::default()
        .with_transactional_id(Some(StrBytes::from_static_str(ID).into()))
        .with_acks(1)
        .with_timeout_ms(1000)
        .with_topic_data(vec![topic]);
    frame(PRODUCE_ADDS, 1, &request)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_batch_of_a_transaction_waits_for_the_replicas_of_the_coordinator() {
    let data = tempfile::tempdir().unwrap();
    let (broker, producer) = start_transactional(&data, Duration::from_secs(30)).await;
    let (log, orders) = (partition(&broker, TRANSACTIONS_TOPIC), partition(&broker, "orders"));
    let before = end_of(&log);
    let mut stream = connect(&broker).await;
    stream.write_all(&first_batch(producer)).await.unwrap();
    until("the coordinator has the partition", || end_of(&log) > before).await;
    assert_eq!(end_of(&orders), Offset(0));
    let (_, body) = replicated(&broker, answer(&mut stream)).await;
    assert_eq!((produced(body), end_of(&orders)), ((NONE, 0), Offset(1)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_ends_even_if_its_producer_gets_no_response_in_time() {
    let data = tempfile::tempdir().unwrap();
    let (broker, producer) = start_transactional(&data, Duration::from_secs(1)).await;
    let orders = partition(&broker, "orders");
    let mut stream = connect(&broker).await;
    stream.write_all(&first_batch(producer)).await.unwrap();
    replicated(&broker, answer(&mut stream)).await;
    let (transactions, id) = (&broker.broker_services().transactions, TransactionalId::from(ID));
    let now = tokio::time::Instant::now();
    let ended = transactions.end(&id, producer, TransactionEnd::Commit, TransactionProtocol::V2, None, now).await;
    assert_eq!(ended, Err(TransactionError::Unavailable(Unavailable::NotAvailable)));
    assert_eq!(end_of(&orders), Offset(1), "another coordinator could still abort the transaction");
    replicated(&broker, until("the partition has the marker", || end_of(&orders) == Offset(2))).await;
}
