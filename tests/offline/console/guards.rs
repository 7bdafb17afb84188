//! What a careless or hostile user cannot do to the console, to the broker's log, or to copies of records.

use crate::console::cluster::{new_cluster, start_with_console};
use crate::console::{record, start, topic_with};
use crate::support::batch::Batch;
use crate::support::broker::{Broker, command};
use crate::support::cluster::CONTROLLER;
use crate::support::console::{Console, Form, each, query};
use crate::support::raw::Client;
use crate::support::requests::produce;
use crate::support::transactions::abort_commit_and_begin;
use crate::support::wait_until;
use serde_json::json;
use std::io::Read;
use std::net::TcpStream;
use std::time::Duration;

#[test]
fn paths_beyond_their_limits_are_refused() {
    let (broker, console) = start("");
    topic_with(&broker, "t", vec![record("k", format!("{}1{}", "[".repeat(20), "]".repeat(20)), &[])]);
    let deep = format!("$[?{}@.a{}]", "(".repeat(1000), ")".repeat(1000));
    for field in ["where", "path", "columns"] {
        let address = |path: &str| format!("/topics/t/messages?{}", query(&[(field, path)]));
        assert_eq!(console.get(&address(&deep)).0, 400, "{field}");
        let page = console.json(&address(&format!("${}", "[*,*,*,*]".repeat(14))));
        assert!(page["unreadable"].to_string().contains("too much work"), "{field}: {page}");
    }
}

#[test]
fn idle_connections_make_room_for_a_health_check() {
    let (broker, console) = start("");
    let idle: Vec<TcpStream> = (0..230).map(|_| TcpStream::connect(broker.console()).unwrap()).collect();
    assert_eq!(console.get("/livez").0, 200);
    idle[0].set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    assert_eq!((&idle[0]).read(&mut [0]).unwrap(), 0, "the oldest one was closed");
}

#[test]
fn a_failed_login_is_logged_without_its_password() {
    let (broker, console) = start("password = \"a long password\"");
    assert_eq!(console.log_in("eve:a guess").get("/").0, 401);
    wait_until("the login is logged", || broker.log().contains("login at the console failed"));
    assert!(broker.log().contains("user=\"eve\"") && !broker.log().contains("a guess"));
}

#[test]
fn a_login_may_omit_the_line_break_at_the_end_of_the_password() {
    let (_broker, console) = start(r#"password = "from a file\r\n""#);
    for (login, status) in [("me:from a file", 200), ("me:from a file\r\n", 200), ("me:from a", 401)] {
        assert_eq!(console.log_in(login).get("/").0, status, "{login}");
    }
}

#[test]
fn copies_and_downloads_have_only_committed_records_and_lists_mark_the_others() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let (broker, console) = start_with_console(cluster.node(1));
    let topic = topic_with(&broker, "t", vec![record("k", "plain", &[])]);
    topic_with(&broker, "copy", Vec::new());
    let mut client = Client::connect(broker.address());
    let producer = abort_commit_and_begin(&mut client, &topic);
    assert_eq!(produce(&mut client, 9, &topic, 0, Batch::of(&["late"]).build()).error_code, 0);
    wait_until("all markers are written", || console.json("/topics/t")["partitions"][0]["end_offset"] == 7);
    let listed = console.json("/topics/t/messages?from=oldest");
    assert_eq!(each(&listed["records"], "transaction"), json!([null, "aborted", "committed", "pending", null]));
    assert_eq!(console.json("/topics/t/0/1")["transaction"], "aborted");
    assert!(console.get("/topics/t/messages").1.contains(">aborted</span>"));
    let (_without_replicas, remote) = start_with_console(cluster.node(2));
    assert_eq!(remote.json("/topics/t/messages?from=oldest")["records"], listed["records"]);
    for console in [&console, &remote] {
        assert_eq!(console.get("/topics/t/download?format=jsonl&until=5").1.lines().count(), 2);
    }

    // Both wait for the open transaction at the same time.
    let (_, progress) = std::thread::scope(|scope| {
        scope.spawn(|| {
            let (status, refusal) = remote.get("/topics/t/download?format=jsonl");
            assert!(status == 409 && refusal.contains("is open since offset 5"), "{status} {refusal}");
        });
        console.submit(&console.form("/topics/t/messages", "copy"), "to=copy&most=100")
    });
    let page = console.get(&progress).1;
    assert!(page.contains("Incomplete: 2 records copied") && page.contains("is open since offset 5"), "{page}");
    let copied = || each(&console.json("/topics/copy/messages?from=oldest")["records"], "payload");
    assert_eq!(copied(), json!(["plain", "committed"]));

    assert_eq!(client.call(&producer.end(true), 3).error_code, 0);
    let (_, progress) = console.submit(&Form::find(&page, "continue"), "most=100");
    assert!(console.get(&progress).1.contains(">4 records copied. "));
    assert_eq!(copied(), json!(["plain", "committed", "open", "late"]));
}

#[test]
fn a_download_has_the_exact_bytes_of_headers() {
    let (broker, console) = start("");
    let mut binary = record("k", "v", &[]);
    binary.headers = vec![("h".to_owned(), Some(vec![0xff]))];
    topic_with(&broker, "t", vec![binary]);
    let (_, line) = console.get("/topics/t/download?format=jsonl");
    assert!(line.contains(r#""headers_base64":["aA==","/w=="]"#), "{line}");
}

#[test]
fn a_read_only_console_names_the_flag_and_the_variable_that_allow_changes() {
    for (flag, variable, is_read_only) in
        [(None, "false", true), (None, "true", false), (Some("--admin-write"), "false", false)]
    {
        let directory = tempfile::tempdir().unwrap();
        let mut command = command(&directory.path().join("data"), &[]);
        command.args(flag).env("KLAMM_ADMIN_LISTEN", "127.0.0.1:0").env("KLAMM_ADMIN_WRITE", variable);
        let (broker, _) = Broker::start_by(directory, command);
        let page = Console::of(&broker).get("/topics").1;
        assert_eq!(page.contains("--admin-write or KLAMM_ADMIN_WRITE=true"), is_read_only);
        assert_eq!(page.contains("method=\"post\""), !is_read_only);
    }
}
