//! The broker's settings of listeners, connections, requests and quotas, sorted by name.

use crate::config::tables::setting::{Setting, Update};
use crate::config::tables::value::Kind;

pub(super) static SETTINGS: &[Setting] = &[
    Setting::new(
        "advertised.listeners",
        Kind::List,
        None,
        "The addresses that clients connect to, if they differ from listeners: NAME://HOST:PORT, separated by \
         commas.",
    ),
    Setting::new(
        "connections.max.idle.ms",
        Kind::Long,
        Some("600000"),
        "The broker closes a connection after this many milliseconds without a request. A negative value disables \
         the limit.",
    ),
    Setting::new(
        "controller.listener.names",
        Kind::List,
        None,
        "The names of the controllers' listeners. In a cluster, the first one determines how the broker connects to \
         controllers. A single broker opens its own one on a loopback address, or with authentication.",
    ),
    Setting::new(
        "controller.quota.window.num",
        Kind::Int,
        Some("11"),
        "The number of windows over which the quota on topic changes is measured. A client can use up all of them \
         at once.",
    )
    .at_least(1),
    Setting::new(
        "controller.quota.window.size.seconds",
        Kind::Int,
        Some("1"),
        "The length of each window of controller.quota.window.num, in seconds.",
    )
    .at_least(1),
    Setting::new(
        "fetch.max.bytes",
        Kind::Int,
        Some("57671680"),
        "The maximum size of the records in a fetch response, in bytes. A larger first batch is returned \
         nevertheless.",
    )
    .at_least(1024),
    Setting::new(
        "listener.security.protocol.map",
        Kind::String,
        Some("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"),
        "The security protocol of each listener, as NAME:PROTOCOL, separated by commas.",
    )
    .updated(Update::PerBroker),
    // Kafka listens on all addresses. Without a configuration there is no authentication, so Klamm listens on the loopback only.
    Setting::new(
        "listeners",
        Kind::List,
        Some("PLAINTEXT://127.0.0.1:9092"),
        "The addresses to listen on, as NAME://HOST:PORT, separated by commas. An empty host means all addresses, \
         port 0 any free port.",
    )
    .updated(Update::PerBroker),
    Setting::new("max.connections", Kind::Int, Some("2147483647"), "The maximum number of connections.")
        .at_least(0)
        .updated(Update::ClusterWide),
    Setting::new(
        "max.connections.per.ip",
        Kind::Int,
        Some("2147483647"),
        "The maximum number of connections from one IP address.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
    Setting::new(
        "max.connections.per.ip.overrides",
        Kind::String,
        Some(""),
        "Exceptions to max.connections.per.ip for single addresses or host names, as HOST:COUNT, separated by \
         commas.",
    )
    .updated(Update::ClusterWide),
    Setting::new(
        "max.incremental.fetch.session.cache.slots",
        Kind::Int,
        Some("1000"),
        "The maximum number of incremental fetch sessions.",
    )
    .at_least(0),
    Setting::new(
        "max.request.partition.size.limit",
        Kind::Int,
        Some("2000"),
        "The maximum number of partitions in a DescribeTopicPartitions response.",
    )
    .at_least(1),
    Setting::new(
        "queued.max.request.bytes",
        Kind::Long,
        Some("268435456"),
        "The memory for all requests together, in bytes; at least socket.request.max.bytes. While it is in use, the \
         broker reads no more requests. -1 means the default.",
    ),
    Setting::new(
        "quota.window.num",
        Kind::Int,
        Some("11"),
        "The number of windows over which the quotas on bytes, request time and new connections are measured.",
    )
    .at_least(1),
    Setting::new(
        "quota.window.size.seconds",
        Kind::Int,
        Some("1"),
        "The length of each window of quota.window.num, in seconds. It is also the longest throttle time for the \
         quotas on request time and new connections.",
    )
    .at_least(1),
    Setting::new(
        "socket.listen.backlog.size",
        Kind::Int,
        Some("50"),
        "The maximum number of connections that wait to be accepted. If it is not set, Klamm uses 4096.",
    )
    .at_least(1),
    Setting::new("socket.request.max.bytes", Kind::Int, Some("104857600"), "The maximum size of a request, in bytes.")
        .at_least(1),
];
