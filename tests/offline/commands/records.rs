//! `klamm consume` by pattern, and the last records of a topic.

use crate::support::broker::Broker;
use crate::support::console::topic_with;
use crate::support::programs::shell::Shell;
use crate::support::programs::tasks::{QUICK_GROUPS, read_by_pattern, read_the_last_records};
use crate::support::programs::terminal::Terminal;
use crate::support::transactions::abort_commit_and_begin;
use crate::support::wait_until;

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

#[test]
fn reading_ends_before_a_time_or_an_offset() {
    let broker = Broker::start_ours(&[QUICK_GROUPS]);
    let shell = Shell::new(broker.address());
    // Each value is its minute after 16:00 UTC on 2020-09-13.
    let line = |minute: i64| format!("{{\"value\": {minute}, \"ts\": {}}}\n", 1_600_012_800_000 + minute * 60_000);
    shell.write("lines", (0..6).map(line).collect::<String>());
    shell.output("klamm topic create t -p 2 retention.ms=-1; klamm produce t -p 0 -J < lines");
    for (options, expected) in [
        ("--from '2020-09-13 16:01' --until 16:04", "123"),
        ("--from @2020-09-12T23:00 --to 18:02+02:00", "01"),
        ("--until 0:00", "012345"),
        ("--until 4 --last 2", "23"),
        ("--until 2 -g g", "01"),
        ("--until 1 -g g", ""),
        ("--until 99 -g g", "2345"),
    ] {
        assert_eq!(shell.output(&format!("klamm consume t -f %s {options}")), expected, "{options}");
    }
    shell.fails("klamm consume t --from 1h --until 2h", 2, "--until is before --from");
}

#[test]
fn a_group_commits_nothing_beyond_the_end_while_another_partition_is_read() {
    let broker = Broker::start_ours(&[QUICK_GROUPS]);
    let shell = Shell::new(broker.address());
    // Each partition takes three fetches, and the first one is finished after one.
    let large = format!("{}\n", "x".repeat(900_000)).repeat(12);
    shell.write("0", "x\n".repeat(12) + &large);
    shell.write("1", large);
    shell.output("klamm topic create t -p 2; for p in 0 1; do klamm produce t -p $p < $p; done");
    assert_eq!(shell.output("klamm consume t -g g --until 12 -f ''; klamm group export g"), "t,0,12\nt,1,12\n");
}

#[test]
fn a_terminal_gets_columns_and_a_pipe_only_values() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.write("lines", "{\"key\": \"k\", \"value\": \"Zoë\", \"ts\": 5}\n{\"value\": \"\\u0001\\n\", \"ts\": 6}");
    shell.output("klamm topic create t -p 1 retention.ms=-1; klamm produce t -J < lines");
    let expected = "1970-01-01T00:00:00.005Z 0:0 k Zoë\n1970-01-01T00:00:00.006Z 0:1 - \\x01\\n\n";
    assert_eq!(shell.on_terminal("klamm consume t -e"), expected);
    assert!(shell.on_terminal("klamm consume -r t -n 1").contains("Z t 0:0 k"));
    for rest in ["| cat", "--raw", "-f '%s\\n'"] {
        assert_eq!(shell.on_terminal(&format!("klamm consume t -n 1 {rest}")), "Zoë\n");
    }
}

#[test]
fn a_terminal_shows_the_open_transaction_at_which_reading_stops() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    abort_commit_and_begin(&mut broker.client(), &topic_with(&broker, "t", Vec::new()));
    assert!(shell.on_terminal("klamm consume t -e").contains("stopped at an open transaction in t-0 at offset 4"));
    for options in ["--until 3", "-e -X isolation.level=read_uncommitted"] {
        assert!(!shell.on_terminal(&format!("klamm consume t {options}")).contains("transaction"), "{options}");
    }
    let terminal = Terminal::open();
    let _consumer = shell.start(&format!("klamm consume t 2>{}", terminal.path()));
    wait_until("the wait is reported", || terminal.shows("waiting behind an open transaction in t-0 at offset 4"));
}

#[test]
fn a_start_at_a_time_leaves_out_an_older_open_transaction() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    let producer = abort_commit_and_begin(&mut broker.client(), &topic_with(&broker, "t", Vec::new()));
    shell.output("klamm topic alter t message.timestamp.after.max.ms=9000000000000");
    shell.output(r#"echo '{"value": "later", "ts": 4200000000000}' | klamm produce t -p 0 -J"#);
    let command = "klamm consume t --from 2100-01-01T00:00";
    shell.fails(&format!("{command} -e"), 1, "left out: t-0 at offset 5, with records of other producers");
    let terminal = Terminal::open();
    let _consumer = shell.start(&format!("{command} -n 1 >{} 2>&1", terminal.path()));
    wait_until("the consumer has started", || terminal.shows("waiting behind"));
    assert_eq!(broker.client().call(&producer.end(true), 3).error_code, 0);
    wait_until("the first record is the later one", || terminal.shows("later"));
}
