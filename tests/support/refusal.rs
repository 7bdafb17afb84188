//! A broker that must not start.

use std::io::Read;
use std::path::Path;
use std::process::Stdio;

use super::{broker, wait_until};

/// Checks that a broker refuses to start on this data with exit code 1. Returns the only error message.
pub fn refusal(data: &Path, settings: &[&str]) -> String {
    let mut command = broker::command(data, settings);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.spawn().expect("the broker can be started");
    wait_until("the broker exits", || process.try_wait().expect("the broker can be awaited").is_some());
    let status = process.wait().expect("the broker can be awaited");
    let (mut output, mut errors) = (String::new(), String::new());
    process.stdout.take().expect("the stream is piped").read_to_string(&mut output).expect("the output is text");
    process.stderr.take().expect("the stream is piped").read_to_string(&mut errors).expect("the output is text");
    assert_eq!(status.code(), Some(1), "{errors}");
    assert_eq!(output, "", "the broker printed a ready line");
    let messages: Vec<&str> = errors.lines().filter(|line| line.starts_with("klamm: ")).collect();
    assert!(messages.len() == 1 && !errors.contains("panicked"), "{errors}");
    assert_eq!(errors.lines().last(), Some(messages[0]));
    println!("{}", messages[0]);
    messages[0].to_owned()
}
