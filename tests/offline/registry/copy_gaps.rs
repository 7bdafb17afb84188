//! `klamm schema copy` with registries that limit requests, cut lists, fail, or can give out the same ids.

use super::{labelled, start};
use crate::support::cluster::Node;
use crate::support::console::each;
use crate::support::registry::FakeRegistry;
use serde_json::{Value, json};

/// A registry that ignores `offset`, and lists these subjects.
fn listing(names: &[impl AsRef<str>]) -> FakeRegistry {
    let (fake, names) = (FakeRegistry::start(), Vec::from_iter(names.iter().map(AsRef::as_ref)));
    for offset in [0, names.len() - 1] {
        fake.respond(&format!("/subjects?deleted=true&offset={offset}"), 200, &json!(names));
    }
    fake.respond("/config", 200, &json!({"compatibilityLevel": "BACKWARD"}));
    fake
}

fn list_versions(fake: &FakeRegistry, subject: &str, numbers: &Value) {
    for query in ["", "?deleted=true"] {
        fake.respond(&format!("/subjects/{subject}/versions{query}"), 200, numbers);
    }
}

fn add_version(fake: &FakeRegistry, subject: &str, number: usize, body: &Value) {
    for query in ["", "?deleted=true"] {
        fake.respond(&format!("/subjects/{subject}/versions/{number}{query}"), 200, body);
    }
}

fn add_subject(fake: &FakeRegistry, subject: &str, id: usize) {
    list_versions(fake, subject, &json!([1]));
    add_version(fake, subject, 1, &json!({"id": id, "schema": labelled(id)}));
}

fn copy(fake: &FakeRegistry) -> String {
    format!("klamm schema copy {}", fake.url())
}

#[test]
fn a_copy_waits_at_a_rate_limit_and_repeats_a_failed_read() {
    let (_broker, target, shell) = start(Node::new(1));
    let source = listing(&["a"]);
    add_subject(&source, "a", 7);
    for status in [429, 429, 429, 429, 502] {
        source.fail_once(status);
    }
    shell.output(&copy(&source));
    assert_eq!(target.get("/subjects/a/versions/1")["id"], 7);
}

#[test]
fn a_version_that_cannot_be_taken_stops_only_those_that_refer_to_it_and_the_next_copy_adds_them() {
    let (_broker, target, shell) = start(Node::new(1));
    let source = listing(&["a", "b", "c"]);
    list_versions(&source, "a", &json!([1, 2, 3]));
    add_version(&source, "a", 1, &json!({"id": 1, "schema": "{"}));
    add_version(&source, "a", 2, &json!({"id": 2, "schema": labelled(2)}));
    source.respond("/subjects/a/versions/3?deleted=true", 500, &json!({"error_code": 500, "message": "Broken"}));
    list_versions(&source, "b", &json!([1]));
    let references = json!([{"name": "E", "subject": "a", "version": 1}]);
    add_version(&source, "b", 1, &json!({"id": 4, "schema": r#"["E"]"#, "references": references}));
    add_subject(&source, "c", 5);
    let finished = shell.run(&copy(&source));
    assert_eq!(finished.code, Some(1));
    for text in [
        "could not read version 3 of a: ",
        "could not import version 1 of a: Invalid schema",
        "could not import version 1 of b: it refers to version 1 of a",
        "the copy is incomplete, with 3 problems",
    ] {
        assert!(finished.errors.contains(text), "{text}: {}", finished.errors);
    }
    assert_eq!(each(&target.get("/schemas"), "id"), json!([2, 5]));
    assert_eq!(["a", "b"].map(|name| target.get(&format!("/mode/{name}"))["error_code"].take()), [40409; 2]);

    add_version(&source, "a", 1, &json!({"id": 1, "schema": r#"{"type":"enum","name":"E","symbols":["A"]}"#}));
    add_version(&source, "a", 3, &json!({"id": 3, "schema": labelled(3)}));
    assert_eq!(each(&shell.json(&copy(&source)), "copied"), json!([2, 1, 0]));
}

#[test]
fn a_registry_that_fails_as_a_whole_ends_the_copy() {
    let (_broker, target, shell) = start(Node::new(1));
    let source = listing(&["a", "b"]);
    add_subject(&source, "a", 1);
    for path in ["/subjects/b/versions?deleted=true", "/config"] {
        source.respond(path, 418, &json!({}));
    }
    shell.fails(&copy(&source), 1, "could not read from the schema registry");
    assert_eq!(target.get("/subjects"), json!([]));
}

#[test]
fn a_list_of_subjects_that_may_be_cut_fails_the_copy() {
    let (_broker, target, shell) = start(Node::new(1));
    let names = Vec::from_iter((0..101).map(|number| format!("s{number}")));
    let [round, odd] = [listing(&names[..100]), listing(&names)];
    for source in [&round, &odd] {
        add_subject(source, "s0", 1);
    }
    shell.fails(&copy(&round), 1, "lists exactly 100 subjects and ignores offset");
    assert_eq!(target.get("/subjects"), json!(["s0"]));
    odd.respond("/schemas/ids/2/versions", 200, &json!([{"subject": "unlisted", "version": 1}]));
    shell.output(&copy(&odd));
    add_subject(&odd, "unlisted", 2);
    shell.fails(&copy(&odd), 1, "list of 101 subjects lacks unlisted");

    // The same registry, if it knows the offset; and if a subject was deleted between two pages.
    round.respond("/subjects?deleted=true&offset=99", 200, &json!(["s99"]));
    shell.output(&copy(&round));
    round.respond("/subjects?deleted=true&offset=99", 200, &json!([]));
    shell.fails(&copy(&round), 1, "changed while it was read");
}

#[test]
fn the_versions_that_a_list_leaves_out_are_copied_too() {
    let (_broker, target, shell) = start(Node::new(1));
    let source = listing(&["a"]);
    list_versions(&source, "a", &json!(Vec::from_iter(1..=10)));
    let live = Vec::from_iter((1..=11).chain([14]));
    for &number in &live {
        add_version(&source, "a", number, &json!({"id": number, "schema": labelled(number)}));
    }
    for query in ["", "?deleted=true"] {
        source.respond(&format!("/subjects/a/versions/latest{query}"), 200, &json!({"version": 14}));
    }
    source.respond("/subjects/a/versions/15?deleted=true", 200, &json!({"id": 15, "schema": labelled(15)}));
    shell.output(&copy(&source));
    assert_eq!(target.get("/subjects/a/versions"), json!(live));
    assert_eq!(target.get("/subjects/a/versions?deletedOnly=true"), json!([15]));
}

#[test]
fn the_next_ids_differ_after_a_copy_that_imports_nothing_or_whose_source_is_a_copy() {
    let [(_a, first, _), (_b, second, _), (_c, third, shell)] = [(); 3].map(|()| start(Node::new(1)));
    for registry in [&first, &second] {
        registry.register("a", labelled(0));
    }
    for (source, target) in [(&first, &second), (&second, &third), (&second, &first), (&first, &second)] {
        shell.output(&format!("klamm schema copy {} {}", source.url, target.url));
    }
    let ids = [&first, &second, &third].map(|registry| registry.register("new", labelled(1))["id"].take());
    assert_eq!(ids, [2, 1_000_002, 2_000_002]);
}

#[test]
fn ids_that_can_collide_fail_the_copy_until_the_source_is_read_only() {
    let [(_source, source, there), (_target, target, here)] = [(); 2].map(|()| start(Node::new(1)));
    source.register("a", labelled(1));
    target.register("a", labelled(1));
    target.register("own", labelled(2));
    let other = listing(&["a"]);
    add_subject(&other, "a", 1);
    let lines = [target.url.as_str(), other.url()].map(|target| format!("klamm schema copy {} {target}", source.url));
    here.fails(&lines[0], 1, "the source will give out the id 2, which belongs to a schema of own in the target");
    here.fails(&lines[1], 1, "both registries can give out the ids above 1");
    source.send("PUT", "/mode", r#"{"mode": "READONLY"}"#);
    there.output(&lines.join("; "));
}

#[test]
fn a_version_keeps_its_guid_or_the_copy_fails() {
    let (_broker, target, shell) = start(Node::new(1));
    let source = listing(&["a"]);
    list_versions(&source, "a", &json!([1]));
    let [guid, other] = [1, 2].map(|digit| format!("00000000-0000-0000-0000-00000000000{digit}"));
    add_version(&source, "a", 1, &json!({"id": 1, "guid": guid, "schema": labelled(1)}));
    shell.output(&copy(&source));
    assert_eq!(target.get(&format!("/schemas/guids/{guid}"))["schema"], labelled(1));
    add_version(&source, "a", 1, &json!({"id": 1, "guid": other, "schema": labelled(1)}));
    shell.fails(&copy(&source), 1, &format!("has the GUID {guid} in the target, so records with {other}"));
}
