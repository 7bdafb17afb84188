use klamm::broker::Broker;
use rskafka::client::ClientBuilder;
use rskafka::client::partition::{Compression, UnknownTopicHandling};
use rskafka::record::Record;

#[tokio::test]
async fn an_order_arrives() -> Result<(), Box<dyn std::error::Error>> {
    let broker = Broker::builder().ephemeral().topic("orders", 3).start().await?;
    let client = ClientBuilder::new(vec![broker.address()]).build().await?;
    let orders = client.partition_client("orders", 0, UnknownTopicHandling::Error).await?;

    let order =
        Record { key: None, value: Some(b"one".into()), headers: Default::default(), timestamp: Default::default() };
    orders.produce(vec![order], Compression::NoCompression).await?;
    let (records, _) = orders.fetch_records(0, 1..1_000_000, 1_000).await?;
    assert_eq!(records[0].record.value.as_deref(), Some(&b"one"[..]));
    Ok(())
}
