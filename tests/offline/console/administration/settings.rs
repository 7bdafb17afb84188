//! The settings of topics and of the broker.

use super::{agreed, question};
use crate::console::cluster::start_with_console;
use crate::console::{start, topic_with};
use crate::support::cluster::{Cluster, concurrently};
use crate::support::console::{Console, each, query};
use crate::support::programs::shell::Shell;
use regex::Regex;
use serde_json::{Value, json};

const CHANGE: &str = "/topics/t/change";

/// The value and the source of a setting on a page.
#[track_caller]
fn setting(console: &Console, page: &str, name: &str) -> Value {
    let page = console.json(page);
    let found = page["settings"].as_array().unwrap().iter().find(|setting| setting["name"] == name).expect(name);
    json!([found["value"], found["source"]])
}

#[test]
fn a_cleared_list_is_empty_and_no_other_cleared_field_resets_its_setting() {
    let (_broker, console) = start("");
    console.change("/topics", "name=t&settings=cleanup.policy%3Dcompact%0Aretention.ms%3D-1");
    console.change(CHANGE, "what=set&name=cleanup.policy&value=");
    assert_eq!(setting(&console, "/topics/t/settings", "cleanup.policy"), json!(["", "topic"]));
    assert_eq!(console.post(CHANGE, "what=set&name=retention.ms&value=").0, 400);
    assert_eq!(setting(&console, "/topics/t/settings", "retention.ms"), json!(["-1", "topic"]));
}

#[test]
fn a_reset_asks_first_if_the_default_keeps_fewer_records() {
    let (broker, console) = start("[topics]\nretention_bytes = \"1GiB\"");
    topic_with(&broker, "t", Vec::new());
    for (name, value, default) in [
        ("cleanup.policy", "", Some("delete")),
        ("cleanup.policy", "compact", Some("delete")),
        ("cleanup.policy", "compact,delete", None),
        ("retention.ms", "-1", Some("7d")),
        ("retention.ms", "30d", Some("7d")),
        ("retention.ms", "1d", None),
        ("retention.bytes", "2GiB", Some("1 GiB")),
        ("segment.ms", "30d", None),
    ] {
        let mut reset = format!("what=set&name={name}&reset=1");
        console.change(CHANGE, &format!("what=set&name={name}&value={value}"));
        if let Some(default) = default {
            let asked = question(&console, CHANGE, &reset);
            assert!(asked.contains(&format!("makes {name} {default}.")), "{asked}");
            assert_eq!(setting(&console, "/topics/t/settings", name)[1], "topic");
            reset = agreed(&reset, &asked);
        }
        console.change(CHANGE, &reset);
        assert_ne!(setting(&console, "/topics/t/settings", name)[1], "topic");
    }
}

#[test]
fn each_value_is_accepted_as_the_page_shows_it_unless_it_is_marked_as_rounded() {
    let (broker, console) = start("");
    topic_with(&broker, "t", Vec::new());
    let page = console.get("/topics/t/settings").1;
    let with_unit = Regex::new(r#"aria-label="Save ([^"]+)">Save</button><span class="note">([^<]+)<"#).unwrap();
    let shown = Vec::from_iter(with_unit.captures_iter(&page));
    assert!(shown.iter().any(|found| &found[2] == "unlimited"), "{page}");
    let values = || each(&console.json("/topics/t/settings")["settings"], "value");
    let before = values();
    for found in shown.iter().filter(|found| !found[2].starts_with("about ")) {
        console.change(CHANGE, &query(&[("what", "set"), ("name", &found[1]), ("value", &found[2])]));
    }
    assert_eq!(values(), before);
}

#[test]
fn deleting_the_schemas_names_what_is_lost() {
    const LOSS: &str = "holds all schemas of the registry";
    let (broker, console) = start("");
    for (topic, warnings) in [("_schemas", 2), ("t", 0)] {
        topic_with(&broker, topic, Vec::new());
        assert_eq!(console.get(&format!("/topics/{topic}/settings")).1.matches(LOSS).count(), warnings);
    }
    assert!(Shell::new(broker.address()).output("klamm topic delete _schemas --dry-run 2>&1").contains(LOSS));
}

#[test]
fn klamms_own_keys_are_listed_with_their_places_and_without_secrets() {
    let (_broker, console) = start(
        "password = \"sesame\"\nmask = \"t: key\"\nschema_registry = \"http://ada:sesame@127.0.0.1:1\"\n[storage]\ncheck_interval = \"2d\"",
    );
    let console = console.log_in(":sesame");
    let find = |name: &str| setting(&console, &format!("/settings?q={}", name.rsplit('.').next().unwrap()), name);
    assert_eq!(find("admin.mask"), json!(["t: key", "startup"]));
    assert_eq!(find("storage.check_interval"), json!(["2d", "startup"]));
    assert_eq!(find("tier.backup"), json!(["false", "default"]));
    assert_eq!(find("admin.password"), json!([null, "startup"]));
    assert_eq!(each(&console.json("/search?q=max_memory")["results"], "name"), json!(["node.max_memory"]));
    let page = console.get("/settings?q=admin.mask").1;
    assert!(page.contains(">file<") && page.contains(".toml, line "), "{page}");
    assert!(!console.get("/settings?all=1").1.contains("sesame"));
}

#[test]
fn a_setting_names_its_variable_or_flag_and_one_that_nobody_set_is_a_default() {
    let cluster = Cluster::combined();
    let nodes = [1, 2, 3].map(|id| cluster.node(id).set(["num.partitions=2"]));
    let [(_one, console), _two, _three] = concurrently(nodes, start_with_console);
    let name = "default.replication.factor";
    assert_eq!(setting(&console, &format!("/settings?q={name}"), name), json!(["3", "default"]));
    assert!(console.get("/settings?q=admin.write").1.contains(">variable</span><small>KLAMM_ADMIN_WRITE<"));
    assert!(console.get("/settings?q=num.partitions").1.contains(">flag</span><small>--override<"));
}
