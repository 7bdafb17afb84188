//! Stores the records of one request with the one writer.
//!
//! Invariants:
//! * all that can be foreseen is checked before the first record is sent;
//! * records are sent by an idempotent producer, so that a failover writes none twice. Requests take turns with the producers' IDs,
//!   because a partition keeps each ID for a day.

use super::body::Packed;
use super::error::Refusal;
use super::records::{Entry, Layout};
use super::{CLIENT_ID, Ingest};
use crate::client::admin::Admin;
use crate::client::{self, Producer, ProducerIdentity, Router, record_bytes_max};
use crate::config::{Action, LogConfig};
use crate::metadata::Topic;
use crate::quota::QuotaKind;
use crate::record::{Compression, Partitioner};
use crate::security::{Operation, Resource};
use crate::server::api::{Client, Services};
use crate::tools::write::{self, Options, OverLimit, Place, Record, Target, Writer};
use crate::types::{Offset, PartitionIndex, TimestampMs, TopicId, is_internal, shortened};
use crate::wire::ErrorCode;
use axum::http::{HeaderValue, StatusCode};
use parking_lot::Mutex;
use serde::Serialize;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// The time limit of a write, counted from the end of its body. GitHub gives up after ten seconds.
const WRITE_TIMEOUT: Duration = Duration::from_secs(8);
/// The time limit of one attempt. It leaves time to retry at a new leader.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
/// A sender that is over its quota for longer gets an error. Some never retry.
const QUOTA_WAIT_MAX: Duration = Duration::from_secs(2);
/// The pool is emptied when it has more topics, so that deleted ones do not pile up.
const POOLED_TOPICS_MAX: usize = 10_000;

/// What the requests of a listener share for writing.
#[derive(Default)]
pub(super) struct Producers {
    idle: Mutex<HashMap<TopicId, Vec<ProducerIdentity>>>,
    /// Counts the requests, to spread those without keys over the partitions.
    turn: AtomicUsize,
}

/// A request whose sender may write to its topic.
pub(super) struct Write<'a> {
    pub(super) services: &'a Arc<Services>,
    pub(super) client: Client,
    pub(super) topic: Arc<Topic>,
    config: Arc<LogConfig>,
    /// The headers that each record gets.
    headers: Vec<(&'static str, HeaderValue)>,
}

/// The response, in the format of Confluent's REST Proxy.
#[derive(Serialize)]
struct Receipt<'a> {
    offsets: Vec<Outcome<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    skipped: Option<usize>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Outcome<'a> {
    Stored { partition: i32, offset: i64 },
    Skipped { error_code: u32, error: &'a str },
}

impl<'a> Write<'a> {
    pub(super) fn begin(
        services: &'a Arc<Services>,
        client: Client,
        name: &str,
        headers: Vec<(&'static str, HeaderValue)>,
    ) -> Result<Write<'a>, Refusal> {
        let forbidden = |message| Refusal::new(StatusCode::FORBIDDEN, message);
        let shown = shortened(name, 250);
        if !client.authorizer.allows(&client.principal, client.host(), Operation::Write, Resource::Topic(name)) {
            return Err(forbidden(format!(
                "{} needs Write on topic {shown}. Grant it with `klamm acl create`.",
                client.principal
            )));
        }
        if is_internal(name) || Target::check_name(name, &Options::default()).is_err() {
            return Err(forbidden(format!("Topic {name} holds the broker's own data. Write to another one.")));
        }
        let missing = || {
            Refusal::new(
                StatusCode::NOT_FOUND,
                format!("There is no topic {shown}. Create it with `klamm topic create`."),
            )
        };
        let topic = services.image().topic(name).cloned().ok_or_else(missing)?;
        let hosted = services.partitions.find(name, PartitionIndex(0)).map(|partition| partition.config().clone());
        let config =
            hosted.or_else(|_| LogConfig::resolve(&topic.configs, &services.partitions.config()).map(Arc::new));
        let config =
            config.map_err(|error| Refusal::unavailable(format!("The topic's settings are invalid: {error}.")))?;
        Ok(Write { services, client, topic, config, headers })
    }

    /// Returns the body of the response.
    pub(super) async fn run(self, ingest: &Ingest, layout: Layout, packed: Packed) -> Result<Vec<u8>, Refusal> {
        let deadline = Instant::now() + WRITE_TIMEOUT;
        let busy = |_| Refusal::unavailable("The broker is too busy to check the records. Try again.");
        self.wait_for_quota().await?;
        let mut room = timeout_at(deadline, ingest.memory.reserve(&packed)).await.map_err(busy)?;
        let (is_large, now) = (packed.is_large(), self.services.clock.now());
        let router = self.router();
        let options = Options { partitioner: Some(Partitioner::default()), ..Options::default() };
        let partitions = self.topic.partitions.len();
        let target = Target::known(
            &Admin::new(router.clone()),
            self.topic.name.as_str(),
            partitions,
            &self.config,
            now,
            options,
        );
        let parse = || {
            let began = Instant::now();
            let body = packed.unpack()?;
            self.charge(body.len(), Duration::ZERO);
            let mut records = layout.records(&body)?;
            room.shrink(body.len(), records.len());
            let headers = self.raw_headers();
            for (at, entry) in records.iter_mut().enumerate() {
                check_limits(&target, at, &entry.record(&headers, now, 0), now)
                    .or_else(|refusal| layout.skip_or_fail(entry, refusal))?;
            }
            self.charge(0, began.elapsed());
            Ok::<_, Refusal>(records)
        };
        let mut records = match is_large {
            true => {
                timeout_at(deadline, self.services.recompression.take()).await.map_err(busy)?.run_blocking(parse)?
            }
            false => parse()?,
        };
        if let Some(contract) = self.config.contract.filter(|contract| contract.action == Action::Reject) {
            let checked = self.check_contract(contract, &mut records, is_large, layout.skips_invalid);
            timeout_at(deadline, Box::pin(checked)).await.map_err(busy)??;
        }
        let kept = Vec::from_iter(records.iter().filter(|record| record.skipped_for.is_none()));
        let stored = timeout_at(deadline, self.send(&ingest.producers, router, target, &kept, now)).await;
        let places = stored.unwrap_or_else(|_| Err(uncertain("no leader has confirmed them in time")))?;
        Ok(receipt(&places, &records, layout.skips_invalid))
    }

    pub(super) fn raw_headers(&self) -> Vec<(&[u8], Option<&[u8]>)> {
        self.headers.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))).collect()
    }

    /// The request is charged as a whole, so that a quota never stops it halfway.
    fn router(&self) -> Router {
        let Client { listener, peer, authorizer, principal, .. } = &self.client;
        let client = Client {
            principal: principal.clone(),
            has_quotas: false,
            ..Client::new(listener, *peer, authorizer.clone())
        };
        self.services.clone().into_handlers().router_for(client, CLIENT_ID).with_timeout(ATTEMPT_TIMEOUT)
    }

    /// Returns how long the sender has to pause.
    fn charge(&self, bytes: usize, spent: Duration) -> Option<Duration> {
        let quotas = Some(&self.services.quotas).filter(|quotas| quotas.are_any())?;
        let (identity, now) = (self.client.identity(Some(CLIENT_ID)), self.services.clock.now());
        quotas.record(QuotaKind::Produce, identity, bytes as u64, now).max(quotas.record_time(identity, spent, now))
    }

    async fn wait_for_quota(&self) -> Result<(), Refusal> {
        match self.charge(0, Duration::ZERO) {
            Some(pause) if pause > QUOTA_WAIT_MAX => return Err(Refusal::over_quota(pause)),
            Some(pause) => sleep(pause).await,
            None => {}
        }
        Ok(())
    }

    async fn send(
        &self,
        producers: &Producers,
        router: Router,
        target: Target,
        records: &[&Entry],
        now: TimestampMs,
    ) -> Result<Vec<(i32, Offset)>, Refusal> {
        if records.is_empty() {
            return Ok(Vec::new());
        }
        let earlier = producers.idle.lock().get_mut(&self.topic.id).and_then(Vec::pop);
        let producer = Producer::resume(router, self.topic.name.as_str(), WRITE_TIMEOUT, earlier).await;
        let bytes = |entry: &&Entry| record_bytes_max(None, entry.value.as_deref(), &[] as &[(&str, _)]);
        let keyless_bytes =
            records.iter().filter(|entry| entry.key.is_none() && entry.partition.is_none()).map(bytes).sum();
        let mut writer = Writer::new(target, producer.map_err(uncertain)?.keep_places().expect_bytes(keyless_bytes));
        let (headers, keyless) = (self.raw_headers(), self.keyless_partition(producers));
        let written = async {
            for entry in records {
                writer.write(&entry.record(&headers, now, keyless)).await?;
            }
            Ok::<_, write::Error>(writer.flush().await?)
        };
        if let Err(error) = written.await {
            return Err(explain(&error, writer.sent()));
        }
        let (identity, places) = writer.into_producer().finish();
        let mut idle = producers.idle.lock();
        if idle.len() > POOLED_TOPICS_MAX {
            idle.clear();
        }
        idle.entry(self.topic.id).or_default().extend(identity);
        Ok(places)
    }

    /// Chooses a partition with a leader for the records that have no key.
    fn keyless_partition(&self, producers: &Producers) -> i32 {
        let (partitions, turn) = (&self.topic.partitions, producers.turn.fetch_add(1, Ordering::Relaxed));
        // A hash, so that requests which alternate between topics still reach all partitions of each.
        let first = crc32c::crc32c(&turn.to_le_bytes()) as usize % partitions.len();
        let mut in_turn = (first..partitions.len()).chain(0..first);
        in_turn.find(|at| partitions[*at].leader.is_some()).unwrap_or(first) as i32
    }
}

impl Entry {
    fn record<'a>(&'a self, headers: &'a [(&'a [u8], Option<&'a [u8]>)], now: TimestampMs, keyless: i32) -> Record<'a> {
        let place = self.partition.or(self.key.is_none().then_some(keyless)).map_or(Place::ByKey, Place::Chosen);
        Record { key: self.key.as_deref(), value: self.value.as_deref(), headers, timestamp: now.0, place }
    }
}

/// A refusal that concerns the whole topic, such as that of a mirror, has stored nothing. After any other, a retry finds the cause.
fn explain(error: &write::Error, sent: u64) -> Refusal {
    let of_topic = [ErrorCode::TopicAuthorizationFailed, ErrorCode::InvalidTopicException, ErrorCode::PolicyViolation];
    match error {
        write::Error::Client(refused @ client::Error::Refused(_))
            if sent == 0 && refused.error_code().is_some_and(|code| of_topic.contains(&code)) =>
        {
            Refusal::new(StatusCode::FORBIDDEN, format!("The topic takes no records: {refused}"))
        }
        error => uncertain(error),
    }
}

fn uncertain(cause: impl std::fmt::Display) -> Refusal {
    let cause = cause.to_string();
    Refusal::unavailable(format!(
        "The records may be stored in part: {}. Send them again.",
        cause.trim_end_matches('.')
    ))
}

fn check_limits(target: &Target, at: usize, record: &Record<'_>, now: TimestampMs) -> Result<(), Refusal> {
    if let Place::Chosen(index) = record.place
        && usize::try_from(index).ok().is_none_or(|index| index >= target.partitions())
    {
        let message = format!("Record {at} names partition {index}, but the topic has {}.", target.partitions());
        return Err(Refusal::new(StatusCode::NOT_FOUND, message));
    }
    target.check_limits(record, Compression::None, now).map_err(|limit| match limit {
        OverLimit::Size(_) => {
            Refusal::too_large(format!("In record {at}, {limit}. Raise that setting, or send smaller records."))
        }
        OverLimit::NoKey | OverLimit::Timestamp(..) => {
            Refusal::invalid(format!("In record {at}, {limit}. Add key or key_path to the query."))
        }
    })
}

fn receipt(places: &[(i32, Offset)], records: &[Entry], counts_skipped: bool) -> Vec<u8> {
    let mut stored =
        places.iter().map(|(partition, offset)| Outcome::Stored { partition: *partition, offset: offset.0 });
    let offsets = records.iter().filter_map(|record| match &record.skipped_for {
        Some(refusal) => Some(Outcome::Skipped { error_code: refusal.error_code, error: &refusal.message }),
        None => stored.next(),
    });
    let receipt =
        Receipt { offsets: offsets.collect(), skipped: counts_skipped.then_some(records.len() - places.len()) };
    let mut body = serde_json::to_vec(&receipt).expect("numbers and text can be written as JSON");
    body.push(b'\n');
    body
}
