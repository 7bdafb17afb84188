//! The broker's settings of logs and of the producer state in them, sorted by name.

use crate::config::tables::check::Check;
use crate::config::tables::setting::{Family, Setting, Update};
use crate::config::tables::value::Kind;

const RETENTION: Family =
    Family::Scaled(&[("log.retention.ms", 1), ("log.retention.minutes", 60_000), ("log.retention.hours", 3_600_000)]);
const ROLL: Family = Family::Scaled(&[("log.roll.ms", 1), ("log.roll.hours", 3_600_000)]);
const ROLL_JITTER: Family = Family::Scaled(&[("log.roll.jitter.ms", 1), ("log.roll.jitter.hours", 3_600_000)]);
/// As in Kafka, the interval of the check is the default age.
const FLUSH_AGE: Family = Family::OrElse("log.flush.scheduler.interval.ms");

pub(super) static SETTINGS: &[Setting] = &[
    Setting::new(
        "compression.gzip.level",
        Kind::Int,
        Some("-1"),
        "The gzip level if compression.type is gzip: from 1 (fastest) to 9 (smallest), or -1 for gzip's default.",
    )
    .checked(Check::BetweenOrUnset(1, 9))
    .updated(Update::ClusterWide),
    Setting::new(
        "compression.lz4.level",
        Kind::Int,
        Some("9"),
        "The LZ4 level, from 1 to 17, if compression.type is lz4. Level 9 is the fastest. The others are slower, \
         and higher ones compress better.",
    )
    .checked(Check::Between(1, 17))
    .updated(Update::ClusterWide),
    Setting::new(
        "compression.type",
        Kind::String,
        Some("producer"),
        "The compression of batches in the log. producer keeps the producer's choice. With any other value, batches \
         that arrive in a different format are recompressed, which costs CPU.",
    )
    .checked(Check::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]))
    .updated(Update::ClusterWide),
    Setting::new(
        "compression.zstd.level",
        Kind::Int,
        Some("3"),
        "The Zstandard level if compression.type is zstd: from -131072 (fastest) to 22 (smallest).",
    )
    .checked(Check::Between(-131_072, 22))
    .updated(Update::ClusterWide),
    Setting::new(
        "log.cleanup.policy",
        Kind::List,
        Some("delete"),
        "What happens to old records. delete removes segments by age and size, compact keeps the latest record of \
         each key, and compact,delete does both. With an empty list, all records are kept.",
    )
    .checked(Check::OneOf(&["compact", "delete"]))
    .updated(Update::ClusterWide),
    Setting::new(
        "log.flush.interval.messages",
        Kind::Long,
        Some("9223372036854775807"),
        "The number of records after which a partition is flushed to disk. The record that reaches this number is \
         acknowledged and readable after the flush. With 1, every acknowledgement waits for the disk.",
    )
    .at_least(1)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.flush.interval.ms",
        Kind::Long,
        None,
        "The age at which records are flushed to disk, in milliseconds. No request waits for this flush.",
    )
    .in_family(FLUSH_AGE)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.flush.offset.checkpoint.interval.ms",
        Kind::Int,
        Some("60000"),
        "How often the broker saves the recovery points, in milliseconds. Records before a recovery point are on \
         disk, so that recovery starts there.",
    )
    .at_least(0),
    Setting::new(
        "log.flush.scheduler.interval.ms",
        Kind::Long,
        Some("9223372036854775807"),
        "How often the broker looks for records older than flush.ms, in milliseconds. If it is not set, the broker \
         flushes them when they are due. Also the default of log.flush.interval.ms.",
    ),
    Setting::new(
        "log.flush.start.offset.checkpoint.interval.ms",
        Kind::Int,
        Some("60000"),
        "How often the broker saves the log start offsets, in milliseconds.",
    )
    .at_least(0),
    Setting::new(
        "log.index.interval.bytes",
        Kind::Int,
        Some("4096"),
        "The approximate number of bytes in the log between two entries of the offset index.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.index.size.max.bytes",
        Kind::Int,
        Some("10485760"),
        "The maximum size of an offset index, in bytes. A segment with a full index is rolled.",
    )
    .at_least(4)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.message.timestamp.after.max.ms",
        Kind::Long,
        Some("3600000"),
        "How far a record's timestamp may be ahead of the broker's clock, in milliseconds. Ignored with \
         LogAppendTime.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.message.timestamp.before.max.ms",
        Kind::Long,
        Some("9223372036854775807"),
        "How far a record's timestamp may be behind the broker's clock, in milliseconds. Ignored with \
         LogAppendTime.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.message.timestamp.type",
        Kind::String,
        Some("CreateTime"),
        "The timestamps of records: CreateTime (set by the producer) or LogAppendTime (set by the broker).",
    )
    .checked(Check::OneOf(&["CreateTime", "LogAppendTime"]))
    .updated(Update::ClusterWide),
    Setting::new(
        "log.retention.bytes",
        Kind::Long,
        Some("-1"),
        "The size to which a partition is reduced, in bytes: its oldest segments are deleted as long as the rest \
         has at least this size. -1 means no limit.",
    )
    .updated(Update::ClusterWide),
    Setting::new(
        "log.retention.check.interval.ms",
        Kind::Long,
        Some("300000"),
        "How often the broker looks for segments to delete, in milliseconds.",
    )
    .at_least(1),
    Setting::new(
        "log.retention.hours",
        Kind::Int,
        Some("168"),
        "How long records are kept, in hours, unless log.retention.ms or log.retention.minutes is set. -1 means no \
         limit.",
    )
    .checked(Check::PositiveOrUnlimited)
    .in_family(RETENTION),
    Setting::new(
        "log.retention.minutes",
        Kind::Int,
        None,
        "How long records are kept, in minutes, unless log.retention.ms is set. -1 means no limit.",
    )
    .checked(Check::PositiveOrUnlimited)
    .in_family(RETENTION),
    Setting::new(
        "log.retention.ms",
        Kind::Long,
        None,
        "How long records are kept, in milliseconds. -1 means no limit.",
    )
    .checked(Check::PositiveOrUnlimited)
    .in_family(RETENTION)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.roll.hours",
        Kind::Int,
        Some("168"),
        "The age at which a segment is rolled, in hours, unless log.roll.ms is set.",
    )
    .at_least(1)
    .in_family(ROLL),
    Setting::new(
        "log.roll.jitter.hours",
        Kind::Int,
        Some("0"),
        "The maximum random reduction of the age at which a segment is rolled, in hours, unless log.roll.jitter.ms \
         is set.",
    )
    .at_least(0)
    .in_family(ROLL_JITTER),
    Setting::new(
        "log.roll.jitter.ms",
        Kind::Long,
        None,
        "The maximum random reduction of the age at which a segment is rolled, in milliseconds.",
    )
    .at_least(0)
    .in_family(ROLL_JITTER)
    .updated(Update::ClusterWide),
    Setting::new("log.roll.ms", Kind::Long, None, "The age at which a segment is rolled, in milliseconds.")
        .at_least(1)
        .in_family(ROLL)
        .updated(Update::ClusterWide),
    Setting::new(
        "log.segment.bytes",
        Kind::Int,
        Some("1073741824"),
        "The size at which a segment is rolled, in bytes.",
    )
    .at_least(1 << 20)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.segment.delete.delay.ms",
        Kind::Long,
        Some("60000"),
        "How long the files of a deleted segment stay on disk, in milliseconds, so that running reads can finish.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
    Setting::new(
        "message.max.bytes",
        Kind::Int,
        Some("1048588"),
        "The maximum size of a record batch from a producer, in bytes.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
    Setting::new(
        "min.insync.replicas",
        Kind::Int,
        Some("1"),
        "The minimum number of in-sync replicas for writes with acks=all. With fewer, the broker rejects them.",
    )
    .at_least(1)
    .updated(Update::ClusterWide),
    Setting::new(
        "num.recovery.threads.per.data.dir",
        Kind::Int,
        Some("2"),
        "The number of threads that recover logs after an unclean shutdown.",
    )
    .at_least(1)
    .updated(Update::ClusterWide),
    Setting::new(
        "producer.id.expiration.check.interval.ms",
        Kind::Int,
        Some("600000"),
        "How often the broker looks for idle producer IDs, in milliseconds.",
    )
    .at_least(1)
    .internal(),
    Setting::new(
        "producer.id.expiration.ms",
        Kind::Int,
        Some("86400000"),
        "How long the broker keeps the state of an idle idempotent producer, in milliseconds.",
    )
    .at_least(1)
    .updated(Update::ClusterWide),
];
