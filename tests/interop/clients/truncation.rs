//! A real consumer detects that records were lost (KIP-320).

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use crate::external::python::program_in;
use crate::support::batch::Batch;
use crate::support::files::damage::{before_power_failure, simulate_machine_crash};
use crate::support::raw::Client;
use crate::support::requests::produce_at;

#[test]
fn kip_320_librdkafka_reports_records_lost_in_a_power_failure() {
    let mut command = program_in("confluent-kafka", "confluent_kafka_truncated");
    let (mut broker, topic, log, kept_bytes) = before_power_failure();
    command.args([broker.address(), topic.name.as_str(), "3"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut consumer = command.spawn().expect("the program can be started");
    let mut output = BufReader::new(consumer.stdout.take().expect("the stream is piped")).lines();
    let mut next_line = || output.next().expect("the client prints a line").expect("the line is text");
    assert_eq!(next_line(), "has read 3");

    broker.kill();
    let file = File::options().write(true).open(&log).expect("the segment can be opened");
    file.set_len(kept_bytes).expect("the segment can be cut");
    crate::support::remove_journal(&broker.data());
    simulate_machine_crash(&broker.data());
    broker.start_again_in_place();
    let mut client = Client::connect(broker.address());
    produce_at(&mut client, &topic, 0, Batch::of(&["new", "new", "new", "new"]).build(), 1);
    consumer.stdin.take().expect("the stream is piped").write_all(b"continue\n").expect("the client reads its input");
    let reported = next_line();
    println!("{reported}");
    assert!(reported.contains("log truncation detected at offset 3"), "{reported}");
    assert!(consumer.wait().expect("the client can be awaited").success());
}
