//! Topics, partitions, settings and rules follow the source, and obstacles are named.

use super::pair::{Pair, WITH_ACLS, orders, section, source, wait_for, wait_for_output, wait_for_row};
use crate::support::cluster::reserve_address;
use crate::support::programs::shell::Shell;
use crate::support::requests::{text, wait_until_led};
use kafka_protocol::messages::AlterConfigsRequest;
use kafka_protocol::messages::alter_configs_request::AlterConfigsResource;
use serde_json::json;

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

#[test]
fn new_topics_partitions_and_settings_follow() {
    let pair = Pair::with_source(source(&["log.retention.ms=987654321"], "true"), "exclude_topics = 'tmp.*'");
    pair.there.output("klamm topic create tmp1 orders segment.ms=123456789");
    let describe = "klamm topic describe orders";
    wait_for(|| pair.here.run(describe).output, |text| text.contains("123456789") && text.contains("987654321"));
    pair.there.output("klamm topic alter orders segment.ms=; klamm topic add-partitions orders -p 3");
    pair.there.output("echo x | klamm produce orders -p 2");
    wait_for_output(&pair.here, "klamm consume orders -p 2 --exit", "x\n");
    wait_for(|| pair.here.output(describe), |text| !text.contains("123456789"));
    assert!(!pair.here.output("klamm topic list").contains("tmp1"));
}

#[test]
fn the_first_copy_has_the_id_of_its_original_and_the_next_one_a_new_id() {
    let pair = Pair::start("echo 1 | klamm produce orders", "");
    let have_same_id = || {
        pair.wait_until_equal(0);
        let [original, copy] =
            [&pair.source, &pair.target].map(|broker| wait_until_led(&mut broker.client(), &orders().name));
        original.topic_id == copy.topic_id
    };
    assert!(have_same_id());
    pair.here.output("klamm mirror reset prod orders -y");
    assert!(!have_same_id());
}

#[test]
fn a_local_topic_is_never_touched() {
    let pair = Pair::start("true", "");
    pair.here.output("echo own | klamm produce orders");
    pair.there.output("seq 3 | klamm produce orders");
    wait_for_row(&pair.here, "topics", &json!({"state": "missing", "cause": "exists here"}));
    assert!(pair.here.run("klamm mirror check prod").output.contains("exists here"));
    pair.here.fails("klamm mirror reset prod orders -y", 2, "not mirrored");
    pair.here.fails("klamm topic alter orders mirror.name=prod", 1, "cannot become");
    assert_eq!(pair.here.output("klamm consume orders --exit"), "own\n");
}

#[test]
fn a_check_finds_a_local_topic_whose_name_collides() {
    let pair = Pair::start("true", "");
    pair.here.output("klamm topic create orders_eu");
    pair.there.output("klamm topic create orders.eu");
    let checked = pair.here.run("klamm mirror check prod");
    assert!(checked.code == Some(1) && checked.output.contains("the topic orders_eu here"), "{}", checked.output);
}

#[test]
fn clients_cannot_add_partitions_to_a_copy_and_can_trim_only_an_archive() {
    let grow = "klamm topic add-partitions orders -p 2";
    let trim = "klamm topic trim orders --before 2 -y";
    let pair = Pair::start("seq 3 | klamm produce orders", "");
    pair.wait_until_equal(0);
    pair.here.fails(grow, 1, "Add the partitions there");
    pair.here.fails(trim, 1, "follows the source");
    pair.here.output(&format!("klamm mirror promote prod --force -y; {trim}; {grow}"));

    let archive = Pair::with_source(pair.source, "retention = -1");
    archive.wait_until_equal(0);
    archive.here.output(trim);
    archive.there.output("echo 4 | klamm produce orders");
    wait_for(|| archive.here.output("klamm consume orders --exit"), |values| values == "3\n4\n");
}

#[test]
fn replacing_all_settings_does_not_promote_a_topic() {
    let pair = Pair::start("echo 1 | klamm produce orders", "");
    pair.wait_until_equal(0);
    let resource = AlterConfigsResource::default().with_resource_type(2).with_resource_name(text("orders"));
    let response = pair.target.client().call(&AlterConfigsRequest::default().with_resources(vec![resource]), 2);
    assert_eq!(response.responses[0].error_code, 0);
    pair.here.fails("echo x | klamm produce orders", 1, "POLICY_VIOLATION");
}

#[test]
fn a_missing_permission_is_named_until_it_is_granted() {
    let allow = "klamm acl create --user '*' --topic orders --operation";
    let commands =
        format!("for t in orders other; do echo x | klamm produce $t; done; {allow} describe,describe-configs");
    let pair = Pair::with_source(source(&WITH_ACLS, &commands), "");
    wait_for_row(&pair.here, "topics", &json!({"topic": "orders", "lag": null, "cause": "denies access"}));
    wait_for_row(&pair.here, "topics", &json!({"topic": "other", "lag": 0}));
    let checked = pair.here.run("klamm mirror check prod");
    assert!(checked.code == Some(1) && checked.output.contains("denies access"), "{}", checked.output);
    pair.there.output(&format!("{allow} read"));
    pair.wait_until_equal(0);
    pair.here.output("klamm mirror check prod");
}

#[test]
fn acls_and_quotas_are_added_on_request() {
    let settings = [&format!("authorizer.class.name={AUTHORIZER}"), "super.users=User:ANONYMOUS"];
    let commands = "klamm acl create --user operator --cluster --operation alter
        klamm acl create --user billing --topic orders --operation read
        klamm quota set --user billing consumer_byte_rate=12345";
    let keys = format!(
        "acls = true\nquotas = true\n[kafka]\nauthorizer.class.name = '{AUTHORIZER}'\nsuper.users = 'User:ANONYMOUS'"
    );
    let pair = Pair::with_source(source(&settings, commands), &keys);
    wait_for_output(&pair.here, "klamm quota list", "12345");
    let rules = pair.here.output("klamm acl list");
    assert!(rules.contains("billing") && !rules.contains("operator"), "{rules}");
}

#[test]
fn a_check_needs_no_target_and_names_an_unreachable_advertised_address() {
    let mut source = source(&[], "echo x | klamm produce orders; klamm group seek billing -t orders --to end -y");
    let closed = reserve_address();
    let shell = Shell::new(&closed);
    shell.write("klamm.toml", section(source.address(), ""));
    let checked = shell.json("klamm mirror check prod --config klamm.toml");
    assert_eq!((&checked["topics"][0]["offsets"], &checked["groups"]), (&json!(1), &json!([{"group": "billing"}])));
    source.stop();
    source.restart_with(&[&format!("advertised.listeners=PLAINTEXT://{closed}")]);
    let checked = shell.run("klamm mirror check prod --config klamm.toml");
    assert!(checked.code == Some(1) && checked.output.contains("advertises this address"), "{}", checked.output);
}

#[test]
fn a_check_accounts_for_each_entry_and_acl_and_for_the_retention_of_offsets() {
    let commands = "klamm topic create orders secret tmp; klamm acl create --user other --topic secret --operation all
        klamm acl create --user '*' --cluster --operation all";
    let source = source(&[WITH_ACLS[0], WITH_ACLS[1], "offsets.retention.minutes=99999"], commands);
    let pair =
        Pair::with_source(source, "topics = 'orders, secret, odrers.*, tmp'\nexclude_topics = 'tmp'\nacls = true");
    let checked = pair.here.run("klamm mirror check prod");
    for expected in [
        "secret of `topics` is not copied: the source denies access",
        "odrers.* of `topics` is not copied: the source has no such topic",
        "tmp of `topics` has only topics in `exclude_topics`",
        "User:* may All kafka-cluster",
        "authorizer.class.name",
        "offsets.retention.minutes is 99999",
    ] {
        assert!(checked.code == Some(1) && checked.output.contains(expected), "{expected}: {}", checked.output);
    }
}
