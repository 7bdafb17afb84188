//! Appends the schema registry's records to `_schemas`, if the log still ends where the registry expects.

use crate::api::Services;
use crate::partition::{Acks, AppendError, LeaderBatch};
use crate::record::{BatchBuilder, BatchInfo};
use crate::runtime::on_blocking_pool;
use crate::types::{Offset, PartitionIndex};
use crate::wire::ErrorCode;
use crate::wire::extensions::schemas::{Appended, ConditionalAppend, SCHEMAS_TOPIC};
use std::time::Duration;
use tokio::time::Instant;

const COMMIT_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) async fn append(services: &Services, request: ConditionalAppend) -> Result<Appended, ErrorCode> {
    if request.records.is_empty() {
        return Err(ErrorCode::InvalidRequest);
    }
    Ok(append_at_end(services, request).await)
}

async fn append_at_end(
    services: &Services,
    ConditionalAppend { topic_id, end, records }: ConditionalAppend,
) -> Appended {
    let topic = services
        .partitions
        .hosted()
        .topic_by_id(topic_id)
        .filter(|topic| topic.name.as_str() == SCHEMAS_TOPIC)
        .cloned();
    let Some(partition) = topic.and_then(|topic| topic.partition(PartitionIndex(0)).ok().cloned()) else {
        return Appended::Outdated;
    };
    let (now, epoch) = (services.clock.now(), partition.leadership().epoch);
    let mut builder = BatchBuilder::new(Offset::ZERO);
    for (key, value) in &records {
        builder.append(now, Some(key.as_bytes()), value.as_deref().map(str::as_bytes), &[]);
    }
    let log = partition.clone();
    let appended = on_blocking_pool(move || {
        let bytes = builder.build();
        let info = BatchInfo::parse_header(&bytes).expect("the batch was just built");
        log.append_at(end, &mut [LeaderBatch::new(&bytes[..], info)], now)
    });
    match appended.await {
        Ok(()) => {}
        Err(AppendError::NotLeader | AppendError::EndsElsewhere) => return Appended::Outdated,
        Err(error) => return Appended::Refused(error.to_string()),
    }
    let deadline = Instant::now() + COMMIT_TIMEOUT;
    let acknowledged = partition.wait_until_acknowledged(end.plus(records.len() as i64), Acks::All, deadline).await;
    // Under another leader, these offsets may have got other records.
    if acknowledged.is_ok() && partition.leadership().epoch == epoch { Appended::Committed } else { Appended::Unknown }
}
