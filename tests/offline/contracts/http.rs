//! Writing over HTTP.

use super::{BAD, Doors, GOOD, Site};
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::reserve_port;
use crate::support::secured::Secured;
use aws_lc_rs::hmac;
use flate2::write::GzEncoder;
use kafka_protocol::messages::DescribeProducersRequest;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use serde_json::{Value, json};
use std::io::Write;

const WEBHOOK: &str = "[ingest.webhook.ci]\ntopic = 'pushes'\nuser = 'github'\nsecret = 'sesame'\nscheme = 'github'";

fn signed(ingest: &BuiltIn, secret: &str, body: &str) -> Value {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), body.as_bytes());
    let hex = String::from_iter(tag.as_ref().iter().map(|byte| format!("{byte:02x}")));
    let sender =
        ingest.with_header("X-Hub-Signature-256", &format!("sha256={hex}")).with_header("X-GitHub-Event", "push");
    sender.send("POST", "/webhooks/ci?split=lines", body)
}

fn post_gzip(ingest: &BuiltIn, path: &str, text: &[u8]) -> u16 {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text).unwrap();
    let agent: ureq::Agent = ureq::Agent::config_builder().proxy(None).http_status_as_error(false).build().into();
    let request = agent.post(format!("{}{path}", ingest.url)).header("Content-Encoding", "gzip");
    request.send(encoder.finish().unwrap()).unwrap().status().as_u16()
}

#[test]
fn each_offset_of_the_response_has_its_record_and_keys_go_where_other_producers_put_them() {
    let site = Site::start("");
    site.shell.output("klamm topic create a b -p 5 max.message.bytes=10000");
    let lines =
        Vec::from_iter((0..3000).map(|number| format!(r#"{{"id": "k{}", "number": {number}.0}}"#, number % 50)));
    let offsets = site.doors.post("/topics/a?split=lines&key_path=$.id", &lines.join("\r\n"))["offsets"].take();
    let expected = offsets.as_array().unwrap().iter().zip(&lines);
    let mut expected =
        Vec::from_iter(expected.map(|(place, line)| format!("{} {} {line}", place["partition"], place["offset"])));
    let stored = site.shell.output("klamm consume a -e -f '%p %o %s\\n'");
    let mut stored = Vec::from_iter(stored.lines());
    expected.sort_unstable();
    stored.sort_unstable();
    assert!(stored.len() == 3000 && stored == expected);
    site.shell.output("klamm consume a -e -f '%k:\\n' | klamm produce b -K :");
    let [a, b] =
        ["a", "b"].map(|topic| site.shell.output(&format!("klamm consume {topic} -e -f '%k %p\\n' | sort -u")));
    assert_eq!(a, b);

    let keyless = site.doors.post("/topics/a?split=lines", &lines.join("\n"))["offsets"].take();
    assert!(keyless.as_array().unwrap().iter().all(|place| place["partition"] == keyless[0]["partition"]));
    let envelope = site.doors.ingest.with_header("Content-Type", "application/vnd.kafka.json.v2+json");
    assert_eq!(
        envelope.send("POST", "/topics/a", r#"{"records": [{"value": 1, "partition": 4}]}"#)["offsets"][0]["partition"],
        4
    );
}

#[test]
fn requests_share_the_id_of_a_producer() {
    let site = Site::start("[topic.t]");
    (0..20).for_each(|offset| assert_eq!(site.doors.post("/topics/t", "x")["offsets"][0]["offset"], offset));
    let topic =
        TopicRequest::default().with_name(crate::support::requests::topic_name("t")).with_partition_indexes(vec![0]);
    let described = site.broker.client().call(&DescribeProducersRequest::default().with_topics(vec![topic]), 0);
    assert_eq!(described.topics[0].partitions[0].active_producers.len(), 1);
    site.shell.output("klamm topic delete t --yes; klamm topic create t");
    assert_eq!(site.doors.post("/topics/t", "x")["offsets"][0]["offset"], 0);
}

#[test]
fn bad_input_stores_nothing() {
    let site = Site::with_orders("reject");
    site.shell
        .output("klamm topic create small max.message.bytes=1000; klamm topic create table cleanup.policy=compact");
    let ingest = &site.doors.ingest;
    let envelope = ingest.with_header("Content-Type", "application/vnd.kafka.json.v2+json");
    let (large, mixed) = (format!("1\n{}", "x".repeat(1000)), format!("{GOOD}\n").repeat(50_000) + BAD);
    for (sender, method, path, body, code, text) in [
        (ingest, "GET", "/topics/orders", "", 40501, "only writes"),
        (ingest, "POST", "/v3/clusters", "1", 40401, "POST /topics/NAME"),
        (ingest, "POST", "/topics/missing", "1", 40401, "no topic missing"),
        (ingest, "POST", "/topics/_schemas", "1", 40301, "own data"),
        (ingest, "POST", "/topics/__consumer_offsets", "1", 40301, "own data"),
        (&ingest.with_header("Origin", "null"), "POST", "/topics/small", "1", 40301, "web page"),
        (&ingest.with_header("Content-Encoding", "gzip"), "POST", "/topics/small", "1", 40001, "not gzip"),
        (ingest, "POST", "/topics/small?split=lines", &large, 41301, "max.message.bytes of 1000"),
        (ingest, "POST", "/topics/table", "1", 40001, "key_path"),
        (
            &envelope,
            "POST",
            "/topics/small",
            r#"{"records": [{"value": 1}, {"value": 2, "partition": 1}]}"#,
            40401,
            "partition 1",
        ),
        (ingest, "POST", "/topics/orders?split=lines", &mixed, 42201, "Record 50000 breaks"),
    ] {
        let response = sender.send(method, path, body);
        assert!(
            response["error_code"] == code && response["message"].as_str().unwrap().contains(text),
            "{path}: {response}"
        );
    }
    assert_eq!(post_gzip(ingest, "/topics/small?split=lines", &vec![b'\n'; (16 << 20) + 1]), 413);
    assert_eq!(["orders", "small", "table"].map(|topic| site.values(topic)).concat(), "");
    assert!(!site.shell.output("klamm topic list").contains("missing"));

    assert_eq!(post_gzip(ingest, "/topics/small?split=array", b"[1, 2]"), 200);
    let response = site.doors.post("/topics/orders?split=array&invalid=skip", &format!("[{GOOD},{BAD},{GOOD}]"));
    let found = [&response["skipped"], &response["offsets"][1]["error_code"], &response["offsets"][2]["offset"]];
    assert_eq!(json!(found), json!([1, 42201, 1]));
    let unfit = format!("{{}}\n{{\"id\": \"{}\"}}", "x".repeat(1000));
    let response = site.doors.post("/topics/small?split=lines&invalid=skip&key_path=$.id", &unfit);
    assert_eq!(crate::support::console::each(&response["offsets"], "error_code"), json!([40001, 41301]));
    assert_eq!(site.values("small") + &site.values("orders"), format!("1\n2\n{GOOD}\n{GOOD}\n"));
}

#[test]
fn a_webhook_or_another_address_closes_the_listener_and_only_its_own_setting_opens_it() {
    let site = Site::start(&format!("[admin]\nopen = true\n[topic.pushes]\n{WEBHOOK}"));
    assert!(site.doors.post("/topics/pushes", "1")["message"].as_str().unwrap().contains("open = true under [ingest]"));
    assert_eq!(site.doors.post("/webhooks/ci", "1")["error_code"], 40301);
    assert_eq!(signed(&site.doors.ingest, "other", "1")["error_code"], 40301);
    assert_eq!(signed(&site.doors.ingest, "sesame", "{\n}")["offsets"], json!([{"partition": 0, "offset": 0}]));
    assert_eq!(site.shell.output("klamm consume pushes -e -f '%h %s'"), "X-GitHub-Event=push {\n}");

    for (is_open, code) in [(false, json!(40101)), (true, Value::Null)] {
        let port = reserve_port();
        let text = format!("[admin]\npassword = 'sesame'\n[topic.t]\n[ingest]\nlisten = ':{port}'\nopen = {is_open}");
        let _broker = crate::support::broker::Broker::start_by_file(tempfile::tempdir().unwrap(), &text);
        let response =
            BuiltIn::at(&format!("http://127.0.0.1:{port}")).log_in("admin:sesame").send("POST", "/topics/t", "1");
        assert!(response.is_object() && response["error_code"] == code, "{response}");
    }
}

#[test]
fn logins_acls_and_quotas_of_kafka_apply() {
    let Doors { ingest, .. } = Doors::reserve();
    let secured = Secured::start(&format!(
        "authorizer.class.name = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'\nsuper.users = 'User:alice'\n\
         [ingest]\nlisten = '{}'\n{WEBHOOK}",
        ingest.url.trim_start_matches("http://")
    ));
    let shell = secured.shell_of_alice();
    shell.output("klamm topic create pushes; echo first | klamm user set bob");
    let code =
        |login: &str, body: &str| ingest.log_in(login).send("POST", "/topics/pushes", body)["error_code"].as_i64();
    assert_eq!([code("bob:wrong", "1"), code("bob:first", "1")], [Some(40101), Some(40301)]);
    assert_eq!(signed(&ingest, "sesame", "1")["error_code"], 40301);
    shell.output("for user in bob github; do klamm acl create --user $user --operation write --topic pushes; done");
    assert!(code("bob:first", "1").is_none() && signed(&ingest, "sesame", "1")["offsets"].is_array());
    assert_eq!(code("bob:wrong", "1"), Some(40101));
    shell.output("echo second | klamm user set bob; klamm quota set --user bob producer_byte_rate=1000");
    assert_eq!(code("bob:first", "1"), Some(40101));
    crate::support::wait_until("the quota is used up", || code("bob:second", &"x".repeat(100_000)) == Some(42901));
    assert_eq!(code("alice:alice-secret", "1"), None);
}
