//! `klamm produce` and `klamm consume` with a real registry and Confluent's serializers.

use crate::external::apicurio::Apicurio;
use crate::external::python::program_in;
use crate::support::broker::Broker;
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::Node;
use crate::support::process::run;
use crate::support::programs::shell::Shell;
use std::time::Duration;

#[test]
fn records_of_confluents_serializers_go_through_apicurio_and_back() {
    let apicurio = Apicurio::start();
    let registry = BuiltIn::reserve();
    let broker = registry.on(Node::new(1)).start();
    check_round_trips(&broker, apicurio.url());
    // With a copy of the subjects, the built-in registry decodes the same records.
    let shell = Shell::new(broker.address());
    shell.output(&format!("klamm schema copy {}", apicurio.url()));
    for topic in ["avro", "protobuf", "json"] {
        let line = format!("klamm consume {topic} -e -J");
        assert_eq!(shell.output(&line), shell.output(&format!("{line} --registry {}", apicurio.url())));
    }
}

#[test]
fn they_do_the_same_with_the_built_in_registry() {
    let registry = BuiltIn::reserve();
    check_round_trips(&registry.on(Node::new(1)).start(), &registry.url);
}

fn check_round_trips(broker: &Broker, url: &str) {
    let client = |action: &str| {
        let mut command = program_in("schemas", "schemas");
        run(command.args([url, broker.address(), action]), b"", Duration::from_secs(120)).expect_success(action)
    };
    client("write");
    let shell = Shell::new(broker.address());
    shell.output(&format!("klamm profile set default schema.registry.url={url}"));
    let avro = concat!(
        r#"{"id":-9007199254740993,"customer":{"name":"Zoë"},"total":-120.50,"at":"2026-12-24T18:30:00.250Z","#,
        r#""day":"2026-12-24","state":"PAID","note":"gift","weights":[0.1,2.0],"flags":{"fast":true},"hash":"/wA="}"#
    );
    for (topic, options, expected) in [
        ("avro", "", avro),
        (
            "protobuf",
            "--message Order",
            r#"{"order_id":7,"items":["tea","cup"],"at":"2026-12-24T18:30:00Z","paid":false}"#,
        ),
        ("json", "", r#"{"note":"gift","id":7}"#),
    ] {
        assert_eq!(shell.output(&format!("klamm consume {topic} -e -f '%k %s'")), format!("\"k1\" {expected}"));
        shell.output(&format!(
            "klamm consume {topic} -e -J > read; klamm produce {topic} read -J --key-schema --schema {options}"
        ));
    }
    assert_eq!(client("read"), "avro is equal\nprotobuf is equal\njson is equal\n");
    shell.fails("echo 1 | klamm produce other --schema", 1, "the schema registry has no subject 'other-value'");
    shell
        .output("klamm schema show avro-key > a.avsc; klamm schema register new a.avsc; klamm schema check new a.avsc");
    assert_eq!(shell.json("klamm schema list new")[0]["format"], "AVRO");
    shell.output("klamm schema delete new -y");
}
