//! Contracts as a producer meets them.

use super::{BAD, Doors, GOOD, INVALID_RECORD, ORDER, Site};
use crate::support::batch::{Batch, GZIP, LZ4, Record, SNAPPY, ZSTD};
use crate::support::cluster::Node;
use crate::support::console::Console;
use crate::support::orders::in_confluent_format;
use crate::support::requests::{Topic, create_request, new_producer, produce, topic_name, wait_until_led};
use crate::support::secured::Secured;
use crate::support::wait_until;
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use serde_json::json;

const AVRO: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}"#;

fn send(site: &Site, topic: &str, batch: &Batch) -> PartitionProduceResponse {
    let (mut client, name) = (site.broker.client(), topic_name(topic));
    let topic = Topic { id: wait_until_led(&mut client, &name).topic_id, name };
    produce(&mut client, 9, &topic, 0, batch.build())
}

fn batch_of(key: Option<&[u8]>, value: Option<&[u8]>) -> Batch {
    let mut batch = Batch::of(&[""]);
    batch.records[0] =
        Record { key: key.map(<[u8]>::to_vec), value: value.map(<[u8]>::to_vec), ..batch.records[0].clone() };
    batch
}

#[test]
fn a_bad_record_fails_its_batch_with_each_codec_and_names_the_rule_without_the_value() {
    let site = Site::with_orders("reject");
    for (codec, count) in [0, GZIP, SNAPPY, LZ4, ZSTD].into_iter().flat_map(|codec| [(codec, 1), (codec, 2000)]) {
        let good = vec![GOOD; count];
        let refused = send(&site, "orders", &Batch::of(&[&good[..], &[BAD, GOOD]].concat()).with_attributes(codec));
        assert_eq!((refused.error_code, refused.record_errors.len()), (INVALID_RECORD, 1), "{refused:?}");
        assert_eq!(refused.record_errors[0].batch_index as usize, count);
        let expected = "the value does not match version 1 of orders-value: /total is below the minimum of 0";
        assert_eq!(refused.record_errors[0].batch_index_error_message.as_deref(), Some(expected));
        assert_eq!(send(&site, "orders", &Batch::of(&good).with_attributes(codec)).error_code, 0);
    }
    assert_eq!(site.values("orders"), format!("{GOOD}\n").repeat(5 * 2001));
    assert_eq!(send(&site, "orders", &Batch::of(&[BAD; 500])).record_errors.len(), 100);
    assert!(site.broker.log().contains("/total is below") && !site.broker.log().contains("-4711"));
}

#[test]
fn a_record_must_name_a_live_version_of_its_own_subject_and_match_that_one() {
    let site = Site::start("");
    let first = site.doors.register("t-value", "AVRO", AVRO).unwrap();
    let second = site.doors.register("t-value", "AVRO", r#""string""#).unwrap();
    let of_key =
        site.doors.register("t-key", "PROTOBUF", "syntax = \"proto3\"; message K { string name = 1; }").unwrap();
    site.shell.output("klamm topic create t confluent.key.schema.validation=true value.validation=content validation.action=reject -y");
    let passes = |key: Option<Vec<u8>>, value: Option<Vec<u8>>| {
        let code = send(&site, "t", &batch_of(key.as_deref(), value.as_deref())).error_code;
        assert!([0, INVALID_RECORD].contains(&code));
        code == 0
    };
    let value = |id, data: &[u8]| passes(None, Some(in_confluent_format(id, data)));
    assert!(passes(None, None) && value(first, b"\x0e") && value(second, b"\x02a"));
    assert!(!value(first, b"\x02a") && !value(of_key, b"\x00") && !value(99, b"\x0e"));
    assert!(!passes(None, Some(Vec::new())) && !passes(None, Some(GOOD.into())));
    // Only the id of a key is checked.
    assert!(passes(Some(in_confluent_format(of_key, b"\xff")), None) && !passes(Some(b"k".into()), None));

    let mut with_header = batch_of(None, Some(b"\x0e"));
    with_header.records[0].headers = vec![("__value_schema_id".into(), Some(in_confluent_format(first, b"")))];
    assert_eq!(send(&site, "t", &with_header).error_code, 0);
    site.shell.output("klamm schema delete t-value 1 --yes");
    assert!(!value(first, b"\x0e") && value(second, b"\x02a"));
}

#[test]
fn a_retry_stays_a_duplicate_when_the_contract_has_become_stricter() {
    let site = Site::with_orders("reject");
    let producer = new_producer(&mut site.broker.client());
    let batch = Batch::of(&[GOOD]).by(producer, 0, 0);
    assert_eq!(send(&site, "orders", &batch).error_code, 0);
    site.doors.register("orders-value", "JSON", r#"{"type": "string"}"#).unwrap();
    let again = send(&site, "orders", &batch);
    assert_eq!((again.error_code, again.base_offset), (0, 0));
    assert_eq!(send(&site, "orders", &Batch::of(&[GOOD]).by(producer, 0, 1)).error_code, INVALID_RECORD);
}

#[test]
fn report_stores_everything_and_shows_rule_count_client_and_example() {
    let site = Site::with_orders("report");
    assert_eq!(send(&site, "orders", &Batch::of(&[GOOD, BAD, BAD, "{}"]).with_attributes(ZSTD)).error_code, 0);
    assert_eq!(site.values("orders").lines().count(), 4);
    let console = Console::of(&site.broker);
    wait_until("the records are counted", || console.json("/topics/orders")["contract"]["bad_records"] == 3);
    let most = &console.json("/topics/orders")["contract"]["breaches"][0];
    assert_eq!((&most["records"], &most["example"]), (&json!(2), &json!([0, 1])));
    assert!(most["rule"].as_str().unwrap().ends_with("/total is below the minimum of 0") && most["client_id"] != "");
    assert!(console.get("/topics/orders").1.contains("topics/orders/0/1"));
    assert!(console.get("/metrics").1.contains("klamm_contract_breaches_total{topic=\"orders\",action=\"report\"} 3"));
    let health = site.shell.run("klamm cluster health 2>&1").output;
    assert!(health.contains("/total is below the minimum of 0") && health.contains("2 records"), "{health}");
    site.shell
        .output("klamm topic delete orders -y; klamm topic create orders value.validation=id validation.action=report");
    wait_until("the new topic has no breaches", || console.json("/topics/orders")["contract"]["bad_records"] == 0);
}

#[test]
fn a_contract_holds_after_a_restart_without_the_listener_of_the_registry() {
    let Site { broker, shell, .. } = Site::with_orders("reject");
    let broker = Node::new(1).in_directory(broker.into_directory()).start();
    let site = Site { broker, shell, doors: Doors::reserve() };
    assert_eq!([BAD, GOOD].map(|value| send(&site, "orders", &Batch::of(&[value])).error_code), [INVALID_RECORD, 0]);
}

#[test]
fn the_topics_of_the_broker_take_no_contract() {
    let site = Site::with_orders("reject");
    site.shell.fails(
        "klamm topic alter _schemas value.validation=id validation.action=report --force",
        1,
        "INVALID_CONFIG",
    );
    for settings in [
        &[("value.validation", "id")][..],
        &[("value.validation", "all"), ("validation.action", "report")],
        &[("confluent.value.subject.name.strategy", "io.confluent.kafka.serializers.subject.RecordNameStrategy")],
        &[("redpanda.value.schema.id.validation", "true"), ("errors.deadletterqueue.group.enable", "true")],
    ] {
        let created = site.broker.client().call(&create_request(&topic_name("t"), 1, settings), 7);
        assert_eq!(created.topics[0].error_code, 40, "{settings:?}");
    }
}

#[test]
fn a_producer_can_register_a_known_version_but_cannot_loosen_its_contract() {
    let doors = Doors::reserve();
    let secured = Secured::start(&format!(
        "authorizer.class.name = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'\nsuper.users = 'User:alice'\n{}",
        doors.registry.section()
    ));
    let shell = secured.shell_of_alice();
    shell.write("order.json", ORDER);
    shell.output(
        "klamm acl create --user carol --operation write --topic orders; klamm schema register orders-value order.json",
    );
    shell.output("klamm topic create orders value.validation=content validation.action=report");
    let register = |schema: &str| {
        let body = json!({"schemaType": "JSON", "schema": schema}).to_string();
        doors.registry.log_in("carol:carol-secret").send("POST", "/subjects/orders-value/versions", &body)
    };
    assert_eq!(register(ORDER)["id"], 1);
    assert!(register("{}")["message"].as_str().unwrap().contains("--operation alter"));
    shell.output("klamm acl create --user carol --operation alter --topic orders");
    assert_eq!(register("{}")["id"], 2);
}
