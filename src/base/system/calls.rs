//! The calls that have a fast path on Linux, and a portable replacement.
//!
//! An unoptimized build for Linux uses the replacements if `KLAMM_TEST_PORTABLE` is set. Other builds choose when they are compiled.

use super::values::FileLock;
use std::fs::File;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use tokio::net::TcpStream;

#[cfg(target_os = "linux")]
#[inline(always)]
fn is_portable() -> bool {
    use std::sync::LazyLock;
    static IS_SET: LazyLock<bool> = LazyLock::new(|| std::env::var_os("KLAMM_TEST_PORTABLE").is_some());
    cfg!(debug_assertions) && *IS_SET
}

macro_rules! calls {
    ($($(#[$doc:meta])* fn $name:ident($($argument:ident: $type:ty),*) $(-> $result:ty)?;)*) => {$(
        $(#[$doc])*
        #[inline(always)]
        pub fn $name($($argument: $type),*) $(-> $result)? {
            #[cfg(target_os = "linux")]
            if !is_portable() {
                return super::fast_paths::$name($($argument),*);
            }
            super::portable::$name($($argument),*)
        }
    )*};
}

calls! {
    /// Allocates blocks, and extends the file to include them. Fails with `Unsupported` if the file system cannot.
    fn allocate(file: &File, from: u64, length: u64) -> io::Result<()>;
    /// Like [`allocate`], but the file keeps its length.
    fn reserve(file: &File, from: u64, length: u64) -> io::Result<()>;
    /// Writes some of the bytes, and returns their number.
    fn write_vectored_at(file: &File, slices: &[IoSlice<'_>], position: u64) -> io::Result<usize>;
    /// Reads some bytes. Fails with `WouldBlock` if they are known to be only on the disk.
    fn read_cached_at(file: &File, bytes: &mut [u8], position: u64) -> io::Result<usize>;
    /// Whether a range, which must not be empty, is in the page cache or on its way there. Fails before Linux 6.5, under seccomp filters,
    /// and on some file systems.
    fn is_cached(file: &File, position: u64, length: u64) -> io::Result<bool>;
    /// Reads some of a range into the page cache, and returns how much.
    fn bring_in(file: &File, position: u64, length: u64) -> io::Result<usize>;
    /// Makes each fault in a map read only one page of the smallest size.
    fn disable_read_ahead(map: &memmap2::MmapRaw) -> io::Result<()>;
    /// Allows the kernel to evict a range of a file from memory, unless it is dirty or mapped. Only a hint.
    fn evict_from_page_cache(file: &File, position: u64, length: u64);
    /// Begins to write a range of a file to the disk. Only a hint: the next sync reports its errors.
    fn write_back(file: &File, position: u64, length: u64);
    /// Whether a file is known to have no other name, and to be neither open nor mapped elsewhere, in any process.
    fn is_used_only_here(file: &File) -> bool;
    /// Lets reads of this descriptor go to the disk, if the file system can. They must then be aligned to 4 KiB, also in memory.
    fn bypass_page_cache(file: &File);
    /// The next range at or after `position` that may have written data, in a file of this length.
    fn next_stored(file: &File, position: u64, length: u64) -> io::Result<Option<Range<u64>>>;
    /// The name of the file system, if a store through a memory map could fail there although its blocks were allocated.
    fn file_system_without_maps(path: &Path) -> Option<&'static str>;
    /// Opens a directory for [`sync_file_system`]; `None` if the system lacks that call.
    fn open_file_system(path: &Path) -> io::Result<Option<File>>;
    /// Makes everything on a file system durable.
    fn sync_file_system(directory: &File) -> io::Result<()>;
    /// Whether [`sync_file_system`] does as much as a sync of each file, and reports all errors.
    fn is_synced_as_a_whole(path: &Path) -> bool;
    /// Makes a directory and everything in it durable.
    fn sync_tree(path: &Path) -> io::Result<()>;
    /// Locks a file until [`unlock_file`], or until the last descriptor of this open file is closed in any process. Fails with `WouldBlock`
    /// or `PermissionDenied` if another open file has a lock.
    fn lock_file(file: &File, lock: FileLock) -> io::Result<()>;
    /// Releases the lock of this open file, also if a child process has inherited a descriptor of it.
    fn unlock_file(file: &File) -> io::Result<()>;
    /// Whether the error of renaming a directory may only mean that it has open files.
    fn may_mean_open_files(error: &io::Error) -> bool;
    /// At least so many descriptors are open in this process.
    fn open_descriptors_min() -> u64;
    /// Lets other threads of the process go before this one.
    fn lower_thread_priority();
    /// Returns free memory of the allocator to the system, after a peak. Takes up to milliseconds.
    fn release_free_memory();

    /// Receives once without blocking, and tells the runtime when the socket is drained.
    fn receive(socket: &TcpStream, buffer: &mut [u8]) -> io::Result<usize>;
    /// Whether the peer has closed its side, even if some input is unread. The portable call relies on the runtime, which may lag.
    fn is_read_closed(socket: &TcpStream) -> bool;
    /// Sends once without blocking. With `has_more`, the kernel may wait for the next call to fill its packet.
    fn send(socket: &TcpStream, bytes: &[u8], has_more: bool) -> io::Result<usize>;
    /// Sends several slices with one call.
    fn send_vectored(socket: &TcpStream, slices: &[IoSlice<'_>]) -> io::Result<usize>;
    /// Sends some of a range of a file. Returns 0 at the end of the file.
    fn send_file(socket: &TcpStream, file: &File, position: u64, length: u64) -> io::Result<usize>;
    /// Makes sending cheaper for a peer on this machine.
    fn tune_for_loopback(socket: &TcpStream);
    /// Keeps the port of a bound socket from other programs while the result lives, if a listener can share it, and connections are
    /// refused without one.
    fn hold_port(socket: socket2::Socket) -> Option<socket2::Socket>;
    /// Two sockets that are connected with each other. No port stays open.
    fn connected_pair() -> io::Result<(std::net::TcpStream, std::net::TcpStream)>;
}
