//! `klamm consume` by pattern, and the last records of a topic.

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;
use crate::support::programs::tasks::{QUICK_GROUPS, read_by_pattern, read_the_last_records};

#[test]
fn the_last_records_of_a_topic_come_from_all_partitions() {
    let broker = Broker::start_ours(&[]);
    read_the_last_records(&Shell::new(broker.address()));
}

#[test]
fn patterns_select_topics_also_later_ones() {
    let broker = Broker::start_ours(&[QUICK_GROUPS]);
    let shell = Shell::new(broker.address());
    read_by_pattern(&shell);
    let consumers =
        ["", "-g patterns"].map(|group| shell.start(&format!("klamm consume -r 'new-.*' -o end {group} 2>&1")));
    consumers.iter().for_each(|consumer| assert_eq!(consumer.next_line(), "klamm: no topic matches yet"));
    for line in ["echo first | klamm produce new-a", "klamm topic delete new-a -y; echo second | klamm produce new-b"] {
        shell.output(line);
        consumers.iter().for_each(|consumer| {
            let printed = consumer.next_line();
            assert!(line.contains(&format!("echo {printed} ")), "{printed}");
        });
    }
}

#[test]
fn produce_names_an_invalid_line_and_writes_those_before_it() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.write("lines", "{\"value\": \"a\"}\n\n{\"value\": \n{\"value\": \"c\"}\n");
    shell.fails("klamm produce partly -J < lines", 2, "line 3: could not send");
    assert_eq!(shell.output("klamm consume partly -e"), "a\n");
}

#[test]
fn a_trim_applies_the_offset_of_its_time() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    // 16:00 and 17:00 UTC on 2020-09-13.
    shell.write("lines", "{\"value\": \"old\", \"ts\": 1600012800000}\n{\"value\": \"new\", \"ts\": 1600016400000}\n");
    shell.output("klamm topic create t -p 1 retention.ms=-1; klamm produce t -J < lines");
    shell.fails("klamm topic trim t --before @2020-09-13T18:30+25:00 -y", 2, "invalid time");
    shell.output("klamm topic trim t --before @2020-09-13T18:30:00.000+02:00 -y");
    assert_eq!(shell.output("klamm consume t -e"), "new\n");
}

#[test]
fn a_terminal_gets_keys_and_values_as_text() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.write("lines", r#"{"key": "k\u001b]0;x", "value": "v\u001b[2J"}"#);
    shell.output("klamm produce t -J < lines");
    for options in ["", "-J", "-f '%k %s'"] {
        let shown = shell.on_terminal(&format!("klamm consume t -e {options}"));
        assert!(!shown.is_empty() && !shown.contains("\u{1b}]0") && !shown.contains("\u{1b}[2J"), "{shown:?}");
    }
}
