//! Reads one record, or a few that follow each other. All functions block the calling thread.

use super::gaps::gap_error;
use super::query::{check_partition, open_scan};
use super::record::RecordContent;
use crate::console::quota::Quota;
use crate::console::request::PageRequest;
use crate::console::topics;
use crate::error::HttpError;
use crate::security::Operation;
use crate::tools::scan::{self, Examined, Limits, Order, Position, Selection, Source, Transactions, Verdict, Visitor};
use axum::http::StatusCode;
use std::convert::Infallible;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;

/// The next record can lie behind any number of transaction markers.
const TIME_MAX: Duration = Duration::from_secs(10);

/// A partition that the viewer may read.
pub(super) struct Lookup<'a> {
    request: &'a PageRequest,
    topic: &'a str,
    index: i32,
    quota: Quota,
}

impl<'a> Lookup<'a> {
    /// # Errors
    /// The partition does not exist, or the viewer may not read it now.
    pub(super) fn new(request: &'a PageRequest, topic: &'a str, index: i32) -> Result<Lookup<'a>, HttpError> {
        let found = topics::find(request, topic, Operation::Read)?;
        check_partition(&found, index)?;
        Ok(Lookup { request, topic, index, quota: Quota::for_read(request)? })
    }

    /// The stored content of the record with exactly this offset.
    pub(super) fn content(&self, offset: i64) -> Result<RecordContent, HttpError> {
        let selection = Selection::one_record((self.topic.to_owned(), self.index), offset);
        let content = self.first(selection, |record| RecordContent::copy_from(record.stored))?;
        content.ok_or_else(|| HttpError::not_found("record at this offset"))
    }

    /// Calls `work` with the first record at or after an offset.
    pub(super) fn at_or_after<T>(
        &self,
        offset: i64,
        work: impl FnMut(&scan::Record<'_>) -> T,
    ) -> Result<Option<T>, HttpError> {
        self.first(Selection { from: Position::Offset(offset), ..self.selection() }, work)
    }

    /// The offset of the last record before an offset.
    pub(super) fn offset_before(&self, offset: i64) -> Result<Option<i64>, HttpError> {
        let until = Some(Position::Offset(offset));
        self.first(Selection { until, order: Order::NewestFirst, ..self.selection() }, |record| record.offset)
    }

    fn selection(&self) -> Selection {
        Selection { transactions: Transactions::Marked, ..Selection::new(Source::topic(self.topic, &[self.index])) }
    }

    /// `None` only if the selection has no record.
    fn first<T>(&self, selection: Selection, work: impl FnMut(&scan::Record<'_>) -> T) -> Result<Option<T>, HttpError> {
        let mut scan = open_scan(self.request, selection, None)?;
        let mut first = First { work, found: None };
        let limits = Limits { records: 1, deadline: Some(Instant::now() + TIME_MAX), ..Limits::default() };
        let Ok(verdict) = self.request.wait(scan.run(limits, &mut first));
        self.quota.charge_read(scan.progress().bytes);
        match (verdict.gaps().first(), &verdict) {
            (Some(gap), _) => Err(gap_error(self.request, gap)),
            (None, Verdict::More(_)) if first.found.is_none() => {
                Err(HttpError::new(StatusCode::GATEWAY_TIMEOUT, "Could not find a record in time. Try again."))
            }
            (None, _) => Ok(first.found),
        }
    }
}

struct First<W, T> {
    work: W,
    found: Option<T>,
}

impl<W: FnMut(&scan::Record<'_>) -> T, T> Visitor for First<W, T> {
    type Item = T;
    type Error = Infallible;

    fn examine(&mut self, record: &scan::Record<'_>) -> Result<Examined<T>, Infallible> {
        // The work may wait for the schema registry.
        Ok(Examined::Match(block_in_place(|| (self.work)(record))))
    }

    fn take(&mut self, item: T) -> Result<(), Infallible> {
        self.found = Some(item);
        Ok(())
    }
}
