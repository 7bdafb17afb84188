//! Selects the dead letters of a topic for a redrive, by the rules of [`crate::tools::redrive`], and stores which of them were sent.
//!
//! Invariant: conditions apply to the stored bytes, as in `klamm redrive`, so they are rejected where records are masked or hidden.

use super::conditions::FILTERS_MAX;
use super::origins::Origins;
use super::outcomes::{Outcome, Outcomes};
use super::presenter::Presenter;
use super::read::{READ_BYTES, each_record, find_partition, read_header, with_record};
use super::record::RecordContent;
use super::send::message_bytes_max;
use crate::client::admin::{Commits, partition_key};
use crate::http::console::address::Fields;
use crate::http::console::groups;
use crate::http::console::partition::AnyPartition;
use crate::http::console::request::PageRequest;
use crate::http::console::topics::find;
use crate::http::error::HttpError;
use crate::record::{RecordView, partition_of};
use crate::security::{Operation, Resource};
use crate::tools::filter::Filter;
use crate::tools::redrive::{self, ABORTED, GROUP, Origin, Progress, TOO_EXPENSIVE, TOO_LARGE, TOO_MANY_MISSING};
use crate::types::{Offset, PartitionIndex, TimestampMs, TopicName};
use axum::http::StatusCode;
use futures_util::FutureExt;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// Of the conditions of all partitions together.
const WEIGHT_MAX: usize = 30 * Filter::WEIGHT_MAX;

/// A dead letter that a redrive selects.
pub(super) enum Selected {
    Letter(Letter),
    /// It cannot be sent, for this reason.
    Skipped(&'static str),
    /// Its transaction, or that of its record, may be open. It is left for a later redrive, with those after it in its partition.
    Pending,
    /// It is left for a later redrive, because its topic no longer exists.
    MissingTopic(String),
}

/// A record to send.
pub(super) struct Letter {
    pub(super) topic: String,
    pub(super) partition: PartitionIndex,
    pub(super) content: RecordContent,
    /// Whether the viewer may see the content.
    pub(super) is_visible: bool,
}

/// A partition of dead letters, and what was sent from it.
pub(super) struct Source {
    pub(super) partition: AnyPartition,
    pub(super) progress: Progress,
    /// The missing topics that a scan has found.
    missing: BTreeSet<String>,
}

/// The dead letters that the fields `where`, `to` and `again` select.
pub(super) struct Selection<'a> {
    request: &'a PageRequest,
    topic: &'a str,
    pub(super) conditions: Vec<String>,
    filters: Vec<Filter>,
    to: Option<&'a str>,
    includes_sent: bool,
    origins: RefCell<Origins>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(
        request: &'a PageRequest,
        topic: &'a str,
        fields: &'a Fields,
    ) -> Result<Selection<'a>, HttpError> {
        let conditions: Vec<String> =
            fields.all("where").map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned).collect();
        if conditions.len() > FILTERS_MAX {
            return Err(HttpError::invalid("where", format!("Enter at most {FILTERS_MAX} conditions.")));
        }
        if !conditions.is_empty() {
            Presenter::new(request, topic).check_unchanged("select them by conditions")?;
        }
        let filters = conditions.iter().map(|text| Filter::parse(text)).collect::<Result<_, _>>();
        let to = Some(fields.get("to").trim()).filter(|to| !to.is_empty());
        if to == Some(topic) {
            return Err(HttpError::invalid("to", "Dead letters cannot be sent to their own topic."));
        }
        to.map(|to| find(request, to, Operation::Write)).transpose().map_err(|error| error.in_field("to"))?;
        let filters = filters.map_err(|error| HttpError::invalid("where", error))?;
        let selection = Selection {
            request,
            topic,
            conditions,
            filters,
            to,
            includes_sent: !fields.get("again").is_empty(),
            origins: RefCell::default(),
        };
        selection.check_masks(topic).map(|_| selection)
    }

    /// Rejects a redrive that could reveal hidden or masked content of a topic. Returns whether the viewer may see its records as they are.
    fn check_masks(&self, topic: &str) -> Result<bool, HttpError> {
        let presenter = Presenter::new(self.request, topic);
        if !self.filters.is_empty() {
            presenter.check_unchanged("select them by conditions")?;
        }
        if self.to.is_some() {
            presenter.check_unmasked("send them to another topic")?;
        }
        Ok(!presenter.hides_records && !presenter.has_masks())
    }

    /// The partitions of the topic, in their order.
    pub(super) fn sources(&self) -> Result<Vec<Source>, HttpError> {
        let topic = find(self.request, self.topic, Operation::Read)?;
        let committed = groups::committed(self.request, GROUP)?;
        let mut available = AnyPartition::for_topic(self.request, &topic).into_iter().peekable();
        let mut weight = 0;
        let source = |index: i32| {
            let partition = available.next_if(|partition| partition.index() == index);
            let partition = partition.map_or_else(|| find_partition(self.request, self.topic, index), Ok)?;
            // Hidden dead letters would count as lost, and their progress with them.
            partition.check_end()?;
            let stored = committed.get(&partition_key(&partition.name));
            let mut progress = stored.map(|(offset, metadata)| Progress::load(*offset, metadata)).unwrap_or_default();
            let epoch_at = async |offset| {
                read_header(&partition, Offset(offset)).map(|found| found.map(|batch| batch.leader_epoch.0))
            };
            let offsets = partition.offsets();
            let fitted = progress.fit_to_log(offsets.start.0..offsets.end.0, epoch_at).now_or_never();
            fitted.expect("reads of the console block instead of waiting")?;
            // Drops runs whose dead letters were deleted.
            progress.add(&[], partition.offsets().start.0);
            let mut after = progress.clone();
            after.add(&self.conditions, partition.offsets().end.0);
            weight += after.weight();
            match after.fits() && weight <= WEIGHT_MAX {
                true => Ok(Source { partition, progress, missing: BTreeSet::new() }),
                false => Err(HttpError::invalid(
                    "where",
                    "Too many different conditions are stored. Send the rest without a condition.",
                )),
            }
        };
        (0..).take(topic.partitions.len()).map(source).collect()
    }

    /// Calls `handle` with each selected dead letter before `end`, until it breaks or fails. `next` follows the offsets that are done.
    pub(super) fn scan(
        &self,
        Source { partition, progress, missing }: &mut Source,
        (next, end): (&mut i64, i64),
        mut handle: impl FnMut(i64, Option<Selected>) -> Result<ControlFlow<()>, HttpError>,
    ) -> Result<(), HttpError> {
        *next = if self.includes_sent { 0 } else { progress.next_offset() };
        let (from, mut is_complete) = (Offset(*next), true);
        let mut outcomes = Outcomes::default();
        each_record(partition, from..Offset(end), |offset, batch, letter| {
            // Applications can write their own dead letters in transactions.
            let selected = match outcomes.find(partition, batch, READ_BYTES)? {
                Some(Outcome::Aborted) => None,
                Some(Outcome::Pending) => Some(Selected::Pending),
                Some(Outcome::Committed) | None => self.select(progress, offset.0, letter, letter.timestamp(batch))?,
            };
            if let Some(Selected::MissingTopic(topic)) = &selected
                && missing.insert(topic.clone())
                && !progress.has_room_for(&redrive::except_topics(&self.conditions, missing), end)
            {
                missing.remove(topic);
                return Err(HttpError::invalid(
                    "to",
                    format!("Stopped at offset {}, because {TOO_MANY_MISSING}.", offset.0),
                ));
            }
            let is_pending = matches!(selected, Some(Selected::Pending));
            let flow = handle(offset.0, selected)?;
            if is_pending {
                (*next, is_complete) = (offset.0, false);
                return Ok(ControlFlow::Break(()));
            }
            (*next, is_complete) = (offset.0 + 1, flow.is_continue());
            Ok(flow)
        })?;
        *next = if is_complete { end.max(*next) } else { *next };
        Ok(())
    }

    fn select(
        &self,
        progress: &Progress,
        offset: i64,
        letter: &RecordView<'_>,
        time: TimestampMs,
    ) -> Result<Option<Selected>, HttpError> {
        let letter = &redrive::without_placeholders(letter);
        let origin = Origin::of(letter);
        let is_origin_visible = origin.as_ref().map_or(Ok(true), |origin| self.check_masks(&origin.topic))?;
        let is_visible = self.check_masks(self.topic)? && is_origin_visible;
        let with_content = |content: &RecordView<'_>, time| -> Result<Option<Selected>, HttpError> {
            let whole = RecordView { headers: letter.headers, ..*content };
            let is_new = self.includes_sent || !progress.is_sent(offset, &whole);
            let selected = if is_new { Filter::all_match(&self.filters, &whole) } else { Ok(false) };
            let Ok(is_selected) = selected else { return Ok(Some(Selected::Skipped(TOO_EXPENSIVE))) };
            if !is_selected {
                return Ok(None);
            }
            let outcome =
                origin.as_ref().map(|origin| self.origins.borrow_mut().outcome(self.request, origin, content));
            match outcome.transpose()?.flatten() {
                Some(Outcome::Aborted) => Ok(Some(Selected::Skipped(ABORTED))),
                Some(Outcome::Pending) => Ok(Some(Selected::Pending)),
                Some(Outcome::Committed) | None => self.address(content, (time, is_visible), origin.as_ref()).map(Some),
            }
        };
        let Some(origin) = origin.as_ref().filter(|_| redrive::lacks_content(letter)) else {
            return with_content(letter, time);
        };
        if !self.includes_sent && progress.is_sent_by_headers(offset, letter) {
            return Ok(None);
        }
        self.request.authorize(Operation::Read, Resource::Topic(&origin.topic))?;
        let found = find_partition(self.request, &origin.topic, origin.partition).and_then(|partition| {
            let partition = partition.try_reaching(self.request, Offset(origin.offset))?;
            with_record(&partition, Offset(origin.offset), |batch, record| {
                let is_origin = batch.base_offset.0 + i64::from(record.offset_delta) == origin.offset;
                (is_origin && redrive::can_be_origin(record.timestamp(batch).0, letter, time.0))
                    .then(|| with_content(record, record.timestamp(batch)))
            })
        });
        match found {
            Ok(Some(selected)) => selected,
            Err(error) if error.status.is_server_error() => Err(error),
            Ok(None) | Err(_) => Ok(Some(Selected::Skipped("it has no content, and its record no longer exists"))),
        }
    }

    /// Finds the topic and partition for a record.
    fn address(
        &self,
        record: &RecordView<'_>,
        (time, is_visible): (TimestampMs, bool),
        origin: Option<&Origin>,
    ) -> Result<Selected, HttpError> {
        let Some(topic) = self.to.or(origin.map(|origin| origin.topic.as_str())) else {
            return Ok(Selected::Skipped("it has no headers that name its origin"));
        };
        let partitions = match find(self.request, topic, Operation::Write) {
            Err(error)
                if error.status == StatusCode::NOT_FOUND && self.to.is_none() && TopicName::new(topic).is_ok() =>
            {
                return Ok(Selected::MissingTopic(topic.to_owned()));
            }
            found => found?.partitions.len(),
        };
        let (index, count) =
            (origin.map_or(0, |origin| origin.partition), i32::try_from(partitions).unwrap_or(i32::MAX));
        let partition = match record.key {
            // A new topic with the old name can have fewer partitions.
            Some(key) if self.to.is_some() || index >= count => partition_of(key, partitions),
            Some(_) | None => PartitionIndex(index % count),
        };
        let headers = redrive::headers_to_send(record, time.0);
        if message_bytes_max(self.request, topic).is_some_and(|limit| !redrive::fits(record, &headers, limit)) {
            return Ok(Selected::Skipped(TOO_LARGE));
        }
        let content = RecordContent { headers, ..RecordContent::copy_from(record) };
        Ok(Selected::Letter(Letter { topic: topic.to_owned(), partition, content, is_visible }))
    }

    /// Checks that progress can be stored. Otherwise each attempt would send the same dead letters again. Blocks the calling thread.
    pub(super) fn check_commit(&self, source: &Source) -> Result<(), HttpError> {
        self.store(source).map_err(|error| {
            let error = error.cause();
            HttpError::conflict(format!("Sent nothing, because group {GROUP} could not store the progress: {error}."))
        })
    }

    fn store(&self, Source { partition, progress, .. }: &Source) -> Result<(), HttpError> {
        let commit = (partition_key(&partition.name), (progress.next_offset(), progress.metadata()));
        groups::commit(self.request, GROUP, &Commits::from([commit]))
    }

    /// Stores that the selected dead letters before `until` were sent. Blocks the calling thread.
    pub(super) fn commit(&self, mut source: Source, until: i64) -> Result<(), HttpError> {
        source.progress.add(&redrive::except_topics(&self.conditions, &source.missing), until);
        self.store(&source).map_err(|error| {
            let error = error.cause();
            HttpError::conflict(format!(
                "Could not store which dead letters were sent, so another redrive would repeat them: {error}."
            ))
        })
    }
}
