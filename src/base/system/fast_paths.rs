//! The [calls](super::calls) for Linux.

#![allow(unsafe_code)]

use super::values::FileLock;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Advice, FallocateFlags, SeekFrom, fadvise, sendfile};
use rustix::io::{Errno, ReadWriteFlags, preadv2, retry_on_intr};
use rustix::net::{RecvFlags, SendAncillaryBuffer, SendFlags, recv, sendmsg};
use socket2::{Domain, SockRef, Socket, Type};
use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut};
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::OnceLock;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// `IOV_MAX`: the maximum number of slices per call.
const SLICES_MAX: usize = 1024;
/// The maximum for one call of `sendfile`.
const FILE_BYTES_MAX: u64 = 1 << 30;
/// With this, a thread gets a tenth of a busy core.
const NICENESS: i32 = 10;

/// File systems on which a store through a memory map could fail although its blocks were allocated, because they copy on write or
/// the blocks are on another machine. The numbers are those of `linux/magic.h`.
const NEVER_MAPPED: [(u64, &str); 9] = [
    (0x9123_683e, "btrfs"),
    (0x2fc1_2fc1, "zfs"),
    (0xca45_1a4e, "bcachefs"),
    (0x6969, "nfs"),
    (0xff53_4d42, "cifs"),
    (0xfe53_4d42, "smb2"),
    (0x6573_5546, "fuse"),
    (0x0102_1997, "9p"),
    (0x00c3_6400, "ceph"),
];

/// File systems on which `syncfs` does as much as a sync of each file: ext4, XFS and tmpfs.
const SYNCED_AS_A_WHOLE: [u64; 3] = [0xef53, 0x5846_5342, 0x0102_1994];
/// Linux reports failed write-backs to `syncfs` since 5.8, and failures of the journal since this version.
const KERNEL_MIN: [u32; 2] = [5, 17];

/// The number of the system call on all architectures except MIPS. There, this number is unused, and fails as on kernels before 6.5.
const CACHESTAT: libc::c_long = 451;

/// The kernel's `struct cachestat_range`.
#[repr(C)]
struct CachedRange {
    position: u64,
    length: u64,
}

/// The kernel's `struct cachestat`: counts of pages.
#[derive(Default)]
#[repr(C)]
struct Counts {
    present: u64,
    dirty: u64,
    under_writeback: u64,
    evicted: u64,
    recently_evicted: u64,
}

pub(super) fn allocate(file: &File, from: u64, length: u64) -> io::Result<()> {
    fallocate(file, FallocateFlags::empty(), from, length)
}

pub(super) fn reserve(file: &File, from: u64, length: u64) -> io::Result<()> {
    fallocate(file, FallocateFlags::KEEP_SIZE, from, length)
}

fn fallocate(file: &File, flags: FallocateFlags, from: u64, length: u64) -> io::Result<()> {
    match retry_on_intr(|| rustix::fs::fallocate(file, flags, from, length)) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => Err(io::ErrorKind::Unsupported.into()),
        other => Ok(other?),
    }
}

#[inline]
pub(super) fn write_vectored_at(file: &File, slices: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
    Ok(retry_on_intr(|| rustix::io::pwritev(file, &slices[..slices.len().min(SLICES_MAX)], position))?)
}

#[inline]
pub(super) fn read_cached_at(file: &File, bytes: &mut [u8], position: u64) -> io::Result<usize> {
    match retry_on_intr(|| preadv2(file, &mut [IoSliceMut::new(bytes)], position, ReadWriteFlags::NOWAIT)) {
        // The file system is in memory, such as `tmpfs`, or does not support the flag.
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(retry_on_intr(|| rustix::io::pread(file, &mut *bytes, position))?),
        other => Ok(other?),
    }
}

pub(super) fn is_cached(file: &File, position: u64, length: u64) -> io::Result<bool> {
    let (range, mut counts) = (CachedRange { position, length }, Counts::default());
    // SAFETY: the descriptor stays open while `file` is borrowed. The kernel reads `range` and writes `counts`. Both have the layout of
    // its structs and outlive the call, and the kernel keeps no pointer to them. The last argument must be 0.
    let result = unsafe { libc::syscall(CACHESTAT, file.as_raw_fd(), &raw const range, &raw mut counts, 0) };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    let page = rustix::param::page_size() as u64;
    let pages = (position + length).div_ceil(page) - position / page;
    Ok(counts.present >= pages)
}

/// `sendfile` makes the kernel read ahead in large chunks. After a hint (`fadvise`), it reads single pages, which cost three times as much
/// here and in each later send. It also copies nothing: a cached MiB takes 45 µs, and 160 µs with a read.
pub(super) fn bring_in(file: &File, mut position: u64, length: u64) -> io::Result<usize> {
    let dev_null = dev_null()?;
    Ok(retry_on_intr(|| sendfile(dev_null, file, Some(&mut position), length as usize))?)
}

/// `/dev/null`, opened once.
fn dev_null() -> io::Result<&'static File> {
    static DEV_NULL: OnceLock<File> = OnceLock::new();
    match DEV_NULL.get() {
        Some(file) => Ok(file),
        None => File::options().write(true).open("/dev/null").map(|file| DEV_NULL.get_or_init(|| file)),
    }
}

pub(super) fn disable_read_ahead(map: &memmap2::MmapRaw) -> io::Result<()> {
    map.advise(memmap2::Advice::Random)
}

pub(super) fn evict_from_page_cache(file: &File, position: u64, length: u64) {
    let _ = fadvise(file, position, NonZeroU64::new(length), Advice::DontNeed);
}

pub(super) fn write_back(file: &File, position: u64, length: u64) {
    // SAFETY: the descriptor stays open while `file` is borrowed, and the call has no pointers.
    unsafe { libc::sync_file_range(file.as_raw_fd(), position as _, length as _, libc::SYNC_FILE_RANGE_WRITE) };
}

/// The kernel grants a write lease only to the last user. Opening the file meanwhile sends a signal, which must be one that is ignored.
pub(super) fn is_used_only_here(file: &File) -> bool {
    const F_SETSIG: libc::c_int = 10;
    // SAFETY: the descriptor stays open while `file` is borrowed, and these commands take a number.
    let set = |command, value: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), command, value) } == 0;
    rustix::fs::fstat(file).is_ok_and(|found| found.st_nlink == 1)
        && set(F_SETSIG, libc::SIGURG)
        && set(libc::F_SETLEASE, libc::F_WRLCK)
        && set(libc::F_SETLEASE, libc::F_UNLCK)
}

pub(super) fn bypass_page_cache(file: &File) {
    let _ = rustix::fs::fcntl_setfl(file, rustix::fs::OFlags::DIRECT);
}

pub(super) fn next_stored(file: &File, position: u64, length: u64) -> io::Result<Option<Range<u64>>> {
    match rustix::fs::seek(file, SeekFrom::Data(position)) {
        Ok(start) if start < length => {
            let end = rustix::fs::seek(file, SeekFrom::Hole(start)).unwrap_or(length);
            Ok(Some(start..end.min(length)))
        }
        Ok(_) | Err(Errno::NXIO) => Ok(None),
        Err(Errno::INVAL | Errno::OPNOTSUPP) => Ok(Some(position..length)),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn file_system_without_maps(path: &Path) -> Option<&'static str> {
    let kind = kind_of(path);
    NEVER_MAPPED.iter().find(|(magic, _)| *magic == kind).map(|(_, name)| *name)
}

pub(super) fn open_file_system(path: &Path) -> io::Result<Option<File>> {
    File::open(path).map(Some)
}

pub(super) fn sync_file_system(directory: &File) -> io::Result<()> {
    Ok(rustix::fs::syncfs(directory)?)
}

pub(super) fn is_synced_as_a_whole(path: &Path) -> bool {
    SYNCED_AS_A_WHOLE.contains(&kind_of(path)) && reports_errors(&rustix::system::uname().release().to_string_lossy())
}

fn kind_of(path: &Path) -> u64 {
    rustix::fs::statfs(path).map_or(0, |s| s.f_type as u64 & 0xffff_ffff)
}

fn reports_errors(kernel_release: &str) -> bool {
    kernel_release.split(['.', '-']).map_while(|number| number.parse::<u32>().ok()).ge(KERNEL_MIN)
}

pub(super) fn sync_tree(path: &Path) -> io::Result<()> {
    sync_file_system(&File::open(path)?)
}

pub(super) fn lock_file(file: &File, lock: FileLock) -> io::Result<()> {
    let kind = match lock {
        FileLock::Shared => libc::F_RDLCK,
        FileLock::Exclusive => libc::F_WRLCK,
    };
    set_lock(file, kind)
}

pub(super) fn unlock_file(file: &File) -> io::Result<()> {
    set_lock(file, libc::F_UNLCK)
}

fn set_lock(file: &File, kind: libc::c_int) -> io::Result<()> {
    let all = libc::flock { l_type: kind as libc::c_short, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 };
    // SAFETY: the descriptor stays open while `file` is borrowed. The kernel reads `all` during the call and keeps no pointer to it.
    match unsafe { libc::fcntl(file.as_raw_fd(), libc::F_OFD_SETLK, &raw const all) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

pub(super) fn may_mean_open_files(_: &io::Error) -> bool {
    false
}

/// Linux reports the count since 6.2.
pub(super) fn open_descriptors_min() -> u64 {
    std::fs::metadata("/proc/self/fd").map_or(0, |folder| folder.len())
}

/// On Linux, the niceness belongs to the thread. The call fails if that is already higher.
pub(super) fn lower_thread_priority() {
    let _ = rustix::process::setpriority_process(None, NICENESS);
}

/// By itself, glibc returns only the top of each heap.
pub(super) fn release_free_memory() {
    // SAFETY: the call takes the allocator's locks, and touches no allocated memory.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0);
    }
}

#[inline]
pub(super) fn receive(socket: &TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
    // A short read means that the socket is drained. Reporting `WouldBlock` to the runtime saves another system call to find that out.
    let mut received = 0;
    let read = socket.try_io(Interest::READABLE, || {
        let wanted = buffer.len();
        received = recv(socket, buffer, RecvFlags::DONTWAIT)?.1;
        if (1..wanted).contains(&received) { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
    });
    if received > 0 { Ok(received) } else { read.map(|()| 0) }
}

pub(super) fn is_read_closed(socket: &TcpStream) -> bool {
    // Errors and resets are reported without a flag.
    retry_on_intr(|| poll(&mut [PollFd::new(socket, PollFlags::RDHUP)], Some(&Timespec::default()))) == Ok(1)
}

#[inline]
pub(super) fn send(socket: &TcpStream, bytes: &[u8], has_more: bool) -> io::Result<usize> {
    let flags = if has_more { SendFlags::NOSIGNAL | SendFlags::MORE } else { SendFlags::NOSIGNAL };
    Ok(rustix::net::send(socket, bytes, flags)?)
}

pub(super) fn send_vectored(socket: &TcpStream, slices: &[IoSlice<'_>]) -> io::Result<usize> {
    Ok(sendmsg(socket, slices, &mut SendAncillaryBuffer::default(), SendFlags::NOSIGNAL)?)
}

#[inline]
pub(super) fn send_file(socket: &TcpStream, file: &File, mut position: u64, length: u64) -> io::Result<usize> {
    Ok(sendfile(socket, file, Some(&mut position), length.min(FILE_BYTES_MAX) as usize)?)
}

/// Pacing only helps on networks: with bbr, the default on some systems, sending over loopback costs two to three times as much. `reno`
/// exists on every Linux and needs no privileges.
pub(super) fn tune_for_loopback(socket: &TcpStream) {
    let _ = SockRef::from(socket).set_tcp_congestion(b"reno");
}

pub(super) fn hold_port(socket: Socket) -> Option<Socket> {
    Some(socket)
}

/// The sockets belong to the Unix domain, and have the type of TCP connections, so that a server treats both alike.
pub(super) fn connected_pair() -> io::Result<(std::net::TcpStream, std::net::TcpStream)> {
    let (near, far) = Socket::pair(Domain::UNIX, Type::STREAM, None)?;
    Ok((near.into(), far.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_and_unknown_kernels_are_not_trusted() {
        assert_eq!(["5.17.0", "6.1.0-18-amd64", "10.0"].map(reports_errors), [true; 3]);
        assert_eq!(["5.15.0-91-generic", "5.8", "4.19.300", ""].map(reports_errors), [false; 4]);
    }
}
