//! Tests of files in common encodings and formats, with common mistakes.

use super::{from_file, from_overrides, warnings};
use crate::sources::import::import_properties;
use crate::*;
use std::path::PathBuf;

const PROPERTIES: &str = "# Größe der Segmente\nnode.id=1\nlog.dirs=/var/lib/kafka\nlog.retention.hours=240\nport=9092\n\
                          confluent.license=sesame\nbootstrap.servers=a:1\nnum.partition=3\n";

fn latin1(text: &str) -> Vec<u8> {
    text.chars().map(|character| character as u8).collect()
}

fn saved(directory: &tempfile::TempDir, name: &str, bytes: impl AsRef<[u8]>) -> PathBuf {
    let path = directory.path().join(name);
    std::fs::write(&path, bytes).unwrap();
    path
}

#[test]
fn import_turns_unknown_names_into_comments_with_a_reason() {
    let imported = import_properties("s", PROPERTIES).unwrap();
    for line in [
        "\"log.retention.hours\" = 240\n",
        "# Left out: 'port' was removed from Kafka: use listeners=PLAINTEXT://:PORT\n# \"port\" = \"9092\"\n",
        "# Left out: 'confluent.license' is a setting of Confluent's, not of Kafka's: leave it out\n",
        "# Left out: 'bootstrap.servers' is a client setting: leave it out\n",
        "# Left out: unknown setting 'num.partition': did you mean 'num.partitions'?\n",
    ] {
        assert!(imported.text.contains(line), "{line}\n{}", imported.text);
    }
    assert!(!imported.text.contains("sesame"), "the new file may have other readers");
    assert_eq!(imported.warnings.len(), 4);
    assert_eq!(
        imported.warnings[0].to_string(),
        "s:5:1: 'port' was removed from Kafka: use listeners=PLAINTEXT://:PORT"
    );
    let imported = import_properties("s", "listener.name.internal.max.connections=5").unwrap();
    assert!(imported.warnings[0].message.contains("single listener"));
}

#[test]
fn import_escapes_texts() {
    let text = "broker.rack=a\"\\n[node]\\nid=7\nx\\nid\\=7=b\\n[node]\nmetric.reporters=a\\n[node]\\nid=7\n#\u{1b}[2J";
    let imported = import_properties("s", text).unwrap();
    let config = BrokerConfig::parse("k", &imported.text, &Flags::default()).unwrap();
    assert_eq!((config.node_id.0, config.rack.as_deref()), (1, Some("a\"\n[node]\nid=7")));
}

#[test]
fn a_server_properties_works_as_configuration_file() {
    let directory = tempfile::tempdir().unwrap();
    for (name, bytes) in [
        ("server.properties", PROPERTIES.into()),
        ("latin1.properties", latin1(PROPERTIES)),
        ("wide.properties", format!("\u{feff}{PROPERTIES}").encode_utf16().flat_map(u16::to_le_bytes).collect()),
        ("WINDOWS.PROPERTIES.bak", PROPERTIES.replace('\n', "\r\n").into_bytes()),
        ("mac.properties", PROPERTIES.replace('\n', "\r").into_bytes()),
    ] {
        let path = saved(&directory, name, &bytes);
        let config = BrokerConfig::load(Some(&path), &Flags::default()).unwrap();
        assert_eq!(config.data_dir.to_str(), Some("/var/lib/kafka"));
        assert_eq!(config.log.retention, Some(std::time::Duration::from_secs(240 * 3600)));
        assert_eq!(warnings(&config).len(), 4, "{:#?}", warnings(&config));
        assert_eq!(BrokerConfig::check(&path).unwrap(), config);
        assert_eq!(import_file(&path).unwrap().text, import_properties("", PROPERTIES).unwrap().text);
    }
    let path = saved(&directory, "ours.properties", "[node]\nid = 7");
    assert_eq!(
        BrokerConfig::load(Some(&path), &Flags::default()).unwrap().node_id.0,
        7,
        "a file with sections is TOML"
    );
    let path = saved(&directory, "server.conf", "node.id=1\nlisteners=PLAINTEXT://:9092\n");
    let message = BrokerConfig::load(Some(&path), &Flags::default()).unwrap_err().to_string();
    assert!(message.contains(":2:11: ") && message.contains("klamm config import FILE"), "{message}");
}

#[test]
fn errors_about_misplaced_keys_name_their_section() {
    let message = |text: &str| from_file(text).unwrap_err();
    for (text, sentence) in [
        (
            "log.dirs = \"/x\"",
            "klamm.toml:1:5: 'log.dirs' is one of Kafka's settings: write \"log.dirs\" = … in [kafka]",
        ),
        ("data_dir = \"/x\"", "klamm.toml:1:1: 'data_dir' belongs in [node]"),
        ("[node]\npartitions = 3", "klamm.toml:2:1: 'partitions' belongs in [topics]"),
        ("[topics]\n\"num.partitions\" = 3", "klamm.toml:2:1: 'num.partitions' is one of Kafka's settings"),
        ("advertised = \"a\"", "klamm.toml:1:1: 'advertised' belongs in [[listener]]"),
        ("port = 9092", "klamm.toml:1:1: 'port' is unknown: set the address as bind = \"HOST:PORT\" in [[listener]]"),
        (
            "[kafka]\ndata_dir = \"/x\"",
            "klamm.toml:2:1: 'data_dir' is one of Klamm's own keys: use Kafka's name 'log.dirs'",
        ),
        ("colour = 1", "klamm.toml:1:1: unknown key 'colour': write keys below their section, such as [node]"),
    ] {
        assert!(message(text).starts_with(sentence), "{}", message(text));
    }
}

#[test]
fn common_mistakes_in_values_work_or_cause_a_hint() {
    let message = |text: &str| from_file(text).unwrap_err();
    assert_eq!(from_file("topics.retention = \"-1\"\ntopics.retention_bytes = \"-1\"").unwrap().log.retention, None);
    assert_eq!(
        message("[kafka]\nauto.create.topics.enable = no # not here"),
        "klamm.toml:2:29: 'no' is not a Boolean: write true or false"
    );
    assert_eq!(
        message("[node]\ndata_dir = /var/lib/klamm"),
        "klamm.toml:2:12: text needs quotes: write KEY = \"VALUE\""
    );
    for (text, part) in [
        ("[[listeners]]\nbind = \"a:1\"", "write each address in its own [[listener]] section"),
        ("[kafka]\nlisteners = \"A://a:1;B://b:1\"", "separate several addresses with commas"),
        ("[node]\nid =", "the value is missing"),
        ("[node]\ndata_dir = “/x”", "typographic quotes"),
        ("node:\n  id: 1", "this is not TOML: write KEY = VALUE"),
        ("[node]\nID = 1", "did you mean 'id'?"),
        ("[[listener]]\nbind = \"a:1,b:1\"", "a [[listener]] section with its own name"),
        ("[node]\nid =\u{a0}1", "a no-break space"),
    ] {
        assert!(message(text).contains(part), "{}", message(text));
    }
    assert!(!message("[kafka]\nssl.key.password = sesame").contains("sesame"));
    let config = from_file("[topics]\npartitions = \"3\"\n[validation]\ncompressed_batches = \"Strict\"").unwrap();
    assert_eq!((config.topics.partitions, config.compressed_batches), (3, CompressedBatches::Strict));
    let listener = |keys: &str| from_file(&format!("[[listener]]\n{keys}"));
    let message = listener("bind = \":9092\"\nadvertised = \"http://kafka:9092/\"").unwrap_err();
    assert!(
        message.ends_with("'http://kafka:9092/' is not HOST:PORT: leave http:// out and write kafka:9092"),
        "{message}"
    );
    let named = listener("bind = \"PLAINTEXT://:9092\"\nadvertised = \"plaintext://kafka:9092\"").unwrap();
    assert_eq!(named.listeners[0].advertised_address(1, "").to_string(), "kafka:9092");
}

#[test]
fn settings_that_do_not_fit_a_standalone_broker_cause_warnings() {
    let messages = |overrides: &[&str]| warnings(&from_overrides(overrides).unwrap());
    for (overrides, part) in [
        (&["default.replication.factor=3"][..], "this is the only broker"),
        (&["min.insync.replicas=2"], "acknowledges records without further replicas"),
        (&["listeners=SSL://127.0.0.1:1", "listener.security.protocol.map=SSL:PLAINTEXT"], "despite its name"),
        (&["log.retention.bytes=1000000"], "lower log.segment.bytes, too"),
        (&["message.max.bytes=200000000"], "does not fit into the largest request"),
        (&["log.segment.bytes=1048576", "message.max.bytes=2000000"], "does not fit into a segment"),
        (&["max.connections=0"], "no client can connect"),
        (&["group.min.session.timeout.ms=9999999"], "no consumer can join"),
        (&["log.cleaner.enable=false"], "grow without limit"),
        (
            &["listeners=PLAINTEXT://0.0.0.0:9092", "advertised.listeners=PLAINTEXT://localhost:9092"],
            "the advertised address is localhost",
        ),
    ] {
        let messages = messages(overrides);
        assert!(messages.len() == 1 && messages[0].contains(part), "{overrides:?}: {messages:#?}");
    }
    let one_of_two =
        ["listeners=PLAINTEXT://:1,OTHER://:2", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OTHER:PLAINTEXT"];
    let names = "advertised.listeners=PLAINTEXT://localhost:1,OTHER://kafka:2";
    assert_eq!(
        messages(&[one_of_two[0], one_of_two[1], names]),
        [] as [&str; 0],
        "one for this machine, one for the others"
    );
    assert!(
        messages(&["log.dirs=\"/x\""])[0].ends_with("the quotes are part of the value, as in Kafka: leave them out")
    );
    assert!(from_overrides(&["num.partitions=\"3\""]).unwrap_err().ends_with("INT: leave the quotes out"));
    assert_eq!(messages(&["log.retention.hours=24"]), [] as [&str; 0]);
    assert_eq!(messages(&["log.segment.bytes=1048576"]), [] as [&str; 0], "Kafka's default fits but for twelve bytes");
    assert_eq!(messages(&["offsets.topic.replication.factor=1"]), [] as [&str; 0], "a single broker does this anyway");
    assert_eq!(from_overrides(&["offsets.topic.replication.factor=2"]).unwrap().notes.len(), 1);
}
