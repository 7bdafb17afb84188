//! The broker's settings of TLS, sorted by name. Each listener can have its own values, with the prefix `listener.name.NAME.`.

use crate::config::tables::check::Check;
use crate::config::tables::setting::{Setting, Update};
use crate::config::tables::value::Kind;

pub(super) static SETTINGS: &[Setting] = &[
    Setting::new(
        "ssl.cipher.suites",
        Kind::List,
        Some(""),
        "The allowed cipher suites, by their TLS names. If it is empty, all secure ones are allowed.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.client.auth",
        Kind::String,
        Some("none"),
        "Whether clients need a certificate: required, requested or none. On SASL_SSL listeners, only \
         listener.name.NAME.ssl.client.auth applies.",
    )
    .checked(Check::OneOf(&["required", "requested", "none"]))
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.enabled.protocols",
        Kind::List,
        Some("TLSv1.2,TLSv1.3"),
        "The allowed TLS versions: TLSv1.2, TLSv1.3 or both.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.key.password",
        Kind::Password,
        None,
        "The password of the broker's private key, if the key has its own.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.keystore.certificate.chain",
        Kind::Password,
        None,
        "The broker's certificate chain in PEM format, instead of a file.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.keystore.key",
        Kind::Password,
        None,
        "The private key for ssl.keystore.certificate.chain, in PEM format.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.keystore.location",
        Kind::String,
        None,
        "The file with the broker's certificate chain and private key. The key may be in a second file next to it, \
         such as tls.key for tls.crt. The broker reloads changed files.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.keystore.password",
        Kind::Password,
        None,
        "The password of the file in ssl.keystore.location, if it is PKCS#12.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.keystore.type",
        Kind::String,
        Some("JKS"),
        "The format of the file: PEM, PKCS12 or JKS. Klamm detects the actual format, and rejects a real JKS file \
         with the command that converts it.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.principal.mapping.rules",
        Kind::String,
        Some("DEFAULT"),
        "Rules that map the name in a client certificate to a user name: RULE:PATTERN/REPLACEMENT/, with L or U at \
         the end for lower or upper case, separated by commas. The first matching rule applies. DEFAULT uses the \
         name as it is.",
    ),
    Setting::new(
        "ssl.truststore.certificates",
        Kind::Password,
        None,
        "The certificates of the authorities that sign client certificates, in PEM format, instead of a file.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.truststore.location",
        Kind::String,
        None,
        "The file with the certificates of the authorities that sign client certificates. The broker reloads a \
         changed file.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.truststore.password",
        Kind::Password,
        None,
        "The password of the file in ssl.truststore.location, if it is PKCS#12.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "ssl.truststore.type",
        Kind::String,
        Some("JKS"),
        "The format of the file: PEM, PKCS12 or JKS. Klamm detects the actual format, and rejects a real JKS file \
         with the command that converts it.",
    )
    .updated(Update::PerBroker),
];
