//! The broker's settings of the log cleaner, sorted by name.

use crate::config::tables::check::Check;
use crate::config::tables::setting::{Setting, Update};
use crate::config::tables::value::Kind;

pub(super) static SETTINGS: &[Setting] = &[
    Setting::new(
        "log.cleaner.backoff.ms",
        Kind::Long,
        Some("15000"),
        "How long the log cleaner pauses when no log needs cleaning, in milliseconds.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.cleaner.dedupe.buffer.size",
        Kind::Long,
        Some("134217728"),
        "The memory for record keys that all cleaner threads share, in bytes. A log with more keys is cleaned in \
         several passes.",
    )
    .updated(Update::ClusterWide),
    Setting::new(
        "log.cleaner.delete.retention.ms",
        Kind::Long,
        Some("86400000"),
        "How long a tombstone (a record without a value) stays in a compacted topic after its first cleaning, in \
         milliseconds. A consumer that reads the topic from the start must not take longer than this.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.cleaner.enable",
        Kind::Boolean,
        Some("true"),
        "Whether compacted topics are cleaned. If not, they keep all records.",
    ),
    Setting::new(
        "log.cleaner.io.buffer.load.factor",
        Kind::Double,
        Some("0.9"),
        "How full the memory for record keys may get, as a fraction. Values above 0.875 count as 0.875.",
    )
    .updated(Update::ClusterWide),
    Setting::new(
        "log.cleaner.io.max.bytes.per.second",
        Kind::Double,
        Some("1.7976931348623157E308"),
        "The maximum number of bytes that each cleaner thread reads and writes per second.",
    )
    .updated(Update::ClusterWide),
    Setting::new(
        "log.cleaner.max.compaction.lag.ms",
        Kind::Long,
        Some("9223372036854775807"),
        "The age at which a record can be compacted regardless of the dirty ratio, in milliseconds. Segments are \
         rolled at this age.",
    )
    .at_least(1)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.cleaner.min.cleanable.ratio",
        Kind::Double,
        Some("0.5"),
        "A compacted log is cleaned when this fraction of its bytes has not been cleaned yet. A smaller value saves \
         disk space and costs more I/O.",
    )
    .checked(Check::Between(0, 1))
    .updated(Update::ClusterWide),
    Setting::new(
        "log.cleaner.min.compaction.lag.ms",
        Kind::Long,
        Some("0"),
        "The minimum age of a record before it is compacted, in milliseconds.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
    Setting::new(
        "log.cleaner.threads",
        Kind::Int,
        Some("1"),
        "The number of logs that are cleaned at the same time. 0 disables the log cleaner.",
    )
    .at_least(0)
    .updated(Update::ClusterWide),
];
