//! Empty values have a meaning for some settings. For the others they mean the default.

use super::{BrokerConfig, Environment, Flags, from_file};

/// The configuration with `name` set to `value` in `source`, above a file that sets it to `below`.
fn configured(source: &str, name: &str, value: &str, below: &str) -> BrokerConfig {
    let directory = tempfile::tempdir().unwrap();
    let toml = directory.path().join("klamm.toml");
    let properties = directory.path().join("server.properties");
    let in_file = if source == "klamm.toml" { value } else { below };
    std::fs::write(&toml, format!("[kafka]\n\"{name}\" = \"{in_file}\"\n")).unwrap();
    std::fs::write(&properties, format!("{name}={value}\n")).unwrap();
    let path = if source == "server.properties" { &properties } else { &toml };
    let mut flags = Flags::default();
    let mut variables = Vec::new();
    match source {
        "--override" => flags.overrides.push(format!("{name}={value}")),
        "variable" => {
            variables.push((format!("KAFKA_{}", name.replace('.', "_").to_uppercase()), value.to_owned()));
        }
        _ => {}
    }
    BrokerConfig::load_in(&variables.into_iter().collect::<Environment>(), Some(path), &flags).unwrap()
}

#[test]
fn empty_values_have_the_same_meaning_in_every_source() {
    type Expected = fn(&BrokerConfig) -> bool;
    let cases: [(&str, &str, Expected); 6] = [
        ("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer", |c| c.authorizer.is_none()),
        ("broker.rack", "a", |c| c.rack.is_none()),
        ("log.cleanup.policy", "compact", |c| !c.log.deletes && c.log.compaction.is_none()),
        ("max.connections.per.ip.overrides", "127.0.0.1:1", |c| c.network.connections_per_address_overrides.is_empty()),
        ("advertised.listeners", "PLAINTEXT://a:1", |c| c.listeners[0].advertised.is_none()),
        ("ssl.cipher.suites", "TLS_AES_128_GCM_SHA256", |c| c.settings.list("ssl.cipher.suites").is_empty()),
    ];
    for (name, below, is_empty) in cases {
        for source in ["klamm.toml", "server.properties", "variable", "--override"] {
            assert!(is_empty(&configured(source, name, "", below)), "{name} in {source}");
            assert!(!is_empty(&configured(source, name, below, "")), "{name} in {source}");
        }
    }
}

#[test]
fn native_keys_can_be_empty() {
    let config =
        from_file("[admin]\nlisten = \"\"\npassword = \"\"\nusers = \"\"\n[security]\nfirst_users = \"\"\n").unwrap();
    assert_eq!(config.admin.listen, None, "no console, no metrics, no health");
    assert_eq!((config.admin.password, config.admin.users.len(), config.first_users), (None, 0, None));
    let defaults = BrokerConfig::default();
    let config =
        from_file("[node]\ndata_dir = \"\"\nrack = \"\"\n[[listener]]\nbind = \":9092\"\nname = \"\"\n").unwrap();
    assert_eq!((config.data_dir, config.rack), (defaults.data_dir, None));
    assert_eq!(config.listeners[0].name, "PLAINTEXT");
}
