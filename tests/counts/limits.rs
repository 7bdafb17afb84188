//! The limits for a window of each scenario, beside the counts at the time when they were set.
//!
//! Each limit is so close to its count that one more call, wake-up or allocation in each window exceeds it. The fractions stand
//! for rare work, such as growing files and the runtime's checks of its sockets between tasks.

use crate::scenarios::{self, Target, Window};

/// The limit for one count in a window.
#[derive(Clone, Copy)]
pub struct Limit {
    /// The count when the limit was set.
    pub measured: f64,
    /// The highest accepted count.
    pub most: f64,
}

/// A repeated window of requests, with its limits.
pub struct Scenario {
    pub name: &'static str,
    pub prepare: fn(&Target) -> Window,
    /// The number of windows in one attempt.
    pub windows: u32,
    pub calls: Limit,
    pub wake_ups: Limit,
    pub allocations: Limit,
}

/// Limits for a broker that is idle for a second and a half.
pub const IDLE_WAKE_UPS_MAX: u64 = 2;
pub const IDLE_CALLS_MAX: f64 = 4.0;

const fn scenario(
    name: &'static str,
    prepare: fn(&Target) -> Window,
    windows: u32,
    calls: (f64, f64),
    wake_ups: (f64, f64),
    allocations: (f64, f64),
) -> Scenario {
    const fn limit((measured, most): (f64, f64)) -> Limit {
        Limit { measured, most }
    }
    let (calls, wake_ups, allocations) = (limit(calls), limit(wake_ups), limit(allocations));
    Scenario { name, prepare, windows, calls, wake_ups, allocations }
}

// Each row has (measured, limit) for system calls, wake-ups and allocations.
//
// The three calls in a window of Produce requests are a wait, a read and a write.
#[rustfmt::skip]
pub const SCENARIOS: &[Scenario] = &[
    scenario("produce a record", |b| scenarios::produce(b, 1, 100), 100, (3.03, 3.5), (1.0, 1.4), (6.0, 6.5)),
    scenario("produce a record, 8 in flight", |b| scenarios::produce(b, 8, 100), 100, (3.03, 3.5), (1.0, 1.4), (6.0, 6.5)),
    scenario("produce a record, 64 in flight", |b| scenarios::produce(b, 64, 100), 100, (4.03, 4.5), (1.0, 1.4), (7.0, 7.5)),
    scenario("produce a record to a young log", scenarios::produce_to_a_young_log, 100, (4.03, 4.5), (1.0, 1.4), (7.0, 7.5)),
    scenario("produce 16 KiB, 5 in flight", |b| scenarios::produce(b, 5, 16 << 10), 50, (4.04, 4.8), (1.0, 1.4), (7.0, 7.5)),
    scenario("produce 64 KiB, 8 in flight", |b| scenarios::produce(b, 8, 64 << 10), 20, (8.02, 9.5), (1.0, 2.0), (13.0, 15.0)),
    scenario("produce to 16 partitions", |b| scenarios::produce_to_partitions(b, 16), 100, (3.03, 3.5), (1.0, 1.4), (7.0, 7.5)),
    scenario("produce idempotently, 5 in flight", scenarios::produce_idempotently, 100, (3.03, 3.5), (1.0, 1.4), (7.0, 7.5)),
    scenario("produce durably", scenarios::produce_durably, 100, (13.6, 16.5), (4.7, 6.5), (21.0, 22.5)),
    scenario("commit an offset", scenarios::commit, 100, (3.03, 3.5), (1.0, 1.4), (15.0, 15.5)),
    scenario("fetch 1 MiB", scenarios::fetch, 50, (5.04, 5.5), (1.0, 1.4), (6.0, 6.5)),
    scenario("fetch on in a closed segment", scenarios::fetch_on_in_a_closed_segment, 80, (9.1, 9.6), (1.0, 1.4), (7.0, 7.5)),
    scenario("fetch in a session of 100 partitions", scenarios::fetch_in_session, 100, (3.03, 3.5), (1.0, 1.4), (3.0, 3.5)),
    scenario("a long poll that a record ends", scenarios::long_poll, 100, (8.05, 8.5), (2.0, 2.4), (18.0, 18.5)),
    scenario("a long poll that its time ends", scenarios::empty_poll, 20, (6.15, 6.6), (2.1, 2.5), (11.0, 11.5)),
];
