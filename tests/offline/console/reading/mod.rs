//! Searches, downloads and copies are complete, or say what is missing.

mod copies;
mod failures;
mod live;
mod selections;

use crate::support::broker::Broker;
use crate::support::console::{Console, each};
use crate::support::requests::{Topic, create_request_on, topic_name};
use crate::support::wait_until;
use serde_json::Value;

/// Creates a topic with these replicas for each partition, and waits until the broker's console reaches all leaders.
fn create_on(broker: &Broker, name: &str, replicas: &[&[i32]]) -> Topic {
    let created = broker.client().call(&create_request_on(&topic_name(name), replicas, &[]), 7).topics.remove(0);
    assert_eq!(created.error_code, 0);
    let download = format!("/topics/{name}/download?format=jsonl");
    wait_until("all partitions have leaders", || Console::of(broker).get(&download).0 == 200);
    Topic { name: created.name, id: created.topic_id }
}

/// The JSON of a page of records and of all pages after it.
fn pages(console: &Console, first: &str) -> Vec<Value> {
    let next = |page: &Value| page["next"].as_str().map(|next| console.json(&format!("/{next}")));
    std::iter::successors(Some(console.json(first)), next).take(100).collect()
}

/// One field of the records on all pages, which must be complete together.
#[track_caller]
fn listed(console: &Console, first: &str, field: &str) -> Vec<Value> {
    let pages = pages(console, first);
    assert_eq!(pages.last().unwrap()["is_complete"], true, "{first}: {pages:?}");
    pages.iter().flat_map(|page| each(&page["records"], field).as_array().unwrap().clone()).collect()
}

/// One field of the records in a download.
#[track_caller]
fn downloaded(console: &Console, path: &str, field: &str) -> Vec<Value> {
    let (status, lines) = console.get(path);
    assert_eq!(status, 200, "{lines}");
    lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()[field].take()).collect()
}

/// The target of the link with this text.
#[track_caller]
fn link(page: &str, text: &str) -> String {
    let (before, _) = page.split_once(&format!(">{text}</a>")).unwrap_or_else(|| panic!("no link {text}: {page}"));
    let (_, target) = before.rsplit_once("href=\"").unwrap();
    format!("/{}", target.split('"').next().unwrap().replace("&amp;", "&"))
}
