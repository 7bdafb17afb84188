//! The broker's settings of authentication, sorted by name.

use crate::config::tables::setting::{Setting, Update};
use crate::config::tables::value::Kind;

pub(super) static SETTINGS: &[Setting] = &[
    Setting::new(
        "connection.failed.authentication.delay.ms",
        Kind::Int,
        Some("100"),
        "How long the broker delays its response after a failed login, in milliseconds.",
    )
    .at_least(0),
    Setting::new(
        "connections.max.reauth.ms",
        Kind::Long,
        Some("0"),
        "How long a SASL login is valid, in milliseconds. The broker disconnects clients that do not authenticate \
         again in time. 0 means no limit.",
    ),
    Setting::new(
        "sasl.enabled.mechanisms",
        Kind::List,
        Some("GSSAPI"),
        "The SASL mechanisms for clients: SCRAM-SHA-512, SCRAM-SHA-256, PLAIN and OAUTHBEARER. Kafka's default, \
         GSSAPI (Kerberos), is not supported.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "sasl.jaas.config",
        Kind::Password,
        None,
        "The users of PLAIN, set as listener.name.NAME.plain.sasl.jaas.config: Kafka's PlainLoginModule with an \
         option user_NAME for each user. In a cluster, username and password are this broker's own credentials for \
         other brokers and controllers; for SCRAM, they are in listener.name.NAME.scram-sha-512.sasl.jaas.config. \
         Without the prefix, the setting has no effect.",
    )
    .updated(Update::PerBroker),
    Setting::new(
        "sasl.oauthbearer.clock.skew.seconds",
        Kind::Int,
        Some("30"),
        "The tolerated difference between the clocks of the token issuer and the broker, in seconds.",
    ),
    Setting::new(
        "sasl.oauthbearer.expected.audience",
        Kind::List,
        Some(""),
        "The accepted audiences of tokens (claim aud). If it is empty, only tokens without an audience are \
         accepted.",
    ),
    Setting::new("sasl.oauthbearer.expected.issuer", Kind::String, None, "The accepted issuer of tokens (claim iss)."),
    Setting::new(
        "sasl.oauthbearer.jwks.endpoint.refresh.ms",
        Kind::Long,
        Some("3600000"),
        "How often the broker fetches the keys that sign tokens, in milliseconds. A token with an unknown key \
         triggers a fetch at once.",
    ),
    Setting::new(
        "sasl.oauthbearer.jwks.endpoint.url",
        Kind::String,
        None,
        "The location of the keys that sign tokens (JWKS): an https, http or file URL.",
    ),
    Setting::new(
        "sasl.oauthbearer.sub.claim.name",
        Kind::String,
        Some("sub"),
        "The claim of a token that contains the user name.",
    ),
    Setting::new(
        "sasl.server.callback.handler.class",
        Kind::Class,
        None,
        "The class that validates clients. Klamm implements Kafka's own classes and cannot load others. \
         OAuthBearerUnsecuredValidatorCallbackHandler accepts unsigned tokens, only on loopback listeners.",
    ),
    // Kafka's default is 524288. Clients that have not authenticated yet need less.
    Setting::new(
        "sasl.server.max.receive.size",
        Kind::Int,
        Some("16384"),
        "The maximum size of a request from a client that has not authenticated yet, in bytes. Tokens with many \
         claims may need more.",
    ),
];
