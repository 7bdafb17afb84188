//! Hints after mistakes, and the wording of messages.

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;
use crate::support::programs::terminal::Terminal;

#[test]
fn words_of_other_tools_get_a_fitting_tip() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    for (line, expected) in [
        ("klamm group reset-offsets g --to-earliest", "use '--to start'"),
        ("klamm rm orders", "'klamm topic rm'"),
        ("klamm consume orders -o json", "for JSON, use -J"),
        ("klamm consume -r '*'", "expression: repetition operator missing expression; write .* for any text"),
    ] {
        shell.fails(line, 2, expected);
        assert!(!shell.run(line).errors.contains("similar"), "{line}");
    }
}

#[test]
fn a_count_of_one_has_the_singular() {
    let broker = Broker::start_ours(&[]);
    let shown = Shell::new(broker.address()).output(
        "exec 2>&1; klamm topic create a -p 1; echo 1 | klamm produce a; klamm topic copy a b
        klamm group seek g -t a --to end -y; klamm group offset-delete g -t a --dry-run; klamm group rm g --dry-run
        klamm topic trim a --before end --dry-run; klamm topic rm a --dry-run",
    );
    assert!(shown.contains("1 record") && !shown.contains("1 records") && !shown.contains("1 partitions"), "{shown}");
}

#[test]
fn an_acl_or_quota_is_stored_in_the_form_that_applies_or_refused() {
    let broker = Broker::start_ours(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS;User:CN=a, OU=b",
    ]);
    let shell = Shell::new(broker.address());
    for (options, reason) in [
        ("--user a --operation read --topic 'team-*'", "--prefix"),
        ("--user a --operation read --topic t --host app.example.com", "host names are not supported"),
        ("--user 'User: bob' --operation read --topic t", "blanks"),
        ("--user a --operation read,write --group g", "match no request"),
    ] {
        shell.fails(&format!("klamm acl create --deny {options}"), 2, reason);
    }
    assert_eq!(shell.json("klamm acl list"), serde_json::json!([]));
    shell.output("klamm acl create --deny --user a --operation DescribeConfigs --topic team- --prefix --host ::1");
    assert_eq!(shell.json("klamm acl list")[0]["host"], "0:0:0:0:0:0:0:1");
    shell.output("klamm acl delete --host ::1 --yes");
    assert_eq!(shell.json("klamm acl list"), serde_json::json!([]));

    shell.fails("klamm quota set --user User:bob producer_byte_rate=1", 2, "write bob, without User:");
    shell.fails("klamm quota set --client-id '*' producer_byte_rate=1", 2, "'<default>'");
    shell.output("klamm quota set --user User:bob producer_byte_rate=");
    assert_eq!(shell.json("klamm quota list"), serde_json::json!([]));
    assert!(broker.log().contains("RFC2253"), "the start warns of the super user: {}", broker.log());
}

#[test]
fn a_mistyped_topic_or_group_gets_a_suggestion() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    assert_eq!(shell.output("klamm produce orders 2>&1; klamm produce orders 2>&1"), "klamm: created topic orders\n");
    shell.output("klamm group seek billing -t orders --to end -y");
    for command in ["consume", "topic describe", "topic rm -y", "redrive", "group seek billing --to end -t"] {
        shell.fails(&format!("klamm {command} ordres"), 1, "the most similar topic is orders");
    }
    for (command, code) in [("group describe", 1), ("lag", 1), ("group rm -y", 1), ("group seek --to end", 2)] {
        shell.fails(&format!("klamm {command} biling"), code, "the most similar group is billing");
    }
    for command in ["show group biling", "set group biling share.auto.offset.reset=earliest"] {
        assert!(shell.output(&format!("klamm config {command} 2>&1")).contains("the most similar group is billing"));
    }
    assert_eq!(
        shell.output("klamm produce order 2>&1"),
        "klamm: created topic order; the most similar topic is orders\n"
    );
}

#[test]
fn produce_says_why_it_cannot_create_a_topic() {
    let broker = Broker::start_ours(&[]);
    Shell::new(broker.address()).fails("klamm produce a.b; klamm produce a_b", 1, "collides");
}

#[test]
fn a_condition_names_the_first_value_whose_fields_it_cannot_read() {
    let broker = Broker::start_ours(&["num.partitions=1"]);
    let shell = Shell::new(broker.address());
    shell.output(r#"printf '%s\n' '{"a":1}' text '{"a":1,"b":NaN}' '{"a":1' | klamm produce t"#);
    let errors = shell.run("klamm consume t -e --where a=1").errors;
    assert!(errors.lines().count() == 1 && errors.contains("offset 3 is not valid JSON"), "{errors}");
}

#[test]
fn a_condition_that_is_probably_a_mistake_gets_a_hint() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output(r#"echo '{"status": "paid"}' | klamm produce t -k a"#);
    assert_eq!(shell.output("klamm consume t -e -f %k --where 'status=paid and key = a' 2>&1"), "a");
    let hint = "klamm: no record so far has the field staus; the most similar one is status";
    for end in ["-e", "--last 1", ""] {
        assert_eq!(shell.start(&format!("klamm consume t {end} --where staus=paid 2>&1")).next_line(), hint);
    }
    for command in ["consume t -e", "redrive t"] {
        shell.fails(&format!("klamm {command} --where 'key=a or key=b'"), 0, "write '(key=a or key=b)'");
    }
}

#[test]
fn kafkas_option_for_a_topic_works_or_gets_a_tip() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create -p 2 --topic a; klamm topic alter retention.ms=1d --topic a");
    assert_eq!(shell.output("echo 1 | klamm produce --topic=a; klamm consume -e --topic a"), "1\n");
    shell.fails("klamm topics --create --topic b", 2, "use 'klamm topics create'");
    shell.fails("klamm config show --topic a", 2, "without --topic");
}

#[test]
fn help_and_tables_fit_the_terminal() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output(&format!("klamm topic create {}", "x".repeat(100)));
    for command in ["--help", "-h", "consume --help", "cluster -h", "topic list", "cluster info"] {
        let terminal = Terminal::open();
        shell.output(&format!("exec 3>&1 <>{} >&0; stty cols 70 rows 24; NO_COLOR=1 klamm {command}", terminal.path()));
        let shown = terminal.shown();
        assert!(shown.lines().count() > 2 && shown.lines().all(|line| line.chars().count() <= 70), "{shown}");
    }
    assert!(shell.output("klamm --help").contains("Everyday commands:\n  topic "));
    let lines = |option| shell.output(&format!("klamm consume {option}")).lines().count();
    assert!(lines("-h") * 2 < lines("--help"));
}
