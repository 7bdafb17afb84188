//! Rows for a disk whose syncs take 2 or 10 ms, like a cloud volume. `strace` delays them, in a broker of the row's own.
//!
//! The figures count in the time of one sync: that of a lone request. They do not depend on the machine.

use crate::Result;
use crate::admin::{Admin, commit_frame, commit_outcome};
use crate::frames::{ProduceFrame, produce_answer};
use crate::latency::{self, AppendSpeed};
use crate::link;
use crate::peer::Peer;
use crate::process::new_directory;
use crate::recipes::{self, EARLIER, KLAMM};
use crate::report::Better::{Higher, Lower};
use crate::report::Bound::Value;
use crate::report::Compared::Median;
use crate::report::Figure;
use crate::rows::{Bench, Row, figure, row};
use crate::transactions;
use crate::wire::{BATCH_16K, RECORD_100B};
use std::time::{Duration, Instant};

const TOPIC: &str = "slow";
const TIME: Duration = Duration::from_secs(2);
/// A real client sends its requests one by one, not with one write.
const SEND_TIME: Duration = Duration::from_micros(50);
const FIRST_RECORDS: usize = 20;

pub const ROWS: &[Row] = &[
    row("synced-slow-2", "syncs of 2 ms", FIGURES, |b, p| measure(b, p, Duration::from_millis(2))),
    row("synced-slow-10", "syncs of 10 ms", FIGURES, |b, p| measure(b, p, Duration::from_millis(10))),
];

const FIGURES: &[Figure] = &[
    figure("a lone request", "ms", Lower, Median, &[]),
    figure("5 requests of 16 KB in flight", "per sync", Higher, Median, &[Value(4.0)]),
    figure("16 offset commits in flight", "per sync", Higher, Median, &[Value(8.0)]),
    figure("p50 at 5,000 small requests/s", "syncs", Lower, Median, &[Value(5.0)]),
    figure("a transaction of one record", "syncs", Lower, Median, &[Value(4.2)]),
    figure("a partition's first record", "syncs", Lower, Median, &[Value(3.2)]),
];

fn measure(bench: &mut Bench, of: &Peer, delay: Duration) -> Result<Vec<f64>> {
    // The others wait for no sync.
    if ![KLAMM, EARLIER].contains(&&*of.name) {
        return Ok(Vec::new());
    }
    let (_folder, data) = new_directory(bench)?;
    let peer = &Peer::start(&recipes::with_slow_syncs(of.recipe(), delay), &data)?;
    let mut admin = Admin::connect(peer.address)?;
    admin.create_topic(TOPIC, 1, &[])?;
    admin.commit(TOPIC, TOPIC, 1, 0)?;
    let produce_rate = |content, depth| {
        let frame = ProduceFrame::new(TOPIC, content).patch(0, 0, None).to_vec();
        rate(peer, &frame, depth, |answer| produce_answer(answer).map(drop))
    };
    // The journal has to grow first.
    produce_rate(BATCH_16K, 5)?;
    let sync = 1.0 / produce_rate(RECORD_100B, 1)?;
    let steady = AppendSpeed { content: RECORD_100B, per_second: 5000, time: TIME };
    Ok(vec![
        sync * 1e3,
        produce_rate(BATCH_16K, 5)? * sync,
        rate(peer, &commit_frame(TOPIC, TOPIC, 1, 1)?, 16, commit_outcome)? * sync,
        latency::acknowledgements(peer, TOPIC, &steady)?.quantile(0.5) / 1e6 / sync,
        1.0 / transactions::run(peer, TOPIC, 1, u32::MAX, TIME)?.0.requests_per_second() / sync,
        first_record(peer)?.as_secs_f64() / sync,
    ])
}

/// Responses per second with `depth` requests in flight.
fn rate(peer: &Peer, frame: &[u8], depth: usize, check: impl Fn(&[u8]) -> Result<()>) -> Result<f64> {
    let mut link = peer.connect()?;
    let (begun, mut ready, mut sent, mut answered) = (Instant::now(), Vec::new(), 0, 0);
    while begun.elapsed() < TIME {
        while sent - answered < depth {
            link.send(frame)?;
            sent += 1;
            if depth > 1 {
                std::thread::sleep(SEND_TIME);
            }
        }
        link::wait_for_answers(std::iter::once(&link), &mut ready)?;
        link.fill()?;
        while let Some(answer) = link.next_frame() {
            check(link.bytes(answer))?;
            answered += 1;
        }
    }
    Ok(answered as f64 / begun.elapsed().as_secs_f64())
}

/// The median for several partitions.
fn first_record(peer: &Peer) -> Result<Duration> {
    Admin::connect(peer.address)?.create_topic("first", FIRST_RECORDS, &[])?;
    let mut times = latency::first_records(peer, "first", FIRST_RECORDS)?;
    times.sort_unstable();
    Ok(times[FIRST_RECORDS / 2])
}
