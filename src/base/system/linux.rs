//! Linux, apart from its [fast paths](super::fast_paths).

#![allow(unsafe_code)]

#[cfg(feature = "cli")]
use super::values::ServiceState;
use super::values::Usage;
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};
use std::fs;
use std::path::Path;
use std::sync::LazyLock;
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

/// The lowest memory limit of this process's cgroup and its parents, when it was first asked.
pub fn memory_limit() -> Option<u64> {
    static LIMIT: LazyLock<Option<u64>> =
        LazyLock::new(|| cgroup_limit(&fs::read_to_string("/proc/self/cgroup").ok()?, Path::new("/sys/fs/cgroup")));
    *LIMIT
}

/// A container may see only its own cgroup, at the root, although `cgroups` has the host's path.
fn cgroup_limit(cgroups: &str, root: &Path) -> Option<u64> {
    /// Version 1 shows no limit as a number near 2^63.
    const UNLIMITED_MIN: u64 = 1 << 60;
    let mut files = Vec::new();
    for (controllers, path) in cgroups.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/")) {
        let (root, name) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            "memory" => (root.join("memory"), "memory.limit_in_bytes"),
            _ => continue,
        };
        files.extend(Path::new(path).ancestors().map(|cgroup| root.join(cgroup).join(name)));
    }
    let limits = files.iter().filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok());
    limits.filter(|bytes| *bytes < UNLIMITED_MIN).min()
}

/// The resources that this process uses; `None` if the system does not report them.
pub fn process_usage() -> Option<Usage> {
    let [stat, io, machine] = ["/proc/self/stat", "/proc/self/io", "/proc/stat"].map(fs::read);
    let (stat, io, machine) = (stat.ok()?, io.ok()?, machine.ok()?);
    let ticks = clock_ticks_per_second() as f64;
    Some(Usage {
        open_files: open_files()?,
        open_files_max: getrlimit(Resource::Nofile).current,
        resident_bytes: stat_field(&stat, 24)? * page_size() as u64,
        processor_seconds: (stat_field(&stat, 14)? + stat_field(&stat, 15)?) as f64 / ticks,
        started_at_seconds: line_value(&machine, "btime ")? as f64 + stat_field(&stat, 22)? as f64 / ticks,
        disk_read_bytes: line_value(&io, "read_bytes: ")?,
        disk_written_bytes: line_value(&io, "write_bytes: ")?,
    })
}

fn open_files() -> Option<u64> {
    const DESCRIPTORS: &str = "/proc/self/fd";
    // Since Linux 6.2, the size is the count.
    match fs::metadata(DESCRIPTORS).ok()?.len() {
        0 => Some(fs::read_dir(DESCRIPTORS).ok()?.count() as u64),
        count => Some(count),
    }
}

/// The field with this number in `proc_pid_stat(5)`. The second is the program's name in parentheses, which can contain any byte.
fn stat_field(stat: &[u8], number: usize) -> Option<u64> {
    let after_name = stat.rsplit(|byte| *byte == b')').next()?;
    str::from_utf8(after_name).ok()?.split_ascii_whitespace().nth(number - 3)?.parse().ok()
}

/// The number on the line that starts with `label`.
fn line_value(text: &[u8], label: &str) -> Option<u64> {
    str::from_utf8(text).ok()?.lines().find_map(|line| line.strip_prefix(label))?.parse().ok()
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::UNIX_EPOCH;

    #[test]
    fn the_usage_of_this_process_is_plausible() {
        let (usage, now) = (process_usage().unwrap(), UNIX_EPOCH.elapsed().unwrap().as_secs_f64());
        assert!((now - 3600.0..now + 2.0).contains(&usage.started_at_seconds), "{usage:?}");
        assert!(usage.open_files >= 3 && usage.open_files_max > Some(usage.open_files), "{usage:?}");
        assert!((1 << 20..1 << 33).contains(&usage.resident_bytes), "{usage:?}");
    }

    #[test]
    fn the_memory_limit_is_the_lowest_of_a_cgroup_and_its_parents() {
        let root = tempfile::tempdir().unwrap();
        let limit_with = |file: &str, limit: &str, cgroups: &str| {
            fs::create_dir_all(root.path().join(file).parent().unwrap()).unwrap();
            fs::write(root.path().join(file), limit).unwrap();
            cgroup_limit(cgroups, root.path())
        };
        assert_eq!(limit_with("pod/app/memory.max", "max\n", "0::/pod/app\n"), None);
        assert_eq!(limit_with("pod/memory.max", "900\n", "0::/pod/app\n"), Some(900));
        assert_eq!(limit_with("memory.max", "800\n", "0::/\n"), Some(800));
        let old = "5:cpu,cpuacct:/docker/1\n4:memory:/docker/1\n";
        assert_eq!(limit_with("memory/memory.limit_in_bytes", "9223372036854771712\n", old), None);
        assert_eq!(limit_with("memory/memory.limit_in_bytes", "700\n", old), Some(700));
    }

    #[test]
    fn the_name_of_the_program_does_not_shift_the_fields() {
        assert_eq!(stat_field(b"7 (a) 9 \xff) S 41 42\n", 5), Some(42));
    }
}
