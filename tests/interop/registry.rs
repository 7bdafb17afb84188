//! The built-in registry with real clients, and beside the `apache-avro` crate.

use crate::external::{go, kept, python};
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::Node;
use crate::support::process::run;
use crate::support::programs::shell::Shell;
use crate::support::random::Random;
use crate::support::secured::Secured;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::strategy::ValueTree;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(900);
const PAIRS: usize = 1000;

#[test]
fn franz_go_manages_schemas() {
    let (program, registry) = (go::program(), BuiltIn::reserve());
    let _broker = registry.on(Node::new(1)).start();
    run(Command::new(program).args([&registry.url, "schemas"]), b"", TIMEOUT).expect_success("schemas");
}

#[test]
fn confluents_client_logs_in_with_the_passwords_tokens_and_certificates_of_kafka_users() {
    let registry = BuiltIn::reserve();
    let secured = Secured::start(&format!(
        "authorizer.class.name = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'\nsuper.users = 'User:alice'\n{}\n\
         [admin]\ntls = true\npassword = 'sesame'",
        registry.section()
    ));
    secured.shell_of_alice().output(
        "echo bob-secret | klamm user set bob
         for user in bob carol dora DUKE; do klamm acl create --user $user --operation write --topic $user; done",
    );
    let mut client = python::program_in("schemas", "schema_logins");
    run(client.arg(registry.url.replace("http:", "https:")).arg(secured.folder()), b"", TIMEOUT)
        .expect_success("logins");
}

#[test]
fn the_program_of_the_guide_writes_a_record_with_a_schema() {
    let program =
        include_str!("../../docs/guide/schemas.md").split("```python\n").nth(1).unwrap().split("```").next().unwrap();
    let registry = BuiltIn::reserve();
    let broker = registry.on(Node::new(1)).start();
    let shell = Shell::new(broker.address());
    shell.write("order.avsc", r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}"#);
    shell.write("program.py", program);
    let python = python::environment_folder("schemas").join("bin/python");
    shell.output(&format!("KLAMM_SCHEMA_REGISTRY={} '{}' program.py", registry.url, python.display()));
    assert_eq!(shell.output("klamm consume orders --exit"), "{\"id\":8}\n");
}

#[test]
fn compatibility_and_stored_text_agree_with_apache_avro_on_random_schemas() {
    let (oracle, registry) = (build_oracle(), BuiltIn::reserve());
    let _broker = registry.on(Node::new(1)).start();
    let random = TestRng::from_seed(RngAlgorithm::ChaCha, &Random::seeded().bytes(32));
    let (mut runner, strategy) = (TestRunner::new_with_rng(ProptestConfig::default(), random), pairs("T", 2));
    let mut cases = Vec::new();
    for subject in (0..PAIRS).map(|number| number.to_string()) {
        let [old, new] = strategy.new_tree(&mut runner).unwrap().current();
        let [first, second] = [&old, &new].map(|schema| registry.register(&subject, schema));
        assert!(second["id"].is_number() || second["error_code"] == 409, "{second}");
        cases.push((format!("{old}\t{new}\t{}\n", first["schema"].as_str().unwrap()), second["id"].is_number()));
    }
    let input = String::from_iter(cases.iter().map(|(line, _)| line.as_str()));
    let verdicts = run(&mut Command::new(oracle), input.as_bytes(), TIMEOUT).expect_success("apache-avro");
    assert_eq!(verdicts.lines().count(), PAIRS);
    for ((line, is_compatible), verdict) in cases.iter().zip(verdicts.lines()) {
        assert_eq!(verdict, format!("{is_compatible} true"), "{line}");
    }
    assert!((PAIRS / 10..PAIRS * 9 / 10).contains(&verdicts.matches("false").count()));
}

fn build_oracle() -> PathBuf {
    let files = [("manifest.toml", "Cargo.toml"), ("manifest.lock", "Cargo.lock"), ("oracle.rs", "oracle.rs")];
    let texts = files.map(|(name, _)| fs::read_to_string(kept::client_files().join("avro_oracle").join(name)).unwrap());
    let folder = kept::folder("rust", "avro-oracle", &texts.concat(), |folder| {
        files.iter().zip(&texts).for_each(|((_, name), text)| fs::write(folder.join(name), text).unwrap());
        let mut cargo = Command::new(env!("CARGO"));
        run(cargo.args(["build", "--locked", "--target-dir=."]).current_dir(folder), b"", TIMEOUT)
            .expect_success("cargo build");
    });
    folder.join("debug/avro-oracle")
}

/// Two types of a similar shape, whose named types are called after their place.
fn pairs(name: &str, depth: usize) -> BoxedStrategy<[Value; 2]> {
    const PRIMITIVES: &[&str] = &["int", "long", "float", "double", "string", "bytes", "boolean"];
    let own = name.to_owned();
    let enumeration = (subsequence(vec!["B", "C"], 0..=2), any::<bool>()).prop_map(move |(symbols, has_default)| {
        json!({"type": "enum", "name": own, "symbols": ([vec!["A"], symbols].concat()), (if has_default { "default" } else { "doc" }): "A"})
    });
    let own = name.to_owned();
    let leaves = prop_oneof![
        select(PRIMITIVES).prop_map(|one| [json!(one), json!(one)]),
        prop::array::uniform2(select(PRIMITIVES).prop_map(Value::from)),
        prop::array::uniform2(subsequence(PRIMITIVES, 1..4).prop_map(Value::from)),
        prop::array::uniform2(enumeration),
        prop::array::uniform2((1..3).prop_map(move |size| json!({"type": "fixed", "name": own, "size": size}))),
    ];
    let Some(depth) = depth.checked_sub(1) else { return leaves.boxed() };
    let own = name.to_owned();
    let fields = ["a", "b"].map(|field| (Just(field), pairs(&format!("{name}{field}"), depth), [0..5, 0..5]));
    let records = fields.prop_map(move |fields| {
        [0, 1].map(|side| {
            let present =
                fields.iter().filter(|(.., kinds)| kinds[side] > 0).map(|(name, types, kinds)| match &types[side] {
                    kind if kinds[side] > 2 || kind.is_array() => json!({"name": name, "type": kind}),
                    kind => json!({"name": name, "type": ["null", kind], "default": null}),
                });
            json!({"type": "record", "name": own, "fields": Vec::from_iter(present)})
        })
    });
    let collections = (pairs(name, depth), select(&[("array", "items"), ("map", "values")][..]));
    let collections = collections.prop_map(|(inner, (kind, key))| inner.map(|inner| json!({"type": kind, key: inner})));
    prop_oneof![1 => leaves, 3 => records, 1 => collections].boxed()
}
