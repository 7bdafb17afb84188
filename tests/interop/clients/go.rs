//! Go clients: franz-go and two releases of sarama. The program in the directory beside this file has their cases.

use std::process::Command;
use std::time::Duration;

use crate::external::audit::Audited;
use crate::external::go::program;
use crate::support::process::run;

const PROGRAM_TIMEOUT: Duration = Duration::from_secs(90);

#[test]
fn franz_go_consumes_transforms_and_produces_exactly_once() {
    run_with("franz-go");
}

#[test]
fn sarama_consumes_transforms_and_produces_exactly_once() {
    run_with("sarama");
}

#[test]
fn sarama_1_38_produces_and_consumes_with_every_codec() {
    run_with("old-sarama");
}

#[test]
fn franz_go_shares_topics_in_a_group_of_the_consumer_protocol() {
    run_with("members");
}

fn run_with(client: &str) {
    let program = program();
    let broker = Audited::start();
    let finished = run(Command::new(program).arg(broker.address()).arg(client), b"", PROGRAM_TIMEOUT);
    println!("{}", finished.expect_success(client));
}
