//! Ids after a restore, and in the topic of Redpanda.

use super::Registry;
use crate::InvalidRecord;
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::HashSet;

fn new_id(registry: &mut Registry, subject: &str, label: usize) -> i64 {
    registry.register(subject, "AVRO", json!({"type": "int", "label": label}))["id"].as_i64().unwrap()
}

proptest! {
    #[test]
    fn ids_skip_once_after_each_restore_and_none_is_given_out_twice(steps in prop::collection::vec(0..6_u8, 0..60)) {
        let (mut registry, mut backup) = (Registry::default(), Vec::new());
        let (mut given, mut last) = (HashSet::new(), [Some(0); 2]);
        for (number, step) in steps.into_iter().enumerate() {
            match step {
                0 => backup = registry.log.clone(),
                1 => {
                    registry = Registry { skip_causes: vec![format!("restore {number}")], ..Registry::default() };
                    registry.append(backup.clone());
                    last = [None; 2];
                }
                2 => registry = registry.compacted(),
                _ => {
                    let context = usize::from(step == 3);
                    let id = new_id(&mut registry, ["s", ":.other:s"][context], number);
                    prop_assert!(given.insert((context, id)));
                    prop_assert!(last[context].replace(id).map_or(id > 1_000_000, |last| id == last + 1));
                }
            }
        }
    }
}

proptest! {
    #[test]
    fn the_source_and_the_target_of_a_copy_give_out_different_ids(steps in prop::collection::vec(0..4_u8, 0..40)) {
        let (mut target, mut given) = (Registry::default(), HashSet::new());
        let (mut source_end, mut copied) = (1, 0);
        for (number, step) in [0].into_iter().chain(steps).enumerate() {
            match step {
                0 => {
                    for id in copied + 1..=source_end {
                        let body = json!({"id": id, "schema": json!({"type": "long", "label": id}).to_string()});
                        target.send("PUT /mode/old?force=true", &json!({"mode": "IMPORT"}));
                        prop_assert_eq!(&target.send("POST /subjects/old/versions?skipIds=true", &body)["id"], id);
                    }
                    copied = source_end;
                }
                1 => source_end += 1,
                2 => target = target.compacted(),
                _ => {
                    let id = new_id(&mut target, "new", number);
                    prop_assert!(given.insert(id) && (1_000_000..1_000_100).contains(&id), "{id}");
                }
            }
        }
    }
}

#[test]
fn a_skip_shows_in_no_list_and_outlives_a_permanent_deletion() {
    let mut registry = Registry::default();
    new_id(&mut registry, "old", 0);
    registry.skip_causes = vec!["restore".into()];
    assert_eq!(new_id(&mut registry, "equal", 0), 1);
    let id = new_id(&mut registry, "s", 1);
    registry.ask("DELETE /subjects/s");
    registry.ask("DELETE /subjects/s?permanent=true");
    assert_eq!(registry.ask("GET /subjects?deleted=true"), json!(["equal", "old"]));
    assert_eq!(new_id(&mut registry.compacted(), "s", 2), id + 2);
}

#[test]
fn redpandas_deletions_count_and_the_losers_of_its_collisions_do_not() {
    let schema = |seq: i64, subject: &str, version: i32, id: i32, text: &str| {
        let key =
            json!({"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1, "seq": seq, "node": id});
        (key, json!({"subject": subject, "version": version, "id": id, "schema": text, "deleted": false}))
    };
    let other = |kind: &str, seq: i64, subject: &str, value: Value| {
        (json!({"keytype": kind, "subject": subject, "magic": 0, "seq": seq, "node": 0}), value)
    };
    let records = [
        schema(0, "old", 1, 1, "\"string\""),
        schema(1, "old", 2, 2, "\"bytes\""),
        other("DELETE_SUBJECT", 2, "old", json!({"subject": "old"})),
        schema(3, "s", 1, 3, "\"int\""),
        schema(3, "s", 1, 3, "\"long\""),
        other("DELETE_SUBJECT", 3, "s", json!({"subject": "s"})),
        other("CONFIG", 3, "s", json!({"compatibilityLevel": "NONE"})),
        schema(7, "old", 3, 4, "\"null\""),
        schema(8, "gone", 1, 5, "\"float\""),
        (schema(8, "gone", 1, 5, "").0, Value::Null),
    ];
    let mut registry = Registry::default();
    for (offset, (key, value)) in (0..).zip(records) {
        let value = (!value.is_null()).then_some(value.to_string());
        let applied = registry.state.apply(offset, key.to_string().as_bytes(), value.as_deref().map(str::as_bytes));
        assert_eq!(matches!(applied, Err(InvalidRecord::Misplaced(3))), (4..7).contains(&offset), "{offset}");
    }
    assert_eq!(registry.ask("GET /subjects?deleted=true"), json!(["old", "s"]));
    assert_eq!(registry.ask("GET /subjects/old/versions"), json!([3]));
    assert_eq!(registry.ask("GET /subjects/s/versions/1/schema"), "int");
    assert_eq!(registry.ask("GET /config/s")["error_code"], 40408);
    assert_eq!(new_id(&mut registry, "new", 0), 6);
}
