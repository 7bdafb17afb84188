//! `klamm consume` by pattern, and the last records of a topic.

use crate::support::broker::Broker;
use crate::support::shell::Shell;
use crate::support::tasks::{QUICK_GROUPS, read_by_pattern, read_the_last_records};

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
