//! Listeners with TLS and SASL.

use super::*;
use crate::{ClientAuth, KeySource, Password, SaslMechanism, Store};

const USERS: &str =
    "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"x\" user_alice=\"se cret\";";

#[test]
fn settings_for_a_listener_or_mechanism_take_precedence() {
    let users = format!("listener.name.clients.plain.sasl.jaas.config={USERS}");
    let config = from_overrides(&[
        "listeners=CLIENTS://127.0.0.1:9093,INSIDE://127.0.0.1:9094",
        "listener.security.protocol.map=CLIENTS:SASL_SSL,INSIDE:SSL",
        "ssl.keystore.location=/all.p12",
        "ssl.truststore.location=/trusted.pem",
        "listener.name.inside.ssl.keystore.location=/inside.pem",
        "listener.name.inside.ssl.client.auth=required",
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512",
        "connections.max.reauth.ms=5000",
        "listener.name.clients.scram-sha-512.connections.max.reauth.ms=7000",
        &users,
        "inter.broker.listener.name=INSIDE",
    ])
    .unwrap();
    let [clients, inside] = &config.listeners[..] else { panic!("there are two listeners") };
    let path = |listener: &Listener| match &listener.tls.as_ref().unwrap().identity {
        Store::File { path, .. } => path.display().to_string(),
        Store::Text { .. } => panic!("it is a file"),
    };
    assert_eq!((path(clients), path(inside)), ("/all.p12".into(), "/inside.pem".into()));
    let asked = |listener: &Listener| listener.tls.as_ref().unwrap().client_auth;
    assert_eq!((asked(clients), asked(inside)), (ClientAuth::None, ClientAuth::Required));
    assert_eq!(inside.sasl, None);
    let sasl = clients.sasl.as_ref().unwrap();
    let seconds = |count| Some(Duration::from_secs(count));
    let mechanisms = [(SaslMechanism::Plain, seconds(5)), (SaslMechanism::ScramSha512, seconds(7))];
    assert_eq!(sasl.mechanisms, mechanisms.into());
    assert_eq!(sasl.plain_users["alice"].0, "se cret");
    assert!(!format!("{config:?}").contains("se cret"));
}

/// KIP-684.
#[test]
fn sasl_ssl_listeners_ignore_the_general_ssl_client_auth() {
    let lines = [
        "listeners=SSL://127.0.0.1:1,SASL_SSL://127.0.0.1:2,BOTH://127.0.0.1:3",
        "listener.security.protocol.map=SSL:SSL,SASL_SSL:SASL_SSL,BOTH:SASL_SSL",
        "sasl.enabled.mechanisms=SCRAM-SHA-512",
        "ssl.keystore.location=/a",
        "ssl.truststore.location=/b",
        "ssl.client.auth=required",
        "listener.name.both.ssl.client.auth=requested",
    ];
    let config = from_overrides(&lines).unwrap();
    let asked: Vec<_> = config.listeners.iter().map(|listener| listener.tls.as_ref().unwrap().client_auth).collect();
    assert_eq!(asked, [ClientAuth::Required, ClientAuth::None, ClientAuth::Requested]);
    let is_told = |config: &BrokerConfig| {
        config.warnings.iter().any(|warning| warning.message.contains("listener.name.NAME.ssl.client.auth"))
    };
    assert!(is_told(&config));
    let only_ssl = ["listeners=SSL://127.0.0.1:1", "ssl.keystore.location=/a", "ssl.truststore.location=/b", lines[5]];
    assert!(!is_told(&from_overrides(&only_ssl).unwrap()));
}

#[test]
fn incomplete_listener_security_is_rejected() {
    let sasl = "listeners=SASL_PLAINTEXT://127.0.0.1:1";
    let unsecured = "listener.name.sasl_plaintext.oauthbearer.sasl.server.callback.handler.class=a.OAuthBearerUnsecuredValidatorCallbackHandler";
    for (lines, expected) in [
        (&["listeners=SSL://127.0.0.1:1"][..], "set ssl.keystore.location"),
        (
            &["listeners=SSL://127.0.0.1:1", "ssl.keystore.location=/a", "ssl.client.auth=required"],
            "ssl.truststore.location",
        ),
        (&["listeners=SSL://127.0.0.1:1", "ssl.keystore.location=/a", "ssl.enabled.protocols=TLSv1.1"], "'TLSv1.1'"),
        (&["listeners=SSL://127.0.0.1:1", "ssl.keystore.location=/a", "ssl.keystore.type=BCFKS"], "PEM or PKCS12"),
        (&[sasl], "needs a mechanism: set sasl.enabled.mechanisms"),
        (&[sasl, "sasl.enabled.mechanisms=GSSAPI"], "Kerberos"),
        (&[sasl, "sasl.enabled.mechanisms=CRAM"], "'CRAM'"),
        (&[sasl, "sasl.enabled.mechanisms=PLAIN"], "PLAIN on listener SASL_PLAINTEXT has no users"),
        (&[sasl, "sasl.enabled.mechanisms=OAUTHBEARER"], "sasl.oauthbearer.jwks.endpoint.url"),
        (
            &[sasl, "sasl.enabled.mechanisms=SCRAM-SHA-256", "sasl.server.callback.handler.class=my.Own"],
            "not one of Kafka's own",
        ),
        (
            &["listeners=SASL_PLAINTEXT://:1", "sasl.enabled.mechanisms=OAUTHBEARER", unsecured],
            "only works on loopback listeners",
        ),
    ] {
        let refused = from_overrides(lines).unwrap_err();
        assert!(refused.contains(expected), "{refused}");
    }
    let config = from_overrides(&[sasl, "sasl.enabled.mechanisms=OAUTHBEARER", unsecured]).unwrap();
    assert_eq!(config.listeners[0].sasl.as_ref().unwrap().tokens.as_ref().unwrap().keys, None);
    let keys = "sasl.oauthbearer.jwks.endpoint.url=file:///etc/keys.json";
    for without_issuer in ["sasl.oauthbearer.expected.issuer=", "sasl.oauthbearer.allow.unverified.audience=true"] {
        let refused = from_overrides(&[sasl, "sasl.enabled.mechanisms=OAUTHBEARER", keys, without_issuer]).unwrap_err();
        assert!(refused.contains("set sasl.oauthbearer.expected.issuer"), "{refused}");
    }
    let any_issuer = "listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.allow.unverified.issuer=true";
    let config = from_overrides(&[sasl, "sasl.enabled.mechanisms=OAUTHBEARER", keys, any_issuer]).unwrap();
    let tokens = config.listeners[0].sasl.as_ref().unwrap().tokens.as_ref().unwrap();
    assert_eq!(tokens.keys, Some(KeySource::File("/etc/keys.json".into())));

    let url = "sasl.oauthbearer.jwks.endpoint.url=https://localhost/keys";
    let login_module = "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=a.OAuthBearerLoginModule required \
                        ssl.truststore.location=\"/etc/ca.p12\" ssl.truststore.password=\"secret\";";
    let issuer = "sasl.oauthbearer.expected.issuer=ours";
    let config = from_overrides(&[sasl, "sasl.enabled.mechanisms=OAUTHBEARER", url, issuer, login_module]).unwrap();
    let tokens = config.listeners[0].sasl.as_ref().unwrap().tokens.as_ref().unwrap();
    let path = "/etc/ca.p12".into();
    let password = Some(Password("secret".into()));
    let truststore = Some(Store::File { path, key_path: None, password, key_password: None });
    assert_eq!(tokens.keys, Some(KeySource::Url { url: "https://localhost/keys".into(), truststore }));
}

#[test]
fn listeners_in_a_file_can_set_their_protocol() {
    let listeners = "[[listener]]\nname = \"CLIENTS\"\nprotocol = \"SSL\"\nbind = \"127.0.0.1:1\"\n[[listener]]\nname = \"INSIDE\"\nbind = \"127.0.0.1:2\"\n";
    let config = from_file(&format!("{listeners}[kafka]\nssl.keystore.location = \"/a\"")).unwrap();
    let protocols: Vec<Protocol> = config.listeners.iter().map(|listener| listener.protocol).collect();
    assert_eq!(protocols, [Protocol::Ssl, Protocol::Plaintext]);
    let twice = from_file(&format!("{listeners}[kafka]\nlistener.security.protocol.map = \"CLIENTS:SSL,INSIDE:SSL\""));
    assert!(twice.unwrap_err().contains("leave one out"));
    assert!(
        from_file(&listeners.replace("SSL", "TLS"))
            .unwrap_err()
            .contains("'TLS' in 'CLIENTS:TLS' is not a security protocol")
    );
}

#[test]
fn a_listener_whose_name_suggests_security_needs_a_protocol() {
    for (name, advised) in [
        ("SASL-SSL", "SASL_SSL"),
        ("SASL-PLAINTEXT", "SASL_PLAINTEXT"),
        ("CLIENTS_SCRAM", "SASL_SSL"),
        ("OAUTH2", "SASL_SSL"),
        ("SECURE", "SASL_SSL"),
        ("KERBEROS", "SASL_SSL"),
        ("AUTH", "SASL_SSL"),
        ("SASL_NO_TLS", "SASL_SSL"),
        ("EXTERNALSSL", "SSL"),
        ("MTLS", "SSL"),
    ] {
        let section = format!("[[listener]]\nname = '{}'\nbind = '127.0.0.1:1'\n", name.to_lowercase());
        let address = format!("{name}://127.0.0.1:1");
        let flags = Flags { listen: vec![address.clone()], ..Flags::default() };
        let as_controller = [
            "process.roles=controller",
            "controller.quorum.voters=1@127.0.0.1:1",
            &format!("controller.listener.names={name}"),
            &format!("listeners={address}"),
        ];
        let to_controller = [
            "process.roles=broker",
            "controller.quorum.voters=2@127.0.0.1:1",
            &format!("controller.listener.names={name}"),
        ];
        for refused in [
            from_file(&section).unwrap_err(),
            BrokerConfig::parse("", "", &flags).unwrap_err().to_string(),
            from_overrides(&[&format!("listeners={address}")]).unwrap_err(),
            from_overrides(&as_controller).unwrap_err(),
        ] {
            assert!(
                refused.contains(&format!("add {name}:{advised} ")) && !refused.contains(":PLAINTEXT"),
                "{refused}"
            );
        }
        assert!(from_overrides(&to_controller).unwrap_err().contains(&format!("{name}:SASL_SSL")));
        assert!(from_file(&format!("{section}protocol = 'PLAINTEXT'")).unwrap().listeners[0].has_misleading_name());
    }
    for name in ["NO_TLS", "NON-SSL", "NOSASL", "NOT_SECURE", "WITHOUT_SSL", "INSECURE", "AUTHORS", "ACCESSLOG"] {
        let config = from_file(&format!("[[listener]]\nname = '{name}'\nbind = '127.0.0.1:1'")).unwrap();
        assert!(!config.listeners[0].has_misleading_name(), "{name}");
    }
}

#[test]
fn unused_security_settings_cause_warnings() {
    let config = from_overrides(&[
        "ssl.client.auth=required",
        "listener.name.other.ssl.client.auth=required",
        "listener.name.plaintext.sasl.enabled.mechanisms=PLAIN",
    ])
    .unwrap();
    let messages: Vec<String> = config.warnings.iter().map(|warning| warning.message.clone()).collect();
    for expected in ["no listener with this name", "does not use SASL", "no listener uses TLS"] {
        assert!(messages.iter().any(|message| message.contains(expected)), "{messages:?}");
    }
}

#[test]
fn plain_without_users_causes_a_warning() {
    let module =
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=a.PlainLoginModule required username=a password=b";
    let warnings = |options: &str| {
        let listener = "listeners=SASL_PLAINTEXT://127.0.0.1:1";
        let config =
            from_overrides(&[listener, "sasl.enabled.mechanisms=PLAIN", &format!("{module}{options};")]).unwrap();
        config.warnings.iter().map(Warning::to_string).collect::<Vec<_>>().join("\n")
    };
    let warning = warnings("");
    assert!(warning.contains("plain.sasl.jaas.config=[hidden]: clients cannot log in with PLAIN"), "{warning}");
    assert_eq!(warnings(" user_a=b"), "");
}

#[test]
fn a_door_that_would_take_the_logins_of_tls_listeners_over_http_needs_a_choice() {
    let refusal = |listeners: &str, more: &str| {
        let kafka = "'ssl.keystore.location' = '/a.p12'\n'sasl.enabled.mechanisms' = 'SCRAM-SHA-256'";
        from_file(&format!("[kafka]\nlisteners = '{listeners}'\n{kafka}\n{more}")).err()
    };
    let (registry, console) = ("[registry]\nlisten = ':8081'\n[admin]", "[admin]\nlisten = ':9644'");
    for (listeners, more, door) in [
        ("SASL_SSL://:9093", registry.to_owned(), Some("schema registry on :8081")),
        ("SASL_SSL://:9093,PLAINTEXT://127.0.0.1:9092", registry.to_owned(), Some("schema registry")),
        ("SASL_SSL://:9093", format!("{console}\nacls = true"), Some("console on :9644")),
        ("SSL://:9093", format!("{console}\nusers = 'ada'"), Some("console")),
        ("SASL_SSL://:9093", format!("{console}\npassword = 'sesame'"), None),
        ("SASL_SSL://:9093", "[registry]\nlisten = 'localhost:8081'\n[admin]\nacls = true".to_owned(), None),
        ("SASL_SSL://:9093,SASL_PLAINTEXT://:9092", registry.to_owned(), None),
        ("SSL://:9093", registry.to_owned(), None),
    ] {
        match (refusal(listeners, &more), door) {
            (Some(error), Some(door)) => assert!(error.contains(door) && error.contains("tls = true"), "{error}"),
            (error, door) => assert_eq!(error.as_deref(), door, "{listeners} {more}"),
        }
        for choice in [true, false] {
            assert_eq!(refusal(listeners, &format!("{more}\ntls = {choice}")), None);
        }
    }
}
