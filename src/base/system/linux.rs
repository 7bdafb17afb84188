//! Linux, apart from its [fast paths](super::fast_paths).

#![allow(unsafe_code)]

#[cfg(feature = "cli")]
use super::values::ServiceState;
use super::values::Usage;
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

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

/// When a file was created; `None` if its file system does not record that. With musl, `Metadata::created` always fails.
pub fn created_at(path: &Path) -> Option<SystemTime> {
    let found = statx(CWD, path, AtFlags::empty(), StatxFlags::BTIME).ok()?;
    let since_epoch = Duration::new(found.stx_btime.tv_sec.try_into().ok()?, found.stx_btime.tv_nsec);
    StatxFlags::from_bits_retain(found.stx_mask).contains(StatxFlags::BTIME).then(|| UNIX_EPOCH + since_epoch)
}

/// The lowest memory limit of this process's cgroup and its parents, when it was first asked.
pub fn memory_limit() -> Option<u64> {
    static LIMIT: LazyLock<Option<u64>> = LazyLock::new(|| {
        let [cgroups, mounts] = ["/proc/self/cgroup", "/proc/self/mountinfo"].map(fs::read);
        cgroup_limit(&String::from_utf8_lossy(&cgroups.ok()?), &String::from_utf8_lossy(&mounts.ok()?))
    });
    *LIMIT
}

/// Above `memory.high`, the kernel throttles the process. Version 1 also shows the limits of parents that a container cannot see.
fn cgroup_limit(cgroups: &str, mounts: &str) -> Option<u64> {
    /// Version 1 shows no limit as a number near 2^63.
    const UNLIMITED_MIN: u64 = 1 << 60;
    const FILES: [(&str, &str); 4] = [
        ("memory.max", ""),
        ("memory.high", ""),
        ("memory.limit_in_bytes", ""),
        ("memory.stat", "hierarchical_memory_limit "),
    ];
    let directories = mounts.lines().filter_map(|mount| cgroup_directories(cgroups, mount)).flatten();
    let limits = directories
        .flat_map(|directory| FILES.map(|(name, label)| line_value(&fs::read(directory.join(name)).ok()?, label)));
    limits.flatten().filter(|bytes| *bytes < UNLIMITED_MIN).min()
}

/// The directories of this process's cgroup and its parents, if a line of `mountinfo` has the memory controller.
fn cgroup_directories(cgroups: &str, mount: &str) -> Option<Vec<PathBuf>> {
    let has_memory = |names: &str| names.split(',').any(|name| name == "memory");
    let (place, source) = mount.split_once(" - ")?;
    let is_unified = match source.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => true,
        ["cgroup", _, options] if has_memory(options) => false,
        _ => return None,
    };
    let mut paths = place.split(' ').skip(3).map(|path| path.replace("\\040", " ").replace("\\134", "\\"));
    let (root, mount_point) = (paths.next()?, PathBuf::from(paths.next()?));
    let mut own = cgroups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let (_, path) = own.find(|(names, _)| if is_unified { names.is_empty() } else { has_memory(names) })?;
    // A container may see only its own cgroup, although `cgroups` has the host's path.
    let below = Path::new(path).strip_prefix(root).unwrap_or(Path::new(""));
    Some(below.ancestors().map(|cgroup| mount_point.join(cgroup)).collect())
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
        let mount = |from: &str, at: &str, source: &str| {
            format!("30 1 0:26 {from} {}/{at} rw shared:9 - {source}\n", root.path().display())
        };
        let limit_with = |file: &str, limit: &str, cgroups: &str, mounts: &str| {
            fs::create_dir_all(root.path().join(file).parent().unwrap()).unwrap();
            fs::write(root.path().join(file), limit).unwrap();
            cgroup_limit(cgroups, mounts)
        };
        let new = &(mount("/", "etc", "ext4 /dev/sda rw") + &mount("/", "new\\040one", "cgroup2 none rw"));
        assert_eq!(limit_with("new one/pod/app/memory.max", "max\n", "0::/pod/app\n", new), None);
        assert_eq!(limit_with("new one/pod/memory.max", "900\n", "0::/pod/app\n", new), Some(900));
        assert_eq!(limit_with("new one/pod/app/memory.high", "850\n", "0::/pod/app\n", new), Some(850));
        assert_eq!(limit_with("new one/memory.max", "800\n", "0::/\n", new), Some(800));
        let (cgroups, old) =
            ("5:cpu:/\n4:blkio,memory:/docker/1/a\n", &mount("/docker/1", "old", "cgroup none rw,blkio,memory"));
        assert_eq!(limit_with("old/memory.limit_in_bytes", "9223372036854771712\n", cgroups, old), None);
        assert_eq!(limit_with("old/a/memory.limit_in_bytes", "700\n", cgroups, old), Some(700));
        assert_eq!(limit_with("old/memory.stat", "rss 5\nhierarchical_memory_limit 600\n", cgroups, old), Some(600));
        assert_eq!(cgroup_limit("4:memory:/elsewhere\n", old), Some(600));
    }

    #[test]
    fn a_file_was_created_when_the_standard_library_says_so() {
        let file = tempfile::NamedTempFile::new().unwrap();
        if let Ok(expected) = file.path().metadata().unwrap().created() {
            assert_eq!(created_at(file.path()), Some(expected));
        }
        assert_eq!(created_at(&file.path().join("none")), None);
    }

    #[test]
    fn the_name_of_the_program_does_not_shift_the_fields() {
        assert_eq!(stat_field(b"7 (a) 9 \xff) S 41 42\n", 5), Some(42));
    }
}
