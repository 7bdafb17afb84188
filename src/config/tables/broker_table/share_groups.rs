//! The broker's settings of share groups, sorted by name. Those of dead letters are Kafka 4.4's, that of the backoff is Kafka 4.5's.

use crate::config::tables::check::Check;
use crate::config::tables::setting::{Setting, Update};
use crate::config::tables::value::Kind;

pub(super) static SETTINGS: &[Setting] = &[
    Setting::new(
        "errors.deadletterqueue.auto.create.topics.enable",
        Kind::Boolean,
        Some("false"),
        "Whether the broker creates the dead-letter topic of a share group if it does not exist.",
    )
    .updated(Update::ClusterWide),
    Setting::new(
        "errors.deadletterqueue.topic.name.prefix",
        Kind::String,
        Some("dlq."),
        "The prefix that the names of dead-letter topics must have. Empty: any name.",
    )
    .updated(Update::ClusterWide),
    Setting::new(
        "group.share.delivery.count.limit",
        Kind::Int,
        Some("5"),
        "How often a share group delivers a record before it gives up on it.",
    )
    .checked(Check::Between(2, 10)),
    Setting::new(
        "group.share.heartbeat.interval.ms",
        Kind::Int,
        Some("5000"),
        "How often members of share groups send heartbeats, in milliseconds.",
    )
    .at_least(1),
    Setting::new(
        "group.share.max.delivery.count.limit",
        Kind::Int,
        Some("10"),
        "The maximum of share.delivery.count.limit for a single group.",
    )
    .checked(Check::Between(5, 25)),
    Setting::new(
        "group.share.max.heartbeat.interval.ms",
        Kind::Int,
        Some("15000"),
        "The maximum of share.heartbeat.interval.ms for a single group.",
    )
    .at_least(1),
    Setting::new(
        "group.share.max.partition.max.record.locks",
        Kind::Int,
        Some("4000"),
        "The maximum of share.partition.max.record.locks for a single group.",
    )
    .checked(Check::Between(2000, 10_000)),
    Setting::new(
        "group.share.max.record.lock.duration.ms",
        Kind::Int,
        Some("60000"),
        "The maximum of share.record.lock.duration.ms for a single group.",
    )
    .checked(Check::Between(30_000, 3_600_000)),
    Setting::new(
        "group.share.max.release.backoff.ms",
        Kind::Int,
        Some("60000"),
        "The maximum of share.release.backoff.ms and share.release.backoff.max.ms for a single group.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
    Setting::new(
        "group.share.max.session.timeout.ms",
        Kind::Int,
        Some("60000"),
        "The maximum of share.session.timeout.ms for a single group.",
    )
    .at_least(1),
    Setting::new(
        "group.share.max.share.sessions",
        Kind::Int,
        Some("2000"),
        "The maximum number of share consumers that fetch from this broker at a time.",
    )
    .at_least(1),
    Setting::new("group.share.max.size", Kind::Int, Some("200"), "The maximum number of members in a share group.")
        .checked(Check::Between(1, 1000)),
    Setting::new(
        "group.share.min.delivery.count.limit",
        Kind::Int,
        Some("2"),
        "The minimum of share.delivery.count.limit for a single group.",
    )
    .checked(Check::Between(2, 5)),
    Setting::new(
        "group.share.min.heartbeat.interval.ms",
        Kind::Int,
        Some("5000"),
        "The minimum of share.heartbeat.interval.ms for a single group.",
    )
    .at_least(1),
    Setting::new(
        "group.share.min.partition.max.record.locks",
        Kind::Int,
        Some("100"),
        "The minimum of share.partition.max.record.locks for a single group.",
    )
    .checked(Check::Between(100, 2000)),
    Setting::new(
        "group.share.min.record.lock.duration.ms",
        Kind::Int,
        Some("15000"),
        "The minimum of share.record.lock.duration.ms for a single group.",
    )
    .checked(Check::Between(1000, 30_000)),
    Setting::new(
        "group.share.min.session.timeout.ms",
        Kind::Int,
        Some("45000"),
        "The minimum of share.session.timeout.ms for a single group.",
    )
    .at_least(1),
    Setting::new(
        "group.share.partition.max.record.locks",
        Kind::Int,
        Some("2000"),
        "How many records of a partition the members of a share group may hold at a time.",
    )
    .checked(Check::Between(100, 10_000)),
    Setting::new(
        "group.share.record.lock.duration.ms",
        Kind::Int,
        Some("30000"),
        "How long a member of a share group has to acknowledge a record, in milliseconds. Then the record is \
         delivered again.",
    )
    .checked(Check::Between(1000, 3_600_000)),
    Setting::new(
        "group.share.session.timeout.ms",
        Kind::Int,
        Some("45000"),
        "The session timeout of share groups, in milliseconds. A member that sends no heartbeat for this long is \
         removed from its group.",
    )
    .at_least(1),
    Setting::new(
        "share.coordinator.snapshot.update.records.per.snapshot",
        Kind::Int,
        Some("500"),
        "How many changes of a share group's partition __share_group_state stores between two snapshots, at least.",
    )
    .checked(Check::Between(0, 500)),
    Setting::new(
        "share.coordinator.state.topic.num.partitions",
        Kind::Int,
        Some("50"),
        "The number of partitions of __share_group_state when the topic is created. Do not change it afterwards.",
    )
    .at_least(1),
    Setting::new(
        "share.coordinator.state.topic.segment.bytes",
        Kind::Int,
        Some("104857600"),
        "The segment size of __share_group_state when the topic is created, in bytes.",
    )
    .at_least(1),
    Setting::new(
        "share.coordinator.write.timeout.ms",
        Kind::Int,
        Some("5000"),
        "How long an acknowledgement of a share consumer waits until it is stored and replicated, in milliseconds.",
    )
    .at_least(1),
    Setting::new(
        "share.coordinator.state.topic.prune.interval.ms",
        Kind::Int,
        Some("300000"),
        "How often the broker deletes records of __share_group_state that are no longer needed, in milliseconds.",
    )
    .at_least(1)
    .internal(),
];
