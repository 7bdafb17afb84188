//! Copies continue where they stopped, and refuse what would do harm.

use super::listed;
use crate::console::{record, start, topic_with};
use crate::support::batch::Record;
use crate::support::console::Form;
use crate::support::orders::SCHEMAS;
use crate::support::registry::FakeRegistry;

#[test]
fn a_copy_continues_from_its_cursor_and_only_once() {
    let (broker, console) = start("");
    topic_with(&broker, "t", (0..5).map(|id| record("k", id.to_string(), &[])).collect());
    topic_with(&broker, "u", Vec::new());
    let (_, first) = console.submit(&console.form("/topics/t/messages", "copy"), "to=u&most=2");
    let forms = [0; 2].map(|_| console.form(&first, "continue"));
    let [second, again] = forms.map(|form| console.submit(&form, "most=2").1);
    assert_eq!(second, again);
    let page = console.get(&second).1;
    assert!(page.contains("4 records copied; there are more."), "{page}");
    let (_, third) = console.submit(&Form::find(&page, "continue"), "most=2");
    assert!(console.get(&third).1.contains(">5 records copied. "));
    assert_eq!(console.json(&third)["state"], "finished");
    assert_eq!(listed(&console, "/topics/u/messages?from=oldest", "payload"), ["0", "1", "2", "3", "4"]);
}

#[test]
fn a_harmful_copy_needs_the_checkbox() {
    let registry = FakeRegistry::start();
    registry.add(1, "typed-value", SCHEMAS[0].0, SCHEMAS[0].1);
    let (broker, console) = start(&format!("schema_registry = {:?}\n[topics]\nretention = \"90d\"", registry.url()));
    let new = record("k", "v", &[]);
    topic_with(&broker, "t", vec![Record { timestamp: new.timestamp - 30 * 86_400_000, ..new }]);
    console.change("/topics", "name=brief&settings=retention.ms%3D604800000");
    for name in ["_schemas", "typed"] {
        topic_with(&broker, name, Vec::new());
    }
    for (to, cause) in [("brief", "retention"), ("_schemas", "registry"), ("typed", "typed-value")] {
        let input = format!("to={to}&most=9");
        let (status, page) = console.submit(&console.form("/topics/t/messages", "copy"), &input);
        assert!(status == 409 && page.contains(cause) && page.contains("name=\"force\""), "{to}: {status} {page}");
        assert_eq!(console.json(&format!("/topics/{to}"))["partitions"][0]["end_offset"], 0);
        let (_, progress) = console.submit(&Form::find(&page, "copy"), &format!("{input}&force=1"));
        assert!(console.get(&progress).1.contains(">1 record copied. "), "{to}");
    }
}
