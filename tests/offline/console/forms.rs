//! A form acts once, however often it is submitted, and a confirmation does what its preview showed.

use crate::console::permissions::start_secured;
use crate::console::{record, start, topic_with};
use crate::support::broker::Broker;
use crate::support::console::{Console, Form, each};
use crate::support::programs::shell::Shell;
use crate::support::raw::Client;
use crate::support::transactions::abort_commit_and_begin;
use crate::support::wait_until;
use serde_json::{Value, json};
use std::io::Write;
use std::net::TcpStream;

fn records(console: &Console, topic: &str) -> Value {
    console.json(&format!("/topics/{topic}"))["topic"]["records"].clone()
}

/// Submits a form four times at once, and then once more. Returns the page to which all of them lead.
#[track_caller]
fn submit_often(console: &Console, form: &Form, input: &str) -> String {
    let responses: Vec<(u16, String)> = std::thread::scope(|scope| {
        let clicks = Vec::from_iter((0..4).map(|_| scope.spawn(|| console.submit(form, input))));
        clicks.into_iter().map(|click| click.join().unwrap()).collect()
    });
    let (status, next) = console.submit(form, input);
    assert_eq!(status, 303, "{next}");
    assert_eq!(responses, vec![(303, next.clone()); 4]);
    next
}

/// Submits a form that is outdated, and returns the new preview.
#[track_caller]
fn new_preview(console: &Console, form: &Form, input: &str, cause: &str) -> String {
    let (status, page) = console.submit(form, input);
    assert!(status == 409 && page.contains(cause), "{status}: {page}");
    page
}

/// The topic `dlq` with one dead letter for each origin.
fn dead_letters(broker: &Broker, origins: &[&str]) {
    let letter = |(offset, topic): (usize, &&str)| {
        let offset = offset.to_string();
        let origin =
            [("__dlq.errors.topic", *topic), ("__dlq.errors.partition", "0"), ("__dlq.errors.offset", offset.as_str())];
        record("k", "v", &origin)
    };
    topic_with(broker, "dlq", origins.iter().enumerate().map(letter).collect());
}

#[test]
fn a_record_is_sent_once_for_each_form_and_input() {
    let (broker, console) = start("");
    topic_with(&broker, "t", Vec::new());
    let form = console.form("/topics/t/send", "send");
    assert_eq!(submit_often(&console, &form, "value=a"), "/topics/t/0/0");
    assert_eq!(submit_often(&console, &form, "value=edited"), "/topics/t/0/1");
    assert_eq!(submit_often(&console, &console.form("/topics/t/send", "send"), "value=a"), "/topics/t/0/2");
    assert_eq!(records(&console, "t"), 3);
}

#[test]
fn a_repeated_form_neither_fails_nor_undoes_a_later_change() {
    let (_broker, console) = start("");
    assert_eq!(submit_often(&console, &console.form("/topics", "create"), "name=t"), "/topics/t");
    let empty = console.form("/topics/t/settings", "empty");
    submit_often(&console, &empty, "name=t");
    console.change("/topics/t/send", "value=later");
    submit_often(&console, &empty, "name=t");
    assert_eq!(records(&console, "t"), 1);
    assert_eq!(
        submit_often(&console, &console.form("/topics/t/settings", "delete"), "name=t"),
        "/topics?done=TopicDeleted"
    );

    let set = console.form("/users", "set");
    submit_often(&console, &set, "user=ada&password=secret");
    submit_often(&console, &console.form("/users", "delete ada"), "");
    submit_often(&console, &set, "user=ada&password=secret");
    assert_eq!(console.json("/users")["users"], json!([]));
}

#[test]
fn reloading_a_rejected_form_repeats_its_error_and_the_form_on_that_page_works() {
    let (broker, console) = start("");
    topic_with(&broker, "t", Vec::new());
    let form = console.form("/topics/t/send", "send");
    assert_eq!(console.submit(&form, "value=v&partition=1").0, 400);
    console.change("/topics/t/change", "what=grow&value=2");
    let (status, page) = console.submit(&form, "value=v&partition=1");
    assert_eq!((status, records(&console, "t")), (400, json!(0)));
    assert_eq!(submit_often(&console, &Form::find(&page, "send"), "value=v&partition=1"), "/topics/t/1/0");
}

#[test]
fn a_form_that_is_older_than_the_stored_outcomes_is_refused() {
    let (broker, console) = start("");
    topic_with(&broker, "t", Vec::new());
    let form = console.form("/topics/t/send", "send");
    assert_eq!(console.submit(&form, "value=v").0, 303);
    // The error quotes the name, and so fills the history.
    assert_eq!(console.post("/users/delete", &format!("user={}", "x".repeat(1 << 20))).0, 404);
    console.change("/topics", "name=other");
    let (status, page) = console.submit(&form, "value=v");
    assert!(status == 409 && page.contains("This form has expired."), "{status}: {page}");
    assert_eq!(records(&console, "t"), 1);
}

#[test]
fn a_repeated_redrive_sends_nothing_and_reports_the_first_count() {
    let (broker, console) = start("");
    dead_letters(&broker, &["t"; 3]);
    topic_with(&broker, "t", Vec::new());
    for (question, total) in [("", 3), ("?again=1", 6)] {
        let next = submit_often(&console, &console.form(&format!("/topics/dlq/redrive{question}"), "redrive"), "");
        assert!(console.get(&next).1.contains("Sent 3 dead letters."), "{next}");
        assert_eq!(records(&console, "t"), total);
    }
}

#[test]
fn work_continues_after_its_connection_has_closed() {
    const LETTERS: usize = 500;
    let (broker, console) = start("");
    dead_letters(&broker, &["t"; LETTERS]);
    topic_with(&broker, "t", Vec::new());
    let form = console.form("/topics/dlq/redrive", "redrive");
    let body = form.body("");
    let mut first_click = TcpStream::connect(broker.console()).unwrap();
    let head = format!("POST {} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}", form.action, body.len());
    write!(first_click, "{head}\r\n\r\n{body}").unwrap();
    wait_until("the redrive has begun", || records(&console, "t") != 0);
    drop(first_click);
    assert_eq!(console.submit(&form, ""), (303, format!("/topics/dlq/redrive?sent={LETTERS}")));
    assert_eq!(records(&console, "t"), LETTERS);
}

#[test]
fn a_copy_runs_once_and_has_a_page_that_can_be_reloaded() {
    let (broker, console) = start("");
    topic_with(&broker, "t", vec![record("k", "v", &[]); 5]);
    topic_with(&broker, "u", Vec::new());
    let next = submit_often(&console, &console.form("/topics/t/messages", "copy"), "to=u&most=3");
    for _ in 0..2 {
        assert!(console.get(&next).1.contains("3 records copied; there are more."));
    }
    assert_eq!(records(&console, "u"), 3);
    let progress = console.json(&next);
    assert_eq!(json!([progress["state"], progress["copied"]]), json!(["limited", 3]));
    crate::console::json::assert_documented(&[progress]);

    console.change("/topics", "name=small&settings=max.message.bytes%3D10");
    let page = console.copy("t", "to=small&most=9");
    assert!(page.contains("0 records copied.") && page.contains("Could not write to topic small"), "{page}");
}

#[test]
fn a_copy_outlasts_its_page_until_it_is_stopped_and_only_its_user_sees_it() {
    let (broker, operator) = start_secured("acls = true");
    topic_with(&broker, "t", vec![record("k", "v".repeat(1000), &[]); 500]);
    Shell::new(broker.address()).output(
        "klamm acl create --user ada --operation all --topic '*'; klamm quota set --user ada producer_byte_rate=5000",
    );
    let ada = operator.log_in("ada:ada-secret");
    let (_, next) = ada.submit(&ada.form("/topics/t/messages", "copy"), "to=open&most=500");
    drop(ada.begin(&next));
    let copied = || ada.json(&next)["copied"].as_u64().unwrap();
    let before = copied();
    wait_until("the copy continues", || copied() > before + 5);
    assert_eq!(operator.get(&next).0, 404);

    let (_, id) = next.split_once("id=").unwrap();
    assert_eq!(ada.send("POST", "/stop", "text/html", &format!("search={id}")).0, 204);
    assert!(ada.get(&next).1.contains("Stopped: "));
    assert!(copied() < 500);
    assert_eq!(records(&operator, "open"), copied() + 1);
}

#[test]
fn a_reset_shows_a_new_preview_if_a_commit_or_the_topic_has_changed() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    let fill = "klamm topic create t -p 1; seq 9 | klamm produce t";
    let seek = |offset: i64| shell.output(&format!("klamm group seek g -t t --to {offset} -y"));
    let commits = || each(&console.json("/group?id=g")["partitions"], "committed_offset");
    shell.output(fill);
    seek(2);
    let form = console.form("/group/reset?id=g&to=shift&at=1", "plan");
    seek(5);
    // A form that comes back for another reason still has the old plan.
    let (status, page) = console.submit(&form, "plan=t,0,3%0Awrong");
    assert_eq!(status, 400);
    let page = new_preview(&console, &Form::find(&page, "plan"), "plan=t,0,3", "has changed since the preview");
    assert!(page.contains("t,0,6") && page.contains("skips 1 record"), "{page}");
    assert_eq!(commits(), json!([5]));
    submit_often(&console, &Form::find(&page, "plan"), "plan=t,0,6");
    assert_eq!(commits(), json!([6]));

    let form = console.form("/group/reset?id=g&to=latest", "plan");
    shell.output(&format!("klamm topic delete t -y; {fill}"));
    seek(6);
    new_preview(&console, &form, "plan=t,0,9", "created again");
    assert_eq!(commits(), json!([6]));
}

#[test]
fn the_forms_of_a_topic_do_not_act_on_a_new_topic_with_its_name() {
    let (broker, console) = start("");
    topic_with(&broker, "t", Vec::new());
    topic_with(&broker, "u", Vec::new());
    let forms = [
        (console.form("/topics/t/settings", "delete"), "name=t"),
        (console.form("/topics/t/settings", "empty"), "name=t"),
        (console.form("/topics/t/settings", "grow"), "value=2"),
        (console.form("/topics/t/messages", "copy"), "to=u&most=9"),
    ];
    console.change("/topics/t/change", "what=delete&name=t");
    topic_with(&broker, "t", vec![record("k", "new", &[])]);
    let pages = forms.map(|(form, input)| new_preview(&console, &form, input, "This topic was created again"));
    assert_eq!([records(&console, "t"), records(&console, "u")], [1, 0]);
    assert_eq!(submit_often(&console, &Form::find(&pages[0], "delete"), "name=t"), "/topics?done=TopicDeleted");
}

#[test]
fn a_redrive_shows_a_new_preview_if_it_would_send_anything_else() {
    let (broker, console) = start("");
    dead_letters(&broker, &["t", "late"]);
    topic_with(&broker, "t", Vec::new());
    let form = console.form("/topics/dlq/redrive", "redrive");
    topic_with(&broker, "late", Vec::new());
    let page = new_preview(&console, &form, "", "Nothing was sent.");
    assert!(page.contains("Send 2 dead letters"), "{page}");

    console.change("/topics/t/change", "what=delete&name=t");
    topic_with(&broker, "t", Vec::new());
    let page = new_preview(&console, &Form::find(&page, "redrive"), "", "Nothing was sent.");
    assert_eq!([records(&console, "t"), records(&console, "late")], [0, 0]);

    // Dead letters that arrive after the preview are left for the next one.
    console.change("/topics/dlq/send", "value=v&headers=__dlq.errors.topic:t");
    assert_eq!(submit_often(&console, &Form::find(&page, "redrive"), ""), "/topics/dlq/redrive?sent=2");
}

#[test]
fn the_form_that_aborts_a_transaction_does_not_stay_open_for_the_next_one() {
    let (broker, console) = start("");
    let mut client = Client::connect(broker.address());
    abort_commit_and_begin(&mut client, &topic_with(&broker, "t", Vec::new()));
    let id = console.json("/transactions")["transactions"][0]["id"].clone();
    let form = console.form("/transactions", id.as_str().unwrap());
    // The form of an earlier transaction of this producer.
    let page = new_preview(&console, &form, "started=1", "has ended in the meantime");
    assert!(page.contains(r#"<details class="confirm">"#), "{page}");
}
