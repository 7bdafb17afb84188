//! `klamm schema`, and decoding without a setting.

use super::start;
use crate::support::broker::Broker;
use crate::support::cluster::Node;
use crate::support::console::Console;
use crate::support::programs::shell::Shell;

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
    assert!(console.get("/topics/orders/0/0").1.contains("&quot;note&quot;"));
    assert_eq!(console.json("/schemas")["subjects"][0]["version"], 2);
    let page = console.get("/schemas?subject=orders-value").1;
    assert!(
        page.split("<ins>").skip(1).any(|added| added.split("</ins>").next().unwrap().contains("&lt;b&gt;")),
        "{page}"
    );
}
