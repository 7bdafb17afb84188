//! Linux, apart from its [fast paths](super::fast_paths).

#![allow(unsafe_code)]

#[cfg(feature = "cli")]
use super::values::ServiceState;
use super::values::Usage;
use procfs::process::{LimitValue, Process};
use procfs::{ProcResult, boot_time_secs, page_size, ticks_per_second};
use std::fs;
use std::time::Duration;

/// A file system in memory.
pub const MEMORY_DIRECTORY: Option<&str> = Some("/dev/shm");

/// The time since the machine started, including the time that it was suspended.
///
/// `rustix` has a wrapper, which calls the kernel's shared code in a way of its own and crashes under Valgrind.
pub fn time_since_boot() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes `time` and keeps no pointer to it.
    let result = unsafe { libc::clock_gettime(libc::CLOCK_BOOTTIME, &raw mut time) };
    assert!(result == 0, "Linux provides this clock");
    Duration::new(time.tv_sec.unsigned_abs(), time.tv_nsec.unsigned_abs() as u32)
}

/// The id of this boot; `None` if the system does not provide it.
pub fn boot_id() -> Option<String> {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    Some(id.trim().to_owned()).filter(|id| !id.is_empty())
}

/// The resources that this process uses; `None` if the system does not report them.
pub fn process_usage() -> Option<Usage> {
    read_usage().ok()
}

fn read_usage() -> ProcResult<Usage> {
    let process = Process::myself()?;
    let (stat, io, ticks) = (process.stat()?, process.io()?, ticks_per_second() as f64);
    let open_files_max = match process.limits()?.max_open_files.soft_limit {
        LimitValue::Value(limit) => Some(limit),
        LimitValue::Unlimited => None,
    };
    Ok(Usage {
        open_files: process.fd_count()? as u64,
        open_files_max,
        resident_bytes: stat.rss * page_size(),
        processor_seconds: (stat.utime + stat.stime) as f64 / ticks,
        started_at_seconds: boot_time_secs()? as f64 + stat.starttime as f64 / ticks,
        disk_read_bytes: io.read_bytes,
        disk_written_bytes: io.write_bytes,
    })
}

/// Tells systemd, if it has asked for that.
#[cfg(feature = "cli")]
pub fn notify_service_manager(state: ServiceState<'_>) -> std::io::Result<()> {
    use sd_notify::{NotifyState, notify};
    match state {
        ServiceState::Ready(status) => notify(&[NotifyState::Ready, NotifyState::Status(status)]),
        ServiceState::Alive => notify(&[NotifyState::Watchdog]),
        ServiceState::Stopping => notify(&[NotifyState::Stopping]),
    }
}

/// How often systemd expects [`ServiceState::Alive`].
#[cfg(feature = "cli")]
pub fn watchdog_interval() -> Option<Duration> {
    sd_notify::watchdog_enabled()
}
