//! The records that a search finds, as the rows of its page or as the rest of its JSON.
//!
//! Invariants:
//! * only a complete search says "No records found";
//! * a live page that ends says so in a notice that stays on the screen, or has the address with which the script continues it.

use super::gaps::gap_error;
use super::query::Query;
use super::record::Record;
use super::search::{Ending, Halted, Output};
use super::stream::BodySender;
use crate::console::address::Address;
use crate::console::html::layout::{Precision, moment};
use crate::console::html::text::{bytes, count, counted, line};
use crate::console::request::{Format, PageRequest};
use crate::tools::scan::{Cause, Cursor, Gap, Progress, Verdict, Wait};
use maud::{Html, html};
use serde_json::json;
use std::time::{Duration, Instant};

/// The interval of progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(300);
/// A page has a line of progress at least this often, so that the script can tell silence from a dead connection.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// The gaps that a page lists.
const GAPS_MAX: usize = 100;

/// The output of a search for a page.
pub(super) struct Results {
    request: PageRequest,
    topic: String,
    query: Query,
    /// The address of the first page.
    address: Address,
    body: BodySender,
    /// The text after the results.
    closing: String,
    matches: usize,
    /// The gaps that a live page has listed as they were found.
    gaps: usize,
    checked_at: Option<Instant>,
    reported: Option<(Instant, Progress, Cursor)>,
}

impl Results {
    pub(super) fn new(request: &PageRequest, topic: &str, query: Query, body: BodySender, closing: String) -> Results {
        let address = query.address();
        let request = request.clone();
        let topic = topic.to_owned();
        Results { request, topic, query, address, body, closing, matches: 0, gaps: 0, checked_at: None, reported: None }
    }

    fn is_live_page(&self) -> bool {
        self.query.is_live() && self.request.format == Format::Html
    }

    fn continued_at(&self, cursor: &Cursor) -> Address {
        self.address.with("cursor", &cursor.to_text())
    }

    /// Where to continue, if records are left. A count has passed records that its page does not show.
    fn next(&self, verdict: &Verdict) -> Option<Address> {
        let next = self.continued_at(verdict.more().filter(|_| !self.query.counts_all)?);
        Some(next.with("shown", &self.shown_so_far().to_string()))
    }

    /// The matches on this page and on those before it.
    fn shown_so_far(&self) -> usize {
        self.request.param("shown").parse().unwrap_or(0_usize).saturating_add(self.matches)
    }

    fn sentences(&self, gaps: &[Gap]) -> Vec<String> {
        let listed = gaps.iter().take(GAPS_MAX).map(|gap| gap_error(&self.request, gap).message);
        let more = gaps.len().saturating_sub(GAPS_MAX);
        listed.chain((more > 0).then(|| format!("{} could not be checked.", counted(more, "more range")))).collect()
    }

    fn render_row(&self, record: &Record) -> Html {
        let address = format!("topics/{}/{}/{}", self.topic, record.partition, record.offset);
        html! {
            tr.record {
                td.value { details {
                    summary { (record.outcome_badge()) (record.failure_badge()) (record.schema_badge()) (record.value_line()) }
                    (record.render_content())
                } }
                @for cell in &record.cells { td.cell { (cell.as_ref().map_or(String::new(), |cell| line(cell.text().as_bytes(), 100))) } }
                @if let Some(content) = &record.content { td.key.none[content.key.is_none()] { (record.key_line()) } }
                td.time { (moment(record.time, Precision::Millisecond)) }
                td.position { a href=(address) class="place" { (record.partition) ":" (record.offset) } }
            }
        }
    }

    fn render_end(&self, verdict: &Verdict, ending: &Ending) -> Html {
        let next = self.next(verdict);
        html! {
            @for sentence in self.sentences(verdict.gaps()) { tr { td.error { (sentence) } } }
            tr.end { td {
                span role="status" {
                    @if ending.was_stopped { "Stopped: " }
                    (self.summary(verdict)) " " (searched(ending.progress, &ending.cursor)) ". "
                    @for hint in &ending.hints { "Hint: " (line(hint.as_bytes(), 1000)) ". " }
                }
                @if let Some(next) = next {
                    a href=(next) { "Show more records" }
                    a href=(self.address.with("count", "1")) { "Count all matches" }
                }
            } }
        }
    }

    fn summary(&self, verdict: &Verdict) -> String {
        let shown = count(self.matches.min(self.query.limit));
        let all = count(self.matches);
        let is_cut = self.matches > self.query.limit;
        let is_first = self.request.param("cursor").is_empty();
        match verdict {
            Verdict::Complete if is_cut => format!("{shown} of {all} matches shown."),
            Verdict::Complete if self.matches == 0 && is_first => "No records found.".into(),
            Verdict::Complete if self.matches > 1 && is_first => format!("All {all} matches shown."),
            Verdict::Complete if is_first => format!("{shown} shown. There are no more."),
            Verdict::Complete => format!("{} shown in all. There are no more.", count(self.shown_so_far())),
            Verdict::More(_) if is_cut => format!("{shown} of at least {all} matches shown."),
            Verdict::More(_) => format!("{} shown so far.", count(self.shown_so_far())),
            Verdict::Incomplete(..) if is_cut => {
                format!("This count is incomplete: {shown} of at least {all} matches shown.")
            }
            Verdict::Incomplete(..) => format!("This search is incomplete: {shown} shown, but others may be missing."),
        }
    }

    fn render_live_end(&self, verdict: &Verdict, ending: &Ending) -> Html {
        let failure = verdict.gaps().iter().rfind(|gap| !gap.cause.is_final() || gap.offsets.end == i64::MAX);
        let is_stopping = self.request.state.stop.is_cancelled();
        let cause = match failure {
            Some(gap) => Some(gap_error(&self.request, gap).message),
            None if is_stopping => Some("The broker is stopping.".into()),
            None if self.query.is_brief => None,
            None if self.matches >= self.query.limit => Some(format!("It has {}.", counted(self.matches, "record"))),
            None if ending.was_stopped => Some(String::new()),
            None => Some("It has reached its time limit.".into()),
        };
        let is_over = failure.is_some_and(|gap| matches!(gap.cause, Cause::TopicReplaced | Cause::AccessWithdrawn(_)));
        // The script waits for the end of an outage. After a limit or a stop, the viewer decides.
        let resumes = !is_over && (failure.is_some() || is_stopping || self.query.is_brief);
        let next = self.continued_at(&ending.cursor);
        html! {
            tr.end data-next=[resumes.then_some(&next)] { td {
                @if let Some(cause) = cause {
                    p.halted role="alert" {
                        "Stopped: this page no longer updates. " (cause) " "
                        @if !is_over { a href=(next) { "Continue" } }
                    }
                } @else {
                    "Waiting for new records."
                }
            } }
        }
    }

    fn json_end(&self, verdict: &Verdict, ending: &Ending) -> String {
        let is_complete = *verdict == Verdict::Complete;
        let fields = json!({
            "searched": ending.progress.records,
            "matches": self.matches,
            "is_complete": is_complete,
            "unreadable": self.sentences(verdict.gaps()),
            "hints": ending.hints,
            "next": self.next(verdict).map(|next| next.to_string()),
        });
        format!("],{}\n", fields.to_string().strip_prefix('{').expect("an object starts with a brace"))
    }
}

impl Output for Results {
    fn record(&mut self, record: Record) -> Result<(), Halted> {
        self.matches += 1;
        if self.matches > self.query.limit {
            return Ok(());
        }
        self.body.send(match self.request.format {
            Format::Html => self.render_row(&record).into_string(),
            Format::Json => format!("{}{}", if self.matches > 1 { "," } else { "" }, record.to_list_json(&self.topic)),
        })
    }

    fn checkpoint(&mut self, progress: Progress, cursor: &Cursor) -> Result<(), Halted> {
        let is_live = self.is_live_page();
        // A live page needs its first cursor at once, and a short search needs no progress.
        let is_due = self.checked_at.map_or(is_live, |at| at.elapsed() >= PROGRESS_INTERVAL);
        if is_due || self.checked_at.is_none() {
            self.checked_at = Some(Instant::now());
        }
        if !is_due {
            return Ok(());
        }
        let is_known = self.reported.as_ref().is_some_and(|(at, known_progress, known_cursor)| {
            *known_progress == progress && known_cursor == cursor && at.elapsed() < HEARTBEAT_INTERVAL
        });
        // Many proxies close a connection after a minute of silence.
        if is_known || self.request.format == Format::Json {
            return self.body.send("\n");
        }
        self.reported = Some((Instant::now(), progress, cursor.clone()));
        let next = is_live.then(|| self.continued_at(cursor));
        self.body
            .send(html! { tr.progress data-next=[next] { td { (searched(progress, cursor)) } } "\n" }.into_string())
    }

    fn gap(&mut self, gap: &Gap) -> Result<(), Halted> {
        if !self.is_live_page() || gap.cause.ends_scan() || self.gaps > GAPS_MAX {
            return Ok(());
        }
        self.gaps += 1;
        let sentence = if self.gaps > GAPS_MAX {
            "Further records that cannot be checked are left out without a notice.".into()
        } else {
            gap_error(&self.request, gap).message
        };
        self.body.send(html! { tr.passing[!gap.cause.is_final()] { td.error { (sentence) } } }.into_string())
    }

    fn waits(&mut self, wait: Wait<'_>) {
        let sentence = match wait {
            Wait::NoLeader(partitions) => {
                let indexes: Vec<String> = partitions.iter().map(|(_, index)| index.to_string()).collect();
                format!("Waiting for a leader of partition {}.", indexes.join(", "))
            }
            Wait::Retrying(error) => format!("Waiting for a leader: {error}."),
            Wait::OpenTransaction(..) => return,
        };
        if self.is_live_page() {
            // The next checkpoint ends the search if the browser has disconnected.
            let _ = self.body.send(html! { tr.passing { td.error { (sentence) } } }.into_string());
        }
    }

    fn end(self, ending: Ending) {
        let Ok(verdict) = &ending.verdict else { return };
        let denial = verdict.gaps().iter().find(|gap| matches!(gap.cause, Cause::AccessWithdrawn(_)));
        let text = match (self.request.format, denial) {
            // The status of the response has promised access.
            (Format::Json, Some(denial)) => {
                self.body.fail(gap_error(&self.request, denial));
                return;
            }
            (Format::Json, None) => self.json_end(verdict, &ending),
            (Format::Html, _) if self.query.is_live() => self.render_live_end(verdict, &ending).into_string(),
            (Format::Html, _) => self.render_end(verdict, &ending).into_string(),
        };
        // If the browser has disconnected, nobody needs the result.
        let _ = self.body.send(text + &self.closing);
    }
}

fn searched(progress: Progress, cursor: &Cursor) -> String {
    let left = cursor.offsets_left();
    let left = if left > 0 { format!(", about {} left", count(left)) } else { String::new() };
    format!("{} ({}) searched{left}", counted(progress.records, "record"), bytes(progress.bytes))
}
