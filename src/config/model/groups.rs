//! Settings of the group coordinator.

use crate::error::Error;
use crate::sources::settings::Settings;
use std::sync::Arc;
use std::time::Duration;

/// Settings of groups and their offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupsConfig {
    /// `group.initial.rebalance.delay.ms`: how long the first member of a group waits for others.
    pub initial_rebalance_delay: Duration,
    /// `group.min.session.timeout.ms`.
    pub session_timeout_min: Duration,
    /// `group.max.session.timeout.ms`.
    pub session_timeout_max: Duration,
    /// `group.max.size`: members.
    pub size_max: u32,
    /// `offset.metadata.max.bytes`: Kafka counts UTF-16 code units.
    pub offset_metadata_length_max: u32,
    /// `offsets.retention.minutes`: how long unused offsets are kept.
    pub offset_retention: Duration,
    /// `offsets.retention.check.interval.ms`.
    pub offset_expiry_check_interval: Duration,
    /// `offsets.commit.timeout.ms`: how long a response waits until its records are committed.
    pub commit_timeout: Duration,
    /// `offsets.topic.num.partitions`.
    pub topic_partitions: u32,
    /// `offsets.topic.segment.bytes`.
    pub topic_segment_bytes: u32,
    /// `offsets.topic.replication.factor`; applies in a cluster.
    pub topic_replication_factor: i16,
    /// Settings of the consumer protocol.
    pub consumer: ConsumerGroupsConfig,
    /// Settings of share groups.
    pub share: ShareGroupsConfig,
    /// Whether `group.coordinator.rebalance.protocols` contains `streams`.
    pub serves_streams: bool,
    /// The settings of streams groups without their own values.
    pub streams: StreamsGroupSettings,
}

/// Settings of groups with the consumer protocol (KIP-848).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerGroupsConfig {
    /// Whether `group.coordinator.rebalance.protocols` contains the protocol.
    pub is_served: bool,
    /// The defaults for groups without their own values.
    pub times: ConsumerTimes,
    /// `group.consumer.max.size`: members.
    pub size_max: u32,
    /// `group.consumer.assignors`; the first one is the default.
    pub assignors: Vec<String>,
    /// `group.consumer.migration.policy`.
    pub migration: MigrationPolicy,
}

/// Settings of share groups (KIP-932) that single groups cannot change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareGroupsConfig {
    /// `group.share.max.size`: members.
    pub size_max: u32,
    /// `group.share.max.share.sessions`.
    pub sessions_max: u32,
    /// `share.coordinator.snapshot.update.records.per.snapshot`.
    pub updates_per_snapshot: u32,
    /// `share.coordinator.write.timeout.ms`: how long a response waits until its records are committed.
    pub write_timeout: Duration,
    /// `share.coordinator.state.topic.prune.interval.ms`.
    pub prune_interval: Duration,
    /// `share.coordinator.state.topic.num.partitions`.
    pub topic_partitions: u32,
    /// `share.coordinator.state.topic.segment.bytes`.
    pub topic_segment_bytes: u32,
    /// `share.coordinator.state.topic.replication.factor`; applies in a cluster.
    pub topic_replication_factor: i16,
    /// `share.coordinator.state.topic.min.isr`; applies in a cluster.
    pub topic_insync_replicas_min: u32,
}

/// Whether groups can change their protocol while they have members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MigrationPolicy {
    /// No.
    Disabled,
    /// From the classic protocol to the consumer protocol.
    Upgrade,
    /// From the consumer protocol to the classic protocol.
    Downgrade,
    /// In both directions.
    Bidirectional,
}

impl MigrationPolicy {
    fn named(name: &str) -> MigrationPolicy {
        match name.to_ascii_lowercase().as_str() {
            "disabled" => MigrationPolicy::Disabled,
            "upgrade" => MigrationPolicy::Upgrade,
            "downgrade" => MigrationPolicy::Downgrade,
            _ => MigrationPolicy::Bidirectional,
        }
    }

    /// Whether groups can change to the consumer protocol.
    pub fn allows_upgrade(self) -> bool {
        matches!(self, MigrationPolicy::Upgrade | MigrationPolicy::Bidirectional)
    }

    /// Whether groups can change to the classic protocol.
    pub fn allows_downgrade(self) -> bool {
        matches!(self, MigrationPolicy::Downgrade | MigrationPolicy::Bidirectional)
    }
}

/// The timeouts and intervals of a group with the consumer protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerTimes {
    /// `group.consumer.session.timeout.ms`: how long a member can be silent.
    pub session_timeout: Duration,
    /// `group.consumer.heartbeat.interval.ms`: how often members send heartbeats.
    pub heartbeat_interval: Duration,
    /// `group.consumer.assignment.interval.ms`: the minimum time between two target assignments.
    pub assignment_interval: Duration,
}

impl GroupsConfig {
    pub(crate) fn from_settings(settings: &Settings) -> Result<GroupsConfig, Error> {
        let protocols = settings.list("group.coordinator.rebalance.protocols");
        Ok(GroupsConfig {
            initial_rebalance_delay: settings.duration_or_zero("group.initial.rebalance.delay.ms"),
            session_timeout_min: settings.duration_or_zero("group.min.session.timeout.ms"),
            session_timeout_max: settings.duration_or_zero("group.max.session.timeout.ms"),
            size_max: settings.count("group.max.size"),
            offset_metadata_length_max: u32::try_from(settings.number("offset.metadata.max.bytes")).unwrap_or(0),
            offset_retention: 60 * settings.seconds("offsets.retention.minutes"),
            offset_expiry_check_interval: settings.duration("offsets.retention.check.interval.ms"),
            commit_timeout: settings.duration("offsets.commit.timeout.ms"),
            topic_partitions: settings.count("offsets.topic.num.partitions"),
            topic_segment_bytes: settings.count("offsets.topic.segment.bytes"),
            topic_replication_factor: settings.short("offsets.topic.replication.factor"),
            consumer: ConsumerGroupsConfig {
                is_served: protocols.iter().any(|name| name == "consumer"),
                times: ConsumerTimes {
                    session_timeout: settings.duration("group.consumer.session.timeout.ms"),
                    heartbeat_interval: settings.duration("group.consumer.heartbeat.interval.ms"),
                    assignment_interval: settings.duration("group.consumer.assignment.interval.ms"),
                },
                size_max: settings.count("group.consumer.max.size"),
                assignors: assignors(settings)?,
                migration: MigrationPolicy::named(
                    settings.string("group.consumer.migration.policy").unwrap_or_default(),
                ),
            },
            share: ShareGroupsConfig {
                size_max: settings.count("group.share.max.size"),
                sessions_max: settings.count("group.share.max.share.sessions"),
                updates_per_snapshot: settings.count("share.coordinator.snapshot.update.records.per.snapshot"),
                write_timeout: settings.duration("share.coordinator.write.timeout.ms"),
                prune_interval: settings.duration("share.coordinator.state.topic.prune.interval.ms"),
                topic_partitions: settings.count("share.coordinator.state.topic.num.partitions"),
                topic_segment_bytes: settings.count("share.coordinator.state.topic.segment.bytes"),
                topic_replication_factor: settings.short("share.coordinator.state.topic.replication.factor"),
                topic_insync_replicas_min: settings.count("share.coordinator.state.topic.min.isr"),
            },
            serves_streams: protocols.iter().any(|name| name == "streams"),
            streams: StreamsGroupSettings::from_settings(settings),
        })
    }
}

/// The assignors by their short names. Klamm also accepts the class names of Kafka's own.
fn assignors(settings: &Settings) -> Result<Vec<String>, Error> {
    let setting = "group.consumer.assignors";
    let known = |name: String| match name.trim_start_matches("org.apache.kafka.coordinator.group.assignor.") {
        "uniform" | "UniformAssignor" => Ok("uniform".to_owned()),
        "range" | "RangeAssignor" => Ok("range".to_owned()),
        _ => Err(settings.invalid(setting, format!("unknown assignor {name}: use uniform or range"))),
    };
    settings.list(setting).into_iter().map(known).collect()
}

/// The settings of a streams group (KIP-1071).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsGroupSettings {
    /// `streams.session.timeout.ms`: how long a member can be silent.
    pub session_timeout: Duration,
    /// `streams.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `streams.assignment.interval.ms`: the minimum time between two target assignments.
    pub assignment_interval: Duration,
    /// `streams.initial.rebalance.delay.ms`: how long the first member waits for others.
    pub initial_delay: Duration,
    /// `streams.task.offset.interval.ms`: how often members report the offsets of their state.
    pub task_offset_interval: Duration,
    /// `streams.num.standby.replicas`.
    pub standby_replicas: u32,
    /// `streams.rack.aware.assignment.tags`.
    pub rack_aware_tags: Arc<[String]>,
    /// `group.streams.max.size`: members.
    pub size_max: u32,
}

impl StreamsGroupSettings {
    /// The settings of a group that has none of its own.
    fn from_settings(settings: &Settings) -> StreamsGroupSettings {
        StreamsGroupSettings {
            session_timeout: settings.duration("group.streams.session.timeout.ms"),
            heartbeat_interval: settings.duration("group.streams.heartbeat.interval.ms"),
            assignment_interval: settings.duration("group.streams.assignment.interval.ms"),
            initial_delay: settings.duration("group.streams.initial.rebalance.delay.ms"),
            task_offset_interval: settings.duration("group.streams.task.offset.interval.ms"),
            standby_replicas: settings.count("group.streams.num.standby.replicas"),
            rack_aware_tags: settings.list("group.streams.rack.aware.assignment.tags").into(),
            size_max: settings.count("group.streams.max.size"),
        }
    }
}
