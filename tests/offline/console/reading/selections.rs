//! Which records a page, a download and a copy select.

use super::{create_on, downloaded, link, listed};
use crate::console::cluster::{new_cluster, start_with_console};
use crate::console::{record, start, topic_with};
use crate::support::batch::{Batch, Record};
use crate::support::cluster::CONTROLLER;
use crate::support::console::Form;
use crate::support::programs::shell::Shell;
use crate::support::requests::produce;
use crate::support::transactions::abort_commit_and_begin;
use crate::support::wait_until;
use serde_json::{Value, json};

const KEEPS_OLD_RECORDS: &str = "[topics]\nretention = \"36500d\"";

/// A record of this minute after 16:00 UTC on 2020-09-13.
fn at(minute: i64) -> Record {
    Record { timestamp: 1_600_012_800_000 + minute * 60_000, ..record("k", minute.to_string(), &[]) }
}

#[test]
fn a_later_page_downloads_and_copies_what_the_first_one_selected() {
    let (broker, console) = start(KEEPS_OLD_RECORDS);
    topic_with(&broker, "t", (0..20).map(at).collect());
    topic_with(&broker, "u", Vec::new());
    let first = console.get("/topics/t/messages?from=time&at=2020-09-13T16:05&until=16:10&limit=2").1;
    let second = console.get(&link(&first, "Show more records")).1;
    assert!(second.contains(">0:7<") && !second.contains(">0:6<"), "{second}");
    assert!(second.contains("4 shown so far."), "{second}");
    assert!(console.get(&link(&second, "Show more records")).1.contains("5 shown in all."));
    let selected = ["5", "6", "7", "8", "9"];
    assert_eq!(downloaded(&console, &link(&second, "JSON lines"), "payload"), selected);
    let (_, progress) = console.submit(&Form::find(&second, "copy"), "to=u&most=100");
    assert!(console.get(&progress).1.contains("5 records copied. "));
    assert_eq!(listed(&console, "/topics/u/messages?from=oldest", "payload"), selected);
}

#[test]
fn old_records_behind_a_new_one_are_found_by_their_time() {
    let (broker, console) = start(KEEPS_OLD_RECORDS);
    topic_with(&broker, "t", [500, 1, 2, 600, 3, 0].map(at).into());
    let range = "from=time&at=2020-09-13T16:01&until=16:04";
    assert_eq!(listed(&console, &format!("/topics/t/messages?{range}&limit=2"), "offset"), [1, 2, 4]);
    assert_eq!(downloaded(&console, &format!("/topics/t/download?format=jsonl&{range}"), "offset"), [1, 2, 4]);
    assert_eq!(listed(&console, "/topics/t/messages?until=2020-09-13T16:02", "offset"), [5, 1]);
}

#[test]
fn a_search_counts_all_matches_on_request() {
    let (broker, console) = start("");
    topic_with(&broker, "t", (0..30).map(|id| record("k", json!({"id": id}).to_string(), &[])).collect());
    let page = console.get("/topics/t/messages?where=id%3E9&limit=3").1;
    let counting = link(&page, "Count all matches");
    assert!(console.get(&counting).1.contains("3 of 20 matches shown."));
    let counted = console.json(&counting);
    assert_eq!(json!([counted["matches"], counted["records"].as_array().unwrap().len()]), json!([20, 3]));
    assert!(console.get("/topics/t/messages?where=id%3E27").1.contains("All 2 matches shown."));
}

#[test]
fn a_cell_in_csv_has_the_value_of_its_record() {
    let (broker, console) = start("");
    topic_with(&broker, "t", vec![record("k", "{\"note\":\"paid; -5% discount\",\n\"n\":\n-1}", &[])]);
    let csv = console.get("/topics/t/download?format=csv").1;
    assert!(csv.ends_with(",k,\"{\"\"note\"\":\"\"paid; -5% discount\"\",\n\"\"n\"\":\n-1}\",\r\n"), "{csv}");
}

#[test]
fn a_record_links_to_its_neighbours_and_a_missing_one_is_named() {
    let (broker, console) = start("");
    let topic = topic_with(&broker, "t", vec![record("k", "plain", &[])]);
    // The markers have the offsets 2 and 4.
    abort_commit_and_begin(&mut broker.client(), &topic);
    wait_until("all markers are written", || console.json("/topics/t")["partitions"][0]["end_offset"] == 6);
    let page = |offset: i64| console.get(&format!("/topics/t/0/{offset}")).1;
    assert_eq!([link(&page(3), "← Previous"), link(&page(3), "Next →")], ["/topics/t/0/1", "/topics/t/0/5"]);
    assert!(!page(0).contains("Previous") && !page(5).contains("Next →") && !page(3).contains("has no record"));
    assert!(page(2).contains("Offset 2 has no record"), "{}", page(2));
    assert_eq!(["2/value", "6"].map(|path| console.get(&format!("/topics/t/0/{path}")).0), [404, 404]);
    assert_eq!(console.get("/topics/t/send?partition=0&offset=2").0, 404);
}

#[test]
fn a_search_in_a_cluster_finds_each_record_once_in_both_directions() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let [(one, console), (two, _)] = [1, 2].map(|id| start_with_console(cluster.node(id)));
    let topic = create_on(&one, "t", &[&[1, 2], &[2, 1], &[2, 1]]);
    let now = record("", "", &[]).timestamp;
    for (partition, leader) in [(0, &one), (1, &two), (2, &two)] {
        let order = |id: i64| Record { timestamp: now + id, ..record("k", json!({"id": id}).to_string(), &[]) };
        let batch = Batch { records: (0..60).skip(partition).step_by(3).map(order).collect(), ..Batch::of(&[""]) };
        assert_eq!(produce(&mut leader.client(), 9, &topic, partition as i32, batch.build()).error_code, 0);
    }
    let mut expected: Vec<Value> = (10..60).map(|id| json!({"id": id}).to_string().into()).collect();
    assert_eq!(listed(&console, "/topics/t/messages?from=oldest&where=id%3E9&limit=7", "payload"), expected);
    assert_eq!(downloaded(&console, "/topics/t/download?format=jsonl&where=id%3E9", "payload"), expected);
    assert_eq!(Shell::new(one.address()).output("klamm consume t -e --where 'id>9'").lines().count(), 50);
    expected.reverse();
    assert_eq!(listed(&console, "/topics/t/messages?where=id%3E9&limit=7", "payload"), expected);
}
