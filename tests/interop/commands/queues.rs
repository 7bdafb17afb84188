//! Share groups with a member of confluent-kafka, on the command line.

use crate::external::python::program_in;
use crate::support::broker::Broker;
use crate::support::programs::shell::{Running, Shell};
use crate::support::wait_until;
use serde_json::json;

/// Starts a real member of a share group.
fn start_worker(shell: &Shell, group: &str, topic: &str) -> Running {
    let command = program_in("confluent-kafka", "share_worker");
    let words = [command.get_program()].into_iter().chain(command.get_args()).map(|word| format!("{word:?}"));
    shell.start(&format!("{} $KLAMM_BROKERS {group} {topic}", words.collect::<Vec<_>>().join(" ")))
}

/// What works with Klamm and with Apache Kafka.
pub fn inspect_and_reset_a_share_group(shell: &Shell) {
    shell.output("klamm topic create jobs -p 1; klamm config set group workers share.auto.offset.reset=earliest");
    shell.output("printf 'a\\nb\\n' | klamm produce jobs");
    let mut worker = start_worker(shell, "workers", "jobs");
    assert_eq!([worker.next_line(), worker.next_line()], ["a", "b"]);
    shell.output("echo keep | klamm produce jobs");
    assert_eq!(worker.next_line(), "keep");
    let groups = shell.json("klamm groups");
    assert!(
        groups.as_array().unwrap().contains(&json!({"group": "workers", "state": "Stable", "kind": "share"})),
        "{groups}"
    );
    let described = shell.json("klamm group describe workers");
    assert_eq!(
        (&described["members"][0]["partitions"], &described["partitions"][0]["lag"]),
        (&json!(1), &json!(1)),
        "{described}"
    );
    assert_eq!(shell.run("klamm lag workers --max 0").code, Some(1));
    shell.fails("klamm group reset workers --to start -y", 1, "Stop the consumers");
    // The end of its input makes the member leave.
    worker.close_input();
    wait_until("the member has left", || shell.json("klamm group describe workers")["members"] == json!([]));
    shell.output("klamm group reset workers --to 1 -y");
    assert_eq!(shell.output("klamm group export workers"), "jobs,0,1\n");
    assert_eq!(shell.json("klamm lag workers")[0]["lag"], 2);
    shell.fails("klamm group offset-delete workers -t jobs:0 -y", 2, "whole topics");
    shell.output("klamm group offset-delete workers -t jobs -y");
    assert_eq!(shell.json("klamm lag workers"), json!([]));
    shell.output("klamm group delete workers -y");
    shell.fails("klamm lag workers", 1, "GROUP_ID_NOT_FOUND");
}

#[test]
fn share_groups_are_described_reset_and_deleted() {
    let broker = Broker::start_ours(&[]);
    inspect_and_reset_a_share_group(&Shell::new(broker.address()));
}

#[test]
fn delays_dead_letters_and_the_oldest_record_are_shown() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output(
        "klamm topic create mails -p 1 retention.ms=1d; klamm topic create dlq.mails errors.deadletterqueue.group.enable=true
         klamm config set group mailers share.auto.offset.reset=earliest errors.deadletterqueue.topic.name=dlq.mails \
           share.delivery.time.header=deliver-at
         echo later | klamm produce mails --deliver-at +2h; echo reject | klamm produce mails -k k -H h=1",
    );
    let worker = start_worker(&shell, "mailers", "mails");
    assert_eq!(worker.next_line(), "reject");
    wait_until("the dead letter is written", || {
        shell.json("klamm group describe mailers")["partitions"][0]["dead_letters"] == 1
    });
    let described = shell.json("klamm group describe mailers");
    assert_eq!(described["partitions"][0]["waiting"], 1, "{described}");
    let reason = described["oldest_records"][0]["reason"].as_str().unwrap();
    assert!(reason.starts_with("its delivery time has not come; the next waiting record is due in 1h 5"), "{reason}");
    let shown = shell.on_terminal("klamm lag --seconds");
    assert!(shown.contains("IN FLIGHT WAITING REDELIVERED DEAD LETTERS\n") && shown.ends_with(" 0 1 0 1\n"), "{shown}");
    assert!(
        shell
            .run("klamm config set group mailers share.delivery.time.header=deliver-at")
            .errors
            .contains("mails keeps records for 1d")
    );

    // The dead letter has no content, so the record comes from its origin.
    shell.output("klamm redrive dlq.mails -y");
    assert_eq!(worker.next_line(), "reject");
    wait_until("it fails again", || shell.output("klamm consume dlq.mails -e").lines().count() == 2);
    shell.output("klamm redrive dlq.mails -y");
    let sent = shell.output("klamm consume mails -o 1 -e -f '%k %s %h\\n'");
    let first = shell.output("klamm consume mails -o 1 -e -f '%T\\n' | head -1");
    let round = |count: u32| format!("k reject h=1,__dlq.redrive.count={count},__dlq.redrive.timestamp={first}");
    assert_eq!(sent, format!("k reject h=1\n{}{}", round(1), round(2)));
    assert_eq!(shell.output("klamm consume mails -o 1 -e -f '%T\\n' | uniq").lines().count(), 3);
}
