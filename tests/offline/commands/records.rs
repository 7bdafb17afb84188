//! `klamm consume` by pattern, and the last records of a topic.

use crate::commands::everyday::QUICK_GROUPS;
use crate::commands::shell::Shell;
use crate::support::broker::Broker;

pub fn read_the_last_records(shell: &Shell) {
    // Records 1 to 300, a millisecond apart. Multiples of 100 are in partition 0, other even ones in 1, odd ones in 2.
    shell.output(
        r#"klamm topic create recent -p 4; now=$(date +%s)000
        write() { for i in $(cat); do echo "{\"value\": \"$i\", \"ts\": $((now + i))}"; done | klamm produce recent -J -p $1; }
        seq 1 2 300 | write 2; seq 100 100 300 | write 0; seq 2 2 300 | grep -v 00 | write 1"#,
    );
    assert_eq!(shell.output("klamm consume recent --last 10"), shell.output("seq 291 300"));
    assert_eq!(shell.output("klamm consume recent --last 1000"), shell.output("seq 300"));
    assert_eq!(shell.output("klamm consume recent --last 3 --where 'value~^.$'"), "7\n8\n9\n");
    assert_eq!(shell.output("klamm consume recent --last 2 -p 0,3"), "200\n300\n");
    assert_eq!(shell.output("klamm consume recent --last 0; klamm consume recent --last 5 -p 3"), "");
}

pub fn read_by_pattern(shell: &Shell) {
    shell.output("for topic in log-a log-b blog-c; do klamm topic create $topic; echo 1 | klamm produce $topic; done");
    for words in ["--regex 'log-.'", "^log", "-r log-a 'log-.*'"] {
        assert_eq!(shell.output(&format!("klamm consume {words} -e -f '%t\\n' | sort")), "log-a\nlog-b\n", "{words}");
    }
    assert!(!shell.output("klamm consume -r '.*' -e -f '%t\\n'").contains("__consumer_offsets"));
    shell.fails("klamm consume -r log -e", 1, "no topic matches");
    shell.fails("klamm consume -r 'log(' -e", 2, "'log(' is not a valid regular expression");
    shell.fails("klamm consume 'log.*' -e", 1, "add --regex");
}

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
