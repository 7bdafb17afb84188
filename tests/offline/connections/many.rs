//! Thousands of connections from two processes. Half of them are silent, slow or broken, and the broker serves the other half.
//!
//! By default, there are some hundreds; `KLAMM_TEST_CONNECTIONS` sets their number. The second process is this test program
//! again: it runs [`a_second_process_opens_connections`], which does nothing otherwise.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::net::sockopt::set_socket_linger;

use crate::connections::pipelining::API_VERSIONS;
use crate::connections::{call, connect, raise_descriptor_limit};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_at};
use crate::support::vitals::{descriptors, memory, observe};

/// Passes the broker's address and the number of connections to the second process.
const TASK: &str = "KLAMM_TEST_SECOND_PROCESS";
/// The number of requests on each served connection.
const ROUNDS: usize = 5;

/// The connections of one process.
struct Connections {
    served: Vec<TcpStream>,
    /// These never send a byte.
    silent: Vec<TcpStream>,
    /// These send one byte of a request in each round.
    slow: Vec<TcpStream>,
    /// These send half a request and close. Each round replaces them.
    cut: Vec<TcpStream>,
    address: String,
}

impl Connections {
    /// Opens `count` connections, half of which send complete requests.
    fn open(address: &str, count: usize) -> Connections {
        let some = |count: usize| (0..count).map(|_| connect(address)).collect::<Vec<_>>();
        let third = count / 6;
        let (served, silent, slow) = (some(count - 3 * third), some(third), some(third));
        let mut connections = Connections { served, silent, slow, cut: Vec::new(), address: address.to_owned() };
        connections.cut = connections.open_with_half_a_request(third);
        connections.send_requests();
        connections
    }

    fn count(&self) -> usize {
        self.served.len() + self.silent.len() + self.slow.len() + self.cut.len()
    }

    fn open_with_half_a_request(&self, count: usize) -> Vec<TcpStream> {
        let one = || {
            let mut stream = connect(&self.address);
            set_socket_linger(&stream, Some(Duration::ZERO)).expect("the linger time can be set");
            stream.write_all(&API_VERSIONS[..9]).expect("the socket accepts half a request");
            stream
        };
        (0..count).map(|_| one()).collect()
    }

    /// Sends a request on each served connection. Returns the longest latency.
    fn send_requests(&mut self) -> Duration {
        let mut asked = Vec::with_capacity(self.served.len());
        for stream in &mut self.served {
            asked.push(Instant::now());
            stream.write_all(API_VERSIONS).expect("the socket accepts a request");
        }
        let mut longest = Duration::ZERO;
        for (stream, asked) in self.served.iter_mut().zip(asked) {
            read_answer(stream);
            longest = longest.max(asked.elapsed());
        }
        longest
    }

    /// Runs one round on all connections. Returns the longest latency.
    fn round(&mut self, round: usize) -> Duration {
        let at = round % API_VERSIONS.len();
        for stream in &mut self.slow {
            stream.write_all(&API_VERSIONS[at..=at]).expect("the socket accepts a byte");
        }
        let count = self.cut.len();
        self.cut.clear();
        let longest = self.send_requests();
        self.cut = self.open_with_half_a_request(count);
        longest
    }
}

/// Reads the response to [`API_VERSIONS`].
pub fn read_answer(stream: &mut TcpStream) {
    let mut length = [0; 4];
    stream.read_exact(&mut length).expect("the broker responds");
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut answer).expect("the response is complete");
    assert_eq!(answer[..4], [0, 0, 0, 9], "the response has the request's correlation id");
}

/// The process that opens the other half of the connections. It runs a round for each line on its input, and then prints a line.
struct SecondProcess(Child, BufReader<std::process::ChildStdout>);

impl SecondProcess {
    fn start(address: &str, count: usize) -> SecondProcess {
        let program = std::env::current_exe().expect("this program has a path");
        let mut command = Command::new(program);
        command.args(["--ignored", "--exact", "connections::many::a_second_process_opens_connections", "--nocapture"]);
        command.env(TASK, format!("{address} {count}")).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("this program can be started");
        let output = BufReader::new(child.stdout.take().expect("stdout is piped"));
        let mut second = SecondProcess(child, output);
        second.read_number("open");
        second
    }

    fn begin(&mut self) {
        writeln!(self.0.stdin.as_mut().expect("stdin is piped"), "round").expect("the process reads its input");
    }

    /// Waits for a line that starts with `word`, and returns its number.
    fn read_number(&mut self, word: &str) -> u64 {
        loop {
            let mut line = String::new();
            assert!(
                self.1.read_line(&mut line).expect("the output is text") > 0,
                "the process ended before it printed '{word}'"
            );
            if let Some(number) = line.trim().strip_prefix(word) {
                return number.trim().parse().expect("a number");
            }
        }
    }
}

impl Drop for SecondProcess {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "another test starts it as a process"]
fn a_second_process_opens_connections() {
    let task = std::env::var(TASK).expect("the other test sets it");
    let (address, count) = task.split_once(' ').expect("address and number");
    raise_descriptor_limit();
    let mut connections = Connections::open(address, count.parse().expect("a number"));
    println!("\nopen {}", connections.count());
    for (round, line) in std::io::stdin().lines().enumerate() {
        line.expect("the input is text");
        println!("done {}", connections.round(round).as_millis());
    }
}

#[test]
fn half_of_thousands_of_connections_is_served_while_the_others_are_silent_slow_or_broken() {
    /// Limit for a connection that sent nothing or half a frame. An unoptimized build needs about 7 KiB.
    const BYTES_EACH_MAX: i64 = 10 << 10;
    let count: usize =
        std::env::var("KLAMM_TEST_CONNECTIONS").map_or(600, |n| n.parse().expect("KLAMM_TEST_CONNECTIONS"));
    raise_descriptor_limit();
    let broker = Broker::start_with_one_heap();
    let process_id = broker.process_id();
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    produce_at(&mut client, &topic, 0, Batch::of(&["x"]).build(), 0);
    let (before, open_before) = (memory(process_id), descriptors(process_id));
    let began = Instant::now();
    let mut second = SecondProcess::start(broker.address(), count / 2);
    let mut first = Connections::open(broker.address(), count - count / 2);
    let opened = began.elapsed();
    let open = observe(|| descriptors(process_id), |open| *open >= open_before + count) - open_before;
    assert!(open >= count, "{open} of {count} are open at once");
    let at_rest = memory(process_id);
    let (mut longest, mut slowest_produce, mut produced) = (Duration::ZERO, Duration::ZERO, 1);
    for round in 0..ROUNDS {
        second.begin();
        longest = longest.max(first.round(round));
        longest = longest.max(Duration::from_millis(second.read_number("done")));
        for _ in 0..20 {
            let asked = Instant::now();
            produce_at(&mut client, &topic, 0, Batch::of(&["x"]).build(), produced);
            (produced, slowest_produce) = (produced + 1, slowest_produce.max(asked.elapsed()));
        }
    }
    let after = memory(process_id);
    let each = |m: &crate::support::vitals::Memory| (m.anonymous - before.anonymous) / count as i64;
    println!(
        "{open} connections of two processes, opened and half of them answered in {opened:?}; {} bytes each at rest, {} after {ROUNDS} \
         rounds, peak {} MiB resident; longest answer to {} at once {longest:?}, slowest of {} produces {slowest_produce:?}",
        each(&at_rest),
        each(&after),
        after.resident_peak >> 20,
        first.served.len() * 2,
        produced - 1,
    );
    assert!(each(&after) < BYTES_EACH_MAX, "{before:?} {after:?}");
    assert!(
        longest < Duration::from_secs(5) && slowest_produce < Duration::from_secs(2),
        "{longest:?} {slowest_produce:?}"
    );
    // A slow connection gets its response once its request is complete.
    for stream in &mut first.slow {
        stream.write_all(&API_VERSIONS[ROUNDS..]).expect("the socket accepts the rest");
        read_answer(stream);
    }
    drop((first, second));
    let left = observe(|| descriptors(process_id), |open| *open <= open_before);
    assert!(left <= open_before, "{left} descriptors, {open_before} before");
    call(&mut client);
}
