//! Reads `_schemas` from its leader, up to its present end.
//!
//! Invariant: the state continues only within one leader epoch, and without a gap. Otherwise the topic is read again, because an unclean
//! election may have replaced records, or compaction removed a tombstone.

use crate::client::admin::{Admin, BatchRead, ask_each};
use crate::client::{Destination, Error, Isolation, topic_name};
use crate::config::Mirrored;
use crate::runtime::logging::warn;
use crate::runtime::{on_blocking_pool, spawn};
use crate::server::api::Services;
use crate::types::{LeaderEpoch, Offset, TopicId};
use crate::wire::extensions::schemas::SCHEMAS_TOPIC;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use klamm_registry::State;
use klamm_services::recovery::query::Query;
use parking_lot::Mutex;
use std::ops::ControlFlow;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

const BROKER_TIMEOUT: Duration = Duration::from_secs(3);
const FETCH_BYTES: i32 = 1 << 20;

pub(super) struct Reader {
    services: Arc<Services>,
    last: Arc<Mutex<Snapshot>>,
    /// The first `_schemas` that this broker has read. Apache Kafka's controllers do not note a deletion.
    first_topic: OnceLock<TopicId>,
    /// When the last read began, and its result. Requests that came before it share it.
    reading: tokio::sync::Mutex<Option<(Instant, Result<(), Error>)>>,
}

#[derive(Clone, Default)]
pub(super) struct Snapshot {
    pub(super) state: Arc<State>,
    /// `None` without the topic.
    pub(super) position: Option<Position>,
}

/// The end of the records in a state.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) topic_id: TopicId,
    pub(super) leader: i32,
    epoch: LeaderEpoch,
    /// The log start. A state must not outlive its records.
    start: Offset,
    pub(super) end: Offset,
}

impl Reader {
    pub(super) fn new(services: Arc<Services>) -> Reader {
        Reader { services, last: Arc::default(), first_topic: OnceLock::new(), reading: tokio::sync::Mutex::default() }
    }

    pub(super) fn last(&self) -> Snapshot {
        self.last.lock().clone()
    }

    /// The events after which records or serializers can have ids that the topic lacks. A move of the data directory is none.
    pub(super) fn skip_causes(&self, Position { topic_id, start, .. }: Position) -> Vec<String> {
        let image = self.services.image();
        let copy = image.topic(SCHEMAS_TOPIC).and_then(|topic| Mirrored::from_configs(&topic.configs));
        let replaced = self.first_topic.get().filter(|first| **first != topic_id).map(ToString::to_string);
        let has_mirror = !self.services.config.mirrors.is_empty()
            || image.topics().any(|topic| topic.configs.contains_key(Mirrored::STATE));
        let causes = [
            image.first_producer_id_after_restore().map(|first| format!("restore {}", first.0)),
            image.deleted_schemas().map(str::to_owned).or(replaced).map(|topic| format!("deletion of {topic}")),
            (start > Offset::ZERO).then(|| format!("trim to {start}")),
            // A copy takes no schema before its promotion.
            copy.as_ref().map(|copy| format!("promotion in epoch {}", copy.first_epoch.0)),
            (has_mirror && copy.is_none()).then(|| "mirror".into()),
        ];
        // A mirror also copies the causes of its source.
        causes.into_iter().flatten().map(|cause| format!("{cause} in {}", image.cluster_id)).collect()
    }

    /// A state with all records that were committed before the call. The read continues if the caller gives up.
    pub(super) async fn catch_up(self: &Arc<Self>) -> Result<Snapshot, Error> {
        let (reader, asked_at) = (self.clone(), Instant::now());
        let read = spawn(async move {
            let mut reading = reader.reading.lock().await;
            match &*reading {
                Some((began, result)) if *began > asked_at => result.clone(),
                _ => reading.insert((Instant::now(), reader.read().await)).1.clone(),
            }
        });
        read.await.map_err(|error| Error::Usage(error.to_string()))?.map(|()| self.last.lock().clone())
    }

    async fn read(&self) -> Result<(), Error> {
        let Some(topic) = self.services.image().topic(SCHEMAS_TOPIC).cloned() else {
            *self.last.lock() = Snapshot::default();
            return self.check_absence().await;
        };
        let unavailable = || Error::Usage("it has no leader that responds".into());
        let led = topic.partitions.first().and_then(|first| Some((first.leader?.0, first.leader_epoch)));
        let (leader, epoch) = led.ok_or_else(unavailable)?;
        let partition = (SCHEMAS_TOPIC.to_owned(), 0);
        let ranges = self.admin().offset_ranges(&[(partition.clone(), leader)].into()).await.complete()?;
        let offsets = ranges.get(&partition).ok_or_else(unavailable)?;
        let at = |end| Position { topic_id: topic.id, leader, epoch, start: Offset(offsets.start), end };
        let known = self.last.lock().position.filter(|known| *known == at(known.end));
        if let Some(known) = known.filter(|known| (offsets.start..=offsets.end).contains(&known.end.0))
            && self.apply(&self.last, known, Offset(offsets.end)).await?
        {
            return Ok(());
        }
        let start = at(Offset(offsets.start));
        self.first_topic.get_or_init(|| topic.id);
        let new = Arc::new(Mutex::new(Snapshot { state: Arc::default(), position: Some(start) }));
        self.apply(&new, start, Offset(offsets.end)).await?;
        std::mem::swap(&mut *self.last.lock(), &mut *new.lock());
        Ok(())
    }

    /// Applies the records from a position up to `end`. Returns `false` if the state that serves requests meets a gap.
    async fn apply(&self, target: &Arc<Mutex<Snapshot>>, mut position: Position, end: Offset) -> Result<bool, Error> {
        let (partition, accepts_gaps) = ((SCHEMAS_TOPIC.to_owned(), 0), !Arc::ptr_eq(target, &self.last));
        while position.end < end {
            let read = BatchRead {
                partition: &partition,
                offset: position.end.0,
                bytes_max: FETCH_BYTES,
                isolation: Isolation::ReadCommitted,
            };
            let chunk = self.check_after_failure(position, self.admin().fetch_at(read).await).await?;
            let chunk = chunk.ok_or_else(|| {
                Error::Usage(format!("offset {} is in an open transaction, or was just deleted", position.end))
            })?;
            let (from, target) = (std::mem::replace(&mut position.end, Offset(chunk.next_offset)), target.clone());
            let apply = move || {
                let mut count = 0;
                chunk.each(|_, _, _| {
                    count += 1;
                    ControlFlow::Continue(())
                })?;
                if !accepts_gaps && from.plus(count) != position.end {
                    return Ok(false);
                }
                let mut target = target.lock();
                target.position = Some(position);
                let state = Arc::make_mut(&mut target.state);
                let applied = chunk.each(|offset, _, record| {
                    if let Err(error) = state.apply(offset.0, record.key.unwrap_or_default(), record.value) {
                        warn!(topic = SCHEMAS_TOPIC, %offset, %error, "schema registry skips a record; if a schema is missing, register it again");
                    }
                    ControlFlow::Continue(())
                });
                applied.map(|()| true)
            };
            if !self.check_after_failure(Position { end: from, ..position }, on_blocking_pool(apply).await).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The leader sends records without reading them, so it must be told to look for damage.
    async fn check_after_failure<T>(&self, at: Position, read: Result<T, Error>) -> Result<T, Error> {
        if read.as_ref().is_err_and(|error| !matches!(error, Error::Unreachable { .. } | Error::Refused(_))) {
            let router = self.services.router.with_timeout(BROKER_TIMEOUT);
            let _ = Query::Check((SCHEMAS_TOPIC.into(), 0), at.end).ask::<()>(&router, at.leader).await;
        }
        read
    }

    /// Another broker may have just created the topic, and acknowledged a schema.
    async fn check_absence(&self) -> Result<(), Error> {
        let router = &self.services.router.with_timeout(BROKER_TIMEOUT);
        let ask = |broker| async move {
            let topic = MetadataRequestTopic::default().with_name(Some(topic_name(SCHEMAS_TOPIC)));
            let request =
                MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
            Ok(router.ask(Destination::Broker(broker), |_| request).await?.topics)
        };
        let others = router.brokers().into_iter().filter(|broker| *broker != self.services.config.node_id.0);
        let is_absent =
            ask_each(others.collect(), ask).await.complete()?.iter().all(|topic| topic.partitions.is_empty());
        if is_absent { Ok(()) } else { Err(Error::Usage("this broker has outdated metadata".into())) }
    }

    fn admin(&self) -> Admin {
        Admin::new(self.services.router.with_timeout(BROKER_TIMEOUT))
    }
}
