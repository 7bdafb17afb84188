//! Parses the query of a search.

use super::columns;
use super::conditions::Conditions;
use super::presenter::Presenter;
use super::read::find_partition;
use super::record::Detail;
use super::search::{Search, StartAt, Until};
use crate::console::address::{Address, Fields};
use crate::console::html::text::count;
use crate::console::partition::AnyPartition;
use crate::console::quota::Quota;
use crate::console::request::{PageRequest, parse_time};
use crate::console::topics::find;
use crate::error::HttpError;
use crate::security::Operation;
use crate::types::{TimestampMs, next_time_of_day};
use axum::http::StatusCode;
use std::collections::BTreeMap;

/// Records on a page by default.
pub(super) const RECORDS_DEFAULT: usize = 50;
/// Records on a page at most.
const RECORDS_MAX: usize = 1000;

/// The search for one page of records.
pub(super) fn page_search(request: &PageRequest, topic: &str, query: &Fields) -> Result<Search, HttpError> {
    parse_search(request, topic, query, Detail::Preview)
}

fn parse_search(request: &PageRequest, topic: &str, query: &Fields, detail: Detail) -> Result<Search, HttpError> {
    let found = find(request, topic, Operation::Read)?;
    let presenter = Presenter::new(request, topic);
    // The hits of a search would reveal the content.
    if Conditions::are_in(query) {
        presenter.check_visible("search by key, value or header")?;
    }
    let conditions = Conditions::parse(query)?;
    let partitions = match query.get("partition").trim() {
        "" => AnyPartition::for_topic(request, &found),
        index => {
            let index =
                index.parse().map_err(|_| HttpError::invalid("partition", "Enter the number of a partition."))?;
            vec![find_partition(request, topic, index).map_err(|error| error.in_field("partition"))?]
        }
    };
    let start_at = start_at(query, request.now())?;
    let latest_only = query.get("keys") == "latest";
    if latest_only {
        presenter.check_visible("compare keys")?;
        if start_at == StartAt::Now {
            return Err(HttpError::invalid("keys", "A live search shows every new record. Choose “all records”."));
        }
    }
    let quota = Quota::for_read(request)?;
    let limit = match query.get("limit").trim() {
        "" if start_at == StartAt::Now => RECORDS_MAX,
        "" => RECORDS_DEFAULT,
        limit => (limit.parse().ok().filter(|limit| (1..=RECORDS_MAX).contains(limit)))
            .ok_or_else(|| HttpError::invalid("limit", format!("Enter a number from 1 to {}.", count(RECORDS_MAX))))?,
    };
    let columns = columns::parse(query.get("columns"))?;
    // Before `until`, which looks up a time below the high watermarks.
    let partitions =
        if detail == Detail::Preview { partitions } else { AnyPartition::with_current_ends(request, partitions)? };
    let until = until(query.get("until").trim(), &start_at, &partitions, request.now())?;
    Ok(Search { partitions, start_at, until, conditions, presenter, columns, limit, detail, latest_only, quota })
}

/// The search for all matching records that a `read_committed` consumer gets, in the order in which they were written.
pub(super) fn whole_search(
    request: &PageRequest,
    topic: &str,
    query: &Fields,
    detail: Detail,
) -> Result<Search, HttpError> {
    let search = parse_search(request, topic, query, detail)?;
    if let Some(sentence) = missing_partitions(request, topic, query, &search) {
        return Err(HttpError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            sentence + " Choose a single partition, or try again later.",
        ));
    }
    let start_at = match search.start_at {
        StartAt::Offset(_) | StartAt::Time(_) => search.start_at.clone(),
        StartAt::Newest(_) | StartAt::Oldest(_) | StartAt::Now => StartAt::Oldest(BTreeMap::new()),
    };
    Ok(Search { start_at, limit: usize::MAX, ..search })
}

/// A sentence on the partitions that a search should cover, but cannot.
pub(super) fn missing_partitions(
    request: &PageRequest,
    topic: &str,
    query: &Fields,
    search: &Search,
) -> Option<String> {
    if let Some(hiding) = search.partitions.iter().find(|partition| partition.check_end().is_err()) {
        return Some(format!("The end of partition {} is not known yet, so records may be missing.", hiding.index()));
    }
    let all = request.services().image().topic(topic)?.partitions.len();
    let read = search.partitions.len();
    let is_incomplete = query.get("partition").trim().is_empty() && read < all;
    is_incomplete.then(|| format!("Only {read} of {all} partitions are available."))
}

fn start_at(query: &Fields, now: TimestampMs) -> Result<StartAt, HttpError> {
    let at = query.get("at").trim();
    Ok(match query.get("from") {
        "now" => StartAt::Now,
        "offset" => {
            StartAt::Offset(at.parse().map_err(|_| HttpError::invalid("at", "Enter the offset as a whole number."))?)
        }
        "time" => StartAt::Time(parse_time(at, now)?),
        "oldest" => StartAt::Oldest(positions(at)?),
        "newest" | "" => StartAt::Newest(positions(at)?),
        _ => return Err(HttpError::invalid("from", "Choose where to start: newest, oldest, offset, time or now.")),
    })
}

fn until(text: &str, start_at: &StartAt, partitions: &[AnyPartition], now: TimestampMs) -> Result<Until, HttpError> {
    if text.is_empty() {
        return Ok(Until::default());
    }
    if *start_at == StartAt::Now {
        return Err(HttpError::invalid("until", "A live search has no end. Leave this field empty."));
    }
    let too_early = || HttpError::invalid("until", "Enter an end that is after the start.");
    if let Ok(offset) = text.parse::<i64>() {
        if offset < 0 || matches!(start_at, StartAt::Offset(start) if offset < *start) {
            return Err(too_early());
        }
        return Ok(Until {
            offsets: partitions.iter().map(|partition| (partition.index(), offset)).collect(),
            time: None,
        });
    }
    let start = if let StartAt::Time(start) = start_at { Some(*start) } else { None };
    let time = start.and_then(|start| next_time_of_day(text, start)).map_or_else(|| parse_time(text, now), Ok);
    let time = time.map_err(|error| error.in_field("until"))?;
    if Some(time) < start {
        return Err(too_early());
    }
    let offsets = partitions.iter().map(|partition| Ok((partition.index(), partition.offset_at(time)?.0)));
    Ok(Until { offsets: offsets.collect::<Result<_, HttpError>>()?, time: Some(time) })
}

/// The address that continues a search at `start_at`; `None` if it cannot be continued.
pub(super) fn continue_at(address: &Address, start_at: &StartAt) -> Option<Address> {
    let (from, positions) = match start_at {
        StartAt::Newest(positions) => ("newest", positions),
        StartAt::Oldest(positions) => ("oldest", positions),
        StartAt::Offset(_) | StartAt::Time(_) | StartAt::Now => return None,
    };
    let at: Vec<String> = positions.iter().map(|(partition, offset)| format!("{partition}:{offset}")).collect();
    Some(address.with("from", from).with("at", &at.join(",")))
}

/// Parses `PARTITION:OFFSET,…`.
fn positions(text: &str) -> Result<BTreeMap<i32, i64>, HttpError> {
    let position = |text: &str| {
        let (partition, offset) = text.split_once(':')?;
        Some((partition.trim().parse().ok()?, offset.trim().parse::<i64>().ok()?.max(0)))
    };
    let read = text.split(',').filter(|text| !text.trim().is_empty()).map(position).collect::<Option<_>>();
    read.ok_or_else(|| HttpError::invalid("at", "Choose “from an offset” or “from a time”, or leave this field empty."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_continues_where_it_ended() {
        let end = StartAt::Oldest(BTreeMap::from([(0, 7), (3, 9)]));
        let next = continue_at(&Address::new("t").with("key", "a&b"), &end).unwrap();
        let again = Address::from_uri(&format!("/{next}").parse().unwrap()).query;
        assert_eq!(start_at(&again, TimestampMs(0)).unwrap(), end);
        assert_eq!(again.get("key"), "a&b");
    }
}
