//! The [calls](super::calls) for macOS and Windows. Nothing is preallocated or mapped, and all files count as cached.

use super::family::{FileExt, sync_data, sync_folder};
use super::values::FileLock;
use socket2::{SockRef, Socket};
use std::fs::{self, File};
use std::io::{self, IoSlice};
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::path::Path;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use tokio::io::{Interest, Ready};
use tokio::net::TcpStream;

/// What a socket does not accept is read again, so this is about the size of its buffer.
const COPIED_BYTES: u64 = 128 << 10;

pub(super) fn allocate(_: &File, _: u64, _: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(super) use allocate as reserve;

pub(super) fn write_vectored_at(file: &File, slices: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
    let bytes = slices.iter().map(|slice| &**slice).collect::<Vec<_>>().concat();
    file.write_all_at(&bytes, position).map(|()| bytes.len())
}

pub(super) fn read_cached_at(file: &File, bytes: &mut [u8], position: u64) -> io::Result<usize> {
    file.read_at(bytes, position)
}

pub(super) fn is_cached(_: &File, _: u64, _: u64) -> io::Result<bool> {
    Ok(true)
}

pub(super) fn bring_in(file: &File, position: u64, length: u64) -> io::Result<usize> {
    Ok(read_some(file, position, length)?.len())
}

fn read_some(file: &File, position: u64, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length.min(COPIED_BYTES) as usize];
    let read = file.read_at(&mut bytes, position)?;
    bytes.truncate(read);
    Ok(bytes)
}

pub(super) fn disable_read_ahead(_: &memmap2::MmapRaw) -> io::Result<()> {
    Ok(())
}

pub(super) fn evict_from_page_cache(_: &File, _: u64, _: u64) {}

pub(super) fn write_back(_: &File, _: u64, _: u64) {}

pub(super) fn is_used_only_here(_: &File) -> bool {
    false
}

pub(super) fn bypass_page_cache(_: &File) {}

pub(super) fn next_stored(_: &File, position: u64, length: u64) -> io::Result<Option<Range<u64>>> {
    Ok(Some(position..length))
}

/// APFS copies on write, and Windows can neither shorten nor remove a mapped file.
pub(super) fn file_system_without_maps(_: &Path) -> Option<&'static str> {
    Some("any")
}

pub(super) fn open_file_system(_: &Path) -> io::Result<Option<File>> {
    Ok(None)
}

pub(super) fn sync_file_system(_: &File) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(super) fn is_synced_as_a_whole(_: &Path) -> bool {
    false
}

pub(super) fn sync_tree(path: &Path) -> io::Result<()> {
    if !path.is_dir() {
        return sync_data(&File::open(path)?);
    }
    fs::read_dir(path)?.try_for_each(|entry| sync_tree(&entry?.path()))?;
    sync_folder(path)
}

pub(super) fn lock_file(file: &File, lock: FileLock) -> io::Result<()> {
    match lock {
        FileLock::Shared => Ok(file.try_lock_shared()?),
        FileLock::Exclusive => Ok(file.try_lock()?),
    }
}

pub(super) fn unlock_file(file: &File) -> io::Result<()> {
    file.unlock()
}

pub(super) fn may_mean_open_files(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::PermissionDenied
}

pub(super) fn open_descriptors_min() -> u64 {
    0
}

/// On macOS, `nice` would lower the whole process.
pub(super) fn lower_thread_priority() {}

pub(super) fn release_free_memory() {}

pub(super) fn receive(socket: &TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
    socket.try_read(buffer)
}

pub(super) fn is_read_closed(socket: &TcpStream) -> bool {
    match pin!(socket.ready(Interest::READABLE)).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(ready) => ready.map_or(true, Ready::is_read_closed),
        Poll::Pending => false,
    }
}

pub(super) fn send(socket: &TcpStream, bytes: &[u8], _: bool) -> io::Result<usize> {
    SockRef::from(socket).send(bytes)
}

pub(super) fn send_vectored(socket: &TcpStream, slices: &[IoSlice<'_>]) -> io::Result<usize> {
    SockRef::from(socket).send_vectored(slices)
}

pub(super) fn send_file(socket: &TcpStream, file: &File, position: u64, length: u64) -> io::Result<usize> {
    SockRef::from(socket).send(&read_some(file, position, length)?)
}

pub(super) fn tune_for_loopback(_: &TcpStream) {}

pub(super) fn hold_port(_: Socket) -> Option<Socket> {
    None
}

pub(super) fn connected_pair() -> io::Result<(std::net::TcpStream, std::net::TcpStream)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let near = std::net::TcpStream::connect(listener.local_addr()?)?;
    loop {
        // Another program may have been quicker, and must not get the rights of this process.
        let (far, peer) = listener.accept()?;
        if peer == near.local_addr()? {
            near.set_nodelay(true)?;
            far.set_nodelay(true)?;
            return Ok((near, far));
        }
    }
}
