//! Go clients: franz-go and sarama. The program in the directory beside this file has their cases.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::external::{kept, require};
use crate::support::broker::Broker;
use crate::support::process::run;

const BUILD_TIMEOUT: Duration = Duration::from_secs(600);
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
fn franz_go_shares_topics_in_a_group_of_the_consumer_protocol() {
    run_with("members");
}

fn run_with(client: &str) {
    let program = program();
    let broker = Broker::start();
    let finished = run(Command::new(program).arg(broker.address()).arg(client), b"", PROGRAM_TIMEOUT);
    println!("{}", finished.expect_success(client));
}

/// Returns the compiled program.
pub fn program() -> PathBuf {
    require("go", "golang-go");
    let source = kept::client_files().join("go");
    let version = run(Command::new("go").arg("version"), b"", PROGRAM_TIMEOUT).expect_success("go version");
    let files = ["go.mod", "go.sum", "main.go", "franz.go", "logins.go", "members.go", "queues.go", "sarama.go"];
    let texts = files.map(|file| std::fs::read_to_string(source.join(file)).expect("the file is in the repository"));
    let folder = kept::folder("go", "exactlyonce", &(version + &texts.concat()), |folder| {
        let packages = folder.parent().expect("the directory is in target");
        let mut build = Command::new("go");
        build.env("GOPATH", packages.join("path")).env("GOCACHE", packages.join("cache"));
        build.arg("-C").arg(&source).args(["build", "-modcacherw", "-o"]).arg(folder);
        run(&mut build, b"", BUILD_TIMEOUT).expect_success("go build");
    });
    folder.join("exactlyonce")
}
