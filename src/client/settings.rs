//! Client settings, by their names in librdkafka and the Java clients.

use super::tokens::{self, Tokens};
use super::{Error, library_settings, registry_settings};
use crate::config::{
    OutgoingConfig, Password, Providers, RegistryConfig, Store, parse_login_module, read_properties, to_number,
    unknown_name,
};
use crate::record::Compression;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The settings of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The bootstrap servers, as `HOST:PORT`.
    pub brokers: Vec<String>,
    /// If set, a [`Cluster`](crate::Cluster) uses no connection to a broker of another cluster.
    pub cluster_id: Option<String>,
    /// The client ID in requests.
    pub client_id: String,
    /// The timeout for a response.
    pub timeout: Duration,
    /// The time for which a producer retries to send a record.
    pub delivery_timeout: Duration,
    /// The number of replicas that must acknowledge a record; −1 for all in-sync replicas.
    pub acks: i16,
    /// The compression of produced records.
    pub compression: Compression,
    /// Whether to read records of transactions that are not committed.
    pub isolation: Isolation,
    /// The session timeout of group members.
    pub session_timeout: Duration,
    /// The security protocol.
    pub protocol: Protocol,
    /// TLS settings, which are ignored by protocols without TLS.
    pub tls: TlsSettings,
    /// SASL credentials, which are ignored by protocols without SASL.
    pub login: Login,
    /// The schema registry. There is none if its URL is empty.
    pub registry: RegistryConfig,
    /// Names of ignored settings, which have no effect in this client.
    pub without_effect: Vec<String>,
}

/// The security protocol (`security.protocol`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Protocol {
    /// Whether connections use TLS.
    pub is_encrypted: bool,
    /// Whether the client logs in by SASL.
    pub has_login: bool,
}

/// TLS settings of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsSettings {
    /// The trust store file. Without one, the client trusts the CAs of the system.
    pub trusted: Option<PathBuf>,
    /// The password of the trust store.
    pub trusted_password: Option<String>,
    /// A file with the client's certificate, and optionally its key.
    pub certificate: Option<PathBuf>,
    /// A file with the key of the certificate.
    pub key: Option<PathBuf>,
    /// The password of the certificate and key files.
    pub key_password: Option<String>,
    /// Disabled checks of a broker's certificate.
    pub unchecked: Unchecked,
    /// Certificates as PEM text, or from a broker's configuration. They take precedence over the files above.
    pub stores: Stores,
}

/// The trust store and key store of a broker's configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stores {
    /// The trusted certificates. Without any, the client trusts the CAs of the system.
    pub trusted: Option<Store>,
    /// The client's own certificate and key.
    pub identity: Option<Store>,
}

/// The disabled checks of a broker's certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Unchecked {
    /// All checks are enabled.
    #[default]
    Nothing,
    /// The certificate can be for another host.
    Name,
    /// Any certificate is accepted.
    All,
}

/// SASL credentials.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Login {
    /// `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512` or `OAUTHBEARER`.
    pub mechanism: String,
    /// The user name.
    pub user: String,
    /// The password.
    pub password: String,
    /// The tokens for OAUTHBEARER.
    pub tokens: Tokens,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("mechanism", &self.mechanism).field("user", &self.user).finish_non_exhaustive()
    }
}

/// The isolation level (`isolation.level`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Read all records, including those of open and aborted transactions.
    ReadUncommitted,
    /// Read only records without a transaction and those of committed transactions.
    ReadCommitted,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            brokers: vec!["localhost:9092".into()],
            cluster_id: None,
            client_id: "klamm".into(),
            timeout: Duration::from_secs(30),
            delivery_timeout: Duration::from_secs(300),
            acks: -1,
            compression: Compression::None,
            isolation: Isolation::ReadCommitted,
            session_timeout: Duration::from_secs(45),
            protocol: Protocol::default(),
            tls: TlsSettings::default(),
            login: Login::default(),
            registry: RegistryConfig::default(),
            without_effect: Vec::new(),
        }
    }
}

impl Settings {
    /// The settings of a broker for its connections to other nodes of the cluster.
    pub fn for_broker(client_id: String, timeout: Duration, way: &OutgoingConfig) -> Settings {
        let unchecked = if way.checks_names { Unchecked::Nothing } else { Unchecked::Name };
        let stores = Stores { trusted: way.trusted.clone(), identity: way.identity.clone() };
        let login = way.login.as_ref().map(|login| Login {
            mechanism: login.mechanism.name().into(),
            user: login.user.clone(),
            password: login.password.0.clone(),
            tokens: Tokens::new(login.tokens.clone()),
        });
        Settings {
            client_id,
            timeout,
            protocol: Protocol { is_encrypted: way.protocol.has_tls(), has_login: way.protocol.has_sasl() },
            tls: TlsSettings { unchecked, stores, ..TlsSettings::default() },
            login: login.unwrap_or_default(),
            ..Settings::default()
        }
    }

    /// Loads a properties file in the format of the Java clients.
    ///
    /// # Errors
    /// The file cannot be read, or contains an unknown setting or an invalid value.
    pub fn load(&mut self, path: &Path) -> Result<(), Error> {
        let properties = read_properties(path).map_err(|error| Error::Usage(error.to_string()))?;
        let wrong = |line, reason: String| Error::Usage(format!("{}:{line}: {reason}", path.display()));
        let (mut providers, mut settings) = (Providers::default(), Vec::new());
        for property in properties {
            if !providers.set(&property.name, &property.value) {
                settings.push(property);
            }
        }
        for property in settings {
            let value = providers.resolve(&property.value);
            let value = value.map_err(|reason| wrong(property.line, format!("{}: {reason}", property.name)))?;
            self.set_resolved(&property.name, &value).map_err(|error| wrong(property.line, error.to_string()))?;
        }
        Ok(())
    }

    /// Sets a setting by its name in librdkafka or the Java clients. Settings without effect here are added to `without_effect`.
    ///
    /// # Errors
    /// The name is unknown, or the value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), Error> {
        let value = Providers::default().resolve(value);
        self.set_resolved(name, &value.map_err(|reason| Error::Usage(format!("{}: {reason}", name.trim())))?)
    }

    fn set_resolved(&mut self, name: &str, value: &str) -> Result<(), Error> {
        let (name, value) = (name.trim().to_ascii_lowercase(), value.trim());
        let wrong = |expected: &str| {
            // A login configuration contains a password, which must not appear in the message.
            let shown = if name.contains("jaas") { "…" } else { value };
            let hint = if value.starts_with(['"', '\'']) { ", without quotes" } else { "" };
            Error::Usage(format!("{name}={shown}: expected {expected}{hint}"))
        };
        let milliseconds = || {
            let number = to_number(&name, value);
            number.as_deref().unwrap_or(value).parse().map(Duration::from_millis).map_err(|_| wrong("milliseconds"))
        };
        match name.as_str() {
            "bootstrap.servers" | "metadata.broker.list" => self.brokers = addresses(value)?,
            "client.id" => self.client_id = value.to_owned(),
            "request.timeout.ms" | "socket.timeout.ms" => self.timeout = milliseconds()?,
            "delivery.timeout.ms" | "message.timeout.ms" => self.delivery_timeout = milliseconds()?,
            "acks" | "request.required.acks" => {
                self.acks = match value {
                    "all" | "-1" => -1,
                    "0" => 0,
                    "1" => 1,
                    _ => return Err(wrong("all, 1 or 0")),
                }
            }
            "compression.type" | "compression.codec" => {
                self.compression = compression(value).ok_or_else(|| wrong("none, gzip, snappy, lz4 or zstd"))?;
            }
            "isolation.level" => {
                self.isolation = match value.to_ascii_lowercase().as_str() {
                    "read_committed" => Isolation::ReadCommitted,
                    "read_uncommitted" => Isolation::ReadUncommitted,
                    _ => return Err(wrong("read_committed or read_uncommitted")),
                }
            }
            "session.timeout.ms" => self.session_timeout = milliseconds()?,
            "security.protocol" => {
                let (is_encrypted, has_login) = match value.to_ascii_lowercase().as_str() {
                    "plaintext" => (false, false),
                    "ssl" => (true, false),
                    "sasl_plaintext" => (false, true),
                    "sasl_ssl" => (true, true),
                    _ => return Err(wrong("plaintext, ssl, sasl_plaintext or sasl_ssl")),
                };
                self.protocol = Protocol { is_encrypted, has_login };
            }
            "ssl.ca.location" | "ssl.truststore.location" => {
                (self.tls.trusted, self.tls.stores.trusted) = (Some(value.into()), None);
            }
            "ssl.truststore.password" => self.tls.trusted_password = Some(value.to_owned()),
            "ssl.certificate.location" | "ssl.keystore.location" => {
                (self.tls.certificate, self.tls.stores.identity) = (Some(value.into()), None);
            }
            "ssl.key.location" => self.tls.key = Some(value.into()),
            "ssl.key.password" | "ssl.keystore.password" => self.tls.key_password = Some(value.to_owned()),
            "ssl.endpoint.identification.algorithm" => match value.to_ascii_lowercase().as_str() {
                "" | "none" => self.tls.unchecked = Unchecked::Name,
                "https" if self.tls.unchecked == Unchecked::Name => self.tls.unchecked = Unchecked::Nothing,
                "https" => {}
                _ => return Err(wrong("https, or an empty value to accept certificates for other names")),
            },
            "enable.ssl.certificate.verification" => match value.to_ascii_lowercase().as_str() {
                "false" => self.tls.unchecked = Unchecked::All,
                "true" if self.tls.unchecked == Unchecked::All => self.tls.unchecked = Unchecked::Nothing,
                "true" => {}
                _ => return Err(wrong("true or false")),
            },
            "sasl.mechanism" | "sasl.mechanisms" => {
                let known = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];
                self.login.mechanism = value.to_ascii_uppercase();
                if !known.contains(&self.login.mechanism.as_str()) {
                    return Err(wrong("PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER"));
                }
            }
            "sasl.username" => self.login.user = value.to_owned(),
            "sasl.password" => self.login.password = value.to_owned(),
            "sasl.jaas.config" => {
                let mut module =
                    parse_login_module(value).map_err(|reason| Error::Usage(format!("{name}: {reason}")))?;
                match (module.options.remove("username"), module.options.remove("password")) {
                    (Some(user), Some(password)) => (self.login.user, self.login.password) = (user, password),
                    _ if module.class.ends_with("OAuthBearerLoginModule") => {
                        self.login.tokens.source.add_options(&module.options)
                    }
                    _ => return Err(wrong("a login module with username=\"…\" and password=\"…\"")),
                }
            }
            "ssl.truststore.certificates" => {
                self.tls.stores.trusted = Some(Store::Text { pem: Password(value.to_owned()), key_password: None });
            }
            "ssl.keystore.certificate.chain" | "ssl.keystore.key" => {
                let pem = match self.tls.stores.identity.take() {
                    Some(Store::Text { pem, .. }) => format!("{}\n{value}", pem.0),
                    Some(Store::File { .. }) | None => value.to_owned(),
                };
                self.tls.stores.identity = Some(Store::Text { pem: Password(pem), key_password: None });
            }
            "https.ca.location" => {
                let store = Store::File { path: value.into(), key_path: None, password: None, key_password: None };
                self.login.tokens.source.truststore = Some(store);
            }
            "sasl.oauthbearer.header.urlencode" => {
                let parsed = value.to_ascii_lowercase().parse();
                self.login.tokens.source.encodes_header =
                    parsed.map_err(|_| Error::Usage(format!("{name}={value}: expected true or false")))?;
            }
            _ if self.login.tokens.set(&name, value) => {}
            _ if registry_settings::set(&mut self.registry, &name, value) => {}
            _ if WITHOUT_EFFECT.contains(&name.as_str()) || library_settings::contains(&name) => {
                self.without_effect.push(name)
            }
            _ => {
                let known = WITHOUT_EFFECT
                    .iter()
                    .chain(WITH_EFFECT)
                    .chain(registry_settings::NAMES)
                    .chain(tokens::NAMES)
                    .copied();
                return Err(Error::Usage(unknown_name("client setting", &name, known)));
            }
        }
        Ok(())
    }
}

/// Parses addresses separated by commas. The default port is 9092.
pub(super) fn addresses(text: &str) -> Result<Vec<String>, Error> {
    let address = |text: &str| {
        let has_port =
            text.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) && !text.ends_with(']');
        if has_port { text.to_owned() } else { format!("{text}:9092") }
    };
    let addresses: Vec<String> = text.split(',').map(str::trim).filter(|text| !text.is_empty()).map(address).collect();
    if addresses.is_empty() {
        Err(Error::Usage("the list of brokers is empty: expected HOST:PORT".into()))
    } else {
        Ok(addresses)
    }
}

/// The codec with this name.
pub fn compression(name: &str) -> Option<Compression> {
    Some(match name.to_ascii_lowercase().as_str() {
        "none" | "uncompressed" => Compression::None,
        "gzip" => Compression::Gzip,
        "snappy" => Compression::Snappy,
        "lz4" => Compression::Lz4,
        "zstd" => Compression::Zstd,
        _ => return None,
    })
}

/// The settings with an effect, for suggestions in error messages about unknown names.
const WITH_EFFECT: &[&str] = &[
    "acks",
    "bootstrap.servers",
    "client.id",
    "compression.codec",
    "compression.type",
    "enable.ssl.certificate.verification",
    "https.ca.location",
    "isolation.level",
    "metadata.broker.list",
    "request.required.acks",
    "request.timeout.ms",
    "sasl.jaas.config",
    "sasl.mechanism",
    "sasl.mechanisms",
    "sasl.password",
    "sasl.username",
    "security.protocol",
    "session.timeout.ms",
    "socket.timeout.ms",
    "ssl.ca.location",
    "ssl.certificate.location",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.location",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
];

/// Settings of the Java clients and librdkafka that have no effect in this client.
const WITHOUT_EFFECT: &[&str] = &[
    "allow.auto.create.topics",
    "api.version.request",
    "auto.commit.interval.ms",
    "auto.offset.reset",
    "batch.num.messages",
    "batch.size",
    "bootstrap.controllers",
    "bootstrap.resolve.timeout.ms",
    "broker.address.family",
    "broker.version.fallback",
    "buffer.memory",
    "check.crcs",
    "client.dns.lookup",
    "client.rack",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "config.providers",
    "connections.max.idle.ms",
    "debug",
    "default.api.timeout.ms",
    "delivery.timeout.ms",
    "enable.auto.commit",
    "enable.idempotence",
    "enable.metrics.push",
    "exclude.internal.topics",
    "fetch.max.bytes",
    "fetch.max.wait.ms",
    "fetch.message.max.bytes",
    "fetch.min.bytes",
    "fetch.wait.max.ms",
    "group.id",
    "group.instance.id",
    "group.protocol",
    "group.remote.assignor",
    "heartbeat.interval.ms",
    "interceptor.classes",
    "key.deserializer",
    "key.serializer",
    "linger.ms",
    "log.connection.close",
    "log_level",
    "max.block.ms",
    "max.in.flight.requests.per.connection",
    "max.partition.fetch.bytes",
    "max.poll.interval.ms",
    "max.poll.records",
    "max.request.size",
    "message.send.max.retries",
    "metadata.cluster.check.enable",
    "metadata.max.age.ms",
    "metadata.max.idle.ms",
    "metadata.recovery.rebootstrap.trigger.ms",
    "metadata.recovery.strategy",
    "metric.reporters",
    "metrics.num.samples",
    "metrics.recording.level",
    "metrics.sample.window.ms",
    "partition.assignment.strategy",
    "partitioner.adaptive.partitioning.enable",
    "partitioner.availability.timeout.ms",
    "partitioner.class",
    "partitioner.ignore.keys",
    "partitioner.rack.aware",
    "queue.buffering.max.kbytes",
    "queue.buffering.max.messages",
    "queue.buffering.max.ms",
    "queued.max.messages.kbytes",
    "queued.min.messages",
    "receive.buffer.bytes",
    "reconnect.backoff.max.ms",
    "reconnect.backoff.ms",
    "retries",
    "retry.backoff.max.ms",
    "retry.backoff.ms",
    "sasl.client.callback.handler.class",
    "sasl.kerberos.kinit.cmd",
    "sasl.kerberos.min.time.before.relogin",
    "sasl.kerberos.service.name",
    "sasl.kerberos.ticket.renew.jitter",
    "sasl.kerberos.ticket.renew.window.factor",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.login.connect.timeout.ms",
    "sasl.login.read.timeout.ms",
    "sasl.login.refresh.buffer.seconds",
    "sasl.login.refresh.min.period.seconds",
    "sasl.login.refresh.window.factor",
    "sasl.login.refresh.window.jitter",
    "sasl.login.retry.backoff.max.ms",
    "sasl.login.retry.backoff.ms",
    "sasl.oauthbearer.allow.unverified.audience",
    "sasl.oauthbearer.allow.unverified.issuer",
    "sasl.oauthbearer.assertion.algorithm",
    "sasl.oauthbearer.assertion.claim.aud",
    "sasl.oauthbearer.assertion.claim.exp.seconds",
    "sasl.oauthbearer.assertion.claim.iss",
    "sasl.oauthbearer.assertion.claim.jti.include",
    "sasl.oauthbearer.assertion.claim.nbf.seconds",
    "sasl.oauthbearer.assertion.claim.sub",
    "sasl.oauthbearer.assertion.file",
    "sasl.oauthbearer.assertion.private.key.file",
    "sasl.oauthbearer.assertion.private.key.passphrase",
    "sasl.oauthbearer.assertion.template.file",
    "sasl.oauthbearer.clock.skew.seconds",
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
    "sasl.oauthbearer.jwks.endpoint.refresh.ms",
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
    "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.oauthbearer.jwt.retriever.class",
    "sasl.oauthbearer.jwt.validator.class",
    "sasl.oauthbearer.scope.claim.name",
    "sasl.oauthbearer.sub.claim.name",
    "security.providers",
    "send.buffer.bytes",
    "share.acknowledgement.mode",
    "share.acquire.mode",
    "socket.connection.setup.timeout.max.ms",
    "socket.connection.setup.timeout.ms",
    "socket.keepalive.enable",
    "socket.nagle.disable",
    "ssl.cipher.suites",
    "ssl.enabled.protocols",
    "ssl.engine.factory.class",
    "ssl.keymanager.algorithm",
    "ssl.keystore.type",
    "ssl.protocol",
    "ssl.provider",
    "ssl.secure.random.implementation",
    "ssl.trustmanager.algorithm",
    "ssl.truststore.type",
    "statistics.interval.ms",
    "topic.metadata.refresh.interval.ms",
    "transaction.timeout.ms",
    "transaction.two.phase.commit.enable",
    "transactional.id",
    "value.deserializer",
    "value.serializer",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_setting_enables_a_check_of_certificates_again() {
        for (name, off, on) in [
            ("ssl.endpoint.identification.algorithm", "none", "https"),
            ("enable.ssl.certificate.verification", "false", "true"),
        ] {
            let mut settings = Settings::default();
            settings.set(name, off).unwrap();
            settings.set(name, on).unwrap();
            assert_eq!(settings.tls.unchecked, Unchecked::Nothing, "{name}");
        }
    }

    #[test]
    fn settings_have_the_names_of_librdkafka_and_the_java_clients() {
        let mut settings = Settings::default();
        for (name, value) in [
            ("metadata.broker.list", " a:1, [::1]:2 ,b"),
            ("acks", "1"),
            ("Compression.Codec", "ZSTD"),
            ("isolation.level", "read_uncommitted"),
            ("linger.ms", "5"),
        ] {
            settings.set(name, value).unwrap();
        }
        assert_eq!(settings.brokers, ["a:1", "[::1]:2", "b:9092"]);
        assert_eq!(
            (settings.acks, settings.compression, settings.isolation),
            (1, Compression::Zstd, Isolation::ReadUncommitted)
        );
        assert_eq!(settings.without_effect, ["linger.ms"]);
        for (name, value) in
            [("acks", "2"), ("lingerms", "5"), ("bootstrap.servers", " , "), ("security.protocol", "tls")]
        {
            assert!(matches!(settings.set(name, value), Err(Error::Usage(_))), "{name}");
        }
    }

    #[test]
    fn properties_files_are_parsed_like_in_the_java_clients() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("client.properties");
        let load = |text: &str| {
            std::fs::write(&path, text).unwrap();
            let mut settings = Settings::default();
            settings.load(&path).map(|()| settings).map_err(|error| error.to_string())
        };
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule required";
        for login in [
            format!("{module} \\\n    username=\"alice\" \\\n    password=\"alice-secret\";"),
            format!("{module} username='alice' password='alice-secret';  "),
            format!("{module} username=alice password=alice-secret;"),
        ] {
            let text = format!(
                "\u{feff}# saved by an editor\r\nsecurity.protocol: SASL_PLAINTEXT \r\nsasl.jaas.config = {login}\r\n"
            );
            let settings = load(&text).unwrap();
            assert!(settings.protocol.has_login);
            assert_eq!((settings.login.user.as_str(), settings.login.password.as_str()), ("alice", "alice-secret"));
        }
        let settings = load(
            "config.providers=mine\nssl.truststore.password=${mine:PATH}\n\
             config.providers.mine.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
        );
        assert_eq!(settings.unwrap().tls.trusted_password, std::env::var("PATH").ok());
        let of_libraries = load("specific.avro.reader=true\nvalue.subject.name.strategy=a\napplication.id=a");
        assert_eq!(of_libraries.unwrap().without_effect.len(), 3);
        for (text, expected) in [
            ("\ngrup.id=a", "client.properties:2: unknown client setting 'grup.id': did you mean 'group.id'?"),
            (
                "sasl.password=${env:KLAMM_NO_SUCH_VARIABLE}",
                "sasl.password: could not resolve ${env:KLAMM_NO_SUCH_VARIABLE}",
            ),
            ("security.protocol=\"SSL\"", "sasl_plaintext or sasl_ssl, without quotes"),
            ("sasl.jaas.config=C required username=sesame;", "expected a login module with username"),
            ("sasl.jaas.config=C required username=sesame", "a login module ends with ';'"),
        ] {
            let message = load(text).unwrap_err();
            assert!(message.contains(expected) && !message.contains("sesame"), "{message}");
        }
    }

    #[test]
    fn all_settings_of_java_clients_are_known() {
        let of_kafka = include_str!("../../tests/golden/kafka-4.4-client-settings.tsv").lines();
        for name in of_kafka.filter(|line| !line.starts_with('#')).filter_map(|line| line.split('\t').next()) {
            let is_known = [WITH_EFFECT, WITHOUT_EFFECT, tokens::NAMES].iter().any(|names| names.contains(&name));
            assert!(is_known, "{name}");
        }
        for name in WITH_EFFECT.iter().chain(tokens::NAMES) {
            let message = Settings::default().set(name, "\0").err().map(|error| error.to_string()).unwrap_or_default();
            assert!(!message.contains("unknown"), "{message}");
        }
    }

    #[test]
    fn certificates_can_be_pem_text_in_settings() {
        let mut settings = Settings::default();
        for (name, value) in
            [("ssl.truststore.certificates", "A"), ("ssl.keystore.certificate.chain", "B"), ("ssl.keystore.key", "C")]
        {
            settings.set(name, value).unwrap();
        }
        let text = |pem: &str| Some(Store::Text { pem: Password(pem.into()), key_password: None });
        assert_eq!((settings.tls.stores.trusted.clone(), settings.tls.stores.identity), (text("A"), text("B\nC")));
    }
}
