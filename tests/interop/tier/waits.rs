//! Waits for work on the bucket. It takes whole intervals, in which frequent checks would cost more CPU time than the work.

use std::time::Duration;

use crate::support::raw::Client;
use crate::support::requests::Topic;
use crate::support::tiered::{EARLIEST_LOCAL, list_offset};
use crate::support::wait_until_within;

pub const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(50);

#[track_caller]
pub fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    wait_until_within(TIMEOUT, what, || {
        let is_done = holds();
        if !is_done {
            std::thread::sleep(PAUSE);
        }
        is_done
    });
}

/// Waits until the leader's disk has no record of partition 0 before this offset.
#[track_caller]
pub fn wait_until_offloaded(client: &mut Client, topic: &Topic, offset: i64) {
    wait_until(&format!("{} is offloaded up to offset {offset}", topic.name.as_str()), || {
        list_offset(client, topic, 0, EARLIEST_LOCAL).is_ok_and(|start| start >= offset)
    });
}
