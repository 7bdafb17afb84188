//! Parses the query of a search.
//!
//! Invariant: the field `cursor` only says where a page continues. Downloads and copies ignore it, so they cover all pages.

use super::columns;
use super::conditions::Conditions;
use super::examiner::Examiner;
use super::gaps::lookup_error;
use super::presenter::Presenter;
use super::record::Detail;
use super::search::{Permit, Search};
use crate::BROKER_TIMEOUT;
use crate::client::OffsetSpec;
use crate::console::address::{Address, Fields};
use crate::console::html::text::{count, iso_time};
use crate::console::quota::Quota;
use crate::console::request::{PageRequest, parse_time};
use crate::console::topics::find;
use crate::error::HttpError;
use crate::metadata::Topic;
use crate::security::Operation;
use crate::tools::scan::{Cursor, Limits, Order, Position, Scan, Selection, Source, Transactions};
use crate::types::{PartitionIndex, TimestampMs, next_time_of_day};
use std::time::{Duration, Instant};

/// Records on a page by default.
pub(super) const RECORDS_DEFAULT: usize = 50;
/// Records on a page at most.
const RECORDS_MAX: usize = 1000;
/// Time limit of a page.
const TIME_MAX: Duration = Duration::from_secs(60);
/// Time limit of a search that tails a topic, or counts, downloads or copies records.
const LONG_TIME_MAX: Duration = Duration::from_mins(30);
/// Time limit of a request with which the script continues a live page.
const BRIEF_TIME_MAX: Duration = Duration::from_secs(1);
/// How long a download or a copy waits for open transactions.
const TRANSACTION_WAIT: Duration = Duration::from_secs(10);
/// The keys among which a search finds the latest records, in about 13 MB.
const KEYS_MAX: usize = 400_000;

/// Where a search starts, and in which direction it goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    Newest,
    Oldest,
    /// Forwards from the same offset in each partition.
    Offset(i64),
    /// Forwards through the records with this timestamp or a later one.
    Time(TimestampMs),
    /// Only records that are written from now on.
    Now,
}

/// The first offset or time that a search leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Until {
    End,
    Offset(i64),
    Time(TimestampMs),
}

/// What a viewer has asked for.
pub(super) struct Query {
    topic: String,
    /// `None` for all partitions.
    pub(super) partition: Option<i32>,
    start: Start,
    until: Until,
    latest_only: bool,
    /// The records on a page.
    pub(super) limit: usize,
    /// Whether a page also counts the matches beyond its limit.
    pub(super) counts_all: bool,
    pub(super) is_brief: bool,
    fields: Fields,
}

impl Query {
    /// # Errors
    /// The viewer may not read the topic, or a field is invalid.
    pub(super) fn parse(request: &PageRequest, topic: &str, fields: &Fields) -> Result<Query, HttpError> {
        let found = find(request, topic, Operation::Read)?;
        let start = parse_start(fields, request.now())?;
        let latest_only = fields.get("keys") == "latest";
        if latest_only && start == Start::Now {
            return Err(HttpError::invalid("keys", "A live search shows every new record. Choose “all records”."));
        }
        let limit = match fields.get("limit").trim() {
            "" if start == Start::Now => RECORDS_MAX,
            "" => RECORDS_DEFAULT,
            limit => limit.parse().ok().filter(|limit| (1..=RECORDS_MAX).contains(limit)).ok_or_else(|| {
                HttpError::invalid("limit", format!("Enter a number from 1 to {}.", count(RECORDS_MAX)))
            })?,
        };
        Ok(Query {
            topic: topic.to_owned(),
            partition: parse_partition(&found, fields.get("partition").trim())?,
            start,
            until: parse_until(fields.get("until").trim(), start, request.now())?,
            latest_only,
            limit,
            counts_all: fields.has("count") && start != Start::Now,
            is_brief: fields.has("brief") && start == Start::Now,
            fields: fields.clone(),
        })
    }

    pub(super) fn is_live(&self) -> bool {
        self.start == Start::Now
    }

    pub(super) fn start_time(&self) -> Option<TimestampMs> {
        if let Start::Time(time) = self.start { Some(time) } else { None }
    }

    /// The address of the first page. Its times are absolute, because an age or a time of day would later select other records.
    pub(super) fn address(&self) -> Address {
        let mut address = Address::new(format!("topics/{}/messages", self.topic));
        address.query = self.fields.clone();
        let until = if let Until::Time(time) = self.until { Some(time) } else { None };
        for (name, time) in [("at", self.start_time()), ("until", until)] {
            if let Some(time) = time.and_then(iso_time) {
                address = address.with(name, &time);
            }
        }
        address.with("cursor", "").with("shown", "").with("count", "").with("brief", "")
    }

    /// The search for one page of records.
    pub(super) fn page_search(&self, request: &PageRequest) -> Result<Search, HttpError> {
        let invalid = || HttpError::invalid("cursor", "This link is incomplete. Search again.");
        let cursor = Some(self.fields.get("cursor")).filter(|text| !text.is_empty());
        let cursor = cursor.map(|text| Cursor::parse(&self.topic, text).ok_or_else(invalid)).transpose()?;
        let mut selection = self.selection();
        if !self.latest_only {
            selection.transactions = Transactions::Marked;
        }
        match self.start {
            Start::Newest => selection.order = Order::NewestFirst,
            Start::Now => (selection.from, selection.until) = (Position::Spec(OffsetSpec::End), None),
            Start::Oldest | Start::Offset(_) | Start::Time(_) => {}
        }
        let mut search = self.search(request, selection, cursor, Detail::Preview)?;
        if !self.counts_all {
            search.limits.records = self.limit;
        }
        if self.is_brief {
            search.limits.deadline = Some(Instant::now() + BRIEF_TIME_MAX);
        } else if !self.is_live() && !self.counts_all {
            search.limits.deadline = Some(Instant::now() + TIME_MAX);
        }
        Ok(search)
    }

    /// The search for all matching records that a `read_committed` consumer gets, the oldest first.
    pub(super) fn whole_search(
        &self,
        request: &PageRequest,
        cursor: Option<Cursor>,
        detail: Detail,
    ) -> Result<Search, HttpError> {
        let mut search = self.search(request, self.selection(), cursor, detail)?;
        search.limits.transaction_wait = TRANSACTION_WAIT;
        Ok(search)
    }

    fn selection(&self) -> Selection {
        let mut selection = Selection::new(Source::topic(&self.topic, self.partition.as_slice()));
        selection.order = Order::OldestFirst;
        selection.latest_per_key = self.latest_only;
        match self.start {
            Start::Offset(offset) => selection.from = Position::Offset(offset),
            Start::Time(time) => selection.from = Position::Spec(OffsetSpec::At(time.0.max(0))),
            Start::Newest | Start::Oldest | Start::Now => {}
        }
        // Older records can follow a newer one, so a time ends no partition: each record is compared with it.
        let first = self.start_time().map(|time| time.0);
        selection.times = first.map(|first| first..i64::MAX);
        match self.until {
            Until::Offset(offset) => selection.until = Some(Position::Offset(offset)),
            Until::Time(time) => selection.times = Some(first.unwrap_or(i64::MIN)..time.0),
            Until::End => {}
        }
        selection
    }

    fn search(
        &self,
        request: &PageRequest,
        selection: Selection,
        cursor: Option<Cursor>,
        detail: Detail,
    ) -> Result<Search, HttpError> {
        let presenter = Presenter::new(request, &self.topic);
        // The hits of a search would reveal the content.
        if Conditions::are_in(&self.fields) {
            presenter.check_visible("search by key, value or header")?;
        }
        if self.latest_only {
            presenter.check_visible("compare keys")?;
        }
        let conditions = Conditions::parse(&self.fields)?;
        let columns = columns::parse(self.fields.get("columns"))?;
        Ok(Search {
            quota: Quota::for_read(request)?,
            scan: open_scan(request, selection, cursor)?,
            limits: Limits { deadline: Some(Instant::now() + LONG_TIME_MAX), keys: KEYS_MAX, ..Limits::default() },
            examiner: Examiner::new(conditions, presenter, columns, detail),
            permit: Permit::new(request, &self.topic),
        })
    }
}

/// A scan with the broker's own rights. The caller has checked those of the viewer.
pub(super) fn open_scan(
    request: &PageRequest,
    selection: Selection,
    cursor: Option<Cursor>,
) -> Result<Scan, HttpError> {
    let router = request.services().router.with_timeout(BROKER_TIMEOUT);
    request.wait(Scan::new(router, selection, cursor)).map_err(|error| lookup_error(request, &error))
}

/// # Errors
/// The topic has no such partition.
pub(super) fn check_partition(topic: &Topic, index: i32) -> Result<i32, HttpError> {
    let missing = || HttpError::not_found(&format!("partition {index} of topic {}", topic.name));
    topic.partition(PartitionIndex(index)).map(|_| index).ok_or_else(missing)
}

fn parse_partition(topic: &Topic, text: &str) -> Result<Option<i32>, HttpError> {
    if text.is_empty() {
        return Ok(None);
    }
    let index = text.parse().map_err(|_| HttpError::invalid("partition", "Enter the number of a partition."))?;
    check_partition(topic, index).map(Some).map_err(|error| error.in_field("partition"))
}

fn parse_start(fields: &Fields, now: TimestampMs) -> Result<Start, HttpError> {
    let at = fields.get("at").trim();
    Ok(match fields.get("from") {
        "now" => Start::Now,
        "offset" => {
            Start::Offset(at.parse().map_err(|_| HttpError::invalid("at", "Enter the offset as a whole number."))?)
        }
        "time" => Start::Time(parse_time(at, now)?),
        "oldest" | "newest" | "" if !at.is_empty() => {
            let sentence = "Choose “from an offset” or “from a time”, or leave this field empty.";
            return Err(HttpError::invalid("at", sentence));
        }
        "oldest" => Start::Oldest,
        "newest" | "" => Start::Newest,
        _ => return Err(HttpError::invalid("from", "Choose where to start: newest, oldest, offset, time or now.")),
    })
}

fn parse_until(text: &str, start: Start, now: TimestampMs) -> Result<Until, HttpError> {
    if text.is_empty() {
        return Ok(Until::End);
    }
    if start == Start::Now {
        return Err(HttpError::invalid("until", "A live search has no end. Leave this field empty."));
    }
    let too_early = || HttpError::invalid("until", "Enter an end that is after the start.");
    if let Ok(offset) = text.parse::<i64>() {
        if offset < 0 || matches!(start, Start::Offset(first) if offset < first) {
            return Err(too_early());
        }
        return Ok(Until::Offset(offset));
    }
    let start = if let Start::Time(start) = start { Some(start) } else { None };
    let time = start.and_then(|start| next_time_of_day(text, start)).map_or_else(|| parse_time(text, now), Ok);
    let time = time.map_err(|error| error.in_field("until"))?;
    if Some(time) < start {
        return Err(too_early());
    }
    Ok(Until::Time(time))
}
