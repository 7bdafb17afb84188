//! The commands that monitoring runs send as many requests for many items as for few.

use crate::support::broker::Broker;
use crate::support::built_in_registry::BuiltIn;
use crate::support::console::{self, Console, record, topic_with};
use crate::support::programs::shell::Shell;
use crate::support::requests::{commit_request, join_alone, new_group, text};
use kafka_protocol::messages::GroupId;
use serde_json::json;
use std::ops::Range;

/// Lists of so many groups are requested together.
const FEW: usize = 10;
const MANY: usize = 30;

fn requests(console: &Console) -> u64 {
    let page = console.get("/metrics").1;
    let counters = page.lines().filter(|line| line.starts_with("kafka_network_requestmetrics_requests_total"));
    counters.map(|line| line.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap()).sum()
}

/// Runs each command after `add` has created few items, and many. The output must have a line with each item.
fn assert_level(broker: &Broker, commands: &[&str], mut add: impl FnMut(Range<usize>)) {
    let (console, shell) = (Console::of(broker), Shell::new(broker.address()));
    let count = |command: &&str, items: usize| {
        let names = Vec::from_iter((0..items).map(|number| format!("item-{number}")));
        let before = requests(&console);
        let output = shell.output(&command.replace("NAMES", &names.join(" ")));
        assert_eq!(output.lines().filter(|line| line.contains("item-")).count(), items, "{command}: {output}");
        requests(&console) - before
    };
    add(0..FEW);
    let few = Vec::from_iter(commands.iter().map(|command| count(command, FEW)));
    add(FEW..MANY);
    for (command, few) in commands.iter().zip(few) {
        let many = count(command, MANY);
        // A response is counted after it was sent, and a further connection needs a request of its own.
        assert!(many < few + (MANY - FEW) as u64 / 2, "{command}: {few} requests have become {many}");
    }
}

#[test]
fn lag_in_all_its_forms() {
    let (broker, _) = console::start("");
    let mut client = broker.client();
    new_group(&mut client);
    let commands = ["klamm lag", "klamm lag --seconds", "klamm lag --max 100000h", "klamm lag NAMES --seconds"];
    assert_level(&broker, &commands, |numbers| {
        for number in numbers {
            let topic = topic_with(&broker, &format!("t{number}"), vec![record("a", "b", &[]); 2]);
            let group = GroupId(text(&format!("item-{number}")));
            assert_eq!(client.call(&commit_request(&group, &topic, 1), 8).topics[0].partitions[0].error_code, 0);
            if number % 2 == 0 {
                join_alone(&mut client, &group, topic.name.as_str());
            }
        }
    });
}

#[test]
fn the_preview_of_a_deletion() {
    let (broker, _) = console::start("");
    assert_level(
        &broker,
        &["klamm topic delete --regex 'item-.*' --dry-run 2>&1 | grep 'up to 1 record'"],
        |numbers| {
            numbers
                .for_each(|number| drop(topic_with(&broker, &format!("item-{number}"), vec![record("a", "b", &[])])));
        },
    );
}

/// Without a URL, the command reaches the registry through Kafka's protocol.
#[test]
fn the_list_of_subjects() {
    let registry = BuiltIn::reserve();
    let (broker, _) = console::start(&registry.section());
    assert_level(&broker, &["klamm schema list | grep -E ' 2 +[0-9]+ +AVRO'"], |numbers| {
        for subject in numbers.map(|number| format!("item-{number}")) {
            for kind in ["int", "long"] {
                assert!(registry.register(&subject, json!(kind))["id"].is_number());
            }
        }
    });
}
