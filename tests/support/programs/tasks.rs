//! Everyday tasks on the command line that work with Klamm and with Apache Kafka.

use serde_json::json;

use super::shell::Shell;
use crate::support::wait_until;

pub const QUICK_GROUPS: &str = "group.initial.rebalance.delay.ms=0";

pub fn has_setting(shell: &Shell, topic: &str, name: &str, value: &str) -> bool {
    let settings = shell.json(&format!("klamm config show topic {topic}"));
    settings.as_array().unwrap().contains(&json!({"setting": name, "value": value, "source": "topic"}))
}

pub fn set_values_with_units(shell: &Shell) {
    shell.output("klamm topic create units retention.ms=7d -c segment.bytes=256MiB -X request.timeout.ms=20s");
    // Apache Kafka's controller applies a change before its broker does.
    wait_until("the topic exists", || shell.run("klamm topic describe units").succeeded);
    assert!(has_setting(shell, "units", "retention.ms", "604800000"));
    assert!(has_setting(shell, "units", "segment.bytes", "268435456"));
    shell.output("klamm topic alter units retention.ms=forever; klamm config set topic units retention.bytes=2GB");
    wait_until("the settings change", || has_setting(shell, "units", "retention.bytes", "2000000000"));
    assert!(has_setting(shell, "units", "retention.ms", "-1"));
    shell.output("klamm quota set --client-id units consumer_byte_rate=10MB/s");
    wait_until("the quota is listed", || shell.json("klamm quotas")[0]["value"] == 10_000_000.0);

    shell.fails("klamm topic alter units retention=7d", 1, "did you mean 'retention.ms'?");
    shell.fails("klamm topic alter units retension.ms=", 1, "did you mean 'retention.ms'?");
    shell.fails("klamm topic alter units log.retention.ms=1d", 1, "did you mean 'retention.ms'?");
    shell.fails("klamm topic alter units retention.hours=5", 1, "did you mean 'retention.ms'?");
    shell.fails("klamm topic alter units partitions=5", 1, "klamm topic add-partitions");
    shell.fails("klamm topic alter units segment.bytes=5GiB", 1, "segment.bytes is at most 2147483647");
    shell.fails("klamm quota set --user a consumer_byte_rate=80Mb/s", 2, "b can mean bits");
    shell.output("klamm -o json config set topic units flush.ms=unlimited segment.ms=");
    shell.fails("klamm topic create other cleanup.polcy=compact", 1, "did you mean 'cleanup.policy'?");
    shell.fails("klamm topic alter units retention.ms=7GB", 1, "a time such as 30s, 15min or 7d");
    shell.fails("klamm quota set --user a consumer_bytes_rate=1", 1, "did you mean 'consumer_byte_rate'?");
    shell.fails("klamm quota set --user a consumer_byte_rate=fast", 2, "a rate such as 10MB/s");
    shell.fails("klamm topic create other partitions=3", 1, "with --partitions and --replicas");
    shell.fails("klamm topic create retention.ms=1d", 2, "no topic");
}

pub fn list_topics_by_size(shell: &Shell) {
    shell.output(
        "klamm topic create size-a size-b -p 2; echo 1 | klamm produce size-a; seq 5000 | klamm produce size-b",
    );
    let listed = shell.json("klamm topic list ^size- --sort size");
    assert_eq!((&listed[0]["topic"], &listed[0]["records"]), (&json!("size-b"), &json!(5000)), "{listed}");
    assert!(listed[0]["bytes"].as_u64() > Some(40_000) && listed[1]["bytes"].as_u64() < Some(200), "{listed}");
}

/// Writes a record with this age in seconds.
fn produce_old(shell: &Shell, target: &str, seconds: u32) {
    shell.output(&format!(
        r#"echo "{{\"value\": \"v\", \"ts\": $(($(date +%s) - {seconds}))000}}" | klamm produce {target} -J"#
    ));
}

pub fn check_seconds(shell: &Shell) {
    shell.output("klamm topic create aged -p 3");
    for (partition, seconds) in [(0, 7200), (0, 600), (1, 90)] {
        produce_old(shell, &format!("aged -p {partition}"), seconds);
    }
    // Larger than the first fetch for each partition.
    shell.output("head -c 200000 /dev/zero > large; for p in 1 2; do klamm produce aged -p $p large; done");
    shell.output("klamm group seek slow -t aged --to start -y");
    let seconds = |row: usize| shell.json("klamm lag slow --seconds")[row]["lag_seconds"].as_i64().unwrap();
    for (row, age) in [(0, 7200), (1, 90), (2, 0)] {
        assert!((age..age + 60).contains(&seconds(row)), "{row}: {}", seconds(row));
    }
    shell.fails("klamm lag slow --max 1h", 1, "group slow is 2h");
    shell.fails("klamm lag slow --max 4", 1, "group slow is 5 records behind, which exceeds the limit of 4");
    shell.fails("klamm lag --max 1M", 2, "M is ambiguous");
    shell.output("klamm topic trim aged -p 0 --before 1 -y; klamm lag slow --max 1h");
    assert!((600..660).contains(&seconds(0)), "deleted records do not count");
    assert_eq!(shell.run("klamm lag --max 5min").code, Some(1));
    shell.output("klamm group seek slow --to end -y; klamm lag slow --max 0s");
    assert_eq!(shell.json("klamm lag slow --trend")[0]["trend"], "caught up");
    shell.fails("klamm lag --max soon", 2, "a time such as 5min");
}

pub fn export_and_import(shell: &Shell) {
    shell.output("klamm topic create saved -p 2; for p in 0 1; do seq 9 | klamm produce saved -p $p; done");
    shell.output("klamm group seek saver -t saved --to 4 -y; klamm group export saver > saved.csv");
    let saved = "saved,0,4\nsaved,1,4\n";
    assert_eq!(shell.output("klamm group seek saver --to end -y > /dev/null; cat saved.csv"), saved);
    shell.fails("klamm group import saver saved.csv", 2, "--yes");
    assert_eq!(shell.output("klamm group export saver -t saved:1"), "saved,1,9\n");
    shell.output("klamm group import saver saved.csv -y; klamm group export saver | klamm group import second - -y");
    assert_eq!(shell.output("klamm group export second"), saved);

    shell.write("edited.csv", "\u{feff}topic;partition;offset\r\nsaved;0;99\r\n");
    assert!(shell.run("klamm group import saver edited.csv -y").errors.contains("99 becomes 9"));
    let named = "\u{feff}offset,note,partition,topic\r\n98,früh,0,saved\r\n";
    shell.write("named.csv", named.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>());
    assert!(shell.run("klamm group import saver named.csv -y").errors.contains("98 becomes 9"));
    shell.write("utf16.csv", b"s\0a\0");
    shell.fails("klamm group import saver utf16.csv -y", 2, "UTF-16");
    shell.fails("printf 'saved,1,0\\nsaved,7,0' | klamm group import saver - -y", 2, "partition 7 of saved");
    assert_eq!(shell.output("klamm group export saver"), "saved,0,9\nsaved,1,4\n", "a wrong file changes nothing");
    shell.fails("klamm group export savr", 1, "the most similar group is saver");
}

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
