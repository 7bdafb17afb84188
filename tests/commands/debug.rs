//! `klamm debug`.

use crate::shell::Shell;
use crate::support::broker::Broker;

const PROPERTIES: &str = r#"# old password: sesame-1
listeners=SASL_SSL://:9093
ssl.keystore.password=sesame-2
listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  user_ada="sesame-3"
  user_bob="sesame-4";
sasl.oauthbearer.jwks.endpoint.url=https://ada:a@,sesame-5@127.0.0.1:1/keys
"#;

#[test]
fn the_archive_has_the_state_of_the_cluster_and_no_secrets() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create orders retention.ms=1d; echo sesame-0 | klamm produce orders");
    shell.output("klamm group seek billing -t orders --to start -y");
    let admin = broker.console().replace("http://", "");
    shell.write("klamm.toml", format!("[admin]\nlisten = \"{admin}\"\npassword = \"sesame-6\" # or sesame-7\n"));
    shell.write("log", "started\nlogin with sesame-6 and sesame-8 failed\nretry with password=\"sesame-9\"\n");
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
        ("log.txt", "login with (hidden) and (hidden) failed"),
    ] {
        let text = shell.output(&format!("cat klamm-debug/{file}"));
        assert!(text.contains(expected), "{file}: {text}");
    }
    assert_eq!(shell.output("grep -r sesame klamm-debug || true"), "");
    shell.fails(&format!("klamm debug {packed}"), 2, "exists already");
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
