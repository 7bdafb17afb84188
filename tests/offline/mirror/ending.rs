//! A mirror takes nothing after its last promotion, and nothing from another cluster.

use super::pair::{Pair, WITH_ACLS, section, source, start_with_file, wait_for_output, wait_for_row};
use crate::support::cluster::{Node, reserve_address};
use crate::support::programs::shell::Shell;
use serde_json::json;

const STRANGE_ACL: &str = "klamm acl create --user stranger --topic secret --operation all";

fn start_with_acls(commands: &str) -> Pair {
    let source = source(&WITH_ACLS, commands);
    let node = Node::new(1).listen(&reserve_address()).set(WITH_ACLS);
    let target = start_with_file(node, &section(source.address(), "acls = true"));
    Pair { there: Shell::new(source.address()), here: Shell::new(target.address()), source, target }
}

#[test]
fn after_the_last_promotion_no_topic_returns_and_none_is_new() {
    let mut pair = start_with_acls("seq 3 | klamm produce orders");
    pair.wait_until_equal(0);
    pair.here.output("klamm mirror promote prod; klamm topic delete orders -y");
    pair.while_target_is_down(&format!("{STRANGE_ACL}; klamm topic create new"));
    wait_for_row(&pair.here, "topics", &json!({"topic": "new", "state": "missing", "cause": "has ended"}));
    assert_eq!(pair.here.output("echo x | klamm produce orders; klamm consume orders --exit"), "x\n");
    assert!(!pair.here.output("klamm acl list").contains("stranger"));
    pair.there.output("klamm topic delete new -y");
    pair.here.output("klamm mirror status");
    pair.target.stop();
    pair.target.start_again_in_place();
    pair.here.fails("klamm mirror remove prod; klamm mirror status", 2, "has no mirror");
}

#[test]
fn a_promotion_in_stages_gives_up_neither_a_reset_topic_nor_a_blocked_one() {
    let pair = Pair::start("klamm topic create first; seq 3 | klamm produce orders", "");
    pair.wait_until_equal(0);
    pair.here.output("klamm topic create blocked");
    pair.there.output("echo x | klamm produce blocked");
    pair.here.output("klamm mirror promote prod first; klamm topic delete first -y; klamm mirror reset prod orders -y");
    pair.wait_until_equal(0);
    pair.here.output("klamm mirror promote prod orders; klamm topic delete blocked -y");
    wait_for_output(&pair.here, "klamm consume blocked --exit", "x");
    assert!(!pair.here.output("klamm topic list").contains("first"));
}

#[test]
fn another_cluster_at_the_address_of_the_source_gives_nothing_and_stops_nothing() {
    let mut pair = start_with_acls("seq 3 | klamm produce orders");
    pair.wait_until_equal(0);
    pair.source.kill();
    let stranger = Node::new(1).listen(pair.source.address()).set(WITH_ACLS).start();
    pair.there.output(&format!("{STRANGE_ACL}; klamm topic create scratch"));
    for _ in 0..2 {
        wait_for_row(&pair.here, "problems", &json!({"problem": "leads to another cluster"}));
        assert!(pair.here.run("klamm mirror check prod").output.contains("leads to another cluster"));
        pair.while_target_is_down("true");
    }
    drop(stranger);
    pair.source.restart();
    pair.there.output("echo 4 | klamm produce orders");
    pair.wait_until_equal(0);
    let taken = pair.here.output("klamm acl list; klamm topic list");
    assert!(!taken.contains("stranger") && !taken.contains("scratch"), "{taken}");
}

#[test]
fn the_rights_on_all_groups_do_not_reach_the_state_of_a_mirror() {
    let pair = start_with_acls("klamm topic create orders");
    pair.here.output("klamm acl create --user operator --cluster --operation all");
    pair.here.fails("klamm config set group __klamm_mirror.prod source=x", 1, "AUTHORIZATION_FAILED");
}
