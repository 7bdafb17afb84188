//! Share groups and their dead letters.

use crate::console::{record, start, topic_with};
use crate::support::batch::{BINARY_NAME, with_binary_header_name};
use crate::support::console::{Console, each, query};
use crate::support::programs::shell::Shell;
use crate::support::queues::share_session::{
    Acquired, ShareSession, VERSION, acquired, settings_request, start_request,
};
use crate::support::raw::Client;
use crate::support::requests::{fetch, new_group, produce_at};
use crate::support::transactions::abort_commit_and_begin;
use crate::support::wait_until;
use serde_json::{Value, json};

const REJECT: i8 = 3;

/// Sends what the preview of the topic `dlq.t` shows, and returns that preview.
pub fn redrive(console: &Console, question: &str) -> Value {
    let preview = console.json(&format!("/topics/dlq.t/redrive?{question}"));
    console.change(
        "/topics/dlq.t/redrive",
        &query(&[("question", question), ("until", &preview["until"][0].to_string())]),
    );
    preview
}

#[test]
fn a_share_group_shows_what_waits_and_its_dead_letters_are_sent_back() {
    let (broker, console) = start("");
    let due = record("", "", &[]).timestamp + 30 * 86_400_000;
    let records = vec![
        record("k0", "later", &[("at", &due.to_string())]),
        record("k1", "bad", &[("h", "1")]),
        record("k2", "held", &[]),
    ];
    let topic = topic_with(&broker, "t", records);
    console.change("/topics", "name=dlq.t&settings=errors.deadletterqueue.group.enable%3Dtrue");
    let mut client = Client::connect(broker.address());
    new_group(&mut client);
    let settings = [("errors.deadletterqueue.topic.name", "dlq.t"), ("share.delivery.time.header", "at")];
    assert_eq!(client.call(&settings_request("q", &settings), 1).responses[0].error_code, 0);
    wait_until("the group starts at offset 0", || {
        let response = client.call(&start_request("q", "t", 1), 0);
        response.error_code == 0 && response.responses[0].partitions[0].error_code == 0
    });
    let mut session = ShareSession::new("q", topic.id, [0]);
    wait_until("the member has records", || {
        acquired(&client.call(&session.fetch(10, 500), VERSION)).is_ok_and(|got| !got.is_empty())
    });
    session.acknowledge(Acquired { partition: 0, first: 1, last: 1, deliveries: 1 }, REJECT);
    client.call(&session.fetch(10, 0), VERSION);
    let expected = json!([2, 1, 1, 1, due, "its delivery time has not come"]);
    wait_until("the dead letter is written", || {
        let partition = &console.json("/group?id=q")["partitions"][0];
        json!(["lag", "in_flight", "waiting", "dead_letters", "next_due_ms", "oldest"].map(|field| &partition[field]))
            == expected
    });
    for (path, list) in [("/groups", "groups"), ("/topics/t", "groups"), ("/", "slowest_groups")] {
        let groups = &console.json(path)[list];
        assert_eq!((each(groups, "kind"), each(groups, "lag")), (json!(["share"]), json!([2])), "{path}");
    }
    assert!(
        each(&console.json("/")["findings"], "kind").as_array().unwrap().contains(&json!("delay_exceeds_retention"))
    );
    assert!(console.get("/group?id=q").1.contains("The next waiting record is due at"));
    crate::console::json::assert_documented(&[console.json("/group?id=q")]);

    let reason = "Offset rejected by client.";
    assert!(console.get("/topics/dlq.t/messages").1.contains(&format!("{reason}</span>")));
    assert!(console.get("/").1.contains("Topic dlq.t has 1 dead letter."));
    let notes = Shell::new(broker.address()).output("klamm cluster health 2>&1");
    assert!(notes.contains("note: Topic dlq.t has 1 dead letter."), "{notes}");
    assert!(console.get("/group?id=q").1.contains("group/settings?id=q"));
    assert!(console.get("/group?id=Q").1.contains("Did you mean q?"));

    // The dead letter has no content, so the record comes from its origin.
    let preview = redrive(&console, "");
    assert_eq!(
        preview["letters"],
        json!([{"partition": 0, "offset": 0, "outcome": "to t-0", "value": "bad", "reason": reason}])
    );
    assert!(!console.get("/").1.contains("Topic dlq.t has"));
    crate::console::json::assert_documented(&[preview["letters"].clone()]);
    let (failed, sent) = (console.json("/topics/t/0/1"), console.json("/topics/t/0/3"));
    assert_eq!(["key", "payload"].map(|field| &sent[field]), ["key", "payload"].map(|field| &failed[field]));
    assert!(sent["ts"].as_i64() > failed["ts"].as_i64(), "retention counts from the redrive");
    assert_eq!(
        sent["headers"],
        json!(["h", "1", "__dlq.redrive.count", "1", "__dlq.redrive.timestamp", failed["ts"].to_string()])
    );
}

#[test]
fn the_settings_of_a_share_group_are_edited_and_reset() {
    let (_broker, console) = start("");
    let path = "/group/settings?id=a%26b";
    let name = "share.record.lock.duration.ms";
    let current = || {
        let page = console.json(path);
        let setting = page["settings"].as_array().unwrap().iter().find(|setting| setting["name"] == name).unwrap();
        json!([setting["value"], setting["source"]])
    };
    console.change(path, &format!("name={name}&value=45s"));
    assert_eq!(console.post(path, &format!("name={name}&value=1")).0, 409);
    assert_eq!(current(), json!(["45000", "group"]));
    assert!(console.get(path).1.contains(&format!("Reset {name}")));
    console.change(path, &format!("name={name}&reset=1"));
    assert_eq!(current(), json!(["30000", "default"]));
}

fn letters(broker: &crate::support::broker::Broker, values: &[&str]) {
    let origin = [("__dlq.errors.topic", "t"), ("__dlq.errors.partition", "0"), ("__dlq.errors.offset", "0")];
    topic_with(broker, "dlq.t", values.iter().map(|value| record("k", value, &origin)).collect());
    topic_with(broker, "t", Vec::new());
    topic_with(broker, "other", Vec::new());
}

#[test]
fn each_dead_letter_is_sent_once_whatever_the_conditions() {
    let (broker, console) = start("");
    letters(&broker, &["a1", "b1", "a2", "c1"]);
    let values =
        |topic: &str| each(&console.json(&format!("/topics/{topic}/messages?from=offset&at=0"))["records"], "payload");
    assert_eq!(redrive(&console, "where=value~a")["targets"], json!({"t": 2}));
    assert_eq!(redrive(&console, "where=value~1&to=other")["targets"], json!({"other": 2}));
    assert_eq!(redrive(&console, "")["targets"], json!({}));
    console.change("/topics/dlq.t/redrive", "until=4");
    assert_eq!([values("t"), values("other")], [json!(["a1", "a2"]), json!(["b1", "c1"])]);
    console.change("/topics/dlq.t/redrive", "question=again%3D1&until=1");
    assert_eq!(values("t"), json!(["a1", "a2", "a1"]));
    assert_eq!(console.get("/topics/dlq.t/redrive?to=dlq.t").0, 400);
}

#[test]
fn a_refused_record_makes_a_redrive_repeat_no_others_and_quotas_do_not_stop_local_reads() {
    let (broker, console) = start("");
    let mut records = ["a", "b", "keyless", "c"].map(|value| record(value, value, &[]));
    records[2].key = None;
    topic_with(&broker, "dlq.t", records.into());
    console.change("/topics", "name=compacted&partitions=1&settings=cleanup.policy%3Dcompact");
    Shell::new(broker.address()).output("klamm quota set --client-id '<default>' consumer_byte_rate=1");
    for sent in ["2 dead letters", "0 dead letters"] {
        let (status, page) = console.post("/topics/dlq.t/redrive", "question=to%3Dcompacted&until=4");
        let expected = format!("Sent {sent}, but not the one at offset 2: Compacted topic cannot accept");
        assert!(status == 409 && page.contains(&expected), "{status}: {page}");
    }
    assert_eq!(each(&console.json("/topics/compacted/messages?from=oldest")["records"], "payload"), json!(["a", "b"]));
}

#[test]
fn a_redrive_does_not_reveal_masked_records() {
    let (broker, console) = start("mask = \"t: value\"");
    letters(&broker, &["secret"]);
    assert_eq!(
        ["where=value~s", "to=other"].map(|question| console.get(&format!("/topics/dlq.t/redrive?{question}")).0),
        [403, 403]
    );
    assert_eq!(
        redrive(&console, "")["letters"],
        json!([{"partition": 0, "offset": 0, "outcome": "to t-0", "value": null}])
    );
}

#[test]
fn a_redrive_compresses_large_records_and_reports_those_that_it_cannot_send() {
    let (broker, console) = start("");
    let deep = format!("{}1{}", "[".repeat(100), "]".repeat(100));
    let noise: String = (0..1000_u32).map(|n| format!("{:08x}", n.wrapping_mul(0x9e37_79b9))).collect();
    letters(&broker, &[&noise, &"large".repeat(1000), &deep]);
    console.change("/topics", "name=small&settings=max.message.bytes%3D2000");
    assert_eq!(redrive(&console, &format!("where=%24{}", "..*".repeat(40)))["skipped"], 1);
    let preview = redrive(&console, "to=small");
    assert_eq!((&preview["targets"], &preview["skipped"]), (&json!({"small": 2}), &json!(1)));
    assert_eq!(console.json("/topics/small/messages?from=offset&at=0")["records"].as_array().unwrap().len(), 2);
}

#[test]
fn a_redrive_skips_aborted_records_and_waits_for_open_transactions() {
    let (broker, console) = start("");
    let mut client = Client::connect(broker.address());
    let producer = abort_commit_and_begin(&mut client, &topic_with(&broker, "t", Vec::new()));
    let letter = |(value, offset): (&str, &str)| {
        record(
            "",
            value,
            &[("__dlq.errors.topic", "t"), ("__dlq.errors.partition", "0"), ("__dlq.errors.offset", offset)],
        )
    };
    // "other" failed in an earlier topic of this name.
    let mut letters = [("aborted", "0"), ("", "0"), ("other", "0"), ("open", "4"), ("committed", "2")].map(letter);
    letters.iter_mut().for_each(|letter| letter.key = None);
    letters[1].value = None;
    topic_with(&broker, "dlq.t", letters.into());
    topic_with(&broker, "retry", Vec::new());
    let sent = || each(&console.json("/topics/retry/messages?from=oldest")["records"], "payload");
    let preview = redrive(&console, "to=retry");
    assert_eq!(json!([preview["skipped"], preview["until"], preview["is_complete"]]), json!([2, [3], false]));
    console.change("/topics/dlq.t/redrive", "question=to%3Dretry&until=5");
    assert_eq!(sent(), json!(["other"]));
    assert_eq!(client.call(&producer.end(true), 3).error_code, 0);
    wait_until("the marker is written", || console.json("/topics/t/0/4")["transaction"] == "committed");
    redrive(&console, "to=retry");
    assert_eq!(sent(), json!(["other", "open", "committed"]));
}

#[test]
fn a_redrive_sends_only_committed_dead_letters() {
    let (broker, console) = start("");
    let mut client = Client::connect(broker.address());
    let producer = abort_commit_and_begin(&mut client, &topic_with(&broker, "dlq.t", Vec::new()));
    topic_with(&broker, "retry", Vec::new());
    let sent = || each(&console.json("/topics/retry/messages?from=oldest")["records"], "payload");
    let preview = redrive(&console, "to=retry");
    assert_eq!(json!([preview["skipped"], preview["until"], preview["is_complete"]]), json!([0, [4], false]));
    console.change("/topics/dlq.t/redrive", "question=to%3Dretry&until=5");
    assert_eq!(sent(), json!(["committed"]));
    assert_eq!(client.call(&producer.end(true), 3).error_code, 0);
    wait_until("the marker is written", || console.json("/topics/dlq.t/0/4")["transaction"] == "committed");
    redrive(&console, "to=retry");
    assert_eq!(sent(), json!(["committed", "open"]));
}

#[test]
fn redrives_and_copies_keep_header_names_that_are_not_utf8() {
    let (broker, console) = start("");
    let mut client = Client::connect(broker.address());
    produce_at(&mut client, &topic_with(&broker, "dlq.t", Vec::new()), 0, with_binary_header_name(), 0);
    let target = topic_with(&broker, "t", Vec::new());
    redrive(&console, "to=t");
    console.copy("dlq.t", "to=t&most=100");
    Shell::new(broker.address()).output("klamm redrive dlq.t --to t --again -y; klamm topic copy dlq.t t");
    let stored = fetch(&mut client, 12, &target, 0, 0).records.unwrap();
    assert_eq!(stored.windows(BINARY_NAME.len()).filter(|bytes| *bytes == BINARY_NAME).count(), 4);
}
