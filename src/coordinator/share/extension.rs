//! What Klamm stores about a share partition in addition to Kafka's fields.
//!
//! It is one tagged field, in the records of `__share_group_state`, in WriteShareGroupState requests and in ReadShareGroupState responses:
//! the log epoch (4 bytes), and, if any range has a backoff, the end of the backoff (8) for each range. −1 stands for "none".
//!
//! Invariant: a state is usable without the field, because Apache Kafka ignores it.

use super::state::ShareState;
use crate::types::{LeaderEpoch, TimestampMs};
use crate::wire::extensions::SHARE_STATE_TAG;
use bytes::{BufMut, Bytes};
use std::collections::BTreeMap;

impl ShareState {
    /// The tagged fields that Klamm adds to this state.
    pub fn extension(&self) -> BTreeMap<i32, Bytes> {
        let has_backoffs = self.ranges.iter().any(|(_, delivery)| delivery.backoff_ends.is_some());
        if self.log_epoch.is_none() && !has_backoffs {
            return BTreeMap::new();
        }
        let mut field = Vec::new();
        field.put_i32(self.log_epoch.map_or(-1, |epoch| epoch.0));
        if has_backoffs {
            self.ranges.iter().for_each(|(_, delivery)| field.put_i64(delivery.backoff_ends.map_or(-1, |ends| ends.0)));
        }
        BTreeMap::from([(SHARE_STATE_TAG, field.into())])
    }

    /// Adds the content of the tagged fields that [`extension`](ShareState::extension) has written.
    #[must_use]
    pub fn with_extension(mut self, tagged: &BTreeMap<i32, Bytes>) -> ShareState {
        if let Some(field) = tagged.get(&SHARE_STATE_TAG) {
            self.read_extension(field);
        }
        self
    }

    /// Ignores the parts of the field that do not fit the state.
    pub(super) fn read_extension(&mut self, field: &[u8]) {
        let Some((epoch, rest)) = field.split_first_chunk::<4>() else { return };
        self.log_epoch = Some(LeaderEpoch(i32::from_be_bytes(*epoch))).filter(|epoch| epoch.0 >= 0);
        let (times, _) = rest.as_chunks::<8>();
        if times.len() == self.ranges.len() {
            for ((_, delivery), time) in self.ranges.iter_mut().zip(times) {
                delivery.backoff_ends = Some(TimestampMs(i64::from_be_bytes(*time))).filter(|ends| ends.0 >= 0);
            }
        }
    }
}
