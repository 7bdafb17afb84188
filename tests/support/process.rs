//! Runs a program with a time limit and captures its output.

use std::io::{Read, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// The result of a program.
pub struct Finished {
    /// The exit status was 0.
    pub succeeded: bool,
    /// The exit status, or `None` after a signal.
    pub code: Option<i32>,
    /// Standard output.
    pub output: String,
    /// Standard error, followed by the reason if the program was killed.
    pub errors: String,
}

impl Finished {
    /// Returns the standard output; panics if the program failed.
    pub fn expect_success(self, what: &str) -> String {
        assert!(self.succeeded, "{what} failed\n--- output\n{}\n--- errors\n{}", self.output, self.errors);
        self.output
    }
}

/// Runs the command with `input` on standard input, and kills it after the timeout.
pub fn run(command: &mut Command, input: &[u8], timeout: Duration) -> Finished {
    let began = Instant::now();
    let deadline = began + timeout;
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap_or_else(|error| panic!("could not start {command:?}: {error}"));
    let mut standard_input = child.stdin.take().expect("standard input is piped");
    let input = input.to_vec();
    // In a separate thread, because the program may block on its output before it has read all of the input.
    std::thread::spawn(move || {
        let _ = standard_input.write_all(&input);
    });
    let output = collect(child.stdout.take().expect("standard output is piped"));
    let errors = collect(child.stderr.take().expect("standard error is piped"));
    let mut timed_out = false;
    let mut text_of = |receiver: mpsc::Receiver<String>| {
        receiver.recv_timeout(deadline.saturating_duration_since(Instant::now())).unwrap_or_else(|_| {
            timed_out = true;
            let _ = child.kill();
            receiver.recv_timeout(Duration::from_secs(5)).unwrap_or_default()
        })
    };
    let output = text_of(output);
    let mut errors = text_of(errors);
    let status = child.wait().expect("a child can be awaited");
    if timed_out {
        errors.push_str(&format!("\nkilled after {timeout:?}"));
    } else if began.elapsed() > timeout / 2 {
        report_little_margin(began.elapsed(), timeout);
    }
    Finished { succeeded: status.success() && !timed_out, code: status.code(), output, errors }
}

/// Whether the program exists and succeeds with these arguments.
pub fn works(program: &str, arguments: &[&str]) -> bool {
    Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

/// Names a test that a slower machine would fail. The test runner would hide the output of `eprintln!`.
fn report_little_margin(taken: Duration, limit: Duration) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    let _ = writeln!(std::io::stderr(), "warning: a program of {test} took {taken:.0?} of its {limit:?}");
}

fn collect(mut from: impl Read + Send + 'static) -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        let _ = from.read_to_end(&mut bytes);
        let _ = sender.send(String::from_utf8_lossy(&bytes).into_owned());
    });
    receiver
}
