//! A client program that runs until its standard input ends. Its lines `done N` count the acknowledged records; all other lines are its
//! result.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::support::wait_until_within;

pub struct Worker {
    process: Child,
    done: Arc<AtomicU64>,
    /// `None` once the result has been taken.
    reading: Option<JoinHandle<String>>,
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if let Some(reading) = self.reading.take().filter(|_| std::thread::panicking()) {
            println!("--- output of the client\n{}---", reading.join().unwrap_or_default());
        }
    }
}

impl Worker {
    pub fn start(command: &mut Command) -> Worker {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = command.spawn().expect("the client can be started");
        let done = Arc::new(AtomicU64::new(0));
        let (output, counted) = (process.stdout.take().expect("standard output is piped"), done.clone());
        let reading = std::thread::spawn(move || {
            let mut others = String::new();
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                match line.strip_prefix("done ").and_then(|count| count.parse().ok()) {
                    Some(count) => counted.store(count, Relaxed),
                    None => others += &format!("{line}\n"),
                }
            }
            others
        });
        Worker { process, done, reading: Some(reading) }
    }

    /// Waits until more than `by` further records are acknowledged.
    #[track_caller]
    pub fn expect_progress(&self, by: u64, timeout: Duration) {
        let before = self.done.load(Relaxed);
        wait_until_within(timeout, "the client makes progress", || self.done.load(Relaxed) > before + by);
    }

    pub fn is_running(&mut self) -> bool {
        self.process.try_wait().expect("the client can be awaited").is_none()
    }

    /// Ends the program like a crash.
    pub fn kill(mut self) {
        self.process.kill().expect("the client can be killed");
        self.process.wait().expect("the client can be awaited");
    }

    /// Ends the program and returns its result.
    #[track_caller]
    pub fn finish(mut self) -> String {
        drop(self.process.stdin.take());
        let result = self.reading.take().expect("it ends only once").join().expect("the reading thread does not panic");
        let status = self.process.wait().expect("the client can be awaited");
        assert!(status.success(), "{result}");
        result
    }
}
