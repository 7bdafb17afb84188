//! The page that sends dead letters back, after a preview.
//!
//! Invariants:
//! * conditions apply to the stored bytes, as in `klamm redrive`, so they are rejected where records are masked or hidden;
//! * a confirmation sends the dead letters of its preview to the topics of its preview, or nothing.

use super::conditions::FILTERS_MAX;
use super::presenter::Presenter;
use super::redrive_errors::http_error;
use super::searches::SearchSlot;
use crate::BROKER_TIMEOUT;
use crate::client::{Isolation, Producer, text};
use crate::console::address::{Address, Fields, encoded};
use crate::console::brokers::CHANGE_TIMEOUT;
use crate::console::forward::{CLIENT_ID, client, send};
use crate::console::groups;
use crate::console::html::form::{Form, hidden};
use crate::console::html::layout::Head;
use crate::console::html::table::{Column, table};
use crate::console::html::text::{counted, line, list};
use crate::console::page::{self, Page};
use crate::console::partition::offline;
use crate::console::request::{Format, PREVIEWED, PageRequest};
use crate::console::submission::Submission;
use crate::console::topics;
use crate::error::HttpError;
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::tools::filter::Filter;
use crate::tools::redrive::{
    Access, Delivery, Entry, Error, GROUP, Guard, Obstacle, Options, Outcome, Redrive, Selection,
};
use axum::extract::Path;
use axum::response::Response;
use crc32c::crc32c_append;
use kafka_protocol::messages::FindCoordinatorRequest;
use maud::{Html, html};
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The dead letters of one redrive, at most.
const LETTERS_MAX: usize = 10_000;
/// The keys of compacted targets among which a redrive looks for newer values, in about 25 MB.
const KEYS_MAX: usize = 400_000;
/// Of the conditions of all partitions together.
const WEIGHT_MAX: usize = 30 * Filter::WEIGHT_MAX;
/// A preview ends after this time, and so does the wait for the group's coordinator.
const TIME_MAX: Duration = Duration::from_secs(5);
/// The dead letters that the preview lists.
const LISTED_MAX: usize = 20;

#[derive(Default, Serialize)]
struct Preview {
    topic: String,
    /// The number of dead letters for each target topic.
    targets: BTreeMap<String, usize>,
    skipped: usize,
    /// The first selected dead letters.
    letters: Vec<Listed>,
    /// For each partition, the offset at which the preview ended.
    until: Vec<i64>,
    is_complete: bool,
    #[serde(skip)]
    has_pending: bool,
    #[serde(skip)]
    has_unchecked: bool,
    #[serde(skip)]
    hints: Vec<String>,
    /// Of the positions and targets of all dead letters that are sent.
    #[serde(skip)]
    checksum: u32,
    /// The result of [`Preview::current_state`] when the preview ended.
    #[serde(skip)]
    state: String,
}

#[derive(Serialize)]
struct Listed {
    partition: i32,
    offset: i64,
    /// The target partition, or why there is none.
    outcome: String,
    value: Option<String>,
    /// Why the record has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

fn check(request: &PageRequest, topic: &str) -> Result<(), HttpError> {
    topics::find(request, topic, Operation::Read)?;
    request.authorize(Operation::Read, Resource::Group(GROUP))
}

pub(super) async fn show(request: PageRequest, Path(topic): Path<String>) -> Result<Response, HttpError> {
    check(&request, &topic)?;
    let name = topic.clone();
    Ok(match request.blocking(move |request| preview(request, &name)).await {
        Ok(preview) => page::show(request, |_| Ok(preview)).await,
        Err(error) if request.format == Format::Json => return Err(error),
        Err(error) => {
            let fields = request.address.query.clone();
            page::show(request.rejected("select", fields, error), |_| Ok(Preview { topic, ..Preview::default() })).await
        }
    })
}

fn preview(request: &PageRequest, topic: &str) -> Result<Preview, HttpError> {
    let _slot = SearchSlot::take(request)?;
    let deadline = Instant::now() + TIME_MAX;
    let query = &request.address.query;
    let guard = guard(request, query);
    let mut redrive = start(request, topic, query, &guard)?;
    let mut preview = Preview { topic: topic.into(), is_complete: true, ..Preview::default() };
    let has_ended = request.wait(redrive.preview(Some(deadline), |entry| preview.add(request, entry)));
    preview.is_complete &= has_ended.map_err(|error| http_error(request, error))?;
    preview.until = redrive.ends();
    preview.state = preview.current_state(request);
    preview.has_unchecked = !redrive.unchecked_topics().is_empty();
    preview.hints = conditions(query).filter_map(|text| Some(Filter::parse(text).ok()?.hint()?.to_owned())).collect();
    Ok(preview)
}

/// The redrive that the fields `where`, `to`, `again` and `force` select.
fn start<'a>(
    request: &PageRequest,
    topic: &str,
    query: &Fields,
    guard: &'a Guard<'a>,
) -> Result<Redrive<'a>, HttpError> {
    let conditions: Vec<String> = conditions(query).map(str::to_owned).collect();
    if conditions.len() > FILTERS_MAX {
        return Err(HttpError::invalid("where", format!("Enter at most {FILTERS_MAX} conditions.")));
    }
    check_masks(request, topic, query)?;
    let to = target(query);
    let mut selection = Selection::new(topic, conditions, to).map_err(|error| http_error(request, error))?;
    selection.is_forced = !query.get("force").is_empty();
    selection.includes_sent = !query.get("again").is_empty();
    if let Some(to) = to {
        topics::find(request, to, Operation::Write).map_err(|error| error.in_field("to"))?;
    }
    let mut partitions = Vec::new();
    for (index, partition) in (0..).zip(&topics::find(request, topic, Operation::Read)?.partitions) {
        partition.leader.ok_or_else(|| offline(topic, index))?;
        partitions.push((topic.to_owned(), index));
    }
    let options = Options {
        router: request.services().router.with_timeout(BROKER_TIMEOUT),
        isolation: Isolation::ReadCommitted,
        letters_max: LETTERS_MAX,
        weight_max: WEIGHT_MAX,
        keys_max: KEYS_MAX,
        transaction_wait: Duration::ZERO,
        now: request.now().0,
        subjects: super::subjects::subject_lookup(request),
        on_wait: |_| {},
        guard: Some(guard),
    };
    let commits = groups::committed(request, GROUP)?;
    request.wait(Redrive::new(selection, options, partitions, &commits)).map_err(|error| http_error(request, error))
}

fn conditions(query: &Fields) -> impl Iterator<Item = &str> {
    query.all("where").map(str::trim).filter(|condition| !condition.is_empty())
}

fn target(query: &Fields) -> Option<&str> {
    Some(query.get("to").trim()).filter(|to| !to.is_empty())
}

/// Checks the viewer's permissions on the topics that dead letters name. The redrive reads with those of the broker.
fn guard<'a>(request: &'a PageRequest, query: &'a Fields) -> impl Fn(Access, &str) -> Result<(), Error> + 'a {
    move |access, topic| {
        let checked = match access {
            Access::Select => check_masks(request, topic, query),
            Access::Read => request.authorize(Operation::Read, Resource::Topic(topic)),
            Access::Write => request.authorize(Operation::Write, Resource::Topic(topic)),
        };
        checked.map_err(|error| Error::Denied(error.message))
    }
}

/// Rejects a redrive that could reveal hidden or masked content of a topic.
fn check_masks(request: &PageRequest, topic: &str, query: &Fields) -> Result<(), HttpError> {
    let presenter = Presenter::new(request, topic);
    if conditions(query).next().is_some() {
        presenter.check_unchanged("select them by conditions")?;
    }
    target(query).map_or(Ok(()), |_| presenter.check_unmasked("send them to another topic"))
}

impl Preview {
    /// What the confirmation carries: which dead letters go where, and the ids of their topic and of the targets.
    fn current_state(&self, request: &PageRequest) -> String {
        let image = request.services().image();
        let topics = [&self.topic].into_iter().chain(self.targets.keys());
        let ids = topics.filter_map(|name| Some(image.topic(name)?.id.to_string()));
        let checksum = ids.fold(self.checksum, |checksum, id| crc32c_append(checksum, id.as_bytes()));
        format!("{}:{checksum}", self.targets.values().sum::<usize>())
    }

    fn add(&mut self, request: &PageRequest, Entry { partition, offset, outcome }: Entry) {
        let mut value = None;
        let mut reason = None;
        let outcome = match outcome {
            Outcome::Send(letter) => {
                let is_visible = |topic: &str| Presenter::new(request, topic).check_unchanged("see them").is_ok();
                if is_visible(&self.topic) && letter.origin.is_none_or(|origin| is_visible(&origin.partition.0)) {
                    value = letter.value.map(|value| line(&value, 120));
                    reason = letter.failure.map(|failure| line(failure.as_bytes(), 120));
                }
                let sent = format!("{partition}:{offset}:{} ", letter.topic);
                self.checksum = crc32c_append(self.checksum, sent.as_bytes());
                *self.targets.entry(letter.topic.clone()).or_default() += 1;
                format!("to {}-{}", letter.topic, letter.partition.unwrap_or(0))
            }
            Outcome::Skip(reason) => {
                self.skipped += 1;
                format!("skipped: {reason}")
            }
            Outcome::MissingTopic(topic) => {
                self.skipped += 1;
                format!("left for a later redrive: there is no topic {topic}")
            }
            Outcome::Wait(Obstacle::NoLeader((topic, index))) => {
                self.is_complete = false;
                format!("waits for a leader of {topic}-{index}, and so do the later ones of its partition")
            }
            Outcome::Wait(Obstacle::OriginTransaction | Obstacle::OwnTransaction) => {
                self.is_complete = false;
                self.has_pending = true;
                "waits for an open transaction, and so do the later ones of its partition".into()
            }
        };
        self.letters.extend((self.letters.len() < LISTED_MAX).then_some(Listed {
            partition,
            offset,
            outcome,
            value,
            reason,
        }));
    }
}

impl Page for Preview {
    fn head(&self, request: &PageRequest) -> Head {
        topics::head(request, &self.topic, "Redrive")
    }

    fn render(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 4] =
            [Column::text("Dead letter"), Column::text("Value"), Column::text("Reason"), Column::text("Destination")];
        let select = Form::new(request, "select");
        let confirm = Form::new(request, "redrive");
        let query = &request.address.query;
        let action = format!("topics/{}/redrive", self.topic);
        let total = self.targets.values().sum::<usize>();
        let conditions: Vec<&str> = query.all("where").filter(|condition| !condition.trim().is_empty()).collect();
        html! {
            @if let Ok(sent) = query.get("sent").parse::<i64>() { p.well role="status" { "Sent " (counted(sent, "dead letter")) "." } }
            (select.get(&action, html! {
                @for (number, condition) in conditions.iter().chain([&""]).enumerate() {
                    (select.field("where", if number == 0 { "Where" } else { "and" }).repeated(condition)
                        .hint("such as header.__dlq.errors.group=billing").class("widest code").text())
                }
                (select.field("to", "Target topic").value(query.get("to")).hint("where each failed").class("wide").text())
                (select.field("again", "Include dead letters that were sent before").value(query.get("again")).checkbox())
                (select.field("force", "Send even if that undoes newer values or does other harm").value(query.get("force")).checkbox())
                button.secondary { "Preview" }
            }))
            @if !select.is_rejected() {
                h2 { "Preview" }
                @for hint in &self.hints { p.problem { "Hint: " (hint) "." } }
                @if self.letters.is_empty() { p.empty { "There is nothing to send." } } @else {
                    (table("The first dead letters", &COLUMNS, html! { @for row in &self.letters { tr {
                        th scope="row" { a href=(format!("topics/{}/{}/{}", self.topic, row.partition, row.offset)) { (row.partition) ":" (row.offset) } }
                        td.name { code { (row.value.as_deref().unwrap_or("–")) } }
                        td.name { (row.reason.as_deref().unwrap_or("–")) }
                        td.name { (row.outcome) }
                    } } }))
                }
                @if self.skipped > 0 { p.problem { (counted(self.skipped, "dead letter")) " cannot be sent. A redrive passes over them." } }
                @if self.has_unchecked {
                    p.problem { "Transactions cannot be checked without Read on the original topic. Dead letters of aborted records are sent, too." }
                }
                @if self.has_pending { p.note { "Some dead letters wait for an open transaction." } }
                @if !self.is_complete { p.note { "There may be more. Repeat the redrive, or use " code { "klamm redrive" } "." } }
                @if total > 0 && request.services().config.admin.may_write {
                    (confirm.post(&action, html! {
                        (hidden("question", request.address.to_string().split_once('?').map_or("", |(_, query)| query)))
                        @for until in &self.until { (hidden("until", until)) }
                        (hidden(PREVIEWED, &self.state))
                        p.whole { "This sends " (list(self.targets.iter().map(|(topic, count)| format!("{} to {topic}", counted(*count, "record"))))) "." }
                        button { "Send " (counted(total, "dead letter")) }
                    }))
                }
            }
        }
    }
}

pub(super) async fn redrive(Path(topic): Path<String>, submission: Submission) -> Response {
    let mut page = Address::new(format!("topics/{}/redrive", encoded(&topic)));
    page.query = Fields::parse(submission.fields.get("question").as_bytes());
    let name = topic.clone();
    let address = page.clone();
    let next = submission.once(async move |submission| try_redrive(&submission, &name, &address).await).await;
    submission
        .respond(next, page.with("sent", ""), move |request| {
            check(request, &topic).and_then(|()| preview(request, &topic))
        })
        .await
}

async fn try_redrive(submission: &Submission, topic: &str, page: &Address) -> Result<String, HttpError> {
    check(&submission.request, topic)?;
    let until = submission.fields.all("until").map(str::parse).collect::<Result<Vec<i64>, _>>();
    let until = until.map_err(|_| HttpError::invalid("until", "Open the preview again."))?;
    // This creates the topic for committed offsets, if no group has done so.
    send(&submission.request, 4, FindCoordinatorRequest::default().with_coordinator_keys(vec![text(GROUP)])).await?;
    let topic = topic.to_owned();
    let query = page.query.clone();
    let sent = submission.blocking(move |submission| run(submission, &topic, &query, &until)).await?;
    Ok(page.with("again", "").with("force", "").with("sent", &sent.to_string()).to_string())
}

fn run(submission: &Submission, topic: &str, query: &Fields, until: &[i64]) -> Result<usize, HttpError> {
    let request = &submission.request;
    let _slot = SearchSlot::take(request)?;
    let began = Instant::now();
    while let Err(error) = groups::committed(request, GROUP) {
        if began.elapsed() > TIME_MAX {
            return Err(HttpError::conflict(format!(
                "Could not read which dead letters were sent: {}.",
                error.cause()
            )));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    // A redrive from another page waits, and then finds that its preview is outdated.
    let _alone = request.running.redrive.lock();
    let guard = guard(request, query);
    let mut redrive = start(request, topic, query, &guard)?;
    redrive.end_at(until);
    check_unchanged(submission, topic, &mut redrive)?;
    let router = request.services().router_for(client(request), CLIENT_ID).with_timeout(CHANGE_TIMEOUT);
    // One at a time, so that a refused record makes the next redrive repeat no other one.
    let delivery = Delivery { router: router.clone(), in_flight_max: 1, now: &|| request.now().0 };
    let producer = async |topic: &str| Producer::with_router(router.clone(), topic).await;
    let sent = request.wait(redrive.send(delivery, producer, drop)).map_err(|error| http_error(request, error))?;
    info!(topic, records = sent, user = request.viewer.user(), "dead letters sent from the console");
    Ok(sent)
}

/// Repeats the preview up to its former end. Progress, retention, transactions and new topics can each change what a redrive sends.
fn check_unchanged(submission: &Submission, topic: &str, redrive: &mut Redrive<'_>) -> Result<(), HttpError> {
    if !submission.fields.has(PREVIEWED) {
        return Ok(());
    }
    let request = &submission.request;
    let mut preview = Preview { topic: topic.into(), ..Preview::default() };
    let repeated = request.wait(redrive.preview(None, |entry| preview.add(request, entry)));
    repeated.map_err(|error| http_error(request, error))?;
    submission.check_previewed(
        &preview.current_state(request),
        "The dead letters or their topics have changed since the preview. Nothing was sent. Check the new preview.",
    )
}
