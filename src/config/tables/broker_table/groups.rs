//! The broker's settings of groups, offsets and transactions, sorted by name.

use crate::config::tables::check::Check;
use crate::config::tables::setting::{Setting, Update};
use crate::config::tables::value::Kind;

pub(super) static SETTINGS: &[Setting] = &[
    Setting::new(
        "group.consumer.assignment.interval.ms",
        Kind::Int,
        Some("1000"),
        "The minimum time between two assignments of a group with the consumer protocol, in milliseconds. Members \
         that join within this time share one new assignment.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
    Setting::new(
        "group.consumer.assignors",
        Kind::List,
        Some("uniform,range"),
        "The assignors for groups with the consumer protocol: uniform and range. The first one is the default.",
    ),
    Setting::new(
        "group.consumer.heartbeat.interval.ms",
        Kind::Int,
        Some("5000"),
        "How often members of groups with the consumer protocol send heartbeats, in milliseconds.",
    )
    .at_least(1),
    Setting::new(
        "group.consumer.max.assignment.interval.ms",
        Kind::Int,
        Some("15000"),
        "The maximum of consumer.assignment.interval.ms for a single group.",
    )
    .at_least(0),
    Setting::new(
        "group.consumer.max.heartbeat.interval.ms",
        Kind::Int,
        Some("15000"),
        "The maximum of consumer.heartbeat.interval.ms for a single group.",
    )
    .at_least(1),
    Setting::new(
        "group.consumer.max.session.timeout.ms",
        Kind::Int,
        Some("60000"),
        "The maximum of consumer.session.timeout.ms for a single group.",
    )
    .at_least(1),
    Setting::new(
        "group.consumer.max.size",
        Kind::Int,
        Some("2147483647"),
        "The maximum number of members in a group with the consumer protocol.",
    )
    .at_least(1),
    Setting::new(
        "group.consumer.migration.policy",
        Kind::String,
        Some("bidirectional"),
        "How a group with members can change its protocol: upgrade (from classic to consumer, when the first \
         consumer client joins), downgrade (back, when the last one leaves), bidirectional (both) or disabled.",
    )
    .checked(Check::OneOfAnyCase(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"])),
    Setting::new(
        "group.consumer.min.assignment.interval.ms",
        Kind::Int,
        Some("0"),
        "The minimum of consumer.assignment.interval.ms for a single group.",
    )
    .at_least(0),
    Setting::new(
        "group.consumer.min.heartbeat.interval.ms",
        Kind::Int,
        Some("5000"),
        "The minimum of consumer.heartbeat.interval.ms for a single group.",
    )
    .at_least(1),
    Setting::new(
        "group.consumer.min.session.timeout.ms",
        Kind::Int,
        Some("45000"),
        "The minimum of consumer.session.timeout.ms for a single group.",
    )
    .at_least(1),
    Setting::new(
        "group.consumer.session.timeout.ms",
        Kind::Int,
        Some("45000"),
        "The session timeout of groups with the consumer protocol, in milliseconds. A member that sends no \
         heartbeat for this long is removed from its group.",
    )
    .at_least(1),
    Setting::new(
        "group.coordinator.rebalance.protocols",
        Kind::List,
        Some("classic,consumer,streams"),
        "The rebalance protocols that groups can use. The consumer protocol is available only if it is listed, the \
         classic protocol always. Streams groups are not supported yet.",
    )
    .checked(Check::OneOf(&["consumer", "classic", "share", "streams"])),
    Setting::new(
        "group.initial.rebalance.delay.ms",
        Kind::Int,
        Some("3000"),
        "How long the first rebalance of an empty group waits for more members, in milliseconds. Each new member \
         extends the wait by the same time, up to the rebalance timeout. 0 disables the delay.",
    ),
    Setting::new(
        "group.max.session.timeout.ms",
        Kind::Int,
        Some("1800000"),
        "The longest session timeout that a member of a classic group can ask for, in milliseconds.",
    ),
    Setting::new("group.max.size", Kind::Int, Some("2147483647"), "The maximum number of members in a classic group.")
        .at_least(1),
    Setting::new(
        "group.min.session.timeout.ms",
        Kind::Int,
        Some("6000"),
        "The shortest session timeout that a member of a classic group can ask for, in milliseconds.",
    ),
    Setting::new(
        "offset.metadata.max.bytes",
        Kind::Int,
        Some("4096"),
        "The maximum length of the metadata that a consumer commits with an offset.",
    ),
    Setting::new(
        "offsets.commit.timeout.ms",
        Kind::Int,
        Some("5000"),
        "How long an offset commit waits for replicas, in milliseconds, and for the disk if flush.messages requires \
         it.",
    )
    .at_least(1),
    Setting::new(
        "offsets.retention.check.interval.ms",
        Kind::Long,
        Some("600000"),
        "How often the broker looks for expired offsets, in milliseconds.",
    )
    .at_least(1),
    Setting::new(
        "offsets.retention.minutes",
        Kind::Int,
        Some("10080"),
        "How long committed offsets are kept, in minutes. The time starts when the group becomes empty or no longer \
         reads the topic. For consumers that assign partitions themselves, it starts with the commit.",
    )
    .at_least(1),
    Setting::new(
        "offsets.topic.num.partitions",
        Kind::Int,
        Some("50"),
        "The number of partitions of __consumer_offsets when the topic is created. Do not change it afterwards.",
    )
    .at_least(1),
    Setting::new(
        "offsets.topic.segment.bytes",
        Kind::Int,
        Some("104857600"),
        "The segment size of __consumer_offsets when the topic is created, in bytes.",
    )
    .at_least(1),
    Setting::new(
        "request.timeout.ms",
        Kind::Int,
        Some("30000"),
        "How long the transaction coordinator waits until its own records are replicated, in milliseconds.",
    ),
    Setting::new(
        "transaction.max.timeout.ms",
        Kind::Int,
        Some("900000"),
        "The longest transaction timeout that a producer can ask for, in milliseconds.",
    )
    .at_least(1),
    Setting::new(
        "transaction.partition.verification.enable",
        Kind::Boolean,
        Some("true"),
        "Whether a partition asks the transaction coordinator before it accepts the first record of a transaction. \
         This keeps late records out.",
    )
    .updated(Update::ClusterWide),
    Setting::new(
        "transaction.remove.expired.transaction.cleanup.interval.ms",
        Kind::Int,
        Some("3600000"),
        "How often the broker looks for expired transactional IDs, in milliseconds.",
    )
    .at_least(1),
    Setting::new(
        "transaction.state.log.num.partitions",
        Kind::Int,
        Some("50"),
        "The number of partitions of __transaction_state when the topic is created. Do not change it afterwards.",
    )
    .at_least(1),
    Setting::new(
        "transaction.state.log.segment.bytes",
        Kind::Int,
        Some("104857600"),
        "The segment size of __transaction_state when the topic is created, in bytes.",
    )
    .at_least(1),
    Setting::new(
        "transactional.id.expiration.ms",
        Kind::Int,
        Some("604800000"),
        "How long an unused transactional ID is kept, in milliseconds.",
    )
    .at_least(1),
];
