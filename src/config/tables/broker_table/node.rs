//! The broker's settings of the node itself, and of new topics, sorted by name.

use crate::config::tables::check::Check;
use crate::config::tables::setting::{Family, Setting, Update};
use crate::config::tables::value::Kind;

const DIRECTORIES: Family = Family::Aliases(&["log.dirs", "log.dir"]);
const NODE_ID: Family = Family::Aliases(&["node.id", "broker.id"]);

pub(super) static SETTINGS: &[Setting] = &[
    Setting::new(
        "auto.create.topics.enable",
        Kind::Boolean,
        Some("true"),
        "Whether a client's metadata request creates a missing topic, if the client allows it.",
    ),
    // Required in Kafka. Without a configuration, Klamm is node 1.
    Setting::new("broker.id", Kind::Int, Some("1"), "The old name of node.id.").at_least(0).in_family(NODE_ID),
    Setting::new(
        "broker.rack",
        Kind::String,
        None,
        "The rack or availability zone of this broker. Replicas are spread over racks, and consumers can read from \
         a follower in their own rack.",
    ),
    Setting::new(
        "config.providers",
        Kind::List,
        Some(""),
        "Names of config providers for references such as ${env:NAME}. Set config.providers.NAME.class to \
         EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider. The providers env, file and directory \
         work without it.",
    )
    .updated(Update::ClusterWide),
    Setting::new(
        "default.replication.factor",
        Kind::Int,
        Some("1"),
        "The replication factor of topics that are created without one. In a cluster, the active controller's value applies, \
         except to topics that a broker with its own value creates automatically.",
    )
    .checked(Check::Between(1, i16::MAX as i64)),
    Setting::new("delete.topic.enable", Kind::Boolean, Some("true"), "Whether clients can delete topics."),
    Setting::new("log.dir", Kind::List, Some("./klamm-data"), "The data directory, unless log.dirs is set.")
        .in_family(DIRECTORIES),
    Setting::new("log.dirs", Kind::List, None, "The data directory. Only one is supported.").in_family(DIRECTORIES),
    Setting::new(
        "metadata.log.dir",
        Kind::String,
        None,
        "The directory for the metadata log, if it is not the data directory.",
    ),
    Setting::new("node.id", Kind::Int, Some("1"), "The ID of this node in its cluster.").at_least(0).in_family(NODE_ID),
    Setting::new(
        "num.partitions",
        Kind::Int,
        Some("1"),
        "The number of partitions of topics that are created without a partition count. In a cluster, the active \
         controller's value applies, except to topics that a broker with its own value creates automatically.",
    )
    .at_least(1),
    // Required in Kafka.
    Setting::new(
        "process.roles",
        Kind::List,
        Some("broker,controller"),
        "The roles of this node: broker,controller for a single broker, which others can join; broker for a member of a \
         cluster; or controller for a controller without data.",
    )
    .checked(Check::OneOf(&["broker", "controller"])),
];
