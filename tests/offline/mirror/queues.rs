//! The settings of share groups follow, and a promotion waits for them.

use super::pair::{Pair, WITH_ACLS, source, wait_for, wait_for_output, wait_for_row};
use crate::support::programs::shell::Shell;
use serde_json::json;

const QUEUE: &str = "seq 9 | klamm produce orders
    klamm topic create dlq.orders errors.deadletterqueue.group.enable=true
    klamm group seek workers --share -t orders --to 2 -y
    klamm config set group workers errors.deadletterqueue.topic.name=dlq.orders share.delivery.time.header=deliver-at";

/// The settings that a group has of its own.
fn settings(shell: &Shell, group: &str) -> String {
    shell.output(&format!("klamm config show group {group}"))
}

#[test]
fn the_settings_of_a_share_group_follow_until_it_moves() {
    let source = source(&["group.share.delivery.count.limit=9"], QUEUE);
    let mut pair = Pair::with_source(source, "exclude_settings = 'share.record.order'");
    wait_for_row(&pair.here, "groups", &json!({"group": "workers", "state": "copied"}));
    let copied = settings(&pair.here, "workers");
    for part in ["dlq.orders", "deliver-at", "share.delivery.count.limit"] {
        assert!(copied.contains(part), "{copied}");
    }
    pair.here.output("klamm config set group workers share.record.order=key");
    pair.there.output("klamm config set group workers share.delivery.time.header=");
    wait_for(|| settings(&pair.here, "workers"), |found| !found.contains("deliver-at"));
    assert!(settings(&pair.here, "workers").contains("share.record.order"));

    pair.here.output("klamm group seek workers -t orders --to 8 -y");
    wait_for_row(&pair.here, "groups", &json!({"group": "workers", "state": "moved"}));
    pair.while_target_is_down(
        "klamm config set group workers errors.deadletterqueue.topic.name= share.delivery.time.header=due",
    );
    wait_for_output(&pair.here, "klamm config show group workers", "due");
    assert!(settings(&pair.here, "workers").contains("dlq.orders"));
}

#[test]
fn a_promotion_copies_the_latest_settings_even_of_a_group_that_has_not_started() {
    let pair = Pair::start(QUEUE, "exclude_groups = 'other'");
    pair.there
        .output("for g in workers planned other; do klamm config set group $g share.delivery.time.header=due; done");
    pair.here.output("klamm mirror check prod; klamm mirror promote prod");
    assert_eq!(
        ["workers", "planned", "other"].map(|group| settings(&pair.here, group).contains("due")),
        [true, true, false]
    );
    assert!(settings(&pair.here, "workers").contains("dlq.orders"));
    pair.here.output("klamm config set group workers share.delivery.time.header=; klamm mirror status");
    assert!(!settings(&pair.here, "workers").contains("due"), "nothing is copied after the promotion");
}

#[test]
fn a_promotion_waits_for_a_dead_letter_topic_that_is_not_mirrored() {
    let pair = Pair::start(QUEUE, "topics = 'orders'");
    wait_for_row(&pair.here, "groups", &json!({"group": "workers", "state": "behind", "cause": "dlq.orders"}));
    wait_for_output(&pair.here, "klamm config show group workers", "deliver-at");
    assert!(pair.here.output("klamm mirror check prod 2>&1").contains("dead-letter topic dlq.orders"));
    pair.here.fails("klamm mirror promote prod --timeout 5s", 1, "group workers");
    pair.here
        .output("klamm topic create dlq.orders errors.deadletterqueue.group.enable=true; klamm mirror promote prod");
    assert!(settings(&pair.here, "workers").contains("dlq.orders"));
}

#[test]
fn a_promotion_waits_for_a_default_of_the_source_that_the_target_does_not_allow() {
    let long = ["group.share.max.record.lock.duration.ms=120000", "group.share.record.lock.duration.ms=120000"];
    let pair = Pair::with_source(source(&long, QUEUE), "");
    wait_for_row(&pair.here, "groups", &json!({"group": "workers", "state": "behind", "cause": "lock.duration.ms"}));
    let checked = pair.here.run("klamm mirror check prod 2>&1");
    assert!(checked.code == Some(1) && checked.output.contains("lock.duration.ms"), "{}", checked.output);
}

#[test]
fn offsets_follow_while_the_source_denies_access_to_the_settings() {
    let commands = format!(
        "{QUEUE}
        klamm acl create --user '*' --group workers --operation describe
        klamm acl create --user '*' --cluster --operation describe"
    );
    let pair = Pair::with_source(source(&WITH_ACLS, &commands), "");
    wait_for_row(&pair.here, "groups", &json!({"group": "workers", "state": "behind", "cause": "DescribeConfigs"}));
    wait_for_output(&pair.here, "klamm group export workers", "orders,0,2");
    let checked = pair.here.run("klamm mirror check prod 2>&1");
    assert!(checked.code == Some(1) && checked.output.contains("settings of group workers"), "{}", checked.output);

    let without = Pair::with_source(pair.source, "exclude_settings = 'share.*,errors.*'");
    wait_for_row(&without.here, "groups", &json!({"group": "workers", "state": "copied"}));
    without.here.output("klamm mirror check prod; klamm mirror promote prod");
}
