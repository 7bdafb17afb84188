//! Damaged requests against the real program: it keeps running, serves other clients, limits its memory and loses no records.
//!
//! * The `kafka-protocol` crate builds requests of every API in every supported version, and a seed determines their damage. The
//!   test prints the seed, and `KLAMM_TEST_SEED` repeats it. A run takes a few seconds, or as many as `KLAMM_TEST_SECONDS` says.
//! * The broker survives a panic in a connection's task, but the test fails.

#![cfg(target_os = "linux")]

mod each;
mod frames;
mod healthy;
mod mutate;
mod node_frames;
mod share_frames;
mod streams_frames;

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::support::StopOnDrop;
use crate::support::broker::Broker;
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{Topic, metadata_request};
use crate::support::vitals::{Memory, memory, observe};

/// Limit for the growth of the broker's own memory: idle read buffers of the workers (at most 4 × 4 MiB each), fetch sessions (a
/// thousand), topics that damaged requests created, and memory that the allocator keeps.
const GROWTH_MAX_BYTES: i64 = 64 << 20;
/// Damaged requests create no topics, and members that join a group by accident do not wait for others.
const SETTINGS: &[&str] = &["auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=0"];
/// The number of concurrent connections.
const SENDERS: u64 = 4;

fn duration() -> Duration {
    let seconds = std::env::var("KLAMM_TEST_SECONDS").map_or(4, |text| text.parse().expect("KLAMM_TEST_SECONDS"));
    Duration::from_secs(seconds)
}

/// Counts of what was sent and received.
#[derive(Default)]
struct Sent {
    frames: AtomicU64,
    connections: AtomicU64,
    answered_bytes: AtomicU64,
}

/// How a connection is used before it ends.
#[derive(Clone, Copy, Debug)]
enum ConnectionUse {
    /// One frame, then an orderly shutdown.
    Single,
    /// Some frames at once, then an orderly shutdown.
    Pipelined,
    /// Frames and responses until the broker closes the connection.
    Stream,
    /// Some frames and part of another one, then an abrupt end.
    Vanishing,
}

#[test]
fn damaged_requests_close_only_their_connections() {
    let seed = seed();
    let mut broker = Broker::start_ours(SETTINGS);
    let address = broker.address().to_owned();
    let mut client = Client::connect(&address);
    let victim = Topic::create(&mut client, 3, &[]);
    let own = Topic::create(&mut client, 1, &[]);
    let (stop, sent, records) = (AtomicBool::new(false), Sent::default(), AtomicUsize::new(0));
    let has_sent_enough = || sent.frames.load(Ordering::Relaxed) > 1000 && records.load(Ordering::Relaxed) > 50;
    let process_id = broker.process_id();

    let (acknowledged, before, after) = std::thread::scope(|scope| {
        let stops = StopOnDrop(&stop);
        let healthy = scope.spawn(|| healthy::produce_until(&stop, &records, &address, &own));
        for sender in 0..SENDERS {
            let (mut random, address, victim, stop, sent) =
                (Random::new(seed, sender), &address, &victim, &stop, &sent);
            scope.spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    send_damaged_frames(&mut random, address, victim, sent);
                }
            });
        }
        // The broker allocates memory that it keeps in the first moments.
        std::thread::sleep(duration() / 4);
        let before = memory(process_id);
        let end = Instant::now() + duration() * 3 / 4;
        // A busy machine needs longer for the same requests.
        let extension = || if has_sent_enough() { Duration::ZERO } else { Duration::from_secs(30) };
        while Instant::now() < end + extension() && !healthy.is_finished() {
            std::thread::sleep(Duration::from_millis(20));
        }
        let after = memory(process_id);
        drop(stops);
        (healthy.join().expect("the healthy client did not fail"), before, after)
    });

    let (frames, connections) = (sent.frames.load(Ordering::Relaxed), sent.connections.load(Ordering::Relaxed));
    println!(
        "{frames} damaged frames on {connections} connections, {} bytes of responses; healthy: {} records, slowest {:?}",
        sent.answered_bytes.load(Ordering::Relaxed),
        acknowledged.values.len(),
        acknowledged.slowest,
    );
    print_growth(&before, &after);
    assert!(broker.is_running(), "the broker is running");
    assert!(has_sent_enough(), "enough requests were sent");
    assert!(acknowledged.slowest < Duration::from_secs(5));
    expect_no_growth(&before, &after);
    healthy::expect_all(&acknowledged, &address, &own);
    expect_no_panic(&broker);
    // The broker can start again from the data that damaged requests left, and can be stopped.
    broker.kill_and_restart(&[]);
    healthy::expect_all(&acknowledged, broker.address(), &own);
    assert!(broker.stop().0.success());
}

fn print_growth(before: &Memory, after: &Memory) {
    let kib = |bytes: i64| bytes >> 10;
    println!(
        "KiB before and after: RSS {} {}, anonymous {} {}, peak {} {}",
        kib(before.resident),
        kib(after.resident),
        kib(before.anonymous),
        kib(after.anonymous),
        kib(before.resident_peak),
        kib(after.resident_peak),
    );
}

fn expect_no_growth(before: &Memory, after: &Memory) {
    assert!(after.anonymous - before.anonymous < GROWTH_MAX_BYTES, "before {before:?}, after {after:?}");
    // Resident memory includes mapped segments, those of the few records that were accepted.
    assert!(after.resident - before.resident < GROWTH_MAX_BYTES + (16 << 20), "before {before:?}, after {after:?}");
}

fn expect_no_panic(broker: &Broker) {
    let log = broker.log();
    let panics: Vec<&str> = log.lines().filter(|line| line.contains("panicked")).collect();
    assert!(panics.is_empty(), "{panics:#?}");
}

/// Opens one connection, uses it and ends it.
fn send_damaged_frames(random: &mut Random, address: &str, victim: &Topic, sent: &Sent) {
    let manner = *random.pick(&[
        ConnectionUse::Single,
        ConnectionUse::Pipelined,
        ConnectionUse::Stream,
        ConnectionUse::Vanishing,
    ]);
    let mut stream = TcpStream::connect(address).expect("the broker accepts connections");
    stream.set_nodelay(true).expect("TCP_NODELAY can be set");
    stream.set_write_timeout(Some(Duration::from_millis(500))).expect("the timeout can be set");
    sent.connections.fetch_add(1, Ordering::Relaxed);
    let rounds = if matches!(manner, ConnectionUse::Stream) { 1 + random.below(100) } else { 1 };
    for _ in 0..rounds {
        let frames = if matches!(manner, ConnectionUse::Single) { 1 } else { 1 + random.below(30) };
        let mut bytes = Vec::new();
        for _ in 0..frames {
            let (good, other) = (frames::frame(random, victim), frames::frame(random, victim));
            // Valid frames in between, so that the damaged ones arrive while the broker is working.
            bytes.extend(if random.one_in(3) { good } else { mutate::mutate(random, &good, &other) });
        }
        if matches!(manner, ConnectionUse::Vanishing) {
            bytes.truncate(bytes.len() - random.below(bytes.len()));
        }
        sent.frames.fetch_add(frames as u64, Ordering::Relaxed);
        if stream.write_all(&bytes).is_err() {
            return;
        }
        if matches!(manner, ConnectionUse::Stream) && !drain(&mut stream, Duration::from_millis(1), sent) {
            return;
        }
    }
    match manner {
        ConnectionUse::Vanishing => {}
        // A damaged Fetch may wait for days, and a damaged length may announce a megabyte. This limits the wait.
        ConnectionUse::Single | ConnectionUse::Pipelined | ConnectionUse::Stream => {
            let _ = stream.shutdown(Shutdown::Write);
            drain(&mut stream, Duration::from_millis(100), sent);
        }
    }
}

/// Reads until the broker closes the connection (`false`), or until nothing arrives for `patience`.
fn drain(stream: &mut TcpStream, patience: Duration, sent: &Sent) -> bool {
    stream.set_read_timeout(Some(patience)).expect("the timeout can be set");
    let mut buffer = [0; 16 << 10];
    loop {
        match stream.read(&mut buffer) {
            Ok(0) => return false,
            Ok(count) => drop(sent.answered_bytes.fetch_add(count as u64, Ordering::Relaxed)),
            Err(e) => return matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut),
        }
    }
}

#[test]
fn the_undamaged_frame_of_every_api_and_version_gets_a_response() {
    let mut random = Random::new(seed(), 0);
    let broker = Broker::start_ours(&[]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 3, &[]);
    for api in frames::apis_of_brokers() {
        for version in api.versions.clone() {
            // A Produce with `acks=0` has no response, so a request that has one follows.
            let frame = frames::frame_of(&mut random, &topic, api.key, version);
            let mut sender = Client::connect(broker.address());
            sender.send_bytes(&frame);
            sender.send_bytes(&api_versions_frame());
            let answered = sender.receive_frame();
            assert!(answered.is_some() || api.key == klamm::internal::wire::ApiKey::Produce, "{} {version}", api.key);
        }
    }
    expect_no_panic(&broker);
}

/// ApiVersions version 0 with a null client id.
fn api_versions_frame() -> Vec<u8> {
    crate::support::raw::with_length(&[0, 18, 0, 0, 0, 0, 0, 9, 0xff, 0xff])
}

#[test]
fn any_single_byte_of_any_request_may_be_wrong() {
    let mut random = Random::new(seed(), 1);
    let broker = Broker::start_ours(SETTINGS);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 3, &[]);
    let sent = Sent::default();
    for api in frames::apis_of_brokers() {
        for version in [*api.versions.start(), *api.versions.end()] {
            let good = frames::frame_of(&mut random, &topic, api.key, version);
            // Damages some bytes of the header and the body. The other test covers the rest.
            let step = 1 + good.len() / 60;
            for at in (4..good.len()).step_by(step) {
                let mut frame = good.clone();
                frame[at] = *random.pick(&[0, 0x7f, 0x80, 0xff]);
                let mut stream = TcpStream::connect(broker.address()).expect("the broker accepts connections");
                stream.write_all(&frame).expect("the socket accepts a frame");
                stream.write_all(&api_versions_frame()).ok();
                stream.shutdown(Shutdown::Write).ok();
                drain(&mut stream, Duration::from_millis(20), &sent);
            }
        }
        assert_eq!(client.call(&metadata_request(&[&topic.name]), 12).topics[0].error_code, 0, "{}", api.key);
    }
    expect_no_panic(&broker);
}

#[test]
fn frames_that_announce_more_than_they_send_use_no_memory() {
    let broker = Broker::start_ours(&[]);
    let process_id = broker.process_id();
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let before = memory(process_id);
    // As many connections as the request budget admits, and as many again that wait for it.
    let hundred_mib = (100u32 << 20).to_be_bytes();
    let announcing: Vec<TcpStream> = (0..20)
        .map(|_| {
            let mut stream = TcpStream::connect(broker.address()).expect("the broker accepts connections");
            stream.write_all(&hundred_mib).expect("the socket accepts four bytes");
            stream
        })
        .collect();
    for length in [0i32, -1, i32::MIN, (100 << 20) + 1, i32::MAX] {
        let mut bad = Client::connect(broker.address());
        bad.send_bytes(&length.to_be_bytes());
        bad.expect_close();
    }
    assert_eq!(client.call(&metadata_request(&[&topic.name]), 12).topics[0].error_code, 0);
    let during = memory(process_id);
    print_growth(&before, &during);
    assert!(during.anonymous - before.anonymous < 4 << 20, "before {before:?}, during {during:?}");
    drop(announcing);
    expect_no_panic(&broker);
}

#[test]
fn a_frame_full_of_minimal_partitions_uses_a_small_multiple_of_its_size() {
    const FRAME_BYTES: usize = 16 << 20;
    /// The frame in a buffer of up to twice its size, its decoded form, and the response.
    const COST_MAX: i64 = 16;
    let broker = Broker::start_ours(&[]);
    let process_id = broker.process_id();
    for (what, frame) in [
        ("Produce 3", crowded(0, 3, &[&[0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0][..]], 8, FRAME_BYTES)),
        ("Produce 3, without a response", crowded(0, 3, &[&[0xff, 0xff, 0, 0, 0, 0, 0, 0][..]], 8, FRAME_BYTES)),
        ("Fetch 4", crowded(1, 4, &[&[0xff; 4][..], &[0; 13]], 16, FRAME_BYTES)),
        ("Metadata 1", crowded(3, 1, &[], 0, FRAME_BYTES)),
        ("Fetch 4 with a long topic name", long_name(100_000)),
        ("Fetch 4 with very many partitions", long_name(1_000_000)),
        ("ListOffsets 1", crowded(2, 1, &[&[0xff; 4][..]], 12, FRAME_BYTES)),
    ] {
        let before = memory(process_id);
        let mut sender = Client::connect(broker.address());
        sender.send_bytes_that_may_be_refused(&frame);
        let answer = sender.receive_frame();
        drop(sender);
        let peak = memory(process_id).resident_peak;
        println!(
            "{what}: {} MiB of response, peak {} MiB above the {} MiB before",
            answer.as_ref().map_or(0, |answer| answer.len()) >> 20,
            (peak - before.resident) >> 20,
            before.resident >> 20
        );
        assert!(peak - before.resident < COST_MAX * FRAME_BYTES as i64, "{what}");
    }
    expect_no_panic(&broker);
    // The allocator may keep the freed memory of one frame for each worker thread.
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let kept_max = GROWTH_MAX_BYTES + (workers * FRAME_BYTES) as i64;
    let after = observe(|| memory(process_id), |memory| memory.anonymous < kept_max);
    assert!(after.anonymous < kept_max, "{after:?}");
}

/// Returns a Fetch version 4 for this many different partitions of a topic whose name has 32 KiB.
fn long_name(partitions: u32) -> Vec<u8> {
    let mut body = vec![0, 1, 0, 4, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
    body.extend([0; 13]);
    body.extend([0, 0, 0, 1, 0x7f, 0xff]);
    body.resize(body.len() + 0x7fff, b't');
    body.extend(partitions.to_be_bytes());
    for index in 0..partitions {
        body.extend(index.to_be_bytes());
        body.extend([0; 12]);
    }
    crate::support::raw::with_length(&body)
}

/// Returns a frame of about `frame_bytes`: a header, a body that starts with `parts`, and one topic with as many empty partitions
/// of `partition_bytes` as fit. With 0 bytes, it has topics without a name instead.
fn crowded(api: u8, version: u8, parts: &[&[u8]], partition_bytes: usize, frame_bytes: usize) -> Vec<u8> {
    let mut body = vec![0, api, 0, version, 0, 0, 0, 1, 0xff, 0xff];
    parts.iter().for_each(|part| body.extend_from_slice(part));
    let unit = if partition_bytes == 0 {
        2
    } else {
        body.extend([0, 0, 0, 1, 0, 1, b't']);
        partition_bytes
    };
    let count = (frame_bytes - body.len() - 4) / unit;
    body.extend((count as u32).to_be_bytes());
    body.resize(body.len() + count * unit, 0);
    crate::support::raw::with_length(&body)
}
