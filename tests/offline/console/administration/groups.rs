//! Resets and deletions of groups.

use crate::console::{record, start, topic_with};
use crate::support::broker::Broker;
use crate::support::console::{Console, each};
use crate::support::programs::shell::Shell;
use serde_json::{Value, json};

/// The topic `t` has three partitions with five records each. The group `g` has committed offset 2 in partition 1.
fn start_with_one_commit() -> (Broker, Console, Shell) {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    shell.output(
        "klamm topic create t -p 3; for p in 0 1 2; do seq 5 | klamm produce t -p $p; done; klamm group seek g -t t:1 --to 2 -y",
    );
    (broker, console, shell)
}

/// The status of a preview that is refused, and the field that is wrong.
fn refusal(console: &Console, question: &str) -> (u16, Value) {
    let (status, text) = console.send("GET", &format!("/group/reset?id=g&{question}"), "application/json", "");
    (status, serde_json::from_str::<Value>(&text).unwrap()["field"].clone())
}

#[test]
fn a_reset_includes_the_partitions_without_a_commit_unless_it_is_relative() {
    let (_broker, console, shell) = start_with_one_commit();
    for (question, position, partitions) in [
        ("to=time&at=1h", "@1h", json!([0, 1, 2])),
        ("to=latest&topic=t", "end", json!([0, 1, 2])),
        ("to=shift&at=1", "+1", json!([1])),
    ] {
        let previewed = &console.json(&format!("/group/reset?id=g&{question}"))["offsets"];
        let listed = shell.json(&format!("klamm group seek g --to {position} --dry-run"));
        assert_eq!([each(previewed, "partition"), each(&listed, "partition")], [partitions.clone(), partitions]);
        assert_eq!(each(previewed, "to"), each(&listed, "to"));
    }
    let preview = "/group/reset?id=g&to=latest";
    assert_eq!(console.get(preview).1.matches(">no commit<").count(), 2);
    let (status, next) = console.submit(&console.form(preview, "plan"), "plan=t,0,5%0At,1,5%0At,2,5");
    assert!(status == 303 && console.get(&next).1.contains("The offsets were reset."), "{status}: {next}");
    assert_eq!(each(&console.json("/group?id=g")["partitions"], "committed_offset"), json!([5, 5, 5]));
}

#[test]
fn a_group_without_any_commit_needs_a_topic_and_an_empty_plan_is_refused() {
    let (_broker, console, shell) = start_with_one_commit();
    shell.output("klamm group offset-delete g -t t -y");
    assert_eq!(refusal(&console, "to=time&at=1h"), (400, json!("topic")));
    assert_eq!(refusal(&console, "to=time&at=1h&topic=missing"), (404, json!("topic")));
    assert!(console.get("/group?id=g").1.contains(r#"<input type="text" name="topic""#));
    assert_eq!(each(&console.json("/group/reset?id=g&to=time&at=1h&topic=t")["offsets"], "to"), json!([0, 0, 0]));
    assert_eq!(console.post("/group/reset", "id=g&plan=").0, 400);
}

#[test]
fn a_text_is_never_ignored_and_a_date_must_exist() {
    let (_broker, console, _) = start_with_one_commit();
    for to in ["earliest", "latest", "current"] {
        assert_eq!(refusal(&console, &format!("to={to}&at=2027-01-05+13:00")), (400, json!("to")));
    }
    assert_eq!(refusal(&console, "to=time&at=2027-02-30"), (400, json!("at")));
    assert_eq!(refusal(&console, "to=latest&topic=t&partition=3"), (400, json!("partition")));
}

#[test]
fn the_group_of_the_redrives_says_what_it_is_and_what_its_deletion_costs() {
    const LOSS: &str = "the next redrive sends those again";
    let (broker, console, shell) = start_with_one_commit();
    // A backlog that is this old would be a finding for any other group.
    let mut old = record("k", "v", &[]);
    old.timestamp -= 2 * 86_400_000;
    topic_with(&broker, "dlq", vec![old]);
    shell.output("for group in g klamm-redrive; do klamm group seek $group -t dlq --to start -y; done");
    let page = console.get("/group?id=klamm-redrive").1;
    assert!(page.contains("records which dead letters were sent back") && page.contains(LOSS), "{page}");
    assert!(!page.contains("Start its consumers") && !page.contains("Start a consumer"), "{page}");
    assert!(!console.get("/group?id=g").1.contains(LOSS));
    let links = each(&console.json("/")["findings"], "link").to_string();
    assert!(links.contains("group?id=g") && !links.contains("klamm-redrive"), "{links}");
    for command in ["delete klamm-redrive", "offset-delete klamm-redrive -t dlq"] {
        assert!(shell.output(&format!("klamm group {command} --dry-run 2>&1")).contains(LOSS), "{command}");
    }
}
