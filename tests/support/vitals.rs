//! Memory, CPU time and file descriptors of a process, read from `/proc`. Source: `proc(5)`.

use std::time::{Duration, Instant};

/// Memory figures of `/proc/PID/status`, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    /// VmRSS: all resident pages, including those of mapped files.
    pub resident: i64,
    /// RssAnon: resident pages that the process allocated and touched.
    pub anonymous: i64,
    /// VmHWM: the highest VmRSS so far.
    pub resident_peak: i64,
}

pub fn memory(process_id: u32) -> Memory {
    let status = std::fs::read_to_string(format!("/proc/{process_id}/status")).expect("the process runs");
    let field = |name: &str| {
        let line = status.lines().find(|line| line.starts_with(name)).expect("the field is there");
        let kilobytes = line.split_whitespace().nth(1).expect("the field has a value");
        kilobytes.parse::<i64>().expect("the value is a number") << 10
    };
    Memory { resident: field("VmRSS:"), anonymous: field("RssAnon:"), resident_peak: field("VmHWM:") }
}

/// CPU time in user and system mode, with a resolution of 10 ms.
pub fn processor_time(process_id: u32) -> Duration {
    let stat = std::fs::read_to_string(format!("/proc/{process_id}/stat")).expect("the process runs");
    // The process name in parentheses may contain spaces. After it, utime and stime are the 12th and 13th fields.
    let (_, fields) = stat.rsplit_once(") ").expect("the name is in parentheses");
    let ticks = |at: usize| fields.split(' ').nth(at).expect("the field is there").parse::<u64>().expect("a number");
    Duration::from_millis((ticks(11) + ticks(12)) * 10)
}

/// The number of open file descriptors, without those that the journal and checkpoints open in the background.
pub fn descriptors(process_id: u32) -> usize {
    let open = std::fs::read_dir(format!("/proc/{process_id}/fd")).expect("the process runs");
    let is_in_background = |target: &std::path::PathBuf| {
        let name = target.file_name().unwrap_or_default().to_string_lossy();
        target.is_dir() || name.starts_with("klamm.") || name.contains("-checkpoint")
    };
    open.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok()).filter(|one| !is_in_background(one)).count()
}

/// Repeats an observation until it is right, for up to 15 seconds, and returns the last one.
pub fn observe<T>(mut look: impl FnMut() -> T, is_right: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + Duration::from_secs(15);
    loop {
        let seen = look();
        if is_right(&seen) || Instant::now() >= deadline {
            return seen;
        }
        std::thread::sleep(Duration::from_millis(2));
    }
}
