//! What Linux and macOS share.

use super::values::{FileStatus, Space};
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use std::fs::{File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};

pub use std::fs::{remove_file, rename};
pub use std::os::fd::AsRawFd as Descriptor;
pub use std::os::unix::fs::FileExt;

/// Whether a listener needs `SO_REUSEADDR` to get its port again after a restart.
pub const REUSES_ADDRESSES: bool = true;
/// `OPEN_MAX` of macOS, whose hard limit may be more than it grants.
const DESCRIPTORS_GRANTED: u64 = 10_240;

/// Makes the contents of a file durable, even if it was opened for reading.
pub fn sync_data(file: &File) -> io::Result<()> {
    file.sync_data()
}

/// Makes the entries of a directory durable.
pub fn sync_folder(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// The space of the file system that contains `path`.
pub fn space(path: &Path) -> io::Result<Space> {
    let found = rustix::fs::statvfs(path)?;
    Ok(Space {
        total_bytes: found.f_blocks.saturating_mul(found.f_frsize),
        free_bytes: found.f_bavail.saturating_mul(found.f_frsize),
    })
}

/// The space that a file takes on its disk.
pub fn allocated_bytes(file: &Metadata) -> u64 {
    file.blocks() * 512
}

impl FileStatus {
    /// That of an open file.
    pub fn of(file: &File) -> io::Result<FileStatus> {
        file.metadata().map(status)
    }

    /// That of the file or directory at a path.
    pub fn at(path: &Path) -> io::Result<FileStatus> {
        path.metadata().map(status)
    }
}

fn status(file: Metadata) -> FileStatus {
    let nanos = |seconds: i64, nanos: i64| i128::from(seconds) * 1_000_000_000 + i128::from(nanos);
    FileStatus {
        device: file.dev(),
        number: file.ino(),
        bytes: file.size(),
        changed_at: nanos(file.ctime(), file.ctime_nsec()),
        modified_at: nanos(file.mtime(), file.mtime_nsec()),
    }
}

/// Options for a new file that other users cannot read.
pub fn private_file() -> OpenOptions {
    File::options().mode(0o600).clone()
}

/// Closes a file or a directory to its group and to other users.
pub fn make_private(path: &Path) -> io::Result<()> {
    take_rights(path, 0o077)
}

/// Closes a directory to the users outside its group. If it belongs to another user, as a mounted volume often does, this closes
/// everything that the process creates from now on instead.
pub fn close_to_others(directory: &Path) {
    if take_rights(directory, 0o007).is_err() {
        let earlier = rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
        rustix::process::umask(earlier | rustix::fs::Mode::RWXO);
    }
}

/// Whether every user can read this file, which also depends on the directories above it.
pub fn is_public(file: &Path) -> bool {
    rights_to(file).is_ok_and(|rights| rights & 0o044 == 0o044)
}

/// Takes those rights to `copy` away from its group and from other users that they lack for the file `original`. The copy can be a
/// directory.
pub fn restrict_like(copy: &Path, original: &Path) -> io::Result<()> {
    const SETS_GROUP: u32 = 0o2000;
    let mut rights = rights_to(original)?;
    // Such a directory passes on a group that its owner has chosen. Any other group may have other members than that of the original.
    let has_chosen_group =
        copy.ancestors().take(2).any(|path| path.metadata().is_ok_and(|one| one.mode() & SETS_GROUP != 0));
    if copy.metadata()?.gid() != original.metadata()?.gid() && !has_chosen_group {
        rights &= ((rights & 0o007) << 3) | 0o007;
    }
    let searching = (rights & 0o044) >> 2;
    take_rights(copy, !(rights | searching) & 0o077)
}

/// The mode bits of a file for its group and for other users, unless a directory above it keeps them out.
fn rights_to(file: &Path) -> io::Result<u32> {
    let own = file.metadata()?;
    let mut rights = own.mode() & 0o077;
    for directory in file.canonicalize()?.ancestors().skip(1) {
        let directory = directory.metadata()?;
        if directory.mode() & 0o001 == 0 {
            rights &= if directory.mode() & 0o010 != 0 && directory.gid() == own.gid() { 0o070 } else { 0 };
        }
    }
    Ok(rights)
}

fn take_rights(path: &Path, rights: u32) -> io::Result<()> {
    match path.metadata()?.mode() {
        mode if mode & rights == 0 => Ok(()),
        mode => std::fs::set_permissions(path, Permissions::from_mode(mode & !rights)),
    }
}

/// The ID of the user who owns `path`, if this process is root and that user is not.
#[cfg(feature = "cli")]
pub fn owner_if_run_by_root(path: &Path) -> Option<u32> {
    Some(path.metadata().ok()?.uid()).filter(|owner| *owner != 0 && rustix::process::geteuid().is_root())
}

/// The path of an existing directory, in a form under which its entries can have any name.
pub fn literal_path(directory: &Path) -> PathBuf {
    directory.into()
}

/// The path that follows `file:` in a URL.
pub fn path_in_url(path: &str) -> PathBuf {
    format!("/{}", path.trim_start_matches('/')).into()
}

/// Where programs keep the settings of the user.
pub fn settings_directory() -> Option<PathBuf> {
    std::env::var_os("HOME").filter(|home| !home.is_empty()).map(|home| Path::new(&home).join(".config"))
}

/// How many file descriptors this process may have.
pub fn descriptor_limit() -> usize {
    getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}

/// Raises the soft limit of file descriptors to the hard limit.
pub fn raise_descriptor_limit() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let raise = |current| setrlimit(Resource::Nofile, Rlimit { current, ..limit });
    let granted = limit.current.map(|current| current.max(DESCRIPTORS_GRANTED));
    Ok(raise(limit.maximum.or(granted)).or_else(|error| raise(granted).map_err(|_| error))?)
}

/// How many descriptors were certainly in use when this one was opened: all with lower numbers.
pub fn descriptors_before(newest: &impl Descriptor) -> u64 {
    newest.as_raw_fd().unsigned_abs().into()
}

/// The system's error for a process without free descriptors.
pub fn no_descriptors() -> io::Error {
    Errno::MFILE.into()
}

/// Whether the process or the machine has no free descriptors.
pub fn lacks_descriptors(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Whether the kernel has no memory for another socket.
pub fn lacks_buffers(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::NOBUFS | Errno::NOMEM))
}

/// The name of this machine.
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The processor time of this thread, which other load on the machine hardly changes.
pub fn thread_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("the time is not negative")
}

/// Runs a line in the system's shell.
pub fn shell(line: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", line]);
    shell
}

/// The requests to end this process.
pub struct StopSignals {
    interrupts: Signal,
    terminations: Signal,
}

impl StopSignals {
    /// From now on, they no longer end it.
    pub fn catch() -> io::Result<StopSignals> {
        Ok(StopSignals { interrupts: signal(SignalKind::interrupt())?, terminations: signal(SignalKind::terminate())? })
    }

    /// Waits for one, and returns its name.
    pub async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.interrupts.recv() => "SIGINT",
            _ = self.terminations.recv() => "SIGTERM",
        }
    }
}

/// The requests to read the configuration again.
pub struct ReloadSignals(Signal);

impl ReloadSignals {
    /// From now on, they no longer end the process.
    pub fn catch() -> io::Result<ReloadSignals> {
        signal(SignalKind::hangup()).map(ReloadSignals)
    }

    /// Waits for one.
    pub async fn next(&mut self) {
        self.0.recv().await;
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn new_files_are_closed_to_others_if_their_directory_cannot_be() {
        const IN_CHILD: &str = "KLAMM_TEST_UMASK";
        if std::env::var_os(IN_CHILD).is_none() {
            // The mask would apply to the other tests of this process too.
            let name = std::thread::current().name().unwrap().to_owned();
            let child =
                Command::new(std::env::current_exe().unwrap()).args(["--exact", &name]).env(IN_CHILD, "1").output();
            let output = String::from_utf8(child.unwrap().stdout).unwrap();
            return assert!(output.contains("1 passed"), "{output}");
        }
        rustix::process::umask(rustix::fs::Mode::empty());
        let directory = tempfile::tempdir().unwrap();
        let new_mode =
            |name: &str| File::create(directory.path().join(name)).unwrap().metadata().unwrap().mode() & 0o777;
        close_to_others(directory.path());
        assert_eq!((directory.path().metadata().unwrap().mode() & 0o007, new_mode("first")), (0, 0o666));
        // Not even root can change its mode.
        close_to_others(Path::new("/proc/self"));
        assert_eq!(new_mode("second"), 0o660);
    }
}
