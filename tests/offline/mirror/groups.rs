//! The offsets of groups follow until the group moves.

use super::pair::{Pair, WITH_ACLS, orders, source, wait_for_output, wait_for_row};
use crate::support::console::Console;
use crate::support::requests::{commit_request, new_group};
use serde_json::json;

#[test]
fn offsets_follow_in_both_directions_until_a_client_commits_here() {
    let mut pair = Pair::start("seq 9 | klamm produce orders", "");
    for offset in [7, 4] {
        pair.there.output(&format!("klamm group seek billing -t orders --to {offset} -y"));
        wait_for_output(&pair.here, "klamm group export billing", &format!("orders,0,{offset}"));
        pair.while_target_is_down("true");
    }
    assert_eq!(pair.here.output("klamm consume orders --group billing --exit"), "5\n6\n7\n8\n9\n");
    pair.while_target_is_down("klamm group seek billing -t orders --to 1 -y");
    wait_for_row(&pair.here, "groups", &json!({"group": "billing", "state": "moved"}));
    assert!(pair.here.output("klamm group export billing").contains("orders,0,9"));
    pair.here.output("klamm group delete billing -y");
    wait_for_output(&pair.here, "klamm group export billing", "orders,0,1");
}

#[test]
fn an_offset_stays_within_the_copied_records() {
    let pair = Pair::start("seq 3 | klamm produce orders; klamm topic trim orders --before 2 -y", "");
    let mut client = pair.source.client();
    let group = new_group(&mut client);
    for (offset, copied, state) in [(5, 3, "behind"), (1, 2, "copied")] {
        assert_eq!(client.call(&commit_request(&group, &orders(), offset), 8).topics[0].partitions[0].error_code, 0);
        wait_for_output(&pair.here, &format!("klamm group export {}", group.as_str()), &format!("orders,0,{copied}"));
        wait_for_row(&pair.here, "groups", &json!({"group": group.as_str(), "state": state}));
    }
}

#[test]
fn a_group_gets_the_offsets_of_a_new_topic_but_none_of_a_moved_or_promoted_one() {
    let pair = Pair::start("for t in orders promoted; do seq 3 | klamm produce $t; done", "");
    pair.wait_until_equal(0);
    wait_for_row(&pair.here, "topics", &json!({"topic": "promoted", "lag": 0}));
    pair.here.output("klamm group seek billing -t orders --to 1 -y; klamm mirror promote prod promoted --force -y");
    pair.there.output("seq 3 | klamm produce new; klamm group seek billing -t orders -t promoted -t new --to 2 -y");
    wait_for_output(&pair.here, "klamm group export billing", "new,0,2");
    let offsets = pair.here.output("klamm group export billing");
    assert!(offsets.contains("orders,0,1") && !offsets.contains("promoted"), "{offsets}");
}

#[test]
fn the_start_offsets_of_a_share_group_follow() {
    let pair = Pair::start("seq 9 | klamm produce orders", "");
    for offset in [2, 6] {
        pair.there.output(&format!("klamm group seek workers --share -t orders --to {offset} -y"));
        wait_for_output(&pair.here, "klamm group export workers", &format!("orders,0,{offset}"));
    }
    pair.here.output("klamm group seek workers -t orders --to 8 -y");
    wait_for_row(&pair.here, "groups", &json!({"group": "workers", "state": "moved"}));
    pair.there.output("seq 9 | klamm produce bills; klamm group seek workers --share -t bills --to 3 -y");
    wait_for_output(&pair.here, "klamm group export workers", "bills,0,3");
    assert!(pair.here.output("klamm group export workers").contains("orders,0,8"));
}

#[test]
fn a_lost_permission_for_a_group_is_reported_but_its_deletion_is_not() {
    let commands =
        "seq 3 | klamm produce orders; for g in billing old; do klamm group seek $g -t orders --to 1 -y; done";
    let mut pair = Pair::with_source(source(&WITH_ACLS, commands), "");
    for group in ["billing", "old"] {
        wait_for_row(&pair.here, "groups", &json!({"group": group, "state": "copied"}));
    }
    pair.while_target_is_down(
        "klamm group delete old -y
        klamm acl create --user other --group billing --operation read
        klamm acl create --user other --cluster --operation describe",
    );
    wait_for_row(&pair.here, "groups", &json!({"group": "billing", "state": "unknown"}));
    wait_for_row(&pair.here, "problems", &json!({"problem": "denies access to group billing"}));
    pair.here.output("klamm group delete billing -y");
    wait_for_output(&pair.here, "klamm mirror status && echo healthy", "healthy");
}

#[test]
fn copied_means_now_and_in_all_topics() {
    let seek = |offset| format!("klamm group seek billing -t orders -t bills --to {offset} -y");
    let mut pair = Pair::start(&format!("for t in orders bills; do seq 9 | klamm produce $t; done; {}", seek(1)), "");
    wait_for_row(&pair.here, "groups", &json!({"state": "copied"}));
    pair.here.output("klamm mirror promote prod orders");
    let state = || pair.here.run("klamm mirror status | grep billing").output;
    assert!(state().contains("copied"));
    pair.there.output(&seek(5));
    assert!(state().contains("behind") && pair.here.output("klamm group export billing").contains("bills,0,5"));
    pair.source.kill();
    assert!(state().contains("unknown"));
}

#[test]
fn consumers_that_stay_at_the_source_are_named_until_they_stop() {
    let pair = Pair::start("echo 1 | klamm produce orders; klamm group seek billing -t orders --to end -y", "");
    let forgotten = pair.there.start("exec klamm consume orders -g billing -X session.timeout.ms=6000");
    wait_for_row(&pair.here, "groups", &json!({"state": "copied", "cause": "members at the source"}));
    assert!(pair.here.output("klamm mirror promote prod 2>&1").contains("group billing still has members"));
    wait_for_row(&pair.here, "groups", &json!({"cause": "still reads orders at the source"}));
    pair.here.output("echo 2 | klamm produce orders; klamm consume orders -g billing --exit");
    wait_for_row(&pair.here, "groups", &json!({"state": "moved", "cause": "in both clusters"}));
    assert_eq!(pair.here.run("klamm mirror status").code, Some(1));
    assert!(
        Console::of(&pair.target).get("/metrics").1.contains(r#"klamm_mirror_groups_left_behind{mirror="prod"} 1"#)
    );
    drop(forgotten);
    wait_for_output(&pair.here, "klamm mirror status && echo healthy", "healthy");
}

#[test]
fn a_group_with_an_offset_that_the_source_has_dropped_is_not_copied() {
    let pair =
        Pair::start("klamm topic create orders bills; klamm group seek billing -t orders -t bills --to 0 -y", "");
    wait_for_row(&pair.here, "groups", &json!({"state": "copied"}));
    pair.there.output("klamm group delete billing -y; klamm group seek billing -t orders --to 0 -y");
    wait_for_row(&pair.here, "groups", &json!({"state": "behind", "cause": "bills-0"}));
    pair.here.output("klamm group delete billing -y");
    wait_for_row(&pair.here, "groups", &json!({"state": "copied"}));
}

#[test]
fn a_promotion_waits_for_an_offset_that_the_source_has_dropped() {
    let commands = "for t in orders bills; do seq 3 | klamm produce $t; klamm group seek g -t $t --to 2 -y; done";
    let mut pair = Pair::start(commands, "");
    for offset in ["orders,0,2", "bills,0,2"] {
        wait_for_output(&pair.here, "klamm group export g", offset);
    }
    pair.while_target_is_down("klamm group offset-delete g -t bills -y");
    pair.here.fails("klamm mirror promote prod --timeout 8s", 1, "offset-delete");
    pair.here.output("klamm group offset-delete g -t bills -y && klamm mirror promote prod");
}
