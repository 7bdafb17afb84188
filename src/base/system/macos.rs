//! macOS. `linux.rs` describes the functions.

#![allow(unsafe_code)]

use super::values::{ServiceState, Usage};
use rustix::time::{ClockId, clock_gettime};
use std::ffi::CStr;
use std::time::Duration;
use std::{io, ptr};

pub const MEMORY_DIRECTORY: Option<&str> = None;

/// Unlike `Instant`, this clock continues while the machine sleeps.
pub fn time_since_boot() -> Duration {
    clock_gettime(ClockId::Monotonic).try_into().expect("the time is not negative")
}

pub fn boot_id() -> Option<String> {
    let mut id = [0_u8; 64];
    let mut length = id.len();
    let name = c"kern.bootsessionuuid";
    // SAFETY: the name ends in a zero. The call writes at most `length` bytes to `id`, sets nothing, and keeps no pointer.
    let result =
        unsafe { libc::sysctlbyname(name.as_ptr(), id.as_mut_ptr().cast(), &raw mut length, ptr::null_mut(), 0) };
    let id = CStr::from_bytes_until_nul(&id).ok()?.to_str().ok()?;
    (result == 0 && !id.is_empty()).then(|| id.to_owned())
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
