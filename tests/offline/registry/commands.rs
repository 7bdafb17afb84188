//! `klamm schema`, decoding without a setting, and the warnings about records without a schema.

use super::start;
use crate::support::broker::Broker;
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::{Node, reserve_address};
use crate::support::console::{Console, each};
use crate::support::programs::shell::Shell;
use serde_json::json;

fn order(more: &str) -> String {
    format!(
        "\u{feff}{{\"type\": \"record\", \"name\": \"Order\",\r\n\"fields\": [{{\"name\": \"id\", \"type\": \"int\"}}{more}]}}\r\n"
    )
}

#[test]
fn schemas_are_managed_through_the_broker_or_a_url() {
    let (_broker, registry, shell) = start(Node::new(1));
    shell.write("1.avsc", order(""));
    shell.write("2.json", order(r#", {"name": "total", "type": "int"}"#));
    for option in [String::new(), format!("--registry {}", registry.url)] {
        let line = |words: &str| format!("klamm schema {words} {option}");
        shell.output(&line("check a/b 2.json"));
        let id = shell.json(&line("register a/b 1.avsc"))[0]["id"].take();
        let refused = shell.run(&line("check a/b 2.json"));
        assert!(refused.code == Some(1) && refused.output.contains("At /total"), "{}", refused.output);
        shell.fails(&line("register a/b 2.json"), 1, "Give it a default");
        assert_eq!(
            [shell.json(&line("list"))[0]["id"].take(), shell.json(&line("list a/b"))[0]["id"].take()],
            [id.clone(), id]
        );
        assert!(shell.output(&line("show a/b 1")).starts_with(r#"{"type":"record""#));
        shell.fails(&line("delete a/b --permanent -y"), 1, "soft deleted");
        shell.output(&format!("{}; {}", line("delete a/b 1 -y"), line("delete a/b --permanent -y")));
        shell.fails(&line("show a/b"), 1, "not found");
    }
    let without = Broker::start_ours(&[]);
    Shell::new(without.address()).fails("klamm schema list", 2, "[registry]");
}

#[test]
fn consume_and_the_console_decode_and_the_console_shows_what_a_version_changed() {
    let (broker, registry, shell) = start(Node::new(1).with_console());
    registry.register("orders-value", order(""));
    registry.register("orders-value", order(r#", {"name": "note", "type": "string", "default": "<b>"}"#));
    shell.output(r#"echo '{"id": 7, "note": "gift"}' | klamm produce orders --schema"#);
    assert_eq!(shell.output("klamm consume orders --exit"), "{\"id\":7,\"note\":\"gift\"}\n");
    let console = Console::of(&broker);
    let record = console.get("/topics/orders/0/0").1;
    let link = r#"<a href="schemas?subject=orders-value&amp;version=2">orders-value, version 2</a>"#;
    assert!(record.contains("&quot;note&quot;") && record.contains(link), "{record}");
    assert_eq!(console.json("/schemas")["subjects"][0]["version"], 2);
    let page = console.get("/schemas?subject=orders-value").1;
    assert!(
        page.split("<ins>").skip(1).any(|added| added.split("</ins>").next().unwrap().contains("&lt;b&gt;")),
        "{page}"
    );
}

#[test]
fn a_check_names_a_missing_subject_and_one_command_sets_a_level() {
    let (_broker, _, shell) = start(Node::new(1));
    shell.write("1.avsc", order("").replace('\u{feff}', "\u{feff}/* Licence */\r\n"));
    shell.write("2.json", order(r#", {"name": "total", "type": "int"} // new"#).replace("// new", "// new\r\n"));
    shell.output("klamm schema register orders-value 1.avsc");
    for typed in ["order-value", "orders"] {
        let line = format!("klamm schema check {typed} 2.json");
        let text = format!("subject {typed} does not exist; the most similar subject is orders-value");
        shell.fails(&line, 0, &text);
        shell.fails(&format!("{line} --require-subject"), 1, &text);
    }
    let check = "klamm schema check orders-value 2.json --require-subject";
    assert_eq!(shell.run(check).code, Some(1));
    assert_eq!(shell.json("klamm schema level orders-value forward")[0]["level"], "FORWARD");
    assert_eq!(shell.run(check).errors, "");
    shell.output(check);
    shell.fails("klamm schema level orders-value forwards", 2, "FORWARD_TRANSITIVE");
}

#[test]
fn protobuf_imports_in_files_are_registered_with_their_schema_but_never_by_a_check() {
    let (_broker, registry, shell) = start(Node::new(1));
    let write = |name: &str, text: &str| shell.write(name, format!("\u{feff}syntax = \"proto3\";\r\n{text}\r\n"));
    let order = |fields: &str| {
        let imports = r#"import "common/money.proto"; import "google/protobuf/empty.proto";"#;
        write("shop/order.proto", &format!("{imports}\r\nmessage Order {{ {fields} }}"));
    };
    let money = |text: &str| write("common/money.proto", &format!("import \"common/unit.proto\";\r\n{text}"));
    let subjects = || each(&registry.get("/schemas"), "subject");
    let [check, register] =
        ["check", "register"].map(|verb| format!("klamm schema {verb} orders-value shop/order.proto"));
    shell.output("mkdir shop common");
    write("common/unit.proto", "enum Unit { EURO = 0; }");
    money("message Money { Unit unit = 1; }");
    order("Money total = 1;");
    shell.output(&check);
    assert_eq!(subjects(), json!([]));
    shell.output(&format!("{register}; {register}; {check}"));
    let registered = json!(["common/money.proto", "common/unit.proto", "orders-value"]);
    assert_eq!(subjects(), registered);
    shell.output(r#"echo '{"total": {}}' | klamm produce orders --schema"#);
    assert_eq!(shell.output("klamm consume orders --exit"), "{\"total\":{\"unit\":\"EURO\"}}\n");

    let refusal = || Some(shell.run(&check)).filter(|refused| refused.code == Some(1)).unwrap().output;
    money("message Money { string unit = 1; }");
    assert!(refusal().contains("common/money.proto:"));
    money("message Money { Unit unit = 1; } message Tax {}");
    order("int32 total = 1; Tax tax = 2;");
    assert!(refusal().contains("/Order/total"));
    order("Money total = 1; Tax tax = 2;");
    shell.output(&check);
    assert_eq!(subjects(), registered);
    shell.output(&register);
    assert_eq!(registry.get("/subjects/orders-value/versions/2")["references"][0]["version"], 2);

    order("Cash total = 1;");
    shell.fails(&check, 1, "line 3: name 'Cash' is not defined");
    money("message Money { Cash unit = 1; }");
    shell.fails(&register, 1, "import common/money.proto: Invalid schema: line 3");
    write("common/unit.proto", r#"import "common/money.proto";"#);
    shell.fails(&register, 2, "cycle");
}

#[test]
fn produce_and_the_form_refuse_plain_text_for_a_topic_with_a_subject_and_pages_mark_it() {
    let (broker, registry, shell) = start(Node::new(1).with_console().env("KLAMM_ADMIN_WRITE", "true"));
    registry.register("orders-value", order(""));
    shell.output("klamm topic create orders -p 1; klamm topic create notes -p 1");
    let warnings = |line: &str| shell.run(line).errors.matches("has the subject orders-value").count();
    assert_eq!(warnings(r#"echo '{"id": 7}' | klamm produce orders --schema -k plain"#), 0);
    assert_eq!(
        warnings("klamm consume orders -e -J --raw | klamm produce orders -J; echo | klamm produce orders -Z"),
        0
    );
    shell.fails("seq 2 | klamm produce orders", 2, "has the subject orders-value");
    shell.output("seq 2 | klamm produce orders --force");
    assert_eq!(shell.run("seq 2 | klamm produce notes").errors, "");

    let console = Console::of(&broker);
    assert!(console.get("/topics/orders/send").1.contains(r#"value="orders-value""#));
    let (status, page) = console.send(
        "POST",
        "/topics/orders/send",
        "text/html",
        &format!("form=send&value=text&token={}", console.token()),
    );
    assert!(
        status == 400 && page.contains("has the subject orders-value") && page.contains(r#"name="plain""#),
        "{page}"
    );
    console.change("/topics/orders/send", "value=text&plain=1");
    console.change("/topics/orders/send", r#"value={"id":8}&schema=orders-value"#);
    console.change("/topics/notes/send", "value=text");
    let records = console.json("/topics/orders/messages?from=oldest")["records"].take();
    assert_eq!(each(&records, "lacks_schema"), json!([false, false, false, true, true, true, false]));
    assert_eq!((&records[6]["subject"], &records[6]["subject_version"]), (&json!("orders-value"), &json!(1)));
    let marks = |path: &str| console.get(path).1.matches(">no schema<").count();
    assert_eq!(["/topics/orders/messages", "/topics/orders/0/3", "/topics/notes/messages"].map(marks), [3, 1, 0]);
}

#[test]
fn a_flag_turns_the_registry_on() {
    let (shell, address) = (Shell::new(""), reserve_address());
    let broker = shell.start(&format!("exec klamm serve --listen 127.0.0.1:0 --registry-listen {address}"));
    broker.next_line();
    assert_eq!(BuiltIn::at(&format!("http://{address}")).get("/subjects"), json!([]));
}
