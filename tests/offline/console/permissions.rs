//! Logins, and what ACLs allow in the console.

use crate::console::{record, start, topic_with};
use crate::support::broker::{Broker, command};
use crate::support::console::{Console, each};
use crate::support::programs::shell::Shell;
use crate::support::raw::Client;
use crate::support::requests::{commit_request, new_group, text, topic_name};
use crate::support::streams_member::{STREAMS_HEARTBEAT, StreamsMember, reading};
use kafka_protocol::messages::GroupId;
use serde_json::json;

pub const AUTHORIZER: &str = r#""authorizer.class.name" = "org.apache.kafka.metadata.authorizer.StandardAuthorizer""#;

/// A broker with the topics and groups `open` and `closed`, and the users ada, bob and olga. Returns the console for its password.
pub fn start_secured(admin: &str) -> (Broker, Console) {
    let (broker, console) =
        start(&format!("password = \"sesame\"\n{admin}\n[kafka]\n{AUTHORIZER}\n\"super.users\" = \"User:ANONYMOUS\""));
    let (operator, mut client) = (console.log_in(":sesame"), Client::connect(broker.address()));
    new_group(&mut client);
    for name in ["open", "closed"] {
        let topic = topic_with(&broker, name, vec![record("k", format!("in-{name}"), &[])]);
        for group in ["open", "closed"] {
            crate::support::wait_until("the offset is committed", || {
                client.call(&commit_request(&GroupId(text(group)), &topic, 0), 8).topics[0].partitions[0].error_code
                    == 0
            });
        }
    }
    for user in ["ada", "bob", "olga"] {
        operator.change("/users", &format!("user={user}&password={user}-secret"));
    }
    (broker, operator)
}

/// Allows an operation on the resource `open`, or on the cluster.
pub fn allow(operator: &Console, user: &str, operation: &str, kind: &str, more: &str) {
    let fields = format!(
        "{more}&principal={user}&permission=Allow&operation={operation}&type={kind}&pattern=Literal&resource=open"
    );
    operator.change("/acls", &fields);
}

#[test]
fn without_the_setting_only_the_named_users_log_in_and_acls_do_not_count() {
    let (_broker, operator) = start_secured("users = \"olga\"");
    assert_eq!(operator.log_in("ada:ada-secret").get("/").0, 401);
    let olga = operator.log_in("olga:olga-secret");
    assert!(olga.get("/topics/closed/0/0").1.contains("in-closed"));
    olga.change("/topics/closed/change", "what=delete&name=closed");
    // Nothing gives her more than she had.
    for (path, fields) in
        [("/users", "user=ada&password=mine"), ("/acls", ""), ("/quotas", ""), ("/users/delete", "user=ada")]
    {
        assert_eq!(olga.post(path, fields).0, 403, "{path}");
    }
}

#[test]
fn the_password_does_not_create_users_where_clients_must_log_in() {
    let text = "[admin]\nlisten = \"127.0.0.1:0\"\nwrite = true\npassword = \"sesame\"\n[kafka]\n\
                \"sasl.enabled.mechanisms\" = \"SCRAM-SHA-256\"\n";
    let broker = Broker::start_listening(tempfile::tempdir().unwrap(), &["SASL_PLAINTEXT"], text);
    let (status, error) = Console::of(&broker).log_in(":sesame").post("/users", "user=eve&password=mine");
    assert!(status == 403 && error.contains("log in as a SCRAM user"), "{status} {error}");
}

#[test]
fn users_see_only_what_their_acls_allow() {
    let (_broker, operator) = start_secured("acls = true");
    allow(&operator, "ada", "Read", "Topic", "");
    allow(&operator, "ada", "Describe", "Group", "");
    allow(&operator, "bob", "Describe", "Topic", "");
    allow(&operator, "bob", "Read", "Topic", "host=10.1.2.3");
    let (ada, bob) = (operator.log_in("ada:ada-secret"), operator.log_in("bob:bob-secret"));
    assert_eq!([operator.log_in("ada:wrong").get("/").0, operator.log_in("eve:").get("/").0], [401, 401]);
    for path in ["/", "/topics?internal=1", "/topics/open", "/groups", "/group?id=open", "/search?q=e", "/transactions"]
    {
        assert!(!ada.json(path).to_string().contains("closed"), "{path}: {}", ada.json(path));
    }
    assert_eq!(each(&ada.json("/topics?internal=1")["topics"], "name"), json!(["open"]));
    assert_eq!(each(&ada.json("/groups")["groups"], "lag"), json!([1]));
    assert_eq!(each(&operator.json("/groups?q=open")["groups"], "lag"), json!([2]));
    assert_eq!(
        [&ada, &operator].map(|viewer| viewer.json("/group?id=open")["charts"].as_array().unwrap().len()),
        [0, 1]
    );
    for records in ["messages", "0/0", "0/0/value", "download?format=csv"] {
        assert!(ada.get(&format!("/topics/open/{records}")).1.contains("in-open"), "{records}");
        for (viewer, topic) in [(&ada, "closed"), (&ada, "missing"), (&bob, "open")] {
            let (status, page) = viewer.get(&format!("/topics/{topic}/{records}"));
            assert!(
                status == 403 && page.contains(&format!("lacks the permission Read on topic {topic}")),
                "{records}: {page}"
            );
        }
    }
    for page in ["messages?", "download?format=csv&", "redrive?"] {
        assert_eq!(ada.get(&format!("/topics/closed/{page}where=key~(")).0, 403, "{page}: the condition is not parsed");
    }
    assert_eq!(ada.get("/topics/open/messages?where=key~(").0, 400);
    let forbidden = [
        "/topics/closed",
        "/topics/open/settings",
        "/topics/open/send",
        "/group?id=closed",
        "/group/reset?id=closed&to=latest",
    ];
    for path in forbidden.into_iter().chain(["/clients", "/cluster", "/acls", "/users", "/quotas", "/settings"]) {
        assert_eq!(ada.get(path).0, 403, "{path}");
    }
    assert!(ada.json("/")["broker"].is_null() && ada.json("/topics/open")["clients"].is_null());
}

#[test]
fn health_names_only_the_groups_and_counts_only_the_topics_that_a_user_may_see() {
    let (broker, _) = start(&format!("[kafka]\n{AUTHORIZER}\n\"allow.everyone.if.no.acl.found\" = true"));
    let shell = Shell::new(broker.address());
    shell.output(
        r#"for topic in open closed; do
             klamm topic create $topic -p 1 retention.ms=-1
             echo '{"value": "old", "ts": 1700000000000}' | klamm produce $topic -J
             for group in open closed; do klamm group seek $group -t $topic --to 0 -y; done
           done"#,
    );
    let backlogs = || {
        let notes = shell.output("klamm cluster health 2>&1");
        let about_groups = notes.lines().filter_map(|line| line.strip_prefix("klamm: note: Group ")?.split_once(','));
        Vec::from_iter(about_groups.map(|(backlog, _)| backlog.to_owned()))
    };
    assert_eq!(backlogs(), ["closed is behind: 2 unread records", "open is behind: 2 unread records"]);
    shell.output(
        "for resource in '--topic closed' '--group closed' --cluster; do klamm acl create --user carol --operation all $resource; done",
    );
    assert_eq!(backlogs(), ["open is behind: 1 unread record"]);
}

#[test]
fn each_change_needs_the_acl_that_a_client_would_need() {
    let (_broker, operator) = start_secured("acls = true");
    let ada = operator.log_in("ada:ada-secret");
    for (path, fields, operation, kind) in [
        ("/topics/open/send", "value=v", "Write", "Topic"),
        ("/topics/open/copy", "to=open&most=1", "Read", "Topic"),
        ("/topics/open/change", "what=set&name=retention.ms&value=1h", "AlterConfigs", "Topic"),
        ("/topics/open/change", "what=grow&value=2", "Alter", "Topic"),
        ("/group/reset", "id=open&plan=open,0,1", "Read", "Group"),
        ("/group/delete", "id=open&name=open", "Delete", "Group"),
        ("/topics/open/change", "what=delete&name=open", "Delete", "Topic"),
        ("/topics", "name=open", "Create", "Topic"),
        ("/quotas", "user=*&quota=request_percentage&value=900", "AlterConfigs", "Cluster"),
        ("/users/delete", "user=bob", "Alter", "Cluster"),
    ] {
        assert_eq!(ada.post(path, fields).0, 403, "{path} {fields}");
        allow(&operator, "ada", operation, kind, "");
        let (status, text) = ada.post(path, fields);
        assert_eq!(status, 303, "{path} {fields}: {status} {text}");
    }
    for (path, fields) in [
        ("/topics/open/copy", "to=closed&most=1"),
        ("/topics/closed/copy", "to=open&most=1"),
        ("/topics/closed/change", "what=empty&name=closed"),
        ("/group/reset", "id=open&plan=closed,0,1"),
        ("/transactions/abort", "id=x&started=1"),
        ("/api/v1/dev/reset", ""),
        ("/api/v1/dev/fail-next", ""),
    ] {
        assert_eq!(ada.post(path, fields).0, 403, "{path} {fields}");
    }
    // A form that ada prepares for somebody else has her token.
    assert_eq!(operator.post("/topics", &format!("name=new&token={}", ada.token())).0, 403);
}

#[test]
fn the_preview_of_a_redrive_warns_if_the_user_may_not_check_transactions() {
    let (broker, operator) = start_secured("acls = true");
    let origin = [("__dlq.errors.topic", "closed"), ("__dlq.errors.partition", "0"), ("__dlq.errors.offset", "0")];
    topic_with(&broker, "dlq", vec![record("k", "in-closed", &origin)]);
    for (operation, kind, name) in
        [("Read", "Topic", "dlq"), ("Read", "Group", "klamm-redrive"), ("Write", "Topic", "closed")]
    {
        let fields =
            format!("principal=ada&permission=Allow&operation={operation}&type={kind}&pattern=Literal&resource={name}");
        operator.change("/acls", &fields);
    }
    for (viewer, warns) in [(&operator.log_in("ada:ada-secret"), true), (&operator, false)] {
        let (status, page) = viewer.get("/topics/dlq/redrive");
        assert_eq!((status, page.contains("Transactions cannot be checked")), (200, warns), "{page}");
    }
}

#[test]
fn one_user_gets_half_of_the_searches() {
    let (_broker, operator) = start_secured("users = \"ada,bob,olga\"");
    let [ada, bob, olga] = ["ada", "bob", "olga"].map(|user| operator.log_in(&format!("{user}:{user}-secret")));
    let follow = |user: &Console| {
        let response = user.begin("/topics/open/messages?from=now");
        assert_eq!(response.status().as_u16(), 200);
        response
    };
    let of_ada: Vec<_> = (0..4).map(|_| follow(&ada)).collect();
    // The condition is invalid, but is not parsed.
    for page in ["messages?", "download?format=csv&", "redrive?"] {
        assert_eq!(ada.get(&format!("/topics/open/{page}where=key~(")).0, 503, "{page}");
    }
    assert_eq!(ada.post("/topics/open/copy", "to=closed&most=1").0, 503);
    assert_eq!(ada.post("/topics/open/redrive", "until=1").0, 503);

    let _of_bob: Vec<_> = (0..4).map(|_| follow(&bob)).collect();
    assert_eq!(olga.get("/topics/open/messages").0, 503, "eight are running");
    assert_eq!(olga.get("/readyz").0, 200);
    drop(of_ada);
    crate::support::wait_until("the abandoned searches have ended", || ada.get("/topics/open/messages").0 == 200);
}

#[test]
fn a_streams_group_does_not_reveal_a_hidden_topic() {
    let (broker, operator) = start_secured("acls = true");
    allow(&operator, "ada", "Describe", "Group", "");
    let member = StreamsMember::new("a", &GroupId(text("open")), &[reading("0", &[&topic_name("confidential")])]);
    assert_eq!(broker.client().call(&member.heartbeat(), STREAMS_HEARTBEAT).error_code, 0);
    assert!(operator.get("/group?id=open").1.contains("confidential"));
    let (status, page) = operator.log_in("ada:ada-secret").get("/group?id=open");
    assert!(status == 403 && !page.contains("confidential"), "{status} {page}");
}

#[test]
fn the_quotas_of_a_user_apply() {
    let (broker, operator) = start_secured("acls = true");
    allow(&operator, "ada", "All", "Topic", "");
    Shell::new(broker.address()).output("klamm quota set --user ada producer_byte_rate=10 consumer_byte_rate=10");
    let ada = operator.log_in("ada:ada-secret");
    let fields = format!("value={}", "x".repeat(10_000));
    ada.change("/topics/open/send", &fields);
    assert!(ada.post("/topics/open/send", &fields).1.contains("producer_byte_rate is used up"));
    assert_eq!(ada.get("/topics/open/download?format=jsonl").1.lines().count(), 2);
    for path in ["messages", "0/1", "0/1/value", "download?format=csv"] {
        let path = format!("/topics/open/{path}");
        assert_eq!([ada.get(&path).0, operator.get(&path).0], [429, 200], "{path}");
    }
}

#[test]
fn pages_wait_for_a_user_above_the_request_percentage() {
    let (broker, operator) = start_secured("acls = true");
    Shell::new(broker.address()).output("klamm quota set --user ada request_percentage=0.0001");
    let (ada, since) = (operator.log_in("ada:ada-secret"), std::time::Instant::now());
    assert_eq!(["/topics", "/groups"].map(|path| ada.get(path).0), [200, 200]);
    assert!(since.elapsed().as_secs() >= 2, "each page waits for one window");
}

#[test]
fn an_open_console_needs_no_login_unless_it_has_a_password() {
    for (open, password, status) in [("false", "", 403), ("true", "", 200), ("true", "a", 401)] {
        let directory = tempfile::tempdir().unwrap();
        let mut serve = command(&directory.path().join("data"), &[]);
        serve.envs([
            ("KLAMM_ADMIN_LISTEN", "0.0.0.0:0"),
            ("KLAMM_ADMIN_OPEN", open),
            ("KLAMM_ADMIN_PASSWORD", password),
        ]);
        let (broker, _) = Broker::start_by(directory, serve);
        assert_eq!(Console::of(&broker).get("/").0, status, "{open} {password}");
    }
}
