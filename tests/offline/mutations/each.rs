//! Damaged frames of each API in turn, so that the broker gets each of them whatever happened to the previous one.
//!
//! Each run sends some hundreds for each API; `KLAMM_TEST_FRAMES` sets their number.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use klamm::internal::wire::ApiKey;
use klamm::internal::wire::api::APIS;
use rustix::net::sockopt::set_socket_linger;

use super::{GROWTH_MAX_BYTES, SETTINGS, expect_no_panic, frames, mutate};
use crate::support::broker::Broker;
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{Topic, metadata_request};
use crate::support::vitals::{memory, observe};

const SENDERS: u64 = 2;
/// Some frames get no response: those that are shorter than they announce, long polls, and Produce with `acks=0`. This is the
/// wait for them.
const PATIENCE: Duration = Duration::from_millis(4);

/// The number of frames by their result.
#[derive(Clone, Copy, Debug, Default)]
struct Outcomes {
    answered: usize,
    closed: usize,
    silent: usize,
}

#[test]
fn thousands_of_damaged_frames_of_each_api_close_only_their_connections() {
    let count = std::env::var("KLAMM_TEST_FRAMES").map_or(200, |count| count.parse().expect("KLAMM_TEST_FRAMES"));
    let seed = seed();
    for api in frames::apis_of_brokers() {
        let (began, mut broker) = (Instant::now(), Broker::start_ours(SETTINGS));
        let mut client = Client::connect(broker.address());
        let (victim, own) = (Topic::create(&mut client, 3, &[]), Topic::create(&mut client, 1, &[]));
        let before = memory(broker.process_id());
        let fates = std::thread::scope(|scope| {
            let senders: Vec<_> = (0..SENDERS)
                .map(|sender| {
                    let (random, address) = (Random::new(seed, 100 + sender), broker.address());
                    let (victim, frames) = (&victim, count / SENDERS as usize);
                    scope.spawn(move || send_damaged(random, address, victim, api.key, frames))
                })
                .collect();
            senders.into_iter().map(|sender| sender.join().expect("the sender did not panic")).collect::<Vec<_>>()
        });
        assert!(broker.is_running(), "{}", api.key);
        assert_eq!(client.call(&metadata_request(&[&own.name]), 12).topics[0].error_code, 0, "{}", api.key);
        let grown = |m: &crate::support::vitals::Memory| m.anonymous - before.anonymous;
        let after = observe(|| memory(broker.process_id()), |m| grown(m) < GROWTH_MAX_BYTES);
        let sum = |of: fn(&Outcomes) -> usize| fates.iter().map(of).sum::<usize>();
        println!(
            "{}: {} with a response, {} closed, {} silent in {:?}; {} KiB more",
            api.key,
            sum(|f| f.answered),
            sum(|f| f.closed),
            sum(|f| f.silent),
            began.elapsed(),
            grown(&after) >> 10,
        );
        assert!(grown(&after) < GROWTH_MAX_BYTES, "{}: {before:?} {after:?}", api.key);
        expect_no_panic(&broker);
    }
}

fn send_damaged(mut random: Random, address: &str, victim: &Topic, api: ApiKey, frames: usize) -> Outcomes {
    let versions = &APIS.iter().find(|served| served.key == api).expect("the API is supported").versions;
    let versions: Vec<i16> = versions.clone().collect();
    let (mut fates, mut open) = (Outcomes::default(), None);
    for _ in 0..frames {
        let frame = damaged(&mut random, victim, api, &versions);
        let mut stream = open.take().unwrap_or_else(|| connect(address));
        match stream.write_all(&frame).and_then(|()| read_answer(&mut stream)) {
            Ok(()) => {
                fates.answered += 1;
                open = Some(stream);
            }
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => fates.silent += 1,
            Err(_) => fates.closed += 1,
        }
    }
    fates
}

/// Returns a frame that differs from the valid one.
fn damaged(random: &mut Random, victim: &Topic, api: ApiKey, versions: &[i16]) -> Vec<u8> {
    loop {
        let version = *random.pick(versions);
        let good = frames::frame_of(random, victim, api, version);
        let other = frames::frame_of(random, victim, api, version);
        let bad = mutate::mutate(random, &good, &other);
        if bad != good {
            return bad;
        }
    }
}

/// Connects with a linger time of zero, so that the connection leaves no `TIME_WAIT` state: ports are scarce.
fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).expect("the broker accepts connections");
    set_socket_linger(&stream, Some(Duration::ZERO)).expect("the linger time can be set");
    stream.set_nodelay(true).expect("TCP_NODELAY can be set");
    stream.set_read_timeout(Some(PATIENCE)).expect("the timeout can be set");
    stream.set_write_timeout(Some(Duration::from_millis(500))).expect("the timeout can be set");
    stream
}

fn read_answer(stream: &mut TcpStream) -> std::io::Result<()> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut answer)?;
    stream.set_read_timeout(Some(PATIENCE))
}
