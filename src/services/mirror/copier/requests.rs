//! The requests to a broker of the source. They change no state, so that several brokers can be asked at a time.

use super::partition_copy::{Located, Origin, PartitionCopy};
use crate::client::admin::partition_key;
use crate::client::{Connection, Error, topic_name};
use crate::config::Mirrored;
use crate::mirror::link::Source;
use crate::mirror::problem::Problem;
use crate::mirror::source::{self, SourceImage, SourceLeader};
use crate::partition::Partition;
use crate::record::BatchInfo;
use crate::replication::{Key, OffsetQuery, list_offsets};
use crate::runtime::on_blocking_pool;
use crate::types::{BrokerId, Offset, TimestampMs};
use crate::wire::ErrorCode;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{FetchRequest, FetchResponse, MetadataRequest};
use std::collections::BTreeSet;
use std::sync::Arc;

const CONSUMER: BrokerId = BrokerId(-1);
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

pub(super) enum Request {
    Locate(Vec<Wanted>),
    Fetch(Box<FetchRequest>),
}

/// A partition to locate.
pub(super) struct Wanted {
    pub(super) key: Key,
    partition: Arc<Partition>,
    mirrored: Arc<Mirrored>,
    leader: SourceLeader,
    start_time: Option<TimestampMs>,
}

pub(super) enum Response {
    Located(Vec<(Key, Result<Ends, Problem>)>),
    Fetched(Box<FetchResponse>),
}

/// The offsets of a partition at the source, and the header of its last batch here.
pub(super) type Ends = (Located, Option<BatchInfo>);

/// The high watermarks of partitions at the source.
pub(super) struct ListedEnds {
    pub(super) sent_at: TimestampMs,
    pub(super) ends: Vec<(Key, Offset)>,
}

/// The way to a broker of the source.
pub(super) struct Route {
    pub(super) source: Arc<Source>,
    pub(super) broker: i32,
    pub(super) connection: Option<Connection>,
    pub(super) has_topic_ids: bool,
}

impl Wanted {
    pub(super) fn new(key: Key, copy: &PartitionCopy, origin: Origin) -> Wanted {
        Wanted {
            key,
            partition: copy.partition.clone(),
            mirrored: copy.mirrored.clone(),
            leader: origin.leader,
            start_time: copy.start_time(),
        }
    }
}

/// Sends a request, and returns the connection with the response.
pub(super) async fn send(route: Route, request: Request) -> Result<(Connection, Response), Problem> {
    let mut connection = match route.connection {
        Some(connection) => connection,
        None => Box::pin(source::connect(&route.source.cluster, route.broker)).await?,
    };
    connection.reuse_memory();
    if route.has_topic_ids {
        connection.use_topic_ids();
    }
    let response = match request {
        Request::Locate(wanted) => Box::pin(locate(&mut connection, wanted)).await,
        Request::Fetch(request) => connection.ask(|_| *request).await.map(Box::new).map(Response::Fetched),
    };
    Ok((connection, response.map_err(|error| Problem::BrokerUnreachable(route.broker, error))?))
}

/// Uses other connections than the fetches, which a quota may have muted. The result lacks the partitions that fail.
pub(super) async fn list_ends(source: Arc<Source>, wanted: Vec<Wanted>, sent_at: TimestampMs) -> ListedEnds {
    let name = |one: &Wanted| partition_key(one.partition.topic_partition());
    let leaders = wanted.iter().map(|one| (name(one), one.leader.broker)).collect();
    let ranges = source.cluster.admin().offset_ranges(&leaders).await.found;
    let ends = wanted.iter().filter_map(|one| Some((one.key, Offset(ranges.get(&name(one))?.end))));
    ListedEnds { sent_at, ends: ends.collect() }
}

async fn locate(connection: &mut Connection, wanted: Vec<Wanted>) -> Result<Response, Error> {
    let starts = ask_offsets(connection, &wanted, |_| EARLIEST).await?;
    // Before the offsets by time, so that no record arrives unnoticed between the two.
    let ends = ask_offsets(connection, &wanted, |_| LATEST).await?;
    let firsts = if wanted.iter().any(|one| one.start_time.is_some()) {
        ask_offsets(connection, &wanted, |one| one.start_time.map_or(EARLIEST, |time| time.0)).await?
    } else {
        starts.clone()
    };
    // ListOffsets has no topic ids, and neither has Fetch before Kafka 3.1.
    let names: BTreeSet<&str> = wanted.iter().map(|one| one.partition.topic_partition().topic.as_str()).collect();
    let topics = names.into_iter().map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(name))));
    let request = MetadataRequest::default().with_topics(Some(topics.collect())).with_allow_auto_topic_creation(false);
    let image = SourceImage::from(connection.ask(|_| request).await?);
    let ends_of = move |at: usize, one: &Wanted| {
        let (start, end) = starts[at]?.zip(ends[at]?).ok_or(ErrorCode::OffsetNotAvailable)?;
        image.original(one.partition.topic_partition().topic.as_str(), &one.mirrored).ok_or(Problem::Missing)?;
        let last = one.partition.last_batch().map_err(|error| Problem::Storage(error.to_string()))?;
        Ok((Located { start, first: firsts[at]?.unwrap_or(end).max(start), end }, last))
    };
    let all = move || wanted.iter().enumerate().map(|(at, one)| (one.key, ends_of(at, one))).collect();
    Ok(Response::Located(on_blocking_pool(all).await))
}

async fn ask_offsets(
    connection: &mut Connection,
    wanted: &[Wanted],
    timestamp: fn(&Wanted) -> i64,
) -> Result<Vec<Result<Option<Offset>, ErrorCode>>, Error> {
    let queries: Vec<_> = wanted
        .iter()
        .map(|one| OffsetQuery {
            partition: one.partition.topic_partition(),
            epoch: one.leader.epoch,
            timestamp: timestamp(one),
        })
        .collect();
    list_offsets(connection, CONSUMER, &queries).await
}
