//! A promotion makes a complete copy writable, and can be repeated after any interruption.

use super::pair::{Pair, WITH_ACLS, log, orders, source, wait_for, wait_for_output, wait_for_row};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::console::Console;
use crate::support::requests::{describe_settings, new_producer, produce, produce_at, set};
use crate::support::transactions::abort_commit_and_begin;
use serde_json::json;

const NOT_ENOUGH_REPLICAS: i16 = 19;

#[test]
fn a_retry_across_the_switch_is_stored_once_and_late_records_are_reported() {
    let pair = Pair::start("klamm topic create orders", "");
    let id = new_producer(&mut pair.source.client());
    let send = |broker: &Broker, value, sequence| {
        produce_at(
            &mut broker.client(),
            &orders(),
            0,
            Batch::of(&[value]).by(id, 0, sequence).build(),
            sequence.into(),
        );
    };
    send(&pair.source, "a", 0);
    pair.wait_until_equal(0);
    pair.there.output("klamm group seek billing -t orders --to end -y");
    pair.here.output("klamm mirror promote prod");
    assert!(pair.here.output("klamm group export billing").contains("orders,0,1"));
    send(&pair.target, "a", 0);
    send(&pair.target, "b", 1);
    pair.there.output("seq 2 | klamm produce orders; klamm topic trim orders --before end -y");
    pair.here.fails("klamm mirror promote prod", 1, "has 2 offsets");
    wait_for_row(&pair.here, "topics", &json!({"state": "promoted", "cause": "has 2 offsets"}));
    let metrics = Console::of(&pair.target).get("/metrics").1;
    assert!(metrics.contains(r#"klamm_mirror_late_records{mirror="prod",topic="orders"} 2"#));
    assert_eq!(pair.here.output("klamm consume orders --exit"), "a\nb\n");
    pair.here.fails("klamm mirror reset prod orders -y", 2, "was promoted");
}

#[test]
fn a_mirror_of_a_promoted_mirror_uses_no_producer_id_twice() {
    let first = Pair::start("true", "");
    let write = |broker: &Broker, offset| {
        let id = new_producer(&mut broker.client());
        produce_at(&mut broker.client(), &orders(), 0, Batch::of(&["x"]).by(id, 0, 0).build(), offset);
    };
    // Both have begun with the same block of ids.
    assert_eq!(new_producer(&mut first.source.client()), new_producer(&mut first.target.client()));
    first.there.output("klamm topic create orders");
    write(&first.source, 0);
    first.wait_until_equal(0);
    let second = Pair::with_source(first.target, "");
    second.wait_until_equal(0);
    second.there.output("klamm mirror promote prod --force -y");
    write(&second.source, 1);
    second.wait_until_equal(0);
    second.here.output("klamm mirror promote prod --force -y");
    write(&second.target, 2);
}

#[test]
fn an_open_transaction_prevents_a_promotion_unless_it_is_forced() {
    let pair = Pair::start("klamm topic create orders", "");
    abort_commit_and_begin(&mut pair.source.client(), &orders());
    pair.wait_until_equal(0);
    wait_for_output(&pair.here, "klamm mirror promote prod --timeout 2s 2>&1", "open transaction at offset 4");
    let refused = produce(&mut pair.target.client(), 9, &orders(), 0, Batch::of(&["x"]).build());
    assert_eq!(refused.error_code, NOT_ENOUGH_REPLICAS);
    pair.here.output("klamm mirror resume prod -y");
    pair.here.fails("echo x | klamm produce orders", 1, "POLICY_VIOLATION");
    assert_eq!(
        pair.here.json("klamm mirror promote prod --force -y")[0]["aborted_transactions"],
        json!(["orders-0@4"])
    );
    assert_eq!(pair.here.output("echo new | klamm produce orders; klamm consume orders --exit"), "committed\nnew\n");
}

#[test]
fn a_waiting_promotion_fails_as_soon_as_a_topic_stops() {
    let pair = Pair::start("klamm topic create orders other", "");
    // The open transaction keeps the command waiting.
    abort_commit_and_begin(&mut pair.source.client(), &orders());
    pair.wait_until_equal(0);
    wait_for_row(&pair.here, "topics", &json!({"topic": "other", "lag": 0}));
    let promotion =
        pair.here.start("klamm mirror promote prod --timeout 20s 2>&1 | grep -v waiting:; echo ${PIPESTATUS[0]}");
    wait_for_row(&pair.here, "topics", &json!({"topic": "other", "state": "promoting"}));
    pair.there.output("klamm topic delete other -y; klamm topic create other");
    for expected in ["nothing was promoted", "cannot promote other: "] {
        let line = promotion.next_line();
        assert!(line.contains(expected), "{line}");
    }
    assert_eq!(promotion.next_line(), "2");
    wait_for_row(&pair.here, "topics", &json!({"topic": "orders", "state": "promoting"}));
}

#[test]
fn without_its_source_a_promotion_needs_force() {
    let mut pair = Pair::start("seq 3 | klamm produce orders", "");
    wait_for_output(&pair.here, "klamm mirror promote prod --dry-run 2>&1", "orders: complete");
    pair.source.kill();
    pair.here.fails("klamm mirror promote prod --timeout 1s", 1, "nothing was promoted");
    pair.here.fails("klamm mirror promote prod --force", 2, "--yes");
    pair.here.output("klamm mirror promote prod --force -y; echo 4 | klamm produce orders");
}

#[test]
fn a_promotion_never_applies_a_retention_that_could_not_be_updated() {
    let pair = Pair::with_source(source(&WITH_ACLS, "klamm topic create orders retention.ms=1000"), "");
    wait_for_row(&pair.here, "topics", &json!({"lag": 0}));
    let acl = "klamm acl create --user '*' --topic orders --operation";
    pair.there.output(&format!("{acl} all; {acl} describe-configs --deny"));
    set(&mut pair.source.client(), &orders(), "retention.ms", Some("987654321"));
    let refused = pair.here.run("klamm mirror promote prod --timeout 2s");
    assert!(refused.code != Some(0) && refused.errors.contains("could not read its settings"), "{}", refused.errors);
    pair.there.output("klamm acl delete --topic orders -y");
    wait_for_output(&pair.here, "klamm mirror promote prod", "promoted");
    let settings = pair.target.client().call(&describe_settings(&orders().name, &["retention.ms"]), 4);
    assert_eq!(settings.results[0].configs[0].value.as_deref(), Some("987654321"));
}

#[test]
fn a_forced_promotion_deletes_nothing_before_its_approval() {
    let mut pair = Pair::start("klamm topic create orders retention.ms=1; echo 1 | klamm produce orders", "");
    pair.wait_until_equal(0);
    pair.here.output("klamm mirror promote prod --force -y");
    pair.while_target_is_down("true");
    pair.here.output("klamm topic create witness retention.ms=1; echo 1 | klamm produce witness");
    let wait_until_expired =
        |topic| wait_for(|| pair.here.run(&format!("klamm consume {topic} --exit 2>&1")).output, String::is_empty);
    wait_until_expired("witness");
    assert_eq!(pair.here.output("klamm consume orders --exit"), "1\n");
    wait_for_row(&pair.here, "topics", &json!({"state": "promoted", "cause": "klamm mirror approve"}));
    let metrics = Console::of(&pair.target).get("/metrics").1;
    assert!(metrics.contains(r#"klamm_mirror_cleanup_paused{mirror="prod",topic="orders"} 1"#));
    assert!(pair.here.output("klamm mirror approve prod -y 2>&1").contains("retention.ms=1"));
    wait_until_expired("orders");
}

/// The steps are the two changes of the state, and the marker.
#[test]
fn a_promotion_can_be_repeated_after_a_kill_at_each_step() {
    for (state, has_marker) in [("promoting", false), ("promoted", false), ("promoted", true)] {
        let mut pair = Pair::start("klamm topic create orders", "");
        abort_commit_and_begin(&mut pair.source.client(), &orders());
        pair.wait_until_equal(0);
        let copied = log(&pair.target, 0, 0).unwrap();
        set(&mut pair.target.client(), &orders(), "mirror.state", Some(state));
        if has_marker {
            wait_for(|| log(&pair.target, 0, 5).unwrap(), |marker| !marker.is_empty());
        }
        pair.target.kill();
        if !has_marker {
            std::fs::write(pair.target.data().join("orders-0/00000000000000000000.log"), copied).unwrap();
        }
        pair.target.restart();
        pair.here
            .output("klamm mirror promote prod --force -y; klamm mirror promote prod; echo new | klamm produce orders");
        assert_eq!(pair.here.output("klamm consume orders --exit -f '%o:%s '"), "2:committed 6:new ", "{state}");
    }
}

#[test]
fn a_directory_is_released_only_after_its_mirror_was_removed() {
    let mut pair = Pair::start("seq 3 | klamm produce orders", "");
    pair.wait_until_equal(0);
    pair.here.fails("klamm mirror remove prod", 2, "from the configuration");
    pair.target.stop();
    let release = format!("klamm release {:?} --dry-run", pair.target.data());
    pair.here.fails(&release, 1, "klamm mirror remove prod");
    pair.target.start_again_in_place();
    wait_for_row(&pair.here, "problems", &json!({"problem": "no section [mirror.prod]"}));
    pair.here.fails("klamm mirror remove prod", 2, "not promoted");
    pair.here.fails("klamm mirror promote prod --force -y; klamm mirror remove prod", 2, "promoted by force");
    pair.here.output("klamm mirror approve prod -y; klamm mirror remove prod; echo 4 | klamm produce orders");
    pair.target.stop();
    pair.here.output(&release);
}

#[test]
fn a_mirror_whose_address_leads_to_itself_is_not_promoted() {
    let mut pair = Pair::start("seq 3 | klamm produce orders", "");
    pair.wait_until_equal(0);
    let mut files = std::fs::read_dir(pair.target.directory()).unwrap().map(|entry| entry.unwrap().path());
    let file = files.find(|path| path.extension().is_some_and(|extension| extension == "toml")).unwrap();
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(file, text.replace(pair.source.address(), pair.target.address())).unwrap();
    pair.while_target_is_down("echo 4 | klamm produce orders");
    wait_for_output(&pair.here, "klamm mirror status prod", "this cluster itself");
    pair.here.fails("klamm mirror promote prod --timeout 5s", 1, "nothing was promoted");
}

#[test]
fn a_promotion_gives_up_neither_acls_nor_a_misspelled_topic() {
    let pair =
        Pair::with_source(source(&WITH_ACLS, "klamm topic create orders"), "acls = true\ntopics = 'orders,bils'");
    wait_for_row(&pair.here, "topics", &json!({"lag": 0}));
    pair.here.fails("klamm mirror promote prod", 2, "cannot promote bils");
    wait_for_output(&pair.here, "klamm mirror promote prod orders --timeout 1s 2>&1", "ACLs or quotas are not copied");
}
