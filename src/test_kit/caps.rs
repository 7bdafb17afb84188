//! Runs a parser in a test, under caps on its stack, memory and processor time.

use proptest::prelude::*;
use proptest::sample::select;
use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// For a build without optimization. Unlike elapsed time, it hardly depends on the load of the machine.
const PROCESSOR_TIME_MAX: Duration = Duration::from_secs(5);

pub struct Caps {
    pub stack_kib: usize,
    /// At any one time.
    pub memory_mib: u64,
}

impl Caps {
    /// Panics if `work` exceeds the memory or the time. If it exceeds the stack, the process aborts.
    pub fn run(&self, work: impl FnOnce() + Send) -> allocation_counter::AllocationInfo {
        let measure = || {
            let memory = allocation_counter::measure(work);
            (memory, Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap())
        };
        let builder = std::thread::Builder::new().stack_size(self.stack_kib << 10);
        let (memory, time) = std::thread::scope(|scope| builder.spawn_scoped(scope, measure).unwrap().join().unwrap());
        assert!(memory.bytes_max < self.memory_mib << 20, "{memory:?}");
        assert!(time < PROCESSOR_TIME_MAX, "{time:?}");
        memory
    }
}

/// Text of up to seven runs, each of which repeats one of `tokens` by one of `counts`.
pub fn runs_of(tokens: &'static [&'static str], counts: &'static [usize]) -> impl Strategy<Value = String> {
    let run = (select(tokens), select(counts)).prop_map(|(token, count)| token.repeat(count));
    prop::collection::vec(run, 0..8).prop_map(|runs| runs.concat())
}

/// JSON that is deep, wide or has long names, and text that only starts like it.
pub fn hostile_json() -> impl Strategy<Value = String> {
    const PARTS: &[&str] = &["[", "]", "{\"a\":", "}", ",", "\"", "\\", "\\ud800", "9", "e", "-", "null"];
    const ITEMS: &[&str] = &["0,", "-0.0,", "{},", "[[]],", r#"{"a":"b"},"#, "1e300,"];
    const NAMES: &[&str] = &["a", "children", "value", "headers"];
    let levels = select(vec![0_usize, 1, 1, 30, 63, 126, 5000]);
    let valid = (levels, select(NAMES), select(vec![1_usize, 1, 1, 30]), runs_of(ITEMS, &[1, 1, 300]));
    let valid = valid.prop_map(|(levels, name, length, items)| {
        let open = format!("{{\"{}\":[", name.repeat(length));
        format!("{}{items}0{}", open.repeat(levels), "]}".repeat(levels))
    });
    prop_oneof![valid, runs_of(PARTS, &[1, 1, 100, 10_000])]
}
