//! Each command and route that reads records, and how it says that its result is incomplete.

use super::scene::{Scene, TOPIC, Written};
use super::selection::{Selection, Span};
use crate::support::console::{Console, query};
use crate::support::nodes::klamm;
use crate::support::process::Finished;
use crate::support::requests::new_name;
use crate::support::wait_until;
use regex::Regex;
use serde_json::Value;
use std::io::Read;
use std::time::{Duration, UNIX_EPOCH};

/// More pages than a topic has records.
const PAGES_MAX: usize = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    Consume,
    ConsumeLast,
    TopicCopy,
    Redrive,
    OldestPages,
    NewestPages,
    DownloadJson,
    DownloadCsv,
    ConsoleCopy,
}

#[derive(Debug)]
pub struct Answer {
    pub records: Vec<Found>,
    pub is_complete: bool,
    /// What the user was told.
    pub remarks: String,
}

#[derive(Debug)]
pub struct Found {
    pub number: usize,
    /// The partition and the offset, unless the record is a copy.
    place: Option<(i64, i64)>,
    /// The key and the value, unless the record is a row of CSV.
    content: Option<(Value, Value)>,
}

/// The routes that can wait for a transaction or a leader run side by side. The console allows four searches at once.
pub fn ask_all(scene: &Scene, selection: &Selection) -> Vec<(Route, Answer)> {
    use Route::*;
    let lanes: [&[Route]; 5] = [
        &[OldestPages, NewestPages, DownloadJson],
        &[DownloadCsv],
        &[ConsoleCopy],
        &[Consume, ConsumeLast, TopicCopy],
        &[Redrive],
    ];
    let ask = |route: &Route| (*route, route.ask(scene, &route.narrow(selection)));
    std::thread::scope(|scope| {
        let threads = lanes.map(|lane| scope.spawn(move || Vec::from_iter(lane.iter().map(ask))));
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}

impl Route {
    /// The part of a selection that this route can express.
    pub fn narrow(self, selection: &Selection) -> Selection {
        let Selection { partition, condition, count, .. } = *selection;
        match self {
            Route::ConsumeLast => Selection { partition, condition, last: Some(count), ..Selection::default() },
            Route::TopicCopy => Selection { partition, ..Selection::default() },
            Route::Redrive => Selection { condition, is_raw: true, ..Selection::default() },
            Route::NewestPages => Selection { span: None, ..selection.clone() },
            _ => selection.clone(),
        }
    }

    fn ask(self, scene: &Scene, selection: &Selection) -> Answer {
        let console = Console::of(&scene.nodes[0]);
        let question = question(selection, if self == Route::NewestPages { "newest" } else { "oldest" });
        match self {
            Route::Consume | Route::ConsumeLast => consume(scene, selection),
            Route::TopicCopy => copy(scene, |to| {
                let only = selection.partition.map(|partition| format!("--only={partition}"));
                verdict_of(&run(scene, &["topic", "copy", TOPIC, to], only))
            }),
            Route::Redrive => copy(scene, |to| {
                let condition = selection.condition.map(|condition| format!("--where={}", condition.text()));
                verdict_of(&run(scene, &["redrive", TOPIC, "--to", to, "--again", "--yes"], condition))
            }),
            Route::OldestPages | Route::NewestPages => read_pages(&console, &question, selection.count),
            Route::DownloadJson => download(&console, &question, "jsonl", |text| records_of_lines(text, true)),
            Route::DownloadCsv => download(&console, &question, "csv", records_of_csv),
            Route::ConsoleCopy => copy(scene, |to| copy_in_console(&console, &question, to)),
        }
    }
}

impl Found {
    fn from_json(record: &Value, is_original: bool) -> Found {
        let headers = record["headers"].as_array().unwrap_or_else(|| panic!("{record} has no headers"));
        let number = headers.chunks(2).find(|header| header[0] == "n").unwrap()[1].as_str().unwrap().parse().unwrap();
        let place = record["partition"].as_i64().zip(record["offset"].as_i64()).filter(|_| is_original);
        Found { number, place, content: Some((record["key"].clone(), record["payload"].clone())) }
    }

    pub fn equals(&self, written: &Written) -> bool {
        let stored = Value::from(written.value.bytes.as_deref().map(String::from_utf8_lossy));
        let has_content = |(key, value): &(Value, Value)| {
            *key == format!("k{}", written.key) && (*value == stored || is_decoded(value, written))
        };
        self.place.is_none_or(|place| place == (written.partition.into(), written.offset))
            && self.content.as_ref().is_none_or(has_content)
    }
}

/// The command prints a decoded value as an object, and the console as a text.
fn is_decoded(value: &Value, Written { value: written, .. }: &Written) -> bool {
    let decoded = value.as_str().map_or_else(|| Some(value.clone()), |text| serde_json::from_str(text).ok());
    written.is_avro && decoded == Some(serde_json::json!({"total": written.totals[0], "name": written.name}))
}

fn time(milliseconds: i64) -> String {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(milliseconds as u64)).to_string()
}

fn run(scene: &Scene, words: &[&str], options: impl IntoIterator<Item = String>) -> Finished {
    let options = Vec::from_iter(options);
    let connection = ["-b", scene.nodes[0].address(), "-X", "request.timeout.ms=5000"];
    klamm(&Vec::from_iter(words.iter().copied().chain(connection).chain(options.iter().map(String::as_str))))
}

fn verdict_of(finished: &Finished) -> (bool, String) {
    assert!(matches!(finished.code, Some(0 | 1)), "exit code {:?}: {}", finished.code, finished.errors);
    (finished.succeeded, finished.errors.clone())
}

fn consume(scene: &Scene, selection: &Selection) -> Answer {
    let mut options = vec![selection.last.map_or("--exit".into(), |last| format!("--last={last}"))];
    options.extend(selection.partition.map(|partition| format!("--partition={partition}")));
    options.extend(selection.condition.map(|condition| format!("--where={}", condition.text())));
    options.extend(selection.is_latest_only.then(|| "--latest-per-key".into()));
    options.extend(selection.span.iter().flat_map(|span| match span {
        Span::Offsets(offsets) => [format!("--from={}", offsets.start), format!("--until={}", offsets.end)],
        Span::Times(times) => [format!("--from=@{}", time(times.start)), format!("--until=@{}", time(times.end))],
    }));
    let finished = run(scene, &["consume", TOPIC, "--json", "--registry", scene.registry.url()], options);
    let (is_complete, remarks) = verdict_of(&finished);
    Answer { records: records_of_lines(&finished.output, true), is_complete, remarks }
}

/// Lets `write` fill a new topic, and reads that.
fn copy(scene: &Scene, write: impl FnOnce(&str) -> (bool, String)) -> Answer {
    let to = new_name();
    scene.create_target(to.as_str());
    let (is_complete, remarks) = write(to.as_str());
    let lines = run(scene, &["consume", to.as_str(), "--exit", "--json", "--raw"], None).expect_success("consume");
    Answer { records: records_of_lines(&lines, false), is_complete, remarks }
}

fn question(selection: &Selection, direction: &str) -> String {
    let mut fields = match &selection.span {
        None => vec![("from", direction.to_owned())],
        Some(Span::Offsets(offsets)) => {
            vec![("from", "offset".into()), ("at", offsets.start.to_string()), ("until", offsets.end.to_string())]
        }
        Some(Span::Times(times)) => {
            vec![("from", "time".into()), ("at", time(times.start)), ("until", time(times.end))]
        }
    };
    fields.extend(selection.partition.map(|partition| ("partition", partition.to_string())));
    fields.extend(selection.condition.map(|condition| ("where", condition.text())));
    fields.extend(selection.is_latest_only.then(|| ("keys", "latest".into())));
    serde_urlencoded::to_string(fields).unwrap()
}

fn read_pages(console: &Console, question: &str, limit: usize) -> Answer {
    let mut answer = Answer { records: Vec::new(), is_complete: true, remarks: String::new() };
    let mut path = format!("/topics/{TOPIC}/messages?{question}&limit={limit}");
    for _ in 0..PAGES_MAX {
        let (status, text) = console.send("GET", &path, "application/json", "");
        if status != 200 {
            return Answer { is_complete: false, remarks: format!("{status} {text}"), ..answer };
        }
        let page: Value = serde_json::from_str(&text).unwrap();
        let is_committed = |record: &&Value| record["transaction"] != "aborted" && record["transaction"] != "pending";
        let records = page["records"].as_array().unwrap().iter().filter(is_committed);
        answer.records.extend(records.map(|record| Found::from_json(record, true)));
        answer.remarks.extend(page["unreadable"].as_array().unwrap().iter().map(Value::to_string));
        answer.is_complete = answer.remarks.is_empty();
        let Some(next) = page["next"].as_str() else { return answer };
        path = format!("/{}", next.trim_start_matches(['.', '/']));
    }
    panic!("the pages do not end: {path}");
}

fn download(console: &Console, question: &str, format: &str, parse: fn(&str) -> Vec<Found>) -> Answer {
    let mut response = console.begin(&format!("/topics/{TOPIC}/download?{question}&format={format}"));
    let mut text = String::new();
    let read = response.body_mut().as_reader().read_to_string(&mut text);
    if response.status() != 200 || read.is_err() {
        return Answer { records: Vec::new(), is_complete: false, remarks: format!("{} {read:?}", response.status()) };
    }
    Answer { records: parse(&text), is_complete: true, remarks: String::new() }
}

fn copy_in_console(console: &Console, question: &str, to: &str) -> (bool, String) {
    let form = console.form(&format!("/topics/{TOPIC}/messages?limit=1&partition=0"), "copy");
    let (status, next) = console.submit(&form, &query(&[("question", question), ("to", to), ("most", "1000000")]));
    if status != 303 {
        return (false, format!("status {status}"));
    }
    let mut progress = Value::Null;
    wait_until("the copy has ended", || {
        progress = console.json(&next);
        progress["state"] != "running"
    });
    (progress["state"] == "finished", progress.to_string())
}

fn records_of_lines(text: &str, is_original: bool) -> Vec<Found> {
    let parse = |line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
    text.lines().map(|line| Found::from_json(&parse(line), is_original)).collect()
}

fn records_of_csv(text: &str) -> Vec<Found> {
    let row = Regex::new(r"(?ms)^(\d+),(\d+),.*?,n: (\d+)\r$").unwrap();
    let found = |cells: regex::Captures<'_>| {
        let [partition, offset, number] = cells.extract().1.map(|cell| cell.parse::<i64>().unwrap());
        Found { number: number as usize, place: Some((partition, offset)), content: None }
    };
    row.captures_iter(text).map(found).collect()
}
