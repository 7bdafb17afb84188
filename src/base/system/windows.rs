//! Windows. `unix.rs` and `linux.rs` describe the functions.
//!
//! Rust opens files so that they can be renamed and removed meanwhile. Other programs, such as virus scanners, may prevent that for a moment.

#![allow(unsafe_code)]

use super::values::{FileStatus, ServiceState, Space, Usage};
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::windows::ffi::OsStrExt;
use std::os::windows::fs::{FileExt as _, OpenOptionsExt};
use std::os::windows::io::{AsRawHandle, FromRawHandle};
use std::os::windows::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;
use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};
use uuid::Uuid;
use windows_sys::Win32::Foundation::{ERROR_SHARING_VIOLATION, FILETIME, GENERIC_WRITE, INVALID_HANDLE_VALUE};
use windows_sys::Win32::Networking::WinSock::{WSAEMFILE, WSAENOBUFS};
use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, FILE_BASIC_INFO, FILE_FLAG_BACKUP_SEMANTICS, FILE_READ_ATTRIBUTES, FILE_SHARE_DELETE,
    FILE_SHARE_READ, FILE_SHARE_WRITE, FileBasicInfo, GetDiskFreeSpaceExW, GetFileInformationByHandle,
    GetFileInformationByHandleEx, ReOpenFile,
};
use windows_sys::Win32::System::SystemInformation::GetTickCount64;
use windows_sys::Win32::System::Threading::{GetCurrentThread, GetThreadTimes};

/// Here, that option would let a second broker take the port.
pub const REUSES_ADDRESSES: bool = false;
pub const MEMORY_DIRECTORY: Option<&str> = None;

const NANOS_PER_TICK: u64 = 100;
/// The pauses while another program has a file open.
const PAUSES_MS: [u64; 6] = [1, 4, 16, 64, 256, 1024];

/// Reads and writes at a position. Unlike on Unix, they move the cursor of the file.
pub trait FileExt {
    fn read_at(&self, bytes: &mut [u8], position: u64) -> io::Result<usize>;
    fn read_exact_at(&self, bytes: &mut [u8], position: u64) -> io::Result<()>;
    fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()>;
}

impl FileExt for File {
    fn read_at(&self, bytes: &mut [u8], position: u64) -> io::Result<usize> {
        self.seek_read(bytes, position)
    }

    fn read_exact_at(&self, bytes: &mut [u8], position: u64) -> io::Result<()> {
        transfer_all(bytes.len(), ErrorKind::UnexpectedEof, |at| self.seek_read(&mut bytes[at..], position + at as u64))
    }

    fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        transfer_all(bytes.len(), ErrorKind::WriteZero, |at| self.seek_write(&bytes[at..], position + at as u64))
    }
}

fn transfer_all(length: usize, at_end: ErrorKind, mut from: impl FnMut(usize) -> io::Result<usize>) -> io::Result<()> {
    let mut done = 0;
    while done < length {
        match from(done)? {
            0 => return Err(at_end.into()),
            count => done += count,
        }
    }
    Ok(())
}

pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if is_in_use(&error) && from.is_file() => {}
        other => return other,
    }
    if from.extension().is_none_or(|ending| ending != "swap") || !to.is_file() {
        return when_released(|| fs::rename(from, to));
    }
    // Only NTFS replaces an open file, and a compaction keeps the old segment open. Recovery completes these steps, and removes the rest.
    let mut aside = to.as_os_str().to_owned();
    aside.push(format!(".{}.deleted", Uuid::new_v4().simple()));
    when_released(|| fs::rename(to, &aside))?;
    when_released(|| fs::rename(from, to))?;
    let _ = fs::remove_file(&aside);
    Ok(())
}

pub fn remove_file(path: &Path) -> io::Result<()> {
    when_released(|| fs::remove_file(path))
}

fn when_released(change: impl Fn() -> io::Result<()>) -> io::Result<()> {
    for pause in PAUSES_MS.map(Duration::from_millis) {
        match change() {
            Err(error) if is_in_use(&error) => std::thread::sleep(pause),
            other => return other,
        }
    }
    change()
}

fn is_in_use(error: &io::Error) -> bool {
    error.kind() == ErrorKind::PermissionDenied || error.raw_os_error() == Some(ERROR_SHARING_VIOLATION as i32)
}

pub fn sync_data(file: &File) -> io::Result<()> {
    match file.sync_data() {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => open_for_writing(file)?.sync_data(),
        other => other,
    }
}

fn open_for_writing(file: &File) -> io::Result<File> {
    let shared = FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE;
    // SAFETY: the handle stays open while `file` is borrowed.
    let handle = unsafe { ReOpenFile(file.as_raw_handle(), GENERIC_WRITE, shared, 0) };
    if handle == INVALID_HANDLE_VALUE {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the handle is new, and nothing else owns it.
    Ok(unsafe { File::from_raw_handle(handle) })
}

/// Windows has no documented call for that.
pub fn sync_folder(path: &Path) -> io::Result<()> {
    path.metadata().map(drop)
}

pub fn allocated_bytes(file: &std::fs::Metadata) -> u64 {
    file.len()
}

pub fn space(path: &Path) -> io::Result<Space> {
    let name: Vec<u16> = path.join("").as_os_str().encode_wide().chain([0]).collect();
    let (mut free_bytes, mut total_bytes) = (0, 0);
    // SAFETY: the name ends in a zero. The call writes both numbers, accepts a null pointer for the third, and keeps no pointer.
    check(unsafe {
        GetDiskFreeSpaceExW(name.as_ptr(), &raw mut free_bytes, &raw mut total_bytes, std::ptr::null_mut())
    })?;
    Ok(Space { total_bytes, free_bytes })
}

impl FileStatus {
    pub fn of(file: &File) -> io::Result<FileStatus> {
        let handle = file.as_raw_handle();
        let (mut found, mut times) = (BY_HANDLE_FILE_INFORMATION::default(), FILE_BASIC_INFO::default());
        let size = size_of::<FILE_BASIC_INFO>() as u32;
        // SAFETY: the handle stays open while `file` is borrowed. Each call writes one struct of its type, and keeps no pointer.
        unsafe {
            check(GetFileInformationByHandle(handle, &raw mut found))?;
            check(GetFileInformationByHandleEx(handle, FileBasicInfo, (&raw mut times).cast(), size))?;
        }
        Ok(FileStatus {
            device: found.dwVolumeSerialNumber.into(),
            number: join(found.nFileIndexHigh, found.nFileIndexLow),
            bytes: join(found.nFileSizeHigh, found.nFileSizeLow),
            changed_at: i128::from(times.ChangeTime) * i128::from(NANOS_PER_TICK),
            modified_at: i128::from(times.LastWriteTime) * i128::from(NANOS_PER_TICK),
        })
    }

    pub fn at(path: &Path) -> io::Result<FileStatus> {
        // The flag allows directories.
        FileStatus::of(
            &File::options().access_mode(FILE_READ_ATTRIBUTES).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)?,
        )
    }
}

/// The file inherits the rights of its folder.
pub fn private_file() -> OpenOptions {
    File::options()
}

/// It keeps the rights that it has inherited from its folder.
pub fn make_private(_: &Path) -> io::Result<()> {
    Ok(())
}

/// It keeps the rights that it has inherited from its folder.
pub fn close_to_others(_: &Path) {}

pub fn is_public(_: &Path) -> bool {
    false
}

/// The copy inherits the rights of its folder.
pub fn restrict_like(_: &Path, _: &Path) -> io::Result<()> {
    Ok(())
}

pub fn owner_if_run_by_root(_: &Path) -> Option<u32> {
    None
}

/// Without the prefix `\\?\`, the folder of a topic such as `aux.events` would be a device.
pub fn literal_path(directory: &Path) -> PathBuf {
    directory.canonicalize().unwrap_or_else(|_| directory.into())
}

/// A drive follows the third slash, as in `file:///C:/data`.
pub fn path_in_url(path: &str) -> PathBuf {
    // An absolute path replaces the root.
    Path::new("/").join(path.trim_start_matches('/'))
}

pub fn settings_directory() -> Option<PathBuf> {
    std::env::var_os("APPDATA").filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// A file or a socket.
pub trait Descriptor {}

impl<T> Descriptor for T {}

/// The limit is millions of handles.
pub fn descriptor_limit() -> usize {
    1 << 20
}

pub fn raise_descriptor_limit() -> io::Result<()> {
    Ok(())
}

pub fn descriptors_before(_: &impl Descriptor) -> u64 {
    0
}

pub fn no_descriptors() -> io::Error {
    io::Error::from_raw_os_error(WSAEMFILE)
}

pub fn lacks_descriptors(error: &io::Error) -> bool {
    error.raw_os_error() == Some(WSAEMFILE)
}

pub fn lacks_buffers(error: &io::Error) -> bool {
    error.raw_os_error() == Some(WSAENOBUFS)
}

pub fn host_name() -> String {
    std::env::var("COMPUTERNAME").map_or_else(|_| "localhost".into(), |name| name.to_lowercase())
}

pub fn thread_time() -> Duration {
    let [mut began, mut ended, mut kernel, mut user] = [FILETIME::default(); 4];
    // SAFETY: the handle of the current thread is always valid. The call writes the four times, and keeps no pointer.
    unsafe { GetThreadTimes(GetCurrentThread(), &raw mut began, &raw mut ended, &raw mut kernel, &raw mut user) };
    let ticks = |time: FILETIME| join(time.dwHighDateTime, time.dwLowDateTime);
    Duration::from_nanos((ticks(kernel) + ticks(user)) * NANOS_PER_TICK)
}

pub fn time_since_boot() -> Duration {
    // SAFETY: the call has no conditions.
    Duration::from_millis(unsafe { GetTickCount64() })
}

/// Windows has no documented ID. With one for each process, recovery takes each kill for a power failure.
pub fn boot_id() -> Option<String> {
    static ID: LazyLock<Uuid> = LazyLock::new(Uuid::new_v4);
    Some(ID.to_string())
}

pub fn created_at(path: &std::path::Path) -> Option<std::time::SystemTime> {
    path.metadata().ok()?.created().ok()
}

pub fn memory_limit() -> Option<u64> {
    None
}

pub fn process_usage() -> Option<Usage> {
    None
}

pub fn notify_service_manager(_: ServiceState<'_>) -> io::Result<()> {
    Ok(())
}

pub fn watchdog_interval() -> Option<Duration> {
    None
}

pub fn shell(line: &str) -> Command {
    let mut shell = Command::new("cmd");
    // With /S, it removes the outer quotes and no others.
    shell.raw_arg(format!("/S /C \"{line}\""));
    shell
}

pub struct StopSignals(CtrlC, CtrlBreak, CtrlClose);

impl StopSignals {
    pub fn catch() -> io::Result<StopSignals> {
        Ok(StopSignals(ctrl_c()?, ctrl_break()?, ctrl_close()?))
    }

    pub async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.0.recv() => "Ctrl-C",
            _ = self.1.recv() => "Ctrl-Break",
            _ = self.2.recv() => "the end of the terminal",
        }
    }
}

/// Windows has no such signal.
pub struct ReloadSignals;

impl ReloadSignals {
    pub fn catch() -> io::Result<ReloadSignals> {
        Ok(ReloadSignals)
    }

    pub async fn next(&mut self) {
        std::future::pending().await
    }
}

fn check(result: i32) -> io::Result<()> {
    if result == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

fn join(high: u32, low: u32) -> u64 {
    u64::from(high) << 32 | u64::from(low)
}
