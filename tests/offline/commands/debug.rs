//! `klamm debug`.

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;

const PROPERTIES: &str = r#"# old password: sesame-1
listeners=SASL_SSL://:9093
ssl.keystore.password=sesame-2
listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  user_ada="sesame-3"
  user_bob="sesame-4";
sasl.oauthbearer.jwks.endpoint.url=https://ada:a@,sesame-5@127.0.0.1:1/keys?id=sesame-6
user_a.b="sesame-7"
db.pwd=sesame-8
store.connection.string=Name=a;AccountKey=sesame-9
ssl.key.password=
sesame.10
"#;

#[test]
fn the_archive_has_the_state_of_the_cluster_and_no_secrets() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create orders retention.ms=1d; echo sesame-0 | klamm produce orders");
    shell.output("klamm group seek billing -t orders --to start -y");
    let admin = broker.console().replace("http://", "");
    shell.write("klamm.toml", format!("[admin]\nlisten = \"{admin}\"\npassword = \"sesame-6\" # or sesame-7\n"));
    shell.write("log", "started\nlogin with sesame-6\nlogin with sesame-8\nretry with password=\"sesame-9\"\n");
    let packed = shell
        .output("unset KLAMM_ADMIN_LISTEN; klamm debug --config klamm.toml --log - -X sasl.password=sesame-8 < log");
    shell.output(&format!("tar xzf {packed}"));
    for (file, expected) in [
        ("system.txt", "klamm 0."),
        ("topics.txt", "orders"),
        ("lag.txt", "billing"),
        ("partitions.txt", "orders 0: leader 1"),
        ("settings-of-topics.txt", "orders: retention.ms=86400000"),
        ("settings-of-broker-1.txt", "listeners"),
        ("local-metrics.txt", "kafka_"),
        ("configuration.txt", "admin.password: (hidden)"),
        ("log.txt", "started\n(hidden line)\n(hidden line)\nretry with password=(hidden)\n"),
    ] {
        let text = shell.output(&format!("cat klamm-debug/{file}"));
        assert!(text.contains(expected), "{file}: {text}");
    }
    assert_eq!(shell.output("grep -r sesame klamm-debug || true"), "");
    shell.fails(&format!("klamm debug {packed}"), 2, "exists already");

    let other = Broker::start_ours(&[]);
    let packed =
        shell.run(&format!("tar tzf $(KLAMM_ADMIN_LISTEN={admin} klamm debug other.tar.gz -b {})", other.address()));
    assert!(packed.errors.contains("belongs to cluster") && !packed.output.contains("local-"), "{}", packed.errors);
}

#[test]
fn the_archive_is_written_without_a_broker_and_with_a_broken_file() {
    let shell = Shell::new("127.0.0.1:1");
    shell.write("server.properties", PROPERTIES);
    shell.write("broken.toml", "[admin]\npassword = sesame\n");
    for (config, expected) in [("server.properties", "listeners: SASL_SSL://:9093"), ("broken.toml", "invalid TOML: 2")]
    {
        let all = shell.output(&format!("tar xzOf $(klamm debug {config}.tar.gz --config {config})"));
        assert!(all.contains(expected) && all.contains("could not reach a broker") && !all.contains("sesame"), "{all}");
    }
}

#[test]
fn mistakes_and_weak_passwords_reveal_no_secrets() {
    let shell = Shell::new("127.0.0.1:1");
    shell.write("client.properties", "sasl.password=\nsesame\n");
    let admin = "[admin]\npassword = \"admin\"\nschema_registry = \"http://127.0.0.1:1/?id=sesame\"\n";
    shell.write("klamm.toml", format!("{admin}[kafka]\n\"ssl.keystore.pasword\" = \"sesame\"\n"));
    shell.write("log", "klamm: --override ssl.keystore.pasword=sesame: unknown setting\n");
    for (options, expected) in [
        ("-b SASL_PLAINTEXT://bob:sesame@127.0.0.1:1", "options for the connection are invalid"),
        ("-X sasl.password:sesame", "options for the connection are invalid"),
        ("--client-config client.properties", "options for the connection are invalid"),
        ("--config klamm.toml", "admin.password: (hidden)"),
        ("--log log", "--override ssl.keystore.pasword=(hidden)"),
    ] {
        let all = shell.output(&format!("tar xzOf $(klamm debug a.tar.gz {options}); rm a.tar.gz"));
        assert!(all.contains(expected) && !all.contains("sesame"), "{options}: {all}");
    }
}
