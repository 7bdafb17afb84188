//! The diagnosis names a misspelled topic, the records that a queue has given up, and the client of an open transaction.

use super::Stage;
use crate::support::wait_until;
use serde_json::json;
use std::time::Duration;

const ADVICE: &str = "The most similar topic is orders. Correct the name in the client, or create the topic.";
const NONE: [&str; 0] = [];

/// The problems of the first page's findings about unknown topics.
fn problems(stage: &Stage) -> Vec<String> {
    let page = stage.console.json("/");
    let findings = page["findings"].as_array().unwrap().iter().filter(|one| one["kind"] == "unknown_topic");
    findings.map(|one| one["problem"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_consumer_that_never_joins_is_named_with_its_misspelled_topic_until_it_stops() {
    let mut stage = Stage::start_with(
        "auto.create.topics.enable = false",
        "klamm topic create orders; seq 3 | klamm produce orders; klamm group seek older -t orders --to start --yes",
    );
    stage.play(json!(["look_up", "refunds"]));
    stage.play(json!(["subscribe_to_unknown", "app", "billing", "ordrs", "classic"]));
    assert_eq!(problems(&stage), NONE);
    stage.clock.advance(Duration::from_secs(240));
    let problem = "Client app at 127.0.0.1 keeps asking for ordrs, which does not exist.";
    wait_until("the first page names the topic", || problems(&stage) == [problem]);

    let notes = stage.shell.output("klamm cluster health 2>&1");
    assert!(notes.contains(problem.trim_end_matches('.')) && notes.contains(ADVICE), "{notes}");
    let (status, page) = stage.console.get("/group?id=billing");
    assert!(status == 404 && page.contains(&format!("There is no group billing. {problem}")), "{page}");
    stage.shell.fails("klamm group describe billing", 1, problem);
    stage.expect(
        "older",
        "client app at 127.0.0.1 keeps asking for ordrs, which does not exist. The most similar topic is orders.",
    );

    stage.play(json!(["close", "app"]));
    stage.clock.advance(Duration::from_secs(16));
    wait_until("the finding has ended", || problems(&stage).is_empty());
}

#[test]
fn consumer_and_share_groups_are_named_with_their_misspelled_topic_until_it_exists() {
    let mut stage = Stage::start("klamm topic create orders");
    let fact = "subscribes to ordrs, which does not exist (client app at 127.0.0.1).";
    for protocol in ["consumer", "share"] {
        stage.play(json!(["subscribe_to_unknown", "app", protocol, "ordrs", protocol]));
        wait_until("the member has joined", || stage.console.get(&format!("/group?id={protocol}")).1.contains(fact));
        let diagnosis = stage.expect(protocol, fact);
        assert!(diagnosis.starts_with(&format!("The group {fact} {ADVICE}")), "{diagnosis}");
    }
    assert_eq!(problems(&stage), NONE, "they may wait for a topic that is about to be created");
    stage.clock.advance(Duration::from_secs(30));
    assert_eq!(problems(&stage), ["consumer", "share"].map(|group| format!("Group {group} {fact}")));
    assert_eq!(stage.shell.output("klamm cluster health 2>&1").matches(ADVICE).count(), 2);

    stage.shell.output("klamm topic create ordrs");
    assert_eq!(problems(&stage), NONE);
    assert!(!stage.diagnosis("share").contains("does not exist"));
}

#[test]
fn klamms_own_commands_raise_no_finding_for_an_unknown_topic() {
    let stage = Stage::start("klamm topic create orders");
    for _ in 0..10 {
        stage.shell.fails("klamm consume ordrs -e -X client.id=app", 1, "ordrs");
        stage.clock.advance(Duration::from_secs(4));
    }
    assert_eq!(problems(&stage), NONE);
}

#[test]
fn a_queue_names_the_records_that_it_has_given_up() {
    let mut stage = Stage::start(
        "printf 'good\\nbad\\nslow\\n' | klamm produce jobs
         klamm config set group q share.auto.offset.reset=earliest share.delivery.count.limit=2",
    );
    stage.play(json!(["fail_in_queue", "q", "jobs", 4]));
    let diagnosis = stage.expect("q", "2 records were given up since 20");
    assert!(diagnosis.starts_with("The group has no unfinished records. The group has skipped"), "{diagnosis}");
    let described = stage.shell.on_terminal("klamm group describe q");
    assert!(described.contains("group q has no unfinished records"), "{described}");
}

#[test]
fn a_group_that_waits_links_to_the_transaction_and_names_its_client() {
    let mut stage = Stage::start("seq 2 | klamm produce t");
    stage.play(json!(["join", "app", "g", "t", {"isolation.level": "read_committed"}]));
    stage.play(json!(["read", "app", 2]));
    stage.play(json!(["begin", "payments", "t"]));
    stage.pass("g", 90);
    stage.expect("g", "Client rdkafka at 127.0.0.1 began it.");
    let link = "transactions?q=payments";
    assert!(stage.console.get("/group?id=g").1.contains(&format!("<a href=\"{link}\">")));

    // The producer begins its next transaction before the viewer confirms.
    let form = stage.console.form(&format!("/{link}"), "payments");
    stage.play(json!(["commit", "payments"]));
    stage.clock.advance(Duration::from_secs(1));
    stage.play(json!(["begin", "payments", "t"]));
    let (status, page) = stage.console.submit(&form, "");
    assert!(status == 409 && page.contains("has ended in the meantime"), "{status}: {page}");
    assert!(!page.contains(r#"<details class="confirm" open"#), "{page}");
    stage.play(json!(["commit", "payments"]));
}
