//! Makes the disk of a running process slow, with strace.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::external::require;
use crate::support::wait_until;

/// The disk is fast again when this is dropped.
pub struct SlowDisk(Child);

impl SlowDisk {
    /// Each of these system calls, with commas between them, takes `delay` longer.
    pub fn begin(process: u32, calls: &str, delay: Duration) -> SlowDisk {
        require("strace", "strace");
        let slow = format!("inject={calls}:delay_enter={}", delay.as_micros());
        let mut tracer = Command::new("strace");
        tracer.args(["-qq", "-f", "-o", "/dev/null", "-e", &slow, "-p", &process.to_string()]).stderr(Stdio::null());
        SlowDisk(tracer.spawn().expect("strace can be started"))
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        // strace may miss a signal that arrives while it starts.
        wait_until("strace ends", || {
            kill_process(Pid::from_child(&self.0), Signal::INT).expect("the process can be signalled");
            self.0.try_wait().expect("the process can be awaited").is_some()
        });
    }
}
