//! The encodings of durations, producers, and numbers for which −1 means none, as the records of coordinators have them.

use super::{conversions, layouts};
use crate::types::{LeaderEpoch, Offset, ProducerIdAndEpoch, TimestampMs};
use std::time::Duration;

conversions! {
    /// Milliseconds.
    Duration => i32 {
        read(milliseconds) => Duration::from_millis(u64::try_from(milliseconds).unwrap_or(0));
        write(duration) => i32::try_from(duration.as_millis()).unwrap_or(i32::MAX);
    }
    Option<Offset> => Offset {
        read(offset) => (offset.0 >= 0).then_some(offset);
        write(offset) => offset.unwrap_or(Offset(-1));
    }
    Option<LeaderEpoch> => LeaderEpoch {
        read(epoch) => (epoch != LeaderEpoch::NONE).then_some(epoch);
        write(epoch) => epoch.unwrap_or(LeaderEpoch::NONE);
    }
    Option<TimestampMs> => TimestampMs {
        read(time) => (time != TimestampMs::NONE).then_some(time);
        write(time) => time.unwrap_or(TimestampMs::NONE);
    }
}

layouts! {
    struct ProducerIdAndEpoch { id; epoch; }
}
