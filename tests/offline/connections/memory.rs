//! Memory and descriptors that connections use: idle ones, half-sent frames, unread responses, and long polls whose clients have
//! left.

use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

use kafka_protocol::messages::ProduceResponse;

use crate::connections::{call, connect, raise_descriptor_limit};
use crate::support::batch::{Batch, ZSTD};
use crate::support::broker::Broker;
use crate::support::raw::{Client, decode_response};
use crate::support::requests::{Topic, fetch_request, metadata_request, produce_at, produce_request};
use crate::support::vitals::{descriptors, memory, observe};
use crate::support::wait_until;

const MIB: i64 = 1 << 20;

#[test]
fn an_idle_connection_costs_less_than_16_kib() {
    const COUNT: i64 = 1000;
    raise_descriptor_limit();
    let broker = Broker::start_ours(&[]);
    let mut client = Client::connect(broker.address());
    call(&mut client);
    let before = memory(broker.process_id());
    let mut idle: Vec<Client> = (0..COUNT).map(|_| Client::connect(broker.address())).collect();
    idle.iter_mut().for_each(call);
    let after = memory(broker.process_id());
    let each = (after.anonymous - before.anonymous) / COUNT;
    println!("{each} bytes for each of {COUNT} idle connections");
    assert!(each < 16 << 10, "{each}");
    idle.iter_mut().for_each(call);
}

#[test]
fn half_sent_frames_stay_within_the_budget_and_release_it_when_closed() {
    const FRAME_BYTES: usize = 4 << 20;
    const BUDGET_BYTES: i64 = 8 * MIB;
    /// Memory outside the budget: 8 KiB and some state for each connection, and the buffers of the healthy client.
    const BESIDES_BYTES: i64 = 8 * MIB;
    let broker = Broker::start_ours(&["socket.request.max.bytes=4194304", "queued.max.request.bytes=8388608"]);
    let process_id = broker.process_id();
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let before = memory(process_id);
    let mut half = (FRAME_BYTES as u32).to_be_bytes().to_vec();
    half.resize(FRAME_BYTES / 2, 0);
    // The sockets hold the bytes that the broker does not read: writes must not block.
    let greedy: Vec<TcpStream> = (0..120)
        .map(|_| {
            let mut stream = connect(broker.address());
            stream.set_nonblocking(true).expect("the socket can be non-blocking");
            let _ = stream.write(&half);
            stream
        })
        .collect();
    // Requests that arrive whole are always served.
    for offset in 0..50 {
        produce_at(&mut client, &topic, 0, Batch::of(&["x"]).build(), offset);
        for mut stream in &greedy {
            let _ = stream.write(&half[4..32 << 10]);
        }
    }
    let during = memory(process_id);
    println!(
        "{} KiB for 120 half-sent frames of 4 MiB, budget 8 MiB; peak {} KiB",
        (during.anonymous - before.anonymous) >> 10,
        (during.resident_peak - before.resident) >> 10
    );
    assert!(during.anonymous - before.anonymous < BUDGET_BYTES + BESIDES_BYTES, "{before:?} {during:?}");
    // The start of a request after a Fetch waits for the budget. The Fetch itself does not.
    let mut polling = Client::connect(broker.address());
    let part = polling.frame(&metadata_request(&[&topic.name]), 12);
    let mut poll = polling.frame(&fetch_request(12, &topic, &[(0, 50)]).with_max_wait_ms(50).with_min_bytes(1), 12);
    poll.extend_from_slice(&part[..20]);
    polling.send_bytes(&poll);
    assert!(polling.receive_frame().is_some());
    // This request must wait for the budget, because it arrives in two parts.
    let mut waiting = Client::connect(broker.address());
    let frame = waiting.frame(&metadata_request(&[&topic.name]), 12);
    waiting.send_bytes(&frame[..20]);
    call(&mut client);
    waiting.send_bytes(&frame[20..]);
    drop(greedy);
    assert!(waiting.receive_frame().is_some());
    // The workers keep some of their grown buffers: at most four of 4 MiB each.
    let workers = std::thread::available_parallelism().map_or(2, usize::from).max(2);
    let buffers = 16 * MIB * workers as i64;
    let after = observe(|| memory(process_id), |m| m.anonymous - before.anonymous < buffers + BESIDES_BYTES);
    println!("{} KiB after they are closed", (after.anonymous - before.anonymous) >> 10);
    assert!(after.anonymous - before.anonymous < buffers + BESIDES_BYTES, "{before:?} {after:?}");
}

#[test]
fn a_response_that_waits_for_a_sync_does_not_wait_for_memory_for_the_next_request() {
    const FRAME_BYTES: usize = 4 << 20;
    let broker = Broker::start_ours(&["socket.request.max.bytes=4194304", "queued.max.request.bytes=4194304"]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[("flush.messages", "1")]);
    produce_at(&mut client, &topic, 0, Batch::of(&["x"]).build(), 0);
    // One frame takes the whole budget for as long as it may while others wait: at least five seconds.
    let mut greedy = connect(broker.address());
    greedy.write_all(&(FRAME_BYTES as u32).to_be_bytes()).expect("the socket accepts a length");
    for (offset, behind) in [(1, 1 << 20), (2, 1 << 10)] {
        let mut producer = Client::connect(broker.address());
        let mut frames = producer.frame(&produce_request(9, &topic, &[(0, Batch::of(&["x"]).build())]), 9);
        // The start of another request follows. The broker stops reading a large one until there is memory, and does not wait for
        // a small one.
        frames.extend((behind as u32).to_be_bytes());
        frames.extend([0; 100]);
        call(&mut client);
        let asked = std::time::Instant::now();
        producer.send_bytes(&frames);
        let frame = producer.receive_frame().expect("the broker responds");
        let (_, answer) = decode_response::<ProduceResponse>(frame, 9);
        assert_eq!(answer.responses[0].partition_responses[0].base_offset, offset);
        assert!(asked.elapsed() < Duration::from_secs(3), "the response took {:?}", asked.elapsed());
    }
    drop(greedy);
}

#[test]
fn unread_responses_do_not_accumulate() {
    let broker = Broker::start_ours(&[]);
    let process_id = broker.process_id();
    let mut client = Client::connect(broker.address());
    // The response to a request of 40 bytes has 100 KB.
    let topic = Topic::create(&mut client, 500, &[]);
    let before = memory(process_id);
    let question = client.frame(&metadata_request(&[&topic.name]), 12);
    let questions = question.repeat(8000);
    let stuck: Vec<TcpStream> = (0..4)
        .map(|_| {
            let mut stream = connect(broker.address());
            stream.set_nonblocking(true).expect("the socket can be non-blocking");
            let _ = stream.write(&questions);
            stream
        })
        .collect();
    wait_until("the broker has begun to respond", || stuck.iter().all(|stream| stream.peek(&mut [0]).is_ok()));
    // The memory must not grow in this time.
    for _ in 0..20 {
        call(&mut client);
        std::thread::sleep(Duration::from_millis(20));
    }
    let during = memory(process_id);
    println!("{} KiB for 4 × 8000 unread responses", (during.anonymous - before.anonymous) >> 10);
    assert!(during.resident_peak - before.resident < 24 * MIB, "{before:?} {during:?}");
    drop(stuck);
}

#[test]
fn the_broker_stops_reading_from_a_client_that_does_not_read_and_loses_nothing() {
    /// Limit for the requests and responses in the socket buffers of both sides.
    const TAKEN_BYTES_MAX: usize = 32 << 20;
    let broker = Broker::start_ours(&[]);
    let process_id = broker.process_id();
    let mut client = Client::connect(broker.address());
    call(&mut client);
    let before = memory(process_id);
    let mut stuck = connect(broker.address());
    // Each request in this buffer must be answered at the end.
    rustix::net::sockopt::set_socket_send_buffer_size(&stuck, 64 << 10).expect("the buffer can be set");
    stuck.set_nonblocking(true).expect("the socket can be non-blocking");
    let questions = crate::connections::pipelining::API_VERSIONS.repeat(1000);
    let (mut taken, mut refused) = (0, 0);
    // After this many failed writes, the broker has stopped reading. Other clients are served meanwhile.
    while refused < 100 && taken < 2 * TAKEN_BYTES_MAX {
        match stuck.write(&questions[taken % questions.len()..]) {
            Ok(count) => (taken, refused) = (taken + count, 0),
            Err(_) => {
                refused += 1;
                call(&mut client);
                std::thread::sleep(Duration::from_millis(5));
            }
        }
    }
    let during = memory(process_id);
    println!(
        "{} KiB of requests accepted, {} KiB more memory",
        taken >> 10,
        (during.anonymous - before.anonymous) >> 10
    );
    assert!(taken < TAKEN_BYTES_MAX, "the broker accepted {taken} bytes from a client that does not read");
    assert!(during.anonymous - before.anonymous < 4 * MIB, "{before:?} {during:?}");
    // When the client reads again, it gets all responses in order.
    stuck.set_nonblocking(false).expect("the socket can be blocking");
    let size = crate::connections::pipelining::API_VERSIONS.len();
    let rest = (size - taken % size) % size;
    let mut writer = stuck.try_clone().expect("the socket can be cloned");
    let ending = std::thread::spawn(move || {
        writer
            .write_all(&crate::connections::pipelining::API_VERSIONS[size - rest..])
            .expect("the socket accepts the rest");
    });
    for _ in 0..(taken + rest) / size {
        crate::connections::many::read_answer(&mut stuck);
    }
    ending.join().expect("all requests were sent");
}

#[test]
fn a_long_poll_ends_with_its_connection() {
    const ROUNDS: usize = 75;
    /// On a busy machine, some workers may get their first connections, and the memory that they keep, only after some rounds.
    const WARM: usize = 30;
    const EACH: usize = 100;
    let broker = Broker::start_ours(&[]);
    let process_id = broker.process_id();
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 3, &[]);
    let poll = fetch_request(12, &topic, &[(0, 0), (1, 0), (2, 0)]).with_max_wait_ms(600_000).with_min_bytes(1);
    let frame = client.frame(&poll, 12);
    let open = descriptors(process_id);
    let round = || {
        let polls: Vec<_> = (0..EACH)
            .map(|_| {
                let mut stream = connect(broker.address());
                stream.write_all(&frame).expect("the socket accepts a frame");
                stream
            })
            .collect();
        observe(|| descriptors(process_id), |seen| *seen >= open + EACH);
        drop(polls);
        assert!(observe(|| descriptors(process_id), |seen| *seen <= open) <= open, "all connections are closed");
    };
    (0..WARM).for_each(|_| round());
    let before = memory(process_id);
    (WARM..ROUNDS).for_each(|_| round());
    let after = memory(process_id);
    println!("{} KiB more after {} long polls", (after.anonymous - before.anonymous) >> 10, (ROUNDS - WARM) * EACH);
    assert!(after.anonymous - before.anonymous < MIB, "{before:?} {after:?}");
    produce_at(&mut client, &topic, 0, Batch::of(&["x"]).build(), 0);
}

#[test]
fn a_long_poll_followed_by_more_requests_ends_with_its_connection_too() {
    let broker = Broker::start_ours(&["connections.max.idle.ms=500"]);
    let process_id = broker.process_id();
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let frame = client.frame(&fetch_request(12, &topic, &[(0, 0)]).with_max_wait_ms(i32::MAX).with_min_bytes(1), 12);
    let open = descriptors(process_id);
    let mut polls: Vec<_> = (0..50).map(|_| connect(broker.address())).collect();
    polls.iter_mut().for_each(|stream| stream.write_all(&frame).expect("the socket accepts a frame"));
    observe(|| descriptors(process_id), |seen| *seen >= open + 50);
    call(&mut client);
    // These bytes stay in the socket after the Fetch, so the broker cannot read the end of the connection.
    polls.iter_mut().for_each(|stream| {
        stream.write_all(crate::connections::pipelining::API_VERSIONS).expect("the socket accepts a frame")
    });
    drop(polls);
    // The observing client is idle by then, too.
    assert!(observe(|| descriptors(process_id), |seen| *seen <= open) <= open, "all connections are closed");
}

#[test]
fn recompression_of_a_small_frame_holds_only_a_few_of_its_large_results_at_once() {
    const BATCHES: i32 = 100;
    /// 8 MiB of results and one more, each of which may use twice its size while it grows, and the file's mapped blocks.
    const BESIDES_BYTES: i64 = 32 * MIB;
    let broker = Broker::start_ours(&["compression.type=uncompressed"]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, BATCHES, &[]);
    let sent = Batch::of(&["x".repeat(1_000_000).as_str()]).with_attributes(ZSTD).build();
    assert!(sent.len() < 1000);
    let before = memory(broker.process_id());
    let parts: Vec<_> = (0..BATCHES).map(|partition| (partition, sent.clone())).collect();
    client.send(&produce_request(9, &topic, &parts), 9);
    let mut most = 0;
    let answered = std::thread::scope(|scope| {
        let answer = scope.spawn(|| client.receive::<kafka_protocol::messages::ProduceRequest>(9));
        while !answer.is_finished() {
            most = most.max(memory(broker.process_id()).anonymous - before.anonymous);
        }
        answer.join().expect("the broker responds")
    });
    let codes = answered.responses[0].partition_responses.iter().map(|each| each.error_code);
    assert_eq!(codes.filter(|code| *code == 0).count(), BATCHES as usize);
    println!("at most {most} bytes");
    assert!(most < BESIDES_BYTES, "{most}");
}
